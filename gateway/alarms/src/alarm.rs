//! One alarm: what was found, how it stands, and what became of it.

use std::time::Duration;

use protocol::{
    id::{DeviceId, PatientId},
    time::{Monotonic, Now, UnixMillis},
};
use serde::{Deserialize, Serialize};

use super::{Call, Condition, Level, Moment, Priority, Standing};

/// Steps that are kept with an alarm; the journal has all.
pub(crate) const HISTORY: usize = 200;
/// So soon after something was entered, the disk has it and its alarm is there.
pub const ENTERED_WITHIN: Duration = Duration::from_secs(5);

/// Something that was found to be so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Finding {
    /// How urgent it is.
    pub priority: Priority,
    /// The value that says so, if one does.
    pub value: Option<Level>,
    /// The limit that it passed.
    pub limit: Option<Level>,
    /// The device that told.
    pub device: Option<DeviceId>,
    /// Which of a device's ECG, oximeter and thermometer have worked, and fail.
    pub failing: [bool; 3],
    /// For how long it has been so, if longer than since now.
    pub since: Option<Duration>,
}

impl Finding {
    /// Without a value.
    #[must_use]
    pub const fn of(priority: Priority) -> Self {
        Self { priority, value: None, limit: None, device: None, failing: [false; 3], since: None }
    }
}

/// An alarm, from when it began to its end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    /// Its number.
    pub number: u64,
    /// Whose; absent: the gateway's own.
    pub patient: Option<PatientId>,
    /// What it tells of.
    pub condition: Condition,
    /// How urgent it is, at its worst.
    pub priority: Priority,
    /// When it began.
    pub began: Moment,
    /// When what it tells of was over.
    pub gone: Option<Moment>,
    /// Since when it has not been so, and the value now, while it [lingers](Condition::lingers).
    #[serde(skip)]
    pub better: Option<(Moment, Level)>,
    /// The last value beyond its limit.
    pub value: Option<Level>,
    /// The worst.
    pub worst: Option<Level>,
    /// The limit.
    pub limit: Option<Level>,
    /// The device that told of it.
    pub device: Option<DeviceId>,
    /// As in [`Finding`].
    #[serde(default)]
    pub failing: [bool; 3],
    /// Who was asked, and what they said.
    pub call: Call,
    /// With whom it was when that was last told.
    pub(crate) told: Option<Standing>,
    /// What became of it, and when.
    pub history: Vec<(UnixMillis, Step)>,
}

/// The four words for how an alarm is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// It is so, and nobody has taken it.
    On,
    /// It was so, and nobody has seen it.
    Latched,
    /// Somebody has taken it, and it is so.
    Ack,
    /// It is over.
    Off,
}

impl Alarm {
    /// When it got the urgency that it has.
    #[must_use]
    pub fn raised(&self) -> UnixMillis {
        let worse = self.history.iter().rfind(|(_, step)| matches!(step, Step::Worse {}));
        worse.map_or(self.began.wall, |(at, _)| *at)
    }

    /// Whether it got that from something that was entered then.
    #[must_use]
    pub fn was_raised_at(&self, then: UnixMillis) -> bool {
        (then..=then + ENTERED_WITHIN).contains(&self.raised())
    }

    pub(crate) fn lingers(&self, now: Monotonic) -> bool {
        self.better.is_some_and(|(since, _)| since.elapsed(now) < self.condition.lingers())
    }

    /// How it is.
    #[must_use]
    pub fn state(&self) -> State {
        match (self.call.owner(), self.gone) {
            (None, None) => State::On,
            (None, Some(_)) => State::Latched,
            (Some(_), None) => State::Ack,
            (Some(_), Some(_)) => State::Off,
        }
    }

    /// Whether everybody was asked and nobody answers.
    pub fn is_unanswered(&self) -> bool {
        self.told == Some(Standing::Unanswered {})
    }

    /// How soon somebody must come now: what is over waits for whoever is in danger.
    #[must_use]
    pub fn urgency(&self) -> Priority {
        if self.state() == State::Latched { self.priority.min(Priority::Medium) } else { self.priority }
    }

    /// Takes down what became of it.
    pub(crate) fn change(&mut self, step: Option<Step>, now: Now) -> Change {
        if let Some(step) = step.clone().filter(|_| self.history.len() < HISTORY) {
            self.history.push((now.wall, step));
        }
        Change { alarm: self.clone(), step }
    }

    /// Whether a person has to answer it.
    #[must_use]
    pub fn is_called(&self) -> bool {
        self.priority >= Priority::Medium
    }
}

/// What became of an alarm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum Step {
    /// It began.
    Began {},
    /// It is more urgent than before.
    Worse {},
    /// It is so again, before anybody had seen it, or before whoever took it had come.
    Again {},
    /// What it told of is over, and nobody has seen it yet.
    Gone {},
    /// It is over.
    Ended {},
    /// Nobody needs to watch over the patient any more.
    Dismissed {},
    /// The gateway runs again: it may have been over meanwhile. Only in the history.
    Resumed {},
    /// It is with somebody else than before.
    Call {
        /// With whom.
        #[serde(flatten)]
        standing: Standing,
    },
    /// Somebody has passed it on.
    Passed {
        /// Who.
        by: String,
        /// They did nothing but go off duty, or leave.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        left: bool,
    },
    /// The server of somebody's channel has confirmed it.
    Told {
        /// Whose.
        who: String,
        /// `telegram`, `ntfy` or `mail`.
        channel: String,
    },
    /// It has not, or quiet hours hold it back.
    NotTold {
        /// Whose.
        who: String,
        /// As in `Told`.
        channel: String,
        /// Why.
        why: String,
    },
}

/// An alarm as it is after a step. The last of an alarm is what is kept of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The alarm.
    pub alarm: Alarm,
    /// What happened; absent: only a value is another.
    pub step: Option<Step>,
}
