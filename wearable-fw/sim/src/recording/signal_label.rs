//! Infers a signal's type, unit and sample rate from a column name, lead name, file comment or command-line hint.

use host::table::number;

use super::{fault::Fault, file::Kind};

/// Names of signals that may be recorded in volts but are not an ECG.
const NON_ECG_SIGNALS: &[&str] =
    &["eeg", "emg", "eog", "resp", "respiration", "abp", "art", "bp", "cvp", "pap", "icp", "co2", "spo2"];
const LIGHT: &[&str] = &["ir", "infrared", "red"];
const PULSE: &[&str] = &["ppg", "pleth"];
const TIMES: &[&str] = &["t", "time", "timestamp", "seconds"];
const NUMBERS: &[&str] = &["number", "sample", "index"];
/// Voltage units, each with its size in microvolts.
const VOLTS: [(&str, f64); 5] = [("uv", 1.0), ("µv", 1.0), ("μv", 1.0), ("mv", 1e3), ("v", 1e6)];

/// A signal's label, split into lower-case words for matching.
#[derive(Clone, Debug)]
pub(super) struct SignalLabel {
    label: String,
    words: Vec<String>,
}

impl SignalLabel {
    pub(super) fn new(parts: &[&str]) -> Self {
        let label = parts.join(" ").trim().to_owned();
        let lower = label.to_lowercase();
        let words = lower.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
        Self { words: words.map(str::to_owned).collect(), label }
    }

    /// Combines this label with another description of the same signal.
    pub(super) fn and(&self, other: &Self) -> Self {
        Self::new(&[&self.label, &other.label])
    }

    fn is(&self, any: &[&str]) -> bool {
        self.words.iter().any(|word| any.contains(&word.as_str()))
    }

    pub(super) fn is_time(&self) -> bool {
        self.is(TIMES)
    }

    /// Whether the label denotes a column of sample numbers.
    pub(super) fn is_number(&self) -> bool {
        self.is(NUMBERS)
    }

    /// Returns the factor that converts an ECG to microvolts, or makes a pulse wave rise with blood volume.
    pub(super) fn scale(&self, kind: Kind) -> Result<f64, Fault> {
        match kind {
            // Invert raw light intensity, because more blood absorbs more light.
            Kind::Ppg => Ok(if self.is(LIGHT) { -1.0 } else { 1.0 }),
            Kind::Ecg => self.microvolts().ok_or_else(|| {
                let message =
                    "does not specify the unit of its ECG. Add it after the signal's name: \"ecg mV\" or \"ecg uV\"";
                Fault::Header(format!("{message} (for a file with one signal, you can pass this to --recording-signal)"))
            }),
        }
    }

    pub(super) fn kind(&self) -> Option<Kind> {
        if self.is(PULSE) || self.is(LIGHT) {
            Some(Kind::Ppg)
        } else if self.is(&["ecg", "ekg"]) || (self.microvolts().is_some() && !self.is(NON_ECG_SIGNALS)) {
            Some(Kind::Ecg)
        } else {
            None
        }
    }

    /// Returns the size of the label's voltage unit in microvolts, if it names one.
    pub(super) fn microvolts(&self) -> Option<f64> {
        VOLTS.iter().find(|(unit, _)| self.is(&[unit])).map(|(_, microvolts)| *microvolts)
    }

    /// Extracts a sample rate from text such as `256 Hz` or `fs_hz=64.1`.
    pub(super) fn rate_hz(&self) -> Option<f64> {
        let lower = self.label.to_lowercase();
        let (before, after) = lower.split_once("hz")?;
        let is_other = |c: char| !(c.is_ascii_digit() || c == '.');
        let [before, after] = [
            before.trim_end().rsplit(is_other).next(),
            after.get(1..).unwrap_or_default().split(is_other).next(),
        ];
        [before, after].into_iter().flatten().find_map(number).filter(|rate| (1.0..=10_000.0).contains(rate))
    }
}

/// Returns the index and type of the signal whose name matches `wanted`, or else of the first signal of that type.
pub(super) fn choose(signals: &[&SignalLabel], wanted: Option<&str>) -> Result<(usize, Kind), Fault> {
    let wanted = SignalLabel::new(&[wanted.unwrap_or_default()]);
    let known = signals.iter().enumerate().filter_map(|(at, signal)| Some((at, *signal, signal.kind()?)));
    let its_words = |signal: &SignalLabel| wanted.words.iter().all(|word| signal.words.contains(word));
    let its_kind = wanted.kind().filter(|_| wanted.words.len() == 1);
    let found = known.clone().find(|(_, signal, _)| its_words(signal));
    let found = found.or_else(|| known.clone().find(|(.., kind)| Some(*kind) == its_kind));
    found.map(|(at, _, kind)| (at, kind)).ok_or_else(|| {
        let names = signals.iter().map(|signal| format!("{:?}", signal.label)).collect::<Vec<_>>().join(", ");
        Fault::Header(match (signals.len(), wanted.words.is_empty()) {
            (1, _) => "does not specify its signal type: add --recording-signal ppg (or \"ecg mV\")".into(),
            (_, true) => format!("has no signal labelled as an ECG or a pulse wave (ppg); it has {names}"),
            (_, false) => format!("has no ECG or pulse wave named {:?}; it has {names}", wanted.label),
        })
    })
}
