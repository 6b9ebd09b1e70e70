//! Exports detections and reference data as CSV files for `score.py`, with a manifest for `score.py run`.
//!
//! `DIR/folder/name.csv` has the columns `time_s,type,value,quality`. The types are `beat`; `hr`, from the ECG or,
//! without one, from the PPG; `pulse`, from the PPG of a record that has both; `spo2`; `rr`; and `alarm_on` and
//! `alarm_off` for a saturation below 90 %. Times are corrected for the firmware's delay, except for alarms. Beats that
//! the firmware does not trust have quality 0 and are omitted from `name.trusted.csv`.

use std::{
    fmt::Write as _,
    fs, io,
    path::{Path, PathBuf},
};

use super::{
    play::{Playback, Quantity, Value},
    record::{Collection, Record},
    score::{DESATURATION, Series, TrueBeats},
};

/// Writes detections to an export directory.
#[derive(Debug)]
pub struct Export {
    folder: PathBuf,
    manifest: String,
}

impl Export {
    /// Creates the export directory.
    ///
    /// # Errors
    /// Fails on an I/O error, or if the path contains a comma or newline, which the manifest cannot represent.
    pub fn to(folder: &Path) -> io::Result<Self> {
        if folder.to_string_lossy().contains([',', '\n']) {
            return Err(io::Error::other(
                "the manifest cannot list a path with a comma or newline; choose another directory",
            ));
        }
        fs::create_dir_all(folder)?;
        Ok(Self { folder: folder.canonicalize()?, manifest: String::new() })
    }

    /// Writes a record's detections and reference data.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn add(&mut self, record: &Record, played: &Playback) -> io::Result<()> {
        let path = |suffix: &str| self.folder.join(format!("{}{suffix}", record.name));
        let detections = path(".csv");
        if let Some(folder) = detections.parent() {
            fs::create_dir_all(folder)?;
        }
        let rows = rows(record, played);
        fs::write(&detections, table(&rows))?;
        let (mut lines, truth) = (Vec::new(), &record.truth);
        if let Some(beats) = &truth.beats {
            let (trusted, reference) = (path(".trusted.csv"), path(".beats.csv"));
            fs::write(&trusted, table(rows.iter().filter(|row| row.0 != "beat" || row.1.quality > 0)))?;
            fs::write(&reference, beats_table(beats))?;
            for detections in [&detections, &trusted] {
                lines.push(line("beats", detections, &reference, &format!("--skip,{}", beats.span().0)));
            }
        }
        let skip = if record.collection == Collection::Clips { 0 } else { 30 };
        for (quantity, truth) in [
            (Quantity::HeartRate, &truth.heart_rate),
            (Quantity::PulseRate, &truth.pulse_rate),
            (Quantity::Spo2, &truth.spo2),
            (Quantity::Respiration, &truth.respiration),
        ] {
            let Some(truth) = truth else { continue };
            let kind = kind(quantity, record);
            let reference = path(&format!(".{kind}.ref.csv"));
            fs::write(&reference, series_table(truth))?;
            let arguments = format!("--type,{kind},--ref-col,value,--skip,{skip}");
            lines.push(line("trend", &detections, &reference, &arguments));
            if quantity == Quantity::Spo2 && record.collection == Collection::Desaturation {
                let rule = DESATURATION;
                let arguments = format!(
                    "--ref-col,value,--below,{},--clear,{},--hold,{},--within,{}",
                    rule.below, rule.clear, rule.hold, rule.within
                );
                lines.push(line("alarm", &detections, &reference, &arguments));
            }
        }
        self.manifest.extend(lines);
        Ok(())
    }

    /// Writes `manifest.csv`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn finish(self) -> io::Result<()> {
        fs::write(self.folder.join("manifest.csv"), self.manifest)
    }
}

fn line(mode: &str, detections: &Path, reference: &Path, arguments: &str) -> String {
    format!("{mode},{},{},{arguments}\n", detections.display(), reference.display())
}

/// Returns a quantity's name in the `type` column of a record's CSV file.
const fn kind(quantity: Quantity, record: &Record) -> &'static str {
    match quantity {
        Quantity::PulseRate if record.signals.ecg.is_some() => "pulse",
        Quantity::HeartRate | Quantity::PulseRate => "hr",
        Quantity::Spo2 => "spo2",
        Quantity::Respiration => "rr",
    }
}

fn rows(record: &Record, played: &Playback) -> Vec<(&'static str, Value)> {
    let beats = played.beats.iter().map(|beat| {
        ("beat", Value { time: beat.time, value: 1.0, quality: if beat.trusted { 100 } else { 0 } })
    });
    let values = Quantity::ALL.into_iter().flat_map(|quantity| {
        played.values(quantity).into_iter().map(move |value| (kind(quantity, record), value))
    });
    let alarms = played.desaturation_alarms().into_iter().map(|(time, on)| {
        (if on { "alarm_on" } else { "alarm_off" }, Value { time, value: DESATURATION.below, quality: 100 })
    });
    let mut rows: Vec<(&'static str, Value)> = beats.chain(values).chain(alarms).collect();
    rows.sort_by(|a, b| a.1.time.total_cmp(&b.1.time));
    rows
}

fn table<'a>(rows: impl IntoIterator<Item = &'a (&'static str, Value)>) -> String {
    let mut text = String::from("time_s,type,value,quality\n");
    for (kind, Value { time, value, quality }) in rows {
        // Writing to a string does not fail.
        writeln!(text, "{time},{kind},{value},{quality}").ok();
    }
    text
}

fn beats_table(truth: &TrueBeats) -> String {
    let flutter = truth.excluded.iter().flat_map(|(from, to)| [(*from, "["), (*to, "]")]);
    let mut rows: Vec<(f64, &str)> = truth.beats.iter().map(|time| (*time, "N")).chain(flutter).collect();
    rows.sort_by(|a, b| a.0.total_cmp(&b.0));
    let lines = rows.into_iter().map(|(time, symbol)| format!("{time},{symbol}\n"));
    std::iter::once("time_s,symbol\n".to_owned()).chain(lines).collect()
}

fn series_table(truth: &Series) -> String {
    let lines = truth.points().iter().map(|(time, value)| format!("{time},{value}\n"));
    std::iter::once("t_s,value\n".to_owned()).chain(lines).collect()
}
