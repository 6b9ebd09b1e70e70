//! The bridge to a region's centre. The store is its only queue: a cursor moves over what NATS JetStream has acknowledged, and goes
//! back when the centre says that something of that never came.

mod books;
mod page;
mod picture;
mod place;

use std::{
    convert::Infallible,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use async_nats::{Client, RequestErrorKind, Subscriber, connection::State};
use futures_util::StreamExt;
use gateway_model::{arguments::Stream, view::CentralStatus};
use gateway_store::StoreError;
use gateway_ward::Ward;
use host::{exit::Stop, lock, text::harmless};
use protocol::time::Monotonic;
use region::{Answer, Batch, Both, Login, Name};
use serde_json::Value;
use tokio::time::sleep;

use self::{
    books::{Books, PATIENCE},
    page::Page,
    place::Place,
};
use crate::central_settings::CentralSettings;

/// How often the store is asked for more, the picture goes out, and NATS is called again.
const TICK: Duration = Duration::from_secs(1);
/// How often a batch goes out at least: only the next one shows the centre that the last one was lost.
const SIGN_OF_LIFE: Duration = Duration::from_secs(5);
/// How often the cursor is written. What the centre got since goes again after a restart, and is not stored twice.
const KEPT_EVERY: Duration = Duration::from_secs(10);

/// `[central]`, checked.
#[derive(Debug)]
pub struct CentralServer {
    name: Name,
    login: Login,
}

impl CentralServer {
    /// # Errors
    /// If a setting is invalid or names an unreadable file.
    pub fn of(settings: &CentralSettings) -> Result<Self, Stop> {
        let CentralSettings { clinic, nats, allow_plain, ca, certificate, certificate_key } =
            settings.clone();
        let login = Login { nats, allow_plain, ca, certificate, certificate_key };
        login.check().map_err(|why| CentralSettings::refusal(&why))?;
        Ok(Self { name: clinic.parse().map_err(CentralSettings::refusal)?, login })
    }

    /// Never returns.
    pub fn bridge(self, ward: &Arc<Ward>) -> impl Future<Output = ()> + Send + use<> {
        let bridge = Bridge { centre: self, ward: Arc::clone(ward), books: Mutex::default() };
        bridge.tell();
        Box::pin(async move {
            tokio::join!(bridge.keep_calling(), bridge.keep_books());
        })
    }
}

struct Bridge {
    centre: CentralServer,
    ward: Arc<Ward>,
    books: Mutex<Books>,
}

impl Bridge {
    fn books(&self) -> MutexGuard<'_, Books> {
        lock(&self.books)
    }

    async fn keep_calling(&self) {
        loop {
            let Err(trouble) = self.call().await;
            self.books().stream = Some(Err(trouble));
            sleep(TICK).await;
        }
    }

    async fn call(&self) -> Result<Infallible, String> {
        self.place().await.map_err(unreadable)?;
        let client = self.centre.login.connect().await?;
        let answers =
            client.subscribe(self.centre.name.answers()).await.map_err(|error| error.to_string())?;
        tokio::select! {
            trouble = self.keep_sending(&client) => Err(trouble),
            () = self.hear(answers) => Err("the connection to NATS broke; it is called again".into()),
            never = self.show(&client) => match never {},
        }
    }

    /// Where it stands. A gateway that takes over begins a life while it runs.
    async fn place(&self) -> Result<Place, StoreError> {
        let (name, known) = (self.centre.name.clone(), self.books().place);
        let found = self.ward.store().read(move |view| match known {
            Some(known) if known.life == view.lives()?.own.0 => Ok(known),
            _ => Place::find(view, &name),
        });
        let place = found.await?;
        self.books().stands_at(place);
        Ok(place)
    }

    /// Until the connection breaks. Pictures pass also while the stream takes nothing.
    async fn keep_sending(&self, client: &Client) -> String {
        loop {
            let Err(trouble) = self.send_all(client).await;
            if client.connection_state() != State::Connected {
                return trouble;
            }
            self.books().stream = Some(Err(trouble));
            sleep(TICK).await;
        }
    }

    async fn send_all(&self, client: &Client) -> Result<Infallible, String> {
        // No page is read before the stream has taken an empty one: an outage costs the ward nothing.
        let mut last_sent: Option<Monotonic> = None;
        loop {
            self.place().await.map_err(unreadable)?;
            let Some(mut place) = self.books().go_back(self.ward.now().mono) else { continue };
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
            let mut is_due = last_sent.is_none_or(|last| self.ward.now().mono.since(last) >= SIGN_OF_LIFE);
            while std::mem::take(&mut is_due) || !page.is_done(place.sent) {
                self.send(client, &mut place, &mut page).await?;
                last_sent = Some(self.ward.now().mono);
                if self.books().is_refused(self.ward.now().mono) {
                    // One batch finds out whether that is over, and floods nobody.
                    sleep(PATIENCE).await;
                    break;
                }
            }
            if is_first {
                continue;
            }
            // Only now: a page that fails again and again would come and go in the journal.
            let now = self.ward.now().mono;
            self.books().stream.take_if(|stream| stream.is_err());
            self.books().stream.get_or_insert(Ok(now));
            if !page.has_more {
                sleep(TICK).await;
            }
        }
    }

    async fn send(&self, client: &Client, place: &mut Place, page: &mut Page) -> Result<(), String> {
        let (Place { life, parent, round, sent }, now) = (*place, self.ward.now());
        let mut batch = Batch {
            gateway: self.ward.identity().gateway,
            life,
            parent,
            round,
            made: now.wall,
            after: sent,
            until: sent,
            gone: Both::default(),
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

    /// Without a message id: the stream's memory of those is short, and shared by all clinics.
    async fn publish(&self, client: &Client, batch: &Batch) -> Result<(), String> {
        let name = &self.centre.name;
        let answer = client.request(name.records(), batch.encode()?.into()).await.map_err(|error| match error.kind() {
            RequestErrorKind::NoResponders => format!(
                "no stream takes the records of \"{name}\": the centre is cut off or not set up, or knows this clinic by another name"
            ),
            RequestErrorKind::TimedOut => {
                "the stream does not acknowledge: the network is cut, or too few of the centre's nodes run".into()
            }
            _ => format!("the connection to NATS broke ({error})"),
        })?;
        let answer: Value = serde_json::from_slice(&answer.payload).unwrap_or_default();
        let error = answer.pointer("/error/description").and_then(Value::as_str);
        if error.is_none() && matches!(answer.get("seq").and_then(Value::as_u64), Some(1..)) {
            return Ok(());
        }
        let why = harmless(error.unwrap_or("its answer is no acknowledgement"));
        Err(format!("the stream refuses records ({why:.200}); tell who runs the centre"))
    }

    async fn hear(&self, mut answers: Subscriber) {
        while let Some(message) = answers.next().await {
            if let Ok(answer) = Answer::decode(&message.payload)
                && answer.gateway == self.ward.identity().gateway
            {
                let now = self.ward.now().mono;
                self.books().hear(answer, now);
            }
        }
    }

    async fn show(&self, client: &Client) -> Infallible {
        loop {
            let (place, behind, trouble) = {
                let books = self.books();
                (books.place, books.behind, books.passes(self.ward.now().mono).err())
            };
            if let Some(place) = place
                && let Ok(message) = picture::of(&self.ward, place.life, behind, trouble).await.encode()
            {
                // What is wrong with the connection, the batches tell.
                client.publish(self.centre.name.pictures(), message.into()).await.ok();
            }
            sleep(TICK).await;
        }
    }

    /// Beside the sending, which so never waits for a commit.
    async fn keep_books(&self) {
        let mut kept: Option<(Place, Monotonic)> = None;
        loop {
            let (place, now) = (self.books().place, self.ward.now().mono);
            if let Some(place) = place {
                self.count(place).await;
            }
            self.tell();
            let to_keep = self.books().to_keep();
            if let Some(place) = to_keep
                && kept.is_none_or(|(old, at)| old != place && now.since(at) >= KEPT_EVERY)
            {
                let name = self.centre.name.clone();
                // The store tells people of its disk.
                if self.ward.store().write(move |ledger| place.keep(ledger, &name)).await.is_ok() {
                    kept = Some((place, now));
                }
            }
            sleep(TICK).await;
        }
    }

    async fn count(&self, place: Place) {
        let stored = self.books().stored(place);
        let counted = self.ward.store().read(move |view| {
            let after = |done: Both| {
                let journal = view.end_of(Stream::Journal)?.saturating_sub(done.journal);
                Ok::<_, StoreError>(Both { samples: view.waiting_after(done.samples)?, journal })
            };
            Ok((after(place.sent)?, after(stored)?))
        });
        if let Ok(counts) = counted.await {
            let books = &mut *self.books();
            (books.unsent, books.behind) = counts;
        }
    }

    fn tell(&self) {
        let (books, now) = (self.books(), self.ward.now().mono);
        let passes = books.passes(now);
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

#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
fn unreadable(error: StoreError) -> String {
    format!("the store cannot be read ({error})")
}
