//! Tests journal auditing: tamper detection per row, building the Merkle tree for existing rows, and verifying archived
//! segments.

use std::{fs, path::PathBuf};

use audit::{
    tree::{self, Subtrees},
    wire::Reply,
};
use gateway::audit::{
    check,
    judge::{FindingKind, Verdict},
    source::Source,
};
use gateway_model::{
    actor::Actor,
    arguments::Filter,
    journal::{AccessStep, AuditStep, JournalEvent, ViewedData},
};
use gateway_store::{Store, StoreError, WriteTx};
use host::datadir::DataDir;

use crate::{journal::marker_event, support::*};

const DROP_TRIGGERS: &str = "DROP TRIGGER journal_keeps; DROP TRIGGER journal_stays; DROP TRIGGER tree_keeps; DROP TRIGGER tree_stays;";

struct Journal {
    folder: Folder,
    store: Store,
    source: Source,
}

impl Journal {
    async fn of(rows: u64) -> Self {
        let journal = Self::at(Folder::new());
        journal.store.write(|ledger| ledger.save_identity(&identity())).await.unwrap();
        journal.add(rows).await;
        journal
    }

    fn at(folder: Folder) -> Self {
        let store = folder.open();
        let lock = DataDir::open(&folder.path().join("lock")).unwrap();
        Self { source: Source::Stopped(store.clone(), identity().keys.gateway, lock), folder, store }
    }

    async fn add(&self, rows: u64) {
        let add = move |ledger: &WriteTx<'_>| {
            (1..=rows).try_for_each(|n| ledger.note(&marker_event(&format!("<{n}>")), after(n)))
        };
        self.store.write(add).await.unwrap();
    }

    fn tamper(&self, sql: &str) {
        self.folder.raw_connection().execute_batch(&format!("{DROP_TRIGGERS} {sql}")).unwrap();
    }

    async fn export(&mut self, name: &str, until: Option<u64>, is_bare: bool) -> PathBuf {
        let path = self.folder.path().join(name);
        self.source.export(&path, until.map(after), is_bare).await.unwrap();
        path
    }

    async fn named(&mut self, against: &[PathBuf]) -> Vec<FindingSummary> {
        named(&self.source.verify(against).await.unwrap().0)
    }
}

type FindingSummary = (FindingKind, u64, u64, Option<u64>);

fn named(verdict: &Verdict) -> Vec<FindingSummary> {
    verdict.findings.iter().map(|one| (one.what, one.first, one.last, one.to)).collect()
}

const fn one(what: FindingKind, n: u64) -> FindingSummary {
    (what, n, n, None)
}

const fn moved(n: u64, to: u64) -> FindingSummary {
    (FindingKind::Moved, n, n, Some(to))
}

/// Archives the journal up to row `last`, as `gateway audit export --remove` does.
pub(crate) fn archive(ledger: &WriteTx<'_>, last: u64) -> Result<(), StoreError> {
    ledger.close_segment(last)?;
    ledger.note(
        &JournalEvent::Audit { step: AuditStep::Archived { first: 1, last, by: Actor::program("a test") } },
        NOW,
    )?;
    while ledger.drop_archived()? {}
    Ok(())
}

#[tokio::test]
async fn verification_reports_exactly_the_tampered_rows() {
    use FindingKind::{Changed, Removed, Tree};
    let swap = "UPDATE journal SET n = 99 WHERE n = 3; UPDATE journal SET n = 3 WHERE n = 7; UPDATE journal SET n = 7 WHERE n = 99";
    for (sql, wanted) in [
        ("", vec![]),
        (
            "UPDATE journal SET happening = '{}' WHERE n IN (2, 5, 6)",
            vec![one(Changed, 2), (Changed, 5, 6, None)],
        ),
        ("UPDATE journal SET time = -1 WHERE n = 4", vec![one(Changed, 4)]),
        ("UPDATE journal SET doctor = 'D002' WHERE n = 4", vec![one(Changed, 4)]),
        ("UPDATE journal SET version = 999 WHERE n = 4", vec![one(Changed, 4)]),
        ("UPDATE journal SET hash = zeroblob(32) WHERE n = 4", vec![one(Changed, 4)]),
        (
            "DELETE FROM journal WHERE n IN (1, 5, 9, 10)",
            vec![one(Removed, 1), one(Removed, 5), (Removed, 9, 10, None)],
        ),
        ("DELETE FROM journal WHERE n = 5; DELETE FROM tree WHERE n = 5", vec![one(Removed, 5)]),
        (swap, vec![moved(3, 7), moved(7, 3)]),
        ("UPDATE journal SET n = 11 WHERE n = 3", vec![moved(3, 11)]),
        (
            "DELETE FROM journal WHERE n = 6; UPDATE journal SET n = n - 1 WHERE n > 6",
            vec![one(Removed, 6), (FindingKind::Moved, 7, 10, Some(6))],
        ),
        ("DELETE FROM tree WHERE n = 4", vec![one(Tree, 4)]),
        (
            "INSERT INTO segments SELECT n, hash FROM journal WHERE n = 3; DELETE FROM journal WHERE n <= 3",
            vec![(Removed, 1, 3, None)],
        ),
    ] {
        let mut journal = Journal::of(10).await;
        journal.tamper(sql);
        assert_eq!(journal.named(&[]).await, wanted, "{sql}");
        // Appending more rows must not hide the tampering.
        journal.add(3).await;
        assert_eq!(journal.named(&[]).await, wanted, "{sql}, and more rows");
    }
}

#[tokio::test]
async fn earlier_exports_reveal_truncation_and_a_rebuilt_tree() {
    let mut journal = Journal::of(10).await;
    let (rows, head) = (journal.export("rows", None, false).await, journal.export("head", None, true).await);
    assert_eq!(journal.named(&[rows.clone(), head.clone()]).await, []);
    journal.tamper("DELETE FROM journal WHERE n > 7; DELETE FROM tree WHERE n > 7");
    assert_eq!(journal.named(&[]).await, [], "truncation is undetectable without an earlier export");
    for kept in [&rows, &head] {
        assert_eq!(journal.named(std::slice::from_ref(kept)).await, [(FindingKind::CutOff, 8, 10, None)]);
    }
    journal.add(4).await;
    let rebuilt = (FindingKind::Rebuilt, 1, 10, None);
    assert_eq!(journal.named(&[head]).await, [rebuilt]);
    assert_eq!(journal.named(&[rows]).await, [(FindingKind::Changed, 8, 10, None), rebuilt]);
}

#[tokio::test]
async fn restore_explains_lost_rows_but_not_earlier_tampering() {
    let mut journal = Journal::of(10).await;
    let kept = [journal.export("rows", None, false).await];
    journal.tamper("DELETE FROM journal WHERE n > 7; DELETE FROM tree WHERE n > 7");
    let restore = |ledger: &WriteTx<'_>| {
        ledger.begin_life(after(60))?;
        ledger.note(&JournalEvent::Restored { reaches: None, second: false }, after(60))
    };
    journal.store.write(restore).await.unwrap();
    let lost = (FindingKind::Lost, 8, 10, None);
    assert_eq!(journal.named(&kept).await, [lost]);
    journal.add(5).await;
    journal.folder.raw_connection().execute("UPDATE journal SET happening = '{}' WHERE n = 2", []).unwrap();
    assert_eq!(journal.named(&kept).await, [one(FindingKind::Changed, 2), lost]);
}

#[tokio::test]
async fn export_file_is_verified_without_the_database() {
    let mut journal = Journal::of(2_100).await;
    let path = journal.export("rows", None, false).await;
    let verdict = check::verify_file(&path).unwrap();
    assert_eq!((verdict.rows, named(&verdict)), (2_100, vec![]));
    assert!(
        journal.source.export(&path, None, true).await.unwrap_err().to_string().contains("already exists")
    );
    let text = fs::read_to_string(&path).unwrap();
    let without =
        |part: &str| text.lines().filter(|line| !line.contains(part)).collect::<Vec<_>>().join("\n");
    for (text, wanted) in [
        (text.replace("<7>", "<x>"), Ok(vec![one(FindingKind::Changed, 7)])),
        (without("<7>"), Ok(vec![one(FindingKind::Removed, 7)])),
        (without("<2100>"), Ok(vec![one(FindingKind::CutOff, 2_100)])),
        (without("signature"), Err("cut off")),
        (text.replace("\"size\":2100", "\"size\":2099"), Err("does not match its key")),
        (text.replace("{\"n\":9,", "{\"n\":3,"), Err("after row 8")),
        (text.repeat(2), Err("after row 2100")),
        (String::new(), Err("not written by")),
    ] {
        fs::write(&path, text).unwrap();
        match (check::verify_file(&path), wanted) {
            (Ok(verdict), Ok(wanted)) => assert_eq!(named(&verdict), wanted),
            (Err(error), Err(part)) => assert!(error.to_string().contains(part), "{error}"),
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn tree_backfill_gives_the_same_root_while_rows_are_added() {
    let Journal { folder, store, source } = Journal::of(1_200).await;
    let root = store.read(|view| Ok(view.frontier(1_200)?.root())).await.unwrap();
    drop(source);
    store.close().await;
    // Empty the Merkle tree, as it is just after the migration.
    folder.raw_connection().execute_batch("DROP TRIGGER tree_stays; DELETE FROM tree").unwrap();
    let mut journal = Journal::at(folder);
    let read = JournalEvent::Read {
        patient: Some(patient("P001")),
        what: ViewedData::Vitals,
        by: Actor::program("Ann"),
    };
    journal.store.write(move |ledger| ledger.note(&read, NOW)).await.unwrap();
    assert_eq!(
        journal.store.read(|view| view.tree_size()).await,
        Ok(0),
        "a write must not wait for the tree to be built"
    );
    while journal.store.write(|ledger| ledger.grow_tree()).await.unwrap() {
        journal.add(1).await;
    }
    assert_eq!(journal.store.read(|view| Ok(view.frontier(1_200)?.root())).await, Ok(root));
    assert_eq!(journal.named(&[]).await, []);
    let about =
        async |id| journal.store.read(move |view| view.rows_about(&patient(id), 0, 1_201)).await.unwrap();
    assert!(
        matches!(about("P001").await, Reply::Page { entries, .. } if entries.len() == 1 && entries[0].n == 1_201)
    );
    assert!(matches!(about("P002").await, Reply::Page { entries, .. } if entries.is_empty()));
}

#[tokio::test]
async fn archived_segment_and_old_heads_remain_verifiable() {
    let mut journal = Journal::of(10).await;
    let path = journal.export("first", Some(7), false).await;
    journal.store.write(|ledger| archive(ledger, 6)).await.unwrap();
    assert!(journal.folder.raw_connection().execute("DELETE FROM journal WHERE n = 7", []).is_err());
    let next = journal.export("next", None, false).await;
    let (verdict, head) = journal.source.verify(&[path.clone(), next.clone()]).await.unwrap();
    assert_eq!((verdict.rows, verdict.archived, named(&verdict)), (5, 6, vec![]));
    let (old, next) = (check::open(&path).unwrap().head, check::open(&next).unwrap());
    assert_eq!((old.size, next.after()), (6, 6));
    let read = journal
        .store
        .read(|view| Ok((view.consistency(6, 11)?, view.verify_journal()?.n, view.journal_after(0, 1)?)));
    let (proof, end, first) = read.await.unwrap();
    assert!(tree::continues(&old, &head, &proof));
    assert_eq!((end, first[0].n), (11, 7));
}

#[tokio::test]
async fn search_filters_rows_and_tolerates_an_unreadable_one() {
    let journal = Journal::of(2).await;
    for (minute, patient_id, who) in [(10, "P001", "Ann"), (20, "P002", "Ann"), (30, "P001", "Bob")] {
        let read = JournalEvent::Read {
            patient: Some(patient(patient_id)),
            what: ViewedData::Vitals,
            by: Actor::program(who),
        };
        journal.store.write(move |ledger| ledger.note(&read, after(minute))).await.unwrap();
    }
    journal.tamper("UPDATE journal SET happening = '{}' WHERE n = 2");
    let all = Filter::default;
    for (filter, limit, wanted, more) in [
        (all(), 9, vec![5, 4, 3, 2, 1], None),
        (all(), 2, vec![5, 4], Some(4)),
        (Filter { patient: Some("p001".into()), ..all() }, 9, vec![5, 3], None),
        (Filter { person: Some("ann".into()), ..all() }, 9, vec![4, 3], None),
        (Filter { since_ms: Some(after(10).0), until_ms: Some(after(30).0), ..all() }, 9, vec![4, 3], None),
    ] {
        let (rows, before) =
            journal.store.read(move |view| view.search(&filter, u64::MAX, limit)).await.unwrap();
        assert_eq!((rows.iter().map(|row| row.n).collect::<Vec<_>>(), before), (wanted, more));
    }
}

/// Writes one row with health data for each patient.
pub(crate) fn prescribe(ledger: &WriteTx<'_>, patients: &[&str]) -> Result<(), StoreError> {
    let event =
        |id| JournalEvent::OxygenScale { patient: patient(id), scale: 2, by: Actor::program("a test") };
    patients.iter().copied().try_for_each(|id| ledger.note(&event(id), after(5)))
}

#[tokio::test]
async fn erasure_redacts_rows_and_keeps_every_export_verifiable() {
    let mut journal = Journal::of(2).await;
    journal.store.write(|ledger| prescribe(ledger, &["P001", "P002"].repeat(201))).await.unwrap();
    let before = [journal.export("before", None, false).await];
    journal.store.write(|ledger| ledger.erase(&patient("P001"), after(9))).await.unwrap();
    let verdict = journal.source.verify(&before).await.unwrap().0;
    assert_eq!((verdict.redacted, named(&verdict)), (201, vec![]));
    assert_eq!(journal.store.read(|view| view.verify_journal()).await.unwrap().n, 406);
    let original = fs::read_to_string(&before[0]).unwrap();
    // The second export ends before the rows that authorise its redactions.
    for (name, until) in [("whole", None), ("part", Some(7))] {
        let path = journal.export(name, until, false).await;
        assert_eq!(named(&check::verify_file_against(&path, &before).unwrap()), [], "{name}");
        let text = fs::read_to_string(&path).unwrap();
        assert!(!text.contains("P001"));
        assert!(original.lines().filter(|line| line.contains("P002")).all(|line| text.contains(line)));

        let (n, row) = check::open(&path).unwrap().find(|row| row.text.contains("P002")).unwrap().unwrap();
        let [row, forged] = [row.clone(), row.redacted()].map(|row| serde_json::to_string(&row).unwrap());
        fs::write(&path, text.replace(&row, &forged)).unwrap();
        let findings = check::verify_file(&path).unwrap().findings;
        assert!(findings.iter().any(|found| (found.first..=found.last).contains(&n)), "{name}");
    }
    journal.store.write(|ledger| archive(ledger, 100)).await.unwrap();
    let rest = journal.export("rest", Some(7), false).await;
    assert_eq!(journal.named(&[rest]).await, []);
}

#[tokio::test]
async fn redaction_hides_no_tampering() {
    let mut journal = Journal::of(1).await;
    journal.store.write(|ledger| prescribe(ledger, &["P001", "P001"])).await.unwrap();
    let first = journal.store.read(|view| view.places_after(0, 1)).await.unwrap().remove(0).row.unwrap();
    journal.tamper(&format!(
        "UPDATE journal SET salt = zeroblob(16), happening = '{}' WHERE n = 1;
         UPDATE journal SET happening = json_set(happening, '$.scale', 1) WHERE n = 3",
        first.redacted().text
    ));
    journal.store.write(|ledger| ledger.erase(&patient("P001"), after(9))).await.unwrap();
    assert_eq!(journal.named(&[]).await, [one(FindingKind::Changed, 1), one(FindingKind::Changed, 3)]);
    let chain = journal.store.read(|view| view.verify_journal()).await;
    assert!(matches!(chain, Err(StoreError::JournalBroken(1))), "{chain:?}");
}

#[tokio::test]
async fn erasure_keeps_who_took_emergency_access_but_not_why() {
    let access = |reason: &str| JournalEvent::Access {
        patient: patient("P001"),
        step: AccessStep::Emergency { reason: reason.into(), until: "2026-01-01T01:00:00Z".into() },
        by: Actor::program("Ann"),
    };
    let mut journal = Journal::of(1).await;
    journal.store.write(move |ledger| ledger.note(&access("an overdose"), after(5))).await.unwrap();
    for name in ["first", "repeated"] {
        journal.store.write(|ledger| ledger.erase(&patient("P001"), after(9))).await.unwrap();
        let path = journal.export(name, None, false).await;
        assert!(!fs::read_to_string(&path).unwrap().contains("overdose"));
        let (n, row) = check::open(&path).unwrap().find(|row| row.text.contains("P001")).unwrap().unwrap();
        assert_eq!((n, row.text), (3, serde_json::to_string(&access("")).unwrap()));
        assert_eq!(journal.named(&[path]).await, []);
    }
}

#[tokio::test]
async fn erasure_does_not_revisit_other_erased_patients() {
    let journal = Journal::of(1).await;
    let left = journal.store.write(|ledger| {
        ledger.erase(&patient("P001"), after(2))?;
        prescribe(ledger, &["P001", "P002"])?;
        ledger.erase(&patient("P002"), after(9))?;
        Ok([ledger.rows_to_redact(&patient("P001"))?, ledger.rows_to_redact(&patient("P002"))?])
    });
    assert_eq!(left.await.unwrap(), [vec![2], vec![]]);
}
