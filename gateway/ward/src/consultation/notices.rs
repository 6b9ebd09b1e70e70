//! A program of the first release has no conversations. It gets each entry as an alert of low priority in its own session, one after the
//! other. Such an alert is made when it is sent and kept nowhere, since all staff may read alerts.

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

/// Such a program refuses what is older than 30 days.
const LIFE: Duration = Duration::from_secs(28 * 24 * 3_600);

/// The same each time, so that it is shown once.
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
    /// Sends the next one, if the patient's program is such a one.
    pub(crate) async fn send_notice(self, patient: &PatientId) {
        if self.ward.state().context().computer(patient) != Computer::CannotAnswer {
            return;
        }
        let (id, since) =
            (patient.clone(), UnixMillis(self.ward.now().wall.0.saturating_sub((UnixMillis(0) + LIFE).0)));
        // What cannot be read now goes with the next message or login.
        let undelivered = self.ward.store.read(move |view| view.undelivered_message(&id, since)).await;
        let Ok(Some(message)) = undelivered else { return };
        let content = message.entry.content();
        let draft = Draft {
            id: alert_id(content.id, message.time),
            sequence: 0,
            created: message.time,
            expires: message.time + LIFE,
            priority: Priority::Low,
            audience: Audience::Selected,
            cancels: None,
            text: text(content),
        };
        if let Ok(alert) = draft.sign(self.ward.keyring().alert_key()) {
            self.ward.state().sessions.roster().direct(patient, &Arc::new(alert));
        }
    }

    /// A receipt of an alert that is not on record may be that of a notice.
    pub(crate) async fn take_notice_receipt(self, patient: &PatientId, alert: AlertId, stage: Stage) {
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
            tracing::warn!(%error, %patient, "the receipt of a notice could not be kept; it is sent again at the next login");
        }
    }
}
