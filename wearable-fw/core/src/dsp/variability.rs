//! Heart rate variability (HRV): SDNN and RMSSD over the last 5 minutes of normal beat intervals.
//!
//! Follows the definitions for short recordings of the Task Force of ESC and NASPE 1996 (Circulation 93:1043). An
//! interval is normal if both its beats are trusted and it is within 20 % of the previous one, the filter that the Task
//! Force names.
#![expect(clippy::indexing_slicing, reason = "indices stay within the array of ten blocks")]

use super::filter::sqrt;
use super::{Measurement, Method, Quality, Reading, Reason};

/// Beat intervals are measured in units of 0.625 ms.
const UNITS_PER_SECOND: u32 = 1600;
/// The number of 30 s blocks in the sliding window.
const BLOCKS: usize = 10;
const BLOCK: u32 = 30 * UNITS_PER_SECOND;
/// Minimum total duration of normal intervals for a reading.
const MIN_DURATION: u32 = 60 * UNITS_PER_SECOND;

/// Variability of the intervals between normal beats over the last 5 min.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Variability {
    /// Standard deviation of the intervals, 0.1 ms.
    pub sdnn: u16,
    /// Root mean square of the differences of successive intervals, 0.1 ms.
    pub rmssd: u16,
}

/// Sums over one block's normal intervals. They cannot overflow, because intervals are below 3 s and total at most 33
/// s.
#[derive(Clone, Copy, Debug, Default)]
struct Block {
    /// Total elapsed time, including abnormal intervals.
    elapsed: u32,
    count: u16,
    pairs: u16,
    sum: u32,
    squares: u32,
    differences: u32,
}

/// Running sums over the beat intervals of the last 5 minutes.
#[derive(Clone, Debug)]
pub(super) struct Tachogram {
    blocks: [Block; BLOCKS],
    current: usize,
    previous: Option<Previous>,
}

#[derive(Clone, Copy, Debug)]
struct Previous {
    interval: u32,
    /// Whether the beat that ended the interval was trusted.
    trusted: bool,
    normal: bool,
}

impl Tachogram {
    pub(super) const fn new() -> Self {
        const EMPTY: Block = Block { elapsed: 0, count: 0, pairs: 0, sum: 0, squares: 0, differences: 0 };
        Self { blocks: [EMPTY; BLOCKS], current: 0, previous: None }
    }

    /// Adds a beat interval, which must be below 3 s. `trusted` refers to the beat that ends it.
    pub(super) fn push(&mut self, interval: u32, trusted: bool) {
        let previous = self.previous.filter(|previous| previous.trusted && trusted);
        let normal =
            previous.is_some_and(|previous| previous.interval.abs_diff(interval) <= previous.interval / 5);
        let block = &mut self.blocks[self.current];
        block.elapsed += interval;
        if normal {
            block.count += 1;
            block.sum += interval;
            block.squares += interval * interval;
            if let Some(previous) = previous.filter(|previous| previous.normal) {
                block.pairs += 1;
                block.differences += previous.interval.abs_diff(interval).pow(2);
            }
        }
        self.previous = Some(Previous { interval, trusted, normal });
        if let Some(beyond) = block.elapsed.checked_sub(BLOCK) {
            block.elapsed = BLOCK;
            self.current = (self.current + 1) % BLOCKS;
            self.blocks[self.current] = Block { elapsed: beyond, ..Block::default() };
        }
    }

    /// Marks a pause, so that the next interval is not compared with the previous one.
    pub(super) const fn interrupt(&mut self) {
        self.previous = None;
    }

    /// Returns the variability once there is a minute of normal intervals. Its quality is their share of the elapsed
    /// time.
    pub(super) fn variability(&self) -> Reading<Variability> {
        let total = |part: fn(&Block) -> u64| self.blocks.iter().map(part).sum::<u64>();
        let elapsed = total(|block| block.elapsed.into());
        let (count, sum) = (total(|block| block.count.into()), total(|block| block.sum.into()));
        if sum < MIN_DURATION.into() {
            return Err(if elapsed < 2 * u64::from(MIN_DURATION) {
                Reason::Settling
            } else {
                Reason::LowQuality
            });
        }
        let spread = (total(|block| block.squares.into()) * count).saturating_sub(sum * sum);
        // One interval unit is 6.25 tenths of a millisecond, so squares scale by 625/16.
        let root = |squares: u64| u16::try_from(sqrt((squares * 625 / 16).cast_signed())).unwrap_or(u16::MAX);
        let value = Variability {
            sdnn: root(spread / (count * count.saturating_sub(1)).max(1)),
            rmssd: root(total(|block| block.differences.into()) / total(|block| block.pairs.into()).max(1)),
        };
        Ok(Measurement {
            value,
            quality: Quality::clamped((100 * sum / elapsed.max(1)).cast_signed()),
            method: Method::EcgBeats,
            calibration: 0,
            delay_ms: u32::try_from(elapsed * 500 / u64::from(UNITS_PER_SECOND)).unwrap_or(u32::MAX),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds `beats` intervals that alternate between 800 ms and `difference` units longer.
    fn alternating(beats: u32, difference: u32, trusted: impl Fn(u32) -> bool) -> Tachogram {
        let mut tachogram = Tachogram::new();
        (0..beats).for_each(|beat| tachogram.push(1280 + beat % 2 * difference, trusted(beat)));
        tachogram
    }

    #[test]
    fn known_intervals_give_known_variability() {
        // Alternating 800 and 850 ms gives an SDNN of 25 ms and an RMSSD of 50 ms.
        let value = alternating(400, 80, |_| true).variability().unwrap().value;
        assert!(value.sdnn.abs_diff(250) <= 1 && value.rmssd.abs_diff(500) <= 1, "{value:?}");
        let even = alternating(400, 0, |_| true).variability().unwrap().value;
        assert_eq!(even, Variability { sdnn: 0, rmssd: 0 });
    }

    #[test]
    fn early_and_untrusted_beats_do_not_count() {
        let mut tachogram = alternating(100, 0, |_| true);
        for _ in 0..20 {
            [700, 1860, 1280, 1280].into_iter().for_each(|interval| tachogram.push(interval, true));
        }
        assert_eq!(tachogram.variability().unwrap().value, Variability { sdnn: 0, rmssd: 0 });
        let noisy = alternating(400, 80, |beat| beat % 2 == 0);
        assert_eq!(noisy.variability(), Err(Reason::LowQuality));
    }

    #[test]
    fn variability_needs_one_minute_and_covers_five() {
        assert_eq!(alternating(60, 80, |_| true).variability(), Err(Reason::Settling));
        let mut tachogram = alternating(400, 80, |_| true);
        (0..420).for_each(|_| tachogram.push(1280, true));
        assert_eq!(tachogram.variability().unwrap().value.rmssd, 0);
    }
}
