//! Formats the patient list consistently with the console.

use std::{collections::BTreeMap, time::Duration};

use alarms::Priority;
use gateway_console::table::{table, wide_table};
use gateway_model::{
    bed::{Bed, BedLabel, ONLY_TEMPERATURE, Sign, hospital::ABOUT_ANOMALY, natural_sort_key},
    text::{duration, format_clock_offset},
    time,
    view::{NoVitalsReason, PatientView, Reading},
};
use protocol::{time::Readable, vitals::KnownQuantity};

use super::{
    or_dash, or_empty,
    vitals::{is_all_skin, label, with_quality},
};
use crate::cli::now;

/// The quantities included in a patient's line of the wide list.
const SIGNS: [KnownQuantity; 9] = [
    KnownQuantity::HEART_RATE,
    KnownQuantity::PULSE_RATE,
    KnownQuantity::SPO2,
    KnownQuantity::RESPIRATION,
    KnownQuantity::BODY_TEMPERATURE,
    KnownQuantity::SKIN_TEMPERATURE,
    KnownQuantity::SYSTOLIC,
    KnownQuantity::DIASTOLIC,
    KnownQuantity::ANOMALY_SCORE,
];

/// Formats a table of the patients' vitals, followed by their alarms and notes.
pub(in crate::cli) fn patients(patients: &[PatientView], is_wide: bool) -> String {
    if patients.is_empty() {
        return "no patient has an app or a device yet; pair one with: gateway pair PATIENT".into();
    }
    let mut sorted = patients.to_vec();
    sorted.sort_by_cached_key(|patient| natural_sort_key(&patient.id));
    let patients = sorted.as_slice();
    if is_wide {
        return wide(patients);
    }

    let is_skin_only = has_only_skin_temperature(patients);
    let rows = patients.iter().map(|patient| {
        let [heart, oxygen, respiration, temperature] = Sign::ALL.map(|sign| {
            let skin = bed(patient).number(sign).marked_as_skin().filter(|_| !is_skin_only);
            skin.unwrap_or_else(|| bed(patient).cell(sign))
        });
        let (id, name, room) = (patient.id.clone(), or_dash(&patient.name), or_dash(&patient.room));
        let age = or_dash(&bed(patient).age().map(Readable));
        [id, name, room, heart, oxygen, respiration, temperature, age, computer(patient).into()]
    });
    let [heart, oxygen, respiration, temperature] = Sign::ALL.map(|sign| label(sign, is_skin_only));
    let head = ["PATIENT", "NAME", "ROOM", heart, oxygen, respiration, temperature, "AGE", "COMPUTER"];
    let below = footnotes(patients);
    let table = if patients.iter().map(bed).any(|bed| bed.has_pressure() || bed.has_mqtt_monitor()) {
        let rows = rows.zip(patients.iter().map(bed)).map(|(row, bed)| {
            widened(row, bed.pressure_cell(), bed.anomaly().unwrap_or_else(|| "--".into()))
        });
        // Never truncate here: patient ids from MQTT monitors differ only at the end.
        wide_table(widened(head, "BP", "ANOM"), rows)
    } else {
        table(head, rows)
    };
    let table =
        if table.contains("@ ") { table + "\n@ a spot reading, typed or measured earlier" } else { table };
    table + &if below.is_empty() { below } else { format!("\n{}\n", below) }
}

fn bed(patient: &PatientView) -> Bed<'_> {
    Bed::new(patient, Duration::ZERO)
}

fn has_only_skin_temperature(patients: &[PatientView]) -> bool {
    let mut spots = patients.iter().flat_map(|patient| &patient.monitoring.spot);
    !spots.any(|spot| spot.sign == alarms::Sign::Temperature)
        && is_all_skin(patients.iter().map(|patient| bed(patient).number(Sign::Temperature)))
}

fn widened<T>(row: [T; 9], pressure: T, anomaly: T) -> [T; 11] {
    let [id, name, room, heart, oxygen, respiration, temperature, age, computer] = row;
    [id, name, room, heart, oxygen, respiration, temperature, pressure, age, anomaly, computer]
}

/// The text below the table: alarms, notes and a legend for its symbols.
fn footnotes(patients: &[PatientView]) -> String {
    let now = now();

    let mut lines = Vec::new();
    for patient in patients {
        let clock = patient.clock_ahead_ms.map(|ahead| format!("app's clock {}", format_clock_offset(ahead)));
        let bed = bed(patient);
        let only = (bed.origin().is_some() && bed.has_only_temperature()).then(|| ONLY_TEMPERATURE.into());
        let mut words: Vec<String> = BedLabel::in_line(&bed.words(now)).chain(bed.notes()).collect();
        words.extend(only.into_iter().chain(bed.rhythm_note()).chain(clock));
        if !words.is_empty() {
            let alarm =
                if patient.needs.iter().any(|need| need.priority == Priority::High) { "ALARM " } else { "" };
            let name = or_empty(patient.name.as_ref(), |name| format!(" {name}"));
            lines.push(format!("{alarm}{}{name}: {}", patient.id, words.join("; ")));
        }
    }
    if let Some(patient) = patients.iter().find(|patient| patient.question_since.is_some()) {
        lines.push(format!("To read a question: gateway messages {}", patient.id));
    }
    if patients.iter().any(|patient| bed(patient).number(Sign::Heart).is_pulse) {
        lines.push("* marks a pulse rate, shown when no heart rate is measured".into());
    }
    let skin = patients.iter().filter(|patient| bed(patient).number(Sign::Temperature).is_skin);
    let skin: Vec<&str> = skin.map(|patient| patient.id.as_str()).collect();
    if !skin.is_empty() && !has_only_skin_temperature(patients) {
        lines.push(format!("^ SKIN, not body: {}", skin.join(", ")));
    }
    if patients.iter().any(|patient| bed(patient).has_mqtt_monitor()) {
        lines.push(super::with_label("ANOM: ", ABOUT_ANOMALY));
    }
    if let Some(patient) = patients.iter().find(|patient| bed(patient).wants_name()) {
        lines.push(format!("To name a bed: gateway patient edit {} --name NAME", patient.id));
    }
    let mut origins: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for patient in patients {
        if let Some(origin) = bed(patient).origin() {
            origins.entry(origin).or_default().push(&patient.id);
        }
    }
    lines.extend(origins.iter().map(|(origin, ids)| format!("~ {origin}: {}", ids.join(", "))));
    let measured = patients.iter().filter(|patient| {
        let known = &patient.monitoring;
        !patient.readings.is_empty()
            || known.weight.is_some()
            || known.spot.iter().any(|spot| spot.origin.is_some())
    });
    let (simulated, real): (Vec<_>, Vec<_>) = measured.partition(|patient| bed(patient).is_simulated());
    let simulated: Vec<&str> = simulated.iter().map(|patient| patient.id.as_str()).collect();
    match (simulated.is_empty(), real.is_empty()) {
        (true, _) => {}
        (false, true) => lines.push("All numbers are SIMULATED.".into()),
        (false, false) => lines.push(format!("SIMULATED: {}", simulated.join(", "))),
    }
    lines.join("\n")
}

fn computer(patient: &PatientView) -> &'static str {
    match patient {
        PatientView { phone_app: Some(phone), .. } => phone.state.label(),
        PatientView { connected: true, .. } => "connected",
        PatientView { has_computer: false, .. } => "NONE",
        PatientView { away: true, .. } => "signed out",
        _ => "off",
    }
}

/// Formats the wide patient list, with connection details and the quality of each value.
fn wide(patients: &[PatientView]) -> String {
    let rows = patients.iter().map(|patient| {
        let since = patient.since.as_deref().map_or_else(|| "never".into(), time::exactly);
        let clock = patient.clock_ahead_ms.map(|ahead| format!(", clock {}", format_clock_offset(ahead)));
        let question = if patient.question_since.is_some() { ", awaiting reply" } else { "" };
        let state = format!("{}{}{question}", computer(patient), clock.unwrap_or_default());
        let name = or_dash(&patient.name);
        let bed = bed(patient);
        let rhythm = bed.rhythm().iter().map(ToString::to_string).collect();
        let vitals = [vec![newest_vitals(patient)], bed.notes(), rhythm].concat();
        [patient.id.clone(), name, state, since, vitals.join("; ")]
    });
    wide_table(["PATIENT", "NAME", "COMPUTER", "SINCE", "VITALS"], rows)
}

/// Formats a patient's latest vitals in one line, omitting stale values.
fn newest_vitals(patient: &PatientView) -> String {
    let is_sign =
        |reading: &&Reading| reading.current && SIGNS.iter().any(|known| known.name == reading.quantity.name);
    let current: Vec<&Reading> = patient.readings.iter().filter(is_sign).collect();
    let Some(oldest) = current.iter().map(|reading| reading.age_ms).max() else {
        let age = patient.vitals_age_ms.map(Duration::from_millis);
        return format!("-- {}", patient.without.unwrap_or(NoVitalsReason::Lost).sentence(age));
    };
    let simulated = if current.iter().any(|reading| reading.simulated) { "SIMULATED " } else { "" };
    let origin = |reading: &Reading| or_empty(reading.origin.as_ref(), |origin| format!(" ({origin})"));
    let values =
        current.iter().map(|reading| with_quality(&reading.quantity) + &origin(reading)).collect::<Vec<_>>();
    format!("{simulated}{} ({} ago)", values.join(", "), duration(oldest))
}

#[cfg(test)]
mod tests {
    use gateway_model::event::{MeasurementView, QuantityView, ReadingView, SampleView};
    use protocol::reading::Reason;

    use super::*;

    fn quantity(known: KnownQuantity, reading: Result<(f64, Option<u8>), Reason>) -> QuantityView {
        let reading = match reading {
            Ok((value, quality)) => ReadingView::Measured(MeasurementView {
                value,
                text: value.to_string(),
                label: None,
                plausible: true,
                quality,
                method: String::new(),
                calibration: 0,
            }),
            Err(reason) => ReadingView::NoReading { reason: reason.to_string() },
        };
        QuantityView { code: String::new(), name: known.name.into(), unit: known.unit.into(), reading }
    }

    #[test]
    fn a_question_is_shown_before_it_is_an_alarm() {
        let question_since = Some("2026-11-20T14:03:22Z".into());
        let beds = [PatientView { question_since, ..gateway_model::fixtures::patient("P001") }];
        let output = patients(&beds, false);
        assert!(
            output.contains("P001: awaiting reply for") && output.contains("gateway messages P001"),
            "{output}"
        );
        assert!(patients(&beds, true).contains("awaiting reply"));
    }

    #[test]
    fn stale_vitals_are_not_shown_as_current() {
        let sample = SampleView {
            time: None,
            time_by_gateway: None,
            received: String::new(),
            device: String::new(),
            seq: 1,
            simulated: true,
            origin: None,
            quantities: [
                (KnownQuantity::HEART_RATE, Ok((72.0, Some(90)))),
                (KnownQuantity::SPO2, Err(Reason::FINGER_OFF)),
                (KnownQuantity::RESPIRATION, Err(Reason(77))),
                (KnownQuantity::MOTION, Ok((1.0, None))),
            ]
            .map(|(known, reading)| quantity(known, reading))
            .into(),
            entered_in_error: Vec::new(),
            cursor: None,
        };
        let reading = |quantity: &QuantityView| Reading {
            tile: None,
            device: String::new(),
            seq: 1,
            quantity: quantity.clone(),
            age_ms: 400,
            current: true,
            limit_ms: Some(12_000),
            simulated: true,
            origin: None,
        };
        let mut patient = PatientView {
            name: Some("Anna Berg".into()),
            since: None,
            session: None,
            source: None,
            readings: sample.quantities.iter().map(reading).collect(),
            without: None,
            last_vitals: Some(sample),
            vitals_age_ms: Some(400),
            vitals_current: true,
            ..gateway_model::fixtures::patient("P001")
        };
        assert_eq!(
            newest_vitals(&patient),
            "SIMULATED heart rate 72 /min [90], SpO2 -- finger off, respiration -- reason 77 (0.4 s ago)"
        );
        let sample = patient.last_vitals.clone().unwrap();
        let whole = crate::cli::print::vitals::every_quantity(&[sample], &mut None);
        assert!(whole.contains("respiration -- reason 77, motion moving"), "{whole}");
        let output = patients(std::slice::from_ref(&patient), false);
        let numbers = "P001     Anna Berg  -     72   --    --    --    0.4 s  connected";
        assert!(output.contains(numbers) && output.contains("All numbers are SIMULATED"), "{output}");
        patient.readings.iter_mut().for_each(|reading| reading.current = false);
        patient.vitals_age_ms = Some(13_000);
        assert_eq!(newest_vitals(&patient), "-- NO DATA for 13 s");
    }

    #[test]
    fn typed_body_temperature_is_not_listed_as_skin_temperature() {
        let mut beds = [gateway_model::fixtures::fibrillating(), gateway_model::fixtures::patient("P002")];
        beds[0].readings.truncate(1);
        beds[0].readings[0].quantity = quantity(KnownQuantity::SKIN_TEMPERATURE, Ok((33.0, None)));
        beds[1].readings.clear();
        assert!(!patients(&beds, false).contains("TEMP"));
        let spot = r#"{"sign": "temperature", "value": 36.8, "time": "", "age_ms": 0, "beyond": false, "simulated": true}"#;
        beds[1].monitoring.spot.push(serde_json::from_str(spot).unwrap());
        let output = patients(&beds, false);
        assert!(
            ["TEMP", "33.0^", "36.8@", "^ SKIN, not body: P001"].iter().all(|part| output.contains(part)),
            "{output}"
        );
    }

    #[test]
    fn a_switched_off_alarm_is_listed() {
        let no_alarm = vec![alarms::Sign::SpO2];
        let beds = [PatientView { no_alarm, ..gateway_model::fixtures::patient("P001") }];
        for is_wide in [false, true] {
            assert!(patients(&beds, is_wide).contains("SpO2 ALARM OFF"));
        }
    }

    #[test]
    fn lists_of_patients_and_samples_name_the_rhythm() {
        use crate::cli::print::vitals::{every_quantity, vitals};
        let beds = [gateway_model::fixtures::fibrillating()];
        let samples = beds[0].last_vitals.as_slice();
        for text in [
            patients(&beds, false),
            patients(&beds, true),
            vitals(samples, &mut None),
            every_quantity(samples, &mut None),
        ] {
            assert!(text.contains("rhythm: ventricular fibrillation"), "{text}");
        }
    }
}
