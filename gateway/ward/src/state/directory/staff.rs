//! Staff members, their duties and contacts, and the tokens of other programs.

use std::collections::BTreeMap;

use gateway_model::{
    event::rfc3339,
    view::{ChannelKind, MemberView, OnDuty},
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

    /// The contacts to notify of an outage, on channels of these `kinds`: those of the staff on duty or, if they have
    /// none, those of all nurses and doctors.
    pub(crate) fn outage_contacts(&self, kinds: &[ChannelKind]) -> Vec<Contact> {
        let StaffRecords { members, duties, contacts, .. } = &self.staff;
        let (on_duty, others): (Vec<_>, Vec<_>) = contacts
            .iter()
            .filter(|contact| kinds.contains(&contact.kind))
            .filter(|contact| members.get(&contact.member).is_some_and(|member| member.role.is_clinical()))
            .cloned()
            .partition(|contact| duties.iter().any(|duty| duty.member == contact.member));
        if on_duty.is_empty() { others } else { on_duty }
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
