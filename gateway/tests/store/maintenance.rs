//! Tests sample maintenance: moving samples from the database into files, which readers must not notice, and retention.

use std::{fs, os::unix::fs::MetadataExt};

use crypto::Secret;

use gateway_store::{Store, StoreError, sample_files::FileState, vitals::StoredSample};
use protocol::{
    id::{ClientId, Seq},
    time::UnixMillis,
    vitals::VitalsBatch,
};

use crate::{migration::downgrade_to_first_schema, support::*};

async fn append(store: &Store, batch: &VitalsBatch, received: UnixMillis) -> gateway_store::vitals::Appended {
    let batch = batch.clone();
    store.write(move |ledger| ledger.append_vitals(device(1), &batch, None, received)).await.unwrap()
}

/// Stores batches in one commit, each received half a second after it was taken.
async fn append_all(store: &Store, sent: &[VitalsBatch]) {
    let sent = sent.to_vec();
    let append = move |ledger: &gateway_store::WriteTx<'_>| {
        let received = |batch: &VitalsBatch| UnixMillis(batch.samples[0].taken.wall.unwrap().0 + 500);
        sent.iter()
            .try_for_each(|batch| ledger.append_vitals(device(1), batch, None, received(batch)).map(drop))
    };
    store.write(append).await.unwrap();
}

/// Returns hash-chained batches of `at_once` samples, taken once per second from [`NOW`].
fn chain(numbers: std::ops::Range<u64>, at_once: u64) -> Vec<VitalsBatch> {
    let mut previous = [0; 32];
    let batch = |first: u64| {
        let mut next = batch(previous, first..(first + at_once).min(numbers.end));
        next.samples
            .iter_mut()
            .for_each(|sample| sample.taken.wall = Some(UnixMillis(NOW.0 + sample.seq.0 * 1_000)));
        previous = next.hash();
        next
    };
    numbers.clone().step_by(usize::try_from(at_once).unwrap()).map(batch).collect()
}

async fn run_maintenance(store: &Store, now: UnixMillis, all: bool) {
    while store.keep_up(now, all).await.unwrap() {}
}

type QueryResults = (Vec<StoredSample>, Vec<StoredSample>, Vec<StoredSample>, u64);

/// Returns the results of every kind of sample query.
async fn read(store: &Store) -> QueryResults {
    let read = store.list(|view| {
        let mut stream = Vec::new();
        while let Some(last) =
            Some(view.outbox_after(stream.last().map_or(0, |s: &StoredSample| s.cursor), 700)?)
                .filter(|page| !page.is_empty())
        {
            stream.extend(last);
        }
        let mut newest = view.last_vitals(&patient("P001"), 700)?;
        while let Some(page) =
            Some(view.vitals_before(&patient("P001"), newest.last().map_or(0, |s| s.cursor), 700)?)
                .filter(|page| !page.is_empty())
        {
            newest.extend(page);
        }
        let hour = view.vitals_between(&patient("P001"), after(1), (after(3), 0), 1_000);
        let hour = match hour {
            Err(StoreError::BeingMoved { .. }) => Vec::new(),
            other => other?,
        };
        Ok((stream, newest, hour, view.samples()?))
    });
    read.await.unwrap()
}

#[tokio::test]
async fn moving_samples_into_files_does_not_change_reads() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    append_all(&store, &chain(1..1_001, 3)).await;
    let before = read(&store).await;
    assert_eq!((before.0.len(), before.1.len(), before.2.len(), before.3), (1_000, 1_000, 120, 1_000));
    assert!(before.0.iter().eq(before.1.iter().rev()));
    // After 17 minutes no samples are due to move into files. After an hour, those older than ten minutes are.
    run_maintenance(&store, after(17), false).await;
    assert!(!folder.path().join("samples").exists());
    run_maintenance(&store, after(61), false).await;
    assert_eq!(read(&store).await, before);
    run_maintenance(&store, after(61), true).await;
    assert_eq!(read(&store).await, before);
    store.close().await;
    let left: u32 =
        folder.raw_connection().query_row("SELECT count(*) FROM recent", [], |row| row.get(0)).unwrap();
    assert_eq!(left, 0);
    assert_eq!(read(&folder.open()).await, before, "after a restart");
}

#[tokio::test]
async fn duplicates_of_samples_in_files_are_detected() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    let sent = chain(1..1_001, 10);
    append_all(&store, &[&sent[..50], &sent[51..]].concat()).await;
    run_maintenance(&store, after(2), true).await;
    let again = append(&store, sent.last().unwrap(), after(3)).await;
    assert!(!again.is_new && again.chain_ok);
    let mut repacked = sent[97].clone();
    repacked.samples.extend(sent[98].samples.clone());
    let again = append(&store, &repacked, after(3)).await;
    assert_eq!((again.stored.len(), again.duplicates, again.counted_anew), (0, 20, 0));
    let late = append(&store, &sent[50], after(3)).await;
    assert_eq!((late.stored.len(), late.duplicates, late.counted_anew), (10, 0, 0));
    assert_eq!(append(&store, &chain(1_001..1_002, 1)[0], after(3)).await.stored.len(), 1);
    run_maintenance(&store, after(4), true).await;
    let mut numbers: Vec<u64> = read(&store).await.0.iter().map(|stored| stored.sample.seq.0).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, (1..=1_001).collect::<Vec<_>>());
}

#[tokio::test]
async fn batches_are_read_back_exactly_as_received() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    let mut sent = chain(1..201, 7);
    // Add a batch that overlaps samples already received, and one that breaks the hash chain.
    sent.push(batch([7; 32], 190..=210));
    sent.push(batch([0; 32], 211..=220));
    append_all(&store, &sent).await;
    let batches = async || store.list(|view| view.batches_of(device(1), 0, 1_000)).await.unwrap();
    assert_eq!(batches().await, sent);
    run_maintenance(&store, after(2), true).await;
    assert_eq!(batches().await, sent);
}

#[tokio::test]
async fn old_format_samples_stay_readable_throughout_migration() {
    let folder = Folder::new();
    with_wearable(&folder).await.close().await;
    let former = chain(1..2_001, 64);
    downgrade_to_first_schema(&folder, &former);
    let store = folder.open();
    let before = read(&store).await;
    assert_eq!((before.0.len(), before.1.len(), before.3), (2_000, 2_000, 2_000));
    // Simulate a crash after each migration step.
    let mut steps = 0;
    let mut store = store;
    while store.keep_up(NOW, false).await.unwrap() {
        steps += 1;
        let crashed = folder.copy();
        store.close().await;
        store = crashed.open();
        let now = read(&store).await;
        assert!((&now.0, &now.1, now.3) == (&before.0, &before.1, before.3), "step {steps}");
        store.close().await;
        store = folder.open();
    }
    assert!(steps > 3);
    let next = batch(former.last().unwrap().hash(), 2_001..=2_002);
    let more = append(&store, &next, after(1)).await;
    assert_eq!((more.stored.len(), more.chain_ok, more.gaps.len()), (2, true, 0));
    assert_eq!(append(&store, former.last().unwrap(), after(1)).await.duplicates, 16);
    let found = store.list(|view| view.batches_of(device(1), 0, 1_000)).await.unwrap();
    assert_eq!(found, former.into_iter().chain([next]).collect::<Vec<_>>());
    assert_eq!(read(&store).await.3, 2_002);
}

#[tokio::test]
async fn damaged_or_missing_file_fails_reads_but_not_writes() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    let sent = chain(1..101, 10);
    append_all(&store, &sent).await;
    run_maintenance(&store, after(2), true).await;
    let file = folder.path().join("samples/1");
    let mut content = fs::read(&file).unwrap();
    content[100] ^= 1;
    fs::write(&file, content).unwrap();
    let lost = async || store.list(|view| view.last_vitals(&patient("P001"), 5)).await.unwrap_err();
    assert!(matches!(lost().await, StoreError::Corrupt(_)));
    fs::remove_file(&file).unwrap();
    assert!(matches!(lost().await, StoreError::Corrupt(_)));
    let again = batch([0; 32], 99..=101);
    assert_eq!(append(&store, &again, after(3)).await.acknowledged, Seq(101));
}

#[tokio::test]
async fn any_damage_is_detected_and_only_an_intact_copy_repairs_it() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    enrol(&store, &client(ClientId::Wearable(device(2)), 2), &patient("P002")).await;
    append_all(&store, &chain(1..11, 10)).await;
    store
        .write(|ledger| ledger.append_vitals(device(2), &batch([0; 32], 1..6), None, after(1)))
        .await
        .unwrap();
    run_maintenance(&store, after(2), true).await;
    store.write(|ledger| ledger.rotate_sample_keys()).await.unwrap();
    let file = store.list(|view| view.sample_file(1)).await.unwrap().unwrap();
    let (state, intact) = file.read();
    assert_eq!(state, FileState::Intact);
    let flipped = |at: usize| [&intact[..at], &[intact[at] ^ 1], &intact[at + 1..]].concat();
    for at in 0..intact.len() {
        assert_eq!(file.verify(&flipped(at)), FileState::Partial, "byte {at}");
        assert_eq!((file.repair(&flipped(at)), file.repair(&intact[..at])), (Ok(false), Ok(false)));
    }

    fs::write(folder.path().join("samples/1"), flipped(0)).unwrap();
    let (rest, skipped) = store.list(|view| view.intact(|view| view.outbox_after(0, 99))).await.unwrap();
    assert_eq!((rest.len(), skipped.len(), store.damaged_files().numbers()), (5, 1, vec![1]));
    assert_eq!(file.repair(&intact), Ok(true));
    assert!(store.damaged_files().numbers().is_empty());
    assert_eq!(store.list(|view| view.intact_outbox_after(0, 99)).await.unwrap().0.len(), 15);

    fs::remove_file(folder.path().join("samples/1")).unwrap();
    let error = store.list(|view| view.intact_outbox_after(0, 99)).await.unwrap_err();
    assert!(error.to_string().starts_with("a sample file is damaged (samples/1: waiting"), "{error}");
}

#[tokio::test]
async fn sample_files_are_unreadable_without_the_patients_key() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    enrol(&store, &client(ClientId::Wearable(device(2)), 2), &patient("P002")).await;
    append_all(&store, &chain(1..101, 10)).await;
    for sent in chain(1..101, 10) {
        store.write(move |ledger| ledger.append_vitals(device(2), &sent, None, after(1))).await.unwrap();
    }
    run_maintenance(&store, after(2), true).await;
    let content = fs::read(folder.path().join("samples/1")).unwrap();
    for text in [&b"P001"[..], b"/min", device(1).as_bytes()] {
        assert!(!content.windows(text.len()).any(|window| window == text));
    }
    store.close().await;
    folder.raw_connection().execute("DELETE FROM sample_keys WHERE patient = 'P001'", []).unwrap();
    let store = folder.open();
    assert!(store.list(|view| view.last_vitals(&patient("P001"), 5)).await.is_err());
    assert_eq!(store.list(|view| view.last_vitals(&patient("P002"), 5)).await.unwrap().len(), 5);
}

#[tokio::test]
async fn key_rotation_protects_new_files_and_keeps_old_ones_readable() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    let sent = chain(1..101, 10);
    append_all(&store, &sent[..5]).await;
    run_maintenance(&store, after(2), true).await;
    store.write(|ledger| ledger.rotate_sample_keys()).await.unwrap();
    append_all(&store, &sent[5..]).await;
    run_maintenance(&store, after(2), true).await;
    assert_eq!(store.list(|view| view.last_vitals(&patient("P001"), 200)).await.unwrap().len(), 100);
    store.close().await;
    folder.raw_connection().execute("UPDATE sample_keys SET key = former", []).unwrap();
    assert!(folder.open().list(|view| view.last_vitals(&patient("P001"), 5)).await.is_err());
}

#[tokio::test]
async fn old_samples_are_thinned_then_deleted_unless_on_hold() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    enrol(&store, &client(ClientId::Wearable(device(2)), 2), &patient("P002")).await;
    append_all(&store, &chain(1..601, 10)).await;
    for sent in chain(1..601, 60) {
        store.write(move |ledger| ledger.append_vitals(device(2), &sent, None, after(10))).await.unwrap();
    }
    store.write(|ledger| ledger.hold(&patient("P002"), true, NOW)).await.unwrap();
    run_maintenance(&store, after(11), true).await;
    let of = async |id| store.list(move |view| view.last_vitals(&patient(id), 1_000)).await.unwrap();
    let (before, held) = (of("P001").await, of("P002").await);
    assert_eq!((before.len(), held.len()), (600, 600));
    let year = 366 * 24 * 60;
    assert_eq!(store.prune(after(year - 60)).await.unwrap(), None);
    assert_eq!(store.prune(after(year + 60)).await.unwrap(), Some(589));
    assert_eq!(store.prune(after(year + 60)).await.unwrap(), None);
    store.sweep().await.unwrap();
    assert_eq!(fs::read_dir(folder.path().join("samples")).unwrap().count(), 1);
    let thinned = of("P001").await;
    let minutes: Vec<u64> =
        thinned.iter().rev().map(|stored| stored.taken().0 / MINUTE - NOW.0 / MINUTE).collect();
    assert!(
        minutes.windows(2).all(|pair| pair[0] < pair[1])
            && thinned.iter().all(|stored| before.contains(stored))
    );
    assert_eq!((thinned.len(), of("P002").await), (11, held.clone()));
    assert_eq!(store.prune(after(8 * year + 60)).await.unwrap(), Some(11));
    assert_eq!((of("P001").await, of("P002").await), (vec![], held));
    store.write(|ledger| ledger.hold(&patient("P002"), false, NOW)).await.unwrap();
    assert_eq!(store.prune(after(8 * year + 60)).await.unwrap(), Some(600));
    store.sweep().await.unwrap();
    assert_eq!(fs::read_dir(folder.path().join("samples")).unwrap().count(), 0);
    let (figures, cursor) =
        store.list(|view| Ok((view.figures(NOW)?, view.outbox_after(0, 1)?))).await.unwrap();
    assert_eq!((figures.samples, cursor), (0, vec![]));
    assert_eq!(append(&store, &chain(601..602, 1)[0], after(3)).await.stored.len(), 1);
    assert!(
        store.list(|view| view.outbox_after(0, 1)).await.unwrap()[0].cursor > 1_200,
        "cursors must not be reused"
    );
}

#[tokio::test]
async fn sample_migration_frees_disk_space_without_corruption() {
    let folder = Folder::new();
    with_wearable(&folder).await.close().await;
    let mut former = chain(1..6_001, 60);
    // With a real wearable's 17 quantities, each sample fills a database page.
    for sample in former.iter_mut().flat_map(|batch| &mut batch.samples) {
        sample.quantities = vec![sample.quantities[0].clone(); 17];
    }
    downgrade_to_first_schema(&folder, &former);
    let size = || fs::metadata(folder.database()).unwrap().blocks() * 512;
    let before = size();
    let store = folder.open();
    run_maintenance(&store, NOW, false).await;
    assert!(before > 20_000_000 && size() < before / 3, "{} of {before} bytes are left", size());
    // SQLite must be able to reuse free pages that are now holes in the file.
    append_all(&store, &chain(6_001..12_001, 60)).await;
    let all = read(&store).await;
    assert_eq!((all.0.len(), all.3), (12_000, 12_000));
    store.close().await;
    let whole: String =
        folder.raw_connection().query_row("PRAGMA integrity_check", [], |row| row.get(0)).unwrap();
    assert_eq!(whole, "ok");
    let [present, next] = [7, 8].map(|byte| Secret::new([byte; 32]));
    gateway_store::rekey(&folder.database(), &present, &next).unwrap();
    assert_eq!(read(&folder.try_open(8, "D001").unwrap()).await, all);
}

#[tokio::test]
async fn file_missing_after_a_restore_loses_only_its_own_samples() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    for numbers in [1..61, 61..121] {
        append_all(&store, &chain(numbers, 60)).await;
        run_maintenance(&store, after(200), true).await;
    }
    store.write(|ledger| ledger.is_restored(&[1])).await.unwrap();
    fs::remove_file(folder.path().join("samples/1")).unwrap();
    let (stream, newest, _, count) = read(&store).await;
    assert_eq!((stream.len(), newest.len(), count), (60, 60, 60));
    assert_eq!(stream[0].sample.seq, Seq(61));
}

#[tokio::test]
async fn samples_received_before_the_clock_was_set_are_not_pruned() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    append(&store, &batch([0; 32], 1..=2), UnixMillis(5_000)).await;
    run_maintenance(&store, UnixMillis(6_000), true).await;
    append(&store, &batch([0; 32], 3..=4), after(1)).await;
    run_maintenance(&store, after(2), true).await;
    assert_eq!(store.prune(after(3)).await.unwrap(), None);
    assert_eq!(read(&store).await.0.len(), 4);
}

#[tokio::test]
async fn samples_arriving_during_maintenance_are_not_moved_early() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    append(&store, &batch([0; 32], 1..=2), UnixMillis(NOW.0 + 1)).await;
    run_maintenance(&store, NOW, false).await;
    assert!(!folder.path().join("samples").exists());
    // If the clock is set back by over an hour, the samples are moved into a file.
    run_maintenance(&store, UnixMillis(NOW.0 - 61 * MINUTE), false).await;
    assert!(folder.path().join("samples/1").exists());
}

#[tokio::test]
async fn damaged_file_does_not_block_thinning_of_others() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    for sent in chain(1..1_201, 60).chunks(10) {
        append_all(&store, sent).await;
        run_maintenance(&store, after(2), true).await;
    }
    fs::write(folder.path().join("samples/1"), "damaged").unwrap();
    let later = after(367 * 24 * 60);
    let mut gone = 0;
    for _ in 0..3 {
        gone += store.prune(later).await.unwrap().unwrap_or_default();
    }
    assert!(gone > 500, "{gone}");
}

#[tokio::test]
async fn duplicate_check_does_not_read_older_samples() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    let sent = chain(1..101, 1);
    append_all(&store, &sent).await;
    folder.raw_connection().execute("UPDATE recent SET piece = x'00' WHERE cursor < 50", []).unwrap();
    let again = append(&store, &batch(sent[97].hash(), 99..=101), after(3)).await;
    assert_eq!((again.duplicates, again.stored.len()), (2, 1));
}

#[tokio::test]
async fn batches_resent_after_an_upgrade_keep_the_chain_valid() {
    let folder = Folder::new();
    with_wearable(&folder).await.close().await;
    let former = chain(1..41, 10);
    downgrade_to_first_schema(&folder, &former);
    folder.open().close().await;
    // Make each batch point to its predecessor, as the previous release stored them.
    folder.raw_connection().execute("UPDATE batches SET earlier = batch - 1 WHERE batch > 1", []).unwrap();
    let store = folder.open();
    for sent in &former[1..] {
        let again = append(&store, sent, after(1)).await;
        assert!(again.chain_ok, "{}", sent.samples[0].seq.0);
    }
}

#[tokio::test]
async fn samples_spanning_many_hours_are_split_across_files() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    let mut wild = chain(1..10_001, 50);
    for sample in wild.iter_mut().flat_map(|batch| &mut batch.samples) {
        sample.taken.wall = Some(UnixMillis(sample.seq.0 * 3_600_000));
    }
    let append = move |ledger: &gateway_store::WriteTx<'_>| {
        wild.iter().try_for_each(|batch| ledger.append_vitals(device(1), batch, None, NOW).map(drop))
    };
    store.write(append).await.unwrap();
    let before = read(&store).await;
    run_maintenance(&store, after(1), true).await;
    assert!(fs::read_dir(folder.path().join("samples")).unwrap().count() > 2);
    assert_eq!(read(&store).await, before);
}
