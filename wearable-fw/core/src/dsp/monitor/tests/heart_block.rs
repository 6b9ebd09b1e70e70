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

fn bell(time: f64, centre: f64, width: f64) -> f64 {
    (-((time - centre) / width).powi(2)).exp()
}

/// Returns the readings for each of the block's first 60 s. The atria beat at 75 /min, and the ventricles every `escape`
/// seconds. `disturb` gets the seconds since the onset, and returns microvolts to add, or `None` to drop the sample.
fn block(
    (p_wave, qrs, onset): (f64, f64, f64),
    escape: f64,
    mut disturb: impl FnMut(&mut Monitor, f64) -> Option<f64>,
) -> Vec<Readings> {
    let mut monitor = Monitor::new(RATES, Calibration::V1).unwrap();
    let read = |(at, noise): (u16, i32)| {
        let time = f64::from(at) / f64::from(RATES.ecg_hz);
        let since = if time < onset { time % 0.8 } else { (time - onset) % escape };
        let ventricles = qrs * (bell(since, 0.25, 0.02) + bell(since, 0.5, 0.06) / 4.0);
        let atria = p_wave * bell(time % 0.8, 0.09, 0.03);
        if let Some(artefact) = disturb(&mut monitor, time - onset) {
            monitor.push_ecg(noise + synthetic::integer(ventricles + atria + artefact));
        }
        (time >= onset && at % RATES.ecg_hz == 0).then(|| monitor.readings())
    };
    (0..).zip(synthetic::noise(1, 15)).filter_map(read).take(60).collect()
}

/// Detaches the electrodes for `seconds`, from 1 s after the onset, and adds `artefact` from their reattachment.
fn lead_off(seconds: f64, artefact: impl Fn(f64) -> f64) -> impl Fn(&mut Monitor, f64) -> Option<f64> {
    move |monitor, time| {
        let since = time - 1.0 - seconds;
        let is_off = (-seconds..0.0).contains(&since);
        monitor.set_electrodes(if is_off { Electrodes::Off } else { Electrodes::Unknown });
        Some(if since > 0.0 { artefact(since) } else { 0.0 })
    }
}

#[test]
fn escape_rhythm_is_bradycardia() {
    for patient in PATIENTS {
        for escape in [1.7, 2.0, 3.5, 5.0] {
            for (second, readings) in block(patient, escape, |_, _| Some(0.0)).iter().enumerate().skip(12) {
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
        for (off, within) in [(0.0, 12), (0.1, 13), (3.0, 16)] {
            for (second, readings) in
                block(patient, STANDSTILL, lead_off(off, |_| 0.0)).iter().enumerate().skip(within)
            {
                let found = (readings.rhythm, readings.heart_rate);
                assert_eq!(
                    found,
                    (Ok(Rhythm::Asystole), Err(Reason::NoBeat)),
                    "{patient:?}, {off}, {second} s"
                );
            }
        }
    }
}

#[test]
fn ventricular_standstill_is_asystole_after_a_stalled_sample_stream() {
    let stall = |monitor: &mut Monitor, time| {
        if (1.0..4.0).contains(&time) {
            monitor.push_ppg(0, 0);
            return None;
        }
        Some(0.0)
    };
    for patient in PATIENTS {
        for (second, readings) in block(patient, STANDSTILL, stall).iter().enumerate().skip(16) {
            assert_eq!(readings.rhythm, Ok(Rhythm::Asystole), "{patient:?}, {second} s");
        }
    }
}

#[test]
fn artefacts_after_a_brief_lead_off_do_not_delay_asystole() {
    let artefact = |time| 3000.0 * bell(time, 1.0, 0.02) + 400.0 * bell(time % 1.3, 0.5, 0.02);
    let readings = block((150.0, 2000.0, 40.0), STANDSTILL, lead_off(1.0, artefact));
    // Later, the beat detector relearns and counts these artefacts. The `evaluate` crate tests the resulting alarms.
    for readings in readings.iter().skip(11).take(3) {
        assert_eq!(readings.rhythm, Ok(Rhythm::Asystole));
    }
}

#[test]
fn apnoea_reveals_a_standstill_under_artefacts_that_mimic_beats() {
    for patient in PATIENTS {
        let mut breathing = synthetic::impedance(15.0, RATES.impedance_hz);
        let (mut noise, mut chest, mut is_due) = (synthetic::noise(2, 5), 0, false);
        let disturb = |monitor: &mut Monitor, time: f64| {
            // Impedance has half the ECG's sample rate.
            is_due = !is_due;
            if is_due {
                chest = if time < 0.0 { breathing.next()? } else { chest };
                monitor.push_impedance(chest + noise.next()?);
            }
            Some(if time < 0.0 { 0.0 } else { patient.1 * bell(time % 0.8, 0.25, 0.02) })
        };
        for (second, readings) in block(patient, STANDSTILL, disturb).iter().enumerate().skip(25) {
            let rate = readings.respiration.map(|rate| rate.value.tenths());
            assert_eq!(rate, Ok(50), "{patient:?}, {second} s");
        }
    }
}
