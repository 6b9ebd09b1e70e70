//! Publishes to an MQTT broker. The store is the only queue: a cursor advances as the broker confirms messages, so
//! stored records arrive at least once (with `QoS` 1).
//!
//! This module handles the cursor, reconnection and status. `session` and `outbox` schedule messages; `pico`, `tree`
//! and `discovery` define their topics; `subscriber` handles incoming messages.

mod discovery;
mod outbox;
mod pico;
mod preview;
mod reconnect;
mod session;
pub mod settings;
mod subscriber;
mod tree;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use gateway_model::arguments::Stream;
use gateway_store::StoreError;
use gateway_ward::Ward;
use mqtt::{BrokerError, Link};
use tokio::{
    sync::{Mutex, watch},
    time::{sleep, timeout},
};

pub use self::subscriber::Subscriber;
use self::{
    outbox::Outbox,
    reconnect::{ReconnectBackoff, client_id, refuse_if_replaced},
    session::Session,
    settings::{Broker, Topics},
    tree::TopicTree,
};

/// Minimum interval between cursor saves. Messages confirmed since the last save are resent after a crash.
const CURSOR_SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// Shutdown timeout, applied first to the broker and then to saving the cursor.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Cursors {
    samples: u64,
    journal: u64,
}

/// The publisher for one `[[mqtt]]` section.
#[derive(Debug)]
pub struct Bridge {
    ward: Arc<Ward>,
    broker: Broker,
    /// The name under which the store saves this publisher's cursors.
    reader: String,
    /// This broker's index in the ward's health status.
    pub(crate) place: usize,
    confirmed: watch::Sender<Cursors>,
    /// The cursor of the last sample stored before the gateway started.
    started: u64,
    stopping: AtomicBool,
    /// Held while the broker is connected.
    in_session: Mutex<()>,
}

impl Bridge {
    /// Loads the saved cursors, or starts new ones at the end of the store. It does not connect to the broker yet.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn open(ward: &Arc<Ward>, broker: Broker) -> Result<Arc<Self>, StoreError> {
        let reader = broker.reader();
        let name = reader.clone();
        let cursors = ward.store().write(move |ledger| {
            Ok(Cursors {
                samples: ledger.register_reader(&name, Stream::Samples)?,
                journal: ledger.register_reader(&name, Stream::Journal)?,
            })
        });
        let bridge = Self {
            confirmed: watch::Sender::new(cursors.await?),
            ward: Arc::clone(ward),
            place: ward.report_health(|health| health.add_broker(&broker.url, broker.topics.name())),
            started: ward.store().read(|view| view.end_of(Stream::Samples)).await?,
            broker,
            reader,
            stopping: AtomicBool::new(false),
            in_session: Mutex::default(),
        };
        bridge.report_lag().await;
        Ok(Arc::new(bridge))
    }

    /// Publishes messages and saves the cursors forever.
    pub async fn run(self: Arc<Self>) {
        let kept = *self.confirmed.borrow();
        tokio::join!(self.save_cursors_loop(kept), Box::pin(self.keep_calling()));
    }

    /// Waits for the batch in flight to be confirmed, disconnects, and saves the cursors.
    pub async fn stop(&self) {
        self.stopping.store(true, Ordering::SeqCst);
        let ended = timeout(SHUTDOWN_TIMEOUT, self.in_session.lock()).await;
        let kept = timeout(SHUTDOWN_TIMEOUT, self.save_cursors()).await;
        if ended.is_err() || !matches!(kept, Ok(Ok(_))) {
            tracing::warn!(
                "MQTT publishing did not stop cleanly; {} may get its last messages again after the next start",
                self.broker.url
            );
        }
    }

    async fn keep_calling(&self) {
        let mut tree = TopicTree::new(self.broker.topics, self.ward.identity());
        let mut outbox = Outbox::new(self.confirmed.borrow().samples, self.started);
        let mut pause = ReconnectBackoff::new();
        while !self.is_stopping() {
            if let Err(error) = self.call(tree.as_mut(), &mut outbox).await {
                self.tell(false, Some(error.to_string()));
            }
            pause.wait().await;
        }
    }

    async fn call(&self, mut tree: Option<&mut TopicTree>, outbox: &mut Outbox) -> Result<(), BrokerError> {
        refuse_if_replaced(&self.ward)?;
        // Use a stable client id, so that the broker closes any stale connection before accepting this one. The stale
        // connection's last will then cannot overwrite the `online` status.
        let id = client_id(self.ward.identity().gateway.as_bytes(), &self.reader);
        let link = Link::open(&self.broker.login, &id, tree.as_deref_mut().map(TopicTree::begin)).await?;
        let _in_session = self.in_session.lock().await;
        Session::new(self, link, tree, outbox).run().await
    }

    /// Saves the cursors and reports the lag, concurrently with publishing so that publishing never waits for a commit.
    async fn save_cursors_loop(&self, mut kept: Cursors) {
        let (mut commits, mut confirmed) = (self.ward.store().commits(), self.confirmed.subscribe());
        loop {
            if *confirmed.borrow_and_update() != kept {
                match self.save_cursors().await {
                    Ok(written) => kept = written,
                    // The store reports write failures itself, so just retry.
                    Err(_) => confirmed.mark_changed(),
                }
            }
            commits.mark_unchanged();
            self.report_lag().await;
            sleep(CURSOR_SAVE_INTERVAL).await;
            tokio::select! {
                Ok(()) = commits.changed() => {}
                _ = confirmed.changed() => {}
            }
        }
    }

    async fn save_cursors(&self) -> Result<Cursors, StoreError> {
        let (reader, confirmed) = (self.reader.clone(), self.confirmed.subscribe());
        let kept = self.ward.store().write(move |ledger| {
            let cursors = *confirmed.borrow();
            ledger.advance(&reader, Stream::Samples, cursors.samples)?;
            ledger.advance(&reader, Stream::Journal, cursors.journal)?;
            Ok(cursors)
        });
        kept.await
    }

    async fn report_lag(&self) {
        let done = self.confirmed.borrow().samples;
        if self.follows_samples()
            && let Ok(behind) = self.ward.store().read(move |view| view.waiting_after(done)).await
        {
            self.ward.report_health(|health| health.set_broker_lag(self.place, behind));
        }
    }

    /// Returns whether stored samples are published. Home Assistant gets none, because it timestamps values on arrival.
    fn follows_samples(&self) -> bool {
        self.broker.topics != Topics::HomeAssistant
    }

    fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }

    fn tell(&self, connected: bool, error: Option<String>) {
        self.ward.report_health(|health| health.set_broker(self.place, connected, error));
    }
}
