//! When messages and open codes are asked for again: when something has changed them, and only as far back as that reaches. Each message
//! comes with everybody who has not read it; fifty of them for three hundred patients are too much to be asked for in vain.

use std::time::Duration;

use gateway_model::journal::JournalEvent;
use protocol::{
    id::ClientId,
    time::{Monotonic, Now},
};

use crate::{
    ask::{Answer, Ask},
    screen::Screen,
    state::State,
};

/// Messages that are asked for at first.
pub(crate) const FIRST: usize = 50;
/// Messages that are asked for when there is a new one: others may have sent some at the same moment.
pub(crate) const NEW: usize = 10;
/// However much happens, they are not asked for more often.
const AT_MOST: Duration = Duration::from_millis(250);
/// How often open codes are asked for: somebody may guess at one, and no event tells.
const CODES: Duration = Duration::from_secs(3);
/// The same for messages that somebody should still read: no event tells why a computer does not take one.
const MESSAGES: Duration = Duration::from_secs(30);

/// When to ask.
#[derive(Debug, Default)]
pub(crate) struct Asking {
    /// So many of the newest messages may be others now; absent: codes neither.
    wanted: Option<usize>,
    under_way: Option<usize>,
    last: Option<Monotonic>,
    last_messages: Option<Monotonic>,
}

impl Asking {
    /// So many of the newest messages may be others now; 0: only codes.
    pub(crate) fn want(&mut self, messages: Option<usize>) {
        self.wanted = self.wanted.max(messages);
    }

    /// What is to be asked now.
    pub(crate) fn next(&mut self, state: &State, now: Now) -> Option<Ask> {
        let is_over = |last: Option<Monotonic>, time| last.is_none_or(|last| now.mono.since(last) >= time);
        if is_over(self.last, CODES) && !state.offered.is_empty() {
            self.want(Some(0));
        }
        if is_over(self.last_messages, MESSAGES) {
            self.last_messages = Some(now.mono);
            self.want(state.open_back(now));
        }
        if self.under_way.is_some() || !is_over(self.last, AT_MOST) || state.gone.is_some() {
            return None;
        }
        let messages = self.wanted.take()?;
        (self.under_way, self.last) = (Some(messages), Some(now.mono));
        let refusals = matches!(state.screens.last(), Some(Screen::Refusals { .. }));
        Some(Ask::Lists { messages, refusals, asked: now.mono })
    }

    /// Takes note of an answer.
    pub(crate) fn answered(&mut self, answer: &Answer) {
        match answer {
            Answer::Listed(_) => self.under_way = None,
            Answer::NotListed(_) => self.failed(),
            _ => {}
        }
    }

    /// It could not be asked, or there was no answer.
    pub(crate) fn failed(&mut self) {
        let failed = self.under_way.take();
        self.want(failed);
    }
}

impl State {
    /// How many of the newest messages there are up to the last that somebody should still read, or that is not stored.
    fn open_back(&self, now: Now) -> Option<usize> {
        let changes = |message| self.is_open(message, now.wall);
        self.messages.iter().rposition(|message| !message.recorded || changes(message)).map(|at| at + 1)
    }

    /// How many of the newest messages may be others after this; 0: only codes.
    pub(crate) fn changed_by(&self, happening: &JournalEvent, now: Now) -> Option<usize> {
        use JournalEvent as H;
        let back_to =
            |id: String| self.messages.iter().position(|message| message.alert == id).map(|at| at + 1);
        match happening {
            H::Alert { cancels, .. } => {
                let earlier = cancels.and_then(|id| back_to(id.to_string()));
                Some(earlier.map_or(NEW, |earlier| (earlier + 1).max(NEW)))
            }
            H::Receipt { alert, .. } => Some(back_to(alert.to_string()).unwrap_or(NEW)),
            H::Pairing { .. } | H::Patient { .. } => Some(self.open_back(now).unwrap_or_default()),
            H::Session { client, .. } | H::Disconnected { client, .. } => {
                let is_computer = matches!(client.id, ClientId::Patient(_));
                self.open_back(now).filter(|_| is_computer)
            }
            H::SessionsEnded { .. } | H::Storage { .. } => self.open_back(now),
            H::Refused { .. } | H::MoreRefused { .. } => {
                matches!(self.screens.last(), Some(Screen::Refusals { .. })).then_some(0)
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::fixtures::{START, after, report};

    use super::*;
    use crate::fixtures::ward;

    #[test]
    fn messages_are_not_asked_for_where_nothing_has_changed() {
        let (mut state, mut asking) = (ward(), Asking::default());
        asking.want(Some(FIRST));
        let messages = |ask: Option<Ask>| match ask {
            Some(Ask::Lists { messages, .. }) => Some(messages),
            _ => None,
        };
        assert_eq!(messages(asking.next(&state, START)), Some(FIRST));
        asking.under_way = None;
        let earlier = gateway_model::view::AlertReport { alert: "earlier".into(), ..report(2, &["P001"]) };
        state.messages = vec![report(1, &[]), earlier];
        let asked = (1..60).filter_map(|second| {
            let asked = messages(asking.next(&state, after(second)));
            asking.under_way = None;
            asked
        });
        assert_eq!(asked.collect::<Vec<_>>(), [2], "once in half a minute, up to the one that is not read");
    }
}
