//! `gateway messages`: lists conversations, shows one, saves attachments and withdraws messages.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use gateway_console::{files, message_format};
use gateway_model::{
    exit,
    request::operations as op,
    view::{ConversationView, MessageView},
};
use host::exit::ExitError;
use serde_json::json;

use super::{CommonArgs, now, print};

/// Arguments of `gateway messages`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("instead").requires("patient").conflicts_with_all(["last", "before"])))]
pub struct MessagesArgs {
    /// Gateway selection, login and output options.
    #[command(flatten)]
    common: CommonArgs,
    /// The patient whose conversation to show, such as P001; omit it to list all conversations.
    patient: Option<String>,
    /// Number of recent messages to show, up to 200.
    #[arg(long, value_name = "N", default_value_t = 20, requires = "patient", value_parser = clap::value_parser!(u32).range(1..=200))]
    last: u32,
    /// Show only messages before this message number.
    #[arg(long, value_name = "NUMBER", requires = "patient")]
    before: Option<u64>,
    /// Save this message's attachment, readable only by you. Never overwrites a file.
    #[arg(long, value_name = "NUMBER", group = "instead")]
    save: Option<u64>,
    /// The file or directory for the saved attachment [default: its own name, in the current directory].
    #[arg(long, value_name = "FILE", requires = "save", conflicts_with_all = ["withdraw", "done", "last", "before"])]
    out: Option<PathBuf>,
    /// Withdraw your own message or, as a doctor or the owner, a colleague's; both sides see that it was withdrawn.
    #[arg(long, value_name = "NUMBER", group = "instead")]
    withdraw: Option<u64>,
    /// Mark the patient's messages that staff have read as needing no answer.
    #[arg(long, group = "instead")]
    done: bool,
}

impl MessagesArgs {
    pub(super) async fn execute(self) -> Result<(), ExitError> {
        let Self { common, patient, last, before, save, out, withdraw, done } = self;
        let now = now();
        let Some(patient) = patient else {
            return common.print_visible(op::Conversations {}, |all| print::conversations(all, now)).await;
        };
        if let Some(message) = save {
            let saved = files::save(&mut common.connect().await?, &patient, message, out.as_deref()).await;
            let (path, size) = saved.map_err(|stop| match stop.code() {
                Some("exists") => exit::failed(format!("{stop} with --out FILE")),
                _ => stop,
            })?;
            let text = format!("saved as {}, {}", path.display(), message_format::size(size));
            common.output(&json!({ "file": path.to_string_lossy(), "size": size }), &text)
        } else if let Some(message) = withdraw {
            let render = |_: &MessageView| {
                format!(
                    "message {message} is withdrawn; the patient may have read it, and sees that it was withdrawn"
                )
            };
            common.print(op::Withdraw { patient, message }, render).await
        } else if done {
            let operation = op::NeedsNoAnswer { patient: patient.clone() };
            common.print(operation, |count| message_format::settled(*count, &patient)).await
        } else {
            let render = |one: &ConversationView| print::conversation(one, before, now);
            common.print(op::Messages { patient, last, before }, render).await
        }
    }
}
