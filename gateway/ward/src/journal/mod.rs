//! What happened reaches whoever watches at once, and the journal in the transaction of what it tells. What goes with no other
//! change, or was done while the disk took nothing, waits here and is written as soon as that works.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use gateway_model::{
    arguments::Stream,
    journal::Happening,
    view::{EntryView, JournalProof, Row},
};
use gateway_store::{StoreError, alarms::Episode, ecg::Source, journal::Chain};
use protocol::{id::DeviceId, time::UnixMillis, waveform::Waveform};
use tokio::sync::Notify;

use crate::{State, Ward};

/// Happenings that may wait for the disk; a busy day of a ward of 300.
const MOST: usize = 20_000;
/// Rows that are written in one transaction.
const AT_ONCE: usize = 256;
/// How soon a disk that takes nothing is tried again.
const AGAIN: Duration = Duration::from_secs(1);
/// Rows that a reader gets at once at most.
const PAGE: u32 = 1_000;

/// What is not in the journal yet.
#[derive(Debug, Default)]
pub(crate) struct Unnoted {
    waiting: VecDeque<(UnixMillis, Happening)>,
    /// How alarms are that the disk has otherwise.
    pub(crate) alarms: BTreeMap<u64, Arc<Episode>>,
    /// The store's version of alarms after the last write, committed or not. No row up to it is newer than those in `alarms`.
    pub(crate) version: Arc<AtomicI64>,
    /// Signals of alarms.
    ecgs: Vec<(Source, Vec<Waveform>)>,
    /// How many there was no room for.
    dropped: u64,
    /// Whether the disk did not take them when it was last tried.
    pub(crate) is_stuck: bool,
}

impl Unnoted {
    pub(crate) fn note(&mut self, at: UnixMillis, happening: Happening) {
        if self.waiting.len() < MOST {
            self.waiting.push_back((at, happening));
        } else {
            self.dropped += 1;
        }
    }

    /// The latest state of an alarm counts. Beyond the limit an ended alarm is dropped, a low one first; never an open one.
    pub(crate) fn keep(&mut self, episode: Episode) {
        let is_new = self.alarms.insert(episode.alarm.number, Arc::new(episode)).is_none();
        if is_new && self.alarms.len() > MOST {
            let ended = self.alarms.values().filter(|episode| episode.ended.is_some());
            if let Some((_, number)) =
                ended.map(|episode| (episode.alarm.priority, episode.alarm.number)).min()
            {
                self.alarms.remove(&number);
                self.dropped += 1;
            }
        }
    }

    /// A long disk failure loses live recordings. Strips need no limit: each device has at most one here.
    pub(crate) fn keep_ecg(&mut self, source: Source, ecg: Vec<Waveform>) {
        if self.ecgs.len() < AT_ONCE || matches!(source, Source::Strip(_)) {
            self.ecgs.push((source, ecg));
        }
    }

    pub(crate) fn has_ecg(&self, source: Source) -> bool {
        self.ecgs.iter().any(|(waiting, _)| *waiting == source)
    }

    pub(crate) fn has_alarms(&self) -> bool {
        !self.alarms.is_empty() || !self.ecgs.is_empty()
    }

    /// How many the next start will not find, should this one end now.
    pub(crate) fn left(&self) -> usize {
        if self.is_stuck { self.waiting.len() } else { 0 }
    }
}

impl State {
    /// Whether a device's wearer has a physiological alarm that is not stored yet.
    pub(crate) fn has_pending_alarm(&self, device: DeviceId) -> bool {
        let wears_it = |patient| self.worn_by(patient).iter().any(|worn| worn.device == device);
        let mut newest = self.unnoted.alarms.values().rev().take(AT_ONCE).map(|episode| &episode.alarm);
        newest.any(|alarm| alarm.condition.is_physiological() && alarm.patient.as_ref().is_some_and(wears_it))
    }
}

/// Wakes who writes the journal, one at a time.
#[derive(Debug, Default)]
pub(crate) struct Wake {
    news: Notify,
    /// All is written.
    done: Notify,
    writing: tokio::sync::Mutex<()>,
}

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
        self.state().unnoted.note(now, happening);
        self.wake_journal();
    }

    pub(crate) fn wake_journal(&self) {
        self.wake.news.notify_one();
    }

    /// Writes what waits, now and whenever something does; never returns.
    pub(crate) async fn keep_journal(&self) {
        loop {
            if self.write_journal().await.is_err() {
                tokio::time::sleep(AGAIN).await;
            } else {
                self.wake.news.notified().await;
            }
        }
    }

    /// Waits until all is on the disk.
    pub(crate) async fn journal_is_written(&self) {
        let done = self.wake.done.notified();
        let waits = {
            let unnoted = &self.state().unnoted;
            !unnoted.waiting.is_empty() || unnoted.has_alarms()
        };
        if waits {
            done.await;
        }
    }

    /// Writes all that waits, in order.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn write_journal(&self) -> Result<(), StoreError> {
        // What one writes, another must not write again.
        let _alone = self.wake.writing.lock().await;
        loop {
            let (batch, alarms, ecgs, dropped) = {
                let unnoted = &self.state().unnoted;
                let batch: Vec<_> = unnoted.waiting.iter().take(AT_ONCE).cloned().collect();
                let alarms: Vec<Arc<Episode>> = unnoted.alarms.values().take(AT_ONCE).cloned().collect();
                // An ECG is added to stored alarms, so those go first.
                let ecgs =
                    if alarms.len() == unnoted.alarms.len() { unnoted.ecgs.clone() } else { Vec::new() };
                (batch, alarms, ecgs, unnoted.dropped)
            };
            if batch.is_empty() && alarms.is_empty() && ecgs.is_empty() {
                self.wake.done.notify_waiters();
                return Ok(());
            }
            let (count, now) = (batch.len(), self.now().wall);
            let (kept, signals) = (alarms.clone(), ecgs.len());
            let version = Arc::clone(&self.state().unnoted.version);
            let written = self.store.write(move |ledger| {
                alarms.iter().try_for_each(|alarm| ledger.keep_alarm(alarm))?;
                ecgs.iter().try_for_each(|(source, ecg)| ledger.add_ecg(*source, ecg, now))?;
                version.store(ledger.alarms_version()?, Ordering::SeqCst);
                batch.iter().try_for_each(|(at, happening)| ledger.note_late(happening, *at))?;
                if dropped > 0 { ledger.note(&Happening::NotKept { count: dropped }, now) } else { Ok(()) }
            });
            let written = written.await;
            self.state().unnoted.is_stuck = written.is_err();
            written?;
            let unnoted = &mut self.state().unnoted;
            unnoted.waiting.drain(..count);
            unnoted.ecgs.drain(..signals);
            for alarm in kept {
                if unnoted.alarms.get(&alarm.alarm.number) == Some(&alarm) {
                    unnoted.alarms.remove(&alarm.alarm.number);
                }
            }
            unnoted.dropped -= dropped;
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
