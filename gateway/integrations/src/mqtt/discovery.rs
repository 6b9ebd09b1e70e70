//! Home Assistant MQTT discovery. Each bed is a device with one sensor per quantity and three for its alarms.

use std::collections::BTreeMap;

use gateway_model::{
    event::readable,
    view::{PatientView, Reading},
};
use mqtt::{Delivery, Link};
use protocol::id::DoctorId;
use serde_json::{Value, json};

use super::tree::{KEYS, RHYTHM, VALID_SECONDS};

const ALARM: &str = "alarm";
/// The bed state's fields that change when a more urgent or a further urgent alarm begins while [`ALARM`] is on.
pub(super) const ALARM_PRIORITY: &str = "alarm_priority";
pub(super) const HIGH_PRIORITY_ALARMS: &str = "high_priority_alarms";
const ALARM_KEYS: [&str; 3] = [ALARM, ALARM_PRIORITY, HIGH_PRIORITY_ALARMS];

#[derive(Debug)]
pub(super) struct Discovery {
    doctor: DoctorId,
    /// The entity name and unit announced for each discovery topic on this connection. These are the only properties
    /// whose change requires a new announcement.
    announced: BTreeMap<String, (String, Option<String>)>,
}

impl Discovery {
    pub(super) fn new(doctor: &DoctorId) -> Self {
        Self { doctor: doctor.clone(), announced: BTreeMap::new() }
    }

    pub(super) fn forget(&mut self) {
        self.announced.clear();
    }

    /// Returns a bed's discovery node id. Dots are not allowed, and the escaping ensures that two beds never share an
    /// id.
    fn node(&self, patient: &str) -> String {
        let escaped = |id: &str| id.replace('-', "--").replace('_', "-u").replace('.', "-d");
        format!("vitalward_{}_{}", escaped(self.doctor.as_str()), escaped(patient))
    }

    /// Announces a bed's new or changed entities. `status` is their availability topic and `state` their state topic.
    pub(super) fn announce(&mut self, link: &mut Link, bed: &PatientView, status: &str, state: &str) {
        let node = self.node(&bed.id);
        let sensors = bed.readings.iter().filter_map(|reading| {
            let name = marked(&reading.quantity.name, std::slice::from_ref(reading));
            Some((KEYS.get(&reading.quantity.code)?.as_str(), (name, unit(&reading.quantity.unit))))
        });
        let alarms = ALARM_KEYS.map(|key| (key, (marked(&key.replace('_', " "), &bed.readings), None)));
        for (key, looks) in sensors.chain(alarms) {
            let topic = topic(&node, key);
            if self.announced.get(&topic) == Some(&looks) {
                continue;
            }
            let (name, unit) = &looks;
            let mut config = BTreeMap::from([
                ("name", json!(name)),
                ("unique_id", json!(format!("{node}_{key}"))),
                ("device", json!({"identifiers": [node], "name": format!("{} {}", self.doctor, bed.id)})),
                ("origin", json!({"name": "Vitalward", "sw_version": env!("CARGO_PKG_VERSION")})),
                ("state_topic", json!(state)),
                ("availability_topic", json!(status)),
                ("expire_after", json!(VALID_SECONDS)),
            ]);
            let own = if key == ALARM { alarm(state) } else { sensor(key, unit.as_deref()) };
            config.extend(own.into_iter().filter(|(_, value)| !value.is_null()));
            link.publish(topic.clone(), json!(config).to_string(), Delivery::Retained);
            self.announced.insert(topic, looks);
        }
    }

    /// Removes all of a bed's possible entities from Home Assistant, because it is unknown which ones an earlier run
    /// announced.
    pub(super) fn withdraw(&mut self, link: &mut Link, patient: &str) {
        let node = self.node(patient);
        for topic in KEYS.values().map(String::as_str).chain(ALARM_KEYS).map(|key| topic(&node, key)) {
            self.announced.remove(&topic);
            link.publish(topic, "", Delivery::Retained);
        }
    }
}

fn topic(node: &str, key: &str) -> String {
    let component = if key == ALARM { "binary_sensor" } else { "sensor" };
    format!("homeassistant/{component}/{node}/{key}/config")
}

fn sensor(key: &str, unit: Option<&str>) -> [(&'static str, Value); 4] {
    // For a missing value the template renders `None`, which Home Assistant shows as unknown.
    let template = match key {
        RHYTHM => "{{ (value_json.rhythm or {}).get('finding') }}".into(),
        ALARM_PRIORITY | HIGH_PRIORITY_ALARMS => ["{{ value_json.", key, " }}"].concat(),
        _ => ["{{ value_json.readings.get('", key, "', {}).get('value') }}"].concat(),
    };
    [
        ("value_template", json!(template)),
        ("unit_of_measurement", json!(unit)),
        ("device_class", json!((unit == Some("°C")).then_some("temperature"))),
        ("state_class", json!((key != RHYTHM && key != ALARM_PRIORITY).then_some("measurement"))),
    ]
}

fn alarm(state: &str) -> [(&'static str, Value); 4] {
    [
        ("value_template", json!("{{ 'ON' if value_json.alarms else 'OFF' }}")),
        ("device_class", json!("problem")),
        ("json_attributes_topic", json!(state)),
        (
            "json_attributes_template",
            json!("{{ {'alarms': value_json.alarms, 'without': value_json.without} | tojson }}"),
        ),
    ]
}

/// Appends SIMULATED and the data's origin to an entity name, the only text that every dashboard card shows beside a
/// value.
fn marked(name: &str, readings: &[Reading]) -> String {
    let origin = readings.iter().find_map(|reading| reading.origin.as_deref());
    let simulated = readings.iter().any(|reading| reading.simulated).then_some("SIMULATED");
    let marks: Vec<&str> = simulated.into_iter().chain(origin).collect();
    if marks.is_empty() { name.to_owned() } else { format!("{name} ({})", marks.join(", ")) }
}

/// Converts a UCUM unit to its usual display form.
fn unit(ucum: &str) -> Option<String> {
    match ucum {
        "[g]" => Some("g".into()),
        _ if ucum == "1" || ucum.starts_with('{') => None,
        _ => Some(readable(ucum).into()),
    }
}

#[cfg(test)]
mod tests {
    use protocol::vitals::KnownQuantity;

    use super::*;

    #[test]
    fn sensor_units_are_human_readable() {
        let mut all = KnownQuantity::ALL.iter().filter_map(|known| unit(known.unit));
        assert_eq!(all.find(|unit| unit.contains(['[', '{', '*'])), None);
        assert_eq!(unit(KnownQuantity::SYSTOLIC.unit).unwrap(), "mmHg");
        assert_eq!(unit(KnownQuantity::ANOMALY_SCORE.unit), None);
    }

    #[test]
    fn the_rhythm_is_a_text_sensor() {
        let config = BTreeMap::from(sensor(RHYTHM, None));
        assert!(
            config["state_class"].is_null() && config["value_template"].to_string().contains("'finding'")
        );
    }
}
