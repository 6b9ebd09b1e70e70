//! `gateway export`: fetches a patient's record in parts into a temporary file, which is renamed when complete.

use std::{
    collections::BTreeSet,
    fs::{DirBuilder, File},
    io::{self, BufWriter, ErrorKind, Write},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use clap::{Args, ValueEnum};
use gateway_console::client::Client;
use gateway_model::{
    exit,
    request::{Request, operations as op},
    text::{bytes, pluralise},
    view::PersonView,
};
use gateway_reports::{
    fhir::{ByType, Resources},
    record::{Decimals, Entry, HtmlWriter, Lines, Part, Table, Timeline, Writer},
    sheet::SheetFormat,
};
use host::{
    exit::{Exit, ExitError},
    signals::Signals,
};
use protocol::id::PatientId;
use serde::Serialize;
use tempfile::NamedTempFile;

use super::{
    CommonArgs, progress,
    time_args::{Moment, parse_moment},
};

/// The row limit of Excel and Calc.
const SPREADSHEET_ROWS: u64 = 1 << 20;

/// Arguments of `gateway export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    #[command(flatten)]
    common: CommonArgs,
    /// The ids of the patients to export.
    #[arg(value_name = "PATIENT", required_unless_present = "all")]
    patients: Vec<PatientId>,
    /// Export all current and former patients.
    #[arg(long, conflicts_with = "patients")]
    all: bool,
    /// The output file, readable only by you. For several patients, a directory that gets one file each.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// The output format [default: from the file extension].
    #[arg(long, value_enum, ignore_case = true)]
    format: Option<Format>,
    /// Export data from this time on: 8h (ago), 14:00, 2026-12-20, "2026-12-20 14:00".
    #[arg(long, value_name = "T", value_parser = parse_moment)]
    since: Option<Moment>,
    /// Export data before this time; a date without a time includes that whole day.
    #[arg(long, value_name = "T", value_parser = parse_moment)]
    until: Option<Moment>,
    /// Export only this stay of one patient, as numbered by `gateway patient show`.
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["since", "until", "all"])]
    stay: Option<usize>,
    /// The decimal separator for --format csv.
    #[arg(long, value_enum, default_value_t)]
    decimals: Decimals,
    /// Overwrite an existing file.
    #[arg(long)]
    overwrite: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "snake_case")]
enum Format {
    /// A table in UTF-16 with tabs. Prefer xlsx or csv-utf8.
    Csv,
    /// A table for programs such as pandas and R: UTF-8, commas and ISO 8601 times.
    #[serde(rename = "csv-utf8")]
    CsvUtf8,
    /// A workbook for Excel or LibreOffice.
    Xlsx,
    /// The complete record as JSON lines, for programs.
    Jsonl,
    /// A web page for reading and printing.
    #[value(alias = "htm")]
    Html,
    /// FHIR R4 resources, one per line, for hospital systems.
    Fhir,
    /// FHIR bulk data: a directory with one file per resource type, for all exported patients.
    #[serde(rename = "fhir-bulk")]
    FhirBulk,
}

impl Format {
    const fn extension(self) -> &'static str {
        match self {
            Self::Csv | Self::CsvUtf8 => "csv",
            Self::Xlsx => "xlsx",
            Self::FhirBulk => "ndjson",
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

/// Summary of one exported file.
#[derive(Debug, Default, Serialize)]
struct ExportSummary {
    patient: String,
    file: String,
    format: Option<Format>,
    bytes: u64,
    entries: u64,
    samples: u64,
    left_out: Vec<String>,
    /// Whether any data was omitted because it is unreadable or not yet stored.
    damaged: bool,
}

impl ExportSummary {
    fn count(&mut self, entry: &Entry) {
        let is_fhir = matches!(self.format, Some(Format::Fhir | Format::FhirBulk));
        self.entries += 1;
        match entry {
            Entry::Record(head) => self.patient.clone_from(&head.patient),
            Entry::Limits(_) if is_fhir => {
                self.left_out.push(
                    "limits, stays, notes, allergies, alarms (except their ECG), and the conversation: html and jsonl include them"
                        .into(),
                );
            }
            Entry::LeftOut { damaged: false, .. } if is_fhir => {}
            Entry::Sample(_) => self.samples += 1,
            Entry::LeftOut { what, why, damaged } => {
                let message = format!("{what}: {why}");
                self.left_out.extend((self.left_out.last() != Some(&message)).then_some(message));
                self.damaged |= damaged;
            }
            _ => {}
        }
    }

    fn describe(&self) -> String {
        let Self { patient, file, .. } = self;
        let (samples, size) = (pluralise(self.samples, "sample"), bytes(self.bytes));
        let mut message =
            format!("the record of {patient} is in {file} ({samples}, {size}). It is NOT ENCRYPTED");
        message.extend(self.left_out.iter().map(|what| format!("\nleft out: {what}")));
        if matches!(self.format, Some(Format::Csv | Format::CsvUtf8)) && self.entries >= SPREADSHEET_ROWS {
            message += "\nNOTE: a spreadsheet shows only the first million rows; narrow the export with --since and --until";
        }
        message
    }
}

impl ExportArgs {
    pub(super) async fn execute(self) -> Result<Exit, ExitError> {
        let is_bulk = self.format == Some(Format::FhirBulk);
        let is_folder =
            is_bulk || self.all || self.patients.len() > 1 || self.out.to_string_lossy().ends_with('/');
        let Some(format) = self.format.or_else(|| Format::of(&self.out).filter(|_| !is_folder)) else {
            return Err(exit::usage(if is_folder {
                "--out is a directory, so add --format xlsx, csv-utf8, csv, jsonl, html or fhir"
            } else {
                "use a file name that ends with .xlsx, .csv, .jsonl, .html or .fhir.ndjson, or add --format. For a PDF, print the .html in a browser"
            }));
        };
        if self.out == Path::new("-") || is_folder && self.out.is_file() {
            let message = "--out must name a file, such as record.html, or a directory for several patients";
            return Err(exit::usage(message));
        }
        if !is_folder {
            self.check_output_path(&self.out)?;
        }
        let mut gateway = self.common.connect().await?;
        let mut patients = BTreeSet::from_iter(self.patients.iter().cloned());
        if self.all {
            let people: Vec<PersonView> = gateway.ask(&Request::People { all: true }).await?;
            patients.extend(people.iter().filter_map(|person| person.id.parse::<PatientId>().ok()));
        }
        let file = |patient: &PatientId| {
            if is_folder {
                self.out.join(format!("{patient}.{}", format.extension()))
            } else {
                self.out.clone()
            }
        };
        if is_folder {
            patients.iter().try_for_each(|patient| self.check_output_path(&file(patient)))?;
            let made = DirBuilder::new().recursive(true).mode(0o700).create(&self.out);
            made.map_err(|error| not_written(&self.out, &error))?;
        }
        let mut signals = Signals::listen(true).map_err(|error| not_written(&self.out, &error))?;
        if is_bulk {
            return tokio::select! {
                exit = Box::pin(self.write_bulk(&mut gateway, &patients)) => exit,
                () = signals.next() => Err(exit::failed("interrupted; no file was written")),
            };
        }
        let mut exit = Exit::Done;
        for patient in &patients {
            let file = file(patient);
            // On a signal the export is dropped, which deletes its temporary file.
            let exported = tokio::select! {
                exported = Box::pin(self.write(&mut gateway, patient, &file, format)) => exported,
                () = signals.next() => Err(exit::failed(format!("interrupted; no file was written for {patient}"))),
            };
            progress("");
            let exported = exported?;
            self.common.output(&exported, &exported.describe())?;
            if exported.damaged {
                exit = Exit::InPart;
            }
        }
        Ok(exit)
    }

    fn check_output_path(&self, file: &Path) -> Result<(), ExitError> {
        // Reject devices and pipes, because the final rename would replace them.
        if file.metadata().is_ok_and(|there| !there.is_file()) {
            return Err(exit::usage("--out must name a file, such as record.html"));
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
    ) -> Result<ExportSummary, ExitError> {
        let failed = |error: io::Error| not_written(out, &error);
        let path = std::path::absolute(out).map_err(failed)?;
        let folder = path.parent().unwrap_or(&path);
        let draft = draft_in(folder).map_err(failed)?;
        let mut to = BufWriter::with_capacity(1 << 18, draft.as_file());
        let mut writer: Box<dyn Writer> = match format {
            Format::Csv => Box::new(Table::new(&mut to, self.decimals).map_err(failed)?),
            Format::CsvUtf8 | Format::Xlsx => {
                let format = if format == Format::Xlsx { SheetFormat::Xlsx } else { SheetFormat::CsvUtf8 };
                Box::new(Timeline::new(&mut to, format, patient.as_str(), Some(folder)).map_err(failed)?)
            }
            Format::Fhir | Format::FhirBulk => Box::new(Resources::new(&mut to)),
            Format::Jsonl => Box::new(Lines(&mut to)),
            Format::Html => {
                Box::new(HtmlWriter::new(&mut to, tempfile::tempfile_in(folder).map_err(failed)?))
            }
        };
        let exported = self.fetch(gateway, patient, (&path, format), &mut *writer).await?;
        drop(writer);
        to.into_inner().map_err(|error| failed(error.into_error()))?;
        Ok(ExportSummary { bytes: self.persist(draft, &path).map_err(failed)?, ..exported })
    }

    /// Writes all patients' resources into one file per type.
    async fn write_bulk(
        &self,
        gateway: &mut Client,
        patients: &BTreeSet<PatientId>,
    ) -> Result<Exit, ExitError> {
        let failed = |error: io::Error| not_written(&self.out, &error);
        let (mut files, mut all) = (ByType::new(|| draft_in(&self.out).map(BufWriter::new)), Vec::new());
        for patient in patients {
            all.push(
                self.fetch(gateway, patient, (&self.out, Format::FhirBulk), &mut Resources::new(&mut files))
                    .await?,
            );
        }
        files.flush().map_err(failed)?;
        let path = |kind: &String| self.out.join(format!("{kind}.ndjson"));
        // A file of a type that this export lacks would keep an earlier export's patients.
        let stale = gateway_model::arguments::Kind::ALL
            .map(|kind| format!("{kind:?}"))
            .into_iter()
            .filter(|kind| !files.outputs.contains_key(kind));
        let stale: Vec<_> = stale.map(|kind| path(&kind)).filter(|file| file.exists()).collect();
        files
            .outputs
            .keys()
            .map(path)
            .chain(stale.clone())
            .try_for_each(|file| self.check_output_path(&file))?;
        stale.iter().try_for_each(std::fs::remove_file).map_err(failed)?;
        let mut bytes = 0;
        for (kind, draft) in files.outputs {
            bytes += self
                .persist(draft.into_inner().map_err(|error| failed(error.into_error()))?, &path(&kind))
                .map_err(failed)?;
        }
        progress("");
        let is_damaged = all.iter().any(|exported| exported.damaged);
        let total = ExportSummary {
            patient: Vec::from_iter(all.iter().map(|one| one.patient.as_str())).join(", "),
            file: self.out.display().to_string(),
            format: Some(Format::FhirBulk),
            bytes,
            entries: all.iter().map(|one| one.entries).sum(),
            samples: all.iter().map(|one| one.samples).sum(),
            left_out: Vec::from_iter(BTreeSet::from_iter(all.iter().flat_map(|one| one.left_out.clone()))),
            damaged: is_damaged,
        };
        self.common.output(&total, &total.describe())?;
        Ok(if is_damaged { Exit::InPart } else { Exit::Done })
    }

    /// The bounds of the export, in Unix milliseconds.
    async fn period(&self, patient: &PatientId) -> Result<(Option<u64>, Option<u64>), ExitError> {
        let Some(number) = self.stay else {
            return Ok((
                self.since.map(|since| since.at.0),
                self.until.map(|until| until.after(self.since).0),
            ));
        };
        let stays = self.common.call(op::Record { patient: patient.to_string(), before: None }).await?.stays;
        let stay = stays.iter().find(|stay| stay.number == number);
        let stay =
            stay.ok_or_else(|| exit::usage(format!("{patient} has {}", pluralise(stays.len(), "stay"))))?;
        Ok((stay.since_ms, stay.until_ms))
    }

    /// Passes a patient's record to `writer`.
    async fn fetch(
        &self,
        gateway: &mut Client,
        patient: &PatientId,
        (out, format): (&Path, Format),
        writer: &mut dyn Writer,
    ) -> Result<ExportSummary, ExitError> {
        let mut exported = ExportSummary {
            file: out.display().to_string(),
            format: Some(format),
            ..ExportSummary::default()
        };
        let ((since_ms, until_ms), files) =
            (self.period(patient).await?, matches!(format, Format::Jsonl | Format::Html));
        let first = Request::Export { patient: patient.to_string(), since_ms, until_ms, files };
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
            // Send the request first, so that the gateway reads the next part while this one is written.
            let (asked, written) = tokio::join!(biased; asked, async { part.unpack(patient, each) });
            written.map_err(|error| not_written(out, &error))?;
            next = asked?;
            progress(&format!("exporting {patient}: {}", pluralise(exported.samples, "sample")));
        }
        Ok(exported)
    }

    /// Makes a finished file durable under its name, and returns its size.
    fn persist(&self, draft: NamedTempFile, path: &Path) -> io::Result<u64> {
        let bytes = draft.as_file().sync_all().and_then(|()| draft.as_file().metadata())?.len();
        let named = if self.overwrite { draft.persist(path) } else { draft.persist_noclobber(path) };
        named.map_err(|error| error.error)?;
        // Some file systems cannot sync a directory. The file's contents are already durable, even if the rename is
        // lost.
        path.parent().and_then(|folder| File::open(folder).and_then(|folder| folder.sync_all()).ok());
        Ok(bytes)
    }
}

fn draft_in(folder: &Path) -> io::Result<NamedTempFile> {
    tempfile::Builder::new().prefix("unfinished-export-").tempfile_in(folder)
}

fn not_written(file: &Path, error: &io::Error) -> ExitError {
    let (why, code) = match error.kind() {
        ErrorKind::AlreadyExists => ("it already exists; choose another name, or add --overwrite", "exists"),
        ErrorKind::NotFound => ("its directory does not exist; create it, or choose another", "file"),
        ErrorKind::PermissionDenied => ("permission denied; choose another directory", "file"),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge => (
            "not enough disk space; choose another disk, or narrow the export with --since and --until",
            "file",
        ),
        _ => (&*error.to_string(), "file"),
    };
    exit::failed(format!("{} was not written: {why}", file.display())).coded(code)
}
