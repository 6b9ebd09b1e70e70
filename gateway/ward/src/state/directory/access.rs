//! Which staff members have access to which patients.

use std::collections::BTreeMap;

use gateway_model::{
    actor::Actor,
    event::rfc3339,
    view::{AccessView, GrantView},
};
use gateway_store::{
    grants::{Grant, ON_DUTY_MARKER, RESTRICTED_MARKER},
    staff::key,
};
use protocol::{
    consult::Entry,
    id::{MessageId, PatientId},
    time::UnixMillis,
};

use super::Directory;

/// The basis of a user's access to a patient.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccessBasis {
    /// The patient has no care team, so all ward staff have access.
    Ward,
    /// The user is on the patient's care team.
    Given,
    /// The user is not on the care team but has taken emergency access.
    Emergency,
    /// The user is not on the care team, but one of the patient's alarms is calling staff.
    Alarm,
    /// The user is not on the care team and has no access.
    None,
    /// The user is not on the care team, but is on duty for the patient.
    Duty,
}

/// An emergency access grant and its notice to the patient.
#[derive(Debug, Clone)]
pub(crate) struct EmergencyAccess {
    pub(crate) grant: Grant,
    pub(crate) entry: Entry,
    pub(crate) by: Actor,
}

/// Access grants by patient and holder, as last loaded from the store.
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

impl Directory {
    /// Returns the basis of a user's access to a patient. `is_called` reports whether one of the patient's alarms is
    /// calling staff.
    pub(crate) fn tie(
        &self,
        by: &Actor,
        patient: &PatientId,
        is_called: impl Fn() -> bool,
        now: UnixMillis,
    ) -> AccessBasis {
        let Some(grants) =
            self.staff.grants.0.get(patient).filter(|grants| grants.contains_key(RESTRICTED_MARKER))
        else {
            return AccessBasis::Ward;
        };
        let holder = key(&by.to_string());
        let mut unwritten = self.emergencies.iter().rev().map(|taken| &taken.grant);
        let unwritten = unwritten.find(|grant| grant.patient == *patient && grant.holder == holder);
        match unwritten.or_else(|| grants.get(&holder)).map(|grant| (grant.since, grant.until)) {
            Some((_, None)) => AccessBasis::Given,
            // Check the start time too, so that setting the clock back cannot prolong emergency access.
            Some((since, Some(until))) if (since..until).contains(&now) => AccessBasis::Emergency,
            _ if by.is_member()
                && self.is_open_to_duty(patient)
                && self.on_duty(Some(patient)).contains(&by.to_string()) =>
            {
                AccessBasis::Duty
            }
            _ if is_called() => AccessBasis::Alarm,
            _ => AccessBasis::None,
        }
    }

    /// Whether the staff on duty can monitor a restricted patient.
    pub(crate) fn is_open_to_duty(&self, patient: &PatientId) -> bool {
        self.contains(patient)
            && self.staff.grants.0.get(patient).is_some_and(|grants| grants.contains_key(ON_DUTY_MARKER))
    }

    /// The patients who are assigned to particular staff.
    pub(crate) fn restricted(&self) -> impl Iterator<Item = &PatientId> {
        self.staff.grants.0.keys()
    }

    pub(crate) fn access_view(&self, patient: &PatientId, now: UnixMillis) -> AccessView {
        let grants = self.staff.grants.0.get(patient).cloned().unwrap_or_default();
        let holds = |grant: &&Grant| {
            ![RESTRICTED_MARKER, ON_DUTY_MARKER].contains(&&*grant.holder)
                && grant.until.is_none_or(|until| now < until)
        };
        let view = |grant: &Grant| GrantView {
            name: self.name_of(&grant.holder).unwrap_or(&grant.holder).to_owned(),
            since: rfc3339(grant.since),
            by: grant.by.clone(),
            emergency_until: grant.until.map(rfc3339),
        };
        AccessView {
            patient: patient.to_string(),
            name: self.get(patient).and_then(|person| person.details.name.clone()),
            whole_ward: !grants.contains_key(RESTRICTED_MARKER),
            on_duty: grants.contains_key(ON_DUTY_MARKER),
            grants: grants.values().filter(holds).map(view).collect(),
        }
    }

    pub(crate) fn add_emergency(&mut self, taken: EmergencyAccess) {
        self.emergencies.push(taken);
    }

    pub(crate) fn pending_emergencies(&self) -> Vec<EmergencyAccess> {
        self.emergencies.clone()
    }

    pub(crate) fn emergency_is_stored(&mut self, id: MessageId) {
        self.emergencies.retain(|taken| taken.entry.content().id != id);
    }

    /// Returns the patients who need attention but have no care team member on duty.
    pub(crate) fn unattended(&self, needs_staff: impl Fn(&PatientId) -> bool) -> Vec<String> {
        let is_unattended = |(patient, grants): &(&PatientId, &BTreeMap<String, Grant>)| {
            let is_given = |name: &String| grants.get(&key(name)).is_some_and(|grant| grant.until.is_none());
            needs_staff(patient)
                && grants.contains_key(RESTRICTED_MARKER)
                && !self.on_duty(Some(patient)).iter().any(is_given)
        };
        self.staff.grants.0.iter().filter(is_unattended).map(|(patient, _)| patient.to_string()).collect()
    }
}
