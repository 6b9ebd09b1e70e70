//! Receives MQTT monitors' readings from a broker. The broker is the only queue: a message is acknowledged once it is
//! on disk.
//!
//! A stalled or long queue would delay new readings, so a second, best-effort connection then receives them live for
//! display and alarms.

use std::{sync::Arc, time::Duration};

use gateway_ward::{
    Health, Ward,
    mqtt_monitors::{Message, Source},
};
use mqtt::{BrokerError, BrokerSettings, Delivery, Link, Publish};
use tokio::{
    sync::Notify,
    time::{Instant, timeout, timeout_at},
};

use super::{
    preview::{self, Batch, Deferred},
    reconnect::{ReconnectBackoff, client_id, refuse_if_replaced},
    settings::Subscription,
};

/// Limits of a batch. In a large one, more devices share each database page that is rewritten.
const MAX_BATCH_MESSAGES: usize = 4_000;
const MAX_BATCH_BYTES: usize = 8 << 20;
const BATCH_WINDOW: Duration = Duration::from_millis(100);
/// The smallest in-flight window (limit on unacknowledged messages) that brokers use. Once a batch has this many
/// messages, a short pause may mean that the broker is waiting for acknowledgements.
const SMALLEST_WINDOW: usize = 10;
const SILENCE: Duration = Duration::from_millis(5);
/// The broker's queue counts as stalled if a commit takes this long, and as backlogged if most readings are older than
/// `BACKLOG_AGE`.
const STALL_THRESHOLD: Duration = Duration::from_secs(1);
const BACKLOG_AGE: Duration = Duration::from_secs(3);
/// How long the live preview connection stays open after the queue has caught up.
const PREVIEW_LINGER: Duration = Duration::from_secs(15);

/// The subscriber for one `[[mqtt]]` section.
#[derive(Debug)]
pub struct Subscriber {
    ward: Arc<Ward>,
    login: BrokerSettings,
    filter: String,
    /// The MQTT client id of the queued connection; `preview_id` is that of the live connection.
    id: String,
    preview_id: String,
    source: Source,
    /// This broker's index in the ward's health status.
    pub(crate) place: usize,
    behind: Notify,
}

impl Subscriber {
    /// Creates the subscriber without connecting. Client ids are derived from `secret`, because anyone who knows an id
    /// can discard its queue on the broker.
    pub fn new(ward: &Arc<Ward>, subscription: Subscription, secret: &[u8]) -> Self {
        let Subscription { login, filter, source, .. } = subscription;
        let interval = Duration::from_millis(source.cadence.sample_ms.into());
        let place = ward.report_health(|health| health.add_subscription(&source.url, &filter, interval));
        // The ids exclude the broker's address, so that queued messages are still found after the address is changed.
        let [id, preview_id] =
            ["subscribe", "preview"].map(|purpose| client_id(secret, &format!("{purpose}\t{filter}")));
        Self { ward: Arc::clone(ward), login, filter, id, preview_id, source, place, behind: Notify::new() }
    }

    /// Receives and stores readings forever, reconnecting as needed.
    pub async fn run(self) {
        tokio::join!(Box::pin(self.read_loop()), Box::pin(self.preview_loop()));
    }

    async fn read_loop(&self) {
        let mut pause = ReconnectBackoff::new();
        loop {
            let (ended, silence) = match self.connect(Delivery::Queued).await {
                Ok(mut link) => (self.read(&mut link).await, link.silence()),
                Err(error) => (Err(error), Duration::ZERO),
            };
            if let Err(error) = ended
                && !self.ward.is_stopping()
            {
                self.ward.report_health(|health| {
                    health.set_broker(self.place, false, Some(error.to_string()));
                    health.report_subscription_outage(silence);
                });
            }
            pause.wait().await;
        }
    }

    async fn connect(&self, delivery: Delivery) -> Result<Link, BrokerError> {
        refuse_if_replaced(&self.ward)?;
        let id = if delivery == Delivery::Queued { &self.id } else { &self.preview_id };
        Link::subscribe(&self.login, id, &self.filter, delivery).await
    }

    async fn read(&self, link: &mut Link) -> Result<(), BrokerError> {
        if !link.is_resumed() {
            self.ward.report_health(Health::report_possible_loss);
        }
        let mut is_first = true;
        loop {
            let (batch, is_granted) = self.gather(link).await?;
            refuse_if_replaced(&self.ward)?;
            if is_granted {
                self.ward.report_health(|health| health.set_broker(self.place, true, None));
            }
            let (messages, done, mut alive) = (messages(&batch), Notify::new(), Ok(()));
            let taking = async {
                let taken = self.ward.mqtt().ingest_messages(&messages, &self.source).await;
                done.notify_one();
                taken
            };
            // A blocked ping must not suspend the batch, whose writes hold places in the store's queue.
            let watching = async {
                while timeout(STALL_THRESHOLD, done.notified()).await.is_err() {
                    self.behind.notify_one();
                    if alive.is_ok() {
                        alive = link.keep_alive().await;
                    }
                }
            };
            let (taken, ()) = tokio::join!(taking, watching);
            // Messages that arrive before the subscription is granted are a backlog, whatever their timestamps say.
            if !taken.as_ref().is_ok_and(|age| *age < BACKLOG_AGE) || is_first && !batch.is_empty() {
                self.behind.notify_one();
            }
            taken.map_err(|fault| {
                BrokerError::Local(format!("messages remain queued on the broker: {fault}"))
            })?;
            is_first = false;
            alive?;
            link.acknowledge(batch.iter().map(|(message, _)| message)).await?;
        }
    }

    async fn preview_loop(&self) {
        loop {
            self.behind.notified().await;
            let caught_up = async { while timeout(PREVIEW_LINGER, self.behind.notified()).await.is_ok() {} };
            let previewing = async {
                let (mut pause, mut deferred) = (ReconnectBackoff::new(), Deferred::default());
                loop {
                    if let Err(error) = self.preview(&mut deferred).await {
                        tracing::debug!(trouble = %error, "cannot preview the newest MQTT readings, so they appear only after the broker's backlog is processed");
                        pause.wait().await;
                    }
                }
            };
            tokio::select! {
                () = caught_up => {}
                () = previewing => {}
            }
        }
    }

    /// Previews readings until the connection fails or falls behind.
    async fn preview(&self, deferred: &mut Deferred) -> Result<(), BrokerError> {
        let evaluate = |batch: Batch, is_overloaded| async move {
            self.ward.mqtt().preview_messages(&messages(&batch), &self.source, is_overloaded).await;
        };
        preview::run(self.connect(Delivery::Passing).await?, deferred, || self.ward.now().wall, evaluate)
            .await
    }

    /// Collects the next batch of messages, and returns whether the broker has just granted the subscription.
    async fn gather(&self, link: &mut Link) -> Result<(Batch, bool), BrokerError> {
        // Yield, so that a flood of messages cannot monopolise this thread.
        tokio::task::yield_now().await;
        let (mut batch, mut next) = (Batch::new(), link.next().await?);
        let (end, mut bytes) = (Instant::now() + BATCH_WINDOW, 0);
        while let Some(message) = next {
            bytes += message.topic.len() + message.payload.len();
            batch.push((message, self.ward.now().wall));
            if batch.len() >= MAX_BATCH_MESSAGES || bytes >= MAX_BATCH_BYTES {
                return Ok((batch, false));
            }
            let until = if batch.len() < SMALLEST_WINDOW { end } else { end.min(Instant::now() + SILENCE) };
            match timeout_at(until, link.next()).await {
                Ok(more) => next = more?,
                Err(_) => return Ok((batch, false)),
            }
        }
        Ok((batch, true))
    }
}

fn messages(batch: &Batch) -> Vec<Message<'_>> {
    let all = batch.iter().map(|(Publish { topic, payload, dup, retain, .. }, arrived)| Message {
        topic,
        payload,
        is_repeat: *dup || *retain,
        arrived: *arrived,
    });
    all.collect()
}
