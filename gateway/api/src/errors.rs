//! What the ward's errors are to whoever asked: an exit code, a code for programs and a sentence.

use gateway_replication::backup::BackupError;
use gateway_store::StoreError;
use gateway_ward::{alerts::AlertError, answering::AlarmError, errors::people, wearables::WearableError};
use host::exit::{Exit, Stop};

pub(crate) fn wearables(error: WearableError) -> Stop {
    let code = error.code();
    match error {
        WearableError::People(error) => people(error),
        WearableError::Image(_) => Stop::new(Exit::Failed, format!("not published: {error}")).coded(code),
        other => Stop::new(Exit::Failed, other.to_string()).coded(code),
    }
}

pub(crate) fn alarms(error: AlarmError) -> Stop {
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
pub(crate) fn alerts(error: AlertError) -> Stop {
    let exit = if matches!(error, AlertError::Text) { Exit::Usage } else { Exit::Failed };
    Stop::new(exit, error.to_string()).coded(error.code())
}

#[expect(clippy::needless_pass_by_value, reason = "the form that map_err takes")]
pub(crate) fn backup(error: BackupError) -> Stop {
    Stop::new(Exit::Failed, error.to_string()).coded(error.code())
}

#[expect(clippy::needless_pass_by_value, reason = "the form that map_err takes")]
pub(crate) fn store(error: StoreError) -> Stop {
    Stop::new(Exit::Failed, format!("not done: {error}")).coded("storage")
}
