//! Chooses and scales the signals of a file that the simulated device can play: one ECG lead and one pulse wave.

use std::path::{Path, PathBuf};

use host::file::{read, text};

use super::{
    fault::{BadFile, Fault},
    file::{Kind, Recording, normalise},
    open::{Hints, MAX_FILE, title},
    wfdb::{Header, Signal},
};

/// The signals of a file that are played together.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Record {
    /// The requested signal, or else the first usable one.
    pub main: Recording,
    /// The pulse wave recorded with a main ECG, or the ECG recorded with a main pulse wave, of equal length.
    pub companion: Option<Recording>,
    /// Which signals are played, and why the others are skipped.
    pub summary: String,
}

impl Record {
    /// Reads all usable signals of a WFDB record, or the one signal of any other file.
    ///
    /// # Errors
    /// [`BadFile`], if a signal that would be played is damaged or none is usable.
    pub fn open(path: &Path, hints: &Hints) -> Result<Self, BadFile> {
        if let Some(header) = header_of(path) {
            return Self::of_wfdb(&header, hints);
        }
        let main = Recording::open(path, hints)?;
        Ok(Self { summary: format!("playing the {}", label(main.kind())), main, companion: None })
    }

    pub(super) fn of_wfdb(path: &Path, hints: &Hints) -> Result<Self, BadFile> {
        let header = read_header(path).map_err(|fault| fault.of(path))?;
        let (first, _) = header.signal(hints.signal.as_deref()).map_err(|fault| fault.of(path))?;
        let pace = hints.rate_hz.map_or(1.0, |rate_hz| rate_hz / first.rate_hz);
        let (mut played, mut names, mut skipped) = (Vec::<Recording>::new(), Vec::new(), Vec::new());
        for signal in [first].into_iter().chain(header.signals.iter().filter(|signal| *signal != first)) {
            let name = format!("{:?}", signal.name);
            let Some(kind) = signal.kind() else {
                skipped.push(format!("{name} (the device has no such sensor)"));
                continue;
            };
            if played.iter().any(|other| other.kind() == kind) {
                skipped.push(format!("{name} (the device plays only one {})", label(kind)));
                continue;
            }
            let data = path.with_file_name(&signal.file);
            let values =
                read(&data, MAX_FILE).map_err(Fault::from).and_then(|bytes| header.values(signal, &bytes));
            let mut values = values.map_err(|fault| fault.of(&data))?;
            if kind == Kind::Ppg {
                normalise(&mut values, highest_gain(signal));
            }
            match Recording::of(title(path), kind, signal.rate_hz * pace, values) {
                Ok(recording) => {
                    played.push(recording);
                    names.push(format!("{name} as the {}", label(kind)));
                }
                Err(fault) if signal == first && hints.signal.is_some() => return Err(fault.of(&data)),
                Err(fault) => skipped.push(format!("{name} ({fault})")),
            }
        }
        let seconds = played.iter().map(Recording::seconds).min().unwrap_or_default();
        let mut played = played.into_iter().map(|recording| recording.at_most(seconds));
        let skipped = skipped.join(", ");
        let main = played
            .next()
            .ok_or_else(|| Fault::Header(format!("has no usable signal: {skipped}")).of(path))?;
        let skipping = if skipped.is_empty() { "" } else { "; skipping " };
        let summary = format!("playing {}{skipping}{skipped}", names.join(" and "));
        Ok(Self { main, companion: played.next(), summary })
    }
}

/// Returns the path of a WFDB record's header, given the record's name or any of its files.
pub(super) fn header_of(path: &Path) -> Option<PathBuf> {
    let header = path.with_extension("hea");
    match path.extension().unwrap_or_default().to_ascii_lowercase().to_str()? {
        "hea" => Some(path.to_owned()),
        "dat" | "mat" | "atr" => Some(header),
        "" if !path.exists() && header.exists() => Some(header),
        _ => None,
    }
}

/// Reads and parses a WFDB header file, decoding it as Latin-1 if it is not Unicode.
fn read_header(path: &Path) -> Result<Header, Fault> {
    let bytes = read(path, MAX_FILE)?;
    Header::parse(&text(&bytes).unwrap_or_else(|_| bytes.iter().copied().map(char::from).collect()))
}

/// Limits the amplification of a pulse wave, so that the noise of a pulseless finger does not become a pulse.
fn highest_gain(signal: &Signal) -> f64 {
    /// Maximum gain per unit for a monitor's pulse trace, which spans about 1 NU or 1 mV.
    const PER_TRACE: f64 = 2_400.0;
    /// Maximum gain per ADC count, which gives a similar limit for an 8-bit trace.
    const PER_COUNT: f64 = 10.0;
    let is_trace = ["NU", "mV"].iter().any(|unit| signal.unit.eq_ignore_ascii_case(unit));
    let per_unit = (PER_COUNT * signal.gain).min(if is_trace { PER_TRACE } else { f64::MAX });
    per_unit / signal.per_unit()
}

const fn label(kind: Kind) -> &'static str {
    match kind {
        Kind::Ecg => "ECG lead",
        Kind::Ppg => "pulse wave",
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use wearable_core::dsp::ecg::Electrodes;

    use super::*;
    use crate::{patient::Patient, recording::Signals, scenario::Scenario};

    const II: (&str, &str) = ("1e+03/mV", "II");
    const PLETH: (&str, &str) = ("1.2e+04/NU", "PLETH");

    /// Builds a 20 s, 250 Hz WFDB record in the layout of the 2015 PhysioNet Challenge, with unsigned checksums.
    fn files(signals: &[(&str, &str)], value: impl Fn(usize, i16) -> i16) -> (String, Vec<u8>) {
        let mut header = format!(" # comment\r\nr {} 250 5000 8:26:04\r\n", signals.len());
        for (place, (gain, name)) in signals.iter().enumerate() {
            let sum = (0..5_000).map(|at| value(place, at)).fold(0, i16::wrapping_add).cast_unsigned();
            header += &format!("r.mat 16+24 {gain} 16 0 0 {sum} 0 {name}\r\n");
        }
        let places = (0..5_000).flat_map(|at| (0..signals.len()).map(move |place| (place, at)));
        (
            header,
            [0; 24]
                .into_iter()
                .chain(places.flat_map(|(place, at)| value(place, at).to_le_bytes()))
                .collect(),
        )
    }

    fn open((header, data): (String, Vec<u8>), signal: Option<&str>) -> Result<Record, BadFile> {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("r.hea"), [header.as_bytes(), b"#5 \xb5V\r\n"].concat()).unwrap();
        fs::write(folder.path().join("r.mat"), data).unwrap();
        Record::open(&folder.path().join("r"), &Hints { signal: signal.map(Into::into), rate_hz: None })
    }

    fn played(record: Record, seconds: usize) -> Vec<Signals> {
        let mut scenario = Scenario::default();
        scenario.recordings.extend(record.companion);
        let mut patient = Patient::new(Some(record.main), scenario, Some(5)).unwrap();
        (0..seconds).map(|_| patient.next_second().signals).collect()
    }

    fn seconds_with(played: &[Signals], is: impl Fn(&Signals) -> bool) -> Vec<u32> {
        played.iter().filter(|signals| is(signals)).map(|signals| signals.second).collect()
    }

    #[test]
    fn ecg_and_pulse_play_in_sync_and_skipped_are_listed() {
        let signals = [("2000", "RESP"), ("20", "ABP"), II, ("1/uV", "V"), PLETH];
        let files = files(&signals, |_, at| if at / 250 == 7 { 900 } else { 0 });
        let other = open(files.clone(), Some("v")).unwrap().summary;
        assert!(other.starts_with("playing \"V\" as the ECG lead and \"PLETH\""), "{other}");
        let record = open(files, None).unwrap();
        for part in
            ["playing \"II\"", "skipping \"RESP\" (the device has no", "\"V\" (the device plays only one"]
        {
            assert!(record.summary.contains(part), "{}", record.summary);
        }
        let played = played(record, 50);
        assert_eq!(seconds_with(&played, |signals| signals.ecg[9] == 900), [7, 27, 47]);
        assert_eq!(seconds_with(&played, |signals| signals.light[9] != played[0].light[9]), [7, 27, 47]);
    }

    #[test]
    fn a_nearly_flat_pulse_wave_stays_flat() {
        for (counts, expected) in [(0, 0), (10, 2), (100, 20), (3_000, 120)] {
            let record = open(files(&[PLETH], |_, at| if at % 250 < 125 { counts } else { -counts }), None);
            assert_eq!(record.unwrap().main.values().max(), Some(expected));
        }
    }

    #[test]
    fn invalid_samples_are_bridged_or_become_a_detached_sensor() {
        let value = |place, at| match (place, at) {
            (0, _) | (_, 100..110) | (1, 500..1_000) | (2, 2_000..2_250) => i16::MIN,
            _ => 40,
        };
        let record = open(files(&[("200", "I"), II, PLETH], value), None).unwrap();
        assert!(record.summary.contains("\"I\" (has only invalid samples)"), "{}", record.summary);
        let played = played(record, 20);
        assert_eq!(played[0].ecg, [40; 250]);
        assert_eq!(seconds_with(&played, |signals| signals.electrodes == Electrodes::Off), [2, 3]);
        assert_eq!(seconds_with(&played, |signals| signals.light[0][1] < 2_000), [8]);
    }

    #[test]
    fn skew_and_padding_are_understood() {
        let (header, mut data) = files(&[II], |_, at| at);
        data.extend([0; 3]);
        let ecg = open((header.replace("16+", "16:4+"), data), None).unwrap().main;
        assert_eq!((ecg.value(0), ecg.seconds()), (4, 20));
    }

    #[test]
    fn an_error_names_its_cause() {
        let (header, data) = files(&[II], |_, _| 8);
        let data = data.as_slice();
        for (header, data, cause) in [
            (header.clone(), &data[..9_000], "r.mat: is truncated"),
            (header.replace("40000", "40001"), data, "checksum"),
            (header.replace("r.mat", "s.mat"), data, "s.mat: cannot be read"),
            (header.replace("16+24", "516"), data, "format \"516\" is not supported"),
            (header.replace("r 1", "r/2 1"), data, "several segments"),
            (header.replace(" 250 ", " 50 "), data, "needs at least 100"),
        ] {
            let error = open((header, data.to_vec()), None).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
