//! Recorded ventricular fibrillation (VF) under SIMULATED disturbances, without the finger sensor.
//!
//! Each case follows another patient's ordinary ECG, so that no alarm is already ringing. Prints the table under "Tuning" in docs/reference/rhythms.md.
#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "sample values and indices are small enough for their integer types"
)]

use std::{f64::consts::TAU, path::Path};

use alarms::Priority;
use wearable::{
    act::Body,
    recording::{Hints, Recording},
};

use super::{
    bed,
    cases::{self, Case, Group, Outcome},
    measures::{Credit, delay},
    reference::Reference,
};

/// Seconds of ordinary ECG before the fibrillation starts. The alarm must follow within `LIMIT` seconds.
const ONSET: u32 = 20;
const LIMIT: u32 = 30;
/// The alarm deadline in seconds when the amplifier is overloaded for most of the first 30 s.
const OVERLOADED_LIMIT: u32 = 35;
const HZ: u32 = 250;

/// An ECG disturbance: its name, its gain, and the millivolts added as a function of time since the onset.
type Disturbance = (&'static str, f64, fn(f64) -> f64);

const DISTURBANCES: [Disturbance; 11] = [
    ("inverted", -1.0, |_| 0.0),
    ("tripled", 3.0, |_| 0.0),
    ("a tenth", 0.1, |_| 0.0),
    ("compressions at 100 /min", 1.0, |time| 2.0 * wave(100.0, time)),
    ("compressions at 110 /min", 1.0, |time| 2.0 * wave(110.0, time) + 0.6 * wave(220.0, time)),
    ("1 Hz waves", 0.5, |time| 2.0 * wave(60.0, time)),
    ("small spikes", 0.3, |time| spike(&[0.8], time)),
    ("large spikes", 0.3, |time| spike(&[8.0], time)),
    ("biphasic spikes", 0.3, |time| spike(&[3.0, -3.0], time)),
    ("wide spikes", 0.3, |time| spike(&[1.5, 3.0, 1.5], time)),
    ("spikes with a tail", 0.3, |time| spike(&[8.0, -1.6, -1.0, -0.6, -0.4, -0.2], time)),
];

fn wave(per_minute: f64, time: f64) -> f64 {
    (TAU * per_minute / 60.0 * time).sin()
}

/// Generates pacemaker spikes at 70 /min from a shape sampled at [`HZ`].
fn spike(shape: &[f64], time: f64) -> f64 {
    shape.get((time * f64::from(HZ)).round() as usize % 214).copied().unwrap_or(0.0)
}

/// Nearly Gaussian white noise of 1 mV RMS: the sum of four uniform values from a hash.
pub(super) fn muscle_noise(seed: u64, time: f64) -> f64 {
    let mix = |bits: u64| (bits ^ bits >> 31).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let bits = mix(mix(mix(seed << 32 | (time * f64::from(HZ)).round() as u64)));
    let sum: f64 = (0..4).map(|part| f64::from((bits >> (16 * part)) as u16) / 65_536.0).sum();
    (sum - 2.0) * 3.0_f64.sqrt()
}

/// Loads a record's ECG as a function from time to millivolts.
fn read(list: &Path, case: &Case) -> impl Fn(f64) -> f64 {
    let header = list.with_file_name(format!("{}.hea", case.name));
    let ecg = Recording::open(&header, &Hints { signal: Some("ecg".into()), rate_hz: None }).unwrap();
    let values: Vec<f64> = ecg.values().map(|microvolt| f64::from(microvolt) / 1000.0).collect();
    move |time| {
        let position = time * f64::from(ecg.rate_hz());
        let index = (position as usize).min(values.len() - 2);
        values[index] + (values[index + 1] - values[index]) * position.fract()
    }
}

/// Samples a function from time to millivolts.
pub(super) fn record(ecg: impl Fn(f64) -> f64, seconds: u32) -> Recording {
    let samples = (seconds + 2) * HZ;
    let mut file = format!(
        "vitalward-recording 1\ntitle: SIMULATED\norigin: PhysioNet\nlicence: ODC-By 1.0\nkind: ecg\n\
             rate-hz: {HZ}\nzero: 0\nstep: 1\nsamples: {samples}\n\n"
    )
    .into_bytes();
    for sample in 0..samples {
        let microvolt = 1000.0 * ecg(f64::from(sample) / f64::from(HZ));
        file.extend_from_slice(&(microvolt as i16).to_le_bytes());
    }
    Recording::parse(&file).unwrap()
}

/// Plays the ECG `before`, then switches to `vf` at the onset. Each signal starts at its own time 0.
fn play(before: impl Fn(f64) -> f64, vf: impl Fn(f64) -> f64, seconds: u32) -> bed::Log {
    let onset = f64::from(ONSET);
    let ecg = |time| if time < onset { before(time) } else { vf(time - onset) };
    bed::play(vec![record(ecg, seconds)], &[(0, Body::Finger(false))], seconds).unwrap()
}

/// Seconds from the onset to the first medium- or high-priority alarm of any kind, or infinity if there is none.
fn call_delay(before: impl Fn(f64) -> f64, vf: impl Fn(f64) -> f64) -> f64 {
    let log = play(before, vf, ONSET + LIMIT);
    let delays =
        log.alarms.iter().filter_map(|raised| Some(raised.reached(Priority::Medium)? - f64::from(ONSET)));
    delays.filter(|delay| *delay > 0.0).fold(f64::INFINITY, f64::min)
}

/// Seconds from the onset to a high-priority cardiac alarm, or infinity if there is none.
fn alarm_delay(case: &Case, before: impl Fn(f64) -> f64, vf: impl Fn(f64) -> f64) -> f64 {
    let play = |seconds: u32| {
        let (log, onset) = (play(&before, &vf, seconds), ONSET.into());
        let case = Case { onset, end: seconds.into(), ..case.clone() };
        delay(&Outcome { case, log, reference: Reference::default() }, Credit::New)
    };
    // Try a short run first, since most cases raise the alarm within 10 s.
    play(ONSET + 10).or_else(|| play(ONSET + OVERLOADED_LIMIT)).unwrap_or(f64::INFINITY)
}

#[test]
fn disturbed_fibrillation_raises_an_alarm_in_time() {
    let Some(root) = prerequisites::recordings("") else { return };
    let Some(list) = prerequisites::or_skip(cases::find(&root), "rhythm cases in VITALWARD_RECORDINGS")
    else {
        return;
    };
    let cases = cases::read(&list).unwrap();
    let records = |group| -> Vec<_> {
        cases.iter().filter(|case| case.group == group).map(|case| (case, read(&list, case))).collect()
    };
    let (episodes, ordinary) = (records(Group::VfWithoutFinger), records(Group::Ordinary));
    let mut others = ordinary.iter().map(|(_, ecg)| ecg).cycle();
    let mut missed = Vec::new();
    println!("| change | cases | within 10 s | slowest |");
    let mut report = |change: &str, limit: u32, delays: Vec<(String, f64)>| {
        let prompt = delays.iter().filter(|(_, delay)| *delay <= 10.0).count();
        let (name, slowest) = delays.iter().max_by(|a, b| a.1.total_cmp(&b.1)).expect("no VF is listed");
        println!("| {change} | {} | {prompt} | {slowest} s ({name}) |", delays.len());
        let late = delays.iter().filter(|(_, delay)| *delay > limit.into());
        missed.extend(late.map(|(name, _)| format!("{change}: {name}")));
    };

    for (change, gain, artefact) in DISTURBANCES {
        let delays = episodes.iter().zip(&mut others).map(|((case, vf), before)| {
            // Loop an episode that is shorter than the alarm deadline.
            let ecg = |time: f64| gain * vf(case.onset + time % (case.end - case.onset)) + artefact(time);
            (case.name.clone(), alarm_delay(case, before, ecg))
        });
        report(change, LIMIT, delays.collect());
    }

    let stretches = episodes.iter().flat_map(|(case, vf)| {
        let starts = (0..).map(|index| case.end - f64::from(LIMIT + 10 * index));
        starts.take_while(|start| *start > case.onset).map(move |start| (case, vf, start))
    });
    let delays = stretches.zip(&mut others).map(|((case, vf, start), before)| {
        (format!("{} from {start:.0} s", case.name), alarm_delay(case, before, |time| vf(start + time)))
    });
    report("later stretches", LIMIT, delays.collect());

    // Record cu23 ends with a defibrillation shock and amplifier overloads. Detection there depends on the preceding
    // ECG, so try several.
    if let Some((case, vf)) = episodes.iter().find(|(case, _)| case.name == "cudb/cu23") {
        let end = |time| vf(case.end - f64::from(LIMIT) + time);
        let delays =
            ordinary.iter().map(|(other, before)| (other.name.clone(), alarm_delay(case, before, end)));
        report("the end of cu23", LIMIT, delays.take(8).collect());
    }

    // The amplifier overloads in record cu11 end at 180 s.
    if let Some((case, vf)) = episodes.iter().find(|(case, _)| case.name == "cudb/cu11") {
        let from = |start: f64| {
            move |time| 0.58 * vf(start + time) + 2.48 * wave(43.0, time) + 0.45 * wave(86.0, time)
        };
        let ecg = from(151.476);
        let delays =
            ordinary.iter().map(|(other, before)| (other.name.clone(), alarm_delay(case, before, ecg)));
        report("overloads and slow waves in cu11", OVERLOADED_LIMIT, delays.take(10).collect());
        let delays = (125..150)
            .zip(&mut others)
            .map(|(start, before)| (format!("from {start} s"), call_delay(before, from(start.into()))));
        report("any medium or high alarm: earlier starts in cu11", LIMIT, delays.collect());
    }

    let mut seeds = 1..;
    for millivolt in [0.25, 0.5, 1.0, 2.0] {
        let delays = episodes.iter().zip(&mut others).zip(&mut seeds).map(|(((case, vf), before), seed)| {
            let ecg = |time: f64| {
                0.5 * vf(case.onset + time % (case.end - case.onset)) + millivolt * muscle_noise(seed, time)
            };
            (case.name.clone(), call_delay(before, ecg))
        });
        report(&format!("any medium or high alarm: muscle noise of {millivolt} mV"), LIMIT, delays.collect());
    }
    assert!(missed.is_empty(), "these cases raised no alarm within the time limit: {missed:#?}");
}
