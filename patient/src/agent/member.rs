//! A paired identity at work: what it is, what it keeps, and how it uses the disk.

use std::sync::Arc;

use protocol::{alert::Stage, group::Epoch, own::Names, time::UnixMillis};

use super::{AlertNotice, DISK_LIMIT, inbox::Inbox};
use crate::store::{Binding, KeptAlert, Store, StoreError};

/// A paired identity at work.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) store: Arc<Store>,
    pub(super) binding: Binding,
    pub(super) names: Names,
    /// Whether a device was sending the patient's vital signs when the gateway last reported.
    pub(super) is_worn: bool,
    pub(super) inbox: Inbox,
    /// Whether alerts can be kept, as far as it is known.
    pub(super) stores: bool,
    /// Each use of the disk holds a copy until it is over.
    uses: Arc<()>,
}

impl Member {
    /// Opens what a paired identity has kept.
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

    /// Uses the disk off the threads that serve connections, and waits for it no longer than an emergency may.
    pub(super) async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let (store, one) = (Arc::clone(&self.store), Arc::clone(&self.uses));
        let work = move || {
            let _until_over = one;
            work(&store)
        };
        let done = tokio::time::timeout(DISK_LIMIT, off_thread(work)).await;
        done.unwrap_or(Err(StoreError::Stalled))
    }

    /// What a stalled disk holds up must come back before it is tried again, or there would be more of it with every try.
    pub(super) fn is_stalled(&self) -> bool {
        Arc::strong_count(&self.uses) > 1
    }

    /// Deletes the ticket. One that stays works once more at most, and only for who has this folder.
    pub(super) async fn drop_ticket(&self) {
        if let Err(error) = self.with_store(Store::drop_ticket).await {
            tracing::warn!(%error, "the ticket could not be deleted");
        }
    }

    /// Keeps when the patient called for help and staff have not accepted it, or forgets it.
    pub(super) async fn keep_call(&self, called: Option<UnixMillis>) {
        if let Err(error) = self.with_store(move |store| store.keep_call(called)).await {
            tracing::warn!(%error, "a call for help is known to this run of the program alone");
        }
    }

    pub(super) fn notice(&self, kept: &KeptAlert, now: UnixMillis, epoch: Option<Epoch>) -> AlertNotice {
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
        // The runtime ends, and whoever waits here with it.
        Err(error) if error.is_cancelled() => std::future::pending().await,
        // Let it go on where it can be seen.
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}
