//! Staff and the dead man's switch are notified when the gateway itself fails.

use super::*;
use crate::{
    channels::{NTFY_TOKEN, ntfy, settings, subscribe, ward},
    support::{AdjustableClock, mock_server::MockServer, site::free_port},
};

#[test]
fn phones_are_notified_of_a_hang_a_crash_and_the_unmonitored_periods() {
    let (host, replica_host, clock) = (TestHost::new(), TestHost::new(), AdjustableClock::new());
    let Some((_server, url)) = ntfy(&host) else { return };
    let config = format!("[ntfy]\nserver = '{url}'\ntoken_file = '{}/ntfy.token'", host.path().display());
    let mut ward = ward(host.clone(), &config);
    ward.cli_json(&["duty", "Ann", "on"]);
    let phone = subscribe(&host, &url, &ward.cli_json(&["channel", "add", "Ann", "ntfy"])["address"]);
    let token = replica_host.path().join("ntfy.token");
    std::fs::write(&token, "wrong").unwrap();
    let follow = format!(
        "second follow --id D001 --no-start --on 127.0.0.1:{} --listen 127.0.0.1:0 --wearable-listen 127.0.0.1:0 --config {}",
        free_port(),
        settings(&replica_host, &format!("[ntfy]\nserver = '{url}'\ntoken_file = '{}'", token.display()))
    );
    ask(&replica_host, &Vec::from_iter(follow.split(' ')));
    let replica = Replica::start(replica_host.with(&clock));
    replica.add_to(&ward.spot, ward.gateway());
    let warning = "access to a notification server";
    until("the warning", || ward.cli(&["status"]).text(), |text| text.contains(warning));
    assert!(replica.spot.run("gateway", &["second"]).text().contains(warning));
    std::fs::copy(host.path().join("ntfy.token"), token).unwrap();
    until("the warning to end", || ward.cli(&["status"]).text(), |text| !text.contains(warning));
    let lost = json!({"title": "!!! GATEWAY D001 IS NOT RESPONDING", "priority": 5});
    let resumed = json!({"title": "Gateway D001 is running again"});

    ward.gateway().signal("STOP");
    phone.wait(&lost);
    ward.gateway().signal("CONT");
    ward.gateway().wait(&json!({"event": "stalled"}));
    phone.wait(&json!({"title": "Gateway D001 is responding again"}));

    ward.take_gateway().kill();
    until(
        "the replica to notice",
        || replica.spot.run("gateway", &["second"]).text(),
        |text| text.contains("not responding"),
    );
    clock.set(0, 600);
    phone.wait(&lost);
    ask(&replica.spot, &["take-over"]);
    phone.wait_for("the period before the failover", |line| {
        json_includes(line, &resumed) && line["message"].to_string().contains("(10 min")
    });
}

#[test]
fn replica_uses_the_server_that_was_set_up_on_the_primary() {
    let (host, replica_host, clock) = (TestHost::new(), TestHost::new(), AdjustableClock::new());
    let Some((_server, url)) = ntfy(&host) else { return };
    let mut ward = ward(host.clone(), "");
    ward.cli_json(&["duty", "Ann", "on"]);
    let follow = format!(
        "second follow --id D001 --no-start --on 127.0.0.1:{} --listen 127.0.0.1:0 --wearable-listen 127.0.0.1:0",
        free_port()
    );
    ask(&replica_host, &Vec::from_iter(follow.split(' ')));
    let replica = Replica::start(replica_host.with(&clock));
    replica.add_to(&ward.spot, ward.gateway());
    ward.request(
        &json!({"verb": "configure_service", "kind": "ntfy", "values": {"server": url, "token": NTFY_TOKEN}}),
    );
    let phone = subscribe(&host, &url, &ward.cli_json(&["channel", "add", "Ann", "ntfy"])["address"]);
    until("the replica to catch up", || ward.cli_json(&["second"]), |view| view["state"] == "in_step");
    ward.take_gateway().kill();
    let second = || replica.spot.run("gateway", &["second"]).text();
    until("the replica to notice", second, |text| text.contains("not responding"));
    clock.set(0, 600);
    phone.wait(&json!({"title": "!!! GATEWAY D001 IS NOT RESPONDING"}));
    ask(&replica.spot, &["take-over"]);
    phone.wait(&json!({"title": "Gateway D001 is running again"}));
}

#[test]
fn single_gateway_pings_ignores_sighup_and_reports_its_downtime() {
    let switch = MockServer::<Vec<String>>::start(|server, request| {
        server.with(|paths| {
            paths.push(request.path.clone());
            (if paths.len() == 1 { 200 } else { 404 }, json!({}))
        })
    });
    let (path, clock) = ("/api/push/token?status=up", AdjustableClock::new());
    let mut ward =
        ward(TestHost::new().with(&clock), &format!("[dead_mans_switch]\nurl = '{}{path}'", switch.url));
    assert_eq!(switch.wait("a ping", |paths| paths.first().cloned()), path);
    ward.gateway().signal("HUP");
    assert_eq!(ward.cli_json(&["status"])["liveness"]["downtime"], json!([]));

    ward.take_gateway().kill();
    clock.set(600, 0);
    ward.start();
    let status =
        until("the rejected ping", || ward.cli(&["status"]).text(), |text| text.contains("cannot ping"));
    assert!(!status.contains(path), "{status}");
    for command in ["status", "journal"] {
        let text = ward.cli(&[command]).text();
        assert!(text.contains("NOT MONITORED from") && text.contains("(10 min"), "{text}");
    }
}
