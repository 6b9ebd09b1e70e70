//! The National Early Warning Score 2 of the Royal College of Physicians (2017): seven signs, each worth 0 to 3 points, and what their sum
//! calls for. For adults who are not pregnant. Values are rounded first, then judged. Without one of the seven there is no score, only how
//! high it is at least. A value: it knows no clock and no store.

use std::{fmt, str::FromStr, time::Duration};

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Below this age the score means nothing.
pub const ADULT: i16 = 16;

/// What the score is made of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// Breaths per minute.
    Respiration,
    /// Oxygen in the blood, in percent.
    #[serde(rename = "spo2")]
    SpO2,
    /// Whether the patient is given oxygen.
    Oxygen,
    /// The upper blood pressure, in mmHg.
    Systolic,
    /// Beats per minute.
    Pulse,
    /// How awake the patient is.
    Consciousness,
    /// Of the body, in tenths of a degree Celsius.
    Temperature,
}

impl Part {
    /// All seven, in the order of the chart.
    pub const ALL: [Self; 7] = [
        Self::Respiration,
        Self::SpO2,
        Self::Oxygen,
        Self::Systolic,
        Self::Pulse,
        Self::Consciousness,
        Self::Temperature,
    ];

    /// What people call it.
    #[must_use]
    pub const fn said(self) -> &'static str {
        match self {
            Self::Respiration => "breaths",
            Self::SpO2 => "SpO2",
            Self::Oxygen => "air or oxygen",
            Self::Systolic => "blood pressure",
            Self::Pulse => "pulse",
            Self::Consciousness => "consciousness",
            Self::Temperature => "temperature",
        }
    }

    /// Values that can be true, in its unit.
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

/// How awake somebody is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Consciousness {
    /// Alert.
    Alert,
    /// Newly confused.
    Confusion,
    /// Answers to a voice.
    Voice,
    /// Answers to pain.
    Pain,
    /// Answers to nothing.
    Unresponsive,
}

impl Consciousness {
    /// All, by their letters.
    pub const ALL: [(Self, char, &'static str); 5] = [
        (Self::Alert, 'A', "alert"),
        (Self::Confusion, 'C', "confusion"),
        (Self::Voice, 'V', "voice"),
        (Self::Pain, 'P', "pain"),
        (Self::Unresponsive, 'U', "unresponsive"),
    ];

    /// Its place among them: 0 is alert.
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

/// What was typed says nothing of how awake somebody is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("type A (alert), C (newly confused), V (answers to a voice), P (to pain) or U (to nothing)")]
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

/// By which table oxygen is judged.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Scale {
    /// For everybody else.
    #[default]
    One,
    /// For who should have 88 to 92 %, because a clinician ordered it.
    Two,
}

impl Scale {
    /// Its number on the chart.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::One => 1,
            Self::Two => 2,
        }
    }
}

/// The seven signs, as far as they are known, each in the unit of its [`Part`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Signs([Option<i16>; 7]);

/// A value that cannot be true.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{what} is {least} to {most}, not {value}")]
pub struct Impossible {
    what: &'static str,
    least: String,
    most: String,
    value: String,
}

impl Signs {
    /// The value of a part.
    #[must_use]
    pub fn get(&self, part: Part) -> Option<i16> {
        self.0.get(part as usize).copied().flatten()
    }

    /// The same signs with another value of a part, or with none.
    #[must_use]
    pub fn with(mut self, part: Part, value: Option<i16>) -> Self {
        if let Some(known) = self.0.get_mut(part as usize) {
            *known = value;
        }
        self
    }

    /// Takes a measured number in, rounded to what is judged.
    ///
    /// # Errors
    /// [`Impossible`].
    pub fn set(&mut self, part: Part, number: f64) -> Result<(), Impossible> {
        let scale = if part == Part::Temperature { 10.0 } else { 1.0 };
        let (least, most) = part.range();
        let rounded = (number * scale).round();
        if !(f64::from(least)..=f64::from(most)).contains(&rounded) {
            let said = |value: f64| (value / scale).to_string();
            return Err(Impossible {
                what: part.said(),
                least: said(least.into()),
                most: said(most.into()),
                value: number.to_string(),
            });
        }
        #[expect(clippy::cast_possible_truncation, reason = "it is within the range of an i16")]
        let rounded = rounded as i16;
        *self = self.with(part, Some(rounded));
        Ok(())
    }

    /// What they are worth.
    #[must_use]
    pub fn score(&self, scale: Scale) -> Score {
        Score(Part::ALL.map(|part| {
            let value = self.get(part)?;
            match (part, scale) {
                // High values matter only where oxygen is given.
                (Part::SpO2, Scale::Two) if value >= 93 => {
                    Some(if self.get(Part::Oxygen)? == 0 { 0 } else { points(part, scale, value) })
                }
                _ => Some(points(part, scale, value)),
            }
        }))
    }
}

/// The chart.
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

/// The points of each part that is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Score([Option<u8>; 7]);

impl Score {
    /// The points of a part.
    #[must_use]
    pub fn points(&self, part: Part) -> Option<u8> {
        self.0.get(part as usize).copied().flatten()
    }

    /// What is missing.
    pub fn missing(&self) -> impl Iterator<Item = Part> {
        Part::ALL.into_iter().filter(|part| self.points(*part).is_none())
    }

    /// How high it is, if nothing is missing.
    #[must_use]
    pub fn total(&self) -> Option<Total> {
        self.missing().next().is_none().then(|| self.at_least())
    }

    /// How high it is at least.
    #[must_use]
    pub fn at_least(&self) -> Total {
        let known = self.0.into_iter().flatten();
        Total { points: known.clone().sum(), has_three: known.max() == Some(3) }
    }
}

/// A sum of points, and whether a single part has three of them. One is above another if it calls for more, or for the same with more
/// points.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Total {
    /// 0 to 20.
    pub points: u8,
    /// Whether one part alone has three.
    pub has_three: bool,
}

impl Total {
    /// As an alarm has kept it. One that is low has called because of a single sign.
    pub fn of_alarm(value: Option<alarms::Level>) -> Self {
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a score is 0 to 20")]
        let points = value.map_or(0, |value| value.to_f64().clamp(0.0, 20.0) as u8);
        Self { points, has_three: true }
    }

    /// What it means.
    #[must_use]
    pub const fn risk(self) -> Risk {
        match self.points {
            7.. => Risk::High,
            5..=6 => Risk::Medium,
            _ if self.has_three => Risk::LowMedium,
            _ => Risk::Low,
        }
    }

    /// For how long what was observed by hand counts: until it is due again. The chart wants at least every 12 h for 0, every 4 to 6 h up
    /// to 4, every hour from a single 3 or 5 on, and somebody who stays from 7 on.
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

/// Longest time for which anything that was observed by hand counts.
pub const LONGEST: Duration = Duration::from_secs(12 * 3_600);

/// What a score means.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Risk {
    /// 0 to 4.
    Low,
    /// Something is missing, and what is known calls for nobody.
    Incomplete,
    /// The same, but one part alone has three points.
    LowMedium,
    /// 5 or 6.
    Medium,
    /// 7 and more.
    High,
}

impl Risk {
    /// What it calls for, as something to do: the gateway calls no doctor.
    #[must_use]
    pub const fn response(self) -> &'static str {
        match self {
            Self::Low => "a nurse decides whether to look more often",
            Self::Incomplete => "observe what is missing",
            Self::LowMedium => "ask a doctor to look soon",
            Self::Medium => "urgent: call a doctor now",
            Self::High => "call the team for critical care NOW, and stay",
        }
    }

    /// The same in few words.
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
    fn every_edge_of_the_chart_is_where_it_belongs() {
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
        assert_eq!([scale_two(92, None), scale_two(93, None)], [Some(0), None], "it depends on the oxygen");
    }

    #[test]
    fn values_are_rounded_before_they_are_judged() {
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
        assert_eq!(refused, "temperature is 20 to 45, not 98.6");
        assert!(signs.set(Part::SpO2, f64::NAN).is_err() && signs.set(Part::Pulse, -1.0).is_err());
    }

    fn signs() -> impl Strategy<Value = Signs> {
        let part = |part: Part| (part.range().0..=part.range().1).prop_map(Some);
        let parts: Vec<_> = Part::ALL.into_iter().map(part).collect();
        parts.prop_map(|values| Signs(values.try_into().unwrap()))
    }

    proptest! {
        #[test]
        fn without_a_sign_there_is_no_score_and_what_is_known_counts(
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
