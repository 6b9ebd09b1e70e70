//! Verbs about who was given which patient, and what lists say of those who are somebody else's.

use clap::Subcommand;
use gateway_console::table::table;
use gateway_model::{
    request::{Operation, Request, operations as op},
    text::patients,
    time,
    view::{AccessView, GrantView, MemberView, PersonView},
};
use host::{exit::Stop, plain};

use super::{Common, json, line, notice, now, print::or_dash};

/// What can be done about who sees whom.
#[derive(Debug, Subcommand)]
pub enum AccessVerb {
    /// List who was given which patient.
    List {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
    },
    /// Give somebody a patient. From the first grant on, the rest of the ward no longer sees the patient.
    Grant {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// A member of the staff, or "token 3".
        name: String,
        /// Which patient, for example P001.
        patient: String,
    },
    /// Take a patient from somebody. That never gives them back to the whole ward: `open` does.
    Revoke {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// As in `grant`.
        name: String,
        /// Which patient.
        patient: String,
    },
    /// Give a patient back to the whole ward.
    Open {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Which patient.
        patient: String,
    },
    /// Take access for an hour, with --as NAME, when it cannot wait. The patient is told, and the journal has it.
    Emergency {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Which patient.
        patient: String,
        /// Why, in one line: the patient reads it.
        #[arg(long, value_name = "WHY")]
        reason: String,
    },
}

impl AccessVerb {
    pub(super) async fn carry_out(self) -> Result<(), Stop> {
        let (common, request) = match self {
            Self::List { common } => return common.print(op::Access {}, |all| list(all)).await,
            Self::Grant { common, name, patient } => (common, Request::GrantAccess { name, patient }),
            Self::Revoke { common, name, patient } => (common, Request::RevokeAccess { name, patient }),
            Self::Open { common, patient } => (common, Request::OpenAccess { patient }),
            Self::Emergency { common, patient, reason } => {
                let said = |AccessView { patient, .. }: &AccessView| {
                    format!(
                        "you have EMERGENCY ACCESS to {patient} for an hour\nThe patient is told who and why, and the journal has it."
                    )
                };
                return common.print(op::EmergencyAccess { patient, reason }, said).await;
            }
        };
        change(&common, &request).await
    }
}

/// Changes who sees a patient, and says what follows from it; scripts have that on standard error.
async fn change(common: &Common, request: &Request) -> Result<(), Stop> {
    let mut gateway = common.connect().await?;
    // Asked first: an error would not tell whether it is done.
    let before: Vec<AccessView> = gateway.ask(&Request::Access {}).await?;
    let staff: Vec<MemberView> = gateway.ask(&Request::Staff {}).await?;
    let after: AccessView = gateway.ask(request).await?;
    let was_of_all = before.iter().all(|one| one.patient != after.patient || one.whole_ward);
    let warnings = warnings(&after, was_of_all, &staff);
    if common.json {
        warnings.iter().for_each(|warning| notice(plain::shown(warning)));
        return json(&after);
    }
    let stands = match (request, after.whole_ward) {
        (Request::RevokeAccess { .. }, true) => format!(
            "nothing was changed: {0} is the whole ward's. To keep them to some: gateway access grant NAME {0}",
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
            "{patient} is no longer the whole ward's: all others see the bed only while an alarm calls, and read no messages.\nTo undo that: gateway access open {patient}"
        ));
    }
    if !after.grants.iter().any(reads) {
        warnings.push(format!(
            "WARNING: no doctor or nurse was given {patient}: nobody but the owner reads their messages now.\nTo mend that: gateway access grant NAME {patient}"
        ));
    }
    warnings
}

fn holders(access: &AccessView) -> String {
    let now = now();
    let said = |GrantView { name, emergency_until, .. }: &GrantView| match emergency_until {
        Some(until) => format!("{name} (EMERGENCY, until {})", time::shortly(until, now)),
        None => name.clone(),
    };
    match access.grants.as_slice() {
        _ if access.whole_ward => "the whole ward".into(),
        [] => "NOBODY but the owner".into(),
        grants => grants.iter().map(said).collect::<Vec<_>>().join(", "),
    }
}

fn list(all: &[AccessView]) -> String {
    if all.is_empty() {
        return "no patient was entered yet; enter one with: gateway patient add \"NAME\" --room 12".into();
    }
    let row = |one: &AccessView| [one.patient.clone(), or_dash(&one.name), holders(one)];
    table(["PATIENT", "NAME", "WHO HAS ACCESS"], all.iter().map(row))
}

impl Common {
    /// Patients whom the gateway leaves out of lists for who asks, by id.
    pub(super) async fn others_patients(&self) -> Result<Vec<String>, Stop> {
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

    /// Prints a list about patients. That some are left out is said: "no alarm" must not be taken for the whole ward.
    pub(super) async fn print_seen<T>(
        &self,
        operation: impl Operation<Response = Vec<T>>,
        people: impl FnOnce(&[T]) -> String,
    ) -> Result<(), Stop> {
        let others = if self.json { 0 } else { self.others_patients().await?.len() };
        let said = |list: &Vec<T>| match others {
            0 => people(list),
            _ if list.is_empty() => format!("nothing of your patients\n{}", left_out(others)),
            _ => format!("{}\n{}", people(list).trim_end(), left_out(others)),
        };
        self.print(operation, said).await
    }
}

fn left_out(count: usize) -> String {
    format!("Not shown: {} of others; gateway access list says whose.", patients(count))
}

#[cfg(test)]
mod tests {
    use gateway_model::actor::Role;

    use super::*;

    #[test]
    fn the_first_grant_and_one_that_leaves_no_reader_say_what_follows() {
        let staff = [("Doctor A", Role::Doctor), ("Technician A", Role::Technician)].map(|(name, role)| {
            MemberView { name: name.into(), role, duties: Vec::new(), added: String::new(), pin: None }
        });
        let said = |names: &[&str], was_of_all| {
            let grant = |name: &&str| GrantView {
                name: (*name).into(),
                since: String::new(),
                by: String::new(),
                emergency_until: None,
            };
            let grants = names.iter().map(grant).collect();
            let after = AccessView { patient: "P001".into(), name: None, whole_ward: false, grants };
            warnings(&after, was_of_all, &staff).concat()
        };
        assert!(said(&["Doctor A"], true).contains("P001 is no longer the whole ward's"));
        assert_eq!(said(&["Doctor A"], false), "");
        for left in [&[][..], &["Technician A", "token 3"]] {
            assert!(said(left, false).contains("nobody but the owner reads their messages now"));
        }
    }
}
