//! An alarm on its way to a person: who is asked now, who has said "I take it", and what follows when nobody does. There is always an
//! answer to that, so no alarm is ever with nobody without being said to be.

use std::{collections::BTreeSet, time::Duration};

use protocol::time::{Monotonic, Now, UnixMillis};
use serde::{Deserialize, Serialize};

use super::Priority;

/// A moment that counts by the clock that nobody can set, and is kept by the one that survives a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "UnixMillis", into = "UnixMillis")]
pub struct Moment {
    /// When it was.
    pub wall: UnixMillis,
    at: Monotonic,
    /// How long ago it was at that time.
    before: Duration,
}

impl Moment {
    /// This one.
    #[must_use]
    pub const fn of(now: Now) -> Self {
        Self { wall: now.wall, at: now.mono, before: Duration::ZERO }
    }

    /// So long ago.
    #[must_use]
    pub fn ago(now: Now, ago: Duration) -> Self {
        let millis = u64::try_from(ago.as_millis()).unwrap_or(u64::MAX);
        Self { wall: UnixMillis(now.wall.0.saturating_sub(millis)), at: now.mono, before: ago }
    }

    /// How long ago it is.
    #[must_use]
    pub fn elapsed(&self, now: Monotonic) -> Duration {
        self.before.saturating_add(now.since(self.at))
    }

    /// After a restart, time has gone on.
    pub(crate) fn resume(&mut self, now: Now) {
        (self.at, self.before) = (now.mono, now.wall.since(self.wall));
    }
}

impl From<UnixMillis> for Moment {
    fn from(wall: UnixMillis) -> Self {
        Self { wall, at: Monotonic(0), before: Duration::ZERO }
    }
}

impl From<Moment> for UnixMillis {
    fn from(moment: Moment) -> Self {
        moment.wall
    }
}

/// When an alarm that nobody answers goes on, and how long a patient may be without monitoring.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "described", derive(utoipa::ToSchema))]
pub struct Times {
    /// Then the next person is asked, in milliseconds.
    pub next_ms: u64,
    /// Then all.
    pub all_ms: u64,
    /// Then it is an alarm of its own that nobody answers.
    pub nobody_ms: u64,
    /// Without any monitoring for so long, that is an alarm of high priority.
    pub unwatched_ms: u64,
    /// A patient's message that nobody has answered for so long is an alarm of low priority.
    #[serde(default = "four_hours")]
    pub question_ms: u64,
}

const fn four_hours() -> u64 {
    4 * 3_600_000
}

impl Times {
    /// Whether they follow one another, and none is so long that somebody forgets it.
    #[must_use]
    pub fn are_in_order(&self) -> bool {
        const LONGEST_MS: u64 = 3_600_000;
        let Self { next_ms, all_ms, nobody_ms, unwatched_ms, question_ms } = *self;
        next_ms <= all_ms
            && all_ms <= nobody_ms
            && nobody_ms.max(unwatched_ms) <= LONGEST_MS
            && question_ms <= 7 * 24 * LONGEST_MS
    }
}

impl Default for Times {
    fn default() -> Self {
        Self {
            next_ms: 30_000,
            all_ms: 120_000,
            nobody_ms: 300_000,
            unwatched_ms: 120_000,
            question_ms: four_hours(),
        }
    }
}

/// How long after accepting an alarm its owner is reminded, if the cause lasts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "described", derive(utoipa::ToSchema))]
pub struct Reminders {
    /// For high priority, in milliseconds.
    pub remind_high_ms: u64,
    /// For medium priority, in milliseconds.
    pub remind_medium_ms: u64,
}

impl Reminders {
    /// Whether high is between a second and an hour, and medium between that and 4 hours.
    #[must_use]
    pub fn are_valid(&self) -> bool {
        (1_000..=3_600_000).contains(&self.remind_high_ms)
            && (self.remind_high_ms..=four_hours()).contains(&self.remind_medium_ms)
    }

    pub(crate) const fn after(&self, priority: Priority) -> Duration {
        match priority {
            Priority::High => Duration::from_millis(self.remind_high_ms),
            Priority::Medium => Duration::from_millis(self.remind_medium_ms),
            Priority::Low => Duration::MAX,
        }
    }
}

impl Default for Reminders {
    fn default() -> Self {
        Self { remind_high_ms: 300_000, remind_medium_ms: 1_800_000 }
    }
}

/// With whom an alarm is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "with", rename_all = "snake_case")]
pub enum Standing {
    /// Somebody has said "I take it".
    Taken {
        /// Who.
        by: String,
    },
    /// One person is asked.
    Asked {
        /// Who.
        who: String,
    },
    /// Everybody is.
    Everybody {},
    /// Everybody was, and nobody has answered.
    Unanswered {},
}

/// Who was asked, and what they said.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// Since when somebody should take it.
    since: Moment,
    /// Since when people are asked one after the other: from the beginning, or since somebody passed it on.
    turn: Moment,
    /// Who did so last.
    last: Option<String>,
    /// Whether everybody has been asked: then nobody is left out again.
    #[serde(default)]
    is_for_all: bool,
    /// Who has it.
    owner: Option<String>,
    /// Who has passed it on.
    passed: BTreeSet<String>,
    /// When the owner accepted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) accepted: Option<Moment>,
    /// The former owner, who is asked first after a reminder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reminded: Option<String>,
}

impl Call {
    pub(crate) const fn new(now: Now) -> Self {
        Self {
            since: Moment::of(now),
            turn: Moment::of(now),
            last: None,
            is_for_all: false,
            owner: None,
            passed: BTreeSet::new(),
            accepted: None,
            reminded: None,
        }
    }

    /// Who has it.
    #[must_use]
    pub fn owner(&self) -> Option<&str> {
        self.owner.as_deref()
    }

    /// When its owner accepted it.
    #[must_use]
    pub fn accepted(&self) -> Option<UnixMillis> {
        self.accepted.map(|accepted| accepted.wall)
    }

    /// The former owner, while a reminder is unanswered.
    #[must_use]
    pub fn reminded(&self) -> Option<&str> {
        self.reminded.as_deref()
    }

    /// Since when people are asked, and who has passed it on since.
    pub const fn so_far(&self) -> (UnixMillis, &BTreeSet<String>) {
        (self.since.wall, &self.passed)
    }

    /// With whom it is now. `on_duty`: for the patient, in the order in which they are asked; `all`: who may take an alarm.
    #[must_use]
    pub fn standing(&self, on_duty: &[String], all: &[String], times: &Times, now: Monotonic) -> Standing {
        if let Some(by) = &self.owner {
            return Standing::Taken { by: by.clone() };
        }
        let waited = u64::try_from(self.since.elapsed(now).as_millis()).unwrap_or(u64::MAX);
        let has_passed = |name: &&String| self.passed.contains(*name);
        if waited >= times.nobody_ms || (!all.is_empty() && all.iter().all(|name| has_passed(&name))) {
            return Standing::Unanswered {};
        }
        // Who did not answer in time is passed over, and may still take it.
        let turn =
            u64::try_from(self.turn.elapsed(now).as_millis()).unwrap_or(u64::MAX) / times.next_ms.max(1);
        let last = self.last.as_ref().and_then(|last| on_duty.iter().position(|name| name == last));
        let (before, after) = on_duty.split_at(last.map_or(0, |last| last + 1));
        let first = self.reminded.as_ref().filter(|name| all.contains(name));
        let others = after.iter().chain(before).filter(|name| Some(*name) != first);
        let mut willing = first.into_iter().chain(others).filter(|name| !has_passed(name));
        let asked = willing.nth(usize::try_from(turn).unwrap_or(usize::MAX));
        match asked.filter(|_| waited < times.all_ms && !self.is_for_all) {
            Some(who) => Standing::Asked { who: who.clone() },
            None => Standing::Everybody {},
        }
    }

    /// People are told with whom it is.
    pub(crate) fn tell(&mut self, standing: &Standing) {
        self.is_for_all |= matches!(standing, Standing::Everybody {} | Standing::Unanswered {});
    }

    pub(crate) fn take(&mut self, name: &str, now: Now) {
        (self.owner, self.accepted, self.reminded) = (Some(name.to_owned()), Some(Moment::of(now)), None);
    }

    /// Asks the owner to accept again, and then the others.
    pub(crate) fn remind(&mut self, now: Now) {
        *self = Self { reminded: self.owner.take(), ..Self::new(now) };
    }

    /// Takes the time for which the alarm was closed out of the escalation.
    pub(crate) fn postpone(&mut self, pause: Duration, now: Now) {
        for moment in [&mut self.since, &mut self.turn] {
            *moment = Moment::ago(now, moment.elapsed(now.mono).saturating_sub(pause));
        }
    }

    /// Who had it gives it back, and others are asked from the beginning; who was asked does not take it.
    pub(crate) fn pass(&mut self, name: &str, now: Now) {
        (self.accepted, self.reminded) = (None, None);
        if self.owner.take().is_some() {
            (self.since, self.is_for_all) = (Moment::of(now), false);
        }
        (self.turn, self.last) = (Moment::of(now), Some(name.to_owned()));
        self.passed.insert(name.to_owned());
    }

    /// Calls again. An unanswered call that has reached all staff stays with all staff.
    pub(crate) fn renew(&mut self, now: Now) {
        *self = Self { is_for_all: self.is_for_all && self.owner.is_none(), ..Self::new(now) };
    }

    /// Whoever has it has not come: all are asked anew, the others first.
    pub(crate) fn ask_others(&mut self, now: Now) {
        *self = Self { last: self.owner.take(), ..Self::new(now) };
    }

    pub(crate) fn resume(&mut self, now: Now) {
        self.since.resume(now);
        self.turn.resume(now);
        if self.owner.is_some() {
            // Earlier releases did not store the time of acceptance.
            self.accepted.get_or_insert(self.turn).resume(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(seconds: u64) -> Now {
        Now { wall: UnixMillis(1_000_000 + seconds * 1_000), mono: Monotonic(seconds * 1_000) }
    }

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn with(call: &Call, on_duty: &[&str], all: &[&str], seconds: u64) -> String {
        let (on_duty, all) = (names(on_duty), names(all));
        match call.standing(&on_duty, &all, &Times::default(), at(seconds).mono) {
            Standing::Taken { by } => format!("taken by {by}"),
            Standing::Asked { who } => who,
            Standing::Everybody {} => "all".into(),
            Standing::Unanswered {} => "nobody".into(),
        }
    }

    #[test]
    fn who_does_not_answer_is_passed_over_then_all_are_asked_then_it_is_said_that_nobody_answers() {
        let call = Call::new(at(0));
        let (on_duty, all) = (["A", "B", "C"], ["A", "B", "C", "D"]);
        let asked = [0, 29, 30, 60, 90, 120, 299, 300].map(|second| with(&call, &on_duty, &all, second));
        assert_eq!(asked, ["A", "A", "B", "C", "all", "all", "all", "nobody"]);
        assert_eq!(
            [0, 300].map(|second| with(&call, &[], &[], second)),
            ["all", "nobody"],
            "a clinic without staff"
        );
    }

    #[test]
    fn who_is_asked_has_the_whole_time_and_who_gives_it_back_begins_it_anew() {
        let (on_duty, all) = (["A", "B", "C"], ["A", "B", "C", "D"]);
        let mut call = Call::new(at(0));
        call.pass("A", at(29));
        assert_eq!([29, 58, 59].map(|second| with(&call, &on_duty, &all, second)), ["B", "B", "C"]);
        call.pass("C", at(60));
        assert_eq!([60, 89, 90].map(|second| with(&call, &on_duty, &all, second)), ["B", "B", "all"]);
        call.take("B", at(90));
        assert_eq!(with(&call, &on_duty, &all, 900), "taken by B");
        call.pass("B", at(900));
        assert_eq!(with(&call, &on_duty, &all, 900), "all", "D is not on duty");
        call.pass("D", at(901));
        assert_eq!(with(&call, &on_duty, &all, 901), "nobody", "all have passed it on");
    }

    #[test]
    fn time_goes_on_while_the_gateway_is_off() {
        let call = Call::new(at(0));
        let kept = serde_json::to_string(&call).unwrap();
        let mut call: Call = serde_json::from_str(&kept).unwrap();
        call.resume(Now { wall: at(130).wall, mono: Monotonic(7) });
        let asked = call.standing(&names(&["A", "B"]), &[], &Times::default(), Monotonic(7));
        assert_eq!(asked, Standing::Everybody {});
    }
}
