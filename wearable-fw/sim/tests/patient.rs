//! Runs simulated patients through the firmware's signal processing. It must recover the input values and withhold
//! readings that cannot be measured.
#![expect(clippy::unwrap_used, reason = "test helpers may panic")]

use wearable::{
    act::{Body, Change},
    patient::Patient,
    sampling::{Step, Wearer},
    scenario::Scenario,
};
use wearable_core::dsp::{Reason, motion::Motion};

fn wearer(seed: u64, scenario: &str, start: Option<u32>) -> Wearer {
    let mut scenario = Scenario::load(scenario).unwrap();
    scenario.start = start;
    Wearer::new(Patient::new(None, scenario, Some(seed)).unwrap()).unwrap()
}

fn patient(seed: u64, scenario: &str, start: Option<u32>, seconds: usize) -> Vec<Step> {
    let mut wearer = wearer(seed, scenario, start);
    std::iter::repeat_with(|| wearer.next_second().1).take(seconds).collect()
}

/// Returns the true SpO2 for each second, in units of 0.1 %.
fn true_spo2(seed: u64, scenario: &str, seconds: usize) -> Vec<i32> {
    let scenario = Scenario::load(scenario).unwrap();
    let mut patient = Patient::new(None, scenario, Some(seed)).unwrap();
    std::iter::repeat_with(|| patient.next_second().signals.true_spo2).take(seconds).collect()
}

fn heart_rate(step: &Step) -> Option<f64> {
    step.readings().heart_rate.ok().map(|measured| f64::from(measured.value.tenths()) / 10.0)
}

fn pulse_rate(step: &Step) -> Option<f64> {
    step.readings().pulse_rate.ok().map(|measured| f64::from(measured.value.tenths()) / 10.0)
}

fn spo2(step: &Step) -> Option<i32> {
    step.readings().spo2.ok().map(|measured| measured.value.tenths().into())
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

#[test]
fn bundled_ecg_heart_rate_matches_record_208() {
    // The annotations mark 508 beats in the 300 s excerpt, a mean heart rate of 101.4 bpm.
    let rates: Vec<f64> = patient(0, "normal", Some(0), 300).iter().filter_map(heart_rate).collect();
    assert!(rates.len() >= 230, "{} of 300 s", rates.len());
    assert!((mean(&rates) - 101.4).abs() < 3.0, "{}", mean(&rates));
    assert!(rates.iter().all(|rate| (55.0..140.0).contains(rate)));
}

#[test]
fn heart_rate_follows_the_reference_beats() {
    let Some(path) = prerequisites::recordings("mitdb/m208_5min.beats.csv") else { return };
    let text = std::fs::read_to_string(path).unwrap();
    let beats: Vec<f64> =
        text.lines().skip(1).map(|line| line.split(',').nth(1).unwrap().parse().unwrap()).collect();
    let mut errors = Vec::new();
    for step in patient(0, "normal", Some(0), 298) {
        // Beats are detected up to 0.5 s late, so the reference window ends that much before the reading.
        let end = f64::from(step.second) + 0.5;
        let window: Vec<f64> = beats.iter().copied().filter(|at| (end - 10.0..end).contains(at)).collect();
        if let Some(rate) = heart_rate(&step) {
            let reference = 60.0 * (window.len() - 1) as f64 / (window[window.len() - 1] - window[0]);
            errors.push((rate - reference).abs());
        }
    }
    println!("record 208: heart rate {} of 298 s, mean error {:.2} bpm", errors.len(), mean(&errors));
    assert!(errors.len() >= 230 && mean(&errors) < 3.0, "{} s, {:.2} bpm", errors.len(), mean(&errors));
}

#[test]
fn bundled_ppg_pulse_rate_matches_reference() {
    let steps = patient(0, "normal", Some(0), 684);
    let rates: Vec<f64> = steps.iter().filter_map(pulse_rate).collect();
    println!("shipped PPG: pulse rate in {} of 684 s, mean {:.1} bpm", rates.len(), mean(&rates));
    assert!(rates.len() >= 380, "too few readings, even allowing for artefacts: {} of 684 s", rates.len());
    // An independent floating-point peak detector finds 91 to 104 /min in clean 10 s segments, and 97 on average.
    assert!((mean(&rates) - 97.0).abs() < 2.0, "{}", mean(&rates));
    assert!(rates.iter().all(|rate| (80.0..112.0).contains(rate)));
    // Allow some tolerance: the pulse varies, and the reference averages over 10 s but the firmware over 19 s.
    for (second, expected) in [(30, 102.7), (70, 96.5), (90, 96.4), (290, 99.8), (370, 95.0), (650, 102.8)] {
        let rate = pulse_rate(&steps[second - 1]).unwrap();
        assert!((rate - expected).abs() < 5.0, "second {second}: {rate}, expected {expected}");
    }
}

#[test]
fn default_patients_stay_in_range_over_several_loops() {
    // These seeds are the demo's first beds, and 1 is the default of `wearable`. One loop of the recordings takes
    // about two minutes.
    for seed in 1..=5 {
        let steps = patient(seed, "normal", None, 660);
        let settled = &steps[60..];
        for step in &steps {
            assert_ne!(step.readings().heart_rate, Err(Reason::NoBeat), "seed {seed} second {}", step.second);
        }
        let breaths = |step: &Step| Some(f64::from(step.readings().respiration.ok()?.value.tenths()) / 10.0);
        let put_in = (14 + seed % 5) as f64;
        // Asserts that a vital sign stays within the gateway's default alarm limits and is available at least
        // `percent` of the time.
        let is = |name, sign: &dyn Fn(&Step) -> Option<f64>, low, high, percent: usize| {
            let wrong: Vec<f64> =
                steps.iter().filter_map(sign).filter(|it| !(low..=high).contains(it)).collect();
            assert!(wrong.is_empty(), "seed {seed}: {name} {wrong:?}");
            let reported_count = settled.iter().filter_map(sign).count();
            println!("seed {seed}: {name} in {reported_count} of {} s", settled.len());
            assert!(
                100 * reported_count >= percent * settled.len(),
                "seed {seed}: {name} in {reported_count} s"
            );
        };
        is("heart rate", &heart_rate, 50.0, 120.0, 99);
        is("pulse", &pulse_rate, 50.0, 120.0, 90);
        is("SpO2", &|step| spo2(step).map(f64::from), 940.0, 1_000.0, 99);
        is("respiration", &breaths, put_in - 3.0, put_in + 3.0, 90);
    }
}

#[test]
fn measured_spo2_matches_simulated_spo2() {
    for seed in 0..5 {
        let steps = patient(seed, "normal", None, 200);
        let truth = true_spo2(seed, "normal", 1);
        let values: Vec<i32> = steps.iter().filter_map(spo2).collect();
        assert!(values.len() >= 60, "seed {seed}: {} of 200 s", values.len());
        assert!(values.iter().all(|value| (value - truth[0]).abs() <= 20), "seed {seed}: {values:?}");
    }
}

#[test]
fn desaturation_and_recovery_are_tracked() {
    for seed in 0..5 {
        let steps = patient(seed, "desaturation", None, 300);
        let truth = true_spo2(seed, "desaturation", 300);
        // SpO2 is measured over the last 10 s, during which the true value falls by 0.2 % per second.
        for step in &steps {
            let Some(value) = spo2(step) else { continue };
            let past = &truth[step.second.saturating_sub(10) as usize..=step.second as usize];
            let (low, high) = (past.iter().min().unwrap(), past.iter().max().unwrap());
            assert!((low - 20..=high + 20).contains(&value), "seed {seed} {}", step.second);
        }
        let lowest = steps.iter().filter_map(spo2).min().unwrap();
        assert!((820..=860).contains(&lowest), "seed {seed}: {lowest}");
        let last = steps.iter().rev().find_map(spo2).unwrap();
        assert!((last - truth[0]).abs() <= 20, "seed {seed}: {last}");
    }
}

#[test]
fn finger_off_has_no_reading_within_a_second() {
    let steps = patient(4, "finger-off", Some(0), 180);
    for step in steps.iter().filter(|step| step.second % 60 >= 30 && step.second % 60 < 45) {
        assert_eq!(step.readings().pulse_rate, Err(Reason::FingerOff));
        assert_eq!(step.readings().spo2, Err(Reason::FingerOff));
        assert!(step.sensed.infrared.iter().all(|counts| *counts < 2000));
    }
    assert!(pulse_rate(&steps[70]).is_some() && heart_rate(&steps[40]).is_some());
}

#[test]
fn shaking_withholds_spo2_but_pulse_is_tracked() {
    let shaken = |step: &Step| step.second % 60 >= 32 && step.second % 60 < 50;
    let steps: Vec<Step> =
        (0..10).flat_map(|seed| patient(seed, "motion", Some(20), 180)).filter(shaken).collect();
    assert!(steps.iter().all(|step| step.readings().motion == Motion::Moving));
    for step in &steps {
        assert_eq!(step.readings().spo2.map(|measured| measured.value), Err(Reason::Motion));
    }
    let rates: Vec<f64> = steps.iter().filter_map(pulse_rate).collect();
    let wrong = rates.iter().filter(|rate| !(80.0..112.0).contains(*rate)).count();
    println!("shaking: {} pulse rates in {} s, {wrong} wrong", rates.len(), steps.len());
    // Allow 20 % wrong rates, because the broadband artefacts (up to 6 %) exceed most pulses in this recording.
    assert!(wrong * 5 <= rates.len(), "{wrong} of {}: {rates:?}", rates.len());
}

#[test]
fn asystole_reports_no_beat_and_no_pulse() {
    for seed in 0..3 {
        let steps = patient(seed, "asystole", None, 120);
        assert!(steps[30..60].iter().any(|step| heart_rate(step).is_some()), "seed {seed}");
        for step in &steps[68..] {
            assert_eq!(step.readings().heart_rate, Err(Reason::NoBeat), "seed {seed} second {}", step.second);
        }
        assert!(steps[90..].iter().all(|step| pulse_rate(step).is_none() && spo2(step).is_none()));
    }
}

#[test]
fn lead_off_is_not_reported_as_asystole() {
    let steps = patient(3, "lead-off", None, 60);
    assert!(steps[32..45].iter().all(|step| step.readings().heart_rate == Err(Reason::LeadOff)));
}

#[test]
fn faster_playback_raises_measured_heart_rate() {
    // Both runs cover the same 120 s of the recording.
    let rate = |percent, seconds| {
        let mut wearer = wearer(0, "normal", Some(0));
        wearer.act(Body::HeartRate(Change::To(percent, 0)));
        let rates: Vec<f64> = (0..seconds).filter_map(|_| heart_rate(&wearer.next_second().1)).collect();
        mean(&rates)
    };
    let (usual, fast) = (rate(100, 120), rate(125, 96));
    assert!((fast / usual - 1.25).abs() < 0.05, "{usual} {fast}");
}
