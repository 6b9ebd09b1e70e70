//! What became of the messages of a hospital's devices, and where those devices are.

use std::{collections::BTreeMap, ops::Bound, time::Duration};

use gateway_ward::{Ward, hospital::Device, snapshot::AT_ONCE};
use hospital::{Bed, Refusal};
use protocol::{
    id::{DeviceId, WearableName},
    time::Monotonic,
};

use super::text::{Family, Labels};

/// For all devices without a key, and for a place that no topic has told.
const UNKNOWN: &str = "unknown";
/// For so long a device keeps its labels. The ward in a topic is not sealed: a broker that changed it with every message would make
/// series without end, none of them old enough for an alert.
const STAY: Duration = Duration::from_secs(600);

/// The labels of each device that was heard, and since when it has them.
#[derive(Debug, Default)]
pub(super) struct Places(BTreeMap<DeviceId, (Bed, Monotonic)>);

impl Places {
    fn learn(&mut self, device: DeviceId, bed: Bed, now: Monotonic) {
        if self.0.get(&device).is_none_or(|(known, since)| *known != bed && now.since(*since) >= STAY) {
            self.0.insert(device, (bed, now));
        }
    }

    /// Of the bed with these devices.
    pub(super) fn of(&self, devices: &[DeviceId]) -> Labels {
        let known = devices.iter().find_map(|device| self.0.get(device));
        let (hospital, ward) = known.map_or((UNKNOWN, UNKNOWN), |(bed, _)| (&bed.hospital, &bed.ward));
        Labels::new("hospital", hospital).and("department", &ward.replace("ward_", "dept_")).and("ward", ward)
    }
}

pub(super) fn collect(ward: &Ward, places: &mut Places, page: &mut Vec<Family>) {
    let mut successes = Family::new("decryption_success_total", "Sealed readings that were taken.");
    let mut failures = Family::new("decryption_failure_total", "Messages that were dropped.");
    let mut all_dropped = 0;
    let mut fail = |device: &Labels, dropped: BTreeMap<Refusal, u64>| {
        for (reason, count) in dropped {
            failures.add(&device.and("reason", &reason.name()), count);
            all_dropped += count;
        }
    };
    let copy = |(name, Device { stored, heard, .. }): (&WearableName, &Device)| {
        (name.clone(), stored.id, heard.last.clone(), heard.decrypted, heard.dropped.clone())
    };
    let (mut after, now) = (Bound::<WearableName>::Unbounded, ward.now().mono);
    loop {
        // Readings wait for this lock.
        let some: Vec<_> =
            ward.mqtt().hospital().devices.range((after, Bound::Unbounded)).take(AT_ONCE).map(copy).collect();
        let Some((last, ..)) = some.last() else { break };
        after = Bound::Excluded(last.clone());
        for (name, id, last, decrypted, dropped) in some {
            let device = Labels::new("device_id", name.as_str());
            successes.add(&device, decrypted);
            fail(&device, dropped);
            if let Some((bed, _)) = last {
                places.learn(id, bed, now);
            }
        }
    }
    let (strangers, encrypted, plain) = {
        let hospital = ward.mqtt().hospital();
        (hospital.strangers.clone(), hospital.encrypted, hospital.plain)
    };
    fail(&Labels::new("device_id", UNKNOWN), strangers);
    page.extend([successes, failures]);
    let mut add = |name, help, value| page.push(Family::single(name, help, value));
    add("encrypted_messages_total", "Sealed envelopes of known devices, taken or not.", encrypted);
    add("plain_messages_total", "Plain envelopes of known devices, taken or not.", plain);
    // A series of failures begins with its first, which `increase` cannot see. This one begins at 0.
    add("vitalward_messages_dropped_total", "All messages that were dropped.", all_dropped);
}
