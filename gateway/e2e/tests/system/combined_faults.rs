//! Combined faults: the disk fills during an alert, the clock jumps an hour, and the machine suspends for eight hours.

use std::{fs::File, os::fd::AsRawFd};

use serde_json::json;

use crate::{
    storage::{fill, on_a_small_disk, skipped},
    support::{AdjustableClock, TestHost, Ward, until},
    vitals::{acknowledged, has_no_gap, more_acknowledgements},
};

const HOUR: i64 = 3_600;
const BEDS: [&str; 2] = ["P001", "P002"];

/// Each bed's latest sample number, or `None` if its vitals are not current.
type Tiles = [Option<u64>; 2];
const BLANK: Tiles = [None, None];

fn tiles(ward: &Ward) -> Tiles {
    let beds = ward.cli_json(&["patients"]);
    [0, 1].map(|n| beds[n]["last_vitals"]["seq"].as_u64().filter(|_| beds[n]["vitals_current"] == true))
}

/// Polls until every bed shows a sample newer than `before`. Fails if a bed ever shows a stale sample (up to `old`) as
/// current.
fn wait_for_fresh_vitals(ward: &Ward, before: Tiles, old: Tiles) -> Tiles {
    let is_newer = |tiles: Tiles, than: Tiles| tiles.iter().zip(than).all(|(now, then)| *now > then);
    let mut looks = (0..1_000).map(|_| tiles(ward)).inspect(|tiles| {
        let is_honest = tiles.iter().zip(old).all(|(now, old)| now.is_none() || *now > old);
        assert!(is_honest, "{tiles:?} shown as current, but samples up to {old:?} are stale");
    });
    looks.find(|tiles| is_newer(*tiles, before)).expect("the vitals must become current again")
}

/// Asserts that an alert reaches all patients although the full disk cannot store it.
fn assert_alert_reaches_all(ward: &Ward, text: &str) {
    let (exit, report) = ward.alert(&[text]);
    let actual = (exit, &report["decrypted"], &report["recorded"]);
    assert_eq!(actual, (0, &json!(BEDS.len()), &json!(false)), "{report:#}");
}

#[test]
fn full_disk_clock_jump_and_suspend_lose_no_records() {
    let clock = AdjustableClock::new();
    let Some(mut ward) = on_a_small_disk(TestHost::new().with(&clock), &[]) else {
        return skipped();
    };
    let patients = BEDS.map(|id| ward.pair(id, &["--acknowledge"]));
    let wearables = BEDS.map(|id| ward.pair_wearable(&format!("W-{id}"), id, &[]));
    let shown = wait_for_fresh_vitals(&ward, BLANK, BLANK);

    // Freeze one client, so that its receipt arrives after the disk has filled.
    patients[1].signal("STOP");
    let (exit, report) = ward.alert(&["Smoke in the corridor", "--wait", "0ms"]);
    assert_eq!(exit, 3, "{report:#}");
    until("the alert is recorded", || ward.cli_json(&["alerts"]), |alerts| alerts[0]["recorded"] == true);
    let make_room = fill(&ward);
    patients[1].signal("CONT");
    let shown = wait_for_fresh_vitals(&ward, shown, BLANK);
    assert_alert_reaches_all(&ward, "Leave by the west stairs");

    clock.set(HOUR, 0);
    assert_alert_reaches_all(&ward, "Meet in the garden");
    let shown = wait_for_fresh_vitals(&ward, shown, BLANK);

    // Simulate a suspend by freezing the clients and advancing the clocks. Query before any new sample arrives.
    let clients = || patients.iter().chain(&wearables);
    clients().for_each(|client| client.signal("STOP"));
    let evening = tiles(&ward);
    clock.set(HOUR, 8 * HOUR.unsigned_abs());
    assert_eq!(tiles(&ward), BLANK);
    clients().for_each(|client| client.signal("CONT"));
    wait_for_fresh_vitals(&ward, shown, evening);
    assert_alert_reaches_all(&ward, "Come back in");

    make_room();
    ward.gateway().wait(&json!({"event": "storage", "health": "ok"}));
    wearables.iter().for_each(|wearable| more_acknowledgements(wearable, 3));
    let seen = wearables.map(|wearable| {
        wearable.signal("TERM");
        acknowledged(&wearable.end().lines)
    });
    // Check the data after a restart. Hold the directory open, because the small disk otherwise disappears with the
    // gateway.
    let disk = File::open(ward.seen_folder()).unwrap();
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
    let (disk, folder) = (format!("/proc/{}/fd/{}/.", std::process::id(), disk.as_raw_fd()), ward.folder());
    ward.spot.run("cp", &["-a", &disk, folder.to_str().unwrap()]).assert_exit(0, &[]);
    let line = ["--id", "D001", "--headless", "--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0"];
    let next = ward.spot.start("gateway", &line);
    next.wait(&json!({"event": "listening"}));
    let ask = |words: &[&str]| ward.spot.run("gateway", &[words, &["--json"]].concat()).json().clone();

    for (id, seen) in BEDS.iter().zip(seen) {
        assert!(has_no_gap(&ask(&["vitals", "--patient", id, "--last", "100000"])) >= seen);
    }
    let alerts = ask(&["alerts"]);
    assert_eq!(alerts.as_array().unwrap().len(), 4);
    for alert in alerts.as_array().unwrap() {
        let counts = ["decrypted", "acknowledged"].map(|count| &alert[count]);
        assert_eq!(counts, [&json!(2); 2], "{alert:#}");
        for patient in &patients {
            let new = json!({"event": "alert", "alert": alert["alert"], "repeated": false});
            assert_eq!(patient.all(&new).len(), 1, "{alert:#}");
        }
    }
}
