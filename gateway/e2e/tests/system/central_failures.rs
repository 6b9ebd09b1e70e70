//! Central server failures, with real NATS and PostgreSQL set up as in `deploy/central`. Each test prints its record
//! counts.

use std::{fs, process::Command};

use gateway::{app::DATABASE, keyfile};
use gateway_store::{Store, WriteTx};
use host::{Clock, datadir::DataDir};
use protocol::{
    id::{BootId, DeviceId, Seq},
    time::UnixMillis,
    vitals::{KnownQuantity, Sample, SampleTime, VitalsBatch},
};
use serde_json::json;
use tokio::runtime::Runtime;

use crate::{
    incarnations::begin_incarnation,
    support::{
        Program, TestHost, Ward,
        program::path_of,
        region::{Clinic, Region, is_installed, print_uncaptured},
        until,
    },
};

const DAY: u64 = 86_400_000;

/// Waits until the stream is current on all three NATS nodes, and returns its leader.
#[track_caller]
fn leader(region: &Region, clinic: &Clinic) -> usize {
    clinic.until("three nodes have the stream", || {
        let stream = Some(region.status()["stream"].clone()).filter(|stream| stream["current"] == 3)?;
        stream["leader"].as_str()?.strip_prefix("nats")?.parse().ok()
    })
}

#[test]
fn records_arrive_once_when_nats_nodes_are_killed() {
    let Some(mut region) = Region::open() else { return };
    let settings = region.stage.settings_of("north");
    fs::write(&settings, fs::read_to_string(&settings).unwrap() + "[metrics]\nlisten = '127.0.0.1:0'")
        .unwrap();
    let mut north = region.north(TestHost::new());
    let first = leader(&region, &north);
    north.sends_while(|| region.stage.kill_node(first));
    region.assert_received_once(&north, "kill -9 of the leader");

    let second = (first + 1) % 3;
    // The status is refreshed periodically, so it may still show the first outage.
    north.wait_for_connection(true);
    region.stage.kill_node(second);
    north.sends_while(|| {});
    north.until("the gateway reports its backlog", || {
        (north.central_status()["unsent"].as_u64() >= Some(300)).then_some(())
    });
    north.wait_for_connection(false);
    assert!(
        north.ward.cli(&["status"]).text().contains("Monitoring continues, and records will be sent later")
    );
    north.until("the central server reports the stream failure", || {
        region.status()["stream_trouble"]
            .to_string()
            .contains("a majority of NATS nodes must be running")
            .then_some(())
    });
    let metrics = format!("http://{}/metrics", north.ward.cli_json(&["status"])["metrics"].as_str().unwrap());
    let page = north.ward.spot.run("curl", &["-s", "--noproxy", "*", "-m", "15", &metrics]).text();
    assert!(
        page.contains("vitalward_central_connected 0") && page.contains("vitalward_central_behind_samples")
    );
    [first, second].into_iter().for_each(|node| region.stage.start_node(node).unwrap());
    region.assert_received_once(&north, "kill -9 of 2 of 3 nodes");
}

/// Waits until one of two central servers stands by, and returns the index of the other. Either can get the writer
/// lock, because a server releases it whenever it has to wait for NATS.
#[track_caller]
fn writer(servers: &[Program], clinic: &Clinic) -> usize {
    let stands_by = |server: &Program| {
        let state = server.all(&json!({"event": "part", "part": "intake"})).pop();
        state.is_some_and(|state| state["trouble"].to_string().contains("another central is writing"))
    };
    clinic.until("exactly one server stands by", || {
        let (first, second) = (stands_by(&servers[0]), stands_by(&servers[1]));
        (first != second).then_some(usize::from(first))
    })
}

#[test]
fn records_arrive_once_after_server_crashes_and_stream_loss() {
    let Some(mut region) = Region::open() else { return };
    let mut north = region.north(TestHost::new());
    let is_in_the_stream = |north: &Clinic| {
        let behind = north.until("the records are in the stream", || {
            Some(north.central_status()).filter(|centre| {
                centre["unsent"].as_u64() < Some(10) && centre["behind"].as_u64() >= Some(300)
            })
        });
        assert_eq!(behind["clinic"], "north");
    };

    let second = region.spot.start("central", &["--config", region.stage.settings().to_str().unwrap()]);
    let mut servers = vec![region.central.take().unwrap(), second];
    writer(&servers, &north);

    // Lock the cursor table, so that the server is killed after inserting rows but before committing.
    let hold = "BEGIN; SET LOCAL statement_timeout = '120s'; LOCK lives IN SHARE MODE; DO $$ BEGIN
                WHILE NOT EXISTS (SELECT FROM pg_class WHERE relname = 'go_on') LOOP PERFORM pg_sleep(0.05); END LOOP; END $$; COMMIT";
    let stage = &region.stage;
    std::thread::scope(|scope| {
        scope.spawn(|| stage.ask(hold).unwrap());
        north.sends_while(|| {});
        let waits = "SELECT 1 FROM pg_locks WHERE NOT granted AND relation = 'lives'::regclass";
        north.until("central waits in its transaction", || (stage.ask(waits).unwrap() == "1").then_some(()));
        servers.remove(writer(&servers, &north)).kill();
        stage.ask("CREATE TABLE go_on ()").unwrap();
    });
    region.central = servers.pop();
    region.assert_received_once(&north, "kill -9 of central before a commit");

    assert_eq!(region.stage.ask("SELECT sync_state FROM pg_stat_replication").unwrap(), "quorum");
    north.sends_while(|| region.stage.kill_primary());
    region.central().wait_for("trouble", |line| line["trouble"].to_string().contains("promote the standby"));
    region.stage.promote().unwrap();
    region.assert_received_once(&north, "kill -9 of the primary");
    assert_eq!(region.status()["clinics"][0]["holes"], 0, "the gateway must not have had to resend yet");

    north.until("the backlog is cleared", || {
        (north.central_status()["behind"].as_u64() < Some(10)).then_some(())
    });
    region.central = None;
    north.sends_while(|| {});
    is_in_the_stream(&north);
    let login = central::settings::Settings::read(&region.stage.settings()).unwrap().login;
    Runtime::new().unwrap().block_on(async {
        let stream =
            async_nats::jetstream::new(login.connect().await.unwrap()).get_stream("VITALWARD").await.unwrap();
        assert!(stream.purge().await.unwrap().purged > 0);
    });
    region.start_central();
    region.central().wait(&json!({"event": "hole", "clinic": "north"}));
    region.assert_received_once(&north, "the stream loses what it had acknowledged");
}

#[test]
fn records_arrive_once_after_a_network_partition() {
    const INSIDE: &str = "STORY_HAS_OWN_NETWORK";
    if std::env::var_os(INSIDE).is_some() {
        return split();
    }
    let unshare = |way: &[&str]| {
        let mut command = Command::new("unshare");
        let ready = "ip link set lo up && nft add table inet split && exec \"$@\"";
        command
            .args(way)
            .args(["sh", "-c", ready, "sh"])
            .env("PATH", std::env::var("PATH").unwrap() + ":/usr/sbin");
        command
    };
    let ways: [&[&str]; 2] = [&["--net"], &["--net", "--map-current-user", "--keep-caps"]];
    let Some(way) =
        ways.into_iter().find(|way| unshare(way).arg("true").output().is_ok_and(|out| out.status.success()))
    else {
        return prerequisites::skip(prerequisites::NETWORK_NAMESPACES);
    };
    if is_installed() {
        let mut inside = unshare(way);
        inside
            .arg(std::env::current_exe().unwrap())
            .args(["--exact", std::thread::current().name().unwrap()]);
        let output = inside.env(INSIDE, "1").env("VITALWARD_PROGRAMS", path_of("")).output().unwrap();
        let [out, err] = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
        print_uncaptured(err.trim_end());
        assert!(output.status.success() && out.contains("1 passed"), "{out}");
    }
}

/// Partitions the network by silently dropping packets. The nftables table exists only in the test's own namespace.
fn split() {
    let nft = |rule: &str| assert!(Command::new("nft").arg(rule).status().unwrap().success());
    let cut = |ports: &[u16]| {
        let ports = format!("{ports:?}").replace('[', "{").replace(']', "}");
        ["sport", "dport"]
            .iter()
            .for_each(|end| nft(&format!("add rule inet split cut tcp {end} {ports} drop")));
    };
    nft("add chain inet split cut { type filter hook input priority 0; }");
    let region = Region::open().unwrap();
    let (mut north, ports) = (region.north(TestHost::new()), region.stage.ports);

    north.sends_while(|| cut(&ports.leaves));
    north.wait_for_connection(false);
    north.until("the central server marks the clinic as silent", || {
        (region.status()["clinics"][0]["silent"] == true).then_some(())
    });
    nft("flush chain inet split cut");
    region.assert_received_once(&north, "the clinic is cut off");

    north.wait_for_connection(true);
    north.sends_while(|| cut(&[&ports.cluster[..], &ports.postgres].concat()));
    north.wait_for_connection(false);
    nft("flush chain inet split cut");
    region.assert_received_once(&north, "all nodes and databases are cut off from each other");
}

/// Stores `count` samples taken 10 s apart from `since`. Each batch is received at the time of its last sample.
fn store_samples(ledger: &WriteTx<'_>, device: DeviceId, first: u64, count: u64, since: u64) {
    let sample = |n: u64| Sample {
        seq: Seq(first + n),
        boot: BootId(first),
        taken: SampleTime { since_boot_ms: n * 10_000, wall: Some(UnixMillis(since + n * 10_000)) },
        simulated: true,
        quantities: vec![KnownQuantity::BODY_TEMPERATURE.measured(366, -1)],
    };
    for some in Vec::from_iter(0..count).chunks(60) {
        let batch = VitalsBatch { previous: [0; 32], samples: some.iter().copied().map(sample).collect() };
        let received = batch.samples.last().unwrap().taken.wall.unwrap();
        assert_eq!(ledger.append_vitals(device, &batch, None, received).unwrap().stored.len(), some.len());
    }
}

/// Stops the gateway and adds history to its store: 100 samples deleted by retention, 50 from a month ago, and a full
/// week. All but the last hour are in sealed files. Returns the number that remain.
fn add_week_of_samples(ward: &mut Ward, device: DeviceId) -> u64 {
    const WEEK: u64 = 7 * DAY / 10_000;
    let now = Clock::start().now().wall;
    while_stopped(ward, async |store| {
        let come = async |first, count, days: u64, all| {
            store
                .write(move |ledger| {
                    store_samples(ledger, device, first, count, now.0 - days * DAY);
                    Ok(())
                })
                .await
                .unwrap();
            while store.keep_up(now, all).await.unwrap() {}
        };
        come(1_000, 100, 40, true).await;
        while store.prune(UnixMillis(now.0 + 9 * 366 * DAY)).await.unwrap().is_some() {}
        come(2_000, 50, 30, false).await;
        come(3_000, WEEK, 7, false).await;
    });
    assert!(fs::read_dir(ward.folder().join("samples")).unwrap().count() > 0);
    50 + WEEK
}

fn while_stopped(ward: &mut Ward, work: impl AsyncFnOnce(&Store)) {
    ward.gateway().signal("TERM");
    ward.take_gateway().end().assert_exit(0, &[]);
    let key = keyfile::obtain(&DataDir::open(&ward.folder()).unwrap()).unwrap().key;
    let store = Store::open(&ward.folder().join(DATABASE), &key, &"D001".parse().unwrap()).unwrap();
    Runtime::new().unwrap().block_on(async {
        work(&store).await;
        store.close().await;
    });
}

#[test]
fn damaged_file_becomes_a_gap_and_later_samples_arrive() {
    let Some(region) = Region::open() else { return };
    let mut north = region.north(TestHost::new());
    region.assert_received_once(&north, "before the damage");
    let device =
        region.stage.ask("SELECT device FROM samples WHERE patient = 'P002'").unwrap().parse().unwrap();
    let now = Clock::start().now().wall;
    while_stopped(&mut north.ward, async |store| {
        for first in [1_000, 2_000, 3_000] {
            let stored = store.write(move |ledger| {
                store_samples(ledger, device, first, 50, now.0 - DAY);
                Ok(())
            });
            stored.await.unwrap();
            while store.keep_up(now, true).await.unwrap() {}
        }
    });
    fs::write(north.ward.folder().join("samples/2"), "damaged").unwrap();
    north.ward.start();
    assert_eq!(region.central().wait(&json!({"event": "gap", "clinic": "north"}))["gone"]["samples"], 50);
    let later = || region.number("SELECT count(*) FROM readings WHERE value = 36.6 AND boot = 3000");
    until("the later samples arrive", later, |count| *count == 50);
}

#[test]
fn week_of_backlog_arrives_once_even_after_a_restore() {
    let Some(mut region) = Region::open() else { return };
    let mut north = region.north(TestHost::new());
    region.assert_received_once(&north, "before the week");
    let device =
        region.stage.ask("SELECT device FROM samples WHERE patient = 'P002'").unwrap().parse().unwrap();
    (0..3).for_each(|node| region.stage.kill_node(node));
    north.acknowledged += add_week_of_samples(&mut north.ward, device);
    let (folder, copy) = (north.ward.folder(), north.ward.spot.path().join("copy"));
    north.ward.spot.run("cp", &["-a", folder.to_str().unwrap(), copy.to_str().unwrap()]).assert_exit(0, &[]);
    north.ward.start();
    north.ward.cli_json(&["limits", "P001", "--hr", "45..130"]);
    north.ward.cli_json(&["patient", "add", "One"]);
    north.wake();
    north.until("the gateway reports its backlog", || {
        (north.central_status()["behind"].as_u64() >= Some(60_480)).then_some(())
    });
    (0..3).for_each(|node| region.stage.start_node(node).unwrap());
    region.assert_received_once(&north, "a week without the central server");
    assert_eq!(region.number("SELECT count(*) FROM readings WHERE value = 36.6 AND boot = 3000"), 60_480);
    let gone = region.central().wait(&json!({"event": "gap", "clinic": "north"}))["gone"]["samples"]
        .as_u64()
        .unwrap();
    // Besides the 100 deleted samples, the loss count includes a few from P001 that were unsent or not yet recorded as
    // sent.
    assert!((100..150).contains(&gone) && north.central_status()["gone"].as_u64() >= Some(100), "{gone}");

    // Restore the gateway from a copy made before the week of samples was uploaded. Its new journal rows reuse numbers
    // that the central server already has.
    north.ward.take_gateway().kill();
    fs::remove_dir_all(&folder).and_then(|()| fs::rename(&copy, &folder)).unwrap();
    begin_incarnation(&folder);
    north.ward.start();
    north.ward.cli_json(&["limits", "P001", "--hr", "40..120"]);
    north.ward.cli_json(&["patient", "add", "Another"]);
    north.wake();
    north.wait_for_connection(true);
    north.until("the gateway has caught up", || {
        (north.central_status()["behind"].as_u64() < Some(10)).then_some(())
    });
    region.assert_received_once(&north, "a restored gateway sends the week again");
    let worries = region.status()["clinics"][0]["worries"].to_string();
    assert!(
        !worries.contains("admitted twice") && worries.contains("were deleted on the gateway"),
        "{worries}"
    );
    let admitted = "SELECT count(DISTINCT patient) FROM journal WHERE happening ->> 'step' = 'admitted'";
    assert_eq!(region.number(admitted), 4, "the restored gateway must issue a new patient id");
    assert_eq!(region.number("SELECT count(*) FROM journal WHERE event = 'limits'"), 2);
    assert!(
        region.number("SELECT count(*) - count(DISTINCT n) FROM journal") > 0,
        "rows of different incarnations may share a number"
    );
    assert_eq!(region.number("SELECT count(*) - count(DISTINCT (device, boot, seq)) FROM samples"), 0);

    // The gateway is superseded, then becomes primary again without a restart. It must not upload the week of samples
    // again.
    while_stopped(&mut north.ward, async |store| {
        store.write(|ledger| ledger.hear_life(Clock::start().now().wall)).await.unwrap();
    });
    north.ward.start();
    north.ward.gateway().wait(&json!({"event": "central", "connected": true}));
    let worries = || region.status()["clinics"][0]["worries"].to_string();
    until("the central server reports the superseded gateway", worries, |worries| {
        worries.contains("SUPERSEDED")
    });
    let holes = region.number("SELECT holes FROM clinics");
    north.ward.cli_json(&["take-over", "--yes"]);
    north.wake();
    north.until("a third incarnation", || (region.number("SELECT count(*) FROM lives") == 3).then_some(()));
    region.assert_received_once(&north, "a gateway takes over");
    assert_eq!(region.number("SELECT holes FROM clinics"), holes);

    region.restart_with("keep = '10d'\n");
    region.central().wait(&json!({"event": "dropped"}));
    north.until("the month-old samples are deleted", || {
        (region.number("SELECT count(*) FROM samples WHERE boot = 2000") == 0).then_some(())
    });
    assert_eq!(region.number("SELECT count(*) FROM samples WHERE boot = 3000"), 60_480);
}
