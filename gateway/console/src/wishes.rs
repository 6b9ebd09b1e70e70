//! Tracks the user's pending requests and their input. They are shown in the footer until answered, so that an unsent
//! message is not assumed sent.

use std::time::Duration;

use gateway_model::text;
use protocol::time::{Monotonic, Readable};

use crate::{ask::Ask, screen::Screen, talk::Deed};

/// A request that is pending for this long shows a warning; responses normally take milliseconds.
const PATIENCE: Duration = Duration::from_secs(5);

/// The pending requests, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Wishes(Vec<Wish>);

#[derive(Debug)]
struct Wish {
    ask: Ask,
    typed: Option<Screen>,
    since: Monotonic,
}

impl Wishes {
    pub(crate) fn begin(&mut self, ask: Ask, typed: Option<Screen>, now: Monotonic) {
        self.0.push(Wish { ask, typed, since: now });
    }

    /// Removes a completed request, and returns its saved form or editor.
    pub(crate) fn end(&mut self, ask: &Ask) -> Option<Screen> {
        let at = self.0.iter().position(|wish| wish.ask == *ask)?;
        self.0.remove(at).typed
    }

    /// A status line for each pending request, messages first.
    pub(crate) fn said(&self, now: Monotonic) -> Vec<String> {
        let mut said: Vec<(bool, String)> = self.0.iter().map(|wish| wish.said(now)).collect();
        said.sort_by_key(|(is_message, _)| !is_message);
        said.into_iter().map(|(_, said)| said).collect()
    }
}

impl Wish {
    fn said(&self, now: Monotonic) -> (bool, String) {
        let waits = now.since(self.since);
        let is_long = waits >= PATIENCE;
        let text = match &self.ask {
            // Do not display a confidential message's text, which passers-by could read.
            Ask::Talk { patient, deed: Deed::Write { file: Some(_), .. } } => {
                return (true, format!("NOT SENT YET: the file for {patient} is on its way."));
            }
            Ask::Talk { patient, deed: Deed::Write { .. } } => Some(format!("The message to {patient}.")),
            ask => ask.text().map(text::quoted),
        };
        match text {
            Some(text) if is_long => {
                let said = format!(
                    "NOT SENT YET after {}: telephone or visit the patients. {text}",
                    Readable(waits)
                );
                (true, said)
            }
            Some(text) => (true, format!("NOT SENT YET: {text}")),
            None if is_long => (false, format!("The gateway has not responded for {}.", Readable(waits))),
            None => (false, "Waiting for the gateway ...".into()),
        }
    }
}
