//! Complete heart block without a finger sensor: the P waves continue, and must not count as beats.

use super::*;

/// Amplitudes of the P wave and the QRS complex in microvolts, and the seconds of sinus rhythm before the block.
const PATIENTS: [(f64, f64, f64); 7] = [
    (150.0, 600.0, 40.0),
    (200.0, 600.0, 40.0),
    (250.0, 600.0, 40.0),
    (300.0, 1000.0, 40.0),
    (350.0, 600.0, 80.0),
    (500.0, 1000.0, 80.0),
    (500.0, 2000.0, 80.0),
];
/// An escape interval that outlasts the test.
const STANDSTILL: f64 = 99.0;

/// Returns the readings for each of the block's first 60 s. The atria beat at 75 /min, and the ventricles every `escape`
/// seconds. The electrodes are off for `lead_off` seconds from 1 s after its onset.
fn block((p_wave, qrs, onset): (f64, f64, f64), escape: f64, lead_off: f64) -> Vec<Readings> {
    let bell = |time: f64, centre: f64, width: f64| (-((time - centre) / width).powi(2)).exp();
    let mut monitor = Monitor::new(RATES, Calibration::V1).unwrap();
    let read = |(at, noise): (u16, i32)| {
        let time = f64::from(at) / f64::from(RATES.ecg_hz);
        let since = if time < onset { time % 0.8 } else { (time - onset) % escape };
        let ventricles = qrs * (bell(since, 0.25, 0.02) + bell(since, 0.5, 0.06) / 4.0);
        let is_off = (0.0..lead_off).contains(&(time - onset - 1.0));
        monitor.set_electrodes(if is_off { Electrodes::Off } else { Electrodes::Unknown });
        monitor.push_ecg(noise + synthetic::integer(ventricles + p_wave * bell(time % 0.8, 0.09, 0.03)));
        (time >= onset && at % RATES.ecg_hz == 0).then(|| monitor.readings())
    };
    (0..).zip(synthetic::noise(1, 15)).filter_map(read).take(60).collect()
}

#[test]
fn escape_rhythm_is_bradycardia() {
    for patient in PATIENTS {
        for escape in [1.7, 2.0, 3.5, 5.0] {
            for (second, readings) in block(patient, escape, 0.0).iter().enumerate().skip(12) {
                let case = (patient, escape, second, readings);
                assert!(!readings.heart_rate.is_ok_and(|rate| rate.value.tenths() > 400), "{case:?}");
                assert!(second < 15 || matches!(readings.rhythm, Ok(Rhythm::Bradycardia(_))), "{case:?}");
            }
        }
    }
}

#[test]
fn ventricular_standstill_is_asystole_even_after_a_brief_lead_off() {
    for patient in PATIENTS {
        for (lead_off, within) in [(0.0, 12), (0.1, 13), (3.0, 16)] {
            for (second, readings) in block(patient, STANDSTILL, lead_off).iter().enumerate().skip(within) {
                let found = (readings.rhythm, readings.heart_rate);
                assert_eq!(
                    found,
                    (Ok(Rhythm::Asystole), Err(Reason::NoBeat)),
                    "{patient:?}, {lead_off}, {second} s"
                );
            }
        }
    }
}
