//! Tests that a new incarnation of a gateway reuses no token, code or sequence number that another copy may have used.

use gateway_store::{incarnations::Incarnations, tokens::TokenRecord};
use protocol::{
    ability::Abilities,
    credential::{ClientKind, Suite},
    id::{ClientId, Seq},
};

use crate::support::*;

#[tokio::test]
async fn new_incarnation_is_the_latest_regardless_of_the_clock() {
    let folder = Folder::new();
    let store = folder.open();
    assert!(
        store.write(|ledger| ledger.begin_life(NOW)).await.is_err(),
        "an incarnation needs a gateway identity"
    );
    store.write(|ledger| ledger.save_identity(&identity())).await.unwrap();
    assert_eq!(store.read(|view| view.lives()).await, Ok(Incarnations::FIRST));
    for (clock, began) in [(after(1), after(1).0), (NOW, after(1).0 + 1)] {
        let life = store.write(move |ledger| ledger.begin_life(clock)).await.unwrap();
        assert_eq!(life.0, began);
    }
    store.write(|ledger| ledger.hear_life(after(9))).await.unwrap();
    store.write(|ledger| ledger.hear_life(after(8))).await.unwrap();
    store.close().await;
    let store = folder.open();
    let lives = store.read(|view| view.lives()).await.unwrap();
    assert_eq!(
        (lives.own.0, lives.replaced_since()),
        (after(1).0 + 1, Some(after(9))),
        "incarnations must survive a restart"
    );
    let own = store.write(|ledger| ledger.begin_life(after(2))).await.unwrap();
    assert!(own > after(9) && store.read(|view| view.lives()).await.unwrap().replaced_since().is_none());
}

#[tokio::test]
async fn new_incarnation_avoids_the_patient_ids_of_known_copies() {
    let folder = Folder::new();
    let store = folder.open();
    // The series of ids repeats every 15 minutes.
    let first_id_at = async |now| {
        store.write(move |ledger| ledger.begin_life(now).and_then(|_| ledger.free_id())).await.unwrap()
    };
    store.write(|ledger| ledger.save_identity(&identity())).await.unwrap();
    let original = first_id_at(after(1)).await;
    let successor = first_id_at(after(16)).await;
    store.write(|ledger| ledger.hear_life(after(31))).await.unwrap();
    let last = first_id_at(after(46)).await;
    assert!(original != successor && last != original && last != successor, "{original} {successor} {last}");
}

#[tokio::test]
async fn new_incarnation_reuses_no_tokens_codes_or_sequence_numbers() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    let (token, open) = ([7; 32], offer("JKM-NPQ-RST", ClientKind::Wearable, &patient("P001")));
    store
        .write(move |ledger| {
            ledger.save_identity(&identity())?;
            ledger.create_offer(&open)?;
            let record = TokenRecord {
                client: ClientId::Wearable(device(1)),
                suite: Suite::Wearable,
                key_id: client(ClientId::Wearable(device(1)), 1).login.key_id(),
                psk: crypto::Secret::new([1; 32]),
                expires: after(60),
                abilities: Abilities::default(),
            };
            ledger.save_token(&token, &record, NOW)?;
            ledger.record_alert(&alert(1, None, "Fire"), &[patient("P001")].into())?;
            ledger.append_vitals(device(1), &batch([0; 32], 1..=3), None, NOW)
        })
        .await
        .unwrap();
    let began = store.write(|ledger| ledger.begin_life(after(1))).await.unwrap();
    let more = batch(batch([0; 32], 1..=3).hash(), 4..=4);
    let stored = store.write(move |ledger| ledger.append_vitals(device(1), &more, None, after(2))).await;
    assert_eq!(stored.unwrap().acknowledged, Seq(4));
    let left = store.read(move |view| {
        let samples = view.last_vitals(&patient("P001"), 9)?;
        Ok((view.token(&token, NOW)?, view.open_offers(NOW)?, view.next_alert_sequence()?, samples))
    });
    let (token, offers, sequence, samples) = left.await.unwrap();
    assert!(token.is_none() && offers.is_empty());
    assert_eq!(sequence, began.0);
    let cursors: Vec<u64> = samples.iter().map(|sample| sample.cursor).collect();
    assert_eq!(cursors, [began.0 + 1, 3, 2, 1]);
}
