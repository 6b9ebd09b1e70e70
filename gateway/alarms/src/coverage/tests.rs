//! An unreadable ECG without a confirmed heartbeat.

use protocol::{
    id::{BootId, DeviceId, Seq},
    reading::Reason,
    rhythm::Rhythm,
    vitals::{KnownQuantity, Quantity, Sample, SampleTime},
};

use super::*;

fn unreadable(reason: Reason) -> Quantity {
    KnownQuantity::RHYTHM.reading(Err(reason))
}

/// The priority after one sample from each device, as after a restart with an alarm that is `open_for` seconds old.
fn priority(mut coverage: Coverage, devices: &[Quantity], open_for: Option<u64>) -> Option<Priority> {
    let (mut watch, now) = (Watch::default(), Monotonic(1_000));
    for (quantity, id) in devices.iter().zip(0..) {
        let taken = SampleTime { since_boot_ms: 0, wall: None };
        let sample = Sample {
            seq: Seq(1),
            boot: BootId(1),
            taken,
            simulated: true,
            quantities: vec![quantity.clone()],
        };
        watch.hear(DeviceId::from_bytes([id; 16]), &sample, now, Duration::from_secs(12));
    }
    coverage.learn(&watch, now);
    let found = coverage.analysis(&watch, open_for.map(Duration::from_secs), &Times::default(), now);
    found.map(|found| found.priority)
}

#[test]
fn unconfirmed_heartbeat_calls_at_once_and_escalates() {
    for (open_for, expected) in
        [(None, Priority::Medium), (Some(89), Priority::Medium), (Some(90), Priority::High)]
    {
        assert_eq!(
            priority(Coverage::default(), &[unreadable(Reason::LOW_PERFUSION)], open_for),
            Some(expected)
        );
    }
}

#[test]
fn another_devices_pulse_or_an_unmonitored_heart_prevents_the_call() {
    let devices = [unreadable(Reason::LOW_PERFUSION), KnownQuantity::PULSE_RATE.measured(70, 0)];
    let mut coverage = Coverage::default();
    assert_eq!(priority(coverage.clone(), &devices, None), None);
    coverage.stop(Sign::HeartRate);
    assert_eq!(priority(coverage, &[unreadable(Reason::LOW_PERFUSION)], None), None);
}

#[test]
fn other_reasons_neither_start_nor_end_the_call() {
    let expected = || Coverage { analysis: Some(Expected::default()), ..Coverage::default() };
    for reason in [Reason::LOW_QUALITY, Reason::LEAD_OFF, Reason::NO_SIGNAL] {
        assert_eq!(priority(expected(), &[unreadable(reason)], None), None);
        assert!(priority(expected(), &[unreadable(reason)], Some(25)).is_some());
    }
    assert_eq!(priority(expected(), &[Rhythm::NO_FINDING.quantity()], Some(25)), None);
}
