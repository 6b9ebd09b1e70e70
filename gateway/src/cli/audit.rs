//! `gateway audit`: lists, exports and verifies the journal.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use audit::Head;
use clap::Subcommand;
use gateway_model::{
    arguments::Filter,
    event::rfc3339,
    exit,
    journal::JournalEvent,
    request::Request,
    text::{pluralise, shell_word},
    time,
    view::{AuditMatches, EntryView, HeadView},
};
use gateway_reports::{
    audit::verify::{Finding, FindingKind, Verdict},
    proof::Fingerprint,
};
use host::{
    exit::{Exit, ExitError},
    text::sanitise_line,
};
use protocol::{id::PatientId, time::UnixMillis};
use serde::Serialize;

use super::{
    CommonArgs, json, line, now,
    print::{or_empty, with_label},
    time_args::{Moment, parse_moment, time_range},
};
use crate::audit::{check, source::Source};

/// Maximum number of findings printed individually.
const MAX_FINDINGS: usize = 50;

/// Subcommands of `gateway audit`. Only `--remove` requires a running gateway.
#[derive(Debug, Subcommand)]
pub enum AuditCommand {
    /// List actions and data reads, newest first. Patients are shown by id.
    List {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        gateway: AuditTarget,
        /// Read this audit export instead of a gateway's journal.
        file: Option<PathBuf>,
        /// Show only rows about this patient.
        #[arg(long, value_name = "ID")]
        patient: Option<PatientId>,
        /// Show only this person's actions and reads.
        #[arg(long, value_name = "NAME")]
        person: Option<String>,
        /// Show only reads: of patient data, waveforms, conversations, attachments and exported records.
        #[arg(long)]
        readings: bool,
        /// Show rows from this time on: 8h (ago), 14:00, 2026-12-20.
        #[arg(long, value_name = "TIME", value_parser = parse_moment)]
        since: Option<Moment>,
        /// Show rows before this time; a date without a time includes that whole day.
        #[arg(long, value_name = "TIME", value_parser = parse_moment)]
        until: Option<Moment>,
        /// Maximum number of rows to show.
        #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100_000))]
        last: u32,
    },
    /// Export the journal and its signed head to a new file, to store elsewhere.
    Export {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        gateway: AuditTarget,
        /// The file to create; it must not exist yet.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// Export only rows before this time; a date without a time includes that whole day.
        #[arg(long, value_name = "TIME", value_parser = parse_moment)]
        until: Option<Moment>,
        /// Export only the signed head: two short lines with no personal data.
        #[arg(long, conflicts_with = "until")]
        head_only: bool,
        /// Verify the export, then delete its rows from the gateway. They remain verifiable from the file.
        #[arg(long, requires = "until")]
        remove: bool,
        /// Also delete rows that a system following the journal has not read yet.
        #[arg(long, requires = "remove")]
        even_unread: bool,
    },
    /// Find rows that were changed, removed or moved. Exits with status 1 if there are any, or 3 if a restore lost
    /// rows.
    Verify {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        gateway: AuditTarget,
        /// Verify this audit export instead of a gateway's journal.
        file: Option<PathBuf>,
        /// The expected fingerprint of the export's signing key, as shown by `gateway keys list alert`.
        #[arg(long, value_name = "FINGERPRINT", requires = "file")]
        gateway_key: Option<Fingerprint>,
        /// An earlier export that the verified journal or file must continue; can be repeated.
        #[arg(long, value_name = "FILE")]
        against: Vec<PathBuf>,
    },
}

/// Selects a running or stopped gateway.
#[derive(Debug, clap::Args)]
pub struct AuditTarget {
    #[command(flatten)]
    common: CommonArgs,
    /// A file with the database passphrase, PIN or credential of a stopped gateway [default: prompt].
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
}

/// What `verify` and `export` print with `--json`.
#[derive(Serialize)]
struct AuditReport<'a> {
    #[serde(flatten)]
    verdict: &'a Verdict,
    head: &'a Head,
    #[serde(flatten)]
    file: Option<FileSummary>,
}

#[derive(Serialize)]
struct FileSummary {
    first: u64,
    gateway_key: String,
    removed: bool,
}

impl AuditCommand {
    pub(super) async fn execute(self) -> Result<Exit, ExitError> {
        match self {
            Self::List { gateway, file, patient, person, readings, since, until, last } => {
                let (since_ms, until_ms) = time_range(since, until)?;
                let patient = patient.map(|id| id.to_string());
                let filter = Filter { patient, person, since_ms, until_ms, readings };
                match file {
                    Some(file) => list_file(&gateway.common, &file, &filter, last),
                    None => list(&gateway, filter, last).await,
                }
                .map(|()| Exit::Done)
            }
            Self::Export { gateway, out, until, head_only, remove, even_unread } => {
                let mut source = if remove {
                    Source::Running(gateway.common.connect().await?)
                } else {
                    source(&gateway).await?
                };
                source.export(&out, until.map(|until| until.end), head_only).await?;
                if !head_only && let Err(error) = source.log_export().await {
                    super::notice(format!(
                        "warning: the export could not be recorded in the journal: {error}"
                    ));
                }
                finish_export(&gateway.common, &mut source, &out, remove.then_some(even_unread)).await
            }
            Self::Verify { gateway, file: Some(file), gateway_key, against } => {
                verify_file(&gateway.common, &file, gateway_key, &against)
            }
            Self::Verify { gateway, against, .. } => {
                let (verdict, head) = source(&gateway).await?.verify(&against).await?;
                let summary = journal_summary(&verdict, &head, &against);
                print_report(
                    &gateway.common,
                    &AuditReport { verdict: &verdict, head: &head, file: None },
                    &summary,
                )
            }
        }
    }
}

async fn source(AuditTarget { common, secret_file }: &AuditTarget) -> Result<Source, ExitError> {
    match common.connect().await {
        Err(stop) if ExitError::exit_of(&stop) == Exit::Unavailable => {
            let secret = |folder: &Path| super::unlock::obtain_secret(folder, secret_file.as_deref());
            Source::stopped(&common.target(), secret).await?.ok_or(stop)
        }
        connected => connected.map(Source::Running),
    }
}

async fn list(gateway: &AuditTarget, filter: Filter, last: u32) -> Result<(), ExitError> {
    let (mut source, mut rows, mut before) = (source(gateway).await?, Vec::<EntryView>::new(), None);
    while let Some(last) = u32::try_from(rows.len()).ok().map(|had| last - had).filter(|left| *left > 0) {
        let found: AuditMatches =
            source.ask(Request::AuditList { filter: filter.clone(), before, last }).await?;
        rows.extend(found.rows);
        before = found.before;
        if before.is_none() {
            break;
        }
    }
    if gateway.common.json {
        return json(&rows);
    }
    let is_short = before.is_none_or(|before| before <= 1);
    let HeadView { archived, restores, .. } = source.ask(Request::AuditHead { size: None }).await?;
    let archived = (is_short && archived > 0)
        .then(|| format!("NOT SEARCHED: {} archived to a file", self::rows(1, archived)));

    let devices = source.ask(Request::DeviceNames {}).await.unwrap_or_default();
    print_rows(&AuditMatches { rows, before }, &filter, devices, restore_warnings(&restores).chain(archived))
}

/// Lists the rows of an audit export. A modified file is still listed, but the command then fails so that its rows are
/// not trusted.
fn list_file(common: &CommonArgs, path: &Path, filter: &Filter, last: u32) -> Result<(), ExitError> {
    let (export, verdict) = (check::open(path)?, check::verify_file(path)?);
    let found = check::search_file(path, filter, last)?;
    if common.json {
        json(&found.rows)?;
    } else {
        let (first, size) = (export.after() + 1, export.head.size);
        let has = if first > size { "no rows".to_owned() } else { rows(first, size) };
        let searched = format!(
            "the file has {has}; to verify its origin: gateway audit verify FILE --gateway-key FINGERPRINT"
        );

        print_rows(&found, filter, BTreeMap::new(), restore_warnings(&verdict.restores).chain([searched]))?;
    }
    if verdict.findings.is_empty() {
        return Ok(());
    }
    Err(exit::failed(format!(
        "NOT PROVED: rows were changed or removed; to list them: gateway audit verify {}",
        shell_word(path)
    )))
}

/// Prints audit rows, followed by the notes in `searched` on what the search covered.
fn print_rows(
    AuditMatches { rows, before }: &AuditMatches,
    filter: &Filter,
    devices: BTreeMap<String, String>,
    searched: impl Iterator<Item = String>,
) -> Result<(), ExitError> {
    let none = rows.is_empty().then(|| no_match_message(filter));
    let now = now();
    let name = super::journal::names(devices);
    let describe = |EntryView { n, time, happening }: &EntryView| {
        let sentence = happening.sentence(&name).1;
        with_label(
            &format!("{n:>7}  {}  ", time::exactly(time)),
            &sanitise_line(&time::localised(&sentence, now)),
        )
    };
    let more = before
        .filter(|before| *before > 1)
        .map(|_| "there may be older rows: add --last 1000, or --until TIME".to_owned());
    // An alert has one row for all its recipients, so filtering by patient shows only the receipts.
    let has_receipt = |row: &EntryView| matches!(row.happening, JournalEvent::Receipt { .. });
    let alerts = (filter.patient.is_some() && rows.iter().any(has_receipt)).then(|| {
        "to see an alert's text, kind and sender, list without --patient: the alert's own row comes before the rows of its receipts"
            .to_owned()
    });
    let overviews = filter.patient.as_ref().map(|patient| {
        format!("NOT LISTED: who saw {patient} in the ward overview. To list those reads, use --readings without --patient")
    });
    let notes = [alerts, more, none, overviews].into_iter().flatten().chain(searched);
    line(&rows.iter().map(describe).chain(notes).collect::<Vec<_>>().join("\n"))
}

/// The message for an empty result. It repeats the time range and hints at names, since either filter may be the cause.
fn no_match_message(filter: &Filter) -> String {
    let bound = |word: &str, ms: Option<u64>| {
        or_empty(ms, |ms| format!(" {word} {}", time::exactly(&rfc3339(UnixMillis(ms)))))
    };
    let is_named = filter.patient.is_some() || filter.person.is_some();
    let hint =
        if is_named { "; names and ids must be given in full, as they appear in the rows" } else { "" };
    format!("no matching rows{}{}{hint}", bound("from", filter.since_ms), bound("until", filter.until_ms))
}

/// Verifies a new export and prints the result. If `remove` is `Some(even_unread)`, also deletes the exported rows from
/// the gateway.
async fn finish_export(
    common: &CommonArgs,
    source: &mut Source,
    path: &Path,
    remove: Option<bool>,
) -> Result<Exit, ExitError> {
    let (export, mut verdict) = (check::open(path)?, check::verify_file(path)?);
    let (first, head) = (export.after() + 1, &export.head);
    let mut removed = false;
    if let Some(even_unread) = remove.filter(|_| verdict.findings.is_empty() && verdict.rows > 0) {
        // Delete nothing if the rows show signs of tampering, because they are evidence.
        verdict.findings = source.verify(&[path.to_owned()]).await?.0.findings;
        verdict.findings.retain(|finding| finding.first <= head.size);
        if verdict.findings.is_empty() {
            let request =
                Request::AuditArchive { last: head.size, root: hex::encode(head.root), even_unread };
            source.ask::<()>(request).await.map_err(|stop| {
                let message = format!("{} is written, but {stop}", path.display());
                exit::reworded(&stop, message).coded(stop.code().unwrap_or("failed").to_owned())
            })?;
            removed = true;
        }
    }
    let what = if first > head.size { "no rows".to_owned() } else { rows(first, head.size) };
    let mut message = format!(
        "{} has {what} and the signed Merkle tree head of {}\n",
        path.display(),
        pluralise(head.size, "row")
    );
    message += match remove {
        _ if removed => {
            "the rows were deleted from the gateway and will be deleted from its backup: keep the file, and a copy of it"
        }
        Some(_) => "nothing was removed",
        None => "store the file elsewhere; to check the journal later: gateway audit verify --against FILE",
    };
    let file = FileSummary { first, gateway_key: Fingerprint::of(&export.key).to_string(), removed };
    print_report(common, &AuditReport { verdict: &verdict, head, file: Some(file) }, &message)
}

fn verify_file(
    common: &CommonArgs,
    path: &Path,
    wanted: Option<Fingerprint>,
    against: &[PathBuf],
) -> Result<Exit, ExitError> {
    let export = check::open(path)?;
    let (first, head, key) = (export.after() + 1, &export.head, Fingerprint::of(&export.key));
    if let Some(wanted) = wanted.filter(|wanted| *wanted != key) {
        return Err(exit::failed(format!(
            "NOT PROVED: {} is signed by the key {key}, not by {wanted}. If it is older than that key, `gateway keys list alert` shows the earlier ones",
            path.display()
        )));
    }
    let verdict = check::verify_file_against(path, against)?;
    let what = if first > head.size {
        format!("the signed tree head of {}", pluralise(head.size, "row"))
    } else {
        rows(first, head.size)
    };
    let mut text = String::new();
    if verdict.findings.is_empty() {
        let proved = if wanted.is_some() { "PROVED" } else { "PROVED if the key below is your gateway's" };
        text += &format!("{what}: {proved}, as signed {}\n", time::exactly(&rfc3339(head.time)));
        for earlier in against {
            let other = check::key_mismatch_note(&check::open(earlier)?, &export);
            text += &format!("it continues {}{other}\n", earlier.display());
        }
    }
    text.extend(redaction_note(&verdict).map(|line| line + "\n"));
    text.extend(restore_warnings(&verdict.restores).map(|line| line + "\n"));
    text += &format!("gateway's key {key}");
    let file = FileSummary { first, gateway_key: key.to_string(), removed: false };
    print_report(common, &AuditReport { verdict: &verdict, head, file: Some(file) }, &text)
}

/// Returns a warning for each restore, because a restored journal verifies correctly without showing how much was lost.
pub(super) fn restore_warnings(restores: &[(u64, UnixMillis)]) -> impl Iterator<Item = String> {
    restores.iter().map(|(n, time)| {
        let time = time::exactly(&rfc3339(*time));
        format!("RESTORED from a copy on {time}; row {n} gives the copy's age. Rows newer than the copy are lost, including records of reads. Earlier exports may have some, and `patient audit` shows those that a patient app had already fetched, at login or with that command")
    })
}

fn redaction_note(Verdict { redacted, .. }: &Verdict) -> Option<String> {
    (*redacted > 0).then(|| {
        format!(
            "redacted by patient erasure, with only the hash left to check: {}",
            pluralise(*redacted, "row")
        )
    })
}

fn journal_summary(verdict: &Verdict, head: &Head, against: &[PathBuf]) -> String {
    let Verdict { rows: read, archived, findings, .. } = verdict;
    let is_changed = findings.iter().any(|finding| finding.what != FindingKind::Lost);
    let read_rows = pluralise(*read, "row");
    let mut lines = vec![if is_changed {
        format!("{read_rows} on the disk were checked")
    } else {
        format!("all {read_rows} on the disk are as they were written")
    }];
    if *archived > 0 {
        lines.push(format!("{} archived to a file", rows(1, *archived)));
    }
    lines.extend(redaction_note(verdict));
    lines.extend(restore_warnings(&verdict.restores));
    // Ignore a small difference: rows may have been added since the head was signed.
    if let Some(behind) = (read + archived).checked_sub(head.size).filter(|behind| *behind > 1_000) {
        lines.push(format!(
            "{behind} rows are not in the Merkle tree yet; the gateway adds them while it runs"
        ));
    }
    lines.push(format!("head: {}, root {}", pluralise(head.size, "row"), hex::encode(head.root)));
    if is_changed {
        lines.push(
            "rolling the data directory back to an older copy can also cause these findings. Next: disconnect the backup drive, save a \
             `gateway audit export`, and verify --against every earlier export"
                .into(),
        );
    } else if against.is_empty() {
        lines.push(
            "anyone with the database key could have rewritten the whole journal; to rule that out, add --against FILE, an earlier `gateway audit export`".into(),
        );
    } else if findings.is_empty() {
        lines.push(format!(
            "the journal contains everything recorded in {}",
            pluralise(against.len(), "file")
        ));
    }
    lines.join("\n")
}

/// Prints the findings and a summary, and returns the exit status.
fn print_report(common: &CommonArgs, report: &AuditReport<'_>, rest: &str) -> Result<Exit, ExitError> {
    let findings = &report.verdict.findings;
    let (exit, heading) = match findings.iter().map(|finding| finding.what).min() {
        None => (Exit::Done, None),
        Some(FindingKind::Lost) => (Exit::InPart, Some("A RESTORE HAS LOST ROWS")),
        Some(_) => (Exit::Failed, Some("THE JOURNAL WAS CHANGED")),
    };
    let now = now();
    let listed = findings
        .iter()
        .take(MAX_FINDINGS)
        .map(|finding| with_label("  ", &time::localised(&format_finding(finding), now)));
    let more =
        findings.len().checked_sub(MAX_FINDINGS + 1).map(|more| format!("  and {} more: --json", more + 1));
    let all: Vec<_> =
        heading.map(str::to_owned).into_iter().chain(listed).chain(more).chain([rest.to_owned()]).collect();
    common.output(report, &all.join("\n")).map(|()| exit)
}

fn rows(first: u64, last: u64) -> String {
    if first == last { format!("row {first}") } else { format!("rows {first} to {last}") }
}

fn format_finding(Finding { what, first, last, to, witness }: &Finding) -> String {
    let what = match what {
        FindingKind::Changed => "CHANGED".to_owned(),
        FindingKind::Removed => "REMOVED".to_owned(),
        FindingKind::Moved => {
            format!("MOVED, now {}", to.map(|to| rows(to, to + (last - first))).unwrap_or_default())
        }
        FindingKind::CutOff => "CUT OFF the end".to_owned(),
        FindingKind::Rebuilt => "REBUILT: at least one of these rows does not match a signed head".to_owned(),
        FindingKind::Tree => "the Merkle TREE is inconsistent from this row on".to_owned(),
        FindingKind::Lost => "LOST: the gateway was restored from a backup that lacks these rows".to_owned(),
    };
    let witness = or_empty(witness.as_ref(), |witness| format!(" ({witness})"));
    format!("{}: {what}{witness}", rows(*first, *last))
}
