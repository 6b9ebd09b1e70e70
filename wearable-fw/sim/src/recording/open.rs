//! Detects a file's format (Vitalward, WFDB or a table such as CSV) and loads it as a [`Recording`].
//!
//! Missing metadata is never guessed. The error asks the user to supply it.

use std::path::Path;

use host::{
    file::{read, text},
    table::{StringRecord, Table, finite, number},
};

use super::{
    fault::{BadFile, Fault},
    file::{Kind, Recording, normalise_if_needed},
    record::{Record, header_of},
    signal_label::{SignalLabel, choose},
};

/// Maximum file size in bytes, enough for hours of CSV or a day of WFDB.
pub const MAX_FILE: usize = 64 << 20;

/// User-supplied metadata that a recording file lacks.
#[derive(Clone, Debug, Default)]
pub struct Hints {
    /// The sample rate in Hz.
    pub rate_hz: Option<f64>,
    /// The name of the signal to use (`V5`), or the type and unit of the file's only signal (`ecg mV`).
    pub signal: Option<String>,
}

impl Recording {
    /// Reads a recording in any supported format.
    ///
    /// # Errors
    /// [`BadFile`] if the file is invalid, lacks metadata or exceeds 64 MiB.
    pub fn open(path: &Path, hints: &Hints) -> Result<Self, BadFile> {
        if let Some(header) = header_of(path) {
            return Record::of_wfdb(&header, hints).map(|record| record.main);
        }
        let opened = read(path, MAX_FILE).map_err(Fault::from).and_then(|bytes| {
            if Self::has_signature(&bytes) {
                return Self::parse(&bytes);
            }
            let text = text(&bytes).map_err(|error| {
                let message = "is not a Vitalward recording, WFDB record (.hea) or table";
                Fault::Header(format!("{message}: {error}"))
            })?;
            of_table(&text, title(path), hints)
        });
        opened.map_err(|fault| fault.of(path))
    }
}

pub(super) fn title(path: &Path) -> String {
    path.file_stem().map(|stem| stem.to_string_lossy().into_owned()).unwrap_or_default()
}

type Row = (usize, StringRecord);

fn of_table(text: &str, title: String, hints: &Hints) -> Result<Recording, Fault> {
    let table = Table::parse(text)?;
    let remarks: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix('#')).take(20).collect();
    let remarks = SignalLabel::new(&remarks);
    // Rows before the first numeric row are headers, with titles, column names or units.
    let has_number = |(_, row): &Row| row.iter().any(|cell| number(cell).is_some());
    let begin = table.rows().iter().position(has_number).unwrap_or_else(|| table.rows().len());
    let (head, rows) = table.rows().split_at(begin);
    let width = rows.first().map_or(0, |(_, row)| row.len());
    let name = |place: usize| -> SignalLabel {
        let heads = head.iter().filter(|(_, row)| row.len() == width);
        SignalLabel::new(&heads.filter_map(|(_, row)| row.get(place)).collect::<Vec<_>>())
    };
    let column = |place: usize| -> Result<Vec<f64>, Fault> {
        rows.iter().map(|(line, row)| Ok(finite(*line, row.get(place).unwrap_or_default())?)).collect()
    };
    let names: Vec<(usize, SignalLabel)> = (0..width).map(|place| (place, name(place))).collect();
    let (about, mut signals): (Vec<_>, Vec<_>) =
        names.into_iter().partition(|(_, name)| name.is_time() || name.is_number());
    if let [(_, only)] = signals.as_mut_slice() {
        *only = only.and(&remarks).and(&SignalLabel::new(&[hints.signal.as_deref().unwrap_or_default()]));
    }
    for (place, _) in about.iter().filter(|(_, name)| name.is_number()) {
        check_consecutive(rows, &column(*place)?)?;
    }
    // Skip time columns that are not numeric, such as formatted dates.
    let times = about.iter().filter(|(_, name)| name.is_time()).find_map(|(place, _)| column(*place).ok());
    let mut numeric = about.iter().filter(|(place, name)| {
        name.is_time() && rows.iter().any(|(_, row)| row.get(*place).and_then(number).is_some())
    });
    if let (None, None, Some((place, _))) =
        (&times, hints.rate_hz.or_else(|| remarks.rate_hz()), numeric.next())
    {
        // Name the line whose time is missing.
        column(*place)?;
    }
    let rate_hz = match (hints.rate_hz, times) {
        (None, Some(times)) => Some(rate_of(rows, &times)?),
        (given, _) => given.or_else(|| remarks.rate_hz()),
    };
    let chosen = choose(&signals.iter().map(|(_, name)| name).collect::<Vec<_>>(), hints.signal.as_deref());
    let (Some(rate_hz), Ok((chosen, kind))) = (rate_hz, &chosen) else {
        return Err(missing_metadata(rate_hz, chosen.err()));
    };
    let Some((place, named)) = signals.get(*chosen) else { return Err(Fault::Empty) };
    let scale = named.scale(*kind)?;
    let mut values: Vec<f64> = column(*place)?.into_iter().map(|value| value * scale).collect();
    if *kind == Kind::Ppg {
        normalise_if_needed(&mut values);
    }
    Recording::of(title, *kind, rate_hz, values)
}

/// Builds the error that asks for a table's missing sample rate or signal type.
fn missing_metadata(rate_hz: Option<f64>, signal: Option<Fault>) -> Fault {
    let rate = "has neither a sample rate nor a time column: add --recording-rate HZ";
    let all = [signal.map(|fault| fault.to_string()), rate_hz.is_none().then(|| rate.to_owned())];
    let all = all.into_iter().flatten().collect::<Vec<_>>().join("; it ");
    Fault::Header(format!(
        "{all}. Or begin the file with a line such as \"# ppg, 25 Hz\" or \"# ecg, 250 Hz, mV\""
    ))
}

/// Derives the sample rate from timestamps. Their unit (s, ms, us or ns) is the one that gives a plausible rate.
fn rate_of(rows: &[Row], times: &[f64]) -> Result<f64, Fault> {
    let (Some(first), Some(last)) = (times.first(), times.last()) else { return Err(Fault::Empty) };
    let step = (last - first) / (times.len() as f64 - 1.0).max(1.0);
    let rates = [1.0, 1e3, 1e6, 1e9].map(|in_a_second| in_a_second / step);
    let rate_hz = rates.into_iter().find(|rate| (15.0..=10_000.0).contains(rate)).ok_or_else(|| {
        Fault::Header(format!(
            "has timestamps {step} apart, which gives no plausible ECG or pulse sample rate"
        ))
    })?;
    // A timestamp more than 1/8 s from its expected value cannot be explained by clock jitter.
    let off = |(at, time): (usize, &f64)| (time - first - step * at as f64).abs() / step > rate_hz / 8.0;
    match times.iter().enumerate().position(off).and_then(|at| rows.get(at)) {
        Some((line, _)) => {
            let what = "timestamps are unevenly spaced: samples are missing or duplicated".into();
            Err(Fault::Line { line: *line, what })
        }
        None => Ok(rate_hz),
    }
}

fn check_consecutive(rows: &[Row], numbers: &[f64]) -> Result<(), Fault> {
    let gap = numbers.windows(2).position(|pair| matches!(pair, [one, next] if next - one != 1.0));
    match gap.and_then(|at| Some((rows.get(at + 1)?, numbers.get(at)?))) {
        Some(((line, _), before)) => Err(Fault::Line {
            line: *line,
            what: format!("does not follow sample {before}: samples are missing"),
        }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recording::wfdb;
    use proptest::prelude::*;

    /// Generates 12 s of a sine wave at 75 cycles per minute, with amplitude 400.
    fn wave(rate_hz: f64) -> impl Iterator<Item = (f64, i16)> {
        let times = (0_u32..).map(move |at| f64::from(at) / rate_hz).take_while(|time| *time < 12.0);
        #[expect(clippy::cast_possible_truncation, reason = "values are -400 to 400")]
        times.map(|time| (time, (400.0 * (std::f64::consts::TAU * time / 0.8).sin()).round() as i16))
    }

    fn table(head: &str, rate_hz: f64, row: impl Fn(f64, i16) -> String) -> String {
        wave(rate_hz).fold(head.to_owned(), |text, (time, value)| text + &row(time, value) + "\n")
    }

    fn read_as(text: &str, rate_hz: Option<f64>, signal: &str) -> Result<Recording, String> {
        let signal = Some(signal.to_owned()).filter(|signal| !signal.is_empty());
        of_table(text, String::new(), &Hints { rate_hz, signal }).map_err(|fault| fault.to_string())
    }

    #[track_caller]
    fn is_wave(recording: &Recording, kind: Kind, rate_hz: u16, scale: i32) {
        assert_eq!((recording.kind(), recording.rate_hz(), recording.seconds()), (kind, rate_hz, 12));
        let expected = wave(rate_hz.into()).map(|(_, value)| i32::from(value) * scale);
        assert_eq!(recording.values().collect::<Vec<_>>(), expected.collect::<Vec<_>>());
    }

    #[test]
    fn sample_rate_is_derived_from_any_time_unit() {
        let times = |name: &str, in_a_second: f64| {
            table(&format!("{name},ppg\n"), 25.0, |time, value| format!("{},{value}", time * in_a_second))
        };
        for text in
            [times("time_s", 1.0), times("t", 1e3), times("Timestamp [us]", 1e6), times("time ns", 1e9)]
        {
            is_wave(&read_as(&text, None, "").unwrap(), Kind::Ppg, 25, 1);
        }
        let of_a_strap = table("Phone timestamp;sensor timestamp [ns];ecg [uV]\n", 130.0, |time, value| {
            format!("2026-01-05T08:00:{time:06.3};{:.0};{value}", time * 1e9)
        });
        is_wave(&read_as(&of_a_strap, None, "").unwrap(), Kind::Ecg, 130, 1);
    }

    #[test]
    fn missing_metadata_error_names_the_flag() {
        let bare = table("", 25.0, |_, value| value.to_string());
        let refused = read_as(&bare, None, "").unwrap_err();
        assert!(
            refused.contains("--recording-signal") && refused.contains("--recording-rate HZ"),
            "{refused}"
        );
        let refused = read_as(&bare, None, "ppg").unwrap_err();
        assert!(
            !refused.contains("--recording-signal") && refused.contains("--recording-rate HZ"),
            "{refused}"
        );
        is_wave(&read_as(&bare, Some(25.0), "ppg").unwrap(), Kind::Ppg, 25, 1);
        is_wave(&read_as(&format!("# ppg, 25 Hz\n{bare}"), None, "").unwrap(), Kind::Ppg, 25, 1);
        let refused = read_as(&bare, Some(125.0), "ecg").unwrap_err();
        assert!(refused.contains("unit"), "{refused}");
    }

    #[test]
    fn gateway_waveform_export_can_be_read() {
        let of_gateway = |head: &str| {
            let rows = wave(256.0).zip(768..).map(|((_, value), number)| format!("{number},{value}\n"));
            format!("{head}\nnumber,value\n{}", rows.collect::<String>())
        };
        let ecg = of_gateway("# ecg, 256 Hz, uV SIMULATED");
        is_wave(&read_as(&ecg, None, "").unwrap(), Kind::Ecg, 256, 1);
        let light = of_gateway("# ppg-infrared, 100 Hz, 1 SIMULATED");
        let light = read_as(&light, None, "").unwrap();
        assert!(light.kind() == Kind::Ppg && light.value(5) < 0, "light intensity must be inverted");
        let (before, after) = ecg.split_at(ecg.find("\n800,").unwrap());
        let cut = format!("{before}{}", &after[after.find("\n805,").unwrap()..]);
        let refused = read_as(&cut, None, "").unwrap_err();
        assert!(refused.contains("does not follow sample 799"), "{refused}");
    }

    #[test]
    fn column_is_selected_by_name() {
        let text = table("time,I,V5,pleth\ns,mV,mV,NU\n", 250.0, |time, value| {
            format!("{time},0,{},{}", f64::from(value) / 1e3, f64::from(value) / 1e6)
        });
        is_wave(&read_as(&text, None, "v5").unwrap(), Kind::Ecg, 250, 1);
        assert_eq!(read_as(&text, None, "").unwrap().values().max(), Some(0), "the default is the first ECG");
        let pulse = read_as(&text, None, "ppg").unwrap();
        assert_eq!((pulse.kind(), pulse.rate_hz()), (Kind::Ppg, 125));
        assert!(pulse.values().max() > Some(150), "a small pulse wave must be normalised");
        let refused = read_as(&text, None, "V9").unwrap_err();
        assert!(refused.contains("\"V9\"") && refused.contains("\"V5 mV\""), "{refused}");
    }

    #[test]
    fn gaps_short_duration_and_low_rate_are_rejected() {
        let text = table("t,ppg\n", 25.0, |time, value| {
            format!("{},{value}", if time < 6.0 { time } else { time + 2.0 })
        });
        assert!(read_as(&text, None, "").unwrap_err().contains("samples are missing"));
        let text = table("t,ppg\n", 25.0, |time, value| format!("{time},{value}"));
        let short = text.lines().take(100).collect::<Vec<_>>().join("\n");
        assert!(read_as(&short, None, "").unwrap_err().contains("at least 10 s"));
        assert!(read_as(&text, Some(10.0), "").unwrap_err().contains("at least 25"));
        for nothing in ["", "# ecg, 256 Hz, uV\n", "a,b\nc,d\n"] {
            assert!(read_as(nothing, None, "").is_err(), "{nothing}");
        }
    }

    #[test]
    fn file_format_is_detected() {
        let folder = tempfile::tempdir().unwrap();
        let put = |name: &str, bytes: &[u8]| {
            std::fs::write(folder.path().join(name), bytes).unwrap();
            Recording::open(&folder.path().join(name), &Hints::default())
        };
        let head = "vitalward-recording 1\ntitle: t\norigin: o\nlicence: l\nkind: ppg\nrate-hz: 25\nzero: 0\nstep: 1\nsamples: 300\n\n";
        let bytes: Vec<u8> = wave(25.0).flat_map(|(_, value)| value.to_le_bytes()).collect();
        for head in [head.to_owned(), head.replace('\n', "\r\n"), format!("\u{feff}{head}")] {
            is_wave(&put("own.rec", &[head.as_bytes(), &bytes].concat()).unwrap(), Kind::Ppg, 25, 1);
        }
        let refused = put("picture.png", b"\x89PNG\r\n\x1a\n").unwrap_err().to_string();
        assert!(refused.contains("WFDB record (.hea) or table"), "{refused}");
        let samples: Vec<u8> = wave(125.0).flat_map(|(_, value)| value.to_le_bytes()).collect();
        assert!(put("r.dat", &samples).unwrap_err().to_string().contains("r.hea"));
        let ecg = put("r.hea", b"r 1 125 1500\nr.dat 16 200(0)/mV 16 0 0 7 0 V5\n").unwrap_err().to_string();
        assert!(ecg.contains("checksum"), "{ecg}");
        is_wave(&put("r.hea", b"r 1 125 1500\nr.dat 16 200(0)/mV\n").unwrap(), Kind::Ecg, 125, 5);
        is_wave(&put("r.dat", &samples).unwrap(), Kind::Ecg, 125, 5);
    }

    proptest! {
        #[test]
        fn readers_never_panic(
            words in "(# |ecg|ppg|mV|Hz|25|time|number|,|;|\t|\"|[0-9.eE-]{0,4}|\n){0,60}",
            bytes in proptest::collection::vec(any::<u8>(), 0..300),
        ) {
            read_as(&words, None, "").ok();
            read_as(&words, Some(25.0), "ppg").ok();
            wfdb::annotations(&bytes).ok();
            if let Ok(header) = wfdb::Header::parse(&words) {
                header.signals.iter().for_each(|signal| drop(header.samples(signal, &bytes)));
            }
        }
    }
}
