//! Which tables are in the backup, and which of their rows can have changed since the last copy.

use std::sync::LazyLock;

/// A table that is copied.
pub(super) struct Table {
    pub(super) name: &'static str,
    /// Its primary key.
    pub(super) key: &'static str,
    pub(super) changes: Changes,
}

/// Which rows of a table the copy may not have as they are.
pub(super) enum Changes {
    /// Any: there are few.
    Anywhere,
    /// Those after the copy's last one, by this column. They never change, and are deleted only from the front.
    AtTheEnd(&'static str),
    /// Those of these groups.
    In {
        /// Of the copy: what `groups` needs to know.
        since: String,
        /// Of either side: groups whose rows may have changed since `?1`; since 0: all.
        groups: String,
        /// The condition for the rows of the groups in the list `?1`.
        of: String,
        /// Whether a group that both sides have is the same in both.
        is_fixed: bool,
    },
}

const fn few(name: &'static str, key: &'static str) -> Table {
    Table { name, key, changes: Changes::Anywhere }
}

const fn growing(name: &'static str, key: &'static str) -> Table {
    Table { name, key, changes: Changes::AtTheEnd(key) }
}

/// Every write gives the row the table's next `version`.
fn versioned(name: &'static str, key: &'static str) -> Table {
    let since = format!("SELECT coalesce(max(version), 0) FROM {name}");
    let groups = format!("SELECT {key} FROM {name} WHERE version >= ?1");
    let of = format!("{key} IN (SELECT value FROM json_each(?1))");
    Table { name, key, changes: Changes::In { since, groups, of, is_fixed: false } }
}

/// Rows have ascending keys and never change, but any of them may be deleted.
fn immutable(name: &'static str, key: &'static str) -> Table {
    let since = format!("SELECT coalesce(max({key}), 0) + 1 FROM {name}");
    let groups = format!("SELECT {key} FROM {name} WHERE {key} >= ?1");
    let of = format!("{key} IN (SELECT value FROM json_each(?1))");
    Table { name, key, changes: Changes::In { since, groups, of, is_fixed: true } }
}

/// A receipt may come as long as its alert matters.
fn of_alerts(name: &'static str, key: &'static str) -> Table {
    let changes = Changes::In {
        since: "SELECT coalesce(
                    (SELECT min(sequence) FROM alerts INDEXED BY alerts_by_expiry
                     WHERE doctor = (SELECT doctor FROM identity) AND expires > (SELECT copied FROM backup)),
                    (SELECT sequence + 1 FROM alerts WHERE doctor = (SELECT doctor FROM identity)
                     ORDER BY sequence DESC LIMIT 1), 0)"
            .into(),
        groups: "SELECT alert FROM alerts WHERE doctor = (SELECT doctor FROM identity) AND sequence >= ?1"
            .into(),
        of: "doctor = (SELECT doctor FROM identity) AND alert IN (SELECT value FROM json_each(?1))".into(),
        is_fixed: false,
    };
    Table { name, key, changes }
}

/// Files of samples come and go whole.
fn of_files(name: &'static str, key: &'static str, of: &'static str) -> Table {
    let since = "SELECT coalesce(max(file), 0) + 1 FROM files".into();
    let groups = "SELECT file FROM files WHERE file >= ?1".into();
    Table { name, key, changes: Changes::In { since, groups, of: of.into(), is_fixed: true } }
}

/// The condition for rows that refer to the files in the list `?1` by their run.
const RUN_IN_FILES: &str = "run IN (SELECT run FROM files WHERE file IN (SELECT value FROM json_each(?1)))";

/// In an order in which each condition still finds what it asks for.
pub(super) static TABLES: LazyLock<Vec<Table>> = LazyLock::new(|| {
    vec![
        few("identity", "doctor"),
        few("own_keys", "n"),
        few("restores", "n"),
        few("settings", "doctor, device"),
        few("high_water", "doctor, device"),
        few("readers", "doctor, reader, stream"),
        few("sample_keys", "patient"),
        few("senders", "device"),
        few("holds", "patient"),
        few("staff", "member"),
        few("duty", "member, patient"),
        few("access", "access"),
        few("grants", "patient, holder"),
        few("channels", "member, kind"),
        few("timetables", "member, kind"),
        few("certificates", "n"),
        few("manifests", "serial"),
        few("legacy_devices", "device"),
        few("hospital_devices", "device"),
        few("hospital_marks", "time, key, nonce"),
        // Those of an earlier version have no number, here and there.
        versioned("patients", "patient"),
        versioned("alarms", "alarm"),
        immutable("drills", "n"),
        versioned("messages", "n"),
        versioned("attachments", "n"),
        // Those of a file that was given up leave the copy at night.
        immutable("chunks", "n"),
        Table {
            name: "firmware",
            key: "image",
            changes: Changes::In {
                since: "SELECT 0".into(),
                groups: "SELECT image FROM firmware WHERE image >= ?1".into(),
                of: "image IN (SELECT value FROM json_each(?1))".into(),
                is_fixed: true,
            },
        },
        Table {
            name: "offers",
            key: "offer",
            changes: Changes::In {
                since: "SELECT coalesce(max(offer), 0) + 1 FROM offers".into(),
                groups: "SELECT offer FROM offers WHERE offer >= ?1
                         UNION SELECT offer FROM offers INDEXED BY open_offers WHERE outcome IS NULL"
                    .into(),
                of: "offer IN (SELECT value FROM json_each(?1))".into(),
                is_fixed: false,
            },
        },
        Table {
            name: "bindings",
            key: "binding",
            changes: Changes::In {
                since: "SELECT coalesce(max(binding), 0) + 1 FROM bindings".into(),
                groups: "SELECT client FROM bindings WHERE binding >= ?1
                         UNION SELECT client FROM bindings INDEXED BY pending_binding WHERE state = 'pending'
                         UNION SELECT client FROM bindings INDEXED BY current_binding
                               WHERE state IN ('active', 'revoked') AND state = 'active'"
                    .into(),
                of: "doctor = (SELECT doctor FROM identity) AND kind IN ('patient', 'wearable')
                     AND client IN (SELECT value FROM json_each(?1))"
                    .into(),
                is_fixed: false,
            },
        },
        // The journal tells them at once; the table is for whoever looks later.
        Table {
            name: "gaps",
            key: "doctor, device, first",
            changes: Changes::In {
                since: "SELECT 1".into(),
                groups: "SELECT device FROM senders WHERE ?1 = 0".into(),
                of: "doctor = (SELECT doctor FROM identity) AND device IN (SELECT value FROM json_each(?1))"
                    .into(),
                is_fixed: false,
            },
        },
        of_alerts("receipts", "doctor, alert, patient, stage"),
        of_alerts("recipients", "doctor, alert, patient"),
        of_alerts("alerts", "doctor, alert"),
        few("disputes", "patient, restored"),
        // Before the rows that it lets go.
        few("segments", "last"),
        growing("audit", "n"),
        growing("journal", "n"),
        growing("tree", "n"),
        growing("observations", "n"),
        growing("withdrawals", "n"),
        growing("legacy_connections", "n"),
        growing("hospital_keys", "n"),
        growing("recent", "cursor"),
        of_files("hours", "patient, hour, run", RUN_IN_FILES),
        of_files("blocks", "run, start", RUN_IN_FILES),
        of_files("files", "file", "file IN (SELECT value FROM json_each(?1))"),
        // After the files, whose coming and going changes it.
        few("in_files", "one"),
        // A number that was given once is never given again.
        few("sqlite_sequence", "name"),
        // Until here it says when this copy was made last, whatever the gateway copied to since.
        few("backup", "one"),
    ]
});

#[cfg(test)]
mod tests {
    use crypto::Secret;

    use super::*;
    use crate::cipher;

    #[test]
    fn no_table_is_forgotten() {
        // A copy writes `erased` itself, when it erases.
        const LEFT_OUT: [&str; 8] =
            ["tokens", "samples", "batches", "copied_files", "drawn", "undrawn", "erased", "partners"];
        let folder = tempfile::tempdir().unwrap();
        let db = cipher::writer(&folder.path().join("ward.db"), &Secret::new([1; 32])).unwrap();
        let mut names = db.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'").unwrap();
        for name in names.query_map([], |row| row.get::<_, String>(0)).unwrap().map(Result::unwrap) {
            let is_copied = TABLES.iter().any(|table| table.name == name);
            assert!(is_copied != LEFT_OUT.contains(&name.as_str()), "is {name} in the backup?");
        }
    }

    /// What a copy asks for each time is found by an index, however much there is: no step walks through a table that grows.
    #[test]
    fn a_copy_costs_the_same_however_long_the_past() {
        const GROWING: [&str; 16] = [
            "alerts",
            "attachments",
            "chunks",
            "messages",
            "audit",
            "bindings",
            "blocks",
            "gaps",
            "hours",
            "journal",
            "observations",
            "offers",
            "patients",
            "receipts",
            "recipients",
            "tree",
        ];
        const PRESENT: [&str; 4] = ["open_offers", "pending_binding", "current_binding", "alerts_by_expiry"];
        let folder = tempfile::tempdir().unwrap();
        let db = cipher::writer(&folder.path().join("ward.db"), &Secret::new([1; 32])).unwrap();
        for Table { name, changes, .. } in TABLES.iter() {
            let rows = |condition: &str| format!("SELECT * FROM {name} WHERE {condition}");
            let asked = match changes {
                Changes::Anywhere => {
                    assert!(!GROWING.contains(name), "{name}");
                    continue;
                }
                Changes::AtTheEnd(column) => vec![rows(&format!("{column} > ?1 AND {column} <= ?1 + 1"))],
                Changes::In { since, groups, of, .. } => vec![since.clone(), groups.clone(), rows(of)],
            };
            for sql in asked {
                let mut plan = db.prepare(&format!("EXPLAIN QUERY PLAN {sql}")).unwrap();
                let steps = plan.raw_query().mapped(|row| row.get::<_, String>(3));
                for step in steps.map(Result::unwrap) {
                    let walks = GROWING.iter().any(|table| step.starts_with(&format!("SCAN {table}")));
                    assert!(!walks || PRESENT.iter().any(|index| step.contains(index)), "{step}: {sql}");
                }
            }
        }
    }
}
