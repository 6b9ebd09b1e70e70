//! Each operation's access policy: required permission, patient scope, audit logging and network exposure.

use protocol::time::UnixMillis;

use super::Request;
use crate::{
    actor::{Actor, Role},
    arguments::Kind,
    journal::ViewedData,
    permission::Permission,
};

/// The history that counts as part of the ward's overview: an hour, plus a minute for the request to arrive.
pub const OVERVIEW_MS: u64 = 61 * 60_000;

/// A request's required permission, patient scope, audit logging, exposure and extra timeout.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Policy<'a> {
    pub permission: Permission,
    pub scope: Scope<'a>,
    pub audit: Audit,
    pub exposure: Exposure,
    /// How much longer than usual a client waits for the response. The only optional property.
    pub wait_ms: u64,
}

/// The patient to whom the caller needs access.
#[derive(Debug, Clone, Copy)]
pub enum Scope<'a> {
    /// No single patient. A handler that returns patients' data must filter it with `Api::seen`.
    Ward,
    /// The patient with this id, as the caller entered it.
    Patient(&'a str),
    /// The patient of this alarm.
    Alarm(u64),
    /// The patient of this computer or wearable.
    Client { kind: &'a str, name: &'a str },
}

impl<'a> Scope<'a> {
    pub(super) fn of(patient: Option<&'a str>) -> Self {
        patient.map_or(Self::Ward, Self::Patient)
    }
}

/// What the API journals about a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audit {
    /// The API records nothing. The handler journals its changes, and any patient data that it returns.
    Handler,
    /// The API records that the caller read this kind of data about the patient in scope.
    Read(ViewedData),
    /// The API records a read of the ward overview if the owner requests at most [`OVERVIEW_MS`] of history; otherwise
    /// a read of vitals.
    Overview { since_ms: u64 },
    /// The API records a failed provisioning step if the caller is not authorised.
    Provisioning,
}

impl Audit {
    pub(super) const fn of_fhir(kind: Kind, has_patient: bool) -> Self {
        match kind {
            Kind::AuditEvent => Self::Handler,
            _ if !has_patient => Self::Read(ViewedData::Ward),
            Kind::Patient | Kind::Device => Self::Read(ViewedData::Details),
            Kind::Observation => Self::Read(ViewedData::Vitals),
            Kind::Communication => Self::Read(ViewedData::Alerts),
        }
    }
}

/// The interfaces on which an operation is available. All operations are available on the control socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exposure {
    /// Available only on the control socket, not over HTTPS.
    Local,
    /// Over HTTPS, available only to a browser that signed in with the owner's link.
    Owner,
    /// Also available over HTTPS. An idle browser must sign in again, unless the permission is [`Permission::See`].
    Browser,
    /// As `Browser`, but pages repeat it automatically, so it does not count as user activity.
    Polled,
    /// Available even to an idle browser, because responding to an alarm must not wait for a PIN.
    Unattended,
}

impl Request {
    pub fn permission(&self) -> Permission {
        self.policy().permission
    }

    /// Whether a superseded primary answers this request with possibly outdated data that does not reveal it is
    /// superseded.
    pub fn may_be_stale(&self) -> bool {
        self.permission().only_reads() && !matches!(self, Self::Status {} | Self::Second {})
    }

    /// Whether the request can end a credential or permission, which a failover to a lagging replica would bring back.
    pub const fn removes_access(&self) -> bool {
        matches!(
            self,
            Self::Revoke { .. }
                | Self::Pair { replace: true, .. }
                | Self::Discharge { .. }
                | Self::RemoveStaff { .. }
                | Self::ChangePin { .. }
                | Self::ChangeOwnPin { .. }
                | Self::RevokeToken { .. }
                | Self::RemoveChannel { .. }
                | Self::RevokeAccess { .. }
                // The first grant ends the access of all other staff.
                | Self::GrantAccess { .. }
                | Self::DutyAccess { allowed: false, .. }
                | Self::RevokeWrongPatient { .. }
                | Self::KeysRevoke { .. }
                | Self::KeysRotate { .. }
                | Self::KeysImport { .. }
                | Self::LegacyRemove { .. }
                | Self::LegacyImport { .. }
                | Self::RotateCertificate { .. }
                | Self::ProvisionReset { .. }
                | Self::FactoryReset { .. }
                | Self::ConfirmErasure { .. }
                | Self::ConfigureService { values: None, .. }
                | Self::ConfigureNetwork { lan: false, .. }
                | Self::Web { network: Some(false), .. }
        )
    }

    pub fn is_provisioning(&self) -> bool {
        self.policy().audit == Audit::Provisioning
    }

    pub fn is_for_browsers(&self) -> bool {
        !matches!(self.policy().exposure, Exposure::Local | Exposure::Owner)
    }

    /// Whether an idle browser may send the request without signing in again.
    pub fn is_allowed_when_idle(&self) -> bool {
        self.policy().exposure == Exposure::Unattended || self.permission() == Permission::See
    }

    /// Whether the request counts as user activity.
    pub fn is_user_activity(&self) -> bool {
        !self.is_allowed_when_idle() && self.policy().exposure != Exposure::Polled
    }

    /// The id of the patient that the request names, as typed.
    pub fn patient(&self) -> Option<&str> {
        if let Scope::Patient(patient) = self.policy().scope { Some(patient) } else { None }
    }

    /// The read to journal once the request has succeeded, and the patient's id as typed.
    pub fn audited_read(&self, by: &Actor, now: UnixMillis) -> Option<(ViewedData, Option<String>)> {
        let what = match self.policy().audit {
            Audit::Handler | Audit::Provisioning => return None,
            Audit::Overview { since_ms }
                if by.role() == Role::Owner && now.0.saturating_sub(since_ms) <= OVERVIEW_MS =>
            {
                return Some((ViewedData::Ward, None));
            }
            Audit::Overview { .. } => ViewedData::Vitals,
            Audit::Read(what) => what,
        };
        Some((what, self.patient().map(str::to_owned)))
    }
}
