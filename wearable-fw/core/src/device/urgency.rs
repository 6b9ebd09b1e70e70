//! Detects urgent findings, which bypass the sample and upload intervals.

use core::{ops::Range, time::Duration};

use protocol::{
    reading::Reason,
    rhythm::Rhythm,
    time::Monotonic,
    vitals::{Decimal, KnownCode, KnownQuantity, Quantity},
};

/// Samples stay urgent this long after the last abnormal one, so that the gateway sees the recovery or a relapse.
pub(super) const FOLLOW_UP: Duration = Duration::from_secs(90);

/// Normal ranges of vital signs, in tenths and inclusive: the narrowest default alarm limits of the gateway's profiles.
/// If a patient's own limits are narrower, the gateway has the device send every second instead.
const NORMAL: [(KnownCode, i16, i16); 11] = [
    (KnownQuantity::HEART_RATE.code, 500, 1200),
    (KnownQuantity::PULSE_RATE.code, 500, 1200),
    (KnownQuantity::SPO2.code, 900, 1000),
    (KnownQuantity::RESPIRATION.code, 100, 250),
    (KnownQuantity::BODY_TEMPERATURE.code, 360, 385),
    // No lower limit, because cool skin does not imply a low body temperature.
    (KnownQuantity::SKIN_TEMPERATURE.code, i16::MIN, 385),
    (KnownQuantity::SYSTOLIC.code, 900, 1400),
    (KnownQuantity::DIASTOLIC.code, 550, 950),
    (KnownQuantity::MEAN_PRESSURE.code, 600, 1100),
    (KnownQuantity::ETCO2.code, 300, 450),
    // Atrial fibrillation can last for years, so only its onset and end are urgent.
    (KnownQuantity::RHYTHM.code, 0, 10 * Rhythm::ATRIAL_FIBRILLATION.0 as i16),
];

/// NEWS2 bands for values within [`NORMAL`]: a value scores one point for each range that it is outside. Bounds are in
/// tenths, inclusive, and allow for rounding. The two pulse rate rows apply only without a heart rate.
const NEWS2: [(KnownCode, i16, i16); 15] = [
    (KnownQuantity::PULSE_RATE.code, 505, 904),
    (KnownQuantity::PULSE_RATE.code, 0, 1104),
    (KnownQuantity::HEART_RATE.code, 505, 904),
    (KnownQuantity::HEART_RATE.code, 0, 1104),
    (KnownQuantity::SPO2.code, 955, 1000),
    (KnownQuantity::SPO2.code, 935, 1000),
    (KnownQuantity::SPO2.code, 915, 1000),
    (KnownQuantity::RESPIRATION.code, 115, 204),
    (KnownQuantity::RESPIRATION.code, 0, 204),
    (KnownQuantity::RESPIRATION.code, 0, 244),
    (KnownQuantity::BODY_TEMPERATURE.code, 361, 380),
    (KnownQuantity::SKIN_TEMPERATURE.code, i16::MIN, 380),
    (KnownQuantity::SYSTOLIC.code, 1105, i16::MAX),
    (KnownQuantity::SYSTOLIC.code, 1005, i16::MAX),
    (KnownQuantity::SYSTOLIC.code, 905, i16::MAX),
];
/// The NEWS2 score that makes a sample urgent. It is one below the alarm threshold, because staff observations can add
/// points.
const URGENT_POINTS: usize = 4;

/// The device uploads immediately while its count of unusable ECG samples is in this range. A shorter artefact raises
/// no alarm, and by the upper bound the alarm has reached its highest priority.
const UNUSABLE: Range<u16> = 15..600;
/// The ECG must be usable for this long before a period of unusable ECG counts as over.
const USABLE_AGAIN: Duration = Duration::from_secs(30);

/// Tracks rhythm changes and periods of unusable ECG across recorded samples.
#[derive(Debug)]
pub(super) struct RhythmTracker {
    /// The last result of a successful analysis.
    last: Rhythm,
    /// The number of samples in the current period of unusable ECG.
    unusable: u16,
    spell_ends: Monotonic,
}

impl RhythmTracker {
    pub(super) const START: Self = Self { last: Rhythm::NO_FINDING, unusable: 0, spell_ends: Monotonic(0) };

    /// Whether to report this sample so that the gateway knows when the rhythm changed, or how long the ECG has been
    /// unusable.
    pub(super) fn needs_report(&self, quantities: &[Quantity]) -> bool {
        match Rhythm::of(quantities) {
            Some(Ok(rhythm)) => rhythm != self.last || self.unusable > 0,
            Some(Err(_)) => self.unusable < UNUSABLE.end,
            None => false,
        }
    }

    pub(super) fn is_unusable(&self) -> bool {
        UNUSABLE.contains(&self.unusable)
    }

    /// Updates the rhythm state from a recorded sample, and returns the rhythm if it changed.
    pub(super) fn record(&mut self, quantities: &[Quantity], now: Monotonic) -> Option<Rhythm> {
        let Ok(rhythm) = Rhythm::of(quantities).unwrap_or(Ok(self.last)) else {
            (self.unusable, self.spell_ends) = (self.unusable.saturating_add(1), now + USABLE_AGAIN);
            return None;
        };
        // Recovery from a long period of unusable ECG is also uploaded immediately.
        let goes_on = now < self.spell_ends || self.unusable >= UNUSABLE.end;
        self.unusable = if goes_on { self.unusable.min(UNUSABLE.start) } else { 0 };
        (core::mem::replace(&mut self.last, rhythm) != rhythm).then_some(rhythm)
    }
}

/// Whether a sample could raise an alarm that notifies staff.
pub(super) fn has_finding(quantities: &[Quantity]) -> bool {
    let beats = quantities
        .iter()
        .any(|quantity| quantity.code == KnownQuantity::HEART_RATE.code && quantity.reading.is_ok());
    let scored = if beats { &NEWS2[2..] } else { &NEWS2[..] };
    let mut points = 0;
    quantities.iter().any(|quantity| {
        points += ranges_exceeded(quantity, scored);
        points >= URGENT_POINTS
            || is_abnormal(quantity)
            || !beats && matches!(quantity.reading, Err(Reason::LOW_PERFUSION))
    })
}

/// Whether a quantity could raise an alarm under default limits.
#[must_use]
pub fn is_abnormal(quantity: &Quantity) -> bool {
    matches!(quantity.reading, Err(Reason::NO_BEAT)) || ranges_exceeded(quantity, &NORMAL) > 0
}

fn ranges_exceeded(quantity: &Quantity, ranges: &[(KnownCode, i16, i16)]) -> usize {
    let Ok(measured) = quantity.reading else { return 0 };
    let Decimal { mantissa, exponent } = measured.value;
    // Compare as integers, because floating-point code would cost kilobytes of flash.
    let scaled = |value: i64, digits: i16| (0..digits).fold(value, |value, _| value.saturating_mul(10));
    let digits = i16::from(exponent) + 1;
    let value = scaled(mantissa.into(), digits);
    ranges
        .iter()
        .filter(|&&(code, low, high)| {
            quantity.code == code
                && !(scaled(low.into(), -digits)..=scaled(high.into(), -digits)).contains(&value)
        })
        .count()
}
