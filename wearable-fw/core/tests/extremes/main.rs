//! Seeded signal processing tests: extreme vital signs must read as extreme, and every reading must recover after a
//! signal gap.
#![expect(clippy::unwrap_used, clippy::cast_possible_truncation, reason = "test signals are small")]

mod patient;
mod respiration;

use std::{f64::consts::TAU, ops::RangeInclusive};

use patient::{Complex, Gap, Patient};
use wearable_core::dsp::{Readings, Reason, motion::Motion};

type Sign = fn(&Readings) -> Result<u16, Reason>;

/// Extracts the heart rate, treating asystole as a rate of 0.
const HEART: Sign = |readings| match readings.heart_rate {
    Err(Reason::NoBeat) => Ok(0),
    reading => Ok(reading?.value.tenths()),
};
const PULSE: Sign = |readings| Ok(readings.pulse_rate?.value.tenths());
const SPO2: Sign = |readings| Ok(readings.spo2?.value.tenths());
const RESPIRATION: Sign = |readings| Ok(readings.respiration?.value.tenths());

/// Collects all failing cases, to show the full extent of a failing range rather than its first value.
#[derive(Default)]
struct Failures(Vec<String>);

impl Failures {
    /// Checks that at least 80 % of the readings have a value, and that every value is in the `expected` range.
    fn check(&mut self, case: &str, readings: &[Readings], sign: Sign, expected: &RangeInclusive<f64>) {
        let mut seen: Vec<_> =
            readings.iter().map(|readings| sign(readings).map(|tenths| (tenths + 5) / 10)).collect();
        let values = seen.iter().flatten().count();
        if values * 5 < seen.len() * 4
            || seen.iter().flatten().any(|value| !expected.contains(&f64::from(*value)))
        {
            seen.dedup();
            self.0.push(format!("{case}: {values} values, {seen:?}"));
        }
    }

    /// Checks that no reading has a value in the `wrong` range.
    fn exclude(&mut self, case: &str, readings: &[Readings], sign: Sign, wrong: RangeInclusive<u16>) {
        let values = readings.iter().flat_map(sign).map(|tenths| (tenths + 5) / 10);
        let seen: Vec<_> = values.filter(|value| wrong.contains(value)).collect();
        if !seen.is_empty() {
            self.0.push(format!("{case}: {seen:?}"));
        }
    }

    /// Simulates each value, both from the start and as a sudden change, and checks 30 s of readings after `delay`
    /// seconds.
    fn sweep(
        &mut self,
        name: &str,
        values: impl IntoIterator<Item = u16>,
        sign: Sign,
        delay: usize,
        wear: impl Fn(&mut Patient),
        change: impl Fn(&mut Patient, f64) -> RangeInclusive<f64>,
    ) {
        for value in values {
            for healthy in [0_u16, 40] {
                let mut patient = Patient::new(u64::from(value) * 100 + u64::from(healthy));
                wear(&mut patient);
                patient.run(healthy.into());
                let expected = change(&mut patient, value.into());
                patient.run(delay);
                self.check(&format!("{name} {value} after {healthy} s"), &patient.run(30), sign, &expected);
            }
        }
    }

    fn assert_none(self) {
        assert!(self.0.is_empty(), "{} cases:\n{}", self.0.len(), self.0.join("\n"));
    }
}

fn near(value: f64) -> RangeInclusive<f64> {
    0.93 * value - 1.5..=1.07 * value + 1.5
}

#[test]
fn heart_rate_is_measured_across_full_range() {
    let mut failures = Failures::default();
    for complex in [Complex::Narrow, Complex::TallT, Complex::Wide, Complex::Blocked] {
        // Skip the lowest rates in heart block: until a QRS complex has been seen, P waves cannot be distinguished
        // from small beats.
        let range = if complex == Complex::Blocked { 6..=50 } else { 0..=340 };
        let rates = (0..40).step_by(2).chain((40..=340).step_by(15)).filter(|rate| range.contains(rate));
        failures.sweep(
            &format!("{complex:?}"),
            rates,
            HEART,
            22,
            |_| (),
            |patient, rate| {
                (patient.complex, patient.heart_rate) = (Some(complex), rate);
                if rate < 16.0 { 0.0..=rate + 2.0 } else { near(rate.min(300.0)) }
            },
        );
    }
    failures.assert_none();
}

#[test]
fn very_slow_rate_is_reported_between_no_beat_periods() {
    for rate in [6, 9, 12, 15, 18] {
        let mut patient = Patient::new(rate.into());
        patient.heart_rate = rate.into();
        patient.run(25);
        let seen: Result<Vec<u16>, Reason> = patient.run(60).iter().map(HEART).collect();
        let right = seen.iter().flatten().filter(|tenths| tenths.abs_diff(10 * rate) < 10).count();
        assert!(right >= 2 * usize::from(rate), "{rate}: {seen:?}");
    }
}

#[test]
fn p_waves_in_ventricular_standstill_are_not_beats() {
    for seed in 0..8 {
        let mut patient = Patient::new(seed);
        patient.run(30);
        (patient.complex, patient.heart_rate) = (Some(Complex::Blocked), 0.0);
        patient.run(7);
        for readings in patient.run(60) {
            assert_eq!(readings.heart_rate, Err(Reason::NoBeat), "seed {seed}");
        }
    }
}

#[test]
fn every_pulse_rate_is_measured_without_an_ecg() {
    let mut failures = Failures::default();
    let rates = (8..40).step_by(2).chain((40..=320).step_by(10));
    failures.sweep(
        "pulse",
        rates,
        PULSE,
        22,
        |patient| patient.complex = None,
        |patient, rate| {
            patient.heart_rate = rate;
            near(rate.min(300.0))
        },
    );
    failures.assert_none();
}

#[test]
fn every_saturation_is_measured_or_reads_as_the_lowest() {
    let mut failures = Failures::default();
    failures.sweep(
        "SpO2",
        (0..=100).step_by(5),
        SPO2,
        15,
        |_| (),
        |patient, spo2| {
            patient.spo2 = spo2;
            spo2.max(50.0) - 2.0..=spo2.max(50.0) + 2.0
        },
    );
    failures.assert_none();
}

#[test]
fn every_respiration_rate_is_measured_by_impedance() {
    let mut failures = Failures::default();
    let wear = |patient: &mut Patient| (patient.has_impedance, patient.complex) = (true, None);
    failures.sweep(
        "impedance",
        (1..10).chain((10..=150).step_by(7)),
        RESPIRATION,
        35,
        wear,
        |patient, rate| {
            patient.respiration = rate;
            if rate > 60.0 { 58.0..=120.0 } else { near(rate.max(5.0)) }
        },
    );
    failures.assert_none();
}

#[test]
fn ppg_measures_respiration_below_and_above_pulse_rate() {
    let mut failures = Failures::default();
    let wear = |patient: &mut Patient| patient.heart_rate = 80.0;
    failures.sweep(
        "modulation",
        // Skip rates near the pulse rate and half of it, where the beats mask breathing. The next test covers them.
        (2..10).chain((10..=100).step_by(3)).filter(|rate| !matches!(rate, 37..=43 | 70..=86)),
        RESPIRATION,
        120,
        wear,
        |patient, rate| {
            patient.respiration = rate;
            near(rate.max(5.0))
        },
    );
    failures.assert_none();
}

#[test]
fn fast_breathing_never_reads_as_normal_from_the_pulse() {
    let mut failures = Failures::default();
    for rate in 27..=100_u16 {
        for (healthy, pulse) in [(0, 40.0), (50, 55.0), (0, 70.0), (50, 85.0)] {
            let mut patient = Patient::new(rate.into());
            (patient.complex, patient.heart_rate) = (None, pulse * patient.between(1.0, 1.4));
            patient.run(healthy);
            patient.respiration = rate.into();
            // Wait until the earlier breathing has left the 48 s window.
            patient.run(healthy);
            let case = format!("{rate} at a pulse of {:.1}", patient.heart_rate);
            failures.exclude(&case, &patient.run(60), RESPIRATION, 10..=25);
        }
    }
    failures.assert_none();
}

#[test]
fn an_extreme_pulse_never_reads_as_normal_at_rest_or_in_motion() {
    let mut failures = Failures::default();
    for gap in [None, Some(Gap::Shaking), Some(Gap::Rocking)] {
        for rate in (0..8_u16).chain((8..40).step_by(2)).chain((240..=340).step_by(20)) {
            let mut patient = Patient::new(rate.into());
            (patient.complex, patient.gap, patient.coupling) = (None, gap, patient.between(0.001, 0.01));
            patient.run(20);
            patient.heart_rate = rate.into();
            patient.run(22);
            failures.exclude(&format!("{rate}, {gap:?}"), &patient.run(60), PULSE, 50..=120);
        }
    }
    failures.assert_none();
}

#[test]
fn uneven_beats_alone_give_no_respiration_rate() {
    let mut failures = Failures::default();
    let mayer_waves = (0..12).map(|beat| 1.0 + 0.08 * (f64::from(beat) * TAU / 12.0).sin()).collect();
    for rhythm in [vec![1.0, 0.85, 1.15], vec![1.0, 1.0, 0.8, 1.2], mayer_waves] {
        for seed in 0..4 {
            let mut patient = Patient::new(seed);
            (patient.complex, patient.respiration, patient.rhythm) = (None, 0.0, rhythm.clone());
            let mut readings = patient.run(90);
            patient.rhythm = vec![1.0];
            readings.extend(patient.run(90));
            failures.exclude(&format!("{rhythm:.2?}, seed {seed}"), &readings, RESPIRATION, 0..=120);
        }
    }
    failures.assert_none();
}

#[test]
fn ppg_measures_respiration_in_atrial_fibrillation() {
    let mut failures = Failures::default();
    let wear = |patient: &mut Patient| {
        (patient.complex, patient.heart_rate) = (None, 110.0);
        patient.rhythm = (0..400).map(|_| patient.between(0.7, 1.3)).collect();
    };
    failures.sweep("AF", (6..=28).step_by(2), RESPIRATION, 90, wear, |patient, rate| {
        patient.respiration = rate;
        near(rate)
    });
    failures.assert_none();
}

#[test]
fn slow_and_fast_respiration_return_within_30_s_after_a_gap() {
    let mut failures = Failures::default();
    let mut seeds = 0..;
    for gap in [Gap::Arrest, Gap::SensorsOff, Gap::Shaking, Gap::Rocking] {
        for rate in [5.0, 7.0, 10.0, 12.0, 20.0, 30.0] {
            for (seconds, seed) in [2, 4, 5, 8, 11, 20, 60].into_iter().zip(&mut seeds) {
                let mut patient = Patient::new(seed);
                (patient.complex, patient.has_impedance) = (None, seed % 2 == 0);
                (patient.respiration, patient.heart_rate) = (rate, patient.between(80.0, 120.0));
                patient.run(50);
                patient.gap = Some(gap);
                patient.run(seconds);
                patient.gap = None;
                patient.run(29);
                let case = format!("{rate}, {gap:?} for {seconds} s, seed {seed}");
                failures.check(&case, &patient.run(4), RESPIRATION, &near(rate));
            }
        }
    }
    failures.assert_none();
}

#[test]
fn apnoea_reads_as_the_slowest_respiration() {
    let mut failures = Failures::default();
    for seed in 0..8 {
        let mut patient = Patient::new(seed);
        patient.has_impedance = seed % 2 == 0;
        patient.run(60);
        patient.respiration = 0.0;
        patient.run(if patient.has_impedance { 20 } else { 50 });
        failures.check(&format!("seed {seed}"), &patient.run(90), RESPIRATION, &(5.0..=5.0));
    }
    failures.assert_none();
}

#[test]
fn every_reading_returns_within_30_s_after_a_gap_of_any_length() {
    let mut failures = Failures::default();
    for gap in [Gap::Arrest, Gap::SensorsOff, Gap::Shaking, Gap::Rocking] {
        for seed in 0..12 {
            let mut patient = Patient::new(seed);
            patient.has_impedance = seed % 2 == 0;
            patient.complex = Some(if seed % 3 == 0 { Complex::Wide } else { Complex::Narrow });
            patient.run(50);
            patient.gap = Some(gap);
            let seconds = (1.7_f64.powf(seed as f64 + patient.between(1.0, 2.0)) as i32).try_into().unwrap();
            patient.run(seconds);
            patient.gap = None;
            patient.run(29);
            let readings = patient.run(4);
            for (name, sign, truth) in [
                ("heart", HEART, patient.heart_rate),
                ("pulse", PULSE, patient.heart_rate),
                ("SpO2", SPO2, patient.spo2),
                ("respiration", RESPIRATION, patient.respiration),
            ] {
                failures.check(
                    &format!("{name}, {gap:?} for {seconds} s, seed {seed}"),
                    &readings,
                    sign,
                    &(truth - 3.0..=truth + 3.0),
                );
            }
            assert!(readings.iter().all(|readings| readings.motion == Motion::Still));
        }
    }
    failures.assert_none();
}

#[test]
fn low_spo2_is_measured_after_four_minutes_of_cardiac_arrest() {
    let mut patient = Patient::new(1);
    patient.run(60);
    patient.gap = Some(Gap::Arrest);
    patient.run(240);
    (patient.gap, patient.spo2) = (None, 70.0);
    patient.run(20);
    let mut failures = Failures::default();
    failures.check("SpO2", &patient.run(30), SPO2, &(69.0..=71.0));
    failures.assert_none();
}

#[test]
fn pulse_triggers_redetection_of_very_small_qrs() {
    let mut failures = Failures::default();
    for seed in 0..8 {
        let mut patient = Patient::new(seed);
        patient.run(30);
        patient.gain = 0.2;
        patient.run(29);
        failures.check(&format!("seed {seed}"), &patient.run(10), HEART, &near(patient.heart_rate));
    }
    failures.assert_none();
}
