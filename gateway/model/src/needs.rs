//! Which right each request needs, by which ways it may come, and whose patient it is about.

use protocol::time::UnixMillis;

use crate::{
    actor::{By, Role},
    arguments::{Kind, Stream},
    journal::Shown,
    permission::Right,
    request::Request,
};

impl Request {
    /// Whether an old copy answers it as if nothing were wrong.
    pub fn may_be_stale(&self) -> bool {
        self.right().only_reads() && !matches!(self, Self::Status {} | Self::Second {})
    }

    pub const fn right(&self) -> Right {
        match self {
            Self::Status {}
            | Self::Patients {}
            | Self::People { .. }
            | Self::Person { .. }
            | Self::Trend { .. }
            | Self::Clinic { name: None, phone: None }
            | Self::Staff {}
            | Self::Channels {}
            | Self::Hours { .. }
            | Self::Alarms { .. }
            | Self::Alarm { .. }
            | Self::Rehearse { .. }
            | Self::Shifts {}
            | Self::Handover { .. }
            | Self::AlarmTimes { times: None }
            | Self::AlarmReminders { reminders: None }
            | Self::News2 { .. }
            | Self::Wearables {}
            | Self::DeviceNames {}
            | Self::Alerts { .. }
            | Self::ValidAlerts {}
            | Self::Proof { .. }
            | Self::Refusals { .. }
            | Self::Vitals { .. }
            | Self::Firmware {}
            | Self::Devices {}
            | Self::Legacy {}
            | Self::Keys { .. }
            | Self::OwnKeys {}
            | Self::Provisioning {}
            | Self::Certificates {}
            | Self::Waveform { .. }
            | Self::Backup { .. }
            | Self::Second {}
            | Self::ReplacedSince {}
            | Self::Web { link: false, network: None }
            | Self::Access {}
            | Self::Watch { .. } => Right::See,
            Self::Web { .. } => Right::Open,
            Self::Limits { profile: None, own: None, .. } | Self::PreviewLimits { .. } => Right::See,
            Self::Limits { .. }
            | Self::AlarmTimes { .. }
            | Self::AlarmReminders { .. }
            | Self::Unmonitor { .. } => Right::Limits,
            Self::OxygenScale { .. } => Right::Order,
            Self::Observe { .. } | Self::WithdrawObservation { .. } => Right::Observe,
            Self::TakeAlarm { .. } | Self::PassAlarm { .. } | Self::Silence { .. } => Right::Alarms,
            Self::Alert { .. } | Self::Drill { .. } => Right::Alert,
            Self::Admit { .. } | Self::EditPatient { .. } => Right::Admit,
            Self::Standby { .. } | Self::Discharge { .. } => Right::Unwatch,
            Self::Duty { .. } | Self::Rota { .. } => Right::Duty,
            Self::AddChannel { .. }
            | Self::RemoveChannel { .. }
            | Self::TestChannel { .. }
            | Self::QuietHours { .. } => Right::Phone,
            Self::AddStaff { .. }
            | Self::RemoveStaff { .. }
            | Self::ChangePin { .. }
            | Self::Tokens {}
            | Self::CreateToken { .. }
            | Self::RevokeToken { .. }
            | Self::Clinic { .. } => Right::Staff,
            // An open code lets somebody in.
            Self::Offers { .. }
            | Self::Pair { .. }
            | Self::CancelOffer { .. }
            | Self::Revoke { .. }
            | Self::LegacyAssign { .. }
            | Self::KeysAssign { .. }
            | Self::DisconnectAll {} => Right::Pair,
            Self::Settings { .. }
            | Self::SetClock { .. }
            | Self::PublishFirmware { .. }
            | Self::WithdrawFirmware { .. }
            | Self::ProvisionStart { .. }
            | Self::ProvisionScan { .. }
            | Self::ProvisionPair { .. }
            | Self::ProvisionEnter { .. }
            | Self::ProvisionRetry {}
            | Self::ProvisionCancel {}
            | Self::ProvisionSimulate {}
            | Self::Reprovision { .. }
            | Self::ProvisionReset { .. }
            | Self::ImportManifest { .. }
            | Self::LegacyImport { .. }
            | Self::LegacyRemove { .. }
            | Self::RotateCertificate { .. } => Right::Equip,
            Self::KeysProvision { .. }
            | Self::KeysRotate { .. }
            | Self::KeysRevoke { .. }
            | Self::KeysImport { .. }
            | Self::RotateOwnKeys { .. }
            | Self::KeysExport { .. } => Right::Keys,
            Self::Conversations {}
            | Self::Messages { .. }
            | Self::Message { .. }
            | Self::Attach { .. }
            | Self::Attachment { .. }
            | Self::Withdraw { .. }
            | Self::NeedsNoAnswer { .. }
            | Self::EmergencyAccess { .. } => Right::Consult,
            Self::GrantAccess { .. } | Self::RevokeAccess { .. } | Self::OpenAccess { .. } => Right::Give,
            Self::FactoryReset { .. } => Right::Erase,
            Self::Export { .. } | Self::ExportMore { .. } => Right::Record,
            Self::Erase { .. } => Right::Forget,
            Self::Fhir { kind: Kind::AuditEvent, .. } => Right::Export,
            Self::Fhir { .. } => Right::See,
            Self::Compact {} | Self::Holds {} | Self::Hold { .. } | Self::TakeOver {} | Self::Stop {} => {
                Right::Maintain
            }
            Self::Journal { .. } | Self::RecentEvents {} | Self::VerifyJournal {} | Self::Follow { .. } => {
                Right::Export
            }
            Self::AuditList { .. } | Self::AuditRows { .. } | Self::AuditHead { .. } => Right::Export,
            Self::AuditArchive { .. } | Self::AddSecond { .. } | Self::RemoveSecond {} => Right::Backup,
            Self::BackUp { .. } | Self::RecoveryKey { .. } | Self::ForgetRecoveryKey {} => Right::Backup,
        }
    }

    /// Whether it is a step of a provisioning: it may wait for a device, and the journal has it even if it is not allowed.
    pub const fn is_provisioning(&self) -> bool {
        matches!(
            self,
            Self::ProvisionStart { .. }
                | Self::ProvisionScan { .. }
                | Self::ProvisionPair { .. }
                | Self::ProvisionEnter { .. }
                | Self::ProvisionRetry {}
                | Self::ProvisionSimulate {}
                | Self::Reprovision { .. }
                | Self::ProvisionReset { .. }
                | Self::FactoryReset { .. }
                | Self::RotateCertificate { .. }
        )
    }

    /// Whether somebody may ask it in a browser: nothing that ends the gateway, or that only another program needs.
    pub const fn is_for_browsers(&self) -> bool {
        !matches!(
            self,
            Self::Stop {}
                | Self::TakeOver {}
                | Self::AddSecond { .. }
                | Self::RemoveSecond {}
                | Self::RotateOwnKeys { .. }
                | Self::Compact {}
                | Self::Export { .. }
                | Self::ExportMore { .. }
                | Self::Erase { .. }
                | Self::Follow { .. }
                | Self::AuditRows { .. }
                | Self::AuditHead { .. }
                | Self::AuditArchive { .. }
                | Self::RecoveryKey { .. }
                | Self::ForgetRecoveryKey {}
                | Self::Web { .. }
                | Self::Watch { .. }
        )
    }

    /// Whether somebody of this role, on duty for all, may ask it in a browser.
    #[cfg(any(test, feature = "test-support"))]
    pub fn is_for(&self, role: Role) -> bool {
        self.is_for_browsers() && role.may(self.right(), crate::permission::Whose::Own)
    }

    /// Whether a screen may ask it though nobody has touched it for a while: to see, and to do what whoever is called does by name.
    pub const fn is_for_any_time(&self) -> bool {
        matches!(
            self,
            Self::TakeAlarm { name: Some(_), .. }
                | Self::PassAlarm { name: Some(_), .. }
                | Self::Silence { .. }
        ) || matches!(self.right(), Right::See)
    }

    /// Whether it shows that somebody is at the screen: an open conversation is read again by itself.
    pub const fn is_by_hand(&self) -> bool {
        !self.is_for_any_time()
            && !matches!(self, Self::Conversations {} | Self::Messages { .. } | Self::Attachment { .. })
    }

    /// Whose patient it is about, as somebody typed it; `None`: about the ward.
    pub fn patient(&self) -> Option<&str> {
        match self {
            Self::Person { patient }
            | Self::Offers { patient: Some(patient) }
            | Self::EditPatient { patient, .. }
            | Self::Standby { patient, .. }
            | Self::Unmonitor { patient, .. }
            | Self::Discharge { patient }
            | Self::Trend { patient, .. }
            | Self::Pair { patient, .. }
            | Self::LegacyAssign { patient, .. }
            | Self::KeysAssign { patient, .. }
            | Self::Vitals { patient, .. }
            | Self::Limits { patient, .. }
            | Self::PreviewLimits { patient, .. }
            | Self::Observe { patient, .. }
            | Self::WithdrawObservation { patient, .. }
            | Self::OxygenScale { patient, .. }
            | Self::Messages { patient, .. }
            | Self::Message { patient, .. }
            | Self::Attach { patient, .. }
            | Self::Attachment { patient, .. }
            | Self::Withdraw { patient, .. }
            | Self::GrantAccess { patient, .. }
            | Self::RevokeAccess { patient, .. }
            | Self::EmergencyAccess { patient, .. }
            | Self::NeedsNoAnswer { patient }
            | Self::OpenAccess { patient }
            | Self::Export { patient, .. }
            | Self::ExportMore { patient, .. }
            | Self::Erase { patient, .. }
            | Self::Hold { patient, .. } => Some(patient),
            Self::Alarms { patient, .. }
            | Self::News2 { patient }
            | Self::Fhir { patient, .. }
            | Self::Admit { patient, .. }
            | Self::Duty { patient, .. } => patient.as_deref(),
            _ => None,
        }
    }
}

/// So much of the past is part of the overview of the ward: an hour, and a minute for the question's way.
pub const OVERVIEW_MS: u64 = 61 * 60_000;

impl Request {
    /// What its answer shows, and of whom, as they typed it. Conversations journal their own readers; an alarm, a rehearsal and a
    /// handover are journalled where it is known whose they are.
    pub fn shows(&self, by: &By, now: UnixMillis) -> Option<(Shown, Option<String>)> {
        let what = match self {
            // Nobody else reads a patient's past without a row by calling it so.
            Self::Trend { overview: true, since_ms, .. }
                if by.role() == Role::Owner && now.0.saturating_sub(*since_ms) <= OVERVIEW_MS =>
            {
                return Some((Shown::Ward, None));
            }
            Self::Person { .. } | Self::EditPatient { .. } => Shown::Details,
            Self::Vitals { .. } | Self::Trend { .. } => Shown::Vitals,
            Self::Alarms { patient: Some(_), .. } => Shown::Alarms,
            Self::News2 { patient: Some(_) } => Shown::Score,
            Self::Limits { profile: None, own: None, .. } | Self::PreviewLimits { .. } => Shown::Limits,
            Self::Fhir { kind: Kind::AuditEvent, .. } => return None,
            Self::Fhir { patient: None, .. } => Shown::Ward,
            Self::Fhir { kind: Kind::Patient | Kind::Device, .. } => Shown::Details,
            Self::Fhir { kind: Kind::Observation, .. } => Shown::Vitals,
            Self::Fhir { kind: Kind::Communication, .. } => Shown::Alerts,
            Self::Patients {}
            | Self::People { .. }
            | Self::Alarms { .. }
            | Self::News2 { .. }
            | Self::Shifts {} => Shown::Ward,
            Self::Follow { stream: Stream::Samples, .. } => Shown::Samples,
            _ => return None,
        };
        Some((what, self.patient().map(str::to_owned)))
    }
}
