//! What patients' own screens are told of their devices, so that whoever wears one sees that it is heard.

use std::time::Duration;

use protocol::{
    id::{ClientId, PatientId},
    own::OwnVitals,
    time::Now,
    vitals::KnownQuantity,
};

use crate::{State, Ward, beds::Newest, roster::Outbound};

/// How often a patient's screen is told.
pub(crate) const INTERVAL: Duration = Duration::from_secs(5);

/// The signs that say something to a patient.
const SIGNS: [KnownQuantity; 5] = [
    KnownQuantity::HEART_RATE,
    KnownQuantity::PULSE_RATE,
    KnownQuantity::SPO2,
    KnownQuantity::BODY_TEMPERATURE,
    KnownQuantity::SKIN_TEMPERATURE,
];

impl Ward {
    pub(crate) fn tell_own_vitals(&self) {
        let now = self.now();
        let state = self.state();
        let present = state.roster.sessions().filter_map(|(client, _)| match client {
            ClientId::Patient(patient) => Some((client, state.own_vitals(patient, now)?)),
            ClientId::Wearable(_) => None,
        });
        for (client, vitals) in present {
            state.roster.send_if_room(client, Outbound::OwnVitals(vitals.into()));
        }
    }
}

impl State {
    /// What a patient's devices sent, if they ever did since the start.
    pub(crate) fn own_vitals(&self, patient: &PatientId, now: Now) -> Option<OwnVitals> {
        let newest = self.beds.newest(patient, now.mono)?;
        let readings = self.beds.readings(patient, now.mono);
        let current = readings.iter().filter(|reading| {
            reading.from.is_current(now.mono) && SIGNS.iter().any(|sign| reading.quantity.code == sign.code)
        });
        let battery = |newest: &Newest| self.devices.get(&newest.device)?.view(now.mono)?.battery;
        Some(OwnVitals {
            age_ms: Some(u64::try_from(newest.age(now.mono).as_millis()).unwrap_or(u64::MAX)),
            battery: battery(newest),
            simulated: newest.sample.simulated,
            quantities: current.map(|reading| reading.quantity.clone()).collect(),
        })
    }
}
