//! What a person types behind `wearable evaluate`.

use std::path::PathBuf;

use clap::Args;

use crate::{Options, goals::Set, plot::Span};

/// What a person typed behind `evaluate`.
#[derive(Debug, Clone, Args)]
#[command(
    after_help = "Folders it knows below --recordings: mitdb, mitdb60s, nstdb, uwoxi, oxiwear, troika, bidmc, cinc2015 (what\n\
                  follows an underscore in a folder's name is of no matter). The shipped excerpts are always played.\n\
                  The set rhythm plays the records listed in cases.csv, in --recordings or its folder rhythms.\n\
                  Ends with 0; with 3 if a file was refused; with 1 if --check is given and a goal is missed."
)]
pub struct EvaluateArgs {
    /// Where recordings with reference answers lie; without, ../shared/recordings if there is such a folder
    #[arg(long, value_name = "DIR", env = "VITALWARD_RECORDINGS")]
    pub recordings: Option<PathBuf>,

    /// Only this set of figures; may be given several times
    #[arg(long, value_enum, value_name = "SET")]
    pub set: Vec<Set>,

    /// Only this record: FOLDER/NAME as in the result, or NAME
    #[arg(long, value_name = "RECORD")]
    pub record: Option<String>,

    /// A line for each record, below the table
    #[arg(long)]
    pub records: bool,

    /// One JSON object in place of the table
    #[arg(long)]
    pub json: bool,

    /// Write detections, references and a manifest as CSV for score.py
    #[arg(long, value_name = "DIR")]
    pub detections: Option<PathBuf>,

    /// Fail if a goal is missed
    #[arg(long)]
    pub check: bool,

    /// Draw a part of --record: signals, beats, what was withheld and why, values beside the truth
    #[arg(long, value_name = "FILE.svg", requires = "record", conflicts_with = "json")]
    pub plot: Option<PathBuf>,

    /// Second of the record with which the picture begins
    #[arg(long, value_name = "SECOND", default_value = "0", requires = "plot", value_parser = parse_second)]
    pub from: f64,

    /// Seconds of it to draw, 1 to 3600
    #[arg(long, value_name = "N", default_value = "20", requires = "plot", value_parser = parse_seconds)]
    pub seconds: f64,
}

fn parse_second(text: &str) -> Result<f64, String> {
    let second = text.parse().ok().filter(|second| (0.0..=1e6).contains(second));
    second.ok_or_else(|| format!("{text:?} is no second of a record"))
}

fn parse_seconds(text: &str) -> Result<f64, String> {
    let seconds = text.parse().ok().filter(|seconds| (1.0..=3600.0).contains(seconds));
    seconds.ok_or_else(|| format!("{text:?} is not between 1 and 3600"))
}

impl EvaluateArgs {
    /// What to evaluate. Colours only where they are read.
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
