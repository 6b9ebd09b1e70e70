//! Estimates a device's uptime from its newest sample, in order to timestamp samples while the device's clock is not
//! set.

use std::time::Duration;

use gateway_store::vitals::SwitchedOn;
use protocol::{
    id::BootId,
    time::{Monotonic, Now, UnixMillis},
    vitals::Sample,
};

/// How far a sample's uptime may trail the estimate and still count as new. This covers network delay; a further 0.1 %
/// of the elapsed time is allowed for clock drift.
const LAG: Duration = Duration::from_secs(2);
/// The time allowed for all batches of one upload to arrive.
const UPLOAD: Duration = Duration::from_secs(1);

/// The uptime reported by a freshly measured sample, used as the reference for timestamps.
#[derive(Debug)]
struct UptimeReference {
    boot: BootId,
    since_boot_ms: u64,
    has_time: bool,
    at: Monotonic,
    /// The time from which this reference may be used to timestamp samples.
    counts: Monotonic,
}

impl UptimeReference {
    fn uptime(&self, now: Monotonic) -> Duration {
        Duration::from_millis(self.since_boot_ms).saturating_add(now.since(self.at))
    }
}

/// How long a device has been running.
#[derive(Debug)]
pub(crate) struct Uptime {
    newest: Option<UptimeReference>,
    /// The size of the device's backlog, or `u64::MAX` until it is reported. Uploads count as fresh only after the
    /// backlog has arrived.
    waiting: u64,
}

impl Uptime {
    pub(crate) const fn new() -> Self {
        Self { newest: None, waiting: u64::MAX }
    }

    /// Resets the backlog size for a new session. The uptime reference stays, because the device may not have rebooted.
    pub(crate) const fn start_session(&mut self) {
        self.waiting = u64::MAX;
    }

    /// Records the backlog size reported by the device.
    pub(crate) const fn set_backlog(&mut self, waiting: u64) {
        self.waiting = waiting;
    }

    /// Updates the uptime estimate from an upload, ordered oldest first. `is_live` marks a new sample sent ahead of the
    /// backlog.
    pub(crate) fn record_upload(&mut self, samples: &[Sample], is_live: bool, now: Monotonic) {
        let count = u64::try_from(samples.len()).unwrap_or(u64::MAX);
        if let Some(newest) = samples.last().filter(|_| is_live || count > self.waiting) {
            let before = self.newest.as_ref().filter(|before| before.boot == newest.boot);
            let since_boot = Duration::from_millis(newest.taken.since_boot_ms);
            // A sample that trails the known uptime was delayed, and must not become the reference.
            let lag = |before: &UptimeReference| LAG + now.since(before.at) / 1_000;
            let is_new =
                |before: &UptimeReference| since_boot.saturating_add(lag(before)) >= before.uptime(now);
            if is_live || before.is_none_or(is_new) {
                self.newest = Some(UptimeReference {
                    boot: newest.boot,
                    since_boot_ms: newest.taken.since_boot_ms,
                    has_time: newest.taken.wall.is_some(),
                    at: now,
                    counts: if is_live { now } else { before.map_or(now + UPLOAD, |before| before.counts) },
                });
            }
        }
        if !is_live {
            self.waiting = self.waiting.saturating_sub(count);
        }
    }

    /// Whether the device's wall clock is unset.
    pub(crate) fn has_no_time(&self) -> bool {
        self.newest.as_ref().is_some_and(|newest| !newest.has_time)
    }

    /// When the device booted, according to the gateway's current clock.
    pub(crate) fn switched_on(&self, now: Now) -> Option<SwitchedOn> {
        let newest = self.newest.as_ref().filter(|newest| now.mono >= newest.counts)?;
        let uptime = u64::try_from(newest.uptime(now.mono).as_millis()).ok()?;
        Some(SwitchedOn { boot: newest.boot, at: UnixMillis(now.wall.0.checked_sub(uptime)?) })
    }
}

#[cfg(test)]
mod tests {
    use protocol::{id::Seq, vitals::SampleTime};

    use super::*;

    const START: u64 = 1_800_000_000_000;

    fn at(seconds: u64) -> Now {
        Now { wall: UnixMillis(START + seconds * 1_000), mono: Monotonic(seconds * 1_000) }
    }

    /// A sample measured `second` seconds after the device booted.
    fn sample(boot: u64, second: u64) -> Sample {
        Sample {
            seq: Seq(second),
            boot: BootId(boot),
            taken: SampleTime { since_boot_ms: second * 1_000, wall: None },
            simulated: true,
            quantities: Vec::new(),
        }
    }

    fn date(uptime: &Uptime, sample: &Sample, now: Now) -> Option<UnixMillis> {
        uptime.switched_on(now)?.date(sample)
    }

    #[test]
    fn samples_are_dated_by_uptime_after_the_backlog() {
        let mut uptime = Uptime::new();
        uptime.record_upload(&[sample(1, 1)], false, at(100).mono);
        assert_eq!(date(&uptime, &sample(1, 1), at(100)), None, "the sample may be hours old");
        uptime.set_backlog(20);
        let backlog: Vec<Sample> = (1..=20).map(|second| sample(1, second)).collect();
        uptime.record_upload(&backlog, false, at(101).mono);
        assert_eq!(date(&uptime, &sample(1, 20), at(101)), None);
        uptime.record_upload(&[sample(1, 90)], false, at(102).mono);
        assert!(uptime.has_no_time());
        assert_eq!(date(&uptime, &sample(1, 90), at(102)), None, "more batches of this upload may follow");
        assert_eq!(date(&uptime, &sample(1, 90), at(110)), Some(at(102).wall));
        assert_eq!(
            date(&uptime, &sample(1, 50), at(110)),
            Some(at(62).wall),
            "an earlier sample that arrives late"
        );
        assert_eq!(date(&uptime, &sample(2, 50), at(110)), None, "a sample from another boot");
    }

    #[test]
    fn each_batch_of_an_upload_gets_its_own_time() {
        let mut uptime = Uptime::new();
        uptime.record_upload(&[sample(1, 300)], true, at(300).mono);
        uptime.set_backlog(0);
        for last in [364, 428, 600] {
            uptime.record_upload(&[sample(1, last)], false, at(600).mono);
            assert_eq!(date(&uptime, &sample(1, last), at(600)), Some(at(last).wall));
        }
    }

    #[test]
    fn live_sample_dates_the_backlog() {
        let mut uptime = Uptime::new();
        uptime.record_upload(&[sample(1, 90)], true, at(102).mono);
        uptime.start_session();
        assert_eq!(date(&uptime, &sample(1, 50), at(200)), Some(at(62).wall));
    }

    #[test]
    fn impossible_uptime_gives_no_timestamp() {
        let mut uptime = Uptime::new();
        let taken = SampleTime { since_boot_ms: u64::MAX, wall: None };
        uptime.record_upload(&[Sample { taken, ..sample(1, 1) }], true, at(1).mono);
        assert_eq!(date(&uptime, &sample(1, 1), at(2)), None);
    }
}
