//! Vitalward's recording format, and the conversion of imported signals to it. A file has a text header followed by
//! samples.
//!
//! Files are untrusted, so every field is bounded and inconsistencies are rejected.
//!
//! ```text
//! vitalward-recording 1          first line, exactly
//! title: ...                     free text; also `origin` and `licence`, all three required
//! kind: ecg | ppg
//! rate-hz: 360                   100..=500 for ecg, 25..=125 for ppg
//! zero: 1024                     raw value that means 0
//! step: 5                        ecg: microvolts per count; ppg: any unit per count; 1..=1000
//! samples: 108000                rate-hz x 10 (ten seconds) ..= 8000000
//!                                empty line, then exactly that many i16, little endian
//! ```

use std::ops::RangeInclusive;

use super::fault::Fault;

const FIRST_LINE: &str = "vitalward-recording 1";
const MAX_HEADER: usize = 4096;
/// Maximum recording length: six hours at 360 Hz, or 16 MB.
const MAX_SAMPLES: usize = 8_000_000;
const MIN_SECONDS: usize = 10;

/// The type of signal in a recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// One ECG lead, in microvolts.
    Ecg,
    /// An optical pulse wave in arbitrary units. Higher values mean greater blood volume.
    Ppg,
}

/// One recorded signal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recording {
    title: String,
    origin: String,
    licence: String,
    kind: Kind,
    rate_hz: u16,
    zero: i16,
    step: i32,
    samples: Vec<i16>,
    /// Sorted indices of the seconds that have no valid sample.
    gaps: Vec<u64>,
}

impl Kind {
    /// Returns the sample rates, in Hz, that the signal processing supports.
    const fn rates(self) -> RangeInclusive<u16> {
        match self {
            Self::Ecg => 100..=500,
            Self::Ppg => 25..=125,
        }
    }
}

impl Recording {
    /// Record 208 of the MIT-BIH Arrhythmia Database, 5 min, 360 Hz, many ventricular beats, about 100 bpm
    /// (ODC-By 1.0, see recordings/README.md).
    ///
    /// # Errors
    /// None for the file as shipped.
    pub fn shipped_ecg() -> Result<Self, Fault> {
        Self::parse(include_bytes!("../../recordings/mitdb-208.rec"))
    }

    /// PPG of a finger in a driving simulator, 11.4 min, 100 Hz, with artefacts, about 97 bpm (MIT licence, see
    /// recordings/README.md).
    ///
    /// # Errors
    /// None for the file as shipped.
    pub fn shipped_ppg() -> Result<Self, Fault> {
        Self::parse(include_bytes!("../../recordings/heartpy-data3.rec"))
    }

    /// Whether a file starts with the signature of Vitalward's recording format.
    pub(super) fn has_signature(bytes: &[u8]) -> bool {
        strip_bom(bytes).starts_with(b"vitalward-recording")
    }

    /// Parses a file in Vitalward's recording format.
    ///
    /// # Errors
    /// [`Fault`].
    pub fn parse(bytes: &[u8]) -> Result<Self, Fault> {
        let not_one = || {
            Fault::Header(format!("is not a recording: no `{FIRST_LINE}` header within {MAX_HEADER} bytes"))
        };
        let bytes = strip_bom(bytes);
        let window = bytes.get(..MAX_HEADER).unwrap_or(bytes);
        let end = |end: &[u8]| Some(window.windows(end.len()).position(|here| here == end)? + end.len());
        let end = [end(b"\n\n"), end(b"\n\r\n")].into_iter().flatten().min().ok_or_else(not_one)?;
        let (header, data) = bytes.split_at(end);
        let header = std::str::from_utf8(header).map_err(|_| not_one())?;
        if header.lines().next() != Some(FIRST_LINE) {
            return Err(not_one());
        }
        let fields = Fields::parse(header.trim_end())?;
        let (declared, least) = (fields.samples, MIN_SECONDS * usize::from(fields.rate_hz));
        if declared < least || declared.checked_mul(2) != Some(data.len()) {
            let held = data.len();
            return Err(Fault::Header(format!(
                "declares {declared} samples, but has {held} bytes of sample data"
            )));
        }
        let (pairs, _) = data.as_chunks::<2>();
        let samples = pairs.iter().map(|pair| i16::from_le_bytes(*pair)).collect();
        let Fields { title, origin, licence, kind, rate_hz, zero, step, .. } = fields;
        Ok(Self { title, origin, licence, kind, rate_hz, zero, step, samples, gaps: Vec::new() })
    }

    /// Builds a recording from ECG microvolts or pulse wave values, resampling if needed. NaN marks an invalid sample.
    ///
    /// # Errors
    /// [`Fault::Header`] if the sample rate is too low, or the signal is too short or entirely invalid.
    pub(super) fn of(title: String, kind: Kind, rate_hz: f64, mut values: Vec<f64>) -> Result<Self, Fault> {
        let [least, most] = [*kind.rates().start(), *kind.rates().end()].map(f64::from);
        let (taken_hz, seconds) = (rate_hz.round().min(most), values.len() as f64 / rate_hz);
        if taken_hz < least {
            let message =
                format!("has a sample rate of {rate_hz:.1} Hz; this signal needs at least {least} Hz");
            return Err(Fault::Header(message));
        }
        if seconds < MIN_SECONDS as f64 {
            let message = format!("is {seconds:.1} s long; looped playback needs at least {MIN_SECONDS} s");
            return Err(Fault::Header(message));
        }
        // Round a rate that is within 0.1 % of an integer, which is less than a recorder's clock error.
        let rate_hz =
            if (rate_hz.round() - rate_hz).abs() > rate_hz / 1_000.0 { rate_hz } else { rate_hz.round() };
        if (taken_hz - rate_hz).abs() > f64::EPSILON {
            values = resample(&values, rate_hz / taken_hz);
        }
        let is_invalid = |values: &[f64]| values.iter().all(|value| value.is_nan());
        if is_invalid(&values) {
            return Err(Fault::Header("has only invalid samples".into()));
        }
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the sample rate is 25 to 500 Hz, so it fits in a u16"
        )]
        let rate_hz = taken_hz as u16;
        let seconds = (0..).zip(values.chunks(rate_hz.into()));
        let gaps = seconds.filter_map(|(second, values)| is_invalid(values).then_some(second)).collect();
        hold_invalid(&mut values);
        let highest = values.iter().fold(0.0, |highest, value| f64::max(highest, value.abs()));
        let step = (highest / f64::from(i16::MAX)).ceil().clamp(1.0, 1_000.0);
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the scale factor is at most 1000, and out-of-range samples saturate in the cast"
        )]
        let (samples, step) =
            (values.iter().map(|value| (value / step).round() as i16).collect(), step as i32);
        let (origin, licence) = ("user-supplied file".into(), "as for the source file".into());
        Ok(Self { title, origin, licence, kind, rate_hz, zero: 0, step, samples, gaps })
    }

    /// Truncates the recording so that it has at most `seconds` whole seconds.
    pub(super) fn at_most(mut self, seconds: u32) -> Self {
        self.samples.truncate((seconds as usize + 1) * usize::from(self.rate_hz) - 1);
        self
    }

    /// Whether a sample lies in a second in which nothing was recorded.
    pub(super) fn is_gap(&self, place: u64) -> bool {
        self.gaps.binary_search(&(place / u64::from(self.rate_hz))).is_ok()
    }

    /// Returns the recording's title.
    #[must_use]
    pub fn title(&self) -> &str {
        &self.title
    }

    /// Returns the recording's source.
    #[must_use]
    pub fn origin(&self) -> &str {
        &self.origin
    }

    /// Returns the recording's licence.
    #[must_use]
    pub fn licence(&self) -> &str {
        &self.licence
    }

    /// Returns the signal type, ECG or PPG.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns the sample rate in Hz.
    #[must_use]
    pub const fn rate_hz(&self) -> u16 {
        self.rate_hz
    }

    /// Returns the duration in whole seconds, which is at least 10.
    #[must_use]
    pub fn seconds(&self) -> u32 {
        u32::try_from(self.samples.len() / usize::from(self.rate_hz)).unwrap_or(u32::MAX)
    }

    /// Iterates over the samples in physical units (microvolts for an ECG).
    pub fn values(&self) -> impl Iterator<Item = i32> + Clone {
        self.samples.iter().map(|raw| (i32::from(*raw) - i32::from(self.zero)) * self.step)
    }

    /// Returns the mean sample value in physical units.
    pub(super) fn mean(&self) -> i32 {
        let (sum, count) =
            self.values().fold((0_i64, 0), |(sum, count), value| (sum + i64::from(value), count + 1));
        i32::try_from(sum / count.max(1)).unwrap_or(0)
    }

    /// Returns the sample at an index in physical units, or 0 past the end.
    pub(super) fn value(&self, place: u64) -> i32 {
        let raw = usize::try_from(place).ok().and_then(|place| self.samples.get(place));
        raw.map_or(0, |raw| (i32::from(*raw) - i32::from(self.zero)) * self.step)
    }
}

fn strip_bom(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes)
}

/// Resamples by linear interpolation, advancing `step` input samples per output sample.
fn resample(values: &[f64], step: f64) -> Vec<f64> {
    let places = (0_u32..).map(|at| f64::from(at) * step);
    let value = |place: f64| {
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the sample position is never negative, and rounding it down is intended"
        )]
        let here = place as usize;
        let (from, to) = (values.get(here)?, values.get(here + 1)?);
        Some(from + (to - from) * place.fract())
    };
    places.map_while(value).collect()
}

/// Normalises a pulse wave, unless its amplitude and offset already resemble those of the bundled recording.
pub(super) fn normalise_if_needed(pulse: &mut [f64]) {
    const ORDINARY: RangeInclusive<f64> = 50.0..=400.0;
    let (mean, rms) = mean_and_rms(pulse);
    if !ORDINARY.contains(&rms) || mean.abs() > 1_000.0 {
        normalise(pulse, f64::MAX);
    }
}

/// Centres a pulse wave and scales it to a typical finger's amplitude, with a gain of at most `highest_gain`.
pub(super) fn normalise(pulse: &mut [f64], highest_gain: f64) {
    let (mean, rms) = mean_and_rms(pulse);
    let gain = (120.0 / rms).min(highest_gain);
    pulse.iter_mut().for_each(|value| *value = (*value - mean) * gain);
}

fn mean_and_rms(values: &[f64]) -> (f64, f64) {
    let valid = || values.iter().filter(|value| !value.is_nan());
    let count = valid().count().max(1) as f64;
    let mean = valid().sum::<f64>() / count;
    (mean, (valid().map(|value| (value - mean).powi(2)).sum::<f64>() / count).sqrt())
}

/// Replaces each NaN by the previous valid value, or by the first one.
pub(super) fn hold_invalid(values: &mut [f64]) {
    let mut held = values.iter().copied().find(|value| !value.is_nan()).unwrap_or_default();
    for value in values {
        if value.is_nan() {
            *value = held;
        }
        held = *value;
    }
}

/// The validated fields of a recording's header.
struct Fields {
    title: String,
    origin: String,
    licence: String,
    kind: Kind,
    rate_hz: u16,
    zero: i16,
    step: i32,
    samples: usize,
}

impl Fields {
    fn parse(header: &str) -> Result<Self, Fault> {
        let missing = |name: &str| Fault::Header(format!("header field `{name}` is missing"));
        let bad =
            |line: &str| Fault::Header(format!("header line {line:?} is unknown, repeated or out of range"));
        let (mut title, mut origin, mut licence) = (None, None, None);
        let (mut kind, mut rate_hz, mut zero, mut step, mut samples) = (None, None, None, None, None);
        for line in header.lines().skip(1) {
            let accepted = line.split_once(": ").is_some_and(|(name, value)| match name {
                "title" => set(&mut title, Some(value.to_owned())),
                "origin" => set(&mut origin, Some(value.to_owned())),
                "licence" => set(&mut licence, Some(value.to_owned())),
                "kind" => set(
                    &mut kind,
                    match value {
                        "ecg" => Some(Kind::Ecg),
                        "ppg" => Some(Kind::Ppg),
                        _ => None,
                    },
                ),
                "rate-hz" => set(&mut rate_hz, value.parse::<u16>().ok()),
                "zero" => set(&mut zero, value.parse::<i16>().ok()),
                "step" => set(&mut step, value.parse::<i32>().ok().filter(|step| (1..=1000).contains(step))),
                "samples" => {
                    set(&mut samples, value.parse::<usize>().ok().filter(|count| *count <= MAX_SAMPLES))
                }
                _ => false,
            });
            if !accepted {
                return Err(bad(line));
            }
        }
        let kind = kind.ok_or_else(|| missing("kind"))?;
        let rate_hz = rate_hz.ok_or_else(|| missing("rate-hz"))?;
        if !kind.rates().contains(&rate_hz) {
            return Err(bad(&format!("rate-hz: {rate_hz}")));
        }
        Ok(Self {
            title: title.ok_or_else(|| missing("title"))?,
            origin: origin.ok_or_else(|| missing("origin"))?,
            licence: licence.ok_or_else(|| missing("licence"))?,
            kind,
            rate_hz,
            zero: zero.ok_or_else(|| missing("zero"))?,
            step: step.ok_or_else(|| missing("step"))?,
            samples: samples.ok_or_else(|| missing("samples"))?,
        })
    }
}

/// Sets `slot` once. Returns false if it was already set or `value` is `None`.
fn set<T>(slot: &mut Option<T>, value: Option<T>) -> bool {
    slot.is_none() && {
        *slot = value;
        slot.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn file(header: &str, samples: usize) -> Vec<u8> {
        let mut bytes = header.as_bytes().to_vec();
        bytes.extend((0_u16..).take(samples).flat_map(u16::to_le_bytes));
        bytes
    }

    const GOOD: &str = "vitalward-recording 1\ntitle: t\norigin: o\nlicence: l\nkind: ppg\nrate-hz: 50\nzero: 3\nstep: 2\nsamples: 500\n\n";

    #[test]
    fn samples_are_converted_to_physical_units() {
        let recording = Recording::parse(&file(GOOD, 500)).unwrap();
        assert_eq!(recording.values().take(3).collect::<Vec<_>>(), [-6, -4, -2]);
        assert_eq!((recording.seconds(), recording.rate_hz(), recording.kind()), (10, 50, Kind::Ppg));
        assert_eq!((recording.value(499), recording.value(500), recording.value(u64::MAX)), (992, 0, 0));
    }

    #[test]
    fn bundled_recordings_have_expected_metadata() {
        let (ecg, ppg) = (Recording::shipped_ecg().unwrap(), Recording::shipped_ppg().unwrap());
        assert_eq!((ecg.kind(), ecg.rate_hz(), ecg.seconds()), (Kind::Ecg, 360, 300));
        assert_eq!((ppg.kind(), ppg.rate_hz(), ppg.seconds()), (Kind::Ppg, 100, 684));
        assert!(
            ecg.licence().contains("ODC-By")
                && ecg.title().contains("208")
                && ecg.origin().contains("PhysioNet")
        );
        assert!(ppg.licence().contains("MIT"));
        // scipy documents the excerpt: starts -0.245, -0.215, -0.185 mV, mean -0.16510875 mV.
        assert_eq!(ecg.values().take(3).collect::<Vec<_>>(), [-245, -215, -185]);
        assert_eq!(ecg.values().map(i64::from).sum::<i64>(), -17_831_745);
    }

    #[test]
    fn malformed_files_are_rejected_with_a_reason() {
        let refusal =
            |header: &str, samples| Recording::parse(&file(header, samples)).unwrap_err().to_string();
        assert!(refusal(GOOD, 499).contains("declares 500 samples"));
        assert!(refusal(GOOD, 501).contains("declares 500 samples"));
        assert!(refusal(&GOOD.replace("500\n", "499\n"), 499).contains("declares 499"), "below ten seconds");
        assert!(refusal(&GOOD.replace("500\n", "18446744073709551615\n"), 500).contains("out of range"));
        assert!(refusal(&GOOD.replace("step: 2", "step: 2000"), 500).contains("step: 2000"));
        assert!(refusal(&GOOD.replace("zero: 3", "zero: 3\nzero: 4"), 500).contains("zero: 4"));
        assert!(refusal(&GOOD.replace("rate-hz: 50", "rate-hz: 0"), 500).contains("rate-hz: 0"));
        assert!(refusal(&GOOD.replace("kind: ppg", "kind: ecg"), 500).contains("rate-hz: 50"));
        assert!(refusal(&GOOD.replace("origin: o\n", ""), 500).contains("`origin` is missing"));
        assert!(refusal(&GOOD.replace("title: t", "title: t\npath: /etc"), 500).contains("path: /etc"));
        assert!(refusal("vitalward-recording 2\n\n", 0).contains("not a recording"));
        assert!(refusal(&"x".repeat(5000), 0).contains("not a recording"));
    }

    proptest! {
        #[test]
        fn parser_never_panics(tail in proptest::collection::vec(any::<u8>(), 0..300)) {
            let _ = Recording::parse(&tail).is_ok();
            let _ = Recording::parse(&[b"vitalward-recording 1\n", tail.as_slice()].concat()).is_ok();
        }
    }
}
