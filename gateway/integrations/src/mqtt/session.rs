//! What a broker gets while it is connected. Journal, beds and samples take turns, so that no alarm waits behind a week of samples.

use std::time::Duration;

use gateway_model::journal::JournalEvent;
use gateway_store::StoreError;
use gateway_ward::snapshot::AT_ONCE;
use mqtt::{Link, Trouble};
use protocol::{id::PatientId, time::Monotonic};
use tokio::{
    sync::{broadcast, watch},
    time::{Instant, sleep},
};

use super::{
    Bridge,
    calling::refuse_if_replaced,
    outbox::{Outbox, Page},
    pico,
    tree::{OFFLINE, ONLINE, Tree},
};

/// Samples or rows of the journal that are confirmed at once at most, and so may come twice after a cut.
const STRETCH: u16 = 250;
/// How often a bridge that has caught up looks for news; what is committed meanwhile shares a write.
const REST: Duration = Duration::from_millis(100);
/// The same while records wait for their moment: less than lies between two of a box.
const SHORT_REST: Duration = Duration::from_millis(20);
/// How often beds are told.
const BEDS_EVERY: Duration = Duration::from_secs(5);
/// How often at most, while alarms change.
const BEDS_SOON: Duration = Duration::from_secs(1);
/// How soon samples that cannot be read are tried again.
const AGAIN: Duration = Duration::from_secs(10);

pub(super) struct Session<'a> {
    bridge: &'a Bridge,
    link: Link,
    tree: Option<&'a mut Tree>,
    outbox: &'a mut Outbox,
    /// Each has changed when its stream may have more.
    new_samples: watch::Receiver<()>,
    new_rows: watch::Receiver<()>,
    /// Alarms are heard of here also while the disk takes nothing.
    happenings: broadcast::Receiver<JournalEvent>,
    beds_told: Option<Instant>,
    alarms_changed: bool,
    /// What the store said lately instead of answering, and when.
    unreadable: Option<(StoreError, Instant)>,
}

impl<'a> Session<'a> {
    pub(super) fn new(
        bridge: &'a Bridge,
        link: Link,
        tree: Option<&'a mut Tree>,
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
            happenings: bridge.ward.happenings(),
            beds_told: None,
            alarms_changed: false,
            unreadable: None,
        }
    }

    /// Publishes until the gateway stops, which it does between two stretches.
    pub(super) async fn run(mut self) -> Result<(), Trouble> {
        while !self.bridge.is_stopping() {
            refuse_if_replaced(&self.bridge.ward)?;
            if self.unreadable.take_if(|(_, since)| since.elapsed() >= AGAIN).is_some() {
                self.new_samples.mark_changed();
                self.new_rows.mark_changed();
            }
            let more_rows = self.journal().await?;
            self.beds().await?;
            let more_samples = self.samples().await?;
            // Not at the login: a broker may hang up on each first message.
            self.bridge.tell(true, self.unreadable.as_ref().map(|(error, _)| error.to_string()));
            if !more_rows && !more_samples {
                self.link.during(sleep(if self.outbox.is_empty() { REST } else { SHORT_REST })).await?;
            }
        }
        while self.outbox.has_holes() && self.samples().await? {}
        if let Some(tree) = self.tree {
            tree.status(&mut self.link, OFFLINE);
        }
        self.link.close().await
    }

    /// What the store cannot give keeps nothing else from the broker.
    fn readable<T>(&mut self, read: Result<T, StoreError>) -> Option<T> {
        read.map_err(|error| self.unreadable = Some((error, Instant::now()))).ok()
    }

    /// One stretch; whether there is more.
    async fn journal(&mut self) -> Result<bool, Trouble> {
        if self.tree.is_none() || !take_news(&mut self.new_rows) {
            return Ok(false);
        }
        let after = self.bridge.confirmed.borrow().journal;
        let read = self.bridge.ward.store().list(move |view| view.journal_after(after, STRETCH.into()));
        let read = self.link.during(read).await?;
        let (Some(rows), Some(tree)) = (self.readable(read), &mut self.tree) else { return Ok(false) };
        let Some(last) = rows.last() else { return Ok(false) };
        for row in &rows {
            tree.happened(&mut self.link, row);
            if self.link.is_full() {
                self.link.confirm().await?;
            }
        }
        self.link.confirm().await?;
        self.bridge.confirmed.send_modify(|cursors| cursors.journal = last.n);
        self.new_rows.mark_changed();
        Ok(rows.len() >= STRETCH.into())
    }

    /// All beds as they are now, if that is due.
    async fn beds(&mut self) -> Result<(), Trouble> {
        while let Ok(happening) = self.happenings.try_recv() {
            self.alarms_changed |= matches!(happening, JournalEvent::Alarm { .. });
        }
        let pause = if self.alarms_changed { BEDS_SOON } else { BEDS_EVERY };
        if self.tree.is_none() || self.beds_told.is_some_and(|told| told.elapsed() < pause) {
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
        for some in all.chunks(AT_ONCE) {
            let now = ward.now().wall;
            for bed in ward.overview().beds_of(&paired, some, false) {
                tree.bed(&mut self.link, &bed, now);
                if self.link.is_full() {
                    self.link.confirm().await?;
                }
            }
        }
        // Last, so that it vouches for no state of an earlier connection.
        if self.beds_told.is_none() {
            tree.status(&mut self.link, ONLINE);
        }
        self.link.confirm().await?;
        (self.beds_told, self.alarms_changed) = (Some(Instant::now()), false);
        Ok(())
    }

    /// One stretch; whether there is more.
    async fn samples(&mut self) -> Result<bool, Trouble> {
        let Bridge { ward, broker, confirmed, .. } = self.bridge;
        if !self.bridge.follows_samples() {
            return Ok(false);
        }
        let now = if self.bridge.is_stopping() { Monotonic(u64::MAX) } else { ward.now().mono };
        if self.outbox.has_room(now)
            && self.unreadable.is_none()
            && (take_news(&mut self.new_samples) || self.outbox.has_more)
        {
            let (after, topics) = (self.outbox.end, broker.topics);
            let read =
                self.link.during(ward.store().list(move |view| Page::read(view, after, topics))).await?;
            if let Some(page) = self.readable(read) {
                self.outbox.take(page);
            }
        }
        let mut last = None;
        for (stored, source) in self.outbox.due(now).take(STRETCH.into()) {
            match (&self.tree, source) {
                (Some(tree), _) => tree.sample(&mut self.link, stored),
                (None, Some(source)) => pico::publish(&mut self.link, broker, source, &stored.sample),
                (None, None) => {}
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

fn take_news(commits: &mut watch::Receiver<()>) -> bool {
    commits.borrow_and_update().has_changed()
}
