//! Tests at the system-call level that writes are synced before they are acknowledged. `kill -9` cannot show this: the
//! kernel retains unsynced data that a power cut would lose. Each test therefore re-executes itself with `disk.c`
//! preloaded, which logs syncs and can simulate a full or failing disk.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use gateway_model::storage::StoreHealth;
use gateway_store::{Store, StoreError};

use crate::support::*;

/// Controls the `disk.c` fault-injection shim and reads its log.
struct Disk {
    log: PathBuf,
}

impl Disk {
    fn syncs(&self) -> usize {
        self.synced().len()
    }

    /// Returns the synced paths, in order.
    fn synced(&self) -> Vec<PathBuf> {
        fs::read_to_string(&self.log).unwrap().lines().map(PathBuf::from).collect()
    }

    fn switch(&self, name: &str) -> PathBuf {
        PathBuf::from(format!("{}.{name}", self.log.display()))
    }

    /// Enables a disk fault: `full`, `failing` or `quota`.
    fn inject_fault(&self, name: &str) {
        fs::File::create(self.switch(name)).unwrap();
    }

    fn recovers_from(&self, name: &str) {
        fs::remove_file(self.switch(name)).unwrap();
    }
}

/// Re-executes the named test with `disk.c` preloaded. Returns the disk in the child process and `None` in the parent.
fn with_disk_shim(test: &str) -> Option<Disk> {
    if let Some(log) = env::var_os("DISK_LOG") {
        return Some(Disk { log: log.into() });
    }
    let folder = tempfile::tempdir().unwrap();
    let (library, log) = (folder.path().join("disk.so"), folder.path().join("log"));
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/store/disk.c");
    let compiled =
        Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).arg("-ldl").status();
    assert!(compiled.unwrap().success(), "cannot compile disk.c with cc");
    fs::File::create(&log).unwrap();
    let run = Command::new(env::current_exe().unwrap())
        .args(["--exact", &format!("durability::{test}"), "--nocapture"])
        .env("LD_PRELOAD", &library)
        .env("DISK_LOG", &log)
        .output()
        .unwrap();
    let output = String::from_utf8_lossy(&run.stdout) + String::from_utf8_lossy(&run.stderr);
    assert!(run.status.success() && output.contains("1 passed"), "{}: {output}", run.status);
    None
}

async fn append(store: &Store, n: u64) -> Result<(), StoreError> {
    let job = move |ledger: &gateway_store::WriteTx<'_>| {
        ledger.append_vitals(device(1), &batch([0; 32], [n]), None, NOW).map(drop)
    };
    store.write(job).await
}

async fn stored_numbers(store: &Store) -> Vec<u64> {
    let stored = store.read(|view| view.outbox_after(0, 1_000)).await.unwrap();
    stored.iter().map(|stored| stored.sample.seq.0).collect()
}

#[tokio::test]
async fn writes_are_acknowledged_after_a_shared_sync() {
    let Some(disk) = with_disk_shim("writes_are_acknowledged_after_a_shared_sync") else { return };
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    for n in 1..=20 {
        let before = disk.syncs();
        append(&store, n).await.unwrap();
        assert!(disk.syncs() > before, "sample {n} was acknowledged before any sync");
    }
    let before = disk.syncs();
    let together: Vec<_> = (21..=520)
        .map(|n| (n, store.clone()))
        .map(|(n, store)| tokio::spawn(async move { append(&store, n).await }))
        .collect();
    for one in together {
        one.await.unwrap().unwrap();
    }
    let syncs = disk.syncs() - before;
    assert!((1..=50).contains(&syncs), "{syncs} syncs for 500 writes");
    assert_eq!(stored_numbers(&store).await.len(), 520);
}

/// Asserts that during `fault` writes fail with an error matching `is_it`, the store reports `health` and reads still
/// work. Afterwards writes must recover, and exactly the acknowledged samples must be stored.
async fn assert_survives_fault(
    disk: &Disk,
    fault: &str,
    is_it: fn(&StoreError) -> bool,
    health: StoreHealth,
) {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    let seen = store.health();
    append(&store, 1).await.unwrap();
    assert_eq!(*seen.borrow(), StoreHealth::Ok);
    disk.inject_fault(fault);
    let together: Vec<_> = (2..=10)
        .map(|n| (n, store.clone()))
        .map(|(n, store)| tokio::spawn(async move { append(&store, n).await }))
        .collect();
    for one in together {
        let refused = one.await.unwrap().unwrap_err();
        assert!(is_it(&refused), "{refused:?}");
    }
    assert_eq!(*seen.borrow(), health);
    store.write(|_| Ok(())).await.ok();
    assert_eq!(*seen.borrow(), health, "an empty transaction must not reset the store's health");
    assert_eq!(stored_numbers(&store).await, [1]);
    disk.recovers_from(fault);
    append(&store, 11).await.unwrap();
    assert_eq!(*seen.borrow(), StoreHealth::Ok);
    let crashed = folder.copy();
    assert_eq!(stored_numbers(&crashed.open()).await, [1, 11]);
    store.close().await;
    assert_eq!(stored_numbers(&folder.open()).await, [1, 11]);
}

#[tokio::test]
async fn full_disk_fails_writes_and_recovers_without_loss() {
    let Some(disk) = with_disk_shim("full_disk_fails_writes_and_recovers_without_loss") else { return };
    assert_survives_fault(&disk, "full", |error| *error == StoreError::Full, StoreHealth::Full).await;
}

#[tokio::test]
async fn exceeded_quota_is_reported_as_a_full_disk() {
    let Some(disk) = with_disk_shim("exceeded_quota_is_reported_as_a_full_disk") else { return };
    assert_survives_fault(&disk, "quota", |error| *error == StoreError::Full, StoreHealth::Full).await;
}

#[tokio::test]
async fn failed_sync_is_never_acknowledged() {
    let Some(disk) = with_disk_shim("failed_sync_is_never_acknowledged") else { return };
    assert_survives_fault(
        &disk,
        "failing",
        |error| matches!(error, StoreError::Unavailable(_)),
        StoreHealth::Failing,
    )
    .await;
}

#[tokio::test]
async fn sample_file_and_directories_are_synced_before_commit() {
    let Some(disk) = with_disk_shim("sample_file_and_directories_are_synced_before_commit") else {
        return;
    };
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    append(&store, 1).await.unwrap();
    let before = disk.syncs();
    assert!(store.keep_up(NOW, true).await.unwrap());
    let samples = folder.path().join("samples");
    let expected = [samples.join("unfinished"), samples, folder.path().into()];
    assert_eq!(disk.synced()[before..][..3], expected);
}
