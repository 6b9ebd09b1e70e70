//! Tests that every kind of message is rejected if a bit is flipped.

use vitalward_protocol::{
    credential::{ClientKind, Suite},
    endpoint::{LOGIN_LIMIT, client::Event},
    firmware::{FirmwareRequest, FirmwareStatus, UpdateState},
    frame,
    message::{DisconnectReason, FromClient},
    opcode::Opcode,
};

use crate::common::*;

/// Logs in with one bit flipped in byte `at` of the `nth` frame. Returns `None` if there is no such byte.
fn login_with_a_flip(
    clinic: &mut Clinic,
    mut talk: TestClient,
    nth: usize,
    at: usize,
) -> Option<(TestClient, To)> {
    let (mut count, mut flipped) = (0, None);
    clinic.run(&mut talk, |to, mut frame| {
        if count == nth
            && let Some(byte) = frame.get_mut(at)
        {
            *byte ^= 1 << (at % 8);
            flipped = Some(to);
        }
        count += 1;
        frame
    });
    flipped.map(|to| (talk, to))
}

/// Asserts that a corrupted login leaves no session. If the gateway's final message was corrupted, its session may last
/// until the silence timeout.
fn assert_refused(clinic: &mut Clinic, mut talk: TestClient, last_is_hit: bool, what: &str) {
    assert!(!talk.endpoint.is_established(), "{what}");
    clinic.advance_time(LOGIN_LIMIT);
    talk.endpoint.handle_timeout(clinic.now);
    assert!(talk.fault().is_some(), "{what} left the client waiting for ever");
    if !last_is_hit {
        assert!(clinic.gateway.in_session().is_empty(), "{what}");
    }
    let now = clinic.now;
    clinic.gateway.handle_timeout(now, &mut clinic.rng.clone());
    clinic.gateway.take_output();
    assert!(clinic.gateway.in_session().is_empty(), "{what} left a session");
}

#[test]
fn flipped_bit_fails_a_login() {
    // All bytes of a long key share are treated alike, so test only some of them.
    for (suite, stride) in
        [(Suite::Wearable, 1), (Suite::Ascon, 1), (Suite::Hybrid, 13), (Suite::Patient, 41)]
    {
        let mut refused = 0;
        // Corrupt each login frame in turn: HELLO, `HELLO_REPLY` and both `KEY_VERIFICATION` messages.
        for nth in 0..4 {
            let mut clinic = Clinic::of(suite, 23);
            let identity = clinic.enrolled(client_of_kind(suite.kind()));
            for at in (0..5).chain((5..).step_by(stride)) {
                let talk = clinic.connect(&identity, None);
                let Some((talk, _)) = login_with_a_flip(&mut clinic, talk, nth, at) else { break };
                assert_refused(&mut clinic, talk, nth == 3, &format!("{suite:?}: byte {at} of frame {nth}"));
                refused += 1;
            }
        }
        assert!(refused > 50, "{refused}");
    }
}

#[test]
fn flipped_bit_fails_a_resumption() {
    for suite in SUITES {
        let kind = suite.kind();
        let mut clinic = Clinic::of(suite, 24);
        let identity = clinic.enrolled(client_of_kind(kind));
        // Corrupt RESUME. Check only the gateway's first reply, because a client would fall back to a full login.
        let ticket = clinic.session(&identity, None).ticket();
        let resume = clinic.connect(&identity, Some(ticket)).endpoint.poll_transmit().unwrap();
        let sessions = clinic.gateway.in_session();
        for at in 0..resume.len() {
            let mut altered = resume.clone();
            altered[at] ^= 1 << (at % 8);
            let conn = clinic.open(kind);
            let (answers, _) = clinic.send(conn, &altered);
            assert!(answers.iter().all(|f| opcode_of(f) == Opcode::Error), "byte {at}");
        }
        assert_eq!(clinic.gateway.in_session(), sessions);
        let conn = clinic.open(kind);
        let (answers, _) = clinic.send(conn, &resume);
        assert_eq!(
            opcode_of(&answers[0]),
            Opcode::ResumeReply,
            "corrupt requests must not consume the token"
        );
    }
    // Corrupt each byte of `RESUME_REPLY`.
    let mut clinic = Clinic::new(25);
    let identity = clinic.enrolled(wearable(1));
    for at in 0.. {
        let ticket = clinic.session(&identity, None).ticket();
        let talk = clinic.connect(&identity, Some(ticket));
        let Some((talk, _)) = login_with_a_flip(&mut clinic, talk, 1, at) else { break };
        assert_refused(&mut clinic, talk, true, &format!("byte {at} of RESUME_REPLY"));
    }
}

#[test]
fn flipped_bit_fails_a_pairing() {
    for (kind, stride) in [(ClientKind::Wearable, 1), (ClientKind::Patient, 67)] {
        for nth in 0..4 {
            let mut clinic = Clinic::new(26);
            let id = client_of_kind(kind);
            for at in (0..5).chain((5..).step_by(stride)) {
                let mut rng = clinic.rng.clone();
                let code = clinic.gateway.offer(id.clone(), &mut rng);
                let (mut count, mut flipped) = (0, false);
                let (outcome, _) = clinic.pair(&id, code, |_, mut frame| {
                    if count == nth && at < frame.len() {
                        frame[at] ^= 1 << (at % 8);
                        flipped = true;
                    }
                    count += 1;
                    frame
                });
                if !flipped {
                    break;
                }
                assert!(outcome.is_err(), "{kind}: byte {at} of frame {nth}");
                let has_no_clients = clinic.gateway.clients.is_empty();
                assert!(has_no_clients || nth == 3, "{kind}: byte {at} of frame {nth}");
                clinic.gateway.clients.clear();
            }
        }
    }
}

#[test]
fn flipped_bit_in_a_record_ends_the_session() {
    let mut clinic = Clinic::new(27);
    let device = clinic.enrolled(wearable(1));
    let status = status();
    let wave = waveform(&[1, 2, 3]);
    let request = FirmwareRequest { image: 1, offset: 0, length: 1 };
    let update =
        FirmwareStatus { state: UpdateState::TRYING, version: 2, received: 1, length: 1, refusal: None };
    let batch = batch(1..=2);
    let messages: [FromClient<'_>; 7] = [
        FromClient::Vitals(&batch),
        FromClient::Status(&status),
        FromClient::Waveform(&wave),
        FromClient::FirmwareRequest(request),
        FromClient::FirmwareStatus(update),
        FromClient::Heartbeat,
        FromClient::Disconnect(DisconnectReason::EndedByPatient),
    ];
    for message in &messages {
        for at in 0.. {
            let mut talk = clinic.session(&device, None);
            let refusals = clinic.gateway.refusals.len();
            talk.endpoint.say(message, clinic.now).unwrap();
            let mut record = talk.endpoint.poll_transmit().unwrap();
            let Some(byte) = record.get_mut(at) else { break };
            *byte ^= 1 << (at % 8);
            let (answers, closed) = clinic.send(talk.conn, &record);
            assert!(answers.is_empty(), "{message:?} byte {at}");
            // If the length field was altered, the gateway may instead keep waiting for more bytes.
            assert!(
                (closed && clinic.gateway.refusals.len() == refusals + 1) || at < 4,
                "{message:?} byte {at}"
            );
        }
    }
    assert!(clinic.gateway.batches.is_empty());
}

#[test]
fn alert_with_a_flipped_bit_is_never_shown() {
    let mut clinic = Clinic::new(28);
    let identity = clinic.enrolled(patient("P001"));
    for at in 0.. {
        let mut talk = clinic.session(&identity, None);
        clinic.direct(&identity.id, "to you");
        let (mut replies, _) = clinic.answers(talk.conn);
        let opcodes: Vec<Opcode> = replies.iter().map(|frame| opcode_of(frame)).collect();
        assert_eq!(opcodes, [Opcode::Heartbeat, Opcode::DirectMsg]);
        let Some(byte) = replies[1].get_mut(at) else { break };
        *byte ^= 1 << (at % 8);
        talk.endpoint.handle_bytes(&replies.concat(), clinic.now, &mut clinic.rng);
        assert!(talk.alerts().is_empty(), "byte {at} of DIRECT_MSG");
        assert!(talk.fault().is_some() || at < 4);
    }
    // A broadcast with a corrupt body is rejected without ending the session.
    let mut talk = clinic.session(&identity, None);
    let frame = clinic.broadcast("to all");
    let (replies, _) = clinic.answers(talk.conn);
    let opcodes: Vec<Opcode> = replies.iter().map(|frame| opcode_of(frame)).collect();
    assert_eq!(opcodes, [Opcode::Heartbeat, Opcode::EncMsg], "the gateway's time precedes the alert");
    for at in frame::HEADER_LEN..frame.len() {
        let mut altered = frame.clone();
        altered[at] ^= 1 << (at % 8);
        talk.endpoint.handle_bytes(&altered, clinic.now, &mut clinic.rng);
        assert!(matches!(talk.endpoint.poll_event(), Some(Event::AlertRefused(_))), "byte {at} of ENC_MSG");
    }
    talk.events.clear();
    talk.endpoint.handle_bytes(&frame, clinic.now, &mut clinic.rng);
    assert_eq!(talk.alerts().len(), 1, "the genuine broadcast still decrypts");
}
