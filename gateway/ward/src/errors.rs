//! Converts the ward's errors to those that the API returns.

use gateway_model::errors::{ErrorCode, usage, without_command};
use host::exit::{Exit, ExitError};

use crate::{
    alarm_responses::AlarmError, alerts::AlertError, consultation::ConsultError, erasure::EraseError,
    legacy::LegacyError, mqtt_monitors::KeyError, pairing::PeopleError, provisioning::ProvisionError,
    staff::StaffError, wearables::WearableError,
};

impl From<ConsultError> for ExitError {
    fn from(error: ConsultError) -> Self {
        let code = match error {
            ConsultError::People(error) => return error.into(),
            ConsultError::Text | ConsultError::File(_) | ConsultError::Id | ConsultError::Reason => {
                ErrorCode::Usage
            }
            ConsultError::NoMessage(..) | ConsultError::NoFile(..) | ConsultError::NoInvitation(_) => {
                ErrorCode::Unknown
            }
            ConsultError::Upload => ErrorCode::FileIncomplete,
            ConsultError::NoRoom => ErrorCode::Storage,
            ConsultError::NotOwn(_) => ErrorCode::NotOwn,
            ConsultError::Unread(_) => ErrorCode::Unread,
            ConsultError::HasAccess(..) => ErrorCode::HasAccess,
        };
        code.error(error.to_string())
    }
}

impl From<EraseError> for ExitError {
    fn from(error: EraseError) -> Self {
        let code = match error {
            EraseError::People(error) => return error.into(),
            EraseError::Here(_) => ErrorCode::NotDischarged,
            EraseError::OnHold(_) | EraseError::Linked(..) => ErrorCode::OnHold,
            EraseError::Alarm(_) => ErrorCode::AlarmOpen,
        };
        code.error(format!("not erased: {error}"))
    }
}

impl From<PeopleError> for ExitError {
    fn from(error: PeopleError) -> Self {
        match error {
            PeopleError::Store(ref cause) => error.kind().error(format!("not done: {cause}")),
            _ => error.kind().error(error.to_string()),
        }
    }
}

impl From<WearableError> for ExitError {
    fn from(error: WearableError) -> Self {
        match error {
            WearableError::People(error) => error.into(),
            WearableError::Image(_) => error.kind().error(format!("not published: {error}")),
            _ => error.kind().error(error.to_string()),
        }
    }
}

impl From<AlarmError> for ExitError {
    fn from(error: AlarmError) -> Self {
        match error {
            AlarmError::People(error) => error.into(),
            AlarmError::Senseless(ref limits) => usage(limits).with_summary(limits.bounds()),
            _ => error.kind().error(error.to_string()),
        }
    }
}

impl From<AlertError> for ExitError {
    fn from(error: AlertError) -> Self {
        error.kind().error(error.to_string())
    }
}

impl From<StaffError> for ExitError {
    fn from(error: StaffError) -> Self {
        error.kind().error(error.to_string())
    }
}

impl From<ProvisionError> for ExitError {
    fn from(error: ProvisionError) -> Self {
        let (code, text) = (error.kind(), error.to_string());
        match error {
            ProvisionError::People(error) => error.into(),
            ProvisionError::PerhapsNotErased => Self::new(Exit::InPart, text).coded(code.as_str()),
            _ => code.error(&text).with_summary(without_command(&text)),
        }
    }
}

impl From<LegacyError> for ExitError {
    fn from(error: LegacyError) -> Self {
        let code = match error {
            LegacyError::People(error) => return error.into(),
            LegacyError::Keys(_) | LegacyError::SameKey(..) => ErrorCode::Usage,
            LegacyError::Unknown(_) => ErrorCode::Unknown,
        };
        code.error(error.to_string())
    }
}

impl From<KeyError> for ExitError {
    fn from(error: KeyError) -> Self {
        use KeyError as E;
        let code = match error {
            E::People(error) => return error.into(),
            E::File(_) | E::Name(_) | E::Count | E::Grace | E::Shared(..) | E::Sample(_) => ErrorCode::Usage,
            E::Unknown(_) => ErrorCode::Unknown,
            E::Pico(_) => ErrorCode::NotSupported,
            E::Exists(_) => ErrorCode::HasKey,
            E::InGrace(_) => ErrorCode::InGrace,
            E::Revoked(_) => ErrorCode::Revoked,
        };
        code.error(error.to_string())
    }
}
