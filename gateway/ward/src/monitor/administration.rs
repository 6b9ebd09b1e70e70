//! The effect of administrative changes on a patient's alarms. Each goes through `State::administer`, which keeps unseen alarms
//! latched.

use alarms::{Condition, Coverage, Latch, Sign};
use gateway_model::{actor::By, journal::Happening, person::Person};
use protocol::{
    id::{DeviceId, PatientId},
    time::Now,
};

use super::{Watching, monitoring::Monitoring};
use crate::{State, Ward, pairing::PeopleError};

impl State {
    /// Makes a change and evaluates the patient's values again. The alarms that this would end are interrupted instead.
    pub(crate) fn administer(
        &mut self,
        patient: &PatientId,
        reason: Latch,
        by: Option<&By>,
        now: Now,
        change: impl FnOnce(&mut Self),
    ) {
        self.watching.alarms.administer(Some((reason, by.map(ToString::to_string))));
        change(self);
        if let Some(person) = self.people.get(patient).filter(|person| person.on_standby(now.wall).is_none())
        {
            let Watching { watches, alarms, .. } = &mut self.watching;
            watches.get(patient).into_iter().for_each(|watch| alarms.update_rhythms(patient, watch, now));
            for sign in Sign::ALL {
                if person.limits.rule(sign).is_none() {
                    alarms.find(Some(patient), Condition::SignLost(sign), None, now);
                }
                if let Some(watch) = watches
                    .get(patient)
                    .filter(|_| alarms.of(patient).any(|alarm| alarm.condition.sign() == Some(sign)))
                {
                    alarms.tell_sign(patient, watch, sign, now);
                }
            }
        }
        self.look_at_score(patient, now);
        self.watching.alarms.administer(None);
    }

    /// Replaces a patient's record, and applies what has changed in it to their alarms.
    pub(crate) fn update_person(&mut self, person: &Person, by: Option<&By>, now: Now) {
        let patient = &person.patient;
        let Some(before) = self.people.insert(patient.clone(), person.clone()) else { return };
        if before.standby != person.standby {
            self.watching.change_monitoring(patient).set_standby(person.standby, now.wall);
            if person.standby.is_some() {
                self.unwatch(patient, by, now);
                // A high score calls again as soon as the standby is over.
                self.watching.alarms.expect(patient, Condition::Score, now);
            }
        }
        if before.limits != person.limits {
            self.administer(patient, Latch::Limits, by, now, |state| {
                state
                    .watching
                    .watches
                    .get_mut(patient)
                    .into_iter()
                    .for_each(|watch| watch.limit(person.limits.clone()));
                state.reevaluate_spots(patient, &before.limits, now);
            });
        }
        if (&before.low_oxygen, &before.details.born) != (&person.low_oxygen, &person.details.born) {
            self.administer(patient, Latch::Edit, by, now, |_| ());
        }
    }

    /// Stops monitoring a patient who is on standby or has been discharged.
    pub(crate) fn unwatch(&mut self, patient: &PatientId, by: Option<&By>, now: Now) {
        let has_left = !self.people.contains_key(patient);
        self.administer(
            patient,
            if has_left { Latch::Discharge } else { Latch::Standby },
            by,
            now,
            |state| {
                state.forget(patient);
                state.watching.alarms.dismiss(patient, now);
                if has_left {
                    state.watching.alarms.find(Some(patient), Condition::Help, None, now);
                    state.watching.alarms.find(Some(patient), Condition::Question, None, now);
                }
            },
        );
        if has_left && self.watching.monitoring.remove(patient).is_some() {
            self.watching.unsaved.insert(patient.clone());
        }
    }

    /// A device no longer belongs to a patient.
    pub(crate) fn take_off(&mut self, patient: &PatientId, device: DeviceId, by: Option<&By>, now: Now) {
        self.administer(patient, Latch::DeviceRemoved, by, now, |state| {
            let is_last = state.worn_by(patient).iter().all(|worn| worn.device == device);
            let Watching { worn, watches, changed, alarms, monitoring, unsaved, .. } = &mut state.watching;
            worn.get_mut(patient).into_iter().for_each(|worn| worn.retain(|worn| worn.device != device));
            watches
                .get_mut(patient)
                .into_iter()
                .for_each(|watch| alarms.remove_device(patient, watch, device, now));
            changed.insert(patient.clone(), now.mono);
            // These may rest on the removed device. They return if they still apply.
            for condition in [Condition::DevicesDisagree, Condition::NoPulse, Condition::CannotAnalyse] {
                alarms.find(Some(patient), condition, None, now);
            }
            if let Some(monitoring) = monitoring.get_mut(patient) {
                unsaved.insert(patient.clone());
                monitoring.spots.remove(device);
                monitoring.coverage.relearn_analysis();
                if is_last {
                    monitoring.coverage = Coverage::default();
                }
            }
            if is_last {
                changed.remove(patient);
                alarms.leave(patient, now);
                state.forget(patient);
            }
        });
    }

    /// Drops what devices have reported about a patient.
    fn forget(&mut self, patient: &PatientId) {
        let Watching { watches, felt, gaps, .. } = &mut self.watching;
        watches.remove(patient);
        felt.remove(patient);
        gaps.remove(patient);
    }
}

impl Ward {
    /// Marks a sign as no longer monitored: its absence raises no alarm until a device measures it again. Returns all signs that
    /// are so marked.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`].
    pub async fn unmonitor(
        &self,
        patient: &PatientId,
        sign: Sign,
        by: &By,
    ) -> Result<Vec<Sign>, PeopleError> {
        self.known(patient).ok_or_else(|| PeopleError::NoPatient(patient.clone()))?;
        // Respiration is derived from the oximeter's pulse wave, and is lost with it.
        let has_lost_respiration =
            self.state().watching.alarms.get(Some(patient), Condition::SignLost(Sign::Respiration)).is_some();
        let mut stopped = Vec::new();
        for sign in [sign]
            .into_iter()
            .chain((sign == Sign::SpO2 && has_lost_respiration).then_some(Sign::Respiration))
            .rev()
        {
            self.happened(Happening::Unmonitored { patient: patient.clone(), sign, by: by.clone() });
            stopped = self.with_alarms(|state, now| {
                state.administer(patient, Latch::Unmonitored, Some(by), now, |State { watching, .. }| {
                    watching
                        .watches
                        .get_mut(patient)
                        .into_iter()
                        .for_each(|watch| watch.supersede(sign, now.mono));
                    watching.alarms.find(Some(patient), Condition::SignLost(sign), None, now);
                    if sign == Sign::HeartRate {
                        watching.alarms.find(Some(patient), Condition::CannotAnalyse, None, now);
                    }
                });
                let worn = state.worn_by(patient).iter().map(|worn| worn.device);
                let spot_devices: Vec<_> =
                    worn.filter(|device| state.capabilities(*device).may_send_spots).collect();
                let Monitoring { coverage, spots, .. } = state.watching.change_monitoring(patient);
                coverage.stop(sign);
                if !coverage.expects_any() {
                    spots.mark_as_spot(|device| spot_devices.contains(device));
                }
                coverage.stopped().collect()
            });
        }
        // It is in effect already, and a failed write is retried.
        self.save_monitoring().await.ok();
        Ok(stopped)
    }
}
