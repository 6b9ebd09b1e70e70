//! Alarm escalation: who is notified, who has accepted, and how an unacknowledged alarm moves up the escalation chain.
//! Every alarm that notifies staff is always at a defined stage, so it cannot be dropped silently.

use std::{collections::BTreeSet, time::Duration};

use protocol::time::{Monotonic, Now, UnixMillis};
use serde::{Deserialize, Serialize};

use super::Priority;

/// A point in time that is measured on the monotonic clock but stored as wall-clock time, to survive a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "UnixMillis", into = "UnixMillis")]
pub struct Moment {
    /// The wall-clock time.
    pub wall: UnixMillis,
    at: Monotonic,
    /// The time that had already elapsed at the monotonic time `at`.
    before: Duration,
}

impl Moment {
    /// The current moment.
    #[must_use]
    pub const fn of(now: Now) -> Self {
        Self { wall: now.wall, at: now.mono, before: Duration::ZERO }
    }

    /// The moment that lies `ago` before `now`.
    #[must_use]
    pub fn ago(now: Now, ago: Duration) -> Self {
        let millis = u64::try_from(ago.as_millis()).unwrap_or(u64::MAX);
        Self { wall: UnixMillis(now.wall.0.saturating_sub(millis)), at: now.mono, before: ago }
    }

    /// The time elapsed since this moment.
    #[must_use]
    pub fn elapsed(&self, now: Monotonic) -> Duration {
        self.before.saturating_add(now.since(self.at))
    }

    /// Recomputes the elapsed time from the wall clock after a restart.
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

/// Escalation times for unanswered alarms, missing data and unanswered messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "described", derive(utoipa::ToSchema), schema(as = Times))]
pub struct EscalationTimes {
    /// Milliseconds until an unanswered alarm goes to the next person on duty.
    pub next_ms: u64,
    /// Milliseconds until an unanswered alarm goes to all staff.
    pub all_ms: u64,
    /// Milliseconds until an alarm is flagged as unanswered.
    pub nobody_ms: u64,
    /// Milliseconds without any monitoring until a high-priority alarm is raised.
    pub unwatched_ms: u64,
    /// Milliseconds until a patient's unanswered message raises a low-priority alarm.
    #[serde(default = "four_hours")]
    pub question_ms: u64,
}

const fn four_hours() -> u64 {
    4 * 3_600_000
}

impl EscalationTimes {
    /// Whether the escalation times ascend and no time exceeds an hour (a week for `question_ms`).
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

impl Default for EscalationTimes {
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

/// How long after accepting an alarm its owner is reminded, if the condition persists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "described", derive(utoipa::ToSchema))]
pub struct Reminders {
    /// The reminder time for high-priority alarms, in milliseconds.
    pub remind_high_ms: u64,
    /// The reminder time for medium-priority alarms, in milliseconds.
    pub remind_medium_ms: u64,
}

impl Reminders {
    /// Whether the high-priority time is 1 s to 1 h, and the medium-priority time is between that and 4 h.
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

/// The escalation stage of an alarm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "with", rename_all = "snake_case")]
pub enum EscalationStage {
    /// A staff member has accepted the alarm.
    Taken {
        /// The staff member who accepted the alarm.
        by: String,
    },
    /// One staff member is being called.
    Asked {
        /// The staff member who is being called.
        who: String,
    },
    /// All staff are being called.
    Everybody {},
    /// All staff were called, and none has accepted the alarm.
    Unanswered {},
}

/// The escalation of one alarm: who has been called, and who has accepted or declined.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Escalation {
    /// When this escalation started.
    since: Moment,
    /// When the alarm started waiting to be accepted, if this escalation continues an unanswered one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    waiting_since: Option<Moment>,
    /// When the current round of one-by-one calls started. Declining the alarm starts a new round.
    turn: Moment,
    /// The staff member who last declined the alarm. The round continues after them.
    last: Option<String>,
    /// Whether all staff have been called. The call then no longer narrows to one person.
    #[serde(default)]
    is_for_all: bool,
    /// Whether the alarm has become unanswered. It then stays so until it is accepted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_unanswered: bool,
    /// The staff member who accepted the alarm.
    owner: Option<String>,
    /// The staff members who have declined the alarm.
    passed: BTreeSet<String>,
    /// When the owner accepted the alarm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) accepted: Option<Moment>,
    /// The former owner, who is asked first after a reminder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reminded: Option<String>,
}

impl Escalation {
    pub(crate) const fn new(now: Now) -> Self {
        Self {
            since: Moment::of(now),
            waiting_since: None,
            turn: Moment::of(now),
            last: None,
            is_for_all: false,
            is_unanswered: false,
            owner: None,
            passed: BTreeSet::new(),
            accepted: None,
            reminded: None,
        }
    }

    /// The staff member who accepted the alarm.
    #[must_use]
    pub fn owner(&self) -> Option<&str> {
        self.owner.as_deref()
    }

    /// When the owner accepted the alarm.
    #[must_use]
    pub fn accepted(&self) -> Option<UnixMillis> {
        self.accepted.map(|accepted| accepted.wall)
    }

    /// The former owner, while a reminder is unanswered.
    #[must_use]
    pub fn reminded(&self) -> Option<&str> {
        self.reminded.as_deref()
    }

    /// When the escalation started, and who has declined the alarm since.
    pub const fn so_far(&self) -> (UnixMillis, &BTreeSet<String>) {
        (self.since.wall, &self.passed)
    }

    /// When the alarm started waiting to be accepted. The deadlines count from this moment.
    fn first_call(&self) -> Moment {
        self.waiting_since.unwrap_or(self.since)
    }

    /// How much later than `other` the alarm started waiting. A change of the wall clock does not affect it.
    #[must_use]
    pub fn lag_behind(&self, other: &Self) -> Duration {
        let (own, other) = (self.first_call(), other.first_call());
        let now = own.at.max(other.at);
        other.elapsed(now).saturating_sub(own.elapsed(now))
    }

    /// The current escalation stage. `on_duty` lists the patient's staff in calling order; `all` lists everyone who may
    /// accept alarms.
    #[must_use]
    pub fn standing(
        &self,
        on_duty: &[String],
        all: &[String],
        times: &EscalationTimes,
        now: Monotonic,
    ) -> EscalationStage {
        if let Some(by) = &self.owner {
            return EscalationStage::Taken { by: by.clone() };
        }
        let waited = u64::try_from(self.first_call().elapsed(now).as_millis()).unwrap_or(u64::MAX);
        let has_passed = |name: &&String| self.passed.contains(*name);
        let all_declined = !all.is_empty() && all.iter().all(|name| has_passed(&name));
        if self.is_unanswered || all_declined || waited >= times.nobody_ms {
            return EscalationStage::Unanswered {};
        }
        // A staff member who does not respond in time is skipped, but can still accept the alarm.
        let turn =
            u64::try_from(self.turn.elapsed(now).as_millis()).unwrap_or(u64::MAX) / times.next_ms.max(1);
        let last = self.last.as_ref().and_then(|last| on_duty.iter().position(|name| name == last));
        let (before, after) = on_duty.split_at(last.map_or(0, |last| last + 1));
        let first = self.reminded.as_ref().filter(|name| all.contains(name));
        let others = after.iter().chain(before).filter(|name| Some(*name) != first);
        let mut willing = first.into_iter().chain(others).filter(|name| !has_passed(name));
        let asked = willing.nth(usize::try_from(turn).unwrap_or(usize::MAX));
        match asked.filter(|_| waited < times.all_ms && !self.is_for_all) {
            Some(who) => EscalationStage::Asked { who: who.clone() },
            None => EscalationStage::Everybody {},
        }
    }

    /// Records a published stage, so that a call that has reached all staff never returns to an earlier stage.
    pub(crate) fn record_stage(&mut self, standing: &EscalationStage) {
        self.is_unanswered |= *standing == EscalationStage::Unanswered {};
        self.is_for_all |= self.is_unanswered || *standing == EscalationStage::Everybody {};
    }

    pub(crate) fn accept(&mut self, name: &str, now: Now) {
        (self.owner, self.accepted, self.reminded) = (Some(name.to_owned()), Some(Moment::of(now)), None);
        (self.waiting_since, self.is_unanswered) = (None, false);
    }

    /// Starts a reminder: asks the owner to accept the alarm again, then escalates to other staff.
    pub(crate) fn remind(&mut self, now: Now) {
        *self = Self { reminded: self.owner.take(), ..Self::new(now) };
    }

    /// Deducts `pause`, the time for which the alarm was closed, from the escalation timers.
    pub(crate) fn postpone(&mut self, pause: Duration, now: Now) {
        for moment in [&mut self.since, &mut self.turn].into_iter().chain(&mut self.waiting_since) {
            *moment = Moment::ago(now, moment.elapsed(now.mono).saturating_sub(pause));
        }
    }

    /// Records that `name` declined the alarm. If it had been accepted, the escalation timer restarts.
    pub(crate) fn pass(&mut self, name: &str, now: Now) {
        (self.accepted, self.reminded) = (None, None);
        if self.owner.take().is_some() {
            (self.since, self.is_for_all) = (Moment::of(now), false);
        }
        (self.turn, self.last) = (Moment::of(now), Some(name.to_owned()));
        self.passed.insert(name.to_owned());
    }

    /// Restarts the round of calls, which notifies staff again.
    pub(crate) fn renew(&mut self, now: Now) {
        let earlier = std::mem::replace(self, Self::new(now));
        self.continue_from(&earlier, now);
    }

    /// Takes over the waiting time of an unanswered escalation, so that replacing it does not move the deadlines.
    pub(crate) fn continue_from(&mut self, earlier: &Self, now: Now) {
        if earlier.owner.is_none() {
            let starts = [self.first_call(), earlier.first_call()];
            self.waiting_since = starts.into_iter().max_by_key(|start| start.elapsed(now.mono));
            self.is_for_all |= earlier.is_for_all;
            self.is_unanswered |= earlier.is_unanswered;
        }
    }

    /// Restarts the escalation because the alarm's owner has not come. Other staff are called first.
    pub(crate) fn ask_others(&mut self, now: Now) {
        *self = Self { last: self.owner.take(), ..Self::new(now) };
    }

    pub(crate) fn resume(&mut self, now: Now) {
        self.since.resume(now);
        self.turn.resume(now);
        self.waiting_since.iter_mut().for_each(|since| since.resume(now));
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

    fn with(call: &Escalation, on_duty: &[&str], all: &[&str], seconds: u64) -> String {
        let (on_duty, all) = (names(on_duty), names(all));
        match call.standing(&on_duty, &all, &EscalationTimes::default(), at(seconds).mono) {
            EscalationStage::Taken { by } => format!("taken by {by}"),
            EscalationStage::Asked { who } => who,
            EscalationStage::Everybody {} => "all".into(),
            EscalationStage::Unanswered {} => "nobody".into(),
        }
    }

    #[test]
    fn escalates_to_next_then_all_then_unanswered() {
        let call = Escalation::new(at(0));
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
    fn declining_restarts_the_escalation_timer() {
        let (on_duty, all) = (["A", "B", "C"], ["A", "B", "C", "D"]);
        let mut call = Escalation::new(at(0));
        call.pass("A", at(29));
        assert_eq!([29, 58, 59].map(|second| with(&call, &on_duty, &all, second)), ["B", "B", "C"]);
        call.pass("C", at(60));
        assert_eq!([60, 89, 90].map(|second| with(&call, &on_duty, &all, second)), ["B", "B", "all"]);
        call.accept("B", at(90));
        assert_eq!(with(&call, &on_duty, &all, 900), "taken by B");
        call.pass("B", at(900));
        assert_eq!(with(&call, &on_duty, &all, 900), "all", "D is not on duty");
        call.pass("D", at(901));
        assert_eq!(with(&call, &on_duty, &all, 901), "nobody", "all have passed it on");
    }

    #[test]
    fn renewed_escalation_deducts_a_pause_and_restarts_after_a_hand_back() {
        let staff = ["A", "B", "C", "D", "E"];
        let mut call = Escalation::new(at(0));
        call.renew(at(100));
        call.postpone(Duration::from_secs(50), at(150));
        assert_eq!([169, 170].map(|second| with(&call, &staff, &staff, second)), ["A", "all"]);
        call.accept("A", at(170));
        call.pass("A", at(900));
        assert_eq!(with(&call, &staff, &staff, 900), "B");
    }

    #[test]
    fn alarm_that_all_declined_stays_unanswered_when_it_worsens() {
        let staff = ["A", "B"];
        let mut call = Escalation::new(at(0));
        staff.iter().for_each(|name| call.pass(name, at(5)));
        call.record_stage(&call.standing(&[], &names(&staff), &EscalationTimes::default(), at(5).mono));
        call.renew(at(20));
        assert_eq!(with(&call, &staff, &staff, 20), "nobody");
        call.accept("A", at(30));
        call.pass("A", at(40));
        assert_eq!(with(&call, &staff, &staff, 40), "B");
    }

    #[test]
    fn lag_ignores_a_clock_that_was_set_back() {
        let [first, second] = [at(0), Now { wall: at(10).wall, ..at(110) }].map(Escalation::new);
        assert_eq!([second.lag_behind(&first), first.lag_behind(&second)], [110, 0].map(Duration::from_secs));
    }

    #[test]
    fn escalation_counts_gateway_downtime() {
        let call = Escalation::new(at(0));
        let kept = serde_json::to_string(&call).unwrap();
        let mut call: Escalation = serde_json::from_str(&kept).unwrap();
        call.resume(Now { wall: at(130).wall, mono: Monotonic(7) });
        let asked = call.standing(&names(&["A", "B"]), &[], &EscalationTimes::default(), Monotonic(7));
        assert_eq!(asked, EscalationStage::Everybody {});
    }
}
