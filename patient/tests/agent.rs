//! Integration tests of the patient agent against a gateway over real TLS.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "unwrap, expect and indexing are acceptable in tests"
)]

#[path = "agent/alerts.rs"]
mod alerts;
mod support;

use std::{fs, sync::atomic::Ordering};

use host::exit::Exit;
use patient::{
    agent::{AgentCommand, AgentConfig, AgentError, AgentEvent, HelpCallStatus, StopReason},
    store::{Binding, Store},
    wording,
};
use protocol::{
    alert::{NoReceipt, Stage},
    message::DisconnectReason,
    patient_info::Names,
    time::UnixMillis,
};
use tokio::net::TcpListener;

use crate::support::{Patient, TlsIdentity, Ward, config, disconnecting_gateway, folder, names, vitals};

#[tokio::test(flavor = "multi_thread")]
async fn pairs_logs_in_and_sends_receipts_on_one_connection() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let mut patient = Patient::start(config(Some(ward.code_for("P001").await)), &folder, ward.address);
    let paired = patient
        .next("pairing", |event| match event {
            AgentEvent::Paired { patient, doctor, .. } => Some((patient.to_string(), doctor.to_string())),
            _ => None,
        })
        .await;
    assert_eq!(paired, ("P001".to_owned(), "D001".to_owned()));
    assert!(folder.join("identity.json").exists(), "the identity is stored before the login");
    assert_eq!(patient.next_session().await, (false, true), "a full login, post-quantum TLS");
    assert_eq!(ward.tried.load(Ordering::SeqCst), 1, "pairing and login share one connection");
    patient.until_in_group().await;

    let id = ward.raise("Leave the building", None).await;
    let alert = patient.next_alert().await;
    assert_eq!(
        (alert.id, &*alert.text, alert.repeated, alert.late),
        (id, "Leave the building", false, false)
    );
    assert!(alert.epoch.is_some(), "the alert arrives as a broadcast");
    ward.until_receipt(id, Stage::Decrypted).await;
    patient.send_command(AgentCommand::Acknowledge(id)).await;
    ward.until_receipt(id, Stage::Acknowledged).await;
    patient.stop().await;
    ward.until_empty().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reconnects_with_single_use_ticket() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let mut patient = Patient::paired(&ward, &folder).await;
    let ticket = fs::read(folder.join("ticket.json")).unwrap();
    for _ in 0..2 {
        ward.cut();
        let (_, stays_out) = patient.next_disconnect().await;
        assert!(!stays_out);
        assert_eq!(patient.next_session().await, (true, true), "resumed");
        patient.until_in_group().await;
    }
    let last = fs::read(folder.join("ticket.json")).unwrap();
    assert_ne!(ticket, last, "each session has its own ticket");
    patient.stop().await;

    fs::write(folder.join("ticket.json"), &ticket).unwrap();
    let mut again = Patient::start(config(None), &folder, ward.address);
    assert_eq!(again.next_session().await, (false, true), "a used ticket leads to a full login");
    again.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_data_is_sent_to_wrong_gateway() {
    let (ward, stranger) = (Ward::start().await, Ward::start().await);
    let (_parent, folder) = folder();
    Patient::paired(&ward, &folder).await.stop().await;
    let patient = Patient::start(config(None), &folder, stranger.address);
    let (events, ended) = patient.end().await;
    let error = ended.unwrap_err();
    assert!(matches!(error, AgentError::NotTheGateway(_)), "{error:?}");
    assert_eq!(error.exit(), Exit::Failed);
    let failure = error.to_string();
    assert!(
        failure.starts_with("This is NOT the gateway that you paired with. Nothing was sent."),
        "{failure}"
    );
    assert!(failure.contains("gateway pair --patient P001"), "{failure}");
    stranger.until_tried(1).await;
    assert_eq!(stranger.heard.load(Ordering::SeqCst), 0);
    assert!(matches!(events.last(), Some(AgentEvent::Stopped { .. })));
    assert!(folder.join("ticket.json").exists(), "the ticket must not be used on the wrong gateway");
}

#[tokio::test(flavor = "multi_thread")]
async fn interactive_client_retries_after_wrong_gateway() {
    let (ward, stranger) = (Ward::start().await, Ward::start().await);
    let (_parent, folder) = folder();
    Patient::paired(&ward, &folder).await.stop().await;
    let on_a_screen = AgentConfig { asks_for_code: true, ..config(None) };
    let mut patient = Patient::start(on_a_screen, &folder, stranger.address);
    patient.next("the retry delay", |event| matches!(event, AgentEvent::Waiting { .. }).then_some(())).await;
    patient.send_command(AgentCommand::Return).await;
    stranger.until_tried(2).await;
    assert_eq!(stranger.heard.load(Ordering::SeqCst), 0);
    patient.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pinned_certificate_with_wrong_private_key_is_rejected() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    Patient::paired(&ward, &folder).await.stop().await;
    let acceptor = ward.tls.acceptor_signing_with(&TlsIdentity::new().key);
    let thief = Ward::start_with(TlsIdentity::new(), acceptor).await;
    let (_, ended) = Patient::start(config(None), &folder, thief.address).end().await;
    assert!(matches!(ended, Err(AgentError::NotTheGateway(_))), "{ended:?}");
    thief.until_tried(1).await;
    assert_eq!(thief.heard.load(Ordering::SeqCst), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn pinned_tls_key_with_wrong_login_keys_is_rejected() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    Patient::paired(&ward, &folder).await.stop().await;
    fs::remove_file(folder.join("ticket.json")).unwrap();
    let acceptor = ward.tls.acceptor();
    let other = Ward::start_with(TlsIdentity::new(), acceptor).await;
    let (_, ended) = Patient::start(config(None), &folder, other.address).end().await;
    assert!(matches!(ended, Err(AgentError::NotTheGateway(_))), "{ended:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pairing_requires_server_to_hold_its_private_key() {
    let tls = TlsIdentity::new();
    let acceptor = tls.acceptor_signing_with(&TlsIdentity::new().key);
    let thief = Ward::start_with(tls, acceptor).await;
    let (_parent, folder) = folder();
    let mut patient = Patient::start(config(Some(thief.code_for("P001").await)), &folder, thief.address);
    patient.next("the retry delay", |event| matches!(event, AgentEvent::Waiting { .. }).then_some(())).await;
    assert_eq!(thief.heard.load(Ordering::SeqCst), 0);
    patient.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clock_skew_is_reported_and_alerts_still_arrive() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    Patient::paired(&ward, &folder).await.stop().await;
    for skew in [90_000, -90_000] {
        ward.skew(skew);
        let mut patient = Patient::start(config(None), &folder, ward.address);
        patient.next_session().await;
        let refusal = patient.next_refusal().await;
        // Allow a few seconds for network latency.
        assert!((85..=95).any(|off| refusal.contains(&format!("differ by {off} s"))), "{refusal}");
        for part in ["computer says 20", "the gateway 20", "only emergency alerts reach you", "timedatectl"] {
            assert!(refusal.contains(part), "{part} in {refusal}");
        }
        let id = ward.raise("Fire", None).await;
        assert_eq!(patient.next_alert().await.id, id);
        // Without the receipt, the gateway would send this alert again in the next session.
        ward.until_receipt(id, Stage::Decrypted).await;
        patient.stop().await;
        ward.skew(0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unpaired_client_explains_how_to_pair() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let (_, ended) = Patient::start(config(None), &folder, ward.address).end().await;
    let error = ended.unwrap_err();
    assert_eq!(error.exit(), Exit::Configuration);
    assert!(error.to_string().contains("gateway pair --patient P001"), "{error}");
    assert!(!folder.exists(), "no data directory is created");
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_code_reports_remaining_tries_and_prompts_again() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let right = ward.code_for("P001").await;
    let mut wrong = right;
    wrong.password = ward.code_for("P002").await.password;

    let (_, ended) = Patient::start(config(Some(wrong)), &folder, ward.address).end().await;
    let error = ended.unwrap_err();
    assert_eq!(
        (error.to_string().as_str(), error.exit()),
        ("Wrong code; 2 tries are left.", Exit::Configuration)
    );

    let asking = AgentConfig { asks_for_code: true, ..config(None) };
    let mut patient = Patient::start(asking, &folder, ward.address);
    let wanted = |event: &AgentEvent| match event {
        AgentEvent::CodeWanted { why } => Some(why.clone()),
        _ => None,
    };
    assert_eq!(patient.next("the code prompt", wanted).await, None);
    patient.send_command(AgentCommand::Code(wrong)).await;
    assert_eq!(patient.next("the code prompt", wanted).await.unwrap(), "Wrong code; 1 try is left.");
    patient.send_command(AgentCommand::Code(right)).await;
    patient.until_in_group().await;
    patient.stop().await;

    let (_, ended) = Patient::start(config(Some(right)), &folder, ward.address).end().await;
    let failure = ended.unwrap_err().to_string();
    for part in ["not valid", "gateway pair --patient", "already paired as P001", "leave --pair out"] {
        assert!(failure.contains(part), "{part} in {failure}");
    }
    Patient::start(config(None), &folder, ward.address).next_session().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reusing_spent_code_logs_in_with_existing_pairing() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let first = AgentConfig { asks_for_code: true, ..config(Some(ward.code_for("P001").await)) };
    for _ in 0..2 {
        let mut patient = Patient::start(first.clone(), &folder, ward.address);
        patient.until_in_group().await;
        patient.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn mismatched_patient_or_doctor_is_rejected() {
    // Use a new gateway for each attempt, because an aborted pairing reserves the patient for a few seconds.
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let other_patient =
        AgentConfig { id: Some("P009".parse().unwrap()), ..config(Some(ward.code_for("P001").await)) };
    let (_, ended) = Patient::start(other_patient, &folder, ward.address).end().await;
    assert!(ended.unwrap_err().to_string().contains("another patient"));

    let ward = Ward::start().await;
    let other_doctor = |code| AgentConfig { doctor: Some("D002".parse().unwrap()), ..config(code) };
    let (_, ended) =
        Patient::start(other_doctor(Some(ward.code_for("P001").await)), &folder, ward.address).end().await;
    let failure = ended.unwrap_err().to_string();
    assert!(
        failure.contains("belongs to D001, not to D002") && failure.contains("Nothing was stored"),
        "{failure}"
    );
    assert!(!folder.join("identity.json").exists());

    let ward = Ward::start().await;
    Patient::paired(&ward, &folder).await.stop().await;
    let (_, ended) = Patient::start(other_doctor(None), &folder, ward.address).end().await;
    let error = ended.unwrap_err();
    assert!(matches!(error, AgentError::Another(_)));
    assert!(error.to_string().contains("paired with D001's gateway, not with D002's"), "{error}");
    let stored_as_another = AgentConfig { id: Some("P009".parse().unwrap()), ..config(None) };
    let (_, ended) = Patient::start(stored_as_another, &folder, ward.address).end().await;
    assert!(ended.unwrap_err().to_string().contains("belongs to P001, not to P009"));
}

#[tokio::test(flavor = "multi_thread")]
async fn names_and_device_status_are_available_offline() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    Patient::paired(&ward, &folder).await.stop().await;
    let names_of = |event: &AgentEvent| match event {
        AgentEvent::Names(reported) => Some(reported.clone()),
        _ => None,
    };
    let address = disconnecting_gateway(&ward, &[DisconnectReason::Shutdown]).await;
    let mut patient = Patient::start(config(None), &folder, address);
    assert_eq!(patient.next("no names", names_of).await, Names::default());
    assert_eq!(patient.next("names", names_of).await, names());
    let own = |event: &AgentEvent| match event {
        AgentEvent::OwnVitals(vitals) => Some(vitals.clone()),
        _ => None,
    };
    assert_eq!(patient.next("vitals", own).await, vitals());
    patient.next_disconnect().await;
    patient.stop().await;
    let closed = TcpListener::bind(prerequisites::own_address()).await.unwrap().local_addr().unwrap();
    let mut again = Patient::start(config(None), &folder, closed);
    assert_eq!(again.next("names", names_of).await, names());
    again.next("the device", |event| matches!(event, AgentEvent::Worn(true)).then_some(())).await;
    again.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ids_are_case_insensitive() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let typed = |code| AgentConfig {
        id: Some("p001".parse().unwrap()),
        doctor: Some("d001".parse().unwrap()),
        ..config(code)
    };
    for code in [Some(ward.code_for("P001").await), None] {
        let mut patient = Patient::start(typed(code), &folder, ward.address);
        patient.next_session().await;
        patient.stop().await;
    }
    assert_eq!(Store::open(&folder).unwrap().binding().unwrap().unwrap().patient.as_str(), "P001");
}

#[tokio::test(flavor = "multi_thread")]
async fn unpaired_client_reports_refusal_and_keeps_retrying() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    Patient::paired(&ward, &folder).await.stop().await;
    let computer = ward.pinned("P001").await;
    ward.revoke("P001").await;
    let mut patient = Patient::start(config(None), &folder, ward.address);
    let refusal = patient.next_refusal().await;
    assert!(refusal.contains("gateway pair --patient P001") && refusal.contains("--pair CODE"), "{refusal}");
    ward.enrol(computer).await;
    patient.next_session().await;
    patient.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn client_disconnects_from_superseded_gateway() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    Patient::paired(&ward, &folder).await.stop().await;
    let began = UnixMillis(1_800_000_000_000);
    // Simulate a client that has already connected to this gateway's successor.
    let store = Store::open(&folder).unwrap();
    let binding = store.binding().unwrap().unwrap();
    store.update_binding(&Binding { life: ward.incarnation(began), ..binding }).unwrap();
    drop(store);
    let sentence = wording::superseded_gateway(began);
    assert!(sentence.contains(&wording::local_time(began)));
    let mut patient = Patient::start(config(None), &folder, ward.address);
    assert_eq!(patient.next_disconnect().await, (sentence.clone(), false));
    assert_eq!(patient.next_refusal().await, sentence);
    patient.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn revocation_stops_agent_with_pairing_instructions() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let patient = Patient::paired(&ward, &folder).await;
    ward.revoke("P001").await;
    let (events, ended) = patient.end().await;
    assert!(
        matches!(&*events, [.., AgentEvent::Ends(StopReason::Revoked), AgentEvent::Stopped { .. }]),
        "{events:#?}"
    );
    let error = ended.unwrap_err();
    assert!(matches!(error, AgentError::Revoked(_)));
    assert_eq!(error.exit(), Exit::Configuration);
    assert!(error.to_string().contains("gateway pair --patient P001"), "{error}");
    assert!(!folder.join("ticket.json").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn second_instance_takes_over_when_first_exits() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let first = Patient::paired(&ward, &folder).await;
    let on_a_screen = AgentConfig { asks_for_code: true, ..config(None) };
    let mut second = Patient::start(on_a_screen, &folder, ward.address);
    second
        .next("the second instance to start waiting", |event| {
            matches!(event, AgentEvent::Stopped { .. }).then_some(())
        })
        .await;
    first.stop().await;
    second.until_in_group().await;
    second.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn shared_or_copied_data_directory_is_detected() {
    let ward = Ward::start().await;
    let (parent, folder) = folder();
    let first = Patient::paired(&ward, &folder).await;
    let (_, ended) = Patient::start(config(None), &folder, ward.address).end().await;
    let error = ended.unwrap_err();
    assert_eq!((error.exit(), error.ending()), (Exit::Unavailable, StopReason::RunsAlready), "{error}");

    let copy = parent.path().join("copy");
    drop(Store::open(&copy).unwrap());
    fs::copy(folder.join("identity.json"), copy.join("identity.json")).unwrap();
    let mut second = Patient::start(config(None), &copy, ward.address);
    second.until_in_group().await;
    let (_, ended) = first.end().await;
    assert!(matches!(ended, Err(AgentError::Displaced(_))), "{ended:?}");
    second.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn client_stays_offline_until_patient_reconnects() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let mut patient = Patient::paired(&ward, &folder).await;
    patient.send_command(AgentCommand::Leave).await;
    assert_eq!(patient.next_disconnect().await, ("ended by the patient".to_owned(), true));
    ward.until_empty().await;
    assert!(!folder.join("ticket.json").exists());
    let tried = ward.tried.load(Ordering::SeqCst);
    let missed = ward.raise("Fire", None).await;
    patient.send_command(AgentCommand::Return).await;
    assert_eq!(patient.next_session().await, (false, true), "a full login");
    assert_eq!(ward.tried.load(Ordering::SeqCst), tried + 1, "no connection attempt is made while offline");
    let alert = patient.next_alert().await;
    assert_eq!(
        (alert.id, alert.epoch),
        (missed, None),
        "the missed alert is delivered directly from the gateway's store"
    );
    patient.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reconnects_after_shutdown_but_not_after_doctor_disconnect() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    Patient::paired(&ward, &folder).await.stop().await;
    let reasons = &[
        DisconnectReason::Shutdown,
        DisconnectReason::Spent,
        DisconnectReason::EndedByDoctor,
        DisconnectReason::Displaced,
    ];
    let mut patient = Patient::start(config(None), &folder, disconnecting_gateway(&ward, reasons).await);
    for reason in ["the other side shuts down", "the session has expired"] {
        assert_eq!(patient.next_disconnect().await, (reason.to_owned(), false));
    }
    assert_eq!(patient.next_disconnect().await, ("ended by the doctor".to_owned(), true));
    let sessions = |events: &[AgentEvent]| {
        events.iter().filter(|event| matches!(event, AgentEvent::Session { .. })).count()
    };
    assert_eq!(sessions(&patient.seen_events), 3);
    patient.send_command(AgentCommand::Return).await;
    let (events, ended) = patient.end().await;
    assert_eq!(sessions(&events), 4, "the client reconnects only on request");
    assert!(matches!(ended, Err(AgentError::Displaced(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn pairing_retries_while_gateway_is_unreachable() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let closed = TcpListener::bind(prerequisites::own_address()).await.unwrap().local_addr().unwrap();
    let mut patient = Patient::start(config(Some(ward.code_for("P001").await)), &folder, closed);
    let waiting = |event: &AgentEvent| match event {
        AgentEvent::Waiting { reason, .. } => Some(reason.clone()),
        _ => None,
    };
    assert!(patient.next("the retry delay", waiting).await.contains("No connection to"));
    patient.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_computer_requires_replacement_code() {
    let ward = Ward::start().await;
    let ((_parent, folder), (_other, new_folder)) = (folder(), folder());
    // Issue this code before any computer is paired for the patient.
    let code = ward.code_for("P001").await;
    let old = Patient::paired(&ward, &folder).await;
    let named = |code| AgentConfig { id: Some("P001".parse().unwrap()), ..config(Some(code)) };
    let (_, ended) = Patient::start(named(code), &new_folder, ward.address).end().await;
    let error = ended.unwrap_err().to_string();
    assert!(error.starts_with("P001 is paired with another computer (since 20"), "{error}");
    assert!(error.ends_with("gateway pair --patient P001 --replace"), "{error}");

    let replacing = ward.invite("P001", true).await;
    let mut new = Patient::start(named(replacing), &new_folder, ward.address);
    new.until_in_group().await;
    assert!(matches!(old.end().await.1, Err(AgentError::Revoked(_))));

    // A replacement code also lets the same computer pair again.
    new.stop().await;
    let again = ward.invite("P001", true).await;
    let mut new = Patient::start(config(Some(again)), &new_folder, ward.address);
    assert_eq!(new.next_session().await, (false, true));
    new.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn classical_key_exchange_is_accepted_but_flagged() {
    let tls = TlsIdentity::new();
    let acceptor = tls.acceptor_with(&tls.key, &[rustls::crypto::aws_lc_rs::kx_group::X25519]);
    let ward = Ward::start_with(tls, acceptor).await;
    let (_parent, folder) = folder();
    let mut patient = Patient::start(config(Some(ward.code_for("P001").await)), &folder, ward.address);
    assert_eq!(patient.next_session().await, (false, false));
    patient.stop().await;
}

const fn called(event: &AgentEvent) -> Option<&HelpCallStatus> {
    match event {
        AgentEvent::Help(call) => Some(call),
        _ => None,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn call_for_help_is_resent_until_confirmed() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let mut patient = Patient::paired(&ward, &folder).await;
    ward.drop_client_data(true);
    patient.send_command(AgentCommand::Help(true)).await;
    let lost = patient.next("the call to time out", |event| {
        called(event).filter(|call| **call != HelpCallStatus::Sent).cloned()
    });
    assert_eq!(lost.await, HelpCallStatus::NotReached { phone: String::new() });
    // The first call is lost with the connection; the client must resend it without user action.
    ward.drop_client_data(false);
    ward.cut();
    let next = |event: &AgentEvent| called(event).cloned();
    assert_eq!(patient.next("heard", next).await, HelpCallStatus::Heard);
    ward.escalate_immediately().await;
    let unanswered = HelpCallStatus::Unanswered { phone: String::new() };
    assert_eq!(patient.next("the call to be reported as unanswered", next).await, unanswered);
    ward.accept_call().await;
    assert_eq!(
        patient.next("the call to be accepted", next).await,
        HelpCallStatus::Coming { by: String::new() }
    );
    ward.cut();
    patient.next_session().await;
    patient.send_command(AgentCommand::Help(false)).await;
    assert_eq!(patient.next("the call to end", next).await, HelpCallStatus::Over);
    ward.until("the call's alarm to clear", async |ward| {
        ward.monitoring().alarms().iter().all(|alarm| alarm.owner.is_none())
    })
    .await;
    patient.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn offline_call_reconnects_and_shows_clinic_phone() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    Patient::paired(&ward, &folder).await.stop().await;
    let address = disconnecting_gateway(&ward, &[DisconnectReason::EndedByDoctor]).await;
    let mut patient = Patient::start(config(None), &folder, address);
    patient.next_disconnect().await;
    patient.send_command(AgentCommand::Help(true)).await;
    patient
        .next("a reconnection attempt", |event| matches!(event, AgentEvent::Connecting { .. }).then_some(()))
        .await;
    let lost = patient.next("the call to time out", |event| {
        called(event).filter(|call| **call != HelpCallStatus::Sent).cloned()
    });
    assert_eq!(lost.await, HelpCallStatus::NotReached { phone: names().phone });
    patient.stop().await;
    // The call for help resumes after the client restarts.
    let heard = |event: &AgentEvent| called(event).filter(|call| **call == HelpCallStatus::Heard).cloned();
    let mut patient = Patient::start(config(None), &folder, ward.address);
    patient.next("heard", heard).await;
    patient.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_for_help_stays_on_disk_until_staff_accept_it() {
    let ward = Ward::start().await;
    let (_parent, folder) = folder();
    let heard = |event: &AgentEvent| called(event).filter(|call| **call == HelpCallStatus::Heard).cloned();
    let mut patient = Patient::paired(&ward, &folder).await;
    patient.send_command(AgentCommand::Help(true)).await;
    patient.next("heard", heard).await;
    patient.stop().await;
    assert!(folder.join("call.json").exists());
    let mut patient = Patient::start(config(None), &folder, ward.address);
    patient.next("the resumed call to be confirmed", heard).await;
    ward.accept_call().await;
    patient
        .next("accepted", |event| matches!(called(event), Some(HelpCallStatus::Coming { .. })).then_some(()))
        .await;
    patient.stop().await;
    assert!(!folder.join("call.json").exists());
}
