//! Fuzzes each login and resumption message, after running the handshake normally up to that message.

use crypto::Secret;
use protocol::{
    ability::Abilities,
    credential::{ClientKind, Suite},
    frame::{Frame, HEADER_LEN},
    handshake::{
        ClientOptions,
        initiator::{AwaitConfirmation, AwaitReply},
        responder::{AwaitProof, Login},
        resume::{AwaitResumeReply, ResumeRecord, Resumption, Ticket},
    },
    opcode::Opcode,
    time::ClockFlag,
};

use crate::fixture::{GATEWAY, NOW, channel, client, gateway, pinned, rng, select};

/// Cipher suites, indexed by the top two bits of the selector byte. A wearable with suite 4 also offers suites 2 and 3.
const SUITES: [Suite; 4] = [Suite::Wearable, Suite::Ascon, Suite::Hybrid, Suite::Patient];

/// Checks that each handshake step accepts only the genuine message, and that both sides derive the same keys. The
/// gateway may answer a forged HELLO, but that handshake must not complete.
pub fn login(data: &[u8]) {
    let (which, bytes) = select(data);
    let suite = SUITES[usize::from(which >> 6)];
    match (which & 0x3f) % 6 {
        0 => hello(suite, bytes),
        1 => hello_reply(suite, bytes),
        2 => proof(suite, bytes),
        3 => confirmation(suite, bytes),
        4 => resume(suite, bytes),
        _ => resume_reply(suite, bytes),
    }
}

fn hello(suite: Suite, bytes: &[u8]) {
    for port in [ClientKind::Patient, ClientKind::Wearable] {
        let (_, genuine) = start(suite);
        match Login::parse(bytes.to_vec(), port, channel(port)) {
            Ok(login) => {
                assert_eq!(
                    Login::parse(bytes.to_vec(), port, channel(port)).unwrap().fingerprint(),
                    login.fingerprint()
                );
                if port == suite.kind()
                    && let Ok((state, reply)) = login.answer(&GATEWAY, NOW, &mut rng(2))
                {
                    let (theirs, _) = start(suite);
                    let believed = theirs.handle_reply(&reply[HEADER_LEN..], &mut rng(3));
                    assert_eq!(
                        believed.is_ok(),
                        bytes == genuine,
                        "the client must accept only the reply to its own HELLO"
                    );
                    assert!(
                        state.open(bytes.to_vec()).is_err(),
                        "accepted a login proof made without the session keys"
                    );
                }
            }
            Err(fault) => {
                assert!(
                    fault.refusal().is_some(),
                    "every HELLO parse error must map to a refusal message for the client"
                );
                assert!(port != suite.kind() || bytes != genuine, "the genuine HELLO was refused: {fault}");
            }
        }
    }
}

fn hello_reply(suite: Suite, bytes: &[u8]) {
    let (state, hello) = start(suite);
    let (_, genuine) = run_until_reply(suite, hello);
    assert_eq!(state.handle_reply(bytes, &mut rng(3)).is_ok(), bytes == genuine);
}

fn proof(suite: Suite, bytes: &[u8]) {
    let (awaits, _, genuine) = run_until_proof(suite);
    let opened = awaits.open(bytes.to_vec());
    assert_eq!(opened.is_ok(), bytes == genuine);
    if let Ok(claimed) = opened {
        assert_eq!(claimed.client(), &client(suite.kind()).id);
        assert!(claimed.verify(Some(&pinned(&client(suite.kind()))), NOW).is_ok());
    }
}

fn confirmation(suite: Suite, bytes: &[u8]) {
    let (gateway, state, proof) = run_until_proof(suite);
    let (theirs, genuine) =
        gateway.open(proof).unwrap().verify(Some(&pinned(&client(suite.kind()))), NOW).unwrap();
    let record = Frame { opcode: Opcode::KeyVerification, body: bytes.to_vec() };
    let established = state.handle_confirmation(&record, NOW);
    assert_eq!(established.is_ok(), bytes == &genuine[HEADER_LEN..]);
    if let Ok(ours) = established {
        assert_eq!(
            (ours.session.id(), ours.wrap, ours.resume),
            (theirs.session.id(), theirs.wrap, theirs.resume)
        );
    }
}

fn resume(suite: Suite, bytes: &[u8]) {
    let (_, genuine) = resuming(suite);
    for port in [ClientKind::Patient, ClientKind::Wearable] {
        match Resumption::parse(bytes.to_vec(), port, channel(port)) {
            Ok(resumption) => {
                let verified = resumption.verify(Some(record(suite)));
                assert_eq!(verified.is_ok(), port == suite.kind() && bytes == genuine);
            }
            Err(fault) => {
                assert!(
                    fault.refusal().is_some(),
                    "every RESUME parse error must map to a refusal message for the client"
                );
                assert!(port != suite.kind() || bytes != genuine, "the genuine RESUME was refused: {fault}");
            }
        }
    }
}

fn resume_reply(suite: Suite, bytes: &[u8]) {
    let (state, request) = resuming(suite);
    let verified = Resumption::parse(request, suite.kind(), channel(suite.kind())).unwrap();
    let verified = verified.verify(Some(record(suite))).unwrap();
    let (theirs, genuine) = verified.answer(NOW, &mut rng(2)).unwrap();
    let established = state.handle_reply(bytes, NOW);
    assert_eq!(established.is_ok(), bytes == &genuine[HEADER_LEN..]);
    if let Ok(ours) = established {
        assert_eq!(
            (ours.session.id(), ours.wrap, ours.resume),
            (theirs.session.id(), theirs.wrap, theirs.resume)
        );
    }
}

fn start(suite: Suite) -> (AwaitReply, Vec<u8>) {
    AwaitReply::start(client(suite.kind()), gateway(suite.kind()), terms(suite), NOW, &mut rng(1)).unwrap()
}

fn terms(suite: Suite) -> ClientOptions {
    let more: &[Suite] = if suite == Suite::Hybrid { &[Suite::Wearable, Suite::Ascon] } else { &[] };
    let suites = [&[suite], more].concat();
    ClientOptions { suites, ..ClientOptions::of(suite.kind(), channel(suite.kind()), ClockFlag::Synced) }
}

/// Returns the gateway's state after `HELLO`, and the body of its `HELLO_REPLY`.
fn run_until_reply(suite: Suite, hello: Vec<u8>) -> (AwaitProof, Vec<u8>) {
    let login = Login::parse(hello, suite.kind(), channel(suite.kind())).unwrap();
    let (state, frame) = login.answer(&GATEWAY, NOW, &mut rng(2)).unwrap();
    (state, frame[HEADER_LEN..].to_vec())
}

/// Returns both sides' states just before `KEY_VERIFICATION` is delivered, and that message's body.
fn run_until_proof(suite: Suite) -> (AwaitProof, AwaitConfirmation, Vec<u8>) {
    let (client, hello) = start(suite);
    let (gateway, reply) = run_until_reply(suite, hello);
    let (client, proof) = client.handle_reply(&reply, &mut rng(3)).unwrap();
    (gateway, client, proof)
}

fn resuming(suite: Suite) -> (AwaitResumeReply, Vec<u8>) {
    let ticket = Ticket { token: [7; 16], suite, key: Secret::new([8; 32]) };
    AwaitResumeReply::start(client(suite.kind()), ticket, &terms(suite), NOW, &mut rng(1))
}

fn record(suite: Suite) -> ResumeRecord {
    let client = client(suite.kind());
    ResumeRecord {
        client: client.id.clone(),
        suite,
        key_id: client.login.verifying_key().key_id(),
        key: Secret::new([8; 32]),
        abilities: Abilities::of(suite.kind()),
    }
}

/// Returns valid messages as fuzzing seeds, each prefixed with its selector byte.
pub(crate) fn genuine() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for (highest, suite) in (0_u8..).zip(SUITES) {
        let (_, hello) = start(suite);
        let (_, reply) = run_until_reply(suite, hello.clone());
        let (gateway, _, proof) = run_until_proof(suite);
        let (_, confirmation) =
            gateway.open(proof.clone()).unwrap().verify(Some(&pinned(&client(suite.kind()))), NOW).unwrap();
        let (_, resume) = resuming(suite);
        let verified = Resumption::parse(resume.clone(), suite.kind(), channel(suite.kind())).unwrap();
        let (_, resumed) = verified.verify(Some(record(suite))).unwrap().answer(NOW, &mut rng(2)).unwrap();
        let frames = [
            hello,
            reply,
            proof,
            confirmation[HEADER_LEN..].to_vec(),
            resume,
            resumed[HEADER_LEN..].to_vec(),
        ];
        for (which, message) in (0_u8..).zip(frames) {
            seeds.push([&[highest << 6 | which][..], &message].concat());
        }
    }
    seeds
}
