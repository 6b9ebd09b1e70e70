//! Views of alarm limit backtests.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use alarms::{Condition, Level, Limits, Priority, Sign};
use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize};

use super::LimitsView;
use crate::{
    backtest::{BacktestAlarm, BacktestResult},
    event::rfc3339,
    person::Person,
    time::millis,
};

/// The maximum number of alarms listed individually. The counts include all alarms.
const LISTED: usize = 1_000;

/// How proposed limits would have changed a patient's alarms.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[schema(as = RehearsalView)]
pub struct BacktestView {
    /// The patient's id.
    pub patient: String,
    /// The patient's name.
    pub name: Option<String>,
    /// The start of the period, in RFC 3339.
    pub since: String,
    /// The end of the period, in RFC 3339.
    pub until: String,
    /// How long devices measured the patient during the period, in milliseconds.
    pub measured_ms: u64,
    /// The proposed limits.
    pub limits: LimitsView,
    /// Alarm counts under the current and the proposed limits, by sign and priority.
    pub alarms: Vec<CountView>,
    /// Alarms that the proposed limits would have missed or downgraded; most urgent first, then newest.
    pub missed: Vec<BacktestAlarmView>,
    /// Alarms that the proposed limits would have delayed.
    pub later: Vec<BacktestAlarmView>,
}

/// A backtest's alarm counts for one sign and priority.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CountView {
    /// The vital sign.
    pub sign: Sign,
    /// The highest priority that the alarms reached.
    pub priority: Priority,
    /// The number of alarms under the current limits.
    pub before: u64,
    /// The number of alarms under the proposed limits.
    pub after: u64,
    /// The number of alarms that the proposed limits would have missed or downgraded.
    pub missed: u64,
}

/// An alarm that the proposed limits would have delayed or missed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[schema(as = SpellView)]
pub struct BacktestAlarmView {
    /// The alarm's condition, such as `spo2_low`.
    #[schema(value_type = String)]
    pub condition: Condition,
    /// The highest priority that the alarm reached.
    pub priority: Priority,
    /// When the alarm began, in RFC 3339.
    pub since: String,
    /// How long the alarm lasted, in milliseconds; null if it is ongoing.
    pub for_ms: Option<u64>,
    /// The worst value during the alarm.
    pub worst: Option<f64>,
    /// The delay under the proposed limits, in milliseconds; null if the alarm would have been missed.
    pub later_ms: Option<u64>,
}

impl BacktestAlarmView {
    fn new(spell: &BacktestAlarm, later: Option<Duration>) -> Self {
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

impl BacktestView {
    pub fn new(
        person: &Person,
        limits: &Limits,
        rehearsed: &BacktestResult,
        (since, until): (UnixMillis, UnixMillis),
    ) -> Self {
        let mut counts = BTreeMap::<_, CountView>::new();
        let mut count = |spell: &BacktestAlarm, add: fn(&mut CountView)| {
            let (Condition::TooLow(sign) | Condition::TooHigh(sign)) = spell.condition else { return };
            let priority = spell.priority;
            let none = CountView { sign, priority, before: 0, after: 0, missed: 0 };
            add(counts.entry((sign, Reverse(priority))).or_insert(none));
        };
        rehearsed.spells[1].iter().for_each(|spell| count(spell, |counted| counted.after += 1));
        let mut delays: Vec<(&BacktestAlarm, Option<Duration>)> = rehearsed.delays().collect();
        for (spell, delay) in &delays {
            count(spell, |counted| counted.before += 1);
            if delay.is_none() {
                count(spell, |counted| counted.missed += 1);
            }
        }
        delays.sort_by_key(|(spell, _)| Reverse((spell.priority, spell.began)));
        let listed = |is_listed: fn(&Option<Duration>) -> bool| {
            let found = delays.iter().filter(|(_, delay)| is_listed(delay)).take(LISTED);
            found.map(|(spell, delay)| BacktestAlarmView::new(spell, *delay)).collect()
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
