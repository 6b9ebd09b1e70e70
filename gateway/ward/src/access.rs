//! Who was given which patient. What somebody may then see or do is `api::access`'s.

use std::{collections::BTreeMap, time::Duration};

use alarms::Alarm;
use gateway_model::{
    actor::By,
    event::rfc3339,
    journal::{AccessStep, ConsultationStep, Happening},
    person,
    view::{AccessView, GrantView},
};
use gateway_store::{
    Ledger, StoreError,
    grants::{Grant, NOBODY},
    staff::{key, token_name},
};
use protocol::{
    consult::{Body, Entry},
    id::{ClientId, DeviceId, MessageId, PatientId},
};

use crate::{
    State, Ward,
    consultation::ConsultError,
    pairing::PeopleError,
    senders::random,
    staff::{StaffError, known},
};

/// For how long an access lasts that is taken in an emergency.
const EMERGENCY: Duration = Duration::from_secs(3_600);
/// A reason has at least so many characters: more than a key that is pressed to get on.
const REASON: usize = 8;

/// How somebody stands to a patient.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tie {
    /// Nobody was given the patient.
    Ward,
    /// They were.
    Given,
    /// Others were, and they have taken access in an emergency.
    Emergency,
    /// Others were, and an alarm calls whoever can come.
    Alarm,
    /// Others were.
    None,
}

/// An emergency access, and the word of it to the patient.
#[derive(Debug, Clone)]
pub(crate) struct Taken {
    grant: Grant,
    entry: Entry,
    by: By,
}

/// By patient and holder, as the disk had them last.
#[derive(Debug, Default)]
pub(crate) struct Grants(BTreeMap<PatientId, BTreeMap<String, Grant>>);

impl FromIterator<Grant> for Grants {
    fn from_iter<T: IntoIterator<Item = Grant>>(grants: T) -> Self {
        let mut all = Self::default();
        for grant in grants {
            all.0.entry(grant.patient.clone()).or_default().insert(grant.holder.clone(), grant);
        }
        all
    }
}

impl Ward {
    pub fn tie(&self, by: &By, patient: &PatientId) -> Tie {
        let (now, state) = (self.now().wall, self.state());
        let Some(grants) = state.grants.0.get(patient).filter(|grants| grants.contains_key(NOBODY)) else {
            return Tie::Ward;
        };
        let holder = key(&by.to_string());
        let mut unwritten = state.emergencies.iter().rev().map(|taken| &taken.grant);
        let unwritten = unwritten.find(|grant| grant.patient == *patient && grant.holder == holder);
        match unwritten.or_else(|| grants.get(&holder)).map(|grant| (grant.since, grant.until)) {
            Some((_, None)) => Tie::Given,
            // A clock that is set back makes it no longer.
            Some((since, Some(until))) if (since..until).contains(&now) => Tie::Emergency,
            _ if state.watching.alarms.of(patient).any(Alarm::is_called) => Tie::Alarm,
            _ => Tie::None,
        }
    }

    /// Whether anybody was given a patient.
    pub fn is_divided(&self) -> bool {
        !self.state().grants.0.is_empty()
    }

    /// Whose an alarm is that stands.
    pub fn whose_alarm(&self, number: u64) -> Option<PatientId> {
        self.state().watching.alarms.iter().find(|alarm| alarm.number == number)?.patient.clone()
    }

    /// Who wears a device that is in session.
    pub fn wearer(&self, device: DeviceId) -> Option<PatientId> {
        let state = self.state();
        state.roster.session(&ClientId::Wearable(device))?;
        state
            .people
            .keys()
            .find(|patient| state.worn_by(patient).iter().any(|worn| worn.device == device))
            .cloned()
    }

    /// Of all who are here, and of those who have left and are not the whole ward's.
    pub fn access_list(&self) -> Vec<AccessView> {
        let mut all: Vec<PatientId> = {
            let state = self.state();
            state.people.keys().chain(state.grants.0.keys()).cloned().collect()
        };
        all.sort();
        all.dedup();
        all.iter().map(|patient| self.access_view(patient)).collect()
    }

    fn access_view(&self, patient: &PatientId) -> AccessView {
        let (now, grants) =
            (self.now().wall, self.state().grants.0.get(patient).cloned().unwrap_or_default());
        let holds = |grant: &&Grant| grant.holder != NOBODY && grant.until.is_none_or(|until| now < until);
        let view = |grant: &Grant| GrantView {
            name: self.member(&grant.holder).map_or_else(|| grant.holder.clone(), |member| member.name),
            since: rfc3339(grant.since),
            by: grant.by.clone(),
            emergency_until: grant.until.map(rfc3339),
        };
        AccessView {
            patient: patient.to_string(),
            name: self.known(patient).and_then(|person| person.details.name),
            whole_ward: !grants.contains_key(NOBODY),
            grants: grants.values().filter(holds).map(view).collect(),
        }
    }

    /// Somebody is given a patient, or has them no more.
    ///
    /// # Errors
    /// [`StaffError`].
    pub async fn grant(
        &self,
        name: &str,
        patient: &PatientId,
        is_given: bool,
        by: &By,
    ) -> Result<AccessView, StaffError> {
        let (name, id, by) = (name.to_owned(), patient.clone(), by.clone());
        let changed = self.change_staff(move |ledger, since| {
            let who = holder(ledger, &name)?;
            ledger.person(&id)?.ok_or_else(|| PeopleError::NoPatient(id.clone()))?;
            let grant =
                |holder| Grant { patient: id.clone(), holder, since, by: by.to_string(), until: None };
            let step = if is_given {
                ledger.keep_grant(&grant(NOBODY.into()))?;
                ledger.keep_grant(&grant(key(&who)))?.then_some(AccessStep::Granted { who })
            } else {
                ledger.end_grant(&id, Some(&key(&who)))?.then_some(AccessStep::Revoked { who })
            };
            Ok(((), step.map(|step| Happening::Access { patient: id, step, by })))
        });
        changed.await?;
        Ok(self.access_view(patient))
    }

    /// A patient is the whole ward's again.
    ///
    /// # Errors
    /// [`StaffError`].
    pub async fn open_access(&self, patient: &PatientId, by: &By) -> Result<AccessView, StaffError> {
        let (id, by) = (patient.clone(), by.clone());
        let changed = self.change_staff(move |ledger, _| {
            ledger.person(&id)?.ok_or_else(|| PeopleError::NoPatient(id.clone()))?;
            let was_given = ledger.end_grant(&id, None)?;
            Ok(((), was_given.then_some(Happening::Access { patient: id, step: AccessStep::Opened {}, by })))
        });
        changed.await?;
        Ok(self.access_view(patient))
    }

    /// Somebody takes access for an hour. Grant, journal and the word to the patient are one commit; a disk that takes nothing
    /// keeps nobody from a patient, and gets them later.
    ///
    /// # Errors
    /// [`ConsultError`].
    pub async fn take_emergency_access(
        &self,
        patient: &PatientId,
        reason: &str,
        by: &By,
    ) -> Result<AccessView, ConsultError> {
        let reason = person::name(reason, "reason").ok().filter(|reason| reason.chars().count() >= REASON);
        let reason = reason.ok_or(ConsultError::Reason)?;
        if !by.is_member() || matches!(self.tie(by, patient), Tie::Ward | Tie::Given) {
            return Err(ConsultError::HasAccess(by.to_string(), patient.clone()));
        }
        let entry =
            self.sign(patient, MessageId::from_bytes(random()), Body::EmergencyAccess(reason.clone()), by)?;
        let since = self.now().wall;
        let until = since + EMERGENCY;
        let grant = Grant {
            patient: patient.clone(),
            holder: key(&by.to_string()),
            since,
            by: by.to_string(),
            until: Some(until),
        };
        let step = AccessStep::Emergency { reason, until: rfc3339(until) };
        let told = Happening::Access { patient: patient.clone(), step, by: by.clone() };
        let taken = Taken { grant, entry, by: by.clone() };
        match self.keep_emergency(taken.clone(), Some(told.clone())).await {
            Err(error) if error.is_of_the_disk() => {
                self.state().emergencies.push(taken);
                self.happened(told);
            }
            kept => kept?,
        }
        Ok(self.access_view(patient))
    }

    async fn keep_emergency(
        &self,
        Taken { grant, entry, by }: Taken,
        told: Option<Happening>,
    ) -> Result<(), StoreError> {
        let patient = grant.patient.clone();
        let kept = self.change_conversation(&patient, move |ledger, patient, now| {
            ledger.keep_grant(&grant)?;
            let message = ledger.add_message(patient, &entry, None, now)?;
            let step = ConsultationStep::Notified { message };
            let written = Happening::Consultation { patient: patient.clone(), step, by: Some(by) };
            Ok(((), told.into_iter().chain([written]).collect()))
        });
        kept.await?;
        self.learn_staff().await
    }

    /// Keeps, and tells the patient of, what was taken while the disk took nothing.
    pub(crate) async fn write_emergencies(&self) {
        let waiting = self.state().emergencies.clone();
        for taken in waiting {
            let id = taken.entry.content().id;
            if !self.keep_emergency(taken, None).await.is_err_and(|error| error.is_of_the_disk()) {
                self.state().emergencies.retain(|taken| taken.entry.content().id != id);
            }
        }
    }
}

impl State {
    /// Patients who need something, and whom nobody on duty can see.
    pub(crate) fn unattended(&self) -> Vec<String> {
        let is_unattended = |(patient, grants): &(&PatientId, &BTreeMap<String, Grant>)| {
            let needs = self.consultations.waits_since(patient).is_some()
                || self.watching.alarms.of(patient).next().is_some();
            let is_given = |name: &String| grants.get(&key(name)).is_some_and(|grant| grant.until.is_none());
            needs && grants.contains_key(NOBODY) && !self.on_duty(Some(patient)).iter().any(is_given)
        };
        self.grants.0.iter().filter(is_unattended).map(|(patient, _)| patient.to_string()).collect()
    }
}

/// What the journal calls a member of the staff, or the token `token 3`.
fn holder(ledger: &Ledger<'_>, name: &str) -> Result<String, StaffError> {
    let number =
        key(name.trim()).strip_prefix("token ").and_then(|rest| rest.split(' ').next()?.parse().ok());
    let Some(number) = number else { return Ok(known(ledger, name)?.name) };
    let token = ledger.access()?.into_iter().find(|access| access.number == number);
    token.map(|access| token_name(&access)).ok_or(StaffError::NoToken(number))
}
