//! A single alarm: its finding, state and history.

use std::time::Duration;

use protocol::{
    id::{DeviceId, PatientId},
    time::{Monotonic, Now, UnixMillis},
};
use serde::{Deserialize, Serialize};

use super::{Condition, Escalation, EscalationStage, Level, Moment, Priority, deterioration::Baseline};

/// Maximum number of steps in an alarm's history. The journal records every step.
pub(crate) const MAX_HISTORY: usize = 200;
/// An alarm raised within this time after staff enter an observation is attributed to that observation.
pub const ENTERED_WITHIN: Duration = Duration::from_secs(5);

/// Evidence that an alarm condition is present.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Finding {
    /// The priority that the finding warrants.
    pub priority: Priority,
    /// The measured value behind the finding, if any.
    pub value: Option<Level>,
    /// The alarm limit that the value crossed.
    pub limit: Option<Level>,
    /// The device that reported the finding.
    pub device: Option<DeviceId>,
    /// Which of the device's sensors (ECG, oximeter, thermometer) worked earlier and are now failing.
    pub failing: [bool; 3],
    /// How long the condition has already been present; `None` if it has just started.
    pub since: Option<Duration>,
}

impl Finding {
    /// Creates a finding that has only a priority.
    #[must_use]
    pub const fn of(priority: Priority) -> Self {
        Self { priority, value: None, limit: None, device: None, failing: [false; 3], since: None }
    }
}

/// An alarm with its current state and history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    /// The unique alarm number.
    pub number: u64,
    /// The patient; `None` for an alarm about the gateway itself.
    pub patient: Option<PatientId>,
    /// The condition that raised the alarm.
    pub condition: Condition,
    /// The highest priority that the alarm has reached.
    pub priority: Priority,
    /// When the condition began.
    pub began: Moment,
    /// When the condition ended.
    pub gone: Option<Moment>,
    /// The time of recovery and the current value, while the alarm [lingers](Condition::lingers) after a recovery.
    #[serde(skip)]
    pub better: Option<(Moment, Level)>,
    /// The last value beyond its limit.
    pub value: Option<Level>,
    /// The worst value during the alarm.
    pub worst: Option<Level>,
    /// The alarm limit that was crossed.
    pub limit: Option<Level>,
    /// The device that reported the condition.
    pub device: Option<DeviceId>,
    /// Which of the device's sensors are failing; see [`Finding`].
    #[serde(default)]
    pub failing: [bool; 3],
    /// The alarm's escalation to staff, and their responses.
    pub call: Escalation,
    /// The escalation stage that was last published.
    pub(crate) told: Option<EscalationStage>,
    /// The alarm's steps with their times, oldest first.
    pub history: Vec<(UnixMillis, Step)>,
    /// How often the condition has returned.
    #[serde(default)]
    pub recurrences: u32,
    /// When the condition last returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) returned: Option<Moment>,
    /// Since when a recurring condition has been absent while its alarm is kept open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) absent: Option<Moment>,
    /// Why the alarm no longer follows live readings, if the reason is not a recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latch: Option<Latch>,
    /// Whether the alarm was raised from readings that arrived late.
    #[serde(default)]
    pub is_late: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) baseline: Option<Baseline>,
    /// The value of `began` when the alarm was raised. Late data can move `began` afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) first_began: Option<UnixMillis>,
    /// The priority of the latest finding.
    #[serde(skip)]
    pub(crate) current: Option<Priority>,
    /// The device's own alarms: cardiac arrests first, and then the latest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) relayed: Vec<crate::relayed::Relayed>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) caveat: Option<String>,
    /// The single readings that share this alarm, in the order of their arrival.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) singles: Vec<crate::single::Single>,
    /// The sensors behind `value` and `worst`, if the patient may have another one for that sign.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sensor: Option<crate::Sensor>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) worst_sensor: Option<crate::Sensor>,
}

/// Why an alarm is latched although no recovery was seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Latch {
    /// The alarm's readings arrived late.
    Late,
    /// The alarm's readings arrived late and had no timestamps.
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
    /// The alarm was ongoing on a superseded primary.
    Failover,
    /// The device was on another person, who has not been identified.
    WrongPatient,
    /// The alarm is for a single reading, and stays open until the sign is measured again.
    SingleReading,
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
            Self::WrongPatient => "WRONG PATIENT (find and check the wearer), marked",
            Self::Failover => "from the former primary",
            Self::SingleReading => "single reading",
        })
    }
}

/// The state of an alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The condition is present and the alarm has not been accepted.
    On,
    /// The condition has ended, but the alarm stays open until it is accepted.
    Latched,
    /// The alarm has been accepted and the condition is still present.
    Ack,
    /// The alarm is resolved.
    Off,
}

impl Alarm {
    /// Whether the alarm's condition is still present, as far as is known.
    #[must_use]
    pub const fn is_ongoing(&self) -> bool {
        self.gone.is_none() && self.absent.is_none()
    }

    /// Whether the alarm is for a reading that is evaluated once, such as one that the patient took at home.
    #[must_use]
    pub const fn is_of_single_reading(&self) -> bool {
        matches!(self.latch, Some(Latch::SingleReading))
    }

    /// The time of the last reading behind the alarm, or `None` while such readings keep arriving.
    pub(crate) fn last_evidence(&self) -> Option<UnixMillis> {
        if self.is_of_single_reading() { Some(self.began.wall) } else { self.gone.map(|gone| gone.wall) }
    }

    /// Orders limit alarms of one condition by their worst value, in steps of 5 so that noise does not reorder them.
    #[must_use]
    pub fn severity(&self) -> i32 {
        let steps = self.worst.map_or(0, |worst| worst.steps_of(5));
        match self.condition {
            Condition::TooLow(_) => -steps,
            Condition::TooHigh(_) => steps,
            _ => 0,
        }
    }

    /// A stable timestamp that identifies the alarm together with its number. Unlike `began`, late data cannot move it.
    #[must_use]
    pub fn stamp(&self) -> UnixMillis {
        self.first_began.unwrap_or(self.began.wall)
    }

    /// When the latest occurrence of the alarm's condition began.
    #[must_use]
    pub fn onset(&self) -> Moment {
        self.returned.unwrap_or(self.began)
    }

    /// Who made the administrative change that interrupted the alarm.
    #[must_use]
    pub fn interrupted_by(&self) -> Option<&str> {
        self.history.iter().rev().find_map(|(_, step)| match step {
            Step::Interrupted { by, .. } => by.as_deref(),
            _ => None,
        })
    }

    /// Whether a staff member has accepted the alarm at its present severity.
    #[must_use]
    pub fn was_accepted(&self) -> bool {
        self.call.owner().or_else(|| self.call.reminded()).is_some()
    }

    /// Whether the alarm must be accepted even after the patient has recovered.
    pub(crate) fn latches(&self) -> bool {
        self.is_critical() || matches!(self.condition, Condition::Rhythm(_))
    }

    /// Whether every recurrence of the alarm's condition calls staff again.
    pub(crate) fn is_critical(&self) -> bool {
        self.condition.is_physiological()
            && (self.priority == Priority::High || self.is_late && self.is_called())
            || self.condition == Condition::HeartbeatUnconfirmed
    }

    /// Restores the alarm's timers from their wall-clock times after a restart.
    pub(crate) fn resume(&mut self, now: Now) {
        let optional = [&mut self.gone, &mut self.returned, &mut self.absent].into_iter().flatten();
        optional.chain([&mut self.began]).for_each(|moment| moment.resume(now));
        self.call.resume(now);
        self.baseline = self.baseline.or_else(|| Baseline::of(self));
    }

    /// When the alarm reached its current severity.
    #[must_use]
    pub fn raised(&self) -> UnixMillis {
        let worse = self.history.iter().rfind(|(_, step)| matches!(step, Step::Worse {}));
        worse.map_or(self.began.wall, |(at, _)| *at)
    }

    /// Whether an observation entered at `then` raised the alarm to its current severity.
    #[must_use]
    pub fn was_raised_at(&self, then: UnixMillis) -> bool {
        (then..=then + ENTERED_WITHIN).contains(&self.raised())
    }

    pub(crate) fn lingers(&self, now: Monotonic) -> bool {
        self.better.is_some_and(|(since, _)| since.elapsed(now) < self.condition.lingers())
    }

    /// The alarm's current state.
    #[must_use]
    pub fn state(&self) -> State {
        match (self.call.owner(), self.gone) {
            (None, None) => State::On,
            (None, Some(_)) => State::Latched,
            (Some(_), None) => State::Ack,
            (Some(_), Some(_)) => State::Off,
        }
    }

    /// When the alarm was last accepted, if its history records that.
    pub fn accepted_at(&self) -> Option<UnixMillis> {
        let is_taken = |step: &Step| matches!(step, Step::Call { standing: EscalationStage::Taken { .. } });
        self.history.iter().rfind(|(_, step)| is_taken(step)).map(|(at, _)| *at)
    }

    pub(crate) fn was_reminded(&self) -> bool {
        self.history.iter().any(|(_, step)| *step == Step::Reminder {})
    }

    /// Whether the alarm was escalated to all staff and is still unanswered.
    pub fn is_unanswered(&self) -> bool {
        self.told == Some(EscalationStage::Unanswered {})
    }

    /// The effective priority: at most medium after a confirmed recovery, so that patients still in danger come first.
    #[must_use]
    pub fn urgency(&self) -> Priority {
        let is_over = !self.is_late && matches!(self.latch, None | Some(Latch::Correction));
        if self.state() == State::Latched && is_over {
            self.priority.min(Priority::Medium)
        } else {
            self.priority
        }
    }

    /// Appends `step` to the alarm's history, if there is room, and returns the change to publish.
    pub(crate) fn change(&mut self, step: Option<Step>, now: Now) -> Change {
        if let Some(step) = step.clone().filter(|_| self.history.len() < MAX_HISTORY) {
            self.history.push((now.wall, step));
        }
        Change { alarm: self.clone(), step }
    }

    /// Whether the alarm calls staff, which medium and high priority alarms do.
    #[must_use]
    pub fn is_called(&self) -> bool {
        self.priority >= Priority::Medium
    }

    /// Notifies staff again because the condition has worsened, and raises the priority to at least `priority`.
    pub(crate) fn worsen(&mut self, priority: Priority, now: Now) {
        if self.is_called() {
            self.call.renew(now);
        } else {
            self.call = Escalation::new(now);
        }
        self.priority = self.priority.max(priority);
    }
}

/// An event in an alarm's history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum Step {
    /// The alarm was raised.
    Began {},
    /// The alarm's priority rose, or its value became markedly worse.
    Worse {},
    /// The alarm calls again: its condition returned, or the person who accepted it has not come.
    Again {},
    /// The condition ended, but the alarm has not been accepted yet.
    Gone {},
    /// The alarm was closed. After `Interrupted` or `Merged`, the condition may persist.
    Ended {},
    /// The alarm was closed by a standby or discharge.
    Dismissed {},
    /// The gateway restarted, so the condition may have ended unobserved. Recorded in the history, not in the journal.
    Resumed {},
    /// The alarm moved to another escalation stage.
    Call {
        /// The new escalation stage.
        #[serde(flatten)]
        standing: EscalationStage,
    },
    /// A staff member escalated the alarm to the next person.
    Passed {
        /// The staff member who escalated the alarm.
        by: String,
        /// Whether the escalation was automatic, because the staff member went off duty or was removed.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        left: bool,
    },
    /// A channel's server confirmed the notification to a staff member.
    Told {
        /// The staff member who was notified.
        who: String,
        /// The notification channel: `telegram`, `ntfy` or `mail`.
        channel: String,
    },
    /// A notification failed or was suppressed by quiet hours.
    NotTold {
        /// The staff member who was not notified.
        who: String,
        /// The notification channel: `telegram`, `ntfy` or `mail`.
        channel: String,
        /// Why the notification was not delivered.
        why: String,
    },
    /// The condition persists, so the alarm's owner is asked to accept it again.
    Reminder {},
    /// An administrative change stopped the alarm's evaluation. The condition may persist.
    Interrupted {
        /// The kind of administrative change.
        reason: Latch,
        /// Who made the change.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<String>,
    },
    /// A late alarm turned out to be the beginning of a live alarm, which replaces it.
    Merged {
        /// The live alarm's number.
        into: u64,
    },
}

/// A snapshot of an alarm after a change. The store retains the latest snapshot of each alarm.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The alarm after the change.
    pub alarm: Alarm,
    /// The step that occurred; `None` if only a value changed.
    pub step: Option<Step>,
}
