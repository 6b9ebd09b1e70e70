//! Fuzzes pairing code parsing and each message of the pairing handshake.

use crypto::{Secret, identity::SigningKey};
use protocol::{
    credential::{ClientKind, LoginKey},
    frame::HEADER_LEN,
    pairing::{
        code::{PairingCode, Password, Selector},
        initiator::{AwaitGrant, AwaitPairReply, Candidate},
        network::NetworkCredentials,
        responder::{AwaitEnrol, Pairing},
    },
};

use crate::fixture::{GATEWAY, channel, client, gateway, rng, select};

/// Checks that pairing codes round-trip through their display form, and that one side rejects the pairing if any
/// message was modified in transit.
pub fn pairing(data: &[u8]) {
    let (which, bytes) = select(data);
    let kind = if which & 0x80 == 0 { ClientKind::Wearable } else { ClientKind::Patient };
    match which % 5 {
        0 => code(bytes),
        1 => pair_start(kind, bytes),
        2 => pair_reply(kind, bytes),
        3 => pair_enrol(kind, bytes),
        _ => pair_grant(kind, bytes),
    }
}

fn code(bytes: &[u8]) {
    if let Ok(code) = String::from_utf8_lossy(bytes).parse::<PairingCode>() {
        let shown = code.to_string();
        assert_eq!(shown.parse(), Ok(code));
        assert_eq!(shown.len(), 11);
        assert!(!format!("{code:?}").contains(&shown[4..7]), "Debug output leaks the pairing code");
    }
    if let Ok(three) = bytes.try_into()
        && let Ok(selector) = Selector::from_bytes(three)
    {
        assert_eq!(selector.as_bytes(), &three);
    }
    if let Ok(six) = bytes.try_into()
        && let Ok(password) = Password::from_bytes(six)
    {
        assert_eq!(password.expose(), &six);
    }
}

fn pair_start(kind: ClientKind, bytes: &[u8]) {
    let (_, genuine) = start(kind);
    for port in [ClientKind::Patient, ClientKind::Wearable] {
        match Pairing::parse(bytes.to_vec(), port, channel(port)) {
            Ok(pairing) => {
                assert_eq!(pairing.kind(), port);
                if let Ok((state, reply)) = pairing.answer(&test_code().password, 2, &mut rng(2)) {
                    let (theirs, _) = start(kind);
                    let (_, enrol) = theirs.handle_reply(&reply[HEADER_LEN..], &mut rng(3)).unwrap();
                    assert_eq!(
                        state.open(&enrol).is_ok(),
                        bytes == genuine,
                        "enrolment must succeed only after the genuine PAIR_START"
                    );
                }
            }
            Err(fault) => {
                assert!(
                    fault.refusal().is_some(),
                    "every PAIR_START parse error must map to a refusal message for the client"
                );
                assert!(port != kind || bytes != genuine, "the genuine PAIR_START was refused: {fault}");
            }
        }
    }
}

fn pair_reply(kind: ClientKind, bytes: &[u8]) {
    let (state, first_frame) = start(kind);
    let (gateway, genuine) = run_until_reply(kind, first_frame);
    match state.handle_reply(bytes, &mut rng(3)) {
        Ok((_, enrol)) => {
            assert_eq!(
                gateway.open(&enrol).is_ok(),
                bytes == genuine,
                "only the genuine PAIR_REPLY may yield the shared keys"
            );
        }
        Err(fault) => assert_ne!(bytes, genuine, "the genuine PAIR_REPLY was refused: {fault}"),
    }
}

fn pair_enrol(kind: ClientKind, bytes: &[u8]) {
    let (gateway, _, genuine) = run_until_enrol(kind);
    assert_eq!(gateway.open(bytes).is_ok(), bytes == genuine);
}

fn pair_grant(kind: ClientKind, bytes: &[u8]) {
    let (_, state, _) = run_until_enrol(kind);
    let genuine = granted(kind);
    let granted = state.handle_grant(bytes);
    assert_eq!(granted.is_ok(), bytes == genuine);
    if let Ok(granted) = granted {
        assert_eq!((&granted.identity.id, granted.gateway), (&client(kind).id, gateway(kind)));
        assert_eq!(granted.network, network(kind));
    }
}

fn test_code() -> PairingCode {
    "ABC-DEF-GH2".parse().unwrap()
}

fn start(kind: ClientKind) -> (AwaitPairReply, Vec<u8>) {
    let candidate = Candidate {
        kind,
        wanted: Some(client(kind).id.clone()),
        name: None,
        login: LoginKey::from_secret(kind, [9; 32]).unwrap(),
        receipts: (kind == ClientKind::Patient).then(|| SigningKey::from_secret(&Secret::new([10; 32]))),
    };
    AwaitPairReply::start(candidate, test_code(), channel(kind), &mut rng(1))
}

fn run_until_reply(kind: ClientKind, start: Vec<u8>) -> (AwaitEnrol, Vec<u8>) {
    let pairing = Pairing::parse(start, kind, channel(kind)).unwrap();
    let (state, frame) = pairing.answer(&test_code().password, 2, &mut rng(2)).unwrap();
    (state, frame[HEADER_LEN..].to_vec())
}

/// Returns both sides' states just before `PAIR_ENROL` is delivered, and that message's body.
fn run_until_enrol(kind: ClientKind) -> (AwaitEnrol, AwaitGrant, Vec<u8>) {
    let (client, first_frame) = start(kind);
    let (gateway, reply) = run_until_reply(kind, first_frame);
    let (client, enrol) = client.handle_reply(&reply, &mut rng(3)).unwrap();
    (gateway, client, enrol)
}

/// Returns the Wi-Fi credentials granted during pairing, which only wearables receive.
fn network(kind: ClientKind) -> Option<NetworkCredentials> {
    let given = || NetworkCredentials::new("ward".into(), "correct horse".to_owned().into()).unwrap();
    (kind == ClientKind::Wearable).then(given)
}

/// Runs a pairing and returns the body of its `PAIR_GRANT` message.
fn granted(kind: ClientKind) -> Vec<u8> {
    let (gateway, _, enrol) = run_until_enrol(kind);
    let enrolment = gateway.open(&enrol).unwrap();
    let id = client(kind).id.clone();
    assert!(enrolment.binding(id.clone()).is_ok());
    enrolment.grant(id, &GATEWAY, network(kind), &mut rng(4)).unwrap()[HEADER_LEN..].to_vec()
}

/// Returns valid and slightly corrupted messages as fuzzing seeds, each prefixed with its selector byte.
pub(crate) fn genuine() -> Vec<Vec<u8>> {
    let mut seeds =
        vec![b"\0ABC-DEF-GH2".to_vec(), b"\0abc def gh2".to_vec(), b"\0ABC".to_vec(), b"\0DEFGH2".to_vec()];
    for (bit, kind) in [(0, ClientKind::Wearable), (0x80, ClientKind::Patient)] {
        let (_, first_frame) = start(kind);
        let (_, reply) = run_until_reply(kind, first_frame.clone());
        let (_, _, enrol) = run_until_enrol(kind);
        for (which, message) in (1_u8..).zip([first_frame, reply, enrol, granted(kind)]) {
            let selector = (0..=255_u8).find(|s| s & 0x80 == bit && s % 5 == which).unwrap();
            seeds.push([&[selector][..], &message].concat());
            seeds.push([&[selector, message[0] ^ 1][..], &message[1..]].concat());
        }
    }
    seeds
}
