//! Values that may be vital signs, but that the gateway cannot read. They may be dangerous while screens show an older
//! normal value, so staff are called to look at the device.

use std::time::Duration;

use alarms::{Alarm, Condition, Finding, Priority};
use protocol::{
    id::{DeviceId, PatientId},
    time::{Now, UnixMillis},
};
use serde::{Deserialize, Serialize};

use super::Monitor;

/// How long an unreadable value is reported. It spans the usual time between two cuff measurements.
pub(crate) const UNREADABLE_FOR: Duration = Duration::from_mins(65);
/// A repeated value is stored at most this often.
const SAVE_INTERVAL: Duration = Duration::from_mins(1);
const MAX_PER_PATIENT: usize = 32;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Unreadable {
    pub(super) device: DeviceId,
    /// Identifies the value among the device's.
    key: u64,
    at: UnixMillis,
}

impl Monitor {
    fn unreadable(&self, patient: &PatientId) -> &[Unreadable] {
        self.monitoring.get(patient).map_or(&[], |known| &known.unreadable)
    }

    /// See [`Feed::report_unreadable`](crate::inputs::Feed::report_unreadable).
    pub(crate) fn report_unreadable(
        &mut self,
        (patient, device): (&PatientId, DeviceId),
        keys: &[u64],
        is_readable: impl Fn(u64) -> bool,
        now: Now,
    ) {
        let keys = keys.get(..MAX_PER_PATIENT).unwrap_or(keys);
        let is_repeated = |one: &Unreadable| one.device == device && keys.contains(&one.key);
        let is_resolved =
            |one: &Unreadable| one.device == device && !is_repeated(one) && is_readable(one.key);
        let known = self.unreadable(patient);
        let are_known_within = |time| {
            keys.iter().all(|key| {
                known
                    .iter()
                    .any(|one| (one.device, one.key) == (device, *key) && now.wall.abs_diff(one.at) < time)
            })
        };
        if are_known_within(SAVE_INTERVAL) && !known.iter().any(is_resolved) {
            return;
        }
        // Staff accepted the alarm for other values, so the next check raises a new one.
        if !are_known_within(UNREADABLE_FOR)
            && self.alarms.get(Some(patient), Condition::UnreadableValue).is_some_and(Alarm::was_accepted)
        {
            self.alarms.find(Some(patient), Condition::UnreadableValue, None, now);
        }
        self.mark_unsaved_spot(device);
        let known = &mut self.change_monitoring(patient).unreadable;
        known.retain(|one| !is_repeated(one) && !is_resolved(one));
        known.splice(..0, keys.iter().map(|key| Unreadable { device, key: *key, at: now.wall }));
        known.truncate(MAX_PER_PATIENT);
    }

    /// The finding for the newest unreadable value. It does not expire before staff have accepted its alarm.
    pub(super) fn unreadable_finding(&self, patient: &PatientId, now: UnixMillis) -> Option<Finding> {
        let newest = self.unreadable(patient).first()?;
        let alarm = self.alarms.get(Some(patient), Condition::UnreadableValue);
        (now.since(newest.at) < UNREADABLE_FOR || alarm.is_some_and(|alarm| !alarm.was_accepted()))
            .then(|| Finding { device: Some(newest.device), ..Finding::of(Priority::Medium) })
    }
}
