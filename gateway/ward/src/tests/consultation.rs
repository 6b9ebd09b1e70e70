//! Tests of unanswered questions, staff attachments and the expiry of access.

use ::alarms::{Condition, Priority};
use gateway_model::actor::{Role, Via};
use protocol::{
    consult::{Author, Body, CHUNK, Content, Reply, Request},
    id::MessageId,
};

use super::{
    alarms::{Bed, add_nurse_on_duty},
    people::id,
    *,
};
use crate::{
    consultation::ConsultError,
    fixtures::{DEVICE, by, restarted},
    state::directory::AccessBasis,
};

const HOUR: u64 = 3_600;

fn new_id() -> MessageId {
    MessageId::from_bytes(host::entropy::random_bytes())
}

fn nurse(name: &str) -> Actor {
    serde_json::from_value(serde_json::json!({ "person": name, "role": Role::Nurse, "via": Via::Program }))
        .unwrap()
}

/// Posts an entry from P001's client, signed for the patient `signed_for`.
async fn post_entry(ward: &Ward, signed_for: &str, body: Body) -> Result<Reply, Fault> {
    let key = SigningKey::from_secret(&Secret::new([2; 32]));
    let content = Content { id: new_id(), time: UnixMillis(0), author: Author::Patient, body };
    let entry = content.sign(&ward.identity.alerts.verifying_key(), &id(signed_for), &key).unwrap();
    ward.messaging()
        .consult(id("P001"), key.verifying_key(), Arc::clone(&ward.identity), Request::Post((&entry).into()))
        .await
}

async fn post_question(ward: &Ward) -> MessageId {
    let reply =
        post_entry(ward, "P001", Body::Text { text: "Is this normal?".into(), attachment: None }).await;
    let Ok(Reply::Posted(id, _)) = reply else { panic!("{reply:?}") };
    id
}

async fn send_reply(ward: &Ward) -> u64 {
    ward.messaging().send_message(&id("P001"), new_id(), "Yes", None, &nurse("Ann")).await.unwrap()
}

/// Returns whether the bed shows an unanswered question, and whether it has raised an alarm.
async fn question_state(ward: &Ward) -> [bool; 2] {
    let bed = ward.overview().patients().await.unwrap().remove(0);
    let alarm = bed.needs.iter().find(|alarm| alarm.condition == Condition::Question);
    assert!(alarm.is_none_or(|alarm| alarm.priority == Priority::Low));
    [bed.question_since.is_some(), alarm.is_some()]
}

#[tokio::test]
async fn question_alarms_until_answered_across_restart_and_standby() {
    let (mut bed, patient) = (Bed::new().await, id("P001"));
    post_question(&bed.ward).await;
    bed.wait(4 * HOUR - 60);
    assert_eq!(question_state(&bed.ward).await, [true, false]);
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    bed.ward
        .admissions()
        .standby(&patient, Some(bed.ward.now().wall + Duration::from_secs(HOUR)), &by())
        .await
        .unwrap();
    bed.wait(60);
    bed.ward.messaging().messages(&patient, 9, None, &by()).await.unwrap();
    send_reply(&bed.ward).await;
    bed.ward.messaging().messages(&patient, 9, None, &nurse("Ann")).await.unwrap();
    bed.ward.monitoring().check_all();
    assert_eq!(
        question_state(&bed.ward).await,
        [true, true],
        "neither reading nor replying without reading answers the question"
    );
    let answer = send_reply(&bed.ward).await;
    assert_eq!(question_state(&bed.ward).await, [false, false]);
    assert!(matches!(
        bed.ward.messaging().withdraw(&patient, answer, &nurse("Bob")).await,
        Err(ConsultError::NotOwn(_))
    ));
    assert_eq!(bed.ward.messaging().withdraw(&patient, answer, &nurse("Ann")).await.unwrap().text, None);
    assert_eq!(
        question_state(&bed.ward).await,
        [true, true],
        "a withdrawn reply does not answer the question"
    );
    assert_eq!(bed.ward.messaging().needs_no_answer(&patient, &by()).await.unwrap(), 1);
    assert_eq!(question_state(&bed.ward).await, [false, false]);
}

#[tokio::test]
async fn bed_shows_the_last_message_until_the_patient_reads_it() {
    let (mut bed, patient) = (Bed::new().await, id("P001"));
    let unread = async |ward: &Ward| ward.overview().patients().await.unwrap().remove(0).last_unread;
    let first = send_reply(&bed.ward).await;
    let earlier = unread(&bed.ward).await;
    bed.wait(60);
    let second = send_reply(&bed.ward).await;
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    assert!(earlier.is_some() && unread(&bed.ward).await > earlier, "the newest unread message is reported");
    bed.ward.messaging().withdraw(&patient, second, &nurse("Ann")).await.unwrap();
    assert_eq!(unread(&bed.ward).await, earlier);
    bed.ward.messaging().mark(&patient, vec![1], first, first, first).await.unwrap();
    assert_eq!(unread(&bed.ward).await, None, "a withdrawal does not count as unread");
}

#[tokio::test]
async fn unread_message_survives_restart_and_readmission() {
    let (mut bed, patient) = (Bed::new().await, id("P001"));
    send_reply(&bed.ward).await;
    bed.ward.admissions().discharge(&patient, &by()).await.unwrap();
    bed.ward.write_journal().await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    bed.ward
        .admissions()
        .admit_person(
            Some(patient.clone()),
            gateway_model::person::Details { name: Some("A".into()), ..Default::default() },
            &by(),
        )
        .await
        .unwrap();
    assert!(bed.ward.state().messaging.last_unread(&patient).is_some());
}

#[tokio::test]
async fn message_sent_without_reading_does_not_answer_a_question() {
    let bed = Bed::new().await;
    let question = post_question(&bed.ward).await;
    send_reply(&bed.ward).await;
    assert!(matches!(
        bed.ward.messaging().needs_no_answer(&id("P001"), &by()).await,
        Err(ConsultError::Unread(_))
    ));
    assert_eq!(question_state(&bed.ward).await, [true, false]);
    post_entry(&bed.ward, "P001", Body::Withdrawal(question)).await.unwrap();
    bed.ward
        .messaging()
        .send_message(&id("P001"), new_id(), "take\n\u{202e}51 mg", None, &by())
        .await
        .unwrap();
    let shown = bed.ward.messaging().messages(&id("P001"), 1, None, &by()).await.unwrap();
    assert_eq!(
        shown.messages[0].text.as_deref(),
        Some("take\n51 mg"),
        "a direction override must not reverse a dose"
    );
    assert_eq!(question_state(&bed.ward).await, [false, false]);
    let anothers = post_entry(&bed.ward, "P002", Body::Text { text: "x".into(), attachment: None }).await;
    assert!(matches!(anothers, Err(Fault::DeniedProof(_))));
}

#[tokio::test]
async fn resent_file_and_message_are_stored_once() {
    let (bed, patient, message) = (Bed::new().await, id("P001"), new_id());
    let (size, ward) = (CHUNK + 5, &bed.ward);
    let attach = |offset, bytes: u32| {
        ward.messaging().attach(&patient, message, size.into(), offset, vec![b'a'; bytes as usize])
    };
    let send = async |text, name: &str| {
        ward.messaging().send_message(&patient, message, text, Some(name.into()), &by()).await
    };
    assert!(matches!(attach(0, 7).await, Err(ConsultError::Upload)), "only the last chunk may be short");
    assert_eq!([attach(0, CHUNK).await.unwrap(), attach(0, CHUNK).await.unwrap()], [CHUNK; 2]);
    assert!(matches!(send("", "a.txt").await, Err(ConsultError::Upload)));
    assert_eq!(attach(CHUNK, 5).await.unwrap(), size);
    assert!(matches!(send("", "a.sh").await, Err(ConsultError::File(_))));
    assert_eq!([send("", "a.txt").await.unwrap(), send("", "a.txt").await.unwrap()], [1; 2]);
    assert!(matches!(send("edited", "a.txt").await, Err(ConsultError::Id)));

    let forgotten = new_id();
    ward.messaging().attach(&patient, forgotten, 1, 0, vec![b'a']).await.unwrap();
    bed.wait(25 * HOUR);
    ward.each_minute().await;
    let late = ward.messaging().send_message(&patient, forgotten, "", Some("a.txt".into()), &by()).await;
    assert!(
        matches!(late, Err(ConsultError::Upload))
            && ward.messaging().attachment(&patient, 1, 0, &by()).await.is_ok()
    );
}

#[tokio::test]
async fn patient_stays_restricted_when_all_grants_have_ended() {
    let (mut bed, patient, [ann, bob]) = (Bed::new().await, id("P001"), ["Ann", "Bob"].map(nurse));
    for name in ["Ann", "Bob"] {
        add_nurse_on_duty(&bed.ward, name).await;
    }
    // Revoke the wearable so that no "no data" alarm grants access as time passes.
    bed.ward.pairing().revoke(ClientKind::Wearable, &DEVICE.to_string(), &by()).await.unwrap();
    let ties = |bed: &Bed| [&ann, &bob].map(|who| bed.ward.grants().tie(who, &patient));
    assert_eq!(ties(&bed), [AccessBasis::Ward; 2]);
    bed.ward.grants().grant("ann", &patient, true, &by()).await.unwrap();
    assert!(matches!(
        bed.ward.grants().take_emergency_access(&patient, " x ", &bob).await,
        Err(ConsultError::Reason)
    ));
    bed.ward.grants().take_emergency_access(&patient, "found on the floor", &bob).await.unwrap();
    bed.ward = restarted(&bed.ward).await;
    assert_eq!(ties(&bed), [AccessBasis::Given, AccessBasis::Emergency]);
    assert!(matches!(bed.ward.messaging().withdraw(&patient, 1, &bob).await, Err(ConsultError::NotOwn(1))));
    bed.wait(HOUR);
    assert_eq!(ties(&bed), [AccessBasis::Given, AccessBasis::Duty]);
    bed.ward.personnel().set_duty("Bob", false, None, &by()).await.unwrap();
    assert_eq!(ties(&bed), [AccessBasis::Given, AccessBasis::None]);
    bed.ward.personnel().remove_member("Ann", &by()).await.unwrap();
    assert_eq!(ties(&bed), [AccessBasis::None; 2]);
    bed.ward.grants().open_access(&patient, &by()).await.unwrap();
    assert_eq!(ties(&bed), [AccessBasis::Ward; 2]);
}

#[tokio::test]
async fn status_warns_of_a_question_no_on_duty_staff_can_read() {
    let (bed, patient) = (Bed::new().await, id("P001"));
    for name in ["Ann", "Bob"] {
        add_nurse_on_duty(&bed.ward, name).await;
    }
    let worries = async || {
        bed.ward.overview().status_of(&bed.ward.overview().paired().await.unwrap()).all_worries().concat()
    };
    bed.ward.grants().grant("Ann", &patient, true, &by()).await.unwrap();
    post_question(&bed.ward).await;
    assert_eq!(worries().await, "");
    bed.ward.personnel().set_duty("Ann", false, None, &by()).await.unwrap();
    assert!(worries().await.starts_with("P001: a question or alarm is open"));
}

#[tokio::test]
async fn doctor_or_owner_withdraws_staff_messages_but_not_the_patients() {
    let (bed, patient) = (Bed::new().await, id("P001"));
    let messaging = bed.ward.messaging();
    post_question(&bed.ward).await;
    for actor in [Actor::authenticated("Cleo", Role::Doctor, Via::Program), by()] {
        assert!(matches!(messaging.withdraw(&patient, 1, &actor).await, Err(ConsultError::NotOwn(1))));
        let reply = send_reply(&bed.ward).await;
        assert_eq!(messaging.withdraw(&patient, reply, &actor).await.unwrap().text, None);
        let is_theirs = |row: &gateway_model::view::EntryView| matches!(&row.happening, JournalEvent::Consultation { by: Some(by), .. } if *by == actor);
        assert!(bed.ward.audit().journal(9).await.unwrap().iter().any(is_theirs));
    }
}
