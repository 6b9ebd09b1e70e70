//! Rendering tests for legacy devices.

use ::alarms::Sign;
use gateway_model::{
    actor::Role,
    fixtures::{OLD, legacy_bed, legacy_device_view},
    view::LegacyStatus,
};

use super::*;

/// A ward where one patient has a legacy device, another has none, and the device `box2` is unassigned.
fn old_ward(needs: Vec<AlarmView>) -> State {
    let beds = vec![PatientView { needs, ..legacy_bed() }, named("P002", "Name B", "2")];
    let mut state = state(snapshot_event(beds, vec![legacy_device_view()]));
    let (listen, waiting) = (Some("127.0.0.1:9998".into()), vec!["box2".into()]);
    state.status.as_mut().unwrap().legacy = Some(LegacyStatus { listen, waiting, ..LegacyStatus::default() });
    state
}

fn pulse() -> WardEvent {
    let mut wave = ecg(OLD);
    if let WardEvent::Waveform { signal, rate_hz, scale, samples, .. } = &mut wave {
        (*signal, *rate_hz, *scale) = ("pulse".into(), 19.3, 0.001);
        *samples = (0..108).map(|n| if n % 36 == 18 { 3_000 } else { 2_000 }).collect();
    }
    wave
}

#[test]
fn legacy_bed_shows_its_readings_and_insecure_link() {
    let mut state = old_ward(Vec::new());
    assert_shows(
        &drawn(&mut state, (80, 24), START),
        &["36.6~", "only TEMP  insecure link", "~ insecure link"],
    );
    keys(&mut state, "\n");
    assert_eq!((state.viewed_wearable(), state.viewed_legacy_device().unwrap().id.as_str()), (None, OLD));
    state.apply_waveform(pulse(), START);
    let screen = drawn(&mut state, (80, 24), START);
    let values = "signal 2.01 V, x -0.25 y +0.10 z +0.98 g, MCU 27.0 °C, IMU 26.5 °C";
    assert_shows(&screen, &["Only temperature is monitored", "not measured", values]);
    let peaks = screen.lines().nth(row(&screen, "pulse signal, insecure link") + 1).unwrap();
    assert_eq!(peaks.split_whitespace().count(), 3, "{screen}");
    assert!(!screen.replace("not ECG", "").contains("ECG") && !has_red(&mut state, START), "{screen}");
    assert_shows(&drawn(&mut state, (40, 12), START), &["insecure link"]);
    assert!(!drawn(&mut state, (80, 24), after(13)).contains("MCU"), "stale readings are hidden");
}

#[test]
fn alarm_names_the_insecure_link() {
    let fever = alarm_fixture(Condition::TooHigh(Sign::Temperature), "TEMP 39.5 > 38.5");
    let mut state = old_ward(vec![AlarmView { origin: legacy_device_view().origin, ..fever }]);
    assert_shows(
        &drawn(&mut state, (80, 24), START),
        &["(insecure link)", "TEMP 39.5 > 38.5  insecure link"],
    );
    assert_shows(&drawn(&mut state, (40, 12), START), &["room 1"]);
}

#[test]
fn bed_shows_wearable_and_legacy_waveforms_together() {
    let mut bed = legacy_bed();
    bed.readings.extend(measured(patient("P001"), sample(1, START)).readings.into_iter().take(3));
    let mut state = state(snapshot_event(vec![bed], vec![legacy_device_view(), wearable("P001")]));
    keys(&mut state, "\n");
    state.apply_waveform(pulse(), START);
    state.apply_waveform(ecg(&WORN.to_string()), START);
    assert!(!state.waves.old.samples.is_empty() && !state.waves.ecg.samples.is_empty());
    let screen = drawn(&mut state, (80, 24), START);
    assert_shows(&screen, &["ECG", "pulse signal, insecure link"]);
    assert!(!screen.contains("Only temperature"), "{screen}");
}

#[test]
fn legacy_device_assignment_needs_an_explicit_patient() {
    let mut state = old_ward(Vec::new());
    assert_shows(&drawn(&mut state, (80, 24), START), &["box2 is sending but unassigned", "press g"]);
    assert_eq!(keys(&mut state, "g\n\n\n"), KeyOutcome::Nothing);
    assert_shows(&drawn(&mut state, (80, 24), START), &["Who wears box2?"]);
    keys(&mut state, "p002\n");
    assert_shows(&drawn(&mut state, (80, 24), START), &["Assign box2 to Name B (room 2)? y/N"]);
    assert_eq!(
        keys(&mut state, "y"),
        KeyOutcome::Ask(ConsoleRequest::call(op::LegacyAssign {
            name: "box2".into(),
            patient: "P002".into()
        }))
    );
    keys(&mut state, "g");
    key(&mut state, crossterm::event::KeyCode::Down);
    assert_eq!(
        keys(&mut state, "\ny"),
        KeyOutcome::Ask(ConsoleRequest::call(op::Revoke {
            kind: "wearable".into(),
            name: OLD.into(),
            lost: false
        }))
    );
    state.calls.list.staff.insert("Nurse A".into(), Role::Nurse);
    assert_eq!(keys(&mut state, "g\np002\ny"), KeyOutcome::Nothing);
    assert!(matches!(state.screens.last(), Some(Screen::Who { .. })));
}
