//! The alarm for spot checks that an interrupted MQTT subscription may have lost.

use alarms::{Alarm, Condition, Finding, Priority};
use protocol::{id::DeviceId, time::Now};

use super::Monitor;
use crate::state::{
    devices::Devices,
    health::subscriptions::{DeviceCounts, Interruption},
};

impl Monitor {
    /// Classifies the MQTT devices that have an `active` key.
    pub(crate) fn count_mqtt_devices(&self, devices: &Devices, active: &[DeviceId]) -> DeviceCounts {
        let is_spot =
            |id: &&DeviceId| devices.wearer(**id).is_some_and(|patient| !self.is_continuous(patient, **id));
        let spot = active.iter().filter(is_spot).count();
        DeviceCounts { spot, other: active.len() - spot }
    }

    /// The alarm, if staff have accepted it. It is then open only while its interruption lasts.
    pub(crate) fn accepted_mqtt_interruption(&self) -> Option<&Alarm> {
        self.alarms.get(None, Condition::MqttInterrupted).filter(|alarm| alarm.was_accepted())
    }

    /// Raises the alarm, and keeps it open until staff accept it after the reconnection. Only then can they see what is
    /// missing, so the reconnection replaces an alarm that they accepted earlier.
    pub(crate) fn check_mqtt_interruption(&mut self, interruption: Option<Interruption>, now: Now) {
        if interruption.is_none_or(|one| one.is_over) && self.accepted_mqtt_interruption().is_some() {
            self.alarms.find(None, Condition::MqttInterrupted, None, now);
        }
        if let Some(interruption) = interruption {
            let found = Finding { since: Some(interruption.length), ..Finding::of(Priority::Medium) };
            self.alarms.find(None, Condition::MqttInterrupted, Some(found), now);
        }
    }
}
