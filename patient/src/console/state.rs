//! The user interface state, updated by events and rendered by `view`. It does no I/O; the caller supplies the time.

use std::{collections::VecDeque, time::Duration};

use protocol::{
    alert::Priority,
    error::Refusal,
    id::AlertId,
    patient_info::{Names, OwnVitals},
    time::{Monotonic, Now, UnixMillis},
};
use provision::view::View;

use super::{
    InitialState,
    chat::{ChatState, Mode},
    messages::{Message, Messages},
    multi_clinic::Summary,
    problems,
    reading::{DISPLAY_SLEEP_AFTER, Page, Reading},
};
use crate::{
    agent::{AgentEvent, AlertNotice, HelpCallStatus, StopReason},
    audit::Verdict,
    wording,
};

/// Maximum number of entries in the on-screen event log.
const LOG: usize = 50;
/// For this long after a key press, a new message does not change the list selection.
const SELECTION_HOLD: Duration = Duration::from_secs(20);
/// How long a hint stays on screen.
const HINT: Duration = Duration::from_secs(5);
/// Interval at which an emergency alert sounds until the patient confirms it.
const RING_INTERVAL: Duration = Duration::from_secs(10);
/// Time offline after which the patient is warned that monitoring may have stopped. Shorter outages make no sound.
const UNMONITORED_AFTER: Duration = Duration::from_secs(120);
/// Interval at which the monitoring-lost warning sounds until a key is pressed. It is long because the patient may be
/// asleep.
const UNMONITORED_RING_INTERVAL: Duration = Duration::from_secs(3_600);

/// The state of the connection to the gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ConnectionState {
    /// The user is entering a pairing code.
    Asking {
        typed: String,
        why: Option<String>,
    },
    /// The first connection attempt is in progress.
    Connecting,
    Connected,
    /// Disconnected. The next attempt is at `retry_at`, or in progress if that is `None`.
    Waiting {
        reason: String,
        /// The gateway's reason for refusing the connection, if it responded.
        refusal: Option<Refusal>,
        retry_at: Option<Monotonic>,
    },
    /// Offline until the patient asks to reconnect.
    Out {
        reason: String,
    },
    Stopped {
        message: String,
        end: StopReason,
    },
}

/// An action that stops emergency alerts and therefore needs confirmation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConfirmPrompt {
    Close,
    Leave,
}

impl ConfirmPrompt {
    /// Returns the confirmation prompt, including the consequences of answering yes.
    pub(super) fn prompt_text(self, call: Option<&HelpCallStatus>) -> String {
        let text = match self {
            Self::Close => {
                "Close this app? This computer will get no messages or emergency alerts until you start the app again."
            }
            Self::Leave => {
                "Pause messages? This computer will get no messages or emergency alerts until you press r."
            }
        };
        let is_unheard = matches!(call, Some(HelpCallStatus::Sent | HelpCallStatus::NotReached { .. }));
        if is_unheard { format!("YOUR CALL FOR HELP HAS NOT ARRIVED. {text}") } else { text.into() }
    }
}

/// The complete user interface state for one clinic.
#[derive(Debug)]
pub(super) struct Screen {
    /// The patient ID from the command line, shown until the identity is loaded.
    pub(super) asked_for: Option<String>,
    /// The patient ID, once this computer is paired.
    pub(super) patient: Option<String>,
    pub(super) doctor: String,
    pub(super) gateway: String,
    pub(super) names: Names,
    /// The latest status of the patient's devices, and when it arrived.
    pub(super) own: Option<(OwnVitals, Monotonic)>,
    /// Whether a device was sending at the gateway's last report, meaning that the patient relies on being monitored.
    is_watched: bool,
    /// When the connection to the gateway was lost.
    lost: Option<Monotonic>,
    /// The patient's active call for help, if any.
    pub(super) call: Option<HelpCallStatus>,
    /// When the call for help was reported as undelivered or unanswered.
    pub(super) unheard: Option<Monotonic>,
    pub(super) standing: ConnectionState,
    /// When the current connection state began.
    pub(super) since: UnixMillis,
    /// The gateway's latest refusal, which is shown even while connected.
    pub(super) refused: Option<Refusal>,
    /// The pairing code submitted last, shown after a rejection so that the user can check it.
    pub(super) tried: Option<String>,
    /// Whether this computer can store messages, regardless of the connection state.
    pub(super) stores: bool,
    pub(super) session: Option<String>,
    pub(super) epoch: Option<String>,
    pub(super) messages: Messages,
    pub(super) talk: ChatState,
    /// Summaries of all the patient's clinics, including this one; empty if there is only one.
    pub(super) clinics: Vec<Summary>,
    /// A warning about paired clinics that this run does not connect to.
    pub(super) left_out: Option<String>,
    /// The result of verifying the clinic's audit journal.
    pub(super) audit: Verdict,
    /// The event log for the details page, oldest first.
    pub(super) log: VecDeque<(UnixMillis, String)>,
    pub(super) reading: Reading,
    pub(super) question: Option<ConfirmPrompt>,
    /// Why the agent stopped; meaningful only after it has.
    ending: StopReason,
    chosen: Option<AlertId>,
    hint: Option<(String, Monotonic)>,
    pub(super) bell: bool,
    rung: Monotonic,
    /// When the last key was pressed.
    pub(super) pressed: Monotonic,
    /// The provisioning status while the agent runs. `setup_since` is when its state last changed.
    pub(super) setup: Option<View>,
    pub(super) setup_since: Monotonic,
}

impl Screen {
    pub(super) fn new(opening: InitialState, now: Now) -> Self {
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
            standing: ConnectionState::Connecting,
            since: now.wall,
            refused: None,
            tried: None,
            stores: true,
            session: None,
            epoch: None,
            messages: Messages::default(),
            talk: ChatState::default(),
            clinics: Vec::new(),
            left_out: None,
            audit: Verdict::Proved,
            log: VecDeque::new(),
            reading: Reading::opened_by_user(Page::Home, now),
            question: None,
            ending: StopReason::Misused,
            chosen: None,
            hint: None,
            bell: false,
            rung: now.mono,
            pressed: now.mono,
            setup: None,
            setup_since: now.mono,
        }
    }

    /// Updates the screen state from an agent event.
    pub(super) fn apply_event(&mut self, event: &AgentEvent, now: Now) {
        match event {
            AgentEvent::CodeWanted { why } => {
                let refused = self.refused.take().map(|refusal| problems::refusal_message(&refusal));
                let why = why.as_ref().map(|why| refused.unwrap_or_else(|| why.clone()));
                let why = match (why, self.tried.take()) {
                    (Some(why), Some(tried)) => Some(format!("You typed {tried}. {why}")),
                    (why, _) => why,
                };
                self.set_connection_state(ConnectionState::Asking { typed: String::new(), why }, now);
            }
            AgentEvent::Identified { patient, doctor, kept } => {
                self.patient = Some(patient.to_string());
                self.doctor = doctor.to_string();
                self.messages = Messages::of(kept);
                self.talk.forget();
                self.audit = Verdict::Proved;
                if matches!(self.reading.page, Page::Message(_)) && self.open_message().is_none() {
                    self.reading = Reading::opened_automatically(Page::Home, now);
                }
                self.bell = self.messages.next().is_some();
                self.open_next_urgent(now);
            }
            AgentEvent::Names(names) => self.names = names.clone(),
            AgentEvent::OwnVitals(vitals) => {
                self.is_watched = !vitals.quantities.is_empty();
                self.own = Some((vitals.clone(), now.mono));
            }
            AgentEvent::Worn(is_worn) => self.is_watched = *is_worn,
            AgentEvent::Help(call) => self.update_call_status(call, now),
            AgentEvent::Connecting { gateway } => {
                self.gateway.clone_from(gateway);
                match &mut self.standing {
                    ConnectionState::Waiting { retry_at, .. } => *retry_at = None,
                    _ => self.set_connection_state(ConnectionState::Connecting, now),
                }
            }
            AgentEvent::Paired { patient, doctor, folder, .. } => {
                self.patient = Some(patient.to_string());
                self.log_event(now, format!("Paired as {patient} of {doctor}. Keys: {}", folder.display()));
            }
            AgentEvent::Session { session, resumed, protected } => {
                let how = if *resumed { "Session resumed" } else { "Logged in" };
                self.log_event(now, how);
                let safety = if *protected { "post-quantum" } else { "NOT post-quantum" };
                self.session = Some(format!("{session}, TLS {safety}"));
                self.lost = None;
                self.set_connection_state(ConnectionState::Connected, now);
            }
            AgentEvent::Group(epoch) => {
                self.epoch = Some(epoch.to_string());
                self.log_event(now, format!("Ready to decrypt emergency alerts, key epoch {epoch}"));
            }
            AgentEvent::Alert(alert) => self.apply_alert(alert, now),
            AgentEvent::AlertRefused { reason } => self.log_event(now, reason.clone()),
            AgentEvent::GatewayRefused(refusal) => self.refused = Some(refusal.clone()),
            AgentEvent::Refused { reason } => self.log_event(now, reason.clone()),
            AgentEvent::Storage { fault } => {
                let again = "This computer can store messages again.";
                self.log_event(now, fault.as_deref().unwrap_or(again));
                if fault.is_none() {
                    self.show_hint(again, now);
                }
                self.stores = fault.is_none();
            }
            AgentEvent::Acknowledged(id) => {
                self.messages.confirm(*id, now);
                self.open_next_urgent(now);
            }
            AgentEvent::Receipt { stage, .. } => self.log_event(now, format!("Receipt sent: {stage}")),
            AgentEvent::Disconnected { reason, stays_out } => {
                self.log_event(now, format!("Disconnected: {reason}"));
                self.disconnect(now);
                self.refused = None;
                if *stays_out {
                    self.set_connection_state(ConnectionState::Out { reason: reason.clone() }, now);
                }
            }
            AgentEvent::Waiting { reason, retry } => self.wait(reason, *retry, now),
            AgentEvent::Conversation(conversation) => self.bell |= self.talk.apply_update(conversation),
            AgentEvent::FileRefused => self.talk.file_refused = Some(self.talk.answers + 1),
            AgentEvent::MessagesLost { reason } => self.talk.losses.push(reason.clone()),
            AgentEvent::LeftOut(doctors) => self.left_out = Some(wording::skipped_clinics(doctors)),
            AgentEvent::Audit(standing) => self.audit = standing.verdict,
            AgentEvent::MessageKept => self.talk.answer(None),
            AgentEvent::MessageRefused { reason } => self.talk.answer(Some(reason.clone())),
            AgentEvent::ConversationFault(fault) => self.talk.fault.clone_from(fault),
            AgentEvent::Converses(converses) => self.talk.is_deaf = !converses,
            AgentEvent::Ends(ending) => self.ending = *ending,
            AgentEvent::Stopped { message } => {
                self.log_event(now, message.clone());
                self.disconnect(now);
                self.refused = None;
                self.set_connection_state(
                    ConnectionState::Stopped { message: message.clone(), end: self.ending },
                    now,
                );
                if self.call.is_some() {
                    self.update_call_status(
                        &HelpCallStatus::NotReached { phone: self.names.phone.clone() },
                        now,
                    );
                }
            }
        }
    }

    fn apply_alert(&mut self, alert: &AlertNotice, now: Now) {
        if alert.repeated {
            return self.log_event(now, "Duplicate message received");
        }
        self.log_event(now, "Message received");
        if self.reading.page == Page::Home {
            // Keep the selection if the user is active and may be about to press Enter. Otherwise select the new
            // message.
            let is_used = now.mono.since(self.pressed) < SELECTION_HOLD;
            self.chosen = self.chosen().filter(|_| is_used);
        }
        self.messages.add(alert, now);
        self.hint = None;
        self.bell |= !alert.cancelled;
        if alert.cancels.is_some_and(|id| self.reading.page == Page::Message(id)) {
            // Reopen the alert, so that the patient reading it sees at once that it is cancelled.
            self.reading = Reading::opened_automatically(self.reading.page, now);
        }
        self.open_next_urgent(now);
    }

    fn wait(&mut self, reason: &str, retry: Duration, now: Now) {
        self.disconnect(now);
        // Any refusal event arrives just before the waiting event that it causes.
        let refusal = self.refused.take();
        if refusal.is_some() {
            // A refusal shows that the gateway is running and can monitor devices, so restart the outage timer.
            self.lost = Some(now.mono);
        }
        // Refusals and disconnects have already been logged by their own events.
        if refusal.is_none() && self.standing != ConnectionState::Connected {
            self.log_event(now, reason);
        }
        let since = self.since;
        let goes_on = matches!(self.standing, ConnectionState::Waiting { .. } | ConnectionState::Connecting);
        let retry_at = Some(now.mono + retry);
        self.set_connection_state(
            ConnectionState::Waiting { reason: reason.to_owned(), refusal, retry_at },
            now,
        );
        if goes_on {
            self.since = since;
        }
    }

    fn disconnect(&mut self, now: Now) {
        self.lost.get_or_insert(now.mono);
        (self.session, self.epoch, self.own) = (None, None, None);
    }

    fn set_connection_state(&mut self, standing: ConnectionState, now: Now) {
        self.since = now.wall;
        self.standing = standing;
        self.hint = None;
    }

    /// Appends to the event log. An entry that starts like the previous one replaces it, so that retries do not fill
    /// the log.
    pub(super) fn log_event(&mut self, now: Now, text: impl Into<String>) {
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

    /// Opens the next full-screen alert, unless an earlier alert or cancellation still awaits confirmation.
    fn open_next_urgent(&mut self, now: Now) {
        let next = self.messages.next().map(|message| message.notice.id);
        if let Some(next) = next.filter(|_| !self.awaits_confirmation()) {
            self.reading = Reading::opened_automatically(Page::Message(next), now);
            self.question = None;
        }
    }

    /// Whether a full-screen alert is awaiting the patient's confirmation.
    pub(super) fn awaits_confirmation(&self) -> bool {
        let Page::Message(open) = self.reading.page else { return false };
        self.reading.came_by_itself
            && self.messages.with_cancellation(open).any(|message| self.messages.takes_screen(message))
    }

    /// Returns the message that is open on screen, if any.
    pub(super) fn open_message(&self) -> Option<&Message> {
        match self.reading.page {
            Page::Message(id) => self.messages.get(id),
            _ => None,
        }
    }

    /// Opens the page that the user requested, unless an emergency alert is waiting.
    pub(super) fn open(&mut self, page: Page, now: Now) {
        self.reading = Reading::opened_by_user(page, now);
        self.offer_new();
        self.open_next_urgent(now);
    }

    /// Whether letter keys currently enter text (a pairing code or a message) instead of acting as shortcuts.
    pub(super) fn is_typing(&self) -> bool {
        match self.reading.page {
            Page::Home => matches!(self.standing, ConnectionState::Asking { .. }),
            Page::Talk => self.question.is_none() && !matches!(self.talk.mode, Mode::Withdraw(_)),
            _ => false,
        }
    }

    /// Records a key press and returns whether it may only have woken the display. If so, the reading timer restarts
    /// and the caller should ignore the key.
    pub(super) fn wakes(&mut self, now: Now) -> bool {
        let was_dark = now.mono.since(self.pressed) >= DISPLAY_SLEEP_AFTER;
        self.pressed = now.mono;
        // Never discard a key during text entry: a pairing code may be dictated slowly, and typed letters are
        // harmless.
        if !was_dark || self.is_typing() {
            return false;
        }
        if self.reading.page == Page::Home {
            self.reading = Reading::opened_automatically(Page::Home, now);
            self.offer_new();
        }
        self.reading.begin_again(now);
        true
    }

    /// Acknowledges the open alert once it has been read. The callback forwards each ID to the agent, and returns false
    /// to have it retried later.
    pub(super) fn confirm(&mut self, now: Now, mut send_receipt: impl FnMut(AlertId) -> bool) {
        let Page::Message(id) = self.reading.page else { return };
        if !self.reading.is_read() {
            return;
        }
        let unread = self.messages.with_cancellation(id).filter(|message| !message.notice.acknowledged);
        for id in unread.map(|message| message.notice.id).collect::<Vec<_>>() {
            if !send_receipt(id) {
                return;
            }
            self.messages.confirm(id, now);
        }
        if self.reading.came_by_itself {
            // Treat the home page as opened automatically, so that a key still held down does not open another
            // message.
            self.reading = Reading::opened_automatically(Page::Home, now);
            self.offer_new();
        }
        self.open_next_urgent(now);
    }

    /// Opens the oldest unread message automatically, for screen reader users in plain mode.
    pub(super) fn open_oldest_unread(&mut self, now: Now) {
        let new = self.messages.newest_first().filter(|message| message.is_new()).last();
        if let Some(new) = new.filter(|_| self.reading.page == Page::Home) {
            self.reading = Reading::opened_automatically(Page::Message(new.notice.id), now);
        }
    }

    /// Returns the message that Enter opens: the selected one, else the newest unread, else the newest.
    pub(super) fn chosen(&self) -> Option<AlertId> {
        let new = self.messages.newest_first().find(|message| message.is_new());
        let next = new.or_else(|| self.messages.newest_first().next());
        self.chosen.or_else(|| next.map(|message| message.notice.id))
    }

    /// Clears the selection if there is an unread message, so that Enter opens that message.
    fn offer_new(&mut self) {
        if self.reading.page == Page::Home && self.messages.newest_first().any(Message::is_new) {
            self.chosen = None;
        }
    }

    /// Moves the selection to the next older or newer message.
    pub(super) fn choose(&mut self, older: bool) {
        let ids: Vec<_> = self.messages.newest_first().map(|message| message.notice.id).collect();
        let at = ids.iter().position(|id| Some(*id) == self.chosen()).unwrap_or_default();
        let next = if older { at + 1 } else { at.saturating_sub(1) };
        self.chosen = ids.get(next).or_else(|| ids.last()).copied();
    }

    /// Shows a hint for a few seconds, or until the next key press or state change.
    pub(super) fn show_hint(&mut self, hint: impl Into<String>, now: Now) {
        self.hint = Some((hint.into(), now.mono));
    }

    pub(super) fn forget_hint(&mut self) {
        self.hint = None;
    }

    pub(super) const fn has_hint(&self) -> bool {
        self.hint.is_some()
    }

    pub(super) fn hint(&self, now: Now) -> Option<&str> {
        let hint = self.hint.as_ref().filter(|(_, shown_at)| now.mono.since(*shown_at) < HINT);
        hint.map(|(text, _)| text.as_str())
    }

    /// Returns when the monitoring-lost warning became due, or `None` if it does not apply.
    fn unmonitored_since(&self, now: Now) -> Option<Monotonic> {
        let is_lost = matches!(self.standing, ConnectionState::Waiting { refusal: None, .. });
        let since = self.lost.filter(|_| is_lost && self.is_watched)? + UNMONITORED_AFTER;
        Some(since).filter(|since| now.mono >= *since)
    }

    pub(super) fn is_unmonitored(&self, now: Now) -> bool {
        self.unmonitored_since(now).is_some()
    }

    /// Returns the priority of the sound to play now, if any. A message or cancellation sounds once, an unconfirmed
    /// emergency repeatedly, and lost monitoring hourly.
    pub(super) fn rings(&mut self, now: Now) -> Option<Priority> {
        let quiet = now.mono.since(self.rung);
        let is_emergency = self.messages.unread_emergencies().next().is_some();
        let is_unseen = self.unmonitored_since(now).is_some_and(|since| {
            self.rung < since || (self.pressed < since && quiet >= UNMONITORED_RING_INTERVAL)
        });
        // Any key silences the sound for a failed call for help, so that the patient can telephone. The sound repeats
        // only while that call is active, because only then does the web page have a button to stop it.
        let again = self.call.is_some() && quiet >= RING_INTERVAL;
        let is_unheard =
            self.unheard.is_some_and(|since| self.rung < since || (self.pressed < since && again));
        let is_due = std::mem::take(&mut self.bell)
            || is_unseen
            || is_unheard
            || (is_emergency && quiet >= RING_INTERVAL);
        if !is_due {
            return None;
        }
        self.rung = now.mono;
        if is_unseen && self.reading.is_read() {
            // Return to the home page, so that anyone responding to the sound sees its cause.
            self.reading = Reading::opened_automatically(Page::Home, now);
        }
        Some(match (is_emergency || is_unheard, is_unseen) {
            (true, _) => Priority::High,
            (false, true) => Priority::Medium,
            (false, false) => Priority::Low,
        })
    }

    pub(super) const fn is_stopped(&self) -> bool {
        matches!(self.standing, ConnectionState::Stopped { .. })
    }

    /// Whether the clinic has revoked this computer's access, as at discharge, either during this run or earlier.
    pub(super) const fn is_revoked(&self) -> bool {
        matches!(
            self.standing,
            ConnectionState::Stopped { end: StopReason::Revoked, .. }
                | ConnectionState::Waiting { refusal: Some(Refusal::NotPaired), .. }
        )
    }

    /// Whether the client is disconnected and the user can trigger a reconnection.
    pub(super) const fn can_reconnect(&self) -> bool {
        matches!(self.standing, ConnectionState::Out { .. } | ConnectionState::Waiting { .. })
    }

    /// Returns the lines of the key help, omitting keys that cannot work after this computer's access is revoked.
    pub(super) fn offered<'a>(&self, keys: &'a str) -> Vec<&'a str> {
        let works = |line: &&str| match line.split([' ', ',', ':']).next() {
            Some("h" | "x") => self.can_call(),
            Some("r" | "1") => self.can_reconnect(),
            Some("w" | "f" | "t") => false,
            _ => true,
        };
        keys.lines().filter(|line| !self.is_revoked() || works(line)).collect()
    }

    /// Whether closing the app would make the patient miss messages, because it is connected or will reconnect
    /// automatically.
    pub(super) const fn loses_by_closing(&self) -> bool {
        self.has_active_agent() && !self.is_revoked() && !matches!(self.standing, ConnectionState::Out { .. })
    }
}
