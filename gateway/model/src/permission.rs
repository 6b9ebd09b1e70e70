//! Permissions, and which role has them.

use serde::Serialize;

use self::Permission::{
    Admit, Alarms, Alert, Backup, Consult, Duty, Equip, Erase, Export, Forget, Give, Keys, Limits, Maintain,
    Observe, Open, Order, Pair, Phone, Record, See, Staff, Unwatch,
};
use crate::actor::Role;

/// The permission that a request needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Permission {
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
pub enum Whose {
    /// They are on duty for this patient or for the ward.
    Own,
    /// They are not.
    Other,
}

impl Permission {
    const ALL: [Self; 23] = [
        See, Alert, Consult, Give, Alarms, Observe, Limits, Order, Admit, Unwatch, Duty, Pair, Equip, Keys,
        Erase, Maintain, Staff, Export, Backup, Open, Record, Forget, Phone,
    ];

    /// Whether what needs it changes nothing.
    pub const fn only_reads(self) -> bool {
        matches!(self, See | Export | Record)
    }

    /// Whether it is about what only the gateway that all follow can do or remember.
    pub const fn is_lost_in_an_old_copy(self) -> bool {
        match self {
            Alert | Alarms | Observe | Limits | Order | Admit | Unwatch | Duty | Pair | Equip | Erase
            | Keys | Staff | Consult | Give | Forget | Phone => true,
            See | Maintain | Export | Backup | Open | Record => false,
        }
    }
}

impl Role {
    /// What they may do, at least for their own patients.
    pub fn rights(self) -> impl Iterator<Item = Permission> {
        Permission::ALL.into_iter().filter(move |right| self.may(*right, Whose::Own))
    }

    /// The table.
    pub const fn may(self, right: Permission, whose: Whose) -> bool {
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
