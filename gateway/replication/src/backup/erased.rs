//! Which erased patients the backup still has. It loses them with its next copy, in `store::erasure`.

use gateway_store::{Store, StoreError};

use super::Backup;

/// The number of the last such erasure, and their ids.
pub(super) async fn in_backup(store: &Store) -> Result<(Option<u64>, Vec<String>), StoreError> {
    let mut erasures = store.read(|view| view.unfinished_erasures()).await?;
    erasures.retain(|erasure| erasure.is_in_backup);
    Ok((erasures.last().map(|last| last.n), erasures.iter().map(|one| one.patient.to_string()).collect()))
}

impl Backup {
    /// Reads who they are; gives the number of the last.
    pub async fn learn_erased(&self) -> Option<u64> {
        let (last, patients) = in_backup(&self.store).await.ok()?;
        self.state().erased = patients;
        last
    }

    /// A copy was made that began after this erasure.
    pub(super) async fn has_erased(&self, last: Option<u64>) {
        let Some(last) = last else { return };
        if let Err(error) = self.store.write(move |ledger| ledger.backup_has_erased(last)).await {
            tracing::warn!(%error, "that the backup has lost an erased patient could not be kept");
        }
        self.learn_erased().await;
    }
}
