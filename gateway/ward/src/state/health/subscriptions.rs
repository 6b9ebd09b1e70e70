//! Detects interruptions of the MQTT subscriptions. A broker does not report the messages that it discards, and the
//! silence of a spot-check device is normal, so only the interruption itself shows that such a reading may be missing.

use std::{collections::BTreeMap, mem, time::Duration};

use alarms::Priority;
use protocol::time::Monotonic;

use super::Health;
use crate::state::liveness::STALL;

/// The longest interruption that the broker's queue is assumed to cover.
const MAX_TOLERATED: Duration = Duration::from_secs(60);
/// The assumed capacity of that queue in messages. It is Mosquitto's default, because MQTT cannot query the real one.
const QUEUE_CAPACITY: u32 = 1_000;

#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    /// How often each subscription's monitors send, by the index of its broker.
    pub(super) intervals: BTreeMap<usize, Duration>,
    last_check: Option<Monotonic>,
    /// The number of connected subscriptions at the last check.
    connected: usize,
    /// The length of the current interruption up to the last check.
    outage: Duration,
    /// Whether the current interruption must call staff regardless of its length.
    is_loss_possible: bool,
    /// Whether a spot device was in use at the last check.
    had_spot: bool,
    /// The check that found the last spot device removed, or sending continuously.
    spot_removed: Option<Monotonic>,
}

/// A summary of the MQTT devices with an active key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DeviceCounts {
    /// Whether a patient has a device whose silence raises no alarm.
    pub(crate) has_spot: bool,
    /// If the alarm is open, whether it must keep its calls without such a device.
    pub(crate) keeps_alarm: Option<bool>,
    /// The other devices that have ever sent a message.
    pub(crate) other: usize,
}

/// An interruption in which spot checks may have been lost.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Interruption {
    pub(crate) length: Duration,
    /// Medium, unless a working broker's queue covers the interruption.
    pub(crate) priority: Priority,
    /// Whether a subscription has resumed since the last check.
    pub(crate) has_reconnected: bool,
}

impl Health {
    /// Like [`Self::add_broker`], for a broker that delivers a reading of each monitor per `interval`.
    pub fn add_subscription(&mut self, broker: &str, filter: &str, interval: Duration) -> usize {
        let index = self.add_broker(broker, filter);
        self.subscriptions.intervals.insert(index, interval);
        index
    }

    pub(crate) fn has_subscriptions(&self) -> bool {
        !self.subscriptions.intervals.is_empty()
    }

    /// Continues an interruption that began `length` ago, before this start.
    pub(crate) const fn resume_interruption(&mut self, length: Duration, had_spot: bool, now: Monotonic) {
        self.subscriptions.had_spot = had_spot;
        (self.subscriptions.outage, self.subscriptions.last_check) = (length, Some(now));
    }

    /// Records that a subscription has received nothing for at least `length`.
    pub fn report_subscription_outage(&mut self, length: Duration) {
        self.subscriptions.outage = self.subscriptions.outage.max(length);
    }

    /// Records that the broker's queue does not cover the current interruption, however short it is.
    pub const fn report_possible_loss(&mut self) {
        self.subscriptions.is_loss_possible = true;
    }

    /// Returns the current interruption, if it may have lost a spot check. A gateway that stalls between two checks,
    /// or that has no subscription, also counts as interrupted.
    pub(crate) fn check_subscriptions(
        &mut self,
        devices: DeviceCounts,
        now: Monotonic,
    ) -> Option<Interruption> {
        let Subscriptions {
            intervals,
            last_check,
            connected,
            outage,
            is_loss_possible,
            had_spot,
            spot_removed,
        } = &mut self.subscriptions;
        if mem::replace(had_spot, devices.has_spot) && !devices.has_spot {
            *spot_removed = Some(now);
        }
        let elapsed = now.since(last_check.replace(now).unwrap_or(now));
        let is_connected =
            |index: &&usize| matches!(self.brokers.get(**index), Some(Some(status)) if status.connected);
        let before = mem::replace(connected, intervals.keys().filter(is_connected).count());
        let is_over = *connected > 0 && *connected == intervals.len();
        if is_over && elapsed < STALL && outage.is_zero() && !*is_loss_possible {
            return None;
        }
        let length = *outage + elapsed;
        // An interruption can be detected late, after staff have removed a device that sent during it.
        let was_spot_removed = spot_removed.is_some_and(|removed| now.since(removed) < length);
        let is_at_risk = devices.has_spot || devices.keeps_alarm.unwrap_or(was_spot_removed);
        let to_fill =
            intervals.values().min().and_then(|interval| time_to_fill_queue(*interval, devices.other));
        let is_long = length >= MAX_TOLERATED || to_fill.is_some_and(|to_fill| length >= to_fill);
        let calls_staff = is_long || *is_loss_possible;
        (*outage, *is_loss_possible) =
            if is_over || !is_at_risk { Default::default() } else { (length, calls_staff) };
        is_at_risk.then_some(Interruption {
            length,
            priority: if calls_staff { Priority::Medium } else { Priority::Low },
            has_reconnected: is_over || *connected > before,
        })
    }
}

fn time_to_fill_queue(interval: Duration, monitors: usize) -> Option<Duration> {
    (interval * QUEUE_CAPACITY).checked_div(monitors.try_into().ok()?)
}
