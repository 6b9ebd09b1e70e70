//! Role-based access control (RBAC): the permissions, and which roles have them.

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
    /// View patients, their vital signs and ward events.
    See,
    /// Send emergency alerts and announcements.
    Alert,
    /// Read and write conversations with the patients to whom the user has access.
    Consult,
    /// Grant and revoke access to patients, subject to the care team rules.
    Give,
    /// Accept, escalate and silence alarms.
    Alarms,
    /// Record observations.
    Observe,
    /// Change alarm limits.
    Limits,
    /// Prescribe a patient's SpO2 scale for NEWS2.
    Order,
    /// Admit patients and edit their details.
    Admit,
    /// Put patients on standby or discharge them.
    Unwatch,
    /// Put staff on or off duty.
    Duty,
    /// Manage notification channels and quiet hours. The handlers restrict whose settings a user may change.
    Phone,
    /// Pair, assign and revoke patient clients and wearables.
    Pair,
    /// Provision devices and configure wearables.
    Equip,
    /// Create, export and revoke the keys of MQTT monitors, and rotate the gateway's own keys.
    Keys,
    /// Factory-reset a device, which also erases its unsent samples.
    Erase,
    /// Maintain the gateway: storage, retention and failover.
    Maintain,
    /// Manage staff accounts, access tokens and the clinic's details.
    Staff,
    /// Read the complete journal and sample stream, for export to another system.
    Export,
    /// Configure backups and replication, and view the recovery key.
    Backup,
    /// Create sign-in links for the owner, and open the web interface to the network.
    Open,
    /// Export the complete record of a patient to whom the user has access.
    Record,
    /// Permanently erase a patient's record.
    Forget,
}

/// Whether the caller is on duty for the patient that a request concerns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DutyRelation {
    /// The caller is on duty for this patient or for the ward.
    Own,
    /// The caller is not on duty for this patient.
    Other,
}

impl Permission {
    const ALL: [Self; 23] = [
        See, Alert, Consult, Give, Alarms, Observe, Limits, Order, Admit, Unwatch, Duty, Pair, Equip, Keys,
        Erase, Maintain, Staff, Export, Backup, Open, Record, Forget, Phone,
    ];

    /// Whether the operations that need this permission are read-only.
    pub const fn only_reads(self) -> bool {
        matches!(self, See | Export | Record)
    }

    /// Whether the permission covers changes that would be ineffective or lost on a superseded primary.
    pub const fn needs_current_primary(self) -> bool {
        match self {
            Alert | Alarms | Observe | Limits | Order | Admit | Unwatch | Duty | Pair | Equip | Erase
            | Keys | Staff | Consult | Give | Forget | Phone => true,
            See | Maintain | Export | Backup | Open | Record => false,
        }
    }
}

impl Role {
    /// The role's permissions, including those limited to patients for whom the user is on duty.
    pub fn permissions(self) -> impl Iterator<Item = Permission> {
        Permission::ALL.into_iter().filter(move |right| self.may(*right, DutyRelation::Own))
    }

    /// Whether the role has a permission. This is the only table of permissions by role.
    pub const fn may(self, right: Permission, relation: DutyRelation) -> bool {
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
                Limits | Unwatch | Duty | Pair | Record => matches!(relation, DutyRelation::Own),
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
