//! Tests that need the store's internals, for example to simulate a full database.

use std::{path::Path, time::Duration};

use crypto::Secret;
use gateway_model::{
    journal::{Entry, JournalEvent},
    storage::StoreHealth,
};
use protocol::{
    id::{BootId, DeviceId, Seq},
    time::UnixMillis,
    vitals::{Sample, SampleTime},
};
use rusqlite::{Connection, StatementStatus};

use super::{
    Store, StoreError, WriteTx,
    blocks::{HOUR, Packer},
    maintenance::{COUNT_RECENT, DELETE_PACKED},
    piece::{Head, Piece},
    retention::RetentionPolicy,
    worker::Write,
};

fn open(folder: &Path) -> Store {
    Store::open(&folder.join("gateway.db"), &Secret::new([7; 32]), &"D001".parse().unwrap()).unwrap()
}

/// Limits the database to its current size plus `more` pages.
async fn allow(store: &Store, more: u32) {
    let job = move |ledger: &WriteTx<'_>| {
        let pages = ledger.first("PRAGMA page_count", [], |row| row.get::<_, u32>(0))?.unwrap();
        ledger.first(&format!("PRAGMA max_page_count = {}", pages + more), [], |_| Ok(()))
    };
    store.write(job).await.unwrap();
}

async fn note(store: &Store, source: &str) -> Result<(), StoreError> {
    let refused =
        JournalEvent::Refused { source: source.to_owned(), client: None, reason: "x".repeat(1_000) };
    store.write(move |ledger| ledger.note(&refused, UnixMillis(1))).await
}

#[tokio::test]
async fn full_database_rejects_writes_and_recovers_without_loss() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path());
    let health = store.health();
    allow(&store, 3).await;
    let mut stored = Vec::new();
    let refused = loop {
        let subject = format!("before {}", stored.len());
        match note(&store, &subject).await {
            Ok(()) => stored.push(subject),
            Err(error) => break error,
        }
    };
    assert_eq!(refused, StoreError::Full);
    assert_eq!(*health.borrow(), StoreHealth::Full);
    assert!((1..30).contains(&stored.len()), "{}", stored.len());
    allow(&store, 1_000).await;
    stored.push("after".into());
    note(&store, "after").await.unwrap();
    assert_eq!(*health.borrow(), StoreHealth::Ok);
    store.close().await;
    let found =
        open(folder.path()).read(|view| Ok((view.journal_after(0, 100)?, view.verify_journal()?))).await;
    let (entries, chain) = found.unwrap();
    let source = |entry: Entry| match entry.happening {
        JournalEvent::Refused { source, .. } => source,
        other => panic!("{other:?}"),
    };
    assert_eq!(entries.into_iter().map(source).collect::<Vec<_>>(), stored);
    assert_eq!(chain.n, stored.len() as u64);
}

#[tokio::test]
async fn store_thread_panic_is_detected() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path());
    store.reads.send(Some(Box::new(|_| panic!("outside of any job")))).await.unwrap();
    store.ended().await;
    store.close().await;
    let store = open(folder.path());
    let panics = Write { due: Duration::ZERO, job: Box::new(|_| panic!("outside of any job")) };
    store.writes.send(Some(panics)).await.unwrap();
    store.ended().await;
    store.close().await;
}

/// Two samples that a device took at these times.
fn piece(device: u128, times: [u64; 2]) -> Piece<'static> {
    let sample = |n| Sample {
        seq: Seq(n),
        boot: BootId(1),
        taken: SampleTime { since_boot_ms: n, wall: Some(UnixMillis(n)) },
        simulated: true,
        quantities: Vec::new(),
    };
    Piece {
        head: Head::new(2, 0, times.map(UnixMillis).into_iter()),
        device: DeviceId::from_bytes(device.to_be_bytes()),
        patient: "P001".parse().unwrap(),
        series: 0,
        received: UnixMillis(2),
        switched_on: None,
        chain_ok: true,
        place: (0, 2),
        repeated: 0,
        previous: Some([0; 32]),
        samples: times.map(sample).to_vec().into(),
    }
}

#[test]
fn many_live_devices_do_not_fill_a_file_but_scattered_times_do() {
    let mut packer = Packer::default();
    (0..10_000).for_each(|device| packer.add(piece(device, [HOUR - 1, HOUR])).unwrap());
    assert!(!packer.is_full());
    (0..5_000).for_each(|hour| packer.add(piece(0, [hour * HOUR, hour * HOUR + 1])).unwrap());
    assert!(packer.is_full());
}

#[tokio::test]
async fn hold_placed_during_pruning_preserves_all_samples() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path());
    let write = move |ledger: &WriteTx<'_>| {
        let mut packer = Packer::default();
        packer.add(piece(1, [1, 2]))?;
        ledger.register_file(&packer.write(ledger)?.unwrap())
    };
    store.write(write).await.unwrap();
    let later = UnixMillis(1 << 40);
    let thinned =
        store.list(move |view| view.prune(later, RetentionPolicy::default())).await.unwrap().unwrap();
    let hold = |ledger: &WriteTx<'_>| ledger.execute("INSERT INTO holds VALUES ('P001', 2)", []);
    store.write(hold).await.unwrap();
    store.write(move |ledger| ledger.prune(&thinned)).await.unwrap();
    assert_eq!(store.list(|view| view.outbox_after(0, 10)).await.unwrap().len(), 2);
}

#[test]
fn cost_of_a_packing_step_does_not_grow_with_the_recent_table() {
    crate::initialise_sqlite();
    let steps = |rows: u32| {
        let db = Connection::open_in_memory().unwrap();
        db.execute("CREATE TABLE recent (cursor INTEGER PRIMARY KEY)", []).unwrap();
        for cursor in 0..rows {
            db.execute("INSERT INTO recent VALUES (?1)", [cursor]).unwrap();
        }
        let [mut count, mut delete] = [COUNT_RECENT, DELETE_PACKED].map(|sql| db.prepare(sql).unwrap());
        assert_eq!(count.query_one([], |row| row.get(0)), Ok(rows - 1));
        assert_eq!(delete.execute([rows, 10]), Ok(10));
        [count, delete].map(|statement| statement.get_status(StatementStatus::VmStep))
    };
    assert_eq!(steps(100), steps(1_000));
}
