//! Message counters and location labels for MQTT monitors.

use std::{collections::BTreeMap, ops::Bound, time::Duration};

use gateway_ward::{Ward, mqtt_monitors::Device, snapshot::BEDS_PER_LOCK};
use hospital::{Bed, Refusal};
use protocol::{
    id::{DeviceId, WearableName},
    time::Monotonic,
};

use super::text::{Family, Labels};

/// The label value for devices without a key, and for locations not yet seen in a topic.
const UNKNOWN: &str = "unknown";
/// Minimum time before a device's location labels can change. The ward in a topic is not authenticated, so a broker
/// could otherwise create unlimited series, each too short-lived to trigger an alert.
const LABEL_HOLD_TIME: Duration = Duration::from_secs(600);

/// Each known device's location labels and the time when they were set.
#[derive(Debug, Default)]
pub(super) struct DeviceLocations(BTreeMap<DeviceId, (Bed, Monotonic)>);

impl DeviceLocations {
    fn update(&mut self, device: DeviceId, bed: Bed, now: Monotonic) {
        if self
            .0
            .get(&device)
            .is_none_or(|(known, since)| *known != bed && now.since(*since) >= LABEL_HOLD_TIME)
        {
            self.0.insert(device, (bed, now));
        }
    }

    /// Returns the location labels of the bed that uses `devices`.
    pub(super) fn of(&self, devices: &[DeviceId]) -> Labels {
        let known = devices.iter().find_map(|device| self.0.get(device));
        let (hospital, ward) = known.map_or((UNKNOWN, UNKNOWN), |(bed, _)| (&bed.hospital, &bed.ward));
        Labels::new("hospital", hospital).and("department", &ward.replace("ward_", "dept_")).and("ward", ward)
    }
}

pub(super) fn collect(ward: &Ward, places: &mut DeviceLocations, page: &mut Vec<Family>) {
    let mut successes = Family::new("decryption_success_total", "Encrypted readings that were accepted.");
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
        // Copy the devices in chunks, because incoming readings wait for this lock.
        let some: Vec<_> = ward
            .mqtt()
            .hospital()
            .devices
            .range((after, Bound::Unbounded))
            .take(BEDS_PER_LOCK)
            .map(copy)
            .collect();
        let Some((last, ..)) = some.last() else { break };
        after = Bound::Excluded(last.clone());
        for (name, id, last, decrypted, dropped) in some {
            let device = Labels::new("device_id", name.as_str());
            successes.add(&device, decrypted);
            fail(&device, dropped);
            if let Some((bed, _)) = last {
                places.update(id, bed, now);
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
    add(
        "encrypted_messages_total",
        "Encrypted messages from known devices, whether accepted or not.",
        encrypted,
    );
    add("plain_messages_total", "Unencrypted messages from known devices, whether accepted or not.", plain);
    // Also export a total that starts at 0. A per-device series appears only with its first failure, so Prometheus's
    // `increase` would miss that failure.
    add("vitalward_messages_dropped_total", "All messages that were dropped.", all_dropped);
}
