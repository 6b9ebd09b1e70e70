//! Detects a worsening condition: the value of an accepted alarm has become markedly worse.

use std::time::Duration;

use protocol::time::Monotonic;
use serde::{Deserialize, Serialize};

use super::{Alarm, Condition, Level, Priority, Side, Sign, dwell::Timer};

/// An improvement that lasts this long becomes the new baseline, so that a relapse counts as deterioration.
const IMPROVED: Duration = Duration::from_secs(30);

/// The reference for detecting deterioration: the value when the alarm was accepted, or after a lasting improvement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Baseline {
    value: Level,
    /// Whether the value was too low rather than too high. For manual observations, this can change within one alarm.
    is_low: bool,
    #[serde(skip)]
    worse: Timer,
    /// When the value became better than the baseline, and the worst value since then.
    #[serde(skip)]
    better: Option<(Monotonic, Level)>,
}

impl Baseline {
    pub(crate) fn of(alarm: &Alarm) -> Option<Self> {
        Some(Self {
            value: alarm.value?,
            is_low: alarm.side() == Side::Low,
            worse: Timer::default(),
            better: None,
        })
    }

    pub(crate) const fn value(self) -> Level {
        self.value
    }
}

impl Alarm {
    fn side(&self) -> Side {
        match self.condition {
            condition if condition.worsens_upwards() => Side::High,
            Condition::Observed(_) if self.value > self.limit => Side::High,
            _ => Side::Low,
        }
    }

    /// By how much `value` is worse than `reference`; negative if it is better.
    fn worse_by(&self, value: Level, reference: Level) -> Level {
        if self.side() == Side::Low { reference.below(value) } else { value.below(reference) }
    }

    pub(crate) fn is_markedly_worse(&self, value: Level, reference: Level) -> bool {
        let sign = if self.condition.is_cardiac() { Some(Sign::HeartRate) } else { self.condition.sign() };
        let (fall, rise) = match sign {
            Some(Sign::HeartRate) => (7, 20),
            Some(Sign::SpO2) => (5, 5),
            Some(Sign::Respiration) => (3, 8),
            Some(Sign::Systolic | Sign::Diastolic | Sign::MeanPressure) => (10, 20),
            Some(Sign::Temperature) => (1, 1),
            Some(Sign::EndTidalCo2) => (8, 10),
            None if self.condition == Condition::Consciousness => (1, 1),
            // A score of 5 is a higher risk than 4, which the priority does not show if 4 already called staff.
            None if self.condition == Condition::Score
                && self.priority == Priority::Medium
                && reference == Level::whole(4) =>
            {
                (1, 1)
            }
            // Battery charge worsens by falling, NEWS2 by rising.
            None => (10, 2),
        };
        self.worse_by(value, reference) >= Level::whole(if self.side() == Side::Low { fall } else { rise })
    }

    /// Whether the current value is markedly worse than the baseline. With `is_confirmed`, the change counts without a
    /// delay, as does a level of consciousness, which only staff record.
    pub(crate) fn has_deteriorated(&mut self, is_confirmed: bool, now: Monotonic) -> bool {
        let Some((mut baseline, value)) = self.baseline.zip(self.value) else { return false };
        let is_confirmed = is_confirmed || self.condition == Condition::Consciousness;
        let is_worse =
            self.is_markedly_worse(value, baseline.value) || baseline.is_low != (self.side() == Side::Low);
        let delay = Duration::from_secs(if self.condition == Condition::Score { 60 } else { 5 });
        let is_sustained = baseline.worse.add(is_worse, now, delay);
        let is_better_than = |reference| self.worse_by(value, reference) < Level::whole(0);
        let (since, worst) = baseline.better.take().unwrap_or((now, value));
        if is_better_than(baseline.value) {
            let worst = if is_better_than(worst) { worst } else { value };
            if is_confirmed || now.since(since) >= IMPROVED {
                baseline.value = worst;
            } else {
                baseline.better = Some((since, worst));
            }
        }
        self.baseline = Some(baseline);
        is_sustained || is_worse && is_confirmed
    }
}
