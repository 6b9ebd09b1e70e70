//! Seeded properties of the signal processing: extreme values stay extreme, and every reading returns after a gap.
#![expect(clippy::unwrap_used, clippy::cast_possible_truncation, reason = "test signals are small")]

mod patient;

use std::ops::RangeInclusive;

use patient::{Complex, Gap, Patient};
use wearable_core::dsp::{Readings, Reason, motion::Motion};

type Sign = fn(&Readings) -> Result<u16, Reason>;

/// No beat counts as a rate of 0.
const HEART: Sign = |readings| match readings.heart_rate {
    Err(Reason::NoBeat) => Ok(0),
    reading => Ok(reading?.value.tenths()),
};
const PULSE: Sign = |readings| Ok(readings.pulse_rate?.value.tenths());
const SPO2: Sign = |readings| Ok(readings.spo2?.value.tenths());
const RESPIRATION: Sign = |readings| Ok(readings.respiration?.value.tenths());

/// Collects every failing case, because the extent of a hole in a range says more than its first value.
#[derive(Default)]
struct Failures(Vec<String>);

impl Failures {
    /// At least 80 % of the readings have a value, and every value is in the `expected` range.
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

    /// Gives the patient each value, from the start and as a sudden change, and checks 30 s after `delay` seconds.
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
fn every_heart_rate_from_asystole_up_gives_its_rate_or_no_beat() {
    let mut failures = Failures::default();
    for complex in [Complex::Narrow, Complex::TallT, Complex::Wide, Complex::Blocked] {
        // P waves alone, without a QRS ever, cannot be distinguished from a small QRS.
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
fn a_very_slow_heart_has_its_rate_between_periods_of_no_beat() {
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
fn p_waves_in_ventricular_standstill_are_no_heart_rate() {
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
fn respiration_up_to_two_thirds_of_the_pulse_rate_is_measured_from_the_pulse() {
    let mut failures = Failures::default();
    let wear = |patient: &mut Patient| patient.heart_rate = 80.0;
    failures.sweep(
        "modulation",
        // Near half the pulse rate, breathing cannot be distinguished from alternating beats.
        (2..10).chain((10..=52).step_by(3)).filter(|rate| !(37..=43).contains(rate)),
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
fn a_qrs_that_shrinks_to_the_size_of_a_p_wave_is_found_again_by_the_pulse() {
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
