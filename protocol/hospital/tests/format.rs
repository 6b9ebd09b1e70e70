//! Tests of the message and key file formats of MQTT monitors.

use std::time::Duration;

use proptest::prelude::*;
use protocol::time::UnixMillis;
use vitalward_hospital::{
    Bed, Envelope, Key, Refusal,
    envelope::Content,
    keyfile::{self, KeyFileError},
    replay::{MAX_WINDOW_SIZE, Mark, WINDOW_SIZE, Window},
};

const COUNTING: [u8; 16] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15];
const SECRET: &str = "5d1e9b40c7f2a8036e4bd9215fa07c83";

#[test]
fn cipher_matches_python_ascon_128() {
    let sealed = Key::new(COUNTING).seal(&COUNTING, br#"{"heart_rate": 72}"#);
    assert_eq!(hex::encode(sealed), "c7a167db92d31144dceac81b0e6f7c806601eff0e685026116ecba533a6b525aff1b");
}

#[test]
fn envelope_accepts_numeric_ids_zoneless_times_and_nan() {
    let payload = r#"{"device_id": "1_7", "hospital": 1, "ward": 3, "encrypted": false, "vitals":
        {"patient_id": 7, "heart_rate": 72, "spo2": NaN, "bp_systolic": "120", "bp_diastolic": 1e99, "timestamp": "2026-01-01T00:00:00.500000"}}"#;
    let bed = Bed::of(b"hospital/1/ward/3/patient/7").unwrap();
    let read = |payload: &str| Envelope::read(payload.as_bytes(), &bed).map(|envelope| envelope.content);
    let Ok(Content::Plain(vitals)) = read(payload) else { panic!() };
    assert_eq!(vitals.values[..4], [Some(72.0), None, Some(120.0), None]);
    assert_eq!(vitals.time, Some(UnixMillis(1_767_225_600_500)));
    assert_eq!(read(&payload.replace("T00:00:00.500000", " 02:00:00.5+02:00")), read(payload));
    for (right, wrong) in [("1_7", "1_8"), (": 1,", ": 2,"), (": 3", ": 4"), (": 7,", ": 8,")] {
        assert_eq!(read(&payload.replace(right, wrong)), Err(Refusal::Mismatch), "{wrong}");
    }
}

#[test]
fn topics_with_invalid_ids_are_rejected() {
    for rest in [
        "/ward/1/patient/1",
        "1/ward//patient/1",
        "1/ward/1/patient/..",
        "1/ward/\u{1b}/patient/1",
        "1/ward/1/patient/1/more",
    ] {
        assert_eq!(Bed::of(format!("hospital/{rest}").as_bytes()), None, "{rest}");
    }
}

#[test]
fn key_file_skips_archived_keys_and_errors_omit_secrets() {
    let file = format!(
        "\u{feff}{{\"h_1\": {{\"key\": \"{SECRET}\", \"rotated_at\": \"2026-01-01T00:00:00.123456Z\", \"status\": \"active\"}},\r\n\
         \"h_1_old\": {{\"key\": \"00\", \"archived_at\": \"2026-01-01T00:00:00Z\"}}}}"
    );
    let keys = keyfile::parse(&file).unwrap();
    assert_eq!((keys.len(), keyfile::parse(&keyfile::write(&keys))), (1, Ok(keys)));
    let name = || "h_1".parse().unwrap();
    for (text, mistake) in [
        (format!("{{\n\"h_1\": \"{SECRET}\"}}"), KeyFileError::Form(2)),
        (file.replace("5d", ""), KeyFileError::Key(name())),
        (file.replace("active", "lost"), KeyFileError::Status(name())),
        (
            format!(r#"{{"h_1": {{"key": "{SECRET}"}}, "h_1": {{"key": "{SECRET}"}}}}"#),
            KeyFileError::Twice(name()),
        ),
    ] {
        assert_eq!(keyfile::parse(&text), Err(mistake));
    }
}

#[test]
fn example_keys_are_detected() {
    let is_sample = |digits: &str| {
        Key::new(hex::decode(&digits.repeat(32)[..32]).unwrap().try_into().unwrap()).is_sample()
    };
    let examples = ["0", "deadbeef", "0123456789abcdef", "a1b2c3d4e5f6", "00112233445566778899aabbccddeeff"];
    assert!(examples.into_iter().all(is_sample) && Key::new(COUNTING).is_sample() && !is_sample(SECRET));
}

fn mark(second: u64, n: u64) -> Mark {
    (UnixMillis(second * 1_000), u128::from(n).to_be_bytes())
}

#[test]
fn replay_window_stays_bounded_and_allows_reordering() {
    let (mut right, mut ahead) = (Window::default(), Window::default());
    let year = 365 * 86_400;
    for second in (300..=year).step_by(300) {
        right.take(mark(second, second), UnixMillis(second * 1_000));
        ahead.take(mark(year + second, second), UnixMillis(second * 1_000));
    }
    assert!(right.is_new(&mark(year - 1_000, 1)));
    assert!(!right.is_new(&mark(year + 1, year)), "a reused nonce must be rejected");
    assert_eq!(
        (right.clone().into_marks().len(), ahead.into_marks().len()),
        (WINDOW_SIZE + 1, MAX_WINDOW_SIZE)
    );
    right.forget_older(Duration::ZERO, UnixMillis(u64::MAX));
    assert_eq!(right.into_marks(), [mark(year, year)]);
}

proptest! {
    #[test]
    fn replays_are_rejected_despite_clock_changes(steps in prop::collection::vec((0..90_u64, 0..600_u64, 0..30_u8), 300)) {
        let (mut window, mut on_disk, mut taken) = (Window::default(), vec![Window::BEGINNING], Vec::new());
        for (n, (off, now, event)) in (1..).zip(steps) {
            let (mark, now) = (mark(n + off, n), UnixMillis(now * 1_000));
            let mut forgotten = Vec::new();
            match event {
                0 => window = Window::of(on_disk.clone()),
                1 => forgotten = window.forget_older(Duration::from_secs(400), now),
                _ if window.is_new(&mark) => {
                    forgotten = window.take(mark, now);
                    on_disk.push(mark);
                    taken.push(mark);
                }
                _ => {}
            }
            on_disk.retain(|kept| !forgotten.contains(kept));
        }
        prop_assert!(!taken.is_empty() && !taken.iter().any(|mark| window.is_new(mark)));
    }
}
