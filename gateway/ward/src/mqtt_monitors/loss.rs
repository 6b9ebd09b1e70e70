//! Detects readings that were lost on the way, for example from a full broker queue. Messages have no sequence numbers,
//! so a loss shows as a step in a monitor's timestamps. So does a jump of its clock, but a loss also takes real time.

use std::time::Duration;

use protocol::time::UnixMillis;

use super::{MqttMonitors, decryption::ValidatedReading};

/// How long a monitor's transit time must be steady to show that no queue is draining.
const STEADY_PERIOD: Duration = Duration::from_secs(60);
/// The variation in transit time that still counts as steady.
const MAX_JITTER_MS: u64 = 5_000;

/// Tracks when a monitor's readings last arrived without queuing, regardless of the error of its clock.
#[derive(Debug, Default)]
pub(super) struct Delivery {
    /// The arrival time and transit time of the first reading of the current steady period.
    steady_since: Option<(UnixMillis, i64)>,
    /// No reading that was taken before this time can still be lost.
    last_live: Option<UnixMillis>,
}

impl Delivery {
    /// Records a stored reading. `limit` is the age up to which a reading is live.
    pub(super) fn record(&mut self, reading: &ValidatedReading, limit: Duration, has_backlog: bool) {
        let Some(transit) = reading.transit_ms() else { return };
        let is_steady = |(_, first): &(_, i64)| transit.abs_diff(*first) <= MAX_JITTER_MS;
        let since = self.steady_since.filter(is_steady).unwrap_or((reading.arrived, transit));
        self.steady_since = Some(since);
        if !has_backlog && reading.age() <= limit && reading.arrived.since(since.0) >= STEADY_PERIOD {
            self.last_live = Some(reading.taken());
        }
    }
}

impl MqttMonitors {
    /// The time since the previous reading, if readings were lost in between. A silence that the gateway observed does
    /// not count, because it raises a no-data alarm.
    pub(super) fn loss_before(&self, reading: &ValidatedReading) -> Option<Duration> {
        let (key, mark) = reading.mark.filter(|_| reading.is_protected())?;
        let session = self.sessions.get(&reading.bed.device)?;
        let (heard, assigned) = (&self.devices.get(&reading.bed.device)?.heard, session.feed.assigned());
        let previous = self.windows.get(&key)?.previous(&mark).filter(|at| *at >= assigned)?;
        let silence = heard.last.as_ref().map_or(Duration::ZERO, |(_, at)| reading.arrived.since(*at));
        let last_live = heard.delivery.last_live.filter(|at| *at >= assigned);
        let elapsed = reading.arrived.since(last_live.unwrap_or(assigned));
        // A constant clock error cancels out. An outlier must not turn the whole assignment into a gap.
        let is_outlier = last_live.is_none() && mark.0.since(previous) > elapsed + session.limit;
        let end = if is_outlier { reading.taken() } else { mark.0 };
        let length = end.since(previous).min(elapsed);
        Some(length).filter(|length| *length > silence + session.limit)
    }
}
