//! Starts and stops the MQTT publishers and subscribers of each service.

use std::{
    future::poll_fn,
    sync::{Arc, Mutex},
    task::Poll,
};

use gateway_store::StoreError;
use gateway_ward::Ward;
use host::lock;
use tokio::{sync::watch, task::JoinSet};
use zeroize::Zeroizing;

use crate::mqtt::{Bridge, Subscriber, settings::Brokers};

struct Running {
    service: String,
    bridges: Vec<Arc<Bridge>>,
    /// The subscribers' indices in the ward's health status.
    subscribers: Vec<usize>,
    tasks: JoinSet<()>,
}

pub struct RunningBrokers {
    ward: Arc<Ward>,
    secret: Zeroizing<Vec<u8>>,
    all: Mutex<Vec<Running>>,
    /// Whether the gateway has started. It also signals each added service.
    is_started: watch::Sender<bool>,
}

impl std::fmt::Debug for RunningBrokers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RunningBrokers").finish_non_exhaustive()
    }
}

impl RunningBrokers {
    pub(super) fn new(ward: &Arc<Ward>, secret: &[u8]) -> Arc<Self> {
        let (ward, secret) = (Arc::clone(ward), secret.to_vec().into());
        Arc::new(Self { ward, secret, all: Mutex::default(), is_started: watch::Sender::new(false) })
    }

    /// Adds a service's brokers, which connect once [`Self::run`] is called. A publisher that cannot be opened
    /// does not keep the service from receiving readings.
    pub(super) async fn add(&self, service: &str, brokers: Brokers) -> Result<(), StoreError> {
        let mut own = Running {
            service: service.into(),
            bridges: Vec::new(),
            subscribers: Vec::new(),
            tasks: JoinSet::new(),
        };
        for subscription in brokers.subscriptions {
            let subscriber = Subscriber::new(&self.ward, subscription, &self.secret);
            own.subscribers.push(subscriber.place);
            own.tasks.spawn(self.after_start(subscriber.run()));
        }
        let mut outcome = Ok(());
        for broker in brokers.publishing {
            match Bridge::open(&self.ward, broker).await {
                Ok(bridge) => {
                    own.tasks.spawn(self.after_start(Arc::clone(&bridge).run()));
                    own.bridges.push(bridge);
                }
                Err(error) => outcome = Err(error),
            }
        }
        lock(&self.all).push(own);
        self.is_started.send_modify(|_| ());
        outcome
    }

    fn after_start<F: Future<Output = ()>>(&self, task: F) -> impl Future<Output = ()> + use<F> {
        let (mut is_started, task) = (self.is_started.subscribe(), Box::pin(task));
        async move {
            if is_started.wait_for(|is_started| *is_started).await.is_ok() {
                task.await;
            }
        }
    }

    /// Disconnects a service's brokers.
    pub(super) async fn remove(&self, service: &str) {
        let Some(mut own) = lock(&self.all).extract_if(.., |one| one.service == service).next() else {
            return;
        };
        stop(own.bridges.clone()).await;
        own.tasks.shutdown().await;
        let places = own.bridges.iter().map(|bridge| bridge.place).chain(own.subscribers);
        self.ward.report_health(|health| places.for_each(|place| health.remove_broker(place)));
    }

    fn has_subscribers(&self) -> bool {
        lock(&self.all).iter().any(|one| !one.subscribers.is_empty())
    }

    /// Connects to the brokers. Returns only if one of their tasks ends.
    pub(super) async fn run(&self) {
        self.is_started.send_replace(true);
        let upkeep = async {
            self.is_started.subscribe().wait_for(|_| self.has_subscribers()).await.map(drop).ok();
            self.ward.mqtt().run_upkeep().await;
        };
        let has_ended = |cx: &mut std::task::Context<'_>| {
            let mut all = lock(&self.all);
            let mut polled = all.iter_mut().map(|one| one.tasks.poll_join_next(cx));
            if polled.any(|task| matches!(task, Poll::Ready(Some(_)))) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        };
        // An added service wakes `added`, so that its tasks are polled too.
        let mut changes = self.is_started.subscribe();
        let added = async { while changes.changed().await.is_ok() {} };
        tokio::select! {
            () = upkeep => {}
            () = added => {}
            () = poll_fn(has_ended) => {}
        }
    }

    /// Lets the publishers finish their messages and save their cursors, for a shutdown.
    pub async fn stop(&self) {
        let bridges: Vec<_> = lock(&self.all).iter().flat_map(|one| one.bridges.clone()).collect();
        stop(bridges).await;
    }
}

async fn stop(bridges: Vec<Arc<Bridge>>) {
    let stopping = bridges.into_iter().map(|bridge| async move { bridge.stop().await });
    stopping.collect::<JoinSet<()>>().join_all().await;
}
