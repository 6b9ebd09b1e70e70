//! Verifies a journal in one pass and reports all tampering. Each row is compared with its leaf hash, preferring an
//! exported file to the local Merkle tree. The leaves are then compared with signed tree heads.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use audit::{
    Head,
    tree::{Frontier, Hash},
};
use gateway_model::{
    journal::{AuditStep, JournalEvent},
    view::AuditSlot,
};
use protocol::time::UnixMillis;
use serde::Serialize;

use super::redactions::SignedRedactions;

/// The kind of discrepancy found in a range of journal rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FindingKind {
    /// The rows' content was modified.
    Changed,
    /// The rows are missing.
    Removed,
    /// The rows were renumbered.
    Moved,
    /// The journal ends before rows that a signed tree head covers.
    CutOff,
    /// The rows do not match a signed tree head: at least one was changed and the Merkle tree was rebuilt.
    Rebuilt,
    /// The stored Merkle tree is inconsistent at this row.
    Tree,
    /// A signed tree head covers the rows, but they were lost when the gateway was restored from an older backup.
    Lost,
}

/// A range of consecutive journal rows with the same discrepancy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The kind of discrepancy.
    pub what: FindingKind,
    /// The first affected row.
    pub first: u64,
    /// The last affected row.
    pub last: u64,
    /// The first row's new number, if the rows were moved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<u64>,
    /// The holder of the signed tree head that reveals the discrepancy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub witness: Option<String>,
}

/// The hashes that identify a journal row's content.
#[derive(Debug, Clone, Copy)]
pub struct RowHashes {
    /// The row's Merkle leaf hash.
    pub leaf: Hash,
    /// A short hash that is independent of the row's number, used to recognise moved rows.
    pub mark: [u8; 8],
}

/// The result of verifying a journal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Verdict {
    /// Number of rows read.
    pub rows: u64,
    /// Number of rows whose content an erasure has removed.
    pub redacted: u64,
    /// Rows up to this number have been archived, so only their leaf hashes were checked.
    pub archived: u64,
    /// Discrepancies, ordered by first row. Those revealed by a witness come last.
    pub findings: Vec<Finding>,
    /// Numbers and times of the rows that record a restore.
    #[serde(serialize_with = "numbers")]
    pub restores: Vec<(u64, UnixMillis)>,
}

fn numbers<S: serde::Serializer>(rows: &[(u64, UnixMillis)], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(rows.iter().map(|(n, _)| n))
}

/// The state of a journal verification in progress.
#[derive(Debug)]
pub struct Verifier {
    /// The Merkle frontier of the stored leaves. `None` after a leaf that is missing entirely.
    frontier: Option<Frontier>,
    /// Number of rows in the stored Merkle tree.
    size: u64,
    life: UnixMillis,
    /// Signed tree heads not yet reached, each with its holder. The next one is last.
    heads: Vec<(Head, String)>,
    /// The last row number processed (`at`), and the last that had a row or leaf (`end`).
    at: u64,
    end: u64,
    was_sound: bool,
    /// Rows not found at their original number: each one's short hash, and whether another row now has that number.
    wanted: BTreeMap<u64, ([u8; 8], bool)>,
    /// Current numbers of possibly misplaced rows, keyed by short hash.
    strays: HashMap<[u8; 8], u64>,
    /// Numbers and times of the rows that record a restore.
    restores: Vec<(u64, UnixMillis)>,
    /// The last archived row according to the journal's own archive events.
    last_archived: u64,
    /// Redacted rows that no later row has authorised yet.
    unauthorised: BTreeSet<u64>,
    signed_redactions: Option<SignedRedactions>,
    verdict: Verdict,
}

impl Verifier {
    /// Creates a verifier for the rows after `before`. `own` is the gateway's tree head, and `heads` are held by
    /// witnesses.
    #[must_use]
    pub fn new(before: Frontier, own: &Head, mut heads: Vec<(Head, String)>) -> Self {
        heads.retain(|(head, _)| head.size > 0);
        heads.sort_by_key(|(head, _)| std::cmp::Reverse(head.size));
        let at = before.size();
        let mut judge = Self {
            frontier: Some(before),
            size: own.size,
            life: own.life,
            heads,
            at,
            end: at,
            was_sound: true,
            wanted: BTreeMap::new(),
            strays: HashMap::new(),
            restores: Vec::new(),
            last_archived: 0,
            unauthorised: BTreeSet::new(),
            signed_redactions: None,
            verdict: Verdict::default(),
        };
        judge.check_heads();
        judge
    }

    /// Supplies the restore events whose journal rows have been archived.
    #[must_use]
    pub fn after(self, restores: Vec<(u64, UnixMillis)>) -> Self {
        Self { restores, ..self }
    }

    /// Verifies the next row, in ascending order. `kept` holds its hashes from exported files, each with the file's
    /// incarnation.
    pub fn take(&mut self, place: &AuditSlot, archived: u64, kept: &[(UnixMillis, RowHashes)]) {
        let AuditSlot { n, row, .. } = place;
        let n = *n;
        if n > self.at + 1 {
            self.add_finding(FindingKind::Removed, self.at + 1, n - 1, None);
            (self.frontier, self.was_sound) = (None, false);
        }
        self.at = n;
        self.verdict.archived = archived;
        let is =
            row.as_ref().map(|row| row.original(n)).map(|row| RowHashes { leaf: row.leaf, mark: row.mark });
        let planted = place.hashes.first_chunk().map(|leaf| RowHashes { leaf: *leaf, mark: place.mark });
        if let Some(row) = row {
            self.verdict.rows += 1;
            self.read(n, row);
        }
        if is.or(planted).is_some() {
            self.end = n;
            self.grow(place, planted.or(is));
        }
        let kept = kept.iter().find(|(life, _)| self.restored_after(*life).is_none()).map(|(_, was)| *was);
        let is = is.or_else(|| planted.filter(|_| n <= archived));
        let was = kept.or(planted).or(is);
        // A broken chain link counts against this row only if the previous row was intact.
        let is_sound = is.is_some_and(|is| was.is_some_and(|was| was.leaf == is.leaf))
            && !place.is_altered
            && !(place.is_unlinked && self.was_sound);
        self.was_sound = is_sound;
        if !is_sound {
            self.wanted.insert(n, (was.map(|was| was.mark).unwrap_or_default(), is.is_some()));
        }
        // Any row that no exported file covers may be a missing row that was moved here.
        if let Some(is) = is.filter(|_| !is_sound || kept.is_none() && !self.wanted.is_empty()) {
            self.strays.insert(is.mark, n);
        }
    }

    /// Returns the result once all rows have been processed.
    #[must_use]
    pub fn finish(mut self) -> Verdict {
        for (head, witness) in std::mem::take(&mut self.heads) {
            if head.size > self.end {
                self.contradict(&head, witness, FindingKind::CutOff, self.end + 1);
            }
        }
        if self.last_archived < self.verdict.archived {
            self.add_finding(FindingKind::Removed, self.last_archived + 1, self.verdict.archived, None);
        }
        let unauthorised = Vec::from_iter(std::mem::take(&mut self.unauthorised));
        if !self.signed_redactions.as_ref().is_some_and(|signed| signed.covers(&unauthorised)) {
            for n in unauthorised {
                self.verdict.redacted -= 1;
                self.wanted.entry(n).or_insert(([0; 8], true));
            }
        }
        let moved: BTreeMap<u64, u64> = (self.wanted.iter())
            .filter_map(|(n, (mark, _))| Some((*n, *self.strays.get(mark).filter(|to| *to != n)?)))
            .collect();
        let taken: HashMap<u64, u64> = moved.iter().map(|(from, to)| (*to, *from)).collect();
        for (n, (mark, has_row)) in std::mem::take(&mut self.wanted) {
            let has_own = has_row && !taken.contains_key(&n);
            match moved.get(&n) {
                Some(to) => self.add_finding(FindingKind::Moved, n, n, Some(*to)),
                // Report nothing for rows cut off the end, which the tree head check reports, or for a number that is
                // only the destination of a moved row.
                None if n > self.end || !has_own && has_row && self.strays.get(&mark) == Some(&n) => {}
                None => self.add_finding(
                    if has_own { FindingKind::Changed } else { FindingKind::Removed },
                    n,
                    n,
                    None,
                ),
            }
        }
        self.verdict.findings.sort_by_key(|finding| (finding.witness.is_some(), finding.first, finding.what));
        Verdict { restores: self.restores, ..self.verdict }
    }

    /// Collects restores, archivings and redactions from a journal row.
    fn read(&mut self, n: u64, row: &audit::Row) {
        if row.is_redacted() {
            self.verdict.redacted += 1;
            self.unauthorised.insert(n);
        }
        if !["{\"event\":\"restored\"", "{\"event\":\"audit\""]
            .iter()
            .any(|prefix| row.text.starts_with(prefix))
        {
            return;
        }
        match serde_json::from_str(&row.text) {
            Ok(JournalEvent::Restored { .. }) => self.restores.push((n, row.time)),
            Ok(JournalEvent::Audit { step: AuditStep::Archived { last, .. } }) => {
                self.last_archived = self.last_archived.max(last);
            }
            Ok(JournalEvent::Audit { step: AuditStep::Redacted { rows } }) => {
                for redacted in rows {
                    self.unauthorised.remove(&redacted);
                }
            }
            _ => {}
        }
    }

    /// Returns the number of the first journal row that records a restore after incarnation `life` began. From that row
    /// on, a mismatch with that incarnation's tree heads is not tampering.
    fn restored_after(&self, life: UnixMillis) -> Option<u64> {
        let mut passed = self.restores.iter().filter(|(n, _)| *n <= self.at);
        passed.find(|(_, time)| life < self.life && *time > life).map(|(n, _)| *n)
    }

    fn grow(&mut self, place: &AuditSlot, leaf: Option<RowHashes>) {
        if let (Some(frontier), Some(RowHashes { leaf, .. })) = (&mut self.frontier, leaf) {
            let is_wrong = frontier.push(leaf).as_flattened() != place.hashes;
            let is_checked = place.n <= self.size;
            // Report only the first mismatch, because one wrong leaf invalidates all its ancestors.
            if is_wrong && is_checked {
                self.size = 0;
                self.add_finding(FindingKind::Tree, place.n, place.n, None);
            }
        }
        self.check_heads();
    }

    fn check_heads(&mut self) {
        while let Some((head, witness)) = self.heads.pop_if(|(head, _)| head.size <= self.at) {
            if self.frontier.as_ref().is_some_and(|frontier| frontier.root() != head.root) {
                self.contradict(&head, witness, FindingKind::Rebuilt, 1);
            }
        }
    }

    fn contradict(&mut self, head: &Head, witness: String, what: FindingKind, first: u64) {
        let (what, first) = self.restored_after(head.life).map_or((what, first), |n| (FindingKind::Lost, n));
        self.verdict.findings.push(Finding {
            what,
            first,
            last: head.size,
            to: None,
            witness: Some(witness),
        });
    }

    fn add_finding(&mut self, what: FindingKind, first: u64, last: u64, to: Option<u64>) {
        match self.verdict.findings.last_mut() {
            Some(before)
                if (before.what, before.last + 1, &before.witness) == (what, first, &None)
                    && before.to.map(|begin| begin + first - before.first) == to =>
            {
                before.last = last;
            }
            _ => self.verdict.findings.push(Finding { what, first, last, to, witness: None }),
        }
    }
}

/// Verification of an exported file, which has leaf hashes but no inner tree nodes.
impl Verifier {
    pub(super) fn of_file(
        before: Frontier,
        head: &Head,
        mut heads: Vec<(Head, String)>,
        signed_redactions: Option<SignedRedactions>,
    ) -> Self {
        heads.push((head.clone(), "the file's last line".to_owned()));
        Self { size: 0, signed_redactions, ..Self::new(before, head, heads) }
    }
}
