//! An MQTT monitor's reading and its conversion to the ward's quantities.

use protocol::{
    reading::{Measurement, Method, Reason},
    time::UnixMillis,
    vitals::{Decimal, KnownQuantity, Quantity},
};
use serde_json::{Map, Value};

use crate::{
    json,
    score::{self, Score},
};

/// The JSON field name and quantity of each value in a reading.
pub const INPUTS: [(&str, KnownQuantity); 11] = [
    ("heart_rate", KnownQuantity::HEART_RATE),
    ("spo2", KnownQuantity::SPO2),
    ("bp_systolic", KnownQuantity::SYSTOLIC),
    ("bp_diastolic", KnownQuantity::DIASTOLIC),
    ("respiratory_rate", KnownQuantity::RESPIRATION),
    ("etco2", KnownQuantity::ETCO2),
    ("fio2", KnownQuantity::FIO2),
    ("temperature", KnownQuantity::BODY_TEMPERATURE),
    ("wbc_count", KnownQuantity::WHITE_CELLS),
    ("lactate", KnownQuantity::LACTATE),
    ("blood_glucose", KnownQuantity::GLUCOSE),
];

/// An upper bound above any real value that still fits a [`Decimal`] with three decimal places.
const LARGEST: f64 = 1e6;
/// The start of 2020. An earlier timestamp means that the device's clock was never set.
pub(crate) const EARLIEST: UnixMillis = UnixMillis(1_577_836_800_000);

/// The values that a monitor measured at one time.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Vitals {
    /// The measured values, in the order of [`INPUTS`].
    pub values: [Option<f64>; 11],
    /// When the reading was taken, by the device's clock.
    pub time: Option<UnixMillis>,
    /// The patient ID, which must match the one in the MQTT topic.
    pub patient: Option<String>,
    /// Whether the reading is SIMULATED.
    pub simulated: bool,
}

impl Vitals {
    /// Parses a reading from a JSON object. Non-numeric values count as missing, and unknown fields are ignored.
    #[must_use]
    pub fn read(mut fields: Map<String, Value>) -> Self {
        let number = |value: &Value| value.as_f64().or_else(|| value.as_str()?.parse().ok());
        let time = fields.get("timestamp").and_then(Value::as_str).and_then(json::time);
        Self {
            values: INPUTS.map(|(name, _)| number(fields.get(name)?).filter(|value| value.abs() < LARGEST)),
            time: time.filter(|time| *time >= EARLIEST),
            patient: fields.remove("patient_id").and_then(json::id),
            simulated: fields.get("simulated") == Some(&Value::Bool(true)),
        }
    }

    /// Serialises the reading as a JSON object.
    #[must_use]
    pub fn write(&self) -> Value {
        let number = |value| match decimal(value, 3) {
            Decimal { mantissa, exponent: 0 } => Value::from(mantissa),
            other => other.to_f64().into(),
        };
        let values = INPUTS.iter().zip(self.values).map(|((name, _), value)| (*name, value.map(number)));
        let others = [
            ("patient_id", self.patient.clone().map(Value::from)),
            ("timestamp", self.time.map(|time| json::time_text(time).into())),
            ("simulated", self.simulated.then_some(Value::Bool(true))),
        ];
        values.chain(others).filter_map(|(name, value)| Some((name, value?))).collect()
    }

    /// Converts the values to quantities measured by `method`. Appends the mean arterial pressure, which the default
    /// blood pressure limits use, and the anomaly score.
    #[must_use]
    pub fn quantities(&self, method: Method, score: Option<Score>) -> Vec<Quantity> {
        let measured = |value, method| Measurement { value, quality: None, method, calibration: 0 };
        let readings = INPUTS.iter().zip(self.values);
        let readings = readings
            .filter_map(|((_, known), value)| Some(known.reading(Ok(measured(decimal(value?, 3), method)))));
        let [_, _, upper, lower, ..] = self.values;
        let mean = upper.zip(lower).map(|(upper, lower)| decimal((upper + 2.0 * lower) / 3.0, 0));
        let mean =
            mean.map(|mean| KnownQuantity::MEAN_PRESSURE.reading(Ok(measured(mean, Method::CALCULATED))));
        let score = score.map(|score| Measurement {
            calibration: score::VERSION,
            ..measured(rounded(score.normalized, 2), Method::CALCULATED)
        });
        readings
            .chain(mean)
            .chain([KnownQuantity::ANOMALY_SCORE.reading(score.ok_or(Reason::NO_SCORE))])
            .collect()
    }
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "readings are below `LARGEST`, so the scaled value fits in an i32"
)]
fn rounded(value: f64, places: i8) -> Decimal {
    Decimal { mantissa: (value * 10_f64.powi(places.into())).round() as i32, exponent: -places }
}

/// Rounds to at most `places` decimal places, dropping trailing zeros.
fn decimal(value: f64, places: i8) -> Decimal {
    let mut decimal = rounded(value, places);
    while decimal.exponent < 0 && decimal.mantissa % 10 == 0 {
        decimal = Decimal { mantissa: decimal.mantissa / 10, exponent: decimal.exponent + 1 };
    }
    decimal
}
