//! Tests of client authentication: IDs, keys, ports, pairing codes, tokens and clocks.

use std::time::Duration;

use vitalward_protocol::{
    client_error::ClientProtocolError,
    credential::ClientKind,
    endpoint::client::{ClientEndpoint, Event},
    error::{Fault, Refusal},
    handshake::Channel,
    opcode::Opcode,
    time::{ClockFlag, UnixMillis},
};

use crate::common::*;

const TOLERANCE: Duration = Duration::from_secs(30);

#[test]
fn wrong_gateway_is_detected_at_the_first_message() {
    for suite in SUITES {
        let kind = suite.kind();
        let (mut clinic, elsewhere) = (Clinic::of(suite, 1), Clinic::of(suite, 2));
        let identity = clinic.enrolled(client_of_kind(kind));
        let conn = clinic.open(kind);
        let now = clinic.now;
        let mut talk = clinic.connect_with(&identity, None, conn, elsewhere.pinned(kind), channel(kind), now);
        clinic.run(&mut talk, pass_through);
        assert_eq!(talk.refusal(), Some(&Refusal::OtherGateway));
        assert_eq!(clinic.last_refusal(), &Fault::DeniedOtherGateway);
    }
}

#[test]
fn unknown_wrong_key_and_revoked_clients_get_the_same_refusal() {
    for suite in SUITES {
        let kind = suite.kind();
        let mut clinic = Clinic::of(suite, 3);
        let id = client_of_kind(kind);
        let unknown = clinic.identity(id.clone());
        let mut talk = clinic.session(&unknown, None);
        assert_eq!(clinic.last_refusal(), &Fault::DeniedUnknown);
        let refusal = talk.refusal().cloned();

        let right = clinic.enrolled(id.clone());
        let mut talk = clinic.session(&unknown, None);
        assert_eq!(clinic.last_refusal(), &Fault::DeniedKey);
        assert_eq!(talk.refusal().cloned(), refusal);

        clinic.gateway.revoke(&id, clinic.now);
        let mut talk = clinic.session(&right, None);
        assert_eq!(clinic.last_refusal(), &Fault::DeniedUnknown);
        assert_eq!(talk.refusal().cloned(), refusal);
        assert_eq!(refusal, Some(Refusal::NotPaired));
        assert!(clinic.gateway.in_session().is_empty());
    }
}

#[test]
fn credential_works_only_on_its_own_port() {
    for (kind, port) in
        [(ClientKind::Wearable, ClientKind::Patient), (ClientKind::Patient, ClientKind::Wearable)]
    {
        let mut clinic = Clinic::new(5);
        let identity = clinic.enrolled(client_of_kind(kind));
        let conn = clinic.open(port);
        let (pinned, now) = (clinic.pinned(kind), clinic.now);
        let mut talk = clinic.connect_with(&identity, None, conn, pinned, channel(kind), now);
        clinic.run(&mut talk, pass_through);
        assert_eq!(talk.refusal(), Some(&Refusal::Suite));
        assert_eq!(clinic.last_refusal(), &Fault::PeerSuite);
        // The client endpoint itself refuses to connect over the wrong channel.
        let pinned = clinic.pinned(kind);
        let terms = clinic.terms(kind, channel(port), ClockFlag::Synced);
        let tried = ClientEndpoint::connect(identity, pinned, None, terms, clinic.now, &mut clinic.rng);
        assert!(matches!(tried, Err(Fault::PeerSuite)));
    }
}

#[test]
fn token_works_only_on_its_own_port() {
    let mut clinic = Clinic::new(6);
    let identity = clinic.enrolled(wearable(1));
    let ticket = clinic.session(&identity, None).ticket();
    let resume = clinic.connect(&identity, Some(ticket)).endpoint.poll_transmit().unwrap();
    let conn = clinic.open(ClientKind::Patient);
    let (answers, _) = clinic.send(conn, &resume);
    assert_eq!(clinic.last_refusal(), &Fault::DeniedToken);
    assert_eq!(answers.len(), 1);
}

#[test]
fn tls_interception_fails_login_resumption_and_pairing() {
    let mut clinic = Clinic::new(7);
    let id = patient("P001");
    let identity = clinic.enrolled(id.clone());
    // Relay a login from one TLS connection to another.
    let conn = clinic.open_on(ClientKind::Patient, OTHER_TLS);
    let (pinned, now) = (clinic.pinned(ClientKind::Patient), clinic.now);
    let mut talk = clinic.connect_with(&identity, None, conn, pinned, TLS, now);
    let mut sent = Vec::new();
    clinic.run(&mut talk, |to, frame| {
        sent.extend((to == To::Gateway).then(|| opcode_of(&frame)));
        frame
    });
    assert_eq!(talk.fault(), Some(&Fault::DeniedGateway));
    assert_eq!(sent, [Opcode::Hello], "only HELLO is sent to an unauthenticated gateway");

    // Relay a resumption from one TLS connection to another.
    let ticket = clinic.session(&identity, None).ticket();
    let conn = clinic.open_on(ClientKind::Patient, OTHER_TLS);
    let (pinned, now) = (clinic.pinned(ClientKind::Patient), clinic.now);
    let mut talk = clinic.connect_with(&identity, Some(ticket), conn, pinned, TLS, now);
    clinic.run(&mut talk, pass_through);
    assert_eq!(clinic.gateway.refusals.last(), Some(&Fault::Mistake(ClientProtocolError::ResumeMac)));
    assert!(!talk.endpoint.is_established());

    // Relay a pairing with the correct code from one TLS connection to another.
    let other = patient("P002");
    let code = clinic.gateway.offer(other.clone(), &mut clinic.rng);
    let conn = clinic.open_on(ClientKind::Patient, OTHER_TLS);
    let outcome = clinic.pair_on(&other, code, conn, TLS, pass_through);
    assert!(matches!(outcome, Err(Fault::Refused(Refusal::CodeWrong { tries_left: 2 }))), "{outcome:?}");
    assert!(!clinic.gateway.clients.contains_key(&other));
}

#[test]
fn web_login_is_bound_to_the_portals_origin() {
    let portal = Channel::web("https://app.clinic.example");
    // Computed from the protocol reference with Python's hashlib.
    let expected = "1d3c840e841dffd63f244b07f7c352e3f6dee8d75694250772d3a8891640bae7";
    assert!(matches!(portal, Channel::Web { origin } if hex::encode(origin) == expected));
    let mut clinic = Clinic::new(7);
    let identity = clinic.enrolled(patient("P001"));
    let logs_in = [portal, Channel::web("https://other.example"), TLS].map(|channel| {
        let conn = clinic.open_on(ClientKind::Patient, portal);
        let (pinned, now) = (clinic.pinned(ClientKind::Patient), clinic.now);
        let mut talk = clinic.connect_with(&identity, None, conn, pinned, channel, now);
        clinic.run(&mut talk, pass_through);
        talk.endpoint.is_established()
    });
    assert_eq!(logs_in, [true, false, false]);
}

#[test]
fn gateway_rejects_proof_from_another_tls_connection() {
    // Replay a client's proof on a connection with a different TLS exporter value.
    let mut clinic = Clinic::new(8);
    let identity = clinic.enrolled(patient("P001"));
    let (_, frames) = clinic.recorded(&identity, None);
    let proof = &frames.iter().find(|(_, f)| opcode_of(f) == Opcode::KeyVerification).unwrap().1;
    let conn = clinic.open_on(ClientKind::Patient, OTHER_TLS);
    let hello = clinic.connect(&identity, None).endpoint.poll_transmit().unwrap();
    clinic.send(conn, &hello);
    clinic.send(conn, proof);
    assert_eq!(clinic.last_refusal(), &Fault::DeniedProof("KEY_VERIFICATION does not open"));
}

#[test]
fn pairing_code_for_another_patient_is_rejected() {
    let mut clinic = Clinic::new(11);
    let code = clinic.gateway.offer(patient("P001"), &mut clinic.rng);
    let (outcome, _) = clinic.pair(&patient("P002"), code, pass_through);
    assert!(matches!(outcome, Err(Fault::Refused(Refusal::CodeForAnother))));
    assert!(clinic.gateway.clients.is_empty());
}

#[test]
fn clock_skew_allows_login_and_notifies_the_patient() {
    for kind in [ClientKind::Patient, ClientKind::Wearable] {
        for (skew, resuming) in [(29_000_i64, false), (-31_000, false), (31_000, true)] {
            let mut clinic = Clinic::new(13);
            let identity = clinic.enrolled(client_of_kind(kind));
            let ticket = resuming.then(|| clinic.session(&identity, None).ticket());
            let conn = clinic.open(kind);
            let mut skewed = clinic.now;
            skewed.wall = UnixMillis(skewed.wall.0.saturating_add_signed(skew));
            let mut talk =
                clinic.connect_with(&identity, ticket, conn, clinic.pinned(kind), channel(kind), skewed);
            clinic.run(&mut talk, pass_through);
            let notice = talk.events.iter().find_map(|event| match event {
                Event::Notice(why) => Some(why.clone()),
                _ => None,
            });
            let is_wrong = kind == ClientKind::Patient && skew.abs() > 30_000;
            let expected = is_wrong.then_some(Refusal::Clock {
                client: skewed.wall,
                gateway: clinic.now.wall,
                tolerance_ms: u32::try_from(TOLERANCE.as_millis()).unwrap(),
            });
            assert!(talk.endpoint.is_established());
            assert_eq!(notice, expected, "{kind} {skew} {resuming}");
        }
    }
}

#[test]
fn only_wearables_may_log_in_without_a_clock() {
    for suite in SUITES {
        let kind = suite.kind();
        let mut clinic = Clinic::of(suite, 14);
        let identity = clinic.enrolled(client_of_kind(kind));
        let conn = clinic.open(kind);
        let (pinned, now) = (clinic.pinned(kind), clinic.now);
        let terms = clinic.terms(kind, channel(kind), ClockFlag::None);
        let endpoint = ClientEndpoint::connect(identity, pinned, None, terms, now, &mut clinic.rng);
        let mut talk =
            TestClient { endpoint: endpoint.unwrap(), conn, events: vec![], closed_by_gateway: false };
        clinic.run(&mut talk, pass_through);
        assert_eq!(talk.endpoint.is_established(), kind == ClientKind::Wearable);
        let reported_time = talk.events.iter().find_map(|event| match event {
            Event::Established { gateway_time, .. } => Some(*gateway_time),
            _ => None,
        });
        assert_eq!(
            reported_time,
            (kind == ClientKind::Wearable).then_some(now.wall),
            "time from a verified message"
        );
    }
}
