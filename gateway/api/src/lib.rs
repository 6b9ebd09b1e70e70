//! The one entry to the ward for users and scripts. [`Api::carry_out`] enforces the policy that a [`Request`] declares, and runs its
//! handler in `handlers`.

mod access;
mod audit;
mod browser;
pub mod channels;
mod fhir;
#[cfg(any(test, feature = "test-support"))]
pub mod fixtures;
mod handlers;
mod jwt;
mod login;
mod permissions;
pub mod scorers;
mod snapshot;
pub mod socket;
mod viewer;

use std::{sync::Arc, time::Duration};

use crypto::identity::VerifyingKey;
use gateway_ingest::station::Station;
use gateway_model::{
    actor::Actor,
    certificate::Certificates,
    errors::{ErrorCode, usage},
    event::rfc3339,
    exit,
    limits::Limits,
    request::Request,
    settings::Facts,
    text::replaced,
    view::JobView,
};
use gateway_replication::backup::Backup;
use gateway_store::StoreError;
use gateway_ward::Ward;
use host::{Boxed, exit::Stop};
use protocol::id::{DeviceId, PatientId};
use serde::Serialize;
use serde_json::Value;
use tokio::sync::watch;

use self::{
    browser::Browsers,
    login::{Attempts, Proved},
    snapshot::Snapshots,
};
pub use self::{
    browser::{Entry, Served, Session},
    snapshot::Values,
    viewer::Viewer,
};

/// Rows of the journal that are listed at once.
pub const MOST_ROWS: u32 = 10_000;
/// Longest name of a reader.
const MAX_READER: usize = 64;
/// The longest wait that a caller can request for new rows, a delivery or a backup.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// Provisions a SIMULATED wearable on a temporary gateway.
type Simulator = fn(&Actor) -> Boxed<'_, anyhow::Result<JobView>>;

/// What is asked for is done here, whichever way it came.
#[derive(Debug)]
pub struct Api {
    pub ward: Arc<Ward>,
    facts: Facts,
    limits: Limits,
    backup: Arc<Backup>,
    primary: Arc<gateway_replication::Primary>,
    simulator: Option<Simulator>,
    pictures: Snapshots,
    tries: tokio::sync::Mutex<Attempts>,
    proved: Proved,
    browsers: Browsers,
    old_peer: Option<jwt::OldPeer>,
    exports: handlers::exports::Exports,
    pub chats: channels::Chats,
    station: Arc<Station>,
    /// Who asked the gateway to stop.
    stopping: watch::Sender<Option<Actor>>,
}

impl Api {
    pub fn new(
        ward: Arc<Ward>,
        facts: Facts,
        limits: Limits,
        backup: Arc<Backup>,
        primary: Arc<gateway_replication::Primary>,
    ) -> Self {
        Self {
            station: Station::new(Arc::clone(&ward), facts.clone()),
            old_peer: None,
            exports: handlers::exports::Exports::default(),
            ward,
            facts,
            limits,
            backup,
            primary,
            simulator: None,
            pictures: Snapshots::new(),
            tries: tokio::sync::Mutex::default(),
            proved: Proved::default(),
            browsers: Browsers::default(),
            chats: channels::Chats::default(),
            stopping: watch::Sender::new(None),
        }
    }

    pub fn with_simulator(self, simulator: Simulator) -> Self {
        Self { simulator: Some(simulator), ..self }
    }

    /// Who asked the gateway to stop, when somebody does.
    pub fn stopping(&self) -> watch::Receiver<Option<Actor>> {
        self.stopping.subscribe()
    }

    async fn named(&self, typed: &str) -> Result<PatientId, Stop> {
        Ok(self.ward.admissions().named(typed).await?)
    }

    async fn named_if_any(&self, typed: Option<String>) -> Result<Option<PatientId>, Stop> {
        match typed {
            Some(typed) => self.named(&typed).await.map(Some),
            None => Ok(None),
        }
    }

    /// Does what was asked, if whoever asks may.
    ///
    /// # Errors
    /// A [`Stop`] with a code for programs and a sentence for people.
    pub fn carry_out<'a>(&'a self, request: Request, by: &'a Actor) -> Boxed<'a, Result<Value, Stop>> {
        Box::pin(self.answer(request, by))
    }

    async fn answer(&self, request: Request, by: &Actor) -> Result<Value, Stop> {
        if let Err(refusal) = self.allow(&request, by).await {
            if request.is_provisioning() {
                self.station.note_refusal(&refusal, by);
            }
            self.note_refusal(&request, by).await;
            return Err(refusal);
        }
        if self.facts.is_only_shown && !request.right().only_reads() {
            let said = "this is a backup that is only looked at; nothing can be changed in it";
            return Err(ErrorCode::OnlyShown.error(said));
        }
        // Whatever an old copy would change or send, nobody would see it.
        if let Some(since) = self.ward.failover().replaced_since()
            && request.right().is_lost_in_an_old_copy()
            && !matches!(request, Request::Offers { .. } | Request::Tokens {})
        {
            return Err(ErrorCode::OldCopy.error(format!("not done: {}", replaced(&rfc3339(since)))));
        }
        let shown = request.shows(by, self.ward.now().wall);
        let answer = request.dispatch(self, by).await?;
        self.has_shown(shown, by).await;
        Ok(answer)
    }

    /// Whether this is the UUID of an old device.
    pub fn is_old_device(&self, id: &str) -> bool {
        id.parse::<DeviceId>().is_ok_and(|id| self.ward.legacy().watch_legacy().borrow().contains_key(&id))
    }

    /// Whether other machines may connect, if an administrator has decided that.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn is_web_on_network(&self) -> Result<Option<bool>, StoreError> {
        self.ward.store().read(|view| view.is_on_network()).await
    }

    /// # Errors
    /// If the store fails.
    pub async fn web_certificates(&self) -> Result<Option<Certificates>, StoreError> {
        self.ward.store().read(|view| view.certificates()).await
    }

    /// # Errors
    /// If the store fails.
    pub async fn save_web_certificates(&self, certificates: Certificates) -> Result<(), StoreError> {
        self.ward.store().write(move |ledger| ledger.save_certificates(&certificates)).await
    }
}

fn value(from: &impl Serialize) -> Result<Value, Stop> {
    serde_json::to_value(from).map_err(exit::failed)
}

fn maker_key(text: &str) -> Result<VerifyingKey, Stop> {
    let mut bytes = [0; 32];
    hex::decode_to_slice(text, &mut bytes)
        .map_err(|_| usage("a maker's public key has 64 hexadecimal digits"))?;
    VerifyingKey::from_bytes(&bytes).map_err(|_| usage("this is no public key"))
}

#[cfg(test)]
mod snapshot_tests;

#[cfg(test)]
mod tests;
