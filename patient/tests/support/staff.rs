//! Test helpers that act as clinic staff in the conversation with patient P001.

use gateway::{api::By, ward::view::MessageView};
use host::entropy::system_rng;
use protocol::id::MessageId;
use rand_core::Rng;

use super::Ward;

impl Ward {
    pub(crate) fn inner(&self) -> &gateway::ward::Ward {
        &self.context.ward
    }

    /// Sends P001 a message with an optional picture, and returns the message's number.
    pub(crate) async fn write(&self, text: &str, picture: Option<&[u8]>) -> u64 {
        let (patient, mut id, mut held) = ("P001".parse().unwrap(), [0; 16], 0);
        system_rng().fill_bytes(&mut id);
        let (id, bytes) = (MessageId::from_bytes(id), picture.unwrap_or_default());
        for piece in bytes.chunks(1 << 20) {
            held = self
                .inner()
                .messaging()
                .attach(&patient, id, bytes.len() as u64, held, piece.to_vec())
                .await
                .unwrap();
        }
        let name = picture.map(|_| "scan.png".to_owned());
        self.inner().messaging().send_message(&patient, id, text, name, &By::program("a test")).await.unwrap()
    }

    /// Reads P001's conversation as a staff member.
    pub(crate) async fn messages(&self) -> Vec<MessageView> {
        let patient = "P001".parse().unwrap();
        self.inner().messaging().messages(&patient, 200, None, &By::program("a test")).await.unwrap().messages
    }

    pub(crate) async fn texts(&self) -> Vec<String> {
        self.messages().await.into_iter().filter_map(|message| message.text).collect()
    }
}
