//! Writes and publishes journal events. An event is normally stored in the same transaction as the change that it
//! describes. Standalone events, and those whose write failed, are published immediately and queued for a background
//! writer.

use std::{pin::pin, sync::atomic::Ordering, time::Duration};

use gateway_model::{arguments::Stream, journal::JournalEvent};
use gateway_store::{StoreError, WriteTx};
use protocol::time::UnixMillis;
use tokio::{sync::watch, time::timeout};

use crate::{Ward, state::journal::QueuedEvent};

/// Delay before retrying a failed journal write.
const WRITE_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum time that an urgent operation waits for the disk before continuing without it.
pub(crate) const DISK_TIMEOUT: Duration = Duration::from_millis(400);

impl Ward {
    /// Publishes a standalone event and queues it for the journal.
    pub fn log_event(&self, event: JournalEvent) {
        self.publish(event.clone());
        self.queue_event(event);
    }

    /// Commits a standalone event, then publishes it. Use this for actions that must not proceed unless they are
    /// logged.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn commit_event(&self, event: JournalEvent) -> Result<(), StoreError> {
        self.commit(event, self.now().wall, |_| Ok(())).await
    }

    /// Stores a change and its journal event in one transaction. The caller applies the change, and then publishes the event.
    pub(crate) async fn record<T: Send + 'static>(
        &self,
        event: &JournalEvent,
        at: UnixMillis,
        change: impl FnOnce(&WriteTx<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let event = event.clone();
        let recorded = self.store.write(move |ledger| {
            let done = change(ledger)?;
            ledger.note(&event, at).map(|()| done)
        });
        recorded.await
    }

    /// Stores a change and its journal event in one transaction, and publishes the event.
    pub(crate) async fn commit(
        &self,
        event: JournalEvent,
        at: UnixMillis,
        change: impl FnOnce(&WriteTx<'_>) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<(), StoreError> {
        self.record(&event, at, change).await.map(|()| self.publish(event))
    }

    /// Like [`Self::commit`], for a change that returns an event only if it had an effect. Returns whether it had.
    pub(crate) async fn commit_if_changed(
        &self,
        at: UnixMillis,
        change: impl FnOnce(&WriteTx<'_>) -> Result<Option<JournalEvent>, StoreError> + Send + 'static,
    ) -> Result<bool, StoreError> {
        let event = self.store.write(move |ledger| {
            let Some(event) = change(ledger)? else { return Ok(None) };
            ledger.note(&event, at).map(|()| Some(event))
        });
        Ok(event.await?.map(|event| self.publish(event)).is_some())
    }

    /// Queues an event for the background journal writer, without publishing it.
    pub(crate) fn queue_event(&self, event: JournalEvent) {
        let now = self.now().wall;
        self.state().journal.push_event(now, event);
        self.events.wake_writer();
    }

    /// Writes queued journal events as they arrive. Never returns.
    pub(crate) async fn run_journal(&self) {
        loop {
            if self.write_journal().await.is_err() {
                tokio::time::sleep(WRITE_RETRY_DELAY).await;
            } else {
                self.events.queued.notified().await;
            }
        }
    }

    /// Writes all queued events, alarms and ECG strips, in order.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn write_journal(&self) -> Result<(), StoreError> {
        // Serialise writers so that no batch is written twice.
        let _alone = self.events.writing.lock().await;
        loop {
            let Some(batch) = self.state().journal.next_batch() else {
                self.events.drained.notify_waiters();
                return Ok(());
            };
            let (version, now) = (self.state().journal.version(), self.now().wall);
            let written = self.store.write(move |ledger| {
                batch.alarms.iter().try_for_each(|alarm| ledger.keep_alarm(alarm))?;
                batch.ecgs.iter().try_for_each(|(source, ecg)| ledger.add_ecg(*source, ecg, now))?;
                version.store(ledger.alarms_version()?, Ordering::SeqCst);
                batch.events.iter().try_for_each(|event| event.write(ledger))?;
                batch
                    .sign_ins
                    .iter()
                    .try_for_each(|(name, content)| ledger.save_sign_in_record(name, content))?;
                if batch.dropped > 0 {
                    ledger.note(&JournalEvent::NotKept { count: batch.dropped }, now)?;
                }
                Ok(batch)
            });
            let written = written.await;
            self.state().journal.finish(written.as_ref().ok());
            written?;
        }
    }

    pub async fn await_journal(&self) {
        let drained = self.events.drained.notified();
        if !self.state().journal.is_empty() {
            // After a timeout, the write completes in the background.
            timeout(DISK_TIMEOUT, drained).await.ok();
        }
    }
}

/// Waits for a write for as long as the store keeps committing, so that a long queue (such as 10,000 receipts) is not
/// mistaken for a disk failure. Returns `None` if nothing was committed for `DISK_TIMEOUT`.
pub(crate) async fn while_committing<T>(
    mut commits: watch::Receiver<()>,
    write: impl Future<Output = T>,
) -> Option<T> {
    let mut write = pin!(write);
    loop {
        commits.mark_unchanged();
        match timeout(DISK_TIMEOUT, &mut write).await {
            Ok(written) => return Some(written),
            Err(_) if commits.has_changed().unwrap_or(false) => {}
            Err(_) => return None,
        }
    }
}

impl QueuedEvent {
    fn is_stored(&self, ledger: &WriteTx<'_>) -> Result<bool, StoreError> {
        let Some(before) = self.row.load(Ordering::Relaxed).checked_sub(1) else { return Ok(false) };
        let found = ledger.journal_after(before, 1)?;
        Ok(found.iter().any(|entry| entry.time == self.at && entry.happening == self.happening))
    }

    /// Writes the event unless it is already stored. Both the background writer and a sample transaction may try to
    /// write it.
    pub(crate) fn write(&self, ledger: &WriteTx<'_>) -> Result<(), StoreError> {
        if !self.is_stored(ledger)? {
            ledger.note_late(&self.happening, self.at)?;
            if matches!(self.happening, JournalEvent::Alarm { .. }) {
                self.row.store(ledger.end_of(Stream::Journal)?, Ordering::Relaxed);
            }
        }
        Ok(())
    }
}
