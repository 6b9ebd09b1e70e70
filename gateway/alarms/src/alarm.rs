//! One alarm: what was found, how it stands, and what became of it.

use std::time::Duration;

use protocol::{
    id::{DeviceId, PatientId},
    time::{Monotonic, Now, UnixMillis},
};
use serde::{Deserialize, Serialize};

use super::{Call, Condition, Level, Moment, Priority, Standing, deterioration::Baseline};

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
    /// How often the condition has returned.
    #[serde(default)]
    pub recurrences: u32,
    /// When it last returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) returned: Option<Moment>,
    /// Since when a recurring condition has been absent while its alarm is kept open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) absent: Option<Moment>,
    /// Why it no longer follows live readings, if that is not a recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latch: Option<Latch>,
    /// Whether it was raised from readings that arrived late.
    #[serde(default)]
    pub is_late: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) baseline: Option<Baseline>,
    /// The value of `began` when it was raised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) first_began: Option<UnixMillis>,
    /// The priority of the latest finding.
    #[serde(skip)]
    pub(crate) current: Option<Priority>,
}

/// Why an alarm is latched although no recovery was seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Latch {
    /// Its readings arrived late.
    Late,
    /// They arrived late, and the device did not know the time.
    Undated,
    /// The patient was put on standby.
    Standby,
    /// The patient was discharged.
    Discharge,
    /// The limits were changed.
    Limits,
    /// The device was revoked or reassigned.
    DeviceRemoved,
    /// The date of birth or the oxygen scale was changed.
    Edit,
    /// An observation was withdrawn.
    Correction,
    /// The sign was marked as no longer monitored.
    Unmonitored,
}

impl std::fmt::Display for Latch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Late => "reported late",
            Self::Undated => "reported late, time unknown",
            Self::Standby => "put on standby",
            Self::Discharge => "discharged",
            Self::Limits => "limits changed",
            Self::DeviceRemoved => "device removed",
            Self::Edit => "record changed",
            Self::Correction => "observation withdrawn",
            Self::Unmonitored => "monitoring stopped",
        })
    }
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
    /// Whether its condition is present, as far as is known.
    #[must_use]
    pub const fn is_ongoing(&self) -> bool {
        self.gone.is_none() && self.absent.is_none()
    }

    /// A time that identifies it together with its number. `began` does not, because late data can move it.
    #[must_use]
    pub fn stamp(&self) -> UnixMillis {
        self.first_began.unwrap_or(self.began.wall)
    }

    /// When the latest occurrence of its condition began.
    #[must_use]
    pub fn onset(&self) -> Moment {
        self.returned.unwrap_or(self.began)
    }

    /// Who made the administrative change that interrupted it.
    #[must_use]
    pub fn interrupted_by(&self) -> Option<&str> {
        self.history.iter().rev().find_map(|(_, step)| match step {
            Step::Interrupted { by, .. } => by.as_deref(),
            _ => None,
        })
    }

    /// Whether a person has accepted it at its present severity.
    #[must_use]
    pub fn is_seen(&self) -> bool {
        self.call.owner().or_else(|| self.call.reminded()).is_some()
    }

    /// Whether a person must see it even after a recovery.
    pub(crate) fn latches(&self) -> bool {
        self.is_critical() || matches!(self.condition, Condition::Rhythm(_))
    }

    /// Whether every return of its condition calls again.
    pub(crate) fn is_critical(&self) -> bool {
        self.condition.is_physiological()
            && (self.priority == Priority::High || self.is_late && self.is_called())
            || self.condition == Condition::HeartbeatUnconfirmed
    }

    /// Restores its timers from their wall-clock times.
    pub(crate) fn resume(&mut self, now: Now) {
        let optional = [&mut self.gone, &mut self.returned, &mut self.absent].into_iter().flatten();
        optional.chain([&mut self.began]).for_each(|moment| moment.resume(now));
        self.call.resume(now);
        self.baseline = self.baseline.or_else(|| Baseline::of(self));
    }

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

    /// How soon somebody must come now: a patient who was seen to recover waits for those still in danger.
    #[must_use]
    pub fn urgency(&self) -> Priority {
        let is_over = !self.is_late && matches!(self.latch, None | Some(Latch::Correction));
        if self.state() == State::Latched && is_over {
            self.priority.min(Priority::Medium)
        } else {
            self.priority
        }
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
    /// The cause lasts, so the owner is asked to accept it again.
    Reminder {},
    /// An administrative change stopped its evaluation. The cause may last.
    Interrupted {
        /// The change.
        reason: Latch,
        /// Who made it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<String>,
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
