//! Values that may be vital signs, but that the gateway cannot read. They may be dangerous while screens show an older
//! normal value, so staff are called to look at the device.

use std::time::Duration;

use alarms::{Condition, Finding, Priority};
use protocol::{
    id::{DeviceId, PatientId},
    time::UnixMillis,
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
    /// The device's name for the value.
    label: String,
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
        labels: &[&str],
        is_readable: impl Fn(&str) -> bool,
        now: UnixMillis,
    ) {
        let labels = labels.get(..MAX_PER_PATIENT).unwrap_or(labels);
        let is_repeated = |one: &Unreadable| one.device == device && labels.contains(&one.label.as_str());
        let is_resolved =
            |one: &Unreadable| one.device == device && !is_repeated(one) && is_readable(&one.label);
        let known = self.unreadable(patient);
        let is_saved = |label: &&str| {
            known.iter().any(|one| {
                one.device == device && one.label == *label && now.abs_diff(one.at) < SAVE_INTERVAL
            })
        };
        if labels.iter().all(is_saved) && !known.iter().any(is_resolved) {
            return;
        }
        self.mark_unsaved_spot(device);
        let known = &mut self.change_monitoring(patient).unreadable;
        known.retain(|one| !is_repeated(one) && !is_resolved(one));
        known.splice(..0, labels.iter().map(|label| Unreadable { device, label: (*label).into(), at: now }));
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
