//! Uploads records to the central server (store and forward). The store is the only queue: a cursor advances as NATS
//! JetStream acknowledges batches, and rewinds when the central server reports missing records.

mod page;
mod position;
mod progress;
mod ward_snapshot;

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use async_nats::{Client, RequestErrorKind, Subscriber, connection::State};
use futures_util::StreamExt;
use gateway_model::{arguments::Stream, view::CentralStatus};
use gateway_store::StoreError;
use gateway_ward::Ward;
use host::{exit::ExitError, lock, text::sanitise_line};
use protocol::time::Monotonic;
use region::{Batch, Name, NatsSettings, PerStream, SnapshotReply, UploadRate};
use serde_json::Value;
use tokio::time::sleep;

use self::{
    page::Page,
    position::UploadPosition,
    progress::{REPLY_TIMEOUT, UploadProgress},
};
use crate::central_settings::CentralSettings;

/// Interval for polling the store, publishing the ward snapshot and reconnecting to NATS.
const TICK: Duration = Duration::from_secs(1);
/// Maximum interval between batches, even empty ones. The central server detects a lost batch only when the next
/// arrives.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// How often the cursor is saved. Later records are resent after a restart, and the central server deduplicates them.
const CURSOR_SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// The validated `[central]` configuration.
#[derive(Debug)]
pub struct CentralServer {
    name: Name,
    login: NatsSettings,
}

impl CentralServer {
    /// Validates the `[central]` section.
    ///
    /// # Errors
    /// If a setting is invalid or names an unreadable file.
    pub fn of(settings: &CentralSettings) -> Result<Self, ExitError> {
        let CentralSettings { clinic, nats, allow_plain, ca, certificate, certificate_key } =
            settings.clone();
        let login = NatsSettings { nats, allow_plain, ca, certificate, certificate_key };
        login.check().map_err(|why| CentralSettings::refusal(&why))?;
        Ok(Self { name: clinic.parse().map_err(CentralSettings::refusal)?, login })
    }

    /// Returns a future that uploads the ward's records and never completes.
    pub fn bridge(self, ward: &Arc<Ward>) -> impl Future<Output = ()> + Send + use<> {
        let bridge = Bridge {
            centre: self,
            ward: Arc::clone(ward),
            books: Mutex::default(),
            rate: Mutex::default(),
            started: ward.now().mono,
        };
        bridge.report_status();
        Box::pin(async move {
            tokio::join!(bridge.reconnect_loop(), bridge.save_progress_loop());
        })
    }
}

struct Bridge {
    centre: CentralServer,
    ward: Arc<Ward>,
    books: Mutex<UploadProgress>,
    rate: Mutex<UploadRate>,
    started: Monotonic,
}

impl Bridge {
    fn books(&self) -> MutexGuard<'_, UploadProgress> {
        lock(&self.books)
    }

    async fn reconnect_loop(&self) {
        loop {
            let Err(error) = self.run_connection().await;
            self.books().stream = Some(Err(error));
            sleep(TICK).await;
        }
    }

    async fn run_connection(&self) -> Result<!, String> {
        self.place().await.map_err(unreadable)?;
        let client = self.centre.login.connect().await?;
        let answers =
            client.subscribe(self.centre.name.answers()).await.map_err(|error| error.to_string())?;
        tokio::select! {
            error = self.send_loop(&client) => Err(error),
            () = self.receive_replies(answers) => Err("the connection to NATS broke; reconnecting".into()),
            never = self.publish_snapshots(&client) => match never {},
        }
    }

    /// Returns the upload position, reloading it if a failover has started a new incarnation.
    async fn place(&self) -> Result<UploadPosition, StoreError> {
        let (name, known) = (self.centre.name.clone(), self.books().place);
        let found = self.ward.store().read(move |view| match known {
            Some(known) if known.life == view.lives()?.own.0 => Ok(known),
            _ => UploadPosition::find(view, &name),
        });
        let place = found.await?;
        self.books().set_position(place);
        Ok(place)
    }

    /// Sends batches until the connection breaks. Stream errors leave it open so that snapshots are still published.
    async fn send_loop(&self, client: &Client) -> String {
        loop {
            let Err(error) = self.send_all(client).await;
            if client.connection_state() != State::Connected {
                return error;
            }
            self.books().stream = Some(Err(error));
            sleep(TICK).await;
        }
    }

    async fn send_all(&self, client: &Client) -> Result<!, String> {
        // Read no records until the stream has accepted an empty batch, so that an outage puts no load on the store.
        let mut last_sent: Option<Monotonic> = None;
        loop {
            self.place().await.map_err(unreadable)?;
            let Some(mut place) = self.books().rewind(self.ward.now().mono) else { continue };
            let read = self.ward.store().list(move |view| {
                let is_same_life = view.lives()?.own.0 == place.life;
                if last_sent.is_some() && is_same_life {
                    Page::read(view, place.sent)
                } else {
                    Ok(Page::empty(place.sent))
                }
            });
            let mut page = read.await.map_err(unreadable)?;
            let is_first = last_sent.is_none();
            let mut is_due =
                last_sent.is_none_or(|last| self.ward.now().mono.since(last) >= HEARTBEAT_INTERVAL);
            while std::mem::take(&mut is_due) || !page.is_done(place.sent) {
                self.send(client, &mut place, &mut page).await?;
                last_sent = Some(self.ward.now().mono);
                if self.books().is_refused(self.ward.now().mono) {
                    // While batches are rejected, send only one per timeout to check for recovery.
                    sleep(REPLY_TIMEOUT).await;
                    break;
                }
            }
            if is_first {
                continue;
            }
            // Report recovery only after a whole page is sent; otherwise a page that keeps failing would flood the
            // journal with state changes.
            let now = self.ward.now().mono;
            self.books().stream.take_if(|stream| stream.is_err());
            self.books().stream.get_or_insert(Ok(now));
            if !page.has_more {
                sleep(TICK).await;
            }
        }
    }

    async fn send(&self, client: &Client, place: &mut UploadPosition, page: &mut Page) -> Result<(), String> {
        let (UploadPosition { life, parent, round, sent }, now) = (*place, self.ward.now());
        let mut batch = Batch {
            gateway: self.ward.identity().gateway,
            life,
            parent,
            round,
            made: now.wall,
            after: sent,
            until: sent,
            gone: PerStream::default(),
            samples: Vec::new(),
            rows: Vec::new(),
        };
        page.fill(&mut batch);
        self.publish(client, &batch).await?;
        place.sent = batch.until;
        let mut books = self.books();
        books.place = Some(*place);
        books.gone = books.gone.each(batch.gone, u64::saturating_add);
        Ok(())
    }

    /// Publishes a batch and waits for its acknowledgement. No message id is set, because the stream's deduplication
    /// window is short and shared by all clinics.
    async fn publish(&self, client: &Client, batch: &Batch) -> Result<(), String> {
        let (name, message) = (&self.centre.name, batch.encode()?);
        let delay = {
            let mut rate = lock(&self.rate);
            rate.count(&message, 0, self.ward.now().mono.since(self.started));
            rate.delay()
        };
        sleep(delay).await;
        let answer = client.request(name.records(), message.into()).await.map_err(|error| match error.kind() {
            RequestErrorKind::NoResponders => format!(
                "no stream accepts the records of \"{name}\": the central server is unreachable or not set up, knows this clinic by another name, or has suspended it for flooding"
            ),
            RequestErrorKind::TimedOut => {
                "the stream does not acknowledge records: the network is down, or too few central NATS nodes are running".into()
            }
            _ => format!("the connection to NATS broke ({error})"),
        })?;
        let answer: Value = serde_json::from_slice(&answer.payload).unwrap_or_default();
        let error = answer.pointer("/error/description").and_then(Value::as_str);
        if error.is_none() && matches!(answer.get("seq").and_then(Value::as_u64), Some(1..)) {
            return Ok(());
        }
        let why = sanitise_line(error.unwrap_or("the reply is not an acknowledgement"));
        Err(format!("the stream refuses records ({why:.200}); contact the central server's administrator"))
    }

    async fn receive_replies(&self, mut answers: Subscriber) {
        while let Some(message) = answers.next().await {
            if let Ok(answer) = SnapshotReply::decode(&message.payload)
                && answer.gateway == self.ward.identity().gateway
            {
                let now = self.ward.now().mono;
                self.books().record_reply(answer, now);
            }
        }
    }

    async fn publish_snapshots(&self, client: &Client) -> ! {
        loop {
            let (place, behind, error) = {
                let books = self.books();
                (books.place, books.behind, books.delivery_status(self.ward.now().mono).err())
            };
            if let Some(place) = place
                && let Ok(message) = ward_snapshot::of(&self.ward, place.life, behind, error).await.encode()
            {
                // Ignore the error: the batch sender reports connection failures.
                client.publish(self.centre.name.pictures(), message.into()).await.ok();
            }
            sleep(TICK).await;
        }
    }

    /// Saves the cursor and reports the status, concurrently with sending so that sending never waits for a commit.
    async fn save_progress_loop(&self) {
        let mut kept: Option<(UploadPosition, Monotonic)> = None;
        loop {
            let (place, now) = (self.books().place, self.ward.now().mono);
            if let Some(place) = place {
                self.count(place).await;
            }
            self.report_status();
            let to_keep = self.books().position_to_save();
            if let Some(place) = to_keep
                && kept.is_none_or(|(old, at)| old != place && now.since(at) >= CURSOR_SAVE_INTERVAL)
            {
                let name = self.centre.name.clone();
                // The store reports write failures itself.
                if self.ward.store().write(move |ledger| place.save(ledger, &name)).await.is_ok() {
                    kept = Some((place, now));
                }
            }
            sleep(TICK).await;
        }
    }

    async fn count(&self, place: UploadPosition) {
        let stored = self.books().stored(place);
        let counted = self.ward.store().read(move |view| {
            let after = |done: PerStream| {
                let journal = view.end_of(Stream::Journal)?.saturating_sub(done.journal);
                Ok::<_, StoreError>(PerStream { samples: view.waiting_after(done.samples)?, journal })
            };
            Ok((after(place.sent)?, after(stored)?))
        });
        if let Ok(counts) = counted.await {
            let books = &mut *self.books();
            (books.unsent, books.behind) = counts;
        }
    }

    fn report_status(&self) {
        let (books, now) = (self.books(), self.ward.now().mono);
        let passes = books.delivery_status(now);
        let status = CentralStatus {
            nats: self.centre.login.nats.clone(),
            clinic: self.centre.name.to_string(),
            connected: passes == Ok(true),
            behind: books.behind.samples,
            journal_behind: books.behind.journal,
            unsent: books.unsent.samples,
            gone: books.gone.samples + books.gone.journal,
            trouble: passes.err(),
        };
        drop(books);
        self.ward.report_health(|health| health.set_central(status));
    }
}

#[expect(clippy::needless_pass_by_value, reason = "map_err passes the error by value")]
fn unreadable(error: StoreError) -> String {
    format!("the database cannot be read ({error})")
}
