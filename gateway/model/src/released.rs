//! Backward-compatibility tests. `tests/released` holds snapshots of the released interfaces, one fact per line. Each
//! line must still hold, so additions pass. `VITALWARD_FREEZE=1` adds the current facts for a release; it never removes
//! one.
#![allow(clippy::unwrap_used, clippy::missing_panics_doc, reason = "test helpers fail by panicking")]

use std::{collections::BTreeSet, fs, path::Path};

use serde_json::Value;

/// The lines of a snapshot.
pub fn released(file: &str, current: impl FnOnce() -> Vec<String>) -> BTreeSet<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released").join(file);
    let mut lines: BTreeSet<String> = fs::read_to_string(&path).unwrap().lines().map(str::to_owned).collect();
    if std::env::var_os("VITALWARD_FREEZE").is_some() {
        lines.extend(current());
        fs::write(&path, Vec::from_iter(lines.clone()).join("\n") + "\n").unwrap();
    }
    assert!(!lines.is_empty(), "{file} is empty");
    lines
}

/// Asserts that every line of a snapshot is among the current facts.
#[track_caller]
pub fn assert_kept(file: &str, current: &[String]) {
    let mut gone = released(file, || current.to_vec());
    gone.retain(|line| !current.contains(line));
    assert!(gone.is_empty(), "these released items, listed in {file}, were removed or changed: {gone:#?}");
}

/// Whether `new` has every field of `old` with the same value, at every depth.
pub fn has_fields(new: &Value, old: &Value) -> bool {
    match old {
        Value::Object(old) => {
            old.iter().all(|(key, old)| new.get(key).is_some_and(|new| has_fields(new, old)))
        }
        _ => new == old,
    }
}
