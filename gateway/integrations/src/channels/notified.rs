//! Decides which notifications are due by comparing the current alarms with those already sent to one staff member on
//! one channel. Current alarms are tracked individually; missed ones are only counted. No I/O.

use std::collections::BTreeSet;

use alarms::{Condition, EscalationStage, Priority, State};
use gateway_model::view::ChannelKind;
use gateway_ward::StaffCall;
use host::entropy::system_rng;
use rand_core::Rng;
use serde::{Deserialize, Serialize};

use super::{delivery::Notification, messages, messages::Recipient};

pub(super) const ACCEPT_ACTION: &str = "take";
pub(super) const ESCALATE_ACTION: &str = "pass";
/// Minimum milliseconds between notifications caused by an alarm that keeps clearing and recurring.
const RECURRENCE_INTERVAL_MS: u64 = 60_000;
/// How often an unaccepted alarm rings again if it is or was of high priority.
const REPEAT_HIGH_MS: u64 = 120_000;
/// How often an unaccepted medium-priority alarm rings again.
const REPEAT_MEDIUM_MS: u64 = 600_000;
/// Minimum interval between two repeat notifications on a channel, however many alarms are waiting, because providers
/// rate-limit senders.
const REPEAT_SPACING_MS: u64 = 60_000;
/// How many resolved or superseded notifications may wait for their final update while the server is throttled.
const MAX_DELAYED_UPDATES: usize = 20;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Notified {
    /// Pending and sent notifications, oldest first.
    entries: Vec<Entry>,
    /// Number of alarms that were accepted or resolved before their notification could be delivered.
    missed: u64,
    /// When the last repeat was queued, in Unix milliseconds.
    #[serde(default)]
    repeated: u64,
}

/// One audible alarm notification.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Entry {
    id: String,
    alarm: (u64, u64),
    /// The escalation's start time and current stage. A change in either triggers a new notification.
    round: (u64, Option<EscalationStage>),
    /// The alarm's lowest priority since this notification. A rise above it counts as a recurrence and triggers a new
    /// notification; `came_back` is when that last happened.
    priority: Priority,
    came_back: Option<u64>,
    /// Whether the alarm has been latched since this notification.
    #[serde(default)]
    was_latched: bool,
    /// When the notification was sent, in Unix milliseconds.
    #[serde(default)]
    rung: u64,
    /// Whether this is a repeat notification. Repeats add no information, so they stay out of the alarm's history and
    /// the journal.
    #[serde(default)]
    is_repeat: bool,
    /// Whether the alarm's data is simulated. Saved because after a restart the ward does not know until the device
    /// reconnects.
    simulated: bool,
    /// The sent message's id and the alarm state that it shows, or `None` if it has not been sent.
    sent: Option<(i32, String)>,
    /// The last reason for non-delivery recorded in the alarm's history.
    excuse: Option<UndeliveredReason>,
    /// The token that the message's buttons must return. It is not saved, so a restart invalidates earlier presses.
    #[serde(skip)]
    ticket: String,
    /// The patient and alarm description. It is not saved, so that the table holds no patient data.
    #[serde(skip)]
    about: Option<String>,
    #[serde(skip)]
    owner: Option<String>,
    #[serde(skip)]
    patient: Option<String>,
    #[serde(skip)]
    condition: Option<Condition>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum UndeliveredReason {
    Quiet,
    Down,
}

/// The next notification to send, and the state change to apply once it is confirmed.
#[derive(Debug)]
pub(super) struct DueNotification {
    pub(super) note: Notification,
    pub(super) what: NotificationKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum NotificationKind {
    /// An audible alarm notification. `shows` is a fingerprint of the alarm state in the message, and `is_new` means
    /// that this or another due alarm has not been attempted yet.
    Ring {
        alarm: u64,
        shows: String,
        is_new: bool,
        is_repeat: bool,
        at: u64,
    },
    Change {
        shows: String,
    },
    Close,
    Missed(u64),
}

/// Returns an unguessable random id.
pub(super) fn random_id() -> String {
    format!("{:016x}", system_rng().next_u64())
}

const fn key(call: &StaffCall) -> (u64, u64) {
    (call.alarm.alarm, call.began.0)
}

fn is_due(call: &StaffCall, reader: &Recipient, is_quiet: bool) -> bool {
    call.asks(&reader.name) && (!is_quiet || call.breaks_quiet_of(&reader.name))
}

impl Entry {
    fn call<'a>(&self, calls: &'a [StaffCall]) -> Option<&'a StaffCall> {
        calls.iter().find(|call| key(call) == self.alarm)
    }

    /// Returns whether `call` has replaced this entry's alarm: it includes that alarm, or is the same patient's ongoing
    /// cardiac arrest or ongoing alarm of the same condition. The message must then not say "Resolved".
    fn is_continued_by(&self, call: &StaffCall) -> bool {
        call.included.contains(&self.alarm.0)
            || call.alarm.patient == self.patient
                && (call.alarm.condition.is_arrest() || Some(call.alarm.condition) == self.condition)
                && call.alarm.is_ongoing()
    }

    /// Returns the current alarm message and a fingerprint that changes when the sent message needs editing. A new
    /// measured value alone does not change the fingerprint.
    fn note(&self, call: &StaffCall, reader: &Recipient) -> (Notification, String) {
        let (owner, name) = (call.alarm.owner.as_deref(), reader.name.as_str());
        let mut note =
            Notification { thread: Some(self.id.clone()), ..messages::alarm(call, self.simulated, reader) };
        let included: String = call.included.iter().map(json_of).collect();
        if !reader.has_buttons() {
            return (note, json_of(&owner) + &included);
        }
        let button =
            |label, what| (label, format!("{what}:{}:{}:{}", self.alarm.0, self.alarm.1, self.ticket));
        note.buttons.extend(owner.is_none().then(|| button("Accept", ACCEPT_ACTION)));
        note.buttons.extend(may_escalate(call, name).then(|| button("Escalate", ESCALATE_ACTION)));
        let shows = json_of(&(&call.alarm.call, call.alarm.state, call.alarm.priority, &note.buttons));
        (note, shows + &included)
    }
}

/// Returns whether `name` may escalate the alarm. Only its owner or a currently notified staff member may, so that no
/// colleague's turn is skipped.
pub(super) fn may_escalate(call: &StaffCall, name: &str) -> bool {
    call.alarm.owner.as_deref() == Some(name) || call.asks(name) && !call.passed.contains(name)
}

pub(super) fn json_of(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

impl Notified {
    /// Updates the notification entries to match the current alarms.
    pub(super) fn update(&mut self, calls: &[StaffCall], reader: &Recipient) {
        for call in calls.iter().filter(|call| call.asks(&reader.name)) {
            let (alarm, round) = (key(call), (call.asked_since.0, call.alarm.call.clone()));
            let (priority, now) = (call.alarm.priority, reader.now.0);
            let last = self.entries.iter_mut().rfind(|entry| entry.alarm == alarm);
            let came_back = last.as_ref().and_then(|last| last.came_back);
            let is_latched = call.alarm.state == State::Latched;
            let is_back =
                last.as_ref().is_some_and(|last| priority > last.priority || last.was_latched && !is_latched)
                    && came_back.is_none_or(|then| now.abs_diff(then) >= RECURRENCE_INTERVAL_MS);
            match last {
                Some(owed) if owed.sent.is_none() => {
                    owed.is_repeat &= owed.round == round;
                    (owed.round, owed.priority, owed.was_latched) = (round, priority, is_latched);
                }
                Some(last) if last.round == round && !is_back => {
                    last.priority = last.priority.min(priority);
                    last.was_latched |= is_latched;
                }
                last => {
                    let simulated = last.is_some_and(|last| last.simulated);
                    self.entries.push(Entry {
                        id: random_id(),
                        alarm,
                        round,
                        priority,
                        came_back: is_back.then_some(now).or(came_back),
                        was_latched: is_latched,
                        rung: 0,
                        is_repeat: false,
                        simulated,
                        sent: None,
                        excuse: None,
                        ticket: random_id(),
                        about: None,
                        owner: None,
                        patient: None,
                        condition: None,
                    });
                }
            }
        }
        let shown: Vec<_> =
            self.entries.iter().filter(|entry| entry.sent.is_some()).map(|entry| entry.alarm).collect();
        self.entries.retain_mut(|entry| {
            let call = entry.call(calls);
            if !call.is_some_and(|call| call.asks(&reader.name)) {
                // Clear the stage so that the staff member is notified again if the alarm recurs or escalates back to
                // them.
                entry.round.1 = None;
            }
            if let Some(call) = call {
                entry.simulated |= call.simulated;
                entry.about = Some(messages::about(&call.alarm, entry.simulated, reader));
                entry.owner.clone_from(&call.alarm.owner);
                entry.patient.clone_from(&call.alarm.patient);
                entry.condition = Some(call.alarm.condition);
            }
            if entry.ticket.is_empty() {
                entry.ticket = random_id();
            }
            let stays = entry.sent.is_some() || call.is_some_and(|call| call.alarm.owner.is_none());
            self.missed += u64::from(!stays && entry.excuse.is_some() && !shown.contains(&entry.alarm));
            stays
        });
    }

    /// Queues a repeat of the unaccepted alarm that is most overdue.
    fn repeat(&mut self, calls: &[StaffCall], reader: &Recipient, is_quiet: bool) {
        let now = reader.now.0;
        // A clock that was set back must not silence the phone.
        let has_passed = |then: u64, time| now.checked_sub(then).is_none_or(|passed| passed >= time);
        if !has_passed(self.repeated, REPEAT_SPACING_MS) {
            return;
        }
        let mut overdue = Vec::new();
        for call in calls.iter().filter(|call| is_due(call, reader, is_quiet)) {
            let last = self.entries.iter().rfind(|entry| entry.alarm == key(call));
            // Skip alarms with an unsent notification, so that repeats do not pile up during an outage.
            let Some(last) = last.filter(|last| last.sent.is_some()) else { return };
            let interval = if call.was_high { REPEAT_HIGH_MS } else { REPEAT_MEDIUM_MS };
            overdue.extend(has_passed(last.rung, interval).then_some((interval, last)));
        }
        if let Some((_, last)) =
            overdue.into_iter().min_by_key(|(interval, last)| last.rung.saturating_add(*interval))
        {
            let repeat = Entry { id: random_id(), sent: None, excuse: None, is_repeat: true, ..last.clone() };
            self.entries.push(repeat);
            self.repeated = now;
        }
    }

    /// Returns the next due notification: first alarms for this recipient by urgency, then updates, then the count of
    /// missed alarms.
    pub(super) fn next(
        &mut self,
        calls: &[StaffCall],
        reader: &Recipient,
        is_quiet: bool,
    ) -> Option<DueNotification> {
        self.repeat(calls, reader, is_quiet);
        for call in calls.iter().filter(|call| is_due(call, reader, is_quiet)) {
            if let Some(owed) =
                self.entries.iter().find(|entry| entry.alarm == key(call) && entry.sent.is_none())
            {
                let (note, shows) = owed.note(call, reader);
                let what = NotificationKind::Ring {
                    alarm: owed.alarm.0,
                    shows,
                    is_new: self.entries.iter().any(|entry| {
                        entry.sent.is_none()
                            && entry.excuse != Some(UndeliveredReason::Down)
                            && entry.call(calls).is_some_and(|call| is_due(call, reader, is_quiet))
                    }),
                    is_repeat: owed.is_repeat,
                    at: reader.now.0,
                };
                return Some(DueNotification {
                    note: Notification { rings: Some(call.alarm.priority), ..note },
                    what,
                });
            }
        }
        let mut at = 0;
        while let Some(entry) = self.entries.get(at) {
            at += 1;
            let Some((message, shown)) = &entry.sent else { continue };
            let has_newer =
                self.entries.iter().skip(at).any(|later| later.alarm == entry.alarm && later.sent.is_some());
            let continuation =
                || calls.iter().find(|call| entry.is_continued_by(call)).map(|call| call.alarm.alarm);
            let successor = if has_newer {
                Some(entry.alarm.0)
            } else {
                entry.call(calls).is_none().then(continuation).flatten()
            };
            let (note, what) = match entry.call(calls).filter(|_| !has_newer) {
                Some(call) => match entry.note(call, reader) {
                    (_, shows) if shows == *shown => continue,
                    (note, shows) => (note, NotificationKind::Change { shows }),
                },
                // An email cannot be edited, and the newer one supersedes it, so send no update.
                None if successor.is_some() && reader.kind == ChannelKind::Mail => {
                    at -= 1;
                    self.entries.remove(at);
                    continue;
                }
                None => (
                    messages::closed(
                        entry.alarm.0,
                        entry.about.as_deref(),
                        entry.owner.as_deref(),
                        successor,
                    ),
                    NotificationKind::Close,
                ),
            };
            let note = Notification { thread: Some(entry.id.clone()), replaces: Some(*message), ..note };
            return Some(DueNotification { note, what });
        }
        (self.missed > 0 && !is_quiet).then(|| DueNotification {
            note: messages::missed(self.missed, calls.len()),
            what: NotificationKind::Missed(self.missed),
        })
    }

    /// Forgets the oldest resolved or superseded notifications, so that delayed updates cannot accumulate.
    pub(super) fn drop_excess_updates(&mut self, calls: &[StaffCall]) {
        let (mut seen, mut delayed) = (BTreeSet::new(), 0);
        self.entries.reverse();
        self.entries.retain(|entry| {
            let is_obsolete =
                entry.sent.is_some() && (!seen.insert(entry.alarm) || entry.call(calls).is_none());
            delayed += usize::from(is_obsolete);
            !is_obsolete || delayed <= MAX_DELAYED_UPDATES
        });
        self.entries.reverse();
    }

    /// Records that the server accepted the notification under the id `message`.
    pub(super) fn confirm(&mut self, DueNotification { note, what }: DueNotification, message: i32) {
        let is_it = |entry: &Entry| note.thread.as_ref() == Some(&entry.id);
        let rung = if let NotificationKind::Ring { at, .. } = what { Some(at) } else { None };
        match what {
            NotificationKind::Ring { shows, .. } | NotificationKind::Change { shows } => {
                if let Some(entry) = self.entries.iter_mut().find(|entry| is_it(entry)) {
                    entry.sent = Some((message, shows));
                    entry.rung = rung.unwrap_or(entry.rung);
                }
            }
            NotificationKind::Close => self.entries.retain(|entry| !is_it(entry)),
            NotificationKind::Missed(count) => self.missed -= count,
        }
    }

    /// Marks pending notifications as undelivered because of `why`, and returns the alarms for which that reason is
    /// new.
    pub(super) fn mark_undelivered(
        &mut self,
        why: UndeliveredReason,
        calls: &[StaffCall],
        reader: &Recipient,
        is_quiet: bool,
    ) -> Vec<u64> {
        let is_so = |call: &StaffCall| {
            call.asks(&reader.name) && is_due(call, reader, is_quiet) == (why == UndeliveredReason::Down)
        };
        let owed = self
            .entries
            .iter_mut()
            .filter(|entry| entry.sent.is_none() && entry.call(calls).is_some_and(is_so));
        owed.filter_map(|entry| {
            (entry.excuse.replace(why) != Some(why) && !entry.is_repeat).then_some(entry.alarm.0)
        })
        .collect()
    }

    /// Validates a button's single-use token. If valid, it is replaced so that the message gets new buttons.
    pub(super) fn redeem_ticket(&mut self, alarm: (u64, u64), ticket: &str) -> bool {
        let mut of_alarm = self.entries.iter().filter(|entry| entry.alarm == alarm);
        let is_good = !ticket.is_empty() && of_alarm.any(|entry| entry.ticket == ticket);
        for entry in self.entries.iter_mut().filter(|entry| is_good && entry.alarm == alarm) {
            entry.ticket = random_id();
        }
        is_good
    }

    /// Invalidates all buttons sent so far.
    pub(super) fn invalidate_buttons(&mut self) {
        self.entries.iter_mut().for_each(|entry| entry.ticket = random_id());
    }
}

#[cfg(test)]
mod tests;
