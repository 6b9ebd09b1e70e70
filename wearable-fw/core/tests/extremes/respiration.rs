//! Tests of the PPG respiratory rate across all pulse and breathing rates. `--nocapture` prints the figures for
//! `docs/reference/signals.md`.

use std::collections::BTreeMap;

use super::patient::{Gap, Patient};
use super::{Failures, RESPIRATION, near};

const PATIENTS: u64 = 400;

/// A patient with only an oximeter, and a pulse of 40 to 200 /min.
fn patient(seed: u64) -> Patient {
    // Consecutive seeds would give correlated rates.
    let mut patient = Patient::new(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15).swap_bytes());
    (patient.complex, patient.heart_rate) = (None, patient.between(40.0, 200.0));
    patient
}

/// Creates an oximeter-only patient in atrial fibrillation.
fn fibrillating(seed: u64) -> Patient {
    let mut patient = patient(seed);
    let spread = patient.between(0.15, 0.4);
    patient.rhythm = (0..400).map(|_| patient.between(1.0 - spread, 1.0 + spread)).collect();
    patient
}

/// Returns the respiratory rate per minute for each of the next `seconds`.
fn rates(patient: &mut Patient, seconds: usize) -> Vec<Option<f64>> {
    patient.run(seconds).iter().map(|readings| Some(f64::from(RESPIRATION(readings).ok()?) / 10.0)).collect()
}

/// Applies the gateway's alarm delay: abnormal seconds must add up to `delay`, and each normal second subtracts half a
/// second.
fn outlasts_alarm_delay(mut seconds: impl Iterator<Item = bool>, delay: u32) -> bool {
    let mut halves = 0_u32;
    seconds.any(|is_bad| {
        halves = if is_bad { halves + 2 } else { halves.saturating_sub(1) };
        halves >= 2 * delay
    })
}

/// Whether the gateway's default rules notify staff of these readings, one per second. A rate must be outside its limits
/// for 60 s, or for 15 s beyond their margin or high-priority threshold. Otherwise it must be missing for 4 minutes,
/// which count from 12 s after the last value.
fn notifies_staff(seen: &[Option<f64>]) -> bool {
    let lasts =
        |is_bad: fn(&f64) -> bool, delay| outlasts_alarm_delay(seen.iter().flatten().map(is_bad), delay);
    lasts(|rate| *rate < 8.0, 15)
        || lasts(|rate| *rate > 27.0, 15)
        || lasts(|rate| *rate < 10.0, 60)
        || lasts(|rate| *rate > 25.0, 60)
        || outlasts_alarm_delay(seen.windows(13).map(|recent| recent.iter().all(Option::is_none)), 240)
}

/// Picks a dangerous respiratory rate: below 8 /min for every fifth patient, otherwise 35 to 100 /min.
fn dangerous_rate(patient: &mut Patient, seed: u64) -> f64 {
    if seed.is_multiple_of(5) { patient.between(0.0, 8.0) } else { patient.between(35.0, 100.0) }
}

/// Simulates 3 minutes of dangerously slow or fast breathing, after normal breathing for odd seeds, and returns the
/// measured rates. A reading at the opposite extreme is a failure, as is a normal reading once the earlier breathing
/// has left the analysis window.
fn run_dangerous_breathing(
    patient: &mut Patient,
    seed: u64,
    truth: f64,
    failures: &mut Failures,
) -> Vec<Option<f64>> {
    let healthy = if seed.is_multiple_of(2) { 0 } else { 50 };
    patient.run(healthy);
    patient.respiration = truth;
    let seen = rates(patient, 180);
    let normal = seen.iter().skip(healthy).flatten().find(|rate| (10.0..=25.0).contains(*rate));
    let opposite =
        seen.iter().flatten().find(|rate| if truth < 10.0 { **rate > 25.0 } else { **rate < 10.0 });
    if let Some(rate) = normal.or(opposite) {
        failures.0.push(format!("{} reads {rate}", case(patient, seed)));
    }
    seen
}

fn case(patient: &Patient, seed: u64) -> String {
    format!("seed {seed}: {:.1} at a pulse of {:.1}", patient.respiration, patient.heart_rate)
}

/// Returns the documented limitation, if any, under which this patient's respiratory rate may be unavailable.
fn limit(patient: &Patient, seed: u64) -> Option<&'static str> {
    let distance = |multiple: f64| (patient.respiration - multiple * patient.heart_rate).abs();
    if distance(1.0).min(distance(2.0)) <= 6.0 {
        Some("near a harmonic of the pulse")
    } else if distance(0.5) <= 1.5 {
        Some("near half the pulse rate")
    } else {
        (patient.respiration < 2.0 && seed.is_multiple_of(2)).then_some("no breathing ever seen")
    }
}

#[test]
fn dangerous_breathing_alarms_unless_masked_by_pulse() {
    let mut failures = Failures::default();
    let (mut right, mut withheld) = (0, BTreeMap::new());
    // Seed 50 200 breathes so slowly that the beats change shape.
    for seed in (0..PATIENTS).chain([50_200]) {
        let mut patient = patient(seed);
        let truth = dangerous_rate(&mut patient, seed);
        let seen = run_dangerous_breathing(&mut patient, seed, truth, &mut failures);
        // Near an alarm limit, allow a measurement error of 1 /min.
        let is_far = |rate: &f64| {
            if truth < 10.0 {
                *rate < (truth + 1.0).clamp(8.0, 9.0)
            } else {
                *rate > (truth - 1.0).clamp(34.0, 35.0)
            }
        };
        if outlasts_alarm_delay(seen.iter().flatten().map(is_far), 15) {
            right += u64::from(seed < PATIENTS);
        } else if let Some(limit) = limit(&patient, seed)
            && outlasts_alarm_delay(seen.iter().map(Option::is_none), 60)
        {
            *withheld.entry(limit).or_insert(0) += 1;
        } else {
            failures.0.push(format!("{} raises no alarm for its limit", case(&patient, seed)));
        }
    }
    println!("high alarm {right}, withheld {withheld:?}");
    failures.assert_none();
    assert!(right * 10 >= PATIENTS * 9);
}

#[test]
fn breathing_in_step_with_the_pulse_never_reads_as_slow() {
    let mut failures = Failures::default();
    for seed in 0..60 {
        let mut patient = patient(seed);
        patient.heart_rate = patient.between(40.0, 100.0);
        let truth = patient.heart_rate + patient.between(-5.0, 5.0);
        run_dangerous_breathing(&mut patient, seed, truth, &mut failures);
    }
    failures.assert_none();
}

#[test]
fn dangerous_breathing_never_reads_as_normal_in_af() {
    let mut failures = Failures::default();
    // Regression cases: weak spectral lines at a normal rate, and rhythms that are briefly regular.
    for seed in (0..PATIENTS / 2).chain([871, 1570, 2476, 2478, 50_121, 840_767, 910_601, 910_966]) {
        let mut patient = fibrillating(seed);
        let truth = dangerous_rate(&mut patient, seed);
        run_dangerous_breathing(&mut patient, seed, truth, &mut failures);
    }
    failures.assert_none();
}

#[test]
fn dangerous_breathing_in_af_always_notifies_staff() {
    let mut failures = Failures::default();
    for seed in 1000..1050 {
        let mut patient = fibrillating(seed);
        let truth = dangerous_rate(&mut patient, seed);
        let mut seen = run_dangerous_breathing(&mut patient, seed, truth, &mut failures);
        while !notifies_staff(&seen) && seen.len() < 600 {
            seen.extend(rates(&mut patient, 10));
        }
        if !notifies_staff(&seen) {
            failures.0.push(format!("{} notifies no one in 10 minutes", case(&patient, seed)));
        }
    }
    failures.assert_none();
}

#[test]
fn fast_breathing_in_af_stays_measured_once_it_is_known() {
    for seed in [7_000_009, 7_000_021, 7_000_024] {
        let mut patient = fibrillating(seed);
        let truth = dangerous_rate(&mut patient, seed);
        let seen = run_dangerous_breathing(&mut patient, seed, truth, &mut Failures::default());
        assert!(seen.iter().flatten().filter(|rate| near(truth).contains(rate)).count() >= 30, "seed {seed}");
    }
}

#[test]
fn normal_breathing_in_af_is_mostly_measured_within_30_s() {
    let mut measured = 0;
    for seed in 0..150 {
        let mut patient = fibrillating(seed);
        patient.respiration = patient.between(10.0, 25.0);
        let expected = near(patient.respiration);
        measured += u32::from(rates(&mut patient, 30).iter().flatten().any(|rate| expected.contains(rate)));
    }
    println!("{measured} of 150 within 30 s");
    assert!(measured >= 125);
}

#[test]
fn apnoea_is_detected_while_pulse_rate_changes() {
    let mut failures = Failures::default();
    for seed in 0..40 {
        let mut patient = patient(seed);
        patient.heart_rate = patient.between(60.0, 110.0);
        patient.run(60);
        patient.respiration = 0.0;
        let factor = patient.between(0.985, 1.01);
        for _ in 0..25 {
            patient.heart_rate *= factor;
            patient.run(1);
        }
        patient.run(50);
        failures.check(&case(&patient, seed), &patient.run(30), RESPIRATION, &(5.0..=5.0));
    }
    failures.assert_none();
}

#[test]
fn pulsus_alternans_does_not_read_as_fast_breathing() {
    let mut failures = Failures::default();
    for seed in 0..30 {
        let mut patient = patient(seed);
        let depth = patient.between(0.03, 0.3);
        (patient.respiration, patient.alternans) = (0.0, [1.0 + depth, 1.0 - depth]);
        failures.exclude(&case(&patient, seed), &patient.run(90), RESPIRATION, 26..=120);
    }
    failures.assert_none();
}

#[test]
fn any_measurable_rate_returns_within_30_s_after_a_gap() {
    let gaps = [Gap::Arrest, Gap::SensorsOff, Gap::Shaking, Gap::Rocking];
    let (mut failures, mut count) = (Failures::default(), 0);
    // The extra seeds give patients with a rapid pulse, or with breathing close to a harmonic of their pulse.
    for seed in
        (0..PATIENTS).chain([1547, 1599, 2007, 50_235, 50_332, 50_364, 840_675, 840_910, 910_725, 7_000_614])
    {
        let gap = *gaps.get(seed as usize % gaps.len()).unwrap();
        let mut patient = patient(seed);
        patient.respiration = patient.between(5.0, if seed % 3 == 0 { 100.0 } else { 40.0 });
        let expected = near(patient.respiration);
        let is_right = |rate: &Option<f64>| rate.is_some_and(|rate| expected.contains(&rate));
        // Skip patients whose rate was not measured steadily before the gap.
        if !rates(&mut patient, 80).iter().skip(50).all(is_right) {
            assert!(seed < PATIENTS, "regression seed {seed} has no steady rate");
            continue;
        }
        let seconds = 150_f64.powf(patient.between(0.0, 1.0)) as i32;
        patient.gap = Some(gap);
        patient.run(seconds.try_into().unwrap());
        patient.gap = None;
        patient.run(29);
        count += u64::from(seed < PATIENTS);
        let seen = rates(&mut patient, 4);
        if !seen.iter().all(is_right) {
            failures.0.push(format!("{} reads {seen:?} after {gap:?}", case(&patient, seed)));
        }
    }
    println!("{count} gaps");
    failures.assert_none();
    assert!(count * 10 >= PATIENTS * 9);
}
