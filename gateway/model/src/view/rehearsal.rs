//! What is told of a rehearsal.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use alarms::{Condition, Level, Limits, Priority, Sign};
use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize};

use super::LimitsView;
use crate::{
    backtest::{Rehearsed, Spell},
    event::rfc3339,
    person::Person,
    time::millis,
};

/// Most alarms that are listed one by one; all are counted.
const LISTED: usize = 1_000;

/// What other limits would have done to a patient's alarms.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct RehearsalView {
    /// Whose.
    pub patient: String,
    /// What people call the patient.
    pub name: Option<String>,
    /// Since when, RFC 3339.
    pub since: String,
    /// Until when.
    pub until: String,
    /// For how much of that time devices measured the patient, in milliseconds.
    pub measured_ms: u64,
    /// The other limits.
    pub limits: LimitsView,
    /// How many alarms there were and would have been, by sign and priority.
    pub alarms: Vec<CountView>,
    /// Alarms by the limits as they are for which there would have been none as urgent: the most urgent first, then the newest.
    pub missed: Vec<SpellView>,
    /// Those for which there would have been one, but later.
    pub later: Vec<SpellView>,
}

/// Alarms about a sign.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CountView {
    /// Which sign.
    pub sign: Sign,
    /// How urgent they became.
    pub priority: Priority,
    /// How many, by the limits as they are.
    pub before: u64,
    /// By the others.
    pub after: u64,
    /// Of those before, how many would not have come, or not as urgent.
    pub missed: u64,
}

/// An alarm that would have come later, or not.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SpellView {
    /// What it told of, such as `spo2_low`.
    #[schema(value_type = String)]
    pub condition: Condition,
    /// How urgent it became.
    pub priority: Priority,
    /// When it began, RFC 3339.
    pub since: String,
    /// For how long it was so, in milliseconds; null: it still is.
    pub for_ms: Option<u64>,
    /// The worst value.
    pub worst: Option<f64>,
    /// How much later, in milliseconds; null: never.
    pub later_ms: Option<u64>,
}

impl SpellView {
    fn new(spell: &Spell, later: Option<Duration>) -> Self {
        Self {
            condition: spell.condition,
            priority: spell.priority,
            since: rfc3339(spell.began),
            for_ms: spell.ended.map(|ended| millis(ended.since(spell.began))),
            worst: spell.worst.map(Level::to_f64),
            later_ms: later.map(millis),
        }
    }
}

impl RehearsalView {
    pub fn new(
        person: &Person,
        limits: &Limits,
        rehearsed: &Rehearsed,
        (since, until): (UnixMillis, UnixMillis),
    ) -> Self {
        let mut counts = BTreeMap::<_, CountView>::new();
        let mut count = |spell: &Spell, add: fn(&mut CountView)| {
            let (Condition::TooLow(sign) | Condition::TooHigh(sign)) = spell.condition else { return };
            let priority = spell.priority;
            let none = CountView { sign, priority, before: 0, after: 0, missed: 0 };
            add(counts.entry((sign, Reverse(priority))).or_insert(none));
        };
        rehearsed.spells[1].iter().for_each(|spell| count(spell, |counted| counted.after += 1));
        let mut delays: Vec<(&Spell, Option<Duration>)> = rehearsed.delays().collect();
        for (spell, delay) in &delays {
            count(spell, |counted| counted.before += 1);
            if delay.is_none() {
                count(spell, |counted| counted.missed += 1);
            }
        }
        delays.sort_by_key(|(spell, _)| Reverse((spell.priority, spell.began)));
        let listed = |is_listed: fn(&Option<Duration>) -> bool| {
            let found = delays.iter().filter(|(_, delay)| is_listed(delay)).take(LISTED);
            found.map(|(spell, delay)| SpellView::new(spell, *delay)).collect()
        };
        Self {
            patient: person.patient.to_string(),
            name: person.details.name.clone(),
            since: rfc3339(since),
            until: rfc3339(until),
            measured_ms: millis(rehearsed.measured),
            limits: LimitsView::new(limits),
            missed: listed(Option::is_none),
            later: listed(|delay| delay.is_some_and(|delay| !delay.is_zero())),
            alarms: counts.into_values().collect(),
        }
    }
}
