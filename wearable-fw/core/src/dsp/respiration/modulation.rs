//! Respiratory rate from one PPG wavelength, whose baseline, amplitude and beat interval all vary with breathing.
//!
//! `beats` measures these three modulations at each steepest rise of the 25 Hz absorbance (Karlen 2013, doi
//! 10.1109/TBME.2013.2246160; Charlton 2018, doi 10.1109/RBME.2017.2763681). They are interpolated to 4 Hz and
//! differentiated, which flattens the 1/f spectrum of vasomotion. Three estimators per modulation give nine rates over
//! 48 s. The median is reported if four agree, which takes at least two modulations, and the spectra of the last 80 s
//! have above-chance power there.
//!
//! The continuous `baseline` measures fast breathing and resolves its aliases. In an irregular rhythm it also replaces
//! the interval, and must confirm the rate.
//!
//! Breathing close to a harmonic of the pulse looks like slow breathing or apnoea in the beats, but it changes their
//! height or shape without moving their baseline. No slow rate is reported then.
#![expect(clippy::indexing_slicing, reason = "indices stay within the fixed array lengths")]

use super::super::filter::{Ring, octile, sort};
use super::super::optics::Light;
use super::super::{Measurement, Method, Quality, Rate, Reading, Reason};
use super::baseline::{Baseline, Line, SPAN};
use super::beats::{Beats, Modulations, NO_BEAT, REACH};
use super::estimators::{self, LONGEST, SHORTEST, Spectrum, Trace, UNCONFIRMED, agree, ratio};

/// The longest gap between beats that is interpolated: a quarter of the window. A longer gap restarts the analysis.
const BRIDGED: i32 = 300;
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
/// The share of spectral power (in 1/10 000) at 5 /min that indicates breathing too slow to measure.
const TOO_SLOW: i32 = 3500;
/// Irregular beat timing also varies the baseline and amplitude. Timing explains a [`Window::excess`] up to this value
/// (more if intervals vary widely), but not one of `BEYOND_TIMING` or more.
const TIMING_ONLY: i32 = 18;
const BEYOND_TIMING: i32 = 30;
/// Mean change between successive beat intervals, in percent, above which the rhythm always counts as irregular.
const ARRHYTHMIC: i32 = 30;
/// Mean change between successive beat intervals, in percent, at which rate estimates can agree by chance.
const UNEVEN: i32 = 8;
/// The [`Window::support`] at which a rate is established: five updates, or two that the baseline confirms.
const ESTABLISHED: i32 = 6;
const MOST_SUPPORT: i32 = 16;
/// Share of the power near a rate (in 1/10 000) at which a [`PROMINENT`] lead over its aliases counts as confirmation.
const CONCENTRATED: i32 = 3000;
/// Below this quality, a window containing a gap is shortened to the signal after the gap.
const DOUBTFUL: Quality = Quality(40);
/// The range of resting respiratory rates, in tenths per minute. Rates outside it may be artefacts of vasomotion or
/// ectopic beats.
const RESTING: core::ops::RangeInclusive<i32> = 100..=250;
/// A respiratory rate above this percentage of the pulse rate may be an artefact of trigeminy.
const TRIGEMINY: i32 = 28;
/// The window length in samples (32 s) that covers about three breaths at the slowest measurable rate.
const SETTLED: usize = 32 * estimators::RATE_HZ;
/// Samples between rate updates (2 s).
const UPDATE_INTERVAL: usize = 2 * estimators::RATE_HZ;
/// The spacing of the 4 Hz trace values, in 25 Hz samples (Q8).
const SPACING: i32 = 25 * 256 / 4;
/// Limit on the change per 0.25 s. Breathing never changes the light by this much (3 %).
const CUT: i32 = i16::MAX as i32;
/// Median amplitude below which noise hides breathing: 0.1 % of the light, Q20.
const FAINT: i32 = (1 << 20) / 1000;
/// Minimum measurable modulation, as a mean change per 0.25 s. For baseline and amplitude it is 1/200 of the amplitude
/// (a 2 % breath); for the interval it is 2 ms in Q8, the resolution at 25 Hz.
const LEAST_PART: i32 = 200;
const LEAST_INTERVAL: i32 = 13;
/// Maximum plausible modulation: 1/5 of the amplitude or 1/20 of the interval. More indicates an artefact or
/// arrhythmia.
const MOST_PART: i32 = 5;
const MOST_INTERVAL_PART: i32 = 20;
/// The signal is noise if more than this share of intervals (per mille, over 16 beats) is 30 % off the median. Pure
/// noise reaches half.
const NOISE: i32 = 330;
/// The number of rate estimates that must agree. Each modulation gives three, so at least two modulations are needed.
const VOTES: usize = 4;
/// The number of spectra in the running average: three every 2 s for 32 s, each covering 48 s.
const AVERAGED_SPECTRA: i32 = 48;
/// Required margin of the power near a rate over a flat spectrum, in 1/10 000. A resting rate that is [`ESTABLISHED`]
/// or has a majority of the votes needs none.
const ABOVE_CHANCE: i32 = 500;
/// Required spectral power margin in an irregular rhythm, per percent of variation between successive intervals.
const ABOVE_CHANCE_IRREGULAR: i32 = 130;
/// Required spectral power margin while the window is shorter than [`SETTLED`] and holds fewer than five breaths.
const ABOVE_CHANCE_EARLY: i32 = 4000;
/// Above this rate (tenths per minute), the minimum modulation grows with the rate, because faster breaths change the
/// signal more per sample.
const LEAST_RATE: i32 = 120;
/// Sampling noise stays below the minimum modulation ([`LEAST_PART`]) at pulse rates up to twice this value, per
/// minute.
const QUIET: i32 = 25;
/// Spectral lines up to this rate, in tenths per minute, are often vasomotion rather than breathing.
const VASOMOTION: i32 = 70;
/// A gap of 2 s between beats is a pause. The beat detector needs [`LEARNING`] beats to recover from one.
const PAUSE: i32 = 50 * 256;
const LEARNING: i32 = 4;
/// The baseline has moved if it differs from the last beat's by more than the amplitude divided by this.
const MOVED_PART: i32 = 42;
/// Beats over which shape and distortion are averaged.
const SHAPES: i32 = 32;
/// The [`Window::distortion`], beyond noise, that indicates breathing synchronised with the pulse: 1.7 % of each beat's
/// rise.
const DISTORTED: i32 = 550;
/// Weight for the shape distortion expected from a pulse rate change: (relative interval change times this) squared.
const PACE_WEIGHT: i32 = 170;
/// Above this pulse rate (tenths per minute), pulse harmonics cannot mask breathing in the measuring range.
const HIDING_PULSE: i32 = 1100;

/// Analysis window with the beats' baseline, amplitude and interval, resampled to 4 Hz.
#[derive(Clone, Debug)]
#[repr(C)] // Small fields come first to reduce code size.
struct Window {
    /// Whether breathing has been clearly detected, so that a later lack of modulation can be reported as apnoea.
    breathed: bool,
    /// Count of recent updates in which the baseline showed fast breathing.
    fast: u8,
    /// Whether the beat intervals were [`UNEVEN`] at the previous update. Retained because their variation can dip by
    /// chance.
    was_uneven: bool,
    /// One of the shorter recent beat intervals, because missed beats lengthen the others.
    pace: i32,
    /// The last reported respiratory rate in tenths per minute, or 0.
    published: i32,
    /// A confidence score that rises when an update finds a rate and falls otherwise.
    support: i32,
    /// Beats since the start or a pause, up to [`LEARNING`].
    learnt: i32,
    outliers: i32,
    /// Time since the middle of the last beat, in 25 Hz samples (Q8). `next_in` is the time from that beat to the next
    /// trace value.
    since: i32,
    next_in: i32,
    len: usize,
    fresh: usize,
    /// The number of trace values since the last gap between beats.
    unbroken: usize,
    /// The number of spectra averaged in `evidence`.
    spectra: i32,
    /// Mean shape of the beats in which the baseline moved. `shapes` counts them.
    usual_shape: [i32; 3],
    shapes: i32,
    /// Decaying sum of deviations from the usual beat shape that neither the baseline nor the pulse rate explains.
    distortion: i32,
    /// The last beat's measurements before outlier removal. `steps` is their mean beat-to-beat change, in Q2.
    raw: Modulations,
    steps: Modulations,
    /// The last beat's measurements after outlier removal; zeros before the first beat.
    modulations: Modulations,
    values: Modulations,
    amplitudes: Ring<8>,
    intervals: Ring<8>,
    /// Differences between successive trace values, clamped to 16 bits, newest last.
    changes: [[i16; 3]; LONGEST],
    /// The running mean of recent modulation spectra.
    evidence: Spectrum,
    beats: Beats,
    baseline: Baseline,
}

/// The respiratory rate estimates from the beats' baseline, amplitude and interval, in tenths per minute.
struct Candidates {
    rates: [i32; 9],
    count: usize,
    /// Whether any modulation is deep enough to measure.
    modulated: bool,
    /// Whether baseline or amplitude moves fast enough to count breaths.
    countable: bool,
}

impl Candidates {
    #[inline(never)] // Not inlining saves flash.
    fn votes(&self, rate: i32) -> usize {
        self.rates.iter().filter(|other| **other > 0 && agree(**other, rate)).count()
    }
}

impl Window {
    const fn new(absorbance: i32) -> Self {
        Self {
            breathed: false,
            fast: 0,
            was_uneven: false,
            pace: 0,
            published: 0,
            support: 0,
            learnt: 0,
            outliers: 0,
            since: 0,
            next_in: 0,
            len: 0,
            fresh: 0,
            unbroken: 0,
            spectra: 0,
            usual_shape: [0; 3],
            shapes: 0,
            distortion: 0,
            raw: [0; 3],
            steps: [0; 3],
            modulations: [0; 3],
            values: [0; 3],
            amplitudes: Ring::new(),
            intervals: Ring::new(),
            changes: [[0; 3]; LONGEST],
            evidence: Spectrum::new(),
            beats: Beats::new(absorbance),
            baseline: Baseline::new(),
        }
    }

    #[inline(never)] // Keeps a second window out of the caller's stack frame.
    const fn restart(&mut self, absorbance: i32) {
        let breathed = self.breathed;
        *self = Self::new(absorbance);
        self.breathed = breathed;
    }

    /// Processes one absorbance sample and returns a reading if it has been updated.
    #[inline(never)] // Not inlining saves flash.
    fn push(&mut self, absorbance: i32) -> Option<Reading<Rate>> {
        let beat =
            self.beats.push(absorbance, self.pace, self.len < SHORTEST).filter(|beat| beat[1] >= FAINT / 2);
        self.baseline.push(self.beats.mean());
        self.since += 256;
        if self.since > BRIDGED * 256 {
            self.restart(absorbance);
        }
        if beat.is_none() && self.since > NO_BEAT * if self.beats.beating { 512 } else { 256 } {
            return Some(Err(Reason::LowPerfusion));
        }
        let beat @ [baseline, amplitude, interval] = beat?;
        let distance = self.since - interval / 2;
        self.since = interval / 2;
        self.amplitudes.push(amplitude);
        self.intervals.push(interval);
        self.pace = octile(&self.intervals, 2);
        let longest = 18 * octile(&self.intervals, 4);
        let is_gap = distance * 10 > longest;
        if is_gap && distance + self.since > PAUSE {
            self.learnt = 0;
        } else if interval > PAUSE && interval * 10 > longest {
            // At a slow pulse, one missed beat gives a long interval instead of a gap. Exclude it and the next
            // interval from the beat-to-beat variation.
            self.learnt = self.learnt.min(LEARNING - 2);
        }
        self.learn(&beat);
        let last = self.modulations;
        if last[2] == 0 {
            (self.modulations, self.values, self.next_in) = (beat, beat, SPACING);
            return Some(Err(Reason::Settling));
        }
        let usual = |value: i32, others: &Ring<8>, tenths: i32, instead: i32| {
            let median = octile(others, 4);
            if (value - median).abs() * 10 <= median * tenths { value } else { instead }
        };
        let kept = [
            baseline,
            usual(amplitude, &self.amplitudes, 5, last[1]),
            usual(interval, &self.intervals, 3, last[2]),
        ];
        self.outliers += (if kept[2] == interval { 0 } else { 1000 } - self.outliers) / 16;
        self.interpolate(last, kept, distance);
        if is_gap {
            self.unbroken = 0;
        }
        self.modulations = kept;
        if self.fresh < UPDATE_INTERVAL || self.len < SHORTEST {
            return None;
        }
        self.fresh = 0;
        self.support = (self.support - 1).max(0);
        let amplitude = octile(&self.amplitudes, 4);
        let mut reading = self.rate(amplitude);
        // Drop an artefact or a gap from the window as soon as enough signal follows it.
        let has_artefact =
            self.swing(self.len) > self.swing(SHORTEST) * if reading.is_some() { 3 } else { 2 };
        if has_artefact
            || (reading.is_none_or(|(_, quality)| quality < DOUBTFUL)
                && (SHORTEST..self.len).contains(&self.unbroken))
        {
            (self.len, self.spectra) = (SHORTEST, 0);
            self.baseline.forget_lines();
            reading = self.rate(amplitude);
        }
        self.published = reading.map_or(0, |(tenths, _)| tenths);
        let reason = if amplitude < FAINT { Reason::LowPerfusion } else { Reason::LowQuality };
        Some(reading.ok_or(reason).map(|(tenths, quality)| Measurement {
            value: estimators::rate(tenths),
            quality,
            method: Method::PulseModulation,
            calibration: 0,
            delay_ms: self.delay_ms(),
        }))
    }

    /// Updates the mean changes between beats, their usual shape and the distortion.
    #[inline(never)] // Not inlining saves flash.
    fn learn(&mut self, beat: &Modulations) {
        if self.learnt < LEARNING {
            self.learnt += 1;
        } else {
            let moved = (beat[0] - self.raw[0]).abs() > beat[1] / MOVED_PART;
            self.shapes += i32::from(moved && self.shapes < SHAPES);
            let mut unexplained = 0;
            for (which, value) in beat.iter().enumerate() {
                self.steps[which] += ((value - self.raw[which]).abs() * 4 - self.steps[which]) / 24;
                let departure = self.beats.shape[which] - self.usual_shape[which];
                if moved {
                    self.usual_shape[which] += ratio(departure, self.shapes);
                } else if which < 2 {
                    unexplained += departure.abs();
                } else if self.shapes > SHAPES / 4 {
                    // A change of the pulse rate beyond that of sinus arrhythmia also changes the shape.
                    let change = ratio(departure * PACE_WEIGHT, *value);
                    // Make no such allowance for a doubled interval, which means that breaths were being counted as
                    // beats.
                    if (change - PACE_WEIGHT / 2).abs() > 5 {
                        unexplained -= change * change;
                    }
                }
            }
            self.distortion += unexplained.clamp(0, 255) - self.distortion / SHAPES;
        }
        self.raw = *beat;
    }

    /// Returns the measurement delay: the time since the middle of the analysis window, in milliseconds.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "small and positive")]
    fn delay_ms(&self) -> u32 {
        let lag = (REACH as i32 + 3) * 256 + octile(&self.intervals, 4) / 2 + SPACING - self.next_in;
        self.len as u32 * 500 / estimators::RATE_HZ as u32 + lag as u32 * 40 / 256
    }

    #[expect(
        clippy::cast_possible_truncation,
        reason = "an interpolated value lies between two i32 values, and each change is clamped to fit in an i16"
    )]
    fn interpolate(&mut self, from: Modulations, to: Modulations, distance: i32) {
        while self.next_in <= distance {
            self.changes.copy_within(1.., 0);
            for which in 0..3 {
                let part = i64::from(to[which] - from[which]) * i64::from(self.next_in) / i64::from(distance);
                let value = from[which] + part as i32;
                self.changes[LONGEST - 1][which] = (value - self.values[which]).clamp(-CUT, CUT) as i16;
                self.values[which] = value;
            }
            self.len = (self.len + 1).min(LONGEST);
            self.fresh += 1;
            self.unbroken = (self.unbroken + 1).min(LONGEST);
            self.next_in += SPACING;
        }
        self.next_in -= distance;
    }

    #[expect(
        clippy::cast_possible_truncation,
        reason = "`span` is a few samples, so the cast cannot truncate"
    )]
    fn trace(&self, which: usize, irregular: bool) -> Option<Trace> {
        let changes = &self.changes[LONGEST - self.len..];
        if irregular && which == 2 {
            return self.baseline.changes(self.len);
        }
        let span = if irregular { SPAN } else { 1 };
        Trace::new(self.len + 1 - span, &|at| {
            ratio(changes[at..at + span].iter().map(|change| i32::from(change[which])).sum(), span as i32)
        })
    }

    /// Mean change of the beats' baseline over the newest `len` values.
    fn swing(&self, len: usize) -> usize {
        self.changes[LONGEST - len..]
            .iter()
            .map(|changes| usize::from(changes[0].unsigned_abs()))
            .sum::<usize>()
            / len
    }

    /// Returns the ratio, in tenths, of the beats' relative variation in baseline and amplitude to their relative
    /// variation in interval.
    fn excess(&self, amplitude: i32, interval: i32) -> i32 {
        let excess = i64::from(self.steps[0] + self.steps[1]) * i64::from(interval * 10)
            / (i64::from(self.steps[2] + 1) * i64::from(amplitude));
        excess.try_into().unwrap_or(i32::MAX)
    }

    /// Estimates respiratory rates up to `fastest` per minute from each modulation, and adds the spectra to their
    /// running mean.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "changes in the modulation are clamped to 16 bits, so the cast cannot truncate"
    )]
    #[inline(never)] // Inlining would enlarge the caller's stack frame and code.
    fn candidates(&mut self, amplitude: i32, interval: i32, fastest: usize, irregular: bool) -> Candidates {
        let mut found = Candidates { rates: [0; 9], count: 0, modulated: false, countable: false };
        for which in 0..3 {
            let (least, most) = if which == 2 && !irregular {
                (LEAST_INTERVAL, interval / MOST_INTERVAL_PART)
            } else {
                (amplitude / LEAST_PART, amplitude / MOST_PART)
            };
            let mut too_slow = self.breathed;
            if let Some(trace) = &self.trace(which, irregular) {
                let deviation = trace.deviation() as i32;
                found.modulated |= deviation >= least;
                // The noise of sampling grows with the pulse rate.
                too_slow &= deviation * QUIET < least * QUIET.max(fastest as i32);
                if (least..=most).contains(&deviation) {
                    let spectrum = trace.spectrum(fastest);
                    let rates = [
                        trace.period(fastest).map_or(0, |(rate, _)| rate),
                        spectrum.peak().unwrap_or(0),
                        trace.counted().map_or(0, |count| count.rate),
                    ];
                    too_slow |= is_too_slow(&spectrum) || (1..45).contains(&rates[2]);
                    for &rate in &rates {
                        if rate > 0 && (which == 2 || deviation * LEAST_RATE >= least * rate) {
                            found.rates[found.count] = rate;
                            found.count += 1;
                        }
                    }
                    self.spectra = (self.spectra + 1).min(AVERAGED_SPECTRA);
                    self.evidence.approach(&spectrum, self.spectra);
                }
            }
            found.countable |= which < 2 && !too_slow;
        }
        found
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
    fn rate(&mut self, amplitude: i32) -> Option<(i32, Quality)> {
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
        let uneven = irregular || scatter >= UNEVEN || self.was_uneven;
        self.was_uneven = scatter >= UNEVEN;
        let beyond_timing = !irregular && excess >= BEYOND_TIMING;
        let mut found = self.candidates(amplitude, interval, fastest, irregular);
        // An irregular pulse has spectral power far below its mean rate, so search for breathing only up to 5/8 of
        // that rate.
        let ceiling = if irregular && scatter >= UNEVEN { pulse * 5 / 8 } else { i32::MAX };
        let (peak, lead) =
            self.baseline.peak(amplitude, ceiling, |rate| self.is_pulse(rate, pulse)).unwrap_or_default();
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
        let needed =
            if is_resting && (votes > VOTES || self.support >= ESTABLISHED) { 0 } else { ABOVE_CHANCE };
        let needed = if irregular { ABOVE_CHANCE_IRREGULAR * scatter.clamp(15, 50) } else { needed };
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
            let gain = if (is_hidden || line.lead >= 2 * DOMINANT) && self.steps[1] > self.steps[0] {
                LASTING
            } else {
                1
            };
            self.fast = if dominant { (self.fast + gain).min(2 * LASTING) } else { self.fast / 2 };
            return (self.fast >= LASTING && dominant).then_some((line.rate, UNCONFIRMED));
        }
        self.fast /= 2;
        let stands_out = line.rate == median && line.lead >= PROMINENT && power >= CONCENTRATED;
        self.support = (self.support + if confirmed || stands_out { 4 } else { 2 }).min(MOST_SUPPORT);
        // Do not switch from fast breathing to a normal rate after a single update, or on a narrow vote against a fast
        // spectral line.
        let may_be_fast = (self.fast > 0 && is_resting) || (fast_lead >= PROMINENT && votes < VOTES + 2);
        // With irregular beats, the estimates can agree by chance, but only briefly.
        // Sinus arrhythmia also strengthens an alias line, so that counts only if the beats vary more.
        let is_contradicted = scatter >= UNEVEN * 3 / 2
            && own_lead == 0
            && line.rate != median
            && (self.published == 0 || line.over_seen >= 2 * CLEAR);
        // A new window understates the variation, so hidden breathing counts below `UNEVEN`.
        let may_be_chance = is_contradicted
            || (is_hidden && (uneven || scatter >= UNEVEN * 3 / 4))
            || (uneven && self.support < ESTABLISHED && own_lead < DOMINANT);
        if is_alias || may_be_fast || may_be_chance || (line.lead == 0 && median > *RESTING.end()) {
            return None;
        }
        let peak = self.evidence.peak().filter(|peak| agree(*peak, median)).unwrap_or(median);
        Some(((median + peak) >> 1, Quality::clamped(((votes as i32 * 100 / 9 + power / 100) / 2).into())))
    }

    /// Whether the spectral line at `rate` is a harmonic of the current pulse rate, or of an earlier one that lasted a
    /// quarter of the window. Earlier pulse rates are ignored if `rate` is already being reported. Rates are in tenths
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

fn is_too_slow(spectrum: &Spectrum) -> bool {
    spectrum.peak() == Some(50) && spectrum.near(50) >= TOO_SLOW
}

/// Streaming respiration from the optical pulse.
#[derive(Clone, Debug)]
#[repr(C)] // Small fields come first to reduce code size.
pub struct PulseRespiration {
    reading: Reading<Rate>,
    /// 25 Hz samples since `reading` was computed.
    age: u32,
    window: Option<Window>,
}

impl PulseRespiration {
    pub(in super::super) const fn new() -> Self {
        Self { window: None, reading: Err(Reason::NoSignal), age: 0 }
    }

    pub(in super::super) fn push(&mut self, light: Light) {
        let absorbance = -light.infrared;
        let window = self.window.get_or_insert_with(|| {
            self.reading = Err(Reason::Settling);
            Window::new(absorbance)
        });
        self.age += 1;
        if let Some(reading) = window.push(absorbance) {
            (self.reading, self.age) = (reading, 0);
        }
    }

    /// Resets the respiration analysis because the PPG signal is unusable for `reason`.
    pub(in super::super) const fn invalidate(&mut self, reason: Reason) {
        (self.window, self.reading) = (None, Err(reason));
    }

    /// Returns the respiratory rate (5 to 120 /min), first available after 25 s of pulse and updated every 2 s.
    pub(in super::super) fn rate(&self) -> Reading<Rate> {
        self.reading
            .map(|measurement| Measurement { delay_ms: measurement.delay_ms + 40 * self.age, ..measurement })
    }
}
