//! Wearables whose flash was rolled back or cloned, in the current build and in earlier releases.

use std::path::{Path, PathBuf};

use serde_json::json;

use crate::{
    releases,
    support::{Program, Proxy, TestHost, Ward},
    vitals::{acknowledged, more_acknowledgements, numbers},
};

/// Returns `None` for the current build, followed by each release directory.
pub(crate) fn versions() -> Vec<Option<PathBuf>> {
    std::iter::once(None).chain(releases::all().into_iter().map(Some)).collect()
}

pub(crate) fn start(ward: &Ward, version: Option<&Path>, arguments: &[&str]) -> Program {
    let line = [&["--name", "W1", "--gateway", &ward.wearables, "--headless"], arguments].concat();
    match version {
        Some(release) => releases::released(ward, release, "wearable", &line),
        None => ward.spot.start("wearable", &line),
    }
}

fn copy(from: &Path, to: &Path) {
    let [from, to] = [from, to].map(|path| path.to_str().unwrap());
    TestHost::new().run("cp", &["-a", from, to]).assert_exit(0, &[]);
}

#[test]
fn rolled_back_wearable_loses_no_samples() {
    for version in versions() {
        let ward = Ward::open();
        let _patient = ward.pair("P001", &[]);
        let (folder, kept) = (ward.spot.path().join("wearable-W1"), ward.spot.path().join("kept"));
        let forty = |more: &[&str]| {
            let line = [&["--speed", "0", "--samples", "40"], more].concat();
            let output = start(&ward, version.as_deref(), &line).end();
            output.assert_exit(0, &[]);
            acknowledged(&output.lines)
        };
        let code = ward.code(&["--wearable", "--patient", "P001"]);
        assert_eq!(forty(&["--pair", &code, "--create"]), 40);
        copy(&folder, &kept);
        assert_eq!(forty(&[]), 80);
        std::fs::remove_dir_all(&folder).unwrap();
        copy(&kept, &folder);
        assert_eq!(forty(&[]), 80, "the reused sequence numbers must be acknowledged");
        ward.gateway().wait(&json!({"event": "renumbered", "patient": "P001"}));
        let stored = ward.cli_json(&["vitals", "--patient", "P001", "--last", "1000"]);
        let expected: Vec<u64> = (41..=80).rev().chain((1..=80).rev()).collect();
        assert_eq!(numbers(&stored), expected);
        assert!(ward.gateway().all(&json!({"event": "gap"})).is_empty());
    }
}

#[test]
fn cloned_wearable_is_reported_and_one_session_stays() {
    for version in versions() {
        let ward = Ward::open();
        let _patient = ward.pair("P001", &[]);
        let code = ward.code(&["--wearable", "--patient", "P001"]);
        let first = start(&ward, version.as_deref(), &["--pair", &code, "--create"]);
        more_acknowledgements(&first, 1);
        first.kill();
        let (folder, other) = (ward.spot.path().join("wearable-W1"), ward.spot.path().join("copy"));
        copy(&folder, &other);
        let copies = [&folder, &other]
            .map(|folder| start(&ward, version.as_deref(), &["--data-dir", folder.to_str().unwrap()]));
        let refused = || {
            ward.gateway().wait_for("the clone to be refused", |line| {
                line["event"] == "refused"
                    && line["reason"].as_str().unwrap().contains("second device with the same keys")
            })
        };
        refused();
        let sessions =
            || copies.iter().map(|copy| copy.all(&json!({"event": "session"})).len()).sum::<usize>();
        let before = sessions();
        assert!(before <= 4, "{before} sessions");
        refused();
        assert_eq!(sessions(), before, "the clones must stop displacing each other");
        assert_eq!(ward.cli_json(&["wearables"])[0]["copied"], true);
        // Kill the connected clone. The other one then uploads everything that it buffered.
        let stays = |copy: &Program| {
            let lines = copy.wait_until("a session", |lines| Some(lines.to_vec()));
            let last = lines
                .iter()
                .rfind(|line| ["session", "disconnected"].contains(&line["event"].as_str().unwrap()));
            last.is_some_and(|line| line["event"] == "session")
        };
        let [a, b] = copies;
        let (stayed, other) = if stays(&a) { (a, b) } else { (b, a) };
        stayed.kill();
        more_acknowledgements(&other, 3);
        let seen = acknowledged(&other.kill().lines);
        let stored = ward.cli_json(&["vitals", "--patient", "P001", "--last", "1000"]);
        assert!((1..=seen).all(|number| numbers(&stored).contains(&number)));
        assert!(ward.gateway().all(&json!({"event": "gap"})).is_empty());
    }
}

#[test]
fn stale_connections_do_not_lock_out_a_wearable() {
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let wire = Proxy::to(&ward.wearables);
    ward.pair_wearable("W1", "P001", &["--speed", "50"]).kill();
    wire.hide_disconnects();
    let address = wire.address();
    for _ in 0..4 {
        let wearable = ward.spot.start("wearable", &["--name", "W1", "--gateway", &address, "--headless"]);
        more_acknowledgements(&wearable, 2);
        wearable.kill();
    }
    assert_eq!(ward.cli_json(&["wearables"])[0]["copied"], false);
    assert_eq!(ward.cli_json(&["refusals"]), json!([]));
}
