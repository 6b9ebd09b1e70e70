//! Collects up to nine rate estimates: three from each of the window's modulations.

use super::super::baseline::SPAN;
use super::super::estimators::{LONGEST, Spectrum, Trace, agree, ratio};
use super::Window;

/// The share of spectral power (in 1/10 000) at 5 /min that indicates breathing too slow to measure.
const TOO_SLOW: i32 = 3500;
/// Minimum measurable modulation, as a mean change per 0.25 s. For baseline and amplitude it is 1/200 of the amplitude
/// (a 2 % breath); for the interval it is 2 ms in Q8, the resolution at 25 Hz.
const LEAST_PART: i32 = 200;
pub(super) const LEAST_INTERVAL: i32 = 13;
/// Maximum plausible modulation: 1/5 of the amplitude or 1/20 of the interval. More indicates an artefact or
/// arrhythmia.
const MOST_PART: i32 = 5;
const MOST_INTERVAL_PART: i32 = 20;
/// The number of spectra in the running average: three every 2 s for 32 s, each covering 48 s.
const AVERAGED_SPECTRA: i32 = 48;
/// Above this rate (tenths per minute), the minimum modulation grows with the rate, because faster breaths change the
/// signal more per sample.
const LEAST_RATE: i32 = 120;
/// Sampling noise stays below the minimum modulation ([`LEAST_PART`]) at pulse rates up to twice this value, per
/// minute.
const QUIET: i32 = 25;

/// The respiratory rate estimates from the beats' baseline, amplitude and interval, in tenths per minute.
pub(super) struct Candidates {
    pub(super) rates: [i32; 9],
    pub(super) count: usize,
    /// Whether any modulation is deep enough to measure.
    pub(super) modulated: bool,
    /// Whether baseline or amplitude moves fast enough to count breaths.
    pub(super) countable: bool,
}

impl Candidates {
    #[inline(never)] // Not inlining saves flash.
    pub(super) fn votes(&self, rate: i32) -> usize {
        self.rates.iter().filter(|other| **other > 0 && agree(**other, rate)).count()
    }
}

impl Window {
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

    /// Estimates respiratory rates up to `fastest` per minute from each modulation, and adds the spectra to their
    /// running mean.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "changes in the modulation are clamped to 16 bits, so the cast cannot truncate"
    )]
    #[inline(never)] // Inlining would enlarge the caller's stack frame and code.
    pub(super) fn candidates(
        &mut self,
        amplitude: i32,
        interval: i32,
        fastest: usize,
        irregular: bool,
    ) -> Candidates {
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
}

pub(super) fn is_too_slow(spectrum: &Spectrum) -> bool {
    spectrum.peak() == Some(50) && spectrum.near(50) >= TOO_SLOW
}
