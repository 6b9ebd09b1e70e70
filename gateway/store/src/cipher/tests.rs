//! Tests of the encrypted database: migrations, page and statement caches, damaged pages, and process exit.

use std::assert_matches;

use super::*;
use crate::{ReadTx, WriteTx};

#[test]
fn migrations_are_valid() {
    initialise_sqlite();
    MIGRATIONS.validate().unwrap();
}

/// This SQLite option shares one page cache between connections. When that is full, a reader retains no page.
#[test]
fn each_connection_has_its_own_page_cache() {
    initialise_sqlite();
    let sql = "SELECT sqlite_compileoption_used('ENABLE_MEMORY_MANAGEMENT')";
    assert!(!Connection::open_in_memory().unwrap().query_row(sql, [], |row| row.get::<_, bool>(0)).unwrap());
}

#[test]
fn damaged_page_is_never_read_as_zeros() {
    let folder = tempfile::tempdir().unwrap();
    let (path, key) = (folder.path().join("ward.db"), Secret::new([7; 32]));
    let db = writer(&path, &key).unwrap();
    db.execute_batch("CREATE TABLE long AS SELECT randomblob(6000) AS value").unwrap();
    let last: u32 = db.query_row("PRAGMA page_count", [], |row| row.get(0)).unwrap();
    drop(db);
    // The last page holds the end of the value.
    let mut bytes = fs::read(&path).unwrap();
    *bytes.iter_mut().nth_back(1_000).unwrap() ^= 1;
    fs::write(&path, bytes).unwrap();

    let doctor = "D001".parse().unwrap();
    let value = |tx: &ReadTx<'_>| tx.value::<Vec<u8>>("SELECT value FROM long", []).map(drop);
    let (reads, writes) = (reader(&path, &key).unwrap(), writer(&path, &key).unwrap());
    writes.execute_batch("BEGIN IMMEDIATE").unwrap();
    assert_matches!(ReadTx::new(&reads, &doctor).in_snapshot(value), Err(StoreError::Corrupt(_)));
    let twice = |tx: &ReadTx<'_>| value(tx).and_then(|()| value(tx));
    let result = ReadTx::new(&reader(&path, &key).unwrap(), &doctor).in_snapshot(twice);
    assert_matches!(result, Err(StoreError::Corrupt(_)));
    assert_matches!(WriteTx::new(&writes, &doctor).in_savepoint(|tx| value(tx)), Err(_));
    assert_matches!(page(&reader(&path, &key).unwrap(), last), Err(StoreError::Corrupt(_)));
}

#[test]
fn statement_is_not_recompiled_for_new_parameters() {
    let folder = tempfile::tempdir().unwrap();
    let db = writer(&folder.path().join("ward.db"), &Secret::new([7; 32])).unwrap();
    let sql =
        "SELECT * FROM bindings WHERE doctor = 'D001' AND kind = ?1 AND client = 'P1' AND state = 'active'";
    let mut statement = db.prepare(sql).unwrap();
    for kind in ["patient", "wearable"] {
        assert!(!statement.exists([kind]).unwrap());
    }
    assert_eq!(statement.get_status(rusqlite::StatementStatus::RePrepare), 0);
}

#[test]
fn exit_during_writes_keeps_the_status_and_the_database() {
    const DATABASE: &str = "VITALWARD_TEST_EXIT_DATABASE";
    let key = || Secret::new([7; 32]);
    if let Some(path) = std::env::var_os(DATABASE) {
        let db = writer(path.as_ref(), &key()).unwrap();
        let (written, first_write) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            loop {
                db.execute_batch("PRAGMA synchronous = OFF; UPDATE long SET value = randomblob(60000)")
                    .unwrap();
                written.send(()).unwrap();
            }
        });
        first_write.recv().unwrap();
        std::process::exit(7);
    }

    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("ward.db");
    writer(&path, &key()).unwrap().execute_batch("CREATE TABLE long AS SELECT x'00' AS value").unwrap();
    for _ in 0..50 {
        let child = std::process::Command::new(std::env::current_exe().unwrap())
            .args(["--exact", std::thread::current().name().unwrap()])
            .env(DATABASE, &path)
            .output();
        assert_eq!(child.unwrap().status.code(), Some(7));
        let db = reader(&path, &key()).unwrap();
        assert_eq!(db.query_row("PRAGMA integrity_check", [], |row| row.get::<_, String>(0)).unwrap(), "ok");
        check_decrypted(&db).unwrap();
    }
}
