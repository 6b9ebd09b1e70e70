//! Exports and verifies a journal, page by page.

use std::{
    collections::VecDeque,
    fmt::Display,
    fs::{self, File},
    io::{self, BufReader, BufWriter},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use audit::{Head, tree::Frontier};
use gateway_model::{
    arguments::Filter,
    event::rfc3339,
    exit,
    journal::JournalEvent,
    request::Request,
    view::{AuditMatches, AuditPage, AuditSlot, EntryView, HeadView},
};
use gateway_reports::{
    audit::{
        PAGE,
        file::{self, Export},
        verify::{RowHashes, Verdict, Verifier},
    },
    proof::Fingerprint,
};
use host::exit::{Exit, ExitError};
use protocol::time::UnixMillis;

use super::source::Source;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::key_mismatch_note as other_key;

/// Opens an audit export.
///
/// # Errors
/// An [`ExitError`] that names the file, if it is unreadable or invalid.
pub fn open(path: &Path) -> Result<Export<BufReader<File>>, ExitError> {
    // Require a regular file: the reader seeks to its end, and opening a pipe could block for ever.
    if !fs::metadata(path).map_err(|error| failed(path, error))?.is_file() {
        return Err(failed(path, "not a regular file"));
    }
    let file = File::open(path).map_err(|error| failed(path, error))?;
    Export::open(BufReader::new(file)).map_err(|error| failed(path, error))
}

/// Verifies an audit export on its own.
///
/// # Errors
/// An [`ExitError`] that names the file, if it cannot be read.
pub fn verify_file(path: &Path) -> Result<Verdict, ExitError> {
    open(path)?.verify().map_err(|error| failed(path, error))
}

/// Verifies an audit export, and that it continues each earlier export in `against`.
///
/// # Errors
/// An [`ExitError`] that names any file that cannot be read or compared.
pub fn verify_file_against(path: &Path, against: &[PathBuf]) -> Result<Verdict, ExitError> {
    let mut export = open(path)?;
    let (after, size) = (export.after(), export.head.size);
    let (mut heads, mut files) = (Vec::new(), Vec::new());
    for earlier in against {
        let kept = open(earlier)?;
        let (name, end) = (earlier.display(), kept.head.size);
        if kept.head.gateway != export.head.gateway {
            return Err(failed(earlier, "the file is from another gateway"));
        }
        // An export made with `--until` legitimately ends early, so the next two cases are errors, not evidence of
        // tampering.
        if end > size {
            let message = format!(
                "NOT PROVED: this file ends at row {size}, but {name} ends at row {end}. Put the later file first on the command line. If you did, and \
                 it was exported without --until, rows were truncated or lost in a restore"
            );
            return Err(failed(path, message));
        }
        if end < after {
            let message = format!(
                "NOT PROVED: this file begins after row {after}, but {name} ends at row {end}. Verify each against the export that has the rows in between"
            );
            return Err(failed(path, message));
        }
        let key = key_mismatch_note(&kept, &export);
        let mut along = ReferenceExport::new(earlier, kept)?;
        while along.next.is_some_and(|(n, _)| n <= after) {
            along.advance()?;
        }
        heads.push((along.export.head.clone(), along.witness() + &key));
        files.push(along);
    }
    let mut judge = export.verifier(heads);
    while let Some(place) = export.next_slot().map_err(|error| failed(path, error))? {
        verify_up_to(&mut judge, &mut files, Some(&place), 0)?;
    }
    verify_up_to(&mut judge, &mut files, None, 0)?;
    Ok(judge.finish())
}

/// Returns a warning if the two exports have different signing keys. That is expected after a key rotation; otherwise
/// either file may be forged.
#[must_use]
pub fn key_mismatch_note(earlier: &Export<BufReader<File>>, later: &Export<BufReader<File>>) -> String {
    let other = (earlier.key != later.key).then(|| Fingerprint::of(&earlier.key));
    other.map_or_else(String::new, |key| format!(", signed by ANOTHER KEY, {key}"))
}

/// Returns the `last` matching rows of an audit export, newest first.
///
/// # Errors
/// An [`ExitError`] that names the file, if it cannot be read.
pub fn search_file(path: &Path, filter: &Filter, last: u32) -> Result<AuditMatches, ExitError> {
    let (mut export, mut rows, mut is_cut) = (open(path)?, VecDeque::new(), false);
    while let Some((n, row)) = export.find(|row| filter.matches(row)).map_err(|error| failed(path, error))? {
        // A row that cannot be parsed (corrupt, or from a later release) is shown as raw text.
        let event = serde_json::from_str(&row.text).unwrap_or_else(|_| JournalEvent::Audited {
            what: "UNREADABLE ROW".to_owned(),
            subject: String::new(),
            source: String::new(),
            detail: row.text.clone(),
        });
        rows.push_front(EntryView { n, time: rfc3339(row.time), happening: event });
        is_cut |= rows.len() > last as usize;
        rows.truncate(last as usize);
    }
    let before = rows.back().filter(|_| is_cut).map(|row| row.n);
    Ok(AuditMatches { rows: rows.into(), before })
}

fn failed(path: &Path, error: impl Display) -> ExitError {
    exit::in_file(Exit::Failed, path, error)
}

/// An earlier export that is compared with the journal row by row.
struct ReferenceExport<'a> {
    path: &'a Path,
    export: Export<BufReader<File>>,
    next: Option<(u64, RowHashes)>,
}

fn signed(head: &Head) -> String {
    format!("signed {}", rfc3339(head.time))
}

impl<'a> ReferenceExport<'a> {
    /// Positions the reader at the export's first row. The export is verified first, because a damaged file is not
    /// valid evidence.
    fn new(path: &'a Path, export: Export<BufReader<File>>) -> Result<Self, ExitError> {
        if !verify_file(path)?.findings.is_empty() {
            let why = "this file was modified or damaged; `gateway audit verify FILE` shows where";
            return Err(failed(path, why));
        }
        let mut along = Self { path, export, next: None };
        along.advance()?;
        Ok(along)
    }

    fn witness(&self) -> String {
        format!("{}, {}", self.path.display(), signed(&self.export.head))
    }

    fn advance(&mut self) -> Result<(), ExitError> {
        self.next = self.export.next_row().map_err(|error| failed(self.path, error))?;
        Ok(())
    }
}

/// Feeds one journal slot to the verifier, preceded by any earlier rows that exist only in the reference exports.
fn verify_up_to(
    judge: &mut Verifier,
    files: &mut [ReferenceExport<'_>],
    place: Option<&AuditSlot>,
    archived: u64,
) -> Result<(), ExitError> {
    loop {
        let numbers = files.iter().filter_map(|file| Some(file.next?.0));
        let Some(n) = numbers.chain(place.map(|place| place.n)).min() else { return Ok(()) };
        let mut kept = Vec::new();
        for file in &mut *files {
            if let Some((_, was)) = file.next.filter(|(next, _)| *next == n) {
                kept.push((file.export.head.life, was));
                file.advance()?;
            }
        }
        if let Some(place) = place.filter(|place| place.n == n) {
            judge.take(place, archived, &kept);
            return Ok(());
        }
        judge.take(&AuditSlot { n, ..AuditSlot::default() }, archived, &kept);
    }
}

impl Source {
    /// Verifies the journal's consistency, and checks it against the signed heads from patient clients and the exports
    /// in `against`. Also returns its current head.
    ///
    /// # Errors
    /// An [`ExitError`] if the gateway does not respond, or did not sign one of the files.
    pub async fn verify(&mut self, against: &[PathBuf]) -> Result<(Verdict, Head), ExitError> {
        let own: HeadView = self.ask(Request::AuditHead { size: None }).await?;
        let shown = own.disputes.into_iter().map(|dispute| {
            let witness = format!("{}'s computer, {}", dispute.patient, signed(&dispute.head));
            (dispute.head, witness)
        });
        let (mut heads, mut files): (Vec<_>, _) = (shown.collect(), Vec::new());
        for path in against {
            let export = open(path)?;
            if export.head.gateway != own.head.gateway {
                return Err(failed(
                    path,
                    "this gateway did not sign the file; use an audit export made by this gateway",
                ));
            }
            if !own.keys.contains(&hex::encode(export.key.to_bytes())) {
                let message = "the file names this gateway but is signed with an unknown key. Either the file is forged, or the gateway \
                            WAS ROLLED BACK to a copy from before a key rotation, and has lost everything since";
                return Err(failed(path, message));
            }
            let along = ReferenceExport::new(path, export)?;
            heads.push((along.export.head.clone(), along.witness()));
            files.push(along);
        }
        // Give the verifier only the backup restores that are recorded in archived rows. It finds the others as it
        // reads the journal.
        let archived = own.restores.into_iter().filter(|(n, _)| *n <= own.archived).collect();
        let (mut judge, mut after) =
            (Verifier::new(Frontier::default(), &own.head, heads).after(archived), 0);
        loop {
            let AuditPage { places, archived } = self.ask(Request::AuditRows { after }).await?;
            for place in &places {
                verify_up_to(&mut judge, &mut files, Some(place), archived)?;
                after = place.n;
            }
            if places.len() < PAGE as usize {
                verify_up_to(&mut judge, &mut files, None, archived)?;
                return Ok((judge.finish(), own.head));
            }
        }
    }

    /// Exports the stored journal rows before `until` to a new file, and syncs it to disk. With `is_bare`, exports only
    /// the signed head.
    ///
    /// # Errors
    /// An [`ExitError`] if the export fails. No partial file is left.
    pub async fn export(
        &mut self,
        path: &Path,
        until: Option<UnixMillis>,
        is_bare: bool,
    ) -> Result<(), ExitError> {
        // Never overwrite a file: an earlier export may be the only copy of its rows.
        let made = File::options().create_new(true).write(true).mode(0o600).open(path);
        let made = made.map_err(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => failed(path, "the file already exists; choose another name"),
            _ => failed(path, error),
        })?;
        let written = self.write(BufWriter::new(made), path, until, is_bare).await;
        if written.is_err() {
            fs::remove_file(path).ok();
        }
        written
    }

    async fn write(
        &mut self,
        mut to: BufWriter<File>,
        path: &Path,
        until: Option<UnixMillis>,
        is_bare: bool,
    ) -> Result<(), ExitError> {
        let disk = |error: io::Error| failed(path, error);
        let HeadView { head, archived, redactions, .. } = self.ask(Request::AuditHead { size: None }).await?;
        let mut last = if is_bare { head.size } else { archived };
        let before: HeadView = self.ask(Request::AuditHead { size: Some(last) }).await?;
        file::begin(&mut to, last, before.frontier).map_err(disk)?;
        let is_in = |place: &AuditSlot| {
            place.n <= head.size && until.zip(place.row.as_ref()).is_none_or(|(until, row)| row.time < until)
        };
        loop {
            let AuditPage { places, .. } = self.ask(Request::AuditRows { after: last }).await?;
            let mut count = 0;
            for place in places.into_iter().take_while(is_in) {
                (last, count) = (place.n, count + 1);
                file::row(&mut to, place).map_err(disk)?;
            }
            if count < PAGE {
                break;
            }
        }
        let end: HeadView = self.ask(Request::AuditHead { size: Some(last) }).await?;
        if self.ask::<HeadView>(Request::AuditHead { size: Some(head.size) }).await?.redactions != redactions
        {
            return Err(failed(path, "a patient was erased during the export; export the journal again"));
        }
        file::end_with_redactions(&mut to, end.head, end.key, end.redactions).map_err(disk)?;
        let file = to.into_inner().map_err(|error| disk(error.into_error()))?;
        file.sync_all().map_err(disk)?;
        let folder = std::path::absolute(path).map_err(disk)?.with_file_name("");
        File::open(folder).and_then(|folder| folder.sync_all()).map_err(disk)
    }
}
