//! Formats the extra values of MQTT monitors: blood pressure, respiratory and laboratory values, and the anomaly score.

use alarms::Sign;
use protocol::{reading::Method, vitals::KnownQuantity};

use super::{Bed, DisplayValue};
use crate::event::QuantityView;

/// The explanation shown with the anomaly score.
pub const ABOUT_ANOMALY: &str =
    "how unusual the values are together, 0 to 1. It never replaces NEWS2 or an alarm.";

/// The quantities that have no column in the ward overview.
const FURTHER: [KnownQuantity; 6] = [
    KnownQuantity::MEAN_PRESSURE,
    KnownQuantity::ETCO2,
    KnownQuantity::FIO2,
    KnownQuantity::WHITE_CELLS,
    KnownQuantity::LACTATE,
    KnownQuantity::GLUCOSE,
];

/// The blood pressure for display, such as `120/80`. `of` looks up a quantity by name.
pub fn pressure<'a>(of: impl Fn(&str) -> Option<&'a QuantityView>) -> DisplayValue {
    let both = [KnownQuantity::SYSTOLIC, KnownQuantity::DIASTOLIC].map(|known| of(known.name));
    let values = both.map(|quantity| Some(quantity?.measured()?.value));
    let shown_values =
        values.map(|value| value.map_or_else(|| "--".into(), |value| format!("{:.0}", value.round())));
    DisplayValue {
        source: None,
        value: values.iter().any(Option::is_some).then(|| shown_values.join("/")),
        is_pulse: false,
        is_skin: false,
        is_plausible: true,
        is_insecure: both.into_iter().flatten().any(QuantityView::is_insecure),
        is_beyond: false,
        why_not: None,
    }
}

/// The anomaly score for display, such as `0.42`. The decimals distinguish it from NEWS2.
pub fn anomaly<'a>(of: impl Fn(&str) -> Option<&'a QuantityView>) -> Option<String> {
    Some(format!("{:.2}", of(KnownQuantity::ANOMALY_SCORE.name)?.measured()?.value))
}

impl Bed<'_> {
    /// Whether the bed has a reading of this quantity, however old.
    pub fn has(&self, known: KnownQuantity) -> bool {
        self.patient.readings.iter().any(|reading| reading.quantity.name == known.name)
    }

    pub fn has_pressure(&self) -> bool {
        self.has(KnownQuantity::SYSTOLIC)
            || self.has(KnownQuantity::DIASTOLIC)
            || self.spot_pressure().is_some()
    }

    /// Whether the bed has an MQTT monitor, recognised by the anomaly score field in all of its samples.
    pub fn has_mqtt_monitor(&self) -> bool {
        self.has(KnownQuantity::ANOMALY_SCORE)
    }

    /// Whether to prompt for the name of an MQTT monitor's patient. Staff admit other patients, and may omit names on
    /// purpose.
    pub fn wants_name(&self) -> bool {
        self.patient.name.is_none() && self.has_mqtt_monitor()
    }

    /// Whether a device's last cuff measurement is outside its limits.
    pub(super) fn has_abnormal_cuff(&self) -> bool {
        self.patient
            .monitoring
            .spot
            .iter()
            .any(|spot| spot.by.is_none() && spot.sign.is_pressure() && spot.beyond)
    }

    /// Whether the current blood pressure comes from an arterial line.
    pub fn has_line(&self) -> bool {
        let method = Method::ARTERIAL_LINE.to_string();
        self.current().filter_map(|one| one.quantity.measured()).any(|one| one.method == method)
    }

    /// The current blood pressure. An arterial line's value is not marked for a cuff's alarm.
    pub fn pressure(&self) -> DisplayValue {
        let is_in_alarm = if self.has_abnormal_cuff() {
            !self.has_line()
        } else {
            self.limit_alarm(Sign::is_pressure).is_some()
        };
        let is_beyond = is_in_alarm || self.patient.beyond.iter().any(|sign| sign.is_pressure());
        DisplayValue { is_beyond, ..pressure(|name| self.quantity(name)) }
    }

    pub fn anomaly(&self) -> Option<String> {
        anomaly(|name| self.quantity(name))
    }

    /// The current values other than the four main signs and the score, such as `blood pressure 120/80 mmHg`.
    pub fn extra_values(&self) -> Vec<String> {
        let name = if self.has_line() { "arterial" } else { "blood" };
        let pressure = self.pressure().value.map(|both| format!("{name} pressure {both} mmHg"));
        let others = FURTHER.iter().filter_map(|known| self.quantity(known.name));
        pressure.into_iter().chain(others.map(QuantityView::said)).collect()
    }
}
