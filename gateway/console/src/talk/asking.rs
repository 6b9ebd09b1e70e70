//! What a screen asks the gateway about a conversation.

use std::path::PathBuf;

use gateway_model::{
    exit,
    request::Request,
    text,
    view::{AccessView, ConversationView, MessageView},
};
use host::exit::{Exit, Stop};
use protocol::time::Monotonic;

use crate::{ask::Answer, client::Client, files, files::Outgoing, said};

/// Messages that are asked for at once: about two screens, since all of them count as read.
const PAGE: u32 = 20;

/// What is done in a conversation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Deed {
    /// `at` tells its answer from that to somebody before; `reason`: for an emergency access.
    Open { at: Monotonic, reason: Option<String> },
    /// The last messages, again.
    Latest,
    /// Those before a number.
    Earlier(u64),
    /// `reader`: who gets the text back if it is refused.
    Write { text: String, file: Option<String>, reader: Option<String> },
    /// Saves a message's attachment at the path `to`.
    Save { message: u64, to: String },
    /// Withdraws the message with this number.
    Withdraw(u64),
    /// Closes the patient's open questions.
    NeedsNoAnswer,
}

impl Deed {
    /// Whether the screen asks for it, and nobody waits.
    pub(crate) const fn is_by_itself(&self) -> bool {
        matches!(self, Self::Latest | Self::Earlier(_))
    }
}

/// What came of it.
#[derive(Debug)]
pub(crate) enum Talked {
    Shown(ConversationView),
    /// In a sentence.
    Done(String),
    /// The PIN was right, and the patient is somebody else's.
    NoAccess,
}

/// Does it; each request has its own patience, a file takes many.
pub(crate) async fn carry_out(client: &mut Client, patient: String, deed: Deed) -> Result<Answer, Stop> {
    let reads = deed.is_by_itself() || matches!(deed, Deed::Open { .. });
    let not = if matches!(deed, Deed::Write { .. }) { "NOT SENT" } else { "Not done" };
    match done(client, patient, deed).await {
        Ok(talked) => Ok(Answer::Talked(talked)),
        Err(stop) => match (Stop::exit_of(&stop), stop.code()) {
            (_, Some("no_access")) if reads => Ok(Answer::Talked(Talked::NoAccess)),
            (_, Some("no_access")) => Ok(Answer::Refused(format!(
                "{not}: this is not your patient. If it cannot wait, c on their bed offers emergency access."
            ))),
            (Exit::Unavailable, _) if !reads => Ok(Answer::Refused(format!(
                "{stop}. It may be done all the same: look before you try again."
            ))),
            (Exit::Usage, None) if !reads => Ok(Answer::Refused(format!("{not}: {stop}."))),
            _ => Err(stop),
        },
    }
}

async fn done(client: &mut Client, patient: String, deed: Deed) -> Result<Talked, Stop> {
    let page = |before| Request::Messages { patient: patient.clone(), last: PAGE, before };
    Ok(match deed {
        Deed::Open { reason: Some(reason), .. } => {
            client.ask::<AccessView>(&Request::EmergencyAccess { patient: patient.clone(), reason }).await?;
            Talked::Shown(client.ask(&page(None)).await?)
        }
        Deed::Open { .. } | Deed::Latest => Talked::Shown(client.ask(&page(None)).await?),
        Deed::Earlier(before) => Talked::Shown(client.ask(&page(Some(before))).await?),
        Deed::Write { text, file, .. } => {
            let (id, mut attachment) = (files::message_id(), None);
            if let Some(file) = file {
                // Alarms are drawn meanwhile.
                let read = tokio::task::spawn_blocking(move || Outgoing::read(&path(&file))).await;
                let file = read.map_err(exit::failed)??;
                attachment = Some(file.attach(client, &patient, &id, |_, _| {}).await?);
            }
            let sent: MessageView =
                client.ask(&Request::Message { patient, text, id, attachment, wait_ms: 0 }).await?;
            let older = if sent.as_notice {
                " Their older program shows it as a notice, and cannot answer."
            } else {
                ""
            };
            Talked::Done(format!("Message {} is in the conversation.{older}", sent.number))
        }
        Deed::Save { message, to } => {
            let (path, size) = files::save(client, &patient, message, Some(&path(&to))).await?;
            Talked::Done(format!("Saved as {}, {}.", path.display(), said::size(size)))
        }
        Deed::Withdraw(message) => {
            client.ask::<MessageView>(&Request::Withdraw { patient, message }).await?;
            Talked::Done(format!("Message {message} is withdrawn."))
        }
        Deed::NeedsNoAnswer => {
            let count = client.ask(&Request::NeedsNoAnswer { patient }).await?;
            Talked::Done(text::begin(&said::settled(count, "this patient")) + ".")
        }
    })
}

/// As a shell would read it: people type `~/`, and a terminal quotes a file that is dropped on it.
fn path(typed: &str) -> PathBuf {
    let typed = typed.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')).unwrap_or(typed);
    let at_home = typed.strip_prefix("~/").zip(std::env::var_os("HOME"));
    at_home.map_or_else(|| typed.into(), |(rest, home)| PathBuf::from(home).join(rest))
}
