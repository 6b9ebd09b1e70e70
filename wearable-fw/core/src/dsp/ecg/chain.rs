//! Which peaks are beats: the most likely sequence of them, decided 1.5 s late.
//!
//! Owns evidence, rhythm and the decision. Knows no samples. The evidence of a peak is a logarithm of odds (1/256
//! octave), summed over height, flanks and likeness: the distance from the middle between beats and other peaks, times
//! how far apart those two are (two normal distributions of logarithms), so that rhythm counts only where the signal
//! itself is ambiguous. An interval costs what it deviates from the usual one, or from the one before it in the chain
//! where the rate has changed. The chain of the largest total is found by dynamic programming (Viterbi 1967; for beats, Ellis 2007, J New Music Res 36:51, who tracks musical
//! ones), and a peak is a beat when the best chain with it is better than the best one without. One rule thus does
//! what Pan and Tompkins 1985 and Hamilton 2002 (Computers in Cardiology 29:101) do by many: blanking, T waves
//! (Hamilton's 360 ms) and P waves, search-back, noise rejection.
//!
//! Moving electrodes are known by the baseline: it swings as far as a QRS is high. Then neither rhythm nor shapes
//! are learnt, because movement comes in step with itself and would teach its own.
#![expect(clippy::indexing_slicing, reason = "positions are below the number of pending peaks")]

use super::shapes::{ALIKE, Shapes};
use super::signal::{HZ, LEAST_HEIGHT, Peak, Signal};
use crate::dsp::filter::{Ring, eighths, sort};

/// One octave, and 1 in what else is a fraction.
pub(super) const ONE: i32 = 256;
/// A peak is decided when this old: two intervals at 80 bpm lie after it.
const DECIDED: u32 = 150;
/// Peaks of the first 3 s set the first thresholds, and are decided then.
const LEARNT: u32 = 3 * HZ;
/// Peaks are at least 100 ms apart: those of the learning time, and two.
const PENDING: usize = 32;
/// Beats closer than 220 ms are only plausible in a run; a single such pair is one wide complex.
const REFRACTORY: u32 = 22;
/// Shortest interval of such a run (375 bpm), and the cost of starting one.
const FASTEST: u32 = 16;
const FAST_RUN: i32 = 6 * ONE;
/// Height of a tall P wave (0.25 mV), or of a narrow QRS of about 0.3 mV.
const P_WAVE: i32 = 96;
/// After the start, peaks of that size wait this long for a QRS: more than one interval at 6 bpm.
const FIRST_QRS: u32 = 11 * HZ;
/// From this interval on (29 bpm), small peaks between beats are P waves rather than missed beats.
const BLOCKED: i32 = 205;
/// A beat's T wave ends within this time.
const T_WAVE: u32 = 60;
/// Within 360 ms of a beat lies its T wave (Pan and Tompkins), and after a P wave its QRS.
const NEIGHBOUR: u32 = 36;
/// Interval before any is known, 75 bpm.
const FIRST_INTERVAL: i32 = 80;
/// Disturbance up to which rhythm and shapes are learnt.
const CALM: i32 = ONE / 5;
/// Swing without beats, microvolt per 100 ms: what is calm beside a QRS of 0.5 mV (IEC 60601-2-27).
const STILL: i32 = 500 * (ONE / 8 + CALM / 2) / ONE;
/// Evidence of height reaches 6 octaves, that of flanks and likeness a third of one: they tell apart what height cannot.
const HEIGHT_REACH: i32 = 6 * ONE;
const REACH: i32 = ONE / 3;
/// The middle between beats and others is 5/8 of their distance below the beats, but at least a factor of 0.8 and at
/// most one of 0.29 (Hamilton's threshold is 0.3).
const SHALLOWEST: i32 = 80;
const DEEPEST: i32 = 460;
/// Square of the spread of either class: a ventricular beat is 0.8 octaves higher or lower than a normal one.
const SPREAD: i32 = 350;
/// While fewer others than this are known, they are taken to be 2.5 octaves below the beats, above any T wave.
const FEW: usize = 4;
const OTHERS_BELOW: i32 = 5 * ONE / 2;
/// The same as a part.
const OTHERS_PART: i32 = 6;
/// The most that an interval costs, in evidence, so that a pause or an early beat remains possible. Within [`NEIGHBOUR`]
/// it is more: there only rhythm tells some P and T waves from beats.
const UNEVEN: i32 = 2 * ONE;
const UNEVEN_NEAR: i32 = 3 * ONE;
/// What an interval costs that is like the one before it, but not like the usual one: the rate may have changed at once.
const NEW_RATE: i32 = ONE;
/// In disturbance, one interval of this many is learnt: the rate may have changed meanwhile.
const INTERVALS_SKIPPED: u8 = 4;

/// Peaks not yet decided, and what is known of beats.
#[derive(Clone, Debug)]
#[repr(C)] // Small fields first: short offsets save flash.
pub(super) struct Chain {
    skipped: u8,
    /// Whether a peak that could be a smaller QRS was refused since the last beat.
    missed: bool,
    count: usize,
    /// Least height of a beat. It survives relearning, so that P waves without a QRS never become a heart rate.
    floor: i32,
    last: Option<Peak>,
    heights: Ring<8>,
    flanks: Ring<8>,
    amplitudes: Ring<8>,
    other_heights: Ring<8>,
    other_flanks: Ring<8>,
    intervals: Ring<16>,
    /// How much better than the other the last decisions were.
    margins: Ring<16>,
    /// Likeness of the last beats to those before them, 127 at most; 0 for a refused peak that may have been one. So no
    /// rate is trusted that leaves out every second beat.
    likeness: Ring<8>,
    pending: [Peak; PENDING],
    shapes: Shapes,
}

/// What one decision is based on.
struct Basis {
    /// Usual height of beats and of other peaks, octaves.
    height: [i32; 2],
    /// The same of their flanks.
    flank: [i32; 2],
    /// Usual interval, ticks.
    interval: i32,
    disturbance: i32,
    floor: i32,
}

impl Chain {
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
            floor: LEAST_HEIGHT,
            missed: false,
            shapes: Shapes::new(),
        }
    }

    /// Forgets what beats look like, but not how large they were: what is movement is measured by that.
    pub(super) fn relearn(&mut self) {
        *self = Self {
            amplitudes: self.amplitudes.clone(),
            likeness: self.likeness.clone(),
            floor: self.floor,
            ..Self::new()
        };
    }

    /// Whether relearning could find beats that the present thresholds refuse.
    pub(super) const fn may_miss_beats(&self) -> bool {
        self.missed
    }

    /// Takes the last beats as the measure of this patient's QRS.
    pub(super) fn trust_heights(&mut self) {
        self.floor = (eighths(&self.heights, 4) / 3).clamp(LEAST_HEIGHT, P_WAVE);
    }

    pub(super) const fn lower_floor(&mut self) {
        self.floor = LEAST_HEIGHT;
    }

    /// Whether a peak as high as a beat occurred in the last second.
    pub(super) fn is_beating(&self, now: u32) -> bool {
        let least = self.floor.max(eighths(&self.heights, 4) / 2);
        let is_beat = |peak: &Peak| now.wrapping_sub(peak.middle) <= HZ && i32::from(peak.height) >= least;
        self.pending[..self.count].iter().any(is_beat)
    }

    /// Heights of the last beats, newest first.
    pub(super) fn heights(&self) -> impl Iterator<Item = i32> {
        self.heights.iter().rev()
    }

    /// Whether small peaks were seen since the start, and a QRS may still follow.
    pub(super) fn awaits_qrs(&self, now: u32) -> bool {
        now <= FIRST_QRS + LEARNT && self.last.is_none() && (self.missed || self.has_learnt())
    }

    /// Whether the first thresholds are known.
    pub(super) fn has_learnt(&self) -> bool {
        eighths(&self.heights, 4) > 0
    }

    /// Tick up to which everything is decided.
    pub(super) const fn decided_until(&self, now: u32) -> u32 {
        if self.count == 0 { now } else { self.pending[0].middle }
    }

    pub(super) fn add(&mut self, mut peak: Peak, signal: &Signal) {
        let likeness = self.shapes.likeness(signal, peak.middle).unwrap_or(ALIKE);
        peak.likeness = i8::try_from(likeness).unwrap_or(0);
        if self.count == PENDING {
            self.forget_first();
        }
        self.pending[self.count] = peak;
        self.count += 1;
    }

    /// The next beat, if one is settled.
    pub(super) fn decide(&mut self, signal: &Signal, started: u32) -> Option<Peak> {
        let now = signal.now();
        if !self.has_learnt() {
            if now.wrapping_sub(started) < LEARNT {
                return None;
            }
            self.learn_heights(started, if now < FIRST_QRS { P_WAVE } else { self.floor });
        }
        while self.count > 0 && now.wrapping_sub(self.pending[0].middle) >= DECIDED {
            let peak = self.pending[0];
            let is_t_wave = self.last.is_some_and(|last| peak.middle.wrapping_sub(last.middle) < T_WAVE);
            self.missed |= !is_t_wave && i32::from(peak.height) >= self.floor;
            if !self.has_learnt() {
                self.forget_first();
                continue;
            }
            let basis = self.basis(signal);
            let odds = self.odds_of_first(&basis, now);
            self.forget_first();
            self.margins.push(odds.abs());
            if odds > 0 {
                self.accept(peak, &basis, signal);
                return Some(peak);
            }
            if basis.disturbance <= CALM && self.may_be_beat(&peak) {
                self.likeness.push(0);
            }
            // A peak like a beat in shape and height says nothing of what other peaks are like. If it did, a half of
            // the beats could be the other peaks of the other half. It makes what is known of others doubtful.
            let usual = [&self.heights, &self.flanks].map(|beats| eighths(beats, 4));
            let high = 2 * i32::from(peak.height) > usual[0];
            // A new shape is not learnt at once, so a twin of the last beat counts as alike.
            let [height, flank] = if self.is_twin(&peak) || (high && i32::from(peak.likeness) >= ALIKE) {
                usual.map(|usual| usual / OTHERS_PART)
            } else {
                [peak.height, peak.flank].map(i32::from)
            };
            self.other_heights.push(height);
            self.other_flanks.push(flank);
        }
        None
    }

    /// Whether the electrodes do not move. Before any beat, no swing is known to be the patient's own.
    pub(super) fn is_calm(&self, signal: &Signal) -> bool {
        if eighths(&self.amplitudes, 4) > 0 {
            self.disturbance(signal) <= CALM
        } else {
            signal.whole_swing() <= STILL
        }
    }

    /// How much the electrodes move, 0 to [`ONE`]: from a swing of an eighth of a QRS on, whole at five eighths.
    pub(super) fn disturbance(&self, signal: &Signal) -> i32 {
        let amplitude = eighths(&self.amplitudes, 4);
        if amplitude == 0 { 0 } else { (2 * (signal.swing() * ONE / amplitude - ONE / 8)).clamp(0, ONE) }
    }

    /// Whether a peak has nearly the same measures as the last beat.
    fn is_twin(&self, peak: &Peak) -> bool {
        let near = |last: u16, new: u16| last.abs_diff(new) <= last / 12;
        self.last.is_some_and(|last| {
            near(last.height, peak.height)
                && near(last.flank, peak.flank)
                && near(last.amplitude, peak.amplitude)
        })
    }

    /// Whether a refused peak has the shape of a beat, and no higher one near it as P and T waves have.
    fn may_be_beat(&self, peak: &Peak) -> bool {
        let hides =
            |other: &Peak| other.height > peak.height && other.middle.abs_diff(peak.middle) < NEIGHBOUR;
        // In heart block, P waves stand alone between slow beats.
        let is_p_wave =
            i32::from(peak.height) < self.floor && !(1..BLOCKED).contains(&eighths(&self.intervals, 4));
        !is_p_wave
            && i32::from(peak.likeness) > ALIKE
            && i32::from(peak.height) * OTHERS_PART > eighths(&self.heights, 4)
            && !self.pending[..self.count].iter().chain(&self.last).any(hides)
    }

    /// The highest peak of each second is the first guess of a beat, if it is half as high as the highest of all: a slow
    /// heart leaves seconds without one. Nothing is learnt until a peak reaches `floor`.
    fn learn_heights(&mut self, started: u32, floor: i32) {
        let pending = &self.pending[..self.count];
        let highest = pending.iter().map(|peak| peak.height).max();
        let Some(highest) = highest.filter(|highest| i32::from(*highest) >= floor) else { return };
        if core::mem::take(&mut self.missed) && floor == P_WAVE {
            // The small peaks before this one were P waves.
            self.floor = (i32::from(highest) / 3).min(P_WAVE);
        }
        for second in 0..LEARNT / HZ {
            let of_second = |peak: &&Peak| {
                peak.middle.wrapping_sub(started) % LEARNT / HZ == second && peak.height >= highest / 2
            };
            let highest = pending.iter().filter(of_second).max_by_key(|peak| peak.height);
            if let Some(peak) = highest {
                self.heights.push(peak.height.into());
                self.flanks.push(peak.flank.into());
            }
        }
    }

    fn forget_first(&mut self) {
        self.pending.copy_within(1..self.count, 0);
        self.count -= 1;
    }

    fn accept(&mut self, peak: Peak, basis: &Basis, signal: &Signal) {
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
        if signal.remembers(peak.middle) {
            if let Some(likeness) = self.shapes.likeness(signal, peak.middle) {
                self.likeness.push(likeness);
            }
            if calm {
                self.shapes.learn(signal, peak.middle);
            }
        }
        (self.last, self.missed) = (Some(peak), false);
    }

    fn basis(&self, signal: &Signal) -> Basis {
        let usual = |beats: &Ring<8>, others: &Ring<8>| {
            // Above the middle, resp. the highest but one: P or T waves taken for beats must not become the measure.
            let beat = octaves(eighths(beats, 5));
            let known = others.iter().count() >= FEW;
            [beat, if known { octaves(eighths(others, 7)) } else { beat - OTHERS_BELOW }]
        };
        let interval = eighths(&self.intervals, 4);
        Basis {
            height: usual(&self.heights, &self.other_heights),
            flank: usual(&self.flanks, &self.other_flanks),
            interval: if interval == 0 { FIRST_INTERVAL } else { interval },
            disturbance: self.disturbance(signal),
            // A single small beat may pass where a new threshold may not.
            floor: (self.floor * 3 / 4).max(LEAST_HEIGHT),
        }
    }

    /// By how much the best chain with the oldest pending peak is better than the best one without.
    fn odds_of_first(&self, basis: &Basis, now: u32) -> i32 {
        const NEVER: i32 = i32::MIN / 4;
        let pending = &self.pending[..self.count];
        // Of the best chains that end with each peak, with and without the oldest: the total, and the last interval.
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
            // A twin outweighs the cost of a new rate, or a rate that doubles would stay halved.
            let is_twin = i32::from(peak.likeness) > ALIKE && self.is_twin(peak);
            let evidence = basis.evidence(peak) + if is_twin { NEW_RATE } else { 0 };
            let ending = basis.ending(peak, now);
            chains[position] = ends.map(|(total, interval)| ((total + evidence).max(NEVER), interval));
            for (best, (total, _)) in best.iter_mut().zip(chains[position]) {
                *best = (total - ending).max(*best);
            }
        }
        best[0] - best[1]
    }

    /// How alike the last beats were, 127 at most.
    pub(super) fn likeness(&self) -> i32 {
        eighths(&self.likeness, 4)
    }

    /// How sure the least sure of the last decisions were: the fourth of sixteen.
    pub(super) fn certainty(&self) -> i32 {
        let mut margins = [i32::MAX; 16];
        for (slot, margin) in margins.iter_mut().zip(self.margins.iter()) {
            *slot = margin;
        }
        sort(&mut margins);
        margins[3].min(16 * ONE)
    }
}

impl Basis {
    /// Evidence that `peak` is a beat: positive for, negative against.
    fn evidence(&self, peak: &Peak) -> i32 {
        if i32::from(peak.height) < self.floor {
            return -HEIGHT_REACH;
        }
        let odds = |value: u16, [beat, other]: [i32; 2]| {
            let apart = beat - other;
            let middle = beat - (apart * 5 / 8).clamp(SHALLOWEST, DEEPEST);
            (octaves(value.into()) - middle) * apart.clamp(ONE / 4, 5 * ONE) / SPREAD
        };
        let likeness = 3 * (i32::from(peak.likeness) - ALIKE);
        odds(peak.height, self.height).clamp(-HEIGHT_REACH, HEIGHT_REACH)
            + odds(peak.flank, self.flank).clamp(-REACH, REACH)
            + likeness.clamp(-REACH, REACH)
    }

    /// Cost of two beats in succession, `before` ticks after the one before them (0: not known); `None` if they cannot be.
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
        let uneven = uneven(gap, self.interval).min(NEW_RATE + uneven(gap, before));
        Some(uneven + unlike.max(0) + if starts_run { FAST_RUN } else { 0 })
    }

    /// Cost of no beat from `last` until the newest peak there can be.
    fn ending(&self, last: &Peak, now: u32) -> i32 {
        let gap = now.wrapping_sub(last.middle).saturating_sub(18);
        if gap.cast_signed() > self.interval.max(30) { uneven(gap, self.interval) } else { 0 }
    }
}

/// Cost of an interval: grows with the square of how many octaves it is from the expected one.
fn uneven(gap: u32, expected: i32) -> i32 {
    let deviation = octaves(gap.cast_signed()) - octaves(expected);
    (deviation * deviation / ONE * 5 / 4).min(if gap < NEIGHBOUR { UNEVEN_NEAR } else { UNEVEN })
}

/// Binary logarithm in 1/256, error below 1/100 octave; of 0 as of 1.
fn octaves(value: i32) -> i32 {
    let value = value.max(1).unsigned_abs();
    let fraction = (((value << value.leading_zeros()) >> 23) & 0xff).cast_signed();
    let bulge = (fraction * (256 - fraction) * 88) >> 16;
    (31 - value.leading_zeros().cast_signed()) * 256 + fraction + bulge
}
