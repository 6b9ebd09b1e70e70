//! What the screen shows, as a plain value: events go in, `view` reads it. It knows no terminal, and is told the time.

use std::{collections::VecDeque, time::Duration};

use protocol::{
    alert::Priority,
    error::Refusal,
    id::AlertId,
    own::{Names, OwnVitals},
    time::{Monotonic, Now, UnixMillis},
};
use provision::view::View;

use super::{
    Opening,
    messages::{Message, Messages},
    reading::{DARK, Page, Reading},
    several::Summary,
    talk::{Mode, Talk},
    trouble,
};
use crate::{
    agent::{AgentEvent, AlertNotice, Call, Ending},
    audit::Verdict,
    wording,
};

/// Events that the log keeps.
const LOG: usize = 50;
/// So soon after a key somebody is still choosing.
const USED: Duration = Duration::from_secs(20);
/// How long a hint stays.
const HINT: Duration = Duration::from_secs(5);
/// How often an emergency rings until somebody confirms it.
const RING: Duration = Duration::from_secs(10);
/// After so long without a connection it matters that nobody may see how the patient is. A shorter one wakes nobody.
const UNSEEN: Duration = Duration::from_secs(120);
/// How soon it rings again for that while nobody presses a key: it may be night.
const RARELY: Duration = Duration::from_secs(3_600);

/// How it stands with the gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Standing {
    /// The person types a code.
    Asking {
        typed: String,
        why: Option<String>,
    },
    /// The first try.
    Connecting,
    Connected,
    /// There is no connection; it is tried again then, or just now.
    Waiting {
        reason: String,
        /// What the clinic's gateway said, if it answered.
        refusal: Option<Refusal>,
        retry_at: Option<Monotonic>,
    },
    /// Nothing is tried until the person says so.
    Out {
        reason: String,
    },
    Stopped {
        message: String,
        end: Ending,
    },
}

/// What cuts this computer off from emergencies, and is asked about first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Question {
    Close,
    Leave,
}

impl Question {
    /// With what follows from a yes.
    pub(super) fn said(self, call: Option<&Call>) -> String {
        let said = match self {
            Self::Close => {
                "Close this program? Then no messages come to this computer, emergencies neither, until you start it again."
            }
            Self::Leave => {
                "Get no more messages? Then none come to this computer, emergencies neither, until you press r."
            }
        };
        let is_unheard = matches!(call, Some(Call::Sent | Call::NotReached { .. }));
        if is_unheard { format!("YOUR CALL FOR HELP HAS NOT ARRIVED. {said}") } else { said.into() }
    }
}

/// Everything on the screen.
#[derive(Debug)]
pub(super) struct Screen {
    /// Who it is said to be, before anything is known.
    pub(super) asked_for: Option<String>,
    /// Once it is paired.
    pub(super) patient: Option<String>,
    pub(super) doctor: String,
    pub(super) gateway: String,
    pub(super) names: Names,
    /// How the patient's devices stood, and when that came.
    pub(super) own: Option<(OwnVitals, Monotonic)>,
    /// Whether a device was sending when the gateway last said how they stood: then somebody counts on being seen.
    is_watched: bool,
    /// When the gateway was lost.
    lost: Option<Monotonic>,
    /// The patient's call for help, until it is over.
    pub(super) call: Option<Call>,
    /// Since when the clinic does not answer it.
    pub(super) unheard: Option<Monotonic>,
    pub(super) standing: Standing,
    /// Since when it stands so.
    pub(super) since: UnixMillis,
    /// What the gateway said no to. The person should know it although there is a connection.
    pub(super) refused: Option<Refusal>,
    /// The code that was sent last: who is told to compare it must see it.
    pub(super) tried: Option<String>,
    /// Whether messages can be kept on this computer. That has nothing to do with the connection.
    pub(super) stores: bool,
    pub(super) session: Option<String>,
    pub(super) epoch: Option<String>,
    pub(super) messages: Messages,
    pub(super) talk: Talk,
    /// All of the patient's clinics, this one too; none if it is the only one.
    pub(super) clinics: Vec<Summary>,
    /// That the patient has clinics which this run does not reach.
    pub(super) left_out: Option<String>,
    /// How the clinic's journal stands.
    pub(super) audit: Verdict,
    /// Oldest first.
    pub(super) log: VecDeque<(UnixMillis, String)>,
    pub(super) reading: Reading,
    pub(super) question: Option<Question>,
    /// How the agent ends, once it does.
    ending: Ending,
    chosen: Option<AlertId>,
    hint: Option<(String, Monotonic)>,
    pub(super) bell: bool,
    rung: Monotonic,
    /// When the last key was pressed.
    pub(super) pressed: Monotonic,
    /// How provisioning stands while the agent runs, and since when it is in that state.
    pub(super) setup: Option<View>,
    pub(super) setup_since: Monotonic,
}

impl Screen {
    pub(super) fn new(opening: Opening, now: Now) -> Self {
        Self {
            asked_for: opening.patient.map(|id| id.to_string()),
            patient: None,
            doctor: opening.doctor.map(|id| id.to_string()).unwrap_or_default(),
            gateway: opening.gateway,
            names: Names::default(),
            own: None,
            is_watched: false,
            lost: None,
            call: None,
            unheard: None,
            standing: Standing::Connecting,
            since: now.wall,
            refused: None,
            tried: None,
            stores: true,
            session: None,
            epoch: None,
            messages: Messages::default(),
            talk: Talk::default(),
            clinics: Vec::new(),
            left_out: None,
            audit: Verdict::Proved,
            log: VecDeque::new(),
            reading: Reading::wanted(Page::Home, now),
            question: None,
            ending: Ending::Misused,
            chosen: None,
            hint: None,
            bell: false,
            rung: now.mono,
            pressed: now.mono,
            setup: None,
            setup_since: now.mono,
        }
    }

    /// Takes an event in.
    pub(super) fn see(&mut self, event: &AgentEvent, now: Now) {
        match event {
            AgentEvent::CodeWanted { why } => {
                let refused = self.refused.take().map(|refusal| trouble::refused(&refusal));
                let why = why.as_ref().map(|why| refused.unwrap_or_else(|| why.clone()));
                let why = match (why, self.tried.take()) {
                    (Some(why), Some(tried)) => Some(format!("You typed {tried}. {why}")),
                    (why, _) => why,
                };
                self.stand(Standing::Asking { typed: String::new(), why }, now);
            }
            AgentEvent::Identified { patient, doctor, kept } => {
                self.patient = Some(patient.to_string());
                self.doctor = doctor.to_string();
                self.messages = Messages::of(kept);
                self.talk.forget();
                self.audit = Verdict::Proved;
                if matches!(self.reading.page, Page::Message(_)) && self.open_message().is_none() {
                    self.reading = Reading::came(Page::Home, now);
                }
                self.bell = self.messages.next().is_some();
                self.press_for_attention(now);
            }
            AgentEvent::Names(names) => self.names = names.clone(),
            AgentEvent::OwnVitals(vitals) => {
                self.is_watched = !vitals.quantities.is_empty();
                self.own = Some((vitals.clone(), now.mono));
            }
            AgentEvent::Worn(is_worn) => self.is_watched = *is_worn,
            AgentEvent::Help(call) => self.hear_of_call(call, now),
            AgentEvent::Connecting { gateway } => {
                self.gateway.clone_from(gateway);
                match &mut self.standing {
                    Standing::Waiting { retry_at, .. } => *retry_at = None,
                    _ => self.stand(Standing::Connecting, now),
                }
            }
            AgentEvent::Paired { patient, doctor, folder, .. } => {
                self.patient = Some(patient.to_string());
                self.note(now, format!("Paired as {patient} of {doctor}. Keys: {}", folder.display()));
            }
            AgentEvent::Session { session, resumed, protected } => {
                let how = if *resumed { "Session resumed" } else { "Logged in" };
                self.note(now, how);
                let safety = if *protected { "post-quantum" } else { "NOT post-quantum" };
                self.session = Some(format!("{session}, TLS {safety}"));
                self.lost = None;
                self.stand(Standing::Connected, now);
            }
            AgentEvent::Group(epoch) => {
                self.epoch = Some(epoch.to_string());
                self.note(now, format!("Emergencies can be opened, epoch {epoch}"));
            }
            AgentEvent::Alert(alert) => self.see_alert(alert, now),
            AgentEvent::AlertRefused { reason } => self.note(now, reason.clone()),
            AgentEvent::GatewayRefused(refusal) => self.refused = Some(refusal.clone()),
            AgentEvent::Refused { reason } => self.note(now, reason.clone()),
            AgentEvent::Storage { fault } => {
                let again = "This computer can store messages again.";
                self.note(now, fault.as_deref().unwrap_or(again));
                if fault.is_none() {
                    self.say(again, now);
                }
                self.stores = fault.is_none();
            }
            AgentEvent::Acknowledged(id) => {
                self.messages.confirm(*id, now);
                self.press_for_attention(now);
            }
            AgentEvent::Receipt { stage, .. } => self.note(now, format!("Receipt sent: {stage}")),
            AgentEvent::Disconnected { reason, stays_out } => {
                self.note(now, format!("Disconnected: {reason}"));
                self.disconnect(now);
                self.refused = None;
                if *stays_out {
                    self.stand(Standing::Out { reason: reason.clone() }, now);
                }
            }
            AgentEvent::Waiting { reason, retry } => self.wait(reason, *retry, now),
            AgentEvent::Conversation(conversation) => self.bell |= self.talk.see(conversation),
            AgentEvent::FileRefused => self.talk.file_refused = Some(self.talk.answers + 1),
            AgentEvent::MessagesLost { reason } => self.talk.losses.push(reason.clone()),
            AgentEvent::LeftOut(doctors) => self.left_out = Some(wording::left_out(doctors)),
            AgentEvent::Audit(standing) => self.audit = standing.verdict,
            AgentEvent::MessageKept => self.talk.answer(None),
            AgentEvent::MessageRefused { reason } => self.talk.answer(Some(reason.clone())),
            AgentEvent::ConversationFault(fault) => self.talk.fault.clone_from(fault),
            AgentEvent::Converses(converses) => self.talk.is_deaf = !converses,
            AgentEvent::Ends(ending) => self.ending = *ending,
            AgentEvent::Stopped { message } => {
                self.note(now, message.clone());
                self.disconnect(now);
                self.refused = None;
                self.stand(Standing::Stopped { message: message.clone(), end: self.ending }, now);
                if self.call.is_some() {
                    self.hear_of_call(&Call::NotReached { phone: self.names.phone.clone() }, now);
                }
            }
        }
    }

    fn see_alert(&mut self, alert: &AlertNotice, now: Now) {
        if alert.repeated {
            return self.note(now, "A message came again");
        }
        self.note(now, "A message came");
        if self.reading.page == Page::Home {
            // Whoever is about to press Enter means what is chosen now; for whoever comes later it is the new one.
            let is_used = now.mono.since(self.pressed) < USED;
            self.chosen = self.chosen().filter(|_| is_used);
        }
        self.messages.add(alert, now);
        self.hint = None;
        self.bell |= !alert.cancelled;
        if alert.cancels.is_some_and(|id| self.reading.page == Page::Message(id)) {
            // Whoever is reading it sees at once that it no longer counts.
            self.reading = Reading::came(self.reading.page, now);
        }
        self.press_for_attention(now);
    }

    fn wait(&mut self, reason: &str, retry: Duration, now: Now) {
        self.disconnect(now);
        // A refusal is told before the wait that follows from it.
        let refusal = self.refused.take();
        if refusal.is_some() {
            // It is there, and devices reach it.
            self.lost = Some(now.mono);
        }
        // So is the end of a session.
        if refusal.is_none() && self.standing != Standing::Connected {
            self.note(now, reason);
        }
        let since = self.since;
        let goes_on = matches!(self.standing, Standing::Waiting { .. } | Standing::Connecting);
        let retry_at = Some(now.mono + retry);
        self.stand(Standing::Waiting { reason: reason.to_owned(), refusal, retry_at }, now);
        if goes_on {
            self.since = since;
        }
    }

    fn disconnect(&mut self, now: Now) {
        self.lost.get_or_insert(now.mono);
        (self.session, self.epoch, self.own) = (None, None, None);
    }

    fn stand(&mut self, standing: Standing, now: Now) {
        self.since = now.wall;
        self.standing = standing;
        self.hint = None;
    }

    /// Adds to the log; what begins like the last line takes its place, so that many tries do not fill it.
    pub(super) fn note(&mut self, now: Now, text: impl Into<String>) {
        const ALIKE: usize = 24;
        let text = text.into();
        let is_like =
            |last: &str| last == text || last.get(..ALIKE).is_some_and(|start| text.starts_with(start));
        if self.log.back().is_some_and(|(_, last)| is_like(last)) {
            self.log.pop_back();
        }
        self.log.push_back((now.wall, text));
        if self.log.len() > LOG {
            self.log.pop_front();
        }
    }

    /// What takes the screen does so one after the other: the next emergency does not push the first away, nor what calls that off.
    fn press_for_attention(&mut self, now: Now) {
        let next = self.messages.next().map(|message| message.notice.id);
        if let Some(next) = next.filter(|_| !self.is_pressed()) {
            self.reading = Reading::came(Page::Message(next), now);
            self.question = None;
        }
    }

    /// Whether something has taken the screen that nobody has confirmed.
    pub(super) fn is_pressed(&self) -> bool {
        let Page::Message(open) = self.reading.page else { return false };
        self.reading.came_by_itself
            && self.messages.together(open).any(|message| self.messages.takes_screen(message))
    }

    /// The message that is open.
    pub(super) fn open_message(&self) -> Option<&Message> {
        match self.reading.page {
            Page::Message(id) => self.messages.get(id),
            _ => None,
        }
    }

    /// Opens what the person asked for, unless an emergency waits.
    pub(super) fn open(&mut self, page: Page, now: Now) {
        self.reading = Reading::wanted(page, now);
        self.offer_new();
        self.press_for_attention(now);
    }

    /// Whether letters are those of a code, or of a message.
    pub(super) fn is_typing(&self) -> bool {
        match self.reading.page {
            Page::Home => matches!(self.standing, Standing::Asking { .. }),
            Page::Talk => self.question.is_none() && !matches!(self.talk.mode, Mode::Withdraw(_)),
            _ => false,
        }
    }

    /// Takes note of a key, and says whether it may only have lit a dark display. Then it does nothing else, and what stands there
    /// comes to the person only now.
    pub(super) fn wakes(&mut self, now: Now) -> bool {
        let was_dark = now.mono.since(self.pressed) >= DARK;
        self.pressed = now.mono;
        // A code may be told by telephone: none of its letters may be lost, and they do no harm.
        if !was_dark || self.is_typing() {
            return false;
        }
        if self.reading.page == Page::Home {
            self.reading = Reading::came(Page::Home, now);
            self.offer_new();
        }
        self.reading.begin_again(now);
        true
    }

    /// Confirms what was read to its end, as far as `tell` gets it to the agent.
    pub(super) fn confirm(&mut self, now: Now, mut tell: impl FnMut(AlertId) -> bool) {
        let Page::Message(id) = self.reading.page else { return };
        if !self.reading.is_read() {
            return;
        }
        let unread = self.messages.together(id).filter(|message| !message.notice.acknowledged);
        for id in unread.map(|message| message.notice.id).collect::<Vec<_>>() {
            if !tell(id) {
                return;
            }
            self.messages.confirm(id, now);
        }
        if self.reading.came_by_itself {
            // A key that is still held down must open nothing there.
            self.reading = Reading::came(Page::Home, now);
            self.offer_new();
        }
        self.press_for_attention(now);
    }

    /// Opens the oldest message that nobody has read, as an emergency opens by itself: for who does not look but listens.
    pub(super) fn take_up(&mut self, now: Now) {
        let new = self.messages.newest_first().filter(|message| message.is_new()).last();
        if let Some(new) = new.filter(|_| self.reading.page == Page::Home) {
            self.reading = Reading::came(Page::Message(new.notice.id), now);
        }
    }

    /// The message that Enter opens: the one chosen, else the newest that is new, else the newest.
    pub(super) fn chosen(&self) -> Option<AlertId> {
        let new = self.messages.newest_first().find(|message| message.is_new());
        let next = new.or_else(|| self.messages.newest_first().next());
        self.chosen.or_else(|| next.map(|message| message.notice.id))
    }

    /// Forgets what was chosen if something is new, so that Enter opens that.
    fn offer_new(&mut self) {
        if self.reading.page == Page::Home && self.messages.newest_first().any(Message::is_new) {
            self.chosen = None;
        }
    }

    /// Chooses the next older message, or the next newer one.
    pub(super) fn choose(&mut self, older: bool) {
        let ids: Vec<_> = self.messages.newest_first().map(|message| message.notice.id).collect();
        let at = ids.iter().position(|id| Some(*id) == self.chosen()).unwrap_or_default();
        let next = if older { at + 1 } else { at.saturating_sub(1) };
        self.chosen = ids.get(next).or_else(|| ids.last()).copied();
    }

    /// Says something for some seconds, or until something happens.
    pub(super) fn say(&mut self, hint: impl Into<String>, now: Now) {
        self.hint = Some((hint.into(), now.mono));
    }

    pub(super) fn forget_hint(&mut self) {
        self.hint = None;
    }

    pub(super) const fn has_hint(&self) -> bool {
        self.hint.is_some()
    }

    pub(super) fn hint(&self, now: Now) -> Option<&str> {
        let hint = self.hint.as_ref().filter(|(_, said)| now.mono.since(*said) < HINT);
        hint.map(|(text, _)| text.as_str())
    }

    /// Since when it matters that nobody may see how the patient is, if it does.
    fn unseen(&self, now: Now) -> Option<Monotonic> {
        let is_lost = matches!(self.standing, Standing::Waiting { refusal: None, .. });
        let since = self.lost.filter(|_| is_lost && self.is_watched)? + UNSEEN;
        Some(since).filter(|since| now.mono >= *since)
    }

    pub(super) fn is_unseen(&self, now: Now) -> bool {
        self.unseen(now).is_some()
    }

    /// How urgently it rings now, if it does: once for a message or a call-off, again and again for an emergency that nobody has
    /// confirmed, rarely while nobody sees the patient.
    pub(super) fn rings(&mut self, now: Now) -> Option<Priority> {
        let quiet = now.mono.since(self.rung);
        let is_emergency = self.messages.pressing().next().is_some();
        let is_unseen = self
            .unseen(now)
            .is_some_and(|since| self.rung < since || (self.pressed < since && quiet >= RARELY));
        // A key silences it: whoever telephones must be heard. Without a call the page has no button for that.
        let again = self.call.is_some() && quiet >= RING;
        let is_unheard =
            self.unheard.is_some_and(|since| self.rung < since || (self.pressed < since && again));
        let is_due =
            std::mem::take(&mut self.bell) || is_unseen || is_unheard || (is_emergency && quiet >= RING);
        if !is_due {
            return None;
        }
        self.rung = now.mono;
        if is_unseen && self.reading.is_read() {
            // Whoever comes must see why.
            self.reading = Reading::came(Page::Home, now);
        }
        Some(match (is_emergency || is_unheard, is_unseen) {
            (true, _) => Priority::High,
            (false, true) => Priority::Medium,
            (false, false) => Priority::Low,
        })
    }

    pub(super) const fn is_stopped(&self) -> bool {
        matches!(self.standing, Standing::Stopped { .. })
    }

    /// Whether the clinic has taken this computer off its list, as at a discharge: told while it ran, or at a later start.
    pub(super) const fn is_shut_out(&self) -> bool {
        matches!(
            self.standing,
            Standing::Stopped { end: Ending::Revoked, .. }
                | Standing::Waiting { refusal: Some(Refusal::NotPaired), .. }
        )
    }

    /// Whether there is no connection, and the person can have it tried now.
    pub(super) const fn can_return(&self) -> bool {
        matches!(self.standing, Standing::Out { .. } | Standing::Waiting { .. })
    }

    /// The lines of a list of keys, without those that lead to a clinic which has shut this computer out.
    pub(super) fn offered<'a>(&self, keys: &'a str) -> Vec<&'a str> {
        let works = |line: &&str| match line.split([' ', ',', ':']).next() {
            Some("h" | "x") => self.can_call(),
            Some("r" | "1") => self.can_return(),
            Some("w" | "f" | "t") => false,
            _ => true,
        };
        keys.lines().filter(|line| !self.is_shut_out() || works(line)).collect()
    }

    /// Whether messages come here, or will again by themselves: then closing the program loses some.
    pub(super) const fn loses_by_closing(&self) -> bool {
        self.has_line() && !self.is_shut_out() && !matches!(self.standing, Standing::Out { .. })
    }
}
