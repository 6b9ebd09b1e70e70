//! Tests of cipher suite negotiation for wearables, including downgrade attacks.

use crypto::ml_kem;
use vitalward_protocol::{
    client_error::ClientProtocolError,
    credential::{ClientKind, Suite},
    error::Fault,
    frame::{self, HEADER_LEN},
    handshake::ClientOptions,
    opcode::Opcode,
    time::ClockFlag,
};

use super::common::*;

const ALL: [Suite; 3] = [Suite::Hybrid, Suite::Wearable, Suite::Ascon];
const POINT: usize = 32;
const HELLO_SHARE: usize = POINT + ml_kem::ENCAPSULATION_KEY_LEN;
const REPLY_SHARE: usize = POINT + ml_kem::CIPHERTEXT_LEN;

/// A wearable's HELLO, split into the fields that an attacker may alter.
struct Hello {
    suites: Vec<u8>,
    nonce: Vec<u8>,
    share: Vec<u8>,
    rest: Vec<u8>,
}

/// Reads a length-prefixed postcard byte string, and returns it with the remaining input.
fn sized(bytes: &[u8]) -> (Vec<u8>, &[u8]) {
    let (low, high) = (usize::from(bytes[0]), usize::from(bytes[1]));
    let (length, at) = if low < 0x80 { (low, 1) } else { (low - 0x80 + (high << 7), 2) };
    (bytes[at..at + length].to_vec(), &bytes[at + length..])
}

fn with_length(bytes: &[u8]) -> Vec<u8> {
    postcard::to_allocvec(bytes).unwrap()
}

impl Hello {
    fn read(frame: &[u8]) -> Self {
        let (suites, rest) = sized(&frame[HEADER_LEN + 1..]);
        let (nonce, rest) = rest.split_at(32);
        let (share, rest) = sized(rest);
        Self { suites, nonce: nonce.to_vec(), share, rest: rest.to_vec() }
    }

    fn write(&self) -> Vec<u8> {
        let body = [&[1][..], &with_length(&self.suites), &self.nonce, &with_length(&self.share), &self.rest];
        frame::encode(Opcode::Hello, &body.concat())
    }
}

/// A `HELLO_REPLY`, split into the fields that an attacker may alter.
struct Reply {
    suite: u8,
    nonce: Vec<u8>,
    share: Vec<u8>,
    rest: Vec<u8>,
}

impl Reply {
    fn read(frame: &[u8]) -> Self {
        let body = &frame[HEADER_LEN..];
        let (share, rest) = sized(&body[33..]);
        Self { suite: body[0], nonce: body[1..33].to_vec(), share, rest: rest.to_vec() }
    }

    fn write(&self) -> Vec<u8> {
        let body = [&[self.suite][..], &self.nonce, &with_length(&self.share), &self.rest];
        frame::encode(Opcode::HelloReply, &body.concat())
    }
}

/// Runs a wearable's login while `hello` and `reply` alter its messages. Returns the client's and the gateway's faults.
fn tampered_login(
    offered: &[Suite],
    mut hello: impl FnMut(&mut Hello),
    mut reply: impl FnMut(&mut Reply),
) -> (Option<Fault>, Option<Fault>) {
    let mut clinic = Clinic::new(90);
    clinic.suites = offered.to_vec();
    let identity = clinic.enrolled(wearable(1));
    let mut talk = clinic.connect(&identity, None);
    clinic.run(&mut talk, |_, bytes| match opcode_of(&bytes) {
        Opcode::Hello => {
            let mut decoded = Hello::read(&bytes);
            assert_eq!(decoded.write(), bytes, "HELLO must round-trip");
            hello(&mut decoded);
            decoded.write()
        }
        Opcode::HelloReply => {
            let mut decoded = Reply::read(&bytes);
            assert_eq!(decoded.write(), bytes, "HELLO_REPLY must round-trip");
            reply(&mut decoded);
            decoded.write()
        }
        _ => bytes,
    });
    let refused = clinic.gateway.refusals.last().cloned();
    let ended = talk.fault().cloned();
    assert_eq!(ended.is_none(), talk.endpoint.is_established());
    assert_eq!(ended.is_none(), !clinic.gateway.in_session().is_empty());
    (ended, refused)
}

fn chosen(offered: &[Suite]) -> Suite {
    let mut clinic = Clinic::new(91);
    clinic.suites = offered.to_vec();
    let identity = clinic.enrolled(wearable(1));
    let mut talk = clinic.session(&identity, None);
    talk.ticket().suite
}

#[test]
fn gateway_prefers_suite_4_then_client_order() {
    for (offered, suite) in [
        (&[Suite::Hybrid, Suite::Wearable, Suite::Ascon][..], Suite::Hybrid),
        (&[Suite::Ascon, Suite::Wearable, Suite::Hybrid], Suite::Hybrid),
        (&[Suite::Ascon, Suite::Wearable], Suite::Ascon),
        (&[Suite::Wearable, Suite::Ascon], Suite::Wearable),
        (&[Suite::Ascon], Suite::Ascon),
        (&[Suite::Hybrid], Suite::Hybrid),
    ] {
        assert_eq!(chosen(offered), suite, "{offered:?}");
    }
}

#[test]
fn client_rejects_empty_or_wrong_kind_suite_list() {
    let mut clinic = Clinic::new(92);
    let identity = clinic.enrolled(wearable(1));
    for suites in [vec![], vec![Suite::Patient], vec![Suite::Wearable, Suite::Patient]] {
        let terms = ClientOptions {
            suites,
            ..ClientOptions::of(ClientKind::Wearable, channel(ClientKind::Wearable), ClockFlag::None)
        };
        let (pinned, now) = (clinic.pinned(ClientKind::Wearable), clinic.now);
        let tried = vitalward_protocol::endpoint::client::ClientEndpoint::connect(
            identity.clone(),
            pinned,
            None,
            terms,
            now,
            &mut clinic.rng,
        );
        assert!(matches!(tried, Err(Fault::PeerSuite)));
    }
}

#[test]
fn gateway_ignores_unknown_suites() {
    // The gateway accepts unknown suites, which later versions may offer. Only the client fails, because its list was
    // altered in transit.
    let (ended, refused) = tampered_login(&[Suite::Wearable], |hello| hello.suites = vec![9, 255, 2], |_| ());
    assert_eq!((ended, refused), (Some(Fault::DeniedGateway), None));
}

/// The attacker removes the post-quantum suite 4, hoping to decrypt the recorded traffic with a future quantum
/// computer.
#[test]
fn suite_4_cannot_be_removed_from_an_offer() {
    let strike = |hello: &mut Hello| hello.suites.retain(|suite| *suite != 4);
    // If the ML-KEM key is left in place, the share is too long for the remaining suites.
    let (_, refused) = tampered_login(&ALL, strike, |_| ());
    assert!(
        matches!(refused, Some(Fault::PeerLimit(_) | Fault::Mistake(ClientProtocolError::Share { .. }))),
        "{refused:?}"
    );
    // If the ML-KEM key is also removed, the gateway selects suite 2, but the client detects the altered HELLO.
    let cut = |hello: &mut Hello| {
        strike(hello);
        hello.share.truncate(POINT);
    };
    let (ended, refused) = tampered_login(&ALL, cut, |reply| assert_eq!(reply.suite, 2));
    assert_eq!((ended, refused), (Some(Fault::DeniedGateway), None));
    // The login still fails if the attacker rewrites the reply to claim suite 4.
    for share in [POINT, REPLY_SHARE] {
        let claim = |reply: &mut Reply| {
            reply.suite = 4;
            reply.share.resize(share, 7);
        };
        let (ended, _) = tampered_login(&ALL, cut, claim);
        assert!(matches!(ended, Some(Fault::DeniedGateway | Fault::PeerLimit(_))), "{ended:?}");
    }
    // A client that offers only suite 4 never accepts another suite.
    let replace = |hello: &mut Hello| {
        hello.suites = vec![2];
        hello.share.truncate(POINT);
    };
    assert_eq!(tampered_login(&[Suite::Hybrid], replace, |_| ()).0, Some(Fault::PeerSuite));
}

#[test]
fn selected_suite_cannot_be_altered() {
    for suite in [2, 3] {
        let downgrade = |reply: &mut Reply| {
            assert_eq!(reply.suite, 4);
            reply.suite = suite;
            reply.share.truncate(POINT);
        };
        assert_eq!(tampered_login(&ALL, |_| (), downgrade).0, Some(Fault::DeniedGateway));
    }
    let swap = |reply: &mut Reply| reply.suite = 5 - reply.suite;
    for offered in [[Suite::Wearable, Suite::Ascon], [Suite::Ascon, Suite::Wearable]] {
        assert_eq!(tampered_login(&offered, |_| (), swap).0, Some(Fault::DeniedGateway));
        assert_eq!(
            tampered_login(&offered, |hello| hello.suites.reverse(), |_| ()).0,
            Some(Fault::DeniedGateway)
        );
    }
}

/// An attacker who substitutes their own ML-KEM key obtains that half of the secret, but the login still fails.
#[test]
fn hybrid_share_substitution_fails_the_login() {
    let mut rng = Clinic::new(93).rng;
    let theirs = ml_kem::Ephemeral::generate(&mut rng).public();
    let swap = |hello: &mut Hello| {
        assert_eq!(hello.share.len(), HELLO_SHARE);
        hello.share[POINT..].copy_from_slice(&theirs);
    };
    assert_eq!(tampered_login(&ALL, swap, |_| ()), (Some(Fault::DeniedGateway), None));
    let (ciphertext, _) = ml_kem::encapsulate(&theirs, &mut rng).unwrap();
    let replace = |reply: &mut Reply| {
        assert_eq!((reply.suite, reply.share.len()), (4, REPLY_SHARE));
        reply.share[POINT..].copy_from_slice(&ciphertext);
    };
    assert_eq!(tampered_login(&ALL, |_| (), replace).0, Some(Fault::DeniedGateway));
    // Add suite 4 to an offer that lacked it. The client must reject a suite that it did not offer.
    let add = |hello: &mut Hello| {
        hello.suites.push(4);
        hello.share.extend_from_slice(&theirs);
    };
    assert_eq!(tampered_login(&[Suite::Wearable], add, |_| ()).0, Some(Fault::PeerSuite));
}

#[test]
fn invalid_or_wrong_length_shares_are_rejected() {
    let refused = |hello: &dyn Fn(&mut Hello)| {
        let (_, refused) = tampered_login(&ALL, |message| hello(message), |_| ());
        assert!(
            matches!(refused, Some(Fault::PeerLimit(_) | Fault::Mistake(ClientProtocolError::Share { .. }))),
            "{refused:?}"
        );
    };
    refused(&|hello| hello.share.truncate(POINT));
    refused(&|hello| hello.share.truncate(HELLO_SHARE - 1));
    refused(&|hello| hello.share.push(0));
    refused(&|hello| hello.share.clear());
    refused(&|hello| hello.share[..POINT].fill(0));
    // ML-KEM keys with coefficients of q or above are invalid (FIPS 203, 7.2).
    refused(&|hello| hello.share[POINT..].fill(0xff));
    let answered = |reply: &dyn Fn(&mut Reply)| {
        let (ended, _) = tampered_login(&ALL, |_| (), |message| reply(message));
        assert!(matches!(ended, Some(Fault::PeerLimit(_))), "{ended:?}");
    };
    answered(&|reply| reply.share.truncate(POINT));
    answered(&|reply| reply.share.truncate(REPLY_SHARE - 1));
    answered(&|reply| reply.share.push(0));
    answered(&|reply| reply.share.clear());
    answered(&|reply| reply.share[..POINT].fill(0));
}

#[test]
fn resumption_requires_and_retains_the_original_suite() {
    for suite in ALL {
        let mut clinic = Clinic::of(suite, 94);
        let identity = clinic.enrolled(wearable(1));
        let ticket = clinic.session(&identity, None).ticket();
        assert_eq!(ticket.suite, suite);
        clinic.suites = ALL.to_vec();
        let mut talk = clinic.session(&identity, Some(ticket));
        assert!(talk.is_resumed());
        let ticket = talk.ticket();
        assert_eq!(ticket.suite, suite, "resumption retains the suite");
        clinic.suites = ALL.into_iter().filter(|other| *other != suite).collect();
        assert!(!clinic.session(&identity, Some(ticket)).is_resumed(), "expected a full login");
    }
}

/// Changing a ticket's suite gives the client a different cipher from the gateway's, so the resumed session is
/// unusable.
#[test]
fn ticket_with_altered_suite_cannot_decrypt_records() {
    let mut clinic = Clinic::of(Suite::Wearable, 95);
    let identity = clinic.enrolled(wearable(1));
    let mut ticket = clinic.session(&identity, None).ticket();
    ticket.suite = Suite::Ascon;
    clinic.suites = ALL.to_vec();
    let mut talk = clinic.connect(&identity, Some(ticket));
    clinic.run(&mut talk, pass_through);
    assert!(matches!(talk.fault(), Some(Fault::PeerRecord(_))), "the first record must fail to decrypt");
}
