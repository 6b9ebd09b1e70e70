//! Checks the current build against each release's recorded commands, responses, routes, backup and exports.

use std::{collections::BTreeSet, fs, path::Path};

use serde_json::{Value, json};

use super::{FIRST, data, has_all_fields, indexed, recorded, recorded_json, unpacked};
use crate::support::{
    AdjustableClock, Program, TestHost, Ward,
    https::{Https, WEB},
    program::path_of,
};

/// Fields that describe the running gateway rather than its data, by command. Their values are not compared.
fn volatile(command: &[&str]) -> fn(&str) -> bool {
    match command {
        ["status"] => |field| {
            !["doctor", "gateway", "clinic", "alert_key", "patients_paired", "wearables_paired"]
                .contains(&field)
        },
        ["patients" | "wearables"] => {
            |field| !["id", "name", "room", "patient", "set", "suite"].contains(&field)
        }
        ["backup" | "news2", ..] => |field| !["patient", "scale", "erased_patients"].contains(&field),
        ["alerts"] => |field| ["epoch", "p50_ms", "p99_ms", "last_ms"].contains(&field),
        ["alarms"] => |field| ["for_ms", "call"].contains(&field),
        ["messages", ..] => |field| field == "computer",
        ["audit", "verify"] => |field| ["rows", "head"].contains(&field),
        _ => |_| false,
    }
}

/// Whether `new` has all values of `old`. Objects may gain fields, and lists may gain rows but keep their order.
fn includes(new: &Value, old: &Value, ignored: fn(&str) -> bool) -> bool {
    match (new, old) {
        (Value::Object(new), Value::Object(old)) => old
            .iter()
            .all(|(key, old)| ignored(key) || new.get(key).is_some_and(|new| includes(new, old, |_| false))),
        (Value::Array(new), Value::Array(old)) => {
            let mut rows = new.iter();
            old.iter().all(|old| rows.any(|new| includes(new, old, ignored)))
        }
        // In recorded responses, `DATA` is a placeholder for the data directory.
        (Value::String(new), Value::String(old)) if old.starts_with("DATA/") => {
            new.ends_with(&old["DATA".len()..])
        }
        _ => new == old,
    }
}

/// Unpacks a release's data and sets the clock to a minute after it was written, so that no token or alert has expired.
/// Do not drop the clock early.
fn unpack_at_release_time(release: &Path) -> (TestHost, AdjustableClock) {
    let (clock, made) =
        (AdjustableClock::new(), recorded_json(release, "index.json")["made"].as_i64().unwrap());
    clock.set(made + 60 - jiff::Timestamp::now().as_second(), 0);
    (unpacked(release).with(&clock), clock)
}

/// The recovery words, PINs and token of an unpacked release.
fn secrets(spot: &TestHost) -> Value {
    serde_json::from_slice(&fs::read(spot.path().join("files/access.json")).unwrap()).unwrap()
}

fn assert_same_answers(ward: &Ward, release: &Path, is_asked: fn(&str) -> bool) {
    let index = recorded_json(release, "index.json");
    let mut changed = Vec::new();
    for (name, command) in index["answers"].as_object().unwrap().iter().filter(|(name, _)| is_asked(name)) {
        let mut command: Vec<&str> = command.as_array().unwrap().iter().filter_map(Value::as_str).collect();
        if command.starts_with(&["audit", "list"]) {
            // This test's own reads would push the oldest rows off the first page.
            command.extend(["--last", "1000"]);
        }
        let (new, old) = (ward.cli_json(&command), recorded_json(release, &format!("{name}.json")));
        if !includes(&new, &old, volatile(&command)) {
            changed.push(format!("{name}.json is now {new}"));
        } else if !includes(&new, &old, |_| false) {
            has_all_fields(&new, &old);
        }
    }
    assert!(changed.is_empty(), "{}: {}", release.display(), changed.join("\n"));
}

#[test]
fn command_output_matches_each_release() {
    for release in indexed() {
        let (spot, _clock) = unpack_at_release_time(&release);
        assert_same_answers(&Ward::launched(spot, &[], &[]), &release, |_| true);
    }
}

#[test]
fn released_backup_restores_its_records() {
    for release in indexed() {
        let (spot, _clock) = unpack_at_release_time(&release);
        fs::remove_dir_all(spot.path().join("gateway-D001")).unwrap();
        let (backup, secrets) = (spot.path().join("backup"), secrets(&spot));
        let restore = spot.command("gateway", &["restore", backup.to_str().unwrap(), "--recovery-key", "-"]);
        Program::start(restore, secrets["recovery_words"].as_str()).end().assert_exit(0, &[]);
        let ward = Ward::launched(spot, &[], &[]);
        assert_same_answers(&ward, &release, |name| {
            ["vitals", "limits", "messages", "patient-list", "staff", "alarm-show", "journal"]
                .iter()
                .any(|it| name.starts_with(it))
        });
        ward.cli(&["journal", "--verify"]).assert_exit(0, &[]);
    }
}

#[test]
fn released_audit_and_receipt_files_verify() {
    for release in indexed() {
        let (spot, status) = (unpacked(&release), recorded_json(&release, "status.json"));
        let [audit, receipts] =
            ["audit", "receipts"].map(|name| format!("{}/files/{name}.jsonl", spot.path().display()));
        let key = status["alert_key"].as_str().unwrap();
        spot.run("gateway", &["audit", "verify", &audit, "--gateway-key", key]).assert_exit(0, &[]);
        spot.run("gateway", &["alerts", "verify", &receipts, "--gateway-key", key]).assert_exit(0, &[]);
        Ward::launched(spot, &[], &[]).cli(&["audit", "verify", "--against", &audit]).assert_exit(0, &[]);
    }
}

#[test]
fn released_routes_token_and_pins_still_work() {
    for release in indexed() {
        let (spot, _clock) = unpack_at_release_time(&release);
        let secrets = secrets(&spot);
        let ward = Ward::launched(spot, &[], &WEB);
        let https = Https::to(&ward);
        assert_eq!(https.post("/api/status", secrets["token"].as_str().unwrap(), &json!({})).0, 200);
        let login = json!({"name": "Doctor B", "pin": secrets["pins"]["Doctor B"]});
        let (status, body) = https.post("/enter", "", &login);
        assert!((200..300).contains(&status), "{status} {body}");
        // An unknown route also returns 200, with the start page, so compare lengths too.
        let start_page = format!("content-length: {}\r", https.curl("/", "", &[]).1.len());
        for (route, status) in recorded_json(&release, "index.json")["routes"].as_object().unwrap() {
            // The statuses were recorded over HTTP/1.1. Read only the headers, because the body of `/live` never ends.
            let (now, headers) = https.curl(route, "", &["--http1.1", "--head", "-X", "GET"]);
            assert_eq!(json!(now), *status, "{route}: {headers}");
            assert_eq!(headers.contains(&start_page), route == "/", "{route}: {headers}");
        }
        let new: Value = serde_json::from_str(&https.curl("/openapi.json", "", &[]).1).unwrap();
        for (route, old) in recorded_json(&release, "openapi.json")["paths"].as_object().unwrap() {
            let schema = "/post/requestBody/content/application~1json/schema";
            let new = new["paths"][route].pointer(schema).unwrap_or_else(|| panic!("{route} is gone"));
            for (field, _) in old.pointer(schema).unwrap()["properties"].as_object().into_iter().flatten() {
                assert!(new["properties"].get(field).is_some(), "{route} lost {field}");
            }
        }
    }
}

/// The flags that a help text lists.
fn flags(help: &str) -> BTreeSet<&str> {
    let options = help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --"));
    let words = options.flat_map(|line| line.split_whitespace().take_while(|word| word.starts_with('-')));
    words.filter_map(|word| word.split([',', '[', '=', '.']).next()).collect()
}

#[test]
fn released_commands_and_flags_still_exist() {
    let spot = TestHost::new();
    for release in data() {
        for program in ["gateway", "patient", "wearable", "maker"]
            .into_iter()
            .filter(|it| *it != "maker" || !release.ends_with(FIRST))
        {
            let text = recorded(&release, &format!("help-{program}.txt"));
            for section in format!("{program}\n{text}").split("===== ") {
                let (command, old) = section.split_once('\n').unwrap();
                let words: Vec<&str> = command.split(' ').skip(1).chain(["--help"]).collect();
                let output = spot.command(path_of(program).to_str().unwrap(), &words).output().unwrap();
                let new = String::from_utf8(output.stdout).unwrap();
                assert!(output.status.success(), "`{command}` is gone");
                let gone = &flags(old) - &flags(&new);
                assert!(gone.is_empty(), "`{command}` lost {gone:?}");
            }
        }
    }
}
