//! Alarm limits (thresholds) for each vital sign: profile defaults and per-patient overrides. They determine when
//! bradycardia, tachycardia, desaturation (hypoxia), fever, hypotension or hypertension raises an alarm.

use std::{collections::BTreeMap, fmt, str::FromStr, time::Duration};

use protocol::vitals::{Code, KnownQuantity, Quantity};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::Priority;

/// A measured value in tenths. Temperature needs that resolution, and no sign needs a finer one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Level(i32);

impl Level {
    /// Rounds a number to the nearest tenth.
    #[must_use]
    #[expect(clippy::cast_possible_truncation, reason = "the value is clamped to fit an i32")]
    pub fn of(number: f64) -> Self {
        // `round` is a library call on x86-64, and this runs for every reading.
        Self((number * 10.0 + 0.5_f64.copysign(number)).clamp(-1e9, 1e9) as i32)
    }

    pub(crate) const fn whole(number: i32) -> Self {
        Self(number * 10)
    }

    pub(crate) const fn steps_of(self, size: i32) -> i32 {
        self.0 / (size * 10)
    }

    const fn above(self, by: Self) -> Self {
        Self(self.0 + by.0)
    }

    pub(crate) const fn below(self, by: Self) -> Self {
        Self(self.0 - by.0)
    }

    /// Formats the value as a whole number, or with a decimal if the limit has one or the two would look equal.
    #[must_use]
    pub fn said(self, limit: Option<Self>) -> String {
        let whole = format!("{:.0}", self.to_f64());
        let is_fine = limit.is_some_and(|limit| limit.0 % 10 != 0 || limit.to_string() == whole);
        if is_fine { self.to_string() } else { whole }
    }

    /// The value as a whole number of tenths.
    #[must_use]
    pub const fn tenths(self) -> i32 {
        self.0
    }

    /// The value as a floating-point number.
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
    /// Heart rate from the ECG, or else the pulse rate.
    #[default]
    HeartRate,
    /// Oxygen saturation.
    SpO2,
    /// Respiratory rate.
    Respiration,
    /// Systolic blood pressure.
    Systolic,
    /// Diastolic blood pressure.
    Diastolic,
    /// Mean arterial pressure.
    MeanPressure,
    /// Body temperature.
    Temperature,
    /// End-tidal carbon dioxide.
    EndTidalCo2,
}

impl Sign {
    /// All vital signs that can have limits.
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

    /// The sign's name within condition names, such as `heart_rate`.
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

    /// The sign's short display label, such as `HR`.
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

    /// Whether the sign is one of the three blood pressure values.
    #[must_use]
    pub const fn is_pressure(self) -> bool {
        matches!(self, Self::Systolic | Self::Diastolic | Self::MeanPressure)
    }

    /// The sign and value of a quantity, if the value is physiologically possible. Extreme values are included, even if
    /// they may be sensor errors.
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

    /// The vital sign that a quantity measures, and how directly it does so.
    pub(crate) fn of(code: &Code) -> Option<(Self, SourceKind)> {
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
            HEART => (Self::HeartRate, SourceKind::Own),
            PULSE => (Self::HeartRate, SourceKind::StandsIn),
            SKIN => (Self::Temperature, SourceKind::OnlyHigh),
            OXYGEN => (Self::SpO2, SourceKind::Own),
            BREATHS => (Self::Respiration, SourceKind::Own),
            BODY => (Self::Temperature, SourceKind::Own),
            UPPER => (Self::Systolic, SourceKind::Own),
            LOWER => (Self::Diastolic, SourceKind::Own),
            MEAN => (Self::MeanPressure, SourceKind::Own),
            CO2 => (Self::EndTidalCo2, SourceKind::Own),
            _ => return None,
        })
    }
}

/// How directly a measured quantity represents a vital sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SourceKind {
    /// The quantity measures the sign directly.
    Own,
    /// The pulse, which replaces a missing ECG rate and is compared with a present one.
    StandsIn,
    /// A fallback that counts only when too high, because cool skin does not imply a low body temperature.
    OnlyHigh,
}

/// The inclusive range of values that raise no alarm. A missing bound means no limit on that side.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Range {
    /// The lower alarm limit.
    pub low: Option<Level>,
    /// The upper alarm limit.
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
    type Error = ParseRangeError;
    fn try_from(text: String) -> Result<Self, ParseRangeError> {
        text.parse()
    }
}

/// The text is not a valid range of alarm limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("enter limits as 50..120, 90.. or ..38.5 (lower limit first), or \"off\"")]
pub struct ParseRangeError;

impl FromStr for Range {
    type Err = ParseRangeError;
    fn from_str(text: &str) -> Result<Self, ParseRangeError> {
        if text == "off" {
            return Ok(Self::default());
        }
        let end = |text: &str| match text.trim() {
            "" => Ok(None),
            // Accept a decimal comma, which many countries use.
            text => text
                .replace(',', ".")
                .parse::<f64>()
                .ok()
                .filter(|n| (0.0..1e4).contains(n))
                .map(Level::of)
                .map(Some)
                .ok_or(ParseRangeError),
        };
        let (low, high) =
            text.split_once("..").or_else(|| text.split_once(['-', '–'])).ok_or(ParseRangeError)?;
        let range = Self { low: end(low)?, high: end(high)? };
        let is_some = range.low.is_some() || range.high.is_some();
        let is_ordered = range.low.zip(range.high).is_none_or(|(low, high)| low < high);
        if is_some && is_ordered { Ok(range) } else { Err(ParseRangeError) }
    }
}

/// A set of default alarm limits and delays.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "described", derive(clap::ValueEnum, utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Profile {
    /// Delays of a few seconds; values far outside the limits raise high-priority alarms.
    #[default]
    Standard,
    /// One-minute delays and no high-priority limits; adds diastolic pressure and CO2.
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

/// The alarm delay for a value that is only marginally outside its limit.
const MARGINAL_DELAY: Duration = Duration::from_secs(60);

/// The alarm limits and delays for one vital sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rule {
    /// The values that raise no alarm.
    pub range: Range,
    /// The distances below the lower and above the upper limit beyond which an alarm has high priority.
    far: (Option<Level>, Option<Level>),
    /// Hysteresis: a value must return inside its limit by more than this to end an alarm promptly. A value that is
    /// outside by at most this counts as marginal.
    margin: Level,
    /// How long a value must be outside its limit before it raises an alarm.
    pub held: Duration,
    /// The alarm delay for a marginal value. Brief marginal values are common and need no response.
    pub held_barely: Duration,
    /// The alarm delay for a value far outside its limit.
    pub held_far: Duration,
}

/// A value's position relative to its alarm limits, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LimitZone {
    Within,
    /// Inside the limit on this side, but within the hysteresis margin.
    Near(Side),
    Barely(Side),
    Beyond(Side),
    Far(Side),
}

impl LimitZone {
    pub(crate) const fn priority(self) -> Option<Priority> {
        match self {
            Self::Within | Self::Near(_) => None,
            Self::Barely(_) | Self::Beyond(_) => Some(Priority::Medium),
            Self::Far(_) => Some(Priority::High),
        }
    }

    /// The side on which the value is outside its limits, if any.
    pub(crate) const fn beyond(self) -> Option<Side> {
        match self {
            Self::Within | Self::Near(_) => None,
            Self::Barely(side) | Self::Beyond(side) | Self::Far(side) => Some(side),
        }
    }
}

/// The lower or upper end of a range of alarm limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    /// The lower limit.
    Low,
    /// The upper limit.
    High,
}

impl Rule {
    pub(crate) fn place(&self, value: Level) -> LimitZone {
        let Self { range: Range { low, high }, margin, .. } = *self;
        let far = self.far();
        let is_far_below = far.low.is_some_and(|far| value < far);
        let is_far_above = far.high.is_some_and(|far| value > far);
        if is_far_below {
            LimitZone::Far(Side::Low)
        } else if is_far_above {
            LimitZone::Far(Side::High)
        } else if let Some(low) = low.filter(|low| value < *low) {
            if value < low.below(margin) {
                LimitZone::Beyond(Side::Low)
            } else {
                LimitZone::Barely(Side::Low)
            }
        } else if let Some(high) = high.filter(|high| value > *high) {
            if value > high.above(margin) {
                LimitZone::Beyond(Side::High)
            } else {
                LimitZone::Barely(Side::High)
            }
        } else if low.is_some_and(|low| value <= low.above(margin)) {
            LimitZone::Near(Side::Low)
        } else if high.is_some_and(|high| value >= high.below(margin)) {
            LimitZone::Near(Side::High)
        } else {
            LimitZone::Within
        }
    }

    /// The range outside which an alarm has high priority.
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

    /// The alarm limit on the given side.
    pub(crate) const fn limit(&self, side: Side) -> Option<Level> {
        match side {
            Side::Low => self.range.low,
            Side::High => self.range.high,
        }
    }
}

/// A patient's alarm limits: a profile plus clinicians' overrides.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// The default limits for the signs that are not in `own`.
    #[serde(default)]
    pub profile: Profile,
    /// The limits set specifically for this patient.
    #[serde(default)]
    pub own: BTreeMap<Sign, Range>,
}

impl Limits {
    /// Applies a change. A `profile` resets all limits; each entry of `own` then sets an override, or removes it if
    /// `None`.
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

    /// The signs whose alarms staff have switched off.
    pub fn off(&self) -> impl Iterator<Item = Sign> {
        self.own.iter().filter(|(_, range)| **range == Range::default()).map(|(sign, _)| *sign)
    }

    /// The alarm rule for a sign; `None` if the sign has no limits.
    #[must_use]
    pub fn rule(&self, sign: Sign) -> Option<Rule> {
        let (range, far, margin) = match (self.profile, sign) {
            (_, Sign::HeartRate) => (Range::new(Some(50), Some(120)), (Some(10), Some(30)), 5),
            (_, Sign::SpO2) => (Range::new(Some(90), None), (Some(5), None), 2),
            (_, Sign::Respiration) => (Range::new(Some(10), Some(25)), (Some(2), Some(10)), 2),
            (Profile::Standard, Sign::MeanPressure) => {
                (Range::new(Some(60), Some(110)), (Some(10), Some(20)), 5)
            }
            // Systolic limits catch a pressure such as 68/58, whose mean is normal. If a clinician widens the lower or
            // upper limit of the mean pressure, the corresponding default systolic limit is removed.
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
            // The remaining signs have no limits unless a clinician sets them.
            _ => (Range::default(), (None, None), 2),
        };
        let range = self.own.get(&sign).copied().unwrap_or(range);
        if range == Range::default() {
            return None;
        }
        let far = if self.profile == Profile::Minute { (None, None) } else { far };
        let held = match self.profile {
            // Respiration needs a longer delay: at 8 /min, one breath takes about 8 s.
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
            held_barely: MARGINAL_DELAY,
            held_far: held.1,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_classified_by_limit_and_margin() {
        let limits = Limits::default();
        let place = |sign, value| limits.rule(sign).unwrap().place(Level::of(value));
        use LimitZone::{Barely, Beyond, Far, Near, Within};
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
        assert_eq!(limits.rule(Sign::SpO2).unwrap().place(Level::of(60.0)), LimitZone::Beyond(Side::Low));
    }

    #[test]
    fn value_is_formatted_to_differ_from_its_limit() {
        let text = |value, limit| Level::of(value).said(Some(Level::of(limit)));
        assert_eq!([text(161.2, 120.0), text(89.6, 90.0), text(38.9, 38.5)], ["161", "89.6", "38.9"]);
    }

    #[test]
    fn range_parses_common_notations() {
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
