//! Views of the backup and its recovery key.

use std::{fmt, time::Duration};

use protocol::time::Readable;
use serde::{Deserialize, Serialize};

/// A backup of this age triggers a warning.
const OLD_BACKUP: Duration = Duration::from_secs(2 * 86_400);

/// The backup's status.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct BackupView {
    /// The parent directory of the backup; null if no backup is set up.
    pub folder: Option<String>,
    /// The time of the latest backup, in RFC 3339; null if there is none yet.
    pub last: Option<String>,
    /// The age of the latest backup, in milliseconds.
    pub age_ms: Option<u64>,
    /// The backup still lacks samples that an earlier version received up to this time, in RFC 3339; null if it lacks
    /// none.
    pub lacks_samples_until: Option<String>,
    /// The backup's size; null if it has not been measured since start-up.
    pub bytes: Option<u64>,
    /// Whether the backup is on the same disk as the gateway's data.
    pub same_disk: bool,
    /// Why backups are currently failing.
    pub trouble: Option<String>,
    /// When the backup was last fully verified, in RFC 3339.
    pub checked: Option<String>,
    /// The problem that the last verification found, if any.
    pub found: Option<String>,
    /// Whether the recovery key has yet to be saved. No backup can be opened without it.
    pub recovery_key_waits: bool,
    /// Erased patients whose records are still in the backup.
    #[serde(default)]
    pub erased_patients: Vec<String>,
    /// The progress of a running backup or verification.
    pub copying: Option<CopyProgress>,
    /// The number of requested backups that have finished or failed.
    pub copies: u64,
}

/// The progress of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CopyProgress {
    /// Bytes of samples processed so far.
    pub done: u64,
    /// Total bytes of samples to copy; 0 if only the database is copied.
    pub all: u64,
    /// The time since the backup last made progress, in milliseconds.
    pub silent_ms: u64,
}

impl BackupView {
    fn age(&self) -> Option<Duration> {
        self.age_ms.map(Duration::from_millis)
    }

    /// Warnings about the backup, one message each.
    #[must_use]
    pub fn worries(&self) -> Vec<String> {
        let Some(folder) = &self.folder else {
            return vec!["NO BACKUP is set up; connect another disk, then: gateway backup DIR".into()];
        };
        let old = match self.age() {
            None => Some("there is NO BACKUP yet".to_owned()),
            Some(age) if age >= OLD_BACKUP => Some(format!("the backup is {} OLD", Readable(age))),
            Some(_) => None,
        };
        let same = format!(
            "the backup in {folder} is ON THE SAME DISK as the gateway's data, and would be lost with it"
        );
        let key = "save the recovery key, without which no backup can be opened: gateway recovery-key";
        let found = self.found.as_ref().map(|found| format!("backup verification: {found}"));
        let same = self.same_disk.then_some(same);
        let key = self.recovery_key_waits.then(|| key.to_owned());
        let erased = Some(self.erased_patients.join(", ")).filter(|ids| !ids.is_empty());
        let erased = erased
            .map(|ids| format!("the backup STILL HAS the erased records of {ids}, until the next backup"));
        [old, self.trouble.clone(), erased, same, found, key].into_iter().flatten().collect()
    }

    /// A short backup status label, and whether it is a warning: the backup is missing, old or on the same disk.
    #[must_use]
    pub fn shortly(&self) -> (String, bool) {
        match self.age() {
            Some(age) if age >= OLD_BACKUP => (format!("BACKUP {} OLD", Readable(age)), true),
            Some(_) if self.same_disk => ("BACKUP ON SAME DISK".into(), true),
            Some(age) if age < Duration::from_secs(60) => ("backup now".into(), false),
            Some(age) => (format!("backup {}", Readable(age)), false),
            None => ("NO BACKUP".into(), true),
        }
    }
}

/// A recovery key, to be written down.
#[derive(Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct RecoveryKeyView {
    /// The recovery key as a list of words.
    pub words: String,
    /// The recovery key as text for a QR code.
    pub qr: String,
}

impl fmt::Debug for RecoveryKeyView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RecoveryKeyView(..)")
    }
}
