//! The result of evaluating stored samples against other alarm limits.

use std::time::Duration;

use alarms::{Alarm, Condition, Level, Priority, Step};
use protocol::time::UnixMillis;

/// An alarm about a vital sign that somebody took at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spell {
    /// What it told of.
    pub condition: Condition,
    /// How urgent it became.
    pub priority: Priority,
    /// When it began.
    pub began: UnixMillis,
    /// When it became so urgent.
    pub urgent: UnixMillis,
    /// When it was over; `None`: it is not.
    pub ended: Option<UnixMillis>,
    /// The worst value.
    pub worst: Option<Level>,
}

impl Spell {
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

    fn meets(&self, other: &Self) -> bool {
        let is_before = |a: &Self, b: &Self| a.ended.is_some_and(|ended| ended < b.began);
        self.condition == other.condition && !is_before(self, other) && !is_before(other, self)
    }
}

/// What became of a patient's signs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rehearsed {
    /// For how long devices measured the patient.
    pub measured: Duration,
    /// The alarms by each of both limits, in the order in which they ended.
    pub spells: [Vec<Spell>; 2],
}

impl Rehearsed {
    /// For each alarm by the limits as they are, how much later there is one as urgent by the others; `None`: there is none.
    pub fn delays(&self) -> impl Iterator<Item = (&Spell, Option<Duration>)> {
        let [now, then] = &self.spells;
        now.iter().map(move |spell| {
            let urgent = then.iter().filter(|other| other.priority >= spell.priority && other.meets(spell));
            (spell, urgent.map(|other| other.urgent.since(spell.urgent)).min())
        })
    }
}
