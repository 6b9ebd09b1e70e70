//! Vital signs that staff observe and type in.

use std::{fmt, time::Duration};

use alarms::Sign;
use protocol::{id::PatientId, vitals::KnownQuantity};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::news2::{ADULT, Consciousness, ImplausibleValue, Part, Signs};

/// How long after it was made an observation can be entered.
pub const LATEST_ENTRY: Duration = Duration::from_secs(7 * 86_400);
/// The highest oxygen flow in litres per minute, that of high-flow therapy.
pub const MAX_FLOW: f64 = 80.0;

/// The observed signs that are also checked against alarm limits.
const LIMITED: [Sign; 7] = [
    Sign::HeartRate,
    Sign::SpO2,
    Sign::Respiration,
    Sign::Systolic,
    Sign::Diastolic,
    Sign::MeanPressure,
    Sign::Temperature,
];

/// A set of observations recorded by staff. Values that were not observed are absent.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Observation {
    /// Breaths per minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub respiration: Option<f64>,
    /// Oxygen saturation in percent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spo2: Option<f64>,
    /// Whether the patient is given oxygen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oxygen: Option<bool>,
    /// Systolic blood pressure in mmHg.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub systolic: Option<f64>,
    /// Diastolic blood pressure in mmHg. It is recorded, but not used for NEWS2.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diastolic: Option<f64>,
    /// Beats per minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pulse: Option<f64>,
    /// Level of consciousness: A, C, V, P or U.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub consciousness: Option<Consciousness>,
    /// Body temperature in degrees Celsius.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub temperature: Option<f64>,
}

impl fmt::Display for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(None))
    }
}

impl Observation {
    /// Lists the observed values, such as `blood pressure 120/80, alert, on oxygen 2 L/min`.
    pub fn describe(&self, oxygen_flow: Option<f64>) -> String {
        let flow = oxygen_flow.map_or_else(String::new, |flow| format!(" {flow} L/min"));
        let Self { respiration, spo2, oxygen, systolic, diastolic, pulse, consciousness, temperature } = self;
        let lower = diastolic.map_or_else(String::new, |lower| format!("/{lower}"));
        let awake =
            consciousness.and_then(|level| Consciousness::ALL.iter().find(|(known, ..)| *known == level));
        let parts = [
            systolic.map(|upper| format!("blood pressure {upper}{lower}")),
            awake.map(|(.., word)| (*word).to_owned()),
            oxygen.map(|given| if given { format!("on oxygen{flow}") } else { "on air".into() }),
            respiration.map(|breaths| format!("{breaths} breaths")),
            spo2.map(|percent| format!("SpO2 {percent} %")),
            pulse.map(|beats| format!("pulse {beats}")),
            temperature.map(|degrees| format!("{degrees} °C")),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }
}

/// Why an observation cannot be recorded, scored or withdrawn.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum BadObservation {
    /// No value was entered.
    #[error(
        "enter at least one observation, for example: gateway observe P001 --bp 120/80 --acvpu A --oxygen no"
    )]
    Nothing,
    /// A value is outside its plausible range.
    #[error(transparent)]
    Impossible(#[from] ImplausibleValue),
    /// The diastolic pressure is implausibly low, or not below the systolic pressure.
    #[error(
        "enter blood pressure with the higher number first, such as 120/80; omit a diastolic value below 10"
    )]
    Pressure,
    /// The patient is too young for NEWS2.
    #[error("{0} is under {ADULT}: NEWS2 does not apply to children")]
    Child(PatientId),
    /// The observation is already withdrawn or does not exist.
    #[error("there is no such observation to withdraw; gateway news2 {0} lists them")]
    NoneToWithdraw(PatientId),
    /// The time of the observation is in the future, or too long ago.
    #[error("the time of an observation must be within the last 7 days")]
    Time,
    /// The oxygen flow is impossible, or contradicts the observation.
    #[error("the oxygen flow must be above 0 and at most {MAX_FLOW} L/min, for a patient on oxygen")]
    Flow,
}

impl Observation {
    /// The observed numbers, as the quantities under which devices report them.
    pub fn quantities(&self) -> impl Iterator<Item = (KnownQuantity, f64)> + use<> {
        let all = [
            (KnownQuantity::RESPIRATION, self.respiration),
            (KnownQuantity::SPO2, self.spo2),
            (KnownQuantity::SYSTOLIC, self.systolic),
            (KnownQuantity::DIASTOLIC, self.diastolic),
            (KnownQuantity::PULSE_RATE, self.pulse),
            (KnownQuantity::BODY_TEMPERATURE, self.temperature),
        ];
        all.into_iter().filter_map(|(known, value)| Some((known, value?)))
    }

    /// The values to check against alarm limits, in tenths.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "the cast is safe because `signs` rejects values above a few hundred"
    )]
    pub fn limited(&self) -> impl Iterator<Item = (Sign, i16)> {
        let mean =
            self.systolic.zip(self.diastolic).map(|(upper, lower)| ((upper + lower + lower) / 3.0).round());
        let values =
            [self.pulse, self.spo2, self.respiration, self.systolic, self.diastolic, mean, self.temperature];
        LIMITED
            .into_iter()
            .zip(values)
            .filter_map(|(sign, value)| Some((sign, (value? * 10.0).round() as i16)))
    }

    /// Converts the observations to NEWS2 parameters.
    ///
    /// # Errors
    /// If there are no values or a value is impossible.
    pub fn signs(&self) -> Result<Signs, BadObservation> {
        let typed = [
            (Part::Respiration, self.respiration),
            (Part::SpO2, self.spo2),
            (Part::Systolic, self.systolic),
            (Part::Pulse, self.pulse),
            (Part::Temperature, self.temperature),
        ];
        let mut signs = Signs::default();
        for (part, number) in typed.into_iter().filter_map(|(part, typed)| Some((part, typed?))) {
            signs.set(part, number)?;
        }
        let awake = self.consciousness.map(Consciousness::number);
        let signs = signs.with(Part::Oxygen, self.oxygen.map(i16::from)).with(Part::Consciousness, awake);
        if signs == Signs::default() {
            return Err(BadObservation::Nothing);
        }
        let is_wrong = |lower: f64| lower < 10.0 || self.systolic.is_none_or(|upper| lower >= upper);
        if self.diastolic.is_some_and(is_wrong) { Err(BadObservation::Pressure) } else { Ok(signs) }
    }
}
