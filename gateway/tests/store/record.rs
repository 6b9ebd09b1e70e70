//! Tests a patient's record: an export has each sample once, and an erasure leaves nothing in the store or the backup.

use gateway_model::person::{Details, Person};
use gateway_store::{Integrity, Store, StoreError, record::Span};
use protocol::{
    alert::Stage,
    credential::ClientKind,
    id::ClientId,
    time::UnixMillis,
    vitals::{Sample, SampleTime, VitalsBatch},
};
use rusqlite::Connection;

use crate::{
    alerts::receipt,
    copy::{StoreWithBackup, opened},
    support::*,
};

const EVER: Span = UnixMillis(0)..UnixMillis(u64::MAX);

/// Stores samples from a device, with sample N taken at minute N. Returns how many were stored.
async fn send(store: &Store, number: u8, minutes: impl IntoIterator<Item = u64>) -> usize {
    let timed =
        |seq| Sample { taken: SampleTime { wall: Some(after(seq)), ..sample(seq).taken }, ..sample(seq) };
    let samples: Vec<Sample> = minutes.into_iter().map(timed).collect();
    let sent = store.write(move |ledger| {
        let stored = samples.chunks(7).map(|samples| {
            let batch = VitalsBatch { previous: [0; 32], samples: samples.to_vec() };
            let appended = ledger.append_vitals(device(number), &batch, None, after(100_000))?;
            Ok(appended.stored.len() + appended.earlier.values().sum::<usize>())
        });
        stored.sum()
    });
    sent.await.unwrap()
}

async fn pack(store: &Store) {
    while store.keep_up(after(100_000), true).await.unwrap() {}
}

async fn erase(store: &Store, id: &str) {
    let id = patient(id);
    store.write_alone(move |ledger| ledger.erase(&id, NOW)).await.unwrap();
}

/// Returns the sequence numbers of P001's samples, read in pages of 20. Runs `meanwhile` after the first page.
async fn exported_numbers(store: &Store, span: Span, meanwhile: impl Future<Output = ()>) -> Vec<u64> {
    let mut walk = store.list(|view| view.walk(&patient("P001"), span)).await.unwrap();
    let (mut found, mut meanwhile) = (Vec::new(), Some(meanwhile));
    while !walk.is_over() {
        let from = walk.clone();
        let stretch = store.list(move |view| from.stretch(view)).await.unwrap();
        let before = found.len();
        walk.read(&stretch, 20, |stored| found.push(stored.sample.seq.0)).unwrap();
        assert!(found.len() - before < 20 + 7);
        if let Some(meanwhile) = meanwhile.take() {
            meanwhile.await;
        }
    }
    found
}

#[tokio::test]
async fn export_reads_each_sample_once_despite_concurrent_writes() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    enrol(&store, &client(ClientId::Wearable(device(2)), 2), &patient("P002")).await;
    for hour in 0..5 {
        pack(&store).await;
        send(&store, 1, hour * 60 + 1..=hour * 60 + 60).await;
        send(&store, 2, hour * 60 + 1..=hour * 60 + 60).await;
    }
    for (since, until) in [(1, 301), (70, 130), (239, 250), (290, 301), (400, 400)] {
        let found = exported_numbers(&store, after(since)..after(until), async {}).await;
        assert_eq!(found, (since..until).collect::<Vec<_>>());
    }
    let meanwhile = async {
        send(&store, 1, 301..=320).await;
        pack(&store).await;
    };
    assert_eq!(
        exported_numbers(&store, after(241)..after(999), meanwhile).await,
        (241..=300).collect::<Vec<_>>()
    );
    assert_eq!(exported_numbers(&store, EVER, async {}).await, (1..=320).collect::<Vec<_>>());
}

#[tokio::test]
async fn sample_files_of_an_earlier_release_are_indexed() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    send(&store, 1, 1..=200).await;
    pack(&store).await;
    store.close().await;
    let index = || {
        let sql = "SELECT coalesce(group_concat(hex(quantity) || first || last), '') FROM measured";
        folder.raw_connection().query_row(sql, [], |row| row.get::<_, String>(0)).unwrap()
    };
    let original = index();
    let downgrade = format!("{} PRAGMA user_version = 36", crate::migration::WITHOUT_RECORD);
    folder.raw_connection().execute_batch(&downgrade).unwrap();
    let store = folder.open();
    while let Some((run, patient)) = store.read(|view| view.next_unindexed(None)).await.unwrap() {
        let indexed = store
            .write(move |ledger| ledger.index_quantities(run, &patient, &ledger.measured_in(run, &patient)?));
        indexed.await.unwrap();
    }
    store.close().await;
    assert!(!original.is_empty() && index() == original);
}

#[tokio::test]
async fn erasure_removes_only_that_patients_samples() {
    let both = StoreWithBackup::new().await;
    let StoreWithBackup { folder, store, .. } = &both;
    enrol(store, &client(ClientId::Wearable(device(2)), 2), &patient("P002")).await;
    for first in [1, 31] {
        pack(store).await;
        send(store, 1, first..first + 30).await;
        send(store, 2, first..first + 30).await;
    }
    both.assert_equal_after("samples");
    let stream = async || store.read(|view| view.outbox_after(0, 999)).await.unwrap();
    let mut others = stream().await;
    others.retain(|stored| stored.patient == patient("P002"));
    assert_eq!(store.read(|view| view.amounts(&patient("P001"))).await.unwrap().samples, 60);

    erase(store, "P001").await;
    assert_eq!(stream().await, others);
    assert_eq!(store.read(|view| view.samples()).await, Ok(60));
    both.assert_equal_after("an erasure");

    // Simulate a power cut before the erased data is wiped.
    let crashed = folder.copy();
    let again = crashed.open();
    let checked =
        again.integrity().wait_for(|is| !matches!(is, Integrity::Checking(_))).await.unwrap().clone();
    assert_eq!(checked, Integrity::Good);
    let is_wiped =
        async || again.read(|view| view.erasure(&patient("P001"))).await.unwrap().unwrap().is_wiped;
    assert!(!is_wiped().await && again.wipe().await.unwrap() && is_wiped().await);

    pack(store).await;
    assert_eq!(stream().await, others);
    let keys = "SELECT group_concat(patient) FROM sample_keys";
    assert_eq!(folder.raw_connection().query_row(keys, [], |row| row.get(0)), Ok("P002".to_owned()));
    let in_nine_years = after(9 * 366 * 24 * 60);
    while store.prune(in_nine_years).await.unwrap().is_some() {}
    assert_eq!((stream().await, store.read(|view| view.samples()).await), (Vec::new(), Ok(0)));
}

#[tokio::test]
async fn erased_patient_cannot_return_through_a_wearable_or_id_reuse() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    send(&store, 1, 1..=3).await;
    erase(&store, "P001").await;
    let (wearable, next) = (client(ClientId::Wearable(device(1)), 9), patient("P002"));
    let paired = store.write(move |ledger| {
        let offer = offer("ABC-DEF-GH2", ClientKind::Wearable, &next);
        ledger.create_offer(&offer)?;
        ledger.enrol_pending(&wearable, None, offer.code.selector, after(8))?;
        ledger.confirm_enrolment(&wearable.id, wearable.login.key_id(), after(8))
    });
    paired.await.unwrap();
    // Send two duplicates, four unsent samples of the erased patient, and two of the new patient.
    assert_eq!(send(&store, 1, 2..=9).await, 2);
    let all = store.read(|view| view.outbox_after(0, 99)).await.unwrap();
    let all: Vec<_> = all.iter().map(|stored| (stored.patient.as_str(), stored.sample.seq.0)).collect();
    assert_eq!(all, [("P002", 8), ("P002", 9)]);

    let erased = Err(StoreError::Erased(patient("P001")));
    assert_eq!(store.write(|ledger| ledger.admit(&patient("P001"), NOW).map(drop)).await, erased);
    let invitation = offer("JKM-NPQ-RST", ClientKind::Patient, &patient("P001"));
    assert_eq!(store.write(move |ledger| ledger.create_offer(&invitation)).await, erased);
    assert_eq!(store.read(|view| view.free_id()).await, Ok(patient("P003")));
}

#[tokio::test]
async fn backup_stays_equal_when_erased_row_ids_are_reused() {
    let both = StoreWithBackup::new().await;
    let (to_all, last) = (alert(1, None, "to all"), patient("P003"));
    let (id, person) = (to_all.id(), Person::new(last.clone(), NOW));
    both.change(move |ledger| {
        ledger.record_alert(&to_all, &[patient("P001"), last.clone()].into())?;
        for patient in [patient("P001"), last] {
            ledger.record_receipt(&patient, &receipt(&to_all, Stage::Decrypted, &patient), NOW)?;
        }
        (0..5).try_for_each(|_| ledger.keep_person(&person))
    })
    .await;
    both.assert_equal_after("an alert");
    erase(&both.store, "P003").await;
    both.change(|ledger| ledger.admit(&patient("P004"), after(999)).map(drop)).await;
    both.assert_equal_after("an erasure and an admission");
    let receipts = both.store.read(move |view| view.receipts(id)).await.unwrap();
    assert_eq!(
        receipts.iter().map(|(_, signed)| signed.len()).collect::<Vec<_>>(),
        [1, 1],
        "a ward-wide alert must retain its receipts"
    );
}

/// Returns the decrypted contents of every database page, including free pages.
fn pages(db: &Connection) -> String {
    assert_eq!(db.query_row("PRAGMA integrity_check", [], |row| row.get(0)), Ok("ok".to_owned()));
    let mut pages = db.prepare("SELECT data FROM sqlite_dbpage").unwrap();
    let pages = pages.query_map([], |row| row.get::<_, Vec<u8>>(0)).unwrap();
    pages.map(|page| String::from_utf8_lossy(&page.unwrap()).into_owned()).collect()
}

#[tokio::test]
async fn erasure_wipes_stale_copies_of_rows_that_moved_between_pages() {
    const PEOPLE: usize = 240;
    let both = StoreWithBackup::new().await;
    // Insert rows out of order and grow them, so that SQLite splits pages and moves rows.
    for round in 1..=3 {
        both.change(move |ledger| {
            (0..PEOPLE).map(|n| n * 77 % PEOPLE).try_for_each(|n| {
                let name = Some(
                    format!("{} ", if n % 4 == 0 { "Stays" } else { "Goes" }).repeat(n * round % 53 + 1),
                );
                let details = Details { name, ..Details::default() };
                ledger.keep_person(&Person { details, ..Person::new(patient(&format!("Q{n:03}")), NOW) })
            })
        })
        .await;
        both.assert_equal_after("names");
    }
    let mut goes = (0..PEOPLE).filter(|n| n % 4 != 0).map(|n| patient(&format!("Q{n:03}")));
    both.change(move |ledger| goes.try_for_each(|patient| ledger.erase(&patient, NOW))).await;
    assert!(
        pages(&both.folder.raw_connection()).contains("Goes"),
        "expected stale copies before the wipe: either deletion now removes them, or no rows moved"
    );
    assert_eq!(both.store.wipe().await, Ok(true));
    both.assert_equal_after("erasures");
    for db in [both.folder.raw_connection(), opened(&both.other.database(), 9)] {
        let pages = pages(&db);
        assert!(pages.contains("Stays") && !pages.contains("Goes"));
    }
}
