//! Findings that wait for neither the sample interval nor the upload interval.

use core::time::Duration;

use protocol::{
    reading::Reason,
    vitals::{Decimal, KnownCode, KnownQuantity, Quantity},
};

/// Samples stay urgent this long after the last abnormal one, so that the gateway sees the recovery or a relapse.
pub(super) const FOLLOW_UP: Duration = Duration::from_secs(90);

/// Normal ranges in tenths, inclusive: the narrowest default limits of the gateway's profiles. The gateway relies on
/// them, and keeps the device live for a patient whose own limits are narrower.
const NORMAL: [(KnownCode, i16, i16); 10] = [
    (KnownQuantity::HEART_RATE.code, 500, 1200),
    (KnownQuantity::PULSE_RATE.code, 500, 1200),
    (KnownQuantity::SPO2.code, 900, 1000),
    (KnownQuantity::RESPIRATION.code, 100, 250),
    (KnownQuantity::BODY_TEMPERATURE.code, 360, 385),
    // Cool skin says nothing about the body.
    (KnownQuantity::SKIN_TEMPERATURE.code, i16::MIN, 385),
    (KnownQuantity::SYSTOLIC.code, 900, 1400),
    (KnownQuantity::DIASTOLIC.code, 550, 950),
    (KnownQuantity::MEAN_PRESSURE.code, 600, 1100),
    (KnownQuantity::ETCO2.code, 300, 450),
];

/// Whether a sample could raise an alarm that calls a person.
pub(super) fn has_finding(quantities: &[Quantity]) -> bool {
    let beats = quantities
        .iter()
        .any(|quantity| quantity.code == KnownQuantity::HEART_RATE.code && quantity.reading.is_ok());
    quantities.iter().any(|quantity| {
        is_abnormal(quantity) || !beats && matches!(quantity.reading, Err(Reason::LOW_PERFUSION))
    })
}

/// Whether a quantity could raise an alarm under default limits.
#[must_use]
pub fn is_abnormal(quantity: &Quantity) -> bool {
    let Decimal { mantissa, exponent } = match quantity.reading {
        Ok(measured) => measured.value,
        Err(reason) => return reason == Reason::NO_BEAT,
    };
    // In integers: floating point would cost a board kilobytes of flash.
    let scaled = |value: i64, digits: i16| (0..digits).fold(value, |value, _| value.saturating_mul(10));
    let digits = i16::from(exponent) + 1;
    let value = scaled(mantissa.into(), digits);
    NORMAL.iter().any(|&(code, low, high)| {
        quantity.code == code
            && !(scaled(low.into(), -digits)..=scaled(high.into(), -digits)).contains(&value)
    })
}
