//! Who may do what: one table. What it does not allow is not allowed, and a new right or role does not compile before it stands here.

use host::exit::{Exit, Stop};
use protocol::credential::ClientKind;
use serde::Serialize;

use self::Right::{
    Admit, Alarms, Alert, Backup, Consult, Duty, Equip, Erase, Export, Forget, Give, Keys, Limits, Maintain,
    Observe, Open, Order, Pair, Phone, Record, See, Staff, Unwatch,
};
use super::{Api, By, Request, Role, people};

/// What somebody must be allowed for a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Right {
    /// To see patients, their vitals and what happens.
    See,
    /// To send alerts and messages.
    Alert,
    /// To read and write conversations with patients, as far as `access` says whose.
    Consult,
    /// To say who sees a patient, as far as `access` says whom.
    Give,
    /// To take an alarm, pass it on, or silence it.
    Alarms,
    /// To write down what was observed of a patient.
    Observe,
    /// To change the limits beyond which there is an alarm.
    Limits,
    /// To order that a patient's oxygen is judged by other rules.
    Order,
    /// To say who is a patient here, and what is known of them.
    Admit,
    /// To say that nobody needs to watch over somebody: for a while, or because they leave.
    Unwatch,
    /// To say who is on duty.
    Duty,
    /// To say where and when somebody is told of alarms, as far as `channels` says who.
    Phone,
    /// To decide which computers and wearables belong to whom.
    Pair,
    /// To provision devices, and to change what wearables do.
    Equip,
    /// To make, have and end the keys of a hospital's devices, and to rotate the gateway's own.
    Keys,
    /// To erase a device, with what it has not sent.
    Erase,
    /// To look after the gateway itself: its disk, what is kept, which of two copies it is.
    Maintain,
    /// To say who works here and with what other programs get in, and what the clinic is called.
    Staff,
    /// To read everything that was written down, for another system.
    Export,
    /// To say where everything is copied to, and to have the key of it.
    Backup,
    /// To be the owner elsewhere, and to let a network in.
    Open,
    /// To take a patient's whole record away as a file, as far as `access` says whose.
    Record,
    /// To erase a patient's record for good.
    Forget,
}

/// Whose patient a request is about, as seen by who asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Whose {
    /// They are on duty for this patient or for the ward.
    Own,
    /// They are not.
    Other,
}

impl Right {
    const ALL: [Self; 23] = [
        See, Alert, Consult, Give, Alarms, Observe, Limits, Order, Admit, Unwatch, Duty, Pair, Equip, Keys,
        Erase, Maintain, Staff, Export, Backup, Open, Record, Forget, Phone,
    ];

    /// Whether what needs it changes nothing.
    pub(super) const fn only_reads(self) -> bool {
        matches!(self, See | Export | Record)
    }

    /// Whether it is about what only the gateway that all follow can do or remember.
    pub(super) const fn is_lost_in_an_old_copy(self) -> bool {
        match self {
            Alert | Alarms | Observe | Limits | Order | Admit | Unwatch | Duty | Pair | Equip | Erase
            | Keys | Staff | Consult | Give | Forget | Phone => true,
            See | Maintain | Export | Backup | Open | Record => false,
        }
    }
}

impl Role {
    /// What they may do, at least for their own patients.
    pub(crate) fn rights(self) -> impl Iterator<Item = Right> {
        Right::ALL.into_iter().filter(move |right| self.may(*right, Whose::Own))
    }

    /// The table.
    pub(super) const fn may(self, right: Right, whose: Whose) -> bool {
        match self {
            Self::Owner => match right {
                See | Alert | Alarms | Observe | Limits | Order | Admit | Unwatch | Duty | Pair | Equip
                | Keys | Erase | Maintain | Staff | Export | Backup | Open | Consult | Give | Record
                | Forget | Phone => true,
            },
            Self::Doctor => match right {
                See | Alert | Alarms | Observe | Limits | Order | Admit | Unwatch | Duty | Pair
                | Maintain | Consult | Give | Record | Phone => true,
                Erase | Equip | Keys | Staff | Export | Backup | Open | Forget => false,
            },
            Self::Nurse => match right {
                See | Alert | Alarms | Observe | Admit | Consult | Phone => true,
                Limits | Unwatch | Duty | Pair | Record => matches!(whose, Whose::Own),
                Order | Equip | Keys | Erase | Maintain | Staff | Export | Backup | Open | Give | Forget => {
                    false
                }
            },
            Self::Technician => match right {
                See | Pair | Equip | Keys | Maintain | Phone => true,
                Alert | Alarms | Observe | Limits | Order | Admit | Unwatch | Duty | Erase | Staff
                | Export | Backup | Open | Consult | Give | Record | Forget => false,
            },
            Self::Administrator => match right {
                See | Duty | Pair | Keys | Erase | Maintain | Staff | Export | Backup | Give | Record
                | Forget | Phone => true,
                Alert | Alarms | Observe | Limits | Order | Admit | Unwatch | Equip | Open | Consult => false,
            },
            Self::Scorer | Self::Stranger => false,
        }
    }
}

impl Api {
    /// Looks into the table whether they may; the owner may do everything.
    ///
    /// # Errors
    /// A [`Stop`] coded `not_allowed` that says who may; `no_access` if the patient is somebody else's.
    pub(super) async fn allow(&self, request: &Request, by: &By) -> Result<(), Stop> {
        let (role, right) = (by.role(), request.right());
        if role == Role::Owner {
            return Ok(());
        }
        if !role.may(right, Whose::Own) {
            let who = Role::OF_STAFF.iter().filter(|role| role.may(right, Whose::Own));
            let who = who.map(ToString::to_string).collect::<Vec<_>>().join(" or ");
            let said = format!("not done: {by} has the role {role}, and this may only be done by: {who}");
            return Err(Stop::new(Exit::Failed, said).coded("not_allowed"));
        }
        let patient = match (request, request.patient()) {
            (Request::Revoke { kind, name, .. }, _) => match kind.parse() {
                Ok(kind) => self.ward.owner_of(kind, name).await,
                Err(_) => None,
            },
            (Request::Waveform { name, .. }, _) => self.ward.owner_of(ClientKind::Wearable, name).await,
            (Request::TakeAlarm { alarm, .. } | Request::PassAlarm { alarm, .. }, _) => {
                self.ward.whose_alarm(*alarm)
            }
            (_, Some(patient)) => Some(self.ward.named(patient).await.map_err(people)?),
            _ => None,
        };
        patient.iter().try_for_each(|patient| self.allow_for(patient, request, by))?;
        if role.may(right, Whose::Other) || self.ward.is_on_duty(&by.to_string(), patient.as_ref()) {
            return Ok(());
        }
        let whose = patient.as_ref().map_or_else(|| "the ward".into(), ToString::to_string);
        let flag = patient.map_or_else(String::new, |patient| format!(" --patient {patient}"));
        let next = if by.is_member() {
            format!(
                "A doctor, an administrator, a nurse on duty, or whoever runs the gateway, at its computer, can change that: gateway duty {:?} on{flag}",
                by.to_string()
            )
        } else {
            "That needs a nurse's name and PIN, or the role doctor".into()
        };
        let said = format!("not done: {by} is not on duty for {whose}. {next}");
        Err(Stop::new(Exit::Failed, said).coded("not_allowed"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `+`: for every patient, `o`: for their own, `-`: not at all.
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
    fn everybody_may_do_what_the_table_says_and_nothing_else() {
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
            for (role, said) in roles.iter().zip(&line[1..]) {
                let may = [Whose::Own, Whose::Other].map(|whose| role.may(right, whose));
                let means = match *said {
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
