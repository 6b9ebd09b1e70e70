//! One bad night: the disk fills during an emergency, the clock jumps an hour, the machine sleeps until the morning.

use std::{fs::File, os::fd::AsRawFd};

use serde_json::json;

use crate::{
    storage::{fill, on_a_small_disk, skipped},
    support::{SetClock, Spot, Ward, until},
    vitals::{acknowledged, has_no_gap, more_acknowledgements},
};

const HOUR: i64 = 3_600;
const BEDS: [&str; 2] = ["P001", "P002"];

/// What the tile of each bed shows: the number of a sample that is current, or `--`.
type Tiles = [Option<u64>; 2];
const BLANK: Tiles = [None, None];

fn tiles(ward: &Ward) -> Tiles {
    let beds = ward.ask(&["patients"]);
    [0, 1].map(|n| beds[n]["last_vitals"]["seq"].as_u64().filter(|_| beds[n]["vitals_current"] == true))
}

/// Looks until each tile shows what was measured after `before`. Until then it may be blank, but never show what is `old`.
fn live(ward: &Ward, before: Tiles, old: Tiles) -> Tiles {
    let is_newer = |tiles: Tiles, than: Tiles| tiles.iter().zip(than).all(|(now, then)| *now > then);
    let mut looks = (0..1_000).map(|_| tiles(ward)).inspect(|tiles| {
        let is_honest = tiles.iter().zip(old).all(|(now, old)| now.is_none() || *now > old);
        assert!(is_honest, "{tiles:?} when {old:?} was old");
    });
    looks.find(|tiles| is_newer(*tiles, before)).expect("tiles come back")
}

/// An emergency that everybody reads though there is no room to record it.
fn everybody_reads(ward: &Ward, text: &str) {
    let (exit, report) = ward.alert(&[text]);
    let said = (exit, &report["decrypted"], &report["recorded"]);
    assert_eq!(said, (0, &json!(BEDS.len()), &json!(false)), "{report:#}");
}

#[test]
fn the_disk_fills_in_an_emergency_the_clock_jumps_the_machine_sleeps_and_all_is_recorded_once() {
    let clock = SetClock::new();
    let Some(mut ward) = on_a_small_disk(Spot::new().with(&clock), &[]) else {
        return skipped("the story of the bad night");
    };
    let patients = BEDS.map(|id| ward.pair(id, &["--acknowledge"]));
    let wearables = BEDS.map(|id| ward.pair_wearable(&format!("W-{id}"), id, &[]));
    let shown = live(&ward, BLANK, BLANK);

    // The second receipt comes when there is no room for it any more.
    patients[1].signal("STOP");
    let (exit, report) = ward.alert(&["Smoke in the corridor", "--wait", "0ms"]);
    assert_eq!(exit, 3, "{report:#}");
    until("it is recorded", || ward.ask(&["alerts"]), |alerts| alerts[0]["recorded"] == true);
    let make_room = fill(&ward);
    patients[1].signal("CONT");
    let shown = live(&ward, shown, BLANK);
    everybody_reads(&ward, "Leave by the west stairs");

    clock.set(HOUR, 0);
    everybody_reads(&ward, "Meet in the garden");
    let shown = live(&ward, shown, BLANK);

    // A machine that sleeps stands still while its clocks go on. Somebody looks before any wearable has said a word.
    let clients = || patients.iter().chain(&wearables);
    clients().for_each(|client| client.signal("STOP"));
    let evening = tiles(&ward);
    clock.set(HOUR, 8 * HOUR.unsigned_abs());
    assert_eq!(tiles(&ward), BLANK);
    clients().for_each(|client| client.signal("CONT"));
    live(&ward, shown, evening);
    everybody_reads(&ward, "Come back in");

    make_room();
    ward.gateway().wait(&json!({"event": "storage", "health": "ok"}));
    wearables.iter().for_each(|wearable| more_acknowledgements(wearable, 3));
    let seen = wearables.map(|wearable| {
        wearable.signal("TERM");
        acknowledged(&wearable.end().lines)
    });
    // What counts is what the next start finds. The disk is gone with its gateway, but for who has it open.
    let disk = File::open(ward.seen_folder()).unwrap();
    ward.gateway().signal("TERM");
    ward.take_gateway().end().ended(0, &[]);
    let (disk, folder) = (format!("/proc/{}/fd/{}/.", std::process::id(), disk.as_raw_fd()), ward.folder());
    ward.spot.run("cp", &["-a", &disk, folder.to_str().unwrap()]).ended(0, &[]);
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
