//! What requests about conversations bring, and how they are refused.

use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::{actor::By, arguments::PIECE, errors::usage, view::ConversationView};
use host::exit::Stop;
use protocol::id::MessageId;

use crate::Api;

impl Api {
    pub(crate) async fn conversations(&self, by: &By) -> Result<Vec<ConversationView>, Stop> {
        let mut patients = self.ward.messaging().correspondents();
        patients.retain(|patient| self.may(by, patient).conversation);
        Ok(self.ward.messaging().conversations(patients).await?)
    }
}

pub(crate) fn message_id(text: &str) -> Result<MessageId, Stop> {
    text.parse().map_err(|_| usage("the id of a message is a random UUID"))
}

pub(crate) fn piece(data: &str) -> Result<Vec<u8>, Stop> {
    let piece = STANDARD.decode(data).ok().filter(|piece| piece.len() <= PIECE as usize);
    piece.ok_or_else(|| usage("a piece of a file is at most 1 MiB, in base64"))
}
