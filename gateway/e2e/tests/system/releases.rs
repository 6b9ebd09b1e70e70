//! Compatibility with the programs of each earlier release and the data that they wrote.

mod contracts;

use std::{
    fs,
    mem::discriminant,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};

use crate::{
    support::{Program, TestHost, Ward, json_includes, ward::wait_for_group_key},
    vitals::more_acknowledgements,
};

/// The commit of the first release, for tests that must allow for features that it lacks.
pub(crate) const FIRST: &str = "a6d06a1";

/// Returns each release's directory of data and recorded responses, which is in the repository.
pub(crate) fn data() -> [PathBuf; 2] {
    [FIRST, "870ad3f"].map(fixtures)
}

fn fixtures(commit: impl AsRef<Path>) -> PathBuf {
    prerequisites::repository().join("tests/releases").join(commit)
}

/// Returns the releases that have an index of recorded responses and routes, a backup and exported files.
fn indexed() -> impl Iterator<Item = PathBuf> {
    data().into_iter().filter(|release| !release.ends_with(FIRST))
}

/// Returns the directories of the released programs that are available.
pub(crate) fn all() -> Vec<PathBuf> {
    data().iter().filter_map(|release| programs(release)).collect()
}

/// Returns the directory of the programs built from `commit`, if it is available.
pub(crate) fn named(commit: &str) -> Vec<PathBuf> {
    Vec::from_iter(programs(Path::new(commit)))
}

/// Finds a release's programs. `VITALWARD_RELEASES` lists where to look, separated like `PATH`.
fn programs(release: &Path) -> Option<PathBuf> {
    let places = std::env::var_os("VITALWARD_RELEASES")
        .unwrap_or_else(|| "../shared/releases:../shared/releases-next".into());
    let found = std::env::split_paths(&places)
        .map(|place| prerequisites::repository().join(place).join(release.file_name().unwrap()))
        .find(|path| path.is_dir());
    prerequisites::or_skip(found, "released programs: set VITALWARD_RELEASES; see tests/releases/README.md")
}

/// Unpacks a release's recorded data into a new home directory.
pub(crate) fn unpacked(release: &Path) -> TestHost {
    let (spot, data) = (TestHost::new(), fixtures(release.file_name().unwrap()).join("data.tar.gz"));
    spot.run("tar", &["-xzf", data.to_str().unwrap(), "-C", spot.path().to_str().unwrap()])
        .assert_exit(0, &[]);
    spot
}

/// Returns the recorded output of a release's command.
fn recorded(release: &Path, name: &str) -> String {
    let output =
        Command::new("tar").arg("-xOzf").arg(release.join("output.tar.gz")).arg(name).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn recorded_json(release: &Path, name: &str) -> Value {
    serde_json::from_str(&recorded(release, name)).unwrap()
}

/// JSON fields that are absent while no device is connected or no staff member is being notified of an alarm.
const TRANSIENT: [&str; 4] = ["data_age_ms", "simulated", "parts", "who"];

/// Asserts that `new` has every field of `old`, with the same type, at every depth.
#[track_caller]
fn has_all_fields(new: &Value, old: &Value) {
    match (new, old) {
        (Value::Object(new), Value::Object(old)) => {
            for (name, old) in old {
                match new.get(name) {
                    Some(new) => has_all_fields(new, old),
                    None => {
                        assert!(TRANSIENT.contains(&name.as_str()), "the field {name} is missing: {new:?}");
                    }
                }
            }
        }
        (Value::Array(new), Value::Array(old)) => {
            new.first().zip(old.first()).into_iter().for_each(|(new, old)| has_all_fields(new, old));
        }
        (Value::Null, _) | (_, Value::Null) => {}
        _ => assert_eq!(discriminant(new), discriminant(old), "{old} became {new}"),
    }
}

/// Reduces each row to `fields`, leaving out run-time state.
fn select_fields(list: &Value, fields: &[&str]) -> Vec<Value> {
    let row = |row: &Value| fields.iter().map(|field| row[field].clone()).collect();
    list.as_array().unwrap().iter().map(row).collect()
}

/// Starts a released program in the ward's home directory.
pub(crate) fn released(ward: &Ward, release: &Path, program: &str, arguments: &[&str]) -> Program {
    let mut command = ward.spot.command("env", &[]);
    command.arg(release.join(program)).args(arguments);
    Program::start(command, None)
}

#[test]
fn released_data_and_clients_work_without_pairing_again() {
    for release in data() {
        let ward = Ward::launched(unpacked(&release), &[], &[]);

        for (command, name) in [("status", "status.json"), ("patients", "patients.json")] {
            has_all_fields(&ward.cli_json(&[command]), &recorded_json(&release, name));
        }
        let same = |command: &str, name: &str, fields: &[&str]| {
            let (now, then) = (ward.cli_json(&[command]), recorded_json(&release, name));
            has_all_fields(&now, &then);
            assert_eq!(select_fields(&now, fields), select_fields(&then, fields), "{command}");
        };
        same("patients", "patients.json", &["id"]);
        same("wearables", "wearables.json", &["id", "name", "patient", "set", "suite"]);
        let alert =
            ["alert", "text", "created", "expires", "recipients", "decrypted", "acknowledged", "cancels"];
        same("alerts", "alerts.json", &alert);
        for id in ["P001", "P002"] {
            let then = recorded_json(&release, &format!("vitals-{id}.json"));
            let now = ward.cli_json(&["vitals", "--patient", id, "--last", "1000000"]);
            for old in then.as_array().unwrap() {
                assert!(
                    now.as_array().unwrap().iter().any(|new| json_includes(new, old)),
                    "this sample is missing: {old:#}"
                );
            }
        }

        ward.cli(&["journal", "--verify"]).assert_exit(0, &[]);
        let journal = ward.cli(&["follow", "--reader", "archive", "--once"]).lines;
        let first = if release.ends_with(FIRST) { "audited" } else { "started" };
        assert_eq!((&journal[0]["n"], &journal[0]["event"]), (&json!(1), &json!(first)));

        // The wearable in the release's saved data uploads once a minute, which is too slow for a test.
        ward.cli(&["settings", "--wearable", "W001", "--sample", "1s", "--upload", "1s"]).assert_exit(0, &[]);
        // Against the current gateway, run the released clients, then the current ones on the same data, then the
        // released ones again.
        let old = programs(&release);
        let old = old.as_deref().map(Some);
        for version in old.into_iter().chain([None]).chain(old) {
            let start = |program: &str, arguments: &[&str]| match version {
                Some(release) => released(&ward, release, program, arguments),
                None => ward.spot.start(program, arguments),
            };
            let patients = ["P001", "P002"].map(|id| start("patient", &ward.patient_line(id, &[])));
            patients.iter().for_each(wait_for_group_key);
            let revoked = start("patient", &ward.patient_line("P003", &[]));
            revoked.wait(&json!({"event": "refused"}));
            let wearables = ["W001", "W002"]
                .map(|name| start("wearable", &["--name", name, "--gateway", &ward.wearables, "--headless"]));
            wearables.iter().for_each(|wearable| more_acknowledgements(wearable, 2));
            let (exit, report) = ward.alert(&["Old friends"]);
            assert_eq!((exit, &report["decrypted"]), (0, &json!(2)), "{report:#}");
            let output = start("gateway", &["status", "--json"]).end();
            assert_eq!((output.code, &output.json()["patients_connected"]), (Some(0), &json!(2)));
        }
    }
}

#[test]
fn released_gateway_accepts_current_list_and_revoke() {
    for release in all() {
        let ward = released_gateway(&release);
        let _patient = ward.pair("P001", &[]);
        let _wearable = ward.pair_wearable("W1", "P001", &[]);
        for list in ["patients", "wearables"] {
            ward.cli(&[list]).assert_exit(0, &[]);
        }
        let output = ward.cli(&["revoke", "--wearable", "W1", "--lost"]).text();
        assert!(output.contains("is revoked"), "{output}");
        assert!(!release.ends_with(FIRST) || output.contains("erase it first"), "{output}");
    }
}

fn released_gateway(release: &Path) -> Ward {
    let instead = format!("shift; exec {} \"$@\"", release.join("gateway").display());
    Ward::launched(TestHost::new(), &["sh", "-c", &instead, "sh"], &[])
}

#[test]
fn released_gateway_raises_a_high_alarm_for_a_new_wearables_fibrillation() {
    for release in named("870ad3f") {
        let ward = released_gateway(&release);
        ward.cli_json(&["patient", "add", "Patient A"]);
        let scenario = ward.spot.path().join("vf.toml");
        let timeline = "[[timeline]]\nat = 12\ndo = 'heart vf'";
        fs::write(&scenario, format!("format = 'vitalward-scenario 1'\ntitle = 'VF'\n{timeline}")).unwrap();
        let _wearable = ward.pair_wearable("W1", "P001", &["--scenario", scenario.to_str().unwrap()]);
        ward.gateway().wait(&json!({"event": "alarm", "condition": "no_heartbeat", "priority": "high"}));
    }
}
