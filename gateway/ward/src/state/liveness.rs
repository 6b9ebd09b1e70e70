//! Recent downtime, audible screens and the state of the dead man's switch.

use std::time::Duration;

use gateway_model::{
    time::parsed,
    view::{Downtime, LivenessView, PingView},
};
use protocol::time::{Monotonic, Now, UnixMillis};

/// A gap of this length between two passes of the alarm loop is recorded as downtime.
pub(crate) const STALL: Duration = Duration::from_secs(10);
/// How long screens show an unmonitored period after its end.
pub(crate) const DOWNTIME_SHOWN: Duration = Duration::from_secs(3_600);
/// How long a screen counts as audible after its last report. Screens have the same time to reconnect after a start.
const AUDIBLE_FOR: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(crate) struct Liveness {
    downtime: Vec<Downtime>,
    last_audible: Option<Monotonic>,
    ping: Option<PingView>,
}

impl Liveness {
    pub(crate) fn add_downtime(&mut self, periods: Vec<Downtime>, now: Now) {
        self.downtime = [self.recent_downtime(now), periods].concat();
    }

    /// When the latest unmonitored period began.
    pub(crate) fn last_downtime(&self) -> Option<UnixMillis> {
        parsed(&self.downtime.last()?.from)
    }

    fn recent_downtime(&self, now: Now) -> Vec<Downtime> {
        let is_recent = |until| now.wall.since(until) < DOWNTIME_SHOWN;
        self.downtime.iter().filter(|period| parsed(&period.until).is_some_and(is_recent)).cloned().collect()
    }

    pub(crate) const fn report_audible(&mut self, now: Monotonic) {
        self.last_audible = Some(now);
    }

    pub(crate) fn report_ping(&mut self, ping: PingView) {
        self.ping = Some(ping);
    }

    pub(crate) fn view(&self, needs_screen: bool, now: Now) -> LivenessView {
        let has_screen = now.mono.since(self.last_audible.unwrap_or(Monotonic(0))) < AUDIBLE_FOR;
        LivenessView {
            downtime: self.recent_downtime(now),
            inaudible: needs_screen && !has_screen,
            ping: self.ping.clone(),
        }
    }
}
