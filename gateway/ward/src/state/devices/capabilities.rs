//! What monitoring may assume about a source of readings. Rules test these capabilities, never the kind of device.

#[derive(Debug, Clone, Copy, Default)]
pub struct Capabilities {
    /// It measures the heart or breathing, so its readings show that it is on a patient.
    pub detects_contact: bool,
    /// It measures blood pressure and oxygen supply.
    pub reports_pressure: bool,
    /// A reading counts as a spot reading until a series follows.
    pub may_send_spots: bool,
    /// It rejects artefacts itself, so an extreme value needs no note of doubt.
    pub validates_values: bool,
    /// Its readings can always be forged.
    pub has_insecure_link: bool,
    pub sends_waveforms: bool,
    /// It has a login, and accepts settings and requests.
    pub accepts_commands: bool,
    pub uses_broker: bool,
}

pub(crate) const WEARABLE: Capabilities = Capabilities {
    detects_contact: true,
    reports_pressure: false,
    may_send_spots: false,
    validates_values: false,
    has_insecure_link: false,
    sends_waveforms: true,
    accepts_commands: true,
    uses_broker: false,
};
pub(crate) const LEGACY: Capabilities =
    Capabilities { detects_contact: false, has_insecure_link: true, accepts_commands: false, ..WEARABLE };
pub(crate) const MQTT_MONITOR: Capabilities = Capabilities {
    reports_pressure: true,
    may_send_spots: true,
    validates_values: true,
    sends_waveforms: false,
    uses_broker: true,
    accepts_commands: false,
    ..WEARABLE
};
