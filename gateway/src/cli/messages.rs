//! `gateway messages`: who waits, a patient's conversation, and what is done with its messages.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use gateway_console::{files, said};
use gateway_model::{
    exit,
    request::operations as op,
    view::{ConversationView, MessageView},
};
use host::exit::Stop;
use serde_json::json;

use super::{Common, now, print};

/// Whose conversation, and what of it.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("instead").requires("patient").conflicts_with_all(["last", "before"])))]
pub struct MessagesArgs {
    /// Which gateway.
    #[command(flatten)]
    common: Common,
    /// Whose conversation, for example P001; without it, who has written and who waits.
    patient: Option<String>,
    /// How many, up to 200: the last ones.
    #[arg(long, value_name = "N", default_value_t = 20, requires = "patient", value_parser = clap::value_parser!(u32).range(1..=200))]
    last: u32,
    /// Only those before this message.
    #[arg(long, value_name = "NUMBER", requires = "patient")]
    before: Option<u64>,
    /// Save the file of this message, for you alone to read and over nothing that is there.
    #[arg(long, value_name = "NUMBER", group = "instead")]
    save: Option<u64>,
    /// Where to save it: a file or a folder [default: here, under its own name].
    #[arg(long, value_name = "FILE", requires = "save", conflicts_with_all = ["withdraw", "done", "last", "before"])]
    out: Option<PathBuf>,
    /// Withdraw a message of your own; both sides see that there was one.
    #[arg(long, value_name = "NUMBER", group = "instead")]
    withdraw: Option<u64>,
    /// What the patient wrote, and somebody has read, needs no answer.
    #[arg(long, group = "instead")]
    done: bool,
}

impl MessagesArgs {
    pub(super) async fn carry_out(self) -> Result<(), Stop> {
        let Self { common, patient, last, before, save, out, withdraw, done } = self;
        let now = now();
        let Some(patient) = patient else {
            return common.print_seen(op::Conversations {}, |all| print::conversations(all, now)).await;
        };
        if let Some(message) = save {
            let saved = files::save(&mut common.connect().await?, &patient, message, out.as_deref()).await;
            let (path, size) = saved.map_err(|stop| match stop.code() {
                Some("exists") => exit::failed(format!("{stop} with --out FILE")),
                _ => stop,
            })?;
            let text = format!("saved as {}, {}", path.display(), said::size(size));
            common.output(&json!({ "file": path.to_string_lossy(), "size": size }), &text)
        } else if let Some(message) = withdraw {
            let said = |_: &MessageView| {
                format!(
                    "message {message} is withdrawn; the patient may have read it, and sees that there was one"
                )
            };
            common.print(op::Withdraw { patient, message }, said).await
        } else if done {
            let operation = op::NeedsNoAnswer { patient: patient.clone() };
            common.print(operation, |count| said::settled(*count, &patient)).await
        } else {
            let said = |one: &ConversationView| print::conversation(one, before, now);
            common.print(op::Messages { patient, last, before }, said).await
        }
    }
}
