//! The write queue for journal events, alarms, ECG strips and sign-in records.

mod events;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64},
    },
};

use gateway_model::journal::JournalEvent;
use gateway_store::{alarms::Episode, ecg::Source};
use protocol::{id::PatientId, time::UnixMillis, waveform::Waveform};

pub(crate) use self::events::EventBus;

/// The queue's capacity for events, and for alarms. Enough for a busy day on a 300-bed ward.
const QUEUE_CAPACITY: usize = 20_000;
/// Maximum number of rows of each kind per transaction.
const BATCH_SIZE: usize = 256;

#[derive(Debug)]
pub(crate) struct QueuedEvent {
    pub(crate) at: UnixMillis,
    pub(crate) happening: JournalEvent,
    /// The journal row to which an alarm's event was written, or 0. That transaction may have been rolled back.
    pub(crate) row: AtomicU64,
}

#[derive(Debug, Default)]
pub(crate) struct JournalQueue {
    bus: Arc<EventBus>,
    waiting: VecDeque<Arc<QueuedEvent>>,
    /// The alarms whose state differs from the stored one.
    alarms: BTreeMap<u64, Arc<Episode>>,
    version: Arc<AtomicI64>,
    ecgs: Vec<(Source, Vec<Waveform>)>,
    /// The latest content of each sign-in record that differs from the stored one.
    sign_ins: BTreeMap<String, String>,
    /// Entries that were dropped because the queue was full.
    dropped: u64,
    /// Whether the last write failed.
    is_stuck: bool,
}

/// The content of one transaction. It stays in the queue until it is committed.
pub(crate) struct Batch {
    pub(crate) events: Vec<Arc<QueuedEvent>>,
    pub(crate) alarms: Vec<Arc<Episode>>,
    pub(crate) ecgs: Vec<(Source, Vec<Waveform>)>,
    pub(crate) sign_ins: BTreeMap<String, String>,
    pub(crate) dropped: u64,
}

impl JournalQueue {
    pub(crate) fn bus(&self) -> &Arc<EventBus> {
        &self.bus
    }

    /// Returns the patients with a physiological alarm among the most recent unstored alarms.
    pub(crate) fn patients_in_alarm(&self) -> impl Iterator<Item = &PatientId> {
        let newest = self.alarms().rev().take(BATCH_SIZE).map(|episode| &episode.alarm);
        newest.filter(|alarm| alarm.condition.is_physiological()).filter_map(|alarm| alarm.patient.as_ref())
    }

    pub(crate) fn push_event(&mut self, at: UnixMillis, event: JournalEvent) {
        if self.waiting.len() < QUEUE_CAPACITY {
            self.waiting.push_back(Arc::new(QueuedEvent { at, happening: event, row: AtomicU64::new(0) }));
        } else {
            self.dropped += 1;
        }
    }

    /// Queues an alarm's latest state. If the queue is full, drops the lowest-priority ended alarm, but never an open
    /// one.
    pub(crate) fn push_alarm(&mut self, episode: Episode) {
        let is_new = self.alarms.insert(episode.alarm.number, Arc::new(episode)).is_none();
        if is_new && self.alarms.len() > QUEUE_CAPACITY {
            let ended = self.alarms.values().filter(|episode| episode.ended.is_some());
            let least_urgent = ended.map(|episode| (episode.alarm.priority, episode.alarm.number)).min();
            if let Some((_, number)) = least_urgent {
                self.alarms.remove(&number);
                self.dropped += 1;
            }
        }
    }

    /// Queues an ECG for storage. Live recordings are dropped if a long disk failure fills the queue. Strips need no
    /// limit, because each device has at most one queued.
    pub(crate) fn push_ecg(&mut self, source: Source, ecg: Vec<Waveform>) {
        if self.ecgs.len() < BATCH_SIZE || matches!(source, Source::Strip(_)) {
            self.ecgs.push((source, ecg));
        }
    }

    pub(crate) fn push_sign_in_record(&mut self, name: String, content: String) {
        self.sign_ins.insert(name, content);
    }

    pub(crate) fn has_ecg(&self, source: Source) -> bool {
        self.ecgs.iter().any(|(waiting, _)| *waiting == source)
    }

    pub(crate) fn has_alarms(&self) -> bool {
        !self.alarms.is_empty() || !self.ecgs.is_empty()
    }

    /// How many events a crash would lose because writes are failing.
    pub(crate) fn left(&self) -> usize {
        if self.is_stuck { self.waiting.len() } else { 0 }
    }

    pub(crate) fn alarm_events(&self, of: &PatientId) -> Vec<Arc<QueuedEvent>> {
        let is_theirs = |event: &&Arc<QueuedEvent>| matches!(&event.happening, JournalEvent::Alarm { patient: Some(patient), .. } if patient == of);
        self.waiting.iter().filter(is_theirs).cloned().collect()
    }

    /// The queued alarms, ordered by number.
    pub(crate) fn alarms(&self) -> impl DoubleEndedIterator<Item = &Arc<Episode>> {
        self.alarms.values()
    }

    /// The store's alarm version counter after the last write attempt. Stored alarms up to this version are no newer
    /// than the queued ones.
    pub(crate) fn version(&self) -> Arc<AtomicI64> {
        Arc::clone(&self.version)
    }

    pub(crate) const fn is_stuck(&self) -> bool {
        self.is_stuck
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.sign_ins.is_empty() && !self.has_alarms()
    }

    pub(crate) fn next_batch(&self) -> Option<Batch> {
        (!self.is_empty()).then(|| Batch {
            events: self.waiting.iter().take(BATCH_SIZE).cloned().collect(),
            alarms: self.alarms().take(BATCH_SIZE).cloned().collect(),
            // An ECG is attached to a stored alarm, so write the alarms first.
            ecgs: if self.alarms.len() <= BATCH_SIZE { self.ecgs.clone() } else { Vec::new() },
            sign_ins: self.sign_ins.clone(),
            dropped: self.dropped,
        })
    }

    /// Removes a committed batch from the queue, except alarms that have changed since. Pass `None` if the write
    /// failed.
    pub(crate) fn finish(&mut self, committed: Option<&Batch>) {
        self.is_stuck = committed.is_none();
        let Some(batch) = committed else { return };
        self.waiting.drain(..batch.events.len());
        self.ecgs.drain(..batch.ecgs.len());
        for episode in &batch.alarms {
            if self.alarms.get(&episode.alarm.number) == Some(episode) {
                self.alarms.remove(&episode.alarm.number);
            }
        }
        self.sign_ins.retain(|name, content| batch.sign_ins.get(name) != Some(&*content));
        self.dropped -= batch.dropped;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_writes_keep_the_order_and_overflow_is_counted_once() {
        let (mut queue, most) = (JournalQueue::default(), QUEUE_CAPACITY as u64);
        (0..most + 3).for_each(|time| queue.push_event(UnixMillis(time), JournalEvent::KeyRotated {}));
        queue.finish(None);
        assert_eq!(queue.left(), QUEUE_CAPACITY);
        let (mut times, mut dropped) = (Vec::new(), 0);
        while let Some(batch) = queue.next_batch() {
            times.extend(batch.events.iter().map(|event| event.at.0));
            dropped += batch.dropped;
            queue.finish(Some(&batch));
        }
        assert!(times.into_iter().eq(0..most));
        assert_eq!((dropped, queue.is_stuck()), (3, false));
    }
}
