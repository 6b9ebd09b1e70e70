//! Selects the most likely sequence of beats among the ECG peaks, with a delay of 1.5 s.
//!
//! Each peak has a log-odds score (in 1/256 octave) summed over its height, slope and template correlation. Beats and
//! other peaks are modelled as two log-normal distributions: the score is the distance from their midpoint times their
//! separation, so rhythm matters only when the signal is ambiguous. An interval is penalised for deviating from the
//! usual interval or, after a rate change, from the previous one.
//!
//! Dynamic programming finds the best chain of peaks (Viterbi 1967; Ellis 2007, J New Music Res 36:51, for musical
//! beats). A peak is a beat if the best chain with it outscores the best chain without it. This replaces the separate
//! rules for blanking, T waves (360 ms), P waves, search-back and noise in Pan and Tompkins 1985 and Hamilton 2002
//! (Computers in Cardiology 29:101).
//!
//! A baseline swing comparable to the QRS height indicates electrode movement. Learning is then suspended, because
//! periodic movement would be learnt as the rhythm and beat shape.
#![expect(
    clippy::indexing_slicing,
    reason = "indices are below the number of pending peaks, so they are in bounds"
)]

use super::signal::{HZ, MIN_BEAT_HEIGHT, Peak, Signal};
use super::templates::{MATCH_THRESHOLD, Templates};
use crate::dsp::filter::{Ring, octile, sort};

/// Fixed-point 1.0, which is one octave in logarithmic values.
pub(super) const ONE: i32 = 256;
/// Age in ticks at which a peak is classified. This gives two intervals of lookahead at 80 bpm.
const DECISION_DELAY: u32 = 150;
/// The learning period. Peaks in the first 3 s set the initial thresholds and are classified afterwards.
const LEARNING_TICKS: u32 = 3 * HZ;
/// Capacity for undecided peaks: one per 100 ms of the learning period, plus two.
const PENDING: usize = 32;
/// The refractory period in ticks (220 ms). Closer beats are plausible only in a sustained fast rhythm; an isolated
/// pair is probably one wide QRS complex.
const REFRACTORY: u32 = 22;
/// The shortest beat interval in ticks (375 bpm). `FAST_RUN` is the penalty for starting a very fast run.
const FASTEST: u32 = 16;
const FAST_RUN: i32 = 6 * ONE;
/// Height of a tall P wave (0.25 mV), or of a narrow QRS of about 0.3 mV.
const P_WAVE: i32 = 96;
/// The limit on the minimum beat height, just above a P wave of 0.3 mV, unless the patient's P waves are taller.
const MAX_FLOOR: i32 = 108;
/// Just above a P wave of 0.6 mV.
const TALLEST_P_WAVE: i32 = 230;
/// At shorter beat intervals (120 bpm), the previous T wave covers the P wave.
const P_WAVE_VISIBLE: i32 = 50;
/// After start-up, wait this long for a QRS before accepting peaks as small as P waves. It exceeds one interval at 6
/// bpm.
const FIRST_QRS: u32 = 11 * HZ;
/// At beat intervals of this many ticks or more (40 bpm), small peaks between beats are P waves rather than missed
/// beats.
const BLOCKED: i32 = 150;
/// The maximum time from a beat to the end of its T wave, in ticks.
const T_WAVE: u32 = 60;
/// The maximum distance in ticks between a QRS complex and its P or T wave (360 ms, after Pan and Tompkins).
const NEIGHBOUR: u32 = 36;
/// The beat interval assumed until one is measured (75 bpm).
const FIRST_INTERVAL: i32 = 80;
/// Maximum electrode movement at which the rhythm and beat templates are learnt.
const CALM: i32 = ONE / 5;
/// Maximum calm baseline movement before any beat is seen, in microvolts per 100 ms. Assumes a QRS of 0.5 mV (IEC
/// 60601-2-27).
const STILL: i32 = 500 * (ONE / 8 + CALM / 2) / ONE;
/// The score for peak height is capped at 6 octaves. Slope and correlation only break ties, so each is capped at 1/3
/// octave.
const MAX_HEIGHT_SCORE: i32 = 6 * ONE;
const MAX_SHAPE_SCORE: i32 = ONE / 3;
/// Bounds on the detection threshold: 0.8 to 0.29 times the beat height (Hamilton uses 0.3). Within them, it lies 5/8
/// of the way down from beats to other peaks.
const SHALLOWEST: i32 = 80;
const DEEPEST: i32 = 460;
/// Variance term for both beats and other peaks. A ventricular beat differs in height from a normal one by about 0.8
/// octaves.
const SPREAD: i32 = 350;
/// Until this many non-beat peaks are known, they are assumed to be 2.5 octaves below the beats, which is above any T
/// wave.
const MIN_OTHER_PEAKS: usize = 4;
const OTHERS_BELOW: i32 = 5 * ONE / 2;
/// The assumed ratio of beat height to non-beat peak height (about 2.5 octaves).
const OTHERS_PART: i32 = 6;
/// Maximum penalty for an irregular interval, so that pauses and early beats remain possible. The cap is higher within
/// [`NEIGHBOUR`], where only timing distinguishes some P and T waves from beats.
const UNEVEN: i32 = 2 * ONE;
const UNEVEN_NEAR: i32 = 3 * ONE;
/// Penalty for an interval that matches the previous one but not the usual one, as after a sudden rate change.
const NEW_RATE: i32 = ONE;
/// During electrode movement, one interval is still learnt after this many are skipped, in case the rate has changed.
const INTERVALS_SKIPPED: u8 = 4;

/// The undecided peaks and the statistics of recent beats.
#[derive(Clone, Debug)]
#[repr(C)] // Small fields come first to reduce code size.
pub(super) struct BeatTracker {
    skipped: u8,
    /// Whether a peak that could be a smaller QRS was rejected since the last beat.
    missed: bool,
    count: usize,
    /// Minimum beat height. It survives relearning, so that P waves without a QRS never produce a heart rate.
    floor: i32,
    /// A height just above this patient's P waves.
    p_wave: i32,
    last: Option<Peak>,
    heights: Ring<8>,
    flanks: Ring<8>,
    amplitudes: Ring<8>,
    other_heights: Ring<8>,
    other_flanks: Ring<8>,
    intervals: Ring<8>,
    /// The score margins of recent beat decisions.
    margins: Ring<16>,
    /// Template correlation of recent beats (at most 127). A rejected possible beat adds 0, so that a rate that skips
    /// every second beat is not trusted.
    likeness: Ring<8>,
    pending: [Peak; PENDING],
    shapes: Templates,
}

/// The statistics used to classify one peak.
struct PeakStatistics {
    /// Typical height of beats and of other peaks, on a log scale.
    height: [i32; 2],
    /// Typical slope of beats and of other peaks, on a log scale.
    flank: [i32; 2],
    /// Typical beat interval in ticks.
    interval: i32,
    disturbance: i32,
    floor: i32,
}

impl BeatTracker {
    pub(super) const fn new() -> Self {
        Self {
            pending: [Peak { middle: 0, main: 0, likeness: 0, amplitude: 0, height: 0, flank: 0 }; PENDING],
            count: 0,
            last: None,
            heights: Ring::new(),
            flanks: Ring::new(),
            amplitudes: Ring::new(),
            other_heights: Ring::new(),
            other_flanks: Ring::new(),
            intervals: Ring::new(),
            margins: Ring::new(),
            likeness: Ring::new(),
            skipped: 0,
            floor: MIN_BEAT_HEIGHT,
            p_wave: MIN_BEAT_HEIGHT,
            missed: false,
            shapes: Templates::new(),
        }
    }

    /// Resets the thresholds and templates. Beat amplitudes are retained as the reference for electrode movement.
    pub(super) fn relearn(&mut self) {
        *self = Self {
            amplitudes: self.amplitudes.clone(),
            likeness: self.likeness.clone(),
            floor: self.floor,
            p_wave: self.p_wave,
            ..Self::new()
        };
    }

    /// Discards the similarity of earlier beats, so that new ones are trusted sooner.
    pub(super) const fn forget_likeness(&mut self) {
        self.likeness = Ring::new();
    }

    /// Whether relearning could find beats that the current thresholds reject.
    pub(super) const fn may_miss_beats(&self) -> bool {
        self.missed
    }

    /// Sets the minimum beat height from the recent beats and the P wave of the trusted beat at `middle`.
    pub(super) fn trust_heights(&mut self, signal: &Signal, middle: u32) {
        let height = octile(&self.heights, 4);
        // Slow beats may be an escape rhythm, whose P waves are elsewhere.
        // The P wave search reads 32 ticks back, which is 16 more than `is_in_history` allows for.
        if (P_WAVE_VISIBLE..BLOCKED).contains(&octile(&self.intervals, 4))
            && signal.is_in_history(middle.wrapping_sub(16))
        {
            self.p_wave += (signal.height_before(middle) * 5 / 4 - self.p_wave).clamp(-2, 2);
        }
        self.p_wave = self.p_wave.min(height * 5 / 8).clamp(MIN_BEAT_HEIGHT, TALLEST_P_WAVE);
        // The last part of the rise is slow, so that a short run of large beats cannot lock out small normal ones.
        let most = (self.floor + 1).clamp(P_WAVE * 3 / 4, MAX_FLOOR);
        self.floor = (height / 2).min(most).max(self.p_wave);
    }

    /// The minimum beat height, and the part of it that is due to the patient's P waves.
    pub(super) const fn floors(&self) -> (i32, i32) {
        (self.floor, self.p_wave)
    }

    pub(super) const fn set_floors(&mut self, floors: (i32, i32)) {
        (self.floor, self.p_wave) = floors;
    }

    pub(super) const fn lower_floor(&mut self) {
        self.set_floors((MIN_BEAT_HEIGHT, MIN_BEAT_HEIGHT));
    }

    pub(super) fn exceeds_p_wave(&self, peak: &Peak) -> bool {
        i32::from(peak.height) > self.floor.max(MAX_FLOOR)
    }

    /// Whether a peak as high as a beat occurred in the last second.
    pub(super) fn is_beating(&self, now: u32) -> bool {
        let least = self.floor.max(octile(&self.heights, 4) / 2);
        let is_beat = |peak: &Peak| now.wrapping_sub(peak.middle) <= HZ && i32::from(peak.height) >= least;
        self.pending[..self.count].iter().any(is_beat)
    }

    /// Heights of the last beats, newest first.
    pub(super) fn heights(&self) -> impl Iterator<Item = i32> {
        self.heights.iter().rev()
    }

    /// Whether the detector is still waiting for the first QRS complex after start-up, having seen peaks that may be P
    /// waves.
    pub(super) fn awaits_qrs(&self, now: u32) -> bool {
        now <= FIRST_QRS + LEARNING_TICKS && self.last.is_none() && (self.missed || self.has_learnt())
    }

    /// Whether the initial detection thresholds have been learnt.
    pub(super) fn has_learnt(&self) -> bool {
        octile(&self.heights, 4) > 0
    }

    /// Returns the tick up to which all peaks have been classified.
    pub(super) const fn decided_until(&self, now: u32) -> u32 {
        if self.count == 0 { now } else { self.pending[0].middle }
    }

    pub(super) fn add(&mut self, mut peak: Peak, signal: &Signal) {
        let likeness = self.shapes.likeness(signal, peak.middle).unwrap_or(MATCH_THRESHOLD);
        peak.likeness = i8::try_from(likeness).unwrap_or(0);
        if self.count == PENDING {
            self.drop_oldest_peak();
        }
        self.pending[self.count] = peak;
        self.count += 1;
    }

    /// Classifies the peaks that are old enough and returns the next beat, if any.
    pub(super) fn decide(&mut self, signal: &Signal, started: u32) -> Option<Peak> {
        let now = signal.now();
        if !self.has_learnt() {
            if now.wrapping_sub(started) < LEARNING_TICKS {
                return None;
            }
            self.learn_heights(started, self.floor.max(if now < FIRST_QRS { P_WAVE } else { 0 }));
        }
        while self.count > 0 && now.wrapping_sub(self.pending[0].middle) >= DECISION_DELAY {
            let peak = self.pending[0];
            let is_t_wave = self.last.is_some_and(|last| peak.middle.wrapping_sub(last.middle) < T_WAVE);
            self.missed |= !is_t_wave && i32::from(peak.height) >= self.floor;
            if !self.has_learnt() {
                self.drop_oldest_peak();
                continue;
            }
            let basis = self.basis(signal);
            let odds = self.odds_of_first(&basis, now);
            self.drop_oldest_peak();
            self.margins.push(odds.abs());
            if odds > 0 {
                self.accept(peak, &basis, signal);
                return Some(peak);
            }
            if basis.disturbance <= CALM && self.may_be_beat(&peak) {
                self.likeness.push(0);
            }
            // If a rejected peak resembles a beat, record default values in the noise statistics instead of its own.
            // Otherwise every second beat could be learnt as noise.
            let usual = [&self.heights, &self.flanks].map(|beats| octile(beats, 4));
            let high = 2 * i32::from(peak.height) > usual[0];
            // Templates adapt slowly, so a peak nearly identical to the last beat also counts as beat-like.
            let [height, flank] =
                if self.is_twin(&peak) || (high && i32::from(peak.likeness) >= MATCH_THRESHOLD) {
                    usual.map(|usual| usual / OTHERS_PART)
                } else {
                    [peak.height, peak.flank].map(i32::from)
                };
            self.other_heights.push(height);
            self.other_flanks.push(flank);
        }
        None
    }

    /// Whether the electrodes are still. Before the first beat, all baseline swing counts as movement.
    pub(super) fn is_calm(&self, signal: &Signal) -> bool {
        if octile(&self.amplitudes, 4) > 0 {
            self.disturbance(signal) <= CALM
        } else {
            signal.whole_swing() <= STILL
        }
    }

    /// Returns electrode movement from 0, at a baseline swing of 1/8 of the QRS amplitude, to [`ONE`] at 5/8.
    pub(super) fn disturbance(&self, signal: &Signal) -> i32 {
        let amplitude = octile(&self.amplitudes, 4);
        if amplitude == 0 { 0 } else { (2 * (signal.swing() * ONE / amplitude - ONE / 8)).clamp(0, ONE) }
    }

    /// Whether a peak has nearly the same height, slope and amplitude as the last beat.
    fn is_twin(&self, peak: &Peak) -> bool {
        let near = |last: u16, new: u16| last.abs_diff(new) <= last / 12;
        self.last.is_some_and(|last| {
            near(last.height, peak.height)
                && near(last.flank, peak.flank)
                && near(last.amplitude, peak.amplitude)
        })
    }

    /// Whether a rejected peak is shaped like a beat and, unlike a P or T wave, has no higher peak nearby.
    fn may_be_beat(&self, peak: &Peak) -> bool {
        let hides =
            |other: &Peak| other.height > peak.height && other.middle.abs_diff(peak.middle) < NEIGHBOUR;
        // In heart block, P waves stand alone between slow beats.
        let is_blocked = !(1..BLOCKED).contains(&octile(&self.intervals, 4));
        i32::from(peak.height) >= if is_blocked { self.floor } else { self.p_wave }
            && i32::from(peak.likeness) > MATCH_THRESHOLD
            && i32::from(peak.height) * OTHERS_PART > octile(&self.heights, 4)
            && !self.pending[..self.count].iter().chain(&self.last).any(hides)
    }

    /// Estimates the initial beat height from each second's highest peak. Peaks below half the overall maximum are
    /// skipped, because a slow heart leaves seconds without a beat. Does nothing until a peak reaches `floor`.
    fn learn_heights(&mut self, started: u32, floor: i32) {
        let pending = &self.pending[..self.count];
        let highest = pending.iter().map(|peak| peak.height).max();
        let Some(highest) = highest.filter(|highest| i32::from(*highest) >= floor) else { return };
        if core::mem::take(&mut self.missed) && floor == P_WAVE {
            // Treat the earlier, smaller peaks as P waves, and set the minimum beat height to exclude them.
            self.floor = (i32::from(highest) / 3).min(P_WAVE).max(self.floor);
        }
        // Leave a margin below the learnt beats, or only the highest of them would be accepted.
        self.floor = self.floor.min(i32::from(highest) / 2).max(self.p_wave);
        for second in 0..LEARNING_TICKS / HZ {
            let of_second = |peak: &&Peak| {
                peak.middle.wrapping_sub(started) % LEARNING_TICKS / HZ == second
                    && peak.height >= highest / 2
            };
            let highest = pending.iter().filter(of_second).max_by_key(|peak| peak.height);
            if let Some(peak) = highest {
                self.heights.push(peak.height.into());
                self.flanks.push(peak.flank.into());
            }
        }
    }

    fn drop_oldest_peak(&mut self) {
        self.pending.copy_within(1..self.count, 0);
        self.count -= 1;
    }

    fn accept(&mut self, peak: Peak, basis: &PeakStatistics, signal: &Signal) {
        let calm = basis.disturbance <= CALM;
        if let Some(last) = self.last {
            if calm || self.skipped == INTERVALS_SKIPPED {
                self.intervals.push(peak.middle.wrapping_sub(last.middle).cast_signed());
                self.skipped = 0;
            } else {
                self.skipped += 1;
            }
        }
        self.heights.push(peak.height.into());
        self.flanks.push(peak.flank.into());
        self.amplitudes.push(peak.amplitude.into());
        if signal.is_in_history(peak.middle) {
            if let Some(likeness) = self.shapes.likeness(signal, peak.middle) {
                self.likeness.push(likeness);
            }
            if calm {
                self.shapes.learn(signal, peak.middle);
            }
        }
        (self.last, self.missed) = (Some(peak), false);
    }

    fn basis(&self, signal: &Signal) -> PeakStatistics {
        let usual = |beats: &Ring<8>, others: &Ring<8>| {
            // Use high quantiles (5/8 for beats, 7/8 for other peaks), so that misclassified P or T waves do not set
            // the reference.
            let beat = octaves(octile(beats, 5));
            let known = others.iter().count() >= MIN_OTHER_PEAKS;
            [beat, if known { octaves(octile(others, 7)) } else { beat - OTHERS_BELOW }]
        };
        let interval = octile(&self.intervals, 4);
        PeakStatistics {
            height: usual(&self.heights, &self.other_heights),
            flank: usual(&self.flanks, &self.other_flanks),
            interval: if interval == 0 { FIRST_INTERVAL } else { interval },
            disturbance: self.disturbance(signal),
            floor: self.floor,
        }
    }

    /// Returns the score of the best beat sequence that includes the oldest pending peak, minus the best without it.
    fn odds_of_first(&self, basis: &PeakStatistics, now: u32) -> i32 {
        const NEVER: i32 = i32::MIN / 4;
        let pending = &self.pending[..self.count];
        // For each peak, the score and last interval of the best sequence ending there, with and without the oldest
        // peak.
        let mut chains = [[(NEVER, 0); 2]; PENDING];
        let mut best = [NEVER, self.last.map_or(0, |last| -basis.ending(&last, now))];
        let latest = self.intervals.iter().next_back().unwrap_or(0);
        for (position, peak) in pending.iter().enumerate() {
            let after = |earlier: &Peak, (total, interval): (i32, i32)| {
                let cost = basis.step(earlier, peak, interval);
                let gap = peak.middle.wrapping_sub(earlier.middle).cast_signed();
                (cost.map_or(NEVER, |cost| total - cost), gap)
            };
            let start = self.last.as_ref().map_or((0, 0), |last| after(last, (0, latest)));
            let mut ends = if position == 0 { [start, (NEVER, 0)] } else { [(NEVER, 0), start] };
            for (earlier, reached) in pending[..position].iter().zip(&chains) {
                for (end, chain) in ends.iter_mut().zip(reached) {
                    *end = after(earlier, *chain).max(*end);
                }
            }
            // A peak that matches the last beat offsets the rate-change penalty; otherwise a doubled rate would be
            // reported as half.
            let is_twin = i32::from(peak.likeness) > MATCH_THRESHOLD && self.is_twin(peak);
            let evidence = basis.evidence(peak) + if is_twin { NEW_RATE } else { 0 };
            let ending = basis.ending(peak, now);
            chains[position] = ends.map(|(total, interval)| ((total + evidence).max(NEVER), interval));
            for (best, (total, _)) in best.iter_mut().zip(chains[position]) {
                *best = (total - ending).max(*best);
            }
        }
        best[0] - best[1]
    }

    /// Returns the median template correlation of recent beats (at most 127).
    pub(super) fn likeness(&self) -> i32 {
        octile(&self.likeness, 4)
    }

    /// Returns detection certainty: the fourth-smallest margin among the last 16 beat decisions.
    pub(super) fn certainty(&self) -> i32 {
        let mut margins = [i32::MAX; 16];
        for (slot, margin) in margins.iter_mut().zip(self.margins.iter()) {
            *slot = margin;
        }
        sort(&mut margins);
        margins[3].min(16 * ONE)
    }
}

impl PeakStatistics {
    /// Evidence that `peak` is a beat: positive for, negative against.
    fn evidence(&self, peak: &Peak) -> i32 {
        if i32::from(peak.height) < self.floor {
            return -MAX_HEIGHT_SCORE;
        }
        let odds = |value: u16, [beat, other]: [i32; 2]| {
            let apart = beat - other;
            let middle = beat - (apart * 5 / 8).clamp(SHALLOWEST, DEEPEST);
            (octaves(value.into()) - middle) * apart.clamp(ONE / 4, 5 * ONE) / SPREAD
        };
        let likeness = 3 * (i32::from(peak.likeness) - MATCH_THRESHOLD);
        odds(peak.height, self.height).clamp(-MAX_HEIGHT_SCORE, MAX_HEIGHT_SCORE)
            + odds(peak.flank, self.flank).clamp(-MAX_SHAPE_SCORE, MAX_SHAPE_SCORE)
            + likeness.clamp(-MAX_SHAPE_SCORE, MAX_SHAPE_SCORE)
    }

    /// Returns the penalty for treating `from` and `to` as consecutive beats, or `None` if they are too close. `before`
    /// is the preceding interval in ticks, or 0 if unknown.
    fn step(&self, from: &Peak, to: &Peak, before: i32) -> Option<i32> {
        let gap = to.middle.wrapping_sub(from.middle);
        if gap < FASTEST {
            return None;
        }
        let starts_run = gap < REFRACTORY && gap.cast_signed().abs_diff(before) > 4;
        let unlike = if gap < NEIGHBOUR {
            (octaves(from.height.into()) - octaves(to.height.into())).abs() - ONE / 2
        } else {
            0
        };
        let uneven = interval_penalty(gap, self.interval).min(NEW_RATE + interval_penalty(gap, before));
        Some(uneven + unlike.max(0) + if starts_run { FAST_RUN } else { 0 })
    }

    /// Returns the penalty for having no beat between `last` and the latest time at which a peak could have been
    /// detected.
    fn ending(&self, last: &Peak, now: u32) -> i32 {
        let gap = now.wrapping_sub(last.middle).saturating_sub(18);
        if gap.cast_signed() > self.interval.max(30) { interval_penalty(gap, self.interval) } else { 0 }
    }
}

/// Returns the penalty for a beat interval, which grows with the squared log ratio to the expected interval.
fn interval_penalty(gap: u32, expected: i32) -> i32 {
    let deviation = octaves(gap.cast_signed()) - octaves(expected);
    (deviation * deviation / ONE * 5 / 4).min(if gap < NEIGHBOUR { UNEVEN_NEAR } else { UNEVEN })
}

/// Base-2 logarithm in units of 1/256, with an error below 0.01. An input of 0 is treated as 1.
fn octaves(value: i32) -> i32 {
    let value = value.max(1).unsigned_abs();
    let fraction = (((value << value.leading_zeros()) >> 23) & 0xff).cast_signed();
    let bulge = (fraction * (256 - fraction) * 88) >> 16;
    (31 - value.leading_zeros().cast_signed()) * 256 + fraction + bulge
}
