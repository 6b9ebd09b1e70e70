//! Tracks the user's pending requests and their input. They are shown in the footer until answered, so that an unsent
//! message is not assumed sent.

use std::time::Duration;

use gateway_model::text;
use protocol::time::{Monotonic, Readable};

use crate::{conversations::ConversationAction, requests::ConsoleRequest, screen::Screen};

/// A request that is pending for this long shows a warning; responses normally take milliseconds.
const SLOW_RESPONSE: Duration = Duration::from_secs(5);

/// The pending requests, oldest first.
#[derive(Debug, Default)]
pub(crate) struct PendingRequests(Vec<PendingRequest>);

#[derive(Debug)]
struct PendingRequest {
    ask: ConsoleRequest,
    typed: Option<Screen>,
    since: Monotonic,
}

impl PendingRequests {
    pub(crate) fn begin(&mut self, ask: ConsoleRequest, typed: Option<Screen>, now: Monotonic) {
        self.0.push(PendingRequest { ask, typed, since: now });
    }

    /// Removes a completed request, and returns its saved form or editor.
    pub(crate) fn end(&mut self, ask: &ConsoleRequest) -> Option<Screen> {
        let at = self.0.iter().position(|wish| wish.ask == *ask)?;
        self.0.remove(at).typed
    }

    /// A status line for each pending request, messages first.
    pub(crate) fn status_text(&self, now: Monotonic) -> Vec<String> {
        let mut statuses: Vec<(bool, String)> = self.0.iter().map(|wish| wish.status_text(now)).collect();
        statuses.sort_by_key(|(is_message, _)| !is_message);
        statuses.into_iter().map(|(_, text)| text).collect()
    }
}

impl PendingRequest {
    fn status_text(&self, now: Monotonic) -> (bool, String) {
        let waits = now.since(self.since);
        let is_long = waits >= SLOW_RESPONSE;
        let text = match &self.ask {
            // Do not display a confidential message's text, which passers-by could read.
            ConsoleRequest::Talk { patient, deed: ConversationAction::Write { file: Some(_), .. } } => {
                return (true, format!("NOT SENT YET: the file for {patient} is uploading."));
            }
            ConsoleRequest::Talk { patient, deed: ConversationAction::Write { .. } } => {
                Some(format!("The message to {patient}."))
            }
            ask => ask.text().map(text::quoted),
        };
        match text {
            Some(text) if is_long => {
                let message = format!(
                    "NOT SENT YET after {}: telephone or visit the patients. {text}",
                    Readable(waits)
                );
                (true, message)
            }
            Some(text) => (true, format!("NOT SENT YET: {text}")),
            None if is_long => (false, format!("The gateway has not responded for {}.", Readable(waits))),
            None => (false, "Waiting for the gateway ...".into()),
        }
    }
}
