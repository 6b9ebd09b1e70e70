//! The replica (standby server) process. It maintains a copy of the data directory and handles a few control
//! operations, but serves no clients. It runs until it is stopped or promoted by a manual failover.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    pin::pin,
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use crypto::{Secret, purpose};
use gateway_model::{
    actor::Actor,
    configuration::ServiceSettings,
    event::rfc3339,
    exit::{configuration, failed, unavailable},
    journal::JournalEvent,
    settings::DATABASE,
    view::{ReplicaState, ReplicaView},
};
use gateway_store::{
    Store, StoreError, keyfile,
    mirror::Replica,
    partners::{Partner, Role},
};
use gateway_ward::liveness::StoredStaff;
use host::{
    Boxed, Clock, control::ControlSocket, datadir::DataDir, entropy::system_rng, events::EventLines,
    exit::ExitError, lock, signals::Signals,
};
use protocol::{
    id::DoctorId,
    pairing::code::PairingCode,
    time::{Monotonic, UnixMillis},
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::{net::TcpListener, runtime::Handle, sync::Notify, task::spawn_blocking};

use crate::{
    folder::ReplicaRecord,
    follow,
    message::{LinkEnd, LocalFeature},
    operations::Operations,
    primary_watch::{PrimaryWatch, set_channel_failure},
    wire,
    wire::SharedCredential,
};

const CODE_LIFETIME: Duration = Duration::from_secs(600);
const GUESSES: u8 = 3;
/// The primary is reported as unresponsive after this long without a message.
const PRIMARY_SILENCE: Duration = Duration::from_secs(3);
/// The same while the replica writes, when the primary may be waiting for it. A stuck disk must not hide an outage.
const SILENCE_WHILE_WRITING: Duration = Duration::from_secs(15);
/// Interval for polling status changes, and the grace period for sending the last response at shutdown.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The part of the configuration that a replica needs.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "this type's content must not be logged")]
pub struct ReplicaConfig<'a> {
    pub id: &'a DoctorId,
    pub data_dir: &'a Path,
    pub secret: Option<&'a keyfile::Password>,
    /// Lists the locally configured features. Called once the key file exists, because key protection is one of them.
    pub equipment: &'a (dyn Fn() -> Vec<LocalFeature> + Sync),
}

/// A replica that is ready to accept the primary's connection.
#[derive(Debug)]
pub struct ReplicaServer {
    follower: Arc<Follower>,
    listener: TcpListener,
    control: ControlSocket,
    data_dir: DataDir,
}

#[derive(Debug)]
pub(crate) struct Follower {
    pub(crate) doctor: DoctorId,
    pub(crate) folder: PathBuf,
    pub(crate) has: Vec<LocalFeature>,
    pub(crate) clock: Clock,
    key: Secret<purpose::DatabaseKey>,
    /// Lock order: acquire this before `seen`.
    holding: Mutex<WriteState>,
    /// Signalled when a failover finishes, successfully or not.
    settles: Condvar,
    seen: Mutex<LinkState>,
    /// The staff as last read, so that outage notifications do not depend on the disk.
    pub(crate) staff: Mutex<Option<StoredStaff>>,
    /// The stored settings of the notification servers, as last read.
    pub(crate) services: Mutex<Option<Vec<ServiceSettings>>>,
    pub(crate) ends: Notify,
}

/// Decides which connection, or a failover, may write to the replica's data directory.
#[derive(Debug, Default)]
pub(crate) struct WriteState {
    pub(crate) turn: u64,
    pub(crate) replica: Option<Replica>,
    /// Start of the new incarnation, once this replica has been promoted to primary.
    life: Option<UnixMillis>,
    is_taking_over: bool,
    is_closed: bool,
}

#[derive(Debug)]
pub(crate) struct LinkState {
    pub(crate) follows: ReplicaRecord,
    pub(crate) is_connected: bool,
    pub(crate) heard: Monotonic,
    /// The notification servers whose last health check failed.
    pub(crate) failing_channels: BTreeSet<String>,
    secret: Option<Secret<purpose::PartnerKey>>,
    /// How often `secret` has been replaced since the process started.
    pub(crate) pairings: u64,
    /// The current pairing code, its expiry and the attempts remaining.
    code: Option<(PairingCode, Monotonic, u8)>,
}

/// The result of a failover.
#[derive(Debug, Serialize, Deserialize)]
pub struct Failover {
    /// When this server became the primary, RFC 3339.
    pub since: String,
    /// Time up to which all data was replicated, by the old primary's clock.
    pub whole_until: Option<String>,
    /// Whether the replica was in sync at `whole_until`.
    pub was_in_step: bool,
    pub lacks: Vec<String>,
    /// Number of sample files that the old primary could not send.
    pub lost_files: usize,
}

impl WriteState {
    pub(crate) fn ensure_open(&self) -> Result<(), LinkEnd> {
        match self.life {
            Some(began) => Err(LinkEnd::Lives(began)),
            None if self.is_taking_over => Err(LinkEnd::HoldOn),
            None if self.is_closed => Err(LinkEnd::failure("it is shutting down")),
            None => Ok(()),
        }
    }
}

impl LinkState {
    pub(crate) fn mark_paired(&mut self, secret: Secret<purpose::PartnerKey>) {
        (self.secret, self.code, self.follows.is_dismissed) = (Some(secret), None, false);
        self.pairings += 1;
    }

    pub(crate) fn mark_connected(&mut self, first_has: Vec<LocalFeature>) {
        let follows = &mut self.follows;
        (follows.first_has, follows.is_dismissed, follows.was_waited_for) = (first_has, false, false);
        self.is_connected = true;
    }
}

impl ReplicaServer {
    /// Opens a replica's data directory. Returns `None` if it is already a primary, because the process was interrupted
    /// just after a failover.
    ///
    /// # Errors
    /// If the directory, database or sockets cannot be opened.
    pub fn start(config: ReplicaConfig<'_>, clock: Clock) -> Boxed<'_, Result<Option<Self>, ExitError>> {
        Box::pin(async move {
            let data_dir = DataDir::open(config.data_dir)?;
            let (folder, database) = (data_dir.path(), data_dir.path().join(DATABASE));
            let mut follows = ReplicaRecord::of(folder)?;
            let key = keyfile::unlock(&data_dir, config.secret)?.key;
            if !database.exists() {
                data_dir.write(DATABASE, b"")?;
            }
            let partners = Replica::prepare(&database, &key).and_then(|()| {
                Replica::open(&database, &key, config.id)?
                    .tables(|ledger| Ok((ledger.partner(Role::Second)?, ledger.partner(Role::Former)?)))
            });
            let secret = match partners.map_err(configuration)? {
                (None, Some(_)) => return ReplicaRecord::end(folder).map(|()| None),
                (own, _) => own.map(|own| own.secret),
            };
            let listener = TcpListener::bind(follows.listen).await.map_err(|error| {
                let message = format!(
                    "cannot listen on {}: {error}; choose another address: gateway second follow --on ADDRESS",
                    follows.listen
                );
                unavailable(message)
            })?;
            follows.listen = listener.local_addr().map_err(failed)?;
            let mut control = ControlSocket::bind(folder)?;
            if let Err(error) = control.announce("gateway", config.id.as_str()) {
                tracing::warn!(
                    "cannot register the control socket, so commands need --data-dir to find this replica: {error}"
                );
            }
            let seen = LinkState {
                follows,
                is_connected: false,
                heard: Monotonic(0),
                failing_channels: BTreeSet::new(),
                secret,
                pairings: 0,
                code: None,
            };
            let follower = Arc::new(Follower {
                doctor: config.id.clone(),
                folder: folder.to_owned(),
                has: (config.equipment)(),
                clock,
                key,
                holding: Mutex::default(),
                settles: Condvar::new(),
                seen: Mutex::new(seen),
                staff: Mutex::default(),
                services: Mutex::default(),
                ends: Notify::new(),
            });
            follower.read_staff().ok();
            follower.save_state(&follower.write_state());
            Ok(Some(Self { follower, listener, control, data_dir }))
        })
    }

    pub fn primary_watch(&self) -> PrimaryWatch {
        PrimaryWatch(Arc::clone(&self.follower))
    }

    /// Replicates until stopped or promoted. Returns whether this server is now the primary.
    ///
    /// # Errors
    /// If signal handlers cannot be installed.
    pub fn run(self, lines: &EventLines) -> Boxed<'_, Result<bool, ExitError>> {
        Box::pin(async move {
            let Self { follower, listener, control, data_dir } = self;
            let mut signals = Signals::listen(false).map_err(failed)?;
            let serving = Arc::clone(&follower);
            let calls = wire::listen(listener, Arc::new(move |socket| follow::serve(&serving, socket)));
            let control_server = control.serve(Arc::new(Operations(Arc::clone(&follower))));
            {
                let mut serving =
                    pin!(async { tokio::join!(calls, control_server, follower.emit_status_changes(lines)) });
                tokio::select! {
                    _ = &mut serving => {}
                    () = signals.next() => {}
                    () = follower.ends.notified() => drop(tokio::time::timeout(POLL_INTERVAL, serving).await),
                }
            }
            // Close the database before the process exits or reopens it as the primary.
            let closed = spawn_blocking(move || {
                let mut holding = follower.settled();
                follower.save_state(&holding);
                (holding.replica, holding.is_closed) = (None, true);
                holding.life.is_some()
            });
            let is_gateway = closed.await.map_err(failed)?;
            if is_gateway {
                ReplicaRecord::end(data_dir.path())?;
            }
            Ok(is_gateway)
        })
    }
}

impl Follower {
    pub(crate) fn write_state(&self) -> MutexGuard<'_, WriteState> {
        lock(&self.holding)
    }

    /// Locks the write state after waiting for any failover in progress.
    pub(crate) fn settled(&self) -> MutexGuard<'_, WriteState> {
        self.settles
            .wait_while(self.write_state(), |holding| holding.is_taking_over)
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn link_state(&self) -> MutexGuard<'_, LinkState> {
        lock(&self.seen)
    }

    pub(crate) fn replica(&self) -> Result<Replica, StoreError> {
        Replica::open(&self.folder.join(DATABASE), &self.key, &self.doctor)
    }

    /// See [`PrimaryWatch::report_channel`].
    pub(crate) fn report_channel(&self, channel: &str, error: Option<&str>) {
        let Some(error) = error else {
            self.link_state().failing_channels.remove(channel);
            return;
        };
        if self.link_state().failing_channels.insert(channel.into()) {
            tracing::warn!(channel, "staff could not be notified of an outage: {error}");
        }
    }

    /// Refreshes `staff` and `services`. Fails with [`StoreError::Closed`] during a failover or shutdown.
    pub(crate) fn read_staff(&self) -> Result<(), StoreError> {
        // The lock keeps a new connection or a failover from changing the file meanwhile.
        let state = self.write_state();
        state.ensure_open().map_err(|_| StoreError::Closed)?;
        let replica = self.replica()?;
        // Read separately, because the settings may be damaged, or absent if the primary runs an earlier version.
        let services = replica.tables(|tables| tables.setting());
        let is_damaged = matches!(services, Err(StoreError::Corrupt(_)));
        self.report_channel("stored settings", is_damaged.then_some("the replica's database is damaged"));
        if let Ok(services) = services {
            *lock(&self.services) = Some(services);
        }
        let staff = replica.tables(|tables| StoredStaff::read(tables))?;
        *lock(&self.staff) = Some(staff);
        Ok(())
    }

    /// Saves the replication state, unless the replica has been promoted, is failing over or is closed.
    pub(crate) fn save_state(&self, holding: &WriteState) {
        let follows = self.link_state().follows.clone();
        if holding.ensure_open().is_ok()
            && let Err(error) = follows.save(&self.folder)
        {
            tracing::warn!(%error, "cannot save the replication progress");
        }
    }

    /// Replaces the pairing code. Codes are only issued on request, so an attacker gains no attempts by waiting.
    pub(crate) fn new_code(&self) -> String {
        let code = PairingCode::generate(&mut system_rng());
        let shown = code.to_string();
        self.link_state().code = Some((code, self.clock.now().mono + CODE_LIFETIME, GUESSES));
        shown
    }

    /// Returns the pairing code or shared secret that authenticates a peer, and the attempts remaining. Each request
    /// for the code uses one attempt.
    pub(crate) fn credential(&self, by_code: bool) -> Option<(SharedCredential, u8)> {
        let mut seen = self.link_state();
        if !by_code {
            return seen.secret.as_ref().map(|secret| (secret.expose().to_vec().into(), 0));
        }
        let (code, until, guesses) = seen.code.as_mut()?;
        *guesses = guesses.checked_sub(1).filter(|_| self.clock.now().mono < *until)?;
        Some((code.to_string().into_bytes().into(), *guesses))
    }

    pub(crate) fn view(&self) -> ReplicaView {
        let limit = if self.holding.try_lock().is_err() { SILENCE_WHILE_WRITING } else { PRIMARY_SILENCE };
        let seen = self.link_state();
        // Before the first message, the timeout runs from process start: a running primary would reconnect within that
        // time.
        let is_silent = self.clock.now().mono.since(seen.heard) >= limit;
        let state = match &seen.follows {
            _ if seen.secret.is_none() => ReplicaState::Waiting,
            ReplicaRecord { is_dismissed: true, .. } => ReplicaState::Removed,
            ReplicaRecord { was_waited_for: true, .. } if seen.is_connected && !is_silent => {
                ReplicaState::InStep
            }
            _ => ReplicaState::Behind,
        };
        let mut lacks = LocalFeature::lacking(&seen.follows.first_has, &self.has);
        set_channel_failure(&mut lacks, !seen.failing_channels.is_empty());
        ReplicaView {
            is_this_machine: true,
            address: seen.follows.listen.to_string(),
            state,
            whole_until: seen.follows.whole_until.map(rfc3339),
            trouble: (state == ReplicaState::Behind && is_silent)
                .then(|| "the primary is not responding".into()),
            copying: None,
            lacks,
            data_dir: Some(self.folder.display().to_string()),
        }
    }

    /// Emits an event line whenever the replication status changes. Never returns.
    async fn emit_status_changes(&self, lines: &EventLines) {
        let mut previous = None;
        loop {
            let view = self.view();
            let now = Some((view.state, view.trouble.is_some()));
            if std::mem::replace(&mut previous, now) != now {
                lines.emit(&json!({ "event": "following", "second": view }));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Promotes this replica to primary. The old primary is asked to wait, then notified that it is superseded.
    pub(crate) fn take_over(&self, by: Actor, runtime: &Handle) -> Result<Failover, ExitError> {
        let mut holding = self.write_state();
        holding
            .ensure_open()
            .map_err(|_| failed("the replica is already failing over or is shutting down"))?;
        let read = self.replica().and_then(|copy| {
            copy.tables(|tables| Ok((tables.history_position()?, tables.missing_sample_files()?)))
        });
        let (Some(_), lost_files) = read.map_err(failed)? else {
            let message = "this replica has no complete copy yet and cannot take over; to restore a backup instead: gateway restore DIR";
            return Err(failed(message).coded("no_copy"));
        };
        holding.turn += 1;
        let replica = holding.replica.take();
        holding.is_taking_over = true;
        drop(holding);
        drop(replica);
        let follows = self.link_state().follows.clone();
        let began = self.begin_incarnation(&follows, by, runtime);
        let mut holding = self.write_state();
        (holding.life, holding.is_taking_over) = (began.as_ref().ok().copied(), false);
        self.settles.notify_all();
        let since = rfc3339(began.map_err(failed)?);
        self.ends.notify_one();
        let ReplicaView { whole_until, lacks, .. } = self.view();
        Ok(Failover { since, whole_until, was_in_step: follows.was_waited_for, lacks, lost_files })
    }

    fn begin_incarnation(
        &self,
        follows: &ReplicaRecord,
        by: Actor,
        runtime: &Handle,
    ) -> Result<UnixMillis, StoreError> {
        let ReplicaRecord { listen, whole_until, .. } = *follows;
        // New sequence numbers derive from this time, so it must not be earlier than the old primary's clock.
        let now = self.clock.now().wall.max(whole_until.unwrap_or(UnixMillis(0)));
        let store = Store::open(&self.folder.join(DATABASE), &self.key, &self.doctor)?;
        let begun = store.write(move |ledger| {
            ledger.record_fork(now)?;
            if let Some(Partner { secret, .. }) = ledger.partner(Role::Second)? {
                ledger.save_partner(Role::Former, &Partner { address: listen.to_string(), secret })?;
                ledger.delete_partner(Role::Second)?;
            }
            if let Some(mut backup) = ledger.backup()? {
                // The backup disk is attached to the old primary.
                backup.folder = None;
                ledger.save_backup(&backup)?;
            }
            let began = ledger.begin_life(now)?;
            ledger.note(&JournalEvent::Restored { reaches: whole_until.map(rfc3339), second: true }, now)?;
            ledger.note(&JournalEvent::TookOver { by }, now)?;
            Ok(began)
        });
        let begun = runtime.block_on(begun);
        runtime.block_on(store.close());
        begun
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use gateway_model::configuration::ServiceKind;

    use super::*;

    #[derive(Debug)]
    struct Seconds(AtomicU64);

    impl host::clock::TimeSource for Seconds {
        fn age(&self) -> Duration {
            Duration::from_secs(self.0.load(Ordering::Relaxed))
        }

        fn wall(&self) -> UnixMillis {
            UnixMillis(1_795_262_400_000) + self.age()
        }
    }

    pub(crate) fn follower(folder: &Path, clock: Clock) -> Follower {
        let key = Secret::new([1; 32]);
        std::fs::write(folder.join(DATABASE), "").unwrap();
        Replica::prepare(&folder.join(DATABASE), &key).unwrap();
        let follows = ReplicaRecord {
            listen: ([127, 0, 0, 1], 0).into(),
            whole_until: None,
            was_waited_for: true,
            is_dismissed: false,
            first_has: Vec::new(),
        };
        let seen = LinkState {
            follows,
            is_connected: true,
            heard: Monotonic(0),
            failing_channels: BTreeSet::new(),
            secret: Some(Secret::new([2; 32])),
            pairings: 0,
            code: None,
        };
        Follower {
            doctor: "D001".parse().unwrap(),
            folder: folder.into(),
            has: Vec::new(),
            clock,
            key,
            holding: Mutex::default(),
            settles: Condvar::new(),
            seen: Mutex::new(seen),
            staff: Mutex::default(),
            services: Mutex::default(),
            ends: Notify::new(),
        }
    }

    #[test]
    fn damaged_settings_are_reported_and_do_not_replace_the_notification_servers() {
        let folder = tempfile::tempdir().unwrap();
        let (follower, path) = (follower(folder.path(), Clock::start()), folder.path().join(DATABASE));
        let name = "x".repeat(6_000) + "the last page";
        let services =
            vec![ServiceSettings { kind: ServiceKind::Ntfy, name, values: [].into_iter().collect() }];
        follower.replica().unwrap().tables(|tables| tables.save_setting(&services)).unwrap();
        follower.read_staff().unwrap();
        assert!(follower.link_state().failing_channels.is_empty());

        let db = rusqlite::Connection::open(&path).unwrap();
        db.execute_batch(&format!("PRAGMA key = \"x'{}'\"", "01".repeat(32))).unwrap();
        let sql = "SELECT pgno FROM sqlite_dbpage WHERE instr(data, CAST('the last page' AS BLOB))";
        let page: u32 = db.query_row(sql, [], |row| row.get(0)).unwrap();
        drop(db);
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[page as usize * 4_096 - 1_000] ^= 1;
        std::fs::write(&path, bytes).unwrap();

        follower.read_staff().unwrap();
        assert_eq!(*lock(&follower.services), Some(services));
        assert!(follower.link_state().failing_channels.contains("stored settings"));
    }

    #[test]
    fn replica_stuck_in_a_write_detects_an_outage_and_finds_its_recipients() {
        static TIME: Seconds = Seconds(AtomicU64::new(0));
        let folder = tempfile::tempdir().unwrap();
        let watch = PrimaryWatch(Arc::new(follower(folder.path(), Clock::start_by(&TIME))));
        watch.0.read_staff().unwrap();

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let _writing = watch.0.write_state();
        for (seconds, is_silent) in [(14, false), (15, true)] {
            TIME.0.store(seconds, Ordering::Relaxed);
            assert_eq!(watch.silence().is_some(), is_silent);
        }
        let contacts =
            async { tokio::time::timeout(Duration::from_secs(60), watch.contacts(Vec::new())).await };
        assert!(matches!(runtime.block_on(contacts), Ok(Ok(_))));
    }
}
