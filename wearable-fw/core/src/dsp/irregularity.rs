//! Detects the irregular heartbeat of atrial fibrillation (AF, `AFib`) from the intervals between beats.
//!
//! Sinus arrhythmia and ectopic beats also make intervals uneven, but their patterns recur, and a pause compensates for
//! each premature beat. A beat counts as irregular only if neither holds over the last 32 intervals.

/// The number of beat intervals retained. Analysis needs at least `MIN_INTERVALS` of them.
const WINDOW: usize = 32;
const MIN_INTERVALS: usize = 12;
/// Consecutive intervals that form a pattern.
const PATTERN: usize = 4;
/// Two interval patterns match if their total difference is at most 1/7 of the mean interval (3.6 % per interval).
const MATCH_PART: u32 = 7;
/// Beat intervals are capped at this length, so that a single pause cannot dominate the result.
const LONGEST_MS: u16 = 2000;
/// Net duration of irregular beats that starts an AF episode, and of regular beats that ends it.
const EPISODE_MS: u16 = 30_000;
/// Outside an AF episode, regular or untrusted beats reduce the accumulated irregular time this many times as fast.
const REGULAR_WEIGHT: u16 = 3;

/// Streaming AF detector.
#[derive(Clone, Debug)]
pub(super) struct Irregularity {
    /// Recent beat intervals in milliseconds, newest first.
    intervals: [u16; WINDOW],
    len: usize,
    irregular_ms: u16,
    fibrillation: bool,
}

impl Irregularity {
    pub(super) const fn new() -> Self {
        Self { intervals: [0; WINDOW], len: 0, irregular_ms: 0, fibrillation: false }
    }

    /// Adds the interval before a beat. Beats that are not `trusted` neither start nor end an episode.
    pub(super) fn push(&mut self, interval_ms: u32, trusted: bool) {
        let interval = u16::try_from(interval_ms).unwrap_or(LONGEST_MS).min(LONGEST_MS);
        if trusted {
            self.intervals.copy_within(..WINDOW - 1, 1);
            self.intervals[0] = interval;
            self.len = WINDOW.min(self.len + 1);
        }
        if trusted && self.len >= MIN_INTERVALS && self.is_irregular() {
            self.irregular_ms = EPISODE_MS.min(self.irregular_ms + interval);
            self.fibrillation |= self.irregular_ms == EPISODE_MS;
        } else {
            let weight = if self.fibrillation { trusted.into() } else { REGULAR_WEIGHT };
            self.irregular_ms = self.irregular_ms.saturating_sub(weight * interval);
            self.fibrillation &= self.irregular_ms > 0;
        }
    }

    /// Whether an atrial fibrillation episode is in progress.
    pub(super) const fn is_fibrillation(&self) -> bool {
        self.fibrillation
    }

    #[expect(clippy::cast_possible_truncation, reason = "at most WINDOW intervals")]
    fn is_irregular(&self) -> bool {
        let intervals = self.intervals.split_at(self.len).0;
        let mean = intervals.iter().copied().map(u32::from).sum::<u32>() / intervals.len() as u32;
        let recurs = intervals.windows(PATTERN).skip(1).any(|earlier| {
            let distance: u32 = earlier.iter().zip(intervals).map(|(a, b)| u32::from(a.abs_diff(*b))).sum();
            distance * MATCH_PART <= mean
        });
        // In AF, sums of adjacent intervals vary as much as their differences. With compensatory pauses, they vary at
        // most half as much.
        let (mut sums, mut differences) = (0, 0);
        for (a, b) in intervals.iter().zip(intervals.iter().skip(1)) {
            sums += u32::from(a + b).abs_diff(2 * mean);
            differences += u32::from(a.abs_diff(*b));
        }
        !recurs && 6 * sums > differences * if self.fibrillation { 3 } else { 4 }
    }
}

#[cfg(test)]
mod tests {
    use std::vec::Vec;

    use super::super::synthetic::noise;
    use super::*;

    /// Feeds ten minutes of intervals and returns the times, in seconds, at which AF starts or ends.
    fn changes(
        detector: &mut Irregularity,
        mut intervals: impl Iterator<Item = i32>,
        trusted: bool,
    ) -> Vec<u32> {
        let (mut now_ms, mut changes) = (0, Vec::new());
        while now_ms < 600_000 {
            let (before, interval) = (detector.is_fibrillation(), intervals.next().unwrap().unsigned_abs());
            detector.push(interval, trusted);
            now_ms += interval;
            changes.extend((detector.is_fibrillation() != before).then_some(now_ms / 1000));
        }
        changes
    }

    #[test]
    fn fibrillation_at_any_rate_is_one_episode_of_at_least_30_s() {
        for (seed, mean) in (0..).zip((350..1300).step_by(50)) {
            let mut detector = Irregularity::new();
            let scattered = |part| noise(seed, mean / part).map(|offset| mean + offset);
            assert_eq!(changes(&mut detector, scattered(50), true), [0; 0]);
            let onset = changes(&mut detector, scattered(3), true);
            let end = changes(&mut detector, scattered(50), true);
            assert!(matches!((&*onset, &*end), ([30..=90], [29..=40])), "{mean}: {onset:?}, {end:?}");
        }
    }

    #[test]
    fn repeating_patterns_are_not_fibrillation() {
        for (name, pattern) in [
            ("bigeminy", &[500, 1100][..]),
            ("trigeminy", &[800, 500, 1100]),
            ("atrial couplets", &[800, 800, 500, 450, 900]),
            ("Wenckebach", &[900, 820, 780, 1400]),
            ("sinus arrhythmia", &[800, 900, 1050, 1100, 1000, 850]),
        ] {
            let intervals =
                pattern.iter().cycle().zip(noise(1, 25)).map(|(interval, jitter)| interval + jitter);
            assert_eq!(changes(&mut Irregularity::new(), intervals, true), [0; 0], "{name}");
        }
    }

    #[test]
    fn frequent_premature_beats_at_random_are_not_fibrillation() {
        for seed in 0..20 {
            let intervals = noise(seed, 400).flat_map(|early| {
                if early > 0 { std::vec![750 - early, 850 + early] } else { std::vec![820 + early / 10] }
            });
            assert_eq!(changes(&mut Irregularity::new(), intervals, true), [0; 0], "seed {seed}");
        }
    }

    #[test]
    fn untrusted_beats_neither_start_nor_end_an_episode() {
        let mut detector = Irregularity::new();
        for (trusted, count) in [(false, 0), (true, 1), (false, 0)] {
            assert_eq!(
                changes(&mut detector, noise(1, 250).map(|offset| 700 + offset), trusted).len(),
                count
            );
        }
    }
}
