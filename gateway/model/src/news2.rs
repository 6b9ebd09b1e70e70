//! The National Early Warning Score 2 (Royal College of Physicians, 2017), for adults who are not pregnant. Seven
//! parameters score 0 to 3 points each, and their sum determines the clinical response. Values are rounded before
//! scoring. If a parameter is missing, only a lower bound is available. This module does no I/O.

use std::{fmt, str::FromStr, time::Duration};

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The minimum age at which NEWS2 applies.
pub const ADULT: i16 = 16;

/// One of the seven NEWS2 parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// Breaths per minute.
    Respiration,
    /// Oxygen saturation in percent.
    #[serde(rename = "spo2")]
    SpO2,
    /// Whether the patient is given oxygen.
    Oxygen,
    /// Systolic blood pressure in mmHg.
    Systolic,
    /// Beats per minute.
    Pulse,
    /// Level of consciousness (ACVPU).
    Consciousness,
    /// Body temperature in tenths of a degree Celsius.
    Temperature,
}

impl Part {
    /// All seven parameters, in the order of the NEWS2 chart.
    pub const ALL: [Self; 7] = [
        Self::Respiration,
        Self::SpO2,
        Self::Oxygen,
        Self::Systolic,
        Self::Pulse,
        Self::Consciousness,
        Self::Temperature,
    ];

    /// The parameter's display name.
    #[must_use]
    pub const fn said(self) -> &'static str {
        match self {
            Self::Respiration => "RESP",
            Self::SpO2 => "SpO2",
            Self::Oxygen => "air or oxygen",
            Self::Systolic => "blood pressure",
            Self::Pulse => "pulse",
            Self::Consciousness => "consciousness",
            Self::Temperature => "temperature",
        }
    }

    /// The lowest and highest plausible value, in the parameter's unit.
    pub const fn range(self) -> (i16, i16) {
        match self {
            Self::Respiration => (0, 100),
            Self::SpO2 => (20, 100),
            Self::Oxygen => (0, 1),
            Self::Systolic => (30, 350),
            Self::Pulse => (0, 350),
            Self::Consciousness => (0, 4),
            Self::Temperature => (200, 450),
        }
    }
}

/// Level of consciousness on the ACVPU scale.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Consciousness {
    /// The patient is alert.
    Alert,
    /// Newly confused.
    Confusion,
    /// Responds to voice.
    Voice,
    /// Responds to pain.
    Pain,
    /// The patient is unresponsive.
    Unresponsive,
}

impl Consciousness {
    /// Each ACVPU level with its letter and name.
    pub const ALL: [(Self, char, &'static str); 5] = [
        (Self::Alert, 'A', "alert"),
        (Self::Confusion, 'C', "confusion"),
        (Self::Voice, 'V', "voice"),
        (Self::Pain, 'P', "pain"),
        (Self::Unresponsive, 'U', "unresponsive"),
    ];

    /// The level's position on the ACVPU scale; 0 is alert.
    #[must_use]
    pub const fn number(self) -> i16 {
        self as i16
    }
}

impl fmt::Display for Consciousness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let letter = Self::ALL.iter().find(|(known, ..)| known == self).map(|(_, letter, _)| *letter);
        write!(f, "{}", letter.unwrap_or('?'))
    }
}

/// The text is not an ACVPU level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("type A (alert), C (new confusion), V (responds to voice), P (to pain) or U (unresponsive)")]
pub struct NotAcvpu;

impl FromStr for Consciousness {
    type Err = NotAcvpu;
    fn from_str(typed: &str) -> Result<Self, NotAcvpu> {
        let typed = typed.trim();
        let found = Self::ALL.into_iter().find(|(_, letter, word)| {
            typed.eq_ignore_ascii_case(word) || typed.eq_ignore_ascii_case(letter.encode_utf8(&mut [0; 4]))
        });
        found.map(|(known, ..)| known).ok_or(NotAcvpu)
    }
}

impl TryFrom<String> for Consciousness {
    type Error = NotAcvpu;
    fn try_from(text: String) -> Result<Self, NotAcvpu> {
        text.parse()
    }
}

impl From<Consciousness> for String {
    fn from(consciousness: Consciousness) -> Self {
        consciousness.to_string()
    }
}

/// The NEWS2 scale used to score SpO2.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Scale {
    /// The standard SpO2 scale.
    #[default]
    One,
    /// The scale for patients with a prescribed target saturation of 88 to 92 %.
    Two,
}

impl Scale {
    /// The scale's number on the NEWS2 chart.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::One => 1,
            Self::Two => 2,
        }
    }
}

/// The known values of the seven NEWS2 parameters, each in the unit of its [`Part`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Signs([Option<i16>; 7]);

/// A value is outside the plausible range of its parameter.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{what} must be {least} to {most}, not {value}")]
pub struct ImplausibleValue {
    what: &'static str,
    least: String,
    most: String,
    value: String,
}

impl Signs {
    /// The value of a parameter, if known.
    #[must_use]
    pub fn get(&self, part: Part) -> Option<i16> {
        self.0.get(part as usize).copied().flatten()
    }

    /// Returns a copy with one parameter set or cleared.
    #[must_use]
    pub fn with(mut self, part: Part, value: Option<i16>) -> Self {
        if let Some(known) = self.0.get_mut(part as usize) {
            *known = value;
        }
        self
    }

    /// Sets a parameter, rounded to the precision that NEWS2 uses.
    ///
    /// # Errors
    /// [`ImplausibleValue`] if the value is outside the plausible range.
    pub fn set(&mut self, part: Part, number: f64) -> Result<(), ImplausibleValue> {
        let scale = if part == Part::Temperature { 10.0 } else { 1.0 };
        let (least, most) = part.range();
        let rounded = (number * scale).round();
        if !(f64::from(least)..=f64::from(most)).contains(&rounded) {
            let format_value = |value: f64| (value / scale).to_string();
            return Err(ImplausibleValue {
                what: part.said(),
                least: format_value(least.into()),
                most: format_value(most.into()),
                value: number.to_string(),
            });
        }
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the range check above ensures that the value fits an i16"
        )]
        let rounded = rounded as i16;
        *self = self.with(part, Some(rounded));
        Ok(())
    }

    /// Scores each known parameter.
    #[must_use]
    pub fn score(&self, scale: Scale) -> Score {
        Score(Part::ALL.map(|part| {
            let value = self.get(part)?;
            match (part, scale) {
                // On scale 2, a high saturation scores only if the patient is on oxygen.
                (Part::SpO2, Scale::Two) if value >= 93 => {
                    Some(if self.get(Part::Oxygen)? == 0 { 0 } else { points(part, scale, value) })
                }
                _ => Some(points(part, scale, value)),
            }
        }))
    }
}

/// The points that the NEWS2 chart gives for a value.
const fn points(part: Part, scale: Scale, value: i16) -> u8 {
    match part {
        Part::Respiration => match value {
            ..=8 => 3,
            9..=11 => 1,
            12..=20 => 0,
            21..=24 => 2,
            25.. => 3,
        },
        Part::SpO2 => match (scale, value) {
            (Scale::One, ..=91) => 3,
            (Scale::One, 92..=93) => 2,
            (Scale::One, 94..=95) => 1,
            (Scale::One, 96..) => 0,
            (Scale::Two, ..=83) => 3,
            (Scale::Two, 84..=85) => 2,
            (Scale::Two, 86..=87) => 1,
            (Scale::Two, 88..=92) => 0,
            (Scale::Two, 93..=94) => 1,
            (Scale::Two, 95..=96) => 2,
            (Scale::Two, 97..) => 3,
        },
        Part::Oxygen => match value {
            0 => 0,
            _ => 2,
        },
        Part::Systolic => match value {
            ..=90 => 3,
            91..=100 => 2,
            101..=110 => 1,
            111..=219 => 0,
            220.. => 3,
        },
        Part::Pulse => match value {
            ..=40 => 3,
            41..=50 => 1,
            51..=90 => 0,
            91..=110 => 1,
            111..=130 => 2,
            131.. => 3,
        },
        Part::Consciousness => match value {
            0 => 0,
            _ => 3,
        },
        Part::Temperature => match value {
            ..=350 => 3,
            351..=360 => 1,
            361..=380 => 0,
            381..=390 => 1,
            391.. => 2,
        },
    }
}

/// The NEWS2 points of each known parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Score([Option<u8>; 7]);

impl Score {
    /// The points of a parameter, if known.
    #[must_use]
    pub fn points(&self, part: Part) -> Option<u8> {
        self.0.get(part as usize).copied().flatten()
    }

    /// The parameters that could not be scored.
    pub fn missing(&self) -> impl Iterator<Item = Part> {
        Part::ALL.into_iter().filter(|part| self.points(*part).is_none())
    }

    /// The total score, if no parameter is missing.
    #[must_use]
    pub fn total(&self) -> Option<Total> {
        self.missing().next().is_none().then(|| self.at_least())
    }

    /// The sum of the known parameters, which is a lower bound of the score.
    #[must_use]
    pub fn at_least(&self) -> Total {
        let known = self.0.into_iter().flatten();
        Total { points: known.clone().sum(), has_three: known.max() == Some(3) }
    }
}

/// A NEWS2 total, and whether any single parameter scores 3. Totals are ordered by clinical risk, then by points.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Total {
    /// The total score, from 0 to 20.
    pub points: u8,
    /// Whether any single parameter scores 3.
    pub has_three: bool,
}

impl Total {
    /// Rebuilds a total from an alarm's value. A low total can only have alarmed because one parameter scored 3.
    pub fn of_alarm(value: Option<alarms::Level>) -> Self {
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the score is clamped to 0..=20, which fits a u8"
        )]
        let points = value.map_or(0, |value| value.to_f64().clamp(0.0, 20.0) as u8);
        Self { points, has_three: true }
    }

    /// The clinical risk band of this total.
    #[must_use]
    pub const fn risk(self) -> Risk {
        match self.points {
            7.. => Risk::High,
            5..=6 => Risk::Medium,
            _ if self.has_three => Risk::LowMedium,
            _ => Risk::Low,
        }
    }

    /// The time until observations are due again, during which they count towards the score. NEWS2 requires them at
    /// least every 12 h for 0, every 4 to 6 h up to 4, hourly from 5 or a single 3, and continuous monitoring from 7.
    #[must_use]
    pub const fn due(self) -> Duration {
        let minutes = match (self.risk(), self.points) {
            (Risk::High, _) => 30,
            (Risk::Medium | Risk::LowMedium, _) => 60,
            (Risk::Low | Risk::Incomplete, 0) => LONGEST.as_secs() / 60,
            (Risk::Low | Risk::Incomplete, _) => 6 * 60,
        };
        Duration::from_secs(minutes * 60)
    }
}

impl Ord for Total {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.risk(), self.points, self.has_three).cmp(&(other.risk(), other.points, other.has_three))
    }
}

impl PartialOrd for Total {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

/// The longest time for which an observation counts towards NEWS2.
pub const LONGEST: Duration = Duration::from_secs(12 * 3_600);

/// The clinical risk band of a NEWS2 score.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Risk {
    /// A total score of 0 to 4.
    Low,
    /// A parameter is missing, and the known ones need no response.
    Incomplete,
    /// A total score of at most 4, with a single parameter that scores 3.
    LowMedium,
    /// A total score of 5 or 6.
    Medium,
    /// A total score of 7 or more.
    High,
}

impl Risk {
    /// The clinical response, phrased as an instruction because the gateway does not call a doctor itself.
    #[must_use]
    pub const fn response(self) -> &'static str {
        match self {
            Self::Low => "nurse to review the observation frequency",
            Self::Incomplete => "record missing values",
            Self::LowMedium => "ask a doctor to review urgently",
            Self::Medium => "urgent: call a doctor now",
            Self::High => "call critical care NOW; stay with the patient",
        }
    }

    /// The clinical response in short form, for alarm labels.
    #[must_use]
    pub const fn short(self) -> &'static str {
        match self {
            Self::Low => "routine",
            Self::Incomplete => "incomplete",
            Self::LowMedium => "ask a doctor",
            Self::Medium => "doctor NOW",
            Self::High => "critical care NOW",
        }
    }
}

impl fmt::Display for Risk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const WELL: Signs = Signs([Some(16), Some(97), Some(0), Some(120), Some(75), Some(0), Some(370)]);

    #[test]
    fn points_match_the_chart_at_every_boundary() {
        let edges: [(Part, &[(i16, u8)]); 7] = [
            (Part::Respiration, &[(8, 3), (9, 1), (11, 1), (12, 0), (20, 0), (21, 2), (24, 2), (25, 3)]),
            (Part::SpO2, &[(91, 3), (92, 2), (93, 2), (94, 1), (95, 1), (96, 0), (100, 0)]),
            (Part::Oxygen, &[(0, 0), (1, 2)]),
            (Part::Systolic, &[(90, 3), (91, 2), (100, 2), (101, 1), (110, 1), (111, 0), (219, 0), (220, 3)]),
            (
                Part::Pulse,
                &[
                    (40, 3),
                    (41, 1),
                    (50, 1),
                    (51, 0),
                    (90, 0),
                    (91, 1),
                    (110, 1),
                    (111, 2),
                    (130, 2),
                    (131, 3),
                ],
            ),
            (Part::Consciousness, &[(0, 0), (1, 3), (2, 3), (3, 3), (4, 3)]),
            (
                Part::Temperature,
                &[(350, 3), (351, 1), (360, 1), (361, 0), (380, 0), (381, 1), (390, 1), (391, 2)],
            ),
        ];
        for (part, edges) in edges {
            for (value, points) in edges {
                let score = WELL.with(part, Some(*value)).score(Scale::One);
                assert_eq!(score.points(part), Some(*points), "{part:?} {value}");
                assert_eq!(score.total().unwrap().points, *points);
            }
        }
        let scale_two = |value, oxygen| {
            let signs = WELL.with(Part::SpO2, Some(value)).with(Part::Oxygen, oxygen);
            signs.score(Scale::Two).points(Part::SpO2)
        };
        for (value, air, oxygen) in [
            (83, 3, 3),
            (84, 2, 2),
            (85, 2, 2),
            (86, 1, 1),
            (87, 1, 1),
            (88, 0, 0),
            (92, 0, 0),
            (93, 0, 1),
            (94, 0, 1),
            (95, 0, 2),
            (96, 0, 2),
            (97, 0, 3),
        ] {
            assert_eq!(
                [scale_two(value, Some(0)), scale_two(value, Some(1))],
                [Some(air), Some(oxygen)],
                "{value}"
            );
        }
        assert_eq!(
            [scale_two(92, None), scale_two(93, None)],
            [Some(0), None],
            "93 % needs the oxygen status"
        );
    }

    #[test]
    fn values_are_rounded_before_scoring() {
        let mut signs = WELL;
        for (part, number, rounded) in [
            (Part::SpO2, 91.5, 92),
            (Part::SpO2, 91.4, 91),
            (Part::Respiration, 24.5, 25),
            (Part::Temperature, 38.04, 380),
            (Part::Temperature, 39.06, 391),
        ] {
            signs.set(part, number).unwrap();
            assert_eq!(signs.get(part), Some(rounded), "{number}");
        }
        let refused = signs.set(Part::Temperature, 98.6).unwrap_err().to_string();
        assert_eq!(refused, "temperature must be 20 to 45, not 98.6");
        assert!(signs.set(Part::SpO2, f64::NAN).is_err() && signs.set(Part::Pulse, -1.0).is_err());
    }

    fn signs() -> impl Strategy<Value = Signs> {
        let part = |part: Part| (part.range().0..=part.range().1).prop_map(Some);
        let parts: Vec<_> = Part::ALL.into_iter().map(part).collect();
        parts.prop_map(|values| Signs(values.try_into().unwrap()))
    }

    proptest! {
        #[test]
        fn missing_parameter_gives_only_a_lower_bound(
            signs in signs(), missing in 0..7_usize, is_two: bool,
        ) {
            let scale = if is_two { Scale::Two } else { Scale::One };
            let whole = signs.score(scale);
            let part = Part::ALL[missing];
            let less = signs.with(part, None).score(scale);
            prop_assert!(whole.total().is_some() && less.total().is_none());
            prop_assert!(less.missing().any(|missing| missing == part));
            prop_assert!(less.at_least() <= whole.at_least());
        }
    }
}
