//! What happened reaches whoever watches at once, and the journal in the transaction of what it tells. What goes with no other
//! change, or was done while the disk took nothing, waits here and is written as soon as that works.

use std::{pin::pin, sync::atomic::Ordering, time::Duration};

use gateway_model::{
    arguments::Stream,
    journal::Happening,
    view::{EntryView, JournalProof, Row},
};
use gateway_store::{StoreError, journal::Chain};
use tokio::{sync::watch, time::timeout};

use crate::Ward;

/// How soon a disk that takes nothing is tried again.
const AGAIN: Duration = Duration::from_secs(1);
/// Rows that a reader gets at once at most.
const PAGE: u32 = 1_000;
/// Longest wait for the disk, of what must not wait for it.
pub(crate) const DISK_LIMIT: Duration = Duration::from_millis(400);

impl Ward {
    /// Something happened that goes with no other change.
    pub fn happened(&self, happening: Happening) {
        self.publish(happening.clone());
        self.note_later(happening);
    }

    /// The same for a step that is not taken unless it is written down.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn note_now(&self, happening: Happening) -> Result<(), StoreError> {
        let (noted, now) = (happening.clone(), self.now().wall);
        self.store.write(move |ledger| ledger.note(&noted, now)).await?;
        self.publish(happening);
        Ok(())
    }

    /// The disk did not take it together with what it tells; whoever watches was told.
    pub(crate) fn note_later(&self, happening: Happening) {
        let now = self.now().wall;
        self.state().journal.note(now, happening);
        self.wake_journal();
    }

    pub(crate) fn wake_journal(&self) {
        self.events.wake_writer();
    }

    /// Writes what waits, now and whenever something does; never returns.
    pub(crate) async fn keep_journal(&self) {
        loop {
            if self.write_journal().await.is_err() {
                tokio::time::sleep(AGAIN).await;
            } else {
                self.events.queued.notified().await;
            }
        }
    }

    /// Waits until all is on the disk.
    pub(crate) async fn journal_is_written(&self) {
        let done = self.events.drained.notified();
        if !self.state().journal.is_empty() {
            done.await;
        }
    }

    /// Writes all that waits, in order.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn write_journal(&self) -> Result<(), StoreError> {
        // What one writes, another must not write again.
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
                if batch.dropped > 0 {
                    ledger.note(&Happening::NotKept { count: batch.dropped }, now)?;
                }
                Ok(batch)
            });
            let written = written.await;
            self.state().journal.finish(written.as_ref().ok());
            written?;
        }
    }

    /// The last `limit` rows of the journal, the newest first.
    ///
    /// # Errors
    /// The store's.
    pub async fn journal(&self, limit: u32) -> Result<Vec<EntryView>, StoreError> {
        let entries = self.store.list(move |view| view.last_of_journal(limit)).await?;
        Ok(entries.into_iter().map(EntryView::new).collect())
    }

    /// Whether the journal is what was written.
    ///
    /// # Errors
    /// The store's.
    pub async fn verify_journal(&self) -> Result<JournalProof, StoreError> {
        let mut chain = Chain::default();
        loop {
            match self.store.list(move |view| view.verify_more(chain)).await {
                Ok(Some(further)) => chain = further,
                Ok(None) => {
                    return Ok(JournalProof {
                        rows: chain.n,
                        hash: hex::encode(chain.hash),
                        broken_at: None,
                    });
                }
                Err(StoreError::JournalBroken(n)) => {
                    return Ok(JournalProof { rows: n - 1, hash: String::new(), broken_at: Some(n) });
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// What comes in a stream after `done`, or after what the reader had dealt with when it last said so; where there is nothing
    /// yet, the next within `wait`.
    ///
    /// # Errors
    /// The store's.
    pub async fn follow(
        &self,
        reader: String,
        stream: Stream,
        done: Option<u64>,
        limit: u32,
        wait: Duration,
    ) -> Result<Vec<Row>, StoreError> {
        let after = match done {
            Some(done) => {
                let kept = self.store.write(move |ledger| ledger.advance(&reader, stream, done)).await;
                if let Err(error) = kept {
                    if !error.is_of_the_disk() {
                        return Err(error);
                    }
                    // It knows better itself. After its own end it gets some again.
                    tracing::warn!(%error, "how far a reader is could not be kept");
                }
                done
            }
            None => self.store.list(move |view| view.reader(&reader, stream)).await?,
        };
        let mut commits = self.store.commits();
        let end = tokio::time::Instant::now() + wait;
        loop {
            commits.mark_unchanged();
            let rows = self.store.list(move |view| match stream {
                Stream::Journal => {
                    let entries = view.journal_after(after, limit.min(PAGE))?.into_iter();
                    Ok(entries.map(EntryView::new).map(Row::Happened).collect::<Vec<_>>())
                }
                Stream::Samples => {
                    Ok(view.outbox_after(after, limit.min(PAGE))?.iter().map(Row::from).collect())
                }
            });
            let rows = rows.await?;
            if !rows.is_empty() || tokio::time::timeout_at(end, commits.changed()).await.is_err() {
                return Ok(rows);
            }
        }
    }
}

/// Waits for a write as long as the disk goes on committing: ten thousand receipts at once make a long queue, not a disk that fails.
/// `None`: nothing was committed for `DISK_LIMIT`.
pub(crate) async fn while_committing<T>(
    mut commits: watch::Receiver<()>,
    write: impl Future<Output = T>,
) -> Option<T> {
    let mut write = pin!(write);
    loop {
        commits.mark_unchanged();
        match timeout(DISK_LIMIT, &mut write).await {
            Ok(written) => return Some(written),
            Err(_) if commits.has_changed().unwrap_or(false) => {}
            Err(_) => return None,
        }
    }
}
