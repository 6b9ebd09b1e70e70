//! Tests that query cost does not grow with history. Every SQL statement in the store's source is planned, and none may
//! scan a growing table or all rows of one device, patient or event type.

use std::{
    fs,
    path::{Path, PathBuf},
};

use rusqlite::Connection;

use crate::support::*;

/// Tables that grow with every sample, login, pairing or alert.
const GROWING: [&str; 32] = [
    "measured",
    "record_entries",
    "unindexed",
    "alarms",
    "alerts",
    "attachments",
    "audit",
    "batches",
    "bindings",
    "blocks",
    "chunks",
    "drawn",
    "drills",
    "files",
    "gaps",
    "hospital_keys",
    "hours",
    "journal",
    "legacy_connections",
    "messages",
    "observations",
    "offers",
    "patient_identities",
    "patients",
    "receipts",
    "recipients",
    "samples",
    "tree",
    "withdrawals",
    // Aliases of the `observations` table in the view `observed`.
    "one",
    "since",
    "wrong",
];

/// Owner and type columns. A filter on these alone can match an unbounded number of rows.
const UNSELECTIVE_COLUMNS: [&str; 6] = ["doctor", "device", "patient", "kind", "event", "subject"];

/// Indexes with bounded results: they cover only current state, or a few rows per patient.
const BOUNDED_INDEXES: [&str; 15] = [
    "undelivered_messages",
    "unread_messages",
    "open_questions",
    "open_attachments",
    "active_alarms",
    "open_offers",
    "pending_binding",
    "current_binding",
    "paired_patients",
    "alerts_by_expiry",
    "wearables_of_patient",
    "present_patients",
    "sqlite_autoindex_patient_identities",
    "patients_in_any_case",
    "patients USING PRIMARY KEY",
];

/// Source files exempt from the query plan check. The backup reads all new rows and has its own plan test; an erasure
/// is rare and covers a patient's whole history.
const SKIPPED: [&str; 4] = ["copy.rs", "copy/tables.rs", "erasure.rs", "redaction.rs"];

/// Statements that are unbounded by design.
const UNBOUNDED: [&str; 2] = [
    // Runs once per failover, to check that the replica has every sample file.
    "SELECT file FROM files",
    // Lists all files when a replica connects, and afterwards only the new ones.
    "SELECT file, bytes FROM files WHERE file > ?1 ORDER BY file",
];

/// The production Rust files in a directory and its subdirectories.
fn sources(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") && !path.ends_with("tests.rs") {
            files.push(path);
        }
    }
    files
}

/// Extracts the string literals that start with an SQL keyword from a source file.
fn statements(source: &str) -> Vec<String> {
    let code =
        source.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n");
    let starts = ["SELECT ", "INSERT ", "UPDATE ", "DELETE "];
    let literals = code.split('"').filter(|text| starts.iter().any(|start| text.starts_with(start)));
    literals.map(str::to_owned).collect()
}

/// Returns the first step of a query plan that scans an unbounded number of rows.
fn unbounded_step(db: &Connection, sql: &str) -> Option<String> {
    let mut plan = db.prepare(&format!("EXPLAIN QUERY PLAN {sql}")).unwrap();
    let steps =
        plan.raw_query().mapped(|row| row.get::<_, String>(3)).collect::<Result<Vec<_>, _>>().unwrap();
    // `LIMIT` bounds a scan only if the rows come in index order, without sorting.
    let ends = sql.contains(" LIMIT ") && !steps.iter().any(|step| step.contains("TEMP B-TREE"));
    steps.into_iter().find(|step| {
        let mut words = step.split(' ');
        let (how, table) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        // The store's SQL uses a table's initial as its alias.
        let grows = GROWING.iter().any(|growing| table == *growing || table == &growing[..1]);
        // A `SEARCH` step without constraints reads only one end of an index, so it is bounded.
        let Some((_, terms)) = step.split_once('(').or_else(|| (how == "SCAN").then_some(("", ""))) else {
            return false;
        };
        let equal = terms.split([' ', ')']).filter_map(|term| term.strip_suffix("=?"));
        let is_open = how == "SCAN"
            || (how == "SEARCH" && equal.clone().all(|column| UNSELECTIVE_COLUMNS.contains(&column)));
        grows && is_open && !ends && !BOUNDED_INDEXES.iter().any(|index| step.contains(index))
    })
}

#[tokio::test]
async fn queries_do_not_scan_growing_tables() {
    let folder = Folder::new();
    folder.open().close().await;
    let db = folder.raw_connection();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("store/src");
    let mut planned = Vec::new();
    for path in sources(&root) {
        if SKIPPED.iter().any(|skipped| path == root.join(skipped)) {
            continue;
        }
        for sql in statements(&fs::read_to_string(&path).unwrap()) {
            let walk = unbounded_step(&db, &sql);
            assert_eq!(walk.is_some(), UNBOUNDED.contains(&&*sql), "{}: {sql}: {walk:?}", path.display());
            planned.push(sql);
        }
    }
    assert!(planned.len() > 300, "only {} statements were found in the source", planned.len());
    for sql in UNBOUNDED {
        assert!(planned.iter().any(|found| found == sql), "not found in the source: {sql}");
    }
}

#[tokio::test]
async fn plan_check_detects_unbounded_scans() {
    let folder = Folder::new();
    folder.open().close().await;
    let db = folder.raw_connection();
    db.execute_batch("CREATE INDEX batches_of_device ON batches (doctor, device, hash)").unwrap();
    let of_device = "SELECT 1 FROM batches WHERE doctor = ?1 AND device = ?2 AND ?3 IN (hash, previous)";
    assert!(unbounded_step(&db, of_device).is_some());
    assert!(unbounded_step(&db, "SELECT * FROM samples WHERE boot = ?1").is_some());
    assert_eq!(unbounded_step(&db, "SELECT * FROM batches WHERE batch = ?1"), None);
}
