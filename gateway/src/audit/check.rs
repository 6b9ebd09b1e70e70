//! The two long walks through a journal, page by page: into a file, and past the judge.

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
        verify::{Verdict, Verifier, Was},
    },
    proof::Fingerprint,
};
use host::exit::{Exit, Stop};
use protocol::time::UnixMillis;

use super::source::Source;

/// Opens a file of the audit.
///
/// # Errors
/// A [`Stop`] that names it.
pub fn open(path: &Path) -> Result<Export<BufReader<File>>, Stop> {
    // It is read from both ends, and a pipe would wait for ever.
    if !fs::metadata(path).map_err(|error| failed(path, error))?.is_file() {
        return Err(failed(path, "that is no file"));
    }
    let file = File::open(path).map_err(|error| failed(path, error))?;
    Export::open(BufReader::new(file)).map_err(|error| failed(path, error))
}

/// Verifies a file by itself.
///
/// # Errors
/// A [`Stop`] that names it, if it cannot even be read.
pub fn verify_file(path: &Path) -> Result<Verdict, Stop> {
    open(path)?.verify().map_err(|error| failed(path, error))
}

/// Verifies a file, and that it continues each of these earlier ones.
///
/// # Errors
/// A [`Stop`] that names a file which cannot be read, or cannot be compared with it.
pub fn verify_file_against(path: &Path, against: &[PathBuf]) -> Result<Verdict, Stop> {
    let mut export = open(path)?;
    let (after, size) = (export.after(), export.head.size);
    let (mut heads, mut files) = (Vec::new(), Vec::new());
    for earlier in against {
        let kept = open(earlier)?;
        let (name, end) = (earlier.display(), kept.head.size);
        if kept.head.gateway != export.head.gateway {
            return Err(failed(earlier, "it is of another gateway"));
        }
        // An export with --until is short in all honesty, so neither of these is a finding.
        if end > size {
            let said = format!(
                "NOT PROVED: it ends with row {size}, and {name} only with row {end}. Name the later file first; if this is it, and \
                 it was exported without --until, rows were cut off or lost in a restore"
            );
            return Err(failed(path, said));
        }
        if end < after {
            let said = format!(
                "NOT PROVED: it begins after row {after}, and {name} ends with row {end}. Verify each against the export that has the rows between"
            );
            return Err(failed(path, said));
        }
        let key = other_key(&kept, &export);
        let mut along = Along::new(earlier, kept)?;
        while along.next.is_some_and(|(n, _)| n <= after) {
            along.advance()?;
        }
        heads.push((along.export.head.clone(), along.witness() + &key));
        files.push(along);
    }
    let mut judge = export.judge(heads);
    while let Some(place) = export.next_place().map_err(|error| failed(path, error))? {
        judge_up_to(&mut judge, &mut files, Some(&place), 0)?;
    }
    judge_up_to(&mut judge, &mut files, None, 0)?;
    Ok(judge.finish())
}

/// A remark on an earlier file that another key has signed. After a rotation that is in order; else anybody may have made either file.
#[must_use]
pub fn other_key(earlier: &Export<BufReader<File>>, later: &Export<BufReader<File>>) -> String {
    let other = (earlier.key != later.key).then(|| Fingerprint::of(&earlier.key));
    other.map_or_else(String::new, |key| format!(", signed by ANOTHER KEY, {key}"))
}

/// The `last` rows of a file that fit, the newest first.
///
/// # Errors
/// A [`Stop`] that names it.
pub fn search_file(path: &Path, filter: &Filter, last: u32) -> Result<AuditMatches, Stop> {
    let (mut export, mut rows, mut is_cut) = (open(path)?, VecDeque::new(), false);
    while let Some((n, row)) = export.find(|row| filter.fits(row)).map_err(|error| failed(path, error))? {
        // One of a later release, or one that was made unreadable, is shown as it is.
        let happening = serde_json::from_str(&row.text).unwrap_or_else(|_| JournalEvent::Audited {
            what: "UNREADABLE ROW".to_owned(),
            subject: String::new(),
            source: String::new(),
            detail: row.text.clone(),
        });
        rows.push_front(EntryView { n, time: rfc3339(row.time), happening });
        is_cut |= rows.len() > last as usize;
        rows.truncate(last as usize);
    }
    let before = rows.back().filter(|_| is_cut).map(|row| row.n);
    Ok(AuditMatches { rows: rows.into(), before })
}

fn failed(path: &Path, error: impl Display) -> Stop {
    exit::in_file(Exit::Failed, path, error)
}

/// A file that is read along with the journal.
struct Along<'a> {
    path: &'a Path,
    export: Export<BufReader<File>>,
    next: Option<(u64, Was)>,
}

fn signed(head: &Head) -> String {
    format!("signed {}", rfc3339(head.time))
}

impl<'a> Along<'a> {
    /// At its first row. Only a file that is sound can tell on another.
    fn new(path: &'a Path, export: Export<BufReader<File>>) -> Result<Self, Stop> {
        if !verify_file(path)?.findings.is_empty() {
            let why = "this file itself was changed or damaged; `gateway audit verify FILE` says where";
            return Err(failed(path, why));
        }
        let mut along = Self { path, export, next: None };
        along.advance()?;
        Ok(along)
    }

    fn witness(&self) -> String {
        format!("{}, {}", self.path.display(), signed(&self.export.head))
    }

    fn advance(&mut self) -> Result<(), Stop> {
        self.next = self.export.next_row().map_err(|error| failed(self.path, error))?;
        Ok(())
    }
}

/// Gives the judge a place, and before it the numbers that only files have.
fn judge_up_to(
    judge: &mut Verifier,
    files: &mut [Along<'_>],
    place: Option<&AuditSlot>,
    archived: u64,
) -> Result<(), Stop> {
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
    /// Verifies the journal against itself, the heads that patients have shown, and these files. Gives its head, too.
    ///
    /// # Errors
    /// A [`Stop`] if the gateway does not answer, or a file is not one that it wrote.
    pub async fn verify(&mut self, against: &[PathBuf]) -> Result<(Verdict, Head), Stop> {
        let own: HeadView = self.ask(Request::AuditHead { size: None }).await?;
        let shown = own.disputes.into_iter().map(|dispute| {
            let witness = format!("{}'s computer, {}", dispute.patient, signed(&dispute.head));
            (dispute.head, witness)
        });
        let (mut heads, mut files): (Vec<_>, _) = (shown.collect(), Vec::new());
        for path in against {
            let export = open(path)?;
            if export.head.gateway != own.head.gateway {
                return Err(failed(path, "this gateway has not signed it; give a file of its own"));
            }
            if !own.keys.contains(&hex::encode(export.key.to_bytes())) {
                let said = "it names this gateway, under a key that this gateway does not know. Either the file is forged, or the gateway \
                            WAS PUT BACK to a copy from before its keys were rotated, and lacks all since then";
                return Err(failed(path, said));
            }
            let along = Along::new(path, export)?;
            heads.push((along.export.head.clone(), along.witness()));
            files.push(along);
        }
        // The others come with their rows.
        let archived = own.restores.into_iter().filter(|(n, _)| *n <= own.archived).collect();
        let (mut judge, mut after) =
            (Verifier::new(Frontier::default(), &own.head, heads).after(archived), 0);
        loop {
            let AuditPage { places, archived } = self.ask(Request::AuditRows { after }).await?;
            for place in &places {
                judge_up_to(&mut judge, &mut files, Some(place), archived)?;
                after = place.n;
            }
            if places.len() < PAGE as usize {
                judge_up_to(&mut judge, &mut files, None, archived)?;
                return Ok((judge.finish(), own.head));
            }
        }
    }

    /// Writes the rows on the disk into a new file, up to the first of `until` or later; with `is_bare` none, only the head. When this
    /// returns, the file is on its disk.
    ///
    /// # Errors
    /// A [`Stop`]; then there is no file.
    pub async fn export(
        &mut self,
        path: &Path,
        until: Option<UnixMillis>,
        is_bare: bool,
    ) -> Result<(), Stop> {
        // Never over another one: that may be all that is left of its rows.
        let made = File::options().create_new(true).write(true).mode(0o600).open(path);
        let made = made.map_err(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => failed(path, "it is there already; choose another name"),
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
    ) -> Result<(), Stop> {
        let disk = |error: io::Error| failed(path, error);
        let HeadView { head, archived, .. } = self.ask(Request::AuditHead { size: None }).await?;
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
        let HeadView { head, key, .. } = self.ask(Request::AuditHead { size: Some(last) }).await?;
        file::end(&mut to, head, key).map_err(disk)?;
        let file = to.into_inner().map_err(|error| disk(error.into_error()))?;
        file.sync_all().map_err(disk)?;
        let folder = std::path::absolute(path).map_err(disk)?.with_file_name("");
        File::open(folder).and_then(|folder| folder.sync_all()).map_err(disk)
    }
}
