//! What is told of the backup and its recovery key.

use std::{fmt, time::Duration};

use protocol::time::Readable;
use serde::{Deserialize, Serialize};

/// A backup older than this is no comfort.
const OLD_BACKUP: Duration = Duration::from_secs(2 * 86_400);

/// How the backup stands.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct BackupView {
    /// The folder that its folder is in; null: none is set up.
    pub folder: Option<String>,
    /// The time whose state is in it, RFC 3339; null: there is no copy yet.
    pub last: Option<String>,
    /// How long ago that is, in milliseconds.
    pub age_ms: Option<u64>,
    /// Samples that an earlier version stored and that were received until then are not in it yet, RFC 3339; null: all are.
    pub lacks_samples_until: Option<String>,
    /// Its size; null: not known since the start.
    pub bytes: Option<u64>,
    /// Whether it lies on the disk of what it is for.
    pub same_disk: bool,
    /// Why nothing can be copied now.
    pub trouble: Option<String>,
    /// When all of it was last read again, RFC 3339.
    pub checked: Option<String>,
    /// What was wrong then.
    pub found: Option<String>,
    /// Whether nobody has the recovery key yet, without which no backup can be opened.
    pub recovery_key_waits: bool,
    /// Patients who were erased, and whose records it still has.
    #[serde(default)]
    pub erased_patients: Vec<String>,
    /// What is being copied or read at the moment.
    pub copying: Option<CopyProgress>,
    /// How many of the copies that somebody asked for were made or tried.
    pub copies: u64,
}

/// How far a copy is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CopyProgress {
    /// Bytes of samples that are done.
    pub done: u64,
    /// Bytes of samples that there are to copy; 0: only the database is copied.
    pub all: u64,
    /// How long nothing has moved, in milliseconds.
    pub silent_ms: u64,
}

impl BackupView {
    fn age(&self) -> Option<Duration> {
        self.age_ms.map(Duration::from_millis)
    }

    /// What a person should know: a sentence for each.
    #[must_use]
    pub fn worries(&self) -> Vec<String> {
        let Some(folder) = &self.folder else {
            return vec!["NO BACKUP is set up: plug another disk in, then: gateway backup DIR".into()];
        };
        let old = match self.age() {
            None => Some("there is NO BACKUP yet".to_owned()),
            Some(age) if age >= OLD_BACKUP => Some(format!("the backup is {} OLD", Readable(age))),
            Some(_) => None,
        };
        let same = format!(
            "the backup in {folder} is ON THE SAME DISK as the gateway's data, and would be lost with it"
        );
        let key = "nobody has the recovery key, without which no backup can be opened: gateway recovery-key";
        let found = self.found.as_ref().map(|found| format!("the backup was read again: {found}"));
        let same = self.same_disk.then_some(same);
        let key = self.recovery_key_waits.then(|| key.to_owned());
        let erased = Some(self.erased_patients.join(", ")).filter(|ids| !ids.is_empty());
        let erased =
            erased.map(|ids| format!("the backup STILL HAS what was erased of {ids}, until its next copy"));
        [old, self.trouble.clone(), erased, same, found, key].into_iter().flatten().collect()
    }

    /// The same in a few letters, and whether it is bad: there is none, it is old, or it would be lost with what it is for.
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
    /// Its words.
    pub words: String,
    /// The text of its QR code.
    pub qr: String,
}

impl fmt::Debug for RecoveryKeyView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RecoveryKeyView(..)")
    }
}
