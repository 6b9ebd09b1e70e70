//! Rotation of the gateway's own keys, without clients having to pair again.

use std::fs;

use serde_json::{Value, json};

use crate::{
    consultation::{interactive_patient, newly_paired, texts},
    proof::exported,
    provision_patient, provision_wearable,
    releases::{self, released},
    restore::start_restore,
    support::{
        Program, Ward,
        https::{Https, WEB, token},
        ward::wait_for_group_key,
    },
    vitals::{has_no_gap, more_acknowledgements},
};

const PINNED: [&str; 3] = ["login", "alert", "tls"];

fn rotate(ward: &Ward, names: &[&str]) {
    ward.cli_json(&[&["keys", "rotate", "--yes"], names].concat());
}

/// Returns the clients that still use an old version of the named key.
fn old_key_holders(ward: &Ward, name: &str) -> Vec<String> {
    let keys = ward.cli_json(&["keys", "list", name]);
    let holders = keys.as_array().unwrap().iter().flat_map(|key| key["held_by"].as_array().unwrap());
    holders.map(|holder| holder["client"].as_str().unwrap().to_owned()).collect()
}

/// Waits until only `clients` still use an old version of the named key.
#[track_caller]
fn wait_for_old_key_holders(ward: &Ward, name: &str, clients: &[&str]) {
    let mut seen = 0;
    while old_key_holders(ward, name) != clients {
        seen = ward.gateway().wait_until("another client to reconnect", |lines| {
            let is_back =
                |line: &&Value| line["event"] == "session" || line["event"] == "certificate_renewed";
            Some(lines.iter().filter(is_back).count()).filter(|count| *count > seen)
        });
    }
}

fn states(ward: &Ward, name: &str) -> Vec<Value> {
    ward.cli_json(&["keys", "list", name])
        .as_array()
        .unwrap()
        .iter()
        .map(|key| key["status"].clone())
        .collect()
}

/// Returns a value for each current key that changes when the key is rotated.
fn current(ward: &Ward) -> Vec<Value> {
    let keys = ward.cli_json(&["keys", "list"]);
    let current = keys.as_array().unwrap().iter().filter(|key| key["status"] == "current");
    let mark = |key: &Value| match key["name"].as_str().unwrap() {
        "group" => json!(["group", ward.cli_json(&["status"])["epoch"]]),
        "database" => json!(["database", fs::read_to_string(ward.folder().join("database.key")).unwrap()]),
        name => json!([name, key["fingerprint"], key["made"]]),
    };
    current.map(mark).collect()
}

#[track_caller]
fn assert_all_receive(ward: &Ward, text: &str, patients: &[&Program]) -> String {
    let (code, report) = ward.alert(&[text, "--wait", "60s"]);
    assert_eq!((code, &report["decrypted"]), (0, &json!(patients.len())), "{report:#}");
    patients.iter().for_each(|patient| drop(patient.wait(&json!({"event": "alert", "text": text}))));
    report["alert"].as_str().unwrap().to_owned()
}

#[track_caller]
fn assert_receipts_verify(ward: &Ward, alert: &str, key: &Value, decrypted: usize) {
    let file = exported(ward, alert);
    let verify = ["alerts", "verify", file.to_str().unwrap(), "--gateway-key", key.as_str().unwrap()];
    assert_eq!(ward.cli_json(&verify)["decrypted"], decrypted);
}

fn stop(program: Program) {
    program.signal("TERM");
    program.end().assert_exit(0, &[]);
}

#[test]
fn clients_survive_rotation_of_every_key() {
    let mut ward = Ward::open_with(&WEB);
    let stick = ward.spot.path().join("stick");
    fs::create_dir(&stick).unwrap();
    let provisioned = provision_patient::provisioned(&ward);
    let scanned = provision_wearable::provisioned(&ward, &[]);
    let (mut writer, sleeper) = (newly_paired(&ward, "P002"), newly_paired(&ward, "P003"));
    let worn = ward.pair_wearable("W002", "P002", &[]);
    more_acknowledgements(&worn, 2);
    assert_eq!(ward.cli_json(&["compact"])["done"], true);
    ward.cli_json(&["backup", stick.to_str().unwrap()]);
    ward.cli_json(&["recovery-key"]);
    writer.type_line(r#"{"say": "Before"}"#);
    writer.wait(&json!({"text": "Before", "state": "delivered"}));
    assert_all_receive(&ward, "Under the first keys", &[&provisioned, &writer, &sleeper]);
    stop(sleeper);
    ward.cli_json(&["message", "While you were away", "--to", "P003"]);
    let missed = ward.alert(&["Missed by one", "--wait", "0s"]).1["alert"].as_str().unwrap().to_owned();
    let first_alert_key = ward.cli_json(&["status"])["alert_key"].clone();
    let (https, scorer) = (Https::to(&ward), token(&ward, "scorer", "1h"));
    assert_eq!(https.post("/enter", "", &json!({"token": token(&ward, "nurse", "1h")})).0, 200);
    let scored = https.post("/predict", &scorer, &json!({})).0;
    let before = current(&ward);

    // Rotate twice, so that the offline client misses a whole generation of keys.
    for _ in 0..2 {
        rotate(&ward, &["alert", "tls", "devices", "web", "group", "samples"]);
        PINNED.iter().for_each(|name| wait_for_old_key_holders(&ward, name, &["P003"]));
        wait_for_old_key_holders(&ward, "devices", &[]);
    }
    assert_eq!(
        states(&ward, "login"),
        ["current", "old", "old"],
        "the offline client may hold either old key"
    );
    assert!(ward.cli(&["keys", "list"]).text().contains("P003's app"));
    assert_eq!(https.curl("/me", "", &[]).0, 401, "rotation must end all browser sessions");
    assert!(scored != 401 && https.post("/predict", &scorer, &json!({})).0 == scored);

    let sleeper = interactive_patient(&ward, "P003", &[]);
    sleeper.wait(&json!({"event": "alert", "text": "Missed by one"}));
    sleeper.wait(&json!({"text": "While you were away"}));
    PINNED.iter().for_each(|name| wait_for_old_key_holders(&ward, name, &[]));
    writer.type_line(r#"{"say": "After"}"#);
    ward.cli_json(&["message", "Read both", "--to", "P002"]);
    writer.wait(&json!({"text": "After", "state": "delivered"}));
    writer.wait(&json!({"text": "Read both"}));

    let words = ward.cli_json(&["keys", "rotate", "recovery", "--yes"])["words"].as_str().unwrap().to_owned();
    stop(ward.take_gateway());
    ward.cli(&["keys", "rotate", "database"]).assert_exit(0, &[]);
    ward.start();
    let after = current(&ward);
    assert!(before.len() == 9 && before.iter().all(|key| !after.contains(key)), "{before:#?} {after:#?}");
    for name in ["login", "alert", "tls", "devices"] {
        assert_eq!(states(&ward, name), ["current", "retired", "retired"], "{name}");
    }
    let patients = [&provisioned, &writer, &sleeper];
    let later = assert_all_receive(&ward, "Under the third keys", &patients);
    assert_receipts_verify(&ward, &later, &ward.cli_json(&["status"])["alert_key"], 3);
    assert_receipts_verify(&ward, &missed, &first_alert_key, 3);
    for (wearable, patient) in [(&scanned, "P001"), (&worn, "P002")] {
        more_acknowledgements(wearable, 2);
        has_no_gap(&ward.cli_json(&["vitals", patient, "--last", "100000"]));
    }

    // After a restore, the gateway has the new keys and the client keeps messages received under the old ones.
    ward.cli_json(&["backup", "--now"]);
    ward.take_gateway().kill();
    stop(writer);
    fs::remove_dir_all(ward.folder()).unwrap();
    start_restore(&ward, &words, &[]).end().assert_exit(0, &[]);
    ward.start();
    let writer = interactive_patient(&ward, "P002", &[]);
    writer.wait(&json!({"text": "Read both"}));
    assert_all_receive(&ward, "After the restore", &[&provisioned, &writer, &sleeper]);
    more_acknowledgements(&worn, 2);
    assert_eq!(texts(&ward.cli_json(&["messages", "P002"])).len(), 3);
    let kept = fs::read_dir(ward.spot.path().join("patient-P002")).unwrap().flatten();
    assert_eq!(
        kept.filter(|file| file.file_name().to_string_lossy().starts_with("conversation-")).count(),
        1
    );
    assert!(ward.gateway().all(&json!({"event": "pairing"})).is_empty());
}

#[test]
fn updated_clients_reject_a_gateway_with_stolen_old_keys() {
    let mut ward = Ward::open();
    let (patient, wearable) = (ward.pair("P001", &[]), ward.pair_wearable("W001", "P001", &[]));
    stop(ward.take_gateway());
    let (own, stolen) = (ward.folder(), ward.spot.path().join("stolen"));
    ward.spot.run("cp", &["-a", own.to_str().unwrap(), stolen.to_str().unwrap()]).assert_exit(0, &[]);
    ward.start();
    rotate(&ward, &["login"]);
    wait_for_old_key_holders(&ward, "login", &[]);
    assert_eq!(states(&ward, "alert"), ["current"], "rotating the login key must not change the alert key");

    ward.take_gateway().kill();
    fs::remove_dir_all(&own).unwrap();
    fs::rename(stolen, own).unwrap();
    ward.start();
    for client in [patient, wearable] {
        client.wait(&json!({"event": "refused"}));
    }
    assert!(ward.gateway().all(&json!({"event": "session"})).is_empty());
}

#[test]
fn rotation_is_refused_while_the_backup_fails() {
    let ward = Ward::open();
    let stick = ward.spot.path().join("stick");
    fs::create_dir(&stick).unwrap();
    ward.cli_json(&["backup", stick.to_str().unwrap()]);
    fs::rename(&stick, stick.with_file_name("pulled out")).unwrap();
    ward.cli(&["keys", "rotate", "login", "--yes"])
        .assert_exit(1, &["no key was changed", "--without-backup"]);
    assert_eq!(states(&ward, "login"), ["current"]);
    let forced = ward.cli(&["keys", "rotate", "login", "--yes", "--without-backup"]);
    assert!(forced.code != Some(0) && format!("{forced:?}").contains("gateway backup --now"), "{forced:?}");
    assert_eq!(states(&ward, "login"), ["current", "retired"]);
}

#[test]
fn released_clients_keep_old_keys_until_paired_again() {
    for release in releases::named(releases::FIRST) {
        let mut ward = Ward::open();
        let pair = |ward: &Ward, id: &str| {
            let code = ward.code(&["--patient", id]);
            let patient =
                released(ward, &release, "patient", &ward.patient_line(id, &["--pair", &code, "--create"]));
            wait_for_group_key(&patient);
            patient
        };
        let (old, new) = (pair(&ward, "P001"), ward.pair("P002", &[]));
        let code = ward.code(&["--wearable", "--patient", "P001"]);
        let line =
            ["--name", "W001", "--gateway", &ward.wearables, "--headless", "--pair", &code, "--create"];
        let wearable = released(&ward, &release, "wearable", &line);
        more_acknowledgements(&wearable, 1);

        rotate(&ward, &["alert", "tls"]);
        wait_for_old_key_holders(&ward, "alert", &["P001", "W001"]);
        assert_eq!(old_key_holders(&ward, "tls"), ["P001"]);
        let list = ward.cli(&["keys", "list"]).text();
        assert!(list.contains("P001's wearable W001") && list.contains("update its program"), "{list}");
        ward.crash_and_restart();
        more_acknowledgements(&wearable, 2);
        // A client from an earlier release cannot request a specific TLS certificate, so even a newly paired one gets
        // the old TLS key.
        let late = pair(&ward, "P003");
        assert_eq!(
            [old_key_holders(&ward, "alert"), old_key_holders(&ward, "tls")],
            [["P001", "W001"], ["P001", "P003"]]
        );
        assert_all_receive(&ward, "All are back", &[&old, &new, &late]);
        let alert = assert_all_receive(&ward, "Two keys sign this", &[&old, &new, &late]);
        assert!(old.all(&json!({"text": "Two keys sign this"}))[0]["epoch"].is_string(), "as a broadcast");
        assert_receipts_verify(&ward, &alert, &ward.cli_json(&["status"])["alert_key"], 3);

        for client in ["P001", "P003", "W001"] {
            ward.cli_json(&["revoke", client, "--yes"]);
        }
        drop((old.end(), late.end()));
        let again = pair(&ward, "P001");
        PINNED.iter().for_each(|name| assert_eq!(states(&ward, name), ["current", "retired"], "{name}"));
        assert_all_receive(&ward, "One key signs this", &[&again, &new]);
    }
}
