//! Runs a real mosquitto with the configuration that `gateway broker` generates.

use std::{fs, os::unix::fs::MetadataExt};

use serde_json::json;

use crate::support::{Program, SetClock, site::Site};

const S_CLIENT: &str = "openssl s_client -connect localhost:PORT -CAfile DIR/certs/ca.crt";
/// A patient's topic, without the trailing patient number.
const TOPIC: &str = "hospital/hospital_1/ward/ward_1/patient/patient_";
/// A second loopback address stands in for the clinic's network.
const NETWORK: &str = "--network 127.0.0.2";
const DEVICE: &str = "DIR/devices/hospital_1_patient_1";

fn holding(files: &str) -> String {
    format!("-h 127.0.0.2 --cert {files}.crt --key {files}.key")
}

/// Publishes a message and returns the error output. Uses MQTT 5, because 3.1.1 does not report rejections.
fn objection(site: &Site, login: &str, patient: u32) -> String {
    let line = format!(
        "mosquitto_pub -V 5 -q 1 -r -p PORT --cafile DIR/certs/ca.crt -t {TOPIC}{patient} -m x {login}"
    );
    site.run(&line).err
}

#[test]
fn broker_requires_tls_1_2_and_clients_verify_its_ca() {
    let Some(site) = Site::open("") else { return };
    for (purpose, name) in
        [("sslserver -verify_hostname localhost -verify_ip ::1", "server"), ("sslclient", "client")]
    {
        site.does(&format!(
            "openssl verify -x509_strict -purpose {purpose} -CAfile DIR/certs/ca.crt DIR/certs/{name}.crt"
        ));
    }
    for (flag, version) in [("", "New, TLSv1.3"), ("-tls1_2", "New, TLSv1.2")] {
        let said = site.does(&format!("{S_CLIENT} {flag}")).text();
        assert!(said.contains(version) && said.contains("Verify return code: 0 (ok)"), "{said}");
    }
    // At its default security level, OpenSSL would reject TLS 1.1 before the broker could.
    site.run(&format!("{S_CLIENT} -tls1_1 -cipher ALL:@SECLEVEL=0")).ended(1, &["alert protocol version"]);
    site.logs("unsupported protocol");
    assert_eq!(site.read("mosquitto.conf").matches("\nlistener ").count(), 1);

    site.does("gateway broker setup other --port PORT");
    site.run("wearable --protocol ascon --broker-dir other").ended(78, &["not signed by a trusted CA"]);
}

#[test]
fn only_the_simulator_may_publish_on_loopback() {
    let Some(site) = Site::open("") else { return };
    let login = |user: &str| format!("-u {user} -P {}", site.read(&format!("{user}.password")));
    for refused in ["", "-u simulator", "-u simulator -P wrong", &login("gateway")] {
        assert!(objection(&site, refused, 1).contains("Not authorized"), "{refused}");
    }
    assert_eq!(objection(&site, &login("simulator"), 1), "");
    let publish = format!(
        "mosquitto_pub -q 1 -p PORT --cafile DIR/certs/ca.crt -t {TOPIC}1 {} -m ",
        login("simulator")
    );
    site.does(&(publish.clone() + &"x".repeat(4_096)));
    site.run(&(publish + &"x".repeat(5_000)));
    site.logs("oversize packet");
}

#[test]
fn device_certificate_allows_one_topic_until_revoked() {
    let Some(site) = Site::open(NETWORK) else { return };
    site.does(&format!("gateway broker allow DIR {TOPIC}1 {TOPIC}2"));
    site.does("gateway broker setup other");
    site.reload();
    assert_ne!(objection(&site, "-h 127.0.0.2", 1), "");
    site.logs("did not return a certificate");
    assert_ne!(objection(&site, &holding("other/certs/client"), 1), "");
    site.logs("certificate verify failed");
    assert_eq!(objection(&site, &holding(DEVICE), 1), "");
    site.logs("u'hospital_1_patient_1'");
    assert!(objection(&site, &format!("{} -u simulator", holding(DEVICE)), 2).contains("Not authorized"));
    assert!(objection(&site, "-u hospital_1_patient_1", 1).contains("Not authorized"));
    let reads = |login: &str| {
        site.run(&format!("mosquitto_sub -p PORT --cafile DIR/certs/ca.crt -t # -C 1 {login}")).text()
    };
    assert_eq!(
        [reads(""), reads(&holding("DIR/certs/client")), reads(&(holding(DEVICE) + " -W 1"))],
        ["x", "x", ""]
    );

    site.does(&format!("cp {DEVICE}.crt {DEVICE}.key ."));
    site.does("gateway broker renew DIR hospital_1_patient_1");
    let mut command = site.spot.command("sh", &["-c", &format!(
        "exec mosquitto_pub -V 5 -q 1 -l -p {} --cafile config/mosquitto/certs/ca.crt -t {TOPIC}1 -i stays -k 77 {} 2>&1",
        site.port,
        holding("hospital_1_patient_1")
    )]);
    command.current_dir(site.spot.path());
    let mut connected = Program::attended(command);
    site.logs("k77, u'hospital_1_patient_1'");
    site.does("gateway broker revoke DIR hospital_1_patient_1");
    site.reload();
    connected.types("x");
    connected.wait_for("the authorisation error", |line| line.to_string().contains("Not authorized"));

    site.does(&format!("gateway broker allow DIR {TOPIC}1"));
    site.reload();
    assert_ne!(
        objection(&site, &holding("hospital_1_patient_1"), 1),
        "",
        "the old certificate must stay revoked"
    );
    site.logs("certificate verify failed");
    assert_eq!(objection(&site, &holding(DEVICE), 1), "");
    assert_eq!(objection(&site, &holding("DIR/devices/hospital_1_patient_2"), 2), "");
}

#[test]
fn certificate_renewal_keeps_clients_connected() {
    let Some(site) = Site::open(NETWORK) else { return };
    site.does(&format!("gateway broker allow DIR {TOPIC}1"));
    site.reload();
    let remote = format!(
        "wearable --protocol ascon --speed 10 --broker mqtts://127.0.0.2:PORT --ca DIR/certs/ca.crt \
         --keys DIR/device_keys.json --certificate {DEVICE}.crt --certificate-key {DEVICE}.key"
    );
    let devices = [site.start(&remote), site.start("wearable --protocol ascon --speed 10 --first-patient 2")];
    for device in &devices {
        device.wait(&json!({"event": "sent"}));
    }
    // Connect the gateway through the network listener, which requires a client certificate.
    let remote_gateway = "[[mqtt]]\nbroker = 'mqtts://127.0.0.2:PORT'\nca = 'certs/ca.crt'\nsubscribe = 'hospital/#'\n\
                          keys = 'device_keys.json'\ncertificate = 'certs/client.crt'\ncertificate_key = 'certs/client.key'";
    fs::write(site.file("gateway.toml"), remote_gateway.replace("PORT", &site.port.to_string())).unwrap();
    let ward = site.ward(&[]);
    let files = || {
        ["certs/ca.crt", "certs/server.crt", "devices/hospital_1_patient_1.crt"].map(|name| site.read(name))
    };
    let before = files();
    site.does("gateway broker renew DIR server hospital_1_patient_1");
    site.reload();
    let after = files();
    assert_eq!([0, 1, 2].map(|n| before[n] == after[n]), [true, false, false]);
    for host in ["localhost", "127.0.0.2"] {
        assert!(site.run(&S_CLIENT.replace("localhost", host)).text().contains(&after[1]), "{host}");
    }
    for (device, patient) in devices.iter().zip(["patient_1", "patient_2"]) {
        ward.has_stored(patient, device.all(&json!({"event": "sent"})).len() as u64 + 3);
    }
    for program in devices.iter().chain([ward.gateway()]) {
        assert_eq!(program.all(&json!({"event": "mqtt"})).len(), 1, "no connection has ended");
    }
    site.does(&format!("{remote} --samples 1"));
}

#[test]
fn queue_for_anonymous_gateway_survives_broker_restart() {
    let Some(mut site) = Site::open("") else { return };
    let settings = site.read("gateway.toml").replace("\nuser", "\n#").replace("\npassword_file", "\n#");
    fs::write(site.file("gateway.toml"), settings).unwrap();
    let mut ward = site.ward(&[]);
    site.key(&ward, "provision");
    ward.take_gateway().kill();
    let readings = "wearable --protocol ascon --speed 200 --samples 10";
    site.does(readings);
    site.stop_broker();
    site.start_broker();
    site.reload();
    site.does(readings);
    ward.start();
    ward.has_stored("patient_1", 20);
}

#[test]
fn repeated_setup_keeps_secrets_and_renews_certificates() {
    let mut site = Site::set_up(NETWORK);
    for (name, own) in
        [("mosquitto.conf", "log_type all\n"), ("acl", "user own\n"), ("gateway.toml", "# own\n")]
    {
        fs::write(site.file(name), site.read(name) + own).unwrap();
    }
    let secrets =
        ["certs/ca.key", "certs/server.key", "certs/client.key", "gateway.password", "simulator.password"];
    let others = ["certs/ca.crt", "mosquitto.conf", "acl", "gateway.toml"];
    let files = |site: &Site| secrets.iter().chain(&others).map(|name| site.read(name)).collect::<Vec<_>>();
    let renewed = |site: &Site, flags: &str| {
        let said = site.does(&format!("gateway broker setup DIR --json {flags}"));
        [0, 1].map(|n| said.json()["certificates"][n]["is_new"] == true)
    };
    let (before, clock) = (files(&site), SetClock::new());
    assert_eq!(renewed(&site, ""), [false, false]);
    assert_eq!(renewed(&site, "--name broker.clinic"), [true, false]);
    clock.set(700 * 86_400, 0);
    site.spot = site.spot.with(&clock);
    assert_eq!(renewed(&site, ""), [true, true]);
    assert_eq!(files(&site), before);
    for name in secrets.iter().chain(&["passwords", "data"]) {
        assert_eq!(site.file(name).metadata().unwrap().mode() & 0o77, 0, "{name}");
    }
    assert!(site.read(".gitignore").ends_with("\n*\n"));
    assert_eq!(site.does("gateway broker setup DIR --port 7 --json").json()["needs_restart"], true);
    assert!(site.read("gateway.toml").contains("127.0.0.1:7\""));
}

#[test]
fn harmful_broker_commands_are_refused_with_a_remedy() {
    let site = Site::set_up("");
    site.does("mv DIR/certs/ca.key mosquitto.conf");
    for (line, code, mend) in [
        ("setup .", 78, "will not be overwritten"),
        ("setup DIR", 78, "ca.key is missing; restore it"),
        ("setup DIR --network 0.0.0.0", 78, "another port"),
        ("setup DIR --network 0.0.0.0:7", 78, "add --name"),
        ("renew nowhere", 78, "first: gateway broker setup"),
        ("revoke DIR ../certs/ca", 78, "has no certificate here"),
        ("allow DIR hospital/h/ward/+/patient/p", 64, "full topic"),
    ] {
        site.run(&format!("gateway broker {line}")).ended(code, &[mend]);
    }
}
