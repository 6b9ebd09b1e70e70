//! Estimates the gateway's time, which alert timestamps use, and detects that this device has slept.

use core::time::Duration;

use protocol::{
    endpoint::{HEARTBEAT_INTERVAL, SILENCE_LIMIT},
    time::{Monotonic, Now, UnixMillis},
};

/// Clock differences below this are ignored, because login latency alone can cause them.
const CLOCK_NOISE: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct GatewayClock {
    /// The time last reported by the gateway, or local time until the first report.
    reported: Now,
    /// When the client last detected that this device had resumed from sleep.
    woke: Option<Monotonic>,
}

impl GatewayClock {
    pub(crate) const fn new(now: Now) -> Self {
        Self { reported: now, woke: None }
    }

    /// The gateway's time at `now`. Changes to the local wall clock do not affect it.
    pub(crate) fn at(&self, now: Monotonic) -> UnixMillis {
        self.reported.wall + now.since(self.reported.mono)
    }

    pub(crate) fn set(&mut self, gateway_time: UnixMillis, now: Now) {
        let is_same = gateway_time.abs_diff(now.wall) < CLOCK_NOISE;
        self.reported = if is_same { now } else { Now { wall: gateway_time, ..now } };
    }

    /// Updates the time from a heartbeat. Heartbeats buffered during sleep must not move it backwards, or old alerts
    /// would look new.
    pub(crate) fn handle_heartbeat(&mut self, gateway_time: UnixMillis, now: Now) {
        if now.mono.since(self.reported.mono) > HEARTBEAT_INTERVAL + CLOCK_NOISE {
            self.woke = Some(now.mono);
        }
        let is_buffered = self.has_just_woken(now.mono);
        self.set(if is_buffered { gateway_time.max(self.at(now.mono)) } else { gateway_time }, now);
    }

    /// Whether this device resumed from sleep so recently that incoming data may be stale.
    pub(crate) fn has_just_woken(&self, now: Monotonic) -> bool {
        self.woke.is_some_and(|woke| now.since(woke) < SILENCE_LIMIT)
    }
}
