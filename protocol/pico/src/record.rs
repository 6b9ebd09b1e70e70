//! What a box measures at one moment: seven numbers, as flat JSON whose values are all strings.

use protocol::{
    reading::{Measurement, Method},
    vitals::{Decimal, KnownQuantity, Quantity},
};
use serde::Deserialize;
use thiserror::Error;

use crate::Block;

/// The fields in the order in which they are sent, and what each measures.
pub const FIELDS: [(&str, KnownQuantity); 7] = [
    ("Temp", KnownQuantity::BODY_TEMPERATURE),
    ("TempMcu", KnownQuantity::MCU_TEMPERATURE),
    ("PulseSig", KnownQuantity { unit: "V", ..KnownQuantity::RAW_PULSE }),
    ("Acel_x", KnownQuantity::ACCELERATION_X),
    ("Acel_y", KnownQuantity::ACCELERATION_Y),
    ("Acel_z", KnownQuantity::ACCELERATION_Z),
    ("TempMpu", KnownQuantity::IMU_TEMPERATURE),
];

/// So much of a record's beginning is known before it is read.
pub(crate) const KNOWN_BYTES: usize = r#"{"Temp":"#.len();

/// The values of [`FIELDS`], each with the decimal places that it came with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Record(pub [Decimal; 7]);

/// Why a record is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum BadRecord {
    /// A field is not there.
    #[error("{0} is missing")]
    Missing(&'static str),
    /// A field is something else.
    #[error("{0} is no decimal number")]
    NoNumber(&'static str),
    /// It was decrypted, and is no such JSON.
    #[error("it is no JSON object of strings")]
    NoJson,
    /// It has no end.
    #[error("it is cut off")]
    CutOff,
    /// Its reader takes none of a simulator.
    #[error("it is SIMULATED, which the profile production refuses")]
    Simulated,
    /// It cannot be decrypted.
    #[error("it is garbled, or under another key")]
    Garbled,
}

impl Record {
    /// Reads its JSON. Fields that nobody knows are left out.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(json: &[u8]) -> Result<Self, BadRecord> {
        #[derive(Deserialize)]
        #[expect(non_snake_case, reason = "the names on the wire")]
        struct Texts<'a> {
            Temp: Option<&'a str>,
            TempMcu: Option<&'a str>,
            PulseSig: Option<&'a str>,
            Acel_x: Option<&'a str>,
            Acel_y: Option<&'a str>,
            Acel_z: Option<&'a str>,
            TempMpu: Option<&'a str>,
        }
        let sent: Texts<'_> = serde_json::from_slice(json).map_err(|_| BadRecord::NoJson)?;
        let texts =
            [sent.Temp, sent.TempMcu, sent.PulseSig, sent.Acel_x, sent.Acel_y, sent.Acel_z, sent.TempMpu];
        let mut values = [Decimal { mantissa: 0, exponent: 0 }; 7];
        for ((value, text), (name, _)) in values.iter_mut().zip(texts).zip(FIELDS) {
            *value = decimal(text.ok_or(BadRecord::Missing(name))?).ok_or(BadRecord::NoNumber(name))?;
        }
        Ok(Self(values))
    }

    /// As a box writes it.
    #[must_use]
    pub fn json(&self) -> String {
        let fields = FIELDS.iter().zip(self.0).map(|((name, _), value)| format!(r#""{name}":"{value}""#));
        format!("{{{}}}", fields.collect::<Vec<_>>().join(","))
    }

    /// The pulse sensor's voltage.
    #[must_use]
    pub const fn pulse(&self) -> Decimal {
        self.0[2]
    }

    /// As the quantities of a sample. Each says that it came over an insecure link, wherever it goes from here.
    #[must_use]
    pub fn quantities(&self, is_replayed: bool) -> Vec<Quantity> {
        let method = if is_replayed { Method::REPLAYED } else { Method::INSECURE_LINK };
        let measured = |value| Ok(Measurement { value, quality: None, method, calibration: 0 });
        FIELDS.iter().zip(self.0).map(|((_, known), value)| known.reading(measured(value))).collect()
    }
}

/// Whether a record begins so. Any field will do: a box whose first one is missing is no stranger.
pub(crate) fn begins(plain: &Block) -> bool {
    let Some(rest) = plain.strip_prefix(b"{\"") else { return false };
    FIELDS
        .iter()
        .any(|(name, _)| rest.strip_prefix(name.as_bytes()).is_some_and(|rest| rest.starts_with(b"\":")))
}

/// `-0.25`, `36.600`, `7`.
fn decimal(text: &str) -> Option<Decimal> {
    let (sign, digits) = text.strip_prefix('-').map_or((1, text), |digits| (-1, digits));
    let (whole, places) = digits.split_once('.').unwrap_or((digits, ""));
    let next = |sum: i32, digit: char| sum.checked_mul(10)?.checked_add_unsigned(digit.to_digit(10)?);
    let mantissa = whole.chars().chain(places.chars()).try_fold(0, next)?;
    let places = i8::try_from(places.len()).ok().filter(|places| *places <= 9 && !whole.is_empty())?;
    Some(Decimal { mantissa: sign * mantissa, exponent: -places })
}
