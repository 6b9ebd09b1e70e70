//! A wearable's in-memory state: its reported status, upload times and requested waveforms. It does not depend on
//! sessions, the store or subscribers.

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

use super::{clones::CloneDetector, strips::Transfer, update::Update, uptime::Uptime, waveforms::Waveforms};

/// A wearable's status report and its arrival time.
#[derive(Debug)]
struct ReportedStatus {
    status: DeviceStatus,
    at: Monotonic,
}

/// A wearable's state since the gateway started.
#[derive(Debug)]
pub(crate) struct Device {
    reported: Option<ReportedStatus>,
    /// The sampling and upload intervals assumed until the device reports its own.
    pub(crate) expected: Cadence,
    /// When the last samples arrived, or when the first session after them began.
    uploaded: Monotonic,
    /// Whether a session has already restarted the upload deadline since the last upload.
    has_reconnected: bool,
    /// When the device's last sample arrived, and whether it was simulated.
    pub heard: Option<(Monotonic, bool)>,
    /// Whether the device supports the command that forces its clock to the gateway's time.
    pub(crate) takes_clock: bool,
    /// Whether the device was last set to upload continuously because of its patient's alarm limits.
    pub(crate) kept_live: bool,
    /// When a replayed reading last arrived.
    pub(crate) replayed_at: Option<Monotonic>,
    /// The device's current boot id, if it has reported a heart rhythm since booting. After a reboot it may run older
    /// firmware.
    rhythm_boot: Option<BootId>,
    pub(crate) uptime: Uptime,
    pub(crate) wearers: Wearers,
    /// Samples whose evaluation is deferred until the store determines which patient they belong to.
    pub(crate) unassigned: BTreeSet<Seq>,
    /// For a source that does not number its samples: the id of its patient assignment, and the next sequence number.
    numbering: Option<(KeyId, Arc<AtomicU64>)>,
    /// The time at which the device's latest samples count as delayed by the disk, unless they are stored by then.
    pub(crate) late_from: Option<Monotonic>,
    pub(crate) copies: CloneDetector,
    pub(crate) update: Update,
    pub(crate) waveforms: Waveforms,
    pub(crate) strips: Transfer,
}

impl Device {
    /// Creates the state for a device whose first session is starting.
    pub(crate) fn new(now: Monotonic) -> Self {
        Self {
            reported: None,
            expected: Cadence::UNTOLD,
            uploaded: now,
            has_reconnected: false,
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
            copies: CloneDetector::default(),
            update: Update::default(),
            waveforms: Waveforms::default(),
            strips: Transfer::default(),
        }
    }

    /// Resets the state for a new session. Requests from earlier sessions are dropped. The upload deadline
    /// restarts only once, so that a device that keeps reconnecting without sending becomes overdue.
    pub(crate) fn start_session(&mut self, takes_clock: bool, wearers: Wearers, now: Monotonic) {
        self.wearers = wearers;
        if !self.has_reconnected {
            (self.uploaded, self.has_reconnected) = (now, true);
        }
        self.takes_clock = takes_clock;
        self.uptime.start_session();
        self.waveforms = Waveforms::default();
        self.strips = Transfer::default();
    }

    /// The sample sequence counter, if an earlier session still has samples to store.
    pub(crate) fn pending_counter(&self) -> Option<Arc<AtomicU64>> {
        self.numbering.as_ref().map(|(_, next)| next).filter(|next| Arc::strong_count(next) > 1).cloned()
    }

    /// Returns the sample sequence counter for a new session. Numbering continues, so that lost samples leave a gap.
    /// After a reassignment it restarts from `stored`, unless writes are pending, so that samples refused for the
    /// previous patient do not appear as a gap for the new one.
    pub(crate) fn counter(&mut self, assignment: KeyId, stored: Seq) -> Arc<AtomicU64> {
        let known =
            self.numbering.take().filter(|(known, next)| *known == assignment || Arc::strong_count(next) > 1);
        let next = known.map_or_else(|| Arc::new(stored.0.into()), |(_, next)| next);
        self.numbering = Some((assignment, Arc::clone(&next)));
        next
    }

    /// Records an upload. `is_live` marks a new sample sent ahead of the device's backlog.
    pub(crate) fn upload(&mut self, samples: &[Sample], is_live: bool, now: Monotonic) {
        (self.uploaded, self.has_reconnected) = (now, false);
        self.heard = samples.last().map(|sample| (now, sample.simulated)).or(self.heard);
        self.uptime.record_upload(samples, is_live, now);
        if let Some(sample) = samples.last() {
            if self.rhythm_boot != Some(sample.boot) {
                self.rhythm_boot = Rhythm::of(&sample.quantities).map(|_| sample.boot);
            }
            self.strips.detect_support(sample);
        }
    }

    /// Estimates when a sample without a wall-clock timestamp was measured, if possible.
    pub(crate) fn date(&self, sample: &Sample, now: Now) -> Option<UnixMillis> {
        self.uptime.switched_on(now)?.date(sample)
    }

    /// Records the device's status report.
    pub(crate) fn record_status(&mut self, status: DeviceStatus, now: Monotonic) {
        self.update.record_status(status.update, now);
        self.uptime.set_backlog(status.waiting);
        self.reported = Some(ReportedStatus { status, at: now });
    }

    /// The device's sampling and upload intervals.
    pub(crate) fn cadence(&self) -> Cadence {
        self.reported.as_ref().map_or(self.expected, |reported| reported.status.cadence)
    }

    /// Whether the device may hold back abnormal values until its next upload. Only firmware with rhythm analysis is
    /// known to send them immediately.
    pub(crate) const fn may_delay_alarms(&self) -> bool {
        self.heard.is_some() && self.rhythm_boot.is_none()
    }

    /// The device's battery state, if reported.
    pub(crate) fn battery(&self) -> Option<Battery> {
        self.reported.as_ref()?.status.battery
    }

    /// The device's running firmware, if reported.
    pub(crate) fn firmware(&self) -> Option<&Firmware> {
        self.reported.as_ref().map(|reported| &reported.status.firmware)
    }

    /// Whether the device's next upload is overdue, assuming that it is connected.
    pub(crate) fn is_overdue(&self, now: Monotonic) -> bool {
        now.since(self.uploaded) > self.cadence().age_limit()
    }

    /// The device's last status report, formatted for display.
    pub(crate) fn view(&self, now: Monotonic) -> Option<StatusView> {
        let ReportedStatus { status, at } = self.reported.as_ref()?;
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
    fn upload_is_overdue_once_its_values_are_stale() {
        let mut device = Device::new(Monotonic(1_000));
        device.record_status(status(Cadence { sample_ms: 1_000, upload_ms: 300_000 }), Monotonic(0));
        assert!(!device.is_overdue(Monotonic(301_000)), "one upload interval is not overdue");
        assert!(!device.is_overdue(Monotonic(613_000)));
        assert!(device.is_overdue(Monotonic(613_001)));
    }

    #[test]
    fn wearable_without_status_uses_the_live_deadline() {
        let device = Device::new(Monotonic(1_000));
        assert!(!device.is_overdue(Monotonic(13_000)));
        assert!(device.is_overdue(Monotonic(13_001)));
    }

    #[test]
    fn upload_deadline_restarts_after_reconnecting() {
        let mut device = Device::new(Monotonic(0));
        device.upload(&[], false, Monotonic(5_000));
        device.start_session(false, Wearers::default(), Monotonic(3_600_000));
        assert!(!device.is_overdue(Monotonic(3_612_000)));
        assert!(device.is_overdue(Monotonic(3_612_001)));
    }

    #[test]
    fn reconnecting_without_uploads_does_not_postpone_the_deadline() {
        let mut device = Device::new(Monotonic(0));
        for at in [1_000, 6_000, 11_000] {
            device.start_session(false, Wearers::default(), Monotonic(at));
        }
        assert!(!device.is_overdue(Monotonic(13_000)));
        assert!(device.is_overdue(Monotonic(13_001)));
    }
}
