//! Staff members, their duties and contacts, and the tokens of other programs.

use std::collections::BTreeMap;

use gateway_model::{
    event::rfc3339,
    view::{MemberView, OnDuty},
};
use gateway_store::{
    channels::{Contact, Timetable},
    staff::{ApiToken, Duty, Member, key},
};
use protocol::id::PatientId;

use super::{Directory, access::Grants};

#[derive(Debug, Default)]
pub(crate) struct StaffRecords {
    /// Staff members, indexed by normalised name.
    pub(crate) members: BTreeMap<String, Member>,
    /// Current duties, in the order in which they began.
    pub(crate) duties: Vec<Duty>,
    pub(crate) access: Vec<ApiToken>,
    pub(crate) grants: Grants,
    pub(crate) contacts: Vec<Contact>,
    pub(crate) timetables: Vec<Timetable>,
}

impl Directory {
    pub(crate) const fn staff(&self) -> &StaffRecords {
        &self.staff
    }

    pub(crate) fn load_staff(&mut self, staff: StaffRecords) {
        self.staff = staff;
        self.shifts.clear();
    }

    /// Returns the nurses and doctors on duty: first those assigned to this patient, then those for the whole ward,
    /// each in the order in which they went on duty.
    pub(crate) fn on_duty(&self, patient: Option<&PatientId>) -> Vec<String> {
        let mut names = Vec::new();
        for scope in patient.map(Some).into_iter().chain([None]) {
            let duties = self.staff.duties.iter().filter(|duty| duty.patient.as_ref() == scope);
            for member in duties.filter_map(|duty| self.staff.members.get(&duty.member)) {
                if !names.contains(&member.name) {
                    names.push(member.name.clone());
                }
            }
        }
        names
    }

    /// Returns the on-duty list of each patient who has individually assigned staff.
    pub(crate) fn duties_of_patients(&self) -> BTreeMap<PatientId, Vec<String>> {
        let patients = self.staff.duties.iter().filter_map(|duty| duty.patient.as_ref());
        patients.map(|patient| (patient.clone(), self.on_duty(Some(patient)))).collect()
    }

    /// All nurses and doctors who work here.
    pub(crate) fn clinicians(&self) -> Vec<String> {
        let members = self.staff.members.values().filter(|member| member.role.is_clinical());
        members.map(|member| member.name.clone()).collect()
    }

    /// Returns a staff member's display name, given the normalised name.
    pub(crate) fn name_of(&self, member: &str) -> Option<&str> {
        self.staff.members.get(member).map(|member| member.name.as_str())
    }

    pub(crate) fn member_view(&self, member: &Member) -> MemberView {
        let duties = self.staff.duties.iter().filter(|duty| duty.member == key(&member.name));
        let on_duty = |duty: &Duty| OnDuty {
            patient: duty.patient.as_ref().map(ToString::to_string),
            since: rfc3339(duty.since),
        };
        MemberView {
            name: member.name.clone(),
            role: member.role,
            duties: duties.map(on_duty).collect(),
            added: rfc3339(member.added),
            pin: None,
        }
    }
}
