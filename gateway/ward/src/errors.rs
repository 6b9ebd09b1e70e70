//! Converts the ward's errors to those that the API returns.

use gateway_model::errors::usage;
use host::exit::{Exit, Stop};

use crate::{consultation::ConsultError, erasure::EraseError, pairing::PeopleError};

impl From<ConsultError> for Stop {
    fn from(error: ConsultError) -> Self {
        let code = match error {
            ConsultError::People(error) => return people(error),
            ConsultError::Text | ConsultError::File(_) | ConsultError::Id | ConsultError::Reason => {
                return usage(error);
            }
            ConsultError::NoMessage(..) | ConsultError::NoFile(..) => "unknown",
            ConsultError::Upload => "file_incomplete",
            ConsultError::NoRoom => "storage",
            ConsultError::NotOwn(_) => "not_own",
            ConsultError::Unread(_) => "unread",
            ConsultError::HasAccess(..) => "has_access",
        };
        Self::new(Exit::Failed, error.to_string()).coded(code)
    }
}

pub fn people(error: PeopleError) -> Stop {
    let code = error.code();
    match error {
        _ if code == "usage" => Stop::new(Exit::Usage, error.to_string()),
        PeopleError::NotRecorded(_) => Stop::new(Exit::InPart, error.to_string()),
        PeopleError::Store(cause) => Stop::new(Exit::Failed, format!("not done: {cause}")),
        other => Stop::new(Exit::Failed, other.to_string()),
    }
    .coded(code)
}

impl From<EraseError> for Stop {
    fn from(error: EraseError) -> Self {
        let code = match error {
            EraseError::People(error) => return people(error),
            EraseError::Here(_) => "not_discharged",
            EraseError::OnHold(_) => "on_hold",
            EraseError::Alarm(_) => "alarm_open",
        };
        Self::new(Exit::Failed, format!("not erased: {error}")).coded(code)
    }
}
