//! Failover on a private network, where clients must discover the replica's address themselves.

use serde_json::{Value, json};

use super::{
    ALL_VITALS, accept_alarm_as_ann, acknowledged_to, assert_ann_owns_alarm, assert_none_lost,
    prepare_arrest_scenario, step,
};
use crate::{
    support::{Program, ward::wait_for_group_key},
    unattended::Machine,
    vitals::more_acknowledgements,
};

/// A primary at 192.0.2.1, an in-sync replica at 192.0.2.2, and a client machine that also hosts the network bridge.
struct Clinic {
    first: Machine,
    second: Machine,
    home: Machine,
    gateway: Program,
    follower: Program,
}

#[track_caller]
fn run(machine: &Machine, script: &str) {
    machine.start("sh", &["-ec", script]).end().assert_exit(0, &[]);
}

impl Clinic {
    fn open() -> Option<Self> {
        let switch = "ip link set lo up && nft list ruleset && ip link add switch type bridge mcast_snooping 0 && \
                      ip link set switch up && ip address add 192.0.2.100/24 dev switch && ip route add 224.0.0.0/4 dev switch";
        let alone = || Machine::new("--net", "ip link set lo up");
        let (Some(home), Some(first), Some(second)) = (Machine::new("--net", switch), alone(), alone())
        else {
            prerequisites::skip(prerequisites::NETWORK_NAMESPACES);
            return None;
        };
        for (n, machine) in [(1, &first), (2, &second)] {
            let id = machine.id();
            run(
                &home,
                &format!(
                    "ip link add to{n} type veth peer name card netns {id}; ip link set to{n} master switch up"
                ),
            );
            run(
                machine,
                &format!(
                    "ip link set card up; ip address add 192.0.2.{n}/24 dev card; ip route add 224.0.0.0/4 dev card"
                ),
            );
        }
        let gateway = first.start("gateway", &["--id", "D001", "--headless", "--lan"]);
        second.ask(&["second", "follow", "--id", "D001", "--no-start"]);
        let follower = second.start("gateway", &["--headless"]);
        follower.wait(&json!({"event": "following"}));
        gateway.wait(&json!({"event": "listening"}));
        let shown = second.ask(&["second", "follow"]);
        assert_eq!(shown["address"], "192.0.2.2:7302");
        first.ask(&["second", "add", "192.0.2.2", shown["code"].as_str().unwrap()]);
        gateway.wait(&step("in_step"));
        Some(Self { first, second, home, gateway, follower })
    }

    fn patient_and_wearable(&self, options: &[&str]) -> [Program; 2] {
        let code = |line: &[&str]| self.first.ask(line)["code"].as_str().unwrap().to_owned();
        let patient = self.home.start("patient", &["--invite", &code(&["invite", "P001"])]);
        let pair =
            ["--gateway", "192.0.2.1:7301", "--pair", &code(&["pair", "--wearable", "--patient", "P001"])];
        let wearable = self.home.start("wearable", &[&pair, options].concat());
        wait_for_group_key(&patient);
        more_acknowledgements(&wearable, 1);
        [patient, wearable]
    }
}

fn wait_for_both_clients(gateway: &Program) {
    for kind in ["patient", "wearable"] {
        gateway.wait(&json!({"event": "session", "kind": kind}));
    }
}

#[test]
fn clients_discover_the_new_primary_after_failover() {
    let Some(clinic) = Clinic::open() else { return };
    let stops = prepare_arrest_scenario(&|line| clinic.first.ask(line), clinic.home.spot());
    let [patient, wearable] = clinic.patient_and_wearable(&["--scenario", &stops]);
    let number = accept_alarm_as_ann(&|line| clinic.first.ask(line), &clinic.gateway);
    clinic.gateway.kill();

    assert_eq!(clinic.second.ask(&["take-over"])["patients"], "0.0.0.0:7300");
    wait_for_both_clients(&clinic.follower);
    wait_for_group_key(&patient);
    more_acknowledgements(&wearable, 2);
    assert_ann_owns_alarm(&clinic.second.ask(&["alarms"]), &number);
    assert_none_lost("at another address", acknowledged_to(&wearable), &clinic.second.ask(&ALL_VITALS));
}

#[test]
fn clients_leave_a_frozen_primary_after_failover() {
    let Some(clinic) = Clinic::open() else { return };
    clinic.first.ask(&["patient", "add", "Patient A"]);
    let [_patient, wearable] = clinic.patient_and_wearable(&[]);
    clinic.gateway.signal("STOP");
    clinic.second.ask(&["take-over"]);
    let since = host::Clock::start();
    wait_for_both_clients(&clinic.follower);
    println!("hanging: both clients reached the new primary after {:.0?}", since.elapsed());
    more_acknowledgements(&wearable, 1);
    assert_none_lost("hanging", acknowledged_to(&wearable), &clinic.second.ask(&ALL_VITALS));
}

#[test]
fn partitioned_primary_continues_until_it_learns_of_failover() {
    let Some(clinic) = Clinic::open() else { return };
    let (first, second, gateway) = (&clinic.first, &clinic.second, &clinic.gateway);
    first.ask(&["patient", "add", "Patient A"]);
    let [patient, wearable] = clinic.patient_and_wearable(&[]);
    let split = || {
        let chain = "nft add chain inet split in '{ type filter hook input priority 0; }'";
        run(
            second,
            &format!("nft add table inet split; {chain}; nft add rule inet split in ip saddr 192.0.2.1 drop"),
        );
        gateway.wait(&step("behind"));
        more_acknowledgements(&wearable, 2);
    };
    split();
    run(second, "nft delete table inet split");
    gateway.wait(&step("in_step"));
    let in_step = acknowledged_to(&wearable);

    split();
    let took = second.ask(&["take-over"]);
    assert!(
        took["whole_until"].as_str() < first.ask(&["journal", "--last", "1"])[0]["time"].as_str(),
        "{took}"
    );
    assert_none_lost("partition, up to the last sync", in_step, &second.ask(&ALL_VITALS));
    assert_eq!(first.ask(&["status"])["replaced_since"], Value::Null, "the partition must hide the failover");
    run(second, "nft delete table inet split");
    gateway.wait(&json!({"event": "replaced"}));
    // The clients must switch to the new primary although the old one is still running and responding.
    wait_for_both_clients(&clinic.follower);
    wait_for_group_key(&patient);
    more_acknowledgements(&wearable, 2);
    gateway.wait(&json!({"event": "reconciliation", "step": "completed"}));
    assert_none_lost("partition, reconciled", acknowledged_to(&wearable), &second.ask(&ALL_VITALS));
    second.ask(&["audit", "verify"]);
}
