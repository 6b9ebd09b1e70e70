//! Respiratory rate from chest impedance. Only relative amplitudes matter, so any unit works.
//!
//! A 32 s window at 4 Hz is cleared of steps and of its 12 s moving mean. Breath counting, autocorrelation and the
//! spectrum then give three rates. Their median is reported if the count agrees with a clear period or spectral line,
//! no breath is overdue, and the signal is not so faint that it may be cardiac. Apnoea and very slow breathing read as
//! the lowest rate.
#![expect(clippy::indexing_slicing, reason = "indices stay within the analysis window")]

use super::super::filter::sort;
use super::super::{Measurement, Method, Quality, Rate, Reading, Reason, UnsupportedRate};
use super::estimators::{self, Trace, UNCONFIRMED};

/// The highest rate that all estimators measure, in breaths per minute.
const FASTEST: usize = *estimators::BREATHS.end();
/// The analysis window of 32 s (Charlton 2021, doi 10.1016/j.bspc.2020.102339), about three breaths at the slowest
/// rate.
const WINDOW: usize = 32 * estimators::RATE_HZ;
/// A faint oscillation below this rate (tenths per minute) is too slow to be cardiac, so it counts as shallow
/// breathing.
const SLOWEST_HEART: i32 = 400;
/// A signal that stays faint for this many samples (15 s) indicates apnoea.
const APNOEA: usize = 15 * estimators::RATE_HZ;
/// Minimum autocorrelation or share of spectral power, per mille, for reporting a rate outside the ordinary range.
const DOMINANT: i32 = 700;
/// Samples between rate updates (2 s).
const UPDATE_INTERVAL: usize = 2 * estimators::RATE_HZ;
/// Breathing this many times fainter than usual may be the heart alone (cardiogenic oscillation).
const FAINTER: i64 = 5;
/// The reference breathing amplitude tracks the maximum and decays by 1/128 every 2 s (a half-life of 3 minutes).
const DECAY_DIVISOR: i64 = 128;
/// A breath is overdue after this many samples (10 s), or after two breath periods if that is longer.
const OVERDUE: i32 = 10 * 4;
/// Two breath periods, expressed as samples times the rate in tenths per minute.
const OVERDUE_BREATHS: i32 = 2 * 600 * 4;
/// A change above this multiple of the mean change is an electrode artefact. A sine reaches 1.6, and a fast
/// inspiration 2.
const STEP: i64 = 2;
/// The length of the slowest breath, in samples.
const SLOWEST: usize = 60 * estimators::RATE_HZ / *estimators::BREATHS.start();
/// Minimum autocorrelation or share of spectral power, per mille, that confirms a rate. Noise over 128 samples stays
/// below 300.
const PERIODIC: i32 = 450;

/// Streaming respiration from impedance.
#[derive(Clone, Debug)]
pub struct ImpedanceRespiration {
    rate_hz: u16,
    /// The fraction of the next 4 Hz sample accumulated in `sum`, in units of 1/`rate_hz`.
    filled: i32,
    sum: i64,
    /// The impedance at 4 Hz, newest last.
    values: [i32; WINDOW],
    len: usize,
    fresh: usize,
    usual: i64,
    reading: Reading<Rate>,
    /// Input samples since `reading` was computed.
    age: u32,
}

impl ImpedanceRespiration {
    /// Creates a respiratory rate estimator for a sample rate of 25 to 250 Hz.
    ///
    /// # Errors
    /// [`UnsupportedRate`] outside that range.
    pub fn new(rate_hz: u16) -> Result<Self, UnsupportedRate> {
        if !(25..=250).contains(&rate_hz) {
            return Err(UnsupportedRate { signal: "impedance", hz: rate_hz, low: 25, high: 250 });
        }
        Ok(Self {
            rate_hz,
            filled: 0,
            sum: 0,
            values: [0; WINDOW],
            len: 0,
            fresh: 0,
            usual: 0,
            reading: Err(Reason::NoSignal),
            age: 0,
        })
    }

    /// Processes one impedance sample, in any unit.
    #[expect(clippy::cast_possible_truncation, reason = "the mean of i32 values always fits in an i32")]
    pub(in super::super) fn push(&mut self, impedance: i32) {
        if self.len == 0 {
            self.reading = Err(Reason::Settling);
        }
        self.age += 1;
        const RATE_HZ: i32 = estimators::RATE_HZ as i32;
        let value = i64::from(impedance);
        let rate_hz = i32::from(self.rate_hz);
        let take = (rate_hz - self.filled).min(RATE_HZ);
        self.sum += value * i64::from(take);
        self.filled += take;
        if self.filled < rate_hz {
            return;
        }
        self.values.copy_within(1.., 0);
        self.values[WINDOW - 1] = (self.sum / i64::from(rate_hz)) as i32;
        self.len = (self.len + 1).min(WINDOW);
        self.fresh += 1;
        self.filled = RATE_HZ - take;
        self.sum = value * i64::from(self.filled);
        if self.len >= estimators::SHORTEST && self.fresh >= UPDATE_INTERVAL {
            self.fresh = 0;
            self.age = 0;
            self.reading = self.estimate();
        }
    }

    fn estimate(&mut self) -> Reading<Rate> {
        self.usual -= self.usual / DECAY_DIVISOR;
        // Drop an artefact from the window as soon as enough signal follows it.
        if self.swing(self.len, 1) * 2 > self.swing(estimators::SHORTEST, 1) * 3 {
            self.len = estimators::SHORTEST;
        }
        let levelled = self.detrended();
        let newest = |count: usize| Trace::new(count, &|at| levelled[self.len - count + at]);
        let is_faint = |deviation: i64| deviation * FAINTER < self.usual;
        let stopped = is_faint(newest(APNOEA).map_or(0, |trace| trace.deviation()));
        let trace = newest(self.len);
        let deviation = trace.as_ref().map_or(0, Trace::deviation);
        let found = trace.as_ref().and_then(breathing);
        let (tenths, quality) = match found {
            Some(found) if !stopped || (is_faint(deviation) && (60..SLOWEST_HEART).contains(&found.0)) => {
                // Raise the reference amplitude slowly; otherwise normal breathing after an artefact would look like
                // apnoea.
                let most = self.usual + 2 * self.usual / DECAY_DIVISOR + 1;
                self.usual =
                    if stopped || self.usual == 0 { deviation } else { deviation.min(most).max(self.usual) };
                found
            }
            _ if stopped => (0, UNCONFIRMED),
            _ => return Err(Reason::LowQuality),
        };
        Ok(Measurement {
            value: estimators::rate(tenths),
            quality,
            method: Method::Impedance,
            calibration: 0,
            delay_ms: u32::try_from(self.len * 500 / estimators::RATE_HZ).unwrap_or(0),
        })
    }

    /// Returns `factor` times the mean change over the newest `len` values.
    fn swing(&self, len: usize, factor: i64) -> i64 {
        let pairs = self.values[WINDOW - len..].windows(2);
        factor * pairs.map(|pair| i64::from(pair[0].abs_diff(pair[1]))).sum::<i64>() / len as i64
    }

    /// Returns the window, oldest first, with steps clipped and baseline drift removed.
    #[expect(clippy::cast_possible_truncation, reason = "clamped")]
    fn detrended(&self) -> [i32; WINDOW] {
        let values = &self.values[WINDOW - self.len..];
        let cut = self.swing(self.len, STEP);
        let mut course = [0; WINDOW];
        for at in 1..values.len() {
            let change = i64::from(values[at]) - i64::from(values[at - 1]);
            course[at] = course[at - 1] + change.min(cut).max(-cut);
        }
        let mut levelled = [0; WINDOW];
        for (at, value) in levelled[..self.len].iter_mut().enumerate() {
            let around = &course[at.saturating_sub(SLOWEST / 2)..self.len.min(at + SLOWEST / 2 + 1)];
            let mean = around.iter().sum::<i64>() / around.len() as i64;
            *value = (course[at] - mean).clamp(i32::MIN.into(), i32::MAX.into()) as i32;
        }
        levelled
    }

    /// Resets all state after a gap in the samples.
    pub(in super::super) const fn restart(&mut self) {
        (self.filled, self.sum, self.len, self.fresh, self.usual) = (0, 0, 0, 0, 0);
        self.age = 0;
        self.reading = Err(Reason::NoSignal);
    }

    /// Returns the respiratory rate (5 to 120 /min), first available after 22 s and updated every 2 s.
    pub(in super::super) fn rate(&self) -> Reading<Rate> {
        let age_ms = self.age * 1000 / u32::from(self.rate_hz);
        self.reading.map(|measurement| Measurement { delay_ms: measurement.delay_ms + age_ms, ..measurement })
    }
}

/// The rate of a trace in tenths per minute, and its quality.
fn breathing(trace: &Trace) -> Option<(i32, Quality)> {
    let (count, period, crossed) = (trace.counted(), trace.period(FASTEST), trace.crossed());
    if crossed > 585 && period.is_some_and(|(_, correlation)| correlation >= DOMINANT) {
        return Some((crossed, UNCONFIRMED));
    }
    let spectrum = trace.spectrum(FASTEST);
    let line = spectrum.peak()?;
    let concentration = spectrum.near(line) / 10;
    let confirmed = count.zip(period).and_then(|(count, (period, correlation))| {
        let overdue = count.silence > OVERDUE && count.silence * count.rate > OVERDUE_BREATHS;
        let agrees = |rate: i32| (rate - count.rate).abs() <= (count.rate / 10).max(10);
        let correlation = if agrees(period) { correlation } else { 0 };
        let concentration = if agrees(line) { concentration } else { 0 };
        let mut rates = [count.rate, period, line];
        sort(&mut rates);
        (!overdue && correlation.max(concentration) >= PERIODIC)
            .then(|| (rates[1], Quality::clamped(((correlation + concentration) / 20).into())))
    });
    let too_slow = count.is_none_or(|count| count.rate <= 50) || (line <= 50 && concentration >= DOMINANT);
    confirmed.or_else(|| too_slow.then_some((0, UNCONFIRMED)))
}
