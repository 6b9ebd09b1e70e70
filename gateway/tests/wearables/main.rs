//! Tests the commands for wearable settings, status, waveforms, firmware and pairing, against a running gateway and a
//! scripted device.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "test helpers may panic"
)]

mod conformance;
mod support;

use gateway_model::event::WardEvent;
use protocol::{
    cadence::{Cadence, Interval, Settings},
    error::{Fault, Refusal},
    firmware::{FirmwareRequest, FirmwareStatus, UpdateState},
    image::{Header, Refusal as Unfit},
    message::{FromClient, Instruction},
    status::{Battery, DeviceStatus, LinkQuality},
    waveform::{Signal, WaveformRequest},
};
use serde_json::json;
use tokio::process::Command;

use crate::support::*;

#[tokio::test]
async fn intervals_are_sent_immediately_and_after_each_login() {
    let clinic = Clinic::open().await;
    let mut device = clinic.pair("W001", &[]).await;
    assert_eq!(device.standing, Some(Instruction::Settings(Settings::LIVE)), "the default");
    let set = ["settings", "--wearable", "W001", "--sample", "1s", "--upload", "60s"];
    assert_eq!(clinic.json(&set).await["told"], true);
    let wanted = Settings::new(Interval::LIVE, 60_000.try_into().unwrap()).unwrap();
    assert_eq!(device.instruction().await, Instruction::Settings(wanted));
    let device = clinic.log_in_again(device).await;
    assert_eq!(device.standing, Some(Instruction::Settings(wanted)), "the settings must persist");
    let slow = ["settings", "--wearable", "W001", "--sample", "5m", "--upload", "30s"];
    assert_eq!(clinic.run_command(&slow, "").await.0, 64, "uploads cannot be more frequent than samples");
    let odd = ["settings", "--wearable", "W001", "--sample", "2s", "--upload", "30s"];
    assert!(clinic.run_command(&odd, "").await.2.contains("1s (live) or 30s to 5m"));
    let unknown_wearable = ["settings", "--wearable", "W009", "--sample", "1s", "--upload", "1s"];
    assert!(clinic.run_command(&unknown_wearable, "").await.2.contains("no wearable called W009"));
}

#[tokio::test]
async fn wearables_command_shows_the_reported_status() {
    let clinic = Clinic::open().await;
    let mut device = clinic.pair("W001", &[]).await;
    assert_eq!(clinic.json(&["wearables"]).await[0]["status"], json!(null));
    let reported = DeviceStatus {
        cadence: Cadence { sample_ms: 1_000, upload_ms: 60_000 },
        battery: Some(Battery { percent: 42, charging: Some(true) }),
        link: LinkQuality { signal_dbm: Some(-61), reconnects: 3 },
        waiting: 59,
        lost: 7,
        ..status(5)
    };
    device.send(&FromClient::Status(&reported));
    device.settle().await;
    let shown = &clinic.json(&["wearables"]).await[0];
    for (field, value) in [
        ("sample_ms", json!(1_000)),
        ("upload_ms", json!(60_000)),
        ("battery", json!(42)),
        ("charging", json!(true)),
        ("signal_dbm", json!(-61)),
        ("reconnects", json!(3)),
        ("waiting", json!(59)),
        ("lost", json!(7)),
        ("firmware_version", json!(5)),
        ("hardware", json!(BOARD)),
    ] {
        assert_eq!(shown["status"][field], value, "{field}");
    }
    let (_, text, _) = clinic.run_command(&["wearables", "--wide"], "").await;
    for part in ["1 s/60 s*", "42 % up", "-61/3", "59/7", "  5  "] {
        assert!(text.contains(part), "{part:?} is not in {text}");
    }
}

#[tokio::test]
async fn waveform_is_streamed_and_marked_as_simulated() {
    let clinic = Clinic::open().await;
    let mut device = clinic.pair("W001", &[]).await;
    let ask = ["waveform", "--wearable", "W001", "--signal", "ecg", "--seconds", "2", "--csv"];
    let (asked, stderr) =
        tokio::join!(device.instruction_then_waves(&[(0, 100), (100, 100)]), clinic.run_command(&ask, ""));
    assert_eq!(asked, Instruction::Waveform(WaveformRequest { signal: Signal::ECG, seconds: 2 }));
    let (code, text, _) = stderr;
    assert_eq!(code, 0);
    assert!(text.starts_with("# ecg, 100 Hz, mV SIMULATED\nnumber,value\n0,0\n1,0.005\n"), "{text}");
    assert_eq!(text.lines().count(), 202);
}

#[tokio::test]
async fn interrupting_a_waveform_stops_it_on_the_device() {
    let clinic = Clinic::open().await;
    let mut device = clinic.pair("W001", &[]).await;
    let watching = clinic.start(&["waveform", "--wearable", "W001", "--signal", "ecg", "--seconds", "600"]);
    let request = |seconds| Instruction::Waveform(WaveformRequest { signal: Signal::ECG, seconds });
    assert_eq!(device.instruction().await, request(600));
    let pid = watching.id().unwrap().to_string();
    assert!(Command::new("sh").args(["-c", &format!("kill -INT {pid}")]).status().await.unwrap().success());
    assert_eq!(device.instruction().await, request(0));
    let (code, _, stderr) = command_output(watching).await;
    assert_eq!(
        (code, stderr.contains("stopped; missing: everything: no samples arrived")),
        (3, true),
        "{stderr}"
    );
}

#[tokio::test]
async fn waveform_with_a_gap_reports_the_missing_samples() {
    let clinic = Clinic::open().await;
    let mut device = clinic.pair("W001", &[]).await;
    let ask = ["waveform", "--wearable", "W001", "--signal", "ppg-red", "--seconds", "2", "--json"];
    let (_, stderr) =
        tokio::join!(device.instruction_then_waves(&[(0, 100), (150, 50)]), clinic.run_command(&ask, ""));
    let (code, text, _) = stderr;
    assert_eq!(code, 3);
    let last: serde_json::Value = serde_json::from_str(text.lines().last().unwrap()).unwrap();
    assert_eq!(last, json!({ "complete": false, "missing": ["samples 100 to 149"] }));
    let (_, stderr) = tokio::join!(device.instruction_then_waves(&[(0, 0)]), clinic.run_command(&ask, ""));
    assert!((stderr.0, stderr.2.contains("the device has no ppg-red now")) == (1, true), "{stderr:?}");
    drop(device);
    clinic.wait_until_gone().await;
    assert!(clinic.run_command(&ask, "").await.2.contains("W001 is not connected"));
}

#[tokio::test]
async fn unrequested_waveform_is_dropped_and_reported_once() {
    let clinic = Clinic::open().await;
    let mut device = clinic.pair("W001", &[]).await;
    let mut events = clinic.watch();
    for first in [0, 100, 200] {
        device.wave(Signal::ECG, first, 100);
    }
    device.settle().await;
    let ask = ["waveform", "--wearable", "W001", "--signal", "ppg-red", "--seconds", "2"];
    let (_, stderr) = tokio::join!(device.instruction_then_waves(&[(0, 200)]), clinic.run_command(&ask, ""));
    assert_eq!(stderr.0, 0, "the requested waveform must be shown: {}", stderr.2);
    // Request one second of waveform but send ten; the gateway must forward at most five seconds.
    let asked = tokio::join!(device.instruction(), clinic.ask_waveform("ppg-infrared", 1)).0;
    assert!(matches!(asked, Instruction::Waveform(_)));
    for first in 0..10 {
        device.wave(Signal::PPG_INFRARED, first * 100, 100);
    }
    device.settle().await;
    let mut shown = Vec::new();
    while let Ok(event) = events.try_recv() {
        if let WardEvent::Waveform { signal, .. } = event {
            shown.push(signal);
        }
    }
    assert!(!shown.contains(&"ecg".to_owned()));
    assert_eq!(shown.iter().filter(|signal| *signal == "ppg-infrared").count(), 5);
    let refusals = clinic.json(&["refusals"]).await;
    assert_eq!(refusals.as_array().unwrap().len(), 1, "{refusals}");
    assert!(refusals[0]["reason"].as_str().unwrap().contains("this signal was not requested"), "{refusals}");
}

#[tokio::test]
async fn firmware_is_offered_and_served_to_compatible_devices() {
    let clinic = Clinic::open().await;
    let mut device = clinic.pair("W001", &[]).await;
    device.send(&FromClient::Status(&status(1)));
    device.settle().await;
    let body: Vec<u8> = (0..2_500_u32).map(|n| u8::try_from(n % 251).unwrap()).collect();
    let file = clinic.image(&body, BOARD, 2);
    let published = clinic.json(&["firmware", "publish", &file, "--key", &clinic.maker()]).await;
    assert_eq!((&published["version"], &published["verified"]), (&json!(2), &json!(true)));
    assert_eq!((&published["offered"], &published["not_connected"]), (&json!(1), &json!(0)));
    let Instruction::Offer(offer) = device.instruction().await else { panic!("expected a firmware offer") };
    assert_eq!(Header::parse(&offer.header).unwrap().version(), 2);
    let mut fetched = Vec::new();
    while fetched.len() < body.len() {
        let offset = u32::try_from(fetched.len()).unwrap();
        device.send(&FromClient::FirmwareRequest(FirmwareRequest {
            image: offer.image,
            offset,
            length: 1_024,
        }));
        let Instruction::Chunk(chunk) = device.instruction().await else {
            panic!("expected a firmware chunk")
        };
        assert_eq!((chunk.image, chunk.offset), (offer.image, offset));
        fetched.extend(chunk.bytes);
    }
    assert_eq!(fetched, body);
    let refused = FirmwareStatus {
        state: UpdateState::REFUSED,
        version: 2,
        received: 2_500,
        length: 2_500,
        refusal: Some(Unfit::OTHER_MAKER),
    };
    device.send(&FromClient::FirmwareStatus(refused));
    device.settle().await;
    let update = &clinic.json(&["wearables"]).await[0]["status"]["update"];
    assert_eq!((&update["state"], &update["version"]), (&json!("refused"), &json!(2)));
    assert_eq!(update["refusal"], json!(Unfit::OTHER_MAKER.to_string()));
    assert!(clinic.run_command(&["wearables", "--wide"], "").await.1.contains("v2 refused"));

    // An image is offered once per session, and never to a device that already runs it or has other hardware.
    device.send(&FromClient::Status(&status(1)));
    device.settle().await;
    let mut device = clinic.log_in_again(device).await;
    device.send(&FromClient::Status(&status(2)));
    device.settle().await;
    let mut other = status(1);
    other.firmware.hardware = "other".parse().unwrap();
    device.send(&FromClient::Status(&other));
    device.settle().await;

    let image = offer.image.to_string();
    assert_eq!(clinic.json(&["firmware", "list"]).await.as_array().unwrap().len(), 1);
    assert!(
        clinic.run_command(&["firmware", "withdraw", "2"], "").await.2.contains(&format!("is image {image}"))
    );
    assert_eq!(clinic.run_command(&["firmware", "withdraw", &image], "").await.0, 0);
    device.send(&FromClient::FirmwareRequest(FirmwareRequest { image: offer.image, offset: 0, length: 1 }));
    let Instruction::Chunk(chunk) = device.instruction().await else { panic!("expected a firmware chunk") };
    assert_eq!(chunk.bytes, [0; 0], "a withdrawn image must not be served");
    assert!(clinic.run_command(&["firmware", "withdraw", &image], "").await.2.contains("no image"));
    device.send(&FromClient::Status(&status(1)));
    device.send(&FromClient::FirmwareStatus(refused));
    device.settle().await;
    assert_eq!(clinic.json(&["wearables"]).await[0]["update_withdrawn"], true);
    assert!(!clinic.run_command(&["wearables", "--wide"], "").await.1.contains("v2 refused"));
    clinic.json(&["firmware", "publish", &file, "--only", "W001"]).await;
    assert_eq!(
        clinic.json(&["wearables"]).await[0].get("update_withdrawn"),
        None,
        "a trial counts as published"
    );
}

#[tokio::test]
async fn firmware_is_served_only_to_eligible_devices() {
    let clinic = Clinic::open().await;
    let mut device = clinic.pair("W001", &[]).await;
    let file = clinic.image(&[7; 99], BOARD, 2);
    let image =
        u32::try_from(clinic.json(&["firmware", "publish", &file]).await["image"].as_u64().unwrap()).unwrap();
    let mut fetch = async |reported: Option<DeviceStatus>, offered: bool| {
        if let Some(reported) = reported {
            device.send(&FromClient::Status(&reported));
        }
        if offered {
            assert!(matches!(device.instruction().await, Instruction::Offer(_)));
        }
        device.send(&FromClient::FirmwareRequest(FirmwareRequest { image, offset: 0, length: 99 }));
        let Instruction::Chunk(chunk) = device.instruction().await else {
            panic!("expected a firmware chunk")
        };
        chunk.bytes.len()
    };
    let mut other = status(1);
    other.firmware.hardware = "other".parse().unwrap();
    assert_eq!(fetch(None, false).await, 0, "the device has not reported its firmware");
    assert_eq!(fetch(Some(other), false).await, 0, "the image is for other hardware");
    assert_eq!(fetch(Some(status(2)), false).await, 0, "the device already runs this version");
    assert_eq!(fetch(Some(status(1)), true).await, 99);
}

#[tokio::test]
async fn invalid_or_wrongly_signed_images_are_not_published() {
    let clinic = Clinic::open().await;
    let good = clinic.image(&[1, 2, 3], BOARD, 7);
    let publish = |file: &str| ["firmware", "publish", file].map(str::to_owned);
    let refused = async |arguments: &[&str]| {
        let (code, _, stderr) = clinic.run_command(arguments, "").await;
        assert_eq!(code, 1, "{stderr}");
        stderr
    };
    let altered = clinic.file("altered", &[&std::fs::read(&good).unwrap()[..154], &[9][..]].concat());
    for bad in [altered, clinic.file("nonsense", b"not an image"), clinic.file("empty", b"")] {
        let arguments = publish(&bad);
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        assert!(refused(&arguments).await.contains("not published: the image"));
    }
    let stranger = clinic.file("stranger.pub", hex::encode(maker(9).verifying_key().to_bytes()).as_bytes());
    assert!(refused(&["firmware", "publish", &good, "--key", &stranger]).await.contains("maker"));
    assert_eq!(clinic.json(&["firmware", "publish", &good]).await["verified"], false, "no key was given");
    let other = clinic.image(&[9], BOARD, 7);
    assert!(refused(&["firmware", "publish", &other]).await.contains("withdraw it first"));
    assert_eq!(clinic.json(&["firmware", "list"]).await.as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn republishing_with_a_key_marks_the_image_as_verified() {
    let clinic = Clinic::open().await;
    let (file, key) = (clinic.image(&[1, 2, 3], BOARD, 7), clinic.maker());
    let publish = ["firmware", "publish", &file];
    assert_eq!(clinic.json(&publish).await["verified"], false);
    assert_eq!(clinic.json(&["firmware", "publish", &file, "--key", &key]).await["verified"], true);
    assert_eq!(clinic.json(&publish).await["verified"], true, "the image must stay verified");
    assert_eq!(clinic.json(&["firmware", "list"]).await.as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn pairing_can_deliver_wifi_credentials() {
    let clinic = Clinic::open().await;
    let pair = ["pair", "--wearable", "--patient", PATIENT, "--network", "Ward 7", "--json"];
    let (code, text, _) = clinic.run_command(&pair, "correct horse\n").await;
    assert_eq!(code, 0);
    assert!(!text.contains("horse"), "{text}");
    let offer: serde_json::Value = serde_json::from_str(&text).unwrap();
    let granted = clinic.try_pair("W001", offer["code"].as_str().unwrap()).await.unwrap();
    let network = granted.network.as_ref().unwrap();
    assert_eq!((network.ssid(), network.expose()), ("Ward 7", "correct horse"));
    let (code, _, stderr) = clinic.run_command(&pair, "short\n").await;
    assert!(code == 64 && stderr.contains("8 to 128"), "{stderr}");
}

#[tokio::test]
async fn open_network_requires_an_explicit_flag() {
    let clinic = Clinic::open().await;
    let pair = ["pair", "--wearable", "--patient", PATIENT, "--network", "Ward 7", "--json"];
    for nothing in ["", "\n", "\r\ncorrect horse\r\n"] {
        let (code, out, stderr) = clinic.run_command(&pair, nothing).await;
        assert!(code == 64 && out.is_empty() && stderr.contains("--open-network"), "{nothing:?}: {stderr}");
    }
    let open = [&pair[..], &["--open-network"]].concat();
    for (line, input, passphrase) in
        [(&open[..], "", ""), (&pair, "\u{feff}correct horse\r\n", "correct horse")]
    {
        let (code, text, stderr) = clinic.run_command(line, input).await;
        assert_eq!(code, 0, "{stderr}");
        let offer: serde_json::Value = serde_json::from_str(&text).unwrap();
        let granted = clinic.try_pair("W001", offer["code"].as_str().unwrap()).await.unwrap();
        assert_eq!(granted.network.unwrap().expose(), passphrase);
    }
}

#[tokio::test]
async fn pairing_fails_without_an_open_offer() {
    let clinic = Clinic::open().await;
    let refused = clinic.try_pair("W001", "ABC-DEF-GH2").await.err();
    assert_eq!(refused, Some(Fault::Refused(Refusal::CodeUnknown)));
    assert_eq!(clinic.json(&["wearables"]).await, json!([]));
}

#[tokio::test]
async fn bulk_pairing_codes_are_unique_and_valid() {
    let clinic = Clinic::open().await;
    let (_, text, _) = clinic
        .run_command(&["pair", "--wearable", "--patient", PATIENT, "--count", "40", "--json"], "")
        .await;
    let code = |line: &str| serde_json::from_str::<serde_json::Value>(line).unwrap()["code"].to_string();
    let mut codes: Vec<String> = text.lines().map(code).collect();
    let last = codes[39].trim_matches('"').to_owned();
    codes.sort();
    codes.dedup();
    assert_eq!(codes.len(), 40);
    assert!(clinic.try_pair("W001", &last).await.is_ok());
}
