//! Validates prescribed alarm limits: the allowed range for each sign, and the risky limits that a clinician must
//! confirm.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{Level, Limits, Profile, Range, Sign};

/// The error for alarm limits outside the allowed range.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{}, for example {example}; \"off\" disables the alarm", self.bounds())]
pub struct LimitOutOfRange {
    sign: &'static str,
    least: i32,
    most: i32,
    example: &'static str,
}

impl LimitOutOfRange {
    /// The error message without its example, which uses command-line syntax.
    pub fn bounds(&self) -> String {
        format!("{} limits must be between {} and {}", self.sign, self.least, self.most)
    }
}

/// Why a limit needs a confirmation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum LimitRisk {
    /// The sign's alarm is switched off.
    Off,
    /// A value that is dangerous for most adults raises no alarm, or never an urgent one.
    HidesDanger,
    /// A healthy adult's value raises an alarm.
    AlarmsWhenHealthy,
}

/// A sign's lowest and highest allowed limit, a healthy adult's value, and an example range for error messages.
const fn bounds(sign: Sign) -> (i32, i32, i32, &'static str) {
    match sign {
        Sign::HeartRate => (20, 300, 75, "50..120"),
        Sign::SpO2 => (50, 100, 97, "90.."),
        Sign::Respiration => (4, 100, 15, "10..25"),
        Sign::Systolic => (30, 250, 115, "90..140"),
        Sign::Diastolic => (10, 150, 75, "55..95"),
        Sign::MeanPressure => (20, 200, 85, "60..110"),
        Sign::Temperature => (30, 43, 37, "36..38.5"),
        Sign::EndTidalCo2 => (10, 100, 38, "30..45"),
    }
}

impl Range {
    /// Checks that these limits can be set for a sign.
    ///
    /// # Errors
    /// [`LimitOutOfRange`] if a limit is outside the allowed range.
    pub fn check(self, sign: Sign) -> Result<(), LimitOutOfRange> {
        let (least, most, _, example) = bounds(sign);
        let is_allowed = |level: Level| (Level::whole(least)..=Level::whole(most)).contains(&level);
        let is_fine = self.low.into_iter().chain(self.high).all(is_allowed);
        if is_fine { Ok(()) } else { Err(LimitOutOfRange { sign: sign.label(), least, most, example }) }
    }
}

impl Limits {
    /// Why the limits of a sign need a confirmation, if they do.
    #[must_use]
    pub fn risk(&self, sign: Sign) -> Option<LimitRisk> {
        let danger = match sign {
            // Temperature has no high-priority limits by default.
            Sign::Temperature => Range::new(Some(35), Some(40)),
            _ => Self::default().rule(sign).map(|rule| rule.far()).unwrap_or_default(),
        };
        let Some(Range { low, high }) = self.rule(sign).map(|rule| rule.range) else {
            return self.own.contains_key(&sign).then_some(LimitRisk::Off);
        };
        let healthy = Level::whole(bounds(sign).2);
        let is_wide = low < danger.low || danger.high.is_some_and(|most| high.is_none_or(|high| high > most));
        if is_wide || self.profile == Profile::Minute && danger != Range::default() {
            return Some(LimitRisk::HidesDanger);
        }
        (low > Some(healthy) || high.is_some_and(|high| high < healthy))
            .then_some(LimitRisk::AlarmsWhenHealthy)
    }
}

#[cfg(test)]
mod tests {
    use super::{LimitRisk::*, *};

    #[test]
    fn prescribed_limits_are_allowed_and_risky_ones_flagged() {
        for (sign, typed, risk) in [
            (Sign::SpO2, "88..92", Some(AlarmsWhenHealthy)),
            (Sign::SpO2, "85..", None),
            (Sign::SpO2, "58..", Some(HidesDanger)),
            (Sign::SpO2, "..100", Some(HidesDanger)),
            (Sign::SpO2, "off", Some(Off)),
            (Sign::HeartRate, "40..70", Some(AlarmsWhenHealthy)),
            (Sign::HeartRate, "100..180", Some(HidesDanger)),
            (Sign::HeartRate, "30..220", Some(HidesDanger)),
            (Sign::HeartRate, "45..130", None),
            (Sign::Respiration, "30..70", Some(HidesDanger)),
            (Sign::Temperature, "32..36", Some(HidesDanger)),
        ] {
            let range: Range = typed.parse().unwrap();
            assert_eq!(range.check(sign), Ok(()), "{typed}");
            assert_eq!(
                Limits { own: [(sign, range)].into(), ..Limits::default() }.risk(sign),
                risk,
                "{typed}"
            );
        }
        assert_eq!(Sign::ALL.map(|sign| Limits::default().risk(sign)), [None; 8]);
    }

    #[test]
    fn impossible_limits_are_refused_with_an_example() {
        let check = |sign, typed: &str| typed.parse::<Range>().unwrap().check(sign);
        assert!(check(Sign::HeartRate, "0..400").is_err());
        assert_eq!(
            check(Sign::SpO2, "9..").unwrap_err().to_string(),
            "SpO2 limits must be between 50 and 100, for example 90..; \"off\" disables the alarm"
        );
    }
}
