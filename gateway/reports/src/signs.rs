//! The vital signs in trends and summaries.

use protocol::{
    reading::Measurement,
    vitals::{KnownQuantity, Sample},
};

/// What is drawn, each with what stands in its place where it is missing. The store keeps them by their places: a new one goes last.
pub const SIGNS: [(KnownQuantity, Option<KnownQuantity>); 5] = [
    (KnownQuantity::HEART_RATE, Some(KnownQuantity::PULSE_RATE)),
    (KnownQuantity::SPO2, None),
    (KnownQuantity::RESPIRATION, None),
    (KnownQuantity::BODY_TEMPERATURE, Some(KnownQuantity::SKIN_TEMPERATURE)),
    (KnownQuantity::SYSTOLIC, None),
];

/// What a sample has of a sign that can be believed.
pub fn value(
    sample: &Sample,
    (sign, stand_in): &(KnownQuantity, Option<KnownQuantity>),
) -> Option<Measurement> {
    let of = |known: &KnownQuantity| {
        let mut found = sample.quantities.iter().filter(|quantity| quantity.code == known.code);
        let found =
            found.find(|quantity| quantity.is_plausible() || alarms::Sign::measured(quantity).is_some());
        found?.reading.ok()
    };
    of(sign).or_else(|| stand_in.as_ref().and_then(of))
}
