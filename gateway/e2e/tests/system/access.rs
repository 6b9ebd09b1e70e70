//! Ended access stays ended, across restarts and on open streams.

use std::{fs, os::unix::fs::PermissionsExt};

use serde_json::json;

use crate::support::{
    Program, Ward,
    https::{Https, WEB, token},
    until,
};

#[test]
fn sign_out_and_lockout_survive_a_crash() {
    let mut ward = Ward::open_with(&WEB);
    let right =
        json!({"name": "Ann", "pin": ward.cli_json(&["staff", "add", "Ann", "--role", "nurse"])["pin"]});
    let (https, jar) = (Https::to(&ward), ward.spot.path().join("cookies"));
    let cookies = [(); 2].map(|()| {
        assert_eq!(https.post("/enter", "", &right).0, 200);
        fs::read(&jar).unwrap()
    });
    assert_eq!(https.post("/leave", "", &json!({})).0, 204);
    for _ in 0..5 {
        https.post("/enter", "", &json!({"name": "Ann", "pin": "wrong"}));
    }
    ward.wait_for_journal(&json!({"event": "staff", "step": "locked"}));
    ward.crash_and_restart();
    let https = Https::to(&ward);
    let statuses = cookies.map(|cookie| {
        fs::write(&jar, cookie).unwrap();
        https.curl("/me", "", &[]).0
    });
    assert_eq!((statuses, https.post("/enter", "", &right).0), ([200, 401], 429));
}

#[test]
fn revoking_a_token_closes_every_kind_of_stream() {
    let ward = Ward::open_with(&WEB);
    let (token, web) = (token(&ward, "administrator", "1h"), ward.cli_json(&["web"]));
    let start = |arguments: &[&str]| {
        let mut command = ward.spot.command("gateway", arguments);
        command.env("VITALWARD_TOKEN", &token);
        Program::interactive(command)
    };
    let console = start(&["console", "--plain"]);
    let follower = start(&["follow", "--reader", "r", "--stream", "samples"]);
    let curl = |path: &str, headers: &[&str]| {
        let mut curl = ward.spot.command("curl", &["-skN", "-D-", "--http1.1", "--noproxy", "*", "-m", "25"]);
        curl.args(["--oauth2-bearer", &token]).args(headers.iter().flat_map(|header| ["-H", *header]));
        curl.arg(web["url"].as_str().unwrap().to_owned() + path);
        Program::start(curl, None)
    };
    console.wait_for_text("Press Enter");
    let upgrade = [
        "Connection: upgrade",
        "Upgrade: websocket",
        "Sec-WebSocket-Version: 13",
        "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==",
    ];
    let (live, waveforms) = (curl("/live", &[]), curl("/signals", &upgrade));
    live.wait_for_text("200 OK");
    waveforms.wait_for_text("101 Switching");
    ward.cli_json(&["token", "revoke", "1"]);
    for stream in [live, waveforms] {
        assert_ne!(stream.end().code, Some(28), "curl timed out");
    }
    for program in [console, follower] {
        program.end().assert_exit(1, &["token"]);
    }
}

#[test]
fn sign_in_link_is_not_passed_as_an_argument() {
    let ward = Ward::open_with(&WEB);
    let (folder, opener) = (ward.spot.path(), ward.spot.path().join("xdg-open"));
    fs::write(&opener, "#!/bin/sh\necho \"$1\" > \"$0.argument\"").unwrap();
    fs::set_permissions(&opener, fs::Permissions::from_mode(0o700)).unwrap();
    let mut web = ward.spot.command("gateway", &["web"]);
    web.env("PATH", folder).env("XDG_RUNTIME_DIR", folder).env("DISPLAY", ":none");
    let printed = Program::start(web, None).end().text();
    let link = printed.split_whitespace().find(|word| word.starts_with("https://")).unwrap();
    let read = || fs::read_to_string(opener.with_extension("argument")).unwrap_or_default();
    let argument = until("the browser is opened", read, |line| line.ends_with('\n'));
    assert!(fs::read_to_string(argument.trim()).unwrap().contains(link));
}

#[test]
fn loss_can_be_reported_after_revocation() {
    let ward = Ward::open();
    ward.cli_json(&["patient", "add", "A"]);
    let _wearable = ward.pair_wearable("W1", "P001", &[]);
    ward.cli_json(&["revoke", "W1"]);
    ward.cli_json(&["revoke", "W1", "--lost"]);
    ward.wait_for_journal(&json!({"step": "revoked", "patient": "P001", "lost": true}));
    ward.cli(&["revoke", "W2", "--lost"]).assert_exit(1, &["W2"]);
}

#[test]
fn audit_export_is_journalled_by_a_running_or_stopped_gateway() {
    let mut ward = Ward::open();
    let export = |ward: &Ward, name: &str| {
        ward.cli_json(&["audit", "export", "--out", ward.spot.path().join(name).to_str().unwrap()])
    };
    export(&ward, "running");
    ward.wait_for_journal(&json!({"event": "read", "what": "journal"}));
    ward.take_gateway().kill();
    export(&ward, "stopped");
    let rows = ward.cli_json(&["audit", "list", "--readings"]);
    assert_eq!(rows.as_array().unwrap().iter().filter(|row| row["what"] == "journal").count(), 2);
}
