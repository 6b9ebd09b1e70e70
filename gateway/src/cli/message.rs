//! `gateway message`: sends a confidential message to one patient, or an announcement to several.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use gateway_console::{
    files::{Outgoing, message_id},
    message_format,
};
use gateway_model::{
    arguments::DEFAULT_ANNOUNCEMENT_LIFETIME,
    exit,
    request::Request,
    time::millis,
    view::{Computer, ConversationView, MessageState, MessageView},
};
use gateway_ward::alerts::MESSAGE_LIFE_TYPED;
use host::{
    command_line::parse_duration,
    exit::{Exit, ExitError},
};
use protocol::id::PatientId;

use super::{
    CommonArgs,
    alert::{AlertOptions, alert},
    ask::{PatientNames, can_ask, require_confirmation},
    json, line,
    print::name_and_id,
    progress,
};

/// Arguments of `gateway message`.
#[derive(Debug, Args)]
pub struct MessageArgs {
    /// Gateway selection, login and output options.
    #[command(flatten)]
    common: CommonArgs,
    /// The message text, in quotes; optional with an attachment.
    #[arg(required_unless_present = "attach")]
    text: Option<String>,
    /// The message text, when the first argument is a patient id.
    #[arg(hide = true, value_name = "TEXT", conflicts_with = "to")]
    second: Option<String>,
    /// The recipients. One patient id sends a confidential message; all, or several ids separated by commas, sends an
    /// announcement that all staff can read.
    #[arg(long, default_value = "all")]
    to: String,
    /// Attach an image (JPEG, PNG, WebP, HEIC), PDF or .txt file of up to 20 MB; for one patient only.
    #[arg(long, value_name = "FILE")]
    attach: Option<PathBuf>,
    /// How long to wait for delivery.
    #[arg(long, default_value = "10s", value_parser = parse_duration)]
    wait: Duration,
    /// How long offline patients can still receive an announcement.
    #[arg(long, value_parser = parse_duration, help = format!("How long offline patients can still receive an announcement [default: {MESSAGE_LIFE_TYPED}]"))]
    expires: Option<Duration>,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
}

impl MessageArgs {
    pub(super) async fn execute(mut self) -> Result<Exit, ExitError> {
        self.resolve_positionals()?;
        if let Some(patient) = self.single_recipient()? {
            return self.send_to_patient(&patient).await.map(|()| Exit::Done);
        }
        let Self { common, text, to, wait, expires, yes, .. } = self;
        let expires = expires.unwrap_or(DEFAULT_ANNOUNCEMENT_LIFETIME);
        alert(&common, AlertOptions { text, is_message: true, to, cancel: None, wait, expires, yes }).await
    }

    /// Treats `P001 "text"` as `"text" --to P001`. Only a single patient id is accepted, so that an unquoted `all good`
    /// is not sent to every patient.
    fn resolve_positionals(&mut self) -> Result<(), ExitError> {
        let message = "NOT SENT. To write to one patient: gateway message P001 \"TEXT\"; to several: gateway message \"TEXT\" --to P001,P002";
        let Some(text) = self.second.take() else {
            // A lone patient id means that the text was forgotten, so do not broadcast the id.
            let number = self.text.as_deref().and_then(|text| text.strip_prefix('P'));
            let is_id = self.to == "all" && number.is_some_and(|number| number.parse::<u32>().is_ok());
            return if is_id { Err(exit::usage(message)) } else { Ok(()) };
        };
        let first = self.text.replace(text).unwrap_or_default();
        if first.eq_ignore_ascii_case("all") || first.parse::<PatientId>().is_err() {
            return Err(exit::usage(message));
        }
        self.to = first;
        Ok(())
    }

    /// Returns the recipient if there is exactly one. Stray commas and duplicates are ignored, so that they cannot turn
    /// a confidential message into an announcement.
    fn single_recipient(&self) -> Result<Option<String>, ExitError> {
        let mut named = self.to.split(',').map(str::trim).filter(|id| self.to != "all" && !id.is_empty());
        let one = named.next().filter(|first| named.all(|other| other.eq_ignore_ascii_case(first)));
        let refused = match one {
            Some(_) if self.expires.is_some() => {
                "--expires is for announcements only: a message to one patient never expires. Omit the flag"
            }
            None if self.attach.is_some() => {
                "a file can be sent to one patient only; name the patient, for example: --to P001"
            }
            _ => return Ok(one.map(str::to_owned)),
        };
        Err(exit::usage(format!("NOT SENT: {refused}")))
    }

    async fn send_to_patient(&self, patient: &str) -> Result<(), ExitError> {
        let common = &self.common;
        let file = self.attach.as_deref().map(Outgoing::read).transpose().map_err(|stop| not_sent(&stop))?;
        let mut gateway = common.connect().await.map_err(|stop| not_sent(&stop))?;
        if !self.yes && can_ask() {
            let patient_label = PatientNames::fetch(common).await.of(patient);
            require_confirmation(false, &format!("Send to {patient_label}?"))?;
        }
        let (id, mut attachment) = (message_id(), None);
        if let Some(file) = file {
            let attached = file.attach(&mut gateway, patient, &id, |done, all| {
                progress(&format!(
                    "{} % of {}",
                    message_format::percent(done, all),
                    message_format::size(all)
                ));
            });
            let attached = attached.await;
            progress("");
            attachment = Some(attached.map_err(|stop| not_sent(&stop))?);
        }
        let (text, wait_ms) = (self.text.clone().unwrap_or_default(), millis(self.wait));
        let request = Request::Message { patient: patient.to_owned(), text, id, attachment, wait_ms };
        let sent: MessageView = gateway.ask(&request).await.map_err(|stop| match ExitError::exit_of(&stop) {
            Exit::Unavailable => {
                let message = format!(
                    "{stop}. The message may have been sent anyway; check with: gateway messages {patient}"
                );
                exit::unavailable(message)
            }
            _ => not_sent(&stop),
        })?;
        if common.json {
            return json(&sent);
        }
        // Fetch only the conversation's summary, so that no message is marked as read.
        let heading = Request::Messages { patient: patient.to_owned(), last: 0, before: None };
        let heading: Option<ConversationView> = gateway.ask(&heading).await.ok();
        let patient_label =
            heading.as_ref().map_or_else(|| patient.to_owned(), |one| name_and_id(&one.name, &one.patient));
        line(&outcome(&sent, &patient_label, heading.as_ref().map(|heading| heading.computer)))?;
        if heading.is_some_and(|heading| heading.question_since.is_some()) {
            line(&format!("This patient has a question that you have not read: gateway messages {patient}"))?;
        }
        Ok(())
    }
}

fn not_sent(stop: &ExitError) -> ExitError {
    let message = stop.to_string();
    exit::reworded(stop, format!("NOT SENT: {}", message.trim_start_matches("not done: ")))
}

/// Describes the delivery state of a stored message.
fn outcome(sent: &MessageView, patient_label: &str, computer: Option<Computer>) -> String {
    let number = sent.number;
    match (sent.state, computer) {
        _ if sent.as_notice => format!(
            "message {number} is stored. {patient_label} has an older patient app: it gets the text as a notice, no files, and cannot answer"
        ),
        (MessageState::Waiting, Some(Computer::Away)) => {
            format!("message {number} is stored. {patient_label} is offline and gets it when they are back")
        }
        (MessageState::Waiting, Some(Computer::None)) => format!(
            "message {number} is stored, but {patient_label} has no app paired: contact them directly, or pair one with gateway pair"
        ),
        (MessageState::Waiting, _) => {
            format!("message {number} is stored, and on its way to {patient_label}")
        }
        _ if sent.attachment.is_some() => {
            format!("message {number} was delivered to {patient_label}; its file follows automatically")
        }
        _ => format!("message {number} was delivered to {patient_label}"),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use gateway_model::fixtures::written;

    use super::*;
    use crate::cli::{Cli, CliCommand};

    fn reader(flags: &str) -> Result<Option<String>, String> {
        let line = format!("gateway message hello {flags}");
        let Some(CliCommand::Message(typed)) = Cli::parse_from(line.split_whitespace()).verb else {
            panic!()
        };
        typed.single_recipient().map_err(|stop| stop.to_string())
    }

    #[test]
    fn only_a_single_recipient_makes_a_message_confidential() {
        for flags in ["--to P001", "--to P001,", "--to P001,p001", "--to P001 --attach a.png"] {
            assert_eq!(reader(flags), Ok(Some("P001".into())), "{flags}");
        }
        for flags in ["", "--to all", "--to P001,P002", "--expires 1h"] {
            assert_eq!(reader(flags), Ok(None), "{flags}");
        }
    }

    #[test]
    fn only_a_single_patient_id_may_precede_the_text() {
        let read = |words: &str| {
            let line = format!("gateway message {words}");
            let Some(CliCommand::Message(mut typed)) = Cli::try_parse_from(line.split(' ')).ok()?.verb else {
                panic!()
            };
            typed.resolve_positionals().ok()?;
            Some(format!("{}: {}", typed.to, typed.text?))
        };
        assert_eq!(read("P001 hello").unwrap(), "P001: hello");
        assert_eq!(read("Pause").unwrap(), "all: Pause");
        for words in ["P001", "all good", "P001,P002 hello", "P001 hello --to P002", "P001 good morning"] {
            assert_eq!(read(words), None, "{words}");
        }
    }

    #[test]
    fn inapplicable_flags_are_rejected() {
        assert!(reader("--to P001 --expires 1h").unwrap_err().contains("--expires is for announcements"));
        assert!(reader("--attach a.png").unwrap_err().contains("one patient only"));
        assert!(reader("--to P001,P002 --attach a.png").is_err());
    }

    #[test]
    fn output_explains_why_a_message_is_undelivered() {
        let waiting = MessageView { state: MessageState::Waiting, ..written(3, Some(""), "Hello") };
        let describe = |computer| outcome(&waiting, "P001", Some(computer));
        assert!(describe(Computer::Away).contains("gets it when they are back"));
        assert!(describe(Computer::None).contains("no app paired"));
        let notice = MessageView { as_notice: true, ..written(3, Some(""), "Hello") };
        assert!(outcome(&notice, "P001", None).contains("as a notice, no files, and cannot answer"));
    }
}
