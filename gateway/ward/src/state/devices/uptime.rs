//! How long a device has been running, from its newest sample: dates what it sends while it has no time of its own.

use std::time::Duration;

use gateway_store::vitals::SwitchedOn;
use protocol::{
    id::BootId,
    time::{Monotonic, Now, UnixMillis},
    vitals::Sample,
};

/// By so much, and a thousandth of the time between, a device's own count may lag from one sample to the next: a link may be slow for
/// a moment, and clocks differ.
const LAG: Duration = Duration::from_secs(2);
/// An upload in several batches is over after this.
const UPLOAD: Duration = Duration::from_secs(1);

/// What a sample said that had just been taken.
#[derive(Debug)]
struct Newest {
    boot: BootId,
    since_boot_ms: u64,
    has_time: bool,
    at: Monotonic,
    /// From when on samples are dated by it.
    counts: Monotonic,
}

impl Newest {
    fn uptime(&self, now: Monotonic) -> Duration {
        Duration::from_millis(self.since_boot_ms).saturating_add(now.since(self.at))
    }
}

/// How long a device has been running.
#[derive(Debug)]
pub(crate) struct Uptime {
    newest: Option<Newest>,
    /// Samples that wait on the device: none is new before they have come. Unknown until the device tells.
    waiting: u64,
}

impl Uptime {
    pub(crate) const fn new() -> Self {
        Self { newest: None, waiting: u64::MAX }
    }

    /// A session begins; the device's run may be the same.
    pub(crate) const fn enter(&mut self) {
        self.waiting = u64::MAX;
    }

    /// The device told how many samples wait on it.
    pub(crate) const fn expect(&mut self, waiting: u64) {
        self.waiting = waiting;
    }

    /// Samples came, oldest first; `is_live`: one that the device sent ahead of what waits.
    pub(crate) fn hear(&mut self, samples: &[Sample], is_live: bool, now: Monotonic) {
        let count = u64::try_from(samples.len()).unwrap_or(u64::MAX);
        if let Some(newest) = samples.last().filter(|_| is_live || count > self.waiting) {
            let before = self.newest.as_ref().filter(|before| before.boot == newest.boot);
            let since_boot = Duration::from_millis(newest.taken.since_boot_ms);
            // A later one has been told before: this one waited.
            let lag = |before: &Newest| LAG + now.since(before.at) / 1_000;
            let is_new = |before: &Newest| since_boot.saturating_add(lag(before)) >= before.uptime(now);
            if is_live || before.is_none_or(is_new) {
                self.newest = Some(Newest {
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

    /// Whether the device does not know what time it is.
    pub(crate) fn has_no_time(&self) -> bool {
        self.newest.as_ref().is_some_and(|newest| !newest.has_time)
    }

    /// When it was switched on, by the gateway's clock as it is now.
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

    /// Taken so many seconds after the device was switched on.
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
    fn a_device_without_a_time_is_dated_by_its_uptime_once_its_backlog_has_come() {
        let mut uptime = Uptime::new();
        uptime.hear(&[sample(1, 1)], false, at(100).mono);
        assert_eq!(date(&uptime, &sample(1, 1), at(100)), None, "it may have waited for hours");
        uptime.expect(20);
        let backlog: Vec<Sample> = (1..=20).map(|second| sample(1, second)).collect();
        uptime.hear(&backlog, false, at(101).mono);
        assert_eq!(date(&uptime, &sample(1, 20), at(101)), None);
        uptime.hear(&[sample(1, 90)], false, at(102).mono);
        assert!(uptime.has_no_time());
        assert_eq!(date(&uptime, &sample(1, 90), at(102)), None, "the first of several batches, perhaps");
        assert_eq!(date(&uptime, &sample(1, 90), at(110)), Some(at(102).wall));
        assert_eq!(
            date(&uptime, &sample(1, 50), at(110)),
            Some(at(62).wall),
            "an earlier one that comes late"
        );
        assert_eq!(date(&uptime, &sample(2, 50), at(110)), None, "another run");
    }

    #[test]
    fn of_an_upload_in_several_batches_each_sample_gets_its_own_time() {
        let mut uptime = Uptime::new();
        uptime.hear(&[sample(1, 300)], true, at(300).mono);
        uptime.expect(0);
        for last in [364, 428, 600] {
            uptime.hear(&[sample(1, last)], false, at(600).mono);
            assert_eq!(date(&uptime, &sample(1, last), at(600)), Some(at(last).wall));
        }
    }

    #[test]
    fn a_sample_that_was_sent_ahead_dates_those_that_wait() {
        let mut uptime = Uptime::new();
        uptime.hear(&[sample(1, 90)], true, at(102).mono);
        uptime.enter();
        assert_eq!(date(&uptime, &sample(1, 50), at(200)), Some(at(62).wall));
    }

    #[test]
    fn an_uptime_that_cannot_be_dates_nothing() {
        let mut uptime = Uptime::new();
        let taken = SampleTime { since_boot_ms: u64::MAX, wall: None };
        uptime.hear(&[Sample { taken, ..sample(1, 1) }], true, at(1).mono);
        assert_eq!(date(&uptime, &sample(1, 1), at(2)), None);
    }
}
