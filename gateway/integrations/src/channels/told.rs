//! What one person was told on one channel, against how the alarms stand: the difference is what is due. A value without clock or
//! socket; it has an entry for each call that matters now, and of all earlier ones a count.

use alarms::{Priority, Standing, State};
use gateway_model::view::ChannelKind;
use gateway_ward::Calling;
use host::entropy::system_rng;
use rand_core::Rng;
use serde::{Deserialize, Serialize};

use super::{wire::Note, words, words::Reader};

pub(super) const TAKE: &str = "take";
pub(super) const PASS: &str = "pass";
/// What comes and goes rings for that once in so many milliseconds.
const COMES_BACK_MS: u64 = 60_000;
/// How often an unaccepted alarm rings again if it is or was of high priority.
const REPEAT_HIGH_MS: u64 = 120_000;
/// The same for medium priority.
const REPEAT_MEDIUM_MS: u64 = 600_000;
/// Least time between two repeats on a channel, however many alarms wait: providers limit their senders.
const REPEAT_SPACING_MS: u64 = 60_000;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Notified {
    /// The oldest first.
    entries: Vec<Entry>,
    /// Alarms that asked for them in vain, and do not any more.
    missed: u64,
    /// When the last repeat was queued, in Unix milliseconds.
    #[serde(default)]
    repeated: u64,
}

/// One message that rings.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Entry {
    id: String,
    alarm: (u64, u64),
    /// Since when people are asked, and how far that has come: when either changes, it rings again.
    round: (u64, Option<Standing>),
    /// The lowest since it rang: what was over and comes back rings again. And when it last did for that.
    priority: Priority,
    came_back: Option<u64>,
    /// Whether the alarm has been latched since it rang.
    #[serde(default)]
    was_latched: bool,
    /// When it rang, in Unix milliseconds.
    #[serde(default)]
    rung: u64,
    /// A repeat says nothing new, so it stays out of the alarm's history and the journal.
    #[serde(default)]
    is_repeat: bool,
    /// After a restart the ward knows it only when the device is back.
    simulated: bool,
    /// The message, and how it says that the alarm stands; `None`: it is owed.
    sent: Option<(i32, String)>,
    /// The last reason for which the alarm's history says that they were not told.
    excuse: Option<Excuse>,
    /// What its buttons must send back. It is never kept: no press of before a restart counts.
    #[serde(skip)]
    ticket: String,
    /// What it was about. Never kept either: the table has nothing of a patient.
    #[serde(skip)]
    about: Option<String>,
    #[serde(skip)]
    owner: Option<String>,
    #[serde(skip)]
    patient: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Excuse {
    Quiet,
    Down,
}

/// What is to be sent next, and what it is when it is confirmed.
#[derive(Debug)]
pub(super) struct Due {
    pub(super) note: Note,
    pub(super) what: What,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum What {
    /// The entry is sent, and shows this. `is_new`: it has not failed yet.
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

/// What nobody can guess.
pub(super) fn drawn() -> String {
    format!("{:016x}", system_rng().next_u64())
}

const fn key(call: &Calling) -> (u64, u64) {
    (call.alarm.alarm, call.began.0)
}

fn is_due(call: &Calling, reader: &Reader, is_quiet: bool) -> bool {
    call.asks(&reader.name) && (!is_quiet || call.breaks_quiet_of(&reader.name))
}

impl Entry {
    fn call<'a>(&self, calls: &'a [Calling]) -> Option<&'a Calling> {
        calls.iter().find(|call| key(call) == self.alarm)
    }

    /// Whether another call continues this one, so that its message must not say "Over".
    fn gives_way_to(&self, call: &Calling) -> bool {
        call.included.contains(&self.alarm.0)
            || call.alarm.patient == self.patient
                && call.alarm.condition.is_arrest()
                && call.alarm.is_ongoing()
    }

    /// The message as it should be, and what of that is worth an edit: a value that moves is not.
    fn note(&self, call: &Calling, reader: &Reader) -> (Note, String) {
        let (owner, name) = (call.alarm.owner.as_deref(), reader.name.as_str());
        let mut note = Note { thread: Some(self.id.clone()), ..words::alarm(call, self.simulated, reader) };
        let included: String = call.included.iter().map(json_of).collect();
        if !reader.has_buttons() {
            return (note, json_of(&owner) + &included);
        }
        let button =
            |label, what| (label, format!("{what}:{}:{}:{}", self.alarm.0, self.alarm.1, self.ticket));
        note.buttons.extend(owner.is_none().then(|| button("I take it", TAKE)));
        note.buttons.extend(may_pass(call, name).then(|| button("Pass on", PASS)));
        let shows = json_of(&(&call.alarm.call, call.alarm.state, call.alarm.priority, &note.buttons));
        (note, shows + &included)
    }
}

/// Passing on by who is not asked would take the turn from who is.
pub(super) fn may_pass(call: &Calling, name: &str) -> bool {
    call.alarm.owner.as_deref() == Some(name) || call.asks(name) && !call.passed.contains(name)
}

pub(super) fn json_of(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

impl Notified {
    /// Takes note of how the alarms stand.
    pub(super) fn look(&mut self, calls: &[Calling], reader: &Reader) {
        for call in calls.iter().filter(|call| call.asks(&reader.name)) {
            let (alarm, round) = (key(call), (call.asked_since.0, call.alarm.call.clone()));
            let (priority, now) = (call.alarm.priority, reader.now.0);
            let last = self.entries.iter_mut().rfind(|entry| entry.alarm == alarm);
            let came_back = last.as_ref().and_then(|last| last.came_back);
            let is_latched = call.alarm.state == State::Latched;
            let is_back =
                last.as_ref().is_some_and(|last| priority > last.priority || last.was_latched && !is_latched)
                    && came_back.is_none_or(|then| now.abs_diff(then) >= COMES_BACK_MS);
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
                        id: drawn(),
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
                        ticket: drawn(),
                        about: None,
                        owner: None,
                        patient: None,
                    });
                }
            }
        }
        let shown: Vec<_> =
            self.entries.iter().filter(|entry| entry.sent.is_some()).map(|entry| entry.alarm).collect();
        self.entries.retain_mut(|entry| {
            let call = entry.call(calls);
            if !call.is_some_and(|call| call.asks(&reader.name)) {
                // It rings again when the turn or the alarm comes back.
                entry.round.1 = None;
            }
            if let Some(call) = call {
                entry.simulated |= call.simulated;
                entry.about = Some(words::about(&call.alarm, entry.simulated, reader));
                entry.owner.clone_from(&call.alarm.owner);
                entry.patient.clone_from(&call.alarm.patient);
            }
            if entry.ticket.is_empty() {
                entry.ticket = drawn();
            }
            let stays = entry.sent.is_some() || call.is_some_and(|call| call.alarm.owner.is_none());
            self.missed += u64::from(!stays && entry.excuse.is_some() && !shown.contains(&entry.alarm));
            stays
        });
    }

    /// Queues a repeat of the unaccepted alarm that is most overdue.
    fn repeat(&mut self, calls: &[Calling], reader: &Reader, is_quiet: bool) {
        let now = reader.now.0;
        // A clock that was set back must not silence the phone.
        let has_passed = |then: u64, time| now.checked_sub(then).is_none_or(|passed| passed >= time);
        if !has_passed(self.repeated, REPEAT_SPACING_MS) {
            return;
        }
        let mut overdue = Vec::new();
        for call in calls.iter().filter(|call| is_due(call, reader, is_quiet)) {
            let last = self.entries.iter().rfind(|entry| entry.alarm == key(call));
            // The phone is about to ring anyway, and repeats must not pile up during an outage.
            let Some(last) = last.filter(|last| last.sent.is_some()) else { return };
            let interval = if call.was_high { REPEAT_HIGH_MS } else { REPEAT_MEDIUM_MS };
            overdue.extend(has_passed(last.rung, interval).then_some((interval, last)));
        }
        if let Some((_, last)) =
            overdue.into_iter().min_by_key(|(interval, last)| last.rung.saturating_add(*interval))
        {
            let repeat = Entry { id: drawn(), sent: None, excuse: None, is_repeat: true, ..last.clone() };
            self.entries.push(repeat);
            self.repeated = now;
        }
    }

    /// What asks for them comes first, the most urgent before all; then what has changed; then what they missed.
    pub(super) fn next(&mut self, calls: &[Calling], reader: &Reader, is_quiet: bool) -> Option<Due> {
        self.repeat(calls, reader, is_quiet);
        for call in calls.iter().filter(|call| is_due(call, reader, is_quiet)) {
            if let Some(owed) =
                self.entries.iter().find(|entry| entry.alarm == key(call) && entry.sent.is_none())
            {
                let (note, shows) = owed.note(call, reader);
                let what = What::Ring {
                    alarm: owed.alarm.0,
                    shows,
                    is_new: owed.excuse != Some(Excuse::Down),
                    is_repeat: owed.is_repeat,
                    at: reader.now.0,
                };
                return Some(Due { note: Note { rings: Some(call.alarm.priority), ..note }, what });
            }
        }
        let mut at = 0;
        while let Some(entry) = self.entries.get(at) {
            at += 1;
            let Some((message, shown)) = &entry.sent else { continue };
            let is_again =
                self.entries.iter().skip(at).any(|later| later.alarm == entry.alarm && later.sent.is_some())
                    || entry.call(calls).is_none() && calls.iter().any(|call| entry.gives_way_to(call));
            let (note, what) = match entry.call(calls).filter(|_| !is_again) {
                Some(call) => match entry.note(call, reader) {
                    (_, shows) if shows == *shown => continue,
                    (note, shows) => (note, What::Change { shows }),
                },
                // A mail cannot be changed, and the newer one says it all.
                None if is_again && reader.kind == ChannelKind::Mail => {
                    at -= 1;
                    self.entries.remove(at);
                    continue;
                }
                None => (
                    words::closed(entry.alarm.0, entry.about.as_deref(), entry.owner.as_deref(), is_again),
                    What::Close,
                ),
            };
            let note = Note { thread: Some(entry.id.clone()), replaces: Some(*message), ..note };
            return Some(Due { note, what });
        }
        (self.missed > 0 && !is_quiet)
            .then(|| Due { note: words::missed(self.missed, calls.len()), what: What::Missed(self.missed) })
    }

    /// The other side has confirmed it, as this message.
    pub(super) fn confirm(&mut self, Due { note, what }: Due, message: i32) {
        let is_it = |entry: &Entry| note.thread.as_ref() == Some(&entry.id);
        let rung = if let What::Ring { at, .. } = what { Some(at) } else { None };
        match what {
            What::Ring { shows, .. } | What::Change { shows } => {
                if let Some(entry) = self.entries.iter_mut().find(|entry| is_it(entry)) {
                    entry.sent = Some((message, shows));
                    entry.rung = rung.unwrap_or(entry.rung);
                }
            }
            What::Close => self.entries.retain(|entry| !is_it(entry)),
            What::Missed(count) => self.missed -= count,
        }
    }

    /// The alarms that ask for them and of which it is news that they are not told for this reason.
    pub(super) fn excuse(
        &mut self,
        why: Excuse,
        calls: &[Calling],
        reader: &Reader,
        is_quiet: bool,
    ) -> Vec<u64> {
        let is_so = |call: &Calling| {
            call.asks(&reader.name) && is_due(call, reader, is_quiet) == (why == Excuse::Down)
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

    /// Whether a button is one of now. It works once; then the message gets new ones.
    pub(super) fn spend(&mut self, alarm: (u64, u64), ticket: &str) -> bool {
        let mut of_alarm = self.entries.iter().filter(|entry| entry.alarm == alarm);
        let is_good = !ticket.is_empty() && of_alarm.any(|entry| entry.ticket == ticket);
        for entry in self.entries.iter_mut().filter(|entry| is_good && entry.alarm == alarm) {
            entry.ticket = drawn();
        }
        is_good
    }

    /// No press so far counts.
    pub(super) fn void_buttons(&mut self) {
        self.entries.iter_mut().for_each(|entry| entry.ticket = drawn());
    }
}

#[cfg(test)]
mod tests;
