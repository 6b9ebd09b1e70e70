//! Tests that each sample is stored exactly once, even if a device repeats, reorders or renumbers samples.

use gateway_store::{Store, StoreError, vitals::Appended};
use protocol::{
    credential::ClientKind,
    id::{BootId, ClientId, Seq},
    reading::{Measurement, Method, Reason},
    time::UnixMillis,
    vitals::{Code, Decimal, Quantity, VitalsBatch},
};

use crate::support::*;

async fn append(store: &Store, batch: &VitalsBatch) -> Appended {
    let batch = batch.clone();
    store.write(move |ledger| ledger.append_vitals(device(1), &batch, None, NOW)).await.unwrap()
}

async fn stored_numbers(store: &Store) -> Vec<u64> {
    let stored = store.read(|view| view.outbox_after(0, 1_000)).await.unwrap();
    stored.iter().map(|stored| stored.sample.seq.0).collect()
}

#[tokio::test]
async fn samples_are_read_back_unchanged() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    let mut sent = batch([0; 32], [1, 2]);
    let value = Decimal { mantissa: -11, exponent: -1 };
    let measured = Measurement { value, quality: Some(7), method: Method(200), calibration: u16::MAX };
    let lactate = |reading| Quantity { code: Code::Loinc("2524-7".into()), unit: "mmol/L".into(), reading };
    sent.samples[0].quantities = vec![lactate(Err(Reason(200)))];
    sent.samples[1].quantities = vec![lactate(Ok(measured))];
    sent.samples[1].taken.wall = None;
    let appended = append(&store, &sent).await;
    assert_eq!(appended.patient, patient("P001"));
    assert_eq!(appended.stored, sent.samples.iter().map(|sample| sample.seq).collect::<Vec<_>>());
    let found = store.read(|view| view.last_vitals(&patient("P001"), 10)).await.unwrap();
    assert_eq!([&found[1].sample, &found[0].sample], [&sent.samples[0], &sent.samples[1]]);
    assert_eq!((found[0].device, found[0].received), (device(1), NOW));
    let later = store.read(move |view| view.outbox_after(found[1].cursor, 10)).await.unwrap();
    assert_eq!(later.len(), 1);
    assert_eq!(later[0].sample, sent.samples[1]);
}

#[tokio::test]
async fn a_repeated_sample_is_acknowledged_and_not_stored_twice() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    append(&store, &batch([0; 32], 1..=3)).await;
    let again = append(&store, &batch([0; 32], 1..=3)).await;
    assert_eq!((again.acknowledged, again.duplicates, again.counted_anew), (Seq(3), 3, 0));
    assert!(again.stored.is_empty() && again.chain_ok);
    // The device missed the acknowledgement and sends a new batch with both old and new samples.
    let more = append(&store, &batch([0; 32], 2..=5)).await;
    assert_eq!((more.acknowledged, more.duplicates, more.stored.len()), (Seq(5), 2, 2));
    assert!(more.chain_ok);
    assert_eq!(stored_numbers(&store).await, [1, 2, 3, 4, 5]);
}

#[tokio::test]
async fn gaps_are_reported_and_late_samples_are_stored() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    assert_eq!(append(&store, &batch([0; 32], [10])).await.gaps, []);
    let gapped = append(&store, &batch([0; 32], [13, 14, 20])).await;
    assert_eq!(gapped.gaps, [(Seq(11), Seq(12)), (Seq(15), Seq(19))]);
    assert_eq!(gapped.gap_times[&Seq(15)], [UnixMillis(NOW.0 - 6_000), NOW]);
    assert_eq!(gapped.acknowledged, Seq(20));
    let late = append(&store, &batch([0; 32], [12])).await;
    assert_eq!((late.acknowledged, late.stored.len(), late.gaps), (Seq(12), 1, vec![]));
    assert_eq!(stored_numbers(&store).await, [10, 13, 14, 20, 12]);
    let recorded: i64 =
        folder.raw_connection().query_row("SELECT count(*) FROM gaps", [], |row| row.get(0)).unwrap();
    assert_eq!(recorded, 2);
}

#[tokio::test]
async fn break_in_the_batch_chain_is_detected() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    let first = batch([0; 32], [1]);
    let second = batch(first.hash(), [2]);
    assert!(append(&store, &first).await.chain_ok);
    assert!(append(&store, &second).await.chain_ok);
    let after_a_lost_one = batch(batch(second.hash(), [3]).hash(), [4]);
    assert!(!append(&store, &after_a_lost_one).await.chain_ok);
    assert!(append(&store, &batch(after_a_lost_one.hash(), [5])).await.chain_ok);
}

/// Returns a batch whose samples all have the boot ID `boot`.
fn run(boot: u64, numbers: impl IntoIterator<Item = u64>) -> VitalsBatch {
    let mut sent = batch([0; 32], numbers);
    sent.samples.iter_mut().for_each(|sample| sample.boot = BootId(boot));
    sent
}

#[tokio::test]
async fn restarted_sequence_numbers_lose_no_samples() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    append(&store, &run(1, 1..=9)).await;
    // The device's storage is rolled back: it resends samples 4 and 5, and reuses numbers 6 and 7 for new ones.
    let mut restored = run(1, 4..=5);
    restored.samples.extend(run(2, 6..=7).samples);
    let first = append(&store, &restored).await;
    assert_eq!((first.acknowledged, first.duplicates, first.counted_anew), (Seq(7), 2, 2));
    assert_eq!(first.stored, [Seq(6), Seq(7)]);
    let next = append(&store, &run(3, 8..=9)).await;
    assert_eq!(
        (next.stored.len(), next.counted_anew, next.gaps),
        (2, 0, vec![]),
        "renumbering must be reported only once"
    );
    assert_eq!(append(&store, &run(3, [10, 13])).await.gaps, [(Seq(11), Seq(12))]);
    // The device is rolled back to the same state again.
    assert_eq!(append(&store, &restored).await.stored, []);
    assert_eq!(
        append(&store, &run(1, 5..=5)).await.stored,
        [],
        "a duplicate in a new batch must not be stored"
    );
    assert_eq!(append(&store, &run(4, 6..=6)).await.stored.len(), 1);
    assert_eq!(stored_numbers(&store).await, (1..=9).chain(6..=10).chain([13, 6]).collect::<Vec<_>>());
}

#[tokio::test]
async fn alternating_device_clones_each_continue_their_sequence() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    append(&store, &run(1, 1..=50)).await;
    assert_eq!(append(&store, &run(2, 10..=11)).await.counted_anew, 2);
    for (boot, numbers) in
        [(1, 50..=51), (2, 11..=13), (1, 51..=52), (3, 14..=15), (4, 53..=54), (3, 16..=16)]
    {
        let turn = append(&store, &run(boot, numbers.clone())).await;
        assert_eq!((turn.counted_anew, turn.gaps), (0, vec![]), "{boot}: {numbers:?}");
    }
    let expected = (1..=50).chain([10, 11, 51, 12, 13, 52, 14, 15, 53, 54, 16]);
    assert_eq!(stored_numbers(&store).await, expected.collect::<Vec<_>>());
}

#[tokio::test]
async fn too_many_sequence_restarts_are_refused() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    append(&store, &run(1, [1])).await;
    append(&store, &run(2, [1])).await;
    // Set the device's count of sequence restarts to 32,767.
    let db = folder.raw_connection();
    let mut state: Vec<u8> = db.query_row("SELECT state FROM senders", [], |row| row.get(0)).unwrap();
    state.splice(1..2, [0xff, 0xff, 1]);
    assert_eq!(db.execute("UPDATE senders SET state = ?1", [state]).unwrap(), 1);
    assert_eq!(append(&store, &run(2, [1])).await.duplicates, 1);
    let refused = store.write(|ledger| ledger.append_vitals(device(1), &run(3, [1]), None, NOW)).await;
    assert_eq!(refused, Err(StoreError::SequenceRange));
}

#[tokio::test]
async fn hostile_numbers_are_refused_or_bounded() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    let last = (1 << 48) - 1;
    let beyond = batch([0; 32], [1, last]);
    for number in [last + 1, u64::MAX] {
        let mut wild = batch([0; 32], [1]);
        wild.samples[0].seq = Seq(number);
        let refused = store.write(move |ledger| ledger.append_vitals(device(1), &wild, None, NOW)).await;
        assert_eq!(refused, Err(StoreError::SequenceRange));
    }
    assert!(stored_numbers(&store).await.is_empty());
    let mut late = beyond.clone();
    late.samples[1].taken.wall = Some(UnixMillis(u64::MAX));
    assert_eq!(append(&store, &late).await.gaps, [(Seq(2), Seq(last - 1))]);
    assert_eq!(stored_numbers(&store).await.len(), 2);
}

#[tokio::test]
async fn vitals_need_an_active_device_and_stay_with_their_patient() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    append(&store, &batch([0; 32], [1])).await;
    enrol(&store, &client(ClientId::Wearable(device(1)), 2), &patient("P002")).await;
    assert_eq!(append(&store, &batch([0; 32], [2])).await.patient, patient("P002"));
    let of_first = store.read(|view| view.last_vitals(&patient("P001"), 10)).await.unwrap();
    assert_eq!(of_first.iter().map(|s| s.sample.seq.0).collect::<Vec<_>>(), [1]);
    store.write(|ledger| ledger.revoke(&ClientId::Wearable(device(1)), NOW)).await.unwrap();
    for unwelcome in [device(1), device(9)] {
        let refused =
            store.write(move |ledger| ledger.append_vitals(unwelcome, &batch([0; 32], [3]), None, NOW)).await;
        assert_eq!(refused, Err(StoreError::UnknownClient));
    }
}

#[tokio::test]
async fn late_samples_go_to_the_patient_who_wore_the_device() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    // Reassign the device an hour later, while it still holds samples of P001.
    let (again, hours) = (client(ClientId::Wearable(device(1)), 2), after(60));
    let mut handed = offer("BCD-EFG-HJ3", ClientKind::Wearable, &patient("P002"));
    handed.replaces = true;
    handed.expires = after(70);
    let job = move |ledger: &gateway_store::WriteTx<'_>| {
        ledger.create_offer(&handed)?;
        ledger.enrol_pending(&again, None, handed.code.selector, hours)?;
        ledger.confirm_enrolment(&again.id, again.login.key_id(), hours)
    };
    store.write(job).await.unwrap();
    let append_at = async |received, batch: VitalsBatch| {
        store.write(move |ledger| ledger.append_vitals(device(1), &batch, None, received)).await.unwrap()
    };
    let mut sent = batch([0; 32], 1..=4);
    sent.samples[1].taken.wall = None;
    sent.samples[2].taken.wall = Some(after(61));
    // This sample has no timestamp, as after a power-off, but its sequence number places it after the reassignment.
    sent.samples[3].taken.wall = None;
    let appended = append_at(after(62), sent).await;
    assert_eq!((appended.patient.as_str(), appended.nobodys), ("P002", 1));
    assert_eq!(appended.earlier, [(patient("P001"), 1)].into());
    assert_eq!((appended.acknowledged, appended.stored.len()), (Seq(4), 2));
    // The clock was an hour fast at the reassignment and has since been corrected.
    let mut early = batch([0; 32], [5]);
    early.samples[0].taken.wall = Some(after(30));
    assert_eq!(append_at(after(30), early).await.stored.len(), 1);
    for (who, numbers) in [("P001", &[1][..]), ("P002", &[5, 4, 3])] {
        let found = store.read(move |view| view.last_vitals(&patient(who), 10)).await.unwrap();
        assert_eq!(found.iter().map(|found| found.sample.seq.0).collect::<Vec<_>>(), numbers, "{who}");
    }
}

#[tokio::test]
async fn clock_step_does_not_return_samples_to_the_previous_wearer() {
    for is_lost in [false, true] {
        let folder = Folder::new();
        let store = with_wearable(&folder).await;
        // The clock steps back to when the device was unworn, and then to when P001 wore it.
        let mut sent = batch([0; 32], 1..=4);
        for (sample, minutes) in sent.samples.iter_mut().zip([61, 30, 5, 62]) {
            sample.taken.wall = Some(after(minutes));
        }
        let appended = store.write(move |ledger| {
            pair_again(ledger, "P002", is_lost)?;
            ledger.append_vitals(device(1), &sent, None, after(63))
        });
        assert_eq!(appended.await.unwrap().stored, [1, 2, 3, 4].map(Seq));
    }
}

#[tokio::test]
async fn reassignment_discards_samples_taken_while_revoked() {
    assert_eq!(found_again("P002", false).await, (1, vec![2, 1]));
    assert_eq!(found_again("P001", false).await, (0, vec![4, 3, 2, 1]));
}

#[tokio::test]
async fn unsent_samples_of_a_lost_device_are_discarded() {
    assert_eq!(found_again("P002", true).await, (2, vec![1]));
    assert_eq!(found_again("P001", true).await, (2, vec![4, 1]));
}

/// Revokes P001's device at minute 10, and pairs it for `next` at minute 60.
fn pair_again(ledger: &gateway_store::WriteTx<'_>, next: &str, is_lost: bool) -> Result<(), StoreError> {
    let again = client(ClientId::Wearable(device(1)), 2);
    let mut handed = offer("BCD-EFG-HJ3", ClientKind::Wearable, &patient(next));
    handed.expires = after(70);
    if is_lost {
        ledger.lose(&again.id)?;
    }
    ledger.revoke(&again.id, after(10))?;
    ledger.create_offer(&handed)?;
    ledger.enrol_pending(&again, None, handed.code.selector, after(60))?;
    ledger.confirm_enrolment(&again.id, again.login.key_id(), after(60)).map(drop)
}

/// P001's device sends a sample and is paired again. It then sends samples from minutes 5, 30 and 61. Returns the number
/// discarded and the sequence numbers in P001's record.
async fn found_again(next: &'static str, is_lost: bool) -> (usize, Vec<u64>) {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    let first = batch([0; 32], 1..=1);
    let mut sent = batch(first.hash(), 2..=4);
    for (sample, minutes) in sent.samples.iter_mut().zip([5, 30, 61]) {
        sample.taken.wall = Some(after(minutes));
    }
    let appended = store.write(move |ledger| {
        ledger.append_vitals(device(1), &first, None, NOW)?;
        pair_again(ledger, next, is_lost)?;
        ledger.append_vitals(device(1), &sent, None, after(62))
    });
    let appended = appended.await.unwrap();
    assert_eq!((appended.nobodys, appended.acknowledged), (0, Seq(4)));
    let found = store.read(|view| view.last_vitals(&patient("P001"), 10)).await.unwrap();
    (appended.unworn, found.iter().map(|found| found.sample.seq.0).collect())
}
