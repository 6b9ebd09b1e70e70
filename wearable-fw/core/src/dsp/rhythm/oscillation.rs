//! Ventricular fibrillation (VF, `VFib`), flutter and fast tachycardia: an ECG that oscillates without resting between
//! complexes.
//!
//! Needs no beats. Two measures, both independent of amplitude and polarity, are added for each second: the leakage of a
//! filter that cancels a sine of the mean frequency (Kuo and Dillman 1978, Computers in Cardiology 5:347), and the share of
//! time in which the trace is flat compared with its steepest slope.

use super::{HZ, TICK_MS, agonal::Agonal, pulses::Pulses, trace::Trace, ventricular::SLOWEST_MS};

/// Filter leakage plus flat time, in percent, below which a second of ECG counts as oscillating.
const THRESHOLD: i32 = 110;
/// The oscillation thresholds while normal beats continue, and once the pulse has stopped.
const WITH_BEATS: i32 = 80;
const WITHOUT_PULSE: i32 = 130;
/// Cycles that differ by less than this percentage are monomorphic.
const MISMATCH: u32 = 22;
/// The maximum change in the oscillation evidence score per second.
const STEP: i32 = 25;
/// The evidence score that confirms an ECG oscillation, reached after four clearly oscillating seconds.
const CONFIRMED: i32 = 4 * STEP;
/// The range of half periods, in ticks, accepted as fibrillation (10 to 2.3 Hz). Rates down to 1.7 Hz count only once
/// it is confirmed, because movement artefacts are common there.
const SHORTEST: u32 = 5;
const LONGEST: u32 = 22;
const LONGEST_CONFIRMED: u32 = 30;
/// The half period of typical fibrillation, 5 Hz.
const TYPICAL: u32 = 10;
/// Minimum peak amplitude of fibrillation, in microvolts. Anything smaller is asystole.
const SMALLEST: u32 = 50;
/// A slope below 1/8 of the steepest slope counts as flat.
const FLAT_PART: u32 = 8;
/// Once the pulse has stopped, the steepest slope is capped at this multiple of the mean slope, because it may be an
/// artefact.
const SPIKE: u32 = 5;
/// Penalises muscle noise, which resembles fibrillation but is faster: each tick of half period below `NOISY` adds
/// `NOISE` to the score.
const NOISY: u32 = 9;
const NOISE: u32 = 8;
/// An ECG that repeats with at least this period is treated as organised beats rather than fibrillation.
const ORGANISED_MS: u32 = 500;
/// A monomorphic oscillation with a shorter period (200 /min) and no pulse is flutter.
pub(super) const FLUTTER_MS: u32 = 300;

/// Other evidence of circulation in the second being analysed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Context {
    /// Normal beats or a regular pulse.
    Beats,
    Unknown,
    /// The pulse has stopped, as measured at the finger or inferred from a long absence of QRS complexes.
    PulseStopped,
}

#[derive(Clone, Copy, Debug)]
enum Band {
    Whole,
    /// High-pass filtered to suppress movement artefacts: the gain is 1 at 5 Hz and 0.1 at 1 Hz.
    Fast,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Absent,
    /// The last second looked like fibrillation, but the pulse continued.
    Artefact,
    Tachycardia,
    /// A confirmed tachycardia that was not visible in the last second.
    Fading,
    Fibrillation,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Oscillation {
    evidence: i32,
    state: State,
    /// One bit per recent second, set if the oscillation's cycles had the same shape.
    monomorphic: u8,
    /// The oscillation period in the latest monomorphic second.
    period_ms: u32,
    pub(super) agonal: Agonal,
}

impl Oscillation {
    /// Evaluates the last second. A steady pulse rules out a new finding, but does not end a clear one: chest compressions
    /// produce a pulse too.
    pub(super) fn step(&mut self, trace: &Trace, context: Context, pulses: &Pulses) {
        let is_new = matches!(self.state, State::Absent | State::Artefact);
        let mut sum =
            organisation(trace, Band::Whole, if is_new { LONGEST } else { LONGEST_CONFIRMED }, context);
        if sum.is_none() && !matches!(context, Context::Beats) && !pulses.is_present() {
            // Retry with high-pass filtering, because large, slow movement artefacts can mask fibrillation.
            sum = organisation(trace, Band::Fast, LONGEST, context);
        }
        let period = sum.filter(|sum| *sum < THRESHOLD).and_then(|_| period_ms(trace));
        let threshold = match context {
            Context::Unknown if period < Some(ORGANISED_MS) => THRESHOLD,
            Context::PulseStopped if period < Some(ORGANISED_MS) => WITHOUT_PULSE,
            _ => WITH_BEATS,
        };
        let step = sum.map_or(-STEP, |sum| (threshold - sum).clamp(-STEP, STEP));
        let period = period.filter(|period| *period < SLOWEST_MS);
        self.monomorphic = self.monomorphic << 1 | u8::from(period.is_some());
        self.period_ms = period.unwrap_or(self.period_ms);
        // Evidence can reach twice the threshold, so that a confirmed oscillation survives seven doubtful seconds.
        self.evidence = (self.evidence + step).clamp(0, 2 * CONFIRMED);
        match context {
            Context::Beats => self.agonal = Agonal::default(),
            Context::Unknown if pulses.is_present() => self.agonal = Agonal::default(),
            _ if self.agonal.step(trace) => self.evidence = 0,
            _ => {}
        }

        self.state = if is_new && pulses.contradicts(period) {
            self.evidence = self.evidence.min(STEP);
            if step == STEP && period < Some(FLUTTER_MS) { State::Artefact } else { State::Absent }
        } else if self.evidence == 0 || (is_new && self.evidence < CONFIRMED) {
            State::Absent
        } else {
            self.classify(step > 0, pulses)
        };
    }

    fn classify(&self, is_oscillating: bool, pulses: &Pulses) -> State {
        let is_tachycardia = (self.monomorphic & 0b1111).count_ones() >= 2
            && (self.period_ms >= FLUTTER_MS || pulses.accompanies(self.period_ms));
        match self.state {
            // Fibrillation can briefly look monomorphic, so reclassify it only after eight such seconds in a row.
            State::Fibrillation if self.monomorphic != u8::MAX => State::Fibrillation,
            _ if !is_oscillating => State::Fading,
            _ if is_tachycardia => State::Tachycardia,
            State::Tachycardia | State::Fading if pulses.is_steady() => self.state,
            _ => State::Fibrillation,
        }
    }

    pub(super) fn is_fibrillation(&self) -> bool {
        self.state == State::Fibrillation
    }

    pub(super) fn is_artefact(&self) -> bool {
        self.state == State::Artefact
    }

    /// The period, if the oscillation is a ventricular tachycardia.
    pub(super) fn tachycardia_ms(&self) -> Option<u32> {
        (self.state == State::Tachycardia).then_some(self.period_ms)
    }
}

/// The shortest delay, up to 900 ms, after which the last second repeats itself.
fn period_ms(trace: &Trace) -> Option<u32> {
    let (mut least, mut period) = (MISMATCH, None);
    for delay in 10..90 {
        let (mut difference, mut area) = (0, 1);
        for age in (0..HZ / 3).map(|index| 3 * index) {
            let (now, earlier) = (trace.at(age), trace.at(age + delay));
            difference += now.abs_diff(earlier);
            area += now.unsigned_abs() + earlier.unsigned_abs();
        }
        let mismatch = 100 * difference / area;
        if mismatch < least {
            (least, period) = (mismatch, Some(delay * TICK_MS));
        } else if period.is_some() {
            break;
        }
    }
    period
}

/// Scores how organised the last second of ECG is: filter leakage plus flat time, in percent. Returns `None` if the
/// signal is too small, slow or fast for fibrillation.
#[expect(
    clippy::indexing_slicing,
    reason = "indices are in bounds: the array holds one second of ECG plus the longest half period"
)]
fn organisation(trace: &Trace, band: Band, longest: u32, context: Context) -> Option<i32> {
    const SECOND: usize = HZ as usize;
    let mut values = [0; SECOND + LONGEST_CONFIRMED as usize];
    for (age, value) in (0..).zip(&mut values) {
        *value = match band {
            Band::Whole => trace.at(age),
            Band::Fast => (2 * trace.at(age + TYPICAL) - trace.at(age) - trace.at(age + 2 * TYPICAL)) / 4,
        };
    }
    let [mut area, mut path, mut peak, mut steepest] = [0; 4];
    for age in 0..SECOND {
        let (size, slope) = (values[age].unsigned_abs(), values[age].abs_diff(values[age + 1]));
        (area, path, peak, steepest) = (area + size, path + slope, size.max(peak), slope.max(steepest));
    }
    // For a sine, summed amplitude divided by summed slope equals the half period divided by pi.
    let half_period = (area * 22 / 7 + path / 2).checked_div(path)?;
    if peak < SMALLEST || !(SHORTEST..=longest).contains(&half_period) {
        return None;
    }
    if matches!(context, Context::PulseStopped) {
        steepest = steepest.min(SPIKE * path / HZ);
    }
    let (mut leaked, mut flat) = (0, 0);
    for age in 0..SECOND {
        let earlier = values[age + half_period as usize];
        leaked += (values[age] + earlier).unsigned_abs();
        area += earlier.unsigned_abs();
        flat += u32::from(values[age].abs_diff(values[age + 1]) * FLAT_PART < steepest);
    }
    Some((100 * leaked / area + 100 * flat / HZ + NOISE * NOISY.saturating_sub(half_period)).cast_signed())
}
