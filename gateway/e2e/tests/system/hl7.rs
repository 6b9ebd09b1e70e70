//! HL7 monitors with other people's tools: python-hl7 sends, and hl7apy validates the acknowledgements.

use std::{fs, process::Command};

use serde_json::{Value, json};

use crate::{
    channels::settings,
    support::{TestHost, Ward},
};

const SHOCK: &str = "MSH|^~\\&|Monitor|Ward|||20200101080000||ORU^R01|7|P|VERSION\nPID|||42\nPV1||I|A^^1\nOBR|1\n\
                     OBX|1|NM|150021^SYS^MDC||60|266016^^MDC|||||R\nOBX|2|NM|150022^DIA^MDC||30|266016^^MDC|||||R\n\
                     OBX|3|NM|150364^Temp^MDC||310|K|||||R\nOBX|4|NM|150087^CVP^MDC||9|mmHg|||||R\n";
const PEER: &str = "[[hl7.peer]]\nname = 'ward'\naddress = '127.0.0.1'\n";

fn ward(spot: TestHost, more: &str) -> Ward {
    let settings = settings(&spot, &format!("[hl7]\nlisten = '127.0.0.1:0'\n{more}"));
    Ward::launched(spot, &["env"], &["--config", &settings])
}

#[track_caller]
fn assert_prints(output: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| output.contains(part)), "{parts:?} in {output}");
}

/// A Python that has both libraries.
fn python() -> Option<String> {
    prerequisites::python("hl7, hl7apy")
}

/// Sends messages, and returns the MSA segment of each valid acknowledgement.
fn send(python: &str, ward: &Ward, messages: &str, tls: &[&str]) -> String {
    let (file, status) = (ward.spot.path().join("messages.hl7"), ward.cli_json(&["status"]));
    fs::write(&file, messages).unwrap();
    let port = status["hl7"]["listen"].as_str().unwrap().rsplit(':').next().unwrap();
    let mut command = Command::new(python);
    command
        .current_dir(ward.spot.path())
        .args(["-c", include_str!("support/mllp.py"), port])
        .arg(file)
        .args(tls);
    let output = command.output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn cuff_pressure_from_mllp_send_rings_the_ward_and_survives_a_kill() {
    let Some(python) = python() else { return };
    let mut ward = ward(TestHost::new(), PEER);
    ward.cli_json(&["patient", "add", "Patient A", "--room", "1"]);
    let versions =
        ["2.3", "2.3.1", "2.4", "2.5.1", "2.6", "2.7"].map(|version| SHOCK.replace("VERSION", version));
    let answers =
        send(&python, &ward, &(versions.concat() + &versions.concat().replace("ORU^R01", "ADT^A01")), &[]);
    assert_eq!(
        [answers.matches("MSA|AE|7").count(), answers.matches("MSA|AR|7").count()],
        [6, 6],
        "{answers}"
    );
    assert!(answers.contains("A-1 is not assigned") && answers.contains("ADT is not supported"), "{answers}");
    assert_prints(
        &ward.cli(&["hl7", "list"]).text(),
        &["UNASSIGNED", "insecure link", "behind", "\"K\"", "MDC 150087 (CVP)"],
    );

    ward.cli_json(&["hl7", "assign", "A-1", "P001"]);
    for _ in 0..2 {
        assert_eq!(send(&python, &ward, &versions[4], &[]), "MSA|AA|7\n");
        ward.crash_and_restart();
        let alarms = ward.cli_json(&["alarms"]);
        let is_shock = |alarm: &Value| alarm["condition"] == "systolic_low" && alarm["priority"] == "high";
        assert!(alarms.as_array().unwrap().iter().any(is_shock), "{alarms}");
        assert_eq!(ward.cli_json(&["vitals", "P001"]).as_array().unwrap().len(), 2);
    }
}

#[test]
fn only_listed_peers_with_their_certificate_may_send() {
    let Some(python) = python() else { return };
    let (spot, message) = (TestHost::new(), SHOCK.replace("VERSION", "2.6"));
    for name in ["gateway", "monitor", "other"] {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        fs::write(
            spot.path().join(format!("{name}.pem")),
            made.cert.pem() + &made.signing_key.serialize_pem(),
        )
        .unwrap();
    }
    let secure = ward(
        spot,
        &format!("certificate = 'gateway.pem'\ncertificate_key = 'gateway.pem'\n{PEER}ca = 'monitor.pem'"),
    );
    assert!(send(&python, &secure, &message, &["monitor.pem"]).starts_with("MSA|AE|7"));
    assert_eq!(secure.cli_json(&["hl7", "list"])[0]["insecure"], false);
    let unlisted = ward(TestHost::new(), &PEER.replace("127.0.0.1", "127.0.0.2"));
    for (ward, tls, reason) in
        [(&secure, &["other.pem"][..], "TLS"), (&secure, &[], "TLS"), (&unlisted, &[], "no [[hl7.peer]]")]
    {
        assert!(!send(&python, ward, &message, tls).contains("MSA|A"));
        assert!(ward.cli_json(&["status"])["hl7"]["refused"].as_str().unwrap().contains(reason));
    }
}

#[test]
fn check_explains_a_file_without_a_gateway() {
    let spot = TestHost::new();
    let file = spot.path().join("message.hl7").display().to_string();
    fs::write(&file, SHOCK.replace("150022^DIA^MDC", "NIBP_D")).unwrap();
    assert_prints(
        &spot.run("gateway", &["hl7", "check", &file]).text(),
        &["systolic pressure", "REFUSED Temp", "CVP"],
    );
    let output = spot.run("gateway", &["hl7", "check", &file, "--code", "NIBP_D=150022", "--json"]);
    let value = &output.json()[0]["beds"][0]["values"][1];
    assert_eq!(
        json!([value["name"], value["value"], value["unit"]]),
        json!(["diastolic pressure", 30.0, "mm[Hg]"])
    );
    fs::write(&file, "no message").unwrap();
    spot.run("gateway", &["hl7", "check", &file]).assert_exit(64, &["not an HL7 v2 message"]);
}
