//! What the ward's errors are to whoever asked: an exit code, a code for programs and a sentence.

use host::exit::{Exit, Stop};
use protocol::pairing::code::InvalidCode;

use crate::{
    backup::BackupError,
    store::StoreError,
    ward::{alerts::AlertError, answering::AlarmError, pairing::PeopleError, wearables::WearableError},
};

#[expect(clippy::needless_pass_by_value, reason = "the form that map_err takes")]
pub(super) fn usage(error: impl ToString) -> Stop {
    Stop::new(Exit::Usage, error.to_string()).coded("usage")
}

/// Beside other things that were typed, "3 characters are missing" does not say of what.
pub(crate) fn no_code(error: InvalidCode) -> Stop {
    match error {
        InvalidCode::Missing { .. } => {
            usage(format!("the code is too short: {error}; it looks like ABC-DEF-GH2"))
        }
        InvalidCode::Other => usage(error),
    }
}

pub(super) fn people(error: PeopleError) -> Stop {
    let code = error.code();
    match error {
        _ if code == "usage" => Stop::new(Exit::Usage, error.to_string()),
        PeopleError::NotRecorded(_) => Stop::new(Exit::InPart, error.to_string()),
        PeopleError::Store(cause) => Stop::new(Exit::Failed, format!("not done: {cause}")),
        other => Stop::new(Exit::Failed, other.to_string()),
    }
    .coded(code)
}

pub(super) fn wearables(error: WearableError) -> Stop {
    let code = error.code();
    match error {
        WearableError::People(error) => people(error),
        WearableError::Image(_) => Stop::new(Exit::Failed, format!("not published: {error}")).coded(code),
        other => Stop::new(Exit::Failed, other.to_string()).coded(code),
    }
}

pub(super) fn alarms(error: AlarmError) -> Stop {
    let code = error.code();
    match error {
        AlarmError::People(error) => people(error),
        AlarmError::Nameless | AlarmError::Times | AlarmError::Senseless(_) => {
            Stop::new(Exit::Usage, error.to_string()).coded(code)
        }
        other => Stop::new(Exit::Failed, other.to_string()).coded(code),
    }
}

#[expect(clippy::needless_pass_by_value, reason = "the form that map_err takes")]
pub(super) fn alerts(error: AlertError) -> Stop {
    let exit = if matches!(error, AlertError::Text) { Exit::Usage } else { Exit::Failed };
    Stop::new(exit, error.to_string()).coded(error.code())
}

#[expect(clippy::needless_pass_by_value, reason = "the form that map_err takes")]
pub(super) fn backup(error: BackupError) -> Stop {
    Stop::new(Exit::Failed, error.to_string()).coded(error.code())
}

#[expect(clippy::needless_pass_by_value, reason = "the form that map_err takes")]
pub(super) fn store(error: StoreError) -> Stop {
    Stop::new(Exit::Failed, format!("not done: {error}")).coded("storage")
}
