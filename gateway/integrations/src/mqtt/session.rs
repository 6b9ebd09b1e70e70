//! Publishes over one broker connection. Journal events, bed states and samples take turns, so that a sample backlog
//! never delays an alarm.

use std::time::Duration;

use gateway_model::journal::JournalEvent;
use gateway_store::StoreError;
use gateway_ward::snapshot::BEDS_PER_LOCK;
use mqtt::{BrokerError, Link};
use protocol::{id::PatientId, time::Monotonic};
use tokio::{
    sync::{broadcast, watch},
    time::{Instant, sleep},
};

use super::{
    Bridge,
    outbox::{Outbox, Page, QueuedSample},
    pico,
    reconnect::refuse_if_replaced,
    tree::{OFFLINE, ONLINE, TopicTree},
};

/// Maximum samples or journal rows confirmed together, and therefore the most that a disconnect can duplicate.
const BATCH_SIZE: u16 = 250;
/// Polling interval when there is no backlog. Records committed within one interval share a socket write.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Polling interval while delayed legacy records are queued; shorter than the gap between a device's records.
const PACED_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Interval between publications of the bed states.
const BEDS_INTERVAL: Duration = Duration::from_secs(5);
/// Minimum interval between publications of the bed states while alarms are changing.
const BEDS_ALARM_INTERVAL: Duration = Duration::from_secs(1);
/// Delay before retrying a failed read from the store.
const READ_RETRY_DELAY: Duration = Duration::from_secs(10);

pub(super) struct Session<'a> {
    bridge: &'a Bridge,
    link: Link,
    tree: Option<&'a mut TopicTree>,
    outbox: &'a mut Outbox,
    /// Signals that the store may have new samples; `new_rows` does the same for the journal.
    new_samples: watch::Receiver<()>,
    new_rows: watch::Receiver<()>,
    /// Live journal events, which report alarm changes even while disk writes fail.
    journal_events: broadcast::Receiver<JournalEvent>,
    beds_published_at: Option<Instant>,
    alarms_changed: bool,
    /// The most recent store read error and its time.
    unreadable: Option<(StoreError, Instant)>,
}

impl<'a> Session<'a> {
    pub(super) fn new(
        bridge: &'a Bridge,
        link: Link,
        tree: Option<&'a mut TopicTree>,
        outbox: &'a mut Outbox,
    ) -> Self {
        let mut commits = bridge.ward.store().commits();
        commits.mark_changed();
        Self {
            bridge,
            link,
            tree,
            outbox,
            new_samples: commits.clone(),
            new_rows: commits,
            journal_events: bridge.ward.subscribe_to_journal(),
            beds_published_at: None,
            alarms_changed: false,
            unreadable: None,
        }
    }

    /// Publishes until the gateway stops, always finishing the current batch first.
    pub(super) async fn run(mut self) -> Result<(), BrokerError> {
        while !self.bridge.is_stopping() {
            refuse_if_replaced(&self.bridge.ward)?;
            if self.unreadable.take_if(|(_, since)| since.elapsed() >= READ_RETRY_DELAY).is_some() {
                self.new_samples.mark_changed();
                self.new_rows.mark_changed();
            }
            let more_rows = self.journal().await?;
            self.beds().await?;
            let more_samples = self.samples().await?;
            // Report "connected" only after publishing: a broker may accept the login and then disconnect on the first
            // message.
            self.bridge.tell(true, self.unreadable.as_ref().map(|(error, _)| error.to_string()));
            if !more_rows && !more_samples {
                self.link
                    .during(sleep(if self.outbox.is_empty() { POLL_INTERVAL } else { PACED_POLL_INTERVAL }))
                    .await?;
            }
        }
        while self.outbox.has_holes() && self.samples().await? {}
        if let Some(tree) = self.tree {
            tree.status(&mut self.link, OFFLINE);
        }
        self.link.close().await
    }

    /// Records a store read error and returns `None`, so that other data is still published.
    fn readable<T>(&mut self, read: Result<T, StoreError>) -> Option<T> {
        read.map_err(|error| self.unreadable = Some((error, Instant::now()))).ok()
    }

    /// Publishes one batch of journal events and returns whether more remain.
    async fn journal(&mut self) -> Result<bool, BrokerError> {
        if self.tree.is_none() || !take_changed(&mut self.new_rows) {
            return Ok(false);
        }
        let after = self.bridge.confirmed.borrow().journal;
        let read = self.bridge.ward.store().list(move |view| view.journal_after(after, BATCH_SIZE.into()));
        let read = self.link.during(read).await?;
        let (Some(rows), Some(tree)) = (self.readable(read), &mut self.tree) else { return Ok(false) };
        let Some(last) = rows.last() else { return Ok(false) };
        for row in &rows {
            tree.publish_event(&mut self.link, row);
            if self.link.is_full() {
                self.link.confirm().await?;
            }
        }
        self.link.confirm().await?;
        self.bridge.confirmed.send_modify(|cursors| cursors.journal = last.n);
        self.new_rows.mark_changed();
        Ok(rows.len() >= BATCH_SIZE.into())
    }

    /// Publishes the current state of all beds if an update is due.
    async fn beds(&mut self) -> Result<(), BrokerError> {
        while let Ok(event) = self.journal_events.try_recv() {
            self.alarms_changed |= matches!(event, JournalEvent::Alarm { .. });
        }
        let pause = if self.alarms_changed { BEDS_ALARM_INTERVAL } else { BEDS_INTERVAL };
        if self.tree.is_none()
            || self.beds_published_at.is_some_and(|reported_at| reported_at.elapsed() < pause)
        {
            return Ok(());
        }
        let ward = &self.bridge.ward;
        let read = self.link.during(ward.overview().paired()).await?;
        let (Some(paired), Some(tree)) = (self.readable(read), &mut self.tree) else { return Ok(()) };
        let all = ward.overview().all_beds(&paired);
        let gone: Vec<PatientId> =
            tree.beds.iter().filter(|bed| all.binary_search(bed).is_err()).cloned().collect();
        for patient in gone {
            tree.clear(&mut self.link, &patient);
            self.link.confirm().await?;
            tree.beds.remove(&patient);
        }
        tree.beds.extend(all.iter().cloned());
        for some in all.chunks(BEDS_PER_LOCK) {
            let now = ward.now().wall;
            for bed in ward.overview().beds_of(&paired, some, false) {
                tree.bed(&mut self.link, &bed, now);
                if self.link.is_full() {
                    self.link.confirm().await?;
                }
            }
        }
        // Publish `online` last, so that states retained from an earlier connection never appear current.
        if self.beds_published_at.is_none() {
            tree.status(&mut self.link, ONLINE);
        }
        self.link.confirm().await?;
        (self.beds_published_at, self.alarms_changed) = (Some(Instant::now()), false);
        Ok(())
    }

    /// Publishes one batch of samples and returns whether more remain.
    async fn samples(&mut self) -> Result<bool, BrokerError> {
        let Bridge { ward, broker, confirmed, .. } = self.bridge;
        if !self.bridge.follows_samples() {
            return Ok(false);
        }
        let now = if self.bridge.is_stopping() { Monotonic(u64::MAX) } else { ward.now().mono };
        if self.outbox.has_room(now)
            && self.unreadable.is_none()
            && (take_changed(&mut self.new_samples) || self.outbox.has_more)
        {
            let (after, topics) = (self.outbox.end, broker.topics);
            let read =
                self.link.during(ward.store().list(move |view| Page::read(view, after, topics))).await?;
            if let Some(page) = self.readable(read) {
                self.outbox.push_page(page);
            }
        }
        let mut last = None;
        for QueuedSample { stored, source, is_in_error } in self.outbox.due(now).take(BATCH_SIZE.into()) {
            match (&self.tree, source) {
                (Some(tree), _) => tree.sample(&mut self.link, stored, *is_in_error),
                // The `pico` topics cannot mark a value.
                (None, Some(source)) if !is_in_error => {
                    pico::publish(&mut self.link, broker, source, &stored.sample);
                }
                (None, _) => {}
            }
            last = Some(stored.cursor);
            if self.link.is_full() {
                break;
            }
        }
        self.link.confirm().await?;
        let done = self.outbox.confirm(last, now);
        confirmed.send_if_modified(|cursors| std::mem::replace(&mut cursors.samples, done) != done);
        Ok(self.outbox.due(now).next().is_some() || (last.is_some() && self.outbox.has_more))
    }
}

fn take_changed(commits: &mut watch::Receiver<()>) -> bool {
    commits.borrow_and_update().has_changed()
}
