//! Tests that the journal is append-only and tamper-evident, and that its readers miss no rows.

use gateway_model::{arguments::Stream, journal::JournalEvent};
use gateway_store::{Store, StoreError};

use crate::support::*;

/// Returns a minimal journal event, identified by `source`.
pub(crate) fn marker_event(source: &str) -> JournalEvent {
    JournalEvent::Refused { source: source.into(), client: None, reason: String::new() }
}

async fn three_rows(folder: &Folder) -> Store {
    let store = folder.open();
    for source in ["a", "b", "c"] {
        store.write(move |ledger| ledger.note(&marker_event(source), NOW)).await.unwrap();
    }
    store
}

#[tokio::test]
async fn rows_are_numbered_and_read_in_both_directions() {
    let folder = Folder::new();
    let store = three_rows(&folder).await;
    let (newest, after, chain) = store
        .read(|view| Ok((view.last_of_journal(2)?, view.journal_after(1, 9)?, view.verify_journal()?)))
        .await
        .unwrap();
    let rows = |entries: Vec<gateway_model::journal::Entry>| {
        entries.into_iter().map(|entry| (entry.n, entry.time, entry.happening)).collect::<Vec<_>>()
    };
    assert_eq!(rows(newest), [(3, NOW, marker_event("c")), (2, NOW, marker_event("b"))]);
    assert_eq!(rows(after), [(2, NOW, marker_event("b")), (3, NOW, marker_event("c"))]);
    assert_eq!(chain.n, 3);
}

#[tokio::test]
async fn triggers_reject_changes_to_journal_rows() {
    let folder = Folder::new();
    let _store = three_rows(&folder).await;
    let db = folder.raw_connection();
    for tampering in [
        "UPDATE journal SET happening = '{}' WHERE n = 2",
        "DELETE FROM journal WHERE n = 3",
        "INSERT OR REPLACE INTO journal SELECT n, doctor, time, version, salt, '{}', leaf, hash FROM journal WHERE n = 2",
        "INSERT INTO journal SELECT 9, doctor, time, version, salt, happening, leaf, hash FROM journal WHERE n = 3",
        "INSERT INTO audit VALUES (4, 'D001', 0, '', '', '', '', zeroblob(32), zeroblob(32))",
    ] {
        assert!(db.execute(tampering, []).is_err(), "{tampering}");
    }
}

#[tokio::test]
async fn verification_detects_tampering_after_triggers_are_dropped() {
    for (tampering, row) in [
        ("UPDATE journal SET happening = replace(happening, '\"b\"', '\"x\"') WHERE n = 2", 2),
        ("UPDATE journal SET time = time + 1 WHERE n = 3", 3),
        ("UPDATE journal SET salt = zeroblob(16) WHERE n = 1", 1),
        ("UPDATE journal SET version = 2 WHERE n = 1", 1),
        ("DELETE FROM journal WHERE n = 2", 2),
        ("DELETE FROM journal WHERE n = 1", 1),
        ("UPDATE journal SET n = n + 10 WHERE n = 3", 3),
    ] {
        let folder = Folder::new();
        let store = three_rows(&folder).await;
        folder
            .raw_connection()
            .execute_batch(&format!("DROP TRIGGER journal_keeps; DROP TRIGGER journal_stays; {tampering}"))
            .unwrap();
        let verdict = store.read(|view| view.verify_journal()).await;
        assert_eq!(verdict, Err(StoreError::JournalBroken(row)), "{tampering}");
    }
}

#[tokio::test]
async fn reader_cursor_persists_per_stream() {
    let folder = Folder::new();
    let store = three_rows(&folder).await;
    for (reader, stream, cursor) in
        [("archive", Stream::Journal, 1), ("archive", Stream::Samples, 0), ("archive", Stream::Journal, 2)]
    {
        store.write(move |ledger| ledger.advance(reader, stream, cursor)).await.unwrap();
    }
    let ahead = store.write(|ledger| ledger.advance("archive", Stream::Journal, 4)).await;
    assert_eq!(ahead, Err(StoreError::NoSuchRow { cursor: 4, last: 3 }), "the reader would miss row 4");
    store.close().await;
    let store = folder.open();
    let place = async |reader, stream| store.read(move |view| view.reader(reader, stream)).await.unwrap();
    assert_eq!(place("archive", Stream::Journal).await, 2);
    assert_eq!(place("archive", Stream::Samples).await, 0);
    assert_eq!(place("another", Stream::Journal).await, 0);
}

#[tokio::test]
#[expect(deprecated, reason = "this test covers the deprecated functions")]
async fn deprecated_audit_api_forwards_to_the_journal() {
    use gateway::store::audit::{AuditEntry, AuditEvent};
    let folder = Folder::new();
    let store = three_rows(&folder).await;
    for detail in ["full", "full", "good"] {
        store
            .write(move |ledger| ledger.audit_change(AuditEvent::Storage, "disk", detail, NOW))
            .await
            .unwrap();
    }
    let rows = |entries: Vec<AuditEntry>| {
        Vec::from_iter(entries.iter().map(|it| format!("{} {} {}{}", it.n, it.event, it.source, it.detail)))
    };
    let last = store.read(|view| view.audit_entries(3)).await.unwrap();
    assert_eq!(rows(last), ["5 storage good", "4 storage full", "3 refused c"]);
    assert_eq!(rows(store.read(|view| view.refusals(2)).await.unwrap()), ["3 refused c", "2 refused b"]);
    assert_eq!(store.read(|view| view.verify_audit()).await, Ok(()));
    let tampering = "DROP TRIGGER journal_keeps; DROP TRIGGER journal_stays; DELETE FROM journal WHERE n = 2";
    folder.raw_connection().execute_batch(tampering).unwrap();
    assert_eq!(store.read(|view| view.verify_audit()).await, Err(StoreError::AuditBroken(2)));
}
