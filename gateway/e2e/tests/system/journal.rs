//! `gateway follow` delivers each event and sample exactly once, however long the reader was offline.

use serde_json::{Value, json};

use crate::{
    storage::{fill, on_a_small_disk, skipped},
    support::{AdjustableClock, TestHost, Ward, ward::wait_for_group_key},
    vitals::{acknowledged, more_acknowledgements},
};

const WEEK: i64 = 7 * 24 * 3_600;

/// Returns the rows of a stream that the reader has not received yet, and advances its cursor.
fn unread_rows(ward: &Ward, stream: &str) -> Vec<Value> {
    let output = ward.cli(&["follow", "--reader", "archive", "--stream", stream, "--once"]);
    output.assert_exit(0, &[]);
    output.lines
}

/// Normalises event lines or journal rows for comparison, dropping events and fields that only one of them has.
fn normalised_events(lines: &[Value]) -> Vec<Value> {
    let goes_by = |line: &&Value| {
        let passing = ["listening", "vitals", "waveform", "started", "stopping"];
        !passing.iter().any(|event| line["event"] == *event)
    };
    let bare = |line: &Value| {
        let mut line = line.clone();
        for field in ["n", "time", "epoch", "sent", "recorded"] {
            line.as_object_mut().unwrap().remove(field);
        }
        line
    };
    let mut bare: Vec<Value> = lines.iter().filter(goes_by).map(bare).collect();
    bare.sort_by_key(ToString::to_string);
    bare
}

#[test]
fn reader_gets_every_row_once_after_full_disk_and_a_week() {
    let clock = AdjustableClock::new();
    let Some(ward) = on_a_small_disk(TestHost::new().with(&clock), &[]) else {
        return skipped();
    };
    let first = unread_rows(&ward, "journal");
    assert_eq!(first[0]["event"], "started");
    let patient = ward.pair("P001", &["--acknowledge"]);
    let wearable = ward.pair_wearable("W1", "P001", &[]);
    more_acknowledgements(&wearable, 2);

    let make_room = fill(&ward);
    let (exit, report) = ward.alert(&["Leave by the west stairs"]);
    assert_eq!((exit, &report["recorded"]), (0, &json!(false)), "{report:#}");
    patient.wait(&json!({"event": "receipt", "stage": "acknowledged"}));
    patient.kill();
    ward.gateway().wait(&json!({"event": "disconnected", "client": "P001"}));
    let patient = ward.patient("P001", &[]);
    wait_for_group_key(&patient);
    make_room();
    ward.gateway().wait(&json!({"event": "storage", "health": "ok"}));
    more_acknowledgements(&wearable, 2);
    clock.set(WEEK, WEEK.unsigned_abs());

    wearable.signal("TERM");
    let seen = acknowledged(&wearable.end().lines);
    ward.gateway().wait(&json!({"event": "disconnected", "kind": "wearable"}));
    let count_events = |lines: &[Value]| normalised_events(lines).len();
    let (mut lines, mut rows) = (Vec::new(), Vec::new());
    // Pending writes are retried once a second, so poll until the journal has caught up.
    assert!((0..1_000).any(|_| {
        lines = ward.gateway().all(&json!({}));
        rows.extend(unread_rows(&ward, "journal"));
        count_events(&rows) == count_events(&lines)
    }));
    let numbers: Vec<u64> = rows.iter().map(|row| row["n"].as_u64().unwrap()).collect();
    let from = first.last().unwrap()["n"].as_u64().unwrap() + 1;
    assert_eq!(numbers, (from..from + numbers.len() as u64).collect::<Vec<_>>());
    let samples: Vec<u64> =
        unread_rows(&ward, "samples").iter().map(|sample| sample["seq"].as_u64().unwrap()).collect();
    assert!(samples.len() as u64 >= seen && samples.is_sorted_by(|a, b| a < b), "{samples:?}");

    ward.cli(&["journal", "--verify"]).assert_exit(0, &[]);
    assert_eq!(normalised_events(&rows), normalised_events(&lines), "the journal must match the event lines");
}

#[test]
fn reader_gets_every_row_once_across_gateway_crashes() {
    let mut ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "50"]);
    let (mut journal, mut samples) = (Vec::new(), Vec::new());
    for _ in 0..3 {
        more_acknowledgements(&wearable, 3);
        journal.extend(unread_rows(&ward, "journal"));
        samples.extend(unread_rows(&ward, "samples"));
        more_acknowledgements(&wearable, 3);
        ward.crash_and_restart();
    }
    wearable.signal("TERM");
    let seen = acknowledged(&wearable.end().lines);
    journal.extend(unread_rows(&ward, "journal"));
    samples.extend(unread_rows(&ward, "samples"));
    let numbers = |rows: &[Value], name: &str| -> Vec<u64> {
        rows.iter().map(|row| row[name].as_u64().unwrap()).collect()
    };
    assert_eq!(numbers(&journal, "n"), (1..=journal.len() as u64).collect::<Vec<_>>());
    assert_eq!(journal.iter().filter(|row| row["event"] == "started").count(), 4);
    let samples = numbers(&samples, "seq");
    assert!(samples.len() as u64 >= seen, "{} of {seen}", samples.len());
    assert!(samples.is_sorted_by(|a, b| a + 1 == *b), "no gap, nothing twice: {samples:?}");
}
