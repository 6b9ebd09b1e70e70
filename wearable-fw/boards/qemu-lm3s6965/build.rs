//! Build script: extracts the built-in signals from the shipped recordings, selects the memory layout, embeds the
//! manufacturer's public key and warns that the image is for tests only.
#![expect(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    reason = "a build script reports errors by panicking"
)]

use std::{env, fs, ops::Range, path::Path};

/// ECG samples covering eight complete beats of MIT-BIH record 208 (360 Hz, about 115 bpm), so that they loop cleanly.
const ECG: Range<usize> = 703..2_205;
/// Samples covering complete pulses of the finger PPG recording (100 Hz, about 97 bpm).
const PPG: Range<usize> = 35_658..36_786;

/// Infrared counts per stored step, finer than the recording's resolution. Must match `src/signals.rs`.
const INFRARED_STEP: i16 = 3;

fn main() {
    let out = env::var("OUT_DIR").expect("cargo sets it");
    let out = Path::new(&out);
    let memory = if env::var_os("CARGO_FEATURE_SUITE4").is_some() { "suite4.x" } else { "board.x" };
    fs::copy(memory, out.join("memory.x")).expect("cannot copy the linker script from the board's directory");
    println!("cargo:rustc-link-search={}", out.display());
    println!("cargo:rustc-link-arg-bins=-Tlink.x");
    println!("cargo:rerun-if-changed={memory}");
    println!("cargo:rerun-if-env-changed=VITALWARD_TEST_ONLY_SEED");

    println!("cargo:rerun-if-env-changed=VITALWARD_MAKER_KEY");
    let key = env::var("VITALWARD_MAKER_KEY").expect(
        "set VITALWARD_MAKER_KEY to the public key file for verifying firmware images (from maker firmware keygen); \
         or build in the board's folder, whose .cargo/config.toml sets a publicly known test key",
    );
    println!("cargo:rerun-if-changed={key}");
    println!(
        "cargo:warning=TEST ONLY: this image derives its keys from a publicly known seed; its update key is read from {key}"
    );
    fs::write(out.join("maker"), public_key(&key)).expect("OUT_DIR can be written");

    let ecg = cut("mitdb-208.rec", ECG).map(|count| (count - 1_024) as i16);
    write(&out.join("ecg.i8"), ecg);
    let light = cut("heartpy-data3.rec", PPG).map(|count| infrared(count - 512) / INFRARED_STEP);
    write(&out.join("infrared.i8"), light);
}

/// Writes the samples delta-encoded, one byte each, to save flash. The last delta leads back to the first sample.
fn write(path: &Path, samples: impl Iterator<Item = i16>) {
    let samples: Vec<i16> = samples.collect();
    let changes = samples.iter().zip(samples.iter().cycle().skip(1)).map(|(from, to)| {
        i8::try_from(to - from)
            .expect("the difference between consecutive samples must fit in an i8")
            .cast_unsigned()
    });
    fs::write(path, changes.collect::<Vec<u8>>()).expect("OUT_DIR can be written");
}

/// Reads the 32-byte public key that `wearable firmware keygen` writes to KEY.pub as 64 hex digits.
fn public_key(path: &str) -> Vec<u8> {
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{path}: {error}"));
    let digits = text.trim_start_matches('\u{feff}').trim();
    assert!(
        digits.is_ascii() && digits.len() == 64,
        "{path} must contain a manufacturer's public key as 64 hex digits"
    );
    let byte =
        |at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap_or_else(|_| panic!("{path} is no key"));
    (0..64).step_by(2).map(byte).collect()
}

/// Reads a range of samples from a recording. The format is described in wearable-fw/sim/src/recording/file.rs.
fn cut(name: &str, part: Range<usize>) -> impl Iterator<Item = i32> {
    let path = Path::new("../../sim/recordings").join(name);
    println!("cargo:rerun-if-changed={}", path.display());
    let bytes = fs::read(&path).expect("cannot read a recording in wearable-fw/sim/recordings");
    let samples = bytes
        .windows(2)
        .position(|pair| pair == b"\n\n")
        .expect("a recording's header must end with an empty line")
        + 2;
    let chunks = bytes[samples + 2 * part.start..samples + 2 * part.end].chunks_exact(2);
    let values: Vec<i32> = chunks.map(|pair| i16::from_le_bytes([pair[0], pair[1]]).into()).collect();
    values.into_iter()
}

/// Converts a recorded amplitude to the infrared counts of an 18-bit sensor, minus the baseline of 90 000. Assumes 3 %
/// absorbance per 512 units, as in wearable-fw/sim/src/recording/replay.rs.
fn infrared(amplitude: i32) -> i16 {
    let absorbance = f64::from(amplitude) / 512.0 * 0.03;
    (90_000.0 * (-absorbance).exp_m1()) as i16
}
