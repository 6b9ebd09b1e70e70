//! Tests of rhythm analysis on seeded synthetic signals: each finding, its detection delay, and when a pulse may
//! suppress it.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    reason = "test code"
)]

mod patient;

use patient::{
    Finger::{self, Follows, Noisy, Off, Pulseless, Shaken, Unchanged},
    Heart::{self, Fibrillation, Flat, PWaves, Sinus, Ventricular},
    Patient, RESTING,
};
use wearable_core::dsp::{Rate, Readings, Reason, Rhythm, Stream};

const VF: Rhythm = Rhythm::VentricularFibrillation;

fn switched_on() -> impl Iterator<Item = Patient> {
    (0..8).map(Patient::new)
}

fn resting() -> impl Iterator<Item = Patient> {
    switched_on().zip(20..).map(|(mut patient, seconds)| {
        assert_quiet(&patient.run(seconds, Sinus(RESTING), Follows));
        patient
    })
}

fn rhythms(readings: &[Readings]) -> Vec<Result<Rhythm, Reason>> {
    readings.iter().map(|second| second.rhythm).collect()
}

/// Asserts that a finding holds without interruption from `second` on.
#[track_caller]
fn assert_from(second: usize, readings: &[Readings], is_expected: impl Fn(Rhythm) -> bool) {
    let all = rhythms(readings);
    assert!(all[second - 1..].iter().all(|rhythm| rhythm.is_ok_and(&is_expected)), "{all:?}");
}

fn worst(readings: &[Readings]) -> Rhythm {
    rhythms(readings).into_iter().flatten().max().unwrap_or(Rhythm::NoFinding)
}

#[track_caller]
fn assert_quiet(readings: &[Readings]) {
    assert_eq!(worst(readings), Rhythm::NoFinding, "{:?}", rhythms(readings));
}

#[track_caller]
fn assert_arrest(expected: Rhythm, readings: &[Readings]) {
    assert_from(10, readings, |rhythm| rhythm == expected);
    for second in readings.iter().filter(|second| second.rhythm == Ok(expected)) {
        assert_eq!(second.heart_rate, Err(Reason::NoBeat));
        assert!(
            second.pulse_rate.is_err() && second.spo2.is_err() && second.respiration.is_err(),
            "{second:?}"
        );
    }
}

fn is_near(rate: Rate, expected: f64) -> bool {
    (f64::from(rate.tenths()) / 10.0 / expected - 1.0).abs() < 0.05
}

/// Simulates an episode followed by resting rhythm, and asserts that any finding clears.
fn episode(patient: &Patient, seconds: usize, heart: Heart, finger: Finger) -> Vec<Readings> {
    let mut patient = patient.clone();
    let readings = [patient.run(seconds, heart, finger), patient.run(25, Sinus(RESTING), Follows)].concat();
    assert_from(seconds + 22, &readings, |rhythm| rhythm == Rhythm::NoFinding);
    readings
}

#[test]
fn vf_and_flutter_without_pulse_are_found_within_10_s() {
    for patient in resting().chain(switched_on()) {
        for heart in [Fibrillation(0.8), Fibrillation(0.1), Heart::Flutter] {
            for finger in [Pulseless, Off, Shaken, Noisy] {
                assert_arrest(VF, &patient.clone().run(20, heart, finger));
            }
        }
    }
}

#[test]
fn vf_persists_through_noise_and_cpr_until_normal_beats() {
    for mut patient in resting() {
        patient.run(12, Fibrillation(0.5), Pulseless);
        assert_from(1, &patient.run(4, Heart::Noise, Pulseless), |rhythm| rhythm == VF);
        assert_from(1, &episode(&patient, 20, Fibrillation(0.5), Unchanged)[..20], |rhythm| rhythm == VF);
    }
}

#[test]
fn asystole_is_found_within_10_s_despite_p_waves() {
    for patient in resting().chain(switched_on()) {
        for heart in [Flat, PWaves(0.12), Heart::Drifting] {
            for finger in [Pulseless, Off, Shaken, Noisy] {
                assert_arrest(Rhythm::Asystole, &patient.clone().run(30, heart, finger));
            }
        }
        assert_arrest(Rhythm::Asystole, &patient.clone().run(40, PWaves(0.25), Pulseless));
    }
}

#[test]
fn agonal_deflections_after_vf_are_asystole_until_vf_or_beats_return() {
    for patient in resting() {
        for (rate, finger) in [(12.0, Pulseless), (25.0, Noisy), (25.0, Off), (45.0, Pulseless)] {
            let mut patient = patient.clone();
            assert_arrest(VF, &patient.run(20, Fibrillation(0.5), finger));
            let agonal = patient.run(60, Heart::Agonal(rate), finger);
            assert!(worst(&agonal[14..]) < VF, "{rate} /min, {finger:?}: {:?}", rhythms(&agonal));
            assert_from(20, &agonal, |rhythm| rhythm == Rhythm::Asystole);
            for size in [0.1, 0.5] {
                assert_arrest(VF, &patient.clone().run(30, Fibrillation(size), finger));
            }
            assert_from(10, &patient.run(20, Sinus(RESTING), Off), |rhythm| rhythm < Rhythm::Asystole);
        }
    }
}

#[test]
fn low_wide_complexes_with_a_pulse_are_not_asystole() {
    for mut patient in resting().chain(switched_on()) {
        assert!(worst(&patient.run(40, Heart::Agonal(45.0), Unchanged)) < Rhythm::Asystole);
    }
}

#[test]
fn recovery_from_a_long_arrest_raises_no_other_finding() {
    for patient in resting() {
        for (heart, arrest) in [(Fibrillation(0.5), VF), (Flat, Rhythm::Asystole)] {
            let after = rhythms(&episode(&patient, 75, heart, Follows)[75..]);
            assert!(
                after.iter().flatten().all(|rhythm| [arrest, Rhythm::NoFinding].contains(rhythm)),
                "{after:?}"
            );
        }
    }
}

#[test]
fn small_ecg_with_pulse_is_not_asystole() {
    for mut patient in resting().chain(switched_on()) {
        patient.gain = 0.15;
        assert_quiet(&patient.run(60, Sinus(RESTING), Follows));
    }
}

#[test]
fn pause_is_reported_at_its_end_unless_asystole() {
    for mut patient in resting() {
        assert_quiet(&episode(&patient, 2, Flat, Follows));
        let pause = episode(&patient, 5, Flat, Follows);
        assert_quiet(&pause[..5]);
        assert_eq!(worst(&pause), Rhythm::Pause);
        assert!(!rhythms(&episode(&patient, 9, Flat, Follows)).contains(&Ok(Rhythm::Pause)));
        patient.run(5, Flat, Follows);
        assert_eq!(worst(&patient.run(8, Heart::Noise, Shaken)), Rhythm::Pause);
    }
}

#[test]
fn amplifier_overload_neither_mimics_pause_nor_hides_arrest() {
    for mut patient in resting() {
        patient.offset = 3.0_f64.copysign(patient.gain);
        assert_quiet(&episode(&patient, 4, Flat, Off));
        assert_eq!(worst(&episode(&patient, 5, Flat, Follows)), Rhythm::Pause);
        assert_arrest(Rhythm::Asystole, &patient.clone().run(20, Flat, Off));
        assert_arrest(VF, &patient.clone().run(20, Fibrillation(0.8), Off));
        patient.run(5, Sinus(RESTING), Off);
        assert_eq!(worst(&episode(&patient, 5, Flat, Off)), Rhythm::Pause);
    }
}

#[test]
fn vt_is_sustained_after_10_s_and_sets_heart_rate() {
    for patient in resting() {
        for (rate, finger) in [(115.0, Follows), (150.0, Off), (180.0, Follows), (180.0, Off)] {
            let readings = &episode(&patient, 60, Ventricular(rate), finger)[..60];
            assert_from(6, &readings[..8], |rhythm| matches!(rhythm, Rhythm::VentricularTachycardia(_)));
            assert_from(
                13,
                readings,
                |rhythm| matches!(rhythm, Rhythm::SustainedVt(found) if is_near(found, rate)),
            );
            assert!(is_near(readings[6].heart_rate.unwrap().value, rate));
        }
    }
}

#[test]
fn pulseless_ventricular_tachycardia_is_urgent_at_once() {
    for mut patient in resting() {
        assert_from(7, &patient.run(20, Ventricular(160.0), Pulseless), |rhythm| {
            matches!(rhythm, Rhythm::SustainedVt(_))
        });
    }
}

#[test]
fn ventricular_tachycardia_at_power_on_is_not_learnt_as_normal() {
    for mut patient in switched_on() {
        assert_from(15, &patient.run(60, Ventricular(145.0), Off), |rhythm| {
            matches!(rhythm, Rhythm::SustainedVt(_))
        });
    }
}

#[test]
fn a_ventricular_run_needs_five_beats_above_100() {
    for patient in resting() {
        assert_quiet(&episode(&patient, 1, Ventricular(170.0), Follows));
        assert_quiet(&episode(&patient, 15, Ventricular(85.0), Follows));
        let run = episode(&patient, 2, Ventricular(160.0), Follows);
        assert!(matches!(worst(&run), Rhythm::VentricularTachycardia(_)), "{:?}", rhythms(&run));
    }
}

#[test]
fn posture_change_in_sinus_tachycardia_raises_no_finding() {
    for mut patient in switched_on() {
        patient.run(20, Sinus(115.0), Off);
        patient.gain *= -0.6;
        assert_quiet(&patient.run(30, Sinus(115.0), Off));
    }
}

#[test]
fn extreme_rates_are_reported_with_their_rate() {
    for patient in resting() {
        for finger in [Follows, Off] {
            let run = |rate| patient.clone().run(40, Sinus(rate), finger);
            for rate in [12.0, 18.0, 24.0, 37.0] {
                assert_from(
                    20,
                    &run(rate),
                    |rhythm| matches!(rhythm, Rhythm::Bradycardia(found) if is_near(found, rate)),
                );
            }
            for rate in [145.0, 180.0, 220.0] {
                assert_from(
                    12,
                    &run(rate),
                    |rhythm| matches!(rhythm, Rhythm::Tachycardia(found) if is_near(found, rate)),
                );
            }
            for rate in [42.0, 60.0, 135.0] {
                assert_quiet(&run(rate));
            }
        }
    }
}

#[test]
fn steady_pulse_vetoes_contradicting_ecg_findings() {
    for patient in resting() {
        for heart in [Fibrillation(0.8), Flat, Ventricular(125.0), Sinus(24.0)] {
            let mut patient = patient.clone();
            assert_quiet(&patient.run(15, heart, Unchanged));
            assert!(worst(&patient.run(14, heart, Pulseless)) > Rhythm::AtrialFibrillation, "{heart:?}");
        }
        assert_quiet(&episode(&patient, 5, Flat, Unchanged));
    }
}

#[test]
fn lost_pulse_is_reported_in_30_s_and_pulseless_at_60_s() {
    for patient in resting() {
        let readings = episode(&patient, 70, Sinus(RESTING), Pulseless);
        assert_quiet(&readings[..20]);
        assert_from(30, &readings[..58], |rhythm| rhythm == Rhythm::PulseLost);
        assert_from(62, &readings[..70], |rhythm| rhythm == Rhythm::Pulseless);
        assert_from(65, &patient.clone().run(70, Sinus(RESTING), Noisy), |rhythm| {
            rhythm == Rhythm::Pulseless
        });
        assert_from(30, &patient.clone().run(40, Ventricular(55.0), Pulseless), |rhythm| {
            rhythm == Rhythm::Pulseless
        });
    }
}

#[test]
fn a_gap_in_the_samples_does_not_hide_a_lost_pulse() {
    for (mut patient, stream) in resting().zip([Stream::Ppg, Stream::Ecg]) {
        patient.run(10, Sinus(RESTING), Pulseless);
        patient.monitor.interrupt(stream);
        assert_from(30, &patient.run(40, Sinus(RESTING), Pulseless), |rhythm| rhythm >= Rhythm::PulseLost);
    }
}

#[test]
fn unmeasurable_pulse_is_not_reported_as_lost() {
    for (mut patient, finger) in resting().zip([Off, Shaken].repeat(4)).chain(switched_on().zip([Pulseless]))
    {
        assert_quiet(&patient.run(70, Sinus(RESTING), finger));
    }
}

#[test]
fn an_unreadable_ecg_gives_its_reason() {
    for patient in resting() {
        for (heart, finger, reason) in [
            (Heart::Noise, Unchanged, Reason::LowQuality),
            (Heart::LeadOff, Off, Reason::LeadOff),
            (Heart::Flutter, Unchanged, Reason::LowQuality),
        ] {
            let readings = patient.clone().run(60, heart, finger);
            assert_quiet(&readings);
            let all = rhythms(&readings);
            assert!(all.iter().filter(|rhythm| **rhythm == Err(reason)).count() > 45, "{all:?}");
        }
    }
}

#[test]
fn irregular_beats_are_atrial_fibrillation() {
    for mut patient in resting() {
        assert_from(90, &patient.run(100, Heart::Irregular, Follows), |rhythm| {
            rhythm == Rhythm::AtrialFibrillation
        });
    }
}

fn is_sustained(rhythm: Rhythm) -> bool {
    matches!(rhythm, Rhythm::SustainedVt(_))
}

#[test]
fn normal_complex_is_reset_after_a_minute_of_lead_off() {
    for mut patient in resting() {
        patient.run(15, Ventricular(115.0), Follows);
        patient.run(1, Heart::LeadOff, Off);
        assert_from(18, &patient.run(40, Ventricular(115.0), Follows), is_sustained);
        patient.monitor.interrupt(Stream::Ecg);
        assert_from(18, &patient.run(40, Ventricular(115.0), Follows), is_sustained);
        patient.run(65, Heart::LeadOff, Off);
        assert_quiet(&patient.run(30, Ventricular(105.0), Follows));
    }
}

#[test]
fn accelerating_ventricular_rhythm_becomes_vt() {
    for mut patient in resting() {
        assert_quiet(&patient.run(180, Ventricular(90.0), Follows));
        assert_from(15, &patient.run(30, Ventricular(130.0), Follows), is_sustained);
    }
}

#[test]
fn clipping_or_reseating_the_sensor_does_not_end_a_lost_pulse() {
    for (mut patient, finger) in resting().zip([Finger::Clipped, Off].repeat(2)) {
        patient.run(65, Sinus(RESTING), Pulseless);
        for (seconds, finger) in [(5, finger), (20, Pulseless)] {
            assert_from(1, &patient.run(seconds, Sinus(RESTING), finger), |rhythm| {
                rhythm == Rhythm::Pulseless
            });
        }
        assert_quiet(&patient.run(70, Sinus(RESTING), finger)[62..]);
        assert_quiet(&patient.clone().run(30, Sinus(RESTING), Follows));
        assert_from(30, &patient.run(35, Sinus(RESTING), Pulseless), |rhythm| rhythm == Rhythm::PulseLost);
    }
}

#[test]
fn repeated_clipping_neither_hides_nor_imitates_a_lost_pulse() {
    for (mut patient, (seconds, finger, expected)) in resting().zip([
        (9, Pulseless, Rhythm::Pulseless),
        (1, Follows, Rhythm::NoFinding),
        (3, Follows, Rhythm::NoFinding),
    ]) {
        let mut readings = Vec::new();
        while readings.len() < 90 {
            patient.monitor.push_ppg(i32::MAX, i32::MAX);
            readings.extend(patient.run(seconds, Sinus(RESTING), finger));
        }
        assert_eq!(worst(&readings), expected);
    }
}

#[test]
fn fading_pulse_is_lost_only_without_normal_beats() {
    for mut patient in resting().take(2) {
        for _ in 0..330 {
            patient.perfusion *= 0.985;
            assert_quiet(&patient.run(1, Sinus(RESTING), Follows));
        }
        assert_eq!(worst(&patient.clone().run(45, Ventricular(55.0), Pulseless)), Rhythm::Pulseless);
        patient.perfusion = 1.0;
        patient.run(20, Sinus(RESTING), Follows);
        assert_eq!(worst(&patient.run(30, Sinus(RESTING), Pulseless)), Rhythm::PulseLost);
    }
}

#[test]
fn steady_pulse_vetoes_vf_even_after_vt() {
    for mut patient in resting() {
        patient.run(15, Ventricular(190.0), Off);
        patient.run(6, Ventricular(190.0), Unchanged);
        patient.run(3, Sinus(RESTING), Unchanged);
        assert!(worst(&patient.run(10, Fibrillation(0.8), Unchanged)) < VF);
        assert_from(7, &patient.run(10, Fibrillation(0.8), Pulseless), |rhythm| rhythm == VF);
    }
}

#[test]
fn an_irregular_pulse_vetoes_asystole_until_it_stops() {
    for mut patient in resting() {
        patient.run(10, Heart::Irregular, Follows);
        patient.gain = 0.0;
        assert_quiet(&patient.run(30, Heart::Irregular, Follows));
        for finger in [Pulseless, Off] {
            assert_from(4, &patient.clone().run(10, Flat, finger), |rhythm| rhythm == Rhythm::Asystole);
        }
    }
}

#[test]
fn vt_duration_continues_through_noise_but_not_normal_beats() {
    for mut patient in resting() {
        patient.run(5, Ventricular(140.0), Off);
        for (between, expected) in [(Heart::Noise, true), (Sinus(RESTING), false)] {
            let mut patient = patient.clone();
            patient.run(3, between, Off);
            assert_eq!(
                is_sustained(worst(&patient.run(5, Ventricular(140.0), Off))),
                expected,
                "{between:?}"
            );
        }
    }
}

#[test]
fn ventricular_tachycardia_may_alternate_between_two_shapes() {
    for mut patient in resting() {
        assert_from(15, &patient.run(30, Heart::Bidirectional(115.0), Off), is_sustained);
    }
}

#[test]
fn pacing_spikes_are_not_counted_as_beats() {
    for mut patient in resting().chain(switched_on()) {
        patient.is_paced = true;
        for finger in [Pulseless, Off] {
            assert_arrest(VF, &patient.clone().run(20, Fibrillation(0.17), finger));
            assert_arrest(Rhythm::Asystole, &patient.clone().run(20, Flat, finger));
        }
        assert_quiet(&patient.run(30, Sinus(RESTING), Off));
        assert!(matches!(worst(&patient.run(25, Sinus(30.0), Off)), Rhythm::Bradycardia(_)));
    }
}

#[test]
fn large_slow_waves_neither_hide_nor_imitate_fibrillation() {
    for mut patient in resting() {
        patient.sway = 2.0;
        assert_arrest(VF, &patient.clone().run(20, Fibrillation(0.3), Off));
        assert!(worst(&patient.clone().run(20, Flat, Off)) < VF);
        assert_quiet(&patient.run(30, Sinus(RESTING), Off));
    }
}

#[test]
fn pacing_recharge_tail_does_not_hide_vf() {
    for mut patient in resting() {
        (patient.is_paced, patient.tail) = (true, 1.2);
        assert_arrest(VF, &patient.run(20, Fibrillation(0.1), Off));
    }
}

#[test]
fn arrest_under_large_slow_waves_is_found_within_30_s() {
    for mut patient in resting() {
        patient.sway = 3.0;
        for heart in [Flat, Fibrillation(0.05)] {
            let mut patient = patient.clone();
            assert_from(28, &patient.run(60, heart, Off), |rhythm| rhythm >= Rhythm::Asystole);
            patient.sway = 0.0;
            assert_quiet(&patient.run(30, Sinus(RESTING), Off)[15..]);
        }
        for (heart, finger) in [(Flat, Unchanged), (Sinus(RESTING), Off), (Sinus(45.0), Off)] {
            let readings = patient.clone().run(60, heart, finger);
            assert!(worst(&readings) < Rhythm::Asystole, "{heart:?} {:?}", rhythms(&readings));
        }
    }
}

#[test]
fn smooth_wide_beats_before_noise_do_not_count_towards_an_arrest() {
    for (mut patient, rate) in resting().zip([45.0, 90.0].repeat(4)) {
        patient.run(40, Ventricular(rate), Off);
        assert!(worst(&patient.run(8, Heart::Noise, Off)) < Rhythm::Pulseless);
    }
}

#[test]
fn beats_missed_after_noise_are_not_asystole() {
    for patient in resting() {
        for heart in [Ventricular(30.0), Ventricular(60.0), Ventricular(90.0), Sinus(75.0)] {
            let mut patient = patient.clone();
            patient.run(40, heart, Off);
            let readings = [patient.run(5, Heart::Noise, Off), patient.run(40, heart, Off)].concat();
            assert!(worst(&readings) < Rhythm::Pulseless, "{heart:?} {:?}", rhythms(&readings));
            // The gateway raises asystole once "no beat" has lasted 3 s.
            let silent = readings.iter().filter(|second| second.heart_rate == Err(Reason::NoBeat));
            assert!(silent.count() < 3, "{heart:?} {:?}", rhythms(&readings));
        }
    }
}

#[test]
fn beats_that_are_missed_after_noise_do_not_delay_asystole() {
    for mut patient in resting() {
        patient.run(40, Ventricular(90.0), Off);
        patient.run(5, Heart::Noise, Off);
        for _ in 0..4 {
            for (heart, finger) in [(Flat, Off), (PWaves(0.12), Off), (PWaves(0.25), Pulseless)] {
                assert_arrest(Rhythm::Asystole, &patient.clone().run(20, heart, finger));
            }
            patient.run(3, Ventricular(90.0), Off);
        }
    }
}

fn is_unconfirmed(second: &Readings) -> bool {
    second.rhythm == Err(Reason::LowPerfusion)
}

#[test]
fn noise_without_pulse_reports_unconfirmed_heartbeat() {
    for mut patient in resting() {
        assert!(patient.clone().run(30, Heart::Noise, Shaken).iter().any(is_unconfirmed));
        let onset = patient.run(30, Heart::Noise, Off);
        assert_quiet(&onset);
        assert!(!onset[..18].iter().any(is_unconfirmed));
        for (seconds, heart) in [(10, Heart::Noise), (4, Sinus(RESTING)), (10, Heart::Noise)] {
            let readings = patient.run(seconds, heart, Off);
            assert!(
                readings.iter().all(|second| is_unconfirmed(second) && second.heart_rate.is_err()),
                "{:?}",
                rhythms(&readings)
            );
        }
        assert_eq!(rhythms(&patient.run(1, Heart::LeadOff, Off)), [Err(Reason::LeadOff)]);
        assert!(patient.run(3, Heart::Noise, Off).iter().all(is_unconfirmed));
        assert_from(25, &patient.run(30, Sinus(RESTING), Off), |rhythm| rhythm == Rhythm::NoFinding);
    }
}

#[test]
fn pulse_finding_or_lead_off_suppresses_unconfirmed_heartbeat() {
    for patient in resting() {
        for (heart, finger) in [
            (Heart::Noise, Unchanged),
            (Heart::LeadOff, Off),
            (Sinus(15.0), Off),
            (Ventricular(45.0), Off),
            (Fibrillation(0.5), Off),
        ] {
            let mut patient = patient.clone();
            let readings = [patient.run(40, heart, finger), patient.run(20, Sinus(RESTING), finger)].concat();
            assert!(!readings.iter().any(is_unconfirmed), "{heart:?}: {:?}", rhythms(&readings));
        }
    }
}
