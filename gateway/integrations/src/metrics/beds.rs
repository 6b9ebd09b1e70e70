//! Per-bed metrics: current vitals, and status series that prevent missing data from looking healthy.

use gateway_model::text::variant_name;
use gateway_ward::Ward;
use protocol::vitals::KnownQuantity as Q;

use super::{devices::DeviceLocations, text::Family};

/// Each gauge's name, help text and source quantities. As for alarms, the first quantity that has a value is used.
const GAUGES: [(&str, &str, &[Q]); 12] = [
    (
        "heart_rate_bpm",
        "Heart rate per minute, from the ECG or else the pulse.",
        &[Q::HEART_RATE, Q::PULSE_RATE],
    ),
    ("spo2_percent", "Oxygen saturation.", &[Q::SPO2]),
    ("bp_systolic", "Systolic pressure in mmHg.", &[Q::SYSTOLIC]),
    ("bp_diastolic", "Diastolic pressure in mmHg.", &[Q::DIASTOLIC]),
    ("respiratory_rate", "Respiratory rate per minute.", &[Q::RESPIRATION]),
    ("etco2", "End-tidal carbon dioxide in mmHg.", &[Q::ETCO2]),
    ("fio2_percent", "Inspired oxygen.", &[Q::FIO2]),
    ("temperature_celsius", "Body temperature (never skin temperature).", &[Q::BODY_TEMPERATURE]),
    ("wbc_count", "White cells in thousands per microlitre.", &[Q::WHITE_CELLS]),
    ("lactate", "Lactate in mmol/L.", &[Q::LACTATE]),
    ("blood_glucose", "Glucose in mg/dL.", &[Q::GLUCOSE]),
    (
        "anomaly_score",
        "Anomaly score of a reading, from 0 to 1 (most unusual). Not a substitute for NEWS2 or alarms.",
        &[Q::ANOMALY_SCORE],
    ),
];

/// Adds the per-bed metrics to `page` and returns the number of beds with current vitals.
pub(super) fn collect(ward: &Ward, places: &DeviceLocations, page: &mut Vec<Family>) -> usize {
    let mut gauges = GAUGES.map(|(name, help, _)| Family::new(name, help));
    let mut beds = Family::new(
        "vitalward_bed",
        "1 for each bed; the state label is 'current', or the reason why the bed has no vitals.",
    );
    let mut alarms = Family::new("vitalward_alarm", "1 for each active alarm of a bed.");
    let mut missing = Family::new(
        "vitalward_value_missing",
        "1 if a bed still reports vitals but the vital sign in the metric label is no longer measured.",
    );
    let mut doubted = Family::new(
        "vitalward_value_implausible",
        "1 if the gateway considers the vital sign in the metric label implausible.",
    );
    let mut rhythms = Family::new(
        "vitalward_rhythm",
        "1 for each bed with vitals; the rhythm label is the detected heart rhythm, or why it is unavailable.",
    );
    let mut active = 0;
    for bed in ward.overview().bed_metrics() {
        let real = places.of(&bed.devices).and("patient", bed.patient.as_str());
        // Label every simulated series, so that the mark appears in all alerts and graphs.
        let simulated = real.and("simulated", "SIMULATED");
        let labels = |is_simulated| if is_simulated { &simulated } else { &real };
        let own = labels(bed.is_simulated);
        active += usize::from(bed.without.is_none());
        beds.add(&own.and("state", &bed.without.map_or_else(|| "current".into(), variant_name)), 1);
        if let Some(rhythm) = &bed.rhythm {
            let finding = rhythm.finding.as_ref().map(|name| name.replace(' ', "_"));
            let name = finding.unwrap_or_else(|| variant_name(rhythm.status));
            rhythms.add(&own.and("rhythm", &name), 1);
        }
        for (condition, priority) in &bed.alarms {
            let labels = own.and("condition", &condition.to_string());
            alarms.add(&labels.and("priority", &variant_name(priority)), 1);
        }
        for (gauge, (.., sources)) in gauges.iter_mut().zip(GAUGES) {
            let values = sources
                .iter()
                .filter_map(|known| bed.values.iter().find(|value| value.of.code == known.code));
            let Some(value) = values.min_by_key(|value| value.current.is_none()) else { continue };
            let labels = labels(value.is_simulated);
            let Some(number) = value.current else {
                missing.add(&labels.and("metric", gauge.name), 1);
                continue;
            };
            // Export implausible values too: a Prometheus alert must not clear because the value gets worse.
            gauge.add(labels, number);
            if !value.is_plausible {
                doubted.add(&labels.and("metric", gauge.name), 1);
            }
        }
    }
    page.extend(gauges.into_iter().chain([beds, alarms, missing, doubted, rhythms]));
    active
}
