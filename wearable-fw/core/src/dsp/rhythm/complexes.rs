//! Classifies each beat by comparing it with the patient's dominant complex, which is learnt here.

use super::trace::Trace;

/// Samples in a beat shape, 20 ms apart: from 120 ms before the main deflection to 180 ms after it.
const VALUES: usize = 16;
const BEFORE: u32 = 12;
/// The maximum shift, in ticks, tried when aligning beat shapes, because a wide complex has no well-defined main
/// deflection.
const SHIFT: u32 = 8;

/// Minimum similarity, in percent, of a normal beat to the dominant complex, and of a repeated beat to its predecessor.
const NORMAL: i32 = 80;
const REPEATED: i32 = 85;
/// At this similarity (percent) or more, beats count as identical and no other alignment is tried.
const ALIGNED: i32 = 95;
/// Width limits in percent of the dominant complex: a ventricular beat is at least `WIDER`, and a normal one below
/// `WIDEST`.
const WIDER: u32 = 115;
const WIDEST: u32 = 175;
/// At this percentage of the dominant width, a beat unlike its predecessor may be ventricular even if it resembles the
/// dominant complex. It is not learnt, and is abnormal if it alternates with another wide shape (slow bidirectional
/// VT).
const SUSPECT: u32 = 140;
/// Minimum width of a premature ventricular beat. Other beats need `WIDE`, because a change of posture alters the shape
/// but not the rate.
const WIDE_PREMATURE: u32 = 38;
const WIDE: u32 = 70;
/// Until a dominant complex is known, a ventricular beat needs this width and an interval below `FAST_MS`.
const VERY_WIDE: u32 = 85;
const FAST_MS: u32 = 460;
/// The minimum preceding interval (120 /min) for marking a beat as confirmed or suspect. Faster beats may be
/// fibrillation waves.
const CONFIRMED_MS: u32 = 500;
/// The number of differently shaped beats needed to replace a well-established dominant complex.
const SUPPORT: u8 = 24;
/// Only one in this many ventricular beats counts towards replacing the dominant complex, because a slow ventricular
/// rhythm may accelerate.
const VENTRICULAR_DIVISOR: u8 = 32;
/// The support score at which the dominant complex is used for classification.
const ESTABLISHED: u8 = 4;
/// The slope of a P wave of about 0.8 mV, in microvolts per tick. A steeper beat never counts as diminished.
const STEEPEST_P_WAVE: u32 = 200;
/// From this slope, a diminished beat must be below a third of the dominant slope. Real complexes can shrink to 40 %
/// (MIT-BIH record 108).
const SMALL_QRS: u32 = 168;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Normal,
    /// A ventricular beat. `repeats` is set if it resembles the previous beat or equals the one before that
    /// (bidirectional VT), which artefacts rarely do.
    Ventricular {
        repeats: bool,
    },
    Other,
}

#[derive(Clone, Copy, Debug, Default)]
struct Shape {
    values: [i16; VALUES],
    /// The steepest slope, in microvolts per tick.
    steepest: u32,
    /// Area over the steepest slope, in arbitrary units: about 30 for a narrow complex and 100 for a wide one.
    width: u32,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Complexes {
    dominant: Shape,
    support: u8,
    /// A wrapping count of ventricular beats.
    ventricular: u8,
    /// Whether the last beat was smaller than the dominant complex and less than half as steep. It may have been a P wave
    /// or an artefact during ventricular standstill.
    pub(super) is_diminished: bool,
    /// The running mean of the beat intervals.
    interval_ms: u32,
    last: Shape,
    before_last: Shape,
    /// The last trusted beat that was normal, or part of a slow ventricular rhythm.
    confirmed: Shape,
}

impl Complexes {
    /// Classifies the beat from `age` ticks ago, and updates the dominant complex if `may_teach` is set.
    #[inline(never)] // Not inlining saves flash.
    pub(super) fn classify(&mut self, trace: &Trace, age: u32, interval_ms: u32, may_teach: bool) -> Class {
        if !Trace::holds(age + BEFORE + SHIFT) {
            return Class::Other;
        }
        let shape = Shape::at(trace, age);
        let (likeness, aligned) = self.dominant.best_match(trace, age);
        let last_likeness = || self.last.best_match(trace, age).0;
        let repeats_last = || last_likeness() >= REPEATED;
        let alternates = || self.before_last.best_match(trace, age).0 >= ALIGNED;
        let is_wide = 100 * shape.width >= self.dominant.width * SUSPECT;
        let is_suspect =
            is_wide && self.support > SUPPORT / 2 && interval_ms >= CONFIRMED_MS && !repeats_last();
        let is_bidirectional =
            is_suspect && 100 * self.last.width >= self.dominant.width * WIDER && alternates();
        let is_alike =
            likeness >= NORMAL && 100 * shape.width < self.dominant.width * WIDEST && !is_bidirectional;
        let is_premature = 10 * interval_ms < 9 * self.interval_ms;
        let is_known = self.support >= ESTABLISHED;
        let divisor = if shape.steepest < SMALL_QRS { 2 } else { 3 };
        self.is_diminished = is_known
            && shape.steepest < (self.dominant.steepest / divisor).min(STEEPEST_P_WAVE)
            && shape.area() < self.dominant.area();
        let is_ventricular = if is_known {
            !is_alike
                && 100 * shape.width >= self.dominant.width * WIDER
                && shape.width >= if is_premature || is_bidirectional { WIDE_PREMATURE } else { WIDE }
        } else {
            shape.width >= VERY_WIDE && interval_ms < FAST_MS
        };
        let class = if is_ventricular {
            Class::Ventricular { repeats: repeats_last() || alternates() }
        } else if is_known && is_alike {
            Class::Normal
        } else {
            Class::Other
        };
        if may_teach && (is_known || !is_ventricular) {
            self.interval_ms = (7 * self.interval_ms + interval_ms) / 8;
            if interval_ms >= CONFIRMED_MS
                && !self.is_diminished
                && matches!(class, Class::Normal | Class::Ventricular { repeats: true })
            {
                self.confirmed = shape;
            }
            if is_alike {
                // Isolated wide beats must not widen the dominant complex, or a later run of them would look normal.
                if !is_wide || last_likeness() >= ALIGNED {
                    self.dominant.blend(&Shape::at(trace, aligned));
                }
                self.support = SUPPORT.min(self.support + 2);
            } else if self.support > 1 {
                self.ventricular = self.ventricular.wrapping_add(is_ventricular.into());
                self.support -=
                    u8::from(!is_ventricular || self.ventricular.is_multiple_of(VENTRICULAR_DIVISOR));
            } else {
                (self.dominant, self.support, self.interval_ms) = (shape, 1, interval_ms);
            }
        }
        (self.before_last, self.last) = (self.last, shape);
        class
    }

    /// Whether the ECG from `age` ticks ago closely matches the last beat's shape.
    pub(super) fn repeats_at(&self, trace: &Trace, age: u32) -> bool {
        let likeness = self.last.likeness(trace, age);
        likeness >= REPEATED && likeness >= self.last.likeness(trace, age - 1)
    }

    /// Whether the ECG from `age` ticks ago matches the last confirmed beat's shape.
    pub(super) fn recognises(&self, trace: &Trace, age: u32) -> bool {
        self.confirmed.likeness(trace, age) >= ALIGNED
    }

    /// The steepest slope of the dominant complex, in microvolts per tick.
    pub(super) fn usual_slope(&self) -> Option<u32> {
        (self.support >= ESTABLISHED).then_some(self.dominant.steepest)
    }
}

/// Returns the age in ticks of each sample in a beat shape, oldest first.
fn ages(middle: u32) -> impl Iterator<Item = u32> {
    (0..).map(move |index| (middle + BEFORE).saturating_sub(2 * index))
}

impl Shape {
    fn at(trace: &Trace, middle: u32) -> Self {
        let (mut values, mut area, mut steepest) = ([0; VALUES], 0, 1);
        for (value, age) in values.iter_mut().zip(ages(middle)) {
            *value = i16::try_from(trace.at(age)).unwrap_or(0);
            area += u32::from(value.unsigned_abs());
            steepest = trace.slope(age).max(trace.slope(age + 1)).max(steepest);
        }
        Self { values, steepest, width: 5 * area / steepest }
    }

    const fn area(&self) -> u32 {
        self.width * self.steepest
    }

    /// Returns the highest similarity to the trace near `middle`, and the age at which it occurs.
    fn best_match(&self, trace: &Trace, middle: u32) -> (i32, u32) {
        let mut best = (self.likeness(trace, middle), middle);
        if best.0 >= ALIGNED {
            return best;
        }
        for shifted in middle.saturating_sub(SHIFT)..=middle + SHIFT {
            best = best.max((self.likeness(trace, shifted), shifted));
        }
        best
    }

    /// Returns the shape's similarity to the trace, in percent. Unlike a correlation, it also falls when amplitudes
    /// differ.
    fn likeness(&self, trace: &Trace, middle: u32) -> i32 {
        let (mut product, mut energy) = (0, 0);
        for (own, age) in self.values.iter().zip(ages(middle)) {
            let (own, other) = (i32::from(*own), trace.at(age));
            product += own * other;
            energy += own * own + other * other;
        }
        product / (energy / 200 + 1)
    }

    /// Blends `new` into this shape with weight 1/8.
    fn blend(&mut self, new: &Self) {
        for (value, new) in self.values.iter_mut().zip(new.values) {
            *value += (new - *value) / 8;
        }
        self.steepest = (7 * self.steepest + new.steepest + 4) / 8;
        self.width = (7 * self.width + new.width + 4) / 8;
    }
}
