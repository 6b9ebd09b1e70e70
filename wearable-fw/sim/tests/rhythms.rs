//! Tests the firmware's rhythm analysis on the built-in scenarios, and the pulse synthesised for a recorded ECG.
#![expect(clippy::unwrap_used, reason = "test helpers may panic")]

use protocol::rhythm::Rhythm;
use wearable::{
    act::SimCommand,
    patient::Patient,
    recording::{Hints, Recording},
    sampling::{Step, Wearer},
    scenario::{self, Scenario},
};
use wearable_core::sensing::quantities;

fn play(ecg: Option<Recording>, scenario: &str, seed: u64, seconds: usize) -> Vec<Step> {
    let patient = Patient::new(ecg, Scenario::load(scenario).unwrap(), Some(seed));
    let mut wearer = Wearer::new(patient.unwrap()).unwrap();
    let next = || {
        let (acts, step) = wearer.next_second();
        for act in acts {
            match act {
                SimCommand::Nack { sensor, on } => wearer.faults().nack(sensor, on),
                SimCommand::Bus { stuck } => wearer.faults().stuck = stuck,
                SimCommand::Reads { late } => wearer.faults().late = late,
                _ => {}
            }
        }
        step
    };
    std::iter::repeat_with(next).take(seconds).collect()
}

fn finding(step: &Step) -> Option<Rhythm> {
    Rhythm::of(&quantities(&step.sensed.second)).unwrap().ok().filter(|rhythm| *rhythm != Rhythm::NO_FINDING)
}

/// Abnormal scenarios: name, expected rhythm, the second from which it must be detected, and whether there is a pulse.
const ABNORMAL: [(&str, Rhythm, usize, bool); 4] = [
    ("asystole", Rhythm::ASYSTOLE, 69, false),
    ("vf", Rhythm::VENTRICULAR_FIBRILLATION, 69, false),
    ("vt", Rhythm::SUSTAINED_VT, 75, true),
    ("af", Rhythm::ATRIAL_FIBRILLATION, 120, true),
];

#[test]
fn rhythm_scenarios_give_expected_finding_and_pulse() {
    for (name, rhythm, from, has_pulse) in ABNORMAL {
        for seed in 1..=3 {
            let steps = play(None, name, seed, 180);
            for step in &steps[from..] {
                assert_eq!(finding(step), Some(rhythm), "{name}, seed {seed}, second {}", step.second);
            }
            assert_eq!(steps[100..].iter().any(|step| step.readings().spo2.is_ok()), has_pulse, "{name}");
        }
    }
}

#[test]
fn no_other_scenario_gives_a_false_finding() {
    let mut false_findings = Vec::new();
    for (seed, scenario) in (1..).zip(scenario::built_in()) {
        let name = scenario.name.as_str();
        if ABNORMAL.iter().any(|(abnormal, ..)| *abnormal == name) {
            continue;
        }
        // 300 s covers two full loops of the bundled ECG, which repeats after 125 s.
        for step in play(None, name, seed, 300) {
            let found = finding(&step).filter(|found| (name, *found) != ("tachycardia", Rhythm::TACHYCARDIA));
            false_findings.extend(found.map(|found| format!("{name} {} s: {found}", step.second)));
        }
    }
    assert_eq!(false_findings, [""; 0]);
}

#[test]
fn synthesised_pulse_stops_during_recorded_arrest() {
    let shipped = Recording::shipped_ecg().unwrap();
    let values = shipped.values().take(150 * 360).chain([0; 60 * 360]);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &file,
        values.fold("# ecg, 360 Hz, uV\n".to_owned(), |text, value| text + &format!("{value}\n")),
    )
    .unwrap();
    let ecg = Recording::open(file.path(), &Hints::default()).ok();

    let plain = play(ecg.clone(), "normal", 1, 30);
    assert!(plain.iter().any(|step| step.readings().spo2.is_ok()));

    let steps = play(ecg, "desaturation", 1, 210);
    assert!(
        steps[120..150].iter().any(|step| step.readings().spo2.is_ok_and(|spo2| spo2.value.tenths() < 880))
    );
    assert!(steps[180..].iter().all(|step| step.readings().pulse_rate.is_err()));
    assert_eq!(finding(&steps[160]), Some(Rhythm::ASYSTOLE));
}
