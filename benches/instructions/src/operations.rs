//! The operations whose instructions are counted. Their setup is excluded from the count.

use std::{hint::black_box, time::Duration};

use alarms::SignEvaluator;
use crypto::{
    AeadKey, Secret,
    elgamal::{SigningKey, kem::Ephemeral},
    purpose::TrafficKey,
};
use instructions::{
    budget::SIGNAL_SECONDS,
    wearer::{ActiveSensors, Wearer},
};
use protocol::{
    frame::{self, FrameReader, MAX_BODY},
    id::{BootId, DeviceId, Seq},
    opcode::Opcode,
    time::Monotonic,
    vitals::{Sample, SampleTime},
};
use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};
use wearable_core::sensing::{self, Celsius, Second};

/// The counted operations, by their names in `budgets.toml`.
pub(crate) const OPERATIONS: &[(&str, fn())] = &[
    ("sign", sign),
    ("verify", verify),
    ("kem_one_side", kem_one_side),
    ("seal_256", seal_256),
    ("frame_decode_256", frame_decode_256),
    ("judge_sample", judge_sample),
    ("signals_ecg", || signals(ActiveSensors::ECG)),
    ("signals_ppg", || signals(ActiveSensors::PPG)),
    ("signals_ppg_running", || signals(ActiveSensors::PPG_MOVING)),
    ("signals_impedance", || signals(ActiveSensors::IMPEDANCE)),
    ("signals_ecg_and_ppg", || signals(ActiveSensors::ECG_PPG)),
    ("signals_all_running", || signals(ActiveSensors::ALL)),
];

const MESSAGE: [u8; 64] = [7; 64];

/// Runs the code to be counted. Do not rename: callgrind's `--toggle-collect` matches this function by name.
#[inline(never)]
fn counted<T>(operation: impl FnOnce() -> T) -> T {
    black_box(black_box(operation)())
}

fn rng() -> ChaCha20Rng {
    ChaCha20Rng::seed_from_u64(1)
}

fn sign() {
    let mut rng = rng();
    let key = SigningKey::generate(&mut rng);
    counted(|| key.sign("bench", b"ids", black_box(&MESSAGE), &mut rng));
}

fn verify() {
    let mut rng = rng();
    let key = SigningKey::generate(&mut rng);
    let signature = key.sign("bench", b"ids", &MESSAGE, &mut rng);
    counted(|| key.verifying_key().verify("bench", b"ids", black_box(&MESSAGE), &signature).unwrap());
}

fn kem_one_side() {
    let mut rng = rng();
    let peer = Ephemeral::generate(&mut rng).public();
    counted(|| Ephemeral::generate(&mut rng).agree(&peer).unwrap());
}

fn seal_256() {
    let key = AeadKey::new(&Secret::<TrafficKey>::new([1; 32]));
    // Warm up the key, since its first use may include extra initialisation.
    key.seal(&[1; 12], b"", &[7; 256]).unwrap();
    counted(|| key.seal(&[0; 12], b"", black_box(&[7; 256])).unwrap());
}

fn frame_decode_256() {
    let (mut reader, frame) = (FrameReader::new(MAX_BODY), frame::encode(Opcode::EncMsg, &[7; 256]));
    counted(|| {
        reader.push(&frame);
        reader.next_frame().unwrap().unwrap()
    });
}

/// Counts the evaluation of alarm rules for a healthy patient's second sample.
fn judge_sample() {
    const DEVICE: DeviceId = DeviceId::from_bytes([1; 16]);
    const HOLDS: Duration = Duration::from_secs(15);
    let warm = Ok(Celsius::from_hundredths(3650));
    let quantities = sensing::quantities(&Second {
        readings: Wearer::new(ActiveSensors::ECG_PPG).seconds(1),
        body: warm,
        mcu: warm,
        imu: warm,
        acceleration: Ok([0, 0, 1000]),
        raw_pulse: Ok(90_000),
    });
    let taken = SampleTime { since_boot_ms: 0, wall: None };
    let sample = Sample { seq: Seq(1), boot: BootId(1), taken, simulated: true, quantities };
    let mut watch = SignEvaluator::default();
    watch.hear(DEVICE, &sample, Monotonic(0), HOLDS);
    counted(|| watch.hear(DEVICE, &sample, Monotonic(1_000), HOLDS));
}

/// Counts ten seconds of signal processing, so that the starting point in the heartbeat does not matter.
fn signals(worn: ActiveSensors) {
    let mut wearer = Wearer::new(worn);
    counted(|| wearer.seconds(SIGNAL_SECONDS));
}
