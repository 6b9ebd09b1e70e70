//! The central server's tokens, access log, certificate revocation and flood protection, with real NATS and PostgreSQL.

use std::{fs, process::Command, time::Duration};

use central::{measure::simulated_batch, settings::Settings};
use host::Clock;
use region::NatsSettings;
use serde_json::json;
use tokio::runtime::Runtime;

use crate::{
    central::curl,
    support::{Program, TestHost, region::Region, until, ward::wait_for_group_key},
};

const RECORDS: &str = "vitalward.from.south.records";

#[test]
fn revoked_tokens_and_certificates_stay_rejected() {
    let Some(mut region) = Region::open() else { return };
    region.central().wait(&json!({"event": "part", "part": "keeper", "works": true}));
    check_tokens(&mut region);
    check_certificates(&mut region);
}

fn check_tokens(region: &mut Region) {
    let (browser, script, config) = (TestHost::new(), TestHost::new(), region.stage.settings());
    let central =
        |args: &[&str]| script.run("central", &[args, &["--config", config.to_str().unwrap()]].concat());
    let request = |region: &Region, client: &TestHost, path: &str, args: &[&str]| {
        let listening = until(
            "central listens",
            || region.central().all(&json!({"event": "listening"})),
            |lines| !lines.is_empty(),
        );
        curl(client, &format!("{}{path}", listening[0]["web"].as_str().unwrap()), args).0
    };
    let view = |region: &Region, token: &str| {
        request(region, &script, "/", &["-H", &format!("Authorization: Bearer {token}")])
    };
    let sign_in = |region: &Region, token: &str| {
        request(region, &browser, "/enter", &["-d", &format!("token={token}")])
    };
    let [ann, bob] = ["ann", "bob"].map(|name| central(&["token", "add", name]).text().trim().to_owned());
    let shared = region.stage.token.clone();
    central(&["token", "add", "ann"]).assert_exit(1, &["already has a token"]);
    central(&["token", "add", "(shared)"]).assert_exit(1, &["letters, digits"]);
    central(&["token", "revoke", "anne"]).assert_exit(1, &["no token has this name"]);

    // Signing out also invalidates a copy of the cookie.
    for token in [&bob, &shared] {
        assert_eq!(sign_in(region, token), 303);
        assert_eq!(request(region, &browser, "/", &[]), 200);
        let cookies = fs::read(browser.path().join("jar")).unwrap();
        assert_eq!(request(region, &browser, "/leave", &["-d", ""]), 303);
        fs::write(browser.path().join("jar"), cookies).unwrap();
        assert_eq!(request(region, &browser, "/", &[]), 401);
    }

    assert_eq!(sign_in(region, &ann), 303);
    assert_eq!(
        ["/", "/", "/", "/clinic/west"].map(|path| request(region, &browser, path, &[])),
        [200, 200, 200, 404]
    );
    central(&["token", "revoke", "ann"]).assert_exit(0, &[]);
    assert_eq!([request(region, &browser, "/", &[]), sign_in(region, &ann)], [401; 2]);
    assert_eq!([&ann, &bob, &shared].map(|token| view(region, token)), [401, 200, 200]);
    let list = central(&["token", "list", "--json"]).json()["tokens"].clone();
    assert!(list[0]["revoked"].is_string() && list[1]["revoked"].is_null(), "{list}");

    let log =
        central(&["access-log", "--name", "ann", "--json"]).json()["entries"].as_array().unwrap().clone();
    let mut actions: Vec<_> = log.iter().map(|entry| entry["action"].as_str().unwrap()).collect();
    assert!(actions.iter().filter(|action| **action == "view").count() < 4, "refreshes share an entry");
    actions.dedup();
    assert_eq!(actions, ["token_added", "sign_in", "view", "token_revoked", "denied"]);
    assert!(log.iter().any(|entry| entry["clinic"] == "west" && entry["address"] == "127.0.0.1"));
    assert!(central(&["access-log"]).text().contains("(shared)"));

    // Reissue a token, retire the shared one and restart.
    let display = TestHost::new();
    assert_eq!(request(region, &display, "/enter", &["-d", &format!("token={shared}")]), 303);
    let new = central(&["token", "add", "ann"]).text().trim().to_owned();
    fs::write(&config, fs::read_to_string(&config).unwrap().replace("token_file", "#")).unwrap();
    region.restart_with("");
    assert_eq!(request(region, &display, "/", &[]), 401);
    assert_eq!([&ann, &new, &bob, &shared].map(|token| view(region, token)), [401, 200, 200, 401]);
    assert_eq!([request(region, &browser, "/", &[]), sign_in(region, "")], [401; 2]);

    // A replica with another name confirms no commits, and access control works without the standby.
    let standby = region.stage.path().join("postgres/standby");
    let settings = standby.join("postgresql.auto.conf");
    fs::write(&settings, fs::read_to_string(&settings).unwrap().replace("vitalward_standby", "reports"))
        .unwrap();
    let pid = fs::read_to_string(standby.join("postmaster.pid")).unwrap();
    script.run("kill", &["-HUP", pid.lines().next().unwrap()]).assert_exit(0, &[]);
    let replicas =
        || region.stage.ask("SELECT application_name, state, sync_state FROM pg_stat_replication").unwrap();
    until("the replica is asynchronous", replicas, |state| state == "reports|streaming|async");
    let _revoking =
        script.start("central", &["token", "revoke", "bob", "--config", config.to_str().unwrap()]);
    until("the token is rejected", || view(region, &bob), |status| *status == 401);
    assert_eq!(sign_in(region, &new), 303);

    region
        .stage
        .ask("SET synchronous_commit = local; ALTER TABLE access_log ADD CHECK (false) NOT VALID")
        .unwrap();
    assert_eq!(view(region, &new), 503, "a view that cannot be logged is refused");
}

fn check_certificates(region: &mut Region) {
    let (folder, runtime) = (region.stage.path().to_owned(), Runtime::new().unwrap());
    let admit = |args: &[&str]| {
        let script = include_str!("../../../../deploy/central/admit");
        let output = Command::new("sh")
            .args(["-c", script, "admit"])
            .args(args)
            .current_dir(&folder)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    let connects = |login: &NatsSettings| runtime.block_on(async { login.connect().await.is_ok() });
    let [certificate, certificate_key] = ["clinic.crt", "clinic.key"].map(|file| {
        let copy = folder.join(format!("{file}.old"));
        fs::copy(folder.join("clinics/south").join(file), &copy).unwrap();
        Some(copy)
    });
    let old = NatsSettings { certificate, certificate_key, ..region.login("south") };
    assert!(connects(&old));

    // Revocation also covers a certificate that a renewal has overwritten.
    admit(&["clinic", "south"]);
    admit(&["revoke", "clinic", "south"]);
    admit(&["clinic", "south"]);
    admit(&["revoke", "server", "central"]);
    (0..3).for_each(|node| region.stage.kill_node(node));
    region.stage.start_node(0).unwrap();
    let config = region.stage.settings();
    let logins = [old, Settings::read(&config).unwrap().login, region.login("south"), region.login("north")];
    assert_eq!(logins.each_ref().map(connects), [false, false, true, true]);
    until(
        "south's leaf node is rejected",
        || fs::read_to_string(folder.join("nats0.log")).unwrap(),
        |log| log.lines().any(|line| line.contains("lid:") && line.contains("not pinned")),
    );

    fs::write(folder.join("postgres/primary/centre-ca.crl"), fs::read(folder.join("centre-ca.crl")).unwrap())
        .unwrap();
    region.stage.ask("SELECT pg_reload_conf()").unwrap();
    let list = || region.spot.run("central", &["token", "list", "--config", config.to_str().unwrap()]);
    until("PostgreSQL rejects the certificate", || list().text(), |text| !text.contains("CREATED"));
    admit(&["server", "central", "127.0.0.1"]);
    list().assert_exit(0, &[]);
}

/// Publishes `count` messages of `bytes` bytes every 100 ms, without waiting for acknowledgements.
async fn flood(login: NatsSettings, subject: &'static str, count: usize, bytes: usize) {
    let (client, mut ticks) =
        (login.connect().await.unwrap(), tokio::time::interval(Duration::from_millis(100)));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    loop {
        ticks.tick().await;
        for _ in 0..count {
            client.publish(subject, vec![0; bytes].into()).await.unwrap();
        }
        client.flush().await.unwrap();
    }
}

#[test]
fn flooding_clinic_cannot_silence_another_or_block_its_records() {
    const SNAPSHOTS: &str = "vitalward.from.south.now";
    let Some(region) = Region::open() else { return };
    let mut north = region.north(TestHost::new());
    let code = north.ward.code(&["--patient", "P001"]);
    let line = north.ward.patient_line("P001", &["--create", "--pair", &code]);
    let mut patient = Program::interactive(north.ward.spot.command("patient", &line));
    wait_for_group_key(&patient);

    let runtime = Runtime::new().unwrap();
    let floods =
        [(SNAPSHOTS, 2_500, 10), (SNAPSHOTS, 1, 1_000_000), (RECORDS, 100, 10), (RECORDS, 1, 1_000_000)].map(
            |(subject, count, bytes)| runtime.spawn(flood(region.login("south"), subject, count, bytes)),
        );
    let shows = |what: &str, clinic: usize, text: &str| {
        north.until(what, || {
            let status = region.status();
            assert_eq!(status["clinics"][0]["silent"], false, "{status}");
            status["clinics"][clinic].to_string().contains(text).then_some(())
        });
    };
    shows("south is suspended", 1, "exceeded the rate limit");
    patient.type_line("help");
    shows("north's alarm is shown", 0, "CALLS FOR HELP");
    north.sends_while(|| {});
    region.assert_received_once(&north, "another clinic floods");
    assert_eq!(region.number("SELECT holes FROM clinics WHERE clinic = 'north'"), 0);
    for flood in floods {
        assert!(!flood.is_finished());
        flood.abort();
    }

    // South's records are accepted again once the suspension has expired.
    let south = runtime.block_on(region.login("south").connect()).unwrap();
    let batch = simulated_batch(0, 1, Clock::start().now().wall).encode().unwrap();
    north.until("south's sample is stored", || {
        region
            .stage
            .ask("UPDATE clinics SET notes = jsonb_set(notes, '{flood,0}', '0') WHERE clinic = 'south'")
            .unwrap();
        runtime.block_on(south.request(RECORDS, batch.clone().into())).ok();
        (region.number("SELECT count(*) FROM samples WHERE clinic = 'south'") == 1).then_some(())
    });
}

/// Needs its own server, because the end of an earlier flood would count towards the limit.
#[test]
fn unpaced_backlog_is_stored_up_to_the_limit_and_the_rest_is_requested() {
    let Some(region) = Region::open() else { return };
    region.central().wait(&json!({"event": "part", "part": "intake", "works": true}));
    let (runtime, now) = (Runtime::new().unwrap(), Clock::start().now().wall);
    let south = runtime.block_on(region.login("south").connect()).unwrap();
    let batch = |n| simulated_batch(n, 1, now).encode().unwrap().into();
    until("the stream accepts a batch", || runtime.block_on(south.request(RECORDS, batch(0))), Result::is_ok)
        .unwrap();

    let backlog: Vec<_> = (1..1_000).map(batch).collect();
    runtime.block_on(async {
        for batch in backlog {
            south.publish(RECORDS, batch).await.unwrap();
        }
        south.flush().await.unwrap();
    });
    let holes = || region.number("SELECT count(hole) FROM lives WHERE clinic = 'south'");
    until("south is asked to resend", holes, |holes| *holes == 1);
    let stored = region.number("SELECT count(*) FROM samples WHERE clinic = 'south'");
    assert!(stored > 100, "only {stored} batches were stored");
}
