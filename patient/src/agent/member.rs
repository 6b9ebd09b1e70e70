//! A paired client's core, together with the disk and the connection that it works on.

use std::sync::Arc;

use patient_core::{Client, Credentials, Input, Options, RequestId, STORAGE_TIMEOUT, Saved, StorageRequest};
use protocol::{
    credential::PinnedGateway,
    endpoint::client::Event,
    handshake::resume::Ticket,
    message::FromClient,
    time::{Now, UnixMillis},
};
use tokio::task::{JoinError, JoinSet};

use super::{AgentEvent, AlertNotice, Login, provisioned::Renewal};
use crate::{
    link::Connection,
    store::{Binding, ClientCertificate, Store, StoreError},
};

/// A paired client as loaded from its data directory.
pub(super) struct LoadedClient {
    pub(super) store: Arc<Store>,
    pub(super) binding: Binding,
    saved: Saved,
}

impl LoadedClient {
    pub(super) fn open(store: Arc<Store>, binding: Binding, now: UnixMillis) -> Result<Self, StoreError> {
        let saved = Saved {
            credentials: binding.credentials(),
            alerts: store.alerts(&binding.alert_keys().cloned().collect::<Vec<_>>(), now)?,
            names: store.names(),
            is_worn: store.is_worn(),
            called: store.call(),
        };
        Ok(Self { store, binding, saved })
    }

    pub(super) fn start(self, options: Options, predecessor: Option<Client>, now: Now) -> PairedClient {
        PairedClient {
            client: Client::new(self.saved, options, predecessor, now),
            store: self.store,
            paired: self.binding.paired,
            certified: self.binding.certified,
            renewal: Renewal::None,
            errand: None,
            opened: None,
            login: None,
            requests: JoinSet::new(),
            uses: Arc::default(),
        }
    }
}

/// A running paired client.
pub(super) struct PairedClient {
    pub(super) client: Client,
    pub(super) store: Arc<Store>,
    paired: UnixMillis,
    pub(super) certified: Option<ClientCertificate>,
    pub(super) renewal: Renewal,
    /// What the core wants next. Setting it interrupts the current errand.
    pub(super) errand: Option<Errand>,
    /// A connection on which the core has yet to log in.
    pub(super) opened: Option<Connection>,
    pub(super) login: Option<Login>,
    /// The core's storage requests in progress, each of which yields its answer.
    pub(super) requests: JoinSet<Input>,
    /// Counts disk operations in progress: each holds a clone until it finishes.
    uses: Arc<()>,
}

/// An effect that takes a while, during which the agent keeps serving the core.
pub(super) enum Errand {
    Dial,
    Search,
    TryPendingKeys,
    Rest,
}

impl PairedClient {
    pub(super) fn binding(&self) -> Binding {
        let Credentials { patient, identity, gateway, former, life } = self.client.credentials().clone();
        let (paired, certified) = (self.paired, self.certified.clone());
        Binding { patient, identity, gateway, former, life, paired, certified }
    }

    pub(super) const fn gateway(&self) -> &PinnedGateway {
        &self.client.credentials().gateway
    }

    pub(super) fn identified(&self, kept: Vec<AlertNotice>) -> AgentEvent {
        let Credentials { patient, gateway, .. } = self.client.credentials();
        AgentEvent::Identified { patient: patient.clone(), doctor: gateway.doctor.clone(), kept }
    }

    /// Keeps a new connection for the login, and returns the input that announces it.
    pub(super) fn open(&mut self, connection: Connection) -> Input {
        Input::Opened(self.opened.insert(connection).secured.channel)
    }

    /// Queues a message if there is a connection. A failure ends the session.
    pub(super) fn send(&mut self, message: &FromClient<'_>) {
        if let Some(Err(fault)) = self.login.as_mut().map(|login| login.link.say(message)) {
            self.login = None;
            self.client.handle(Input::Gateway(Event::Closed(fault)));
        }
    }

    /// Starts one of the core's storage requests on a blocking thread.
    pub(super) fn begin_request(&mut self, id: RequestId, request: StorageRequest) {
        let (store, binding, one) = (Arc::clone(&self.store), self.binding(), Arc::clone(&self.uses));
        self.requests.spawn_blocking(move || {
            let _until_over = one;
            Input::Stored(id, carry_out(request, &store, binding).map_err(|error| error.to_string()))
        });
    }

    /// Runs one of the agent's own disk operations.
    pub(super) async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let one = Arc::clone(&self.uses);
        with_store(&self.store, move |store| {
            let _until_over = one;
            work(store)
        })
        .await
    }

    /// Whether an earlier disk operation is still blocked. Callers skip retries meanwhile, so that blocked threads do
    /// not pile up.
    pub(super) fn is_stalled(&self) -> bool {
        Arc::strong_count(&self.uses) > 1
    }
}

/// Carries out a storage request, and logs those failures that the core does not report.
fn carry_out(request: StorageRequest, store: &Store, binding: Binding) -> Result<Option<Ticket>, StoreError> {
    let (done, failure) = match request {
        StorageRequest::TakeTicket(now) => return Ok(store.take_ticket(now)),
        StorageRequest::Check => return store.writable().map(|()| None),
        StorageRequest::Alert(kept) => return store.keep_alert(&kept).map(|()| None),
        StorageRequest::Call(called) => {
            (store.keep_call(called), "store the state of the call for help; it will be lost on restart")
        }
        StorageRequest::Credentials(Credentials { patient, identity, gateway, former, life }) => (
            store.update_binding(&Binding { patient, identity, gateway, former, life, ..binding }),
            "store the gateway's new keys or incarnation record",
        ),
        StorageRequest::Names(names) => (store.keep_names(&names), "store the clinic and patient names"),
        StorageRequest::Worn(is_worn) => {
            (store.save_worn(is_worn), "store whether the patient is wearing a device")
        }
        StorageRequest::Ticket(ticket, expires) => {
            let keep =
                if binding.certified.is_some() { Store::save_sealed_ticket } else { Store::keep_ticket };
            (keep(store, &ticket, expires), "store the session ticket")
        }
        StorageRequest::DropTicket => (store.drop_ticket(), "delete the stored session ticket"),
    };
    done.inspect_err(|error| tracing::warn!(%error, "cannot {failure}")).map(|()| None)
}

/// Runs a disk operation on a blocking thread, with a timeout so that it cannot hold up an emergency alert.
pub(super) async fn with_store<T: Send + 'static>(
    store: &Arc<Store>,
    work: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
) -> Result<T, StoreError> {
    let store = Arc::clone(store);
    let done = tokio::time::timeout(STORAGE_TIMEOUT, off_thread(move || work(&store))).await;
    done.unwrap_or(Err(StoreError::Stalled))
}

pub(super) async fn off_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    joined(tokio::task::spawn_blocking(work).await).await
}

/// Unwraps the result of a blocking task.
pub(super) async fn joined<T>(result: Result<T, JoinError>) -> T {
    match result {
        Ok(done) => done,
        // The runtime is shutting down and will drop this task too.
        Err(error) if error.is_cancelled() => std::future::pending().await,
        // Propagate the blocking task's panic so that it is not hidden.
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}
