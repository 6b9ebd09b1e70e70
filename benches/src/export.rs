//! Benchmarks `gateway export` on a running gateway, against just reading the same samples from their files.

use std::{fs, path::Path, process::Command, time::Duration};

use gateway_store::Store;
use host::Clock;
use protocol::{id::PatientId, time::UnixMillis};
use serde_json::Value;

use crate::{
    history_cost::cpu_time,
    limit_preview::generate_history,
    load::{self, process::Process},
    long_term_storage::{field, patient},
};

/// Exports `hours` of samples from `beds` wearables, and returns the timings as a Markdown table.
///
/// # Panics
/// If the store or the disk fails, or a sample is missing.
#[must_use]
pub fn measure(beds: u8, hours: u64) -> String {
    let (program, ward, count) =
        (load::gateway(), generate_history(beds, hours), u64::from(beds) * hours * 3_600);
    let before = cpu_time();
    let read = (1..=beds).map(|bed| ward.runtime.block_on(read(ward.store(), patient(bed.into()))));
    assert_eq!(read.sum::<u64>(), count);
    let reading = cpu_time().saturating_sub(before).as_secs_f64();
    let mut text = format!(
        "| {count} samples from {beds} wearables | measured | ratio to reading | goal |\n|---|---:|---:|---:|\n| read | {reading:.1} s | | |\n"
    );

    let folder = ward.close();
    let (settings, out) = (folder.path().join("keep.toml"), folder.path().join("out/"));
    // The simulated samples are old, so extend retention to stop the gateway from thinning or deleting them.
    fs::write(&settings, "thin_vitals_after = '3650d'\nkeep_vitals = '3650d'").unwrap();
    let gateway = |words: &str| {
        let mut command = Command::new(&program);
        command.args(words.split(' ')).arg("--data-dir").arg(folder.path());
        command
    };
    let mut start = gateway(
        "--id D001 --headless --mdns no --web off --listen 127.0.0.1:0 --wearable-listen 127.0.0.1:0",
    );
    let listens = |line: &str| line.contains("\"listening\"").then_some(());
    let (running, ()) = Process::start(start.arg("--config").arg(&settings), listens).unwrap();
    for (format, goal) in [("csv", "30 s"), ("fhir", "2 min")] {
        let (took, bytes) = export(gateway(&format!("export --all --json --format {format}")), &out, count);
        let took = took.as_secs_f64();
        text +=
            &format!("| as {format}, {} MB | {took:.1} s | {:.1} | {goal} |\n", bytes >> 20, took / reading);
    }
    let most = field(&format!("/proc/{}/status", running.usage().0), "VmHWM:");
    text + &format!("| peak gateway memory | {} MB | | 100 MB |\n", most >> 10)
}

async fn read(store: &Store, patient: PatientId) -> u64 {
    let counted = store.list(move |view| {
        let (mut walk, mut count) = (view.walk(&patient, UnixMillis(0)..UnixMillis(u64::MAX))?, 0);
        while !walk.is_over() {
            walk.read(&walk.stretch(view)?, usize::MAX, |_| count += 1)?;
        }
        Ok(count)
    });
    counted.await.unwrap()
}

/// Runs an export command and returns its duration and the number of bytes written.
fn export(mut command: Command, out: &Path, samples: u64) -> (Duration, u64) {
    let clock = Clock::start();
    let begin = clock.now().mono;
    let output = command.arg("--out").arg(out).output().unwrap();
    let took = clock.now().mono.since(begin);
    assert!(output.status.success(), "{output:?}");
    let files: Vec<Value> =
        serde_json::Deserializer::from_slice(&output.stdout).into_iter().flatten().collect();
    let sum = |field: &str| files.iter().map(|file| file[field].as_u64().unwrap()).sum::<u64>();
    assert_eq!(sum("samples"), samples);
    fs::remove_dir_all(out).unwrap();
    (took, sum("bytes"))
}
