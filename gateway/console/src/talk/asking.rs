//! The console's conversation requests to the gateway.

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

/// Messages fetched per page: only about two screens, because fetching marks them as read.
const PAGE: u32 = 20;

/// An action in a conversation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Deed {
    /// Opens the conversation. `at` distinguishes this request from earlier ones; a `reason` requests emergency access.
    Open { at: Monotonic, reason: Option<String> },
    /// Reloads the latest messages.
    Latest,
    /// Loads the messages before this message number.
    Earlier(u64),
    /// Sends a message. If that fails, the draft is restored only for its author, `reader`.
    Write { text: String, file: Option<String>, reader: Option<String> },
    /// Saves a message's attachment at the path `to`.
    Save { message: u64, to: String },
    /// Withdraws the message with this number.
    Withdraw(u64),
    /// Closes the patient's open questions.
    NeedsNoAnswer,
}

impl Deed {
    /// Whether this is a background load rather than an explicit user action.
    pub(crate) const fn is_by_itself(&self) -> bool {
        matches!(self, Self::Latest | Self::Earlier(_))
    }
}

/// The result of a conversation action.
#[derive(Debug)]
pub(crate) enum Talked {
    Shown(ConversationView),
    /// The action succeeded, with this confirmation text.
    Done(String),
    /// The user is authenticated but has no access to this patient.
    NoAccess,
}

/// Executes a conversation action. The timeout applies per request, since a file transfer takes many.
pub(crate) async fn carry_out(client: &mut Client, patient: String, deed: Deed) -> Result<Answer, Stop> {
    let reads = deed.is_by_itself() || matches!(deed, Deed::Open { .. });
    let not = if matches!(deed, Deed::Write { .. }) { "NOT SENT" } else { "Not done" };
    match done(client, patient, deed).await {
        Ok(talked) => Ok(Answer::Talked(talked)),
        Err(stop) => match (Stop::exit_of(&stop), stop.code()) {
            (_, Some("no_access")) if reads => Ok(Answer::Talked(Talked::NoAccess)),
            (_, Some("no_access")) => Ok(Answer::Refused(format!(
                "{not}: you have no access to this patient. For emergency access, press c on their bed."
            ))),
            (Exit::Unavailable, _) if !reads => Ok(Answer::Refused(format!(
                "{stop}. The action may still have succeeded: check before you try again."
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
                // Read the file on another thread, so that alarms are still drawn.
                let read = tokio::task::spawn_blocking(move || Outgoing::read(&path(&file))).await;
                let file = read.map_err(exit::failed)??;
                attachment = Some(file.attach(client, &patient, &id, |_, _| {}).await?);
            }
            let sent: MessageView =
                client.ask(&Request::Message { patient, text, id, attachment, wait_ms: 0 }).await?;
            let older = if sent.as_notice {
                " The patient's outdated app shows it as a notice and cannot answer."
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

/// Parses a typed path: expands `~/`, and strips the quotes that terminals add to a dropped file.
fn path(typed: &str) -> PathBuf {
    let typed = typed.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')).unwrap_or(typed);
    let at_home = typed.strip_prefix("~/").zip(std::env::var_os("HOME"));
    at_home.map_or_else(|| typed.into(), |(rest, home)| PathBuf::from(home).join(rest))
}
