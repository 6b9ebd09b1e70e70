//! Keys and patient assignments of legacy devices. An assigned device is treated as a wearable without a login;
//! `session` handles its connection.

mod session;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    sync::{Arc, MutexGuard},
    time::Duration,
};

use gateway_model::{
    actor::Actor,
    journal::{JournalEvent, LegacyStep, Stay},
    view::{ImportView, LegacyDeviceView, LegacyList, LegacyStatus, RefusalView},
};
use gateway_store::{StoreError, clients::EnrolledClient, legacy::LegacyDevice};
use host::{entropy::random_bytes, lock};
use pico::{Key, key::KeyListError, record::LegacyRecordError};
use protocol::{
    id::{ClientId, DeviceId, KeyId, PatientId, WearableName},
    time::Monotonic,
};
use thiserror::Error;
use tokio::sync::watch;

pub use self::session::Refusal;
use crate::{
    devices::name_of,
    pairing::PeopleError,
    people::{StayError, stay_event},
    services::LegacyService,
    snapshot::PairedClients,
    state::{devices::capabilities::LEGACY, monitor::STARTUP_GRACE, sessions::Sessions},
};

/// How long a refused connection stays in the status.
const REFUSAL_DISPLAY_TIME: Duration = Duration::from_secs(600);

/// After this many consecutive invalid records, a device is reported as unreadable.
const UNREADABLE_THRESHOLD: u64 = 20;

/// All legacy devices, as last loaded from the store.
pub type LegacyDevices = Arc<BTreeMap<DeviceId, LegacyDevice>>;

/// The state of the legacy input. Its lock is taken before the ward's.
#[derive(Debug, Default)]
pub(crate) struct Legacy {
    listen: Option<SocketAddr>,
    allows_sample_keys: bool,
    /// The known legacy devices. Subscribers are also notified when a device is assigned to a patient.
    known: watch::Sender<LegacyDevices>,
    heard: BTreeMap<DeviceId, ConnectionStats>,
    /// Recently refused connections, oldest first.
    refused: Vec<(Monotonic, IpAddr, Refusal, RefusalView)>,
}

/// A legacy device's connection state and statistics since start-up.
#[derive(Debug, Clone, Default)]
struct ConnectionStats {
    source: Option<SocketAddr>,
    counts: Counts,
    /// The count of refused records at the time of the last valid record.
    refused_before_good: u64,
    /// When an invalid record was last logged. `waiting_logged_at` is when the device was last logged as unassigned.
    invalid_logged_at: Option<Monotonic>,
    waiting_logged_at: Option<Monotonic>,
}

/// Counts of the records received from a legacy device since start-up.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    pub records: u64,
    pub replayed: u64,
    pub refused: u64,
    pub last_refusal: Option<LegacyRecordError>,
}

impl Legacy {
    pub(crate) fn status(
        &self,
        sessions: &Sessions,
        paired: &PairedClients,
        now: Monotonic,
    ) -> Option<LegacyStatus> {
        let worn = || {
            sessions
                .valid(&paired.clients)
                .filter(|client| matches!(client.id, ClientId::Wearable(id) if self.has(id)))
        };
        if self.listen.is_none() && worn().next().is_none() {
            return None;
        }
        let (known, given) = (self.known.borrow(), worn().map(|client| &client.id).collect::<BTreeSet<_>>());
        let waits = |(id, heard): &(&DeviceId, &ConnectionStats)| {
            heard.source.is_some() && !given.contains(&ClientId::Wearable(**id))
        };
        let waiting = self.heard.iter().filter(waits).filter_map(|(id, _)| Some(&known.get(id)?.name));
        let has_sample_key = |client: &&EnrolledClient| {
            let ClientId::Wearable(id) = &client.id else { return false };
            !self.allows_sample_keys
                && known.get(id).and_then(|device| device.key.as_ref()).is_some_and(Key::is_sample)
        };
        let unreadable = self.heard.iter().filter(|(_, heard)| {
            heard.source.is_some() && heard.counts.refused >= heard.refused_before_good + UNREADABLE_THRESHOLD
        });
        let unheard = worn().filter(|client| !has_sample_key(client)).filter(|client| {
            now > STARTUP_GRACE && client.last_seen.is_none() && sessions.get(&client.id).is_none()
        });
        let refused = self.refused.iter().rev().filter(|(at, ..)| now.since(*at) < REFUSAL_DISPLAY_TIME);
        Some(LegacyStatus {
            listen: self.listen.map(|listen| listen.to_string()),
            waiting: waiting.collect::<BTreeSet<_>>().iter().map(ToString::to_string).collect(),
            sample_keys: worn().filter(has_sample_key).map(name_of).collect(),
            unreadable: unreadable.filter_map(|(id, _)| Some(known.get(id)?.name.to_string())).collect(),
            unheard: unheard.map(name_of).collect(),
            refused: refused.map(|(.., view)| view.clone()).collect(),
        })
    }

    fn has(&self, device: DeviceId) -> bool {
        self.known.borrow().contains_key(&device)
    }

    fn view(&self, device: &LegacyDevice, patient: Option<&PatientId>) -> LegacyDeviceView {
        let ConnectionStats { source, counts, .. } = self.heard.get(&device.id).cloned().unwrap_or_default();
        LegacyDeviceView {
            name: device.name.to_string(),
            id: device.id.to_string(),
            patient: patient.map(ToString::to_string),
            source: source.map(|source| source.to_string()),
            sample_key: device.key.as_ref().is_some_and(Key::is_sample),
            records: counts.records,
            replayed: counts.replayed,
            refused: counts.refused,
            last_refusal: counts.last_refusal.map(|why| why.to_string()),
        }
    }
}

/// An error from importing, assigning or removing a legacy device.
#[derive(Debug, Error)]
pub enum LegacyError {
    #[error(transparent)]
    People(#[from] PeopleError),
    #[error("no keys were imported: {0}")]
    Keys(#[from] KeyListError),
    #[error(
        "no keys were imported: {0} and {1} would have the same key, and their patients could be mixed up"
    )]
    SameKey(WearableName, WearableName),
    #[error(
        "there is no key for legacy device {0:?}; `gateway legacy list` lists the devices, and `gateway legacy import FILE` adds keys"
    )]
    Unknown(String),
}

impl From<StoreError> for LegacyError {
    fn from(error: StoreError) -> Self {
        Self::People(error.into())
    }
}

impl<'a> LegacyService<'a> {
    pub(crate) fn legacy_state(self) -> MutexGuard<'a, Legacy> {
        lock(&self.ward.legacy)
    }

    /// Records the address on which the gateway listens for legacy devices, and whether sample keys are allowed.
    pub fn open_legacy(self, listen: SocketAddr, allows_sample_keys: bool) {
        let legacy = &mut self.legacy_state();
        (legacy.listen, legacy.allows_sample_keys) = (Some(listen), allows_sample_keys);
    }

    pub fn watch_legacy(self) -> watch::Receiver<LegacyDevices> {
        self.legacy_state().known.subscribe()
    }

    pub(crate) async fn load_legacy(self) -> Result<(), StoreError> {
        let _alone = self.ward.refreshing.lock().await;
        let devices = self.ward.store.read(|view| view.legacy_devices()).await?;
        self.ward.inputs().register(devices.iter().map(|device| device.id), LEGACY);
        let known = Arc::new(devices.into_iter().map(|device| (device.id, device)).collect());
        self.legacy_state().known.send_replace(known);
        Ok(())
    }

    /// Lists the legacy devices and the status of their port.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn legacy_devices(self) -> Result<LegacyList, StoreError> {
        let paired = self.ward.overview().paired().await?;
        let (legacy, state) = (self.legacy_state(), self.ward.state());
        let status = legacy.status(&state.sessions, &paired, self.ward.now().mono).unwrap_or_default();
        let wearers = paired.owners(&state.sessions);
        let view =
            |device: &LegacyDevice| legacy.view(device, wearers.get(&ClientId::Wearable(device.id)).copied());
        let mut devices: Vec<_> =
            legacy.known.borrow().values().filter(|device| device.key.is_some()).map(view).collect();
        devices.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(LegacyList { status, devices })
    }

    /// Imports legacy device keys atomically, leaving other devices unchanged. Devices listed in `patients` are
    /// assigned, and unknown patients are admitted.
    ///
    /// # Errors
    /// See [`LegacyError`] for the possible causes.
    pub async fn import_legacy(
        self,
        keys: BTreeMap<WearableName, Key>,
        patients: BTreeMap<WearableName, PatientId>,
        by: &Actor,
    ) -> Result<ImportView, LegacyError> {
        let (now, by, allowed) = (self.ward.now().wall, by.clone(), self.legacy_state().allows_sample_keys);
        let imported = self.ward.store.write(move |ledger| {
            let mut all: BTreeMap<_, _> =
                ledger.legacy_devices()?.into_iter().map(|device| (device.name.clone(), device)).collect();
            let (mut view, mut new) = (ImportView::default(), Vec::new());
            for (name, key) in keys {
                view.sample_keys.extend((key.is_sample() && !allowed).then(|| name.to_string()));
                let fresh = || LegacyDevice {
                    id: DeviceId::from_random(random_bytes()),
                    name: name.clone(),
                    key: None,
                };
                let device = all.entry(name.clone()).or_insert_with(fresh);
                let before = device.key.replace(key);
                if before == device.key {
                    view.unchanged += 1;
                } else {
                    if before.is_some() { &mut view.changed } else { &mut view.added }.push(name.to_string());
                    new.push(device.clone());
                }
            }
            let mut telltales = BTreeMap::new();
            for LegacyDevice { name, key, .. } in all.values() {
                if let Some(other) = key.as_ref().and_then(|key| telltales.insert(key.telltale(), name)) {
                    return Ok(Err(LegacyError::SameKey(other.clone(), name.clone())));
                }
            }
            for patient in patients.values() {
                if ledger.person(patient)?.is_some_and(|person| person.discharged.is_some()) {
                    return Ok(Err(PeopleError::from(StayError::Gone { id: patient.clone() }).into()));
                }
            }
            let mut happened = Vec::new();
            for device in new {
                ledger.save_legacy_device(&device)?;
                let step = LegacyStep::Imported { by: by.clone() };
                happened.push(JournalEvent::Legacy { step, name: device.name.clone() });
                let Some(patient) = patients.get(&device.name) else { continue };
                if ledger.person(patient)?.is_none() {
                    ledger.admit(patient, now)?;
                    happened.push(stay_event(Stay::Admitted {}, patient, &by));
                }
                let assignment = KeyId::from_bytes(random_bytes());
                ledger.bind_sender(device.id, &device.name, assignment, patient, now)?;
                happened.push(assigned(&device, patient, &by));
            }
            ledger.append_events(&happened, now)?;
            Ok(Ok((view, happened)))
        });
        let (view, happened) = imported.await??;
        self.load_legacy().await?;
        for event in happened {
            if let JournalEvent::Patient { patient, .. } = &event {
                self.ward.admissions().refresh(patient).await?;
            }
            self.ward.publish(event);
        }
        self.ward.overview().paired().await?;
        Ok(view)
    }

    /// Assigns an unassigned legacy device to a patient.
    ///
    /// # Errors
    /// See [`LegacyError`] for the possible causes.
    pub async fn assign_legacy(
        self,
        name: &str,
        patient: &PatientId,
        by: &Actor,
    ) -> Result<LegacyDeviceView, LegacyError> {
        let device = self.find_legacy(name)?;
        let event = assigned(&device, patient, by);
        self.ward.inputs().assign(device.id, &device.name, patient, event, |_| Ok(())).await?;
        self.legacy_state().known.send_modify(|_| ());
        Ok(self.legacy_state().view(&device, Some(patient)))
    }

    /// Deletes an unassigned legacy device's key. Its samples are retained.
    ///
    /// # Errors
    /// See [`LegacyError`] for the possible causes.
    pub async fn remove_legacy(self, name: &str, by: &Actor) -> Result<WearableName, LegacyError> {
        let device = LegacyDevice { key: None, ..self.find_legacy(name)? };
        let (name, client, now) = (device.name.clone(), ClientId::Wearable(device.id), self.ward.now().wall);
        let removed =
            JournalEvent::Legacy { step: LegacyStep::Removed { by: by.clone() }, name: name.clone() };
        let written = self.ward.store.write(move |ledger| {
            if let Some(worn) = ledger.client(&client)? {
                return Ok(Err(PeopleError::Worn(device.name, worn.patient)));
            }
            ledger.save_legacy_device(&device)?;
            ledger.note(&removed, now)?;
            Ok(Ok(removed))
        });
        let removed = written.await??;
        self.load_legacy().await?;
        self.ward.publish(removed);
        Ok(name)
    }

    /// Finds a legacy device by name, ignoring case if the match is unique.
    fn find_legacy(self, typed: &str) -> Result<LegacyDevice, LegacyError> {
        let (known, typed) = (Arc::clone(&self.watch_legacy().borrow()), typed.trim());
        let is_alike =
            |device: &&LegacyDevice| device.key.is_some() && device.name.as_str().eq_ignore_ascii_case(typed);
        let alike: Vec<_> = known.values().filter(is_alike).collect();
        let found = alike.iter().find(|device| alike.len() == 1 || device.name.as_str() == typed);
        found
            .map(|device| (*device).clone())
            .ok_or_else(|| LegacyError::Unknown(typed.chars().take(40).collect()))
    }
}

fn assigned(device: &LegacyDevice, patient: &PatientId, by: &Actor) -> JournalEvent {
    let step = LegacyStep::Assigned { patient: patient.clone(), by: by.clone() };
    JournalEvent::Legacy { step, name: device.name.clone() }
}
