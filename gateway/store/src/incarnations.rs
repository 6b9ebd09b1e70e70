//! Tracks the gateway's incarnation (epoch) and whether a later one has superseded it. Each restore or failover starts
//! a new incarnation, which invalidates session tokens and pairing codes.

use protocol::time::UnixMillis;
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, damaged, integer, time, unsigned},
    patient_identity::series,
};

/// Gateway incarnations, identified by start time. Zero is the original, before any restore or failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Incarnations {
    /// This gateway's incarnation.
    pub own: UnixMillis,
    /// The latest incarnation reported by a peer. It may be older than this gateway's.
    pub latest: UnixMillis,
}

impl Incarnations {
    /// The state of a gateway that has never been restored or failed over.
    pub const FIRST: Self = Self { own: UnixMillis(0), latest: UnixMillis(0) };

    /// When another copy superseded this gateway, if one has.
    #[must_use]
    pub fn replaced_since(self) -> Option<UnixMillis> {
        Some(self.latest).filter(|latest| *latest > self.own)
    }
}

impl ReadTx<'_> {
    /// Returns this gateway's incarnation and the latest one it has seen.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn lives(&self) -> Result<Incarnations> {
        let lives = self.first(
            "SELECT life, latest_life FROM identity WHERE doctor = ?1",
            [Text(self.doctor)],
            |row| Ok(Incarnations { own: time(row, "life")?, latest: time(row, "latest_life")? }),
        );
        Ok(lives?.unwrap_or(Incarnations::FIRST))
    }

    /// Lists the sample files recorded in a backup database.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn copied_files(&self) -> Result<Vec<CopiedFile>> {
        let (mut files, mut last) = (Vec::new(), 0);
        loop {
            let sql = "SELECT file, bytes, hash FROM files JOIN copied_files USING (file) WHERE file > ?1 ORDER BY file LIMIT 1000";
            let more = self.all(sql, [integer(last)], |row| {
                Ok(CopiedFile {
                    file: unsigned(row, "file")?,
                    bytes: unsigned(row, "bytes")?,
                    hash: row.get("hash")?,
                })
            })?;
            let Some(newest) = more.last() else { return Ok(files) };
            last = newest.file;
            files.extend(more);
        }
    }
}

/// A sample file in a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopiedFile {
    /// The file's number, which is also its name.
    pub file: u64,
    /// The file's size in bytes.
    pub bytes: u64,
    /// The file's SHA-256 hash.
    pub hash: [u8; 32],
}

impl WriteTx<'_> {
    /// Converts a backup database into a live one, removing references to the `lost` sample files.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn is_restored(&self, lost: &[u64]) -> Result<()> {
        for file in lost {
            let run = self.number("SELECT run FROM files WHERE file = ?1", [integer(*file)])?;
            let Some(run) = run else { continue };
            let sql = "UPDATE senders SET samples = max(senders.samples - gone, 0)
                       FROM (SELECT device AS whose, sum(samples) AS gone FROM blocks WHERE run = ?1 GROUP BY device) WHERE device = whose";
            self.execute(sql, [integer(run)])?;
            self.unregister_file(run)?;
        }
        self.run("DELETE FROM copied_files", [])
    }

    /// Records an incarnation of this gateway reported by a peer.
    ///
    /// # Errors
    /// [`crate::StoreError::Unavailable`].
    pub fn hear_life(&self, began: UnixMillis) -> Result<()> {
        let sql = "UPDATE identity SET latest_life = max(latest_life, ?2) WHERE doctor = ?1";
        self.run(sql, params![Text(self.doctor), Millis(began)])
    }

    /// Starts an incarnation later than all known ones, so that clients follow this copy, and returns its start time.
    ///
    /// Session tokens and pairing codes are invalidated, because another copy may have consumed them. Alert and sample
    /// numbers jump beyond any that it can have assigned, and patient ids start a new series.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`] if there is no gateway yet.
    pub fn begin_life(&self, now: UnixMillis) -> Result<UnixMillis> {
        let Incarnations { own, latest } = self.lives()?;
        let mut began = UnixMillis(now.0.max(own.max(latest).0.saturating_add(1)));
        // The original gateway has no series. Other copies that may still be running keep theirs.
        while [own, latest].iter().any(|known| known.0 > 0 && series(*known) == series(began)) {
            began.0 += 1;
        }
        let sql = "UPDATE identity SET life = ?2, patient_series = ?3 WHERE doctor = ?1";
        if self.execute(sql, params![Text(self.doctor), Millis(began), series(began)])? == 0 {
            return Err(damaged("cannot start an incarnation because the gateway's identity is missing"));
        }
        self.execute("DELETE FROM tokens", [])?;
        self.cancel_offers(now)?;
        // External consumers remember their last sample cursor, so continue far above any cursor that another copy has
        // assigned.
        self.execute("UPDATE in_files SET given = max(given, ?1)", [Millis(began)])?;
        Ok(began)
    }
}
