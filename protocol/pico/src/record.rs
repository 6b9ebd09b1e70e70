//! A legacy device's record: seven measurements, sent as a flat JSON object of strings.

use protocol::{
    reading::{Measurement, Method},
    vitals::{Decimal, KnownQuantity, Quantity},
};
use serde::Deserialize;
use thiserror::Error;

use crate::Block;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::LegacyRecordError as BadRecord;

/// The JSON field names in transmission order, with the quantity that each measures.
pub const FIELDS: [(&str, KnownQuantity); 7] = [
    ("Temp", KnownQuantity::BODY_TEMPERATURE),
    ("TempMcu", KnownQuantity::MCU_TEMPERATURE),
    ("PulseSig", KnownQuantity { unit: "V", ..KnownQuantity::RAW_PULSE }),
    ("Acel_x", KnownQuantity::ACCELERATION_X),
    ("Acel_y", KnownQuantity::ACCELERATION_Y),
    ("Acel_z", KnownQuantity::ACCELERATION_Z),
    ("TempMpu", KnownQuantity::IMU_TEMPERATURE),
];

/// The length of the fixed plaintext prefix of a record.
pub(crate) const KNOWN_BYTES: usize = r#"{"Temp":"#.len();

/// The values of [`FIELDS`], each with its original number of decimal places.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Record(pub [Decimal; 7]);

/// The reason for rejecting a legacy device's record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum LegacyRecordError {
    /// A required field is missing.
    #[error("{0} is missing")]
    Missing(&'static str),
    /// A field is not a decimal number.
    #[error("{0} is not a decimal number")]
    NoNumber(&'static str),
    /// The decrypted record is not a JSON object of strings.
    #[error("the record is not a JSON object of strings")]
    NoJson,
    /// The record is truncated.
    #[error("the record is cut off")]
    CutOff,
    /// The record comes from a simulator, which the receiver does not allow.
    #[error("the record is SIMULATED, which the production profile does not allow")]
    Simulated,
    /// The record cannot be decrypted.
    #[error("the record is garbled or encrypted with another key")]
    Garbled,
}

impl Record {
    /// Parses a record's JSON, ignoring unknown fields.
    ///
    /// # Errors
    /// Fails if the JSON is invalid, or a field is missing or not a decimal number.
    pub fn parse(json: &[u8]) -> Result<Self, LegacyRecordError> {
        #[derive(Deserialize)]
        #[expect(non_snake_case, reason = "field names match the wire format")]
        struct Texts<'a> {
            Temp: Option<&'a str>,
            TempMcu: Option<&'a str>,
            PulseSig: Option<&'a str>,
            Acel_x: Option<&'a str>,
            Acel_y: Option<&'a str>,
            Acel_z: Option<&'a str>,
            TempMpu: Option<&'a str>,
        }
        let sent: Texts<'_> = serde_json::from_slice(json).map_err(|_| LegacyRecordError::NoJson)?;
        let texts =
            [sent.Temp, sent.TempMcu, sent.PulseSig, sent.Acel_x, sent.Acel_y, sent.Acel_z, sent.TempMpu];
        let mut values = [Decimal { mantissa: 0, exponent: 0 }; 7];
        for ((value, text), (name, _)) in values.iter_mut().zip(texts).zip(FIELDS) {
            *value = decimal(text.ok_or(LegacyRecordError::Missing(name))?)
                .ok_or(LegacyRecordError::NoNumber(name))?;
        }
        Ok(Self(values))
    }

    /// Serialises the record exactly as a legacy device does.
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

    /// Converts the record to quantities. Each is marked as received over an insecure link, so the warning stays with
    /// the value.
    #[must_use]
    pub fn quantities(&self, is_replayed: bool) -> Vec<Quantity> {
        let method = if is_replayed { Method::REPLAYED } else { Method::INSECURE_LINK };
        let measured = |value| Ok(Measurement { value, quality: None, method, calibration: 0 });
        FIELDS.iter().zip(self.0).map(|((_, known), value)| known.reading(measured(value))).collect()
    }
}

/// Whether a plaintext block starts a record. Any known field may come first, so a device that omits the first field is
/// still recognised.
pub(crate) fn starts_record(plain: &Block) -> bool {
    let Some(rest) = plain.strip_prefix(b"{\"") else { return false };
    FIELDS
        .iter()
        .any(|(name, _)| rest.strip_prefix(name.as_bytes()).is_some_and(|rest| rest.starts_with(b"\":")))
}

/// Parses a decimal number such as `-0.25`, `36.600` or `7`.
fn decimal(text: &str) -> Option<Decimal> {
    let (sign, digits) = text.strip_prefix('-').map_or((1, text), |digits| (-1, digits));
    let (whole, places) = digits.split_once('.').unwrap_or((digits, ""));
    let next = |sum: i32, digit: char| sum.checked_mul(10)?.checked_add_unsigned(digit.to_digit(10)?);
    let mantissa = whole.chars().chain(places.chars()).try_fold(0, next)?;
    let places = i8::try_from(places.len()).ok().filter(|places| *places <= 9 && !whole.is_empty())?;
    Some(Decimal { mantissa: sign * mantissa, exponent: -places })
}
