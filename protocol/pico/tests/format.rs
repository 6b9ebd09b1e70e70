//! Tests of the legacy format with NIST vectors, captures from the legacy simulator, and corrupted streams.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "test helpers may panic")]

use proptest::prelude::*;
use protocol::vitals::Decimal;
use vitalward_pico::{
    Decoder, Encoding, Key, Record, ReplayDetector,
    key::{KeyListError, parse_file},
    record::LegacyRecordError,
    stream::{encode, first_block},
};

const ENCODINGS: [Encoding; 2] = [Encoding::Device, Encoding::Simulator];

fn key() -> Key {
    Key::of_text("kT7#pq0Zr2vLx9wB", "h3Nc8sYd1mQe5uJa").unwrap()
}

/// Builds a test record. Every third has negative axes, which lengthen it to nine blocks.
fn record(n: i32) -> Record {
    let axis = if n % 3 == 0 { -100 } else { 100 };
    Record(
        [36_600, 23_700, 1_000 + n, axis, axis, axis, 23_400]
            .map(|mantissa| Decimal { mantissa, exponent: -3 }),
    )
}

fn sent(n: i32, encoding: Encoding) -> String {
    encode(&record(n).json(), &key(), encoding)
}

#[test]
fn cipher_matches_sp_800_38a_cbc_vectors() {
    let block = |digits: &[u8; 32]| first_block(digits).unwrap();
    let key =
        Key::new(block(b"2b7e151628aed2a6abf7158809cf4f3c"), block(b"000102030405060708090a0b0c0d0e0f"));
    let first = key.encrypt(&block(b"6bc1bee22e409f96e93d7e117393172a"), key.iv());
    assert_eq!(first, block(b"7649abac8119b246cee98e9b12e9197d"));
    let second = key.decrypt(&block(b"5086cb9b507219ee95db113a917678b2"), &first);
    assert_eq!(second, block(b"ae2d8a571e03ac9c9eb76fac45af8e51"));
}

#[test]
fn captures_round_trip_byte_for_byte() {
    let Some(folder) = prerequisites::external("pico") else { return };
    let keys = std::fs::read_to_string(folder.join("DEVICES_KEYS.txt")).unwrap();
    let keys = parse_file(&keys).unwrap();
    assert!(keys.len() == 5 && keys.values().all(Key::is_sample) && !key().is_sample());
    for (file, id, count) in [
        ("capture_simulator.bin", "iot_med_dev_02", 232),
        ("capture_negative_axes.bin", "iot_med_dev_01", 251),
    ] {
        let capture = std::fs::read(folder.join(file)).unwrap();
        let first = first_block(capture.first_chunk().unwrap()).unwrap();
        let (name, key) = keys.iter().find(|(_, key)| key.opens(&first)).unwrap();
        let records: Vec<_> =
            Decoder::new(key.clone()).read(&capture).into_iter().map(Result::unwrap).collect();
        assert_eq!((name.as_str(), records.len()), (id, count));
        let again: String =
            records.iter().map(|(record, encoding)| encode(&record.json(), key, *encoding)).collect();
        assert_eq!(again.as_bytes(), capture);
        let mut replays = ReplayDetector::default();
        let mut flagged =
            || records.iter().filter(|(record, encoding)| replays.hear(record, *encoding)).count();
        assert_eq!(
            (flagged(), flagged()),
            (0, count - 31),
            "only the second pass is a replay, despite many equal records"
        );
    }
}

proptest! {
    #[test]
    fn any_stream_split_decodes_the_same_records(size in 1..700usize, encoding in 0..2usize) {
        let encoding = ENCODINGS[encoding];
        let stream: String = (0..9).map(|n| sent(n, encoding)).collect();
        let mut decoder = Decoder::new(key());
        let read: Vec<_> = stream.as_bytes().chunks(size).flat_map(|piece| decoder.read(piece)).collect();
        prop_assert_eq!(read, (0..9).map(|n| Ok((record(n), encoding))).collect::<Vec<_>>());
        prop_assert!(!decoder.is_within_record());
    }
}

#[test]
fn truncated_record_fails_once_and_next_record_decodes() {
    assert_eq!((sent(1, Encoding::Device).len(), sent(3, Encoding::Device).len()), (263, 296));
    for encoding in ENCODINGS {
        for length in 1..260 {
            let mut decoder = Decoder::new(key());
            assert_eq!(decoder.read(&sent(1, encoding).as_bytes()[..length]), []);
            assert!(decoder.is_within_record());
            let read = decoder.read(sent(2, encoding).as_bytes());
            assert!(matches!(read[..], [Err(_), Ok((next, _))] if next == record(2)), "{length}: {read:?}");
        }
    }
}

#[test]
fn invalid_record_reports_cause_and_decoding_continues() {
    let good = record(1).json();
    let no_numbers = ["nan", "inf", "", "-", "1e3", "36,6", "1.2.3", "99999999999", "0.0000000001"];
    let no_numbers =
        no_numbers.map(|text| (good.replace("1.001", text), LegacyRecordError::NoNumber("PulseSig")));
    let others = [
        (good.replace(r#""Temp":"36.600","#, ""), LegacyRecordError::Missing("Temp")),
        (good.replace("Acel_y", "Other"), LegacyRecordError::Missing("Acel_y")),
        (good.replace("Acel_y", "Acel_x"), LegacyRecordError::NoJson),
        (good.replace("1.001", &"1".repeat(100_000)), LegacyRecordError::CutOff),
        ("hello".into(), LegacyRecordError::Garbled),
    ];
    for (json, why) in no_numbers.into_iter().chain(others) {
        for encoding in ENCODINGS {
            let stream = encode(&json, &key(), encoding) + "\r\n" + &sent(2, encoding).to_uppercase();
            assert_eq!(Decoder::new(key()).read(stream.as_bytes()), [Err(why), Ok((record(2), encoding))]);
        }
    }
}

#[test]
fn replay_is_detected_at_any_offset_and_ends_with_new_records() {
    for begin in 0..40 {
        let mut replays = ReplayDetector::default();
        let mut hear = |n| replays.hear(&record(n), Encoding::Device);
        assert!(!(0..1_000).any(&mut hear));
        assert!((begin..begin + 200).all(|n| hear(n) || n < begin + 63));
        assert!((1_000..1_200).all(|n| !hear(n) || n < 1_064));
        assert!((0..200).all(|n| hear(7) || n < 64), "a constantly repeated record is a replay");
    }
}

#[test]
fn repeating_cycle_is_allowed_only_for_simulators() {
    for (encoding, cycle) in [(Encoding::Device, 400), (Encoding::Simulator, 400), (Encoding::Simulator, 399)]
    {
        let mut replays = ReplayDetector::default();
        let is_found = (0..20_000).any(|n| replays.hear(&record(n % cycle), encoding));
        assert_eq!(is_found, encoding == Encoding::Device);
        replays.connect();
        assert!(
            (0..64).any(|n| replays.hear(&record(n), encoding)),
            "the same records on a new connection are a replay"
        );
        replays.connect();
        let later = (0..2_000).filter(|n| replays.hear(&record(n % cycle), encoding) && *n > 500).count();
        assert_eq!(
            later > 0,
            encoding == Encoding::Device,
            "a restarted simulator is flagged for only one cycle"
        );
    }
}

#[test]
fn key_file_accepts_bom_and_crlf_and_names_invalid_line() {
    let line = r#"{ "id":"a", "key":"kT7#pq0Zr2vLx9wB", "iv":"h3Nc8sYd1mQe5uJa"}"#;
    let keys = parse_file(&format!("\u{feff}{line} \r\n\r\n{line}")).unwrap();
    assert_eq!(format!("{keys:?}"), "{WearableName(a): Key(..)}");
    for (old, new, why) in [
        ("}", "", KeyListError::Line(2)),
        ("\"a\"", "\"a/#\"", KeyListError::Id(2)),
        ("kT", "ä", KeyListError::Length(2)),
        ("kT", "Tk", KeyListError::Twice(2, "a".parse().unwrap())),
    ] {
        assert_eq!(parse_file(&format!("{line}\n{}", line.replace(old, new))), Err(why));
    }
}
