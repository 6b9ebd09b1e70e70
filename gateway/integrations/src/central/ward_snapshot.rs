//! Builds the ward snapshot for the central server. It has patient ids and values, but no patient names or rooms.

use std::time::Duration;

use alarms::{Priority, Sign};
use gateway_model::{
    event::NO_BEAT,
    view::{AlarmView, PatientView, Reading, VF},
};
use gateway_ward::{Ward, snapshot::BEDS_PER_LOCK};
use protocol::{rhythm::Rhythm, vitals::KnownQuantity};
use region::{Alarm, Bed, ClinicSnapshot, MAX_SNAPSHOT_ALARMS, MAX_SNAPSHOT_BEDS, PerStream};

/// The source quantities and decimal places of each displayed vital sign.
const SIGNS: [(Sign, [&str; 2], usize); 4] = [
    (Sign::HeartRate, [KnownQuantity::HEART_RATE.name, KnownQuantity::PULSE_RATE.name], 0),
    (Sign::SpO2, [KnownQuantity::SPO2.name, ""], 0),
    (Sign::Respiration, [KnownQuantity::RESPIRATION.name, ""], 0),
    (Sign::Temperature, [KnownQuantity::BODY_TEMPERATURE.name, KnownQuantity::SKIN_TEMPERATURE.name], 1),
];

pub(super) async fn of(ward: &Ward, life: u64, behind: PerStream, error: Option<String>) -> ClinicSnapshot {
    let (mut patients, mut beds) = (0, Vec::new());
    // Alarms are held in memory, so they are sent even if reading the beds from the store fails.
    if let Ok(paired) = ward.overview().paired().await {
        let all = ward.overview().all_beds(&paired);
        patients = all.len();
        for some in all.chunks(BEDS_PER_LOCK).take(MAX_SNAPSHOT_BEDS / BEDS_PER_LOCK) {
            beds.extend(ward.overview().beds_of(&paired, some, false).iter().map(bed));
            tokio::task::yield_now().await;
        }
    }
    let alarms = ward.monitoring().alarms();
    ClinicSnapshot {
        gateway: ward.identity().gateway,
        life,
        is_replaced: ward.failover().replaced_since().is_some(),
        clock: ward.now().wall,
        title: ward.admissions().clinic().name,
        behind,
        trouble: error,
        patients,
        beds,
        open_alarms: alarms.len(),
        alarms: alarms.iter().take(MAX_SNAPSHOT_ALARMS).map(alarm).collect(),
    }
}

fn bed(bed: &PatientView) -> Bed {
    let shown = SIGNS.map(|(sign, names, digits)| Some((sign, shown(bed, names)?, digits)));
    let readings = || shown.iter().flatten().map(|(_, reading, _)| reading);
    let simulated = bed.readings.iter().any(|reading| reading.simulated).then(|| "SIMULATED".to_owned());
    let without = bed.without.map(|why| why.sentence(bed.vitals_age_ms.map(Duration::from_millis)));
    let rhythm = bed.rhythm.as_ref().filter(|rhythm| rhythm.is_notable());
    let is_vf = |sign| {
        sign == Sign::HeartRate && rhythm.is_some_and(|rhythm| rhythm.is(Rhythm::VENTRICULAR_FIBRILLATION))
    };
    let reasons =
        shown.iter().flatten().filter(|(sign, ..)| !is_vf(*sign)).filter_map(|(sign, reading, _)| {
            Some(format!("{} -- {}", sign.label(), reading.quantity.why_not()?))
        });
    let origin = readings().filter_map(|reading| reading.origin.clone()).max();
    let notes = [simulated, origin, without].into_iter().flatten().chain(reasons);
    Bed {
        patient: bed.id.clone(),
        signs: shown.map(|shown| {
            shown.and_then(|(sign, reading, digits)| {
                number(reading, digits).or_else(|| is_vf(sign).then(|| VF.into()))
            })
        }),
        age_ms: readings().map(|reading| reading.age_ms).max().or(bed.vitals_age_ms),
        notes: notes.chain(rhythm.map(ToString::to_string)).collect(),
    }
}

/// Picks the reading to display. The second quantity replaces an unavailable first one, unless the first reports no
/// heartbeat.
fn shown<'a>(bed: &'a PatientView, names: [&str; 2]) -> Option<&'a Reading> {
    let [first, second] = names
        .map(|name| bed.readings.iter().find(|reading| reading.current && reading.quantity.name == name));
    let counts = |reading: &&Reading| reading.quantity.why_not().is_none_or(|why| why == NO_BEAT);
    first.filter(counts).or_else(|| second.filter(counts)).or(first).or(second)
}

/// Formats a value as the web interface does: `?` marks an implausible value and `*` a pulse rate.
fn number(Reading { quantity, .. }: &Reading, digits: usize) -> Option<String> {
    let measured = quantity.measured()?;
    let mark = match measured.plausible {
        false => "?",
        true if quantity.name == KnownQuantity::PULSE_RATE.name => "*",
        true => "",
    };
    Some(format!("{:.digits$}{mark}", measured.value))
}

fn alarm(alarm: &AlarmView) -> Alarm {
    Alarm {
        patient: alarm.patient.clone(),
        priority: match alarm.priority {
            Priority::High => region::Priority::High,
            Priority::Medium => region::Priority::Medium,
            Priority::Low => region::Priority::Low,
        },
        text: alarm.text.clone() + &alarm.whence(),
        owner: alarm.owner.clone(),
        with: alarm.with(),
        for_ms: alarm.for_ms,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn fibrillation_is_named_in_place_of_the_heart_rate() {
        let bed = super::bed(&gateway_model::fixtures::fibrillating());
        assert_eq!(bed.signs[0].as_deref(), Some("VF"));
        assert_eq!(bed.notes, ["rhythm: ventricular fibrillation"]);
    }
}
