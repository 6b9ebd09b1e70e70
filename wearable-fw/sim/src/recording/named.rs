//! What is said of a signal in words: in the name of a column or lead, in a remark, on the command line. Owns which words mean
//! an ECG, a pulse wave, a time, a unit or a rate.

use host::table::number;

use super::{fault::Fault, file::Kind};

/// Signals of the body in volts that are no ECG.
const OTHERS: &[&str] =
    &["eeg", "emg", "eog", "resp", "respiration", "abp", "art", "bp", "cvp", "pap", "icp", "co2", "spo2"];
const LIGHT: &[&str] = &["ir", "infrared", "red"];
const PULSE: &[&str] = &["ppg", "pleth"];
const TIMES: &[&str] = &["t", "time", "timestamp", "seconds"];
const NUMBERS: &[&str] = &["number", "sample", "index"];
/// Microvolt in each.
const VOLTS: [(&str, f64); 5] = [("uv", 1.0), ("µv", 1.0), ("μv", 1.0), ("mv", 1e3), ("v", 1e6)];

/// A signal by its words.
#[derive(Clone, Debug)]
pub(super) struct Named {
    said: String,
    words: Vec<String>,
}

impl Named {
    pub(super) fn new(said: &[&str]) -> Self {
        let said = said.join(" ").trim().to_owned();
        let lower = said.to_lowercase();
        let words = lower.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
        Self { words: words.map(str::to_owned).collect(), said }
    }

    /// With what is said elsewhere of the same signal.
    pub(super) fn and(&self, other: &Self) -> Self {
        Self::new(&[&self.said, &other.said])
    }

    fn is(&self, any: &[&str]) -> bool {
        self.words.iter().any(|word| any.contains(&word.as_str()))
    }

    pub(super) fn is_time(&self) -> bool {
        self.is(TIMES)
    }

    /// Whether it counts samples.
    pub(super) fn is_number(&self) -> bool {
        self.is(NUMBERS)
    }

    /// What makes a value microvolts of an ECG, or a pulse wave that is higher the more blood there is.
    pub(super) fn scale(&self, kind: Kind) -> Result<f64, Fault> {
        match kind {
            // More blood takes more light away.
            Kind::Ppg => Ok(if self.is(LIGHT) { -1.0 } else { 1.0 }),
            Kind::Ecg => self.microvolts().ok_or_else(|| {
                let said =
                    "does not say the unit of its ECG. Write it behind the name: \"ecg mV\" or \"ecg uV\"";
                Fault::Header(format!("{said} (--recording-signal does it, too, where there is one signal)"))
            }),
        }
    }

    pub(super) fn kind(&self) -> Option<Kind> {
        if self.is(PULSE) || self.is(LIGHT) {
            Some(Kind::Ppg)
        } else if self.is(&["ecg", "ekg"]) || (self.microvolts().is_some() && !self.is(OTHERS)) {
            Some(Kind::Ecg)
        } else {
            None
        }
    }

    /// Microvolts in its unit.
    pub(super) fn microvolts(&self) -> Option<f64> {
        VOLTS.iter().find(|(unit, _)| self.is(&[unit])).map(|(_, microvolts)| *microvolts)
    }

    /// The number in `256 Hz` or `fs_hz=64.1`.
    pub(super) fn rate_hz(&self) -> Option<f64> {
        let lower = self.said.to_lowercase();
        let (before, after) = lower.split_once("hz")?;
        let is_other = |c: char| !(c.is_ascii_digit() || c == '.');
        let [before, after] = [
            before.trim_end().rsplit(is_other).next(),
            after.get(1..).unwrap_or_default().split(is_other).next(),
        ];
        [before, after].into_iter().flatten().find_map(number).filter(|rate| (1.0..=10_000.0).contains(rate))
    }
}

/// Which signal is meant, and what it is: the one with the wanted words, or the first of the wanted kind.
pub(super) fn choose(signals: &[&Named], wanted: Option<&str>) -> Result<(usize, Kind), Fault> {
    let wanted = Named::new(&[wanted.unwrap_or_default()]);
    let known = signals.iter().enumerate().filter_map(|(at, signal)| Some((at, *signal, signal.kind()?)));
    let its_words = |signal: &Named| wanted.words.iter().all(|word| signal.words.contains(word));
    let its_kind = wanted.kind().filter(|_| wanted.words.len() == 1);
    let found = known.clone().find(|(_, signal, _)| its_words(signal));
    let found = found.or_else(|| known.clone().find(|(.., kind)| Some(*kind) == its_kind));
    found.map(|(at, _, kind)| (at, kind)).ok_or_else(|| {
        let names = signals.iter().map(|signal| format!("{:?}", signal.said)).collect::<Vec<_>>().join(", ");
        Fault::Header(match (signals.len(), wanted.words.is_empty()) {
            (1, _) => "does not say what it is: add --recording-signal ppg (or \"ecg mV\")".into(),
            (_, true) => format!("names no signal as an ECG or a pulse wave (ppg); it has {names}"),
            (_, false) => format!("has no ECG or pulse wave named {:?}; it has {names}", wanted.said),
        })
    })
}
