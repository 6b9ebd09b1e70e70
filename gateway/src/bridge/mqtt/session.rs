//! What a broker gets while it is connected. Journal, beds and samples take turns, so that no alarm waits behind a week of samples.

use std::{collections::VecDeque, time::Duration};

use protocol::id::PatientId;
use tokio::{
    sync::{broadcast, watch},
    time::{Instant, sleep},
};

use super::{
    Bridge,
    link::Link,
    pico::Sources,
    settings::Topics,
    tree::{OFFLINE, ONLINE, Tree},
    trouble::Trouble,
};
use crate::{
    happening::Happening,
    store::{StoreError, View, journal::Stream, vitals::StoredSample},
    ward::picture::AT_ONCE,
};

/// Samples that are read at once, about a kilobyte each. A file of 100 000 is opened anew for each page, and other lists wait.
const PAGE: u32 = 20_000;
/// Samples or rows of the journal that are confirmed at once at most, and so may come twice after a cut.
const STRETCH: u16 = 250;
/// How often a bridge that has caught up looks for news; what is committed meanwhile shares a write.
const REST: Duration = Duration::from_millis(100);
/// How often beds are told.
const BEDS_EVERY: Duration = Duration::from_secs(5);
/// How often at most, while alarms change.
const BEDS_SOON: Duration = Duration::from_secs(1);
/// How soon samples that cannot be read are tried again.
const AGAIN: Duration = Duration::from_secs(10);

/// Samples that are read and not sent yet.
#[derive(Default)]
struct Page {
    samples: VecDeque<StoredSample>,
    sources: Sources,
    /// The cursor after all of them; not every number has a sample.
    end: u64,
    has_more: bool,
}

impl Page {
    fn read(view: &View<'_>, after: u64, limit: u32, topics: Topics) -> Result<Self, StoreError> {
        let samples = view.outbox_after(after, limit)?;
        let has_more = samples.len() >= limit as usize;
        let end = match samples.last() {
            Some(last) if has_more => last.cursor,
            _ => view.end_of(Stream::Samples)?,
        };
        let sources = if topics == Topics::Pico { Sources::of(view, &samples)? } else { Sources::default() };
        Ok(Self { samples: samples.into(), sources, end, has_more })
    }
}

pub(super) struct Session<'a> {
    bridge: &'a Bridge,
    link: Link,
    tree: Option<&'a mut Tree>,
    page: Page,
    /// Each has changed when its stream may have more.
    new_samples: watch::Receiver<()>,
    new_rows: watch::Receiver<()>,
    /// Alarms are heard of here also while the disk takes nothing.
    happenings: broadcast::Receiver<Happening>,
    beds_told: Option<Instant>,
    alarms_changed: bool,
    /// What the store said lately instead of answering, and when.
    unreadable: Option<(StoreError, Instant)>,
}

impl<'a> Session<'a> {
    pub(super) fn new(bridge: &'a Bridge, link: Link, tree: Option<&'a mut Tree>) -> Self {
        let mut commits = bridge.ward.store().commits();
        commits.mark_changed();
        Self {
            bridge,
            link,
            tree,
            page: Page::default(),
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
            self.bridge.refuse_if_replaced()?;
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
                self.link.during(sleep(REST)).await?;
            }
        }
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
            self.alarms_changed |= matches!(happening, Happening::Alarm { .. });
        }
        let pause = if self.alarms_changed { BEDS_SOON } else { BEDS_EVERY };
        if self.tree.is_none() || self.beds_told.is_some_and(|told| told.elapsed() < pause) {
            return Ok(());
        }
        let ward = &self.bridge.ward;
        let read = self.link.during(ward.paired()).await?;
        let (Some(paired), Some(tree)) = (self.readable(read), &mut self.tree) else { return Ok(()) };
        let all = ward.all_beds(&paired);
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
            for bed in ward.beds_of(&paired, some, false) {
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
        if self.page.samples.is_empty() {
            if self.unreadable.is_some() || !(take_news(&mut self.new_samples) || self.page.has_more) {
                return Ok(false);
            }
            // Little is read for a broker that has not taken anything yet.
            let limit = if self.page.end == 0 { STRETCH.into() } else { PAGE };
            let (after, topics) = (confirmed.borrow().samples, broker.topics);
            let read = self
                .link
                .during(ward.store().list(move |view| Page::read(view, after, limit, topics)))
                .await?;
            let Some(page) = self.readable(read) else { return Ok(false) };
            self.page = page;
        }
        for _ in 0..STRETCH {
            let Some(stored) = self.page.samples.pop_front() else { break };
            match &self.tree {
                Some(tree) => tree.sample(&mut self.link, &stored),
                None => self.page.sources.publish(&mut self.link, broker, &stored),
            }
            if self.link.is_full() {
                break;
            }
        }
        self.link.confirm().await?;
        let done = self.page.samples.front().map_or(self.page.end, |next| next.cursor - 1);
        confirmed.send_if_modified(|cursors| std::mem::replace(&mut cursors.samples, done) != done);
        Ok(self.page.has_more || !self.page.samples.is_empty())
    }
}

fn take_news(commits: &mut watch::Receiver<()>) -> bool {
    commits.borrow_and_update().has_changed()
}
