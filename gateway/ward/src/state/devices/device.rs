//! A wearable as the ward knows it since this start: what it told of itself, when its samples came, which signals somebody asked
//! for. A value; it knows no session, no store and no watcher.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::AtomicU64},
};

use gateway_model::view::{StatusView, UpdateView};
use gateway_store::wearers::Wearers;
use protocol::{
    cadence::Cadence,
    firmware::Firmware,
    id::{BootId, KeyId, Seq},
    rhythm::Rhythm,
    status::{Battery, DeviceStatus},
    time::{Monotonic, Now, UnixMillis},
    vitals::Sample,
};

use super::{copies::Copies, strips::Transfer, update::Update, uptime::Uptime, waveforms::Waveforms};

/// What a wearable told of itself, and when.
#[derive(Debug)]
struct Told {
    status: DeviceStatus,
    at: Monotonic,
}

/// A wearable since this start.
#[derive(Debug)]
pub(crate) struct Device {
    told: Option<Told>,
    /// Its cadence until it tells one.
    pub(crate) expected: Cadence,
    /// When its last samples came; before the first of a session, when that began.
    uploaded: Monotonic,
    /// When its last sample came, and whether that was simulated.
    pub heard: Option<(Monotonic, bool)>,
    /// Whether it can be told to take this gateway's time, whatever it heard before.
    pub(crate) takes_clock: bool,
    /// Whether it was last sent live intervals because of its patient's limits.
    pub(crate) kept_live: bool,
    /// When a replayed reading last arrived.
    pub(crate) replayed_at: Option<Monotonic>,
    /// Its present run, if that has reported a rhythm. After a restart it may run older firmware.
    rhythm_boot: Option<BootId>,
    pub(crate) uptime: Uptime,
    pub(crate) wearers: Wearers,
    /// Samples on their way to the store whose patient was uncertain, so they are not evaluated yet.
    pub(crate) unassigned: BTreeSet<Seq>,
    /// For a source that does not number its samples: its assignment, and the next number.
    numbering: Option<(KeyId, Arc<AtomicU64>)>,
    /// From when on its last samples wait for the disk longer than they should, unless they are stored by then.
    pub(crate) late_from: Option<Monotonic>,
    pub(crate) copies: Copies,
    pub(crate) update: Update,
    pub(crate) waveforms: Waveforms,
    pub(crate) strips: Transfer,
}

impl Device {
    /// One whose session begins.
    pub(crate) fn new(now: Monotonic) -> Self {
        Self {
            told: None,
            expected: Cadence::UNTOLD,
            uploaded: now,
            heard: None,
            takes_clock: false,
            kept_live: false,
            replayed_at: None,
            rhythm_boot: None,
            uptime: Uptime::new(),
            wearers: Wearers::default(),
            unassigned: BTreeSet::new(),
            numbering: None,
            late_from: None,
            copies: Copies::default(),
            update: Update::default(),
            waveforms: Waveforms::default(),
            strips: Transfer::default(),
        }
    }

    /// Its session begins. What was asked for in an earlier one, it forgot; its samples are due from now on.
    pub(crate) fn enter(&mut self, takes_clock: bool, wearers: Wearers, now: Monotonic) {
        self.wearers = wearers;
        self.uploaded = now;
        self.takes_clock = takes_clock;
        self.uptime.enter();
        self.waveforms = Waveforms::default();
        self.strips = Transfer::default();
    }

    /// The counter, if an earlier session still has samples to store.
    pub(crate) fn pending_counter(&self) -> Option<Arc<AtomicU64>> {
        self.numbering.as_ref().map(|(_, next)| next).filter(|next| Arc::strong_count(next) > 1).cloned()
    }

    /// The counter for a new session. It continues, so that lost samples leave a gap. After a reassignment it restarts from the
    /// `stored` number, unless writes are pending: samples that were refused for the previous patient are not missing for this one.
    pub(crate) fn counter(&mut self, assignment: KeyId, stored: Seq) -> Arc<AtomicU64> {
        let known =
            self.numbering.take().filter(|(known, next)| *known == assignment || Arc::strong_count(next) > 1);
        let next = known.map_or_else(|| Arc::new(stored.0.into()), |(_, next)| next);
        self.numbering = Some((assignment, Arc::clone(&next)));
        next
    }

    /// Its samples came; `is_live`: one that it had just taken, ahead of what waits.
    pub(crate) fn upload(&mut self, samples: &[Sample], is_live: bool, now: Monotonic) {
        self.uploaded = now;
        self.heard = samples.last().map(|sample| (now, sample.simulated)).or(self.heard);
        self.uptime.hear(samples, is_live, now);
        if let Some(sample) = samples.last() {
            if self.rhythm_boot != Some(sample.boot) {
                self.rhythm_boot = Rhythm::of(&sample.quantities).map(|_| sample.boot);
            }
            self.strips.hear(sample);
        }
    }

    /// When a sample was taken that says no time itself, as far as that is known.
    pub(crate) fn date(&self, sample: &Sample, now: Now) -> Option<UnixMillis> {
        self.uptime.switched_on(now)?.date(sample)
    }

    /// It told of itself.
    pub(crate) fn tell(&mut self, status: DeviceStatus, now: Monotonic) {
        self.update.hear(status.update, now);
        self.uptime.expect(status.waiting);
        self.told = Some(Told { status, at: now });
    }

    /// How often it measures and sends.
    pub(crate) fn cadence(&self) -> Cadence {
        self.told.as_ref().map_or(self.expected, |told| told.status.cadence)
    }

    /// Whether it may hold abnormal values until its next upload. Only firmware with rhythm analysis is known not to.
    pub(crate) const fn may_delay_alarms(&self) -> bool {
        self.heard.is_some() && self.rhythm_boot.is_none()
    }

    /// How much charge it has, if it told.
    pub(crate) fn battery(&self) -> Option<Battery> {
        self.told.as_ref()?.status.battery
    }

    /// What it runs, if it told.
    pub(crate) fn firmware(&self) -> Option<&Firmware> {
        self.told.as_ref().map(|told| &told.status.firmware)
    }

    /// Whether its samples should have come by now, were it in session.
    pub(crate) fn is_overdue(&self, now: Monotonic) -> bool {
        now.since(self.uploaded) > self.cadence().age_limit()
    }

    /// What it told, for people.
    pub(crate) fn view(&self, now: Monotonic) -> Option<StatusView> {
        let Told { status, at } = self.told.as_ref()?;
        let DeviceStatus { cadence: Cadence { sample_ms, upload_ms }, battery, link, firmware, .. } = status;
        Some(StatusView {
            sample_ms: *sample_ms,
            upload_ms: *upload_ms,
            battery: battery.map(|battery| battery.percent),
            charging: battery.and_then(|battery| battery.charging),
            signal_dbm: link.signal_dbm,
            reconnects: link.reconnects,
            waiting: status.waiting,
            lost: status.lost,
            firmware: firmware.name.clone(),
            firmware_version: firmware.version,
            hardware: firmware.hardware.to_string(),
            update: self.update.newest().map(UpdateView::new),
            age_ms: now.0.saturating_sub(at.0),
        })
    }
}

#[cfg(test)]
mod tests {
    use protocol::status::LinkQuality;

    use super::*;

    fn status(cadence: Cadence) -> DeviceStatus {
        DeviceStatus {
            cadence,
            battery: None,
            link: LinkQuality::default(),
            waiting: 0,
            lost: 0,
            firmware: Firmware { name: String::new(), version: 1, hardware: "board".parse().unwrap() },
            update: None,
        }
    }

    #[test]
    fn an_upload_is_overdue_when_its_values_are_too_old_to_be_shown_and_not_before() {
        let mut device = Device::new(Monotonic(1_000));
        device.tell(status(Cadence { sample_ms: 1_000, upload_ms: 300_000 }), Monotonic(0));
        assert!(!device.is_overdue(Monotonic(301_000)), "by design");
        assert!(!device.is_overdue(Monotonic(613_000)));
        assert!(device.is_overdue(Monotonic(613_001)));
    }

    #[test]
    fn a_wearable_that_never_tells_of_itself_is_overdue_like_one_that_is_live() {
        let device = Device::new(Monotonic(1_000));
        assert!(!device.is_overdue(Monotonic(13_000)));
        assert!(device.is_overdue(Monotonic(13_001)));
    }

    #[test]
    fn after_a_long_outage_the_first_upload_is_given_its_time() {
        let mut device = Device::new(Monotonic(0));
        device.upload(&[], false, Monotonic(5_000));
        device.enter(false, Wearers::default(), Monotonic(3_600_000));
        assert!(!device.is_overdue(Monotonic(3_612_000)));
        assert!(device.is_overdue(Monotonic(3_612_001)));
    }
}
