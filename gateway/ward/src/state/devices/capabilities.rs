//! What monitoring may assume about a source of readings. Rules test these capabilities, never the kind of device.

#[derive(Debug, Clone, Copy, Default)]
pub struct Capabilities {
    /// The source measures the heart or breathing, so its readings show that it is on a patient.
    pub detects_contact: bool,
    /// The source reports blood pressure and supplemental oxygen.
    pub reports_pressure: bool,
    /// The source may send single measurements, so a reading counts as a spot reading until a series follows.
    pub may_send_spots: bool,
    /// The source rejects artefacts itself, so its extreme values are not flagged as doubtful.
    pub validates_values: bool,
    /// The source's link is unauthenticated, so its readings can be forged.
    pub has_insecure_link: bool,
    pub sends_waveforms: bool,
    /// The source logs in, and accepts settings and requests.
    pub accepts_commands: bool,
    pub uses_broker: bool,
    pub uses_hl7: bool,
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
    uses_hl7: false,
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
pub(crate) const HL7_MONITOR: Capabilities =
    Capabilities { uses_broker: false, uses_hl7: true, ..MQTT_MONITOR };
pub(crate) const SINGLE_READINGS: Capabilities = Capabilities { uses_broker: false, ..MQTT_MONITOR };
