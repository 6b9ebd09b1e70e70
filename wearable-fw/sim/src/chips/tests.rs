//! Compares readings made through the simulated chips and drivers with signals fed directly to the signal processing.

use wearable_core::{
    dsp::{Monitor, Readings, Reason, SampleRates, motion::Motion},
    sensing::SensorError,
};
use wearable_drivers::Fault;

use super::*;
use crate::{
    act::Body,
    patient::Patient,
    recording::{ACCELERATION_HZ, Motion as Movement},
    scenario::Scenario,
};

fn patient(scenario: &str) -> Patient {
    let mut scenario = Scenario::load(scenario).unwrap();
    scenario.start = Some(0);
    Patient::new(None, scenario, Some(3)).unwrap()
}

fn bench() -> SensorRig {
    SensorRig::new(360, 100, ACCELERATION_HZ).unwrap()
}

/// The reference path, which feeds signals directly to the signal processing.
struct Direct(Box<Monitor>);

impl Direct {
    fn new() -> Self {
        Self(Box::new(Monitor::new(SampleRates::default(), Calibration::V1).unwrap()))
    }

    fn next_second(&mut self, signals: &Signals) -> Readings {
        self.0.set_electrodes(signals.electrodes);
        for ([red, infrared], Movement { x, y, z }) in signals.light.iter().zip(&signals.acceleration) {
            self.0.push_acceleration([*x, *y, *z].map(i32::from));
            self.0.push_ppg(*red, *infrared);
        }
        for microvolt in &signals.ecg {
            self.0.push_ecg(*microvolt);
        }
        self.0.readings()
    }
}

#[test]
fn readings_through_chips_match_direct_processing() {
    for scenario in ["normal", "motion", "finger-off", "desaturation"] {
        let (mut patient, mut bench, mut direct) = (patient(scenario), bench(), Direct::new());
        let (mut both, mut either, mut farthest, mut near) = (0, 0, 0, 0);
        for second in 0..280 {
            let signals = patient.next_second().signals;
            let Sensed { second: sensed, ecg, red, infrared, .. } = bench.next_second(&signals);
            let expected = direct.next_second(&signals);
            let pairs: Vec<[i32; 2]> = red.into_iter().zip(infrared).map(Into::into).collect();
            assert_eq!((ecg.len(), &pairs), (256, &signals.light), "{scenario} {second}");
            // PPG and acceleration pass through unchanged. Only the ECG is resampled.
            let got = sensed.readings;
            assert_eq!(got.pulse_rate, expected.pulse_rate, "{scenario} {second}");
            assert_eq!(got.spo2, expected.spo2, "{scenario} {second}");
            assert_eq!(got.perfusion, expected.perfusion, "{scenario} {second}");
            assert_eq!(got.respiration, expected.respiration, "{scenario} {second}");
            assert_eq!((got.motion, got.ppg_quality), (expected.motion, expected.ppg_quality));
            let Movement { x, y, z } = *signals.acceleration.last().unwrap();
            assert_eq!(sensed.acceleration, Ok([x, y, z]));
            assert_eq!(sensed.mcu, Ok(signals.temperatures.mcu));
            if second > 0 {
                assert_eq!(sensed.imu, Ok(signals.temperatures.imu));
                let body = sensed.body.unwrap().hundredths();
                assert!(body.abs_diff(signals.temperatures.body.hundredths()) <= 4, "1/16 C");
            }
            let rates = [got.heart_rate, expected.heart_rate]
                .map(|reading| reading.ok().map(|rate| rate.value.tenths()));
            either += usize::from(rates.iter().any(Option::is_some));
            if let [Some(got), Some(expected)] = rates {
                both += 1;
                let apart = got.abs_diff(expected);
                farthest = farthest.max(apart);
                near += usize::from(apart <= 5);
            }
        }
        println!(
            "{scenario}: both paths have a heart rate in {both} of {either} s, {near} within 0.5 /min, at most {farthest} tenths apart"
        );
        assert!(100 * both >= 95 * either, "{scenario}: {both} of {either}");
        // In ECG record 208, one differently classified beat shifts the rate by 6 /min for ten seconds.
        assert!(100 * near >= 90 * both && farthest <= 70, "{scenario}: {near} of {both}, {farthest} tenths");
    }
}

#[test]
fn simulation_is_deterministic() {
    let run = || {
        let (mut patient, mut bench) = (patient("motion"), bench());
        (0..90).map(|_| bench.next_second(&patient.next_second().signals)).collect::<Vec<_>>()
    };
    assert_eq!(run(), run());
}

#[test]
fn resampling_preserves_heart_rate() {
    // Play the 360 Hz ECG at 300 Hz and the 100 Hz PPG at 125 Hz, which scales their rates accordingly.
    let mut patient = patient("normal");
    let mut bench = SensorRig::new(300, 125, ACCELERATION_HZ).unwrap();
    let mut signals = Vec::new();
    let mut rates = Vec::new();
    for _ in 0..200 {
        signals.push(patient.next_second().signals);
    }
    let ecg: Vec<i32> = signals.iter().flat_map(|second| second.ecg.clone()).collect();
    let light: Vec<[i32; 2]> = signals.iter().flat_map(|second| second.light.clone()).collect();
    for (second, (ecg, light)) in
        signals.into_iter().zip(ecg.as_chunks::<300>().0.iter().zip(light.as_chunks::<125>().0))
    {
        let signals = Signals { ecg: ecg.to_vec(), light: light.to_vec(), ..second };
        let Sensed { second, red, ecg, .. } = bench.next_second(&signals);
        assert_eq!((red.len(), ecg.len()), (100, 256));
        rates.extend(second.readings.heart_rate.ok().map(|rate| f64::from(rate.value.tenths()) / 10.0));
    }
    let mean = rates.iter().sum::<f64>() / rates.len() as f64;
    assert!(rates.len() > 100 && (mean - 101.4 * 300.0 / 360.0).abs() < 5.0, "{} of {mean}", rates.len());
}

/// Simulates three phases of the given lengths: before, during and after a fault.
fn run_with_fault(set: impl Fn(&mut Faults), seconds: [usize; 3]) -> [Vec<Sensed>; 3] {
    let (mut patient, mut bench) = (patient("normal"), bench());
    let mut part = 0;
    seconds.map(|seconds| {
        bench.faults = Faults::default();
        if part == 1 {
            set(&mut bench.faults);
        }
        part += 1;
        (0..seconds).map(|_| bench.next_second(&patient.next_second().signals)).collect()
    })
}

const NO_SIGNAL: Reason = Reason::NoSignal;

#[test]
fn optical_failure_reports_no_signal_then_recovers() {
    let [before, mute, after] = run_with_fault(|faults| faults.nack(Sensor::Optical, true), [40, 5, 40]);
    assert!(before[39].second.readings.spo2.is_ok());
    for Sensed { second, health, infrared, .. } in &mute {
        assert_eq!(second.readings.pulse_rate, Err(NO_SIGNAL));
        assert_eq!(second.readings.spo2, Err(NO_SIGNAL));
        assert_eq!(second.raw_pulse, Err(NO_SIGNAL));
        assert_eq!(health.light, Err(SensorError::Fault(Fault::Absent)));
        assert!(infrared.is_empty() && second.readings.heart_rate.is_ok() && second.acceleration.is_ok());
    }
    assert_eq!(after[0].second.readings.spo2, Err(Reason::Settling));
    assert_eq!(after[0].health.light, Ok(()));
    assert!(after[39].second.readings.spo2.is_ok());
}

#[test]
fn disconnected_ecg_chip_is_not_asystole() {
    let [before, open, after] = run_with_fault(|faults| faults.nack(Sensor::Ecg, true), [30, 10, 30]);
    assert!(before[29].second.readings.heart_rate.is_ok());
    for Sensed { second, health, .. } in &open {
        assert_eq!(second.readings.heart_rate, Err(NO_SIGNAL));
        assert_eq!((second.readings.ecg_quality, health.ecg), (None, Err(SensorError::Fault(Fault::Absent))));
    }
    assert_eq!(after[0].second.readings.heart_rate, Err(Reason::Settling));
    assert!(after[29].second.readings.heart_rate.is_ok());
}

#[test]
fn failed_motion_and_temperature_sensors_give_no_values() {
    let mute = |faults: &mut Faults| (faults.motion, faults.temperature) = (true, true);
    let [_, mute, after] = run_with_fault(mute, [20, 3, 12]);
    for Sensed { second, .. } in &mute {
        assert_eq!(
            (second.acceleration, second.imu, second.body),
            (Err(NO_SIGNAL), Err(NO_SIGNAL), Err(NO_SIGNAL))
        );
        assert_eq!(second.readings.motion, Motion::Unknown);
    }
    assert_eq!((after[0].second.imu, after[0].second.body), (Err(Reason::Settling), Err(Reason::Settling)));
    assert!(after[1].second.imu.is_ok() && after[1].second.body.is_ok());
    assert_eq!(
        (after[3].second.readings.motion, after[11].second.readings.motion),
        (Motion::Unknown, Motion::Still)
    );
}

#[test]
fn stuck_i2c_bus_disables_all_sensors_except_ecg() {
    let [_, stuck, after] = run_with_fault(|faults| faults.stuck = true, [30, 4, 40]);
    for Sensed { second, health, .. } in &stuck {
        assert_eq!(
            (second.body, second.raw_pulse, second.acceleration),
            (Err(NO_SIGNAL), Err(NO_SIGNAL), Err(NO_SIGNAL))
        );
        assert!(matches!(health.light, Err(SensorError::Fault(Fault::I2c(_)))), "{health:?}");
        assert!(second.readings.heart_rate.is_ok());
    }
    assert!(after[39].second.readings.spo2.is_ok() && after[39].health.temperature.is_ok());
}

#[test]
fn fifo_overflow_is_reported_and_yields_no_reading() {
    let [before, late, after] = run_with_fault(|faults| faults.late = true, [30, 10, 40]);
    assert_eq!(before[29].health.overflows, 0);
    for (Sensed { second, health, ecg, infrared, .. }, seconds) in late.iter().zip(1..) {
        // After an overflow, 32 PPG samples per second remain and no ECG samples. The motion FIFO holds 1.7 s, so it
        // does not overflow.
        assert_eq!((ecg.len(), infrared.len(), health.overflows), (0, 32, 2 * seconds));
        assert_eq!(second.readings.heart_rate, Err(NO_SIGNAL));
        assert_eq!(second.readings.spo2, Err(NO_SIGNAL));
        assert!(second.acceleration.is_ok());
    }
    assert_eq!(after[0].second.readings.heart_rate, Err(Reason::Settling));
    assert!(after[39].second.readings.heart_rate.is_ok() && after[39].second.readings.spo2.is_ok());
}

#[test]
fn patient_changes_reach_the_sensor_registers() {
    let (mut patient, mut bench) = (patient("normal"), bench());
    let mut second = |patient: &mut Patient| bench.next_second(&patient.next_second().signals).second;
    (0..3).for_each(|_| _ = second(&mut patient));
    let usual = second(&mut patient);
    for act in ["temperature +0.5", "mcu -0.5", "mpu +0.5", "x +0.1", "y -0.1", "z +0.1"] {
        let crate::act::SimCommand::Body(body) = act.parse().unwrap() else { panic!("{act}") };
        let _: Body = body;
        patient.act(body);
    }
    let changed = second(&mut patient);
    let by = |from: Result<wearable_core::sensing::Celsius, Reason>, to: Result<_, Reason>| {
        let to: wearable_core::sensing::Celsius = to.unwrap();
        to.hundredths() - from.unwrap().hundredths()
    };
    assert!((44..=56).contains(&by(usual.body, changed.body)));
    assert!((-53..=-47).contains(&by(usual.mcu, changed.mcu)));
    assert!((47..=53).contains(&by(usual.imu, changed.imu)));
    let [x, y, z] = changed.acceleration.unwrap();
    assert!(
        (80..=120).contains(&x) && (-120..=-80).contains(&y) && (1080..=1120).contains(&z),
        "{x} {y} {z}"
    );
}

#[test]
fn finger_off_and_lead_off_are_reported() {
    let mut uncovered = patient("normal");
    let mut bench = bench();
    (0..20).for_each(|_| drop(bench.next_second(&uncovered.next_second().signals)));
    uncovered.act(Body::Finger(false));
    uncovered.act(Body::Leads(false));
    (0..2).for_each(|_| drop(bench.next_second(&uncovered.next_second().signals)));
    let Sensed { second, ecg, .. } = bench.next_second(&uncovered.next_second().signals);
    assert_eq!(second.readings.spo2, Err(Reason::FingerOff));
    assert_eq!(second.readings.heart_rate, Err(Reason::LeadOff));
    assert!(ecg.iter().all(|microvolt| *microvolt == 50_000), "the ECG input must be at full scale");
}

#[test]
fn clipped_ecg_is_reported_as_saturated() {
    let (mut patient, mut bench) = (patient("normal"), bench());
    let mut readings = Vec::new();
    for _ in 0..4 {
        let mut signals = patient.next_second().signals;
        signals.ecg.fill(2_400_000);
        readings.push(bench.next_second(&signals).second.readings.heart_rate);
    }
    assert_eq!(readings[3], Err(Reason::Saturated));
}
