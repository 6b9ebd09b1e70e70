//! Up to three QRS templates, learnt from the patient's accepted beats.
//!
//! A template is 210 ms of the band-passed ECG. Likeness is the highest normalised correlation within +-30 ms of a
//! peak: a matched filter (Krasteva and Jekova 2007, Ann Biomed Eng 35:2065, on QRS templates in noise).
#![expect(clippy::indexing_slicing, reason = "indices stay within the array of three beat templates")]

use super::signal::Signal;
use crate::dsp::filter::sqrt;

const LENGTH: u32 = 21;
const SLOTS: usize = 3;
/// The alignment offsets, in ticks, tried when matching a template.
const SHIFTS: core::ops::RangeInclusive<i32> = -3..=3;
/// Minimum correlation (0.8 of 127) for a beat to match a template.
pub(super) const MATCH_THRESHOLD: i32 = 102;

#[derive(Clone, Debug)]
struct Template {
    values: [i16; LENGTH as usize],
    /// Tick of the latest beat merged into this template.
    newest: u32,
}

/// The template and alignment that best match a peak.
#[derive(Clone, Copy)]
struct Match {
    slot: usize,
    shift: i32,
    /// Correlation with the template, at most 127.
    likeness: i32,
}

/// The patient's QRS templates.
#[derive(Clone, Debug)]
pub(super) struct Templates([Option<Template>; SLOTS]);

impl Templates {
    pub(super) const fn new() -> Self {
        Self([const { None }; SLOTS])
    }

    /// Returns the best template correlation of the signal around `middle`, or `None` if there are no templates.
    pub(super) fn likeness(&self, signal: &Signal, middle: u32) -> Option<i32> {
        self.best(signal, middle).map(|best| best.likeness)
    }

    fn best(&self, signal: &Signal, middle: u32) -> Option<Match> {
        // Plain loops take less flash than an iterator chain.
        let mut best: Option<Match> = None;
        for (slot, shape) in self.0.iter().enumerate() {
            let Some(shape) = shape else { continue };
            for shift in SHIFTS {
                let likeness = shape.likeness(signal, middle, shift);
                if best.is_none_or(|best| likeness >= best.likeness) {
                    best = Some(Match { slot, shift, likeness });
                }
            }
        }
        best
    }

    /// Merges the beat at `middle` into a matching template, or else replaces the least recently used template.
    pub(super) fn learn(&mut self, signal: &Signal, middle: u32) {
        match self.best(signal, middle) {
            Some(Match { slot, shift, likeness }) if likeness >= MATCH_THRESHOLD => {
                if let Some(shape) = &mut self.0[slot] {
                    shape.blend(signal, middle, shift);
                }
            }
            _ => {
                let age = |shape: &Option<Template>| {
                    shape.as_ref().map_or(u32::MAX, |shape| middle.wrapping_sub(shape.newest))
                };
                if let Some(oldest) = self.0.iter_mut().max_by_key(|shape| age(shape)) {
                    *oldest = Some(Template::of(signal, middle));
                }
            }
        }
    }
}

/// Returns one template length of the band-passed signal, centred on `middle + shift`.
fn window(signal: &Signal, middle: u32, shift: i32) -> impl Iterator<Item = i32> {
    let start = middle.wrapping_sub(LENGTH / 2).wrapping_add_signed(shift);
    (0..LENGTH).map(move |offset| signal.band(start.wrapping_add(offset)))
}

impl Template {
    fn of(signal: &Signal, middle: u32) -> Self {
        let mut values = [0; LENGTH as usize];
        for (value, band) in values.iter_mut().zip(window(signal, middle, 0)) {
            *value = i16::try_from(band).unwrap_or(0);
        }
        Self { values, newest: middle }
    }

    fn likeness(&self, signal: &Signal, middle: u32, shift: i32) -> i32 {
        let (mut both, mut own, mut other) = (0, 0, 0);
        for (&value, band) in self.values.iter().zip(window(signal, middle, shift)) {
            both += i64::from(band) * i64::from(value);
            own += i64::from(value) * i64::from(value);
            other += i64::from(band) * i64::from(band);
        }
        let norm = (sqrt(own) * sqrt(other)).max(1);
        i32::try_from(both * 127 / norm).map_or(0, |likeness| likeness.clamp(-127, 127))
    }

    /// Merges a beat into the template with weight 1/8, which averages about the last eight beats.
    fn blend(&mut self, signal: &Signal, middle: u32, shift: i32) {
        for (value, band) in self.values.iter_mut().zip(window(signal, middle, shift)) {
            let blended = (i32::from(*value) * 7 + band) / 8;
            *value = i16::try_from(blended).unwrap_or(0);
        }
        self.newest = middle;
    }
}
