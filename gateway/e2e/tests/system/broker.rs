//! Runs a real mosquitto with the configuration that `gateway broker` generates.

use std::{fs, os::unix::fs::MetadataExt};

use serde_json::json;

use crate::support::{AdjustableClock, Program, site::BrokerSetup};

const S_CLIENT: &str = "openssl s_client -connect localhost:PORT -CAfile DIR/certs/ca.crt";
/// A patient's topic, without the trailing patient number.
const TOPIC: &str = "hospital/hospital_1/ward/ward_1/patient/patient_";
/// A second loopback address stands in for the clinic's network.
const NETWORK: &str = "--network 127.0.0.2";
const DEVICE: &str = "DIR/devices/hospital_1_patient_1";

fn certificate_flags(files: &str) -> String {
    format!("-h 127.0.0.2 --cert {files}.crt --key {files}.key")
}

/// Publishes a message and returns the error output. Uses MQTT 5, because 3.1.1 does not report rejections.
fn publish_error(site: &BrokerSetup, login: &str, patient: u32) -> String {
    let line = format!(
        "mosquitto_pub -V 5 -q 1 -r -p PORT --cafile DIR/certs/ca.crt -t {TOPIC}{patient} -m x {login}"
    );
    site.run(&line).err
}

#[test]
fn broker_requires_tls_1_2_and_clients_verify_its_ca() {
    let Some(site) = BrokerSetup::open("") else { return };
    for (purpose, name) in
        [("sslserver -verify_hostname localhost -verify_ip ::1", "server"), ("sslclient", "client")]
    {
        site.run_ok(&format!(
            "openssl verify -x509_strict -purpose {purpose} -CAfile DIR/certs/ca.crt DIR/certs/{name}.crt"
        ));
    }
    for (flag, version) in [("", "New, TLSv1.3"), ("-tls1_2", "New, TLSv1.2")] {
        let output = site.run_ok(&format!("{S_CLIENT} {flag}")).text();
        assert!(output.contains(version) && output.contains("Verify return code: 0 (ok)"), "{output}");
    }
    // At its default security level, OpenSSL would reject TLS 1.1 before the broker could.
    site.run(&format!("{S_CLIENT} -tls1_1 -cipher ALL:@SECLEVEL=0"))
        .assert_exit(1, &["alert protocol version"]);
    site.wait_for_log("unsupported protocol");
    assert_eq!(site.read("mosquitto.conf").matches("\nlistener ").count(), 1);

    site.run_ok("gateway broker setup other --port PORT");
    site.run("wearable --protocol ascon --broker-dir other").assert_exit(78, &["not signed by a trusted CA"]);
}

#[test]
fn only_the_simulator_may_publish_on_loopback() {
    let Some(site) = BrokerSetup::open("") else { return };
    let login = |user: &str| format!("-u {user} -P {}", site.read(&format!("{user}.password")));
    for refused in ["", "-u simulator", "-u simulator -P wrong", &login("gateway")] {
        assert!(publish_error(&site, refused, 1).contains("Not authorized"), "{refused}");
    }
    assert_eq!(publish_error(&site, &login("simulator"), 1), "");
    let publish = format!(
        "mosquitto_pub -q 1 -p PORT --cafile DIR/certs/ca.crt -t {TOPIC}1 {} -m ",
        login("simulator")
    );
    site.run_ok(&(publish.clone() + &"x".repeat(4_096)));
    site.run(&(publish + &"x".repeat(5_000)));
    site.wait_for_log("oversize packet");
}

#[test]
fn device_certificate_allows_one_topic_until_revoked() {
    let Some(site) = BrokerSetup::open(NETWORK) else { return };
    site.run_ok(&format!("gateway broker allow DIR {TOPIC}1 {TOPIC}2"));
    site.run_ok("gateway broker setup other");
    site.reload();
    assert_ne!(publish_error(&site, "-h 127.0.0.2", 1), "");
    site.wait_for_log("did not return a certificate");
    assert_ne!(publish_error(&site, &certificate_flags("other/certs/client"), 1), "");
    site.wait_for_log("certificate verify failed");
    assert_eq!(publish_error(&site, &certificate_flags(DEVICE), 1), "");
    site.wait_for_log("u'hospital_1_patient_1'");
    assert!(
        publish_error(&site, &format!("{} -u simulator", certificate_flags(DEVICE)), 2)
            .contains("Not authorized")
    );
    assert!(publish_error(&site, "-u hospital_1_patient_1", 1).contains("Not authorized"));
    let reads = |login: &str| {
        site.run(&format!("mosquitto_sub -p PORT --cafile DIR/certs/ca.crt -t # -C 1 {login}")).text()
    };
    assert_eq!(
        [
            reads(""),
            reads(&certificate_flags("DIR/certs/client")),
            reads(&(certificate_flags(DEVICE) + " -W 1"))
        ],
        ["x", "x", ""]
    );

    site.run_ok(&format!("cp {DEVICE}.crt {DEVICE}.key ."));
    site.run_ok("gateway broker renew DIR hospital_1_patient_1");
    let mut command = site.spot.command("sh", &["-c", &format!(
        "exec mosquitto_pub -V 5 -q 1 -l -p {} --cafile config/mosquitto/certs/ca.crt -t {TOPIC}1 -i stays -k 77 {} 2>&1",
        site.port,
        certificate_flags("hospital_1_patient_1")
    )]);
    command.current_dir(site.spot.path());
    let mut connected = Program::interactive(command);
    site.wait_for_log("k77, u'hospital_1_patient_1'");
    site.run_ok("gateway broker revoke DIR hospital_1_patient_1");
    site.reload();
    connected.type_line("x");
    connected.wait_for("the authorisation error", |line| line.to_string().contains("Not authorized"));

    site.run_ok(&format!("gateway broker allow DIR {TOPIC}1"));
    site.reload();
    assert_ne!(
        publish_error(&site, &certificate_flags("hospital_1_patient_1"), 1),
        "",
        "the old certificate must stay revoked"
    );
    site.wait_for_log("certificate verify failed");
    assert_eq!(publish_error(&site, &certificate_flags(DEVICE), 1), "");
    assert_eq!(publish_error(&site, &certificate_flags("DIR/devices/hospital_1_patient_2"), 2), "");
}

#[test]
fn certificate_renewal_keeps_clients_connected() {
    let Some(site) = BrokerSetup::open(NETWORK) else { return };
    site.run_ok(&format!("gateway broker allow DIR {TOPIC}1"));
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
    site.run_ok("gateway broker renew DIR server hospital_1_patient_1");
    site.reload();
    let after = files();
    assert_eq!([0, 1, 2].map(|n| before[n] == after[n]), [true, false, false]);
    for host in ["localhost", "127.0.0.2"] {
        assert!(site.run(&S_CLIENT.replace("localhost", host)).text().contains(&after[1]), "{host}");
    }
    for (device, patient) in devices.iter().zip(["patient_1", "patient_2"]) {
        ward.wait_for_samples(patient, device.all(&json!({"event": "sent"})).len() as u64 + 3);
    }
    for program in devices.iter().chain([ward.gateway()]) {
        assert_eq!(program.all(&json!({"event": "mqtt"})).len(), 1, "no connection has ended");
    }
    site.run_ok(&format!("{remote} --samples 1"));
}

#[test]
fn queue_for_anonymous_gateway_survives_broker_restart() {
    let Some(mut site) = BrokerSetup::open("") else { return };
    let settings = site.read("gateway.toml").replace("\nuser", "\n#").replace("\npassword_file", "\n#");
    fs::write(site.file("gateway.toml"), settings).unwrap();
    let mut ward = site.ward(&[]);
    site.key(&ward, "provision");
    ward.take_gateway().kill();
    let readings = "wearable --protocol ascon --speed 200 --samples 10";
    site.run_ok(readings);
    site.stop_broker();
    site.start_broker();
    site.reload();
    site.run_ok(readings);
    ward.start();
    ward.wait_for_samples("patient_1", 20);
}

#[test]
fn repeated_setup_keeps_secrets_and_renews_certificates() {
    let mut site = BrokerSetup::set_up(NETWORK);
    for (name, own) in
        [("mosquitto.conf", "log_type all\n"), ("acl", "user own\n"), ("gateway.toml", "# own\n")]
    {
        fs::write(site.file(name), site.read(name) + own).unwrap();
    }
    let secrets =
        ["certs/ca.key", "certs/server.key", "certs/client.key", "gateway.password", "simulator.password"];
    let others = ["certs/ca.crt", "mosquitto.conf", "acl", "gateway.toml"];
    let files =
        |site: &BrokerSetup| secrets.iter().chain(&others).map(|name| site.read(name)).collect::<Vec<_>>();
    let renewed = |site: &BrokerSetup, flags: &str| {
        let output = site.run_ok(&format!("gateway broker setup DIR --json {flags}"));
        [0, 1].map(|n| output.json()["certificates"][n]["is_new"] == true)
    };
    let (before, clock) = (files(&site), AdjustableClock::new());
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
    assert_eq!(site.run_ok("gateway broker setup DIR --port 7 --json").json()["needs_restart"], true);
    assert!(site.read("gateway.toml").contains("127.0.0.1:7\""));
}

#[test]
fn harmful_broker_commands_are_refused_with_a_remedy() {
    let site = BrokerSetup::set_up("");
    site.run_ok("mv DIR/certs/ca.key mosquitto.conf");
    for (line, code, remedy) in [
        ("setup .", 78, "will not be overwritten"),
        ("setup DIR", 78, "ca.key is missing; restore the file"),
        ("setup DIR --network 0.0.0.0", 78, "another port"),
        ("setup DIR --network 0.0.0.0:7", 78, "add --name"),
        ("renew nowhere", 78, "first: gateway broker setup"),
        ("revoke DIR ../certs/ca", 78, "has no certificate here"),
        ("allow DIR hospital/h/ward/+/patient/p", 64, "full topic"),
    ] {
        site.run(&format!("gateway broker {line}")).assert_exit(code, &[remedy]);
    }
}
