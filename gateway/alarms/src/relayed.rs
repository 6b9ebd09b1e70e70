//! What a source says about its own readings: the high-priority alarms that it raises itself, and doubts about whom it
//! measures.

use protocol::{
    id::{DeviceId, PatientId},
    time::{Now, UnixMillis},
};
use serde::{Deserialize, Serialize};

use super::{Alarm, Alarms, Arrhythmia, Change, Condition, Finding, Key, Priority, Step, UNMEASURED_AFTER};

/// The most alarms of devices that one alarm lists.
const MAX_RELAYED: usize = 8;

/// One of a device's own alarms.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Relayed {
    name: String,
    /// When the device last reported it as active; `None` once it has ended.
    active: Option<UnixMillis>,
}

impl Relayed {
    fn is_named(&self, parts: &[&str]) -> bool {
        let name = self.name.to_uppercase().replace(|c: char| !c.is_alphabetic(), "");
        parts.iter().any(|part| name.contains(part))
    }

    /// Whether its name is one that monitors use for asystole or ventricular fibrillation.
    fn is_arrest(&self) -> bool {
        self.is_named(&["ASYST", "VFIB", "VENTFIB", "VENTRICULARFIB"])
    }
}

impl Alarm {
    /// Whether the alarm is for a cardiac arrest, which the gateway or the device itself has detected.
    #[must_use]
    pub fn reports_arrest(&self) -> bool {
        self.condition.is_arrest() || self.relayed.iter().any(|one| one.active.is_some() && one.is_arrest())
    }

    /// Whether the alarm is for a possible arrest: ventricular tachycardia or a missing pulse.
    #[must_use]
    pub fn suggests_arrest(&self) -> bool {
        let names = ["VTACH", "VENTTACH", "VENTRICULARTACH"];
        matches!(
            self.condition,
            Condition::NoPulse
                | Condition::Rhythm(Arrhythmia::VentricularTachycardia | Arrhythmia::PulseLost)
        ) || self.relayed.iter().any(|one| one.active.is_some() && one.is_named(&names))
    }

    /// The names of the device's own alarms: the active ones, or all if they have ended.
    #[must_use]
    pub fn relayed_names(&self) -> String {
        let is_over = self.relayed.iter().all(|one| one.active.is_none());
        let shown = self.relayed.iter().filter(|one| is_over || one.active.is_some());
        shown.map(|one| one.name.as_str()).collect::<Vec<_>>().join(", ")
    }

    /// Why the alarm may be about another person.
    #[must_use]
    pub fn caveat(&self) -> Option<&str> {
        self.caveat.as_deref()
    }
}

impl Alarms {
    /// Reports that one of a device's own high-priority alarms is active or has ended. Each further one calls staff
    /// again.
    pub fn relay(&mut self, patient: &PatientId, device: DeviceId, name: &str, is_active: bool, now: Now) {
        let key = Key::live(Some(patient), Condition::DeviceAlarm);
        let was_ongoing = self.active.get(&key).is_some_and(Alarm::is_ongoing);
        if is_active {
            let found = Finding { device: Some(device), ..Finding::of(Priority::High) };
            self.find(Some(patient), key.condition, Some(found), now);
        }
        let Some(alarm) = self.active.get_mut(&key) else { return };
        let known = alarm.relayed.extract_if(.., |one| one.name == name).next();
        if known.is_none() && !is_active {
            return;
        }
        let is_new = is_active && known.is_none_or(|known| known.active.is_none());
        alarm.relayed.insert(0, Relayed { name: name.into(), active: is_active.then_some(now.wall) });
        alarm.relayed.sort_by_key(|one| !one.is_arrest());
        alarm.relayed.truncate(MAX_RELAYED);
        let is_further = is_new && was_ongoing;
        if is_further && alarm.was_accepted() {
            alarm.call.renew(now);
        }
        let change = alarm.change(is_further.then_some(Step::Worse {}), now);
        for earlier in self.changes.iter_mut().filter(|earlier| earlier.alarm.number == alarm.number) {
            earlier.alarm.relayed.clone_from(&alarm.relayed);
        }
        let is_over = alarm.relayed.iter().all(|one| one.active.is_none());
        self.changes.push(change);
        if is_over {
            self.find(Some(patient), key.condition, None, now);
        } else if is_further {
            self.break_silence(Priority::High);
        }
    }

    /// Closes an accepted alarm that its device has not mentioned for long, because the report of its end may be lost.
    pub(crate) fn expire_relayed(&mut self, patient: &PatientId, now: Now) {
        let is_recent = |one: &Relayed| one.active.is_some_and(|at| now.wall.since(at) <= UNMEASURED_AFTER);
        if self
            .get(Some(patient), Condition::DeviceAlarm)
            .is_some_and(|alarm| !alarm.relayed.iter().any(is_recent))
        {
            self.lose_sight(Some(patient), Condition::DeviceAlarm, now);
        }
    }

    /// Gives a caveat to a patient's alarms that a device's readings have just raised or worsened, or clears it from all.
    pub fn set_caveat(&mut self, patient: &PatientId, device: DeviceId, caveat: Option<&str>, now: Now) {
        let is_affected = |alarm: &&Alarm| {
            let is_measured = alarm.condition.is_of_body() && !alarm.condition.is_said_by_patient();
            let is_raised = |change: &Change| {
                change.alarm.number == alarm.number
                    && matches!(change.step, Some(Step::Began {} | Step::Again {} | Step::Worse {}))
            };
            (is_measured || alarm.condition == Condition::Score)
                && alarm.device.is_none_or(|own| own == device)
                && alarm.caveat.as_deref() != caveat
                && (caveat.is_none() || self.changes.iter().any(is_raised))
        };
        for key in self.of(patient).filter(is_affected).map(Key::of).collect::<Vec<_>>() {
            let Some(alarm) = self.active.get_mut(&key) else { continue };
            alarm.caveat = caveat.map(Into::into);
            self.changes.push(alarm.change(None, now));
        }
    }
}
