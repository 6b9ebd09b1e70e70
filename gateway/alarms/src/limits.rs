//! Which values are an alarm: the limits of each vital sign, as a rule set gives them and as clinicians change them for a patient.

use std::{collections::BTreeMap, fmt, str::FromStr, time::Duration};

use protocol::vitals::{Code, KnownQuantity, Quantity};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::Priority;

/// A value in tenths: a temperature is judged to a tenth of a degree, and nothing to less.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Level(i32);

impl Level {
    /// The nearest to a number.
    #[must_use]
    #[expect(clippy::cast_possible_truncation, reason = "it is within the range of an i32 by then")]
    pub fn of(number: f64) -> Self {
        Self((number * 10.0).round().clamp(-1e9, 1e9) as i32)
    }

    pub(crate) const fn whole(number: i32) -> Self {
        Self(number * 10)
    }

    const fn above(self, by: Self) -> Self {
        Self(self.0 + by.0)
    }

    pub(crate) const fn below(self, by: Self) -> Self {
        Self(self.0 - by.0)
    }

    /// To the digit that people go by, and to a tenth where it would else read as its limit.
    #[must_use]
    pub fn said(self, limit: Option<Self>) -> String {
        let whole = format!("{:.0}", self.to_f64());
        let is_fine = limit.is_some_and(|limit| limit.0 % 10 != 0 || limit.to_string() == whole);
        if is_fine { self.to_string() } else { whole }
    }

    /// As a number.
    #[must_use]
    pub fn to_f64(self) -> f64 {
        f64::from(self.0) / 10.0
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 % 10 == 0 { write!(f, "{}", self.0 / 10) } else { write!(f, "{:.1}", self.to_f64()) }
    }
}

/// A vital sign that has limits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "described", derive(clap::ValueEnum, utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Sign {
    /// From the ECG; where that gives none, from the pulse.
    #[default]
    HeartRate,
    /// Oxygen in the blood.
    SpO2,
    /// Breaths.
    Respiration,
    /// The upper blood pressure.
    Systolic,
    /// The lower one.
    Diastolic,
    /// The mean one.
    MeanPressure,
    /// Of the body, not of the skin.
    Temperature,
    /// Carbon dioxide at the end of a breath.
    EndTidalCo2,
}

impl Sign {
    /// All of them.
    pub const ALL: [Self; 8] = [
        Self::HeartRate,
        Self::SpO2,
        Self::Respiration,
        Self::Systolic,
        Self::Diastolic,
        Self::MeanPressure,
        Self::Temperature,
        Self::EndTidalCo2,
    ];

    /// Its name in a condition, such as `heart_rate`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::HeartRate => "heart_rate",
            Self::SpO2 => "spo2",
            Self::Respiration => "respiration",
            Self::Systolic => "systolic",
            Self::Diastolic => "diastolic",
            Self::MeanPressure => "mean_pressure",
            Self::Temperature => "temperature",
            Self::EndTidalCo2 => "etco2",
        }
    }

    /// What stands before its number on a screen.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::HeartRate => "HR",
            Self::SpO2 => "SpO2",
            Self::Respiration => "RESP",
            Self::Systolic => "SYS",
            Self::Diastolic => "DIA",
            Self::MeanPressure => "MAP",
            Self::Temperature => "TEMP",
            Self::EndTidalCo2 => "EtCO2",
        }
    }

    /// Whether it is one of the three values of a cuff measurement.
    #[must_use]
    pub const fn is_pressure(self) -> bool {
        matches!(self, Self::Systolic | Self::Diastolic | Self::MeanPressure)
    }

    /// The sign and value of a quantity, if a body can have that value. Extreme values count, also where the sensor is in doubt.
    #[must_use]
    pub fn measured(quantity: &Quantity) -> Option<(Self, Level)> {
        let (sign, _) = Self::of(&quantity.code)?;
        Some((sign, sign.value_of(quantity)?))
    }

    pub(crate) fn value_of(self, quantity: &Quantity) -> Option<Level> {
        let value = quantity.reading.ok()?.value.to_f64();
        let possible = match self {
            Self::SpO2 => 0.0..=100.0,
            Self::Respiration | Self::EndTidalCo2 => 0.0..=200.0,
            Self::Temperature => 10.0..=47.0,
            Self::HeartRate | Self::Systolic | Self::Diastolic | Self::MeanPressure => 0.0..=400.0,
        };
        (possible.contains(&value) || quantity.is_plausible()).then(|| Level::of(value))
    }

    /// The sign that a quantity tells, and how well.
    pub(crate) fn of(code: &Code) -> Option<(Self, Witness)> {
        const fn mdc(known: KnownQuantity) -> u32 {
            match known.code {
                protocol::vitals::KnownCode::Mdc(code) => code,
                protocol::vitals::KnownCode::Loinc(_) => 0,
            }
        }
        const HEART: u32 = mdc(KnownQuantity::HEART_RATE);
        const PULSE: u32 = mdc(KnownQuantity::PULSE_RATE);
        const OXYGEN: u32 = mdc(KnownQuantity::SPO2);
        const BREATHS: u32 = mdc(KnownQuantity::RESPIRATION);
        const BODY: u32 = mdc(KnownQuantity::BODY_TEMPERATURE);
        const SKIN: u32 = mdc(KnownQuantity::SKIN_TEMPERATURE);
        const UPPER: u32 = mdc(KnownQuantity::SYSTOLIC);
        const LOWER: u32 = mdc(KnownQuantity::DIASTOLIC);
        const MEAN: u32 = mdc(KnownQuantity::MEAN_PRESSURE);
        const CO2: u32 = mdc(KnownQuantity::ETCO2);
        let Code::Mdc(code) = code else { return None };
        Some(match *code {
            HEART => (Self::HeartRate, Witness::Own),
            PULSE => (Self::HeartRate, Witness::StandsIn),
            SKIN => (Self::Temperature, Witness::OnlyHigh),
            OXYGEN => (Self::SpO2, Witness::Own),
            BREATHS => (Self::Respiration, Witness::Own),
            BODY => (Self::Temperature, Witness::Own),
            UPPER => (Self::Systolic, Witness::Own),
            LOWER => (Self::Diastolic, Witness::Own),
            MEAN => (Self::MeanPressure, Witness::Own),
            CO2 => (Self::EndTidalCo2, Witness::Own),
            _ => return None,
        })
    }
}

/// How well a quantity tells of a sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Witness {
    /// It is the sign.
    Own,
    /// It counts where there is no better one.
    StandsIn,
    /// So does this, and only when it is too high: cool skin says nothing of the body.
    OnlyHigh,
}

/// What is no alarm: between these, both included. An absent end has no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Range {
    /// Below it is an alarm.
    pub low: Option<Level>,
    /// Above it is.
    pub high: Option<Level>,
}

impl Range {
    pub(crate) const fn new(low: Option<i32>, high: Option<i32>) -> Self {
        const fn level(whole: Option<i32>) -> Option<Level> {
            match whole {
                Some(whole) => Some(Level::whole(whole)),
                None => None,
            }
        }
        Self { low: level(low), high: level(high) }
    }
}

impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = |level: Option<Level>| level.map_or_else(String::new, |level| level.to_string());
        match self {
            Self { low: None, high: None } => f.write_str("off"),
            Self { low, high } => write!(f, "{}..{}", end(*low), end(*high)),
        }
    }
}

impl From<Range> for String {
    fn from(range: Range) -> Self {
        range.to_string()
    }
}

impl TryFrom<String> for Range {
    type Error = NoRange;
    fn try_from(text: String) -> Result<Self, NoRange> {
        text.parse()
    }
}

/// What was typed is no range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("limits look like 50..120, 90.. or ..38.5, the lower first; \"off\" is none")]
pub struct NoRange;

impl FromStr for Range {
    type Err = NoRange;
    fn from_str(text: &str) -> Result<Self, NoRange> {
        if text == "off" {
            return Ok(Self::default());
        }
        let end = |text: &str| match text.trim() {
            "" => Ok(None),
            // As decimals are written in many countries.
            text => text
                .replace(',', ".")
                .parse::<f64>()
                .ok()
                .filter(|n| (0.0..1e4).contains(n))
                .map(Level::of)
                .map(Some)
                .ok_or(NoRange),
        };
        let (low, high) = text.split_once("..").or_else(|| text.split_once(['-', '–'])).ok_or(NoRange)?;
        let range = Self { low: end(low)?, high: end(high)? };
        let is_some = range.low.is_some() || range.high.is_some();
        let is_ordered = range.low.zip(range.high).is_none_or(|(low, high)| low < high);
        if is_some && is_ordered { Ok(range) } else { Err(NoRange) }
    }
}

/// A set of rules to begin with.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "described", derive(clap::ValueEnum, utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Profile {
    /// Limits that hold for some seconds; far beyond them an alarm is of high priority.
    #[default]
    Standard,
    /// Blood pressure and CO2, too; each limit is held for a minute, and there is no far beyond.
    Minute,
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Standard => "standard",
            Self::Minute => "minute",
        })
    }
}

/// For so long a value is barely beyond its limit before it is an alarm.
const BARELY: Duration = Duration::from_secs(60);

/// How a sign is judged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rule {
    /// What is no alarm.
    pub range: Range,
    /// So far beyond the lower and the upper end an alarm is of high priority.
    far: (Option<Level>, Option<Level>),
    /// An alarm ends only when the value is back by more than this; up to as much beyond, a value is barely beyond.
    margin: Level,
    /// For so long a value is beyond before it is an alarm.
    pub held: Duration,
    /// The same for barely beyond: many are just so for a moment, and need nobody.
    pub held_barely: Duration,
    /// The same for far beyond.
    pub held_far: Duration,
}

/// Where a value is, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    Within,
    /// Not beyond this end, and not back by enough to end an alarm of it.
    Near(Side),
    Barely(Side),
    Beyond(Side),
    Far(Side),
}

impl Place {
    pub(crate) const fn priority(self) -> Option<Priority> {
        match self {
            Self::Within | Self::Near(_) => None,
            Self::Barely(_) | Self::Beyond(_) => Some(Priority::Medium),
            Self::Far(_) => Some(Priority::High),
        }
    }

    /// The end that was passed.
    pub(crate) const fn beyond(self) -> Option<Side> {
        match self {
            Self::Within | Self::Near(_) => None,
            Self::Barely(side) | Self::Beyond(side) | Self::Far(side) => Some(side),
        }
    }
}

/// Which end of a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    /// Too low.
    Low,
    /// Too high.
    High,
}

impl Rule {
    pub(crate) fn place(&self, value: Level) -> Place {
        let Self { range: Range { low, high }, margin, .. } = *self;
        let far = self.far();
        let is_far_below = far.low.is_some_and(|far| value < far);
        let is_far_above = far.high.is_some_and(|far| value > far);
        if is_far_below {
            Place::Far(Side::Low)
        } else if is_far_above {
            Place::Far(Side::High)
        } else if let Some(low) = low.filter(|low| value < *low) {
            if value < low.below(margin) { Place::Beyond(Side::Low) } else { Place::Barely(Side::Low) }
        } else if let Some(high) = high.filter(|high| value > *high) {
            if value > high.above(margin) { Place::Beyond(Side::High) } else { Place::Barely(Side::High) }
        } else if low.is_some_and(|low| value <= low.above(margin)) {
            Place::Near(Side::Low)
        } else if high.is_some_and(|high| value >= high.below(margin)) {
            Place::Near(Side::High)
        } else {
            Place::Within
        }
    }

    /// Within these an alarm is of medium priority at most.
    #[must_use]
    pub fn far(&self) -> Range {
        let Self { range: Range { low, high }, far, .. } = *self;
        let low = low.zip(far.0).map(|(low, far)| low.below(far));
        Range { low, high: high.zip(far.1).map(|(high, far)| high.above(far)) }
    }

    /// The priority of the alarm for a value, if it is beyond a limit.
    #[must_use]
    pub fn priority(&self, value: Level) -> Option<Priority> {
        self.place(value).priority()
    }

    /// The limit that a value is beyond.
    #[must_use]
    pub fn passed_by(&self, value: Level) -> Option<Level> {
        self.limit(self.place(value).beyond()?)
    }

    /// The end that was passed.
    pub(crate) const fn limit(&self, side: Side) -> Option<Level> {
        match side {
            Side::Low => self.range.low,
            Side::High => self.range.high,
        }
    }
}

/// The limits of a patient: a profile, and what clinicians decided otherwise.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// What holds for all signs that are not in `own`.
    #[serde(default)]
    pub profile: Profile,
    /// For this patient.
    #[serde(default)]
    pub own: BTreeMap<Sign, Range>,
}

impl Limits {
    /// With a change: begun anew by a profile, then signs that have other limits, or none of the patient's own.
    #[must_use]
    pub fn changed(mut self, profile: Option<Profile>, own: &BTreeMap<Sign, Option<Range>>) -> Self {
        if let Some(profile) = profile {
            self = Self { profile, ..Self::default() };
        }
        for (sign, range) in own {
            match range {
                Some(range) => self.own.insert(*sign, *range),
                None => self.own.remove(sign),
            };
        }
        self
    }

    /// Signs of which somebody has switched off the alarm.
    pub fn off(&self) -> impl Iterator<Item = Sign> {
        self.own.iter().filter(|(_, range)| **range == Range::default()).map(|(sign, _)| *sign)
    }

    /// How a sign is judged; absent: it is not.
    #[must_use]
    pub fn rule(&self, sign: Sign) -> Option<Rule> {
        let (range, far, margin) = match (self.profile, sign) {
            (_, Sign::HeartRate) => (Range::new(Some(50), Some(120)), (Some(10), Some(30)), 5),
            (_, Sign::SpO2) => (Range::new(Some(90), None), (Some(5), None), 2),
            (_, Sign::Respiration) => (Range::new(Some(10), Some(25)), (Some(2), Some(10)), 2),
            (Profile::Standard, Sign::MeanPressure) => {
                (Range::new(Some(60), Some(110)), (Some(10), Some(20)), 5)
            }
            // The mean of 68/58 is within its limits. A wider limit for the mean removes this default on its side.
            (Profile::Standard, Sign::Systolic) => {
                let mean = self.own.get(&Sign::MeanPressure);
                let has_low = mean.is_none_or(|mean| mean.low >= Some(Level::whole(60)));
                let has_high =
                    mean.is_none_or(|mean| mean.high.is_some_and(|high| high <= Level::whole(110)));
                (Range::new(has_low.then_some(80), has_high.then_some(200)), (Some(10), Some(20)), 2)
            }
            (Profile::Standard, Sign::Temperature) => {
                (Range { low: Some(Level(360)), high: Some(Level(385)) }, (None, None), 0)
            }
            (Profile::Minute, Sign::Systolic) => (Range::new(Some(90), Some(140)), (None, None), 5),
            (Profile::Minute, Sign::Diastolic) => (Range::new(Some(55), Some(95)), (None, None), 5),
            (Profile::Minute, Sign::EndTidalCo2) => (Range::new(Some(30), Some(45)), (None, None), 2),
            // Only where somebody sets them.
            _ => (Range::default(), (None, None), 2),
        };
        let range = self.own.get(&sign).copied().unwrap_or(range);
        if range == Range::default() {
            return None;
        }
        let far = if self.profile == Profile::Minute { (None, None) } else { far };
        let held = match self.profile {
            // Who breathes 8 times a minute takes 8 s for one breath.
            Profile::Standard if sign == Sign::Respiration => {
                (Duration::from_secs(15), Duration::from_secs(15))
            }
            Profile::Standard => (Duration::from_secs(10), Duration::from_secs(5)),
            Profile::Minute => (Duration::from_secs(60), Duration::from_secs(60)),
        };
        Some(Rule {
            range,
            far: (far.0.map(Level::whole), far.1.map(Level::whole)),
            margin: if sign == Sign::Temperature { Level(5) } else { Level::whole(margin) },
            held: held.0,
            held_barely: BARELY,
            held_far: held.1,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_an_alarm_beyond_its_limit_and_over_only_when_it_is_well_back() {
        let limits = Limits::default();
        let place = |sign, value| limits.rule(sign).unwrap().place(Level::of(value));
        use Place::{Barely, Beyond, Far, Near, Within};
        use Side::{High, Low};
        for (sign, value, expected) in [
            (Sign::HeartRate, 44.9, Beyond(Low)),
            (Sign::HeartRate, 45.0, Barely(Low)),
            (Sign::HeartRate, 49.0, Barely(Low)),
            (Sign::HeartRate, 50.0, Near(Low)),
            (Sign::HeartRate, 55.0, Near(Low)),
            (Sign::HeartRate, 55.1, Within),
            (Sign::HeartRate, 114.9, Within),
            (Sign::HeartRate, 120.0, Near(High)),
            (Sign::HeartRate, 120.1, Barely(High)),
            (Sign::HeartRate, 125.0, Barely(High)),
            (Sign::HeartRate, 125.1, Beyond(High)),
            (Sign::HeartRate, 39.9, Far(Low)),
            (Sign::HeartRate, 40.0, Beyond(Low)),
            (Sign::HeartRate, 150.1, Far(High)),
            (Sign::SpO2, 89.9, Barely(Low)),
            (Sign::SpO2, 87.9, Beyond(Low)),
            (Sign::SpO2, 84.9, Far(Low)),
            (Sign::SpO2, 92.0, Near(Low)),
            (Sign::SpO2, 92.1, Within),
            (Sign::SpO2, 100.0, Within),
            (Sign::Respiration, 9.9, Barely(Low)),
            (Sign::Respiration, 12.0, Near(Low)),
            (Sign::Respiration, 12.1, Within),
            (Sign::Respiration, 22.9, Within),
            (Sign::Respiration, 25.0, Near(High)),
            (Sign::Respiration, 25.1, Barely(High)),
            (Sign::MeanPressure, 59.9, Barely(Low)),
            (Sign::MeanPressure, 65.0, Near(Low)),
            (Sign::MeanPressure, 65.1, Within),
            (Sign::MeanPressure, 104.9, Within),
            (Sign::MeanPressure, 110.0, Near(High)),
            (Sign::MeanPressure, 110.1, Barely(High)),
            (Sign::Respiration, 7.9, Far(Low)),
            (Sign::Respiration, 35.1, Far(High)),
            (Sign::MeanPressure, 49.0, Far(Low)),
            (Sign::MeanPressure, 131.0, Far(High)),
            (Sign::Temperature, 35.9, Barely(Low)),
            (Sign::Temperature, 36.5, Near(Low)),
            (Sign::Temperature, 38.6, Barely(High)),
            (Sign::Temperature, 39.1, Beyond(High)),
        ] {
            assert_eq!(place(sign, value), expected, "{sign:?} {value}");
        }
    }

    #[test]
    fn the_minute_profile_has_its_own_rules() {
        let limits = Limits { profile: Profile::Minute, ..Limits::default() };
        let ranges =
            Sign::ALL.map(|sign| limits.rule(sign).map(|rule| (rule.range.to_string(), rule.held.as_secs())));
        let ranges =
            ranges.map(|range| range.map_or_else(String::new, |(range, held)| format!("{range} {held}")));
        assert_eq!(
            ranges,
            ["50..120 60", "90.. 60", "10..25 60", "90..140 60", "55..95 60", "", "", "30..45 60"]
        );
        assert_eq!(limits.rule(Sign::SpO2).unwrap().place(Level::of(60.0)), Place::Beyond(Side::Low));
    }

    #[test]
    fn a_value_is_said_to_the_digit_that_tells_it_from_its_limit() {
        let said = |value, limit| Level::of(value).said(Some(Level::of(limit)));
        assert_eq!([said(161.2, 120.0), said(89.6, 90.0), said(38.9, 38.5)], ["161", "89.6", "38.9"]);
    }

    #[test]
    fn limits_are_typed_as_people_write_them() {
        for (typed, read) in [
            ("50..120", "50..120"),
            ("50-120", "50..120"),
            ("90..", "90.."),
            (" ..38,5", "..38.5"),
            ("off", "off"),
        ] {
            assert_eq!(typed.parse::<Range>().unwrap().to_string(), read);
        }
        for typed in ["", "..", "120..50", "50", "50..50", "a..b", "-1..5", "NaN..", "1e9.."] {
            assert!(typed.parse::<Range>().is_err(), "{typed}");
        }
    }
}
