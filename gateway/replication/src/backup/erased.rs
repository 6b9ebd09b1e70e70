//! Tracks erased patients whose data is still in the backup. The next backup run deletes it (`store::erasure`).

use gateway_store::{Store, StoreError};

use super::Backup;

/// Returns the number of the latest erasure not yet applied to the backup, and the ids of all patients affected.
pub(super) async fn in_backup(store: &Store) -> Result<(Option<u64>, Vec<String>), StoreError> {
    let mut erasures = store.read(|view| view.unfinished_erasures()).await?;
    erasures.retain(|erasure| erasure.is_in_backup);
    Ok((erasures.last().map(|last| last.n), erasures.iter().map(|one| one.patient.to_string()).collect()))
}

impl Backup {
    /// Reloads the list of erased patients still in the backup, and returns the latest erasure's number.
    pub async fn load_erased(&self) -> Option<u64> {
        let (last, patients) = in_backup(&self.store).await.ok()?;
        self.state().erased = patients;
        last
    }

    /// Records that the backup has applied all erasures up to `last`. Call it after a run that started after them.
    pub(super) async fn confirm_erasures(&self, last: Option<u64>) {
        let Some(last) = last else { return };
        if let Err(error) = self.store.write(move |ledger| ledger.backup_has_erased(last)).await {
            tracing::warn!(%error, "cannot record that an erased patient was removed from the backup");
        }
        self.load_erased().await;
    }
}
