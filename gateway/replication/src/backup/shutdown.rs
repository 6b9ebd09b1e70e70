//! Updates the backup on demand, and a last time when the gateway stops.

use std::{fs, io::Write, path::Path, time::Duration};

use gateway_model::journal::BackupStep;

use super::{Backup, folder::create_private};

/// How long a stopping gateway waits for the backup. A longer wait would prolong the unmonitored time of a restart.
const LAST_RUN_TIMEOUT: Duration = Duration::from_secs(8);
/// The file in the data directory that passes a failure to `gateway stop`, which outlives the gateway.
const OUTDATED_FILE: &str = "backup-outdated";
const MAX_REASON_BYTES: usize = 8 << 10;

impl Backup {
    /// Runs a backup and returns why it did not complete in time. Returns `None` on success, or if no backup is set up.
    pub async fn update(&self, timeout: Duration) -> Option<String> {
        let copy = self.ask().ok()?;
        let backup = self.wait(copy, timeout).await;
        backup.trouble.or_else(|| (backup.copies < copy).then(|| "the backup is still copying".into()))
    }

    /// Runs the last backup, and reports a failure. Call it after the sessions have ended, while [`Self::run`] is active.
    pub async fn finish(&self) {
        let marker = self.data_dir.join(OUTDATED_FILE);
        fs::remove_file(&marker).ok();
        let Some(reason) = self.update(LAST_RUN_TIMEOUT).await else { return };
        tracing::error!("the backup was NOT UPDATED before the gateway stopped: {reason}");
        create_private(&marker).and_then(|mut file| file.write_all(reason.as_bytes())).ok();
        self.record_event(BackupStep::Outdated { reason });
        self.ward.await_journal().await;
    }
}

/// Returns why a gateway that has just stopped could not update its backup.
#[must_use]
pub fn failure(data_dir: &Path) -> Option<String> {
    host::file::read_text(&data_dir.join(OUTDATED_FILE), MAX_REASON_BYTES).ok()
}
