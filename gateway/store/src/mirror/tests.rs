//! Tests a store and its replica in one process, without a network.

use std::{fs, os::unix::fs::MetadataExt, path::Path, sync::Arc};

use crypto::Secret;
use tempfile::TempDir;

use super::*;
use crate::{Store, cipher};

struct ReplicatedPair {
    tap: Tap,
    replica: Replica,
    store: Store,
    folder: TempDir,
}

impl ReplicatedPair {
    /// Creates a primary and a replica with different database keys.
    async fn new() -> Self {
        let (folder, doctor) = (tempfile::tempdir().unwrap(), "D001".parse().unwrap());
        let store = Store::open(&folder.path().join("first.db"), &Secret::new([1; 32]), &doctor).unwrap();
        Replica::prepare(&folder.path().join("second.db"), &Secret::new([2; 32])).unwrap();
        let replica = Self::replica(folder.path());
        let both = Self { tap: store.tap().unwrap(), replica, store, folder };
        both.run("CREATE TABLE bulk (n INTEGER PRIMARY KEY, bytes BLOB)").await;
        both
    }

    fn replica(folder: &Path) -> Replica {
        Replica::open(&folder.join("second.db"), &Secret::new([2; 32]), &"D001".parse().unwrap()).unwrap()
    }

    async fn run(&self, sql: &str) {
        let (sql, frees) = (sql.to_owned(), sql.starts_with("DELETE"));
        let job = self.store.write(move |ledger| {
            if frees {
                ledger.mark_pages_freed();
            }
            ledger.execute(&sql, [])
        });
        job.await.unwrap();
    }

    async fn add(&self, rows: u32, bytes: u32) {
        let some =
            format!("WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {rows})");
        self.run(&format!("{some} INSERT INTO bulk (bytes) SELECT randomblob({bytes}) FROM n")).await;
    }

    /// Copies the changed pages to the replica and returns their count.
    fn ship(&mut self, commits: bool) -> usize {
        let snapshot = self.tap.next(Duration::ZERO).unwrap();
        for number in snapshot.changed() {
            self.replica.put(number, snapshot.page(number).unwrap().first_chunk().unwrap()).unwrap();
        }
        if commits {
            self.replica.commit(snapshot.size, snapshot.is_tidied).unwrap();
        }
        snapshot.changed().len()
    }

    fn reconnect(&mut self) {
        self.tap = self.store.tap().unwrap();
        self.replica = Self::replica(self.folder.path());
    }

    /// Checks both databases' integrity, and returns each one's page count, row count and checksum.
    fn contents(&self) -> [(u32, i64, i64); 2] {
        [("first.db", 1), ("second.db", 2)].map(|(name, key)| {
            let db = cipher::reader(&self.folder.path().join(name), &Secret::new([key; 32])).unwrap();
            let found: String = db.query_row("PRAGMA integrity_check", [], |row| row.get(0)).unwrap();
            assert_eq!(found, "ok", "{name}");
            let sql = "SELECT count(*), coalesce(sum(n * unicode(hex(substr(bytes, -1)))), 0) FROM bulk";
            db.query_row(sql, [], |row| Ok((page_count(&db).unwrap(), row.get(0)?, row.get(1)?))).unwrap()
        })
    }

    #[track_caller]
    fn assert_in_sync(&self) {
        let [first, second] = self.contents();
        assert_eq!(first, second);
    }
}

#[tokio::test]
async fn round_sends_only_changed_pages_across_wal_restarts() {
    let mut both = ReplicatedPair::new().await;
    both.ship(true);
    for round in 0..40 {
        // In total, write enough to make the WAL restart.
        both.add(20, 8_000).await;
        both.run(&format!("UPDATE bulk SET bytes = randomblob(8000) WHERE n = {round}")).await;
        assert!(both.ship(true) < 60);
    }
    both.assert_in_sync();
    assert_eq!(both.ship(true), 0);
    both.add(1, 10).await;
    assert!(both.ship(true) <= 4, "a small change sends few pages, regardless of database size");
    let log = fs::metadata(both.folder.path().join("first.db-wal")).unwrap().len();
    assert!(log < 1_100 * PAGE as u64, "the WAL is still checkpointed: {log}");
}

#[tokio::test]
async fn interrupted_round_is_rolled_back() {
    let mut both = ReplicatedPair::new().await;
    both.add(5, 100).await;
    both.ship(true);
    let [before, _] = both.contents();
    // Exceed the replica's page cache, so that uncommitted pages reach the disk.
    both.add(400, 8_000).await;
    both.ship(false);
    both.reconnect();
    assert_eq!(both.contents()[1], before);
    both.ship(true);
    both.assert_in_sync();
}

#[tokio::test]
async fn replication_handles_sparse_and_shrunken_databases() {
    let mut both = ReplicatedPair::new().await;
    both.ship(true);
    both.add(18, 1_000_000).await;
    both.run("DELETE FROM bulk WHERE n > 1").await;
    // Holes are punched after the write returns, so wait for them with another write.
    both.add(1, 10).await;
    let first = both.folder.path().join("first.db");
    assert!(fs::metadata(&first).unwrap().blocks() * 512 < 4 << 20, "the database file is sparse");
    both.ship(true);
    both.assert_in_sync();

    let ReplicatedPair { tap, replica, store, folder } = both;
    drop((tap, replica));
    store.close().await;
    // Rekeying vacuums the database, which shrinks it.
    cipher::rekey(&first, &Secret::new([1; 32]), &Secret::new([3; 32])).unwrap();
    cipher::rekey(&first, &Secret::new([3; 32]), &Secret::new([1; 32])).unwrap();
    let store = Store::open(&first, &Secret::new([1; 32]), &"D001".parse().unwrap()).unwrap();
    let mut both = ReplicatedPair {
        tap: store.tap().unwrap(),
        replica: ReplicatedPair::replica(folder.path()),
        store,
        folder,
    };
    assert!(both.ship(true) < 1_000);
    both.assert_in_sync();
    assert!(fs::metadata(both.folder.path().join("second.db")).unwrap().len() < 4 << 20);
}

#[tokio::test]
async fn invalid_page_numbers_and_sizes_are_rejected() {
    let mut both = ReplicatedPair::new().await;
    let size = both.replica.size();
    for number in [0, size + 2, u32::MAX] {
        assert!(both.replica.put(number, &[0; CONTENT]).is_err(), "{number}");
    }
    for wrong in [0, size - 1, size + 1] {
        assert!(both.replica.commit(wrong, false).is_err(), "{wrong}");
    }
}

#[tokio::test(start_paused = true)]
async fn write_waits_for_replica_with_timeout_that_survives_suspend() {
    let mirror = Mirror::default();
    assert!(mirror.replica_confirmation().is_none(), "writes do not wait without a replica");
    mirror.set_sync_state(SyncState::Together);
    mirror.commits.store(1, Ordering::Release);
    let mut promise = mirror.replica_confirmation().unwrap();
    assert!(timeout(REPLICA_TIMEOUT / 2, &mut promise).await.is_err());
    tokio::time::advance(Duration::from_secs(3_600)).await;
    assert!(
        timeout(REPLICA_TIMEOUT / 10, &mut promise).await.is_err(),
        "the write still waits after a suspend"
    );
    mirror.confirm(1);
    assert!(promise.await && mirror.sync_state() == SyncState::Together);

    mirror.commits.store(2, Ordering::Release);
    assert_eq!(timeout(2 * REPLICA_TIMEOUT, mirror.replica_confirmation().unwrap()).await, Ok(true));
    assert!(mirror.replica_confirmation().is_none(), "writes do not wait after a timeout");

    mirror.set_sync_state(SyncState::Held);
    let mut promise = mirror.replica_confirmation().unwrap();
    assert!(
        timeout(10 * REPLICA_TIMEOUT, &mut promise).await.is_err(),
        "writes do not time out during a failover"
    );
    mirror.set_sync_state(SyncState::Refused);
    assert!(!promise.await);
}

#[tokio::test]
async fn emergency_skips_replica_wait_and_superseded_store_rejects_samples() {
    let both = ReplicatedPair::new().await;
    let (store, mirror) = (&both.store, both.store.mirror());
    mirror.set_sync_state(SyncState::Together);
    store.write_local(|ledger| ledger.execute("INSERT INTO bulk VALUES (1, x'00')", [])).await.unwrap();
    assert_eq!(
        mirror.sync_state(),
        SyncState::Together,
        "the write did not time out waiting for the replica"
    );
    mirror.set_sync_state(SyncState::Held);
    let refusing = Arc::clone(mirror);
    let waiting = store.write(move |_| {
        refusing.set_sync_state(SyncState::Refused);
        Ok(())
    });
    assert!(waiting.await.is_err(), "a write in progress during a failover is not acknowledged");
    assert!(store.write_within(Duration::ZERO, |_| Ok(())).await.unwrap_err().is_of_the_disk());
    store.write(|_| Ok(())).await.unwrap();
}
