//! Care teams and emergency (break-glass) access: which staff members have access to which patients. `api::access`
//! decides what they may see or do.

use std::{collections::BTreeSet, time::Duration};

use alarms::Alarm;
use gateway_model::{
    actor::{Actor, Role},
    event::rfc3339,
    journal::{AccessStep, ConsultationStep, JournalEvent},
    person,
    record::name_key,
    view::AccessView,
};
use gateway_store::{
    StoreError, WriteTx,
    grants::{Grant, ON_DUTY_MARKER, RESTRICTED_MARKER},
    staff::{key, token_name},
};
use host::entropy::random_bytes;
use protocol::{
    consult::Body,
    id::{ClientId, DeviceId, MessageId, PatientId},
};

use crate::{
    consultation::ConsultError,
    pairing::PeopleError,
    services::AccessService,
    staff::{StaffError, require_member},
    state::directory::{AccessBasis, EmergencyAccess},
};

/// How long emergency access to a patient lasts.
const EMERGENCY_ACCESS_DURATION: Duration = Duration::from_secs(3_600);
/// Minimum length of an emergency access reason, in characters, so that a single keystroke is not accepted.
pub const MIN_REASON_CHARS: usize = 8;

impl AccessService<'_> {
    pub fn tie(self, by: &Actor, patient: &PatientId) -> AccessBasis {
        let state = self.ward.state();
        let is_called = || state.monitor.alarms().of(patient).any(Alarm::is_called);
        state.directory.tie(by, patient, is_called, self.ward.now().wall)
    }

    /// Whether access to any patient is restricted to a care team.
    pub fn has_restricted_patients(self) -> bool {
        self.ward.state().directory.restricted().next().is_some()
    }

    /// Returns the patient of an open alarm.
    pub fn patient_of_alarm(self, number: u64) -> Option<PatientId> {
        self.ward.state().monitor.alarm(number)?.patient.clone()
    }

    /// Returns the admitted patient who wears a device, if the device is connected.
    pub fn wearer(self, device: DeviceId) -> Option<PatientId> {
        let state = self.ward.state();
        state.sessions.get(&ClientId::Wearable(device))?;
        state.devices.wearer(device).filter(|patient| state.directory.contains(patient)).cloned()
    }

    /// Lists who has access to each admitted patient, and to each discharged patient whose access is still restricted.
    pub fn access_list(self) -> Vec<AccessView> {
        let all: BTreeSet<PatientId> = {
            let directory = &self.ward.state().directory;
            directory.people().keys().chain(directory.restricted()).cloned().collect()
        };
        all.iter().map(|patient| self.access_view(patient)).collect()
    }

    fn access_view(self, patient: &PatientId) -> AccessView {
        self.ward.state().directory.access_view(patient, self.ward.now().wall)
    }

    /// Grants or revokes access to a patient. The first grant excludes the staff who are not on duty, so a doctor who makes it
    /// is granted access in the same transaction.
    ///
    /// # Errors
    /// See [`StaffError`] for the possible causes.
    pub async fn grant(
        self,
        name: &str,
        patient: &PatientId,
        is_given: bool,
        by: &Actor,
    ) -> Result<AccessView, StaffError> {
        let is_sharing = is_given && by.role() == Role::Doctor && self.tie(by, patient) == AccessBasis::Ward;
        let (name, id, by) = (name.to_owned(), patient.clone(), by.clone());
        let changed = self.ward.personnel().change_staff(move |ledger, since| {
            let who = holder(ledger, &name)?;
            ledger.person(&id)?.ok_or_else(|| PeopleError::NoPatient(id.clone()))?;
            let grant =
                |holder| Grant { patient: id.clone(), holder, since, by: by.to_string(), until: None };
            // Resolve both grantees before writing, because only a store error rolls the transaction back.
            let sharer = is_sharing.then(|| holder(ledger, &by.to_string())).transpose()?;
            let mut events = Vec::new();
            for who in [who].into_iter().chain(sharer) {
                let step = if is_given {
                    if ledger.save_grant(&grant(RESTRICTED_MARKER.into()))? {
                        ledger.save_grant(&grant(ON_DUTY_MARKER.into()))?;
                    }
                    ledger.save_grant(&grant(key(&who)))?.then_some(AccessStep::Granted { who })
                } else {
                    ledger.delete_grant(&id, Some(&key(&who)))?.then_some(AccessStep::Revoked { who })
                };
                let event = |step| JournalEvent::Access { patient: id.clone(), step, by: by.clone() };
                events.extend(step.map(event));
            }
            Ok(((), events))
        });
        changed.await?;
        Ok(self.access_view(patient))
    }

    /// Sets whether the staff on duty can monitor a patient who has a care team.
    ///
    /// # Errors
    /// See [`StaffError`] for the possible causes.
    pub async fn allow_duty(
        self,
        patient: &PatientId,
        is_allowed: bool,
        by: &Actor,
    ) -> Result<AccessView, StaffError> {
        let (id, by) = (patient.clone(), by.clone());
        let changed = self.ward.personnel().change_staff(move |ledger, since| {
            ledger.person(&id)?.ok_or_else(|| PeopleError::NoPatient(id.clone()))?;
            let who = "the staff on duty".into();
            let grant = Grant {
                patient: id.clone(),
                holder: ON_DUTY_MARKER.into(),
                since,
                by: by.to_string(),
                until: None,
            };
            let step = if !ledger.has_care_team(&id)? {
                None
            } else if is_allowed {
                ledger.save_grant(&grant)?.then_some(AccessStep::Granted { who })
            } else {
                ledger.delete_grant(&id, Some(ON_DUTY_MARKER))?.then_some(AccessStep::Revoked { who })
            };
            Ok(((), step.map(|step| JournalEvent::Access { patient: id, step, by })))
        });
        changed.await?;
        Ok(self.access_view(patient))
    }

    /// The admitted patients who have this name or room.
    pub fn by_name_or_room(self, typed: &str) -> Vec<PatientId> {
        let (name, room) = (name_key(typed), typed.trim().to_lowercase());
        let is_match = |person: &&person::Person| {
            let person::Details { name: own, room: own_room, .. } = &person.details;
            own.as_deref().is_some_and(|own| name_key(own) == name)
                || own_room.as_ref().is_some_and(|own| own.to_lowercase() == room.trim_start_matches("room "))
        };
        self.ward
            .state()
            .directory
            .people()
            .values()
            .filter(is_match)
            .map(|person| person.patient.clone())
            .collect()
    }

    /// Removes a patient's access restriction, so that all ward staff have access again.
    ///
    /// # Errors
    /// See [`StaffError`] for the possible causes.
    pub async fn open_access(self, patient: &PatientId, by: &Actor) -> Result<AccessView, StaffError> {
        let (id, by) = (patient.clone(), by.clone());
        let changed = self.ward.personnel().change_staff(move |ledger, _| {
            ledger.person(&id)?.ok_or_else(|| PeopleError::NoPatient(id.clone()))?;
            let was_given = ledger.delete_grant(&id, None)?;
            Ok((
                (),
                was_given.then_some(JournalEvent::Access { patient: id, step: AccessStep::Opened {}, by }),
            ))
        });
        changed.await?;
        Ok(self.access_view(patient))
    }

    /// Gives the caller emergency access to a patient for one hour.
    ///
    /// The grant, its journal event and the notice to the patient are stored in one transaction. If the write fails,
    /// access is granted anyway and the write is retried later.
    ///
    /// # Errors
    /// See [`ConsultError`] for the possible causes.
    pub async fn take_emergency_access(
        self,
        patient: &PatientId,
        reason: &str,
        by: &Actor,
    ) -> Result<AccessView, ConsultError> {
        let reason =
            person::name(reason, "reason").ok().filter(|reason| reason.chars().count() >= MIN_REASON_CHARS);
        let reason = reason.ok_or(ConsultError::Reason)?;
        if !by.is_member() || matches!(self.tie(by, patient), AccessBasis::Ward | AccessBasis::Given) {
            return Err(ConsultError::HasAccess(by.to_string(), patient.clone()));
        }
        let notice = Body::EmergencyAccess(reason.clone());
        let entry = self.ward.messaging().sign(patient, MessageId::from_bytes(random_bytes()), notice, by)?;
        let since = self.ward.now().wall;
        let until = since + EMERGENCY_ACCESS_DURATION;
        let grant = Grant {
            patient: patient.clone(),
            holder: key(&by.to_string()),
            since,
            by: by.to_string(),
            until: Some(until),
        };
        let step = AccessStep::Emergency { reason, until: rfc3339(until) };
        let event = JournalEvent::Access { patient: patient.clone(), step, by: by.clone() };
        let taken = EmergencyAccess { grant, entry, by: by.clone() };
        match self.save_emergency_access(taken.clone(), Some(event.clone())).await {
            Err(error) if error.is_of_the_disk() => {
                self.ward.state().directory.add_emergency(taken);
                self.ward.log_event(event);
            }
            kept => kept?,
        }
        Ok(self.access_view(patient))
    }

    async fn save_emergency_access(
        self,
        EmergencyAccess { grant, entry, by }: EmergencyAccess,
        event: Option<JournalEvent>,
    ) -> Result<(), StoreError> {
        let patient = grant.patient.clone();
        let kept = self.ward.messaging().change_conversation(&patient, move |ledger, patient, now| {
            ledger.save_grant(&grant)?;
            let message = ledger.add_message(patient, &entry, None, now)?;
            let step = ConsultationStep::Notified { message };
            let written = JournalEvent::Consultation { patient: patient.clone(), step, by: Some(by) };
            Ok(((), event.into_iter().chain([written]).collect()))
        });
        kept.await?;
        self.ward.personnel().load_staff().await
    }

    /// Stores the emergency access grants whose writes failed earlier, and notifies the patients.
    pub(crate) async fn write_emergencies(self) {
        let waiting = self.ward.state().directory.pending_emergencies();
        for taken in waiting {
            let id = taken.entry.content().id;
            if !self.save_emergency_access(taken, None).await.is_err_and(|error| error.is_of_the_disk()) {
                self.ward.state().directory.emergency_is_stored(id);
            }
        }
    }
}

/// Resolves a staff member's name, or a token reference such as `token 3`, to the name used in the journal.
fn holder(ledger: &WriteTx<'_>, name: &str) -> Result<String, StaffError> {
    let number =
        key(name.trim()).strip_prefix("token ").and_then(|rest| rest.split(' ').next()?.parse().ok());
    let Some(number) = number else { return Ok(require_member(ledger, name)?.name) };
    let token = ledger.access()?.into_iter().find(|access| access.number == number);
    token.map(|access| token_name(&access)).ok_or(StaffError::NoToken(number))
}

#[cfg(test)]
mod tests {
    use gateway_model::{actor::Via, pin::Hash};

    use super::*;
    use crate::fixtures::ward;

    #[tokio::test]
    async fn sharing_a_patient_grants_both_holders_or_neither() {
        let folder = tempfile::tempdir().unwrap();
        let ward = ward(folder.path());
        let by = Actor::program("a test");
        let add = |name, role| ward.personnel().add_member(name, role, Hash("a hash".into()), false, &by);
        add("A", Role::Nurse).await.unwrap();
        let details = person::Details { name: Some("Patient A".into()), ..Default::default() };
        ward.admissions().admit_person(None, details, &by).await.unwrap();
        let patient = "P001".parse().unwrap();
        let nurse = Actor::authenticated("A", Role::Nurse, Via::Chat(1));
        let doctor = Actor::authenticated("B", Role::Doctor, Via::Chat(2));
        let ties = || [&nurse, &doctor].map(|who| ward.grants().tie(who, &patient));

        // The doctor's own grant fails, because B is not on the staff.
        assert!(matches!(
            ward.grants().grant("A", &patient, true, &doctor).await,
            Err(StaffError::Unknown(_))
        ));
        add("B", Role::Doctor).await.unwrap();
        assert_eq!(ties(), [AccessBasis::Ward; 2]);

        ward.grants().grant("A", &patient, true, &doctor).await.unwrap();
        assert_eq!(ties(), [AccessBasis::Given; 2]);
    }
}
