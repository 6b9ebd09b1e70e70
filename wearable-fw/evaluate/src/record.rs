//! Finds the recordings in a directory and loads their signals and reference data, one record at a time.
//!
//! This module defines the directory layout. [`super::signals`], [`super::truth`] and [`wfdb`] parse the files.
//!
//! | directory | files | channels | reference |
//! |---|---|---|---|
//! | `mitdb`, `mitdb60s` | `.hea` + `.dat` (WFDB) | the first ECG lead | `.beats.csv` or `.atr` |
//! | `nstdb` | `.i16`, 1/200 mV, 360 Hz | ECG with added noise | `.beats.csv` |
//! | `uwoxi` | `.rgb.u16`, camera, 30 Hz | PPG | the subject's `.ref.csv` (name without `_left` or `_right`) |
//! | `oxiwear` | `.csv` | red, infrared, accelerometer | the file's first line |
//! | `troika` | `.ppg2_acc3.i16`, 125 Hz | PPG and accelerometer while running | `.ref.csv` |
//! | `bidmc` | `.ii_pleth_resp.i16`, 125 Hz | ECG, PPG, impedance | `.breaths.csv` |
//! | `cinc2015` | `.i16` + `.txt` | ECG and PPG around an alarm | none |
//!
//! Anything after an underscore in a directory name is ignored.

use std::path::{Path, PathBuf};

use wearable::recording::wfdb;

use super::{
    file::{self, BadFile, Fault},
    signals::{self, Layout, Signals, channel},
    truth::{self, Truth},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::RecordEntry as Found;

/// Maximum number of files per directory, more than any supported data set has.
const MAX_FILES: usize = 10_000;

/// The data set that a recording belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Collection {
    /// The excerpts embedded in the executable.
    Shipped,
    /// `mitdb`: 30-minute ECGs.
    Ecg,
    /// `mitdb60s`: one-minute ECGs.
    EcgMinute,
    /// `nstdb`: ECG with electrode motion noise.
    Noise,
    /// `uwoxi`: camera PPG of a fingertip during induced hypoxaemia.
    Camera,
    /// Semi-synthetic records: `uwoxi` waveforms with the reference saturation encoded in two wavelengths.
    Desaturation,
    /// `oxiwear`: finger sensor clips of a few seconds each.
    Clips,
    /// `troika`: wrist PPG recorded while running on a treadmill.
    Running,
    /// `bidmc`: intensive care recordings with annotated breaths.
    Breathing,
    /// `cinc2015`: ECG and PPG recorded around a bedside monitor's alarm.
    Alarm,
}

impl Collection {
    /// Identifies a data set by its directory name.
    fn of_folder(name: &str) -> Option<Self> {
        Some(match name.split('_').next()? {
            "mitdb" => Self::Ecg,
            "mitdb60s" => Self::EcgMinute,
            "nstdb" => Self::Noise,
            "uwoxi" => Self::Camera,
            "oxiwear" => Self::Clips,
            "troika" => Self::Running,
            "bidmc" => Self::Breathing,
            "cinc2015" => Self::Alarm,
            _ => return None,
        })
    }

    /// The suffix of a record's main file.
    const fn suffix(self) -> &'static str {
        match self {
            Self::Shipped | Self::Desaturation => "",
            Self::Ecg | Self::EcgMinute => ".hea",
            Self::Noise | Self::Alarm => ".i16",
            Self::Camera => ".rgb.u16",
            Self::Clips => ".csv",
            Self::Running => ".ppg2_acc3.i16",
            Self::Breathing => ".ii_pleth_resp.i16",
        }
    }
}

/// A recording with its reference data.
#[derive(Debug, Clone)]
pub struct Record {
    /// The record's name, as `directory/name`.
    pub name: String,
    pub collection: Collection,
    pub signals: Signals,
    pub truth: Truth,
}

/// A record that has been located on disk but not yet read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordEntry {
    pub collection: Collection,
    /// The record's name, as `directory/name`.
    pub name: String,
    path: PathBuf,
}

/// Returns the records under `root`, sorted by data set and name, and the paths that were rejected.
///
/// # Errors
/// [`BadFile`] if `root` itself cannot be read.
pub fn find(root: &Path) -> Result<(Vec<RecordEntry>, Vec<BadFile>), BadFile> {
    let (mut found, mut bad) = (Vec::new(), Vec::new());
    for folder in entries(root).map_err(|fault| fault.of(root))? {
        let name = plain_name(&folder);
        let Some(collection) = name.as_deref().and_then(Collection::of_folder) else { continue };
        let files = match entries(&folder) {
            Ok(files) => files,
            Err(fault) => {
                bad.push(fault.of(&folder));
                continue;
            }
        };
        for path in files {
            let lossy = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
            if !lossy.ends_with(collection.suffix()) {
                continue;
            }
            match (name.as_deref(), plain_name(&path)) {
                (Some(folder), Some(file)) => {
                    let stem = file.strip_suffix(collection.suffix()).unwrap_or(&file);
                    found.push(RecordEntry { collection, name: format!("{folder}/{stem}"), path });
                }
                _ => bad.push(
                    Fault::Header(
                        "has an invalid name; use only letters, digits, dots, hyphens and underscores".into(),
                    )
                    .of(&path),
                ),
            }
        }
    }
    found.sort();
    Ok((found, bad))
}

fn entries(folder: &Path) -> Result<Vec<PathBuf>, Fault> {
    let mut paths = Vec::new();
    for entry in folder.read_dir().map_err(Fault::Unreadable)? {
        paths.push(entry.map_err(Fault::Unreadable)?.path());
        if paths.len() > MAX_FILES {
            return Err(Fault::Header(format!("contains more than {MAX_FILES} files")));
        }
    }
    paths.sort();
    Ok(paths)
}

/// Returns a path's file name if it is safe to display and to use in exported files.
fn plain_name(path: &Path) -> Option<String> {
    let name = path.file_name()?.to_str()?;
    let plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    (plain && !name.starts_with('.')).then(|| name.to_owned())
}

impl RecordEntry {
    /// Reads the record.
    ///
    /// # Errors
    /// [`BadFile`] naming the file and what is wrong with it.
    pub fn read(&self) -> Result<Record, BadFile> {
        let (signals, truth) = self.signals_and_truth()?;
        Ok(Record { name: self.name.clone(), collection: self.collection, signals, truth })
    }

    fn signals_and_truth(&self) -> Result<(Signals, Truth), BadFile> {
        match self.collection {
            Collection::Ecg | Collection::EcgMinute => self.wfdb(),
            Collection::Noise => {
                let ecg = self.parse(signals::noise)?;
                Ok((ecg, self.true_beats()?))
            }
            Collection::Camera => {
                let subject = self.stem().trim_end_matches("_left").trim_end_matches("_right").to_owned();
                let reference = self.path.with_file_name(format!("{subject}.ref.csv"));
                Ok((self.parse(signals::camera)?, optional_truth(&reference, truth::oximeters)?))
            }
            Collection::Clips => {
                let text = file::read_text(&self.path).map_err(|fault| fault.of(&self.path))?;
                signals::clip(&text).map_err(|fault| fault.of(&self.path))
            }
            Collection::Running => Ok((
                self.parse(signals::running)?,
                optional_truth(&self.sibling_path(".ref.csv"), truth::windows)?,
            )),
            Collection::Breathing => Ok((
                self.parse(signals::breathing)?,
                optional_truth(&self.sibling_path(".breaths.csv"), truth::breaths)?,
            )),
            Collection::Alarm => {
                let path = self.sibling_path(".txt");
                let text = file::read_text(&path).map_err(|fault| fault.of(&path))?;
                let layout = Layout::parse(&text).map_err(|fault| fault.of(&path))?;
                Ok((self.parse(|bytes| layout.signals(bytes))?, Truth::default()))
            }
            Collection::Shipped | Collection::Desaturation => Ok(Default::default()),
        }
    }

    fn stem(&self) -> &str {
        self.name.split_once('/').map_or(&self.name, |(_, stem)| stem)
    }

    fn sibling_path(&self, suffix: &str) -> PathBuf {
        self.path.with_file_name(format!("{}{suffix}", self.stem()))
    }

    fn parse(&self, parse: impl FnOnce(&[u8]) -> Result<Signals, Fault>) -> Result<Signals, BadFile> {
        file::read(&self.path).and_then(|bytes| parse(&bytes)).map_err(|fault| fault.of(&self.path))
    }

    fn wfdb(&self) -> Result<(Signals, Truth), BadFile> {
        let header = file::read_text(&self.path).and_then(|text| wfdb::Header::parse(&text));
        let header = header.map_err(|fault| fault.of(&self.path))?;
        let (lead, _) = header.signal(Some("ecg")).map_err(|fault| fault.of(&self.path))?;
        let data = self.path.with_file_name(&lead.file);
        let samples = file::read(&data).and_then(|bytes| header.samples(lead, &bytes));
        let ecg =
            samples.and_then(|samples| channel(lead.rate_hz, samples)).map_err(|fault| fault.of(&data))?;
        let mut truth = self.true_beats()?;
        let annotations = self.sibling_path(".atr");
        if truth.beats.is_none() && annotations.exists() {
            let read = file::read(&annotations).and_then(|bytes| truth::annotated(&bytes, header.rate_hz));
            truth = read.map_err(|fault| fault.of(&annotations))?;
        }
        Ok((Signals { ecg: Some(ecg), ..Signals::default() }, truth))
    }

    fn true_beats(&self) -> Result<Truth, BadFile> {
        optional_truth(&self.sibling_path(".beats.csv"), truth::beats)
    }
}

/// Parses a reference file, or returns empty reference data if the file does not exist.
fn optional_truth(path: &Path, parse: impl FnOnce(&str) -> Result<Truth, Fault>) -> Result<Truth, BadFile> {
    if !path.exists() {
        return Ok(Truth::default());
    }
    file::read_text(path).and_then(|text| parse(&text)).map_err(|fault| fault.of(path))
}
