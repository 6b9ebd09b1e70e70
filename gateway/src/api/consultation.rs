//! What requests about conversations bring, and how they are refused.

use base64::{Engine, engine::general_purpose::STANDARD};
use host::exit::{Exit, Stop};
use protocol::id::MessageId;

use super::{Api, By, people, store, usage};
use crate::ward::{
    consultation::{ConsultError, PIECE},
    view::ConversationView,
};

impl Api {
    pub(super) async fn conversations(&self, by: &By) -> Result<Vec<ConversationView>, Stop> {
        let mut patients = self.ward.correspondents();
        patients.retain(|patient| self.may(by, patient).conversation);
        self.ward.conversations(patients).await.map_err(store)
    }
}

pub(super) fn message_id(text: &str) -> Result<MessageId, Stop> {
    text.parse().map_err(|_| usage("the id of a message is a random UUID"))
}

pub(super) fn piece(data: &str) -> Result<Vec<u8>, Stop> {
    let piece = STANDARD.decode(data).ok().filter(|piece| piece.len() <= PIECE as usize);
    piece.ok_or_else(|| usage("a piece of a file is at most 1 MiB, in base64"))
}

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
