//! MQTT monitors, which send encrypted vital signs through a broker. The ward treats each as a wearable without a
//! login.
//!
//! Administrators manage the device keys. Each message is either decrypted or counted as dropped. Its device is then
//! given a patient and a session, and its values are displayed and stored.

mod assignment;
mod backlog;
mod decryption;
mod drops;
mod intake;
mod keys;
mod latencies;
mod loss;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::MutexGuard,
    time::Duration,
};

use gateway_model::{storage::StoreHealth, view::HospitalStatus};
use gateway_store::{
    StoreError,
    hospital::{HospitalDevice, KeyNumber, ReplayWindowUpdate},
};
use hospital::{Bed, Refusal, replay::Window};
use host::lock;
use protocol::{
    cadence::Cadence,
    id::{DeviceId, WearableName},
    time::{Monotonic, UnixMillis},
};

pub use self::keys::{GRACE, KeyChange, KeyError};
use self::{assignment::Session, backlog::Backlog, drops::Drops, latencies::Latencies, loss::Delivery};
use crate::{services::MqttService, state::devices::capabilities::MQTT_MONITOR};

/// After a device has been silent for this long, only its latest replay marker is retained.
const REPLAY_MARK_RETENTION: Duration = Duration::from_secs(24 * 3_600);

/// An MQTT broker that delivers monitor messages.
#[derive(Debug, Clone)]
pub struct Source {
    pub url: String,
    /// How often this broker's devices send readings.
    pub cadence: Cadence,
    /// The devices that take spot checks. The messages cannot tell them from a monitor that has failed.
    pub spot_devices: Vec<WearableName>,
}

/// A raw message from the MQTT broker.
#[derive(Debug, Clone, Copy)]
pub struct Message<'a> {
    pub topic: &'a [u8],
    pub payload: &'a [u8],
    /// Whether the broker flagged the message as a possible redelivery.
    pub is_repeat: bool,
    pub arrived: UnixMillis,
}

/// The state of all MQTT monitors. It has its own lock, so that invalid messages cannot delay alarms. Take this lock
/// before the ward's.
#[derive(Debug, Default)]
pub struct MqttMonitors {
    pub devices: BTreeMap<WearableName, Device>,
    sessions: BTreeMap<WearableName, Session>,
    windows: BTreeMap<KeyNumber, Window>,
    drops: Drops,
    /// The number of gaps found in the monitors' readings since start-up.
    gaps: u64,
    pub(crate) backlog: Backlog,
    /// Dropped messages from unknown devices since start-up, by reason.
    pub strangers: BTreeMap<Refusal, u64>,
    /// Encrypted messages from known devices since start-up, whether accepted or dropped.
    pub encrypted: u64,
    pub plain: u64,
    pub latencies: Latencies,
}

#[derive(Debug)]
pub struct Device {
    pub stored: HospitalDevice,
    pub heard: MessageStats,
    /// Whether the device has sent a message and was found to have no assigned patient.
    is_nobodys: bool,
}

/// A device's message statistics since start-up.
#[derive(Debug, Default)]
pub struct MessageStats {
    /// The bed and arrival time of the device's last valid message.
    pub last: Option<(Bed, UnixMillis)>,
    /// The number of accepted messages. `decrypted` counts those that were encrypted.
    taken: u64,
    pub decrypted: u64,
    pub dropped: BTreeMap<Refusal, u64>,
    /// The key that decrypted the last message.
    key: Option<KeyNumber>,
    delivery: Delivery,
}

impl MqttMonitors {
    /// The devices whose key is not revoked, and whether each has ever sent a message.
    pub(crate) fn active_devices(&self) -> Vec<(DeviceId, bool)> {
        let stored = self.devices.values().map(|device| &device.stored);
        stored
            .filter(|stored| stored.revoked.is_none())
            .map(|stored| (stored.id, stored.hospital.is_some()))
            .collect()
    }

    fn upsert_device(&mut self, stored: HospitalDevice) {
        self.drops.mark_fixed(&stored.name);
        let heard = self.devices.remove(&stored.name).map(|known| known.heard).unwrap_or_default();
        self.devices.insert(stored.name.clone(), Device { stored, heard, is_nobodys: false });
    }

    /// Removes and returns obsolete replay markers: all those of unusable keys, and all but the latest of long-silent
    /// devices.
    fn prune_marks(&mut self, now: UnixMillis) -> Vec<ReplayWindowUpdate> {
        let usable =
            self.devices.values().map(|device| &device.stored).filter(|stored| stored.revoked.is_none());
        let keys: BTreeSet<_> =
            usable.flat_map(|stored| stored.old.iter().chain([&stored.key])).map(|key| key.0).collect();
        let dead = self.windows.extract_if(.., |key, _| !keys.contains(key));
        let mut all: Vec<_> = dead.map(|(key, window)| (key, window.into_marks())).collect();
        all.extend(
            self.windows
                .iter_mut()
                .map(|(key, window)| (*key, window.forget_older(REPLAY_MARK_RETENTION, now))),
        );
        let some = all.into_iter().filter(|(_, forgotten)| !forgotten.is_empty());
        some.map(|(key, forgotten)| ReplayWindowUpdate { key, new: None, forgotten }).collect()
    }
}

impl<'a> MqttService<'a> {
    pub fn hospital(self) -> MutexGuard<'a, MqttMonitors> {
        lock(&self.ward.hospital)
    }

    /// Loads the MQTT monitors and their replay windows at start-up.
    pub(crate) async fn load_monitors(self) -> Result<(), StoreError> {
        let (devices, windows) =
            self.ward.store.read(|view| Ok((view.hospital_devices()?, view.replay_windows()?))).await?;
        self.hospital().windows = windows;
        self.register_devices(devices);
        Ok(())
    }

    /// Reloads the named devices after a change. Reloads are serialised, so the later one wins.
    pub(crate) async fn reload_devices(
        self,
        names: Vec<WearableName>,
    ) -> Result<Vec<HospitalDevice>, StoreError> {
        let _alone = self.ward.seating.lock().await;
        let read = self.ward.store.read(move |view| {
            names.iter().filter_map(|name| view.hospital_device(name).transpose()).collect()
        });
        let devices: Vec<_> = read.await?;
        self.register_devices(devices.clone());
        Ok(devices)
    }

    fn register_devices(self, devices: Vec<HospitalDevice>) {
        self.ward.inputs().register(devices.iter().map(|device| device.id), MQTT_MONITOR);
        let mut hospital = self.hospital();
        devices.into_iter().for_each(|device| hospital.upsert_device(device));
    }

    /// Periodically closes finished sessions, reports dropped messages and prunes replay markers. Never returns.
    pub async fn run_upkeep(self) {
        let often = async {
            loop {
                self.end_hospital_sessions();
                self.publish_drops();
                tokio::time::sleep(crate::TICK).await;
            }
        };
        let seldom = async {
            loop {
                self.prune_replay_marks().await;
                tokio::time::sleep(REPLAY_MARK_RETENTION / 24).await;
            }
        };
        tokio::join!(often, seldom);
    }

    pub(crate) async fn prune_replay_marks(self) {
        let _alone = self.ward.taking.lock().await;
        let marks = self.hospital().prune_marks(self.ward.now().wall);
        // If this write fails, the stored markers are pruned after the next start.
        let saved = self
            .ward
            .store
            .write(move |ledger| marks.iter().try_for_each(|marks| ledger.update_replay_window(marks)));
        saved.await.ok();
    }

    /// Returns the status of the MQTT monitors, or `None` if there is neither a subscription nor an active key.
    pub(crate) fn hospital_status(self, now: Monotonic) -> Option<HospitalStatus> {
        let subscribed = self.ward.state().health.has_subscriptions();
        let hospital = self.hospital();
        let is_storing = *self.ward.store.health().borrow() == StoreHealth::Ok;
        let keys = hospital.active_devices().len();
        let those = |is_so: fn(&Session) -> bool| {
            let matching = hospital.sessions.iter().filter(|(_, session)| is_so(session));
            matching.map(|(name, _)| name.clone()).collect()
        };
        let sending = hospital.sessions.values().filter(|session| now.since(session.heard) <= session.limit);
        let lacks_bed =
            |device: &&Device| device.is_nobodys && device.stored.hospital.is_none() && !is_storing;
        let without_bed = hospital.devices.values().filter(lacks_bed);
        (subscribed || keys > 0).then(|| HospitalStatus {
            subscribed,
            keys,
            sending: sending.count(),
            late: those(|session| session.is_late),
            undated: those(|session| session.is_undated),
            without_bed: without_bed.map(|device| device.stored.name.clone()).collect(),
            dropped: hospital.drops.view(now),
            gaps: hospital.gaps,
        })
    }
}
