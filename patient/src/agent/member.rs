//! The runtime state of a paired client, and its time-limited disk access.

use std::sync::Arc;

use protocol::{alert::Stage, group::Epoch, patient_info::Names, time::UnixMillis};

use super::{AlertNotice, DISK_TIMEOUT, inbox::Inbox};
use crate::store::{Binding, Store, StoreError, StoredAlert};

/// A paired client's credentials, storage and received alerts.
#[derive(Debug)]
pub(super) struct PairedClient {
    pub(super) store: Arc<Store>,
    pub(super) binding: Binding,
    pub(super) names: Names,
    /// Whether a device was sending the patient's vital signs when the gateway last reported.
    pub(super) is_worn: bool,
    pub(super) inbox: Inbox,
    /// Whether alert storage worked at the last attempt.
    pub(super) stores: bool,
    /// Counts disk operations in progress: each holds a clone until it finishes.
    uses: Arc<()>,
}

impl PairedClient {
    /// Loads a paired client's stored alerts and names.
    pub(super) fn open(store: Arc<Store>, binding: Binding, now: UnixMillis) -> Result<Self, StoreError> {
        let kept = store.alerts(&binding.alert_keys().cloned().collect::<Vec<_>>(), now)?;
        let (names, is_worn) = (store.names(), store.is_worn());
        Ok(Self {
            store,
            binding,
            names,
            is_worn,
            inbox: Inbox::new(kept, now),
            stores: true,
            uses: Arc::default(),
        })
    }

    /// Runs a disk operation on a blocking thread, with a timeout so that it cannot hold up an emergency alert.
    pub(super) async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let (store, one) = (Arc::clone(&self.store), Arc::clone(&self.uses));
        let work = move || {
            let _until_over = one;
            work(&store)
        };
        let done = tokio::time::timeout(DISK_TIMEOUT, off_thread(work)).await;
        done.unwrap_or(Err(StoreError::Stalled))
    }

    /// Whether an earlier disk operation is still blocked. Callers skip retries meanwhile, so that blocked threads do
    /// not pile up.
    pub(super) fn is_stalled(&self) -> bool {
        Arc::strong_count(&self.uses) > 1
    }

    /// Deletes the session ticket. A failure is only logged, because the ticket is single-use and readable only from
    /// this data directory.
    pub(super) async fn drop_ticket(&self) {
        if let Err(error) = self.with_store(Store::drop_ticket).await {
            tracing::warn!(%error, "cannot delete the stored session ticket");
        }
    }

    /// Stores the time of an unaccepted call for help, or deletes it if `called` is `None`.
    pub(super) async fn save_call(&self, called: Option<UnixMillis>) {
        if let Err(error) = self.with_store(move |store| store.keep_call(called)).await {
            tracing::warn!(%error, "cannot store the state of the call for help; it will be lost on restart");
        }
    }

    pub(super) fn notice(&self, kept: &StoredAlert, now: UnixMillis, epoch: Option<Epoch>) -> AlertNotice {
        let alert = &kept.alert;
        let age = now.since(alert.created());
        AlertNotice {
            id: alert.id(),
            text: alert.text().to_owned(),
            priority: alert.priority(),
            created: alert.created(),
            age,
            epoch,
            late: Inbox::is_late(age),
            repeated: false,
            acknowledged: kept.stage == Stage::Acknowledged,
            read: kept.read,
            cancelled: self.inbox.is_cancelled(alert.id()),
            cancels: alert.cancels(),
        }
    }
}

pub(super) async fn off_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        // The runtime is shutting down and will drop this task too.
        Err(error) if error.is_cancelled() => std::future::pending().await,
        // Propagate the blocking task's panic so that it is not hidden.
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}
