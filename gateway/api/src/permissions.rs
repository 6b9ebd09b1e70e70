//! Authorisation by role-based access control (RBAC). Anything that the permission table does not allow is denied
//! (least privilege), and a new permission or role does not compile until the table covers it.

use gateway_model::{
    actor::{Actor, Role},
    errors::ErrorCode,
    permission::DutyRelation,
    request::{Request, Scope},
    text::shell_text,
};
use host::exit::ExitError;

use crate::Api;

impl Api {
    /// Checks that the caller may make this request. The owner may do everything.
    ///
    /// # Errors
    /// An [`ExitError`] coded `not_allowed` that names the permitted roles, or `no_access` if the caller has no access to the
    /// patient.
    pub(crate) async fn authorise(&self, request: &Request, by: &Actor) -> Result<(), ExitError> {
        let (role, right) = (by.role(), request.permission());
        if role == Role::Owner {
            return Ok(());
        }
        if !role.may(right, DutyRelation::Own) {
            let who = Role::OF_STAFF.iter().filter(|role| role.may(right, DutyRelation::Own));
            let who = who.map(ToString::to_string).collect::<Vec<_>>().join(" or ");
            let message = format!("not done: {by} has the role {role}, and this may only be done by: {who}");
            return Err(ErrorCode::NotAllowed.error(message));
        }
        let patient = match request.policy().scope {
            Scope::Ward => None,
            Scope::Patient(patient) => Some(self.resolve_patient(patient).await?),
            Scope::Alarm(alarm) => self.ward.grants().patient_of_alarm(alarm),
            Scope::Client { kind, name } => match kind.parse() {
                Ok(kind) => self.ward.pairing().owner_of(kind, name).await,
                Err(_) => None,
            },
        };
        patient.iter().try_for_each(|patient| self.authorise_for_patient(patient, request, by))?;
        if role.may(right, DutyRelation::Other)
            || self.ward.personnel().is_on_duty(&by.to_string(), patient.as_ref())
        {
            return Ok(());
        }
        let scope = patient.as_ref().map_or_else(|| "the ward".into(), ToString::to_string);
        let flag = patient.map_or_else(String::new, |patient| format!(" --patient {patient}"));
        let next = if by.is_member() {
            format!(
                "A doctor, an administrator, a nurse on duty, or the owner at the gateway's machine can assign duty: gateway duty {} on{flag}",
                shell_text(&by.to_string())
            )
        } else {
            "This requires a nurse's name and PIN, or the doctor role".into()
        };
        let message = format!("not done: {by} is not on duty for {scope}. {next}");
        Err(ErrorCode::NotAllowed.error(message))
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::permission::Permission::{
        Admit, Alarms, Alert, Backup, Consult, Duty, Equip, Erase, Export, Forget, Give, Keys, Limits,
        Maintain, Observe, Open, Order, Pair, Phone, Record, See, Staff, Unwatch,
    };

    use super::*;

    /// Expected permissions by role. `+`: for every patient, `o`: only while on duty for the patient, `-`: never.
    const TABLE: &str = "
                 owner doctor nurse technician administrator
        See        +     +      +       +            +
        Alert      +     +      +       -            -
        Consult    +     +      +       -            -
        Give       +     +      -       -            +
        Alarms     +     +      +       -            -
        Observe    +     +      +       -            -
        Limits     +     +      o       -            -
        Order      +     +      -       -            -
        Admit      +     +      +       -            -
        Unwatch    +     +      o       -            -
        Duty       +     +      o       -            +
        Pair       +     +      o       +            +
        Equip      +     -      -       +            -
        Keys       +     -      -       +            +
        Erase      +     -      -       -            +
        Maintain   +     +      -       +            +
        Staff      +     -      -       -            +
        Export     +     -      -       -            +
        Backup     +     -      -       -            +
        Open       +     -      -       -            -
        Record     +     +      o       -            +
        Forget     +     -      -       -            +
        Phone      +     +      +       +            +";

    #[test]
    fn role_permissions_match_the_table() {
        let rights = [
            See, Alert, Consult, Give, Alarms, Observe, Limits, Order, Admit, Unwatch, Duty, Pair, Equip,
            Keys, Erase, Maintain, Staff, Export, Backup, Open, Record, Forget, Phone,
        ];
        let roles = [Role::Owner, Role::Doctor, Role::Nurse, Role::Technician, Role::Administrator];
        let mut lines = TABLE.lines().skip(1);
        assert_eq!(
            lines.next().unwrap().split_whitespace().collect::<Vec<_>>(),
            roles.map(|role| role.to_string())
        );
        for right in rights {
            let line: Vec<&str> = lines.next().unwrap().split_whitespace().collect();
            assert_eq!(line[0], format!("{right:?}"));
            for (role, expected) in roles.iter().zip(&line[1..]) {
                let may = [DutyRelation::Own, DutyRelation::Other].map(|relation| role.may(right, relation));
                let means = match *expected {
                    "+" => [true, true],
                    "o" => [true, false],
                    _ => [false, false],
                };
                assert_eq!(may, means, "{role}: {right:?}");
            }
        }
        assert_eq!(lines.next(), None);
    }
}
