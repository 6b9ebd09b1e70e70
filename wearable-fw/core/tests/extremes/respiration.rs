//! Respiration from the pulse over the whole range of both rates. `--nocapture` prints the figures of `docs/signals.md`.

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

/// The rate per minute in each of the next `seconds`.
fn rates(patient: &mut Patient, seconds: usize) -> Vec<Option<f64>> {
    patient.run(seconds).iter().map(|readings| Some(f64::from(RESPIRATION(readings).ok()?) / 10.0)).collect()
}

/// The gateway's rule: bad seconds add up to `delay`, and good ones count back at half speed.
fn lasts(mut seconds: impl Iterator<Item = bool>, delay: u32) -> bool {
    let mut halves = 0_u32;
    seconds.any(|is_bad| {
        halves = if is_bad { halves + 2 } else { halves.saturating_sub(1) };
        halves >= 2 * delay
    })
}

#[test]
fn dangerous_breathing_alarms_or_is_withheld_and_never_reads_as_normal() {
    let mut failures = Failures::default();
    let (mut right, mut opposite, mut withheld) = (0, 0, 0);
    for seed in 0..PATIENTS {
        let mut patient = patient(seed);
        let is_slow = seed % 5 == 0;
        let truth = if is_slow { patient.between(0.0, 8.0) } else { patient.between(35.0, 100.0) };
        // Normal breathing comes first for every other patient, and needs as long to leave the window.
        let healthy = if seed % 2 == 0 { 0 } else { 50 };
        patient.run(healthy);
        patient.respiration = truth;
        let seen = rates(&mut patient, 180);
        let case = format!("seed {seed}: {truth:.1} at a pulse of {:.1}", patient.heart_rate);
        if seen.iter().skip(healthy).flatten().any(|rate| (10.0..=25.0).contains(rate)) {
            failures.0.push(format!("{case} reads as normal"));
        }
        // At a limit, an error of up to 1 /min decides the side.
        let alarms = |low: bool| {
            let is_far = |rate: &f64| {
                if low {
                    *rate < (truth + 1.0).clamp(8.0, 9.0)
                } else {
                    *rate > (truth - 1.0).clamp(34.0, 35.0)
                }
            };
            lasts(seen.iter().flatten().map(is_far), 15)
        };
        if alarms(is_slow) {
            right += 1;
        } else if alarms(!is_slow) {
            opposite += 1;
        } else if lasts(seen.iter().map(Option::is_none), 60) {
            withheld += 1;
        } else {
            failures.0.push(format!("{case} raises no alarm"));
        }
    }
    println!("high alarm {right}, high alarm for the opposite limit {opposite}, withheld {withheld}");
    failures.assert_none();
    assert!(right * 5 >= PATIENTS * 4);
}

#[test]
fn any_measurable_rate_returns_after_a_gap_nearly_always_within_30_s() {
    let gaps = [Gap::Arrest, Gap::SensorsOff, Gap::Shaking, Gap::Rocking];
    let mut delays = Vec::new();
    for (seed, gap) in (0..PATIENTS).zip(gaps.into_iter().cycle()) {
        let mut patient = patient(seed);
        patient.respiration = patient.between(5.0, if seed % 3 == 0 { 100.0 } else { 40.0 });
        let expected = near(patient.respiration);
        let is_right = |rate: &Option<f64>| rate.is_some_and(|rate| expected.contains(&rate));
        // Only a rate that was measured steadily can return.
        if !rates(&mut patient, 80).iter().skip(50).all(is_right) {
            continue;
        }
        let seconds = 150_f64.powf(patient.between(0.0, 1.0)) as i32;
        patient.gap = Some(gap);
        patient.run(seconds.try_into().unwrap());
        patient.gap = None;
        patient.run(29);
        let delay = rates(&mut patient, 34).windows(4).position(|rates| rates.iter().all(is_right));
        assert!(delay.is_some(), "seed {seed}: no rate within 60 s");
        delays.extend(delay.map(|delay| delay + 30));
    }
    let late: Vec<_> = delays.iter().filter(|delay| **delay > 30).collect();
    println!("{} gaps, seconds where more than 30: {late:?}", delays.len());
    assert!(delays.len() as u64 * 10 >= PATIENTS * 9 && late.len() * 50 <= delays.len());
}
