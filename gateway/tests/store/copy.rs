//! Tests that the backup database equals the gateway's after each copy, and that copies are incremental.

use std::{
    assert_matches,
    collections::BTreeMap,
    os::unix::fs::FileExt,
    path::PathBuf,
    sync::{Arc, atomic::AtomicBool},
};

use crypto::{Secret, purpose};
use gateway_store::{
    Store, StoreError, WriteTx,
    copy::{BackupDatabase, BackupOutcome, BackupRecord},
};
use protocol::{alert::Stage, credential::ClientKind, id::ClientId, time::UnixMillis};
use rusqlite::{Connection, types::Value};

use crate::{alerts::receipt, support::*};

/// Tables excluded from the comparison, because the backup omits them or has its own contents. A restored gateway
/// rebuilds `measured` from `unindexed`.
const UNCOMPARED_TABLES: [&str; 8] =
    ["measured", "unindexed", "tokens", "samples", "batches", "backup", "copied_files", "erased"];

fn copy_key() -> Secret<purpose::DatabaseKey> {
    Secret::new([9; 32])
}

/// A gateway's database and its backup.
pub(crate) struct StoreWithBackup {
    pub(crate) folder: Folder,
    pub(crate) store: Store,
    pub(crate) other: Folder,
}

impl StoreWithBackup {
    pub(crate) async fn new() -> Self {
        let (folder, other) = (Folder::new(), Folder::new());
        std::fs::write(other.database(), b"").unwrap();
        let store = with_wearable(&folder).await;
        let record = BackupRecord {
            copy_key: copy_key(),
            key_made: UnixMillis(0),
            recovery: Some(Secret::new([1; 16])),
            folder: Some("/there".into()),
            copied: None,
            lacks_until: None,
            checked: None,
            found: None,
        };
        let begin = move |ledger: &WriteTx<'_>| {
            ledger.save_identity(&identity())?;
            ledger.save_backup(&record)
        };
        store.write(begin).await.unwrap();
        Self { folder, store, other }
    }

    fn open_copy(&self) -> Result<BackupDatabase, StoreError> {
        self.store.copy_at(&self.other.database(), &copy_key(), &Arc::default())
    }

    fn copy(&self) -> BackupDatabase {
        self.open_copy().unwrap()
    }

    #[track_caller]
    fn update_backup(&self, whole: bool) -> BackupOutcome {
        let copy = self.copy();
        for (file, _) in copy.missing_files().unwrap() {
            copy.has_file(file, &[7; 32]).unwrap();
        }
        copy.bring(whole, NOW).unwrap().expect("no sample file is missing")
    }

    pub(crate) async fn change(
        &self,
        job: impl FnOnce(&WriteTx<'_>) -> Result<(), StoreError> + Send + 'static,
    ) {
        self.store.write(job).await.unwrap();
    }

    /// Updates the backup and asserts that every row matches the gateway's.
    #[track_caller]
    pub(crate) fn assert_equal_after(&self, what: &str) {
        self.update_backup(false);
        let (here, there) = (rows(&self.folder.raw_connection()), rows(&opened(&self.other.database(), 9)));
        for (table, here) in here {
            assert_eq!(here, there[&table], "{table} after {what}");
        }
    }
}

pub(crate) fn opened(path: &PathBuf, key: u8) -> Connection {
    let db = Connection::open(path).unwrap();
    db.execute_batch(&format!("PRAGMA key = \"x'{}'\"", hex::encode([key; 32]))).unwrap();
    db
}

/// Returns the rows of every compared table, by table name.
fn rows(db: &Connection) -> BTreeMap<String, Vec<Vec<Value>>> {
    let mut names = db.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'").unwrap();
    let names = names.query_map([], |row| row.get::<_, String>(0)).unwrap().map(Result::unwrap);
    let of = |name: String| {
        let mut rows = db.prepare(&format!("SELECT * FROM {name} ORDER BY 1, 2")).unwrap();
        let columns = rows.column_count();
        let rows = rows.query_map([], |row| (0..columns).map(|column| row.get(column)).collect()).unwrap();
        let rows = rows.collect::<Result<Vec<Vec<Value>>, _>>().unwrap();
        (name, rows)
    };
    names.filter(|name| !UNCOMPARED_TABLES.contains(&name.as_str())).map(of).collect()
}

/// Inserts the rows for a sample file with one block, whose last cursor is `file`.
fn add_file(folder: &Folder, file: u32, run: u32) {
    folder
        .raw_connection()
        .execute_batch(&format!(
            "INSERT INTO files VALUES ({file}, {run}, {run}, {file}, 1, 0);
             INSERT INTO blocks VALUES ({run}, 0, {file}, 'P001', 'd', 1, 1, 1);
             INSERT INTO hours VALUES ('P001', 1, {run});
             INSERT INTO recent VALUES ({file}, x'00');"
        ))
        .unwrap();
}

#[tokio::test]
async fn backup_matches_the_gateway_after_every_kind_of_change() {
    let both = StoreWithBackup::new().await;
    both.assert_equal_after("the start");
    let p2 = ClientId::Patient(patient("P002"));
    for seed in [5, 6] {
        enrol_again(&both, &p2, seed).await;
        both.assert_equal_after("a pairing");
    }
    let revoked = p2.clone();
    both.change(move |ledger| ledger.revoke(&revoked, after(1))).await;
    both.assert_equal_after("a revocation");
    // Pair and revoke again between two copies, so that the backup's current pairing row is superseded.
    enrol_again(&both, &p2, 7).await;
    let revoked = p2.clone();
    both.change(move |ledger| ledger.revoke(&revoked, after(2))).await;
    both.assert_equal_after("a revoked pairing");
    enrol_again(&both, &p2, 8).await;

    let open = offer("JKM-NPQ-RST", ClientKind::Wearable, &patient("P001"));
    both.change(move |ledger| ledger.create_offer(&open)).await;
    both.assert_equal_after("an offer");
    both.change(|ledger| ledger.close_expired_offers(after(20))).await;
    let open = offer("JKM-NPQ-RST", ClientKind::Wearable, &patient("P003"));
    both.change(move |ledger| ledger.create_offer(&open)).await;
    both.assert_equal_after("another offer under the same selector");

    let sent = alert(1, None, "evacuate");
    both.change(move |ledger| ledger.record_alert(&sent, &[patient("P001"), patient("P002")].into())).await;
    both.assert_equal_after("an alert");
    for stage in [Stage::Decrypted, Stage::Acknowledged] {
        let receipt = receipt(&alert(1, None, "evacuate"), stage, &patient("P002"));
        both.change(move |ledger| ledger.record_receipt(&patient("P002"), &receipt, NOW).map(drop)).await;
        both.assert_equal_after("a receipt");
    }

    for file in 1..=70 {
        add_file(&both.folder, file, file);
    }
    both.assert_equal_after("new sample files");
    both.folder
        .raw_connection()
        .execute_batch(
            "DELETE FROM hours WHERE run = 3; DELETE FROM blocks WHERE run = 3; DELETE FROM files WHERE run = 3;
             DELETE FROM recent WHERE cursor < 60; INSERT INTO sample_keys VALUES ('P001', zeroblob(32), x'');",
        )
        .unwrap();
    add_file(&both.folder, 71, 3);
    add_file(&both.folder, 72, 72);
    both.assert_equal_after("thinning a file and moving samples into files");
    assert_eq!(both.copy().needless_files().unwrap(), [3]);
    both.folder.raw_connection().execute_batch("DELETE FROM sample_keys; DELETE FROM recent;").unwrap();
    both.assert_equal_after("deleting a patient's encryption key");
    // The backup must skip this huge gap in the sample cursors; stepping through it 1,000 at a time would take too
    // long.
    both.folder
        .raw_connection()
        .execute_batch(
            "INSERT INTO recent VALUES (5000, x'00'), (1797836219937, x'00'), (1797836219938, x'00');",
        )
        .unwrap();
    both.assert_equal_after("a new incarnation with much higher sample cursors");
}

async fn enrol_again(both: &StoreWithBackup, id: &ClientId, seed: u64) {
    let mut again = offer("ABC-DEF-GH2", id.kind(), &patient("P002"));
    again.replaces = true;
    let client = client(id.clone(), seed);
    both.change(move |ledger| {
        ledger.create_offer(&again)?;
        ledger.enrol_pending(&client, None, again.code.selector, NOW)?;
        ledger.confirm_enrolment(&client.id, client.login.key_id(), NOW)
    })
    .await;
}

#[tokio::test]
async fn backup_opens_as_a_store_only_with_its_own_key() {
    let both = StoreWithBackup::new().await;
    let former = format!(
        "INSERT INTO batches VALUES (1, 'D001', 'd', zeroblob(32), zeroblob(32), 1, 1, NULL);
         INSERT INTO samples VALUES (1, 'D001', 'P001', 'd', 1, 1, '0', 1, NULL, {}, 1, '[]', NULL);",
        NOW.0
    );
    both.folder.raw_connection().execute_batch(&former).unwrap();
    let brought = both.update_backup(false);
    assert_eq!(
        brought.lacks_until,
        Some(NOW),
        "the backup must report that it lacks samples in the old table format"
    );
    let open = |key| Store::open(&both.other.database(), &key, &"D001".parse().unwrap());
    assert_eq!(open(Secret::new([7; 32])).unwrap_err(), StoreError::WrongKey);
    let restored = open(copy_key()).unwrap();
    let found = restored.read(|view| {
        view.verify_journal()?;
        Ok((view.clients()?, view.identity()?.is_some(), view.backup()?.unwrap().copied, view.life()?))
    });
    let (clients, has_identity, copied, life) = found.await.unwrap();
    assert_eq!((clients.len(), has_identity, copied, life), (1, true, Some(NOW), 0));
    assert_eq!(clients, both.store.read(|view| view.clients()).await.unwrap());
    restored.close().await;
    // The database must still work as a backup after a gateway has opened it.
    both.assert_equal_after("opening the backup as a store");
}

#[tokio::test]
async fn archived_segment_is_removed_from_the_backup() {
    let both = StoreWithBackup::new().await;
    let rows =
        |ledger: &WriteTx<'_>| (0..9).try_for_each(|_| ledger.note(&crate::journal::marker_event("a"), NOW));
    for last in [3, 6, 35] {
        both.change(rows).await;
        if last == 35 {
            both.change(rows).await;
        }
        both.change(move |ledger| crate::audit::archive(ledger, last)).await;
        assert!(both.copy().is_of_the_past().unwrap());
        both.assert_equal_after("archiving a segment");
    }
}

#[tokio::test]
async fn backup_writes_only_new_rows() {
    let both = StoreWithBackup::new().await;
    for number in 1..=200 {
        let sent = alert(number, None, "test");
        both.change(move |ledger| ledger.record_alert(&sent, &[patient("P001")].into())).await;
    }
    for file in 1..=100 {
        add_file(&both.folder, file, file);
    }
    assert!(both.update_backup(false).rows > 700);
    // A backup writes rows even if no data has changed, because its own status row is copied twice.
    let always = both.update_backup(false).rows;
    assert_eq!(always, 4);
    add_file(&both.folder, 101, 101);
    assert_eq!(both.update_backup(false).rows, always + 4);
    assert_eq!(both.update_backup(true).rows, always, "a full comparison must find no further differences");
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_is_consistent_during_concurrent_writes() {
    let both = StoreWithBackup::new().await;
    let store = both.store.clone();
    let writing = tokio::spawn(async move {
        for number in 1..=100 {
            let (sent, event) =
                (alert(number, None, "test"), gateway_model::journal::JournalEvent::KeyRotated {});
            let job = move |ledger: &WriteTx<'_>| {
                ledger.note(&event, NOW)?;
                ledger.record_alert(&sent, &[patient("P001")].into())
            };
            store.write(job).await.unwrap();
        }
    });
    let mut copies = 0;
    while !writing.is_finished() || copies == 0 {
        both.update_backup(false);
        copies += 1;
        let count = |table| format!("(SELECT count(*) FROM {table})");
        let all = ["journal", "alerts", "recipients"].map(count).join(", ");
        let counted = opened(&both.other.database(), 9).query_row(&format!("SELECT {all}"), [], |row| {
            Ok::<[u32; 3], _>([row.get(0)?, row.get(1)?, row.get(2)?])
        });
        let [rows, alerts, recipients] = counted.unwrap();
        assert!(
            rows == alerts && rows == recipients,
            "inconsistent snapshot: {rows} rows, {alerts} alerts, {recipients} recipients"
        );
    }
    writing.await.unwrap();
    both.assert_equal_after("all writes");
}

#[tokio::test]
async fn backup_newer_than_the_gateway_is_detected() {
    let both = StoreWithBackup::new().await;
    both.update_backup(false);
    let earlier = both.folder.copy();
    let event = gateway_model::journal::JournalEvent::KeyRotated {};
    both.change(move |ledger| ledger.note(&event, NOW)).await;
    both.update_backup(false);
    assert!(both.copy().is_of_the_past().unwrap());
    let put_back = earlier.open();
    let copy = put_back.copy_at(&both.other.database(), &copy_key(), &Arc::default()).unwrap();
    assert!(!copy.is_of_the_past().unwrap());
}

#[tokio::test]
async fn aborted_or_incomplete_copy_leaves_the_backup_unchanged() {
    let both = StoreWithBackup::new().await;
    both.update_backup(false);
    let before = rows(&opened(&both.other.database(), 9));
    add_file(&both.folder, 1, 1);
    enrol_again(&both, &ClientId::Patient(patient("P002")), 5).await;
    assert_eq!(both.copy().bring(false, NOW).unwrap(), None);
    let stop = Arc::new(AtomicBool::new(false));
    let copy = both.store.copy_at(&both.other.database(), &copy_key(), &stop).unwrap();
    for file in 2..=2_000 {
        copy.has_file(file, &[7; 32]).unwrap();
    }
    stop.store(true, std::sync::atomic::Ordering::Relaxed);
    copy.bring(true, NOW).unwrap_err();
    drop(copy);
    assert_eq!(rows(&opened(&both.other.database(), 9)), before);
}

#[tokio::test]
async fn damage_to_the_gateway_is_reported_and_leaves_the_backup_unchanged() {
    type Operation = fn(&BackupDatabase) -> Result<(), StoreError>;
    let root_page = |table: &str| format!("SELECT rootpage FROM sqlite_schema WHERE name = '{table}'");
    let overflow_page = "SELECT pgno FROM sqlite_dbpage WHERE instr(data, CAST('the last page' AS BLOB))";
    let schema_page =
        "SELECT pgno FROM sqlite_dbpage WHERE instr(data, CAST('TABLE clinic_settings' AS BLOB))";
    let cases: [(String, Operation); 8] = [
        ("SELECT 1".into(), |_| Ok(())),
        (schema_page.into(), |_| Ok(())),
        (overflow_page.into(), |copy| copy.bring(true, NOW).map(drop)),
        (root_page("erased"), |copy| copy.bring(true, NOW).map(drop)),
        (root_page("journal"), |copy| copy.is_of_the_past().map(drop)),
        (root_page("identity"), |copy| copy.missing_files().map(drop)),
        (root_page("files"), |copy| copy.missing_files().map(drop)),
        (root_page("files"), |copy| copy.sample_file(1).map(drop)),
    ];
    for (sql, operation) in cases {
        let both = StoreWithBackup::new().await;
        both.change(|ledger| ledger.note(&crate::journal::marker_event("a"), NOW)).await;
        let db = both.folder.raw_connection();
        let content = format!("\"{}the last page\"", "x".repeat(6_000));
        db.execute("INSERT INTO clinic_settings VALUES ('long', ?1)", [content]).unwrap();
        db.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)").unwrap();
        both.update_backup(false);
        let before = rows(&opened(&both.other.database(), 9));

        let page: u32 = db.query_row(&sql, [], |row| row.get(0)).unwrap();
        let file = std::fs::OpenOptions::new().write(true).open(both.folder.database()).unwrap();
        file.write_all_at(&[0; 64], u64::from(page) * 4_096 - 1_000).unwrap();
        let result = both.open_copy().and_then(|copy| operation(&copy));
        assert_matches!(result, Err(StoreError::Unavailable(why)) if why.contains("own database is damaged"), "{sql}");
        assert_eq!(rows(&opened(&both.other.database(), 9)), before);
    }
}

#[tokio::test]
async fn unplugging_during_a_copy_preserves_the_previous_backup() {
    let both = StoreWithBackup::new().await;
    for file in 1..=50 {
        add_file(&both.folder, file, file);
    }
    both.update_backup(false);
    let before = rows(&opened(&both.other.database(), 9));
    let copy = both.copy();
    drop(copy);
    // Imitate a copy in progress, with a cache so small that uncommitted pages spill to disk.
    let halfway = opened(&both.other.database(), 9);
    halfway
        .execute_batch(
            "PRAGMA cache_size = 2; BEGIN IMMEDIATE; DELETE FROM hours; DELETE FROM blocks;
             WITH RECURSIVE n (n) AS (SELECT 100 UNION ALL SELECT n + 1 FROM n WHERE n < 5000)
             INSERT INTO recent SELECT n, randomblob(500) FROM n;",
        )
        .unwrap();
    let pulled_out = both.other.copy();
    assert!(
        pulled_out.files().iter().any(|(name, journal)| name.ends_with("-journal") && !journal.is_empty())
    );
    let copy = both.store.copy_at(&pulled_out.database(), &copy_key(), &Arc::default()).unwrap();
    assert_eq!(copy.damage().unwrap(), None);
    drop(copy);
    assert_eq!(rows(&opened(&pulled_out.database(), 9)), before);
}

#[tokio::test]
async fn backup_that_lagged_at_migration_receives_all_patients() {
    let both = StoreWithBackup::new().await;
    both.update_backup(false);
    enrol(&both.store, &client(ClientId::Patient(patient("P007")), 5), &patient("P007")).await;
    // Imitate the migration, which derives each database's patient rows from its own pairings, at version 0.
    both.folder.raw_connection().execute_batch("UPDATE patients SET version = 0").unwrap();
    opened(&both.other.database(), 9).execute_batch("UPDATE patients SET version = 0").unwrap();
    both.update_backup(false);
    let sql = "SELECT count(*) FROM patients WHERE patient = 'P007'";
    assert_eq!(opened(&both.other.database(), 9).query_row(sql, [], |row| row.get::<_, i64>(0)).unwrap(), 1);
}

#[tokio::test]
async fn backup_receives_a_loss_reported_after_revocation() {
    let both = StoreWithBackup::new().await;
    both.change(|ledger| ledger.revoke(&ClientId::Wearable(device(1)), NOW)).await;
    both.assert_equal_after("the revocation");
    both.change(|ledger| ledger.lose(&ClientId::Wearable(device(1)))).await;
    assert!(both.store.read(|view| view.exists("SELECT 1 FROM bindings WHERE is_lost", [])).await.unwrap());
    both.assert_equal_after("the loss");
}

#[tokio::test]
async fn backup_applies_the_redactions_of_a_first_and_a_repeated_erasure() {
    let both = StoreWithBackup::new().await;
    for _ in 0..2 {
        both.change(|ledger| crate::audit::prescribe(ledger, &["P001", "P002"])).await;
        both.assert_equal_after("new rows");
        both.change(|ledger| ledger.erase(&patient("P001"), NOW)).await;
        both.assert_equal_after("the erasure");
        let journal = format!("{:?}", rows(&opened(&both.other.database(), 9))["journal"]);
        assert!(!journal.contains("P001") && journal.contains("P002"));
    }
}
