//! Command-line tests of `wearable evaluate`.
#![expect(clippy::unwrap_used, reason = "tests may panic")]

use std::{
    fs,
    process::{Command, Output, Stdio},
};

fn program(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_wearable"));
    command.args(arguments).env_remove("VITALWARD_RECORDINGS").stdin(Stdio::null()).output().unwrap()
}

#[test]
fn evaluate_plots_and_rejects_invalid_options() {
    let folder = tempfile::tempdir().unwrap();
    let svg = folder.path().join("ecg.svg");
    let svg = svg.to_str().unwrap();
    let arguments = ["evaluate", "--record", "shipped/mitdb-208", "--plot", svg, "--from", "60"];
    let drawn = program(&arguments);
    let stdout = String::from_utf8(drawn.stdout).unwrap();
    assert!(drawn.status.success() && stdout.contains(svg), "{stdout}");
    let picture = fs::read_to_string(svg).unwrap();
    assert!(picture.contains("shipped/mitdb-208, 60 s to 80 s") && picture.contains("class=\"hit\""));
    let missing = folder.path().join("none");
    let beyond: &[&str] = &["evaluate", "--record", "shipped/mitdb-208", "--plot", svg, "--from", "9999"];
    for contradiction in [
        &["--name", "W2", "evaluate"][..],
        &["evaluate", "--name", "W2"],
        &["evaluate", "--plot", svg],
        &["evaluate", "--from", "3"],
        &["evaluate", "--set", "everything"],
        &["evaluate", "--recordings", missing.to_str().unwrap()],
        &["evaluate", "--record", "none"],
        beyond,
    ] {
        let refused = program(contradiction);
        let stderr = String::from_utf8(refused.stderr).unwrap();
        assert_eq!(refused.status.code(), Some(64), "{contradiction:?}: {stderr}");
        assert!(!stderr.is_empty() && refused.stdout.is_empty(), "{contradiction:?}");
    }
}
