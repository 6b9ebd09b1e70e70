//! Support for several clinics. Each has its own [`Screen`]; one is displayed, below a summary line for each of the
//! others. Urgent events switch to their clinic automatically.

use std::mem;

use protocol::time::Now;

use super::{
    help,
    problems::{active_warnings, clinic},
    reading::{DISPLAY_SLEEP_AFTER, Page, Reading},
    state::{ConnectionState, Screen},
};
use crate::agent::{AgentEvent, HelpCallStatus};

/// A one-line status summary of a clinic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Summary {
    pub(super) name: String,
    pub(super) stands: String,
    /// Whether this clinic's status needs the patient's attention.
    pub(super) is_notable: bool,
    pub(super) is_shown: bool,
    pub(super) can_call: bool,
    pub(super) loses_by_closing: bool,
}

#[derive(Debug)]
pub(super) struct Screens {
    pub(super) shown: Screen,
    /// The index of the displayed clinic. `others` holds the remaining screens in order.
    pub(super) at: usize,
    others: Vec<Screen>,
    /// Clinics that need a pairing code and have not been displayed since requesting it.
    unasked: Vec<usize>,
}

impl Screens {
    pub(super) const fn new(first: Screen, others: Vec<Screen>) -> Self {
        Self { shown: first, at: 0, others, unasked: Vec::new() }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Screen> {
        let (before, after) = self.others.split_at(self.at);
        before.iter().chain([&self.shown]).chain(after)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Screen> {
        let (before, after) = self.others.split_at_mut(self.at);
        before.iter_mut().chain([&mut self.shown]).chain(after)
    }

    pub(super) fn apply_event(&mut self, at: usize, event: &AgentEvent, now: Now) {
        self.iter_mut().skip(at).take(1).for_each(|screen| screen.apply_event(event, now));
        match event {
            AgentEvent::CodeWanted { .. } if at != self.at => self.unasked.push(at),
            // A call for help goes to all clinics, so display the one where it has progressed furthest.
            AgentEvent::Help(_) if self.shown.messages.next().is_none() => {
                let best = self.iter().map(call_progress).enumerate().max_by_key(|(_, hope)| *hope);
                if let Some((best, _)) = best.filter(|(_, best)| *best > call_progress(&self.shown)) {
                    self.switch_to(best, now);
                }
            }
            _ => {}
        }
    }

    /// Switches to another clinic, opening its pending alert or its home page.
    pub(super) fn switch_to(&mut self, to: usize, now: Now) {
        if to == self.at || to > self.others.len() {
            return;
        }
        let next = self.others.remove(to - usize::from(to > self.at));
        let mut left = mem::replace(&mut self.shown, next);
        let shown = &mut self.shown;
        (shown.pressed, shown.talk.run, left.question) = (left.pressed, mem::take(&mut left.talk.run), None);
        // Start a pending alert's reading timer now, because the patient could not see it before.
        let page = shown.messages.next().map_or(Page::Home, |message| Page::Message(message.notice.id));
        shown.reading = Reading::opened_automatically(page, now);
        self.others.insert(self.at - usize::from(self.at > to), left);
        self.unasked.retain(|at| *at != to);
        self.at = to;
    }

    /// Switches to any clinic that needs attention, and refreshes the clinic summaries on every screen.
    pub(super) fn arrange(&mut self, now: Now) {
        if self.others.is_empty() {
            return;
        }
        if let Some(to) = self.wanted(now) {
            self.switch_to(to, now);
        }
        let (at, pressed) = (self.at, self.shown.pressed);
        let all: Vec<_> =
            self.iter().enumerate().map(|(place, screen)| summary(screen, place == at)).collect();
        self.iter_mut().for_each(|screen| (screen.clinics, screen.pressed) = (all.clone(), pressed));
    }

    fn wanted(&self, now: Now) -> Option<usize> {
        let first = |is: fn(&Screen) -> bool| {
            if is(&self.shown) { Some(self.at) } else { self.iter().position(is) }
        };
        let is_busy = self.shown.reading.page == Page::Talk || self.shown.call.is_some();
        let is_paired = self.shown.patient.is_some();
        // Leave an idle pairing prompt, because the h key types a letter there instead of calling for help.
        let is_left =
            self.shown.is_typing() && !is_paired && now.mono.since(self.shown.pressed) >= DISPLAY_SLEEP_AFTER;
        first(|screen| screen.messages.unread_emergencies().next().is_some())
            .or_else(|| first(|screen| screen.messages.next().is_some()))
            .or_else(|| self.unasked.first().copied().filter(|_| is_paired && !is_busy))
            .or_else(|| first(|screen| screen.patient.is_some()).filter(|_| is_left))
    }
}

const fn call_progress(screen: &Screen) -> u8 {
    match screen.call {
        None | Some(HelpCallStatus::Over) => 0,
        Some(HelpCallStatus::NotReached { .. }) => 1,
        Some(HelpCallStatus::Sent) => 2,
        Some(HelpCallStatus::Unanswered { .. }) => 3,
        Some(HelpCallStatus::Heard) => 4,
        Some(HelpCallStatus::Coming { .. }) => 5,
    }
}

fn summary(screen: &Screen, is_shown: bool) -> Summary {
    let is_limited = active_warnings(screen).next().is_some();
    let standing = match screen.standing {
        ConnectionState::Connected if is_limited => "connected, with problems",
        ConnectionState::Connected => "connected",
        ConnectionState::Connecting => "not connected yet",
        ConnectionState::Asking { .. } => "needs a pairing code",
        ConnectionState::Waiting { .. } => "NO CONNECTION",
        ConnectionState::Out { .. } | ConnectionState::Stopped { .. } => "NO MESSAGES arrive",
    };
    let new = match screen.messages.newest_first().filter(|message| message.is_new()).count()
        + screen.talk.unread
    {
        _ if screen.messages.unread_emergencies().next().is_some() => Some("unread EMERGENCY".to_owned()),
        0 => None,
        1 => Some("1 new message".to_owned()),
        new => Some(format!("{new} new messages")),
    };
    let call = screen.call.as_ref().map(|call| match call {
        HelpCallStatus::NotReached { .. } | HelpCallStatus::Unanswered { .. } => {
            "call for help unconfirmed or unanswered".to_owned()
        }
        call => help::status_headline(call).into_iter().next().unwrap_or_default(),
    });
    let stands: Vec<_> = [Some(standing.to_owned()), new, call].into_iter().flatten().collect();
    Summary {
        name: clinic(screen),
        is_notable: screen.standing != ConnectionState::Connected || is_limited || stands.len() > 1,
        stands: stands.join(", "),
        is_shown,
        can_call: screen.has_active_agent(),
        loses_by_closing: screen.loses_by_closing(),
    }
}

impl Screen {
    /// The clinics that are not shown.
    pub(super) fn others(&self) -> impl Iterator<Item = &Summary> {
        self.clinics.iter().filter(|clinic| !clinic.is_shown)
    }

    /// Returns the index of the next or previous clinic, or `None` if there is only one.
    pub(super) fn neighbour(&self, is_next: bool) -> Option<usize> {
        let (at, all) = (self.clinics.iter().position(|clinic| clinic.is_shown)?, self.clinics.len());
        Some((at + if is_next { 1 } else { all - 1 }) % all)
    }

    /// Replaces "your clinic" in a text with the clinic's name if the patient has several clinics.
    pub(super) fn with_clinic_name(&self, text: &str) -> String {
        if self.clinics.is_empty() {
            return text.to_owned();
        }
        let name = clinic(self);
        text.replace("your clinic", &name).replace("Your clinic", &name).replace("YOUR CLINIC", &name)
    }
}
