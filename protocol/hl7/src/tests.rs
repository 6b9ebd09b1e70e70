//! Tests of HL7 decoding, with sample messages and generated input.

use std::fs;

use jiff::{Timestamp, tz::TimeZone};
use proptest::prelude::*;
use protocol::{
    id::{BootId, Seq},
    time::UnixMillis,
    vitals::{Decimal, KnownQuantity, Sample, SampleTime, UnverifiedBatch},
};
use serde_json::{Value, json};

use crate::{
    mllp::{FrameError, Frames, MAX_MESSAGE, frame, messages_of_file},
    *,
};

const HEAD: &str =
    "MSH|^~\\&|Monitor||||20260301080000+0100||ORU^R01|7|P|2.6\rPID|||42\rPV1||I|A^^1\rOBR|1\r";
const RATE: &str = "OBX|1|NM|147842^^MDC||72|264864^^MDC|||||R\r";

fn decode(bytes: &[u8]) -> Message {
    let codes =
        [("NIBP_S", "150021"), ("170", "150021, kPa")].map(|(id, code)| (id.into(), code.parse().unwrap()));
    Message::decode(bytes, &TimeZone::UTC, &CodeMap::from(codes))
}

fn bed(rows: &str) -> Bed {
    decode(format!("{HEAD}{rows}").as_bytes()).beds.unwrap().pop().unwrap_or_default()
}

/// The quantities of each group, as text.
fn stored(bed: &Bed) -> Vec<String> {
    let quantities = bed.groups().into_iter().flat_map(|group| group.quantities);
    let text = |one: protocol::vitals::Quantity| {
        let name =
            KnownQuantity::of(&one.code).map_or_else(|| one.code.to_string(), |known| known.name.into());
        format!("{name} {}", one.reading.map_or_else(|why| why.to_string(), |read| read.value.to_string()))
    };
    quantities.map(text).collect()
}

#[test]
fn values_are_read_in_the_gateways_units() {
    for (row, expected) in [
        ("NM|150364^^MDC||104|266560^^MDC", &["body temperature 40.0"][..]),
        ("NM|8310-5^^LN||36,5|°C", &["body temperature 36.5"]),
        ("NM|150301^^MDC||8|kPa", &["systolic pressure 60.0"]),
        ("NM|NIBP_S^^L||060|mmHg", &["systolic pressure 60"]),
        ("NM|170^NIBP S||8|", &["systolic pressure 60.0"]),
        ("NM|170^NIBP S||60|mmHg", &["systolic pressure 60"]),
        ("NM|150037^^MDC||-99|mmHg", &[]),
        ("SN|8867-4^^LN||<^20|/min", &["heart rate 20"]),
        ("NM|147842^^MDC||0|", &["heart rate 0"]),
        ("SN|55284-4^^LN||^60^/^30|mm[Hg]", &["systolic pressure 60", "diastolic pressure 30"]),
        ("ST|150020^^MDC||60/30|mmHg", &["systolic pressure 60", "diastolic pressure 30"]),
        ("NM|150020^^MDC||^80^93|mmHg", &["diastolic pressure 80", "mean pressure 93"]),
        ("ST|150020^^MDC||60/3x0 (40)|mmHg", &["systolic pressure 60", "mean pressure 40"]),
        ("NM|150087^CVP^MDC||9|266016^^MDC", &["MDC 150087 9"]),
        ("NM|364^Own^99MNDRY||60|bpm", &["local 364/99MNDRY 60"]),
        // A vendor's private code equals that of the gateway's call for help.
        ("NM|0002-f00b^Own^MDIL||1|", &["local 2.MDC192523 1"]),
    ] {
        assert_eq!(stored(&bed(&format!("OBX|1|{row}|||||R"))), expected, "{row}");
    }
}

#[test]
fn markers_for_no_value_never_become_numbers() {
    for (value, flag, status) in [
        ("", "", "R"),
        ("***", "", "R"),
        ("-?-", "", "R"),
        ("NaN", "", "R"),
        ("\"\"", "", "R"),
        ("-100", "", "R"),
        ("-1", "", "R"),
        ("999", "", "R"),
        ("32767", "", "R"),
        ("8388607", "", "R"),
        ("80", "INV", "R"),
        ("80", "", "X"),
    ] {
        let rows =
            [147_842, 150_021].map(|code| format!("OBX||NM|{code}^^MDC||{value}|||{flag}|||{status}\r"));
        assert_eq!(stored(&bed(&rows.concat())), ["heart rate no value"], "{value} {flag} {status}");
    }
}

#[test]
fn word_in_place_of_a_rate_is_an_alarm() {
    for (row, expected) in [
        ("NM|147842^^MDC||ASY", Some("ASYSTOLE")),
        ("SN|8867-4^^LN||=^VF", Some("V FIB")),
        ("ST|151562^^MDC||Apnea", Some("APNEA")),
        ("NM|147842^^MDC||---", None),
        ("ST|LEAD^^L||VF", None),
    ] {
        assert_eq!(bed(&format!("OBX||{row}")).alarms.first().map(|alarm| &*alarm.name), expected, "{row}");
    }
}

#[test]
fn bad_observation_is_named_and_costs_only_itself() {
    for (row, reason) in [
        ("OBX||NM|150021^SYS^MDC||60|cmH2O", "the unit \"cmH2O\" cannot be converted to mm[Hg]"),
        ("OBX||NM|150364^Temp^MDC||99", "the unit is missing"),
        ("OBX||NM|150456^SpO2^MDC||9e1|%", "\"9e1\" is not a number"),
        ("OBX||NM|150456^SpO2^MDC||1,000|%", "\"1,000\" is not a number"),
    ] {
        let bed = bed(&format!("{row}\r?? garbage\r{RATE}"));
        assert_eq!((stored(&bed), &*bed.refused[0].reason), (vec!["heart rate 72".into()], reason));
    }
}

#[test]
fn best_channel_is_evaluated_and_the_others_are_kept() {
    let rows =
        [(151_562, "20", "rpm"), (151_594, "0", "rpm"), (150_344, "31", "Cel"), (150_344, "39", "Cel")];
    let bed = bed(&rows.map(|(code, value, unit)| format!("OBX||NM|{code}^^MDC||{value}|{unit}\r")).concat());
    assert_eq!(
        stored(&bed),
        ["respiration 0", "body temperature 39", "local 2.MDC151562 20", "MDC 150344 31"]
    );
}

#[test]
fn each_patient_or_visit_begins_a_bed() {
    let text = format!("{HEAD}{RATE}PID|||000~N/A~\"\"\nPV1||I|A^^2\r\n{RATE}PV1||I|^^A&3\r{RATE}");
    let beds = decode(text.replace("\\&|", "\\&#|").as_bytes()).beds.unwrap();
    let found: Vec<_> = beds.iter().map(|bed| (bed.location.as_str(), bed.patient_ids.concat())).collect();
    assert_eq!(found, [("A 1", "42".into()), ("A 2", String::new()), ("A 3", String::new())]);
}

#[test]
fn alarm_is_urgent_while_it_is_active_at_high_or_unknown_priority() {
    for (flags, phase, is_urgent) in
        [("PH~SP", "start", true), ("", "continue", true), ("PM", "start", false), ("PH", "end", false)]
    {
        let rows = format!(
            "OBX||CWE|196616^^MDC||1^Lead off|||PL\rOBX|1|ST|196670^MDC_EVT_LO^MDC||Low|||{flags}\rOBX|2|NM|150456^MDC_PULS_OXIM_SAT_O2^MDC||60\rOBX|3|ST|68481^^MDC||{phase}"
        );
        let beds = decode((HEAD.replace("R01", "R40") + &rows).as_bytes()).beds.unwrap();
        assert_eq!(
            (&*beds[0].alarms[1].name, beds[0].alarms[1].is_urgent()),
            ("LO PULS OXIM SAT O2", is_urgent)
        );
        assert!(beds[0].observations.is_empty());
    }
}

#[test]
fn oversize_and_unframed_data_is_refused() {
    for (bytes, error) in [
        ([&[0x0b], &*vec![b'x'; MAX_MESSAGE + 1]].concat(), FrameError::TooLarge),
        (HEAD.into(), FrameError::Unframed),
    ] {
        let mut frames = Frames::default();
        frames.extend(&bytes);
        assert_eq!(frames.next_message(), Err(error));
    }
}

/// The ages in seconds that a sequence of messages gets. Each has its sending and arrival time in seconds.
fn ages(messages: &[(i64, u64)]) -> Vec<i64> {
    let mut clock = SenderClock::default();
    let age = |(sent, arrived): &(i64, u64)| {
        let time = Time { unix_ms: sent * 1_000, has_seconds: true };
        arrived.cast_signed()
            - sent
            - clock.correction(time, UnixMillis(arrived * 1_000), UnixMillis(0)).unwrap() / 1_000
    };
    messages.iter().map(age).collect()
}

#[test]
fn wrong_clock_is_corrected_and_a_backlog_keeps_its_age() {
    assert_eq!(ages(&[(100, 9_000), (160, 9_060), (99_000, 9_120)]), [0, 0, 0]);
    assert_eq!(ages(&[(100, 9_000), (160, 9_300), (220, 9_300), (400, 9_300)]), [0, 240, 180, 0]);
    // The clock is set back by an hour.
    assert_eq!(ages(&[(9_000, 9_000), (5_401, 9_001), (5_403, 9_003), (5_406, 9_006)]), [0, 3_600, 3_600, 0]);
}

#[test]
fn message_from_before_the_assignment_is_not_taken_for_a_wrong_clock_at_once() {
    let mut clock = SenderClock::new(Some(0));
    let mut send = |sent: i64, arrived: u64| {
        clock.correction(
            Time { unix_ms: sent * 1_000, has_seconds: true },
            UnixMillis(arrived * 1_000),
            UnixMillis(900_000),
        )
    };
    assert_eq!([send(300, 1_000), send(306, 1_006)], [None, Some(700_000)]);
}

/// The values of a published sample under the names of `expected.jsonl`.
fn published(bed: &Bed, name: &str) -> Vec<Option<f64>> {
    let (mode, name) =
        name.strip_prefix("arterial_").map_or((None, name), |rest| (Some(Mode::Arterial), rest));
    let (prefix, code) = match name {
        "celsius_site_unknown" => ("body temperature", None),
        "respiration_impedance" => ("respiration", Some("MDC 151578")),
        "respiration_co2" => ("respiration", Some("MDC 151594")),
        "respiration_airway" => ("respiration", Some("MDC 151570")),
        other => (other, None),
    };
    let is_it = |one: &&Observation| {
        one.known.is_some_and(|known| known.name.to_lowercase().starts_with(&prefix.replace('_', " ")))
            && (one.mode == Mode::Arterial) == mode.is_some()
            && code.is_none_or(|code| one.code.to_string() == code)
    };
    let refused = bed.refused.iter().filter(|one| one.is_vital_sign && name == "respiration").map(|_| None);
    bed.observations.iter().filter(is_it).map(|one| one.value.map(Decimal::to_f64)).chain(refused).collect()
}

#[test]
fn alarms_among_observations_are_read_without_their_values() {
    for (row, expected) in [
        ("1^Red Alarm^MDIL-ALERT||SpO2 Low, SpO2=78 %", Some(("SpO2 Low", true))),
        ("2^Yellow Alarm^MDIL-ALERT||HR Low, HR=45 /min", Some(("HR Low", false))),
        ("0002-d006^Alarm^MDIL||*** Desat 78 < 80", Some(("Desat", true))),
        ("0002-4182^HR^MDIL||***", None),
    ] {
        let found = bed(&format!("OBX||TX|{row}")).alarms;
        assert_eq!(found.first().map(|alarm| (alarm.name.as_str(), alarm.is_urgent())), expected);
    }
}

#[test]
fn published_samples_decode_to_their_expected_values() {
    let Some(folder) = prerequisites::external("devices/hl7") else { return };
    let all = fs::read_to_string(folder.join("expected.jsonl")).unwrap();
    let time = |text: &Value| {
        let text = text.as_str()?;
        Some(text.parse().or_else(|_| format!("{text}Z").parse::<Timestamp>()).unwrap().as_millisecond())
    };
    for expected in all.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()) {
        let file = expected["file"].as_str().unwrap();
        let Message { header, beds } = decode(&fs::read(folder.join(file)).unwrap());
        if expected["event"].is_string() {
            assert_eq!(beds, Err(Rejection::Adt));
            continue;
        }
        let (beds, values) = (beds.unwrap(), expected["values"].as_object().unwrap());
        let Some(bed) = beds.first() else {
            assert!(values.is_empty() && expected["alarm"].is_null(), "{file}");
            continue;
        };
        let list = |value: &Value| if value.is_array() { value.clone() } else { json!([value]) };
        for (name, value) in values {
            let wanted: Vec<_> = list(value).as_array().unwrap().iter().map(Value::as_f64).collect();
            assert_eq!(published(bed, name), wanted, "{name} in {file}");
        }
        let ids = if expected["patient"].is_null() { json!([]) } else { list(&expected["patient"]) };
        let place =
            expected["location"].as_str().unwrap().replace('&', " ").replace("^^", "^").replace('^', " ");
        assert_eq!(
            (json!(bed.patient_ids), &bed.location, bed.simulated),
            (ids, &place, expected["simulated"] == true)
        );
        if let [alarm] = &bed.alarms[..] {
            assert_eq!(
                (&*alarm.name, alarm.is_active, alarm.priority, alarm.is_technical),
                ("LEAD OFF", true, "low", true)
            );
        } else {
            assert_eq!(bed.latest_time(&header).map(|at| at.unix_ms), time(&expected["time"]), "{file}");
        }
        let cuff = bed.observations.iter().find(|one| one.mode == Mode::Cuff);
        assert_eq!(
            cuff.and_then(|one| one.time).map(|at| at.unix_ms),
            time(&expected["cuff_time"]),
            "{file}"
        );
    }
}

proptest! {
    #[test]
    fn frames_are_found_however_the_stream_is_split(messages in prop::collection::vec("[A-Z|\r]{0,30}", 1..5), size in 1..40_usize) {
        let (stream, mut frames, mut found) = (messages.iter().flat_map(|one| frame(one.as_bytes())), Frames::default(), Vec::new());
        for part in stream.collect::<Vec<_>>().chunks(size) {
            frames.extend(part);
            found.extend(std::iter::from_fn(|| frames.next_message().unwrap()).map(|one| String::from_utf8(one).unwrap()));
        }
        prop_assert_eq!((found, frames.is_incomplete()), (messages, false));
    }

    #[test]
    fn any_further_observations_give_valid_samples_with_the_heart_rate(
        rows in prop::collection::vec("OBX\\|\\|(NM|SN|ST)\\|(1503[0-9]{2}|1925[0-9]{2}|[a-zé]{1,30})\\^\\^(MDC|L)?\\|\\|([0-9.,<-]{0,12}|.{0,9})\\|(Cel|mmHg|.{0,30})\r", 0..80),
    ) {
        let bed = bed(&(RATE.to_owned() + &rows.concat()));
        prop_assert!(stored(&bed).contains(&"heart rate 72".into()));
        for Group { quantities, .. } in bed.groups() {
            let sample = Sample { seq: Seq(1), boot: BootId(1), taken: SampleTime { since_boot_ms: 0, wall: None }, simulated: false, quantities };
            prop_assert_eq!(UnverifiedBatch::of(sample).verify().err(), None);
        }
    }

    #[test]
    fn file_reads_the_same_with_any_line_end_or_frame(end in "\r|\n|\r\n|\r\n\r\n", is_framed: bool) {
        let message = format!("{HEAD}{RATE}");
        let saved = message.replace('\r', &end).into_bytes();
        let saved = if is_framed { frame(&saved) } else { saved };
        prop_assert_eq!(messages_of_file(&["\u{feff}".as_bytes(), &saved, &saved].concat()), [message.as_bytes(); 2]);
    }
}
