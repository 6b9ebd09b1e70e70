//! Sources of readings: what each has reported about itself, what it can do, and which patient wears it.

pub(crate) mod capabilities;
mod clones;
pub(crate) mod device;
pub(crate) mod ecg;
mod strips;
pub(crate) mod update;
mod uptime;
mod waveforms;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use gateway_store::clients::EnrolledClient;
use protocol::{
    cadence::Cadence,
    id::{ClientId, DeviceId, PatientId, Seq},
    time::{Monotonic, Now, UnixMillis},
    vitals::Sample,
};

use self::{
    capabilities::{Capabilities, WEARABLE},
    device::Device,
    ecg::Recordings,
};
use super::{IdMap, sessions::Sessions};

/// A device without a login counts as missing if it has sent nothing this long after being assigned to a patient.
const FIRST_CONTACT_TIMEOUT: Duration = Duration::from_secs(300);

/// A device that is assigned to a patient.
#[derive(Debug, Clone)]
pub(crate) struct AssignedDevice {
    pub(crate) device: DeviceId,
    name: Option<String>,
    /// Whether the device has ever connected, or is overdue for its first connection.
    pub(crate) was_here: bool,
}

impl AssignedDevice {
    pub(crate) fn display_name(&self) -> String {
        self.name.clone().unwrap_or_else(|| self.device.to_string().chars().take(8).collect())
    }
}

type Assignments = BTreeSet<(PatientId, DeviceId)>;

#[derive(Debug, Default)]
pub(crate) struct Devices {
    known: IdMap<DeviceId, Box<Device>>,
    /// The capabilities of all sources other than Vitalward wearables.
    capabilities: IdMap<DeviceId, Capabilities>,
    worn: IdMap<PatientId, Vec<AssignedDevice>>,
    /// The reverse of `worn`.
    wearers: BTreeMap<DeviceId, PatientId>,
    /// Each device's former patients, with the `version` in which the assignment ended.
    former_wearers: IdMap<DeviceId, BTreeMap<PatientId, u64>>,
    is_loaded: bool,
    /// Counts the changes of assignments. `changed_in` has the version of each device's last one.
    version: u64,
    changed_in: IdMap<DeviceId, u64>,
    overdue: BTreeSet<DeviceId>,
    recordings: Recordings,
    /// The names of the sources that may be measuring another person than their patient.
    pub(crate) doubted: BTreeMap<DeviceId, String>,
    /// The periods of gaps that are not stored yet, by their first sequence number. The store cannot compute them for a
    /// source that has no uptime counter.
    pub(crate) lost_periods: BTreeMap<(DeviceId, Seq), [UnixMillis; 2]>,
}

impl Devices {
    pub(crate) fn get(&self, device: &DeviceId) -> Option<&Device> {
        self.known.get(device).map(Box::as_ref)
    }

    pub(crate) fn entry(&mut self, device: DeviceId, now: Monotonic) -> &mut Device {
        self.known.entry(device).or_insert_with(|| Device::new(now).into())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&DeviceId, &Device)> {
        self.known.iter().map(|(id, device)| (id, &**device))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&DeviceId, &mut Device)> {
        self.known.iter_mut().map(|(id, device)| (id, &mut **device))
    }

    pub(crate) fn register(
        &mut self,
        devices: impl IntoIterator<Item = DeviceId>,
        capabilities: Capabilities,
    ) {
        self.capabilities.extend(devices.into_iter().map(|device| (device, capabilities)));
    }

    pub(crate) fn capabilities(&self, device: DeviceId) -> Capabilities {
        self.capabilities.get(&device).copied().unwrap_or(WEARABLE)
    }

    pub(crate) fn only_sends(&self, device: DeviceId) -> bool {
        !self.capabilities(device).accepts_commands
    }

    pub(crate) fn cadence(&self, device: DeviceId) -> Cadence {
        self.get(&device).map_or(Cadence::UNTOLD, Device::cadence)
    }

    /// Estimates the time of a sample that has no timestamp, from its device's uptime.
    pub(crate) fn date(&self, device: DeviceId, sample: &Sample, now: Now) -> Option<UnixMillis> {
        self.get(&device)?.date(sample, now)
    }

    pub(crate) fn set_kept_live(&mut self, device: DeviceId, kept_live: bool) {
        self.known.entry(device).and_modify(|device| device.kept_live = kept_live);
    }

    /// The connected devices whose upload has become overdue since the last call.
    pub(crate) fn newly_overdue(&mut self, sessions: &Sessions, now: Monotonic) -> BTreeSet<DeviceId> {
        let late = self.iter().filter(|(id, device)| device.is_overdue(now) && sessions.is_connected(**id));
        let late = late.map(|(id, _)| *id).collect();
        let before = std::mem::replace(&mut self.overdue, late);
        &self.overdue - &before
    }

    pub(crate) fn worn_by(&self, patient: &PatientId) -> &[AssignedDevice] {
        self.worn.get(patient).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn wears(&self, patient: &PatientId, device: DeviceId) -> bool {
        self.worn_by(patient).iter().any(|worn| worn.device == device)
    }

    /// Whether one of a patient's devices has a capability.
    pub(crate) fn wears_any(&self, patient: &PatientId, has: impl Fn(Capabilities) -> bool) -> bool {
        self.worn_by(patient).iter().any(|worn| has(self.capabilities(worn.device)))
    }

    pub(crate) fn worn_devices(&self) -> impl Iterator<Item = (&PatientId, DeviceId)> {
        self.worn.iter().flat_map(|(patient, worn)| worn.iter().map(move |worn| (patient, worn.device)))
    }

    pub(crate) fn wearer(&self, device: DeviceId) -> Option<&PatientId> {
        self.wearers.get(&device)
    }

    /// Whether a device was taken from this patient, and not given back.
    pub(crate) fn was_taken_from(&self, patient: &PatientId, device: DeviceId) -> bool {
        self.former_wearers.get(&device).is_some_and(|all| all.contains_key(patient))
            && self.wearer(device) != Some(patient)
    }

    pub(crate) fn wearers(&self) -> BTreeMap<DeviceId, PatientId> {
        self.wearers.clone()
    }

    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    fn mark_changed(&mut self, device: DeviceId) {
        self.version += 1;
        self.changed_in.insert(device, self.version);
    }

    pub(super) fn assign(&mut self, patient: &PatientId, device: DeviceId, name: Option<String>) {
        self.mark_changed(device);
        self.wearers.insert(device, patient.clone());
        if !self.wears(patient, device) {
            self.worn.entry(patient.clone()).or_default().push(AssignedDevice {
                device,
                name,
                was_here: false,
            });
        }
    }

    pub(super) fn unassign(&mut self, patient: &PatientId, device: DeviceId) {
        self.worn.get_mut(patient).into_iter().for_each(|worn| worn.retain(|worn| worn.device != device));
        self.version += 1;
        self.former_wearers.entry(device).or_default().insert(patient.clone(), self.version);
        // Without a wearer, the assignment may be stored but not yet applied.
        if self.wearer(device).is_none_or(|wearer| wearer == patient) {
            self.mark_changed(device);
            self.wearers.remove(&device);
        }
    }

    /// Whether the device's assignment to this patient has ended since `version`.
    pub(crate) fn was_unassigned_since(&self, version: u64, patient: &PatientId, device: DeviceId) -> bool {
        self.former_wearers.get(&device).and_then(|all| all.get(patient)) > Some(&version)
    }

    /// Replaces the device assignments and returns those added and removed. The first load reports none as added.
    /// `version` is from before the clients were read. They may lack later changes, so those stay.
    pub(super) fn load<'a>(
        &mut self,
        clients: impl Iterator<Item = &'a EnrolledClient>,
        version: u64,
        now: UnixMillis,
    ) -> [Assignments; 2] {
        let is_newer = |device: DeviceId| self.changed_in.get(&device) > Some(&version);
        let (mut added, mut removed) = (Assignments::new(), Assignments::new());
        self.worn.retain(|patient, worn| {
            removed.extend(
                worn.extract_if(.., |one| !is_newer(one.device)).map(|one| (patient.clone(), one.device)),
            );
            !worn.is_empty()
        });
        for client in clients {
            let ClientId::Wearable(device) = client.id else { continue };
            if is_newer(device) {
                continue;
            }
            let assignment = (client.patient.clone(), device);
            if !removed.remove(&assignment) && self.is_loaded {
                added.insert(assignment);
            }
            let was_here = client.last_seen.is_some()
                || client.only_sends() && now.since(client.paired_at) > FIRST_CONTACT_TIMEOUT;
            let name = client.name.as_ref().map(ToString::to_string);
            self.worn.entry(client.patient.clone()).or_default().push(AssignedDevice {
                device,
                name,
                was_here,
            });
        }
        self.wearers = self.worn_devices().map(|(patient, device)| (device, patient.clone())).collect();
        added.iter().for_each(|(_, device)| self.mark_changed(*device));
        self.is_loaded = true;
        [added, removed]
    }
}
