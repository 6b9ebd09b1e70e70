//! Exports of a patient's record with `gateway export`.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use crate::{
    consultation::{as_member, newly_paired, picture},
    releases,
    support::{Program, Ward, json_includes},
    vitals::more_acknowledgements,
};

pub(crate) const NAME: &str = "=1+1 Zoë <b>Quirinus</b>";
pub(crate) const QUESTION: &str = "@SUM(1;2) is the \"stitch\" <script>loose</script>?";
const PHONE: &str = "+4930012345";

/// Admits P001 and creates every kind of record entry. Returns the patient client, the wearable and the uploaded photo.
pub(crate) fn populate_record(ward: &Ward) -> (Program, Program, Vec<u8>) {
    ward.cli_json(&[
        "patient",
        "add",
        NAME,
        "--patient",
        "P001",
        "--room",
        "007",
        "--phone",
        PHONE,
        "--notes",
        "May 5",
    ]);
    let mut patient = newly_paired(ward, "P001");
    let wearable = ward.pair_wearable("W1", "P001", &["--speed", "20"]);
    let (wound, photo) = picture(ward, "wound.jpg", 1_000_000);
    patient.type_line(&json!({"say": QUESTION, "attach": wound}).to_string());
    ward.gateway().wait(&json!({"event": "consultation", "step": "file_came"}));
    let observed =
        "observe P001 --bp 120/80 --acvpu A --oxygen no --temp 36.6 --rr 12.5 --spo2 97 --pulse 80";
    ward.cli_json(&observed.split(' ').collect::<Vec<_>>());
    ward.cli_json(&["limits", "P001", "--hr", "35..190"]);
    assert_eq!(ward.alert(&["1/2"]).0, 0);
    patient.type_line("help");
    let called = ward.gateway().wait(&json!({"event": "alarm", "condition": "help"}));
    ward.cli_json(&["alarm", "accept", &called["alarm"].to_string()]);
    patient.type_line("over");
    ward.gateway().wait(&json!({"event": "alarm", "condition": "help", "step": "ended"}));
    // Compact in between, so that some samples are in a sealed file and others in the database.
    more_acknowledgements(&wearable, 2);
    ward.cli_json(&["compact"]);
    more_acknowledgements(&wearable, 2);
    (patient, wearable, photo)
}

pub(crate) fn exported(ward: &Ward, patient: &str, name: &str, more: &[&str]) -> PathBuf {
    let file = ward.spot.path().join(name);
    ward.cli_json(&[&["export", patient, "--out", file.to_str().unwrap()], more].concat());
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    file
}

pub(crate) fn entries(file: &Path, kind: &str) -> Vec<Value> {
    let text = fs::read_to_string(file).unwrap();
    assert!(text.ends_with("{\"entry\":\"end\"}\n"));
    text.lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap())
        .filter(|one| one["entry"] == kind)
        .collect()
}

#[track_caller]
fn has_samples(file: &Path, newest_first: &Value) {
    let (samples, wanted) = (entries(file, "sample"), newest_first.as_array().unwrap());
    assert!(!wanted.is_empty() && samples.len() == wanted.len(), "{} of {}", samples.len(), wanted.len());
    samples
        .iter()
        .zip(wanted.iter().rev())
        .for_each(|(one, wanted)| assert!(json_includes(one, wanted), "{one}\n{wanted}"));
}

#[test]
fn discharged_patient_is_exported_in_every_format() {
    let ward = Ward::open();
    let (_patient, _wearable, photo) = populate_record(&ward);
    ward.cli_json(&["patient", "discharge", "P001", "--yes"]);
    let file = exported(&ward, "p001", "record.jsonl", &[]);
    ward.wait_for_journal(&json!({"event": "record_exported", "patient": "P001", "conversation": true}));
    let score = ward.gateway().wait(&json!({"event": "observed"}))["news2"].as_u64().unwrap();
    for (kind, wanted) in [
        ("patient", json!({"id": "P001", "name": NAME, "phone": PHONE})),
        ("limits", json!({"profile": ward.cli_json(&["limits", "P001"])["profile"]})),
        ("device", json!({"name": "W1"})),
        ("device", json!({"device": null})),
        ("event", json!({"event": "patient", "step": "discharged"})),
        ("event", json!({"event": "limits"})),
        ("observation", json!({"observation": {"temperature": 36.6}, "news2": score})),
        ("alarm", json!({"condition": "help"})),
        ("alert", json!({"text": "1/2", "emergency": true, "to_all": true})),
        ("message", json!({"text": QUESTION, "state": "delivered"})),
    ] {
        assert!(
            entries(&file, kind).iter().any(|one| json_includes(one, &wanted)),
            "{wanted}: {:?}",
            entries(&file, kind)
        );
    }
    assert!(entries(&file, "alert")[0]["delivered"].is_string() && entries(&file, "left_out").is_empty());
    let pieces: String = entries(&file, "file").iter().map(|piece| piece["data"].as_str().unwrap()).collect();
    assert!(STANDARD.decode(&pieces).unwrap() == photo);
    has_samples(&file, &ward.cli_json(&["vitals", "P001", "--last", "1000000"]));

    let samples = entries(&file, "sample");
    let [since, until] = [1, samples.len() - 1].map(|at| samples[at]["time"].as_str().unwrap());
    let span = ["--since", since, "--until", until];
    has_samples(
        &exported(&ward, "P001", "span.jsonl", &span),
        &ward.cli_json(&[&["vitals", "P001"], &span[..]].concat()),
    );
    let long_ago = exported(&ward, "P001", "none", &["--until", "2020-01-01", "--format", "jsonl"]);
    for kind in ["event", "observation", "alarm", "alert", "message", "file", "sample"] {
        assert_eq!(entries(&long_ago, kind), [Value::Null; 0]);
    }

    let table = host::file::read_text(&exported(&ward, "P001", "record.CSV", &[]), 1 << 30).unwrap();
    let rows =
        table.lines().filter(|row| row.contains("\tsample\t\"W1\"\t") && row.contains("\tSIMULATED\t"));
    assert_eq!(rows.count(), samples.len());
    assert!(table.contains("file wound.jpg") && table.contains("left out"));

    let page = fs::read_to_string(exported(&ward, "P001", "record.html", &[])).unwrap();
    for part in [
        "Zoë &lt;b&gt;Quirinus",
        "&lt;script&gt;loose",
        "SIMULATED",
        "<small>NEWS2 ",
        "CALLS FOR HELP",
        "taken after",
    ] {
        assert!(page.contains(part), "{part}");
    }
    assert!(page.contains(&format!("src=\"data:image/jpeg;base64,{pieces}\"")) && !page.contains("<script"));
}

#[test]
fn bulk_export_has_one_type_per_file_and_identifiers_unique_across_gateways() {
    let systems = [(); 2].map(|()| {
        let ward = Ward::open();
        for (name, id) in [("A", "P001"), ("B", "P002")] {
            ward.cli_json(&["patient", "add", name]);
            ward.cli_json(&["observe", id, "--pulse", "83"]);
        }
        let table = ward.cli(&["patients"]).lines;
        assert!(table[1].to_string().contains("83@"), "{table:?}");
        let folder = ward.spot.path().join("bulk");
        let summary =
            ward.cli_json(&["export", "--all", "--format", "fhir-bulk", "--out", folder.to_str().unwrap()]);
        assert_eq!(summary["patient"], "P001, P002");
        let [patients, _] = ["Patient", "Observation"].map(|kind| {
            let text = fs::read_to_string(folder.join(format!("{kind}.ndjson"))).unwrap();
            let all: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
            assert!(all.len() >= 2 && all.iter().all(|one| one["resourceType"] == kind), "{text}");
            all
        });
        let identifiers = &patients[0]["identifier"];
        assert_eq!(identifiers[0], json!({"system": "urn:vitalward:patient", "value": "P001"}));
        assert!(
            identifiers[1]["value"] == "P001"
                && identifiers[1]["system"] == patients[1]["identifier"][1]["system"]
        );
        ward.cli_json(&["patient", "add", "C"]);
        ward.cli_json(&[
            "export",
            "P003",
            "--format",
            "fhir-bulk",
            "--overwrite",
            "--out",
            folder.to_str().unwrap(),
        ]);
        assert!(!folder.join("Observation.ndjson").exists(), "the earlier export's observations remain");
        identifiers[1]["system"].clone()
    });
    assert_ne!(systems[0], systems[1]);
}

#[test]
fn failed_export_neither_overwrites_nor_leaves_files() {
    let ward = Ward::open();
    let _stay = populate_record(&ward);
    let folder = ward.spot.path().join("out");
    fs::create_dir(&folder).unwrap();
    let export = |patient, name: &str, more: &[&str]| {
        ward.cli(&[&["export", patient, "--out", folder.join(name).to_str().unwrap()], more].concat())
    };
    fs::write(folder.join("a.jsonl"), "mine").unwrap();
    export("P001", "a.jsonl", &[]).assert_exit(1, &["already exists", "--overwrite"]);
    export("P001", "a.txt", &[]).assert_exit(64, &["--format"]);
    export("P001", "none/a.csv", &[]).assert_exit(1, &["directory does not exist"]);
    export("P001", "b.csv", &["--since", "1h", "--until", "2h"]).assert_exit(64, &["later than --since"]);
    export("P009", "a.jsonl", &["--overwrite"]).assert_exit(1, &["no patient P009"]);
    assert_eq!(
        (fs::read_dir(&folder).unwrap().count(), fs::read(folder.join("a.jsonl")).unwrap()),
        (1, b"mine".into())
    );
    assert!(ward.gateway().all(&json!({"event": "record_exported"})).is_empty());

    fs::write(ward.folder().join("samples/1"), "damaged").unwrap();
    let output = export("P001", "a.jsonl", &["--overwrite"]);
    assert!(
        output.code == Some(3) && output.text().contains("left out: the samples of a damaged file"),
        "{output:?}"
    );
    assert_eq!(entries(&folder.join("a.jsonl"), "left_out")[0]["damaged"], true);
    assert!(
        !entries(&folder.join("a.jsonl"), "sample").is_empty(),
        "samples after the damaged file must be exported"
    );
}

#[test]
fn export_respects_access_permissions() {
    let ward = Ward::open();
    ward.cli_json(&["patient", "add", "Ann"]);
    ward.cli_json(&["message", "Confidential", "--to", "P001"]);
    let staff =
        [("Own", "doctor"), ("Other", "doctor"), ("Office", "administrator"), ("Tools", "technician")];
    for (name, role) in staff {
        let add = ward.spot.command("gateway", &["staff", "add", name, "--role", role, "--pin", "-"]);
        Program::start(add, Some("4071\n")).end().assert_exit(0, &[]);
        if name != "Other" {
            ward.cli_json(&["access", "grant", name, "P001"]);
        }
    }
    let file = |name: &str| ward.spot.path().join(format!("{name}.jsonl"));
    let export = |name| as_member(&ward, name, &["export", "P001", "--out", file(name).to_str().unwrap()]);
    export("Own").assert_exit(0, &[]);
    assert_eq!(entries(&file("Own"), "message")[0]["text"], "Confidential");
    export("Office").assert_exit(0, &[]);
    assert!(!fs::read_to_string(file("Office")).unwrap().contains("Confidential"));
    assert_eq!(entries(&file("Office"), "left_out")[0]["why"], "Office may not read it");
    ward.wait_for_journal(
        &json!({"event": "record_exported", "conversation": false, "by": {"person": "Office"}}),
    );
    export("Other").assert_exit(1, &["Other has no access to P001"]);
    export("Tools").assert_exit(1, &["may only be done by"]);
    ward.wait_for_journal(
        &json!({"event": "access", "step": "refused", "verb": "export", "by": {"person": "Other"}}),
    );
    as_member(&ward, "Own", &["erase", "P001", "--yes"])
        .assert_exit(1, &["may only be done by: administrator"]);
}

/// Starts the current gateway on a release's data and waits for the migration to finish.
pub(crate) fn upgraded(release: &Path) -> Ward {
    let ward = Ward::launched(releases::unpacked(release), &[], &[]);
    ward.cli_json(&["compact"]);
    ward
}

#[test]
fn released_data_can_be_exported() {
    for release in releases::data() {
        let ward = upgraded(&release);
        let file = exported(&ward, "P001", "record.jsonl", &[]);
        has_samples(&file, &ward.cli_json(&["vitals", "P001", "--last", "1000000"]));
        assert!(!entries(&file, "alert").is_empty());
    }
}

/// Imports a CSV file into LibreOffice with a locale and all type detection enabled. Returns the sheet as XML.
fn import_into_spreadsheet(table: &Path, language: u32) -> String {
    let folder = table.with_file_name("");
    let converted = Command::new("timeout")
        .args(["120", "soffice", "--headless", "--convert-to", "fods", "--outdir"])
        .args([&folder, table])
        .arg(format!("-env:UserInstallation=file://{}office", folder.display()))
        // Filter options: tab, comma and semicolon separators (the dialog's defaults), double quotes, UTF-16, start at
        // row 1, detect special numbers, evaluate formulas.
        .arg(format!("--infilter=CSV:9/44/59,34,65535,1,,{language},false,true,false,false,false,0,true"))
        .output();
    assert!(converted.as_ref().is_ok_and(|output| output.status.success()), "{converted:?}");
    let sheet = fs::read_to_string(table.with_extension("fods")).unwrap();
    fs::remove_file(table.with_extension("fods")).unwrap();
    sheet
}

#[test]
fn csv_imports_identically_in_english_german_and_french() {
    if prerequisites::program("soffice", "apt install libreoffice-calc-nogui").is_none() {
        return;
    }
    let ward = Ward::open();
    let _stay = populate_record(&ward);
    let table = exported(&ward, "P001", "record.csv", &[]);
    let text = host::file::read_text(&table, 1 << 30).unwrap();
    let times = text.lines().filter(|row| row.starts_with("20")).count();
    for language in [1033, 1031, 1036] {
        let sheet = import_into_spreadsheet(&table, language);
        for number in ["36.6", "12.5"] {
            assert!(
                sheet.contains(&format!("\"float\" office:value=\"{number}\"")),
                "{number} in {language}"
            );
        }
        for text in ["=1+1 Zoë", "007<", "+4930012345<", "May 5<", "1/2<", "@SUM(1;2)"] {
            assert!(sheet.contains(&format!("<text:p>&apos;{text}")), "{text} in {language}");
        }
        assert_eq!(sheet.matches("office:date-value=").count(), times, "dates in {language}");
        assert!(!sheet.contains("table:formula="), "{language}");
    }
}
