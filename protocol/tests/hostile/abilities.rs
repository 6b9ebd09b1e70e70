//! Tests that messages added after the first release are sent only to peers that announce support for them.

use vitalward_protocol::{
    ability::{Abilities, MAX_ABILITIES},
    endpoint::client::Event,
    error::Fault,
    frame,
    help::{Help, HelpStage, HelpState},
    message::{FromClient, FromGateway, Instruction},
    opcode::Opcode,
};

use super::common::*;

#[allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "test helpers may panic")]
/// Sends an optional message in each direction. Returns whether the device received CLOCK, and how many live samples
/// the gateway has received.
fn exchange_optional_messages(clinic: &mut Clinic, talk: &mut TestClient) -> (bool, usize) {
    let device = wearable(1);
    let clock = Instruction::Clock(clinic.now.wall);
    assert!(clinic.gateway.instruct(&device, &clock, clinic.now));
    talk.endpoint.say(&FromClient::LiveSample(&batch(1..=1).samples[0]), clinic.now).unwrap();
    clinic.run(talk, pass_through);
    assert!(talk.endpoint.is_established(), "optional messages must not end the session");
    let heard = talk.events.iter().any(|event| matches!(event, Event::Instruction(got) if *got == clock));
    (heard, clinic.gateway.live.len())
}

#[test]
fn first_release_client_gets_no_newer_messages() {
    for first_release in [true, false] {
        let mut clinic = Clinic::new(60);
        clinic.first_release = first_release;
        let identity = clinic.enrolled(wearable(1));
        let mut talk = clinic.session(&identity, None);
        let expected = if first_release { (false, 0) } else { (true, 1) };
        assert_eq!(exchange_optional_messages(&mut clinic, &mut talk), expected);
        let ticket = talk.ticket();
        let mut resumed = clinic.session(&identity, Some(ticket));
        assert!(resumed.is_resumed());
        let expected = if first_release { (false, 0) } else { (true, 2) };
        assert_eq!(
            exchange_optional_messages(&mut clinic, &mut resumed),
            expected,
            "abilities survive resumption"
        );
    }
}

#[test]
fn help_messages_are_sent_only_to_peers_that_support_them() {
    for first_release in [true, false] {
        let mut clinic = Clinic::new(62);
        clinic.first_release = first_release;
        let patient = patient("P001");
        let identity = clinic.enrolled(patient.clone());
        let mut talk = clinic.session(&identity, None);
        assert_eq!(talk.endpoint.takes(Opcode::Help), !first_release);
        let help = Help { is_needed: true, ms_ago: 0 };
        talk.endpoint.say(&FromClient::Help(help), clinic.now).unwrap();
        let coming = HelpState { stage: HelpStage::COMING, by: "Ann".into() };
        assert!(clinic.gateway.tell(&patient, &FromGateway::HelpState(&coming), clinic.now));
        clinic.run(&mut talk, pass_through);
        assert!(talk.endpoint.is_established());
        let heard = talk.events.iter().any(|event| matches!(event, Event::HelpState(got) if *got == coming));
        assert_eq!((heard, clinic.gateway.calls.len()), (!first_release, usize::from(!first_release)));
    }
}

#[test]
fn oversized_ability_list_is_rejected() {
    let mut clinic = Clinic::new(61);
    let identity = clinic.enrolled(wearable(1));
    let hello = clinic.connect(&identity, None).endpoint.poll_transmit().unwrap();
    let body = without_extensions(&hello[frame::HEADER_LEN..]);
    for (count, taken) in [(MAX_ABILITIES, true), (MAX_ABILITIES + 1, false)] {
        let list = vec![200; count];
        let hello = [body, &[1, 1, u8::try_from(count).unwrap()], &list].concat();
        let conn = clinic.open(identity.id.kind());
        let (answers, _) = clinic.send(conn, &frame::encode(Opcode::Hello, &hello));
        let opcode = if taken { Opcode::HelloReply } else { Opcode::Error };
        assert_eq!(opcode_of(&answers[0]), opcode, "{count}");
        assert_eq!(Abilities::from_bytes(&list).is_ok(), taken);
    }
    assert!(matches!(clinic.last_refusal(), Fault::PeerLimit(_)));
}
