//! The program of a second machine: it holds a gateway's folder, serves nobody, answers a few verbs, and ends when a person has it take over.

use std::{
    path::{Path, PathBuf},
    pin::pin,
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use crypto::{Secret, purpose};
use gateway_model::{
    actor::Actor,
    event::rfc3339,
    exit::{configuration, failed, unavailable},
    journal::JournalEvent,
    settings::DATABASE,
    view::{SecondState, SecondView},
};
use gateway_store::{
    Store, StoreError, keyfile,
    mirror::Replica,
    partners::{Partner, Role},
};
use host::{
    Boxed, Clock, control::ControlSocket, datadir::DataDir, entropy::system_rng, events::EventLines,
    exit::Stop, lock, signals::Signals,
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
    folder::Follows,
    follow,
    message::{Ended, Equipment},
    operations::Operations,
    wire,
    wire::Known,
};

const CODE_LIFETIME: Duration = Duration::from_secs(600);
const GUESSES: u8 = 3;
/// After so long without a word the first counts as gone.
const SILENT: Duration = Duration::from_secs(3);
/// How often it is looked whether there is something to tell; and how long the last answer has to leave.
const MOMENT: Duration = Duration::from_millis(200);

/// The part of the configuration that a replica needs.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "its content must not reach a log")]
pub struct ReplicaConfig<'a> {
    pub id: &'a DoctorId,
    pub data_dir: &'a Path,
    pub secret: Option<&'a keyfile::Password>,
    /// Called once the key file exists, because its protection counts.
    pub equipment: &'a (dyn Fn() -> Vec<Equipment> + Sync),
}

/// A second machine that is ready to be called.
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
    pub(crate) has: Vec<Equipment>,
    pub(crate) clock: Clock,
    key: Secret<purpose::DatabaseKey>,
    /// Taken before `seen`.
    holding: Mutex<Holding>,
    /// A take-over has ended, well or not.
    settles: Condvar,
    seen: Mutex<Seen>,
    pub(crate) ends: Notify,
}

/// Who may write the folder.
#[derive(Debug, Default)]
pub(crate) struct Holding {
    pub(crate) turn: u64,
    pub(crate) replica: Option<Replica>,
    /// When the life began in which this machine is the gateway.
    life: Option<UnixMillis>,
    is_taking_over: bool,
    is_closed: bool,
}

#[derive(Debug)]
pub(crate) struct Seen {
    pub(crate) follows: Follows,
    pub(crate) is_connected: bool,
    pub(crate) heard: Monotonic,
    secret: Option<Secret<purpose::PartnerKey>>,
    /// With its end, and the guesses that are left.
    code: Option<(PairingCode, Monotonic, u8)>,
}

/// What a take-over says.
#[derive(Debug, Serialize, Deserialize)]
pub struct Failover {
    /// Since when this machine is the gateway, RFC 3339.
    pub since: String,
    /// It has all that the first had then, by the first's clock.
    pub whole_until: Option<String>,
    /// Whether the first's promises waited for it then.
    pub was_in_step: bool,
    pub lacks: Vec<String>,
    /// Files of samples that the first could not send.
    pub lost_files: usize,
}

impl Holding {
    pub(crate) fn is_open(&self) -> Result<(), Ended> {
        match self.life {
            Some(began) => Err(Ended::Lives(began)),
            None if self.is_taking_over => Err(Ended::HoldOn),
            None if self.is_closed => Err(Ended::said("it is being stopped")),
            None => Ok(()),
        }
    }
}

impl Seen {
    pub(crate) fn is_paired(&mut self, secret: Secret<purpose::PartnerKey>) {
        (self.secret, self.code, self.follows.is_dismissed) = (Some(secret), None, false);
    }

    pub(crate) fn is_called(&mut self, first_has: Vec<Equipment>) {
        let follows = &mut self.follows;
        (follows.first_has, follows.is_dismissed, follows.was_waited_for) = (first_has, false, false);
        self.is_connected = true;
    }
}

impl ReplicaServer {
    /// Opens the folder of a second machine. `None`: it had taken over, and was cut off before it said so.
    ///
    /// # Errors
    /// A [`Stop`] that says what to do.
    pub fn start(config: ReplicaConfig<'_>, clock: Clock) -> Boxed<'_, Result<Option<Self>, Stop>> {
        Box::pin(async move {
            let data_dir = DataDir::open(config.data_dir)?;
            let (folder, database) = (data_dir.path(), data_dir.path().join(DATABASE));
            let mut follows = Follows::of(folder)?;
            let key = keyfile::unlock(&data_dir, config.secret)?.key;
            if !database.exists() {
                data_dir.write(DATABASE, b"")?;
            }
            let partners = Replica::prepare(&database, &key).and_then(|()| {
                Replica::open(&database, &key, config.id)?
                    .tables(|ledger| Ok((ledger.partner(Role::Second)?, ledger.partner(Role::Former)?)))
            });
            let secret = match partners.map_err(configuration)? {
                (None, Some(_)) => return Follows::end(folder).map(|()| None),
                (own, _) => own.map(|own| own.secret),
            };
            let listener = TcpListener::bind(follows.listen).await.map_err(|error| {
                let said = format!(
                    "cannot listen on {}: {error}; choose another address: gateway second follow --on ADDRESS",
                    follows.listen
                );
                unavailable(said)
            })?;
            follows.listen = listener.local_addr().map_err(failed)?;
            let mut control = ControlSocket::bind(folder)?;
            if let Err(error) = control.announce("gateway", config.id.as_str()) {
                tracing::warn!("verbs find this second machine by its folder only: {error}");
            }
            let seen = Seen { follows, is_connected: false, heard: Monotonic(0), secret, code: None };
            let follower = Arc::new(Follower {
                doctor: config.id.clone(),
                folder: folder.to_owned(),
                has: (config.equipment)(),
                clock,
                key,
                holding: Mutex::default(),
                settles: Condvar::new(),
                seen: Mutex::new(seen),
                ends: Notify::new(),
            });
            follower.note(&follower.holding());
            Ok(Some(Self { follower, listener, control, data_dir }))
        })
    }

    /// Follows until somebody ends it; whether it is the gateway then.
    ///
    /// # Errors
    /// If signals cannot be heard.
    pub fn run(self, lines: &EventLines) -> Boxed<'_, Result<bool, Stop>> {
        Box::pin(async move {
            let Self { follower, listener, control, data_dir } = self;
            let mut signals = Signals::listen(false).map_err(failed)?;
            let serving = Arc::clone(&follower);
            let calls = wire::listen(listener, Arc::new(move |socket| follow::serve(&serving, socket)));
            let verbs = control.serve(Arc::new(Operations(Arc::clone(&follower))));
            {
                let mut serving = pin!(async { tokio::join!(calls, verbs, follower.keep_telling(lines)) });
                tokio::select! {
                    _ = &mut serving => {}
                    () = signals.next() => {}
                    () = follower.ends.notified() => drop(tokio::time::timeout(MOMENT, serving).await),
                }
            }
            // Nobody uses the database when the program ends, or the gateway opens it.
            let closed = spawn_blocking(move || {
                let mut holding = follower.settled();
                follower.note(&holding);
                (holding.replica, holding.is_closed) = (None, true);
                holding.life.is_some()
            });
            let is_gateway = closed.await.map_err(failed)?;
            if is_gateway {
                Follows::end(data_dir.path())?;
            }
            Ok(is_gateway)
        })
    }
}

impl Follower {
    pub(crate) fn holding(&self) -> MutexGuard<'_, Holding> {
        lock(&self.holding)
    }

    /// The same when no take-over is under way.
    pub(crate) fn settled(&self) -> MutexGuard<'_, Holding> {
        self.settles
            .wait_while(self.holding(), |holding| holding.is_taking_over)
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn seen(&self) -> MutexGuard<'_, Seen> {
        lock(&self.seen)
    }

    pub(crate) fn replica(&self) -> Result<Replica, StoreError> {
        Replica::open(&self.folder.join(DATABASE), &self.key, &self.doctor)
    }

    /// Tells the disk how it stands, while the folder is a second machine's.
    pub(crate) fn note(&self, holding: &Holding) {
        let follows = self.seen().follows.clone();
        if holding.is_open().is_ok()
            && let Err(error) = follows.keep(&self.folder)
        {
            tracing::warn!(%error, "up to when the copy is whole could not be noted");
        }
    }

    /// The one before is worth nothing any more. Only a person asks for one, so nobody gets more guesses by waiting.
    pub(crate) fn new_code(&self) -> String {
        let code = PairingCode::generate(&mut system_rng());
        let shown = code.to_string();
        self.seen().code = Some((code, self.clock.now().mono + CODE_LIFETIME, GUESSES));
        shown
    }

    /// What a caller must know, and the guesses that are left. Asking for the code spends a guess.
    pub(crate) fn known(&self, by_code: bool) -> Option<(Known, u8)> {
        let mut seen = self.seen();
        if !by_code {
            return seen.secret.as_ref().map(|secret| (secret.expose().to_vec().into(), 0));
        }
        let (code, until, guesses) = seen.code.as_mut()?;
        *guesses = guesses.checked_sub(1).filter(|_| self.clock.now().mono < *until)?;
        Some((code.to_string().into_bytes().into(), *guesses))
    }

    pub(crate) fn view(&self) -> SecondView {
        let is_at_work = self.holding.try_lock().is_err();
        let seen = self.seen();
        // Also counted from this program's start: a first that lives calls within that time.
        let is_silent = !is_at_work && self.clock.now().mono.since(seen.heard) >= SILENT;
        let state = match &seen.follows {
            _ if seen.secret.is_none() => SecondState::Waiting,
            Follows { is_dismissed: true, .. } => SecondState::Removed,
            Follows { was_waited_for: true, .. } if seen.is_connected && !is_silent => SecondState::InStep,
            _ => SecondState::Behind,
        };
        SecondView {
            is_this_machine: true,
            address: seen.follows.listen.to_string(),
            state,
            whole_until: seen.follows.whole_until.map(rfc3339),
            trouble: (state == SecondState::Behind && is_silent)
                .then(|| "the first machine is silent".into()),
            copying: None,
            lacks: Equipment::lacking(&seen.follows.first_has, &self.has),
            data_dir: Some(self.folder.display().to_string()),
        }
    }

    /// An event line whenever it stands otherwise; never returns.
    async fn keep_telling(&self, lines: &EventLines) {
        let mut told = None;
        loop {
            let view = self.view();
            let now = Some((view.state, view.trouble.is_some()));
            if std::mem::replace(&mut told, now) != now {
                lines.emit(&json!({ "event": "following", "second": view }));
            }
            tokio::time::sleep(MOMENT).await;
        }
    }

    /// Begins a life in the copy. The first is told to hold on meanwhile, and then that it is replaced.
    pub(crate) fn take_over(&self, by: Actor, runtime: &Handle) -> Result<Failover, Stop> {
        let mut holding = self.holding();
        holding.is_open().map_err(|_| failed("it is taking over already, or being stopped"))?;
        let read = self
            .replica()
            .and_then(|copy| copy.tables(|tables| Ok((tables.past()?, tables.lacking_samples()?))));
        let (Some(_), lost_files) = read.map_err(failed)? else {
            let said = "this second machine has no whole copy yet, and cannot take over; with a backup: gateway restore DIR";
            return Err(failed(said).coded("no_copy"));
        };
        holding.turn += 1;
        let replica = holding.replica.take();
        holding.is_taking_over = true;
        drop(holding);
        drop(replica);
        let follows = self.seen().follows.clone();
        let began = self.begin_life(&follows, by, runtime);
        let mut holding = self.holding();
        (holding.life, holding.is_taking_over) = (began.as_ref().ok().copied(), false);
        self.settles.notify_all();
        let since = rfc3339(began.map_err(failed)?);
        self.ends.notify_one();
        let SecondView { whole_until, lacks, .. } = self.view();
        Ok(Failover { since, whole_until, was_in_step: follows.was_waited_for, lacks, lost_files })
    }

    fn begin_life(&self, follows: &Follows, by: Actor, runtime: &Handle) -> Result<UnixMillis, StoreError> {
        let Follows { listen, whole_until, .. } = *follows;
        // Numbers go on from this time, so a clock that is behind the first's does not count.
        let now = self.clock.now().wall.max(whole_until.unwrap_or(UnixMillis(0)));
        let store = Store::open(&self.folder.join(DATABASE), &self.key, &self.doctor)?;
        let begun = store.write(move |ledger| {
            if let Some(Partner { secret, .. }) = ledger.partner(Role::Second)? {
                ledger.keep_partner(Role::Former, &Partner { address: listen.to_string(), secret })?;
                ledger.forget_partner(Role::Second)?;
            }
            if let Some(mut backup) = ledger.backup()? {
                // That disk is at the other machine.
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
