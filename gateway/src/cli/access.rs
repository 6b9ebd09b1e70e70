//! `gateway access`: manages care teams and emergency (break-glass) access. Also adds a note to other commands' lists
//! when restricted patients are hidden.

use clap::Subcommand;
use gateway_console::table::table;
use gateway_model::{
    request::{Operation, Request, operations as op},
    text::patients,
    time,
    view::{AccessView, GrantView, MemberView, PersonView},
};
use host::{exit::ExitError, plain};

use super::{CommonArgs, json, line, notice, now, print::or_dash};

/// Subcommands of `gateway access`.
#[derive(Debug, Subcommand)]
pub enum AccessCommand {
    /// List who has access to each patient.
    List {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Grant access to a patient. After the first grant, other staff see the patient only while on duty.
    Grant {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// A staff member's name, or a token such as "token 3".
        name: String,
        /// The patient id, such as P001.
        patient: String,
    },
    /// Revoke access to a patient. The patient stays restricted until you run `gateway access open`.
    Revoke {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// A staff member's name, or a token such as "token 3".
        name: String,
        /// The patient id, such as P001.
        patient: String,
    },
    /// Give all ward staff access to a patient again.
    Open {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: String,
    },
    /// Take emergency access to a patient for an hour. Use --as NAME; the patient is notified and the access is
    /// journalled.
    Emergency {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient's id, full name or room.
        patient: String,
        /// The reason for emergency access, in one line; shown to the patient.
        #[arg(long, value_name = "WHY")]
        reason: String,
    },
    /// Set whether the staff on duty can monitor a patient who has a care team. They never read the conversation.
    Duty {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id, such as P001.
        patient: String,
        /// Whether they can.
        #[arg(value_parser = ["on", "off"])]
        switch: String,
    },
}

impl AccessCommand {
    pub(super) async fn execute(self) -> Result<(), ExitError> {
        let (common, request) = match self {
            Self::List { common } => return common.print(op::Access {}, |all| list(all)).await,
            Self::Grant { common, name, patient } => (common, Request::GrantAccess { name, patient }),
            Self::Revoke { common, name, patient } => (common, Request::RevokeAccess { name, patient }),
            Self::Open { common, patient } => (common, Request::OpenAccess { patient }),
            Self::Emergency { common, patient, reason } => {
                let render = |AccessView { patient, .. }: &AccessView| {
                    format!(
                        "you have EMERGENCY ACCESS to {patient} for an hour\nYour name and reason are shown to the patient and recorded in the journal."
                    )
                };
                let known = common.call(op::Access {}).await?;
                if known.iter().any(|one| one.patient.eq_ignore_ascii_case(&patient)) {
                    return common.print(op::EmergencyAccess { patient, reason }, render).await;
                }
                // The errors for an id are more specific, so prefer them if the text could be one.
                let by_name = common
                    .call(op::EmergencyAccessByName { name: patient.clone(), reason: reason.clone() })
                    .await;
                return match by_name {
                    Ok(access) => common.output(&access, &render(&access)),
                    Err(error) if patient.parse::<protocol::id::PatientId>().is_err() => Err(error),
                    Err(_) => common.print(op::EmergencyAccess { patient, reason }, render).await,
                };
            }
            Self::Duty { common, patient, switch } => {
                (common, Request::DutyAccess { patient, allowed: switch == "on" })
            }
        };
        change(&common, &request).await
    }
}

/// Changes access to a patient and prints the consequences. With `--json`, warnings go to standard error.
async fn change(common: &CommonArgs, request: &Request) -> Result<(), ExitError> {
    let mut gateway = common.connect().await?;
    // Fetch these lists first: an error after the change would leave it unclear whether the change was made.
    let before: Vec<AccessView> = gateway.ask(&Request::Access {}).await?;
    let staff: Vec<MemberView> = gateway.ask(&Request::Staff {}).await?;
    let after: AccessView = gateway.ask(request).await?;
    let was_of_all = before.iter().all(|one| one.patient != after.patient || one.whole_ward);
    let warnings = warnings(&after, was_of_all, &staff);
    if common.json {
        warnings.iter().for_each(|warning| notice(plain::printable(warning)));
        return json(&after);
    }
    let stands = match (request, after.whole_ward) {
        (Request::RevokeAccess { .. }, true) => format!(
            "nothing was changed: all ward staff have access to {0}. To restrict it: gateway access grant NAME {0}",
            after.patient
        ),
        _ => format!("access to {}: {}", after.patient, holders(&after)),
    };
    line(&[stands].into_iter().chain(warnings).collect::<Vec<_>>().join("\n"))
}

fn warnings(after: &AccessView, was_of_all: bool, staff: &[MemberView]) -> Vec<String> {
    let patient = &after.patient;
    if after.whole_ward {
        return Vec::new();
    }
    let reads = |grant: &GrantView| {
        grant.emergency_until.is_none()
            && staff.iter().any(|member| member.name == grant.name && member.role.is_clinical())
    };
    let mut warnings = Vec::new();
    if was_of_all {
        warnings.push(format!(
            "{patient} is now restricted to their care team: other staff see the bed only while they are on duty or an alarm is calling, and cannot read messages.\nTo undo that: gateway access open {patient}"
        ));
    }
    if !after.grants.iter().any(reads) {
        warnings.push(format!(
            "WARNING: no doctor or nurse has access to {patient}: only the owner can read their messages.\nTo fix that: gateway access grant NAME {patient}"
        ));
    }
    warnings
}

fn holders(access: &AccessView) -> String {
    let now = now();
    let describe = |GrantView { name, emergency_until, .. }: &GrantView| match emergency_until {
        Some(until) => format!("{name} (EMERGENCY, until {})", time::shortly(until, now)),
        None => name.clone(),
    };
    let team: String = match access.grants.as_slice() {
        _ if access.whole_ward => "the whole ward".into(),
        [] => "ONLY the owner".into(),
        grants => grants.iter().map(describe).collect::<Vec<_>>().join(", "),
    };
    team + if access.on_duty { "; monitoring: also the staff on duty" } else { "" }
}

fn list(all: &[AccessView]) -> String {
    if all.is_empty() {
        return "no patients yet; admit one with: gateway patient add \"NAME\" --room 12".into();
    }
    let row = |one: &AccessView| [one.patient.clone(), or_dash(&one.name), holders(one)];
    table(["PATIENT", "NAME", "WHO HAS ACCESS"], all.iter().map(row))
}

impl CommonArgs {
    /// The ids of the patients who are hidden from the caller.
    pub(super) async fn hidden_patients(&self) -> Result<Vec<String>, ExitError> {
        if self.login()?.is_none() {
            return Ok(Vec::new());
        }
        let all: Vec<AccessView> = self.ask(&Request::Access {}).await?;
        let mut given: Vec<String> =
            all.into_iter().filter(|one| !one.whole_ward).map(|one| one.patient).collect();
        if !given.is_empty() {
            let seen: Vec<PersonView> = self.ask(&Request::People { all: true }).await?;
            given.retain(|patient| seen.iter().all(|person| person.id != *patient));
        }
        Ok(given)
    }

    /// Prints a list and the number of hidden patients, so that "no alarm" is not mistaken for the state of the whole
    /// ward.
    pub(super) async fn print_visible<T>(
        &self,
        operation: impl Operation<Response = Vec<T>>,
        people: impl FnOnce(&[T]) -> String,
    ) -> Result<(), ExitError> {
        let others = if self.json { 0 } else { self.hidden_patients().await?.len() };
        let render = |list: &Vec<T>| match others {
            0 => people(list),
            _ if list.is_empty() => format!("nothing to show for your patients\n{}", hidden_note(others)),
            _ => format!("{}\n{}", people(list).trim_end(), hidden_note(others)),
        };
        self.print(operation, render).await
    }
}

fn hidden_note(count: usize) -> String {
    format!("Not shown: {} of other care teams; see gateway access list.", patients(count))
}

#[cfg(test)]
mod tests {
    use gateway_model::actor::Role;

    use super::*;

    #[test]
    fn warns_on_first_grant_and_when_no_clinician_has_access() {
        let staff = [("Doctor A", Role::Doctor), ("Technician A", Role::Technician)].map(|(name, role)| {
            MemberView { name: name.into(), role, duties: Vec::new(), added: String::new(), pin: None }
        });
        let describe = |names: &[&str], was_of_all| {
            let grant = |name: &&str| GrantView {
                name: (*name).into(),
                since: String::new(),
                by: String::new(),
                emergency_until: None,
            };
            let grants = names.iter().map(grant).collect();
            let after =
                AccessView { patient: "P001".into(), name: None, whole_ward: false, on_duty: true, grants };
            warnings(&after, was_of_all, &staff).concat()
        };
        assert!(describe(&["Doctor A"], true).contains("P001 is now restricted to their care team"));
        assert_eq!(describe(&["Doctor A"], false), "");
        for left in [&[][..], &["Technician A", "token 3"]] {
            assert!(describe(left, false).contains("only the owner can read their messages"));
        }
    }
}
