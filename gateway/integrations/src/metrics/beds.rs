//! The series of each bed: its current values, and what keeps their absence from looking like health.

use gateway_model::text::variant_name;
use gateway_ward::Ward;
use protocol::vitals::KnownQuantity as Q;

use super::{devices::Places, text::Family};

/// Name, help and quantities. Of several the first with a value counts, as for the ward's alarms.
const GAUGES: [(&str, &str, &[Q]); 12] = [
    ("heart_rate_bpm", "Beats a minute, from the ECG or else the pulse.", &[Q::HEART_RATE, Q::PULSE_RATE]),
    ("spo2_percent", "Oxygen saturation.", &[Q::SPO2]),
    ("bp_systolic", "Systolic pressure in mmHg.", &[Q::SYSTOLIC]),
    ("bp_diastolic", "Diastolic pressure in mmHg.", &[Q::DIASTOLIC]),
    ("respiratory_rate", "Breaths a minute.", &[Q::RESPIRATION]),
    ("etco2", "End-tidal carbon dioxide in mmHg.", &[Q::ETCO2]),
    ("fio2_percent", "Inspired oxygen.", &[Q::FIO2]),
    ("temperature_celsius", "Of the body, never of the skin.", &[Q::BODY_TEMPERATURE]),
    ("wbc_count", "White cells in thousands per microlitre.", &[Q::WHITE_CELLS]),
    ("lactate", "Lactate in mmol/L.", &[Q::LACTATE]),
    ("blood_glucose", "Glucose in mg/dL.", &[Q::GLUCOSE]),
    (
        "anomaly_score",
        "How unusual a reading is, 0 to 1. It replaces neither NEWS2 nor an alarm.",
        &[Q::ANOMALY_SCORE],
    ),
];

/// Gives how many beds have vitals.
pub(super) fn collect(ward: &Ward, places: &Places, page: &mut Vec<Family>) -> usize {
    let mut gauges = GAUGES.map(|(name, help, _)| Family::new(name, help));
    let mut beds = Family::new("vitalward_bed", "1 for each bed; state is current, or why it has no vitals.");
    let mut alarms = Family::new("vitalward_alarm", "1 for each alarm of a bed while its cause lasts.");
    let mut missing = Family::new("vitalward_value_missing", "1: a bed has vitals, but no longer this one.");
    let mut doubted = Family::new("vitalward_value_implausible", "1: the ward doubts this value.");
    let mut rhythms = Family::new(
        "vitalward_rhythm",
        "1 for each bed with vitals; rhythm is the finding, or why there is none.",
    );
    let mut active = 0;
    for bed in ward.overview().counted_beds() {
        let real = places.of(&bed.devices).and("patient", bed.patient.as_str());
        // On the series itself, so that no alert and no graph can lose it.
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
            let told = sources
                .iter()
                .filter_map(|known| bed.values.iter().find(|value| value.of.code == known.code));
            let Some(value) = told.min_by_key(|value| value.current.is_none()) else { continue };
            let labels = labels(value.is_simulated);
            let Some(number) = value.current else {
                missing.add(&labels.and("metric", gauge.name), 1);
                continue;
            };
            // Doubted or not: an alert must not end because the value gets worse.
            gauge.add(labels, number);
            if !value.is_plausible {
                doubted.add(&labels.and("metric", gauge.name), 1);
            }
        }
    }
    page.extend(gauges.into_iter().chain([beds, alarms, missing, doubted, rhythms]));
    active
}
