//! Measures how well `protocol::waveform` compresses the bundled recordings in one-second batches.
//! `cargo test -p wearable-sim --test waveform -- --nocapture` prints the figures in docs/reference/protocol.md.
#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "the test may panic and prints its results")]

use protocol::waveform::Packed;
use wearable::recording::Recording;

/// Returns the compressed bits per sample, and prints the ratio to raw 16-bit samples.
fn bits(name: &str, recording: &Recording) -> f64 {
    let samples: Vec<i32> = recording.values().collect();
    let mut bytes = 0;
    for second in samples.chunks(recording.rate_hz().into()) {
        let (packed, count) = Packed::pack(second);
        assert_eq!(
            (packed.unpack().as_slice(), count),
            (second, second.len()),
            "compression must be lossless"
        );
        bytes += packed.packed_len();
    }
    let bits =
        f64::from(u32::try_from(bytes * 8).unwrap()) / f64::from(u32::try_from(samples.len()).unwrap());
    println!(
        "{name}: {} samples, {bytes} bytes, {bits:.2} bits a sample, {:.2} times smaller than 16 bits",
        samples.len(),
        16.0 / bits
    );
    bits
}

#[test]
fn recordings_compress_to_less_than_half() {
    assert!(bits("ECG mitdb-208", &Recording::shipped_ecg().unwrap()) < 7.5);
    assert!(bits("PPG heartpy-data3", &Recording::shipped_ppg().unwrap()) < 7.5);
}
