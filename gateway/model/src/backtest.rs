//! The result of evaluating stored samples against other alarm limits.

use std::time::Duration;

use alarms::{Alarm, Condition, Level, Priority, Step};
use protocol::time::UnixMillis;

/// A vital-sign alarm in a backtest, which assumes that every alarm is accepted immediately.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BacktestAlarm {
    /// The condition that raised the alarm.
    pub condition: Condition,
    /// The highest priority that the alarm reached.
    pub priority: Priority,
    /// When the alarm began.
    pub began: UnixMillis,
    /// When the alarm reached its highest priority.
    pub urgent: UnixMillis,
    /// When the alarm ended; `None` if it is still open.
    pub ended: Option<UnixMillis>,
    /// The worst value during the alarm.
    pub worst: Option<Level>,
}

impl BacktestAlarm {
    pub fn of(alarm: &Alarm, ended: Option<UnixMillis>) -> Self {
        let worse = alarm.history.iter().rfind(|(_, step)| *step == Step::Worse {});
        Self {
            condition: alarm.condition,
            priority: alarm.priority,
            began: alarm.began.wall,
            urgent: worse.map_or(alarm.began.wall, |(at, _)| *at),
            ended,
            worst: alarm.worst,
        }
    }

    fn overlaps(&self, other: &Self) -> bool {
        let is_before = |a: &Self, b: &Self| a.ended.is_some_and(|ended| ended < b.began);
        self.condition == other.condition && !is_before(self, other) && !is_before(other, self)
    }
}

/// The backtest result for one patient.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BacktestResult {
    /// For how long devices measured the patient.
    pub measured: Duration,
    /// The alarms under the current and the proposed limits, each in the order in which they ended.
    pub spells: [Vec<BacktestAlarm>; 2],
}

impl BacktestResult {
    /// For each alarm under the current limits, how much later the proposed limits raise one as urgent; `None` if
    /// never.
    pub fn delays(&self) -> impl Iterator<Item = (&BacktestAlarm, Option<Duration>)> {
        let [now, then] = &self.spells;
        now.iter().map(move |spell| {
            let urgent =
                then.iter().filter(|other| other.priority >= spell.priority && other.overlaps(spell));
            (spell, urgent.map(|other| other.urgent.since(spell.urgent)).min())
        })
    }
}
