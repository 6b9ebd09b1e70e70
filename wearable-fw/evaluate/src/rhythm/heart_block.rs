//! SIMULATED ventricular standstill without the finger sensor, through the firmware and the alarm rules.

use alarms::{Condition, Priority};
use wearable::act::Body;

use super::{
    bed::{self, Log, RaisedAlarm},
    stress::{muscle_noise, record},
};

/// Seconds of sinus rhythm before the ECG changes.
const ONSET: u32 = 80;

/// An artefact's name, and its millivolts as a function of the time since it began.
type Artefact = (&'static str, fn(f64) -> f64);

const ARTEFACTS: [Artefact; 6] = [
    ("none", |_| 0.0),
    ("one tall spike", |time| 3.0 * bell(time, 1.0, 0.02)),
    ("muscle noise", |time| 0.5 * muscle_noise(2, time)),
    ("movement", |time| (time * 7.0).sin() + 0.7 * (time * 11.3).sin()),
    ("regular spikes", |time| 0.4 * bell(time % 0.9, 0.5, 0.02)),
    ("tall and regular spikes", |time| 3.0 * bell(time, 1.0, 0.02) + 0.4 * bell(time % 1.3, 0.5, 0.02)),
];

fn bell(time: f64, centre: f64, width: f64) -> f64 {
    (-((time - centre) / width).powi(2)).exp()
}

/// QRS complexes of 1 mV with their T waves, at 75 /min.
fn ventricles(time: f64) -> f64 {
    bell(time % 0.8, 0.25, 0.02) + bell(time % 0.8, 0.5, 0.06) / 4.0
}

/// Plays a sinus rhythm with the given millivolts, in which `after` replaces the ventricles' signal for the last
/// `seconds`. The times of `after` and `acts` count from that onset.
fn play((p_wave, qrs): (f64, f64), after: impl Fn(f64) -> f64, acts: &[(u32, Body)], seconds: u32) -> Log {
    let ecg = |time: f64| {
        let since = time - f64::from(ONSET);
        let rest = if since < 0.0 { qrs * ventricles(time) } else { after(since) };
        p_wave * bell(time % 0.8, 0.09, 0.03) + 0.008 * muscle_noise(1, time) + rest
    };
    let acts: Vec<_> =
        acts.iter().map(|&(at, act)| (ONSET + at, act)).chain([(0, Body::Finger(false))]).collect();
    bed::play(vec![record(ecg, ONSET + seconds)], &acts, ONSET + seconds).unwrap()
}

fn unconfirmed(log: &Log) -> Option<&RaisedAlarm> {
    log.alarms.iter().rfind(|alarm| alarm.condition == Condition::HeartbeatUnconfirmed)
}

#[test]
fn standstill_notifies_staff_within_35_seconds() {
    let mut missed = Vec::new();
    for patient in [(0.1, 1.0), (0.15, 2.0), (0.25, 1.0), (0.35, 1.0), (0.5, 1.0), (0.7, 2.0)] {
        for off in [0, 10] {
            for (name, artefact) in ARTEFACTS {
                let acts = [(0, Body::Leads(false)), (off, Body::Leads(true))];
                let log = play(patient, |time| artefact(time - f64::from(off)), &acts, off + 35);
                let mut calls = log.alarms.iter().filter_map(|alarm| alarm.reached(Priority::Medium));
                if !calls.any(|time| time > ONSET.into()) {
                    missed.push((patient, off, name));
                }
            }
        }
    }
    assert!(missed.is_empty(), "{} cases notified no staff: {missed:?}", missed.len());
}

#[test]
fn tall_p_waves_are_not_learnt_as_the_heartbeat() {
    let log = play((0.7, 2.0), |_| 0.0, &[], 900);
    let alarm = unconfirmed(&log).unwrap();
    assert!(alarm.high_s.is_some_and(|time| time < f64::from(ONSET + 100)), "{alarm:?}");
    assert_eq!(alarm.ended_s, None);
}

#[test]
fn moderate_or_gradual_loss_of_amplitude_still_confirms_the_heartbeat() {
    for (from, to, seconds) in [(1.0, 0.6, 0.1), (3.0, 1.0, 0.1), (2.0, 0.5, 60.0)] {
        let after = |time: f64| (from + (to - from) * (time / seconds).min(1.0)) * ventricles(time);
        let log = play((0.1, from), after, &[], 120);
        assert!(unconfirmed(&log).is_none(), "{from} to {to} mV: {:?}", log.alarms);
    }
}

#[test]
fn much_smaller_qrs_is_relearnt_with_a_pulse_or_after_a_minute_of_lead_off() {
    for remedy in [[Body::Finger(true), Body::Finger(false)], [Body::Leads(false), Body::Leads(true)]] {
        let log = play((0.1, 1.2), |time| 0.5 * ventricles(time), &[(40, remedy[0]), (101, remedy[1])], 180);
        assert!(unconfirmed(&log).unwrap().ended_s.is_some(), "{remedy:?}: {:?}", log.alarms);
    }
}
