//! A store and its replica in one process, without a wire between them.

use std::{fs, os::unix::fs::MetadataExt, path::Path, sync::Arc};

use crypto::Secret;
use tempfile::TempDir;

use super::*;
use crate::{Store, cipher};

struct Both {
    tap: Tap,
    replica: Replica,
    store: Store,
    folder: TempDir,
}

impl Both {
    /// Under two keys.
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
                ledger.freed_pages();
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

    /// How many pages went over.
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

    fn connect_anew(&mut self) {
        self.tap = self.store.tap().unwrap();
        self.replica = Self::replica(self.folder.path());
    }

    /// Of the first and of the second, which is sound: pages, rows, and a sum over these.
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
    fn are_equal(&self) {
        let [first, second] = self.contents();
        assert_eq!(first, second);
    }
}

#[tokio::test]
async fn a_round_carries_only_what_changed_also_across_restarts_of_the_log() {
    let mut both = Both::new().await;
    both.ship(true);
    for round in 0..40 {
        // More than a log holds, all in all.
        both.add(20, 8_000).await;
        both.run(&format!("UPDATE bulk SET bytes = randomblob(8000) WHERE n = {round}")).await;
        assert!(both.ship(true) < 60);
    }
    both.are_equal();
    assert_eq!(both.ship(true), 0);
    both.add(1, 10).await;
    assert!(both.ship(true) <= 4, "however much there is");
    let log = fs::metadata(both.folder.path().join("first.db-wal")).unwrap().len();
    assert!(log < 1_100 * PAGE as u64, "the log is still moved into the database: {log}");
}

#[tokio::test]
async fn a_round_that_is_cut_off_leaves_the_state_before() {
    let mut both = Both::new().await;
    both.add(5, 100).await;
    both.ship(true);
    let [before, _] = both.contents();
    // More than its cache, so that some is on the disk.
    both.add(400, 8_000).await;
    both.ship(false);
    both.connect_anew();
    assert_eq!(both.contents()[1], before);
    both.ship(true);
    both.are_equal();
}

#[tokio::test]
async fn holes_are_not_read_and_a_database_that_became_shorter_is_followed() {
    let mut both = Both::new().await;
    both.ship(true);
    both.add(18, 1_000_000).await;
    both.run("DELETE FROM bulk WHERE n > 1").await;
    // Holes are made after the answer.
    both.add(1, 10).await;
    let first = both.folder.path().join("first.db");
    assert!(fs::metadata(&first).unwrap().blocks() * 512 < 4 << 20, "it has holes");
    both.ship(true);
    both.are_equal();

    let Both { tap, replica, store, folder } = both;
    drop((tap, replica));
    store.close().await;
    // It leaves the free pages out.
    cipher::rekey(&first, &Secret::new([1; 32]), &Secret::new([3; 32])).unwrap();
    cipher::rekey(&first, &Secret::new([3; 32]), &Secret::new([1; 32])).unwrap();
    let store = Store::open(&first, &Secret::new([1; 32]), &"D001".parse().unwrap()).unwrap();
    let mut both = Both { tap: store.tap().unwrap(), replica: Both::replica(folder.path()), store, folder };
    assert!(both.ship(true) < 1_000);
    both.are_equal();
    assert!(fs::metadata(both.folder.path().join("second.db")).unwrap().len() < 4 << 20);
}

#[tokio::test]
async fn pages_and_sizes_that_cannot_be_are_refused() {
    let mut both = Both::new().await;
    let size = both.replica.size();
    for number in [0, size + 2, u32::MAX] {
        assert!(both.replica.put(number, &[0; CONTENT]).is_err(), "{number}");
    }
    for wrong in [0, size - 1, size + 1] {
        assert!(both.replica.commit(wrong, false).is_err(), "{wrong}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_promise_waits_for_the_second_but_not_for_ever_and_a_sleep_does_not_use_its_time_up() {
    let mirror = Mirror::default();
    assert!(mirror.both().is_none(), "without a second nothing waits");
    mirror.go(Step::Together);
    mirror.commits.store(1, Ordering::Release);
    let mut promise = mirror.both().unwrap();
    assert!(timeout(PATIENCE / 2, &mut promise).await.is_err());
    tokio::time::advance(Duration::from_secs(3_600)).await;
    assert!(timeout(PATIENCE / 10, &mut promise).await.is_err(), "it still waits after the sleep");
    mirror.confirm(1);
    assert!(promise.await && mirror.step() == Step::Together);

    mirror.commits.store(2, Ordering::Release);
    assert_eq!(timeout(2 * PATIENCE, mirror.both().unwrap()).await, Ok(true));
    assert!(mirror.both().is_none(), "the next one does not wait");

    mirror.go(Step::Held);
    let mut promise = mirror.both().unwrap();
    assert!(
        timeout(10 * PATIENCE, &mut promise).await.is_err(),
        "during a take-over it does not go on alone"
    );
    mirror.go(Step::Refused);
    assert!(!promise.await);
}

#[tokio::test]
async fn an_emergency_is_recorded_without_the_second_and_a_refused_store_acknowledges_no_sample() {
    let both = Both::new().await;
    let (store, mirror) = (&both.store, both.store.mirror());
    mirror.go(Step::Together);
    store.write_here(|ledger| ledger.execute("INSERT INTO bulk VALUES (1, x'00')", [])).await.unwrap();
    assert_eq!(mirror.step(), Step::Together, "nobody has waited in vain");
    mirror.go(Step::Held);
    let refusing = Arc::clone(mirror);
    let waiting = store.write(move |_| {
        refusing.go(Step::Refused);
        Ok(())
    });
    assert!(waiting.await.is_err(), "what was under way is not promised");
    assert!(store.write_within(Duration::ZERO, |_| Ok(())).await.unwrap_err().is_of_the_disk());
    store.write(|_| Ok(())).await.unwrap();
}
