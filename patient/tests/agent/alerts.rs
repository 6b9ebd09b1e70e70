//! Tests that alerts are stored, shown once and confirmed by receipt despite connection and disk failures.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn redelivered_alert_is_marked_duplicate_and_gets_receipt() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let mut patient = Patient::paired(&ward, &folder).await;
    // Drop the client's receipts in transit.
    ward.drop_client_data(true);
    let id = ward.raise("Fire", None).await;
    patient.next_alert().await;
    assert!(folder.join(format!("alert-{id}.json")).exists());
    patient.send_command(AgentCommand::Acknowledge(id)).await;
    patient.next("kept", |event| matches!(event, AgentEvent::Acknowledged(_)).then_some(())).await;
    patient.stop().await;
    assert_eq!(ward.stage(id).await, None);

    ward.drop_client_data(false);
    let mut again = Patient::start(config(None), &folder, ward.address);
    let alert = again.next_alert().await;
    assert!(alert.repeated && alert.acknowledged && alert.epoch.is_none());
    ward.until_receipt(id, Stage::Acknowledged).await;
    let events = again.stop().await;
    let kept = events.iter().find_map(|event| match event {
        AgentEvent::Identified { kept, .. } => Some(kept.clone()),
        _ => None,
    });
    assert_eq!(kept.unwrap().iter().map(|alert| alert.id).collect::<Vec<_>>(), [id]);
}

#[tokio::test(flavor = "multi_thread")]
async fn offline_acknowledgement_is_sent_after_next_login() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let mut patient = Patient::paired(&ward, &folder).await;
    let id = ward.raise("Fire", None).await;
    patient.next_alert().await;
    ward.until_receipt(id, Stage::Decrypted).await;
    ward.drop_client_data(true);
    ward.cut();
    patient.next_disconnect().await;
    patient.send_command(AgentCommand::Acknowledge(id)).await;
    patient.next("kept", |event| matches!(event, AgentEvent::Acknowledged(_)).then_some(())).await;
    assert_eq!(ward.stage(id).await, Some(Stage::Decrypted));
    ward.drop_client_data(false);
    ward.cut();
    ward.until_receipt(id, Stage::Acknowledged).await;
    patient.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_acknowledgement_is_resent() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let mut patient = Patient::paired(&ward, &folder).await;
    let id = ward.raise("Fire", None).await;
    patient.next_alert().await;
    ward.until_receipt(id, Stage::Decrypted).await;
    ward.drop_client_data(true);
    let heard = ward.heard.load(Ordering::SeqCst);
    patient.send_command(AgentCommand::Acknowledge(id)).await;
    ward.until("the client to send the receipt", async |_| ward.heard.load(Ordering::SeqCst) > heard).await;
    ward.cut();
    ward.drop_client_data(false);
    ward.until_receipt(id, Stage::Acknowledged).await;
    patient.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unstored_alert_is_shown_but_gets_no_receipt() {
    let ward = Ward::start().await;
    let (parent, folder) = folder();
    let mut patient = Patient::paired(&ward, &folder).await;
    let away = parent.path().join("away");
    fs::rename(&folder, &away).unwrap();
    let id = ward.raise("Fire", None).await;
    let refusal = patient.next_refusal().await;
    assert!(refusal.contains("cannot store anything") && refusal.contains("no receipt"), "{refusal}");
    assert!(!patient.next_alert().await.repeated, "the alert is shown despite the storage failure");
    let reason = NoReceipt::NOT_KEPT.to_string();
    let is_reported = async |ward: &gateway::ward::Ward| {
        ward.broadcasts().report(id).await.unwrap().missing[0].reason == reason
    };
    ward.until("the reason for the missing receipt", is_reported).await;
    assert_eq!(ward.stage(id).await, None);
    patient.send_command(AgentCommand::Acknowledge(id)).await;
    patient
        .next("the acknowledgement", |event| matches!(event, AgentEvent::Acknowledged(_)).then_some(()))
        .await;
    assert_eq!(ward.stage(id).await, None);
    fs::rename(&away, &folder).unwrap();
    ward.cut();
    assert!(patient.next_alert().await.repeated);
    ward.until_receipt(id, Stage::Acknowledged).await;
    assert!(folder.join(format!("alert-{id}.json")).exists());
    patient.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_recovery_stores_pending_alerts_and_sends_receipts() {
    let ward = Ward::start().await;
    let (parent, folder) = folder();
    let mut patient = Patient::paired(&ward, &folder).await;
    let away = parent.path().join("away");
    fs::rename(&folder, &away).unwrap();
    let id = ward.raise("Fire", None).await;
    patient.next_alert().await;
    patient.send_command(AgentCommand::Acknowledge(id)).await;
    patient.next("read", |event| matches!(event, AgentEvent::Acknowledged(_)).then_some(())).await;
    fs::rename(&away, &folder).unwrap();
    let again = |event: &AgentEvent| matches!(event, AgentEvent::Storage { fault: None }).then_some(());
    patient.next("storage recovery", again).await;
    ward.until_receipt(id, Stage::Acknowledged).await;
    assert!(folder.join(format!("alert-{id}.json")).exists());
    let events = patient.stop().await;
    let faults = events.iter().filter(|event| matches!(event, AgentEvent::Storage { .. }));
    assert_eq!(faults.count(), 2, "failure and recovery are each reported once");
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_alert_is_marked() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let mut patient = Patient::paired(&ward, &folder).await;
    let fire = ward.raise("Fire", None).await;
    patient.next_alert().await;
    ward.raise("False alarm", Some(fire)).await;
    assert_eq!(patient.next_alert().await.cancels, Some(fire));
    patient.stop().await;
    let again = Patient::start(config(None), &folder, ward.address);
    let events = again.stop().await;
    let mut cancelled: Vec<_> = events
        .iter()
        .filter_map(|event| match event {
            AgentEvent::Identified { kept, .. } => {
                Some(kept.iter().map(|alert| (alert.cancels, alert.cancelled)))
            }
            _ => None,
        })
        .flatten()
        .collect();
    // Alerts raised in the same millisecond may be listed in either order.
    cancelled.sort();
    assert_eq!(cancelled, [(None, true), (Some(fire), false)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn alert_is_shown_after_gateway_clock_jumps_back_a_day() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let mut patient = Patient::paired(&ward, &folder).await;
    ward.skew(-25 * 3_600_000);
    ward.raise("Fire", None).await;
    let alert = patient.next_alert().await;
    assert_eq!((alert.text.as_str(), alert.late), ("Fire", false));
    patient.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn auto_acknowledge_covers_every_alert() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let acknowledging = AgentConfig { acknowledges: true, ..config(Some(ward.code_for("P001").await)) };
    let mut patient = Patient::start(acknowledging, &folder, ward.address);
    patient.until_in_group().await;
    let mut alerts = Vec::new();
    for n in 0..10 {
        alerts.push(ward.raise(&format!("Alert {n}"), None).await);
    }
    for alert in alerts {
        ward.until_receipt(alert, Stage::Acknowledged).await;
    }
    patient.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn test_broadcast_is_answered_but_not_shown_or_stored() {
    let ward = Ward::start().await;
    let (parent, folder) = folder();
    let patient = Patient::paired(&ward, &folder).await;
    let drill = ward.drill().await;
    assert_eq!((drill.recipients, drill.reached, drill.recorded), (1, 1, true), "{drill:?}");
    let proved = ward.proof(&drill.drill).await;
    assert!(proved.drill && proved.decrypted == 1 && proved.missing.is_empty() && proved.wrong.is_empty());
    let away = parent.path().join("away");
    fs::rename(&folder, &away).unwrap();
    let drill = ward.drill().await;
    assert!(drill.missing[0].reason.contains("can store nothing"), "{drill:?}");
    fs::rename(&away, &folder).unwrap();
    assert_eq!(ward.drill().await.reached, 1, "each test broadcast checks the disk again");
    assert!(
        fs::read_dir(&folder)
            .unwrap()
            .all(|file| { !file.unwrap().file_name().to_string_lossy().starts_with("alert") })
    );
    let events = patient.stop().await;
    let mut since = events.iter().skip_while(|event| !matches!(event, AgentEvent::Group(_))).skip(1);
    assert!(since.all(|event| matches!(event, AgentEvent::Names(_) | AgentEvent::Audit(_))), "{events:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn receipts_stay_verifiable_after_computer_is_replaced() {
    let ward = Ward::start().await;
    let ((_old, old), (_new, new)) = (folder(), folder());
    let mut patient = Patient::paired(&ward, &old).await;
    let id = ward.raise("Fire", None).await;
    patient.next_alert().await;
    ward.until_receipt(id, Stage::Decrypted).await;
    patient.stop().await;
    let code = ward.invite("P001", true).await;
    let mut successor = Patient::start(config(Some(code)), &new, ward.address);
    successor.until_in_group().await;
    let proved = ward.proof(&id.to_string()[..13]).await;
    assert_eq!((proved.recipients, proved.decrypted, proved.acknowledged), (1, 1, 0), "{proved:?}");
    assert!(proved.wrong.is_empty() && proved.missing[0].patient == "P001");
    successor.stop().await;
}
