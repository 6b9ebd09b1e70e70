//! Starts a gateway in this order: lock, key, store, identity, ports, control socket. A graceful shutdown reverses the
//! order.

pub(crate) mod integrations;
mod last_alive;
mod network;

use std::{
    net::SocketAddr,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use anyhow::Context as _;
use gateway_api::Api;
use gateway_ingest::{
    context::Context,
    legacy::{LegacyPort, settings::SOCKETS_EACH},
    listener::{Mover, Port, serve_wearables},
    runtime::PortRuntime,
    tls,
};
use gateway_integrations::{metrics::MetricsPort, services::RunningBrokers};
pub use gateway_model::settings::{DATABASE, GatewayInfo};
use gateway_model::{
    actor::Actor,
    event::WardEvent,
    exit,
    journal::JournalEvent,
    limits::{Limits, raise_descriptor_limit},
    storage::Unrecorded,
};
use gateway_portal::Portal;
use gateway_replication::backup::Backup;
use gateway_store::{
    OwnedStore, Store, keyfile,
    unrecorded::{UnsavedWrites, UnsavedWritesFile},
};
use gateway_ward::{Ward, pending::Pending};
use gateway_web::WebServer;
use host::{
    Boxed, Clock,
    datadir::{DataDir, advice},
    exit::ExitError,
};
use protocol::{credential::ClientKind, replay::ReplayCache, time::UnixMillis};
use tokio::{
    net::TcpListener,
    sync::{broadcast, watch},
    task::JoinSet,
};

use self::{
    integrations::Integrations,
    network::{Network, run_mdns},
};
use crate::{
    config::{Config, ExtraConfig},
    replication,
    simulated_device::simulate,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{BackupViewer as Shown, GatewayInfo as Facts};

/// Interval between updates of the file that lists pending writes.
const NOTE_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for each shutdown step: closing sessions, and flushing pending writes.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

/// A running gateway. Dropping it closes its database, but does not end its sessions gracefully.
#[derive(Debug)]
pub struct Gateway {
    ward: Arc<Ward>,
    facts: GatewayInfo,
    backup: Arc<Backup>,
    tasks: JoinSet<()>,
    // Dropped after the tasks that use it, and before the data directory's lock.
    store: OwnedStore,
    /// The name of the first essential task that ended, if any.
    dead: watch::Sender<Option<&'static str>>,
    closing: watch::Sender<bool>,
    note: UnsavedWritesFile,
    pending: Pending,
    /// The user who requested a shutdown, if any.
    stopping: watch::Receiver<Option<Actor>>,
    /// The URL of the web interface for browsers on this machine.
    web: Option<String>,
    legacy: Option<SocketAddr>,
    portal: Option<SocketAddr>,
    brokers: Arc<RunningBrokers>,
    /// Events from integrations and replication during start-up, buffered for the first subscriber.
    first_events: Option<broadcast::Receiver<WardEvent>>,
    data_dir: DataDir,
}

/// A guard held by each essential task. It reports the task's name when the task returns or panics.
struct TaskGuard {
    name: &'static str,
    dead: watch::Sender<Option<&'static str>>,
}

impl Drop for TaskGuard {
    fn drop(&mut self) {
        self.dead.send_if_modified(|dead| {
            let is_first = dead.is_none();
            dead.get_or_insert(self.name);
            is_first
        });
    }
}

impl Gateway {
    /// Starts a gateway. When this returns, clients can connect and CLI commands work.
    ///
    /// # Errors
    /// An [`ExitError`] with a specific exit status if the user can fix the cause.
    pub fn start(config: &Config, clock: Clock) -> Boxed<'_, anyhow::Result<Self>> {
        Self::start_with(config, ExtraConfig::default(), clock)
    }

    /// Like [`Self::start`], with the remaining sections of the configuration file.
    ///
    /// # Errors
    /// As for [`Self::start`].
    pub fn start_with(config: &Config, extra: ExtraConfig, clock: Clock) -> Boxed<'_, anyhow::Result<Self>> {
        Box::pin(async move {
            let (integrations, services) = Integrations::validate(config, &extra)?;
            let descriptors = raise_descriptor_limit().saturating_sub(config.metrics.sockets());
            let legacy_places = config.legacy.connection_limit(descriptors);
            let descriptors = descriptors - legacy_places * SOCKETS_EACH;
            let hl7_places = extra.hl7.connection_limit(descriptors);
            let limits = Limits::new(descriptors - hl7_places);
            let tables = tokio::task::spawn_blocking(crypto::elgamal::prepare);
            let (data_dir, store, protection) = open_store(config).await?;

            let (left, note) = UnsavedWritesFile::open(&data_dir)?;
            let left_unrecorded = left.unrecorded;
            if !left_unrecorded.is_nothing() {
                tracing::warn!("{left_unrecorded}");
            }
            let now = clock.now().wall;
            let identity = identity(&store, config, left_unrecorded, now).await?;
            let ward = Ward::new(Arc::new(identity.keys), store.clone(), clock);
            config.profile.into_iter().for_each(|profile| ward.set_profile(profile));
            let pending = ward.recover(&data_dir).await?;
            ward.take_over(&left).await?;
            if keyfile::has_unjournalled_change(&data_dir) {
                let found = JournalEvent::KeyProtected { protection: protection.into(), interrupted: true };
                // A failed journal write must not prevent monitoring. The next start retries it.
                ward.commit_event(found).await.inspect(|()| keyfile::mark_journalled(&data_dir)).ok();
            }
            ward.provisioning().load_authority().await?;
            let tls = tls::server_config(Arc::clone(&ward), config.require_post_quantum)?;
            let context = Arc::new(Context {
                ward: Arc::clone(&ward),
                limits: limits.clone(),
                replays: Mutex::new(ReplayCache::new(config.clock_tolerance)),
                clock_tolerance: config.clock_tolerance,
                require_post_quantum: config.require_post_quantum,
            });

            // Open integrations before any port, so that a new bridge receives the first sample of this run.
            let services = services.open(&ward, &identity.tls_key).await?;

            tables.await?;
            ward.load_sign_outs().await?;
            // Contact the replica before opening any port, because a failover may have happened while this gateway was
            // down.
            let (mut tasks, dead, since_then) = (JoinSet::new(), watch::Sender::new(None), ward.subscribe());
            let primary = Arc::default();
            let own = (replication::inherited(config), replication::enabled_features(config, &extra));
            let second = Box::pin(gateway_replication::start_replication(&ward, &primary, own)).await?;
            spawn_essential(&mut tasks, &dead, "the replication task", second);
            let (network, config) =
                &Network::resolve(config, &extra, store.read(|view| view.setting()).await?);
            let (patients, patients_address) = bind(config.listen).await?;
            let cores = std::thread::available_parallelism().map_or(1, usize::from);
            let (patient_runtime, patients) = PortRuntime::start("patients", cores, patients)
                .map_err(|error| exit::unavailable(format!("cannot start the patient port: {error}")))?;
            let (wearables, wearables_address) = bind(config.wearable_listen).await?;
            let legacy = LegacyPort::open(&config.legacy, legacy_places, &ward).await?;
            let hl7 = gateway_ingest::hl7::Hl7Port::open(&extra.hl7, hl7_places, &ward).await?;
            let portal = Box::pin(Portal::open(&extra.portal, &context)).await?;
            let backup = Backup::open(Arc::clone(&ward), data_dir.path()).await?;
            let metrics = MetricsPort::open(&config.metrics, &ward, &backup).await?;
            let facts = GatewayInfo {
                patients: patients_address,
                wearables: wearables_address,
                metrics: metrics.as_ref().map(|port| port.address),
                address: config.address.clone(),
                data_dir: data_dir.path().to_owned(),
                key_protection: protection,
                left_unrecorded,
                is_temporary: config.is_temporary,
                is_only_shown: false,
                code_lifetime: config.code_lifetime,
                mdns: config.mdns,
                profile: config.profile,
            };
            let api = Api::new(Arc::clone(&ward), facts.clone(), limits, Arc::clone(&backup), primary)
                .with_simulator(|by| Box::pin(simulate(by)));
            let api = Arc::new(api.with_hs256_secret(config.score.as_ref())?);
            api.load_sign_in_records().await?;
            let mut control = gateway_api::socket::Server::bind(data_dir.path(), Arc::clone(&api))?;
            if config.announced {
                control.announce(&config.id);
            }
            let pages = WebServer::open(config.web, extra.https.clone(), Arc::clone(&api)).await?;
            let patients = Port { listener: patients, kind: ClientKind::Patient, tls: Some(tls) };
            let wearables = Port { listener: wearables, kind: ClientKind::Wearable, tls: None };
            let (closing, closed) = watch::channel(false);
            let first_events =
                (services.is_in_use() || config.central.is_some() || ward.replica_view().is_some())
                    .then_some(since_then);
            let mut gateway = Self {
                ward,
                store,
                facts,
                backup,
                tasks,
                dead,
                closing,
                note,
                pending,
                stopping: api.stopping(),
                web: api.web_listener().borrow().url(),
                legacy: legacy.as_ref().map(|port| port.address),
                portal: portal.as_ref().map(|portal| portal.address),
                brokers: Arc::clone(&services.brokers),
                first_events,
                data_dir,
            };
            let [(patient_port, mut moves), (wearable_port, wearable_moves)] =
                [patients_address, wearables_address].map(Mover::new);
            let (shared, closes) = (Arc::clone(&context), closed.clone());
            gateway.spawn_essential(
                "the patient listener",
                patient_runtime.run(async move {
                    patients.serve_movable(shared, closes, &mut moves).await;
                }),
            );
            gateway.spawn_essential(
                "the network settings task",
                network.run(Arc::clone(&api), [patient_port, wearable_port]),
            );
            if let Some(portal) = portal {
                gateway.spawn_essential("the patient portal", portal.serve(closed.clone()));
            }
            gateway.spawn_essential(
                "the wearable listener",
                serve_wearables(wearables, context, closed, wearable_moves),
            );
            if config.mdns && config.announced {
                let announced = run_mdns(Arc::clone(&gateway.ward), api.facts.subscribe());
                gateway.spawn_essential("the mDNS responder", announced);
            }
            if let Some(legacy) = legacy {
                gateway.spawn_essential("the legacy device listener", legacy.serve());
            }
            if let Some(hl7) = hl7 {
                gateway.spawn_essential("the HL7 listener", hl7.serve());
            }
            if let Some(metrics) = metrics {
                gateway.spawn_essential("the metrics server", metrics.serve());
            }
            integrations.spawn(&mut gateway, &api);
            gateway.spawn_essential("a notification or MQTT task", services.run(Arc::clone(&api)));

            gateway.spawn_essential("the control socket", control.serve());
            if let Some(pages) = pages {
                gateway.spawn_essential("the web server", pages.serve());
            }
            gateway.spawn_maintenance(api);
            Ok(gateway)
        })
    }

    /// Spawns an essential task. The gateway exits if the task ends.
    fn spawn_essential(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        spawn_essential(&mut self.tasks, &self.dead, name, Box::pin(task));
    }

    /// Waits until an essential task ends unexpectedly. The caller should then exit, so that the gateway is restarted
    /// instead of appearing healthy without monitoring.
    pub fn failed(&self) -> impl Future<Output = ExitError> + Send + use<> {
        let mut dead = self.dead.subscribe();
        async move {
            let name = dead.wait_for(Option::is_some).await.ok().and_then(|dead| *dead);
            let name = name.unwrap_or("the gateway");
            exit::failed(format!("{name} stopped unexpectedly, so the gateway is shutting down; restart it"))
        }
    }

    /// Waits for a shutdown request.
    pub fn asked_to_stop(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut stopping = self.stopping.clone();
        async move {
            // A closed channel is not a shutdown request, so keep waiting.
            if stopping.wait_for(Option::is_some).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// The gateway's locked data directory.
    #[must_use]
    pub const fn data_dir(&self) -> &DataDir {
        &self.data_dir
    }

    /// The ward, for callers in the same process.
    #[must_use]
    pub const fn ward(&self) -> &Arc<Ward> {
        &self.ward
    }

    /// Subscribes to ward events. The first subscriber also receives start-up events, such as the results of connecting
    /// to brokers.
    pub fn events(&mut self) -> broadcast::Receiver<WardEvent> {
        self.first_events.take().unwrap_or_else(|| self.ward.subscribe())
    }

    /// The gateway's addresses, data directory and other start-up properties.
    #[must_use]
    pub const fn facts(&self) -> &GatewayInfo {
        &self.facts
    }

    /// The listening address for legacy devices, if enabled.
    #[must_use]
    pub const fn legacy(&self) -> Option<SocketAddr> {
        self.legacy
    }

    /// The listening address of the patient portal, if enabled.
    #[must_use]
    pub const fn portal(&self) -> Option<SocketAddr> {
        self.portal
    }

    /// The event that reports the gateway's listening addresses.
    #[must_use]
    pub fn listening(&self) -> WardEvent {
        let identity = self.ward.identity();
        WardEvent::Listening {
            patients: self.facts.patients.to_string(),
            wearables: self.facts.wearables.to_string(),
            doctor: identity.doctor.to_string(),
            gateway: identity.gateway.to_string(),
            data_dir: self.facts.data_dir.display().to_string(),
            web: self.web.clone(),
            legacy: self.legacy.map(|address| address.to_string()),
            metrics: self.facts.metrics.map(|address| address.to_string()),
        }
    }

    /// Closes all sessions gracefully and stops the gateway. Clients reconnect when it restarts.
    pub fn stop(mut self) -> Boxed<'static, ()> {
        Box::pin(async move {
            self.closing.send_replace(true);
            let by = self.stopping.borrow().clone();
            self.ward.shut_down(by);
            let empty = async {
                while !self.ward.sessions().is_empty() {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            };
            if tokio::time::timeout(SHUTDOWN_TIMEOUT, empty).await.is_err() {
                tracing::warn!("some client sessions did not close before the shutdown timeout");
            }
            // Writes that fail or time out here are reported below as unrecorded.
            let late =
                async { tokio::join!(self.ward.broadcasts().write_pending(), self.ward.write_journal()) };
            tokio::time::timeout(SHUTDOWN_TIMEOUT, late).await.ok();
            self.brokers.stop().await;
            self.backup.finish().await;
            self.tasks.shutdown().await;
            self.backup.stop().await;
            let left = self.ward.unrecorded();
            if left != UnsavedWrites::default() {
                tracing::error!(
                    "some pending writes could not be saved; the next start will report what is missing"
                );
            }
            let saved = self.pending.save(&self.ward);
            if let Err(error) = self.note.write(&left).and(saved) {
                tracing::error!(%error, "cannot save the list of pending writes");
            }
            self.store.clone().close().await;
            // Without this line, the future would not capture the lock, which would be released before the shutdown.
            drop(self.data_dir);
        })
    }

    /// Spawns the background tasks other than network listeners: snapshots, timers, pending writes, backup and database
    /// supervision.
    fn spawn_maintenance(&mut self, api: Arc<Api>) {
        let (ticking, threads, copying) =
            (Arc::clone(&self.ward), self.store.clone(), Arc::clone(&self.backup));
        let (unrecorded, noting) = (Arc::clone(&self.ward), self.note.clone());
        let recording = last_alive::record(Arc::clone(&self.ward), self.data_dir.path().to_owned());
        self.spawn_essential("the task that records uptime", recording);
        self.spawn_essential("the snapshot publisher", async move { api.publish_snapshots().await });
        self.spawn_essential("the ward's timer task", async move { ticking.run().await });
        self.spawn_essential("the task that tracks pending writes", async move {
            track_pending_writes(&unrecorded, noting).await;
        });
        self.spawn_essential(
            "the task that saves pending alarms",
            self.pending.clone().run(Arc::clone(&self.ward)),
        );
        self.spawn_essential("the backup task", async move { copying.run().await });
        self.spawn_essential("a database thread", async move { threads.ended().await });
    }
}

/// A read-only view of a backup, which CLI commands can query until this is dropped. Patients and wearables cannot
/// connect.
#[derive(Debug)]
pub struct BackupViewer {
    _control: JoinSet<()>,
    _data_dir: DataDir,
}

impl BackupViewer {
    /// Serves the store in `data_dir` read-only.
    ///
    /// # Errors
    /// If the store cannot be read or the control socket cannot be bound.
    pub async fn start(data_dir: DataDir, store: Store) -> anyhow::Result<Self> {
        let identity = store
            .read(|view| view.identity())
            .await?
            .context("the backup does not contain the gateway's identity keys")?;
        let ward = Ward::new(Arc::new(identity.keys), store.clone(), Clock::start());
        ward.monitoring().become_viewer();
        ward.take_over(&UnsavedWrites::default()).await?;
        let nowhere = SocketAddr::from(([0, 0, 0, 0], 0));
        let facts = GatewayInfo {
            patients: nowhere,
            wearables: nowhere,
            metrics: None,
            address: None,
            data_dir: data_dir.path().to_owned(),
            key_protection: "a copy for looking at",
            left_unrecorded: Unrecorded::default(),
            is_temporary: false,
            is_only_shown: true,
            code_lifetime: provision::device::CODE_LIFETIME,
            mdns: false,
            profile: None,
        };
        let backup = Backup::open(Arc::clone(&ward), data_dir.path()).await?;
        let api = Api::new(ward, facts, Limits::new(raise_descriptor_limit()), backup, Arc::default());
        let server = gateway_api::socket::Server::bind(data_dir.path(), Arc::new(api))?;
        let mut control = JoinSet::new();
        control.spawn(server.serve());
        Ok(Self { _control: control, _data_dir: data_dir })
    }
}

fn spawn_essential(
    tasks: &mut JoinSet<()>,
    dead: &watch::Sender<Option<&'static str>>,
    name: &'static str,
    task: Boxed<'static, ()>,
) {
    let part = TaskGuard { name, dead: dead.clone() };
    tasks.spawn(async move {
        let _part = part;
        task.await;
    });
}

/// Saves the list of pending writes whenever it changes. Never returns.
async fn track_pending_writes(ward: &Ward, note: UnsavedWritesFile) {
    // The previous run's list of pending writes is already in the journal, so its file can be overwritten.
    let mut noted: Option<UnsavedWrites> = None;
    let mut tick = tokio::time::interval(NOTE_INTERVAL);
    loop {
        tick.tick().await;
        let now = ward.unrecorded();
        if noted.as_ref() != Some(&now) {
            let (note, left) = (note.clone(), now.clone());
            let written = tokio::task::spawn_blocking(move || note.write(&left)).await;
            noted = written.is_ok_and(|written| written.is_ok()).then_some(now);
        }
    }
}

/// Rejects a path that is too long for SQLite, whose own error would only say that the file cannot be opened.
fn refuse_long_path(folder: &Path) -> Result<(), ExitError> {
    /// SQLite's `MAX_PATHNAME`, minus the database's file name and the longest suffix that SQLite adds.
    const LONGEST: usize = 512 - "-journal".len() - DATABASE.len() - 1;
    // SQLite applies its limit after resolving symbolic links.
    let length = folder.canonicalize().map_or(0, |folder| folder.as_os_str().len());
    if length <= LONGEST {
        return Ok(());
    }
    Err(exit::configuration(format!(
        "the path of the data directory has {length} bytes, but the database allows at most {LONGEST}; choose a shorter --data-dir"
    )))
}

async fn identity(
    store: &Store,
    config: &Config,
    left: Unrecorded,
    now: UnixMillis,
) -> anyhow::Result<gateway_store::identity::StoredIdentity> {
    let stored = store.read(|view| view.identity()).await?;
    let is_new = stored.is_none();
    if is_new {
        let fresh = gateway_ward::identity::new_identity(&config.id)?;
        store.write(move |ledger| ledger.save_identity(&fresh)).await?;
    }
    let started = JournalEvent::Started {
        version: env!("CARGO_PKG_VERSION").into(),
        is_new,
        left_unrecorded: (!left.is_nothing()).then_some(left),
        downtime: last_alive::downtime(store, &config.data_dir, now).await.filter(|_| !is_new),
    };
    store.write(move |ledger| ledger.note(&started, now)).await?;
    match stored {
        Some(identity) => Ok(identity),
        None => store
            .read(|view| view.identity())
            .await?
            .context("the gateway's newly created identity is missing from the database"),
    }
}

async fn bind(address: SocketAddr) -> anyhow::Result<(TcpListener, SocketAddr)> {
    let refused = |error: std::io::Error| {
        exit::unavailable(format!(
            "cannot listen on {address}: {error}; is another gateway running? Choose another address with --listen and --wearable-listen"
        ))
    };
    let listener = TcpListener::bind(address).await.map_err(refused)?;
    let actual = listener.local_addr()?;
    Ok((listener, actual))
}

/// Locks the data directory and opens its database. Also returns how the key is protected.
async fn open_store(config: &Config) -> anyhow::Result<(DataDir, OwnedStore, &'static str)> {
    let data_dir = DataDir::open(&config.data_dir).map_err(ExitError::from)?;
    refuse_long_path(data_dir.path())?;
    let key = keyfile::unlock(&data_dir, config.secret.as_ref())?;
    let (path, doctor) = (data_dir.path().join(DATABASE), config.id.clone());
    if !path.exists() {
        // Create an empty private file: SQLite treats it as a new database, and copies its mode to the auxiliary
        // files.
        data_dir.write(DATABASE, b"").map_err(ExitError::from)?;
    }
    let (secret, protection) = (key.key, key.protection);

    let opened = tokio::task::spawn_blocking(move || Store::open(&path, &secret, &doctor)).await?;
    let store = opened.map_err(|error| exit::configuration(format!("{error}{}", advice(data_dir.path()))))?;
    Ok((data_dir, OwnedStore(store.keeping(config.keep)), protection))
}

#[cfg(test)]
mod tests;
