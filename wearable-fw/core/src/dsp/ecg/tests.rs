//! Tests of the beat detector on synthetic ECGs with known beat times.

use super::super::synthetic;
use super::*;
use std::vec::Vec;

const RATES: [u16; 5] = [100, 125, 250, 360, 500];

fn rate_after(ecg: &mut Ecg, seconds: u16, signal: impl Iterator<Item = i32>) -> Reading<Rate> {
    let samples = usize::from(seconds) * usize::from(ecg.rate_hz);
    signal.take(samples).for_each(|sample| {
        ecg.push(sample);
    });
    ecg.heart_rate()
}

/// A rounded wave in millivolt of `width` seconds around `middle`.
fn wave(time: f64, middle: f64, width: f64, height: f64) -> f64 {
    let phase = (time - middle) / width;
    if phase.abs() < 0.5 { height * (core::f64::consts::PI * phase).cos() } else { 0.0 }
}

/// Generates a 75 bpm ECG with R peaks at multiples of 0.8 s. `complex` maps seconds from the R peak to millivolts.
fn heart(rate_hz: u16, complex: impl Fn(f64) -> f64) -> impl Iterator<Item = i32> {
    (0..).map(move |sample: u32| {
        let time = f64::from(sample) / f64::from(rate_hz) + 0.4;
        let breath = 0.1 * (1.3 * time).sin();
        #[expect(clippy::cast_possible_truncation, reason = "millivolts")]
        let microvolt = (1000.0 * (complex(time % 0.8 - 0.4) + breath)) as i32;
        microvolt
    })
}

/// Returns the timing error in milliseconds of each beat of [`heart`] from 1 s to 61 s. Asserts that the beat count is
/// exact.
fn timing_errors(rate_hz: u16, signal: impl Iterator<Item = i32>) -> Vec<i32> {
    let mut ecg = Ecg::new(rate_hz).unwrap();
    let samples = 63 * u32::from(rate_hz);
    let beat_time_ms = |now: u32, beat: Beat| (now - beat.samples_ago) * 1000 / u32::from(rate_hz);
    let beats: Vec<u32> = (0..samples)
        .zip(signal)
        .filter_map(|(now, sample)| ecg.push(sample).map(|beat| beat_time_ms(now, beat)))
        .filter(|at| (1200..60_700).contains(at))
        .collect();
    assert_eq!(beats.len(), 74, "{rate_hz} Hz: {beats:?}");
    (2..76).zip(beats).map(|(number, at)| at.cast_signed() - 800 * number).collect()
}

#[test]
fn known_rates_are_measured_at_every_sample_rate() {
    for rate_hz in RATES {
        for bpm in [30_u16, 40, 60, 75, 100, 140, 180] {
            let mut ecg = Ecg::new(rate_hz).unwrap();
            let reading = rate_after(&mut ecg, 30, synthetic::ecg(bpm.into(), rate_hz));
            let tenths = reading.ok().map(|measurement| measurement.value.tenths());
            assert!(
                tenths.is_some_and(|tenths| tenths.abs_diff(10 * bpm) <= 10),
                "{bpm} at {rate_hz} Hz: {reading:?}"
            );
        }
    }
}

type Complex<'a> = &'a dyn Fn(f64) -> f64;

#[test]
fn each_beat_is_reported_once_at_its_main_deflection() {
    let qrs = |t| wave(t, 0.0, 0.08, 1.0) - wave(t, 0.06, 0.05, 0.2);
    let normal = |t| qrs(t) + wave(t, -0.17, 0.1, 0.1) + wave(t, 0.28, 0.16, 0.25);
    let hearts: [(&str, Complex<'_>); 8] = [
        ("normal", &normal),
        ("inverted", &|t| -normal(t)),
        ("T taller than R", &|t| qrs(t) + wave(t, 0.28, 0.2, 1.4)),
        ("P half of R, 200 ms before", &|t| normal(t) + wave(t, -0.2, 0.09, 0.4)),
        ("half a millivolt", &|t| 0.5 * normal(t)),
        ("five millivolt", &|t| 5.0 * normal(t)),
        ("paced", &|t| wave(t, -0.04, 0.004, 2.0) + wave(t, 0.0, 0.14, 1.0) - wave(t, 0.25, 0.2, 0.4)),
        ("in mains hum", &|t| normal(t) + 0.1 * (314.16 * (t + 0.4)).sin()),
    ];
    for (name, complex) in hearts {
        for rate_hz in RATES {
            let worst =
                timing_errors(rate_hz, heart(rate_hz, complex)).into_iter().map(i32::abs).max().unwrap();
            // A paced beat may be reported at its pacing spike.
            let most = if name == "paced" { 50 } else { 12 };
            assert!(worst <= most, "{name} at {rate_hz} Hz: {worst} ms");
        }
    }
}

#[test]
fn ventricular_beats_are_detected_without_filling_pauses() {
    let mut ecg = Ecg::new(250).unwrap();
    // 60 bpm. Every fifth beat is 450 ms early, wide and inverted; the next is on time.
    let signal = (0..62 * 250).map(|sample: i32| {
        let time = f64::from(sample) / 250.0;
        let normal = |r: f64| wave(time, r, 0.08, 1.0) + wave(time, r + 0.28, 0.16, 0.25);
        let beat = |number: u32| match number % 5 {
            0 => -wave(time, f64::from(number) - 0.45, 0.16, 1.6),
            _ => normal(f64::from(number)),
        };
        #[expect(clippy::cast_possible_truncation, reason = "millivolts")]
        let microvolt = (1000.0 * (1..61).map(beat).sum::<f64>()) as i32;
        microvolt
    });
    let beats = signal.filter_map(|sample| ecg.push(sample)).count();
    assert!((58..=60).contains(&beats), "{beats}");
}

#[test]
fn beats_of_alternating_height_are_all_counted() {
    // Every second beat is scaled by `part`, either from the start or after a minute of equal beats.
    for (part, even) in [(0.9, 0), (0.7, 0), (0.5, 0), (0.7, 60), (0.5, 60)] {
        for period in [0.45, 0.6, 0.85] {
            let mut ecg = Ecg::new(250).unwrap();
            let mut signal = (0..).map(|sample: i32| {
                let time = f64::from(sample) / 250.0;
                let low = time > f64::from(even) && (time / period) % 2.0 < 1.0;
                let phase = time % period - period / 2.0;
                let beat = wave(phase, 0.0, 0.08, 1.0) + wave(phase, 0.2, 0.12, 0.15);
                synthetic::integer(1000.0 * beat * if low { part } else { 1.0 })
            });
            rate_after(&mut ecg, even + 15, signal.by_ref()).ok();
            for _ in 0..60 {
                let rate = rate_after(&mut ecg, 1, signal.by_ref()).map(|rate| rate.value.tenths());
                let near = |tenths: u16| (f64::from(tenths) * period - 600.0).abs() < 15.0;
                assert!(rate.is_ok_and(near), "{part} after {even} s, period {period}: {rate:?}");
            }
        }
    }
}

#[test]
fn sudden_rate_doubling_is_not_reported_as_half() {
    // A 2:1 heart block that resolves: slow beats with tall secondary waves, then twice the rate with small ones.
    for (high, slow, width) in [(0.5, 1.2, 0.08), (0.7, 1.2, 0.12), (0.7, 1.4, 0.12), (0.8, 1.4, 0.16)] {
        let mut ecg = Ecg::new(250).unwrap();
        let mut signal = (0..).map(|sample: i32| {
            let time = f64::from(sample) / 250.0;
            let (period, second) = if time < 42.0 { (slow, high) } else { (slow / 2.0, 0.1) };
            let phase = time % period - 0.2;
            synthetic::integer(1000.0 * (wave(phase, 0.0, 0.08, 1.0) - wave(phase, 0.25, width, second)))
        });
        rate_after(&mut ecg, 70, signal.by_ref()).ok();
        for _ in 0..30 {
            let rate = rate_after(&mut ecg, 1, signal.by_ref()).map(|rate| f64::from(rate.value.tenths()));
            assert!(
                rate.is_ok_and(|tenths| (tenths * slow - 1200.0).abs() < 12.0),
                "{high} {slow}: {rate:?}"
            );
        }
    }
}

/// Returns the beat times and samples of a 250 Hz ECG with the given `intervals` in seconds. `height` maps a beat's
/// index to its amplitude.
fn rhythm(intervals: &[f64], height: impl Fn(usize) -> f64) -> (Vec<f64>, Vec<i32>) {
    let mut end = 1.0;
    let mut beats = Vec::new();
    for interval in intervals {
        beats.push(end);
        end += interval;
    }
    let qrs = |t| wave(t, 0.0, 0.08, 1.0) - wave(t, 0.06, 0.05, 0.2);
    let complex = |t| qrs(t) + wave(t, -0.17, 0.1, 0.1) + wave(t, 0.28, 0.16, 0.3);
    let seconds = (0_u32..).map(|sample| f64::from(sample) / 250.0).take_while(|now| *now < end + 3.0);
    let signal = seconds.map(|now| {
        let next = beats.partition_point(|beat| *beat < now);
        let around = next.saturating_sub(1)..beats.len().min(next + 1);
        let heart: f64 = around.map(|number| height(number) * complex(now - beats[number])).sum();
        synthetic::integer(1000.0 * (heart + 0.1 * (4.0 * now).sin()))
    });
    let signal = signal.collect();
    (beats, signal)
}

/// Asserts that the detector reports every beat of a [`rhythm`] and no others.
fn assert_all_detected(name: &str, intervals: &[f64], height: impl Fn(usize) -> f64) {
    let (beats, signal) = rhythm(intervals, height);
    let mut ecg = Ecg::new(250).unwrap();
    let detected: Vec<f64> = (0_u32..)
        .zip(signal)
        .filter_map(|(now, sample)| Some(f64::from(now - ecg.push(sample)?.samples_ago) / 250.0))
        .collect();
    let same =
        detected.len() == beats.len() && detected.iter().zip(&beats).all(|(a, b)| (a - b).abs() < 0.03);
    let missed =
        beats.iter().filter(|beat| !detected.iter().any(|detection| (detection - *beat).abs() < 0.03));
    assert!(
        same,
        "{name}: {} of {} detected, missed {:?}",
        detected.len(),
        beats.len(),
        missed.collect::<Vec<_>>()
    );
}

fn repeat_intervals(parts: &[(f64, usize)]) -> Vec<f64> {
    parts.iter().flat_map(|(interval, times)| core::iter::repeat_n(*interval, *times)).collect()
}

#[test]
fn sudden_rate_change_loses_no_beats() {
    for slow in [1.2, 1.6, 2.0, 2.2, 2.6] {
        for fast in [0.45, 0.6, 0.714, 0.9] {
            for times in [4, 9, 30] {
                let name = std::format!("{slow} s and {times} times {fast} s");
                assert_all_detected(
                    &name,
                    &repeat_intervals(&[(slow, 18), (fast, times), (slow, 8)]),
                    |_| 1.0,
                );
                let name = std::format!("{fast} s and {times} times {slow} s");
                assert_all_detected(
                    &name,
                    &repeat_intervals(&[(fast, 40), (slow, times), (fast, 40)]),
                    |_| 1.0,
                );
            }
        }
    }
}

#[test]
fn p_and_t_waves_are_not_beats_at_slow_start() {
    for interval in [0.8, 1.0, 1.2, 1.6, 2.0, 2.2, 2.6] {
        let mut ecg = Ecg::new(250).unwrap();
        // The first second has a P wave and no beat.
        let since_beat = |sample: u32| (f64::from(sample) / 250.0 - 0.75).rem_euclid(interval) - 0.3;
        for now in 0..20 * 250 {
            let time = since_beat(now);
            let qrs = wave(time, 0.0, 0.05, 0.7) - wave(time, 0.03, 0.05, 0.3);
            let others = wave(time, -0.18, 0.08, 0.15) + wave(time, 0.28, 0.12, 0.45);
            let breath = 0.1 * (f64::from(now) / 60.0).sin();
            if let Some(beat) = ecg.push(synthetic::integer(1000.0 * (qrs + others + breath))) {
                let error = since_beat(now - beat.samples_ago);
                assert!(error.abs() < 0.05, "{error} s after a beat, one each {interval} s");
            }
        }
    }
}

#[test]
fn beats_of_any_height_are_detected_after_pause() {
    for usual in [0.45, 0.6, 0.8, 1.0] {
        for pause in [1.5, 2.0, 2.9] {
            for height in [0.5, 0.7, 1.0, 1.5, 2.0] {
                let name = std::format!("{height} after {pause} s in {usual} s");
                let intervals = repeat_intervals(&[(usual, 40), (pause, 1), (usual, 40)]);
                assert_all_detected(&name, &intervals, |number| if number < 40 { 1.0 } else { height });
            }
        }
    }
}

#[test]
fn all_bigeminal_beats_are_detected() {
    for mean in [0.7, 0.9, 1.2] {
        for early in [0.55, 0.7, 0.85] {
            for even in [0, 30] {
                let pair = [mean * early, mean * (2.0 - early)];
                let intervals: Vec<f64> =
                    core::iter::repeat_n(mean, even).chain(pair.into_iter().cycle().take(60)).collect();
                assert_all_detected(&std::format!("{pair:?} after {even} even ones"), &intervals, |_| 1.0);
            }
        }
    }
}

#[test]
fn rate_missing_every_second_beat_is_withheld() {
    for interval in [0.6, 0.8, 1.0] {
        for low in [0.2, 0.25, 0.3, 0.4] {
            let (_, signal) =
                rhythm(
                    &repeat_intervals(&[(interval, 100)]),
                    |number| if number % 2 == 0 { 1.0 } else { low },
                );
            let mut ecg = Ecg::new(250).unwrap();
            let mut signal = signal.into_iter();
            rate_after(&mut ecg, 15, signal.by_ref()).ok();
            for second in 15..55 {
                let rate =
                    rate_after(&mut ecg, 1, signal.by_ref()).map(|rate| f64::from(rate.value.tenths()));
                let right =
                    rate.is_err() || rate.is_ok_and(|tenths| (tenths * interval - 600.0).abs() < 30.0);
                assert!(right, "{low} in {interval} s, second {second}: {rate:?}");
            }
        }
    }
}

#[test]
fn heart_rate_follows_rate_change() {
    let mut ecg = Ecg::new(250).unwrap();
    assert!(rate_after(&mut ecg, 20, synthetic::ecg(60.0, 250)).is_ok());
    let rate = rate_after(&mut ecg, 14, synthetic::ecg(120.0, 250)).unwrap().value;
    assert!(rate.tenths().abs_diff(1200) <= 10, "{rate:?}");
}

#[test]
fn detector_relearns_after_tenfold_amplitude_drop() {
    let mut ecg = Ecg::new(250).unwrap();
    assert!(rate_after(&mut ecg, 20, synthetic::ecg(60.0, 250).map(|sample| 5 * sample)).is_ok());
    assert!(rate_after(&mut ecg, 30, synthetic::ecg(60.0, 250).map(|sample| sample / 2)).is_ok());
}

#[test]
fn small_beats_are_found_after_large_ones() {
    for (percent, seconds) in [(30, 10), (40, 120)] {
        let (mut ecg, scaled) =
            (Ecg::new(250).unwrap(), |by| synthetic::ecg(60.0, 250).map(move |sample| sample * by / 100));
        assert!(rate_after(&mut ecg, 30, scaled(percent)).is_ok());
        assert!(rate_after(&mut ecg, seconds, scaled(200)).is_ok());
        assert!(rate_after(&mut ecg, 30, scaled(percent)).is_ok(), "{percent} %");
    }
}

#[test]
fn flat_ecg_reports_lead_off_not_stale_rate() {
    for level in [0, -300, i32::MAX, i32::MIN] {
        let mut ecg = Ecg::new(360).unwrap();
        assert!(rate_after(&mut ecg, 20, synthetic::ecg(75.0, 360)).is_ok());
        assert!(rate_after(&mut ecg, 4, core::iter::repeat(level)).is_err());
        for _ in 0..30 {
            let reading = rate_after(&mut ecg, 1, core::iter::repeat(level));
            assert_eq!(reading, Err(Reason::LeadOff));
        }
        let back = rate_after(&mut ecg, 14, synthetic::ecg(90.0, 360));
        assert!(back.is_ok_and(|back| back.value.tenths().abs_diff(900) <= 10), "{back:?}");
    }
}

#[test]
fn flat_ecg_with_electrodes_on_reports_asystole() {
    let mut ecg = Ecg::new(360).unwrap();
    ecg.set_electrodes(Electrodes::On);
    assert!(rate_after(&mut ecg, 20, synthetic::ecg(75.0, 360)).is_ok());
    assert_ne!(rate_after(&mut ecg, 3, core::iter::repeat(5000)), Err(Reason::NoBeat));
    for _ in 0..30 {
        assert_eq!(rate_after(&mut ecg, 2, core::iter::repeat(5000)), Err(Reason::NoBeat));
    }
    assert!(rate_after(&mut ecg, 14, synthetic::ecg(75.0, 360)).is_ok());
}

#[test]
fn detached_electrode_reports_lead_off() {
    let mut ecg = Ecg::new(360).unwrap();
    assert!(rate_after(&mut ecg, 20, synthetic::ecg(75.0, 360)).is_ok());
    ecg.set_electrodes(Electrodes::Off);
    assert_eq!(rate_after(&mut ecg, 20, synthetic::ecg(75.0, 360)), Err(Reason::LeadOff));
    ecg.set_electrodes(Electrodes::On);
    assert_eq!(rate_after(&mut ecg, 2, synthetic::ecg(75.0, 360)), Err(Reason::Settling));
    assert!(rate_after(&mut ecg, 12, synthetic::ecg(75.0, 360)).is_ok());
}

#[test]
fn long_pause_resets_variability() {
    let mut ecg = Ecg::new(250).unwrap();
    ecg.set_electrodes(Electrodes::On);
    assert!(rate_after(&mut ecg, 120, synthetic::ecg(75.0, 250)).is_ok() && ecg.variability().is_ok());
    assert!(rate_after(&mut ecg, 20, core::iter::repeat(5000)).is_err());
    assert!(rate_after(&mut ecg, 20, synthetic::ecg(75.0, 250)).is_ok());
    assert_eq!(ecg.variability(), Err(Reason::Settling));
}

#[test]
fn asystole_is_detected_under_baseline_wander() {
    let mut ecg = Ecg::new(360).unwrap();
    assert!(rate_after(&mut ecg, 20, synthetic::ecg(75.0, 360)).is_ok());
    let mut wander = (0..).map(|sample: i32| (sample % 720 - 360).abs());
    assert_eq!(rate_after(&mut ecg, 6, wander.by_ref()), Err(Reason::NoBeat));
    for _ in 0..20 {
        assert!(rate_after(&mut ecg, 1, wander.by_ref()).is_err());
    }
}

#[test]
fn asystole_is_reported_only_with_still_electrodes() {
    for heart_first in [true, false] {
        let mut ecg = Ecg::new(360).unwrap();
        ecg.set_electrodes(Electrodes::On);
        if heart_first {
            assert!(rate_after(&mut ecg, 20, synthetic::ecg(75.0, 360)).is_ok());
        }
        // Electrode movement of 5 mV, too slow to be heartbeats.
        let mut moving =
            (0..).map(|sample: i32| synthetic::integer(5000.0 * (f64::from(sample) / 72.0).sin()));
        for second in 0..20 {
            let reading = rate_after(&mut ecg, 1, moving.by_ref());
            assert_ne!(reading, Err(Reason::NoBeat), "{second} s, {heart_first}");
        }
        assert_eq!(ecg.heart_rate(), Err(Reason::LowQuality));
        assert_eq!(rate_after(&mut ecg, 20, core::iter::repeat(0)), Err(Reason::NoBeat));
    }
}

#[test]
fn amplifier_recovery_delays_asystole_report() {
    let mut ecg = Ecg::new(360).unwrap();
    assert!(rate_after(&mut ecg, 20, heart(360, |time| wave(time, 0.0, 0.08, 1.0))).is_ok());
    let mut recovery =
        (0..).map(|sample: i32| synthetic::integer(30_000.0 * (-f64::from(sample) / 540.0).exp()));
    let asystole_after = (1..20).find(|_| rate_after(&mut ecg, 1, recovery.by_ref()) == Err(Reason::NoBeat));
    // The trace settles after about 4 s. Without waiting for a calm signal, asystole would be reported after 6 s.
    assert!(asystole_after.is_some_and(|second| (8..=10).contains(&second)), "{asystole_after:?}");
}

#[test]
fn clipped_signal_reports_saturation() {
    let mut ecg = Ecg::new(360).unwrap();
    let mut clipped = synthetic::ecg(75.0, 360).map(|sample| (sample - 5000) * 10_000);
    assert!(rate_after(&mut ecg, 5, clipped.by_ref()).is_err());
    for _ in 0..20 {
        assert_eq!(rate_after(&mut ecg, 1, clipped.by_ref()), Err(Reason::Saturated));
    }
}

#[test]
fn noise_alone_yields_no_heart_rate() {
    for seed in 0..20 {
        let mut ecg = Ecg::new(360).unwrap();
        let mut noise = synthetic::noise(seed, 500);
        let published = (0..60).filter(|_| rate_after(&mut ecg, 1, noise.by_ref()).is_ok()).count();
        assert_eq!(published, 0, "seed {seed}");
    }
}

#[test]
fn very_faint_signal_yields_no_heart_rate() {
    let mut ecg = Ecg::new(360).unwrap();
    let mut faint = heart(360, |t| wave(t, 0.0, 0.08, 0.05));
    for _ in 0..30 {
        assert!(rate_after(&mut ecg, 1, faint.by_ref()).is_err());
    }
}

#[test]
fn beats_in_noise_are_not_trusted() {
    let mut ecg = Ecg::new(360).unwrap();
    let mut shares = [(0_u32, 0_u32); 2];
    let noise = synthetic::noise(1, 3000);
    for (now, (sample, noise)) in synthetic::ecg(75.0, 360).zip(noise).take(120 * 360).enumerate() {
        let noisy = now >= 60 * 360;
        if let Some(beat) = ecg.push(if noisy { sample + noise } else { sample }) {
            let (beats, trusted) = &mut shares[usize::from(now >= 66 * 360)];
            (*beats, *trusted) = (*beats + 1, *trusted + u32::from(beat.trusted));
        }
    }
    let [(clean, trusted_clean), (noisy, trusted_noisy)] = shares;
    assert!(trusted_clean * 10 > clean * 8 && trusted_noisy * 5 < noisy, "{shares:?}");
}

#[test]
fn detector_state_fits_in_2_kib() {
    let bytes = size_of::<Ecg>();
    assert!(bytes <= 2048, "{bytes}");
}

#[test]
fn unsupported_rates_are_refused() {
    assert_eq!(Ecg::new(99).unwrap_err().hz, 99);
    assert!(Ecg::new(501).is_err() && Ecg::new(0).is_err());
}
