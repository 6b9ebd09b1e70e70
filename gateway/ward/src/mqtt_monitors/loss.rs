//! Detects readings that were lost on the way, for example from a full broker queue. Messages have no sequence numbers,
//! so a loss shows as a step in a monitor's timestamps. So does a jump of its clock, but a loss also takes real time.

use std::time::Duration;

use protocol::time::UnixMillis;

use super::{MqttMonitors, decryption::ValidatedReading};

/// How long a monitor's transit time must be steady to show that no queue is draining.
const STEADY_PERIOD: Duration = Duration::from_secs(60);

/// Tracks when a monitor's readings last arrived without queuing, regardless of the error of its clock.
#[derive(Debug, Default)]
pub(super) struct Delivery {
    /// The arrival time and transit time of the first reading of the current steady period.
    steady_since: Option<(UnixMillis, i64)>,
    /// No reading that was taken before this time can still be lost.
    last_live: Option<UnixMillis>,
}

impl Delivery {
    /// Records a stored reading. `delay` is its known waiting time, and `limit` is the tolerated variation.
    pub(super) fn record(&mut self, reading: &ValidatedReading, delay: Duration, limit: Duration) {
        let Some(transit) = reading.transit_ms() else { return };
        let is_steady = |(_, first): &(_, i64)| {
            Duration::from_millis(transit.abs_diff(*first)) <= limit.min(STEADY_PERIOD / 2)
        };
        let since = self.steady_since.filter(is_steady).unwrap_or((reading.arrived, transit));
        self.steady_since = Some(since);
        if delay <= limit && reading.arrived.since(since.0) >= STEADY_PERIOD {
            self.last_live = Some(reading.arrived);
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
        let elapsed = reading.arrived.since(heard.delivery.last_live.unwrap_or(assigned).max(assigned));
        // A constant clock error cancels out. A step that is longer than the elapsed time means that the clock jumped.
        let step = Some(mark.0.since(previous)).filter(|step| *step <= elapsed + session.limit);
        let length = step.unwrap_or_else(|| reading.taken().since(previous)).min(elapsed);
        Some(length).filter(|length| *length > silence + session.limit)
    }
}
