//! The alarm for spot checks that an interrupted MQTT subscription may have lost.

use std::time::Duration;

use alarms::{Condition, Finding};
use protocol::{id::DeviceId, time::Now};

use super::Monitor;
use crate::state::{
    devices::Devices,
    health::subscriptions::{DeviceCounts, Interruption},
};

/// How long the alarm may stay at low priority, which calls no one. Even a brief interruption can lose a critical reading.
const MAX_LOW_PRIORITY: Duration = Duration::from_mins(15);

impl Monitor {
    /// Counts the MQTT devices in use. `active` lists those with an active key, and whether each has ever sent.
    pub(crate) fn count_mqtt_devices(&self, devices: &Devices, active: &[(DeviceId, bool)]) -> DeviceCounts {
        // A removed device's reading may still be missing, so an open alarm keeps its calls. After the first call, revoking
        // every key lets staff end the alarm for a broker that will never return.
        let open = self.alarms.get(None, Condition::MqttInterrupted);
        let keeps_alarm = open.map(|alarm| !alarm.is_called() || !active.is_empty());
        let mut counts = DeviceCounts { has_spot: false, keeps_alarm, other: 0 };
        for &(device, has_sent) in active {
            match devices.wearer(device) {
                Some(patient) if !self.is_continuous(patient, device) => counts.has_spot = true,
                _ => counts.other += usize::from(has_sent),
            }
        }
        counts
    }

    /// The alarm's age, if it has stayed at low priority for too long.
    pub(crate) fn overdue_mqtt_interruption(&self, now: Now) -> Option<Duration> {
        let alarm = self.alarms.get(None, Condition::MqttInterrupted).filter(|alarm| !alarm.is_called())?;
        Some(alarm.began.elapsed(now.mono)).filter(|age| *age >= MAX_LOW_PRIORITY)
    }

    /// Raises the alarm, and keeps it open until staff accept it after the reconnection. Only then can they see what is
    /// missing, so the reconnection replaces an alarm that they accepted earlier.
    pub(crate) fn check_mqtt_interruption(&mut self, interruption: Option<Interruption>, now: Now) {
        if let Some(alarm) = self.alarms.get(None, Condition::MqttInterrupted)
            && alarm.was_accepted()
            // A lower priority means a new interruption, which must be able to call staff again.
            && interruption.is_none_or(|one| one.has_reconnected || one.priority < alarm.priority)
        {
            self.alarms.find(None, Condition::MqttInterrupted, None, now);
        }
        if let Some(interruption) = interruption {
            let found = Finding { since: Some(interruption.length), ..Finding::of(interruption.priority) };
            self.alarms.find(None, Condition::MqttInterrupted, Some(found), now);
        }
    }
}
