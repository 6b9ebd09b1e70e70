//! Per-patient access control, applied in addition to role permissions. It governs every request about a patient, every
//! list and every event stream.

use gateway_model::{
    actor::{Actor, Role},
    errors::ErrorCode,
    journal::{AccessStep, JournalEvent},
    permission::Permission,
    request::Request,
    view::{AccessView, AlertReport, PersonView},
};
use gateway_ward::AccessBasis;
use host::exit::ExitError;
use protocol::id::PatientId;

use crate::{Api, value};

/// A caller's access to one patient. The caller's role must also have the matching permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PatientAccess {
    /// May see the patient's name, vitals, alarms, observations and other bedside data.
    bed: bool,
    pub(crate) conversation: bool,
    /// May grant and revoke other users' access to the patient.
    give: bool,
}

impl PatientAccess {
    /// Derives access from the caller's role and relationship to the patient. `is_member` means a staff member with a
    /// PIN, whom the journal can identify by name.
    const fn of(role: Role, is_member: bool, tie: AccessBasis) -> Self {
        let is_theirs = matches!(tie, AccessBasis::Ward | AccessBasis::Given);
        let has_tie = !matches!(tie, AccessBasis::None);
        let is_treating = is_theirs || matches!(tie, AccessBasis::Emergency);
        let (bed, conversation, give) = match role {
            Role::Owner => return Self { bed: true, conversation: true, give: true },
            Role::Doctor => (has_tie, is_treating, is_theirs),
            Role::Nurse => (has_tie, is_treating, false),
            Role::Technician => (is_theirs, false, false),
            Role::Administrator => (is_theirs, false, true),
            Role::Scorer | Role::Stranger => (false, false, false),
        };
        Self { bed, conversation: conversation && is_member, give: give && is_member }
    }
}

/// Whether the caller may read notes, allergies and resuscitation status. Looking after devices needs none of them.
pub(crate) fn reads_notes(by: &Actor) -> bool {
    by.role() != Role::Technician
}

impl Api {
    /// Removes the patients whom the caller may not see, and the details that their role may not read.
    pub(crate) fn visible_people(&self, by: &Actor, all: Vec<PersonView>) -> Vec<PersonView> {
        let visible = self.filter_visible(by, all, |person| Some(&person.id)).into_iter();
        visible
            .map(|person| if reads_notes(by) { person } else { person.without_clinical_details() })
            .collect()
    }

    pub(crate) fn patient_access(&self, by: &Actor, patient: &PatientId) -> PatientAccess {
        let role = if self.is_withheld_from(by) { Role::Stranger } else { by.role() };
        PatientAccess::of(role, by.is_member(), self.ward.grants().tie(by, patient))
    }

    /// Whether all patients are withheld from the caller. A superseded primary does not learn whose access has ended,
    /// so staff must use the new primary once it has the data.
    fn is_withheld_from(&self, by: &Actor) -> bool {
        by.role() != Role::Owner && self.ward.failover().has_handed_over()
    }

    /// Whether the caller may export the patient's record. Temporary access through an alarm or a duty is only for
    /// monitoring, so it does not allow exports.
    pub(crate) fn may_export(&self, by: &Actor, patient: &PatientId) -> bool {
        self.patient_access(by, patient).bed
            && (by.role() == Role::Owner
                || !matches!(self.ward.grants().tie(by, patient), AccessBasis::Alarm | AccessBasis::Duty))
    }

    /// Whether the caller may see every patient, so that results need no filtering.
    pub(crate) fn sees_all(&self, by: &Actor) -> bool {
        by.role() == Role::Owner
            || !(self.ward.grants().has_restricted_patients() || self.is_withheld_from(by))
    }

    /// Counts the caller's screen as audible, provided that every patient's alarms would reach it.
    pub(crate) fn report_audible(&self, by: &Actor) {
        if PatientAccess::of(by.role(), by.is_member(), AccessBasis::Alarm).bed || self.sees_all(by) {
            self.ward.liveness().report_audible();
        }
    }

    /// Whether the caller may see this patient's bedside data.
    pub(crate) fn sees(&self, by: &Actor, patient: &str) -> bool {
        self.sees_all(by) || patient.parse().is_ok_and(|patient| self.patient_access(by, &patient).bed)
    }

    /// Whether the caller may see a journal event. The check uses the event's `patient` field, so it also covers event
    /// types added later.
    pub(crate) fn sees_event(&self, by: &Actor, event: &JournalEvent) -> bool {
        if let JournalEvent::Access { patient, step: AccessStep::Emergency { .. }, .. } = event {
            // The reason for emergency (break-glass) access is as confidential as the patient's conversation, except
            // that users who may grant access can also read it.
            let may = self.patient_access(by, patient);
            return may.conversation || may.bed && may.give;
        }
        self.sees_all(by) || event.patient().is_none_or(|patient| self.sees(by, patient.as_str()))
    }

    /// Removes read receipts of patients whom the caller may not see. Missed deliveries stay visible to all staff.
    pub fn filter_report(&self, by: &Actor, mut report: AlertReport) -> AlertReport {
        report.read.retain(|patient| self.sees(by, patient));
        report
    }

    /// Removes the list items about patients whom the caller may not see.
    pub(crate) fn filter_visible<T>(
        &self,
        by: &Actor,
        mut all: Vec<T>,
        patient_of: fn(&T) -> Option<&str>,
    ) -> Vec<T> {
        all.retain(|one| patient_of(one).is_none_or(|patient| self.sees(by, patient)));
        all
    }

    pub(crate) fn must_see(&self, by: &Actor, patient: &str) -> Result<(), ExitError> {
        if self.sees(by, patient) { Ok(()) } else { Err(self.no_access(by, patient)) }
    }

    /// Requires access to every patient. Used for signed documents, which cannot be filtered.
    pub(crate) fn must_see_all(&self, by: &Actor) -> Result<(), ExitError> {
        if self.sees_all(by) {
            return Ok(());
        }
        let message = format!(
            "not done: the result may include patients to whom {by} has no access. Run the command on the gateway's machine, without --as"
        );
        Err(ErrorCode::NoAccess.error(message))
    }

    /// Checks that the caller's access to this patient allows the request.
    pub(crate) fn authorise_for_patient(
        &self,
        patient: &PatientId,
        request: &Request,
        by: &Actor,
    ) -> Result<(), ExitError> {
        let (may, right) = (self.patient_access(by, patient), request.permission());
        let is_allowed = match right {
            Permission::Consult if matches!(request, Request::EmergencyAccess { .. }) => by.is_member(),
            Permission::Consult => may.conversation,
            Permission::Give => may.give,
            Permission::See if matches!(request, Request::Fhir { .. }) => self.may_export(by, patient),
            Permission::See
            | Permission::Alarms
            | Permission::Observe
            | Permission::Limits
            | Permission::Order
            | Permission::Admit
            | Permission::Unwatch => may.bed,
            Permission::Record => self.may_export(by, patient),
            Permission::Pair => self.may_pair(by, patient.as_str()),
            Permission::Alert
            | Permission::Duty
            | Permission::Phone
            | Permission::Equip
            | Permission::Keys
            | Permission::Erase
            | Permission::Forget
            | Permission::Maintain
            | Permission::Staff
            | Permission::Export
            | Permission::Backup
            | Permission::Open => true,
        };
        if is_allowed {
            return Ok(());
        }
        if right == Permission::Alarms && !by.is_member() && !self.is_withheld_from(by) {
            let message = "access to this patient is restricted to their care team: enter your PIN";
            return Err(ErrorCode::PinNeeded.error(message));
        }
        if matches!(right, Permission::Consult | Permission::Give) && !by.is_member() {
            let message = format!(
                "not done: this requires a staff member's name and PIN, and {by} is not a staff member"
            );
            return Err(ErrorCode::NotAllowed.error(message));
        }
        Err(self.no_access(by, patient.as_str()))
    }

    /// Whether the caller may pair a client for this patient. Non-clinical roles manage devices by patient id alone.
    /// Clinical roles need access, because a pairing code lets its holder act as the patient.
    pub(crate) fn may_pair(&self, by: &Actor, patient: &str) -> bool {
        !by.role().is_clinical() || self.sees(by, patient)
    }

    /// Hides the patient's name from callers without access. The care team stays visible to all staff.
    pub(crate) fn redact_patient_name(&self, by: &Actor, access: AccessView) -> AccessView {
        AccessView { name: access.name.filter(|_| self.sees(by, &access.patient)), ..access }
    }

    /// Journals a denied request for a conversation, a record, an erasure or an access change.
    pub(crate) async fn audit_denial(&self, request: &Request, by: &Actor) {
        let is_audited = matches!(
            request.permission(),
            Permission::Consult | Permission::Give | Permission::Record | Permission::Forget
        );
        if let Some(typed) = request.patient().filter(|_| is_audited)
            && let Ok(patient) = self.resolve_patient(typed).await
        {
            let operation =
                value(request).ok().and_then(|asked| Some(asked.get("verb")?.as_str()?.to_owned()));
            let step = AccessStep::Refused { verb: operation.unwrap_or_default() };
            self.ward.log_event(JournalEvent::Access { patient, step, by: by.clone() });
        }
    }

    fn no_access(&self, by: &Actor, patient: &str) -> ExitError {
        if self.is_withheld_from(by) {
            let message = "not done: this gateway is SUPERSEDED, so only its owner can read patient data here. Use the new primary";
            return ErrorCode::OldCopy.error(message);
        }
        let mut message = format!(
            "not done: {by} has no access to {patient}. `gateway access list` shows the care team; a doctor on the team, or an administrator, can grant access"
        );
        if by.is_member() && by.role().is_clinical() {
            message += &format!(
                ". In an emergency, use emergency access: gateway access emergency {patient} --reason \"WHY\""
            );
        }
        ErrorCode::NoAccess.error(message)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use gateway_model::actor::Via;
    use gateway_ward::fixtures::Clinic;
    use serde_json::{Value, json};

    use super::*;
    use crate::fixtures::api_of;

    #[tokio::test]
    async fn screen_is_audible_only_if_every_alarm_reaches_it() {
        let (clinic, folder) = (Clinic::new().await, tempfile::tempdir().unwrap());
        let api = api_of(Arc::clone(&clinic.ward), folder.path()).await;
        let execute = async |role: Role, request: Value| {
            let by = Actor::authenticated("token 1", role, Via::Program);
            api.carry_out(serde_json::from_value(request).unwrap(), &by).await.unwrap();
        };
        let is_audible = async |role: Role| {
            clinic.wait(60).await;
            execute(role, json!({"verb": "report_audible"})).await;
            !clinic.ward.liveness().view().inaudible
        };
        clinic.hire("Ann").await;
        execute(Role::Owner, json!({"verb": "admit", "patient": "P001", "person": {"name": "A"}})).await;
        assert!(is_audible(Role::Technician).await);
        execute(Role::Owner, json!({"verb": "grant_access", "name": "Ann", "patient": "P001"})).await;
        assert!(!is_audible(Role::Technician).await);
        assert!(is_audible(Role::Nurse).await, "an alarm gives every nurse access to its patient");
    }
}
