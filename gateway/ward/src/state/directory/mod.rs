//! The patients and staff of the clinic, as last loaded from the store.

pub(crate) mod access;
mod rota;
mod staff;

use std::collections::{BTreeMap, BTreeSet};

use alarms::Limits;
use gateway_model::{
    news2::{ADULT, Scale},
    person::Person,
    view::{ClinicView, FactsView},
};
use host::plain::local_datetime;
use jiff::civil::Date;
use protocol::{
    id::PatientId,
    patient_info::Names,
    time::{Now, UnixMillis},
};

pub use self::access::AccessBasis;
pub(crate) use self::{access::EmergencyAccess, rota::current_period_start, staff::StaffRecords};

#[derive(Debug, Default)]
pub(crate) struct Directory {
    clinic: ClinicView,
    people: BTreeMap<PatientId, Person>,
    facts: BTreeMap<PatientId, FactsView>,
    /// Patients with a paired computer.
    paired: BTreeSet<PatientId>,
    staff: StaffRecords,
    /// Shift changes that are applied but not stored yet, by member.
    shifts: BTreeMap<String, Option<String>>,
    /// Emergency accesses that are not stored yet.
    emergencies: Vec<EmergencyAccess>,
}

impl Directory {
    pub(crate) const fn clinic(&self) -> &ClinicView {
        &self.clinic
    }

    pub(crate) fn set_clinic(&mut self, clinic: ClinicView) {
        self.clinic = clinic;
    }

    /// The admitted patients.
    pub(crate) const fn people(&self) -> &BTreeMap<PatientId, Person> {
        &self.people
    }

    pub(crate) fn get(&self, patient: &PatientId) -> Option<&Person> {
        self.people.get(patient)
    }

    pub(crate) fn contains(&self, patient: &PatientId) -> bool {
        self.people.contains_key(patient)
    }

    /// Adds or replaces a patient's record and returns the previous one.
    pub(crate) fn insert(&mut self, person: Person) -> Option<Person> {
        self.people.insert(person.patient.clone(), person)
    }

    pub(crate) fn remove(&mut self, patient: &PatientId) -> Option<Person> {
        self.paired.remove(patient);
        self.facts.remove(patient);
        self.people.remove(patient)
    }

    pub(crate) fn facts(&self, patient: &PatientId) -> FactsView {
        self.facts.get(patient).cloned().unwrap_or_default()
    }

    pub(crate) fn hospital_number(&self, patient: &PatientId) -> Option<&str> {
        self.facts.get(patient)?.hospital_number.as_deref()
    }

    pub(crate) fn set_facts(&mut self, patient: &PatientId, facts: FactsView) {
        self.facts.insert(patient.clone(), facts);
    }

    pub(crate) const fn paired(&self) -> &BTreeSet<PatientId> {
        &self.paired
    }

    pub(crate) fn load_paired(&mut self, paired: BTreeSet<PatientId>) {
        self.paired = paired;
    }

    pub(crate) fn set_paired(&mut self, patient: &PatientId, is_paired: bool) {
        if is_paired {
            self.paired.insert(patient.clone())
        } else {
            self.paired.remove(patient)
        };
    }

    pub(crate) fn is_on_standby(&self, patient: &PatientId, now: UnixMillis) -> bool {
        self.get(patient).is_some_and(|person| person.on_standby(now).is_some())
    }

    /// A patient who is admitted and not on standby.
    pub(crate) fn monitored(&self, patient: &PatientId, now: UnixMillis) -> Option<&Person> {
        self.get(patient).filter(|person| person.on_standby(now).is_none())
    }

    pub(crate) fn limits(&self, patient: &PatientId) -> Limits {
        self.get(patient).map(|person| person.limits.clone()).unwrap_or_default()
    }

    /// The SpO2 scale of a patient's NEWS2.
    pub(crate) fn scale(&self, patient: &PatientId) -> Scale {
        let has_order = self.get(patient).is_some_and(|person| person.low_oxygen.is_some());
        if has_order { Scale::Two } else { Scale::One }
    }

    /// Returns the known patient ids that match `typed`, ignoring case.
    pub(crate) fn alike(&self, typed: &PatientId) -> BTreeSet<&PatientId> {
        let here = self.people.keys().chain(&self.paired);
        here.filter(|id| id.as_str().eq_ignore_ascii_case(typed.as_str())).collect()
    }

    pub(crate) fn is_here(&self, patient: &PatientId) -> bool {
        self.people.contains_key(patient) || self.paired.contains(patient)
    }

    /// The clinic's name and telephone number and the patient's name, for display in the patient client.
    pub(crate) fn names(&self, patient: &PatientId) -> Names {
        let known = self.people.get(patient).and_then(|person| person.details.name.clone());
        Names {
            clinic: self.clinic.name.clone().unwrap_or_default(),
            phone: self.clinic.phone.clone().unwrap_or_default(),
            patient: known.unwrap_or_default(),
        }
    }

    pub(crate) fn is_child(&self, patient: &PatientId, now: Now) -> bool {
        self.people.get(patient).is_some_and(|person| is_child(person.details.born.as_deref(), now.wall))
    }
}

/// Whether a patient is too young for NEWS2. A patient with no date of birth counts as an adult.
pub fn is_child(born: Option<&str>, now: UnixMillis) -> bool {
    let born = born.and_then(|born| born.parse::<Date>().ok());
    let today = local_datetime(now).map(|now| now.date());
    born.zip(today).is_some_and(|(born, today)| {
        let birthday = (born.month(), born.day());
        let years = today.year() - born.year() - i16::from((today.month(), today.day()) < birthday);
        years < ADULT
    })
}
