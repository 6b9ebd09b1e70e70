//! Puts a gateway together and takes it apart in order: lock, key, store, identity, ports, control socket; and back.

pub(crate) mod integrations;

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
    listener::{Port, serve_wearables},
    tls,
};
use gateway_integrations::{metrics::MetricsPort, mqtt::Bridge};
pub use gateway_model::settings::{DATABASE, Facts};
use gateway_model::{
    actor::Actor,
    event::WardEvent,
    exit,
    journal::JournalEvent,
    limits::{Limits, raise_descriptor_limit},
    storage::Unrecorded,
};
use gateway_replication::backup::Backup;
use gateway_store::{
    Store, keyfile,
    unrecorded::{Left, Note},
};
use gateway_ward::{Ward, pending::Pending};
use gateway_web::Pages;
use host::{
    Boxed, Clock,
    datadir::{DataDir, advice},
    exit::Stop,
    nearby,
};
use protocol::{credential::ClientKind, replay::ReplayCache, time::UnixMillis};
use tokio::{
    net::TcpListener,
    sync::{broadcast, watch},
    task::JoinSet,
};

use self::integrations::Integrations;
use crate::{config::Config, replication, simulated_device::simulate};

/// How soon what cannot be recorded is noted.
const NOTE_INTERVAL: Duration = Duration::from_millis(100);
/// How long sessions may take to say goodbye.
const FAREWELL_LIMIT: Duration = Duration::from_secs(3);

/// A gateway that runs. Dropping it stops it without a farewell, like a crash.
#[derive(Debug)]
pub struct Gateway {
    ward: Arc<Ward>,
    store: Store,
    facts: Facts,
    backup: Arc<Backup>,
    tasks: JoinSet<()>,
    /// Which part ended first, if one did.
    dead: watch::Sender<Option<&'static str>>,
    closing: watch::Sender<bool>,
    note: Note,
    pending: Pending,
    /// Who asked it to stop, if somebody did.
    stopping: watch::Receiver<Option<Actor>>,
    /// Where browsers of this machine find the ward.
    web: Option<String>,
    legacy: Option<SocketAddr>,
    bridges: Vec<Arc<Bridge>>,
    /// What bridges and the second machine tell before anybody can have subscribed.
    first_events: Option<broadcast::Receiver<WardEvent>>,
    data_dir: DataDir,
}

/// Held by a task that must run as long as its gateway: however it ends, by a panic too, its name is told.
struct Part {
    name: &'static str,
    dead: watch::Sender<Option<&'static str>>,
}

impl Drop for Part {
    fn drop(&mut self) {
        self.dead.send_if_modified(|dead| {
            let is_first = dead.is_none();
            dead.get_or_insert(self.name);
            is_first
        });
    }
}

impl Gateway {
    /// Starts a gateway. When this returns, clients can connect and verbs are answered.
    ///
    /// # Errors
    /// A [`Stop`] with the exit code where the cause is the user's to mend.
    pub fn start(config: &Config, clock: Clock) -> Boxed<'_, anyhow::Result<Self>> {
        Box::pin(async move {
            let integrations = Integrations::validate(config)?;
            let descriptors = raise_descriptor_limit().saturating_sub(config.metrics.sockets());
            let legacy_places = config.legacy.places(descriptors);
            let limits = Limits::new(descriptors - legacy_places * SOCKETS_EACH);
            let tables = tokio::task::spawn_blocking(crypto::elgamal::prepare);
            let (data_dir, store, protection) = open_store(config).await?;

            let (left, note) = Note::open(&data_dir)?;
            let left_unrecorded = left.unrecorded;
            if !left_unrecorded.is_nothing() {
                tracing::warn!("{left_unrecorded}");
            }
            let now = clock.now().wall;
            let identity = identity(&store, config, left_unrecorded, now).await?;
            let ward = Ward::new(Arc::new(identity.keys), store.clone(), clock);
            config.profile.into_iter().for_each(|profile| ward.run_for(profile));
            let pending = ward.recover(&data_dir).await?;
            ward.take_over(&left).await?;
            if keyfile::is_untold(&data_dir) {
                let found = JournalEvent::KeyProtected { protection: protection.into(), interrupted: true };
                // A disk that does not take it is no reason to watch over nobody: the next start tries again.
                ward.note_now(found).await.inspect(|()| keyfile::is_told(&data_dir)).ok();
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

            // Before any port: a new bridge begins with the first sample of this start.
            let integrations = integrations.open(&ward, &identity.tls_key).await?;

            tables.await?;
            // Before any port: the second machine may have taken over meanwhile.
            let (mut tasks, dead, since_then) = (JoinSet::new(), watch::Sender::new(None), ward.subscribe());
            let primary = Arc::default();
            let own = (replication::inherited(config), replication::equipment(config));
            let second = Box::pin(gateway_replication::keep(&ward, &primary, own)).await?;
            keep(&mut tasks, &dead, "the care of the second machine", second);
            let (patients, patients_address) = bind(config.listen).await?;
            let (wearables, wearables_address) = bind(config.wearable_listen).await?;
            let legacy = LegacyPort::open(&config.legacy, legacy_places, &ward).await?;
            let metrics = MetricsPort::open(&config.metrics, &ward).await?;
            let facts = Facts {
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
            let backup = Backup::open(Arc::clone(&ward), data_dir.path()).await?;
            let api = Api::new(Arc::clone(&ward), facts.clone(), limits, Arc::clone(&backup), primary)
                .with_simulator(|by| Box::pin(simulate(by)));
            let api = Arc::new(api.with_old_peer(config.score.as_ref())?);
            let mut control = gateway_api::socket::Server::bind(data_dir.path(), Arc::clone(&api))?;
            if config.announced {
                control.announce(&config.id);
            }
            let pages = Pages::open(config.web, Arc::clone(&api)).await?;
            let patients = Port { listener: patients, kind: ClientKind::Patient, tls: Some(tls) };
            let wearables = Port { listener: wearables, kind: ClientKind::Wearable, tls: None };
            let (closing, closed) = watch::channel(false);
            let first_events = (!config.mqtt.is_empty()
                || config.central.is_some()
                || !config.channels.is_empty()
                || ward.second_view().is_some())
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
                web: api.served().borrow().url(),
                legacy: legacy.as_ref().map(|port| port.address),
                bridges: Vec::new(),
                first_events,
                data_dir,
            };
            gateway.keep("the patients' port", patients.serve(Arc::clone(&context), closed.clone()));
            gateway.keep("the wearables' port", serve_wearables(wearables, context, closed));
            if config.mdns && config.announced {
                let announced =
                    keep_announced(Arc::clone(&gateway.ward), patients_address, wearables_address);
                gateway.keep("the answer to who looks for the gateway", announced);
            }
            if let Some(legacy) = legacy {
                gateway.keep("the old devices' port", legacy.serve());
            }
            if let Some(metrics) = metrics {
                gateway.keep("the port for metrics", metrics.serve());
            }
            integrations.spawn(&mut gateway, &api, config);

            gateway.keep("the control socket", control.serve());
            if let Some(pages) = pages {
                gateway.keep("the web server", pages.serve());
            }
            gateway.spawn_maintenance(api);
            Ok(gateway)
        })
    }

    /// Starts a part that the gateway cannot do without.
    fn keep(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        keep(&mut self.tasks, &self.dead, name, Box::pin(task));
    }

    /// Waits until a part of the gateway has ended, which none does by itself. What is left would watch over nobody, and
    /// look as if it did: end the program, so that it is started again whole.
    pub fn failed(&self) -> impl Future<Output = Stop> + Send + use<> {
        let mut dead = self.dead.subscribe();
        async move {
            let name = dead.wait_for(Option::is_some).await.ok().and_then(|dead| *dead);
            let name = name.unwrap_or("the gateway");
            exit::failed(format!("{name} died, so the gateway ends; start it again"))
        }
    }

    /// Waits until somebody has asked it to stop.
    pub fn asked_to_stop(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut stopping = self.stopping.clone();
        async move {
            // As long as it runs, somebody can ask.
            if stopping.wait_for(Option::is_some).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Its folder, for what its program keeps there.
    #[must_use]
    pub const fn data_dir(&self) -> &DataDir {
        &self.data_dir
    }

    /// Its ward, for whoever runs in the same process.
    #[must_use]
    pub const fn ward(&self) -> &Arc<Ward> {
        &self.ward
    }

    /// What happens from now on; the first who asks also hears how the first calls of brokers went.
    pub fn events(&mut self) -> broadcast::Receiver<WardEvent> {
        self.first_events.take().unwrap_or_else(|| self.ward.subscribe())
    }

    /// Addresses and folder.
    #[must_use]
    pub const fn facts(&self) -> &Facts {
        &self.facts
    }

    /// The old devices' port, if there is one.
    #[must_use]
    pub const fn legacy(&self) -> Option<SocketAddr> {
        self.legacy
    }

    /// The event that says where it listens.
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

    /// Says goodbye to everybody, then stops. Clients reconnect when a gateway is back.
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
            if tokio::time::timeout(FAREWELL_LIMIT, empty).await.is_err() {
                tracing::warn!("some sessions did not end in time");
            }
            // Late or refused, what is left says so.
            let late =
                async { tokio::join!(self.ward.broadcasts().write_pending(), self.ward.write_journal()) };
            tokio::time::timeout(FAREWELL_LIMIT, late).await.ok();
            let bridges = self.bridges.drain(..).map(|bridge| async move { bridge.stop().await });
            bridges.collect::<JoinSet<()>>().join_all().await;
            self.tasks.shutdown().await;
            self.backup.stop().await;
            let left = self.ward.unrecorded();
            if left != Left::default() {
                tracing::error!(
                    "the disk does not take all that was done; the next start tells what is missing"
                );
            }
            let saved = self.pending.save(&self.ward);
            if let Err(error) = self.note.write(&left).and(saved) {
                tracing::error!(%error, "what is not recorded could not be noted");
            }
            self.store.close().await;
        })
    }

    /// Starts the tasks that serve no port.
    fn spawn_maintenance(&mut self, api: Arc<Api>) {
        let (ticking, threads, copying) =
            (Arc::clone(&self.ward), self.store.clone(), Arc::clone(&self.backup));
        let (unrecorded, noting) = (Arc::clone(&self.ward), self.note.clone());
        self.keep("the picture for screens", async move { api.keep_pictures().await });
        self.keep("the ward's timekeeping", async move { ticking.run().await });
        self.keep("the note of what is not recorded", async move { keep_note(&unrecorded, noting).await });
        self.keep("the copy of pending alarms", self.pending.clone().run(Arc::clone(&self.ward)));
        self.keep("the backup", async move { copying.run().await });
        self.keep("a thread of the store", async move { threads.ended().await });
    }
}

/// A backup that is open for verbs until this is dropped: its lists can be read. It serves no patient and no wearable.
#[derive(Debug)]
pub struct Shown {
    _control: JoinSet<()>,
    _data_dir: DataDir,
}

impl Shown {
    /// Shows a store that lies in `data_dir`.
    ///
    /// # Errors
    /// Those of the store and of the control socket.
    pub async fn start(data_dir: DataDir, store: Store) -> anyhow::Result<Self> {
        let identity = store.read(|view| view.identity()).await?.context("the backup has no identity")?;
        let ward = Ward::new(Arc::new(identity.keys), store.clone(), Clock::start());
        ward.monitoring().become_viewer();
        ward.take_over(&Left::default()).await?;
        let nowhere = SocketAddr::from(([0, 0, 0, 0], 0));
        let facts = Facts {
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

fn keep(
    tasks: &mut JoinSet<()>,
    dead: &watch::Sender<Option<&'static str>>,
    name: &'static str,
    task: Boxed<'static, ()>,
) {
    let part = Part { name, dead: dead.clone() };
    tasks.spawn(async move {
        let _part = part;
        task.await;
    });
}

/// Lets clients of the network find the gateway, but not an old copy: they take the first that answers. Never returns.
async fn keep_announced(ward: Arc<Ward>, patients: SocketAddr, wearables: SocketAddr) {
    let mut happenings = ward.happenings();
    let mut announced = None;
    loop {
        if ward.failover().replaced_since().is_some() {
            announced = None;
        } else if announced.is_none() {
            let said = nearby::announce(ward.identity().gateway, patients, wearables);
            announced = Some(said.inspect_err(|error| {
                tracing::warn!("clients do not find this gateway if it moves: {error}");
            }));
        }
        while happenings
            .recv()
            .await
            .is_ok_and(|it| !matches!(it, JournalEvent::Replaced { .. } | JournalEvent::TookOver { .. }))
        {
        }
    }
}

/// Notes what is not recorded whenever that changes; never returns.
async fn keep_note(ward: &Ward, note: Note) {
    // What the last run left is in the journal by now.
    let mut noted: Option<Left> = None;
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

/// SQLite says of a path that is too long for it only that the file cannot be opened.
fn refuse_long_path(folder: &Path) -> Result<(), Stop> {
    /// Its `MAX_PATHNAME`, less what it puts behind a database's name, and the name.
    const LONGEST: usize = 512 - "-journal".len() - DATABASE.len() - 1;
    // It follows links first.
    let length = folder.canonicalize().map_or(0, |folder| folder.as_os_str().len());
    if length <= LONGEST {
        return Ok(());
    }
    Err(exit::configuration(format!(
        "the path of the data folder has {length} bytes, and its database can have at most {LONGEST}; choose a shorter --data-dir"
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
    };
    store.write(move |ledger| ledger.note(&started, now)).await?;
    match stored {
        Some(identity) => Ok(identity),
        None => store.read(|view| view.identity()).await?.context("the identity was not kept"),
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
async fn open_store(config: &Config) -> anyhow::Result<(DataDir, Store, &'static str)> {
    let data_dir = DataDir::open(&config.data_dir).map_err(Stop::from)?;
    refuse_long_path(data_dir.path())?;
    let key = keyfile::unlock(&data_dir, config.secret.as_ref())?;
    let (path, doctor) = (data_dir.path().join(DATABASE), config.id.clone());
    if !path.exists() {
        // Empty it is a new database, and the files beside it get its mode.
        data_dir.write(DATABASE, b"").map_err(Stop::from)?;
    }
    let (secret, protection) = (key.key, key.protection);

    let opened = tokio::task::spawn_blocking(move || Store::open(&path, &secret, &doctor)).await?;
    let store = opened.map_err(|error| exit::configuration(format!("{error}{}", advice(data_dir.path()))))?;
    Ok((data_dir, store.keeping(config.keep), protection))
}

#[cfg(test)]
mod tests {
    use host::exit::Exit;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_part_that_ends_or_panics_ends_the_gateway_and_is_named() {
        let parent = tempfile::tempdir().unwrap();
        let mut config = Config::new("D001".parse().unwrap(), parent.path().join("gateway-D001"));
        config.listen.set_port(0);
        config.wearable_listen.set_port(0);
        let parts: [(_, Boxed<'static, ()>); 2] = [
            ("a part that ends", Box::pin(async {})),
            ("a part that panics", Box::pin(async { panic!("as the test wants it") })),
        ];
        for (name, part) in parts {
            let mut gateway = Gateway::start(&config, Clock::start()).await.unwrap();
            let failed = gateway.failed();
            gateway.keep(name, part);
            let stop = failed.await;
            assert_eq!(Stop::exit_of(&stop), Exit::Failed);
            assert!(stop.to_string().starts_with(&format!("{name} died")), "{stop}");
            gateway.stop().await;
        }
    }
}
