//! Provisioning, rotation, revocation and transfer of MQTT monitors' keys.

use std::{fs, os::unix::fs::PermissionsExt};

use hospital::{Bed, keyfile};
use serde_json::json;

use crate::support::{
    Ward,
    hospital::{Device, Hospital, key_file, vitals},
};

/// Runs a `gateway keys` command and returns the device with the key that it printed.
fn rekeyed(ward: &Ward, device: &Device, arguments: &[&str]) -> Device {
    let keys = keyfile::parse(&ward.cli_json(&[&["keys"], arguments, &[device.name()]].concat()).to_string())
        .unwrap();
    Device { key: keys[&device.bed.device].key.clone(), ..device.clone() }
}

#[test]
fn stolen_key_works_for_one_device_until_revoked() {
    let (robbed, other) = (Device::new(1), Device::new(2));
    let Some(mut hospital) = Hospital::open(&[&robbed, &other], "", &[]) else { return };
    hospital.publish_and_expect_stored("patient_1", robbed.sealed(&vitals(70)));
    let thief = |bed: Bed| Device { bed, key: robbed.key.clone() }.sealed(&vitals(40));
    hospital.publish_and_expect_dropped("auth_failed", thief(other.bed.clone()));
    hospital.publish_and_expect_dropped(
        "mismatch",
        thief(Bed::new("hospital_1_patient", "ward_1", "1").unwrap()),
    );

    hospital.ward.cli_json(&["observe", "patient_1", "--bp", "60/30"]);
    let revoked = hospital.ward.cli(&["keys", "revoke", robbed.name(), "--json"]);
    revoked.assert_exit(0, &["patient_1: ACTIVE ALARM"]);
    assert_eq!(revoked.json()[0]["status"], "revoked");
    hospital.publish_and_expect_dropped("revoked", robbed.sealed(&vitals(40)));
    hospital.ward.wait_for_journal(&json!({"event": "key", "step": "revoked", "device": robbed.name()}));
    hospital.publish_and_expect_stored("patient_2", other.sealed(&vitals(70)));

    // The configured key file still lists the key as active; neither a restart nor an import may revive it.
    hospital.ward.crash_and_restart();
    let file = hospital.broker.spot.path().join("device_keys.json");
    assert_eq!(
        hospital.ward.cli_json(&["keys", "import", file.to_str().unwrap()])["outdated"],
        json!([robbed.name()])
    );
    hospital.publish_and_expect_dropped("revoked", robbed.sealed(&vitals(40)));
    let mended = rekeyed(&hospital.ward, &robbed, &["provision"]);
    hospital.publish_and_expect_dropped("auth_failed", robbed.sealed(&vitals(40)));
    hospital.publish_and_expect_stored("patient_1", mended.sealed(&vitals(71)));
}

#[test]
fn rotated_key_is_accepted_only_during_its_grace_period() {
    let first = Device::new(1);
    let Some(mut hospital) = Hospital::open(&[&first], "", &[]) else { return };
    let before = first.sealed(&vitals(70));
    hospital.publish_and_expect_stored("patient_1", before.clone());
    let second = rekeyed(&hospital.ward, &first, &["rotate"]);
    hospital.ward.crash_and_restart();
    hospital.publish_and_expect_stored("patient_1", first.sealed(&vitals(71)));
    hospital.publish_and_expect_dropped("replay", before);
    assert!(
        hospital.ward.cli(&["keys", "list"]).text().contains("has not used its new key; old key valid until")
    );
    hospital.ward.cli(&["keys", "rotate", first.name()]).assert_exit(1, &["still uses its previous key"]);
    hospital.publish_and_expect_stored("patient_1", second.sealed(&vitals(72)));
    let [waited, overtaken] = [72, 40].map(|rate| second.sealed(&vitals(rate)));

    let third = rekeyed(&hospital.ward, &first, &["rotate", "--grace", "1ms"]);
    hospital.publish_and_expect_stored("patient_1", waited);
    hospital.publish_and_expect_dropped("expired_key", second.sealed(&vitals(40)));
    hospital.publish_and_expect_stored("patient_1", third.sealed(&vitals(73)));
    hospital.ward.crash_and_restart();
    hospital.publish_and_expect_dropped("expired_key", overtaken);
    hospital.publish_and_expect_dropped("auth_failed", first.sealed(&vitals(40)));
    hospital.ward.cli(&["keys", "rotate", first.name(), "--grace", "25h"]).assert_exit(64, &["at most"]);
}

#[test]
fn keys_transfer_between_gateways_through_a_private_file() {
    let (ward, other) = (Ward::open(), Ward::open());
    let path = ward.spot.path().join("backend_keys.json");
    let file = path.to_str().unwrap();
    ward.cli(&["keys", "provision", "h_1", "--out", "/nowhere/keys.json"]).assert_exit(64, &["/nowhere"]);
    ward.cli_json(&["keys", "provision", "h_1", "h_2", "--out", file]);
    ward.cli(&["keys", "provision", "h_3", "h_2"]).assert_exit(1, &["h_2 has a key already"]);
    ward.cli_json(&["keys", "provision", "h_3", "--out", file]);
    assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(other.cli_json(&["keys", "import", file])["added"], json!(["h_1", "h_2", "h_3"]));
    let all = ward.cli_json(&["keys", "export"]);
    assert_eq!(other.cli_json(&["keys", "export"]), all);
    ward.wait_for_journal(&json!({"event": "key", "step": "exported", "device": "h_1"}));
    for arguments in [&["keys", "list"][..], &["journal"], &["status"]] {
        assert!(!ward.cli_json(arguments).to_string().contains(all["h_1"]["key"].as_str().unwrap()));
    }

    ward.cli_json(&["keys", "revoke", "h_1"]);
    ward.cli_json(&["keys", "rotate", "h_2"]);
    ward.cli_json(&["keys", "export", "--out", file]);
    let again = other.cli_json(&["keys", "import", file]);
    assert_eq!(json!([again["revoked"], again["rotated"], again["unchanged"]]), json!([["h_1"], ["h_2"], 1]));

    fs::write(
        file,
        json!({"h_3": {"key": "5d1e9b40c7f2a8036e4bd9215fa07c83", "created_at": "2020-01-01T00:00:00Z"}})
            .to_string(),
    )
    .unwrap();
    assert_eq!(other.cli_json(&["keys", "import", file])["outdated"], json!(["h_3"]));

    let twin = Device {
        key: keyfile::parse(&all.to_string()).unwrap().pop_first().unwrap().1.key,
        ..Device::new(2)
    };
    fs::write(file, key_file(&[&Device::new(1), &twin])).unwrap();
    other.cli(&["keys", "import", file]).assert_exit(64, &["would share a key with h_1"]);
    assert_eq!(
        other.cli_json(&["keys", "export"]).as_object().unwrap().len(),
        3,
        "a failed import must add no keys"
    );
}
