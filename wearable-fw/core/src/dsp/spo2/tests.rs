//! Tests of saturation and perfusion on signals with a known ratio, and of artefact rejection.

use super::super::optics::Optics;
use super::super::synthetic;
use super::*;
use std::vec::Vec;

type Counts = [i32; 2];

/// A PPG front end connected to an oximeter.
struct Pipeline {
    optics: Optics,
    oximeter: Oximeter,
}

impl Pipeline {
    fn new(rate_hz: u16) -> Self {
        Self { optics: Optics::new(rate_hz).unwrap(), oximeter: Oximeter::new(Calibration::V1) }
    }

    fn push(&mut self, [red, infrared]: Counts, moving: bool) {
        match self.optics.push(red, infrared) {
            None => {}
            Some(Ok(light)) => self.oximeter.push(light, moving),
            Some(Err(reason)) => self.oximeter.invalidate(reason),
        }
    }

    /// Feeds the samples and returns the final saturation reading.
    fn after(&mut self, signal: impl IntoIterator<Item = Counts>) -> Reading<Saturation> {
        signal.into_iter().for_each(|counts| self.push(counts, false));
        self.oximeter.saturation()
    }

    /// Feeds samples at 100 Hz and returns ten readings per second.
    fn readings_during(&mut self, signal: impl IntoIterator<Item = Counts>) -> Vec<Reading<Saturation>> {
        let mut signal = signal.into_iter().peekable();
        let mut readings = Vec::new();
        while signal.peek().is_some() {
            readings.push(self.after(signal.by_ref().take(10)));
        }
        readings
    }
}

/// Generates a 70 bpm PPG at 100 Hz with a perfusion of 2 %.
fn pulse(ratio: f64) -> impl Iterator<Item = Counts> {
    synthetic::ppg(70.0, 100, 20.0, ratio)
}

/// Multiplies both wavelengths by `exp(change(time))`.
fn dimmed(signal: impl Iterator<Item = Counts>, change: impl Fn(f64) -> f64) -> impl Iterator<Item = Counts> {
    signal.zip(0..).map(move |(counts, sample)| {
        let factor = change(f64::from(sample) / 100.0).exp();
        counts.map(|count| synthetic::integer(f64::from(count) * factor))
    })
}

#[track_caller]
fn assert_near(reading: Reading<Saturation>, tenths: u16, tolerance: u16) {
    let value = reading.map(|measured| measured.value.tenths());
    assert!(value.is_ok_and(|value| value.abs_diff(tenths) <= tolerance), "{reading:?}, expected {tenths}");
}

#[test]
fn saturation_follows_calibration_line() {
    for (ratio, tenths) in [(0.4, 979), (0.5, 946), (0.8, 845), (1.2, 711), (1.7, 544)] {
        for perfusion in [4.0, 20.0, 100.0] {
            let reading = Pipeline::new(100).after(synthetic::ppg(70.0, 100, perfusion, ratio).take(1200));
            assert_near(reading, tenths, 5);
            let quality = reading.unwrap().quality;
            assert!(
                if tenths < 700 { quality == EXTRAPOLATED } else { quality >= Quality(80) },
                "{quality:?}"
            );
        }
    }
}

#[test]
fn saturation_is_independent_of_sample_and_heart_rate() {
    for rate_hz in [25, 30, 64, 100, 125, 400] {
        for bpm in [38.0, 70.0, 70.014, 120.0, 180.0] {
            let reading = Pipeline::new(rate_hz)
                .after(synthetic::ppg(bpm, rate_hz, 20.0, 0.8).take(20 * usize::from(rate_hz)));
            assert_near(reading, 845, 3);
        }
    }
}

#[test]
fn a_weak_pulse_in_noise_is_not_biased() {
    let mut errors = Vec::new();
    for seed in 0..20 {
        let noise = synthetic::noise(seed, 120).zip(synthetic::noise(seed + 100, 120));
        let signal = synthetic::ppg(70.0, 100, 6.0, 0.9)
            .zip(noise)
            .map(|([red, infrared], noise)| [red + noise.0, infrared + noise.1]);
        if let Ok(measured) = Pipeline::new(100).after(signal.take(1000)) {
            errors.push(i32::from(measured.value.tenths()) - 811);
        }
    }
    let bias = errors.iter().sum::<i32>() / i32::try_from(errors.len()).unwrap();
    assert!(
        errors.len() >= 15 && bias.abs() <= 8 && errors.iter().all(|error| error.abs() < 40),
        "{errors:?}"
    );
}

#[test]
fn first_reading_takes_two_seconds_while_sensor_settles() {
    let lamps = |sample: usize| [0.6, 0.8, 0.95].get(sample / 2).copied().unwrap_or(1.0);
    let contact = dimmed(pulse(0.5), |time| 0.05 * (-time / 1.0).exp());
    let signal = contact
        .zip(0..)
        .map(|(counts, sample)| counts.map(|count| synthetic::integer(f64::from(count) * lamps(sample))));
    let readings = Pipeline::new(100).readings_during(signal.take(500));
    let first = readings.iter().position(Result::is_ok).unwrap();
    assert!((16..=20).contains(&first), "{first}");
    assert!(readings[..first].iter().all(|reading| *reading == Err(Reason::Settling)));
    readings[first..].iter().for_each(|reading| assert_near(*reading, 946, 10));
}

#[test]
fn step_is_followed_within_one_window_without_overshoot() {
    let mut chain = Pipeline::new(100);
    assert_near(chain.after(pulse(0.5).take(2000)), 946, 3);
    let readings = chain.readings_during(pulse(0.8).take(1000));
    for reading in readings.iter().flatten() {
        assert!((840..=950).contains(&reading.value.tenths()), "{reading:?}");
    }
    assert_near(readings[80], 845, 5);
}

#[test]
fn breathing_does_not_bias_ratio_towards_one() {
    let breathing = |time: f64| 0.03 * (2.0 * std::f64::consts::PI * 0.25 * time).sin();
    for reading in &Pipeline::new(100).readings_during(dimmed(pulse(0.5), breathing).take(2000))[30..] {
        assert_near(*reading, 946, 10);
    }
}

#[test]
fn motion_burst_with_ratio_one_is_rejected() {
    for seconds in 1..=4 {
        let mut chain = Pipeline::new(100);
        let _ = chain.after(pulse(0.5).take(1500));
        let shaking = |time: f64| {
            let on = time < f64::from(seconds);
            if on { 0.04 * (17.0 * time).sin() + 0.03 * (31.0 * time).sin() } else { 0.0 }
        };
        let readings = chain.readings_during(dimmed(pulse(0.5).skip(1500), shaking).take(1500));
        readings.iter().filter(|reading| reading.is_ok()).for_each(|reading| assert_near(*reading, 946, 25));
        assert_near(readings[149], 946, 5);
    }
}

#[test]
fn led_current_change_causes_no_wrong_value() {
    let mut chain = Pipeline::new(100);
    let _ = chain.after(pulse(0.5).take(1500));
    let brighter = pulse(0.5).skip(1500).map(|[red, infrared]| [red * 3 / 2, infrared]);
    chain.readings_during(brighter.take(1000)).into_iter().for_each(|reading| assert_near(reading, 946, 10));
}

#[test]
fn lost_samples_cause_no_wrong_value() {
    let mut chain = Pipeline::new(100);
    let lossy = pulse(0.5).zip(0..).filter(|(_, sample)| sample % 300 > 30).map(|(counts, _)| counts);
    let readings = chain.readings_during(lossy.take(2000));
    readings.iter().flatten().for_each(|measured| assert_near(Ok(*measured), 946, 15));
    assert!(readings.iter().flatten().count() > 100);
}

#[test]
fn clipping_is_reported_until_clean_pulse_returns() {
    let mut chain = Pipeline::new(100);
    let _ = chain.after(pulse(0.5).take(1000));
    assert_eq!(chain.after([[60_000, 262_143]; 8]), Err(Reason::Saturated));
    assert_eq!(chain.after(pulse(0.5).take(100)), Err(Reason::Saturated));
    assert_near(chain.after(pulse(0.5).skip(100).take(110)), 946, 10);
}

#[test]
fn finger_off_clears_reading_immediately() {
    let mut chain = Pipeline::new(100);
    let _ = chain.after(pulse(0.5).take(1000));
    assert_eq!(chain.after([[900, 1000]; 8]), Err(Reason::FingerOff));
    assert_eq!(chain.oximeter.perfusion(), Err(Reason::FingerOff));
    assert_eq!(chain.after(pulse(0.5).take(100)), Err(Reason::Settling));
}

#[test]
fn motion_suppresses_readings_and_is_excluded_afterwards() {
    let mut chain = Pipeline::new(100);
    let _ = chain.after(pulse(0.5).take(1000));
    for counts in pulse(1.0).take(300) {
        chain.push(counts, true);
        assert!(matches!(chain.oximeter.saturation(), Err(Reason::Motion) | Ok(_)));
    }
    assert_eq!(chain.oximeter.saturation(), Err(Reason::Motion));
    let readings = chain.readings_during(pulse(0.5).take(500));
    assert_eq!(readings[0], Err(Reason::Motion));
    readings.iter().flatten().for_each(|measured| assert_near(Ok(*measured), 946, 5));
    assert!(readings[30].is_ok());
}

#[test]
fn slight_excess_reads_100_and_implausible_ratio_fails() {
    assert_near(Pipeline::new(100).after(pulse(0.27).take(1200)), 1000, 0);
    for ratio in [0.0, 0.1, 6.0] {
        assert_eq!(Pipeline::new(100).after(pulse(ratio).take(1200)), Err(Reason::LowQuality), "R {ratio}");
    }
}

#[test]
fn uncorrelated_wavelengths_yield_no_saturation() {
    let other = synthetic::ppg(85.0, 100, 20.0, 0.5);
    let mixed = pulse(0.5).zip(other).map(|([_, infrared], [red, _])| [red, infrared]);
    assert_eq!(Pipeline::new(100).after(mixed.take(1200)), Err(Reason::LowQuality));
}

#[test]
fn perfusion_index_matches_pulse_amplitude() {
    for (bpm, tolerance) in [(45.0, 20), (60.0, 5), (75.0, 5), (120.0, 5)] {
        for perfusion in [5.0, 20.0, 100.0] {
            let mut chain = Pipeline::new(100);
            let saturation = chain.after(synthetic::ppg(bpm, 100, perfusion, 0.5).take(1200));
            let index = chain.oximeter.perfusion().unwrap().value.hundredths();
            // 2 sqrt(2) rms of the synthetic pulse.
            let expected = synthetic::integer(8.54 * perfusion);
            assert!(
                (i32::from(index) - expected).abs() * 100 <= expected * tolerance,
                "{bpm}: {index}, {expected}"
            );
            assert!(saturation.is_ok());
        }
    }
}

#[test]
fn weak_pulse_yields_perfusion_but_no_saturation() {
    let mut chain = Pipeline::new(100);
    let reading = chain.after(synthetic::ppg(70.0, 100, 3.0, 0.5).take(1200));
    assert_eq!(reading, Err(Reason::LowPerfusion));
    assert!((22..30).contains(&chain.oximeter.perfusion().unwrap().value.hundredths()));
}

#[test]
fn custom_calibration_is_used_and_its_version_reported() {
    let points = [(400, 1000), (800, 880), (1000, 800), (1600, 500)]
        .map(|(ratio, saturation)| Point { ratio, saturation });
    let table = Calibration::table(7, 800, &points).unwrap();
    for (ratio, tenths, quality) in [(0.6, 940, 80), (0.9, 840, 80), (1.3, 650, 0)] {
        let mut chain = Pipeline { oximeter: Oximeter::new(table), ..Pipeline::new(100) };
        let reading = chain.after(pulse(ratio).take(1200));
        assert_near(reading, tenths, 5);
        let measured = reading.unwrap();
        assert_eq!(measured.calibration, 7);
        assert!(if quality == 0 {
            measured.quality <= EXTRAPOLATED
        } else {
            measured.quality >= Quality(quality)
        });
        assert!(f64::from(table.ratio(tenths)) / 1000.0 - ratio < 0.001);
    }
    let mut chain = Pipeline { oximeter: Oximeter::new(table), ..Pipeline::new(100) };
    assert_eq!(chain.after(pulse(0.3).take(1200)), Err(Reason::LowQuality), "beyond the table");
}

#[test]
fn invalid_calibration_table_is_rejected() {
    let [low, high] = [Point { ratio: 400, saturation: 1000 }, Point { ratio: 1600, saturation: 500 }];
    assert!(Calibration::table(1, 700, &[low, high]).is_some());
    assert_eq!(Calibration::table(0, 700, &[low, high]), None);
    assert_eq!(Calibration::table(1, 700, &[low]), None);
    assert_eq!(Calibration::table(1, 700, &[high, low]), None);
    assert_eq!(Calibration::table(1, 700, &[low, Point { ratio: 1600, saturation: 1000 }]), None);
    assert_eq!(Calibration::table(1, 700, &[low; 9]), None);
    assert_eq!(Calibration::V1.ratio(946), 498);
    assert_eq!([Calibration::V1.ratio(u16::MAX), Calibration::V1.ratio(0)], [0, 2000]);
}

#[test]
fn flickering_light_expires_the_reading() {
    let mut chain = Pipeline::new(100);
    assert!(chain.after(pulse(0.5).take(2000)).is_ok());
    // A flickering LED jumps every 0.2 s, too often to measure a slope.
    let flicker = |time: f64| if (time * 5.0) % 2.0 < 1.0 { 0.0 } else { -0.3 };
    let readings = chain.readings_during(dimmed(pulse(0.9), flicker).take(3000));
    assert!(readings[90..].iter().all(Result::is_err), "{:?}", readings.last());
    assert!(chain.oximeter.perfusion().is_err());
}
