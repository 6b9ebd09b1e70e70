//! Publishes the topics of the legacy devices' original server: one topic per value, with a bare number as payload.

use gateway_store::legacy::LegacyConnection;
use mqtt::{Delivery, Link};
use protocol::{
    id::WearableName,
    vitals::{KnownQuantity, Sample},
};

use super::settings::Broker;

/// Topics in publishing order. A leading slash is used only with the `double_slash` setting.
const VALUES: [(&str, KnownQuantity); 7] = [
    ("Physiological_Data/Temperature", KnownQuantity::BODY_TEMPERATURE),
    ("Physiological_Data/Pulse_Signal", KnownQuantity::RAW_PULSE),
    ("Physiological_Data/Accelerometer/x", KnownQuantity::ACCELERATION_X),
    ("Physiological_Data/Accelerometer/y", KnownQuantity::ACCELERATION_Y),
    ("Physiological_Data/Accelerometer/z", KnownQuantity::ACCELERATION_Z),
    ("/Internal_Device_Data/Temperature/MCU", KnownQuantity::MCU_TEMPERATURE),
    ("/Internal_Device_Data/Temperature/MPU", KnownQuantity::IMU_TEMPERATURE),
];
/// Addresses are published with a connection's first record, and then once per this many records.
const ADDRESSES_EVERY: u64 = 50;

/// A legacy device's name and the connection on which a record arrived.
pub(super) type Source = (WearableName, LegacyConnection);

pub(super) fn publish(link: &mut Link, broker: &Broker, (name, connection): &Source, sample: &Sample) {
    let mut publish = |leaf: &str, payload: String| {
        let leaf = if broker.double_slash { leaf } else { leaf.trim_start_matches('/') };
        link.publish(["Pico/", name.as_str(), "/", leaf].concat(), payload, Delivery::Passing);
    };
    for (leaf, known) in &VALUES {
        let quantity = sample.quantities.iter().find(|quantity| quantity.code == known.code);
        if let Some(measured) = quantity.and_then(|quantity| quantity.reading.ok()) {
            publish(leaf, measured.value.to_string());
        }
    }
    if broker.addresses && sample.seq.0.saturating_sub(connection.first.0).is_multiple_of(ADDRESSES_EVERY) {
        publish("Ip_address", connection.source.ip().to_canonical().to_string());
        publish("Port_address", connection.source.port().to_string());
        publish("Internal_Server/Ip_address", connection.server.ip().to_canonical().to_string());
        publish("Internal_Server/Port_address", connection.server.port().to_string());
    }
}
