//! Tests of logins and revocations, including with a stalled disk.

use super::*;
use crate::fixtures::{DEVICE, admitted, connection_at, hold_disk, pair, verified_login};

#[tokio::test]
async fn a_login_overtaken_by_its_own_replacement_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let old = pair(&ward, "ABC-DEF-GH2").await;
    let secret = *old.login.to_secret().expose();
    let first = verified_login(&ward, old).await;
    let _first = ward.sessions().admit(first, connection_at(1)).await.unwrap();

    let again = LoginKey::from_secret(ClientKind::Wearable, secret).unwrap();
    let overtaken = verified_login(&ward, ClientIdentity { id: DEVICE, login: again, receipts: None }).await;
    let new = pair(&ward, "BCD-EFG-HJ3").await;
    let replacing = verified_login(&ward, new).await;
    let (current, _) = ward.sessions().admit(replacing, connection_at(3)).await.unwrap();

    assert_eq!(ward.sessions().admit(overtaken, connection_at(2)).await.err(), Some(Fault::DeniedUnknown));
    let session = ward.state().sessions.get(&DEVICE).unwrap().session;
    assert_eq!(session, current.session_id, "the new session is not displaced");
}

#[tokio::test]
async fn a_login_overtaken_by_its_revocation_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let first = pair(&ward, "ABC-DEF-GH2").await;
    let secret = *first.login.to_secret().expose();
    let established = verified_login(&ward, first).await;
    let _first = ward.sessions().admit(established, connection_at(1)).await.unwrap();
    let again = LoginKey::from_secret(ClientKind::Wearable, secret).unwrap();
    let overtaken = verified_login(&ward, ClientIdentity { id: DEVICE, login: again, receipts: None }).await;
    ward.pairing()
        .revoke(ClientKind::Wearable, &DEVICE.to_string(), &Actor::program("a test"))
        .await
        .unwrap();
    assert_eq!(ward.sessions().admit(overtaken, connection_at(2)).await.err(), Some(Fault::DeniedUnknown));
    assert!(ward.state().sessions.get(&DEVICE).is_none());
}

#[tokio::test]
async fn key_paired_outside_the_portal_is_refused_at_the_portal() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let login = verified_login(&ward, pair(&ward, "ABC-DEF-GH2").await).await;
    let portal = LoginConnection { is_phone: true, ..connection_at(1) };
    assert_eq!(ward.sessions().admit(login, portal).await.err(), Some(Fault::DeniedUnknown));
}

#[tokio::test]
async fn dropped_connection_leaks_no_session() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let mut events = ward.subscribe();
    let admitted = admitted(&ward, "ABC-DEF-GH2").await;
    assert!(ward.state().sessions.get(&DEVICE).is_some() && !ward.sessions().is_empty());
    drop(admitted);
    assert!(ward.state().sessions.get(&DEVICE).is_none() && ward.sessions().is_empty());
    assert_eq!(
        count_events(&mut events, |event| matches!(
            event,
            WardEvent::Happened(JournalEvent::Disconnected { .. })
        )),
        1
    );
}

#[tokio::test]
async fn login_abandoned_during_a_disk_stall_has_no_effect() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let client = pair(&ward, "ABC-DEF-GH2").await;
    let established = verified_login(&ward, client).await;
    let disk = hold_disk(&ward).await;
    tokio::select! {
        biased;
        _ = ward.sessions().admit(established, connection_at(1)) => panic!("the disk is busy"),
        () = tokio::task::yield_now() => {}
    }
    drop(disk);
    let standing = ward.store.write(|ledger| Ok(ledger.client(&DEVICE)?.is_some())).await.unwrap();
    assert!(!standing, "the abandoned login must not confirm the pairing");
}

#[tokio::test]
async fn revocation_takes_effect_before_it_is_stored() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let stolen = pair(&ward, "ABC-DEF-GH2").await;
    let secret = *stolen.login.to_secret().expose();
    let again = || ClientIdentity {
        id: DEVICE,
        login: LoginKey::from_secret(ClientKind::Wearable, secret).unwrap(),
        receipts: None,
    };
    let session = ward.sessions().admit(verified_login(&ward, stolen).await, connection_at(1)).await.unwrap();
    let held = hold_disk(&ward).await;
    let error =
        ward.pairing().revoke(ClientKind::Wearable, &DEVICE.to_string(), &Actor::program("a test")).await;
    assert!(matches!(error, Err(PeopleError::NotRecorded(_))), "{error:?}");
    assert_eq!(session.0.end.get().copied(), Some(CloseReason::Farewell(DisconnectReason::Revoked)));
    let refused = ward.sessions().admit(verified_login(&ward, again()).await, connection_at(2)).await.err();
    assert_eq!(refused, Some(Fault::DeniedUnknown));

    drop(held);
    ward.broadcasts().write_pending().await;
    assert!(
        ward.pairing().find(ClientKind::Wearable, &DEVICE.to_string()).await.is_err(),
        "the revocation is stored"
    );
    assert_eq!(
        journal_messages(&ward, |h| matches!(h, JournalEvent::Pairing { step: Step::Revoked { .. }, .. }))
            .await
            .len(),
        1
    );
}

#[tokio::test]
async fn pending_lost_device_revocation_is_stored_after_restart() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let _session = admitted(&ward, "ABC-DEF-GH2").await;
    let key = ward.pairing().find(ClientKind::Wearable, &DEVICE.to_string()).await.unwrap().key_id;
    let left = UnsavedWrites { revoked: vec![key], lost: vec![key], ..UnsavedWrites::default() };
    ward.take_over(&left).await.unwrap();
    assert_eq!(ward.unrecorded().lost, [key]);
    ward.broadcasts().write_pending().await;
    let is_lost =
        |h: &JournalEvent| matches!(h, JournalEvent::Pairing { step: Step::Revoked { lost: true, .. }, .. });
    assert_eq!(journal_messages(&ward, is_lost).await.len(), 1);
}

#[tokio::test]
async fn disk_stall_allows_full_logins_and_invalidates_tokens() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let client = pair(&ward, "ABC-DEF-GH2").await;
    let secret = *client.login.to_secret().expose();
    let again = || ClientIdentity {
        id: DEVICE,
        login: LoginKey::from_secret(ClientKind::Wearable, secret).unwrap(),
        receipts: None,
    };
    let first = verified_login(&ward, client).await;
    let (_first, welcome) = ward.sessions().admit(first, connection_at(1)).await.unwrap();
    let token = token_hash(&welcome.token);
    assert!(ward.sessions().token(token).await.unwrap().is_some());
    let (resuming, full) = (verified_login(&ward, again()).await, verified_login(&ward, again()).await);

    let held = hold_disk(&ward).await;
    let resumed =
        ward.sessions().admit(resuming, LoginConnection { token: Some(token), ..connection_at(2) }).await;
    assert_eq!(resumed.err(), Some(Fault::DeniedToken), "the client must fall back to a full login");
    assert!(
        ward.sessions().token(token).await.unwrap().is_none(),
        "the token is rejected although it is still stored"
    );
    let (second, _) = ward.sessions().admit(full, connection_at(2)).await.unwrap();
    assert!(ward.state().sessions.get(&second.client).is_some());
    drop(held);
}

#[tokio::test]
async fn resumption_is_refused_after_key_rotation() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let client = pair(&ward, "ABC-DEF-GH2").await;
    let secret = *client.login.to_secret().expose();
    let login = LoginKey::from_secret(ClientKind::Wearable, secret).unwrap();
    let (mut first, welcome) =
        ward.sessions().admit(verified_login(&ward, client).await, connection_at(1)).await.unwrap();
    let login_key = [gateway_model::arguments::KeyName::Login];
    let while_backing_up = async {
        ward.keys().load_keys().await.unwrap();
        ward.keys().distribute_keys();
        first.queue.try_recv().is_ok()
    };
    assert!(
        !ward.keys().rotate_own_keys(&login_key, &Actor::program("a test"), while_backing_up).await.unwrap()
    );
    ward.keys().distribute_keys();
    ward.keys().distribute_keys();
    assert!(
        matches!(first.queue.try_recv().as_deref(), Ok(Outbound::Keys(_))) && first.queue.is_empty(),
        "once"
    );
    let resuming = verified_login(&ward, ClientIdentity { id: DEVICE, login, receipts: None }).await;
    let resumed = ward
        .sessions()
        .admit(resuming, LoginConnection { token: Some(token_hash(&welcome.token)), ..connection_at(2) })
        .await;
    assert_eq!(resumed.err(), Some(Fault::DeniedToken));
}
