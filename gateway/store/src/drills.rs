//! Stores test broadcasts (drills), each with its signed receipts file.

use gateway_model::view::reach::LastDrill;
use protocol::{id::AlertId, time::UnixMillis};
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, damaged, integer, text, time, unsigned},
};

/// Maximum number of matches returned for an id prefix.
const MAX_PREFIX_MATCHES: usize = 9;
/// The zstd level. Receipts files are mostly hexadecimal digits, which compress to half their size.
const LEVEL: i32 = 3;

/// A stored test broadcast.
#[derive(Debug, Clone)]
pub struct DrillRecord {
    /// The test broadcast's id.
    pub drill: AlertId,
    /// When the test broadcast was sent.
    pub held: UnixMillis,
    /// Number of patients that a real emergency would have been sent to.
    pub recipients: usize,
    /// Number of patients that the test broadcast reached.
    pub reached: usize,
    /// The signed receipts file.
    pub file: String,
}

impl ReadTx<'_> {
    /// Returns up to nine alerts and test broadcasts whose ids begin with `start`. The flag is true for a test
    /// broadcast.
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
        Ok(alerts.into_iter().chain(drills).take(MAX_PREFIX_MATCHES).collect())
    }

    /// Returns the signed receipts file of a test broadcast.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn drill(&self, id: AlertId) -> Result<Option<String>> {
        let sql = "SELECT file FROM drills WHERE drill = ?1";
        let file = self.value::<Vec<u8>>(sql, [Text(id)])?;
        let file = file.map(|file| zstd::stream::decode_all(&*file)).transpose().map_err(damaged)?;
        file.map(String::from_utf8).transpose().map_err(damaged)
    }

    /// Returns the result of the latest test broadcast.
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
    /// Stores a test broadcast.
    ///
    /// # Errors
    /// If the write fails.
    pub fn keep_drill(&self, record: &DrillRecord) -> Result<()> {
        let DrillRecord { drill, held, recipients, reached, file } = record;
        let file = zstd::bulk::compress(file.as_bytes(), LEVEL).map_err(damaged)?;
        let [recipients, reached] = [recipients, reached].map(|count| integer(*count as u64));
        let sql = "INSERT INTO drills (drill, held, recipients, reached, file) VALUES (?1, ?2, ?3, ?4, ?5)";
        self.insert(sql, params![Text(drill), Millis(*held), recipients, reached, file])?;
        Ok(())
    }
}
