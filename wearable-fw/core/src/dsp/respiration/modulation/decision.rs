//! Decides which rate to report, if any, from the votes and the spectrum of the continuous baseline.

use super::super::baseline::Line;
use super::super::estimators::{self, LONGEST, SHORTEST, Spectrum, UNCONFIRMED, agree, ratio};
use super::votes::{LEAST_INTERVAL, is_too_slow};
use super::{FAINT, Window};
use crate::dsp::Quality;
use crate::dsp::filter::{octile, sort};

/// Power ratios ([`Line::lead`]) at which a spectral line is present, confirms the observed rate, or overrides it.
const PRESENT: i32 = 5;
const CLEAR: i32 = 10;
const DOMINANT: i32 = 60;
/// The power ratio at which the baseline's strongest spectral line counts as evidence for or against a rate.
const PROMINENT: i32 = 30;
/// The power ratio ([`Line::over_seen`]) at which the observed rate is always rejected as an alias.
const STRONG: i32 = 75;
/// The baseline alone measures breathing above this rate (tenths per minute), or above 3/8 of the pulse rate.
const FAST: i32 = 350;
/// A spectral line this close to a pulse harmonic, in tenths per minute, is attributed to the pulse.
const PULSE_WIDTH: i32 = 35;
/// The number of updates for which fast breathing must persist before a rate recovered from its alias is reported on
/// weaker spectral evidence.
const LASTING: u8 = 6;
/// Irregular beat timing also varies the baseline and amplitude. Timing explains a [`Window::excess`] up to this value
/// (more if intervals vary widely), but not one of `BEYOND_TIMING` or more.
const TIMING_ONLY: i32 = 18;
const BEYOND_TIMING: i32 = 30;
/// Mean change between successive beat intervals, in percent, above which the rhythm always counts as irregular.
const ARRHYTHMIC: i32 = 30;
/// Mean change between successive beat intervals, in percent, at which rate estimates can agree by chance.
const UNEVEN: i32 = 7;
/// Random beat timing alone makes the baseline oscillate. In the strongest spectral line of a window, the depth relative
/// to the pulse amplitude is about 0.2 times the relative change between beat intervals, and exceeds 0.5 times that
/// change in about one window of 1 000, at any pulse rate. This is the multiple, in percent, that proves breathing.
const ABOVE_TIMING_NOISE: i32 = 80;
/// The number of updates (about 20 s) for which a rate stays established without new proof.
const ESTABLISHED_FOR: i32 = 9;
/// The range of resting respiratory rates, in tenths per minute. Rates outside it may be artefacts of vasomotion or
/// ectopic beats.
pub(super) const RESTING: core::ops::RangeInclusive<i32> = 100..=250;
/// A respiratory rate above this percentage of the pulse rate may be an artefact of trigeminy.
const TRIGEMINY: i32 = 28;
/// The window length in samples (32 s) that covers about three breaths at the slowest measurable rate.
const SETTLED: usize = 32 * estimators::RATE_HZ;
/// The signal is noise if more than this share of intervals (per mille, over 16 beats) is 30 % off the median. Pure
/// noise reaches half.
const NOISE: i32 = 330;
/// The number of rate estimates that must agree. Each modulation gives three, so at least two modulations are needed.
const VOTES: usize = 4;
/// Required margin of the power near a rate over a flat spectrum, in 1/10 000. A resting rate that is established
/// or has a majority of the votes needs none.
const ABOVE_CHANCE: i32 = 500;
/// Required spectral power margin while the window is shorter than [`SETTLED`] and holds fewer than five breaths.
const ABOVE_CHANCE_EARLY: i32 = 4000;
/// Spectral lines up to this rate, in tenths per minute, are often vasomotion rather than breathing.
const VASOMOTION: i32 = 70;
/// The [`Window::distortion`], beyond noise, that indicates breathing synchronised with the pulse: 1.7 % of each beat's
/// rise.
const DISTORTED: i32 = 550;
/// Above this pulse rate (tenths per minute), pulse harmonics cannot mask breathing in the measuring range.
const HIDING_PULSE: i32 = 1100;

impl Window {
    /// Returns the ratio, in tenths, of the beats' relative variation in baseline and amplitude to their relative
    /// variation in interval.
    fn excess(&self, amplitude: i32, interval: i32) -> i32 {
        let excess = i64::from(self.steps[0] + self.steps[1]) * i64::from(interval * 10)
            / (i64::from(self.steps[2] + 1) * i64::from(amplitude));
        excess.try_into().unwrap_or(i32::MAX)
    }

    /// Whether the beats change while their baseline does not, as when breathing is close to a harmonic of the pulse.
    fn hides_breathing(&self, amplitude: i32, pulse: i32) -> bool {
        // A faster pulse has fewer samples in a beat, and so a noisier shape.
        (pulse < HIDING_PULSE && self.distortion > DISTORTED + pulse)
            || self.steps[1] > 4 * self.steps[0] + amplitude / 12
    }

    /// Estimates the respiratory rate in tenths per minute, with its quality.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "window lengths and durations are small and positive, so the casts are lossless"
    )]
    pub(super) fn rate(&mut self, amplitude: i32) -> Option<(i32, Quality)> {
        self.dominant = 0;
        if self.outliers > NOISE || amplitude < FAINT {
            return None;
        }
        let interval = octile(&self.intervals, 4);
        let pulse = ratio(600 * 25 * 256 * 8, self.intervals.iter().sum());
        // The fastest breathing that per-beat measurements can resolve is half the pulse rate.
        let fastest = (ratio(60 * 25 * 256 / 2, interval) as usize).min(60);
        let (excess, step) = (self.excess(amplitude, interval), self.steps[2] / 4);
        let scatter = ratio(step * 100, interval);
        let irregular =
            scatter > ARRHYTHMIC || (excess < TIMING_ONLY.max(scatter * 3 / 2) && step > 4 * LEAST_INTERVAL);
        let uneven = irregular || scatter >= UNEVEN;
        let beyond_timing = !irregular && excess >= BEYOND_TIMING;
        let mut found = self.candidates(amplitude, interval, fastest, irregular);
        // An irregular pulse has spectral power far below its mean rate, so search for breathing only up to 5/8 of
        // that rate.
        let ceiling = if irregular && scatter >= UNEVEN { pulse * 5 / 8 } else { i32::MAX };
        let (peak, lead) =
            self.baseline.peak(amplitude, ceiling, |rate| self.is_pulse(rate, pulse)).unwrap_or_default();
        // Uneven beats can produce such a line by chance, which must never pass for normal breathing.
        if lead >= DOMINANT && !(uneven && RESTING.contains(&peak)) {
            self.dominant = peak;
        }
        // Sinus arrhythmia puts a strong sideband just below the pulse rate.
        let is_apart = (pulse - peak).abs() * 10 > 3 * pulse;
        let is_sideband =
            !is_apart && (0..*RESTING.end()).contains(&(pulse - peak)) && excess < BEYOND_TIMING * 3 / 2;
        let fast_lead = if peak > (pulse * 3 / 8).min(FAST) { lead } else { 0 };
        if fast_lead >= DOMINANT && !is_sideband {
            self.fast = 2 * LASTING;
            // Irregular or alternating beats create their own spectral lines, whose power grows with the irregularity.
            let is_breathing =
                (beyond_timing || (is_apart && 2 * lead > 3 * scatter * scatter)) && !agree(2 * peak, pulse);
            self.breathed |= is_breathing;
            return is_breathing.then_some((peak, UNCONFIRMED));
        }
        // Unused entries are zero, so they sort first.
        sort(&mut found.rates);
        let median = found.rates.get(9 - found.count.div_ceil(2)).copied().unwrap_or(0);
        // Use the baseline's spectral peak to choose between a rate and its subharmonics. Only a very strong peak may
        // halve the rate.
        let prefers_peak = lead >= (if 5 * peak > 3 * median { PROMINENT } else { 4 * DOMINANT })
            && peak > VASOMOTION
            && found.votes(peak) > found.votes(median);
        let median = if prefers_peak { peak } else { median };
        let votes = found.votes(median);
        let own_lead = if agree(peak, median) { lead } else { 0 };
        let is_resting = RESTING.contains(&median);
        let is_hidden = self.hides_breathing(amplitude, pulse);
        let is_alias = is_hidden && median < *RESTING.start();
        let power = self.evidence.near(median);
        let is_early = !is_alias
            && own_lead < DOMINANT
            && self.len < SETTLED
            && median as usize * self.len < 5 * 600 * estimators::RATE_HZ;
        let is_established = self.support > 0 && agree(median, self.established);
        let needed = if is_resting && (votes > VOTES || is_established) { 0 } else { ABOVE_CHANCE };
        let needed = if is_early { needed.max(ABOVE_CHANCE_EARLY) } else { needed };
        // Require only half the votes when just one modulation may be usable: the amplitude for an aliased rate, or
        // the baseline for uneven beats.
        let needs_fewer = is_alias || (uneven && is_resting && own_lead >= DOMINANT);
        if votes < VOTES >> u8::from(needs_fewer) || power < Spectrum::chance(median, fastest) + needed {
            // Suspect apnoea or very slow breathing if the baseline and amplitude vary too little or too slowly to
            // count breaths.
            let too_slow = !found.countable || is_too_slow(&self.evidence);
            let credible = beyond_timing || (self.breathed && !(irregular && found.modulated));
            return (too_slow && credible && !is_hidden).then_some((0, UNCONFIRMED));
        }
        let line = self.baseline.strongest(median, pulse, self.len)?;
        let confirmed = line.rate == median
            && line.lead >= CLEAR
            && median * 100 <= pulse * TRIGEMINY
            && (!uneven || own_lead >= if median < *RESTING.start() { CLEAR } else { PROMINENT });
        if !(confirmed || beyond_timing || (!irregular && is_resting)) {
            return None;
        }
        self.breathed |=
            (beyond_timing || (confirmed && !irregular && line.lead >= DOMINANT)) && votes >= VOTES + 2;
        // A rate near half the pulse rate (above 80 % of `fastest`) may come from bigeminy or double-counted beats.
        if median > fastest as i32 * 8 || self.may_be_alias(median, line, beyond_timing) {
            // The power ratio fluctuates near a pulse harmonic, so a rate that is already reported has a lower
            // threshold than a new one.
            let least =
                if is_alias && self.fast >= LASTING { DOMINANT / 3 } else { DOMINANT >> u8::from(is_alias) };
            let dominant = beyond_timing && line.lead >= least && !agree(2 * line.rate, pulse);
            // Very slow breathing also distorts the beats, but moves their baseline more than their height.
            let is_credible = is_hidden || line.lead >= 2 * DOMINANT || agree(line.rate, self.published);
            let gain = if is_credible && self.steps[1] > self.steps[0] { LASTING } else { 1 };
            self.fast = if dominant { (self.fast + gain).min(2 * LASTING) } else { self.fast / 2 };
            return (self.fast >= LASTING && dominant).then_some((line.rate, UNCONFIRMED));
        }
        self.fast /= 2;
        // Uneven beats disturb all three modulations alike, so their estimates can agree by chance or on an alias. Only
        // a baseline oscillation proves such a rate: too deep for beat timing, and not leaking from a dominant line.
        let is_deep = ratio(line.depth * (10_000 / ABOVE_TIMING_NOISE), amplitude) >= scatter;
        if !uneven || (is_deep && (own_lead > 0 || lead < DOMINANT)) {
            (self.established, self.support) = (median, ESTABLISHED_FOR);
        } else if !is_established {
            return None;
        }
        // Do not switch from fast breathing to a normal rate after a single update, or on a narrow vote against a fast
        // spectral line.
        let may_be_fast = (self.fast > 0 && is_resting) || (fast_lead >= PROMINENT && votes < VOTES + 2);
        if is_alias || may_be_fast || (line.lead == 0 && median > *RESTING.end()) {
            return None;
        }
        let rate = self.established;
        let peak = self.evidence.peak().filter(|peak| agree(*peak, rate)).unwrap_or(rate);
        Some(((rate + peak) >> 1, Quality::clamped(((votes as i32 * 100 / 9 + power / 100) / 2).into())))
    }

    /// Whether the spectral line at `rate` is a harmonic of the current pulse rate, or of an earlier one that lasted a
    /// quarter of the window. Earlier pulse rates are ignored if `rate` was the last one reported. Rates are in tenths
    /// per minute.
    fn is_pulse(&self, rate: i32, pulse: i32) -> bool {
        let is_harmonic = |pulse: i32| (rate + PULSE_WIDTH) % pulse.max(1) < 2 * PULSE_WIDTH;
        let mut interval = self.values[2];
        let earlier = self.changes[LONGEST - SHORTEST..].iter().rev().filter(|changes| {
            interval -= i32::from(changes[2]);
            is_harmonic(ratio(600 * 25 * 256, interval))
        });
        // Smoothing removes pulse harmonics above 140 /min and the stronger fundamental above 150 /min, so faster
        // lines cannot be the pulse.
        rate < (pulse + 100).clamp(1400, 1500)
            && (is_harmonic(pulse) || (!agree(rate, self.published) && earlier.count() > SHORTEST / 4))
    }

    const fn may_be_alias(&self, seen: i32, line: Line, beyond_timing: bool) -> bool {
        // Fast breathing averages out of a beat's baseline, but not out of its amplitude. Strong sinus arrhythmia
        // looks similar, so it needs a greater difference.
        let [baseline, amplitude, _] = self.steps;
        let needed = match ratio(2 * amplitude, baseline + 1) {
            ..5 => STRONG,
            5..7 if !beyond_timing => STRONG * 2 / 3,
            _ => PRESENT,
        };
        line.rate != seen && line.over_seen >= needed
    }
}
