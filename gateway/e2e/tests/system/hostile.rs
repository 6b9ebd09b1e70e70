//! Denial-of-service resistance: connection floods, slow clients, malformed frames and replays against the gateway's
//! listeners.

use std::{
    io::{ErrorKind, Read, Write},
    net::TcpStream,
    process::Command,
    sync::Arc,
    time::Duration,
};

use host::Clock;
use patient::{
    link::{self, LinkSettings},
    trust::Trust,
};
use protocol::{frame, opcode::Opcode};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::{Program, Proxy, TestHost, Ward, until, ward::wait_for_group_key};

/// The gateway must close any unauthenticated connection within this time.
const UNAUTHENTICATED_LIMIT: Duration = Duration::from_secs(15);

/// Reads until the peer closes the connection, and returns the bytes received.
#[track_caller]
fn read_to_close(stream: &mut TcpStream) -> Vec<u8> {
    stream.set_read_timeout(Some(UNAUTHENTICATED_LIMIT)).unwrap();
    let mut received = Vec::new();
    match stream.read_to_end(&mut received) {
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::ConnectionReset => {}
        Err(error) => panic!("the gateway did not close an unauthenticated connection: {error}"),
    }
    received
}

/// Asserts that a new patient can pair and that a broadcast reaches all patients.
#[track_caller]
fn still_works(ward: &Ward, id: &str) -> Program {
    let patient = ward.pair(id, &[]);
    let (exit, report) = ward.alert(&["Still working"]);
    assert_eq!(exit, 0, "{report:#}");
    patient.wait(&json!({"event": "alert", "text": "Still working"}));
    patient
}

/// Raises the open-file limit of this process and its future children.
fn allow_many_files() {
    let own = std::process::id().to_string();
    let raised = Command::new("prlimit").args(["--pid", &own, "--nofile=8192:"]).output();
    // Ignore a failure: the limit may already be high enough, and otherwise the connections will fail.
    raised.ok();
}

#[test]
fn idle_connection_flood_does_not_block_clients() {
    allow_many_files();
    // As on a default Debian system, the soft limit is 1024 files and the program must raise it.
    let launcher = ["prlimit", "--nofile=1024:8192"];
    let ward = Ward::launched(TestHost::new(), &launcher, &[]);
    let clock = Clock::start();
    let first = still_works(&ward, "P001");
    let flood: Vec<TcpStream> = (0..1_000).map(|_| TcpStream::connect(&ward.patients).unwrap()).collect();
    let more: Vec<TcpStream> = (0..100).map(|_| TcpStream::connect(&ward.wearables).unwrap()).collect();
    let begin = clock.now().mono;
    let second = still_works(&ward, "P002");
    let waited = clock.now().mono.since(begin);
    assert!(waited < Duration::from_secs(8), "a new patient waited {waited:?} during the flood");
    let wearable = ward.pair_wearable("W1", "P002", &[]);
    wearable.wait(&json!({"event": "acknowledged"}));
    assert!(first.all(&json!({"event": "disconnected"})).is_empty());
    for mut stranger in flood.into_iter().chain(more) {
        read_to_close(&mut stranger);
    }
    assert!(second.all(&json!({"event": "disconnected"})).is_empty());
    let most = ward.gateway().memory("VmHWM");
    assert!(most < 300_000, "peak memory was {most} kB");
}

#[test]
fn commands_and_alerts_work_at_the_connection_limit() {
    let ward = Ward::launched(TestHost::new(), &["prlimit", "--nofile=68:68"], &[]);
    let patient = ward.pair("P001", &[]);
    // Exceed the connection limit. The excess connections wait until earlier ones are closed.
    let _silent: Vec<TcpStream> = (0..60).map(|_| TcpStream::connect(&ward.wearables).unwrap()).collect();
    until(
        "all connection slots are in use",
        || ward.cli_json(&["status"]),
        |status| status["connections_free"] == 0,
    );
    let output = ward.cli(&["status"]).text();
    assert!(output.contains("0 of 12 connection slots are free"), "{output}");
    let (exit, report) = ward.alert(&["Heard in a full house"]);
    assert_eq!(exit, 0, "{report:#}");
    patient.wait(&json!({"event": "alert", "text": "Heard in a full house"}));
}

#[test]
fn trickled_logins_time_out() {
    let ward = Ward::open();
    // Send a TLS hello and a login frame one byte at a time.
    let tls = [&[0x16, 0x03, 0x01, 0x02, 0x00, 0x01, 0x00, 0x01, 0xfc, 0x03, 0x03][..], &[7; 500]].concat();
    let hello = frame::encode(Opcode::Hello, &[1; 600]);
    let clock = Clock::start();
    let drip = |address: &str, bytes: Vec<u8>| {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        std::thread::spawn(move || {
            let begin = clock.now().mono;
            for byte in bytes.into_iter().cycle() {
                let mut buffer = [0; 64];
                // The read timeout provides the delay between bytes.
                let closed = match stream.read(&mut buffer) {
                    Ok(0) => true,
                    Ok(_) => false,
                    Err(error) => !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut),
                };
                if closed || stream.write_all(&[byte]).is_err() {
                    break;
                }
                assert!(clock.now().mono.since(begin) < UNAUTHENTICATED_LIMIT, "a slow login was not closed");
            }
            clock.now().mono.since(begin)
        })
    };
    let talkers = [drip(&ward.patients, tls), drip(&ward.wearables, hello)];
    still_works(&ward, "P001");
    for talker in talkers {
        let lasted = talker.join().expect("closed in time");
        assert!(lasted > Duration::from_secs(5), "a slow login was closed too early: {lasted:?}");
    }
    let refusals = ward.cli_json(&["refusals"]).to_string();
    assert!(refusals.contains("login not complete in time"), "{refusals}");
}

/// Invalid opening messages: description, bytes and the expected reason for refusal.
fn invalid_openings() -> Vec<(&'static str, Vec<u8>, &'static str)> {
    let length = |length: u32| length.to_be_bytes().to_vec();
    vec![
        ("HTTP", b"GET / HTTP/1.1\r\nHost: ward\r\n\r\n".to_vec(), "frame body of"),
        ("a TLS hello", [&[0x16, 0x03, 0x01, 0x02, 0x00, 0x01][..], &[0; 512]].concat(), "frame body of"),
        (
            "an oversized frame",
            [length(4 * 1024 + 2), vec![1]].concat(),
            "frame body of 4097 bytes exceeds the limit of 4096",
        ),
        ("the largest length", [length(u32::MAX), vec![1]].concat(), "frame body of 4294967294 bytes"),
        ("an empty frame", length(0), "a frame of length zero"),
        ("an unknown opcode", [length(1), vec![99]].concat(), "unknown opcode 99"),
        (
            "vitals before a login",
            frame::encode(Opcode::Vitals, &[0; 64]),
            "peer sent Vitals while waiting for HELLO",
        ),
        (
            "an acknowledgement, which only gateways send",
            frame::encode(Opcode::VitalsAck, &[0; 64]),
            "peer sent VitalsAck",
        ),
        ("a hello of zeros", frame::encode(Opcode::Hello, &[0; 200]), "peer"),
        ("a resumption of zeros", frame::encode(Opcode::Resume, &[0; 200]), "peer"),
        ("a pairing of zeros", frame::encode(Opcode::PairStart, &[0; 200]), "peer"),
        (
            "two frames in one",
            [frame::encode(Opcode::Hello, &[9; 10]), frame::encode(Opcode::Hello, &[])].concat(),
            "peer",
        ),
    ]
}

#[test]
fn malformed_frames_are_refused_and_logged() {
    let ward = Ward::open();
    let words = invalid_openings();
    for (what, bytes, check) in &words {
        let mut stream = TcpStream::connect(&ward.wearables).unwrap();
        stream.write_all(bytes).unwrap();
        let answer = read_to_close(&mut stream);
        assert!(answer.is_empty() || answer[4] == Opcode::Error as u8, "{what}: {answer:?}");
        let refusal = &ward.cli_json(&["refusals", "--last", "1"])[0];
        let check = if *what == "a TLS hello" { "speaks TLS; this is the wearables' port" } else { check };
        assert!(refusal["reason"].as_str().unwrap().contains(check), "{what}: {refusal}");
    }
    // Send the same messages inside TLS, on the patient port.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    for (what, bytes, check) in &words {
        let response = runtime.block_on(async {
            let connection =
                link::dial(&LinkSettings::to(ward.patients.clone()), Trust::Anyone).await.unwrap();
            let mut stream = connection.stream;
            stream.write_all(bytes).await.unwrap();
            stream.flush().await.unwrap();
            let mut received = Vec::new();
            let closed = tokio::time::timeout(UNAUTHENTICATED_LIMIT, stream.read_to_end(&mut received)).await;
            closed.unwrap_or_else(|_| panic!("{what}: not closed")).map(|_| received).unwrap_or_default()
        });
        assert!(response.is_empty() || response[4] == Opcode::Error as u8, "{what}: {response:?}");
        let refusal = &ward.cli_json(&["refusals", "--last", "1"])[0];
        assert!(refusal["reason"].as_str().unwrap().contains(check), "inside TLS, {what}: {refusal}");
    }
    // Without TLS, the patient port rejects the connection before parsing any frame.
    for (what, bytes, _) in &words {
        let mut stream = TcpStream::connect(&ward.patients).unwrap();
        stream.write_all(bytes).unwrap();
        let answer = read_to_close(&mut stream);
        assert!(answer.is_empty() || answer[0] == 0x15, "only a TLS alert, at most, {what}: {answer:?}");
    }
    let refusals = ward.cli_json(&["refusals", "--last", "100"]);
    let refusals = refusals.as_array().unwrap().iter().map(|refusal| refusal["reason"].as_str().unwrap());
    assert!(refusals.clone().count() >= 2 * words.len());
    assert!(refusals.clone().any(|reason| reason.contains("no TLS on the patients' port")));
    still_works(&ward, "P001");
}

#[test]
fn client_on_the_wrong_port_reports_it() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let code = ward.code(&["--wearable", "--patient", "P001"]);
    let line = ["--name", "W1", "--gateway", &ward.patients, "--headless", "--pair", &code];
    TestHost::new()
        .run("wearable", &line)
        .assert_exit(1, &["is not a gateway's wearable port (usually 7301); check the address"]);
    let code = ward.code(&["--patient", "P002"]);
    let line = ["--doctor_id", "D001", "--gateway", &ward.wearables, "--headless", "--pair", &code];
    let patient = TestHost::new().start("patient", &line);
    let waiting = patient.wait(&json!({"event": "waiting"}));
    assert!(waiting["reason"].as_str().unwrap().starts_with("No secure connection to"), "{waiting}");
}

#[test]
fn replayed_login_is_refused() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    ward.pair_wearable("W1", "P001", &["--samples", "1"]).end().assert_exit(0, &[]);
    let wire = Proxy::to(&ward.wearables);
    let address = wire.address();
    let wearable = ward.spot.start("wearable", &["--name", "W1", "--gateway", &address, "--headless"]);
    wearable.wait(&json!({"event": "session"}));
    wearable.wait(&json!({"event": "acknowledged"}));
    let recorded = wire.captures()[0].to_gateway.clone();
    assert!(recorded.len() > 200, "a login and vitals");
    for _ in ["at the pairing", "over the wire"] {
        ward.gateway().wait(&json!({"event": "session", "kind": "wearable"}));
    }
    let sessions = ward.gateway().all(&json!({"event": "session"})).len();
    let samples = ward.cli_json(&["vitals", "--patient", "P001", "--last", "1"])[0]["seq"].as_u64();
    for _ in 0..3 {
        let mut stream = TcpStream::connect(&ward.wearables).unwrap();
        stream.write_all(&recorded).unwrap();
        read_to_close(&mut stream);
        let refusal = &ward.cli_json(&["refusals", "--last", "1"])[0];
        assert_eq!(refusal["reason"], "login message replayed");
    }
    assert_eq!(ward.gateway().all(&json!({"event": "session"})).len(), sessions);
    crate::vitals::more_acknowledgements(&wearable, 1);
    assert!(
        wearable.all(&json!({"event": "disconnected"})).is_empty(),
        "the replay must not end the real session"
    );
    assert!(ward.cli_json(&["vitals", "--patient", "P001", "--last", "1"])[0]["seq"].as_u64() >= samples);
    crate::vitals::has_no_gap(&ward.cli_json(&["vitals", "--patient", "P001", "--last", "1000"]));
}

#[test]
fn client_that_never_reads_is_dropped_and_delays_no_others() {
    let ward = Arc::new(Ward::open());
    let others = ["P001", "P002", "P003"].map(|id| ward.pair(id, &[]));
    let stuck = ward.pair("P666", &[]);
    stuck.kill();
    let wire = Proxy::narrow(&ward.patients);
    let address = wire.address();
    let line = ["--id", "P666", "--doctor_id", "D001", "--gateway", &address, "--headless"];
    let stuck = ward.spot.start("patient", &line);
    wait_for_group_key(&stuck);
    wire.stop_reading();
    // The client keeps sending keep-alives but reads nothing, so its socket buffers and queue fill up.
    let before = ward.gateway().memory("VmHWM");
    let text = "x".repeat(4_000);
    let flooding = {
        let (ward, text) = (Arc::clone(&ward), text.clone());
        std::thread::spawn(move || {
            let alerts = (0..400).map(|_| (text.clone(), Some("P666".to_owned()))).collect();
            crate::many_patients::raise_alerts(&ward, alerts);
        })
    };
    ward.gateway().wait_for("the full queue to be reported", |line| {
        line["event"] == "refused"
            && line["client"] == "P666"
            && line["reason"] == "peer does not read; its queue is full"
    });
    // Wait only half of the gateway's timeout for a peer that does not read.
    let (exit, report) = ward.alert(&["Out, now", "--wait", "5s"]);
    assert_eq!((exit, &report["recipients"], &report["decrypted"]), (3, &json!(4), &json!(3)), "{report:#}");
    assert_eq!(report["missing"][0]["patient"], "P666");
    assert!(
        report["last_ms"].as_u64().unwrap() < 5_000,
        "the other patients must not be delayed: {report:#}"
    );
    for patient in &others {
        patient.wait(&json!({"event": "alert", "text": "Out, now"}));
        assert!(patient.all(&json!({"event": "disconnected"})).is_empty());
    }
    flooding.join().unwrap();
    let grown = ward.gateway().memory("VmHWM").saturating_sub(before);
    assert!(grown < 100_000, "the gateway grew by {grown} kB");
    // When the proxy forwards again, the client reconnects and receives the missed alert.
    wire.read_again();
    let late: Value = stuck.wait(&json!({"event": "alert", "text": "Out, now"}));
    assert_eq!(late["repeated"], false);
}
