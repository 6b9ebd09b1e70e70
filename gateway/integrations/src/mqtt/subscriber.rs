//! Reading a hospital's devices from a broker. The broker is their only queue: a message is acknowledged when it is on the disk.
//!
//! While that queue stands or is long, new values wait at its end. So a second connection, which is promised nothing, then shows and
//! judges them as they pass.

use std::{pin::pin, sync::Arc, time::Duration};

use gateway_ward::{
    Ward,
    hospital::{Message, Source},
};
use mqtt::{Delivery, Link, Login, Publish, Trouble};
use protocol::time::UnixMillis;
use tokio::{
    sync::Notify,
    time::{Instant, timeout, timeout_at},
};

use super::{
    calling::{Pause, client_id, refuse_if_replaced},
    settings::Subscription,
};

/// Messages that share a commit, and for how long they are gathered, at most.
const MOST: usize = 500;
const GATHERED: Duration = Duration::from_millis(100);
/// Brokers let as few as so many be unacknowledged. From then on a short silence may mean that it waits.
const SMALLEST_WINDOW: usize = 10;
const SILENCE: Duration = Duration::from_millis(5);
/// The queue stands if a commit takes so long, and is long if most readings are so old.
const STANDS: Duration = Duration::from_secs(1);
const LONG: Duration = Duration::from_secs(3);
/// For so long after that, the second connection stays.
const LINGERS: Duration = Duration::from_secs(15);

/// `subscribe` of one `[[mqtt]]`.
#[derive(Debug)]
pub struct Subscriber {
    ward: Arc<Ward>,
    login: Login,
    filter: String,
    /// Those of the two connections.
    id: String,
    preview_id: String,
    source: Source,
    /// Its place in the ward's status.
    place: usize,
    behind: Notify,
}

/// Messages, and when each came.
type Batch = Vec<(Publish, UnixMillis)>;

impl Subscriber {
    /// The broker is not called yet. Who knows a client's id can throw its queue away, so ids are made of a `secret`.
    pub fn new(ward: &Arc<Ward>, subscription: Subscription, secret: &[u8]) -> Self {
        let Subscription { login, filter, source, .. } = subscription;
        ward.mqtt().open_hospital();
        let place = ward.report_health(|health| health.add_broker(&source.url, &filter));
        // Without the broker's address: what waits there is found under a corrected one.
        let [id, preview_id] =
            ["subscribe", "preview"].map(|purpose| client_id(secret, &format!("{purpose}\t{filter}")));
        Self { ward: Arc::clone(ward), login, filter, id, preview_id, source, place, behind: Notify::new() }
    }

    /// Never returns.
    pub async fn run(self) {
        tokio::join!(Box::pin(self.keep_reading()), Box::pin(self.keep_ahead()));
    }

    async fn keep_reading(&self) {
        let mut pause = Pause::new();
        loop {
            if let Err(trouble) = self.read().await
                && !self.ward.is_stopping()
            {
                self.ward
                    .report_health(|health| health.set_broker(self.place, false, Some(trouble.to_string())));
            }
            pause.wait().await;
        }
    }

    async fn call(&self, delivery: Delivery) -> Result<Link, Trouble> {
        refuse_if_replaced(&self.ward)?;
        let id = if delivery == Delivery::Queued { &self.id } else { &self.preview_id };
        Link::subscribe(&self.login, id, &self.filter, delivery).await
    }

    async fn read(&self) -> Result<(), Trouble> {
        let mut link = self.call(Delivery::Queued).await?;
        let mut is_first = true;
        loop {
            let (batch, is_granted) = self.gather(&mut link).await?;
            refuse_if_replaced(&self.ward)?;
            if is_granted {
                self.ward.report_health(|health| health.set_broker(self.place, true, None));
            }
            let messages = messages(&batch);
            let mut taking = pin!(self.ward.mqtt().take_messages(&messages, &self.source));
            let mut alive = Ok(());
            let taken = loop {
                if let Ok(taken) = timeout(STANDS, &mut taking).await {
                    break taken;
                }
                self.behind.notify_one();
                if alive.is_ok() {
                    alive = link.keep_alive().await;
                }
            };
            // What comes before the subscription is granted has waited, whatever its clock says.
            if !taken.as_ref().is_ok_and(|age| *age < LONG) || is_first && !batch.is_empty() {
                self.behind.notify_one();
            }
            taken.map_err(|fault| Trouble::Local(format!("its messages wait there: {fault}")))?;
            is_first = false;
            alive?;
            link.acknowledge(batch.iter().map(|(message, _)| message)).await?;
        }
    }

    async fn keep_ahead(&self) {
        loop {
            self.behind.notified().await;
            let caught_up = async { while timeout(LINGERS, self.behind.notified()).await.is_ok() {} };
            let previewing = async {
                let mut pause = Pause::new();
                loop {
                    if let Err(trouble) = self.preview().await {
                        tracing::debug!(%trouble, "new values wait behind older ones");
                    }
                    pause.wait().await;
                }
            };
            tokio::select! {
                () = caught_up => {}
                () = previewing => {}
            }
        }
    }

    async fn preview(&self) -> Result<(), Trouble> {
        let mut link = self.call(Delivery::Passing).await?;
        loop {
            let (batch, _) = self.gather(&mut link).await?;
            self.ward.mqtt().preview_messages(&messages(&batch), &self.source).await;
        }
    }

    /// What comes next, and whether the broker has just granted the subscription.
    async fn gather(&self, link: &mut Link) -> Result<(Batch, bool), Trouble> {
        // A flood is always ready, and must not keep this thread.
        tokio::task::yield_now().await;
        let (mut batch, mut next) = (Batch::new(), link.next().await?);
        let end = Instant::now() + GATHERED;
        while let Some(message) = next {
            batch.push((message, self.ward.now().wall));
            if batch.len() >= MOST {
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
