//! Goes through a journal once, number by number, and names all that is not what was written. A row is compared with its leaf, which
//! a file that was kept elsewhere knows better than the tree beside it; the leaves are compared with signed heads.

use std::collections::{BTreeMap, HashMap};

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

/// What is wrong with some rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum What {
    /// They say something else.
    Changed,
    /// They are not there.
    Removed,
    /// They have other numbers.
    Moved,
    /// A signed head has them, and the journal ends before them.
    CutOff,
    /// They do not give the root of a signed head: one of them at least is another one, and the tree was made anew.
    Rebuilt,
    /// The tree does not fit itself there.
    Tree,
    /// A signed head has them, and the backup from which the gateway was restored since did not.
    Lost,
}

/// Rows that follow one another, with the same fate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// Which.
    pub what: What,
    /// From this row.
    pub first: u64,
    /// Up to this one.
    pub last: u64,
    /// Where the first is now, if they were moved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<u64>,
    /// Who has the signed head that says so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub witness: Option<String>,
}

/// What a row was.
#[derive(Debug, Clone, Copy)]
pub struct Was {
    /// Its leaf.
    pub leaf: Hash,
    /// Its mark.
    pub mark: [u8; 8],
}

/// What came of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Verdict {
    /// Rows that were read.
    pub rows: u64,
    /// Rows up to this one have left the disk; their leaves were read.
    pub archived: u64,
    /// By their first rows.
    pub findings: Vec<Finding>,
    /// Rows that tell of a restore, and their times.
    #[serde(serialize_with = "numbers")]
    pub restores: Vec<(u64, UnixMillis)>,
}

fn numbers<S: serde::Serializer>(rows: &[(u64, UnixMillis)], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(rows.iter().map(|(n, _)| n))
}

/// On its way through a journal.
#[derive(Debug)]
pub struct Verifier {
    /// Over the leaves as they are stored; `None` after one that nothing tells.
    frontier: Option<Frontier>,
    /// Rows that the tree has.
    size: u64,
    life: UnixMillis,
    /// Heads that are still ahead, the nearest last, each with who has it.
    heads: Vec<(Head, String)>,
    /// The last number, and the last under which there was anything.
    at: u64,
    end: u64,
    was_sound: bool,
    /// Numbers that do not have their row: its mark, and whether another one is there.
    wanted: BTreeMap<u64, ([u8; 8], bool)>,
    /// Where rows are that do not belong there, by their marks.
    strays: HashMap<[u8; 8], u64>,
    /// Rows that tell of a restore.
    restores: Vec<(u64, UnixMillis)>,
    /// Up to where the journal itself says that rows were archived.
    told: u64,
    verdict: Verdict,
}

impl Verifier {
    /// For the rows after `before`, of a gateway whose own head this is; `heads`: what others have.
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
            told: 0,
            verdict: Verdict::default(),
        };
        judge.pass_heads();
        judge
    }

    /// With the rows that told of a restore and have left the disk.
    #[must_use]
    pub fn after(self, restores: Vec<(u64, UnixMillis)>) -> Self {
        Self { restores, ..self }
    }

    /// Takes the next number, which is higher than the last. `kept`: what files say of it, each with the life that it is of.
    pub fn take(&mut self, place: &AuditSlot, archived: u64, kept: &[(UnixMillis, Was)]) {
        let AuditSlot { n, row, .. } = place;
        let n = *n;
        if n > self.at + 1 {
            self.find(What::Removed, self.at + 1, n - 1, None);
            (self.frontier, self.was_sound) = (None, false);
        }
        self.at = n;
        self.verdict.archived = archived;
        let is = row.as_ref().map(|row| Was { leaf: row.leaf(n), mark: row.mark() });
        let planted = place.hashes.first_chunk().map(|leaf| Was { leaf: *leaf, mark: place.mark });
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
        // The row before may be why this one does not go on from it.
        let is_sound = is.is_some_and(|is| was.is_some_and(|was| was.leaf == is.leaf))
            && !place.is_altered
            && !(place.is_unlinked && self.was_sound);
        self.was_sound = is_sound;
        if !is_sound {
            self.wanted.insert(n, (was.map(|was| was.mark).unwrap_or_default(), is.is_some()));
        }
        // Beyond all that is known to have been, any row may be one that has gone there.
        if let Some(is) = is.filter(|_| !is_sound || kept.is_none() && !self.wanted.is_empty()) {
            self.strays.insert(is.mark, n);
        }
    }

    /// All was taken.
    #[must_use]
    pub fn finish(mut self) -> Verdict {
        for (head, witness) in std::mem::take(&mut self.heads) {
            if head.size > self.end {
                self.contradict(&head, witness, What::CutOff, self.end + 1);
            }
        }
        if self.told < self.verdict.archived {
            self.find(What::Removed, self.told + 1, self.verdict.archived, None);
        }
        let moved: BTreeMap<u64, u64> = (self.wanted.iter())
            .filter_map(|(n, (mark, _))| Some((*n, *self.strays.get(mark).filter(|to| *to != n)?)))
            .collect();
        let taken: HashMap<u64, u64> = moved.iter().map(|(from, to)| (*to, *from)).collect();
        for (n, (mark, has_row)) in std::mem::take(&mut self.wanted) {
            let has_own = has_row && !taken.contains_key(&n);
            match moved.get(&n) {
                Some(to) => self.find(What::Moved, n, n, Some(*to)),
                // A head says it; or nothing was ever here but a row that has come from elsewhere.
                None if n > self.end || !has_own && has_row && self.strays.get(&mark) == Some(&n) => {}
                None => self.find(if has_own { What::Changed } else { What::Removed }, n, n, None),
            }
        }
        self.verdict.findings.sort_by_key(|finding| (finding.witness.is_some(), finding.first, finding.what));
        Verdict { restores: self.restores, ..self.verdict }
    }

    /// What the journal says of itself.
    fn read(&mut self, n: u64, row: &audit::Row) {
        if !["{\"event\":\"restored\"", "{\"event\":\"audit\""].iter().any(|told| row.text.starts_with(told))
        {
            return;
        }
        match serde_json::from_str(&row.text) {
            Ok(JournalEvent::Restored { .. }) => self.restores.push((n, row.time)),
            Ok(JournalEvent::Audit { step: AuditStep::Archived { last, .. } }) => {
                self.told = self.told.max(last);
            }
            _ => {}
        }
    }

    /// The first row that a restore wrote after this life began: from there on, a head of that life has other rows.
    fn restored_after(&self, life: UnixMillis) -> Option<u64> {
        let mut passed = self.restores.iter().filter(|(n, _)| *n <= self.at);
        passed.find(|(_, time)| life < self.life && *time > life).map(|(n, _)| *n)
    }

    fn grow(&mut self, place: &AuditSlot, leaf: Option<Was>) {
        if let (Some(frontier), Some(Was { leaf, .. })) = (&mut self.frontier, leaf) {
            let is_wrong = frontier.push(leaf).as_flattened() != place.hashes;
            let is_checked = place.n <= self.size;
            // One wrong leaf makes all above it wrong.
            if is_wrong && is_checked {
                self.size = 0;
                self.find(What::Tree, place.n, place.n, None);
            }
        }
        self.pass_heads();
    }

    fn pass_heads(&mut self) {
        while let Some((head, witness)) = self.heads.pop_if(|(head, _)| head.size <= self.at) {
            if self.frontier.as_ref().is_some_and(|frontier| frontier.root() != head.root) {
                self.contradict(&head, witness, What::Rebuilt, 1);
            }
        }
    }

    fn contradict(&mut self, head: &Head, witness: String, what: What, first: u64) {
        let (what, first) = self.restored_after(head.life).map_or((what, first), |n| (What::Lost, n));
        self.verdict.findings.push(Finding {
            what,
            first,
            last: head.size,
            to: None,
            witness: Some(witness),
        });
    }

    fn find(&mut self, what: What, first: u64, last: u64, to: Option<u64>) {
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

/// The same for a file, whose lines have the leaves and nothing above them.
impl Verifier {
    pub(super) fn of_file(before: Frontier, head: &Head, mut heads: Vec<(Head, String)>) -> Self {
        heads.push((head.clone(), "the file's last line".to_owned()));
        Self { size: 0, ..Self::new(before, head, heads) }
    }
}
