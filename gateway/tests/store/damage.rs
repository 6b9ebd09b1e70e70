//! Tests how the store handles corruption found after an unclean shutdown or during normal use.

use std::{
    fs::{self, OpenOptions},
    os::unix::fs::FileExt,
};

use gateway_model::storage::StoreHealth;
use gateway_store::{Integrity, Store, StoreError};
use protocol::id::ClientId;

use crate::{migration, support::*};

const PAGE: u64 = 4_096;

async fn append(store: &Store, number: u8, from: u64) -> Result<(), StoreError> {
    let sent = batch([0; 32], from..from + 64);
    store.write(move |ledger| ledger.append_vitals(device(number), &sent, None, NOW).map(drop)).await
}

/// Creates a closed store with about 3,000 samples from three devices.
async fn stored() -> Folder {
    let folder = Folder::new();
    let store = folder.open();
    for number in 1..=3 {
        enrol(&store, &client(ClientId::Wearable(device(number)), number.into()), &patient("P001")).await;
    }
    for from in (1..1_000).step_by(64) {
        for number in 1..=3 {
            append(&store, number, from).await.unwrap();
        }
    }
    store.close().await;
    // Add filler devices so that the three real ones are on separate database pages.
    let others = "WITH RECURSIVE n (n) AS (VALUES (0) UNION ALL SELECT n + 1 FROM n WHERE n < 99)
                  INSERT INTO senders SELECT substr(device, 1, 24) || printf('%012d', n), zeroblob(200), 0 FROM senders, n";
    folder.raw_connection().execute(others, []).unwrap();
    folder
}

/// Leaves a write-ahead log behind, as a crash would.
fn leave_log(folder: &Folder) {
    fs::write(folder.database().with_extension("db-wal"), [0; 32]).unwrap();
}

/// Waits for the integrity check and returns its result.
async fn integrity_result(store: &Store) -> Integrity {
    let mut integrity = store.integrity();
    let found = integrity.wait_for(|now| !matches!(now, Integrity::Checking(_))).await.unwrap();
    found.clone()
}

/// Corrupts the page that holds device 3's state but not that of devices 1 and 2. Returns a function that repairs it.
fn damage(folder: &Folder) -> impl FnOnce() + use<> {
    let file = OpenOptions::new().read(true).write(true).open(folder.database()).unwrap();
    let is_found = |number| {
        let last = "SELECT samples FROM senders WHERE device = ?1";
        folder
            .raw_connection()
            .query_row(last, [device(number).to_string()], |row| row.get::<_, u32>(0))
            .is_ok()
    };
    for place in (1..file.metadata().unwrap().len() / PAGE).map(|page| page * PAGE + 1_000) {
        let mut sound = [0; 64];
        file.read_exact_at(&mut sound, place).unwrap();
        file.write_all_at(&[0; 64], place).unwrap();
        if is_found(1) && is_found(2) && !is_found(3) {
            return move || file.write_all_at(&sound, place).unwrap();
        }
        file.write_all_at(&sound, place).unwrap();
    }
    panic!("device 3 has no database page of its own");
}

#[tokio::test]
async fn unclean_shutdown_triggers_one_background_integrity_check() {
    let folder = stored().await;
    leave_log(&folder);
    let store = folder.open();
    append(&store, 1, 2_000).await.unwrap();
    assert_eq!(integrity_result(&store).await, Integrity::Good);
    store.close().await;
    let names: Vec<String> = folder.files().into_iter().map(|(name, _)| name).collect();
    assert_eq!(names, ["gateway.db"], "no file may remain that would trigger another check");
}

#[tokio::test]
async fn torn_database_copy_is_reported_as_damaged_at_every_start() {
    let folder = stored().await;
    let earlier = folder.copy();
    let store = folder.open();
    for from in (2_000..3_000).step_by(64) {
        for number in 1..=3 {
            append(&store, number, from).await.unwrap();
        }
    }
    store.close().await;
    // Mix old and new pages, as in a copy taken while the database was being written.
    let [mut now, before] = [&folder, &earlier].map(|folder| fs::read(folder.database()).unwrap());
    let half = before.len() / 8_192 * 4_096;
    now[half..before.len()].copy_from_slice(&before[half..]);
    fs::write(folder.database(), now).unwrap();
    leave_log(&folder);
    for _ in 0..2 {
        let store = folder.open();
        assert_eq!(integrity_result(&store).await, Integrity::Damaged("recent".into()));
        store.close().await;
    }
}

#[tokio::test]
async fn health_stays_failing_until_the_damaged_write_succeeds() {
    let folder = stored().await;
    let repair = damage(&folder);
    let store = folder.open();
    let health = || *store.health().borrow();
    for from in [2_000, 2_064] {
        append(&store, 3, from).await.unwrap_err();
        for other in [1, 2] {
            append(&store, other, from).await.unwrap();
            assert_eq!(health(), StoreHealth::Failing);
        }
    }
    repair();
    append(&store, 3, 2_000).await.unwrap();
    assert_eq!(health(), StoreHealth::Ok);
    store.close().await;
    drop(damage(&folder));
    assert_eq!(
        integrity_result(&folder.open()).await,
        Integrity::Damaged("senders".into()),
        "corruption must trigger an integrity check at the next start"
    );
}

#[tokio::test]
async fn damaged_old_database_migrates_and_accepts_writes() {
    let folder = Folder::new();
    with_wearable(&folder).await.close().await;
    migration::downgrade_to_first_schema(
        &folder,
        &(0..500).map(|n| batch([0; 32], n * 64..n * 64 + 64)).collect::<Vec<_>>(),
    );
    let file = OpenOptions::new().write(true).open(folder.database()).unwrap();
    file.write_all_at(&[0; 64], file.metadata().unwrap().len() / PAGE / 2 * PAGE + 1_000).unwrap();
    let store = folder.open();
    append(&store, 1, 100_000).await.unwrap();
}
