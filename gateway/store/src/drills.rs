//! Drills: each with the signed file that proves how it went.

use gateway_model::view::reach::LastDrill;
use protocol::{id::AlertId, time::UnixMillis};
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, damaged, integer, text, time, unsigned},
};

/// Most ids that begin alike and are told apart for whoever typed the beginning.
const ALIKE: usize = 9;
/// Files are mostly digits, which take half of their room.
const LEVEL: i32 = 3;

/// A drill as it is kept.
#[derive(Debug, Clone)]
pub struct DrillRecord {
    /// Its id.
    pub drill: AlertId,
    /// When it was held.
    pub held: UnixMillis,
    /// Whom an emergency would have concerned.
    pub recipients: usize,
    /// Those with whom one would have arrived.
    pub reached: usize,
    /// The signed file.
    pub file: String,
}

impl ReadTx<'_> {
    /// Alerts and drills whose ids begin so, and which are drills; at most some.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn alerts_and_drills(&self, start: &str) -> Result<Vec<(AlertId, bool)>> {
        let alerts = self.all(
            "SELECT alert FROM alerts WHERE doctor = ?1 AND alert >= ?2 AND alert < ?2 || 'g' LIMIT 9",
            params![Text(self.doctor), start],
            |row| Ok((text(row, "alert")?, false)),
        )?;
        let sql = "SELECT drill FROM drills WHERE drill >= ?1 AND drill < ?1 || 'g' LIMIT 9";
        let drills = self.all(sql, [start], |row| Ok((text(row, "drill")?, true)))?;
        Ok(alerts.into_iter().chain(drills).take(ALIKE).collect())
    }

    /// The signed file of a drill.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn drill(&self, id: AlertId) -> Result<Option<String>> {
        let sql = "SELECT file FROM drills WHERE drill = ?1";
        let file = self.value::<Vec<u8>>(sql, [Text(id)])?;
        let file = file.map(|file| zstd::stream::decode_all(&*file)).transpose().map_err(damaged)?;
        file.map(String::from_utf8).transpose().map_err(damaged)
    }

    /// The last drill.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn last_drill(&self) -> Result<Option<LastDrill>> {
        let sql = "SELECT held, recipients, reached FROM drills ORDER BY n DESC LIMIT 1";
        self.first(sql, [], |row| {
            Ok(LastDrill {
                held: time(row, "held")?,
                recipients: unsigned(row, "recipients")?,
                reached: unsigned(row, "reached")?,
            })
        })
    }
}

impl WriteTx<'_> {
    /// Keeps a drill.
    ///
    /// # Errors
    /// The disk's.
    pub fn keep_drill(&self, record: &DrillRecord) -> Result<()> {
        let DrillRecord { drill, held, recipients, reached, file } = record;
        let file = zstd::bulk::compress(file.as_bytes(), LEVEL).map_err(damaged)?;
        let [recipients, reached] = [recipients, reached].map(|count| integer(*count as u64));
        let sql = "INSERT INTO drills (drill, held, recipients, reached, file) VALUES (?1, ?2, ?3, ?4, ?5)";
        self.insert(sql, params![Text(drill), Millis(*held), recipients, reached, file])?;
        Ok(())
    }
}
