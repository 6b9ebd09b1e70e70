//! `gateway export`: asks for a patient's record part by part, and writes it into a file that gets its name when it is whole.

use std::{
    collections::BTreeSet,
    fs::{DirBuilder, File},
    io::{self, BufWriter, ErrorKind},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use clap::{Args, ValueEnum};
use gateway_console::client::Client;
use gateway_model::{
    exit,
    request::Request,
    text::{bytes, several},
    view::PersonView,
};
use gateway_reports::{
    fhir::Resources,
    record::{Decimals, Entry, Lines, Paper, Part, Table, Writer},
};
use host::{
    exit::{Exit, Stop},
    signals::Signals,
};
use protocol::id::PatientId;
use serde::Serialize;

use super::{
    Common,
    moment::{Moment, parse_moment},
    progress,
};

/// Rows that Excel and Calc have.
const SHEET: u64 = 1 << 20;

/// What is typed.
#[derive(Debug, Args)]
pub struct ExportArgs {
    #[command(flatten)]
    common: Common,
    /// Whose.
    #[arg(value_name = "PATIENT", required_unless_present = "all")]
    patients: Vec<PatientId>,
    /// Of all who are or were patients here.
    #[arg(long, conflicts_with = "patients")]
    all: bool,
    /// Where to; only you can read the file. For several patients a folder, with a file for each.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// What kind of file [default: as its name ends].
    #[arg(long, value_enum, ignore_case = true)]
    format: Option<Format>,
    /// Only what is of the time since then: 8h (ago), 14:00, 2026-12-20, "2026-12-20 14:00".
    #[arg(long, value_name = "T", value_parser = parse_moment)]
    since: Option<Moment>,
    /// Only what is of the time before then; a day alone is included.
    #[arg(long, value_name = "T", value_parser = parse_moment)]
    until: Option<Moment>,
    /// How a table writes numbers that are not whole.
    #[arg(long, value_enum, default_value_t)]
    decimals: Decimals,
    /// Take the place of a file that is there.
    #[arg(long)]
    overwrite: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "snake_case")]
enum Format {
    /// A table, for spreadsheets.
    Csv,
    /// JSON lines with everything, for programs.
    Jsonl,
    /// A page to read and to print.
    #[value(alias = "htm")]
    Html,
    /// FHIR R4 resources, one a line, for a hospital's systems.
    Fhir,
}

impl Format {
    const fn ending(self) -> &'static str {
        match self {
            Self::Csv => "csv",
            Self::Jsonl => "jsonl",
            Self::Html => "html",
            Self::Fhir => "fhir.ndjson",
        }
    }

    fn of(file: &Path) -> Option<Self> {
        let name = file.file_name()?.to_string_lossy().to_lowercase();
        let ending = if name.ends_with(".fhir.ndjson") { "fhir" } else { file.extension()?.to_str()? };
        Self::from_str(ending, true).ok()
    }
}

/// What was written.
#[derive(Debug, Default, Serialize)]
struct Exported {
    patient: String,
    file: String,
    format: Option<Format>,
    bytes: u64,
    entries: u64,
    samples: u64,
    left_out: Vec<String>,
    /// Whether something is left out because it cannot be read.
    damaged: bool,
}

impl Exported {
    fn count(&mut self, entry: &Entry) {
        self.entries += 1;
        match entry {
            Entry::Record(head) => self.patient.clone_from(&head.patient),
            Entry::Limits(_) if self.format == Some(Format::Fhir) => {
                self.left_out.push(
                    "limits, stays, alarms but their ECG, and the conversation: html and jsonl have them"
                        .into(),
                );
            }
            Entry::LeftOut { damaged: false, .. } if self.format == Some(Format::Fhir) => {}
            Entry::Sample(_) => self.samples += 1,
            Entry::LeftOut { what, why, damaged } => {
                let said = format!("{what}: {why}");
                self.left_out.extend((self.left_out.last() != Some(&said)).then_some(said));
                self.damaged |= damaged;
            }
            _ => {}
        }
    }

    fn said(&self) -> String {
        let Self { patient, file, .. } = self;
        let (samples, size) = (several(self.samples, "sample"), bytes(self.bytes));
        let mut said =
            format!("the record of {patient} is in {file} ({samples}, {size}). It is NOT ENCRYPTED");
        said.extend(self.left_out.iter().map(|what| format!("\nleft out: {what}")));
        if self.format == Some(Format::Csv) && self.entries >= SHEET {
            said += "\nNOTE: a spreadsheet shows only the first million rows; choose less with --since and --until";
        }
        said
    }
}

impl ExportArgs {
    pub(super) async fn carry_out(self) -> Result<Exit, Stop> {
        let is_folder = self.all || self.patients.len() > 1 || self.out.to_string_lossy().ends_with('/');
        let Some(format) = self.format.or_else(|| Format::of(&self.out).filter(|_| !is_folder)) else {
            return Err(exit::usage(if is_folder {
                "--out is a folder here: say --format csv, jsonl, html or fhir"
            } else {
                "let the file's name end with .csv, .jsonl, .html or .fhir.ndjson, or say --format. For a PDF, print the .html in a browser"
            }));
        };
        if self.out == Path::new("-") || is_folder && self.out.is_file() {
            let said = "--out is the name of a file, such as record.html; for several patients, of a folder";
            return Err(exit::usage(said));
        }
        if !is_folder {
            self.is_free(&self.out)?;
        }
        let mut gateway = self.common.connect().await?;
        let mut patients = BTreeSet::from_iter(self.patients.iter().cloned());
        if self.all {
            let people: Vec<PersonView> = gateway.ask(&Request::People { all: true }).await?;
            patients.extend(people.iter().filter_map(|person| person.id.parse::<PatientId>().ok()));
        }
        let file = |patient: &PatientId| {
            if is_folder { self.out.join(format!("{patient}.{}", format.ending())) } else { self.out.clone() }
        };
        if is_folder {
            patients.iter().try_for_each(|patient| self.is_free(&file(patient)))?;
            let made = DirBuilder::new().recursive(true).mode(0o700).create(&self.out);
            made.map_err(|error| not_written(&self.out, &error))?;
        }
        let mut signals = Signals::listen(true).map_err(|error| not_written(&self.out, &error))?;
        let mut exit = Exit::Done;
        for patient in &patients {
            let file = file(patient);
            // What was begun is deleted when it is dropped.
            let exported = tokio::select! {
                exported = Box::pin(self.write(&mut gateway, patient, &file, format)) => exported,
                () = signals.next() => Err(exit::failed(format!("given up; no file was written of {patient}"))),
            };
            progress("");
            let exported = exported?;
            self.common.output(&exported, &exported.said())?;
            if exported.damaged {
                exit = Exit::InPart;
            }
        }
        Ok(exit)
    }

    fn is_free(&self, file: &Path) -> Result<(), Stop> {
        // A device or a pipe would be replaced, not written to.
        if file.metadata().is_ok_and(|there| !there.is_file()) {
            return Err(exit::usage("--out is the name of a file, such as record.html"));
        }
        if !self.overwrite && file.symlink_metadata().is_ok() {
            return Err(not_written(file, &ErrorKind::AlreadyExists.into()));
        }
        Ok(())
    }

    async fn write(
        &self,
        gateway: &mut Client,
        patient: &PatientId,
        out: &Path,
        format: Format,
    ) -> Result<Exported, Stop> {
        let failed = |error: io::Error| not_written(out, &error);
        let path = std::path::absolute(out).map_err(failed)?;
        let folder = path.parent().unwrap_or(&path);
        let draft =
            tempfile::Builder::new().prefix("unfinished-export-").tempfile_in(folder).map_err(failed)?;
        let mut to = BufWriter::with_capacity(1 << 18, draft.as_file());
        let mut writer: Box<dyn Writer> = match format {
            Format::Csv => Box::new(Table::new(&mut to, self.decimals).map_err(failed)?),
            Format::Fhir => Box::new(Resources::new(&mut to)),
            Format::Jsonl => Box::new(Lines(&mut to)),
            Format::Html => Box::new(Paper::new(&mut to, tempfile::tempfile_in(folder).map_err(failed)?)),
        };
        let mut exported =
            Exported { file: path.display().to_string(), format: Some(format), ..Exported::default() };
        let first = Request::Export {
            patient: patient.to_string(),
            since_ms: self.since.map(|since| since.at.0),
            until_ms: self.until.map(|until| until.after(self.since).0),
            files: matches!(format, Format::Jsonl | Format::Html),
        };
        let mut next: Option<Part> = Some(gateway.ask(&first).await?);
        while let Some(part) = next {
            let more = part.export.map(|export| Request::ExportMore { patient: patient.to_string(), export });
            let asked = async {
                let Some(more) = more else { return Ok(None) };
                gateway.ask(&more).await.map(Some)
            };
            let each = |entry: &Entry| {
                exported.count(entry);
                writer.write(entry)
            };
            // Asked first, so that the gateway reads the next part while this one is written.
            let (asked, written) = tokio::join!(biased; asked, async { part.unpack(patient, each) });
            written.map_err(failed)?;
            next = asked?;
            progress(&format!("exporting {patient}: {}", several(exported.samples, "sample")));
        }
        drop(writer);
        let file = to.into_inner().map_err(|error| failed(error.into_error()))?;
        exported.bytes = file.sync_all().and_then(|()| file.metadata()).map_err(failed)?.len();
        let named = if self.overwrite { draft.persist(&path) } else { draft.persist_noclobber(&path) };
        named.map_err(|error| failed(error.error))?;
        // Not every disk can; the file is whole under either name.
        File::open(folder).and_then(|folder| folder.sync_all()).ok();
        Ok(exported)
    }
}

fn not_written(file: &Path, error: &io::Error) -> Stop {
    let (why, code) = match error.kind() {
        ErrorKind::AlreadyExists => ("it is there already; give another name, or add --overwrite", "exists"),
        ErrorKind::NotFound => ("its folder is not there; make it, or choose another", "file"),
        ErrorKind::PermissionDenied => ("you may not write there; choose another folder", "file"),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge => {
            ("its disk has no room for it; choose another, or less with --since and --until", "file")
        }
        _ => (&*error.to_string(), "file"),
    };
    exit::failed(format!("{} was not written: {why}", file.display())).coded(code)
}
