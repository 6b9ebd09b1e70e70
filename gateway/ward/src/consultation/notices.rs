//! Fallback for first-release patient clients, which do not support conversations. Each message is sent to the client
//! as a low-priority alert (a notice), one at a time. Notices are never stored, because all staff may read stored
//! alerts.

use std::{sync::Arc, time::Duration};

use gateway_model::view::Computer;
use gateway_store::{StoreError, messages::NOTICE};
use protocol::{
    alert::{Audience, Draft, Priority, Stage},
    consult::{Author, Body, Content},
    id::{AlertId, MessageId, PatientId},
    time::UnixMillis,
};

use crate::services::MessagingService;

/// Lifetime of a message sent as an alert. First-release clients reject alerts older than 30 days.
const NOTICE_LIFETIME: Duration = Duration::from_secs(28 * 24 * 3_600);

/// Derives a stable alert id from a message, so that the client shows a resent notice only once.
fn alert_id(id: MessageId, time: UnixMillis) -> AlertId {
    AlertId::new(time, id.as_bytes().last_chunk().copied().unwrap_or_default())
}

fn text(Content { author, body, .. }: &Content) -> String {
    let who = match author {
        Author::Staff(name) if !name.is_empty() => name,
        _ => "The clinic",
    };
    match body {
        Body::Text { text, attachment: None } => format!("{who}: {text}"),
        Body::Text { text, attachment: Some(file) } => {
            format!(
                "{who}: {text}\n(With a {} that this program cannot show. Ask the clinic for it.)",
                file.kind().said()
            )
        }
        Body::Withdrawal(_) => {
            format!("{who} has withdrawn a message. If you are not sure which, ask the clinic.")
        }
        Body::EmergencyAccess(reason) => format!("{who} has opened your record in an emergency: {reason}"),
    }
}

impl MessagingService<'_> {
    /// Sends the next undelivered message as an alert, if the patient's client does not support conversations.
    pub(crate) async fn send_notice(self, patient: &PatientId) {
        if self.ward.state().context().computer(patient) != Computer::CannotAnswer {
            return;
        }
        let (id, since) = (
            patient.clone(),
            UnixMillis(self.ward.now().wall.0.saturating_sub((UnixMillis(0) + NOTICE_LIFETIME).0)),
        );
        // If this read fails, delivery is retried at the next message or login.
        let undelivered = self.ward.store.read(move |view| view.undelivered_message(&id, since)).await;
        let Ok(Some(message)) = undelivered else { return };
        let content = message.entry.content();
        let draft = Draft {
            id: alert_id(content.id, message.time),
            sequence: 0,
            created: message.time,
            expires: message.time + NOTICE_LIFETIME,
            priority: Priority::Low,
            audience: Audience::Selected,
            cancels: None,
            text: text(content),
        };
        if let Ok(alert) = draft.sign(self.ward.keyring().alert_key()) {
            self.ward.state().sessions.roster().direct(patient, &Arc::new(alert));
        }
    }

    /// Marks a conversation message as delivered or read, if this receipt is for the alert that carried it.
    pub(crate) async fn handle_notice_receipt(self, patient: &PatientId, alert: AlertId, stage: Stage) {
        let id = patient.clone();
        let marked = async {
            let unread = self.ward.store.read(move |view| view.unread_messages(&id, false)).await?;
            let noticed = unread.into_iter().find(|(_, id)| alert_id(*id, alert.made()) == alert);
            let Some((number, _)) = noticed else { return Ok(()) };
            let read = if stage == Stage::Acknowledged { number } else { 0 };
            self.mark(patient, NOTICE.to_vec(), number, number, read).await?;
            self.send_notice(patient).await;
            Ok::<_, StoreError>(())
        };
        if let Err(error) = Box::pin(marked).await {
            tracing::warn!(%error, %patient, "cannot store a message's receipt; the message will be resent at the next login");
        }
    }
}
