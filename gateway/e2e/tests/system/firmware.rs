//! Over-the-air (OTA) firmware updates from signing to installation, and the images that a wearable must refuse.

use std::sync::mpsc;

use serde_json::{Value, json};

use crate::support::{Program, Proxy, Ward, json_includes, proxy::Direction, until};

/// Returns the path of a file in the test's home directory.
fn home_file(ward: &Ward, name: &str) -> String {
    ward.spot.path().join(name).to_str().unwrap().to_owned()
}

/// Signs a firmware image, first creating the manufacturer's key if necessary.
#[track_caller]
fn image(ward: &Ward, maker: &str, hardware: &str, version: u32) -> String {
    let (key, body) = (home_file(ward, maker), home_file(ward, "body"));
    if !ward.spot.path().join(maker).exists() {
        ward.spot.run("wearable", &["firmware", "keygen", "--out", &key]).assert_exit(0, &[]);
    }
    std::fs::write(&body, vec![u8::try_from(version).unwrap(); 40_000]).unwrap();
    let file = home_file(ward, &format!("{maker}-{hardware}-{version}.img"));
    let line = ["firmware", "sign", &body, "--key", &key, "--hardware", hardware];
    let more = ["--version", &version.to_string(), "--out", &file];
    ward.spot.run("wearable", &[&line[..], &more].concat()).assert_exit(0, &[]);
    file
}

/// Creates a wearable with `wearable factory` and pairs it with the gateway at this address.
#[track_caller]
fn factory_wearable(ward: &Ward, gateway: &str) -> Program {
    let (key, label) = (home_file(ward, "maker"), home_file(ward, "label.svg"));
    let line = ["factory", "--serial", "SN-1", "--key", &key, "--label", &label];
    ward.spot.run("wearable", &line).assert_exit(0, &[]);
    let code = ward.code(&["--wearable", "--patient", "P001"]);
    let line = ["--name", "SN-1", "--gateway", gateway, "--headless", "--pair", &code, "--speed", "20"];
    let wearable = ward.spot.start("wearable", &line);
    wearable.wait(&json!({"event": "session"}));
    wearable
}

#[track_caller]
fn publish(ward: &Ward, file: &str) {
    ward.cli(&["firmware", "publish", file]).assert_exit(0, &[]);
}

/// Waits until the wearable's status on the gateway matches `wanted`.
#[track_caller]
fn wait_for_status(ward: &Ward, wanted: &Value) {
    until(
        &wanted.to_string(),
        || ward.cli_json(&["wearables"]),
        |all| json_includes(&all[0]["status"], wanted),
    );
}

#[test]
fn firmware_update_completes_after_a_kill_mid_transfer() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let second = image(&ward, "maker", "vitalward-sim", 2);
    // The proxy withholds the end of the image, so that the kill always interrupts the transfer.
    let (holds, held) = mpsc::channel::<()>();
    let wire = Proxy::tampering(&ward.wearables, move |way, before, _| {
        if way == Direction::ToClient && before > 30_000 {
            held.recv().ok();
        }
    });
    let wearable = factory_wearable(&ward, &wire.address());
    let output = ward.cli(&["firmware", "publish", &second]).text();
    assert!(output.contains("may get a \"no data\" alarm"), "{output}");
    wearable.wait(&json!({"event": "update", "state": "receiving", "version": 2}));
    wearable.kill();
    drop(holds);

    let wearable = ward.wearable("SN-1", &["--speed", "20"]);
    wearable.wait(&json!({"event": "update", "state": "verified", "version": 2}));
    wearable.wait(&json!({"event": "boot", "reason": "update"}));
    wearable.wait(&json!({"event": "update", "state": "confirmed", "version": 2}));
    let devices = ward.cli_json(&["provision", "list"]);
    let device = devices.as_array().unwrap().iter().find(|device| device["name"] == "SN-1").unwrap();
    assert!(
        device["errors"].as_u64().unwrap() <= 1,
        "the restart for the update must not count as an error: {device}"
    );
    wearable.signal("TERM");
    wearable.end().assert_exit(0, &[]);

    let wearable = ward.wearable("SN-1", &["--speed", "20"]);
    wearable.wait(&json!({"event": "acknowledged"}));
    wait_for_status(&ward, &json!({"firmware_version": 2}));
    assert!(
        wearable.all(&json!({"event": "update"})).is_empty(),
        "the running version must not be offered again"
    );
}

#[test]
fn firmware_with_wrong_signer_or_hardware_is_not_installed() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    image(&ward, "maker", "lm3s6965", 9);
    let wearable = factory_wearable(&ward, &ward.wearables);
    publish(&ward, &image(&ward, "stranger", "vitalward-sim", 3));
    let refused = wearable.wait(&json!({"event": "update", "state": "refused", "version": 3}));
    assert!(refused["refusal"].as_str().unwrap().contains("another maker"), "{refused}");
    wait_for_status(&ward, &json!({"firmware_version": 1, "update": {"state": "refused", "version": 3}}));
    publish(&ward, &home_file(&ward, "maker-lm3s6965-9.img"));
    ward.cli(&["firmware", "publish", &image(&ward, "maker", "vitalward-sim", 4), "--only", "SN-1"])
        .assert_exit(0, &[]);
    assert!(ward.cli(&["firmware", "list"]).text().contains("is offered only to SN-1"));
    wearable.wait(&json!({"event": "update", "state": "confirmed", "version": 4}));
    wait_for_status(&ward, &json!({"firmware_version": 4}));
    let tried = ward.cli_json(&["firmware", "list"]).as_array().unwrap().last().unwrap()["image"].to_string();
    assert!(ward.cli(&["firmware", "withdraw", &tried]).text().contains("STILL RUNNING IT: SN-1"));
}
