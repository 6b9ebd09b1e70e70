//! Asystole detection.
//!
//! The beat detector reports missing beats only on a calm baseline, and may mistake P waves for beats. An ECG without
//! any slope as steep as a QRS complex therefore also counts as asystole.

use super::{HZ, pulses::Pulses};
use crate::dsp::{Reason, ecg::Ecg};

/// Ticks without a QRS complex before asystole is reported.
const ASYSTOLE: u32 = 7 * HZ;
/// Slopes of an ordinary P wave (0.15 mV) and of a tall one (0.3 mV), in microvolts per tick.
const P_WAVE: u32 = 36;
const TALL_P_WAVE: u32 = 80;
/// A pulse this long after the last QRS complex proves that the lead misses beats.
const TRANSIT: u32 = 3 * HZ;
/// Ticks for which evidence that the ECG lead misses beats stays valid while the pulse is irregular.
const PROOF: u32 = 20 * HZ;
/// Ticks for which a beat that the detector missed suppresses its no-beat report. This is well below the asystole
/// delay.
const MISSED: u32 = 3 * HZ;
/// Noise can hide beats if more than one tick in this many is half as steep as a QRS complex.
const NOISY_PART: u32 = 5;

#[derive(Clone, Debug, Default)]
pub(super) struct Standstill {
    /// Ticks since the ECG slope last exceeded that of an ordinary P wave (index 0) and a tall one (index 1).
    quiet: [u32; 2],
    /// Remaining ticks for which the pulse rules out asystole.
    refuted: u32,
    /// Noise score: rises, up to two seconds' worth, while noise could hide beats, and falls otherwise.
    noise: u32,
    /// Remaining ticks of the [`MISSED`] period after a beat that the detector missed.
    missed: u32,
}

impl Standstill {
    /// Processes one tick's slope. `usual` is this patient's QRS slope, which may be lower than a typical P wave's.
    pub(super) fn push(&mut self, slope: u32, usual: Option<u32>) {
        let is_steep = usual.is_some_and(|usual| slope > TALL_P_WAVE.max(usual / 2));
        self.noise = (self.noise + NOISY_PART * u32::from(is_steep)).saturating_sub(1).min(2 * HZ);
        self.missed = self.missed.saturating_sub(1);
        for (quiet, limit) in self.quiet.iter_mut().zip([P_WAVE, TALL_P_WAVE]) {
            let limit = usual.map_or(limit, |usual| limit.min(usual / 2));
            let hysteresis = if *quiet >= ASYSTOLE { limit / 2 } else { 0 };
            *quiet = if slope > limit + hysteresis { 0 } else { quiet.saturating_add(1) };
        }
    }

    /// Records a QRS complex that the beat detector rejected.
    pub(super) const fn push_missed_beat(&mut self) {
        self.missed = MISSED;
    }

    pub(super) const fn has_missed_beat(&self) -> bool {
        self.missed > 0
    }

    /// Checks once a second whether the pulse contradicts an apparent asystole.
    pub(super) fn step(&mut self, ecg: &Ecg, pulses: &Pulses) {
        let silence = self.quiet[0].max(ecg.ticks_without_beat());
        self.refuted = if !pulses.is_present() || silence < TRANSIT {
            0
        } else if pulses.regular().is_some() {
            PROOF
        } else if pulses.has_continued_for(silence) {
            // Noise is irregular too, so an irregular pulse counts only if it began before the last ECG beat.
            self.refuted.saturating_sub(HZ).max(2 * HZ)
        } else {
            self.refuted.saturating_sub(HZ)
        };
    }

    pub(super) const fn is_refuted(&self) -> bool {
        self.refuted > 0
    }

    /// Whether the ECG has shown at most P waves for `ticks`. Tall P waves could be small QRS complexes, so they also
    /// require the pulse to be absent.
    pub(super) const fn is_quiet_for(&self, ticks: u32, pulses: &Pulses) -> bool {
        !self.is_refuted()
            && (self.quiet[0] >= ticks || (self.quiet[1] >= ticks && pulses.is_absent_for(ticks)))
    }

    /// Whether beats are really absent, rather than missed by the detector because they became smaller or are masked by
    /// noise.
    pub(super) fn has_no_beat(&self, ecg: &Ecg, pulses: &Pulses) -> bool {
        !self.is_refuted()
            && (self.quiet[1] >= TRANSIT || !pulses.is_present())
            && ((self.noise < HZ && !self.has_missed_beat()) || pulses.is_absent_for(TRANSIT))
            && ecg.state() == Err(Reason::NoBeat)
    }

    pub(super) fn is_asystole(&self, ecg: &Ecg, pulses: &Pulses) -> bool {
        self.is_quiet_for(ASYSTOLE, pulses)
            || (ecg.ticks_without_beat() >= ASYSTOLE && self.has_no_beat(ecg, pulses))
    }
}
