//! Rendering tests for MQTT monitors.

use ::hospital::Refusal;
use gateway_model::{
    fixtures::{hospital_bed, hospital_device},
    journal::KeyStep,
};
use protocol::reading::Method;

use super::*;

fn hospital(ids: &[&str], method: Method) -> State {
    let beds = ids.iter().map(|id| hospital_bed(id, method, Some(0.97))).collect();
    state(snapshot_event(beds, ids.iter().copied().map(hospital_device).collect()))
}

#[test]
fn ward_shows_current_pressure_and_uncoloured_anomaly_score() {
    let mut state = hospital(&["patient_1"], Method::DIRECT);
    for size in [(80, 24), (120, 40)] {
        assert_shows(&drawn(&mut state, size, START), &[" BP ", "ANOM", "121/78", "0.97"]);
        let old = drawn(&mut state, size, after(13));
        assert!(old.contains("ANOM") && !old.contains("121/78") && !old.contains("0.97"), "{old}");
        let others = drawn(&mut beds(2), size, START);
        assert!(!others.contains(" BP ") && !others.contains("ANOM"), "{others}");
    }
    let coloured = buffer(&mut state, (80, 24), Palette::Colours, START);
    let score = coloured
        .content()
        .windows(4)
        .find(|cells| cells.iter().map(|cell| cell.symbol()).eq(["0", ".", "9", "7"]));
    assert!(score.unwrap().iter().all(|cell| (cell.fg, cell.bg) == (Color::Reset, Color::Reset)));
}

#[test]
fn alarm_text_displaces_the_anomaly_column() {
    let mut state = hospital(&["patient_1"], Method::DIRECT);
    state.patients[0].needs = vec![alarm_fixture(Condition::NoHeartbeat, "NO HEARTBEAT")];
    let screen = drawn(&mut state, (70, 24), START);
    assert_shows(&screen, &["121/78", "NO HEARTBEAT 7 min"]);
    assert!(!screen.contains("ANOM"), "{screen}");
}

#[test]
fn mqtt_bed_shows_all_values_and_no_waveforms() {
    for method in [Method::DIRECT, Method::INSECURE_LINK] {
        let mut state = hospital(&["patient_1"], method);
        keys(&mut state, "\n");
        assert_eq!(state.viewed_devices(), [None, None]);
        let screen = drawn(&mut state, (80, 24), START).split_whitespace().collect::<Vec<_>>().join(" ");
        assert_shows(&screen, &["121/78 mmHg", "EtCO2 38 mmHg", "7.2 10^9/L", "glucose 95 mg/dL"]);
        assert_shows(&screen, &["anomaly 0.97", "never replaces NEWS2 or an alarm"]);
        assert!(!screen.contains("ECG") && !screen.contains("Only temperature"), "{screen}");
        assert_eq!(screen.contains("insecure"), method.is_insecure(), "{screen}");
        let old = drawn(&mut state, (80, 24), after(13));
        assert!(!old.contains("mmHg") && !old.contains("0.97"), "{old}");
    }
}

#[test]
fn wearable_beside_an_mqtt_monitor_keeps_its_waveforms() {
    let bed = hospital_bed("P001", Method::DIRECT, None);
    let mut state = state(snapshot_event(vec![bed], vec![hospital_device("P001"), wearable("P001")]));
    keys(&mut state, "\n");
    assert_eq!(state.viewed_wearable(), Some(WORN.to_string().as_str()));
    assert_shows(&drawn(&mut state, (80, 24), START), &["ECG", "121/78", "no score"]);
}

#[test]
fn unnamed_beds_are_distinguishable_and_can_be_named() {
    let ids = ["patient_12", "patient_2", "hospital_2_patient_11", "hospital_1_patient_11"];
    let mut state = hospital(&ids, Method::DIRECT);
    let screen = drawn(&mut state, (80, 24), START);
    assert_eq!(["h_1_p_11", "h_2_p_11", "patient_2", "patient_12"].map(|id| row(&screen, id)), [3, 4, 5, 6]);
    assert_eq!(screen.matches("no name yet").count(), 4, "{screen}");
    let Request::EditRecord { patient, changes, .. } = sent(keys(&mut state, "iName A\n\n\n\n\n")) else {
        panic!("no edit")
    };
    assert_eq!((patient.as_str(), changes[&gateway_model::record::Field::Name].as_str()), (ids[3], "Name A"));
}

#[test]
fn events_distinguish_a_device_from_a_patient_with_its_id() {
    let (id, by) = ("h_p", gateway_model::actor::Actor::program("a test"));
    let step = KeyStep::Assigned { patient: id.parse().unwrap() };
    let given = JournalEvent::Key { step, device: id.parse().unwrap(), by };
    let dropped =
        JournalEvent::Dropped { reason: Refusal::Plain, count: 2, devices: vec![id.parse().unwrap()] };
    let came = serde_json::from_value(serde_json::json!({
        "event": "session", "kind": "wearable", "client": WORN.to_string(), "patient": id,
        "session": WORN.to_string(), "resumed": false, "post_quantum": false, "source": "mqtts://127.0.0.1:8883",
    }));
    let names = names::Names::of(&[named(id, "Name A", "")]);
    for (event, expected) in [
        (given, "Name A was assigned \"h_p\" by a test"),
        (dropped, "2 messages from \"h_p\" were dropped, each because the message is not encrypted"),
        (came.unwrap(), "Name A's device is sending through the broker"),
    ] {
        assert_eq!(
            names.in_sentence(&event.sentence(ToString::to_string).1, |id| names.get(id).into()),
            expected
        );
    }
}
