//! High availability: replication to a replica, and manual failover.

mod copies;
mod failures;
mod network;
mod outage;
mod reconciliation;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    support::{Program, TestHost, Ward, json_includes, until, ward::wait_for_group_key},
    vitals::{acknowledged, more_acknowledgements, numbers},
};

const ALL_VITALS: [&str; 5] = ["vitals", "--patient", "P001", "--last", "1000000"];
const HEART_STOPS: &str = "format = \"vitalward-scenario 1\"\ntitle = \"The heart stops\"\n[[timeline]]\nat = 1\ndo = \"heart stop\"\n";

/// Runs a gateway command with `--json` on a machine and returns its output.
#[track_caller]
fn ask(spot: &TestHost, arguments: &[&str]) -> Value {
    let output = spot.run("gateway", &[arguments, &["--json"]].concat());
    assert_eq!(output.code, Some(0), "{arguments:?}: {output:?}");
    output.json().clone()
}

fn step(step: &str) -> Value {
    json!({"event": "second", "step": step})
}

/// A replica on loopback. The same process becomes the primary after a failover.
struct Replica {
    spot: TestHost,
    program: Program,
}

impl Replica {
    /// Starts a replica that waits to be added. After a failover, it listens on the given addresses.
    fn waiting(spot: TestHost, [patients, wearables]: [&str; 2]) -> Self {
        let on = format!("127.0.0.1:{}", crate::support::site::free_port());
        let follow = ["second", "follow", "--id", "D001", "--on", &on, "--no-start"];
        ask(&spot, &[&follow[..], &["--listen", patients, "--wearable-listen", wearables]].concat());
        Self::start(spot)
    }

    fn start(spot: TestHost) -> Self {
        let program = spot.start("gateway", &["--headless"]);
        program.wait(&json!({"event": "following"}));
        Self { spot, program }
    }

    /// Starts a replica in sync with `ward`, which takes over the ward's addresses on failover.
    fn of(ward: &Ward) -> Self {
        let second = Self::waiting(TestHost::new(), [&ward.patients, &ward.wearables]);
        second.add_to(&ward.spot, ward.gateway());
        second
    }

    /// Starts a replica in sync with `ward`, which uses its own addresses on failover.
    fn beside(ward: &Ward) -> Self {
        let second = Self::waiting(
            TestHost::new(),
            [&prerequisites::own_address().to_string(); 2].map(String::as_str),
        );
        second.add_to(&ward.spot, ward.gateway());
        second
    }

    /// Returns the replica's address and a pairing code for `gateway second add`.
    fn address_and_code(&self) -> [String; 2] {
        let shown = ask(&self.spot, &["second", "follow"]);
        ["address", "code"].map(|field| shown[field].as_str().unwrap().to_owned())
    }

    fn add_to(&self, first: &TestHost, gateway: &Program) {
        let [address, code] = self.address_and_code();
        assert_eq!(ask(first, &["second", "add", &address, &code])["state"], "in_step");
        gateway.wait(&step("in_step"));
    }
}

/// Asserts that `vitals` has each acknowledged sample exactly once, and prints the counts.
#[track_caller]
#[expect(clippy::print_stdout, reason = "the test prints its counts")]
fn assert_none_lost(test: &str, acknowledged: u64, vitals: &Value) {
    let found = numbers(vitals);
    let once: BTreeSet<u64> = found.iter().copied().collect();
    let (lost, doubled) =
        ((1..=acknowledged).filter(|seq| !once.contains(seq)).count(), found.len() - once.len());
    println!(
        "{test}: acknowledged {acknowledged}, found on the replica {}, lost {lost}, doubled {doubled}",
        once.len()
    );
    assert_eq!((lost, doubled), (0, 0));
}

fn acknowledged_to(wearable: &Program) -> u64 {
    acknowledged(&wearable.all(&json!({"event": "acknowledged"})))
}

/// Admits P001, puts Ann on duty, and returns the path of a cardiac arrest scenario.
fn prepare_arrest_scenario(ask: &dyn Fn(&[&str]) -> Value, spot: &TestHost) -> String {
    ask(&["patient", "add", "Patient A", "--room", "9"]);
    ask(&["staff", "add", "Ann", "--role", "nurse"]);
    ask(&["duty", "Ann", "on"]);
    let stops = spot.path().join("stops.toml");
    std::fs::write(&stops, HEART_STOPS).unwrap();
    stops.display().to_string()
}

/// Waits for the asystole alarm, accepts it as Ann and returns its number.
fn accept_alarm_as_ann(ask: &dyn Fn(&[&str]) -> Value, gateway: &Program) -> Value {
    let asked = json!({"event": "alarm", "condition": "no_heartbeat", "with": "asked", "who": "Ann"});
    let number = gateway.wait(&asked)["alarm"].clone();
    assert_eq!(ask(&["alarm", "accept", &number.to_string(), "--as", "Ann"])["state"], "ack");
    // `alarm accept` can return before its write commits, so poll the journal. The `clinic` command below then waits
    // until the replica has it too.
    let is_taken = |row: &Value| json_includes(row, &json!({"alarm": number, "with": "taken"}));
    until(
        "the acceptance is recorded",
        || ask(&["journal"]),
        |rows| rows.as_array().unwrap().iter().any(is_taken),
    );
    ask(&["clinic", "--name", "West"]);
    number
}

#[track_caller]
fn assert_ann_owns_alarm(alarms: &Value, number: &Value) {
    let alarm = alarms.as_array().unwrap().iter().find(|alarm| alarm["condition"] == "no_heartbeat");
    let alarm = alarm.unwrap_or_else(|| panic!("the asystole alarm is missing: {alarms}"));
    assert_eq!((&alarm["alarm"], &alarm["owner"], &alarm["state"]), (number, &json!("Ann"), &json!("ack")));
}

#[test]
fn alarm_keeps_its_owner_after_failover() {
    let mut ward = Ward::open();
    let second = Replica::of(&ward);
    let stops = prepare_arrest_scenario(&|line| ward.cli_json(line), &ward.spot);
    let patient = ward.pair("P001", &[]);
    let wearable = ward.pair_wearable("W1", "P001", &["--scenario", &stops]);
    more_acknowledgements(&wearable, 1);
    second.spot.run("gateway", &["alarms"]).assert_exit(69, &["this is the replica of D001", "in sync"]);
    let number = accept_alarm_as_ann(&|line| ward.cli_json(line), ward.gateway());
    let nurse = Program::interactive(ward.spot.command("gateway", &["console", "--plain"]));
    nurse.wait_for_text("Press Enter for the status of every bed");
    ward.take_gateway().kill();
    nurse.wait_for_text("If that fails, run on the replica (127.");

    let took = ask(&second.spot, &["take-over"]);
    assert_eq!((&took["was_in_step"], &took["patients"]), (&json!(true), &json!(ward.patients)));
    assert_ann_owns_alarm(&ask(&second.spot, &["alarms"]), &number);
    wait_for_group_key(&patient);
    wearable.wait(&json!({"event": "session"}));
    more_acknowledgements(&wearable, 2);
    assert_ann_owns_alarm(&ask(&second.spot, &["alarms"]), &number);
    ask(&second.spot, &["alert", "We go on", "--yes"]);
    patient.wait(&json!({"event": "alert", "text": "We go on"}));
    assert_none_lost("killed in an alarm", acknowledged_to(&wearable), &ask(&second.spot, &ALL_VITALS));
    ask(&second.spot, &["audit", "verify"]);
}

#[test]
fn replica_follows_only_its_paired_primary_until_removed() {
    let (ward, stranger) = (Ward::open(), Ward::open());
    let second = Replica::waiting(TestHost::new(), ["127.0.0.1:0"; 2]);
    assert_eq!(ward.cli_json(&["second"]), Value::Null);
    assert!(ward.cli(&["second"]).text().contains("gateway second follow --id D001"));
    second.spot.run("gateway", &["take-over"]).assert_exit(1, &["no complete copy yet"]);
    ward.cli(&["second", "follow", "--no-start"]).assert_exit(69, &["first: gateway stop"]);
    let [address, code] = second.address_and_code();
    for (tried, expected) in [
        ("ABC-DEF-GH2", "2 tries are left"),
        ("ABC-DEF-GH3", "1 try is left"),
        ("ABC-DEF-GH4", "is wrong; for a new one"),
        (&code, "no valid pairing code"),
    ] {
        stranger.cli(&["second", "add", &address, tried]).assert_exit(1, &[expected]);
    }
    ward.cli(&["second", "add", &ward.patients, &code]).assert_exit(1, &["was not added"]);

    let [_, code] = second.address_and_code();
    ward.cli_json(&["second", "add", &address, &code]);
    ward.gateway().wait(&step("in_step"));
    stranger.cli(&["second", "add", &address, &code]).assert_exit(1, &["no valid pairing code"]);
    assert!(second.spot.run("gateway", &["second", "follow"]).text().contains("already the replica of D001"));
    assert_eq!(stranger.cli_json(&["second"]), Value::Null);
    assert!(ward.cli(&["status"]).text().contains(&format!("second      {address}: in sync")));

    // Even with a valid code, another gateway cannot overwrite the replica's data.
    let [_, code] = second.address_and_code();
    let output = stranger.cli(&["second", "add", &address, &code]);
    assert!(
        output.code == Some(3) && output.text().contains("it has data that this gateway lacks"),
        "{output:?}"
    );
    ward.gateway().wait(&step("behind"));
    second.add_to(&ward.spot, ward.gateway());

    assert_eq!(ward.cli_json(&["second", "remove", "--yes"])["was_told"], true);
    assert_eq!(ward.cli_json(&["status"])["second"], Value::Null);
    second.program.wait(&json!({"second": {"state": "removed"}}));
    ask(&second.spot, &["stop", "--yes"]);
    second.program.end().assert_exit(0, &[]);
}
