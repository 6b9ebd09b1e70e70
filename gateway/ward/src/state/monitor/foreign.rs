//! Exchanges open alarms with another copy of the gateway after a failover.

use alarms::{Alarm, Condition, ForeignAlarm, Latch};
use gateway_model::person::Person;
use gateway_store::reconciliation::Fingerprint;
use protocol::{help::Help, id::PatientId, time::Now};

use super::Monitor;

impl Monitor {
    /// The open clinical alarms. Technical alarms describe this server's own connections: every device that has moved
    /// to the new primary looks offline here.
    pub(crate) fn export_alarms(&self) -> Vec<(PatientId, ForeignAlarm)> {
        let export = |alarm: &Alarm| {
            let (patient, mut foreign) = (alarm.patient.clone()?, ForeignAlarm::of(alarm));
            // Repeating an unanswered call for help leaves no step in the alarm's history.
            let repeated = self.last.called.get(&patient).filter(|_| alarm.condition == Condition::Help);
            foreign.called = repeated.map_or(foreign.called, |repeated| repeated.wall.max(foreign.called));
            Some((patient, foreign))
        };
        self.alarms.iter().filter(|alarm| alarm.condition.is_physiological()).filter_map(export).collect()
    }

    /// Raises another copy's alarm once, unless an open or `closed` alarm of the patient covers it. Without a patient,
    /// it is raised for the ward.
    pub(crate) fn adopt(
        &mut self,
        key: Fingerprint,
        person: Option<&Person>,
        foreign: &ForeignAlarm,
        closed: &[Alarm],
        now: Now,
    ) {
        if !self.adopted.insert(key) {
            return;
        }
        let Some(person @ Person { patient, .. }) = person else {
            return self.alarms.adopt(None, foreign, now);
        };
        // A replaced device is reported twice: for the revocation, and for the new pairing.
        let is_repeat = |local: &Alarm| {
            [local.condition, foreign.condition] == [Condition::NoData; 2]
                && local.latch == Some(Latch::Failover)
        };
        if self.alarms.of(patient).any(|local| foreign.is_covered_by(local, true) || is_repeat(local))
            || closed.iter().any(|local| foreign.is_covered_by(local, false))
        {
            return;
        }
        if person.discharged.is_some() {
            self.departed.insert(patient.clone(), person.clone());
        } else if foreign.condition == Condition::Help && foreign.gone.is_none() {
            // Raise a live call, so that the patient sees who is coming and can cancel it.
            let ms_ago = now.wall.0.saturating_sub(foreign.called.0);
            return self.receive_help(patient, Help { is_needed: true, ms_ago }, now);
        }
        self.alarms.adopt(Some(patient), foreign, now);
    }
}
