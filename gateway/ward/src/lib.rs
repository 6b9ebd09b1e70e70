//! The ward's core logic: patients, sessions, monitoring and broadcasts, without sockets, SQL or screens.
//!
//! [`Ward`] holds the store, the clock and one lock. The lock guards the in-memory components in `state`, which contain
//! the rules. The [`services`] combine them with the store: a change is committed first, and then applied and
//! published. Only samples, alarms and emergency broadcasts do not wait for the disk.

pub mod access;
pub mod alarm_responses;
pub mod alerts;
pub mod audit;
pub mod backtest;
mod certificates;
pub mod channels;
mod charting;
mod compat;
pub mod consultation;
mod delivery_proofs;
pub mod devices;
pub mod erasure;
mod errors;
pub mod export;
mod firmware;
#[cfg(any(test, feature = "test-support"))]
pub mod fixtures;
pub mod handover;
pub mod health;
mod history;
pub mod hl7_monitors;
pub mod home;
pub mod identity;
mod incarnations;
pub mod inputs;
mod journal;
mod keyring;
mod keys;
pub mod legacy;
mod lifecycle;
pub mod liveness;
mod login;
mod maintenance;
mod monitor;
pub mod mqtt_monitors;
pub mod observations;
pub mod pairing;
pub mod pending;
pub mod people;
pub mod phones;
mod presence;
pub mod provisioning;
pub mod reconciliation;
mod record;
mod rota;
mod sample_files;
pub mod services;
mod settings;
mod shifts;
mod sign_outs;
pub mod snapshot;
pub mod staff;
mod state;
pub mod statistics;
mod trend;
mod vitals;
pub mod wearables;
mod wrong_patient;

use std::{
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock, Weak},
    time::Duration,
};

use gateway_model::{
    event::WardEvent,
    journal::JournalEvent,
    settings::Profile,
    storage::{StoreHealth, Unrecorded},
    time::millis,
};
use gateway_store::{Integrity, Store, unrecorded::UnsavedWrites};
use host::{Clock, entropy::system_rng, lock};
use protocol::{
    credential::GatewayIdentity,
    id::PatientId,
    time::{Monotonic, Now},
};
use tokio::sync::broadcast;

use self::{
    keyring::Keyring,
    legacy::Legacy,
    mqtt_monitors::MqttMonitors,
    state::{State, context::Context, monitor::Monitor, sessions::roster::Roster},
};
pub use self::{
    login::{ClientSession, LoginConnection, LoginGrant},
    state::{
        devices::{capabilities::Capabilities, update::OFFER_RETRY_INTERVAL},
        directory::{AccessBasis, is_child},
        health::{Health, personal_channel_name},
        monitor::{BATTERY_LOW, BedMetrics, StaffCall, Value},
        sessions::{
            LeavingSession, SessionEnd,
            roster::{CloseReason, Outbound},
        },
    },
};
use crate::state::journal::EventBus;

/// How often grace periods, resends and group key changes are checked. This only batches idle-time key changes; alerts
/// never wait for a tick.
const TICK: Duration = Duration::from_millis(250);

/// One doctor's ward.
#[derive(Debug)]
pub struct Ward {
    this: Weak<Self>,
    identity: Arc<GatewayIdentity>,
    keyring: RwLock<Arc<Keyring>>,
    /// Held while the keyring is loaded, and from generating a key until it may be used.
    rotating: tokio::sync::Mutex<()>,
    store: Store,
    clock: Clock,
    events: Arc<EventBus>,
    /// Held from storing a wearable's settings or a firmware image until they are queued for sending, so that devices
    /// receive changes in the order stored.
    setting: tokio::sync::Mutex<()>,
    /// Held while cached patient, staff or device data is reloaded from the store.
    refreshing: tokio::sync::Mutex<()>,
    /// When the alarm loop last completed a pass; `None` unless it has been started. This is outside `state`, so that
    /// it can be read during a deadlock.
    last_pass: tokio::sync::watch::Sender<Option<Now>>,
    profile: OnceLock<Profile>,
    /// The patient whose one-year trend has been requested but not yet computed.
    year_wanted: Mutex<Option<PatientId>>,
    /// Lock order: acquire this before `state`.
    sign_outs: Mutex<sign_outs::SignOuts>,
    legacy: Mutex<Legacy>,
    hl7: Mutex<hl7_monitors::Registry>,
    /// Held while an HL7 monitor is assigned or its session is opened.
    hl7_sessions: tokio::sync::Mutex<()>,
    /// Held while a decision about held values is carried out, so that none enters the record twice.
    hl7_decisions: tokio::sync::Mutex<()>,
    hospital: Mutex<MqttMonitors>,
    /// Held from numbering MQTT monitor readings until they are stored.
    taking: tokio::sync::Mutex<()>,
    /// Held while MQTT monitors are reloaded or their sessions are opened.
    seating: tokio::sync::Mutex<()>,
    /// Limits the receipts in the store's write queue, so that a new emergency alert does not wait behind thousands of
    /// receipts for the previous one.
    receipts: tokio::sync::Semaphore,
    replica: Mutex<health::ReplicaStatus>,
    state: Arc<Mutex<State>>,
}

impl Ward {
    /// Creates a ward with no connected clients.
    #[must_use]
    pub fn new(identity: Arc<GatewayIdentity>, store: Store, clock: Clock) -> Arc<Self> {
        let now = clock.now();
        // Use wall-clock milliseconds as the group key generation, so that it exceeds that of any earlier run.
        let roster = Roster::new(identity.gateway, now.wall.0, now.mono, &mut system_rng());
        let state = State::new(roster);
        Arc::new_cyclic(|this| Self {
            this: Weak::clone(this),
            keyring: RwLock::new(Arc::new(Keyring::first(&identity))),
            rotating: tokio::sync::Mutex::default(),
            identity,
            store,
            clock,
            events: Arc::clone(state.journal.bus()),
            setting: tokio::sync::Mutex::default(),
            refreshing: tokio::sync::Mutex::default(),

            last_pass: tokio::sync::watch::Sender::new(None),
            profile: OnceLock::new(),
            year_wanted: Mutex::default(),
            sign_outs: Mutex::default(),
            legacy: Mutex::default(),
            hl7: Mutex::default(),
            hl7_sessions: tokio::sync::Mutex::default(),
            hl7_decisions: tokio::sync::Mutex::default(),
            hospital: Mutex::default(),
            taking: tokio::sync::Mutex::default(),
            seating: tokio::sync::Mutex::default(),
            receipts: tokio::sync::Semaphore::new(alerts::MAX_QUEUED_RECEIPTS),
            replica: Mutex::default(),
            state: Arc::new(Mutex::new(state)),
        })
    }

    /// The gateway's identity and original keys. The current keys are in the keyring.
    #[must_use]
    pub fn identity(&self) -> &GatewayIdentity {
        &self.identity
    }

    /// Sets the deployment profile. Call this before accepting any input.
    pub fn set_profile(&self, profile: Profile) {
        self.profile.set(profile).ok();
    }

    pub(crate) fn profile(&self) -> Option<Profile> {
        self.profile.get().copied()
    }

    pub fn is_production(&self) -> bool {
        self.profile() == Some(Profile::Production)
    }

    pub fn is_stopping(&self) -> bool {
        self.state().sessions.is_stopping()
    }

    pub const fn store(&self) -> &Store {
        &self.store
    }

    /// Subscribes to all future ward events.
    #[must_use]
    pub fn subscribe(&self) -> broadcast::Receiver<WardEvent> {
        self.events.subscribe()
    }

    /// Subscribes to future journal events, which exclude samples and waveforms.
    pub fn subscribe_to_journal(&self) -> broadcast::Receiver<JournalEvent> {
        self.events.subscribe_to_journal()
    }

    /// Signals the events that need an immediate backup. Unlike a subscription, it cannot lag behind routine events.
    pub fn watch_urgent_changes(&self) -> tokio::sync::watch::Receiver<()> {
        self.events.backup_needed.subscribe()
    }

    /// Waits for the first matching journal event published after this call.
    pub fn next_journal_event(
        &self,
        mut is_it: impl FnMut(&JournalEvent) -> bool,
    ) -> impl Future<Output = ()> {
        let mut events = self.subscribe_to_journal();
        // The ward outlives this wait, so the receiver can only fail by lagging.
        async move { while !events.recv().await.is_ok_and(|event| is_it(&event)) {} }
    }

    /// Publishes an event to all subscribers.
    pub fn publish(&self, event: impl Into<WardEvent>) {
        self.events.publish(event);
    }

    pub fn now(&self) -> Now {
        self.clock.now()
    }

    /// Summarises the events, alerts, receipts and revocations that have not been stored yet.
    pub fn unrecorded(&self) -> UnsavedWrites {
        let state = self.state();
        let revoked = state.sessions.revocations();
        UnsavedWrites {
            unrecorded: Unrecorded { events: state.journal.left(), ..state.broadcasts.pending().counts() },
            revoked: revoked.iter().map(|revoked| revoked.key).collect(),
            lost: revoked.iter().filter(|revoked| revoked.is_lost).map(|revoked| revoked.key).collect(),
        }
    }

    #[expect(clippy::expect_used, reason = "`new` is the only constructor, and returns an `Arc`")]
    fn shared(&self) -> Arc<Self> {
        self.this.upgrade().expect("the ward's Arc must be alive while the ward is in use")
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Changes the ward's state and publishes the resulting alarm changes.
    pub(crate) fn with_alarms<T>(&self, change: impl FnOnce(&mut State, Now) -> T) -> T {
        let now = self.now();
        let mut state = self.state();
        let done = change(&mut state, now);
        state.settle(None, now);
        done
    }

    /// Publishes any pending alarm changes and releases the ward's lock.
    pub(crate) fn publish_alarms(&self, mut state: MutexGuard<'_, State>) {
        if state.monitor.alarms().has_news() {
            state.settle(None, self.now());
        }
    }

    /// Like [`Self::with_alarms`], for a change that affects only the monitor's state.
    fn with_monitor<T>(&self, change: impl FnOnce(&mut Monitor, Context<'_>, Now) -> T) -> T {
        self.with_alarms(|state, now| {
            let (monitor, cx) = state.split();
            change(monitor, cx, now)
        })
    }

    /// Changes the monitor's state without publishing the resulting alarm changes yet.
    fn change_monitor(&self, change: impl FnOnce(&mut Monitor, Context<'_>)) {
        let mut state = self.state();
        let (monitor, cx) = state.split();
        change(monitor, cx);
    }

    fn read_monitor<T>(&self, read: impl FnOnce(&Monitor, Context<'_>) -> T) -> T {
        let state = self.state();
        read(&state.monitor, state.context())
    }

    /// Returns the store's health and the location of any known corruption.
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

    /// Returns a snapshot of the gateway's keys.
    pub fn keyring(&self) -> Arc<Keyring> {
        Arc::clone(&self.keyring.read().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Milliseconds between two monotonic times.
pub fn elapsed_ms(now: Monotonic, since: Monotonic) -> u64 {
    millis(now.since(since))
}

#[cfg(test)]
mod tests;
