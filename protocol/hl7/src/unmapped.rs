//! Detects vital signs that a monitor sends under its vendor's own codes. They are not evaluated until they are mapped.

use std::ops::RangeInclusive;

use protocol::vitals::{Code, KnownQuantity as Known};

use crate::{Bed, Observation};

/// The unit of an unknown code that came without one.
const NO_UNIT: &str = "{}";

/// The quantities that provide a vital sign, a unit of it, and its usual and dangerous values in that unit. No other
/// value replaces a pressure, because a known cuff value may be an old one, and a line needs its own alarms.
const SIGNS: [(&[Known], &str, RangeInclusive<f64>); 7] = [
    (&[Known::HEART_RATE, Known::PULSE_RATE], "/min", 20.0..=300.0),
    (&[Known::RESPIRATION], "/min", 4.0..=60.0),
    (&[Known::SPO2], "%", 50.0..=100.0),
    (&[], "mm[Hg]", 30.0..=300.0),
    (&[], "kPa", 4.0..=40.0),
    (&[Known::BODY_TEMPERATURE, Known::SKIN_TEMPERATURE], "Cel", 25.0..=45.0),
    (&[Known::BODY_TEMPERATURE, Known::SKIN_TEMPERATURE], "[degF]", 77.0..=113.0),
];

/// Whether a code is local, a number without an MDC partition, or in the private range of a partition.
fn is_vendors(code: &Code) -> bool {
    code.local_name().is_some()
        || matches!(code, Code::Mdc(code) if code >> 16 == 0 || code & 0xffff >= 0xf000)
}

/// Whether a text looks like a blood pressure, such as `60/30`.
pub(crate) fn may_be_pressure(text: &str) -> bool {
    let mut numbers = text.split(['/', '(']).map(|part| part.trim().parse::<u16>());
    matches!((numbers.next(), numbers.next()), (Some(Ok(upper @ 30..=300)), Some(Ok(lower))) if lower < upper)
}

impl Bed {
    /// The keys of the possible vital signs that are unmapped or refused.
    #[must_use]
    pub fn unreadable_keys(&self) -> Vec<u64> {
        let refused = self.refused.iter().filter(|one| one.is_vital_sign).map(|one| one.key);
        refused.chain(self.possible_vital_signs().map(|one| one.key)).collect()
    }

    /// Whether an observation with this key has a value under a known or declared code.
    #[must_use]
    pub fn is_readable(&self, key: u64) -> bool {
        self.observations
            .iter()
            .any(|one| one.key == key && one.value.is_some() && (one.known.is_some() || one.is_declared))
    }

    /// The values under a vendor's code that could be a vital sign which this message does not provide otherwise.
    pub fn possible_vital_signs(&self) -> impl Iterator<Item = &Observation> {
        let is_provided = |quantities: &[Known]| {
            self.observations.iter().filter_map(|one| one.known).any(|known| quantities.contains(known))
        };
        let undeclared = self.observations.iter().filter(|one| one.known.is_none() && !one.is_declared);
        undeclared.filter(|one| is_vendors(&one.code)).filter(move |one| {
            SIGNS.iter().any(|(quantities, unit, range)| {
                [*unit, NO_UNIT].contains(&one.unit.as_str())
                    && one.value.is_some_and(|value| range.contains(&value.to_f64()))
                    && !is_provided(quantities)
            })
        })
    }
}
