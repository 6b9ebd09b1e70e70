//! The ward: what a connection, a verb or a timer may do, and in which order. Everything that must survive is committed
//! to the store first; only then is memory changed, somebody told, or an acknowledgement sent. Only samples on a screen, alarms and
//! emergencies do not wait for it. It names no socket, no SQL and no screen.
//!
//! - a client comes and goes: `Ward::enrolled`, `Ward::spend_guess`, `Ward::enrol`, `Ward::admit`, `Ward::leave`, in `admission`
//! - vitals come: `Ward::take_vitals`, in `vitals`
//! - an alert goes out and its receipts come back: [`alerts`]
//! - whether one would arrive, and files that prove it did: `reach`, `proving`
//! - two devices have the same keys: `copies`; two gateways have: `incarnations`
//! - people: who is a patient here: [`people`]; pairing, revoking: [`pairing`]
//! - a device that shows a code is taken: `provisioning`; then its `certificates`, and its connection and reset: `devices`
//! - wearables without a login (`senders`): old devices, in `legacy`, and those behind a broker, in `hospital`
//! - the gateway's own `keys` change; which of them answers whom: `keyring`
//! - who works here, and who is on duty: [`staff`]
//! - where they are told of alarms: `channels`; when: `rota`
//! - conversations with patients: [`consultation`]; who was given which patient: [`access`]
//! - the state of brokers, the central server and the replica: [`health`]; what a kind of device can do: `source`
//! - a patient's whole record: [`export`], [`erasure`]
//! - the store's housekeeping: `upkeep`
//! - who reads what, and proofs of the journal for patients: `audit`
//! - how everything stands: `snapshot`, from `beds`; in numbers: `statistics`
//! - what needs somebody, and who takes it: `monitor` and [`answering`], with [`alarms`] and `help`
//! - what people observe, and the score that comes of all: [`observing`], with `news2` and `chart`; what was kept, and withdrawing it: `charting`
//! - what other limits would have changed: [`backtest`]; how often alarms call somebody: `shifts`; searching past alarms: `past`
//! - who is in session: `roster`; what they still have to get: `delivery`; whose clock is wrong: `clocks`
//! - what waits for a disk that takes nothing: `unwritten`, `journal`; its copy for a crash: `pending`
//! - status and settings of wearables: [`wearables`], `intervals`

pub mod access;
mod admission;
pub mod alerts;
pub mod answering;
pub mod audit;
pub mod backtest;
mod beds;
mod certificates;
pub mod channels;
mod chart;
mod charting;
mod clocks;
mod compat;
pub mod consultation;
mod copies;
mod delivery;
mod device;
pub mod devices;
mod ecg;
mod ending;
pub mod erasure;
pub mod errors;
pub mod export;
#[cfg(any(test, feature = "test-support"))]
pub mod fixtures;
pub mod handover;
pub mod health;
mod help;
pub mod hospital;
pub mod identity;
mod incarnations;
mod intervals;
mod journal;
mod keyring;
mod keys;
pub mod legacy;
mod monitor;
pub mod observing;
mod own;
pub mod pairing;
mod past;
pub mod pending;
pub mod people;
mod proving;
pub mod provisioning;
mod reach;
mod refusals;
mod roster;
mod rota;
pub mod search;
pub mod senders;
mod shifts;
pub mod snapshot;
mod source;
pub mod staff;
pub mod statistics;
mod trend;
mod trials;
mod unwritten;
mod update;
mod upkeep;
mod uptime;
mod vitals;
mod waveforms;
pub mod wearables;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock},
    time::Duration,
};

use gateway_model::{
    event,
    event::WardEvent,
    journal::Happening,
    person::Person,
    settings::Profile,
    storage::StoreHealth,
    view::{ClinicView, RefusalView},
};
use gateway_store::{Integrity, Store, StoreError, incarnations::Lives, unrecorded::Left};
use host::{Clock, entropy::system_rng};
use protocol::{
    credential::GatewayIdentity,
    error::Fault,
    id::{ClientId, DeviceId, PatientId},
    mistake::Mistake,
    time::{Monotonic, Now},
};
use tokio::{sync::broadcast, time::MissedTickBehavior};

use self::{
    access::{Grants, Taken},
    beds::Beds,
    certificates::Certificates,
    chart::Chart,
    clocks::Clocks,
    consultation::Consultations,
    delivery::Deliveries,
    device::Device,
    devices::Link,
    hospital::Hospital,
    journal::{EventBus, JournalQueue},
    keyring::Keyring,
    legacy::Legacy,
    monitor::Watching,
    reach::Reach,
    refusals::Refusals,
    roster::Roster,
    staff::Staff,
    unwritten::Unwritten,
};
pub use self::{
    admission::{Admitted, Arrival, Welcome},
    ending::{LeavingSession, SessionEnd},
    monitor::BATTERY_LOW,
    roster::{End, Outbound},
    update::OFFER_AGAIN,
};

/// How often grace, resends and rekeys are looked at. Merges idle-time rekeys only; no alert waits for it.
const TICK: Duration = Duration::from_millis(250);

/// One doctor's ward.
#[derive(Debug)]
pub struct Ward {
    identity: Arc<GatewayIdentity>,
    keyring: RwLock<Arc<Keyring>>,
    /// Held while that is read from the disk, and from making a key until it may be used.
    rotating: tokio::sync::Mutex<()>,
    store: Store,
    clock: Clock,
    events: Arc<EventBus>,
    /// Held from keeping a wearable's settings, or an image, until they are on their way: what is kept last is told last.
    setting: tokio::sync::Mutex<()>,
    /// Held while what is known of people is brought up to date with the disk.
    refreshing: tokio::sync::Mutex<()>,
    profile: OnceLock<Profile>,
    hospital: Mutex<Hospital>,
    /// Held from numbering a hospital's readings until they are stored.
    taking: tokio::sync::Mutex<()>,
    /// Held while its devices are given sessions.
    seating: tokio::sync::Mutex<()>,
    /// Places in the store's queue: the next emergency must not wait behind ten thousand receipts of the last.
    receipts: tokio::sync::Semaphore,
    replica: Mutex<health::ReplicaStatus>,
    state: Arc<Mutex<State>>,
}

/// All that the ward has in memory, under one lock.
#[derive(Debug)]
struct State {
    roster: Roster,
    beds: Beds,
    deliveries: Deliveries,
    reach: Reach,
    devices: BTreeMap<DeviceId, Device>,
    /// Images that only some of them are offered.
    trials: trials::Trials,
    links: BTreeMap<ClientId, Link>,
    certificates: Certificates,
    legacy: Legacy,
    /// A hospital's devices.
    brokered: BTreeSet<DeviceId>,
    health: health::Health,
    channels: channels::Channels,
    clocks: Clocks,
    lives: Lives,
    /// Those whose upload is overdue, and was told to be.
    overdue: BTreeSet<DeviceId>,
    /// Alerts and receipts that could not be written down at their time.
    unwritten: Unwritten,
    /// Alarms and journal rows that wait for the disk.
    journal: JournalQueue,
    events: Arc<EventBus>,
    audit: audit::Audit,
    /// Clients whose tokens on the disk are worth nothing: it did not take what ended them.
    void: BTreeSet<ClientId>,
    /// Patients with a computer, as the disk said last.
    paired: BTreeSet<PatientId>,
    /// Who is a patient here, and what the clinic is called.
    people: BTreeMap<PatientId, Person>,
    clinic: ClinicView,
    staff: Staff,
    grants: Grants,
    /// Emergency accesses that the disk has not taken yet.
    emergencies: Vec<Taken>,
    consultations: Consultations,
    watching: Watching,
    /// Of patients of whom people observe something.
    charts: BTreeMap<PatientId, Chart>,
    /// The number of the last alert of this start.
    last_alert: u64,
    /// Whether there are alerts that only patients know, because the last run could not record them.
    lost_alerts: bool,
    /// Patients who left on purpose and are not back.
    away: BTreeSet<PatientId>,
    /// Those whose sessions the clinic ended, and who are not back.
    ended: BTreeSet<PatientId>,
    refusals: Refusals,
    /// How many [`Admitted`] there are; some may have left the roster before.
    conversations: usize,
    /// Nobody is admitted any more.
    stopping: bool,
    /// Those to whom values came that a screen has yet to show at once: who has their turn, and who comes after them; `None`: none wants to.
    fresh: Option<[BTreeSet<PatientId>; 2]>,
    /// Of whom somebody wants to see a year that is not made out yet.
    year_wanted: Option<PatientId>,
}

impl State {
    fn device(&mut self, id: DeviceId, now: Monotonic) -> &mut Device {
        self.devices.entry(id).or_insert_with(|| Device::new(now))
    }
}

impl Ward {
    /// A ward with nobody in session.
    #[must_use]
    pub fn new(identity: Arc<GatewayIdentity>, store: Store, clock: Clock) -> Arc<Self> {
        let now = clock.now();
        // Wall-clock milliseconds: above the generation of any earlier start.
        let roster = Roster::new(identity.gateway, now.wall.0, now.mono, &mut system_rng());
        let state = State {
            roster,
            beds: Beds::default(),
            deliveries: Deliveries::default(),
            reach: Reach::default(),
            devices: BTreeMap::new(),
            trials: trials::Trials::default(),
            links: BTreeMap::new(),
            certificates: Certificates::default(),
            legacy: Legacy::default(),
            brokered: BTreeSet::new(),
            health: health::Health::default(),
            channels: channels::Channels::default(),
            clocks: Clocks::default(),
            lives: Lives::FIRST,
            overdue: BTreeSet::new(),
            unwritten: Unwritten::default(),
            journal: JournalQueue::default(),
            events: Arc::default(),
            audit: audit::Audit::default(),
            void: BTreeSet::new(),
            paired: BTreeSet::new(),
            people: BTreeMap::new(),
            clinic: ClinicView::default(),
            staff: Staff::default(),
            grants: Grants::default(),
            emergencies: Vec::new(),
            consultations: Consultations::default(),
            watching: Watching::default(),
            charts: BTreeMap::new(),
            last_alert: 0,
            lost_alerts: false,
            away: BTreeSet::new(),
            ended: BTreeSet::new(),
            conversations: 0,
            stopping: false,
            refusals: Refusals::default(),
            fresh: None,
            year_wanted: None,
        };
        Arc::new(Self {
            keyring: RwLock::new(Arc::new(Keyring::first(&identity))),
            rotating: tokio::sync::Mutex::default(),
            identity,
            store,
            clock,
            events: Arc::clone(&state.events),
            setting: tokio::sync::Mutex::default(),
            refreshing: tokio::sync::Mutex::default(),

            profile: OnceLock::new(),
            hospital: Mutex::default(),
            taking: tokio::sync::Mutex::default(),
            seating: tokio::sync::Mutex::default(),
            receipts: tokio::sync::Semaphore::new(alerts::RECEIPTS_AT_ONCE),
            replica: Mutex::default(),
            state: Arc::new(Mutex::new(state)),
        })
    }

    /// Who this gateway is, with its first keys. What signs today is in its keyring.
    #[must_use]
    pub fn identity(&self) -> &GatewayIdentity {
        &self.identity
    }

    /// Before anybody is heard.
    pub fn run_for(&self, profile: Profile) {
        self.profile.set(profile).ok();
    }

    pub(crate) fn profile(&self) -> Option<Profile> {
        self.profile.get().copied()
    }

    pub fn is_production(&self) -> bool {
        self.profile() == Some(Profile::Production)
    }

    pub fn is_stopping(&self) -> bool {
        self.state().stopping
    }

    pub const fn store(&self) -> &Store {
        &self.store
    }

    /// What happens from now on.
    #[must_use]
    pub fn subscribe(&self) -> broadcast::Receiver<WardEvent> {
        self.events.subscribe()
    }

    /// What happens from now on, without samples and signals.
    pub fn happenings(&self) -> broadcast::Receiver<Happening> {
        self.events.subscribe_to_journal()
    }

    /// Waits for something that happens after this call.
    pub fn next_happening(&self, mut is_it: impl FnMut(&Happening) -> bool) -> impl Future<Output = ()> {
        let mut happenings = self.happenings();
        // The ward outlives this wait, so the only error is that some were missed.
        async move { while !happenings.recv().await.is_ok_and(|happening| is_it(&happening)) {} }
    }

    /// Tells whoever watches.
    pub fn publish(&self, event: impl Into<WardEvent>) {
        self.events.publish(event);
    }

    pub fn now(&self) -> Now {
        self.clock.now()
    }

    /// What was done that the disk does not have.
    pub fn unrecorded(&self) -> Left {
        let state = self.state();
        let mut left = state.unwritten.left();
        left.unrecorded.events = state.journal.left();
        left
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Keeps grace periods, resends and rekeys going, and writes down what is due, until dropped; never returns.
    pub async fn run(&self) {
        tokio::join!(
            self.keep_time(),
            self.keep_books(),
            self.keep_journal(),
            self.keep_tree(),
            self.keep_store(),
            self.keep_drawn()
        );
    }

    /// Waits for nothing but the clock: a disk that is slow must not keep anybody in the group.
    async fn keep_time(&self) {
        let mut tick = tokio::time::interval(TICK);
        let mut second = tokio::time::interval(Duration::from_secs(1));
        second.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut own = tokio::time::interval(own::INTERVAL);
        own.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = tick.tick() => self.tick(),
                _ = second.tick() => {
                    self.state().change_shifts(self.now());
                    self.watch_over_in_slices().await;
                    self.hand_over_keys();
                }
                _ = own.tick() => self.tell_own_vitals(),
            }
        }
    }

    async fn keep_books(&self) {
        let mut tick = tokio::time::interval(TICK);
        let mut second = tokio::time::interval(Duration::from_secs(1));
        // The first at once.
        let mut minute = tokio::time::interval(Duration::from_secs(60));
        let (mut health, mut integrity) = (self.store.health(), self.store.integrity());
        loop {
            tokio::select! {
                _ = tick.tick() => self.tell_updates(self.now().mono).await,
                _ = second.tick() => {
                    self.write_late().await;
                    self.write_emergencies().await;
                    self.follow_rotas().await;
                    self.follow_limits().await;
                    self.save_monitoring().await.ok();
                }
                _ = minute.tick() => self.each_minute().await,
                Ok(()) = health.changed() => {
                    let health = *health.borrow_and_update();
                    tracing::warn!(?health, "storage");
                    self.tell_storage();
                }
                Ok(()) = integrity.changed() => {
                    if integrity.borrow_and_update().is_damaged() {
                        self.tell_storage();
                    }
                }
            }
        }
    }

    fn tell_storage(&self) {
        let (health, damaged) = self.storage();
        self.happened(Happening::Storage { health, damaged });
    }

    /// How the storage is, and where it is damaged, if that is known.
    fn storage(&self) -> (StoreHealth, Option<String>) {
        let damaged = match &*self.store.integrity().borrow() {
            Integrity::Damaged(place) => Some(place.clone()),
            Integrity::Good | Integrity::Checking(_) => None,
        };
        let health = match *self.store.health().borrow() {
            StoreHealth::Ok if damaged.is_some() => StoreHealth::Failing,
            health => health,
        };
        (health, damaged)
    }

    async fn each_minute(&self) {
        let now = self.now();
        self.learn_paired().await;
        if let Err(error) = self.paired().await {
            tracing::warn!(%error, "who wears what could not be read");
        }
        let count = self.state().refusals.take_untold();
        if count > 0 {
            self.happened(Happening::MoreRefused { count });
        }
        self.offer_again(now.mono).await;
        if let Err(error) = self.learn_keys().await {
            tracing::warn!(%error, "which keys clients still have could not be read");
        }
        if let Err(error) = self.tend_certificates().await {
            tracing::warn!(%error, "certificates could not be looked after");
        }
        if let Err(error) = self.store.write(move |ledger| ledger.give_up_drafts(now.wall)).await {
            tracing::warn!(%error, "files that were never sent could not be deleted");
        }
        let closed = self.store.write(move |ledger| ledger.close_expired_offers(now.wall)).await;
        if let Err(error) = closed {
            tracing::warn!(%error, "expired offers could not be closed");
        }
    }

    fn tick(&self) {
        let now = self.now();
        let mut state = self.state();
        state.clocks.watch(now);
        let State { roster, deliveries, .. } = &mut *state;
        roster.tick(now.mono, &mut system_rng());
        deliveries.send_due(now.mono, now.wall, |patient, alert| roster.direct_if_room(patient, alert));
        drop(state);
        self.probe(now);
        self.find_overdue(now.mono);
    }

    /// Notes a refusal: for the `refusals` verb and, unless they flood, for the journal and whoever watches.
    pub fn refused(&self, source: &str, client: Option<&ClientId>, fault: &Fault) {
        self.refused_because(source, client, fault, self.reason(client, fault));
    }

    fn refused_because(&self, source: &str, client: Option<&ClientId>, fault: &Fault, reason: String) {
        let now = self.now().wall;
        let view = RefusalView {
            time: event::rfc3339(now),
            source: source.to_owned(),
            client: client.map(ToString::to_string).unwrap_or_default(),
            reason: reason.clone(),
        };
        if let Some(client) = client {
            let (at, mut state) = (self.now().mono, self.state());
            if matches!(fault, Fault::DeniedUnknown | Fault::DeniedKey)
                && state.roster.session(client).is_none()
                // Old keys may knock while the device that is paired is off.
                && !state.is_paired(client)
            {
                state.refusals.turn_away(client, source, at);
            }
            // A session's end is counted when it leaves, and a name that was never in is nobody's.
            if state.roster.session(client).is_none()
                && let Some(link) = state.links.get_mut(client)
            {
                link.errors += 1;
            }
        }
        if *fault == Fault::DeniedCodeUnknown {
            let at = self.now().mono;
            self.state().refusals.came_early(source, at);
        }
        if self.state().refusals.note(view, fault) {
            self.happened(Happening::Refused { source: source.to_owned(), client: client.cloned(), reason });
        }
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What a peer's conversation makes of a failure of the store.
fn local(error: &StoreError) -> Fault {
    match error {
        StoreError::AlreadyPaired { since, last_seen } => {
            Fault::DeniedPairedElsewhere { since: *since, last_seen: *last_seen }
        }
        // It was open when this client began.
        StoreError::NoOpenOffer => Fault::Mistake(Mistake::CodeUsed),
        StoreError::NotPending | StoreError::UnknownClient => Fault::DeniedUnknown,
        StoreError::TokenSpent => Fault::DeniedToken,
        StoreError::OtherContent => Fault::DeniedProof("content hash of DEC_MSG"),
        StoreError::SequenceRange => {
            Fault::PeerLimit("sample numbers are below 2^48 and go on from one to the next")
        }
        _ => {
            tracing::error!(%error, "storage");
            Fault::LocalStorage
        }
    }
}

/// Milliseconds between two monotonic times.
pub fn elapsed_ms(now: Monotonic, since: Monotonic) -> u64 {
    u64::try_from(now.since(since).as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
