//! Plays heart recordings through the firmware and the gateway's alarms in simulated time, including a known false
//! asystole and recordings edited to contain a real one.
#![allow(
    clippy::print_stderr,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the tests print figures, and sample counts fit their types"
)]

#[expect(dead_code, reason = "only the firmware's tests use all of this module")]
#[path = "../../../../wearable-fw/core/tests/extremes/patient.rs"]
mod patient;

use std::time::Duration;

use evaluate::{
    play::play,
    record::{self, Record},
};
use gateway::ward::alarms::{Condition, Limits, Priority, Profile, Sign};
use gateway_model::view::AlarmView;
use protocol::vitals::KnownQuantity;
use simulation::Sim;
use wearable_core::{
    device::is_abnormal,
    dsp::{Readings, Reason},
    sensing::{self, Second},
};

fn recording(name: &str) -> Option<Record> {
    let (found, _) = record::find(&prerequisites::recordings("")?).unwrap();
    let found = found.iter().find(|found| found.name.ends_with(name));
    Some(found.unwrap_or_else(|| panic!("recording {name} not found")).read().unwrap())
}

/// Sends one second of readings from the wearable and returns the ward's alarms.
fn after_second(sim: &mut Sim, readings: Readings) -> Vec<AlarmView> {
    let (wearable, none) = (1, Err(Reason::NoSignal));
    let second = Second {
        readings,
        body: none,
        mcu: none,
        imu: none,
        acceleration: Err(Reason::NoSignal),
        raw_pulse: Err(Reason::NoSignal),
    };
    sim.feel(wearable, sensing::quantities(&second));
    sim.run_for(Duration::from_secs(1));
    sim.node.ask(async |ward| ward.monitoring().alarms())
}

/// Returns the asystole alarm, if any, after each second of a recording.
fn alarms(record: &Record) -> Vec<Option<AlarmView>> {
    let mut sim = Sim::ward(1, 1, 1);
    let seconds = play(record).unwrap().moments.into_iter().map(|moment| {
        let alarms = after_second(&mut sim, moment.readings);
        alarms.into_iter().find(|alarm| alarm.condition == Condition::NoHeartbeat)
    });
    seconds.collect()
}

#[test]
fn false_asystole_raises_no_asystole_alarm() {
    let Some(record) = recording("a103l") else { return };
    let alarms = alarms(&record);
    assert!(alarms.len() > 300);
    assert!(alarms.iter().all(Option::is_none), "{:?}", alarms.iter().flatten().next());
}

#[test]
fn asystole_raises_an_alarm_within_ten_seconds() {
    const STOPS: usize = 60;
    for name in ["a103l", "m100"] {
        let Some(mut record) = recording(name) else { return };
        // Leave respiration and noise in the ECG, because a perfectly flat line is detected as lead off.
        if let Some(ecg) = &mut record.signals.ecg {
            let length = ecg.samples.len().min((ecg.rate_hz * 90.0) as usize);
            ecg.samples.truncate(length);
            let from = (ecg.rate_hz * STOPS as f64) as usize;
            let breath = |n: usize| 60.0 * (n as f64 / ecg.rate_hz * 1.6).sin() + (n * 7 % 13) as f64;
            ecg.samples[from..].iter_mut().enumerate().for_each(|(n, sample)| *sample = breath(n) as i32);
        }
        if let Some(light) = &mut record.signals.light {
            light.samples.truncate((light.rate_hz * 90.0) as usize);
            let from = (light.rate_hz * STOPS as f64) as usize;
            let last = light.samples[from];
            light.samples[from..].fill(last);
        }
        if let Some(impedance) = &mut record.signals.impedance {
            impedance.samples.truncate((impedance.rate_hz * 90.0) as usize);
        }
        let alarms = alarms(&record);
        assert!(alarms[..STOPS].iter().all(Option::is_none), "{name}");
        let first = alarms.iter().position(Option::is_some).unwrap_or_else(|| panic!("{name}: no alarm"));
        println!("{name}: an alarm {} s after the heart stopped", first + 1 - STOPS);
        assert!(first < STOPS + 10, "{name}: after {} s", first + 1 - STOPS);
        assert_eq!(alarms[first].as_ref().unwrap().priority, Priority::High);
    }
}

#[test]
fn firmware_treats_values_beyond_default_limits_as_abnormal() {
    for sign in Sign::ALL {
        let known = match sign {
            Sign::HeartRate => KnownQuantity::HEART_RATE,
            Sign::SpO2 => KnownQuantity::SPO2,
            Sign::Respiration => KnownQuantity::RESPIRATION,
            Sign::Systolic => KnownQuantity::SYSTOLIC,
            Sign::Diastolic => KnownQuantity::DIASTOLIC,
            Sign::MeanPressure => KnownQuantity::MEAN_PRESSURE,
            Sign::Temperature => KnownQuantity::BODY_TEMPERATURE,
            Sign::EndTidalCo2 => KnownQuantity::ETCO2,
        };
        for profile in [Profile::Standard, Profile::Minute] {
            let Some(rule) = (Limits { profile, ..Limits::default() }).rule(sign) else { continue };
            for (limit, beyond) in [(rule.range.low, -1), (rule.range.high, 1)] {
                let Some(tenths) = limit.map(|limit| (limit.to_f64() * 10.0).round() as i32) else {
                    continue;
                };
                assert!(is_abnormal(&known.measured(tenths + beyond, -1)), "{sign:?} {profile} {tenths}");
            }
        }
    }
}

#[test]
fn extreme_values_raise_a_high_alarm_through_firmware_and_gateway() {
    let rates = [0, 4, 6, 8, 10, 12, 15, 18, 24, 28, 36, 170, 250, 300, 330].map(|rate| (rate, 97));
    for (seed, (rate, spo2)) in (0..).zip(rates.into_iter().chain([(75, 80), (75, 55), (75, 20)])) {
        let (mut sim, mut patient) = (Sim::ward(1, 1, 1), patient::Patient::new(seed));
        let mut is_high =
            |readings| after_second(&mut sim, readings).iter().any(|alarm| alarm.priority == Priority::High);
        assert!(!patient.run(20).into_iter().any(&mut is_high));
        (patient.heart_rate, patient.spo2) = (rate.into(), spo2.into());
        assert!(patient.run(25).into_iter().any(is_high), "heart rate {rate}, SpO2 {spo2}");
    }
}
