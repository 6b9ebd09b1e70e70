//! Tests of alerts and receipts when writes are slow or fail.

use futures_util::FutureExt;
use gateway_model::view::AlertKind;

use super::*;
use crate::{
    fixtures::{hold_disk, offer, open_offer, started},
    journal::{DISK_TIMEOUT, while_committing},
    state::broadcasts::pending::PendingAlerts,
};

#[tokio::test]
async fn alert_is_sent_during_a_disk_stall_and_stored_once() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    let request = |text: &str, cancels| AlertRequest {
        kind: AlertKind::Emergency,
        text: text.into(),
        to: None,
        expires_in: Duration::from_secs(60),
        cancels,
        by: Actor::program("a test"),
    };
    let held = hold_disk(&ward).await;
    let fire = ward.broadcasts().raise_alert(request("Fire", None)).await.unwrap();
    let over = ward.broadcasts().raise_alert(request("It is out", Some(fire))).await.unwrap();
    let reports = ward.broadcasts().alerts(10).await.unwrap();
    assert_eq!(reports.len(), 2);
    assert!(reports.iter().all(|report| !report.recorded), "{reports:?}");
    assert_eq!(reports[1].cancelled_by, Some(over.to_string()));
    assert_ne!(ward.unrecorded(), UnsavedWrites::default());

    drop(held);
    ward.broadcasts().write_pending().await;
    assert_eq!(ward.unrecorded(), UnsavedWrites::default());
    ward.broadcasts().write_pending().await;
    let reports = ward.broadcasts().alerts(10).await.unwrap();
    let actual: Vec<_> = reports.iter().map(|report| (report.text.as_str(), report.recorded)).collect();
    assert_eq!(actual, [("It is out", true), ("Fire", true)]);
    assert_eq!(journal_messages(&ward, |h| matches!(h, JournalEvent::Alert { .. })).await.len(), 2);
}

#[test]
fn a_receipt_is_not_written_before_its_alert() {
    let key = |n| SigningKey::from_secret(&Secret::new([n; 32]));
    let draft = Draft {
        id: AlertId::from_bytes([1; 16]),
        sequence: 1,
        created: UnixMillis(0),
        expires: UnixMillis(1),
        priority: Priority::High,
        audience: Audience::Ward,
        cancels: None,
        text: "Fire".into(),
    };
    let (alert, patient): (_, PatientId) = (Arc::new(draft.sign(&key(1)).unwrap()), "P001".parse().unwrap());
    let receipt =
        Receipt::sign(&alert, Stage::Decrypted, UnixMillis(0), &patient, &key(1).verifying_key(), &key(2));
    let mut unwritten = PendingAlerts::default();
    unwritten.insert(RaisedAlert {
        alert: Arc::clone(&alert),
        recipients: [patient.clone()].into(),
        without: [].into(),
        by: None,
    });
    let event = JournalEvent::Receipt {
        alert: alert.id(),
        patient: patient.clone(),
        stage: Stage::Decrypted,
        after_ms: 0,
    };
    unwritten.receive(patient, ReceivedReceipt { receipt, at: UnixMillis(0), journal_events: vec![event] });
    assert_eq!(unwritten.receipts().len(), 0, "the store would discard a receipt for an unknown alert");
    unwritten.mark_alert_stored(alert.id());
    assert_eq!(unwritten.receipts().len(), 1);
}

#[tokio::test]
async fn report_includes_a_receipt_stored_concurrently() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    let (patient, now): (PatientId, _) = ("P001".parse().unwrap(), ward.now().wall);
    let key = SigningKey::generate(&mut system_rng());
    let login = LoginKey::generate(ClientKind::Patient, &mut system_rng()).unwrap().verifying_key();
    let computer =
        PinnedClient { id: ClientId::Patient(patient.clone()), login, receipts: Some(key.verifying_key()) };
    open_offer(&ward, "ABC-DEF-GH2", ClientKind::Patient).await;
    let paired = ward.store.write(move |ledger| {
        ledger.enrol_pending(&computer, None, offer("ABC-DEF-GH2").code.selector, now)?;
        ledger.confirm_enrolment(&computer.id, computer.login.key_id(), now)
    });
    paired.await.unwrap();
    let (text, expires_in, by) = ("Fire".into(), Duration::from_secs(60), Actor::program("a test"));
    let request = AlertRequest { kind: AlertKind::Emergency, text, to: None, expires_in, cancels: None, by };
    let id = ward.broadcasts().raise_alert(request).await.unwrap();
    ward.broadcasts().write_pending().await;
    let alert = ward.store.read(move |view| view.alert(id)).await.unwrap().unwrap();
    let receipt =
        Receipt::sign(&alert, Stage::Decrypted, now, &patient, &ward.identity().alerts.verifying_key(), &key);
    ward.state()
        .broadcasts
        .pending_mut()
        .receive(patient, ReceivedReceipt { receipt, at: now, journal_events: Vec::new() });

    // Force the race: the report reads the store, then the receipt is written, then the report completes.
    let (hold, held) = std::sync::mpsc::channel::<()>();
    let mut busy = Box::pin(ward.store.read(move |_| Ok(held.recv().is_err())));
    let mut report = Box::pin(ward.broadcasts().report(id));
    assert!((&mut busy).now_or_never().is_none() && (&mut report).now_or_never().is_none());
    drop(hold);
    ward.store.read(|_| Ok(())).await.unwrap();
    ward.broadcasts().write_pending().await;
    assert_eq!(ward.unrecorded(), UnsavedWrites::default());
    assert_eq!(report.await.unwrap().decrypted, 1);
}

/// Runs with Tokio's clock paused.
#[tokio::test(start_paused = true)]
async fn receipt_waits_for_a_busy_disk_but_not_a_stalled_one() {
    for (commits, expected) in [(true, Some(())), (false, None)] {
        let (committed, seen) = tokio::sync::watch::channel(());
        let queue = async {
            for _ in 0..10 {
                tokio::time::sleep(DISK_TIMEOUT / 3).await;
                committed.send_if_modified(|()| commits);
            }
        };
        assert_eq!(while_committing(seen, queue).await, expected);
    }
}
