//! Command-line arguments of `wearable evaluate`.

use std::path::PathBuf;

use clap::Args;

use crate::{Options, goals::Set, plot::Span};

/// Score the firmware's signal processing against reference recordings
#[derive(Debug, Clone, Args)]
#[command(
    after_help = "Recognised directories under --recordings: mitdb, mitdb60s, nstdb, uwoxi, oxiwear, troika, bidmc, cinc2015.\n\
                  Anything after an underscore in a directory name is ignored. The shipped excerpts are always played.\n\
                  --set rhythm plays the records listed in cases.csv, in --recordings or its rhythms subdirectory.\n\
                  Exit status: 0 on success, 3 if a file was rejected, 1 if --check is given and a goal is missed."
)]
pub struct EvaluateArgs {
    /// Directory of annotated recordings [default: the external test data, if it is installed]
    #[arg(long, value_name = "DIR", env = "VITALWARD_RECORDINGS")]
    pub recordings: Option<PathBuf>,

    /// Evaluate only this set of metrics; can be repeated
    #[arg(long, value_enum, value_name = "SET")]
    pub set: Vec<Set>,

    /// Evaluate only this record, given as FOLDER/NAME or NAME
    #[arg(long, value_name = "RECORD")]
    pub record: Option<String>,

    /// List each record's results below the table
    #[arg(long)]
    pub records: bool,

    /// Print one JSON object instead of the table
    #[arg(long)]
    pub json: bool,

    /// Write detections, references and a manifest as CSV for score.py
    #[arg(long, value_name = "DIR")]
    pub detections: Option<PathBuf>,

    /// Exit with status 1 if a goal is missed
    #[arg(long)]
    pub check: bool,

    /// Plot part of --record: signals, beats, measured and reference values, and reasons for missing readings
    #[arg(long, value_name = "FILE.svg", requires = "record", conflicts_with = "json")]
    pub plot: Option<PathBuf>,

    /// Start of the plot, in seconds into the record
    #[arg(long, value_name = "SECOND", default_value = "0", requires = "plot", value_parser = parse_second)]
    pub from: f64,

    /// Length of the plot in seconds, 1 to 3600
    #[arg(long, value_name = "N", default_value = "20", requires = "plot", value_parser = parse_seconds)]
    pub seconds: f64,
}

fn parse_second(text: &str) -> Result<f64, String> {
    let second = text.parse().ok().filter(|second| (0.0..=1e6).contains(second));
    second.ok_or_else(|| format!("{text:?} is not a number of seconds between 0 and 1000000"))
}

fn parse_seconds(text: &str) -> Result<f64, String> {
    let seconds = text.parse().ok().filter(|seconds| (1.0..=3600.0).contains(seconds));
    seconds.ok_or_else(|| format!("{text:?} must be a number of seconds between 1 and 3600"))
}

impl EvaluateArgs {
    /// Converts the arguments to evaluation options. `colours` enables coloured output.
    #[must_use]
    pub fn into_options(self, colours: bool) -> Options {
        let Self { recordings, set: sets, record, records: each, json, detections, check, .. } = self;
        let plot = self.plot.map(|path| (path, Span { from: self.from, seconds: self.seconds }));
        let beside = || Some(PathBuf::from("../shared/recordings")).filter(|folder| folder.is_dir());
        Options {
            recordings: recordings.or_else(beside),
            sets,
            record,
            json,
            each,
            check,
            plot,
            detections,
            colours,
        }
    }
}
