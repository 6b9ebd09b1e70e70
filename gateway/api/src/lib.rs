//! The single entry point to the ward for users and scripts. [`Api::carry_out`] enforces the policy that a [`Request`]
//! declares, and runs its handler in `handlers`.

mod access;
mod audit;
mod backpressure;
mod browser;
pub mod channels;
mod fhir;
#[cfg(any(test, feature = "test-support"))]
pub mod fixtures;
mod handlers;
mod jwt;
mod login;
mod permissions;
mod revocation;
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
    settings::GatewayInfo,
    text::superseded_warning,
    view::JobView,
};
use gateway_replication::backup::Backup;
use gateway_store::StoreError;
use gateway_ward::Ward;
use host::{Boxed, exit::ExitError};
use protocol::id::{DeviceId, PatientId};
use serde::Serialize;
use serde_json::Value;
use tokio::sync::watch;

use self::{
    browser::Browsers,
    login::{Attempts, VerifiedLogins},
    snapshot::Snapshots,
};
pub use self::{
    browser::{Session, SignInCredentials, WebListenerState},
    handlers::configuration::{Change, Changes, Configuration},
    snapshot::Values,
    viewer::Viewer,
};

/// Maximum number of journal rows or past alarms in one response.
pub const MAX_LISTED_ROWS: u32 = 10_000;
/// Maximum length of a stream reader's name, in bytes.
const MAX_READER: usize = 64;
/// The longest wait that a caller can request for new rows, a delivery or a backup.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// Provisions a SIMULATED wearable on a temporary gateway.
type Simulator = fn(&Actor) -> Boxed<'_, anyhow::Result<JobView>>;

/// Authorises and executes requests from every front end.
#[derive(Debug)]
pub struct Api {
    pub ward: Arc<Ward>,
    /// The gateway's properties. Its addresses can change while it runs.
    pub facts: watch::Sender<GatewayInfo>,
    pub configuration: Configuration,
    limits: Limits,
    backup: Arc<Backup>,
    primary: Arc<gateway_replication::Primary>,
    simulator: Option<Simulator>,
    pictures: Snapshots,
    tries: tokio::sync::Mutex<Attempts>,
    proved: VerifiedLogins,
    browsers: Browsers,
    old_peer: Option<jwt::Hs256Secret>,
    exports: handlers::exports::Exports,
    pub chats: channels::Chats,
    station: Arc<Station>,
    /// The user who requested a shutdown, if any.
    stopping: watch::Sender<Option<Actor>>,
}

impl Api {
    pub fn new(
        ward: Arc<Ward>,
        facts: GatewayInfo,
        limits: Limits,
        backup: Arc<Backup>,
        primary: Arc<gateway_replication::Primary>,
    ) -> Self {
        let facts = watch::Sender::new(facts);
        Self {
            station: Station::following(Arc::clone(&ward), facts.subscribe()),
            configuration: Configuration::default(),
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
            proved: VerifiedLogins::default(),
            browsers: Browsers::default(),
            chats: channels::Chats::default(),
            stopping: watch::Sender::new(None),
        }
    }

    pub fn with_simulator(self, simulator: Simulator) -> Self {
        Self { simulator: Some(simulator), ..self }
    }

    /// Watches for a shutdown request. The value is the requesting user.
    pub fn stopping(&self) -> watch::Receiver<Option<Actor>> {
        self.stopping.subscribe()
    }

    async fn resolve_patient(&self, typed: &str) -> Result<PatientId, ExitError> {
        Ok(self.ward.admissions().named(typed).await?)
    }

    async fn resolve_optional_patient(&self, typed: Option<String>) -> Result<Option<PatientId>, ExitError> {
        match typed {
            Some(typed) => self.resolve_patient(&typed).await.map(Some),
            None => Ok(None),
        }
    }

    /// Authorises and executes a request.
    ///
    /// # Errors
    /// An [`ExitError`] with a machine-readable code and a message.
    pub fn carry_out<'a>(&'a self, request: Request, by: &'a Actor) -> Boxed<'a, Result<Value, ExitError>> {
        Box::pin(self.authorise_and_dispatch(request, by))
    }

    async fn authorise_and_dispatch(&self, request: Request, by: &Actor) -> Result<Value, ExitError> {
        if let Err(refusal) = self.authorise(&request, by).await {
            if request.is_provisioning() {
                self.station.record_refusal(&refusal, by);
            }
            self.audit_denial(&request, by).await;
            return Err(refusal);
        }
        if self.facts.borrow().is_only_shown && !request.permission().only_reads() {
            let message = "this is a read-only view of a backup; nothing can be changed";
            return Err(ErrorCode::OnlyShown.error(message));
        }
        // Clients have left a superseded primary, so its changes and messages would never reach them.
        if let Some(since) = self.ward.failover().replaced_since()
            && request.permission().needs_current_primary()
            && !matches!(request, Request::Offers { .. } | Request::Tokens {})
        {
            return Err(
                ErrorCode::OldCopy.error(format!("not done: {}", superseded_warning(&rfc3339(since))))
            );
        }
        let shown = request.audited_read(by, self.ward.now().wall);
        let answer = request.dispatch(self, by).await?;
        self.audit_read(shown, by).await;
        Ok(answer)
    }

    /// Whether this is the UUID of a legacy device.
    pub fn is_legacy_device(&self, id: &str) -> bool {
        id.parse::<DeviceId>().is_ok_and(|id| self.ward.legacy().watch_legacy().borrow().contains_key(&id))
    }

    /// Whether other machines may use the web interface, or `None` if no administrator has set this.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn is_web_on_network(&self) -> Result<Option<bool>, StoreError> {
        self.ward.store().read(|view| view.is_on_network()).await
    }

    /// Loads the web server's certificates.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn web_certificates(&self) -> Result<Option<Certificates>, StoreError> {
        self.ward.store().read(|view| view.certificates()).await
    }

    /// Publishes and journals an event of the web server.
    pub fn log_web_event(&self, event: gateway_model::journal::JournalEvent) {
        self.ward.log_event(event);
    }

    /// Stores the web server's certificates.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn save_web_certificates(&self, certificates: Certificates) -> Result<(), StoreError> {
        self.ward.store().write(move |ledger| ledger.save_certificates(&certificates)).await
    }
}

fn value(from: &impl Serialize) -> Result<Value, ExitError> {
    serde_json::to_value(from).map_err(exit::failed)
}

fn parse_manufacturer_key(text: &str) -> Result<VerifyingKey, ExitError> {
    let mut bytes = [0; 32];
    hex::decode_to_slice(text, &mut bytes)
        .map_err(|_| usage("a manufacturer's public key must have 64 hexadecimal digits"))?;
    VerifyingKey::from_bytes(&bytes).map_err(|_| usage("the manufacturer's key is not a valid public key"))
}

#[cfg(test)]
mod record_tests;

#[cfg(test)]
mod snapshot_tests;

#[cfg(test)]
mod tests;
