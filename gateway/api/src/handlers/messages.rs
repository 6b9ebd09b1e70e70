//! API handlers for broadcasts to patients and conversations with them.

use std::{collections::BTreeSet, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::{
    actor::Actor,
    arguments::ATTACHMENT_CHUNK_BYTES,
    errors::{invalid_code_error, usage},
    exit,
    request::{Handle, operations as op},
    view,
};
use gateway_ward::alerts::AlertRequest;
use host::exit::ExitError;
use protocol::{id::MessageId, pairing::code::PairingCode};

use super::Reply;
use crate::{Api, LONGEST_WAIT};

impl Handle<op::Alerts> for Api {
    async fn handle(&self, op::Alerts { limit }: op::Alerts, by: &Actor) -> Reply<Vec<view::AlertReport>> {
        let reports = self.ward.broadcasts().alerts(limit).await?;
        Ok(reports.into_iter().map(|report| self.filter_report(by, report)).collect::<Vec<_>>())
    }
}

impl Handle<op::ValidAlerts> for Api {
    async fn handle(&self, _: op::ValidAlerts, by: &Actor) -> Reply<Vec<view::AlertReport>> {
        let reports = self.ward.broadcasts().valid_alerts().await?;
        Ok(reports.into_iter().map(|report| self.filter_report(by, report)).collect::<Vec<_>>())
    }
}

impl Handle<op::Proof> for Api {
    async fn handle(&self, op::Proof { alert }: op::Proof, by: &Actor) -> Reply<String> {
        self.must_see_all(by)?;
        Ok(self.ward.broadcasts().proof(&alert).await?)
    }
}

impl Handle<op::Drill> for Api {
    async fn handle(&self, op::Drill { wait_ms }: op::Drill, by: &Actor) -> Reply<view::DrillView> {
        let wait = Duration::from_millis(wait_ms).min(LONGEST_WAIT);
        Ok(self.ward.broadcasts().drill(wait, by).await?)
    }
}

impl Handle<op::Alert> for Api {
    async fn handle(&self, op: op::Alert, by: &Actor) -> Reply<view::AlertReport> {
        let op::Alert { text, to, wait_ms, expires_ms, cancels, message } = op;
        let to = match to {
            None => None,
            Some(ids) => {
                let mut to = BTreeSet::new();
                for id in ids {
                    to.insert(self.ward.admissions().resolve_id_urgently(&id).await?);
                }
                Some(to)
            }
        };
        let cancels = cancels.map(|id| id.parse()).transpose();
        let cancels = cancels.map_err(|_| usage("invalid alert id; expected a UUID such as 0190a3c2-..."))?;
        let expires_in = Duration::from_millis(expires_ms);
        let kind = if message { view::AlertKind::Message } else { view::AlertKind::Emergency };
        let request = AlertRequest { text, kind, to, expires_in, cancels, by: by.clone() };
        let id = self.ward.broadcasts().raise_alert(request).await?;
        let report = self.ward.broadcasts().await_receipts(id, Duration::from_millis(wait_ms)).await;
        report.map(|report| self.filter_report(by, report)).map_err(|error| {
            let description =
                format!("the alert was sent, but {error}; check its receipts later: gateway alerts");
            exit::partial(description)
        })
    }
}

impl Handle<op::Conversations> for Api {
    async fn handle(&self, _: op::Conversations, by: &Actor) -> Reply<Vec<view::ConversationView>> {
        let mut patients = self.ward.messaging().correspondents();
        patients.retain(|patient| self.patient_access(by, patient).conversation);
        Ok(self.ward.messaging().conversations(patients).await?)
    }
}

impl Handle<op::Messages> for Api {
    async fn handle(&self, op: op::Messages, by: &Actor) -> Reply<view::ConversationView> {
        Ok(self
            .ward
            .messaging()
            .messages(&self.resolve_patient(&op.patient).await?, op.last, op.before, by)
            .await?)
    }
}

impl Handle<op::Message> for Api {
    async fn handle(&self, op: op::Message, by: &Actor) -> Reply<view::MessageView> {
        let op::Message { patient, text, id, attachment, wait_ms } = op;
        let (patient, wait) =
            (self.resolve_patient(&patient).await?, Duration::from_millis(wait_ms).min(LONGEST_WAIT));
        let sent =
            self.ward.messaging().send_message(&patient, message_id(&id)?, &text, attachment, by).await?;
        Ok(self.ward.messaging().await_delivery(&patient, sent, wait).await?)
    }
}

impl Handle<op::Attach> for Api {
    async fn handle(&self, op: op::Attach, _: &Actor) -> Reply<u32> {
        let op::Attach { patient, id, size, offset, data } = op;
        let patient = self.resolve_patient(&patient).await?;
        Ok(self
            .ward
            .messaging()
            .attach(&patient, message_id(&id)?, size, offset, decode_chunk(&data)?)
            .await?)
    }
}

impl Handle<op::Attachment> for Api {
    async fn handle(&self, op: op::Attachment, by: &Actor) -> Reply<view::PieceView> {
        let patient = self.resolve_patient(&op.patient).await?;
        Ok(self.ward.messaging().attachment(&patient, op.message, op.offset, by).await?)
    }
}

impl Handle<op::Withdraw> for Api {
    async fn handle(&self, op: op::Withdraw, by: &Actor) -> Reply<view::MessageView> {
        Ok(self.ward.messaging().withdraw(&self.resolve_patient(&op.patient).await?, op.message, by).await?)
    }
}

impl Handle<op::RestoreConversation> for Api {
    async fn handle(&self, op: op::RestoreConversation, by: &Actor) -> Reply<bool> {
        let code: PairingCode = op.code.parse().map_err(invalid_code_error)?;
        self.ward
            .messaging()
            .allow_restore(&self.resolve_patient(&op.patient).await?, code.selector, by)
            .await?;
        Ok(true)
    }
}

impl Handle<op::NeedsNoAnswer> for Api {
    async fn handle(&self, op::NeedsNoAnswer { patient }: op::NeedsNoAnswer, by: &Actor) -> Reply<usize> {
        Ok(self.ward.messaging().needs_no_answer(&self.resolve_patient(&patient).await?, by).await?)
    }
}

fn message_id(text: &str) -> Result<MessageId, ExitError> {
    text.parse().map_err(|_| usage("a message id must be a random UUID"))
}

fn decode_chunk(data: &str) -> Result<Vec<u8>, ExitError> {
    let piece = STANDARD.decode(data).ok().filter(|piece| piece.len() <= ATTACHMENT_CHUNK_BYTES as usize);
    piece.ok_or_else(|| usage("a file chunk must be at most 1 MiB, encoded in base64"))
}
