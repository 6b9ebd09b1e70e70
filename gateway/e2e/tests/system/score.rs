//! Observations and the NEWS2 early warning score.

use serde_json::json;

use crate::support::Ward;

#[test]
fn observations_and_news2_survive_a_crash() {
    let mut ward = Ward::open();
    ward.cli_json(&["patient", "add", "Patient A"]);
    let score = ward
        .cli_json(&["observe", "P001", "--bp", "105/70", "--acvpu", "a", "--oxygen", "no", "--temp", "38,2"]);
    assert_eq!((&score["total"], &score["risk"]), (&json!(null), &json!("incomplete")), "{score}");
    assert_eq!(score["missing"], json!(["respiration", "spo2", "pulse"]));
    let score = ward.cli_json(&["observe", "P001", "--rr", "22", "--spo2", "93", "--pulse", "112"]);
    assert_eq!((&score["total"], &score["risk"]), (&json!(8), &json!("high")), "{score}");
    ward.crash_and_restart();
    let again = ward.cli_json(&["news2", "P001"]);
    assert_eq!((&again["total"], &again["parts"][3]["value"]), (&json!(8), &json!("105 mmHg")), "{again}");
    ward.cli(&["observe", "P001", "--bp", "80/120"]).assert_exit(64, &["the higher number first"]);
}

#[test]
fn withdrawn_observation_is_marked_in_every_export() {
    let ward = Ward::open();
    ward.cli_json(&["patient", "add", "Ada Quokka"]);
    ward.cli_json(&["observe", "P001", "--bp", "70/40"]);
    ward.cli(&["observe", "P001", "--withdraw", "1", "--bp", "120/80"]).assert_exit(64, &[]);
    assert_eq!(ward.cli_json(&["observe", "P001", "--withdraw", "1"])["shown"], 0);
    assert!(ward.cli(&["news2", "P001"]).text().contains("WITHDRAWN by"));
    for (format, mark) in
        [("html", "A MISTAKE"), ("csv", "A MISTAKE"), ("jsonl", "withdrawn_by"), ("fhir", "entered-in-error")]
    {
        let file = ward.spot.path().join(format);
        ward.cli_json(&["export", "P001", "--format", format, "--out", file.to_str().unwrap()]);
        assert!(
            String::from_utf8_lossy(&std::fs::read(file).unwrap()).replace('\0', "").contains(mark),
            "{format}"
        );
    }
}
