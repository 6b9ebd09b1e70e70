//! Measures the start-up CPU time of the gateway's release build, with a new and an existing data directory. It covers
//! all threads from `exec` to the `listening` event.

use std::{
    fs,
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use super::{Outcome, median};

pub(super) const NAME: &str = "gateway's start";
const LIMIT_MS: f64 = 200.0;
const STARTS: usize = 3;
/// Milliseconds per clock tick in `/proc`, a constant for Linux user space.
const TICK_MS: f64 = 10.0;

/// Returns the gateway executable in `VITALWARD_PROGRAMS` if that is set, or else builds it like
/// `cargo build --release`. The build names no package, because that would force a recompilation.
pub(crate) fn program() -> PathBuf {
    if let Some(folder) = std::env::var_os("VITALWARD_PROGRAMS") {
        return PathBuf::from(folder).join("gateway");
    }
    let build = escargot::CargoBuild::new()
        .manifest_path(concat!(env!("CARGO_MANIFEST_DIR"), "/../Cargo.toml"))
        .bin("gateway")
        .release();
    build.target_dir(crate::table::target()).run().unwrap().path().to_owned()
}

pub(super) fn measure() -> [Outcome; 2] {
    let gateway = program();
    let starts: Vec<[f64; 2]> = (0..STARTS)
        .map(|_| {
            let folder = tempfile::tempdir().unwrap();
            [(); 2].map(|()| start(&gateway, folder.path()))
        })
        .collect();
    [(0, "new data folder"), (1, "existing one")].map(|(index, folder)| Outcome {
        goal: format!("{NAME}, {folder}"),
        measured: median(starts.iter().map(|pair| pair[index])),
        limit: LIMIT_MS,
        unit: "ms".into(),
        detail: format!(
            "CPU time of all threads until the gateway listens, median of {STARTS} starts, 10 ms resolution"
        ),
    })
}

fn start(gateway: &Path, folder: &Path) -> f64 {
    let mut child = Command::new(gateway)
        .args(["--id", "D001", "--create", "--headless", "--listen", "127.0.0.1:0"])
        .args(["--wearable-listen", "127.0.0.1:0", "--data-dir"])
        .arg(folder.join("data"))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let ready = lines.map_while(Result::ok).any(|line| line.contains("\"listening\""));
    let spent = ready.then(|| cpu_ms(child.id()));
    child.kill().unwrap();
    child.wait().unwrap();
    spent.expect("the gateway exited before it was listening")
}

/// Returns a process's CPU time in milliseconds: `utime` plus `stime`, fields 14 and 15 of its `stat` file.
fn cpu_ms(process: u32) -> f64 {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
    let (_, after_name) = stat.rsplit_once(')').unwrap();
    let ticks = after_name.split_whitespace().skip(11).take(2).map(|field| field.parse::<f64>().unwrap());
    ticks.sum::<f64>() * TICK_MS
}
