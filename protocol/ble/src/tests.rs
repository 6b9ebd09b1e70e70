//! Tests of Bluetooth decoding, with published samples and generated input.

use jiff::{Timestamp, tz::TimeZone};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::{Characteristic as C, *};

fn decode(characteristic: C, hex: &str) -> Option<Measurement> {
    Measurement::decode(characteristic, "", &hex::decode(hex.replace(' ', "")).unwrap())
}

#[test]
fn published_samples_decode_to_their_expected_values() {
    let Some(file) = prerequisites::external("devices/ble.jsonl") else { return };
    let rows = std::fs::read_to_string(file).unwrap();
    for row in rows.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()) {
        let text = |key| row[key].as_str().unwrap_or_default();
        let at = ["2a35", "2a5e", "2a5f", "2a1c", "2a37", "2a9d", "4953"]
            .iter()
            .position(|uuid| text("characteristic").starts_with(uuid));
        let name = if text("device").starts_with("Xiaomi") { "MI_SCALE" } else { "" };
        let found =
            Measurement::decode(C::ALL[at.unwrap()], name, &hex::decode(text("hex")).unwrap()).unwrap();
        let (number, has) = (|field| json!(found.numbers.get(&field)), |flag| found.flags.contains(&flag));
        for (key, expected) in row["expected"].as_object().unwrap() {
            let value = match (key.as_str(), found.taken) {
                ("time", Taken::At(time)) => {
                    json!(TimeZone::UTC.to_datetime(Timestamp::from_second(time).unwrap()).to_string())
                }
                ("time", _) => Value::Null,
                ("heart_rate", _) => number(Field::Pulse),
                ("celsius", _) => number(Field::Temperature),
                ("kg", _) => number(Field::Weight),
                ("user", _) => json!(found.user.map(f64::from)),
                ("irregular", _) => json!(has(Flag::Irregular)),
                ("ongoing", _) => json!(has(Flag::Ongoing)),
                ("low_perfusion", _) => json!(has(Flag::LowPerfusion)),
                ("questionable", _) => json!(has(Flag::Questionable)),
                ("malfunction", _) => json!(has(Flag::Malfunction)),
                ("settled", _) => json!(!has(Flag::Unsettled)),
                ("contact", _) if expected.is_null() => json!(has(Flag::NoContact).then_some(false)),
                ("contact" | "finger", _) => json!(!has(Flag::NoContact)),
                // The app neither shows nor stores these.
                ("perfusion_index" | "site" | "rr_1024" | "pleth", _) => continue,
                _ => number(serde_json::from_value(json!(key)).unwrap()),
            };
            assert_eq!(
                value,
                expected.as_f64().map_or_else(|| expected.clone(), Value::from),
                "{} {key}",
                row["id"]
            );
        }
        let is_unusable =
            ["failed", "malfunction", "unsettled", "no-finger"].iter().any(|end| text("id").ends_with(end));
        assert_eq!(found.usable().is_none(), is_unusable, "{}", row["id"]);
    }
}

#[test]
fn units_are_converted_and_markers_never_become_numbers() {
    for (characteristic, hex, expected) in [
        (C::Pressure, "01 a0f0 6bf0 ff07", json!({"systolic": 12_000, "diastolic": 8_000})),
        (C::Pressure, "04 3c00 1e00 0000 fe07", json!({"systolic": 6_000, "diastolic": 3_000})),
        (C::Pressure, "00 fff7 0008 0208", json!({"systolic": 20_470})),
        (
            C::Pressure,
            "56 7800 5000 0000 00000000000000 0046 01 0000",
            json!({"systolic": 12_000, "diastolic": 8_000, "pulse": 7_000}),
        ),
        (C::Temperature, "01 100400ff", json!({"temperature": 4_000})),
        (C::Temperature, "00 ffff7f00", Value::Null),
        (C::Weight, "01 204e", json!({"weight": 9_072})),
        (C::Weight, "00 ffff", Value::Null),
        (C::HeartRate, "01 0401", json!({"pulse": 26_000})),
        (C::HeartRate, "04 50", Value::Null),
        (C::Oximeter, "04 6000 4000 0004", Value::Null),
        (C::Oximeter, "08 6000 4000 000100", Value::Null),
        (C::OximeterSpot, "04 4e00 4000 200000", json!({"spo2": 7_800, "pulse": 6_400})),
        (C::Berry, "585f 853107585f 8531470c5f 8531", json!({"spo2": 9_500, "pulse": 14_000})),
    ] {
        assert_eq!(json!(decode(characteristic, hex).unwrap().usable()), expected, "{hex}");
    }
}

#[test]
fn truncated_values_and_berrymeds_other_format_are_refused() {
    let whole = "1e780050005d00ea0701051111004600010000";
    assert!(decode(C::Pressure, whole).is_some());
    assert!((0..whole.len()).step_by(2).all(|end| decode(C::Pressure, &whole[..end]).is_none()));
    assert_eq!(decode(C::Berry, "ffaa01006060464600000a0a3000000000506400"), None);
}

#[test]
fn undated_value_from_storage_is_not_dated_now() {
    assert_eq!(decode(C::OximeterSpot, "02 6000 4000 0002").unwrap().taken, Taken::Unknown);
}

proptest! {
    #[test]
    fn any_bytes_give_possible_values_or_none(bytes in prop::collection::vec(any::<u8>(), 0..24)) {
        for found in C::ALL.into_iter().filter_map(|characteristic| Measurement::decode(characteristic, "", &bytes)) {
            for (field, value) in found.usable().unwrap_or_default().0 {
                prop_assert!(field.range().contains(&value));
                prop_assert!((found.numbers[&field] * 100.0 - f64::from(value)).abs() <= 0.5);
            }
        }
    }

    #[test]
    fn device_times_agree_with_a_calendar_library(second in 946_684_800..4_102_444_800_i64) {
        let time = TimeZone::UTC.to_datetime(Timestamp::from_second(second).unwrap());
        let rest = [time.month(), time.day(), time.hour(), time.minute(), time.second()].map(i8::cast_unsigned);
        let bytes = [&time.year().to_le_bytes()[..], &rest].concat();
        prop_assert_eq!(reader::Reader(&bytes).time(), Some(Taken::At(second)));
    }
}
