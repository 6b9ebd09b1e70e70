//! Holds samples read from the store until the broker confirms them, across reconnections.
//!
//! Legacy records are stored in one-second batches, but dashboards plot the `pico` topics on arrival, so bursts would
//! distort the pulse waveform. Each record is therefore published a fixed time after it arrived, which can reorder
//! records from different devices.

use std::{
    collections::{HashMap, VecDeque, hash_map::Entry},
    sync::Arc,
};

use gateway_model::arguments::Stream;
use gateway_store::{ReadTx, StoreError, vitals::StoredSample};
use protocol::time::Monotonic;

use super::{pico::Source, settings::Topics};

/// Samples per page, about 1 KB each. Smaller pages would reopen a 100 000-sample file more often; larger ones would
/// delay other queries.
const PAGE: u32 = 20_000;
/// Publishing delay for legacy records, long enough for a healthy disk to store them and read them back.
const DELAY_MS: u64 = 1_750;

pub(super) struct QueuedSample {
    pub(super) stored: StoredSample,
    /// For a legacy sample on the `pico` topics, its connection.
    pub(super) source: Option<Arc<Source>>,
    pub(super) is_in_error: bool,
}

/// A page of samples read from the store.
pub(super) struct Page {
    samples: Vec<QueuedSample>,
    end: u64,
    has_more: bool,
}

impl Page {
    pub(super) fn read(view: &ReadTx<'_>, after: u64, topics: Topics) -> Result<Self, StoreError> {
        let (samples, skipped) = view.intact_outbox_after(after, PAGE)?;
        for file in skipped.into_keys() {
            tracing::warn!(file, "damaged samples were not published to MQTT");
        }
        let has_more = samples.len() >= PAGE as usize;
        let end = match samples.last() {
            Some(last) if has_more => last.cursor,
            _ => view.end_of(Stream::Samples)?,
        };
        let mut sources = HashMap::<_, Option<Arc<Source>>>::new();
        let exclusions = view.stream_exclusions(&samples)?;
        let with_source = |stored: StoredSample| {
            let source = match sources.entry((stored.device, stored.sample.boot)) {
                _ if topics != Topics::Pico => None,
                Entry::Occupied(known) => known.get().clone(),
                Entry::Vacant(new) => new
                    .insert(view.legacy_connection(stored.device, stored.sample.boot)?.map(Arc::new))
                    .clone(),
            };
            Ok(QueuedSample { is_in_error: exclusions.is_in_error(&stored), stored, source })
        };
        let samples = samples.into_iter().map(with_source).collect::<Result<_, StoreError>>()?;
        Ok(Self { samples, end, has_more })
    }
}

pub(super) struct Outbox {
    /// Unconfirmed samples in cursor order, each with its publishing time.
    waiting: VecDeque<(Monotonic, QueuedSample)>,
    /// The cursor up to which the store has been read. Not every cursor value has a sample.
    pub(super) end: u64,
    /// Whether the store had more samples after the last page.
    pub(super) has_more: bool,
    /// Samples up to this cursor have monotonic times from an earlier run, so they are sent without delay.
    started: u64,
    /// The highest cursor that the broker has confirmed.
    highest: u64,
}

impl Outbox {
    pub(super) const fn new(confirmed: u64, started: u64) -> Self {
        Self { waiting: VecDeque::new(), end: confirmed, has_more: false, started, highest: confirmed }
    }

    pub(super) fn push_page(&mut self, Page { samples, end, has_more }: Page) {
        (self.end, self.has_more) = (end, has_more);
        self.waiting.extend(samples.into_iter().map(|queued| {
            let QueuedSample { stored, source, .. } = &queued;
            let is_paced = source.is_some() && stored.cursor > self.started;
            let due = Monotonic(if is_paced { stored.sample.taken.since_boot_ms + DELAY_MS } else { 0 });
            (due, queued)
        }));
    }

    /// Returns whether the outbox can accept another page of samples. It cannot while a backlog is being sent.
    pub(super) fn has_room(&self, now: Monotonic) -> bool {
        self.waiting.len() < PAGE as usize && self.waiting.back().is_none_or(|(due, _)| *due > now)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Returns whether a sample was sent ahead of one that is still queued, a state that the saved cursor cannot
    /// represent.
    pub(super) fn has_holes(&self) -> bool {
        self.confirmed_cursor() < self.highest
    }

    pub(super) fn due(&self, now: Monotonic) -> impl Iterator<Item = &QueuedSample> {
        self.waiting.iter().filter(move |(due, _)| *due <= now).map(|(_, waiting)| waiting)
    }

    /// Removes the samples that were due at `now`, up to the cursor `last`. Returns the cursor up to which all samples
    /// are confirmed.
    pub(super) fn confirm(&mut self, last: Option<u64>, now: Monotonic) -> u64 {
        if let Some(last) = last {
            self.waiting.retain(|(due, queued)| *due > now || queued.stored.cursor > last);
            self.highest = self.highest.max(last);
        }
        self.confirmed_cursor()
    }

    fn confirmed_cursor(&self) -> u64 {
        self.waiting.front().map_or(self.end, |(_, next)| next.stored.cursor - 1)
    }
}

#[cfg(test)]
mod tests {
    use gateway_store::legacy::LegacyConnection;
    use protocol::{
        id::{BootId, DeviceId, Seq},
        time::UnixMillis,
        vitals::{Sample, SampleTime},
    };

    use super::*;

    fn queued_sample((cursor, since_boot_ms): (u64, u64)) -> QueuedSample {
        let (device, boot, seq, address) =
            (DeviceId::from_bytes([1; 16]), BootId(1), Seq(1), ([127, 0, 0, 1], 1).into());
        let taken = SampleTime { since_boot_ms, wall: None };
        let sample = Sample { seq, boot, taken, simulated: true, quantities: Vec::new() };
        let stored = StoredSample {
            cursor,
            patient: "P001".parse().unwrap(),
            device,
            received: UnixMillis(0),
            dated: None,
            sample,
        };
        let connection = LegacyConnection { device, boot, first: seq, source: address, server: address };
        QueuedSample {
            stored,
            source: Some(Arc::new(("box".parse().unwrap(), connection))),
            is_in_error: false,
        }
    }

    #[test]
    fn records_are_paced_and_the_cursor_skips_none() {
        let mut outbox = Outbox::new(0, 1);
        // One sample from an earlier run, then one batch from each of two legacy devices.
        let samples = [(1, 9_000_000), (2, 0), (3, 50), (4, 10), (5, 60)].map(queued_sample).into();
        outbox.push_page(Page { samples, end: 7, has_more: false });
        let mut send = |now| {
            let sent: Vec<u64> = outbox.due(Monotonic(now)).map(|queued| queued.stored.cursor).collect();
            let done = outbox.confirm(sent.last().copied(), Monotonic(now));
            (sent, done, outbox.has_holes())
        };
        assert_eq!(send(1_000), (vec![1], 1, false));
        assert_eq!(send(DELAY_MS + 20), (vec![2, 4], 2, true));
        assert_eq!(send(DELAY_MS + 40), (vec![], 2, true));
        assert_eq!(send(DELAY_MS + 60), (vec![3, 5], 7, false));
    }
}
