//! Which of the patient's own readings to show, and what they say about the device.

use core::time::Duration;

use protocol::{patient_info::OwnVitals, reading::Reason, vitals::KnownQuantity};
use serde::{Deserialize, Serialize};

/// Battery percentage at or below which the patient is asked to charge the device.
pub const LOW_BATTERY: u8 = 15;
/// Age at which a device report is stale. The gateway reports every five seconds, and a once-per-second measurement may
/// be displayed for at most twelve.
pub const MAX_REPORT_AGE: Duration = Duration::from_secs(11);

/// A vital sign that patients see. Skin temperature is lower than body temperature, and must not be mistaken for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VitalSign {
    Pulse,
    Oxygen,
    Temperature,
    SkinTemperature,
}

impl VitalSign {
    pub const ALL: [Self; 4] = [Self::Pulse, Self::Oxygen, Self::Temperature, Self::SkinTemperature];

    /// The quantities that can supply the sign, the preferred one first.
    const fn sources(self) -> &'static [KnownQuantity] {
        match self {
            Self::Pulse => &[KnownQuantity::HEART_RATE, KnownQuantity::PULSE_RATE],
            Self::Oxygen => &[KnownQuantity::SPO2],
            Self::Temperature => &[KnownQuantity::BODY_TEMPERATURE],
            Self::SkinTemperature => &[KnownQuantity::SKIN_TEMPERATURE],
        }
    }

    fn readings(self, vitals: &OwnVitals) -> impl Iterator<Item = Result<f64, Reason>> {
        self.sources().iter().filter_map(|known| {
            let quantity = vitals.quantities.iter().find(|quantity| quantity.code == known.code)?;
            Some(quantity.reading.map(|measured| measured.value.to_f64()))
        })
    }

    /// Returns `None` if no device measures the sign, and `Some(None)` if it has no value at present.
    #[must_use]
    pub fn reading(self, vitals: &OwnVitals) -> Option<Option<f64>> {
        self.readings(vitals).next().map(|_| self.readings(vitals).find_map(Result::ok))
    }
}

/// Whether a device's sensors are on the patient's body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fit {
    /// The device has no sensor that could tell.
    Unknown,
    Worn,
    PartlyOff,
    Off,
}

impl Fit {
    #[must_use]
    pub fn of(vitals: &OwnVitals) -> Self {
        let readings = || VitalSign::Pulse.readings(vitals).chain(VitalSign::Oxygen.readings(vitals));
        let is_off =
            |reading| matches!(reading, Err(Reason::FINGER_OFF | Reason::LEAD_OFF | Reason::NO_SIGNAL));
        match (readings().any(is_off), readings().all(is_off)) {
            (false, true) => Self::Unknown,
            (false, false) => Self::Worn,
            (true, false) => Self::PartlyOff,
            (true, true) => Self::Off,
        }
    }
}
