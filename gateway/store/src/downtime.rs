//! Records when monitoring last ran, and finds the unmonitored periods in the journal.

use std::{
    fs::File,
    io,
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use gateway_model::{journal::JournalEvent, time::parsed, view::Downtime};
use protocol::time::UnixMillis;
use rusqlite::params;

use crate::{
    ReadTx, Result,
    column::{Millis, Text, json},
};

/// How many of the last journal rows are searched for a restore or failover.
const RECENT_ROWS: u32 = 16;

/// The file that holds the time at which monitoring last ran. It is outside the database and overwritten in place,
/// because monitoring continues on a full disk.
#[derive(Debug, Clone)]
pub struct LastAlive(PathBuf);

impl LastAlive {
    pub fn new(data_dir: &Path) -> Self {
        Self(data_dir.join("alive"))
    }

    /// Returns `None` if the file is missing or damaged.
    pub fn read(&self) -> Option<UnixMillis> {
        host::file::read_text(&self.0, 32).ok()?.trim().parse().ok().map(UnixMillis)
    }

    /// Does not sync: after a power cut, an older time only makes the reported period longer.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(&self, time: UnixMillis) -> io::Result<()> {
        let file = File::options().write(true).create(true).truncate(false).mode(0o600).open(&self.0)?;
        file.write_all_at(format!("{:20}\n", time.0).as_bytes(), 0)
    }
}

impl ReadTx<'_> {
    /// Estimates when monitoring last ran, for a data directory without [`LastAlive`]. After a restore or failover,
    /// that is the time up to which the copy is complete.
    ///
    /// # Errors
    /// If the store fails.
    pub fn last_activity(&self) -> Result<Option<UnixMillis>> {
        let rows = self.last_of_journal(RECENT_ROWS)?;
        let mut since_start =
            rows.iter().take_while(|row| !matches!(row.happening, JournalEvent::Started { .. }));
        let ended = since_start.find_map(|row| match &row.happening {
            JournalEvent::Restored { reaches, .. } => parsed(reaches.as_ref()?),
            JournalEvent::Stopping { .. } => Some(row.time),
            _ => None,
        });
        Ok(ended.or_else(|| rows.first().map(|row| row.time)))
    }

    /// Returns the last 1,000 unmonitored periods that ended at or after `since`, oldest first.
    ///
    /// # Errors
    /// If the store fails.
    pub fn downtime_since(&self, since: UnixMillis) -> Result<Vec<Downtime>> {
        let sql = "SELECT happening ->> 'downtime' AS downtime FROM journal
                   WHERE doctor = ?1 AND time >= ?2 AND happening ->> 'downtime' IS NOT NULL ORDER BY time DESC LIMIT 1000";
        let mut periods: Vec<Downtime> =
            self.all(sql, params![Text(self.doctor), Millis(since)], |row| json(row, "downtime"))?;
        // Each failed start reports the same period again, with a later end.
        periods.dedup_by(|earlier, later| earlier.from == later.from);
        periods.reverse();
        Ok(periods)
    }
}
