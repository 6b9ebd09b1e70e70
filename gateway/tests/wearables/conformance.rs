//! Tests that `gateway check-device` fails a non-conforming or absent device.

use std::{process::Stdio, sync::Arc};

use host::{
    Clock,
    drive::{self, ClientLink},
    entropy::system_rng,
};
use protocol::{
    credential::{ClientKind, LoginKey},
    endpoint::{
        client::{ClientEndpoint, Event},
        pairing::PairingEndpoint,
    },
    firmware::FirmwareRequest,
    handshake::{Channel, ClientOptions},
    id::{BootId, ClientId, DeviceId, Seq},
    message::{FromClient, Instruction},
    pairing::initiator::Candidate,
    time::ClockFlag,
    vitals::{KnownQuantity, Sample, SampleTime, VitalsBatch},
};
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt, BufReader, Lines},
    net::TcpStream,
    process::{Child, ChildStdout, Command},
};

use crate::support::status;

/// The number of connections after which the device drops unacknowledged samples: two for the baseline case and one for
/// the fault case.
const DROPS_SAMPLES_AFTER: u32 = 3;
/// How many samples the device sends between receiving a firmware offer and requesting the image, which it does without
/// validating the offer.
const ASKS_AFTER: u64 = 12;

fn batch(number: u64) -> VitalsBatch {
    let sample = Sample {
        seq: Seq(number),
        boot: BootId(1),
        taken: SampleTime { since_boot_ms: number * 1_000, wall: None },
        simulated: true,
        quantities: vec![KnownQuantity::HEART_RATE.measured(72, 0)],
    };
    VitalsBatch { previous: [0; 32], samples: vec![sample] }
}

async fn line(lines: &mut Lines<BufReader<ChildStdout>>) -> Value {
    serde_json::from_str(&lines.next_line().await.unwrap().expect("check-device must print another line"))
        .unwrap()
}

/// Runs a deliberately non-conforming device until the checker stops listening.
async fn nonconforming_device(address: String, code: String) {
    let clock = Clock::start();
    let candidate = Candidate {
        kind: ClientKind::Wearable,
        wanted: Some(ClientId::Wearable(DeviceId::from_random([7; 16]))),
        name: None,
        login: LoginKey::generate(ClientKind::Wearable, &mut system_rng()).unwrap(),
        receipts: None,
    };
    let code = code.parse().unwrap();
    let endpoint = PairingEndpoint::start(candidate, code, Channel::Plain, clock.now(), &mut system_rng());
    let stream = TcpStream::connect(&address).await.unwrap();
    let (stream, granted) = drive::pair(stream, endpoint, clock).await.unwrap();
    let granted = granted.unwrap();
    let identity = Arc::new(granted.identity);
    let (mut next, mut connections) = (1, 0);
    let mut open = Some(stream);
    while let Some(stream) = open {
        connections += 1;
        let terms = ClientOptions::of(ClientKind::Wearable, Channel::Plain, ClockFlag::None);
        let (known, pinned) = (Arc::clone(&identity), granted.gateway.clone());
        let endpoint =
            ClientEndpoint::connect(known, pinned, None, terms, clock.now(), &mut system_rng()).unwrap();
        let mut link = ClientLink::new(stream, endpoint, clock);
        let mut offered = None;
        loop {
            match link.next_event().await {
                Ok(Event::Established { .. }) => {
                    link.say(&FromClient::Status(&status(1))).unwrap();
                    link.say(&FromClient::Vitals(&batch(next))).unwrap();
                }
                Ok(Event::VitalsAcked(acknowledged)) => {
                    next = acknowledged.0 + 1;
                    if let Some((_, image)) = offered.take_if(|(at, _)| next >= *at + ASKS_AFTER) {
                        let request = FirmwareRequest { image, offset: 0, length: 64 };
                        link.say(&FromClient::FirmwareRequest(request)).unwrap();
                    }
                    link.say(&FromClient::Vitals(&batch(next))).unwrap();
                }
                Ok(Event::Instruction(Instruction::Offer(offer))) => offered = Some((next, offer.image)),
                Ok(Event::Closed(_) | Event::Disconnected(_)) | Err(_) => break,
                Ok(_) => {}
            }
        }
        next += u64::from(connections >= DROPS_SAMPLES_AFTER);
        open = TcpStream::connect(&address).await.ok();
    }
}

/// Starts `gateway check-device` and returns it with its output lines.
fn check_device(more: &[&str]) -> (Child, Lines<BufReader<ChildStdout>>) {
    let mut check = Command::new(env!("CARGO_BIN_EXE_gateway"));
    check.args(["check-device", "--listen", "127.0.0.1:0", "--json"]).args(more);
    let mut check = check.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let lines = BufReader::new(check.stdout.take().unwrap()).lines();
    (check, lines)
}

/// Asserts that the non-conforming device fails `case` with a finding that contains `seen`.
async fn fails(case: &str, seen: &str) {
    let (mut check, mut lines) = check_device(&["--only", case, "--wait", "20s"]);
    let listening = line(&mut lines).await;
    let [address, code] = ["listening", "code"].map(|field| listening[field].as_str().unwrap().to_owned());
    let device = tokio::spawn(nonconforming_device(address, code));
    let good = line(&mut lines).await;
    assert_eq!(good["passed"], true, "{good}");
    let bad = line(&mut lines).await;
    assert_eq!((&bad["name"], &bad["passed"]), (&case.into(), &false.into()), "{bad}");
    assert!(bad["seen"].as_str().unwrap().contains(seen), "{bad}");
    assert_eq!(line(&mut lines).await["failed"], 1);
    assert_eq!(check.wait().await.unwrap().code(), Some(1));
    device.await.unwrap();
}

#[tokio::test]
async fn check_fails_a_device_that_drops_unacknowledged_samples() {
    fails("lost-ack", "is missing").await;
}

/// This device transmits on every acknowledgement, so a duplicate acknowledgement makes it resend a sample.
#[tokio::test]
async fn check_fails_a_device_that_resends_on_a_duplicate_ack() {
    fails("two-acks", "was resent").await;
}

#[tokio::test]
async fn check_fails_a_device_that_requests_an_invalid_image_late() {
    fails("old-image", "requested the invalid image").await;
}

#[tokio::test]
async fn check_fails_when_no_device_connects() {
    let (mut check, mut lines) = check_device(&["--wait", "1s"]);
    assert!(line(&mut lines).await.get("listening").is_some());
    let good = line(&mut lines).await;
    assert_eq!((&good["name"], &good["passed"]), (&"good".into(), &false.into()), "{good}");
    assert_eq!(line(&mut lines).await["failed"], 1);
    assert_eq!(check.wait().await.unwrap().code(), Some(69));
}
