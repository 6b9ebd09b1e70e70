//! Interrupts alarms after administrative changes, such as a standby, a discharge or new limits. The condition is no
//! longer evaluated, but an alarm that still needs a response is latched instead of closed.

use protocol::{id::PatientId, time::Now};

use super::{Alarms, Condition, Key, Latch, Moment, Step};

impl Alarms {
    /// Sets the administrative change in progress and its author; `None` ends it. While it is set, an alarm whose
    /// condition disappears counts as interrupted, not as recovered.
    pub fn administer(&mut self, change: Option<(Latch, Option<String>)>) {
        self.administration = change;
    }

    /// Interrupts the alarms that came from a patient's devices, when the last device is removed.
    pub fn leave(&mut self, patient: &PatientId, now: Now) {
        self.interrupt_all(patient, Condition::depends_on_devices, Latch::DeviceRemoved, now);
    }

    /// Interrupts a patient's alarms for a standby or discharge. Calls for help and questions continue.
    pub fn dismiss(&mut self, patient: &PatientId, now: Now) {
        self.interrupt_all(patient, |condition| !condition.is_said_by_patient(), Latch::Standby, now);
    }

    fn interrupt_all(
        &mut self,
        patient: &PatientId,
        applies: fn(Condition) -> bool,
        reason: Latch,
        now: Now,
    ) {
        let is_affected = |key: &Key| {
            key.patient.as_ref() == Some(patient) && key.latched.is_none() && applies(key.condition)
        };
        for key in self.of(patient).map(Key::of).filter(is_affected).collect::<Vec<_>>() {
            self.interrupt(&key, reason, now);
        }
        self.pending.retain(|key, _| !is_affected(key));
        self.ended.retain(|key, _| !is_affected(key));
    }

    /// Interrupts one alarm. It is latched with `reason`, unless [`Self::administer`] has set another reason.
    pub(crate) fn interrupt(&mut self, key: &Key, reason: Latch, now: Now) {
        // An alarm whose condition has ended is already latched.
        if self.active.get(key).is_none_or(|alarm| alarm.gone.is_some()) {
            return;
        }
        let Some(mut alarm) = self.active.remove(key) else { return };
        self.pending.remove(key);
        let (reason, by) = self.administration.clone().unwrap_or((reason, None));
        (alarm.gone, alarm.better, alarm.latch) = (Some(Moment::of(now)), None, Some(reason));
        // Technical alarms need no response once the patient is discharged or the sign is no longer monitored.
        let matters = alarm.is_called()
            && (!matches!(reason, Latch::Discharge | Latch::Unmonitored)
                || alarm.condition.is_physiological());
        if matters {
            self.changes.push(alarm.change(Some(Step::Interrupted { reason, by }), now));
        }
        let (key, stays) = (Key::of(&alarm), matters && alarm.call.owner().is_none());
        self.active.insert(key.clone(), alarm);
        if !stays {
            let is_dismissed = matches!(reason, Latch::Standby | Latch::Discharge);
            self.finish(&key, if is_dismissed { Step::Dismissed {} } else { Step::Ended {} }, now);
        }
    }
}
