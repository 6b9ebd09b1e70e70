//! Who may read whom: one matrix, beside the table of `rights`. Every request about a patient, every list and every stream of events
//! goes by it.

use gateway_model::{
    actor::{Actor, Role},
    errors::ErrorCode,
    journal::{AccessStep, JournalEvent},
    permission::Permission,
    request::Request,
    view::{AccessView, AlertReport},
};
use gateway_ward::Tie;
use host::exit::Stop;
use protocol::id::PatientId;

use crate::{Api, value};

/// What somebody may have of a patient, as far as their role has the right to it at all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct May {
    /// Name, vitals, alarms, observations and all else about the bed.
    bed: bool,
    pub(crate) conversation: bool,
    /// To say who else may.
    give: bool,
}

impl May {
    /// The matrix. `is_member`: it is a person with a PIN, whom the journal can name.
    const fn of(role: Role, is_member: bool, tie: Tie) -> Self {
        let is_theirs = matches!(tie, Tie::Ward | Tie::Given);
        let has_tie = !matches!(tie, Tie::None);
        let is_treating = is_theirs || matches!(tie, Tie::Emergency);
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

impl Api {
    pub(crate) fn may(&self, by: &Actor, patient: &PatientId) -> May {
        May::of(by.role(), by.is_member(), self.ward.grants().tie(by, patient))
    }

    /// An alarm shows the bed so that somebody comes, not so that they take years of it along.
    pub(crate) fn may_copy(&self, by: &Actor, patient: &PatientId) -> bool {
        self.may(by, patient).bed
            && (by.role() == Role::Owner || self.ward.grants().tie(by, patient) != Tie::Alarm)
    }

    /// Whether nothing need be left out for somebody.
    pub(crate) fn sees_all(&self, by: &Actor) -> bool {
        by.role() == Role::Owner || !self.ward.grants().is_divided()
    }

    /// Whether somebody may see the bed of the patient of this id.
    pub(crate) fn sees(&self, by: &Actor, patient: &str) -> bool {
        self.sees_all(by) || patient.parse().is_ok_and(|patient| self.may(by, &patient).bed)
    }

    /// The same for what happened. It goes by the field's name, so that it also holds for what is added later.
    pub(crate) fn sees_happening(&self, by: &Actor, happening: &JournalEvent) -> bool {
        if let JournalEvent::Access { patient, step: AccessStep::Emergency { .. }, .. } = happening {
            // Its reason is part of the conversation, and a matter for who gives access.
            let may = self.may(by, patient);
            return may.conversation || may.bed && may.give;
        }
        self.sees_all(by) || happening.patient().is_none_or(|patient| self.sees(by, patient.as_str()))
    }

    /// Who lacks an alert is everybody's matter; who has read it is not.
    pub fn seen_report(&self, by: &Actor, mut report: AlertReport) -> AlertReport {
        report.read.retain(|patient| self.sees(by, patient));
        report
    }

    /// What somebody may see of a list.
    pub(crate) fn seen<T>(&self, by: &Actor, mut all: Vec<T>, whose: fn(&T) -> Option<&str>) -> Vec<T> {
        all.retain(|one| whose(one).is_none_or(|patient| self.sees(by, patient)));
        all
    }

    pub(crate) fn must_see(&self, by: &Actor, patient: &str) -> Result<(), Stop> {
        if self.sees(by, patient) { Ok(()) } else { Err(no_access(by, patient)) }
    }

    /// For what is signed as a whole, so that nobody can be left out of it.
    pub(crate) fn must_see_all(&self, by: &Actor) -> Result<(), Stop> {
        if self.sees_all(by) {
            return Ok(());
        }
        let said = format!(
            "not done: this may name patients who were not given to {by}. Ask for it on the gateway's machine, without --as"
        );
        Err(ErrorCode::NoAccess.error(said))
    }

    /// Looks into the matrix for a request about a patient.
    pub(crate) fn allow_for(&self, patient: &PatientId, request: &Request, by: &Actor) -> Result<(), Stop> {
        let (may, right) = (self.may(by, patient), request.right());
        let is_allowed = match right {
            Permission::Consult if matches!(request, Request::EmergencyAccess { .. }) => by.is_member(),
            Permission::Consult => may.conversation,
            Permission::Give => may.give,
            Permission::See if matches!(request, Request::Fhir { .. }) => self.may_copy(by, patient),
            Permission::See
            | Permission::Alarms
            | Permission::Observe
            | Permission::Limits
            | Permission::Order
            | Permission::Admit
            | Permission::Unwatch => may.bed,
            Permission::Record => self.may_copy(by, patient),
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
        if right == Permission::Alarms && !by.is_member() {
            let said = "this patient was given to somebody: show with your PIN who you are";
            return Err(ErrorCode::PinNeeded.error(said));
        }
        if matches!(right, Permission::Consult | Permission::Give) && !by.is_member() {
            let said =
                format!("not done: this needs the name and PIN of a member of the staff, and {by} is none");
            return Err(ErrorCode::NotAllowed.error(said));
        }
        Err(no_access(by, patient.as_str()))
    }

    /// Who looks after devices needs no more of a patient than the id. A code makes its holder the patient.
    pub(crate) fn may_pair(&self, by: &Actor, patient: &str) -> bool {
        !by.role().is_clinical() || self.sees(by, patient)
    }

    /// Whom to ask for a patient is no secret among the staff; what the patient is called is.
    pub(crate) fn told(&self, by: &Actor, access: AccessView) -> AccessView {
        AccessView { name: access.name.filter(|_| self.sees(by, &access.patient)), ..access }
    }

    /// Journals that somebody asked in vain for a conversation or a record, or to give access.
    pub(crate) async fn note_refusal(&self, request: &Request, by: &Actor) {
        let is_audited = matches!(
            request.right(),
            Permission::Consult | Permission::Give | Permission::Record | Permission::Forget
        );
        if let Some(typed) = request.patient().filter(|_| is_audited)
            && let Ok(patient) = self.named(typed).await
        {
            let verb = value(request).ok().and_then(|asked| Some(asked.get("verb")?.as_str()?.to_owned()));
            let step = AccessStep::Refused { verb: verb.unwrap_or_default() };
            self.ward.happened(JournalEvent::Access { patient, step, by: by.clone() });
        }
    }
}

fn no_access(by: &Actor, patient: &str) -> Stop {
    let mut said = format!(
        "not done: {by} was not given {patient}. `gateway access list` says who was; a doctor among them, or an administrator, can give access"
    );
    if by.is_member() && by.role().is_clinical() {
        said += &format!(". If it cannot wait: gateway access emergency {patient} --reason \"WHY\"");
    }
    ErrorCode::NoAccess.error(said)
}
