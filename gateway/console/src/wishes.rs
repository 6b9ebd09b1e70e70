//! What somebody has asked the gateway for and has no answer to yet, with what was typed for it. It stands at the foot of the screen until
//! the answer comes: nobody takes a message for sent that is not.

use std::time::Duration;

use gateway_model::text;
use protocol::time::{Monotonic, Readable};

use crate::{ask::Ask, screen::Screen, talk::Deed};

/// Answers come within milliseconds. Whoever waits for longer is told what to do meanwhile.
const PATIENCE: Duration = Duration::from_secs(5);

/// All of them, the oldest first.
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

    /// There is an answer; what was typed for it.
    pub(crate) fn end(&mut self, ask: &Ask) -> Option<Screen> {
        let at = self.0.iter().position(|wish| wish.ask == *ask)?;
        self.0.remove(at).typed
    }

    /// What is to be read about them, messages first.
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
            // What it says is not for whoever comes by.
            Ask::Talk { patient, deed: Deed::Write { file: Some(_), .. } } => {
                return (true, format!("NOT SENT YET: the file for {patient} is on its way."));
            }
            Ask::Talk { patient, deed: Deed::Write { .. } } => Some(format!("The message to {patient}.")),
            ask => ask.text().map(text::quoted),
        };
        match text {
            Some(text) if is_long => {
                let said =
                    format!("NOT SENT YET after {}: telephone them, or go there. {text}", Readable(waits));
                (true, said)
            }
            Some(text) => (true, format!("NOT SENT YET: {text}")),
            None if is_long => (false, format!("The gateway has not answered for {}.", Readable(waits))),
            None => (false, "Asking the gateway ...".into()),
        }
    }
}
