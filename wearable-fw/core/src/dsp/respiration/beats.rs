//! Detects beats in the absorbance at 25 Hz and measures their baseline, amplitude, interval and shape.
#![expect(clippy::indexing_slicing, reason = "indices stay within the fixed array lengths")]

use super::super::filter::{Ring, octile};
use super::estimators::ratio;

/// The search radius in samples: a beat must have the steepest rise within 0.28 s on either side (0.2 s at a rapid
/// pulse).
pub(super) const REACH: usize = 7;
/// The beat interval at 160 /min, in 25 Hz samples (Q8).
const RAPID: i32 = 2400;
/// The longest apparent interval (91 /min) when every second beat lies within [`REACH`] of a steeper one.
const HALVED: i32 = 4224;
/// After this many samples (3 s) without a beat, the pulse counts as absent.
pub(super) const NO_BEAT: i32 = 75;

/// Baseline, amplitude (absorbance, Q20) and interval (25 Hz samples, Q8) of a beat.
pub(super) type Modulations = [i32; 3];

/// Detects PPG beats and measures their respiratory modulation.
#[derive(Clone, Debug)]
pub(super) struct Beats {
    absorbances: [i32; 3],
    /// The smoothed signal (sums of three absorbances), newest last. Index 1 is the sample under examination.
    smooth: [i32; REACH + 2],
    /// Rises of the smoothed signal over three samples, newest last. The centre is the sample under examination.
    rises: [i32; 2 * REACH + 1],
    heights: Ring<8>,
    /// Whether a beat occurred in the last [`NO_BEAT`] samples.
    pub(super) beating: bool,
    since: i32,
    /// The last beat's fractional sample offset, in Q8.
    fraction: i32,
    lowest: i32,
    highest: i32,
    sum: i64,
    /// The latest beat's shape: its foot and peak relative to the previous beat's mean (in 1/1024 of the rise), and its
    /// interval.
    pub(super) shape: [i32; 3],
}

impl Beats {
    pub(super) const fn new(absorbance: i32) -> Self {
        Self {
            absorbances: [absorbance; 3],
            smooth: [3 * absorbance; REACH + 2],
            rises: [0; 2 * REACH + 1],
            heights: Ring::new(),
            beating: false,
            since: 0,
            fraction: 0,
            lowest: 0,
            highest: 0,
            sum: 0,
            shape: [0; 3],
        }
    }

    /// Mean of the newest nine absorbances (0.36 s).
    pub(super) const fn mean(&self) -> i32 {
        (self.smooth[REACH + 1] + self.smooth[REACH - 2] + self.smooth[REACH - 5]) / 9
    }

    /// Processes one sample. If a beat began [`REACH`] samples ago, returns the measurements of the preceding beat.
    /// `pace` is a short recent beat interval, or 0 if none is known.
    #[expect(clippy::cast_possible_truncation, reason = "the mean of i32 values always fits in an i32")]
    #[inline(never)] // Not inlining saves flash.
    pub(super) fn push(&mut self, absorbance: i32, pace: i32, is_starting: bool) -> Option<Modulations> {
        self.absorbances = [self.absorbances[1], self.absorbances[2], absorbance];
        self.smooth.copy_within(1.., 0);
        self.smooth[REACH + 1] = self.absorbances.iter().sum();
        self.rises.copy_within(1.., 0);
        self.rises[2 * REACH] = self.smooth[REACH + 1] - self.smooth[REACH - 2];

        let smooth = self.smooth[1];
        let extreme = extreme(self.smooth[0], smooth, self.smooth[2]);
        self.lowest = self.lowest.min(extreme);
        self.highest = self.highest.max(extreme);
        self.sum += i64::from(smooth);
        self.since += 1;
        if self.since > NO_BEAT {
            (self.beating, self.heights, self.since) = (false, Ring::new(), 0);
        }

        let [before, rise, after] = [self.rises[REACH - 1], self.rises[REACH], self.rises[REACH + 1]];
        // Narrow the search at a rapid pulse: it has no secondary wave to reject, and taller neighbouring beats would
        // hide this one.
        let eased = usize::from((1..RAPID).contains(&pace));
        // A rapid pulse looks half as fast while every second beat is missed, so accept a nearly equal rise at the
        // edge. Do so only at the start, because this also admits some secondary waves.
        let steepest = (2 * eased..2 * (REACH - eased) + 1).all(|at| {
            self.rises[at]
                < rise
                    + if is_starting && at.abs_diff(REACH) == REACH && (1..HALVED).contains(&pace) {
                        rise >> 4
                    } else {
                        (at >= REACH).into()
                    }
        });
        // Compare with the second steepest recent beat. If breaths or secondary waves were once accepted as beats, they
        // would hold a median down and go on being accepted.
        if !steepest || rise <= 0 || rise < (octile(&self.heights, 7) * 3) >> (3 + eased) {
            return None;
        }
        self.heights.push(rise);
        let fraction = (128 * i64::from(after - before) / i64::from(2 * rise - before - after)) as i32;
        // Correct the sum for the fractional position of the beat boundary.
        let edge = i64::from(smooth) * i64::from(fraction - 128);
        let beat = self.beating.then(|| {
            let interval = self.since * 256 + fraction - self.fraction;
            let baseline = (self.sum * 256 + edge) / (3 * i64::from(interval));
            let level = |value: i32| ratio((value - 3 * baseline as i32) * 16, rise >> 6);
            // The foot lies 0.18 s before the steepest rise, between two samples.
            let slope = (self.rises[REACH - 4] + self.rises[REACH - 5]) / 48;
            let foot = smooth - rise - self.rises[REACH - 3] + slope * fraction / 32;
            let peak = self.smooth[1..7]
                .windows(3)
                .fold(extreme, |peak, around| peak.max(self::extreme(around[0], around[1], around[2])));
            self.shape = [level(foot), level(peak), interval];
            [baseline as i32, (self.highest - self.lowest) / 3, interval]
        });
        (self.beating, self.since, self.fraction) = (true, 0, fraction);
        (self.lowest, self.highest, self.sum) = (extreme, extreme, -edge / 256);
        beat
    }
}

/// Returns the peak or trough value by parabolic interpolation if `middle` is a local extreme, and otherwise `middle`
/// itself.
fn extreme(before: i32, middle: i32, after: i32) -> i32 {
    if (middle > before) == (middle > after) && 2 * middle != before + after {
        let [slope, bend] = [i64::from(after - before), i64::from(2 * middle - before - after)];
        middle + i32::try_from(slope * slope / (8 * bend)).unwrap_or(0)
    } else {
        middle
    }
}
