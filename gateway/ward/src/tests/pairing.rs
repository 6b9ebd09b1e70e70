//! Tests of pairing codes, re-pairing and wearable settings.

use super::*;
use crate::fixtures::{DEVICE, admitted, connection_at, offer, pair_as, restarted, started, verified_login};

#[tokio::test]
async fn expired_offer_discards_its_code_and_network() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let network = NetworkCredentials::new("Ward 7".into(), "correct horse".to_owned().into()).unwrap();
    let (created, expires) = (UnixMillis(1), UnixMillis(2));
    let old = Offer { created, expires, network: Some(network), ..offer("ABC-DEF-GH2") };
    ward.store.write(move |ledger| ledger.create_offer(&old)).await.unwrap();
    let open = async || ward.store.read(move |view| view.open_offers(created)).await.unwrap().len();
    assert_eq!(open().await, 1);
    let forgotten = async {
        while open().await > 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        () = ward.run() => {}
        done = tokio::time::timeout(Duration::from_secs(30), forgotten) => done.unwrap(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_settings_leave_device_and_store_in_agreement() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let mut device = admitted(&ward, "ABC-DEF-GH2").await;
    let ClientId::Wearable(id) = DEVICE else { unreachable!() };
    for _ in 0..50 {
        let people: Vec<_> = (30..40)
            .map(|seconds| {
                let ward = Arc::clone(&ward);
                tokio::spawn(async move {
                    ward.devices().set(&DEVICE.to_string(), every(seconds), &Actor::program("a test")).await
                })
            })
            .collect();
        for person in people {
            assert!(person.await.unwrap().unwrap().told);
        }
        let mut stored_settings = None;
        while let Ok(Outbound::Instruction(Instruction::Settings(settings))) =
            device.queue.try_recv().map(|outbound| *outbound)
        {
            stored_settings = Some(settings);
        }
        let kept = ward.store.read(move |view| view.settings(id)).await.unwrap();
        assert_eq!(stored_settings, kept);
    }
}

#[tokio::test]
async fn pairing_again_resets_intervals_to_the_default() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let ClientId::Wearable(id) = DEVICE else { unreachable!() };
    let _first = admitted(&ward, "ABC-DEF-GH2").await;
    let default = Ok(Some(Instruction::Settings(Settings::LIVE)));
    assert_eq!(
        ward.devices().initial_settings(id).await,
        default,
        "defaults are sent, because another gateway may have changed them"
    );
    ward.devices().set(&DEVICE.to_string(), every(300), &Actor::program("a test")).await.unwrap();
    let _next = admitted(&ward, "BCD-EFG-HJ3").await;
    assert_eq!(
        ward.devices().initial_settings(id).await,
        default,
        "defaults are sent, because the device may still have the old intervals"
    );
    assert_eq!(
        journal_messages(&ward, |h| matches!(h, JournalEvent::Settings { .. })).await,
        [
            "W1 was set to measure every 300 s and upload every 300 s by a test",
            "W1 was set to measure every 1 s and upload every 1 s, after a new pairing"
        ]
    );
}

#[tokio::test]
async fn wearable_inherits_intervals_only_from_the_one_it_replaces() {
    let folder = tempfile::tempdir().unwrap();
    let (ward, by) = (started(folder.path()).await, fixtures::by());
    let device = |n| DeviceId::from_bytes([n; 16]);
    // Pairs a wearable, sets it to 60 s intervals, and returns the intervals that it started with.
    let comes = async |n: u8| {
        let client = pair_as(&ward, &format!("AB{n}-DEF-GH2"), "P001", ClientId::Wearable(device(n))).await;
        ward.sessions().admit(verified_login(&ward, client).await, connection_at(1)).await.unwrap();
        let settings = ward.store.read(move |view| view.settings(device(n))).await.unwrap().unwrap();
        ward.devices().set(&device(n).to_string(), every(60), &by).await.unwrap();
        settings
    };
    comes(2).await;
    ward.pairing().revoke(ClientKind::Wearable, &device(2).to_string(), &by).await.unwrap();
    assert_eq!(comes(3).await, every(60));
    ward.devices().set(&device(3).to_string(), every(300), &by).await.unwrap();
    let again = pair_as(&ward, "BCD-EFG-HJ3", "P001", ClientId::Wearable(device(3))).await;
    ward.sessions().admit(verified_login(&ward, again).await, connection_at(2)).await.unwrap();
    let settings = ward.store.read(move |view| view.settings(device(3))).await.unwrap();
    assert_eq!(settings, Some(Settings::LIVE), "a device that is paired again inherits nothing");
    assert_eq!(comes(4).await, Settings::LIVE, "an additional device inherits nothing");
    ward.admissions().discharge(&people::id("P001"), &by).await.unwrap();
    assert_eq!(comes(5).await, Settings::LIVE, "nothing is inherited from an earlier stay");
}

#[tokio::test]
async fn old_keys_do_not_list_a_paired_client_as_unpaired() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    let computer = |id| ClientId::Patient(people::id(id));
    people::pair_computer(&ward, "P001").await;
    drop(admitted(&ward, "BCD-EFG-HJ3").await);
    let ward = restarted(&ward).await;
    for client in [computer("P001"), DEVICE, computer("P002")] {
        ward.sessions().refused("here", Some(&client), &Fault::DeniedKey);
    }
    let now = ward.now().mono;
    let named = ward.state().refusals.not_paired(now);
    assert_eq!(named.iter().map(|named| named.id.as_str()).collect::<Vec<_>>(), ["P002"]);
}

#[tokio::test]
async fn offer_is_logged_without_passphrase_and_cancelled_once() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let login = LoginKey::generate(ClientKind::Patient, &mut system_rng()).unwrap().verifying_key();
    let receipts = Some(SigningKey::generate(&mut system_rng()).verifying_key());
    let client = PinnedClient { id: ClientId::Patient("P001".parse().unwrap()), login, receipts };
    let now = ward.now().wall;
    let open = Offer {
        kind: ClientKind::Patient,
        created: now,
        expires: now + OFFER_LIFETIME,
        ..offer("ABC-DEF-GH2")
    };
    let paired = ward.store.write(move |ledger| {
        ledger.create_offer(&open)?;
        ledger.enrol_pending(&client, None, open.code.selector, now)?;
        ledger.confirm_enrolment(&client.id, client.login.key_id(), now)
    });
    paired.await.unwrap();
    let network = NetworkCredentials::new("Ward 7".into(), "correct horse".to_owned().into()).unwrap();
    let invitation = Invitation {
        kind: ClientKind::Wearable,
        patient: "P001".parse().unwrap(),
        replaces: false,
        code: Some("BCD-EFG-HJ3".parse().unwrap()),
        network: Some(network),
        lifetime: OFFER_LIFETIME,
        by: Actor::program("a test"),
    };
    ward.pairing().invite(invitation).await.unwrap();
    let expected = "a pairing code for P001's device was issued with the Wi-Fi network Ward 7 by a test";
    assert_eq!(
        journal_messages(&ward, |h| matches!(h, JournalEvent::Pairing { step: Step::Offered { .. }, .. }))
            .await,
        [expected]
    );
    let selector = Selector::from_bytes(*b"BCD").unwrap();
    assert!(ward.pairing().cancel_offer(selector, &Actor::program("a test")).await.unwrap());
    assert!(!ward.pairing().cancel_offer(selector, &Actor::program("a test")).await.unwrap());
    let cancelled =
        |h: &JournalEvent| matches!(h, JournalEvent::Pairing { step: Step::Cancelled { .. }, .. });
    assert_eq!(
        journal_messages(&ward, cancelled).await,
        ["the pairing code for P001's device was cancelled by a test"]
    );
}
