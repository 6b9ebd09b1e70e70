//! Signal processing that turns sensor samples into vital signs, or an explicit reason why there is no reading.
//!
//! All code is streaming, integer-only, allocation-free and deterministic, and measures time by counting samples. It
//! must not depend on sensors, files or the network. Callers push samples into [`Monitor`] and upload its [`Readings`].

pub mod ecg;
mod filter;
mod irregularity;
mod monitor;
pub mod motion;
pub mod optics;
mod period;
pub mod pulse;
pub mod respiration;
mod rhythm;
mod spectrum;
pub mod spo2;
#[cfg(test)]
mod synthetic;
mod tracker;
pub mod variability;

pub use monitor::{Monitor, Readings, SampleRates, Stream};
pub use rhythm::Rhythm;

/// How far a measurement can be trusted, 0 (not at all) to 100 (clean signal).
///
/// A ranking within one kind of measurement, not a probability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Quality(u8);

impl Quality {
    /// Limits `percent` to 0..=100.
    #[must_use]
    pub fn clamped(percent: i64) -> Self {
        Self(u8::try_from(percent.clamp(0, 100)).unwrap_or(0))
    }

    /// Returns the quality, from 0 to 100.
    #[must_use]
    pub const fn percent(self) -> u8 {
        self.0
    }
}

/// A rate per minute (of beats or breaths) in steps of 0.1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Rate(u16);

impl Rate {
    /// Tenths per minute: 723 is 72.3 /min.
    #[must_use]
    pub const fn tenths(self) -> u16 {
        self.0
    }

    /// Creates a rate clamped to the range `tenths`, so that an out-of-range rate still reads as extreme.
    pub(crate) fn clamped(rate: u64, tenths: core::ops::RangeInclusive<u16>) -> Self {
        Self(u16::try_from(rate).unwrap_or(u16::MAX).clamp(*tenths.start(), *tenths.end()))
    }
}

/// Oxygen saturation (SpO2) in steps of 0.1 %.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Saturation(u16);

impl Saturation {
    /// Tenths of a percent, 500..=1000: 974 is 97.4 %.
    #[must_use]
    pub const fn tenths(self) -> u16 {
        self.0
    }
}

/// Strength of the pulse in the infrared light, AC over DC, in steps of 0.01 %.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PerfusionIndex(u16);

impl PerfusionIndex {
    /// Hundredths of a percent: 215 is 2.15 %.
    #[must_use]
    pub const fn hundredths(self) -> u16 {
        self.0
    }
}

/// How a value was obtained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Method {
    /// Counted from beats of the ECG.
    EcgBeats,
    /// Period of the optical pulse at rest.
    PulsePeriod,
    /// From the optical pulse spectrum, with movement removed.
    PulseSpectrum,
    /// From the calibrated ratio of red to infrared pulse amplitude.
    RatioOfRatios,
    /// Strength of the optical pulse.
    PulseAmplitude,
    /// From the respiratory modulation of the optical pulse.
    PulseModulation,
    /// From chest impedance.
    Impedance,
}

/// A measured value with its quality, method and delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Measurement<T> {
    /// The value, in the unit of its type.
    pub value: T,
    /// How reliable the value is.
    pub quality: Quality,
    /// How the value was obtained.
    pub method: Method,
    /// The version of the calibration used, or 0 if none is needed.
    pub calibration: u16,
    /// The measurement's age in milliseconds, from the middle of its analysis window to the newest sample.
    pub delay_ms: u32,
}

/// The reason why a measurement is unavailable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Reason {
    /// A signal is present, but more data is needed.
    Settling,
    /// The signal is too poor for a reliable value.
    LowQuality,
    /// The patient is moving too much for this measurement.
    Motion,
    /// The input is clipped: too much light, or the amplifier is at its limit.
    Saturated,
    /// No tissue in front of the optical sensor.
    FingerOff,
    /// An ECG electrode is off.
    LeadOff,
    /// The pulse is too weak. For the rhythm: neither a heartbeat nor a pulse was recognised for about 20 s.
    LowPerfusion,
    /// No heartbeat for 4 s although the electrodes are in contact.
    NoBeat,
    /// No samples are arriving from the sensor.
    NoSignal,
}

/// A measurement, or the reason why it is unavailable. Stale values are never repeated.
pub type Reading<T> = Result<Measurement<T>, Reason>;

/// A sample rate outside what the filters are built for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{signal} sample rate {hz} Hz is outside {low}..={high} Hz")]
pub struct UnsupportedRate {
    /// The signal's name.
    pub signal: &'static str,
    /// The requested rate in Hz.
    pub hz: u16,
    /// Lowest supported rate, Hz.
    pub low: u16,
    /// Highest supported rate, Hz.
    pub high: u16,
}
