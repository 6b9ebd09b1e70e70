//! The console's conversation requests to the gateway.

use std::path::PathBuf;

use gateway_model::{
    exit,
    request::Request,
    text,
    view::{AccessView, ConversationView, MessageView},
};
use host::exit::{Exit, ExitError};
use protocol::time::Monotonic;

use crate::{client::Client, files, files::Outgoing, message_format, requests::ConsoleResponse};

/// Messages fetched per page: only about two screens, because fetching marks them as read.
const PAGE: u32 = 20;

/// An action in a conversation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ConversationAction {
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
    /// Marks the patient's unanswered messages as needing no answer.
    NeedsNoAnswer,
}

impl ConversationAction {
    /// Whether this is a background load rather than an explicit user action.
    pub(crate) const fn is_background(&self) -> bool {
        matches!(self, Self::Latest | Self::Earlier(_))
    }
}

/// The result of a conversation action.
#[derive(Debug)]
pub(crate) enum ConversationResult {
    Shown(ConversationView),
    /// The action succeeded, with this confirmation text.
    Done(String),
    /// The user is authenticated but has no access to this patient.
    NoAccess,
}

/// Executes a conversation action. The timeout applies per request, since a file transfer takes many.
pub(crate) async fn execute_action(
    client: &mut Client,
    patient: String,
    deed: ConversationAction,
) -> Result<ConsoleResponse, ExitError> {
    let reads = deed.is_background() || matches!(deed, ConversationAction::Open { .. });
    let not = if matches!(deed, ConversationAction::Write { .. }) { "NOT SENT" } else { "Not done" };
    match send_action(client, patient, deed).await {
        Ok(talked) => Ok(ConsoleResponse::Talked(talked)),
        Err(stop) => match (ExitError::exit_of(&stop), stop.code()) {
            (_, Some("no_access")) if reads => Ok(ConsoleResponse::Talked(ConversationResult::NoAccess)),
            (_, Some("no_access")) => Ok(ConsoleResponse::Refused(format!(
                "{not}: you have no access to this patient. For emergency access, press c on their bed."
            ))),
            (Exit::Unavailable, _) if !reads => Ok(ConsoleResponse::Refused(format!(
                "{stop}. The action may still have succeeded: check before you try again."
            ))),
            (Exit::Usage, None) if !reads => Ok(ConsoleResponse::Refused(format!("{not}: {stop}."))),
            _ => Err(stop),
        },
    }
}

async fn send_action(
    client: &mut Client,
    patient: String,
    deed: ConversationAction,
) -> Result<ConversationResult, ExitError> {
    let page = |before| Request::Messages { patient: patient.clone(), last: PAGE, before };
    Ok(match deed {
        ConversationAction::Open { reason: Some(reason), .. } => {
            client.ask::<AccessView>(&Request::EmergencyAccess { patient: patient.clone(), reason }).await?;
            ConversationResult::Shown(client.ask(&page(None)).await?)
        }
        ConversationAction::Open { .. } | ConversationAction::Latest => {
            ConversationResult::Shown(client.ask(&page(None)).await?)
        }
        ConversationAction::Earlier(before) => {
            ConversationResult::Shown(client.ask(&page(Some(before))).await?)
        }
        ConversationAction::Write { text, file, .. } => {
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
            ConversationResult::Done(format!("Message {} is in the conversation.{older}", sent.number))
        }
        ConversationAction::Save { message, to } => {
            let (path, size) = files::save(client, &patient, message, Some(&path(&to))).await?;
            ConversationResult::Done(format!("Saved as {}, {}.", path.display(), message_format::size(size)))
        }
        ConversationAction::Withdraw(message) => {
            client.ask::<MessageView>(&Request::Withdraw { patient, message }).await?;
            ConversationResult::Done(format!("Message {message} is withdrawn."))
        }
        ConversationAction::NeedsNoAnswer => {
            let count = client.ask(&Request::NeedsNoAnswer { patient }).await?;
            ConversationResult::Done(
                text::capitalise_first(&message_format::settled(count, "this patient")) + ".",
            )
        }
    })
}

/// Parses a typed path: expands `~/`, and strips the quotes that terminals add to a dropped file.
fn path(typed: &str) -> PathBuf {
    let typed = typed.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')).unwrap_or(typed);
    let at_home = typed.strip_prefix("~/").zip(std::env::var_os("HOME"));
    at_home.map_or_else(|| typed.into(), |(rest, home)| PathBuf::from(home).join(rest))
}
