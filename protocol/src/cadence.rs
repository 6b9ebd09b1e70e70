//! A wearable's sampling and upload intervals, as reported ([`Cadence`]) and as requested ([`Settings`]), and the
//! resulting age limit for its values. This module reads no clock.

use core::{fmt, time::Duration};

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The cap on a reported interval, in milliseconds. A device that samples or uploads less often does not provide
/// monitoring.
const MAX_INTERVAL_MS: u32 = 600_000;

/// A wearable's reported sampling and upload intervals, from which the gateway decides when a value is stale.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cadence {
    /// Time between two samples, in milliseconds.
    pub sample_ms: u32,
    /// Time between two uploads, in milliseconds. At most `sample_ms` if each sample is sent immediately.
    pub upload_ms: u32,
}

impl Cadence {
    /// The cadence assumed until a device reports its own: one sample per second, sent immediately.
    pub const UNTOLD: Self = Self { sample_ms: 1_000, upload_ms: 1_000 };

    /// The greatest age that the gateway's newest sample reaches in normal operation: the sampling interval, plus the
    /// upload interval if samples are batched. Each interval is capped at 10 min.
    #[must_use]
    pub fn age_by_design(self) -> Duration {
        let [sample, upload] = [self.sample_ms, self.upload_ms].map(|ms| ms.min(MAX_INTERVAL_MS));
        let waits = if upload > sample { upload } else { 0 };
        Duration::from_millis(u64::from(sample) + u64::from(waits))
    }

    /// The age after which a value is too stale to show: twice its normal maximum age, plus 10 s.
    #[must_use]
    pub fn age_limit(self) -> Duration {
        self.age_by_design() * 2 + Duration::from_secs(10)
    }
}

/// The reason why a sampling or upload interval is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum IntervalError {
    /// The interval is outside the allowed range.
    #[error("use 1s (live) or 30s to 5m intervals")]
    Range,
    /// The upload interval is shorter than the sampling interval.
    #[error("a device cannot send more often than it measures")]
    Order,
}

/// An interval that a wearable can be set to: live (1 s), or 30 s to 5 min.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "u32", into = "u32")]
pub struct Interval(u32);

impl Interval {
    /// The live interval of one second.
    pub const LIVE: Self = Self(1_000);
    /// The shortest allowed interval other than live.
    pub const SHORTEST: Self = Self(30_000);
    /// The longest allowed interval.
    pub const LONGEST: Self = Self(300_000);

    /// The interval in milliseconds.
    #[must_use]
    pub const fn millis(self) -> u32 {
        self.0
    }
}

impl TryFrom<u32> for Interval {
    type Error = IntervalError;
    fn try_from(millis: u32) -> Result<Self, IntervalError> {
        let interval = Self(millis);
        let allowed = interval == Self::LIVE || (Self::SHORTEST..=Self::LONGEST).contains(&interval);
        if allowed { Ok(interval) } else { Err(IntervalError::Range) }
    }
}

impl TryFrom<Duration> for Interval {
    type Error = IntervalError;
    fn try_from(duration: Duration) -> Result<Self, IntervalError> {
        u32::try_from(duration.as_millis()).map_err(|_| IntervalError::Range)?.try_into()
    }
}

impl From<Interval> for u32 {
    fn from(interval: Interval) -> Self {
        interval.0
    }
}

/// Body of SETTINGS: a wearable's new sampling and upload intervals. The device stores and applies them, then replies
/// with `DEVICE_STATUS`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "(Interval, Interval)", into = "(Interval, Interval)")]
pub struct Settings {
    sample: Interval,
    upload: Interval,
}

impl Settings {
    /// One sample per second, sent immediately.
    pub const LIVE: Self = Self { sample: Interval::LIVE, upload: Interval::LIVE };

    /// Creates settings from a sampling and an upload interval.
    ///
    /// # Errors
    /// [`IntervalError::Order`] if uploads would be more frequent than samples.
    pub fn new(sample: Interval, upload: Interval) -> Result<Self, IntervalError> {
        if upload < sample { Err(IntervalError::Order) } else { Ok(Self { sample, upload }) }
    }

    /// The cadence that a device reports after applying these settings.
    #[must_use]
    pub const fn cadence(self) -> Cadence {
        Cadence { sample_ms: self.sample.millis(), upload_ms: self.upload.millis() }
    }
}

impl TryFrom<(Interval, Interval)> for Settings {
    type Error = IntervalError;
    fn try_from((sample, upload): (Interval, Interval)) -> Result<Self, IntervalError> {
        Self::new(sample, upload)
    }
}

impl From<Settings> for (Interval, Interval) {
    fn from(settings: Settings) -> Self {
        (settings.sample, settings.upload)
    }
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [sample, upload] = [self.sample, self.upload].map(|interval| interval.millis() / 1_000);
        write!(f, "a sample every {sample} s, an upload every {upload} s")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    fn settings(sample_ms: u32, upload_ms: u32) -> Result<Settings, IntervalError> {
        Settings::new(sample_ms.try_into()?, upload_ms.try_into()?)
    }

    #[test]
    fn age_limit_depends_on_both_intervals() {
        let limit = |sample_ms, upload_ms| Cadence { sample_ms, upload_ms }.age_limit().as_secs();
        assert_eq!(limit(1_000, 1_000), 12);
        assert_eq!(limit(300_000, 300_000), 610, "each sample is sent at once");
        assert_eq!(limit(1_000, 300_000), 612, "a sample waits for its upload");
        assert_eq!(limit(30_000, 60_000), 190);
        assert_eq!(limit(u32::MAX, u32::MAX), 1_210, "the age limit is capped");
        assert_eq!(limit(0, 0), 10);
    }

    #[test]
    fn intervals_must_be_live_or_30_seconds_to_5_minutes() {
        for allowed in
            [(1_000, 1_000), (1_000, 30_000), (1_000, 300_000), (30_000, 30_000), (300_000, 300_000)]
        {
            let settings = settings(allowed.0, allowed.1).unwrap();
            assert_eq!(settings.cadence(), Cadence { sample_ms: allowed.0, upload_ms: allowed.1 });
            assert_eq!(codec::decode::<Settings>(&codec::encode(&settings)).unwrap(), settings);
        }
        for (sample, upload) in [(0, 1_000), (999, 1_000), (1_001, 1_001), (29_999, 30_000), (1_000, 300_001)]
        {
            assert_eq!(settings(sample, upload), Err(IntervalError::Range));
            assert!(codec::decode::<Settings>(&codec::encode(&(sample, upload))).is_err());
        }
        assert_eq!(settings(60_000, 30_000), Err(IntervalError::Order));
        assert!(codec::decode::<Settings>(&codec::encode(&(60_000_u32, 30_000_u32))).is_err());
    }
}
