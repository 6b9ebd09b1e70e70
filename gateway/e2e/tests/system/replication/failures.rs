//! Replication when the primary or replica crashes, freezes or has a wrong clock.

use std::{fs, time::Duration};

use gateway::{app::DATABASE, keyfile};
use gateway_console::client::Client;
use gateway_model::request::Request;
use host::{Clock, datadir::DataDir};
use serde_json::{Value, json};

use super::{ALL_VITALS, Replica, acknowledged_to, ask, assert_none_lost, step};
use crate::{
    support::{AdjustableClock, Disk, TestHost, Ward, ward::wait_for_group_key},
    vitals::{acknowledged, more_acknowledgements},
};

#[test]
fn killing_either_server_loses_no_acknowledged_samples() {
    let mut ward = Ward::open();
    ward.cli_json(&["patient", "add", "Patient A"]);
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "20"]);
    more_acknowledgements(&wearable, 2);
    // Seal one sample file before the replica exists; a second is sealed later, during replication.
    ward.cli_json(&["compact"]);
    let mut second = Replica::beside(&ward);
    for _ in 0..2 {
        more_acknowledgements(&wearable, 2);
        second.program.kill();
        ward.gateway().wait(&step("behind"));
        more_acknowledgements(&wearable, 2);
        second = Replica::start(second.spot);
        ward.gateway().wait(&step("in_step"));
    }
    ward.crash_and_restart();
    ward.gateway().wait(&step("in_step"));
    more_acknowledgements(&wearable, 2);
    ward.cli_json(&["compact"]);
    more_acknowledgements(&wearable, 2);
    // Kill both servers, as in a power cut. The wearable does not know the replica's address, so it cannot resend.
    ward.take_gateway().kill();
    second.program.kill();
    second
        .spot
        .run("gateway", &["status"])
        .assert_exit(69, &["this replica is not running", "gateway take-over"]);
    let link = second.spot.path().join("standby");
    std::os::unix::fs::symlink("gateway-D001", &link).unwrap();
    second
        .spot
        .run("gateway", &["failover", "--data-dir", link.to_str().unwrap()])
        .assert_exit(69, &["--id ID"]);
    let second = Replica::start(second.spot);
    ask(&second.spot, &["take-over"]);
    assert!(fs::read_dir(second.spot.path().join("gateway-D001/samples")).unwrap().count() >= 2);
    assert_none_lost(
        "killed under a stream",
        acknowledged(&wearable.kill().lines),
        &ask(&second.spot, &ALL_VITALS),
    );
}

#[test]
fn writes_wait_for_the_replica_until_lag_is_reported() {
    let mut ward = Ward::open();
    let second = Replica::beside(&ward);
    let _patient = ward.pair("P001", &[]);
    ward.cli_json(&["patient", "add", "Erasmus Example", "--patient", "P002"]);
    assert_eq!(ward.alert(&["Result of Erasmus Example", "--to", "P002"]).1["recorded"], true);
    ward.cli_json(&["patient", "discharge", "P002", "--yes"]);
    second.program.signal("STOP");
    ward.cli_json(&["patient", "add", "Patient C", "--patient", "P003"]);
    let status = ward.cli_json(&["status"]);
    assert_eq!(status["second"]["state"], "behind", "the write must not return before the lag is reported");
    assert!(status["worries"].to_string().contains("the replica is LAGGING"), "{status}");
    ward.wait_for_journal(&step("behind"));
    let (exit, report) = ward.alert(&["Fire"]);
    assert_eq!((exit == 0 || exit == 3, &report["recorded"]), (true, &json!(true)));
    let erased = ward.cli(&["erase", "P002", "--yes"]);
    assert!(erased.code == Some(3) && erased.text().contains("second      STILL HAS"), "{erased:?}");
    second.program.signal("CONT");
    ward.gateway().wait(&step("in_step"));
    ward.cli(&["erase", "P002", "--yes"]).assert_exit(0, &[]);

    // Primary and replica each rotate their own database key.
    let Replica { spot, program } = second;
    for (machine, program) in [(&ward.spot.clone(), ward.take_gateway()), (&spot, program)] {
        ask(machine, &["stop", "--yes"]);
        program.end().assert_exit(0, &[]);
        ask(machine, &["rotate-database-key"]);
    }
    let second = Replica::start(spot);
    ward.start();
    ward.gateway().wait(&step("in_step"));
    ward.cli_json(&["patient", "add", "Patient D", "--patient", "P004"]);
    second.program.kill();

    let folder = DataDir::open(&second.spot.path().join("gateway-D001")).unwrap();
    gateway_store::initialise_sqlite();
    let db = rusqlite::Connection::open(folder.path().join(DATABASE)).unwrap();
    let key = hex::encode(keyfile::obtain(&folder).unwrap().key.expose());
    db.execute_batch(&format!("PRAGMA key = \"x'{key}'\"")).unwrap();
    let has = |name: &str| {
        let sql = "SELECT 1 FROM sqlite_dbpage WHERE instr(data, CAST(?1 AS BLOB))";
        db.prepare(sql).unwrap().exists([name]).unwrap()
    };
    assert_eq!(["Patient C", "Patient D", "Erasmus"].map(has), [true, true, false]);
}

#[test]
fn returning_primary_learns_that_it_is_superseded() {
    let mut ward = Ward::open_with(&["--keep-vitals", "9000d"]);
    let second = Replica::beside(&ward);
    let patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "20"]);
    more_acknowledgements(&wearable, 2);
    ward.gateway().signal("STOP");
    // Copy the primary's data, for the later test of a primary that was switched off rather than frozen.
    let off = TestHost::new();
    let [from, to] = [ward.folder(), off.path().join("gateway-D001")].map(|path| path.display().to_string());
    off.run("cp", &["-a", &from, &to]).assert_exit(0, &[]);
    let output = second.spot.run("gateway", &["take-over"]);
    assert!(output.code == Some(0) && output.text().contains("It has everything up to 20"), "{output:?}");

    // The primary resumes with samples queued in its socket, and no client knows of the failover yet.
    ward.gateway().signal("CONT");
    ward.gateway().wait(&json!({"event": "replaced"}));
    patient.wait_for("the superseded gateway warning", |line| {
        line["reason"].as_str().is_some_and(|why| why.contains("old copy"))
    });
    wearable.wait(&json!({"event": "disconnected"}));
    assert_none_lost("woken", acknowledged_to(&wearable), &ask(&second.spot, &ALL_VITALS));
    assert!(ward.cli(&["status"]).text().contains("WARNING     this gateway is SUPERSEDED"));
    assert_eq!(
        ward.gateway().all(&step("behind")),
        Vec::<Value>::new(),
        "the old primary must never continue without its replica"
    );
    ward.take_gateway().kill();

    // The old primary detects the failover before opening its ports, even if the new primary has restarted.
    second.program.kill();
    let gateway = second.spot.start("gateway", &["--headless"]);
    gateway.wait(&json!({"event": "listening"}));
    let off = Ward::launched(off, &[], &[]);
    assert!(off.cli_json(&["status"])["replaced_since"].is_string());
    // An administrator can still make the superseded primary take over.
    off.cli_json(&["take-over", "--yes"]);
    gateway.wait(&json!({"event": "replaced"}));
    wearable.kill();
    let wearable = ward.spot.start("wearable", &["--name", "W1", "--gateway", &off.wearables, "--headless"]);
    more_acknowledgements(&wearable, 1);
    let start = gateway::cli::RunArgs {
        data_dir: Some(second.spot.path().join("gateway-D001")),
        ..Default::default()
    };
    assert_eq!(start.start().unwrap().config().unwrap().keep.some, Duration::from_secs(9_000 * 86_400));
}

#[test]
fn planned_failover_loses_no_samples() {
    let ward = Ward::open();
    let second = Replica::beside(&ward);
    ward.cli_json(&["patient", "add", "Patient A"]);
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "20"]);
    more_acknowledgements(&wearable, 2);
    second
        .spot
        .run("gateway", &["take-over"])
        .assert_exit(64, &["nothing was done", "STILL ANSWERS", "--yes"]);
    ask(&second.spot, &["take-over", "--yes"]);
    ward.gateway().wait(&json!({"event": "replaced"}));
    wearable.wait(&json!({"event": "disconnected"}));
    assert_none_lost("handed over", acknowledged_to(&wearable), &ask(&second.spot, &ALL_VITALS));
}

#[test]
fn primary_confirms_no_writes_during_a_slow_failover() {
    let (ward, spot) = (Ward::open(), TestHost::new());
    let disk = Disk::new(&spot, "disk");
    let second = Replica::waiting(spot.on(&disk), ["127.0.0.1:0"; 2]);
    second.add_to(&ward.spot, ward.gateway());
    fs::write(disk.switch("slow"), "").unwrap();
    let taking_over = spot.start("gateway", &["take-over", "--yes"]);
    let mut states =
        std::iter::repeat_with(|| ward.cli(&["second", "--json"]).json()["state"].clone()).take(4_000);
    assert_eq!(states.find(|state| state == "taking_over" || state == "replaced").unwrap(), "taking_over");
    let adding = ward.spot.start("gateway", &["patient", "add", "Patient A"]);
    fs::remove_file(disk.switch("slow")).unwrap();
    adding.end().assert_exit(1, &[]);
    taking_over.end().assert_exit(0, &[]);
}

#[test]
fn failback_works_with_a_clock_one_day_behind() {
    let mut ward = Ward::open();
    let second = Replica::of(&ward);
    let patient = ward.pair("P001", &[]);
    ward.take_gateway().kill();
    let before = ask(&second.spot, &["take-over"]);
    wait_for_group_key(&patient);

    ward.cli(&["second", "follow", "--no-start"]).assert_exit(78, &["holds a gateway", "mv "]);
    let clock = AdjustableClock::new();
    clock.set(-86_400, 0);
    let back = Replica::waiting(TestHost::new().with(&clock), [&ward.patients, &ward.wearables]);
    back.add_to(&second.spot, &second.program);
    second.program.kill();
    let after = ask(&back.spot, &["take-over"]);
    assert!(
        after["since"].as_str() > before["since"].as_str(),
        "{after} must be a later incarnation than {before}"
    );
    clock.set(0, 0);
    wait_for_group_key(&patient);
    let replaced = Ward::launched(second.spot, &[], &[]).cli_json(&["status"]);
    assert_eq!(replaced["replaced_since"], after["since"]);
}

#[test]
#[ignore = "a measurement: cargo e2e --release -- --ignored --nocapture replication_commit_latency"]
fn replication_commit_latency() {
    let (alone, both) = (Ward::open(), Ward::open());
    let _second = Replica::beside(&both);
    let mut times = [Vec::new(), Vec::new()];
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut clients = Vec::new();
        for ward in [&alone, &both] {
            ward.cli_json(&["patient", "add", "Patient A"]);
            clients.push(Client::connect(&ward.folder()).await.unwrap());
        }
        // Alternate between the gateways, so that machine load affects both equally.
        for turn in 0..1_000 {
            let (hold, clock) =
                (Request::Hold { patient: "P001".into(), held: turn % 4 < 2 }, Clock::start());
            clients[turn % 2].ask::<Value>(&hold).await.unwrap();
            times[turn % 2].push(clock.elapsed());
        }
    });
    assert_eq!(both.gateway().all(&step("behind")), Vec::<Value>::new());
    let [alone, both] = times.map(|mut times| {
        times.sort();
        times[times.len() / 2]
    });
    println!(
        "median of 500 commits: alone {alone:.2?}, with a replica {both:.2?}, ratio {:.2}",
        both.div_duration_f64(alone)
    );
}
