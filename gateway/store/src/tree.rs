//! Builds the journal's Merkle tree and its proofs. Damage to the tree never blocks a journal write: missing hashes
//! count as zeros, and `gateway audit verify` reports them.

use audit::{
    Head, Row,
    tree::{Hash, Subtrees},
    wire,
    wire::{Entry, Reply},
};
use gateway_model::{arguments::Stream, journal::JournalEvent};
use protocol::{
    id::{GatewayId, PatientId},
    time::UnixMillis,
};
use rusqlite::params;

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Text, integer, unsigned},
};

/// Existing journal rows added to the Merkle tree per transaction.
const BACKFILL_BATCH: u32 = 500;
/// Largest gap in row numbers that the tree fills with empty leaves, so that a tampered row number cannot fill the
/// disk.
const LONGEST_GAP: u64 = 10_000;

impl Subtrees for ReadTx<'_> {
    type Error = StoreError;

    fn subtree(&self, last: u64, level: u32) -> Result<Hash> {
        let hash = self.first("SELECT hashes FROM tree WHERE n = ?1", [integer(last)], |row| {
            Ok(row.get_ref(0)?.as_bytes()?.as_chunks().0.get(level as usize).copied())
        })?;
        Ok(hash.flatten().unwrap_or_default())
    }
}

impl ReadTx<'_> {
    /// Returns the number of journal rows in the Merkle tree.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn tree_size(&self) -> Result<u64> {
        let sql = "SELECT max(0, coalesce((SELECT max(n) FROM tree), 0)) AS n";
        Ok(self.number(sql, [])?.unwrap_or_default())
    }

    /// Whether the journal has rows that are not yet in the Merkle tree.
    ///
    /// # Errors
    /// If the store fails.
    pub fn is_tree_behind(&self) -> Result<bool> {
        Ok(self.tree_size()? < self.end_of(Stream::Journal)?)
    }

    /// Returns the unsigned tree head for the first `size` journal rows.
    ///
    /// # Errors
    /// [`StoreError::NoSuchRow`] if the tree has fewer.
    pub fn head(&self, gateway: GatewayId, size: u64, now: UnixMillis) -> Result<Head> {
        let last = self.tree_size()?;
        if size > last {
            return Err(StoreError::NoSuchRow { cursor: size, last });
        }
        Ok(Head::new(gateway, self.lives()?.own, size, self.frontier(size)?.root(), now))
    }

    /// Returns the next page of journal rows about a patient, each with its inclusion proof in the tree of `size` rows.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn rows_about(&self, patient: &PatientId, after: u64, size: u64) -> Result<Reply> {
        let sql = "SELECT n FROM tree WHERE patient = ?1 AND n > ?2 AND n <= ?3 ORDER BY n LIMIT ?4";
        let asked = params![Text(patient), integer(after), integer(size), wire::PAGE + 1];
        let numbers = self.all(sql, asked, |row| unsigned(row, "n"))?;
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for &n in numbers.iter().take(wire::PAGE as usize) {
            let mut row = self.stored_row(n)?.map(|kept| kept.row);
            // Truncating is safe: the gateway never writes longer text, so such a row was altered and fails its proof
            // anyway.
            for text in row.iter_mut().flat_map(|row| [&mut row.text, &mut row.doctor]) {
                text.truncate(text.floor_char_boundary(wire::TEXT));
                bytes += text.len();
            }
            let path = self.inclusion(n, size)?;
            bytes += path.len();
            entries.push(Entry { n, row, path });
            if bytes > wire::PAGE_BYTES {
                break;
            }
        }
        let has_more = entries.len() < numbers.len();
        Ok(Reply::Page { after, size, archived: self.archived()?.n, entries, has_more })
    }
}

impl WriteTx<'_> {
    /// Appends journal row `n` to the Merkle tree, which must contain all earlier rows. `None` adds an empty leaf for a
    /// missing row.
    pub(crate) fn append_leaf(&self, n: u64, row: Option<&Row>, about: Option<&PatientId>) -> Result<()> {
        let (leaf, mark) = row.map(|row| row.original(n)).map(|row| (row.leaf, row.mark)).unwrap_or_default();
        let hashes = self.completed(n, leaf)?.concat();
        let sql = "INSERT INTO tree VALUES (?1, ?2, ?3, ?4)";
        self.run(sql, params![integer(n), hashes, mark, about.map(Text)])
    }

    /// Adds a batch of journal rows that predate the Merkle tree, and returns whether there were any.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn grow_tree(&self) -> Result<bool> {
        let from = self.tree_size()?;
        let mut size = from;
        for kept in self.raw_rows_after(from, BACKFILL_BATCH)? {
            if kept.n - from > LONGEST_GAP {
                break;
            }
            (size + 1..kept.n).try_for_each(|missing| self.append_leaf(missing, None, None))?;
            let event = serde_json::from_str::<JournalEvent>(&kept.row.text).ok();
            self.append_leaf(kept.n, Some(&kept.row), event.as_ref().and_then(JournalEvent::shown_to))?;
            size = kept.n;
        }
        Ok(size > from)
    }
}
