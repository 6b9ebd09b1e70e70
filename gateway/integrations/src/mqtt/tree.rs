//! The `ward` and `home-assistant` topic layouts: history from the store, and current bed states from the ward's
//! snapshot.
//!
//! Topics contain only ids and fixed words, never text from a device. Bed and alarm fields are selected individually,
//! because their views include patient and staff names.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use alarms::{Priority, Step};
use gateway_model::{
    event::rfc3339,
    journal::{Entry, JournalEvent, RecordStep, Stay},
    view::{AlarmView, PatientView, Reading},
};
use gateway_store::{exclusions::stream_row, vitals::StoredSample};
use mqtt::{Delivery, LastWill, Link, QoS};
use protocol::{
    credential::GatewayIdentity,
    id::PatientId,
    reading::Method,
    time::UnixMillis,
    vitals::{Code, KnownQuantity},
};
use serde_json::{Value, json};

use super::{
    discovery::{ALARM_PRIORITY, Discovery, HIGH_PRIORITY_ALARMS},
    settings::Topics,
};

/// How long a published bed state is valid: three publishing intervals.
pub(super) const VALID_SECONDS: u64 = 15;
/// The heart rhythm's key. The rhythm is text, so a bed state lists it separately from the numeric readings.
pub(super) const RHYTHM: &str = KnownQuantity::RHYTHM.name;
pub(super) const ONLINE: &str = "online";
pub(super) const OFFLINE: &str = "offline";

/// Maps quantity codes to bed state keys such as `heart_rate` and `spo2`. The raw pulse is excluded because it is a
/// waveform.
pub(super) static KEYS: LazyLock<BTreeMap<String, String>> = LazyLock::new(|| {
    let known = KnownQuantity::ALL.iter().filter(|known| known.code != KnownQuantity::RAW_PULSE.code);
    known
        .map(|known| (Code::from(known.code).to_string(), known.name.to_lowercase().replace(' ', "_")))
        .collect()
});

/// The publishing state of a topic layout, which persists across reconnections.
#[derive(Debug)]
pub(super) struct TopicTree {
    root: String,
    discovery: Option<Discovery>,
    /// Patients for whom the broker may retain messages from this run. Those of earlier runs are cleared by their
    /// discharge events in the journal.
    pub(super) beds: BTreeSet<PatientId>,
}

impl TopicTree {
    /// Returns `None` for the `pico` layout, which has no bed or alarm topics.
    pub(super) fn new(topics: Topics, identity: &GatewayIdentity) -> Option<Self> {
        let (root, discovery) = match topics {
            Topics::Pico => return None,
            Topics::Ward => (format!("vitalward/{}", identity.doctor), None),
            Topics::HomeAssistant => {
                (format!("vitalward-ha/{}", identity.doctor), Some(Discovery::new(&identity.doctor)))
            }
        };
        Some(Self { root, discovery, beds: BTreeSet::new() })
    }

    fn status_topic(&self) -> String {
        format!("{}/status", self.root)
    }

    fn state_topic(&self, patient: &str) -> String {
        format!("{}/beds/{patient}/state", self.root)
    }

    /// Resets discovery for a new connection, since the broker may have lost its retained messages, and returns the
    /// last will.
    pub(super) fn begin(&mut self) -> LastWill {
        if let Some(discovery) = &mut self.discovery {
            discovery.forget();
        }
        LastWill::new(self.status_topic(), OFFLINE, QoS::AtLeastOnce, true)
    }

    pub(super) fn status(&self, link: &mut Link, status: &str) {
        link.publish(self.status_topic(), status, Delivery::Retained);
    }

    /// Publishes a sample in the JSON format of `gateway follow`.
    pub(super) fn sample(&self, link: &mut Link, stored: &StoredSample, is_in_error: bool) {
        let topic = format!("{}/beds/{}/samples", self.root, stored.patient);
        link.publish(
            topic,
            serde_json::to_vec(&stream_row(stored, is_in_error)).unwrap_or_default(),
            Delivery::Queued,
        );
    }

    pub(super) fn publish_event(&mut self, link: &mut Link, Entry { n, time, happening }: &Entry) {
        match happening {
            // Skip notification results, which do not change the alarm's state.
            JournalEvent::Alarm { step: Step::Told { .. } | Step::NotTold { .. }, .. } => {}
            JournalEvent::Alarm { alarm, patient, condition, priority, step } => {
                let payload = json!({
                    "n": n, "time": rfc3339(*time), "alarm": alarm, "patient": patient,
                    "condition": condition, "priority": priority, "step": json!(step).get("step"),
                });
                link.publish(format!("{}/alarms", self.root), payload.to_string(), Delivery::Queued);
            }
            JournalEvent::RecordEntry {
                patient,
                step: step @ (RecordStep::WrongPatient { .. } | RecordStep::ReadingsRestored { .. }),
                ..
            } => {
                let payload = json!({"n": n, "time": rfc3339(*time), "patient": patient, "correction": step});
                let topic = format!("{}/beds/{patient}/corrections", self.root);
                link.publish(topic, payload.to_string(), Delivery::Queued);
            }
            JournalEvent::Patient { step: Stay::Discharged { .. }, patient, .. } => self.clear(link, patient),
            _ => {}
        }
    }

    /// Clears all of a bed's retained messages.
    pub(super) fn clear(&mut self, link: &mut Link, patient: &PatientId) {
        match &mut self.discovery {
            Some(discovery) => discovery.withdraw(link, patient.as_str()),
            None => link.publish(self.state_topic(patient.as_str()), "", Delivery::Retained),
        }
    }

    pub(super) fn bed(&mut self, link: &mut Link, bed: &PatientView, now: UnixMillis) {
        let (status, topic) = (self.status_topic(), self.state_topic(&bed.id));
        let delivery = match &mut self.discovery {
            Some(discovery) => {
                discovery.announce(link, bed, &status, &topic);
                // Do not retain the state: Home Assistant would treat an old one as current.
                Delivery::Passing
            }
            None => Delivery::Retained,
        };
        link.publish(topic, state(bed, now).to_string(), delivery);
    }
}

fn state(bed: &PatientView, now: UnixMillis) -> Value {
    let known =
        |one: &Reading| Some((KEYS.get(&one.quantity.code).filter(|key| *key != RHYTHM)?, reading(one, now)));
    let alarm = |AlarmView { alarm, condition, priority, state, since, origin, .. }: &AlarmView| {
        json!({
            "alarm": alarm, "condition": condition, "priority": priority,
            "state": state, "since": since, "origin": origin,
        })
    };
    let priorities = || bed.needs.iter().map(|alarm| alarm.priority);
    json!({
        "patient": bed.id,
        "time": rfc3339(now),
        "valid_until": rfc3339(UnixMillis(now.0 + VALID_SECONDS * 1_000)),
        "without": bed.without,
        "rhythm": bed.rhythm,
        "readings": bed.readings.iter().filter_map(known).collect::<BTreeMap<_, _>>(),
        "alarms": bed.needs.iter().map(alarm).collect::<Vec<_>>(),
        ALARM_PRIORITY: priorities().max().map_or_else(|| json!("no_alarm"), |highest| json!(highest)),
        HIGH_PRIORITY_ALARMS: priorities().filter(|priority| *priority == Priority::High).count(),
    })
}

/// Formats a reading as JSON. A stale, replayed or implausible value is null, so that no subscriber can use it by
/// overlooking a flag.
fn reading(reading: &Reading, now: UnixMillis) -> Value {
    let measured = match reading.quantity.measured() {
        _ if !reading.current => Err(Some("stale")),
        _ if !reading.simulated && reading.origin == Some(Method::REPLAYED.to_string()) => {
            Err(Some("replayed"))
        }
        Some(measured) if measured.plausible => Ok(measured),
        Some(_) => Err(Some("implausible")),
        None => Err(reading.quantity.reason()),
    };
    json!({
        "value": measured.ok().map(|measured| measured.value),
        "reason": measured.err(),
        "unit": reading.quantity.unit,
        "quality": measured.ok().and_then(|measured| measured.quality),
        "time": reading.limit_ms.map(|_| rfc3339(UnixMillis(now.0.saturating_sub(reading.age_ms)))),
        "origin": reading.origin,
        "simulated": reading.simulated,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_urgent_alarm_changes_the_alarm_summary() {
        let mut bed = PatientView { needs: Vec::new(), ..gateway_model::fixtures::fibrillating() };
        assert_eq!(state(&bed, UnixMillis(0))[ALARM_PRIORITY], "no_alarm");
        for (added, highest, count) in
            [("low", "low", 0), ("high", "high", 1), ("high", "high", 2), ("medium", "high", 2)]
        {
            let alarm = json!({
                "alarm": 1, "condition": "help", "priority": added, "state": "on", "since": "", "for_ms": 0, "text": "",
            });
            bed.needs.push(serde_json::from_value(alarm).unwrap());
            let state = state(&bed, UnixMillis(0));
            assert!(state[ALARM_PRIORITY] == highest && state[HIGH_PRIORITY_ALARMS] == count, "{state}");
        }
    }

    #[test]
    fn bed_state_lists_the_rhythm_separately_from_readings() {
        let state = state(&gateway_model::fixtures::fibrillating(), UnixMillis(0));
        assert_eq!(state["rhythm"]["finding"], "ventricular fibrillation");
        assert_eq!(Vec::from_iter(state["readings"].as_object().unwrap().keys()), ["heart_rate"]);
    }
}
