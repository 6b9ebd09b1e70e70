//! Tests of time and size limits with slow, flooding and long-lived clients.

use std::time::Duration;

use vitalward_protocol::{
    client_error::ClientProtocolError,
    credential::ClientKind,
    endpoint::{
        LOGIN_LIMIT,
        client::Event,
        gateway::{self, GatewayEndpoint},
    },
    error::Fault,
    frame::{self, MAX_BODY},
    handshake::Channel,
    message::{DisconnectReason, FromClient},
    opcode::Opcode,
    session::MAX_SESSION_AGE,
    testkit::ConnId,
};

use crate::common::*;

#[test]
fn slow_or_silent_client_times_out_before_login() {
    let mut clinic = Clinic::new(41);
    let identity = clinic.enrolled(wearable(1));
    let hello = clinic.connect(&identity, None).endpoint.poll_transmit().unwrap();
    let silent: Vec<ConnId> = (0..1_000).map(|_| clinic.open(ClientKind::Wearable)).collect();
    let slow = clinic.open(ClientKind::Wearable);
    let opened = clinic.now.mono;
    let mut closed = false;
    for byte in &hello {
        closed |= clinic.send(slow, &[*byte]).1;
        clinic.advance_time(Duration::from_secs(1));
        let now = clinic.now;
        clinic.gateway.handle_timeout(now, &mut clinic.rng.clone());
        let (_, now_closed) = clinic.answers(slow);
        closed |= now_closed;
        if closed {
            break;
        }
    }
    assert!(closed && clinic.now.mono.since(opened) <= LOGIN_LIMIT);
    let refusals = &clinic.gateway.refusals;
    let is_slow = |fault: &Fault| {
        matches!(fault, Fault::PeerSlow | Fault::Mistake(ClientProtocolError::Unfinished { .. }))
    };
    assert!(refusals.len() > silent.len() && refusals.iter().all(is_slow));
}

#[test]
fn incomplete_frame_prolongs_a_session_only_while_it_arrives_steadily() {
    let frame = frame::encode(Opcode::Vitals, &vec![0; MAX_BODY]);
    // Each row is the bytes per second, the bytes sent, and the second in which the session ends.
    for (rate, total, expected) in [(10, 60_000, 10), (2_000, 60_000, 39), (60_000, 60_000, 10)] {
        let mut clinic = Clinic::new(41);
        let identity = clinic.enrolled(wearable(1));
        let conn = clinic.session(&identity, None).conn;
        let mut pieces = frame[..total].chunks(rate);
        let ended = (1..100).find(|_| {
            clinic.advance_time(Duration::from_secs(1));
            clinic.send(conn, pieces.next().unwrap_or_default());
            clinic.gateway.handle_timeout(clinic.now, &mut clinic.rng);
            !clinic.has_session(&identity.id)
        });
        assert_eq!(ended, Some(expected), "{rate} bytes per second");
    }
}

#[test]
fn input_buffer_is_bounded_while_work_is_pending() {
    let mut clinic = Clinic::new(42);
    let identity = clinic.enrolled(wearable(1));
    let mut endpoint = GatewayEndpoint::new(ClientKind::Wearable, Channel::Plain, clinic.now);
    let hello = clinic.connect(&identity, None).endpoint.poll_transmit().unwrap();
    endpoint.handle_bytes(&hello, clinic.now);
    for _ in 0..MAX_BODY {
        endpoint.handle_bytes(&[0; 2], clinic.now);
    }
    let events: Vec<_> = std::iter::from_fn(|| endpoint.poll_event()).collect();
    assert!(matches!(events.last(), Some(gateway::Event::Closed(Fault::PeerLimit(_)))));
    assert!(endpoint.is_closed());
}

#[test]
fn oversized_message_leaves_the_session_usable() {
    let mut clinic = Clinic::new(43);
    let identity = clinic.enrolled(wearable(1));
    let mut talk = clinic.session(&identity, None);
    // An hour later the next record would be preceded by a KEY_UPDATE.
    clinic.advance_time(Duration::from_secs(3_600));
    let mut large = batch(1..=64);
    for sample in &mut large.samples {
        sample.quantities = vec![sample.quantities[0].clone(); 200];
    }
    assert_eq!(talk.endpoint.say(&FromClient::Vitals(&large), clinic.now), Err(Fault::LocalTooLong));
    assert!(talk.endpoint.poll_transmit().is_none());
    let record = talk.vitals(1..=1, clinic.now);
    let (answers, closed) = clinic.send(talk.conn, &record);
    assert!(!closed);
    let opcodes: Vec<_> = answers.iter().flat_map(|bytes| frames(bytes)).map(|frame| frame.opcode).collect();
    assert_eq!(opcodes, [Opcode::KeyUpdate, Opcode::VitalsAck]);
}

#[test]
fn expired_session_ends_on_both_sides() {
    for client_looks in [true, false] {
        let mut clinic = Clinic::new(44);
        let identity = clinic.enrolled(wearable(1));
        let mut talk = clinic.session(&identity, None);
        let begun = clinic.now.mono;
        while !talk.endpoint.is_closed() {
            clinic.advance_time(Duration::from_secs(5));
            let now = clinic.now;
            if client_looks {
                talk.endpoint.handle_timeout(now);
            } else {
                talk.endpoint.say(&FromClient::Heartbeat, now).unwrap();
                clinic.run(&mut talk, pass_through);
            }
            clinic.run(&mut talk, pass_through);
            clinic.gateway.handle_timeout(now, &mut clinic.rng.clone());
            clinic.run(&mut talk, pass_through);
        }
        assert_eq!(clinic.now.mono.since(begun), MAX_SESSION_AGE);
        assert!(
            talk.events.iter().any(|event| matches!(event, Event::Disconnected(DisconnectReason::Spent)))
        );
        assert!(!clinic.has_session(&identity.id));
        if !client_looks {
            assert_eq!(clinic.last_refusal(), &Fault::LocalSessionSpent);
        }
    }
}
