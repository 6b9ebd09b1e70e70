//! Calibration tables that convert between the ratio of ratios and oxygen saturation for one optical design.
//!
//! # Calibrating a new sensor
//!
//! The ratio depends on the LED wavelengths, their distance from the detector, the cover window and the body site, so
//! it must be measured (Webster, *Design of Pulse Oximeters*, 1997, chapter 10).
//!
//! ISO 80601-2-61 (clause 201.12.1.101 and its annexes) requires a controlled desaturation study. Healthy adults of
//! varied skin tone and sex breathe progressively less oxygen, and a CO-oximeter analyses their arterial blood at each
//! plateau. The accuracy `A_rms` is the rms difference from that reference, over at least 200 pairs from at least 10
//! people, spread evenly over 70 to 100 %. It must be 4 % or better. FDA guidance asks for 3 % for transmissive and 3.5
//! % for reflective sensors (*Pulse Oximeters - Premarket Notification Submissions*, 2013). Using a finger oximeter as
//! the reference adds its own error of 2 to 3 %.
//!
//! 1. Log the ratio and the reference at each plateau. [`Calibration::ratio`] recovers the ratio from a reported
//!    saturation.
//! 2. Fit a line, or a falling curve if leave-one-subject-out validation shows that it predicts better.
//! 3. Write the fit as 2 to 8 [`Point`]s with a new version number.
//! 4. Report `A_rms` for people who were not part of the fit.
//! 5. Pass the table to [`Monitor::new`](crate::dsp::Monitor::new).
#![expect(
    clippy::indexing_slicing,
    reason = "const functions cannot use iterators; every index is below the table length, which is at most 8"
)]

use core::ops::RangeInclusive;

/// One point of an oximeter calibration table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Point {
    /// R = (AC/DC of red) / (AC/DC of infrared), in 0.001.
    pub ratio: u16,
    /// The saturation at this point's ratio, in 0.1 %. It may exceed 1000 to define a line that crosses 100 %.
    pub saturation: u16,
}

/// A piecewise linear map from ratio of ratios to saturation. It is undefined before the first point and extrapolated
/// after the last.
///
/// Each optical design needs its own table. Every reading carries the table's version for traceability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Calibration {
    version: u16,
    validated_from: u16,
    len: usize,
    points: [Point; Self::MOST_POINTS],
}

impl Calibration {
    /// The maximum number of points in a table.
    pub const MOST_POINTS: usize = 8;

    /// 111.3 - 33.5 R: fitted by the project to finger clips of a MAXM86161 (one seated subject, 70..98 %). Not
    /// clinically validated; other sensors need their own table.
    ///
    /// The curve that Maxim publishes for its bare MAX30101 with the same wavelengths (application note 6845,
    /// 1.596 R^2 - 34.66 R + 112.7) lies 0.6..2 % above it.
    pub const V1: Self = match Self::table(
        1,
        700,
        &[Point { ratio: 0, saturation: 1113 }, Point { ratio: 2000, saturation: 443 }],
    ) {
        Some(line) => line,
        None => panic!("invalid calibration table: the ratio must rise and the saturation must fall"),
    };

    /// Creates a calibration table, or returns `None` if it is invalid.
    ///
    /// `version` must be non-zero and unique to this table. `validated_from` is the lowest validated saturation, in 0.1
    /// %. `table` must have 2 to 8 points with rising ratio and falling saturation.
    #[must_use]
    pub const fn table(version: u16, validated_from: u16, table: &[Point]) -> Option<Self> {
        if version == 0 || table.len() < 2 || table.len() > Self::MOST_POINTS {
            return None;
        }
        let mut points = [table[0]; Self::MOST_POINTS];
        let mut at = 1;
        while at < table.len() {
            if table[at].ratio <= table[at - 1].ratio || table[at].saturation >= table[at - 1].saturation {
                return None;
            }
            points[at] = table[at];
            at += 1;
        }
        Some(Self { version, validated_from, len: table.len(), points })
    }

    /// Returns the calibration table's version.
    #[must_use]
    pub const fn version(&self) -> u16 {
        self.version
    }

    /// Saturations (0.1 %) for which the table was validated; others are extrapolated.
    pub(super) const fn validated(&self) -> RangeInclusive<u16> {
        self.validated_from..=1000
    }

    /// Returns the saturation in 0.1 % and its decrease per unit of ratio, both in Q8, for a ratio in Q16.
    pub(super) fn at(&self, ratio: i64) -> Option<(i64, i64)> {
        let thousandths = ratio * 1000;
        let (from, to) =
            self.spans().take_while(|(from, _)| i64::from(from.ratio) << 16 <= thousandths).last()?;
        let fall = (i64::from(from.saturation) - i64::from(to.saturation)) * (1000 << 8)
            / (i64::from(to.ratio) - i64::from(from.ratio));
        let beyond = thousandths - (i64::from(from.ratio) << 16);
        Some(((i64::from(from.saturation) << 8) - ((beyond / 1000 * fall) >> 16), fall))
    }

    /// Returns the ratio (in 0.001) for a saturation (in 0.1 %), clamped to the table's range. Used by simulators.
    #[must_use]
    pub fn ratio(&self, saturation: u16) -> u16 {
        let (from, to) = self
            .spans()
            .find(|(_, to)| saturation >= to.saturation)
            .unwrap_or((self.points[self.len - 1], self.points[self.len - 1]));
        let below = u32::from(from.saturation.saturating_sub(saturation));
        let fall = u32::from(from.saturation - to.saturation).max(1);
        let beyond = below.min(fall) * u32::from(to.ratio - from.ratio) / fall;
        from.ratio.saturating_add(u16::try_from(beyond).unwrap_or(u16::MAX))
    }

    fn spans(&self) -> impl Iterator<Item = (Point, Point)> {
        let points = &self.points[..self.len];
        points.iter().copied().zip(points.iter().copied().skip(1))
    }
}
