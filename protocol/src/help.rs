//! The messages for a patient's call for help (nurse call) and for the clinic's response.

use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::{error::Fault, open_set::open_set, patient_info::MAX_NAME};

/// Body of HELP. The client repeats it until `HELP_STATE` arrives, and the gateway treats repeats as the same call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Help {
    /// `true` calls for help; `false` cancels the call.
    pub is_needed: bool,
    /// How long ago the patient made or cancelled the call, in milliseconds.
    pub ms_ago: u64,
}

open_set! {
    /// The status of a call for help.
    HelpStage, "stage":
    /// The gateway has received the call and is notifying staff.
    HEARD = 0, "heard";
    /// A staff member has accepted the call and is coming.
    COMING = 1, "coming";
    /// There is no active call for help.
    OVER = 2, "over";
    /// All staff have been notified of the call, but none has responded.
    UNANSWERED = 3, "unanswered";
}

/// Body of `HELP_STATE`: the clinic's response to a call for help.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HelpState {
    /// The status of the call for help.
    pub stage: HelpStage,
    /// The display name of the responding staff member. Empty if none has responded or they have no name.
    pub by: String,
}

impl HelpState {
    pub(crate) fn check(self) -> Result<Self, Fault> {
        if self.by.len() > MAX_NAME {
            return Err(Fault::PeerLimit("name exceeds 200 bytes"));
        }
        Ok(self)
    }
}
