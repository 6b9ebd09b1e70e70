//! Tests of the diagnostics that `gateway refusals` shows to client developers. The client itself receives only a
//! generic refusal.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "test helpers may panic")]

use vitalward_protocol::{
    client_error::ClientProtocolError,
    credential::{ClientKind, Suite},
    endpoint::{LOGIN_LIMIT, gateway::GatewayEndpoint},
    error::{Fault, Refusal},
    frame::{self, HEADER_LEN},
    handshake::Channel,
    opcode::Opcode,
};

use crate::common::*;

/// A shared seed, so that every harness creates a gateway with the same keys.
const SEED: u64 = 81;

/// Sends `bytes` on a new connection, and returns the gateway's fault and its message.
fn first(kind: ClientKind, bytes: &[u8]) -> (Fault, String) {
    let mut clinic = Clinic::new(SEED);
    let conn = clinic.open(kind);
    let (_, closed) = clinic.send(conn, bytes);
    assert!(closed);
    let fault = clinic.last_refusal().clone();
    let message = fault.to_string();
    (fault, message)
}

/// Builds a valid HELLO frame and applies `change` to its body.
fn hello(change: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut clinic = Clinic::of(Suite::Wearable, SEED);
    let identity = clinic.enrolled(wearable(1));
    let hello = clinic.connect(&identity, None).endpoint.poll_transmit().unwrap();
    let mut body = hello[HEADER_LEN..].to_vec();
    change(&mut body);
    frame::encode(Opcode::Hello, &body)
}

#[test]
fn malformed_message_error_names_field_and_offset() {
    // HELLO layout: version, one suite, nonce, 32-byte share, time, clock flag, hint, extensions.
    let (clock, length) = (1 + 2 + 32 + 33 + 6, hello(|_| {}).len() - HEADER_LEN);
    let cases = [
        (hello(|body| body[clock] = 7), format!("Hello: clock at byte {clock}")),
        (hello(|body| body.push(0)), format!("Hello: bytes after the last field at byte {length}")),
        (hello(|body| body.truncate(clock + 5)), format!("Hello: gateway hint at byte {}", clock + 1)),
        (hello(|body| body.truncate(20)), "Hello: nonce at byte 3".into()),
        (frame::encode(Opcode::PairStart, &[1, 9]), "PairStart: kind at byte 1".into()),
        (
            frame::encode(Opcode::Resume, &[&[1][..], &[0; 82], &[5; 31]].concat()),
            "Resume: mac at byte 83".into(),
        ),
    ];
    for (bytes, expected) in cases {
        let (fault, message) = first(ClientKind::Wearable, &bytes);
        assert_eq!(message, format!("peer sent a malformed {expected}"));
        assert_eq!(fault.refusal(), Some(Refusal::Protocol), "the client gets no details");
    }
}

#[test]
fn malformed_record_error_names_the_innermost_field() {
    let sample = batch(1..=1).encode();
    // VITALS layout: hash, sample count, sequence number, boot ID, uptime, absent wall-clock time, simulated flag,
    // quantity count, code, unit.
    let unit = sample.windows(5).position(|bytes| bytes == b"\x04/min").unwrap();
    let mut umlaut = sample.clone();
    umlaut[unit + 1] = 0xfc;
    let cases = [
        (Opcode::Vitals, umlaut, format!("peer sent a malformed Vitals: unit at byte {unit}")),
        (Opcode::Vitals, sample[..33].to_vec(), "peer sent a malformed Vitals: seq at byte 33".into()),
        (Opcode::DeviceStatus, vec![1, 1, 2], "peer sent a malformed DeviceStatus: battery at byte 2".into()),
        (Opcode::Disconnect, vec![9], "peer sent a malformed Disconnect: body at byte 0".into()),
        (Opcode::Heartbeat, vec![0], "peer broke a limit: a client's heartbeat is empty".into()),
    ];
    for (opcode, body, expected) in cases {
        let mut clinic = Clinic::new(83);
        let identity = clinic.enrolled(wearable(1));
        let mut talk = clinic.session(&identity, None);
        talk.endpoint.say_bytes(opcode, &body, clinic.now).unwrap();
        clinic.run(&mut talk, pass_through);
        assert!(talk.closed_by_gateway);
        assert_eq!(clinic.last_refusal().to_string(), expected);
    }
}

#[test]
fn overstated_frame_length_is_reported_at_timeout() {
    let mut clinic = Clinic::new(84);
    let conn = clinic.open(ClientKind::Wearable);
    let mut bytes = hello(|_| {});
    let (came, counted) = (bytes.len() - 4, u32::try_from(bytes.len()).unwrap());
    bytes[..4].copy_from_slice(&counted.to_be_bytes());
    let (answers, closed) = clinic.send(conn, &bytes);
    assert!(answers.is_empty() && !closed);
    let now = later(clinic.now, LOGIN_LIMIT);
    clinic.gateway.handle_timeout(now, &mut clinic.rng.clone());
    let (answers, closed) = clinic.answers(conn);
    assert!(answers.is_empty() && closed, "the client gets no reply");
    let message = clinic.last_refusal().to_string();
    assert_eq!(message, format!("login not complete: {counted} bytes announced, {came} came"));
}

#[test]
fn disconnect_in_mid_frame_is_reported() {
    let now = Clinic::new(SEED).now;
    let hung_up_after = |bytes: &[u8]| {
        let mut endpoint = GatewayEndpoint::new(ClientKind::Wearable, Channel::Plain, now);
        endpoint.handle_bytes(bytes, now);
        endpoint.hang_up()
    };
    let unfinished = Fault::Mistake(ClientProtocolError::Unfinished { announced: 9, came: 2 });
    assert_eq!(hung_up_after(&[0, 0, 0, 9, 1, 1]), Some(unfinished));
    assert_eq!(hung_up_after(&[]), None, "a connection that sends nothing is not an error");
}

#[test]
fn key_share_error_states_the_expected_length() {
    // Offer suite 4 as well as suite 2, but omit the ML-KEM key.
    let (fault, message) = first(
        ClientKind::Wearable,
        &hello(|body| {
            body[1] = 2;
            body.insert(3, 4);
        }),
    );
    assert_eq!(message, "key share of 32 bytes; the offered suites need 1216");
    assert_eq!(fault.refusal(), Some(Refusal::Protocol));
}

#[test]
fn tls_on_the_wearable_port_gets_a_specific_error() {
    let client_hello = [0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3];
    let (fault, message) = first(ClientKind::Wearable, &client_hello);
    assert!(message.contains("speaks TLS") && message.contains("wearables' port"), "{message}");
    assert_eq!(fault.refusal(), Some(Refusal::Protocol));
}
