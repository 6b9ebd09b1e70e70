//! Either machine dies, sleeps or has a wrong clock.

use std::{fs, time::Duration};

use gateway::{
    app::DATABASE,
    control::{Request, client::Client},
    keyfile,
};
use host::{Clock, datadir::DataDir};
use serde_json::{Value, json};

use super::{ALL_VITALS, Second, acknowledged_to, ask, none_is_lost, step};
use crate::{
    support::{Disk, SetClock, Spot, Ward, ward::in_group},
    vitals::{acknowledged, more_acknowledgements},
};

#[test]
fn under_a_stream_of_samples_either_machine_is_killed_and_none_that_was_acknowledged_is_lost() {
    let mut ward = Ward::open();
    ward.ask(&["patient", "add", "Patient A"]);
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "20"]);
    more_acknowledgements(&wearable, 2);
    // One file of samples from before there was a second, and one that comes while it follows.
    ward.ask(&["compact"]);
    let mut second = Second::beside(&ward);
    for _ in 0..2 {
        more_acknowledgements(&wearable, 2);
        second.program.kill();
        ward.gateway().wait(&step("behind"));
        more_acknowledgements(&wearable, 2);
        second = Second::start(second.spot);
        ward.gateway().wait(&step("in_step"));
    }
    ward.crash_and_restart();
    ward.gateway().wait(&step("in_step"));
    more_acknowledgements(&wearable, 2);
    ward.ask(&["compact"]);
    more_acknowledgements(&wearable, 2);
    // Both at once, as in a power cut. The wearable cannot send anything again: it does not know where the second is.
    ward.take_gateway().kill();
    second.program.kill();
    second.spot.run("gateway", &["status"]).ended(69, &["this is a second machine", "gateway take-over"]);
    let second = Second::start(second.spot);
    ask(&second.spot, &["take-over"]);
    assert!(fs::read_dir(second.spot.path().join("gateway-D001/samples")).unwrap().count() >= 2);
    none_is_lost(
        "killed under a stream",
        acknowledged(&wearable.kill().lines),
        &ask(&second.spot, &ALL_VITALS),
    );
}

#[test]
fn a_promise_waits_for_the_second_until_the_ward_says_that_it_is_behind_and_then_it_catches_up() {
    let mut ward = Ward::open();
    let second = Second::beside(&ward);
    let _patient = ward.pair("P001", &[]);
    ward.ask(&["patient", "add", "Erasmus Example", "--patient", "P002"]);
    ward.ask(&["patient", "discharge", "P002", "--yes"]);
    second.program.signal("STOP");
    ward.ask(&["patient", "add", "Patient C", "--patient", "P003"]);
    let status = ward.ask(&["status"]);
    assert_eq!(status["second"]["state"], "behind", "it was not answered before the ward said so");
    assert!(status["worries"].to_string().contains("the second machine is BEHIND"), "{status}");
    ward.has_recorded(&step("behind"));
    let (exit, report) = ward.alert(&["Fire"]);
    assert_eq!((exit == 0 || exit == 3, &report["recorded"]), (true, &json!(true)));
    let erased = ward.verb(&["erase", "P002", "--yes"]);
    assert!(erased.code == Some(3) && erased.text().contains("second      STILL HAS"), "{erased:?}");
    second.program.signal("CONT");
    ward.gateway().wait(&step("in_step"));
    ward.verb(&["erase", "P002", "--yes"]).ended(0, &[]);

    // Each has a key of its own, and changes it.
    let Second { spot, program } = second;
    for (machine, program) in [(&ward.spot.clone(), ward.take_gateway()), (&spot, program)] {
        ask(machine, &["stop", "--yes"]);
        program.end().ended(0, &[]);
        ask(machine, &["rotate-database-key"]);
    }
    let second = Second::start(spot);
    ward.start();
    ward.gateway().wait(&step("in_step"));
    ward.ask(&["patient", "add", "Patient D", "--patient", "P004"]);
    second.program.kill();

    let folder = DataDir::open(&second.spot.path().join("gateway-D001")).unwrap();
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
fn a_first_machine_that_wakes_or_is_started_again_hears_from_the_second_that_it_is_replaced() {
    let mut ward = Ward::open_with(&["--keep-vitals", "9000d"]);
    let second = Second::beside(&ward);
    let patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "20"]);
    more_acknowledgements(&wearable, 2);
    ward.gateway().signal("STOP");
    // As it would be if it had been switched off instead.
    let off = Spot::new();
    let [from, to] = [ward.folder(), off.path().join("gateway-D001")].map(|path| path.display().to_string());
    off.run("cp", &["-a", &from, &to]).ended(0, &[]);
    let said = second.spot.run("gateway", &["take-over"]);
    assert!(said.code == Some(0) && said.text().contains("It has everything up to 20"), "{said:?}");

    // No client knows of the new life, and samples wait in its socket.
    ward.gateway().signal("CONT");
    ward.gateway().wait(&json!({"event": "replaced"}));
    patient.wait_for("that it has met an old copy", |line| {
        line["reason"].as_str().is_some_and(|why| why.contains("old copy"))
    });
    wearable.wait(&json!({"event": "disconnected"}));
    none_is_lost("woken", acknowledged_to(&wearable), &ask(&second.spot, &ALL_VITALS));
    assert!(ward.verb(&["status"]).text().contains("WARNING     this gateway is an OLD COPY"));
    assert_eq!(ward.gateway().all(&step("behind")), Vec::<Value>::new(), "it never went on alone");
    ward.take_gateway().kill();

    // Also after the second was started anew, and before the first has a port.
    second.program.kill();
    let gateway = second.spot.start("gateway", &["--headless"]);
    gateway.wait(&json!({"event": "listening"}));
    let off = Ward::launched(off, &[], &[]);
    assert!(off.ask(&["status"])["replaced_since"].is_string());
    // A person can still say that it is the right one.
    off.ask(&["take-over", "--yes"]);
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
fn a_first_machine_that_runs_hands_its_ward_over_without_losing_a_sample() {
    let ward = Ward::open();
    let second = Second::beside(&ward);
    ward.ask(&["patient", "add", "Patient A"]);
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "20"]);
    more_acknowledgements(&wearable, 2);
    second.spot.run("gateway", &["take-over"]).ended(64, &["nothing was done", "STILL ANSWERS", "--yes"]);
    ask(&second.spot, &["take-over", "--yes"]);
    ward.gateway().wait(&json!({"event": "replaced"}));
    wearable.wait(&json!({"event": "disconnected"}));
    none_is_lost("handed over", acknowledged_to(&wearable), &ask(&second.spot, &ALL_VITALS));
}

#[test]
fn while_a_slow_disk_takes_over_the_first_promises_nothing() {
    let (ward, spot) = (Ward::open(), Spot::new());
    let disk = Disk::new(&spot, "disk");
    let second = Second::waiting(spot.on(&disk), ["127.0.0.1:0"; 2]);
    second.is_added(&ward.spot, ward.gateway());
    fs::write(disk.switch("slow"), "").unwrap();
    let taking_over = spot.start("gateway", &["take-over", "--yes"]);
    let mut states =
        std::iter::repeat_with(|| ward.verb(&["second", "--json"]).json()["state"].clone()).take(4_000);
    assert_eq!(states.find(|state| state == "taking_over" || state == "replaced").unwrap(), "taking_over");
    let adding = ward.spot.start("gateway", &["patient", "add", "Patient A"]);
    fs::remove_file(disk.switch("slow")).unwrap();
    adding.end().ended(1, &[]);
    taking_over.end().ended(0, &[]);
}

#[test]
fn the_old_first_becomes_the_second_and_takes_over_again_though_its_clock_is_a_day_behind() {
    let mut ward = Ward::open();
    let second = Second::of(&ward);
    let patient = ward.pair("P001", &[]);
    ward.take_gateway().kill();
    let before = ask(&second.spot, &["take-over"]);
    in_group(&patient);

    ward.verb(&["second", "follow", "--no-start"]).ended(78, &["holds a gateway", "mv "]);
    let clock = SetClock::new();
    clock.set(-86_400, 0);
    let back = Second::waiting(Spot::new().with(&clock), [&ward.patients, &ward.wearables]);
    back.is_added(&second.spot, &second.program);
    second.program.kill();
    let after = ask(&back.spot, &["take-over"]);
    assert!(after["since"].as_str() > before["since"].as_str(), "{after} is the later life, not {before}");
    clock.set(0, 0);
    in_group(&patient);
    let replaced = Ward::launched(second.spot, &[], &[]).ask(&["status"]);
    assert_eq!(replaced["replaced_since"], after["since"]);
}

#[test]
#[ignore = "a measurement: cargo stories --release -- --ignored --nocapture what_the_second_disk_adds"]
fn what_the_second_disk_adds_to_a_promise() {
    let (alone, both) = (Ward::open(), Ward::open());
    let _second = Second::beside(&both);
    let mut times = [Vec::new(), Vec::new()];
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut clients = Vec::new();
        for ward in [&alone, &both] {
            ward.ask(&["patient", "add", "Patient A"]);
            clients.push(Client::connect(&ward.folder()).await.unwrap());
        }
        // In turn, so that whatever else the machine does meets both.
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
        "median of 500 commits: alone {alone:.2?}, with a second {both:.2?}, ratio {:.2}",
        both.div_duration_f64(alone)
    );
}
