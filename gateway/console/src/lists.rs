//! Schedules reloads of broadcasts and pairing codes. Each broadcast lists every patient who has not read it, which is
//! costly on a large ward, so reloads go back only as far as a change requires.

use std::time::Duration;

use gateway_model::journal::JournalEvent;
use protocol::{
    id::ClientId,
    time::{Monotonic, Now},
};

use crate::{
    requests::{ConsoleRequest, ConsoleResponse},
    screen::Screen,
    state::State,
};

/// Number of broadcasts loaded at start-up.
pub(crate) const FIRST: usize = 50;
/// Number of broadcasts reloaded after a new one, since other staff may have sent some at the same time.
pub(crate) const NEW: usize = 10;
/// Minimum interval between list reloads.
const MIN_RELOAD_INTERVAL: Duration = Duration::from_millis(250);
/// Polling interval for pairing codes, because no event reports a failed pairing attempt.
const CODES: Duration = Duration::from_secs(3);
/// Polling interval for unread broadcasts, because no event reports why a delivery is failing.
const MESSAGES: Duration = Duration::from_secs(30);

/// Tracks when the lists need reloading.
#[derive(Debug, Default)]
pub(crate) struct ReloadSchedule {
    /// How many of the newest broadcasts to reload, along with the pairing codes; `None` if no reload is needed.
    wanted: Option<usize>,
    under_way: Option<usize>,
    last: Option<Monotonic>,
    last_messages: Option<Monotonic>,
}

impl ReloadSchedule {
    /// Schedules a reload of this many of the newest broadcasts; 0 reloads only the pairing codes.
    pub(crate) fn want(&mut self, messages: Option<usize>) {
        self.wanted = self.wanted.max(messages);
    }

    /// Returns the reload request that is due, if any.
    pub(crate) fn next(&mut self, state: &State, now: Now) -> Option<ConsoleRequest> {
        let is_over = |last: Option<Monotonic>, time| last.is_none_or(|last| now.mono.since(last) >= time);
        if is_over(self.last, CODES) && !state.offered.is_empty() {
            self.want(Some(0));
        }
        if is_over(self.last_messages, MESSAGES) {
            self.last_messages = Some(now.mono);
            self.want(state.unread_depth(now));
        }
        if self.under_way.is_some() || !is_over(self.last, MIN_RELOAD_INTERVAL) || state.gone.is_some() {
            return None;
        }
        let messages = self.wanted.take()?;
        (self.under_way, self.last) = (Some(messages), Some(now.mono));
        let refusals = matches!(state.screens.last(), Some(Screen::Refusals { .. }));
        Some(ConsoleRequest::Lists { messages, refusals, asked: now.mono })
    }

    /// Completes the pending reload, or reschedules it if it failed.
    pub(crate) fn answered(&mut self, answer: &ConsoleResponse) {
        match answer {
            ConsoleResponse::Listed(_) => self.under_way = None,
            ConsoleResponse::NotListed(_) => self.failed(),
            _ => {}
        }
    }

    /// Reschedules a reload that failed or could not be sent.
    pub(crate) fn failed(&mut self) {
        let failed = self.under_way.take();
        self.want(failed);
    }
}

impl State {
    /// How many of the newest broadcasts to reload to cover all that are unread or not yet stored.
    fn unread_depth(&self, now: Now) -> Option<usize> {
        let changes = |message| self.is_open(message, now.wall);
        self.messages.iter().rposition(|message| !message.recorded || changes(message)).map(|at| at + 1)
    }

    /// How many of the newest broadcasts an event may have changed; 0 if only the other lists need reloading.
    pub(crate) fn changed_by(&self, event: &JournalEvent, now: Now) -> Option<usize> {
        use JournalEvent as H;
        let back_to =
            |id: String| self.messages.iter().position(|message| message.alert == id).map(|at| at + 1);
        match event {
            H::Alert { cancels, .. } => {
                let earlier = cancels.and_then(|id| back_to(id.to_string()));
                Some(earlier.map_or(NEW, |earlier| (earlier + 1).max(NEW)))
            }
            H::Receipt { alert, .. } => Some(back_to(alert.to_string()).unwrap_or(NEW)),
            H::Pairing { .. } | H::Patient { .. } => Some(self.unread_depth(now).unwrap_or_default()),
            H::Session { client, .. } | H::Disconnected { client, .. } => {
                let is_computer = matches!(client.id, ClientId::Patient(_));
                self.unread_depth(now).filter(|_| is_computer)
            }
            H::SessionsEnded { .. } | H::Storage { .. } => self.unread_depth(now),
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
    fn polling_reloads_only_up_to_the_oldest_unread_broadcast() {
        let (mut state, mut asking) = (ward(), ReloadSchedule::default());
        asking.want(Some(FIRST));
        let messages = |ask: Option<ConsoleRequest>| match ask {
            Some(ConsoleRequest::Lists { messages, .. }) => Some(messages),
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
        assert_eq!(asked.collect::<Vec<_>>(), [2], "one reload per 30 s, back to the unread broadcast");
    }
}
