//! Attacks on the real login and on a simplified model with switchable defences. The model is signed Diffie-Hellman
//! with pinned keys on both sides.

use std::collections::BTreeMap;

use crypto::{
    AeadKey, Secret, elgamal::params, identity, public_mac, purpose::TrafficKey as SealKey, sha256,
};
use num_bigint::BigUint;
use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};
use vitalward_protocol::{credential::Suite, error::Fault, frame, message::FromClient, opcode::Opcode};

use super::{
    Switch,
    common::*,
    lab::{Hash, exponent, hash, nonce},
    stopped_by,
};

#[derive(Clone, Copy, Default)]
struct Defences {
    /// The signatures cover the key shares as well as the nonces.
    covers_shares: bool,
    /// The signatures cover all other cleartext handshake fields.
    covers_hello: bool,
    /// Each field in the transcript hash is prefixed with its length.
    frames: bool,
    /// Each port accepts only one fixed cipher suite.
    fixes_suite: bool,
    /// Key shares must satisfy 1 < share < p - 1.
    ranges: bool,
    /// The client's signature covers the intended gateway's name.
    names_peer: bool,
    /// Each proof includes a MAC of the sender's name, keyed with the shared secret.
    macs: bool,
    /// The proofs are encrypted with the shared secret.
    seals: bool,
    /// The client waits for the gateway to confirm its proof.
    waits: bool,
}

const EACH: [Switch<Defences>; 9] = [
    ("covers shares", |rules| rules.covers_shares = true),
    ("covers hello", |rules| rules.covers_hello = true),
    ("frames", |rules| rules.frames = true),
    ("fixes suite", |rules| rules.fixes_suite = true),
    ("ranges", |rules| rules.ranges = true),
    ("names peer", |rules| rules.names_peer = true),
    ("macs", |rules| rules.macs = true),
    ("seals", |rules| rules.seals = true),
    ("waits", |rules| rules.waits = true),
];

/// The baseline defence for signed Diffie-Hellman: signatures over the key shares.
fn signed_shares() -> Defences {
    Defences { covers_shares: true, ..Defences::default() }
}

const STRONG: u8 = 2;
const WEAK: u8 = 1;

type Name = u8;
const GATEWAY: Name = 1;
const PATIENT: Name = 2;
const OTHER: Name = 3;

#[derive(Clone)]
struct Hello {
    suites: Vec<u8>,
    extension: Vec<u8>,
    nonce: Hash,
    share: BigUint,
}

#[derive(Clone)]
struct Reply {
    suite: u8,
    nonce: Hash,
    share: BigUint,
    proof: Vec<u8>,
}

fn modulus() -> BigUint {
    BigUint::parse_bytes(params::FFDHE3072.as_bytes(), 16).unwrap()
}

/// One peer's transcript hash and shared secret after a key exchange.
struct Exchange {
    rules: Defences,
    transcript: Hash,
    secret: Hash,
}

impl Exchange {
    fn new(rules: Defences, hello: &Hello, reply: &Reply, e: &BigUint, theirs: &BigUint) -> Option<Self> {
        let (p, one) = (modulus(), BigUint::from(1u32));
        if rules.ranges && !(*theirs > one && *theirs < &p - 1u32) {
            return None;
        }
        let (ours, answer) = (hello.share.to_bytes_be(), reply.share.to_bytes_be());
        let suite = [reply.suite];
        let mut parts: Vec<&[u8]> = vec![&hello.nonce, &reply.nonce];
        if rules.covers_shares {
            parts.extend([&ours[..], &answer[..]]);
        }
        if rules.covers_hello {
            parts.extend([&suite[..], &hello.suites[..], &hello.extension[..]]);
        }
        let transcript = if rules.frames { sha256("th", &parts) } else { sha256("th", &[&parts.concat()]) };
        Some(Self { rules, transcript, secret: hash("secret", &[&theirs.modpow(e, &p)]) })
    }

    /// Builds the proof that `name` sends to `peer`: its name, signature and MAC.
    fn prove(&self, name: Name, peer: Name, key: &identity::SigningKey) -> Vec<u8> {
        let signature = key.sign("login", &[&self.transcript, &self.intended_peer(peer)]).to_bytes();
        let plaintext = [&[name][..], &signature, &self.mac(name)].concat();
        if self.rules.seals { self.sealer().seal(&[name; 12], b"", &plaintext).unwrap() } else { plaintext }
    }

    /// Returns the sender's name if `proof` verifies under one of `keys`.
    fn verify(
        &self,
        proof: &[u8],
        peer: Name,
        keys: &BTreeMap<Name, identity::VerifyingKey>,
    ) -> Option<Name> {
        let opened = keys.keys().find_map(|name| self.sealer().open(&[*name; 12], b"", proof).ok());
        let plaintext = if self.rules.seals { opened? } else { proof.to_vec() };
        let (name, (signature, mac)) = (plaintext[0], plaintext[1..].split_at(64));
        let signature = identity::Signature::from_bytes(signature).unwrap();
        keys.get(&name)?.verify("login", &[&self.transcript, &self.intended_peer(peer)], &signature).ok()?;
        (!self.rules.macs || mac == self.mac(name)).then_some(name)
    }

    fn intended_peer(&self, peer: Name) -> Vec<u8> {
        if self.rules.names_peer { vec![peer] } else { Vec::new() }
    }

    fn mac(&self, name: Name) -> Hash {
        public_mac(&self.secret, "mac", &[&self.transcript, &[name]])
    }

    fn sealer(&self) -> AeadKey {
        AeadKey::new(&Secret::<SealKey>::new(sha256("seal", &[&self.secret])))
    }
}

/// The peer name and secret that one side holds after accepting a login.
#[derive(PartialEq, Eq, Debug)]
struct Session {
    peer: Name,
    secret: Hash,
}

/// The confirmation that the gateway sends after accepting the client's proof.
fn confirmation_mac(session: &Session) -> Hash {
    public_mac(&session.secret, "confirm", &[])
}

/// A simplified login, with both peers' long-term keys and ephemeral secrets.
struct ModelLogin {
    rules: Defences,
    keys: BTreeMap<Name, identity::SigningKey>,
    hello: Hello,
    client: BigUint,
    gateway: BigUint,
    rng: ChaCha20Rng,
}

impl ModelLogin {
    fn new(rules: Defences) -> Self {
        let mut rng = ChaCha20Rng::seed_from_u64(5);
        let keys = [GATEWAY, PATIENT, OTHER].map(|name| (name, identity::SigningKey::generate(&mut rng)));
        let (client, gateway) = (exponent(&mut rng), exponent(&mut rng));
        let share = BigUint::from(2u32).modpow(&client, &modulus());
        let (suites, extension) = (vec![STRONG, WEAK], vec![7, 8]);
        let hello = Hello { suites, extension, nonce: nonce(&mut rng), share };
        Self { rules, keys: keys.into(), hello, client, gateway, rng }
    }

    fn public(&self, names: &[Name]) -> BTreeMap<Name, identity::VerifyingKey> {
        names.iter().map(|name| (*name, self.keys[name].verifying_key())).collect()
    }

    /// Builds the gateway's reply to a received hello.
    fn answer(&mut self, hello: &Hello) -> Option<Reply> {
        let suite = *hello.suites.iter().max()?;
        if self.rules.fixes_suite && suite != STRONG {
            return None;
        }
        let share = BigUint::from(2u32).modpow(&self.gateway, &modulus());
        let mut reply = Reply { suite, nonce: nonce(&mut self.rng), share, proof: Vec::new() };
        let exchange = self.at_gateway(hello, &reply)?;
        // The gateway does not know the client's name yet.
        reply.proof = exchange.prove(GATEWAY, 0, &self.keys[&GATEWAY]);
        Some(reply)
    }

    fn at_gateway(&self, hello: &Hello, reply: &Reply) -> Option<Exchange> {
        Exchange::new(self.rules, hello, reply, &self.gateway, &hello.share)
    }

    /// Verifies the reply as coming from gateway `to`, and returns the client's session and proof.
    fn conclude(&self, to: Name, reply: &Reply) -> Option<(Session, Vec<u8>)> {
        let exchange = Exchange::new(self.rules, &self.hello, reply, &self.client, &reply.share)?;
        let peer = exchange.verify(&reply.proof, 0, &self.public(&[to]))?;
        let proof = exchange.prove(PATIENT, to, &self.keys[&PATIENT]);
        Some((Session { peer, secret: exchange.secret }, proof))
    }

    fn accept(&self, hello: &Hello, reply: &Reply, proof: &[u8]) -> Option<Session> {
        let exchange = self.at_gateway(hello, reply)?;
        let peer = exchange.verify(proof, GATEWAY, &self.public(&[PATIENT, OTHER]))?;
        Some(Session { peer, secret: exchange.secret })
    }

    /// Whether the client starts the session, given the gateway's confirmation `last` or its absence.
    fn client_continues(&self, client: &Session, last: Option<Hash>) -> bool {
        !self.rules.waits || last == Some(confirmation_mac(client))
    }

    /// Runs a login while an attacker alters its cleartext messages. Returns both sessions if both peers accept it.
    fn run_tampered(
        mut self,
        alter_hello: impl FnOnce(&mut Hello),
        alter_reply: impl FnOnce(&mut Reply),
    ) -> Option<(Session, Session, Reply)> {
        let mut hello = self.hello.clone();
        alter_hello(&mut hello);
        let sent = self.answer(&hello)?;
        let mut reply = sent.clone();
        alter_reply(&mut reply);
        let (client, proof) = self.conclude(GATEWAY, &reply)?;
        let gateway = self.accept(&hello, &sent, &proof)?;
        let last = confirmation_mac(&gateway);
        self.client_continues(&client, Some(last)).then_some((client, gateway, reply))
    }
}

#[test]
fn model_login_works_with_each_defence() {
    let mut all = Defences::default();
    for (_, switch) in EACH {
        let mut one = Defences::default();
        switch(&mut one);
        switch(&mut all);
        for rules in [one, all] {
            let (client, gateway, reply) = ModelLogin::new(rules).run_tampered(|_| (), |_| ()).unwrap();
            assert_eq!((client.peer, gateway.peer, reply.suite), (GATEWAY, PATIENT, STRONG));
            assert_eq!(client.secret, gateway.secret);
        }
    }
}

/// A man in the middle removes the stronger suite from the offer.
#[test]
fn downgrade_is_stopped_by_signing_the_suite_list() {
    let works = |rules| {
        ModelLogin::new(rules)
            .run_tampered(|hello| hello.suites.retain(|suite| *suite == WEAK), |_| ())
            .is_some_and(|(.., reply)| reply.suite == WEAK)
    };
    assert_eq!(stopped_by(&EACH, signed_shares(), works), ["covers hello", "fixes suite"]);
}

#[test]
fn downgrade_of_suites_is_rejected() {
    for suite in SUITES {
        let kind = suite.kind();
        let other = if suite == Suite::Patient { Suite::Wearable } else { Suite::Patient };
        let [own, other] = [suite, other].map(Suite::number);
        let mut clinic = Clinic::of(suite, 50);
        let identity = clinic.enrolled(client_of_kind(kind));
        let at = frame::HEADER_LEN + 1;
        // Replace the suite list, which follows the version byte and consists of a length and one suite.
        for (list, fault) in [
            (vec![1, other], Fault::PeerSuite),
            (vec![0], Fault::PeerSuite),
            (vec![2, own, other], Fault::DeniedGateway),
            (vec![2, other, own], Fault::DeniedGateway),
            (vec![2, own, own], Fault::DeniedGateway),
        ] {
            let mut talk = clinic.connect(&identity, None);
            clinic.run(&mut talk, |to, bytes| {
                if to == To::Client || opcode_of(&bytes) != Opcode::Hello {
                    return bytes;
                }
                assert_eq!(bytes[at..at + 2], [1, own]);
                let body = [&bytes[frame::HEADER_LEN..at], &list, &bytes[at + 2..]].concat();
                frame::encode(Opcode::Hello, &body)
            });
            match fault {
                Fault::PeerSuite => assert_eq!(clinic.last_refusal(), &fault, "{list:?}"),
                _ => assert_eq!(talk.fault(), Some(&fault), "{list:?}"),
            }
            assert!(!talk.endpoint.is_established() && clinic.gateway.in_session().is_empty());
        }
        // Also alter the suite that the gateway selected.
        let mut talk = clinic.connect(&identity, None);
        clinic.run(&mut talk, |_, mut bytes| {
            if opcode_of(&bytes) == Opcode::HelloReply {
                bytes[frame::HEADER_LEN] = other;
            }
            bytes
        });
        assert_eq!(talk.fault(), Some(&Fault::PeerSuite));
    }
}

#[test]
fn truncated_hello_is_stopped_by_signing_all_fields() {
    let works =
        |rules| ModelLogin::new(rules).run_tampered(|hello| hello.extension.clear(), |_| ()).is_some();
    assert_eq!(stopped_by(&EACH, signed_shares(), works), ["covers hello"]);
}

/// The attacker moves the last suite into the following extension field. Without length prefixes, the hash input is
/// unchanged.
#[test]
fn shifted_field_boundary_is_stopped_by_length_prefixes() {
    let works = |rules| {
        let moved = |hello: &mut Hello| hello.extension.insert(0, hello.suites.pop().unwrap());
        ModelLogin::new(rules).run_tampered(moved, |_| ()).is_some()
    };
    let covered = Defences { covers_hello: true, ..signed_shares() };
    assert_eq!(stopped_by(&EACH, covered, works), ["frames"]);
}

/// The transcript covers the whole HELLO, so added or removed bytes are detected before the client sends anything else.
#[test]
fn extended_or_truncated_hello_fails_the_login() {
    for suite in SUITES {
        let kind = suite.kind();
        let mut clinic = Clinic::of(suite, 51);
        let identity = clinic.enrolled(client_of_kind(kind));
        let lengthened = |body: &[u8]| [without_extensions(body), &[1, 9, 1, 0]].concat();
        let shortened = |body: &[u8]| body[..body.len() - 1].to_vec();
        for longer in [true, false] {
            let mut talk = clinic.connect(&identity, None);
            let mut sent = Vec::new();
            clinic.run(&mut talk, |to, bytes| {
                if to == To::Client {
                    return bytes;
                }
                sent.push(opcode_of(&bytes));
                let body = &bytes[frame::HEADER_LEN..];
                frame::encode(Opcode::Hello, &if longer { lengthened(body) } else { shortened(body) })
            });
            assert_eq!(talk.fault() == Some(&Fault::DeniedGateway), longer, "only a longer one is answered");
            assert_eq!(sent, [Opcode::Hello]);
            assert!(clinic.gateway.in_session().is_empty());
        }
    }
}

/// An attacker withholds the client's last message, so the client assumes a session that the gateway never opened.
#[test]
fn interrupted_login_is_detected_by_awaiting_confirmation() {
    let works = |rules| {
        let mut outline = ModelLogin::new(rules);
        let reply = outline.answer(&outline.hello.clone()).unwrap();
        let (client, _) = outline.conclude(GATEWAY, &reply).unwrap();
        outline.client_continues(&client, None)
    };
    assert_eq!(stopped_by(&EACH, signed_shares(), works), ["waits"]);
}

#[test]
fn interrupted_login_never_establishes_a_client_session() {
    for suite in SUITES {
        let kind = suite.kind();
        for last in 0..4 {
            let mut clinic = Clinic::of(suite, 57);
            let identity = clinic.enrolled(client_of_kind(kind));
            let mut talk = clinic.connect(&identity, None);
            let mut passed = 0;
            clinic.run(&mut talk, |_, frame| {
                passed += 1;
                if passed <= last { frame } else { Vec::new() }
            });
            assert!(passed > last && !talk.endpoint.is_established(), "after {last}");
            talk.endpoint.say(&FromClient::Heartbeat, clinic.now).unwrap();
            assert!(talk.endpoint.poll_transmit().is_none());
            // The gateway has a session only if the first three messages got through.
            assert_eq!(clinic.has_session(&identity.id), last == 3);
        }
    }
}

/// In identity misbinding, both peers hold the same secret but disagree about who shares it.
#[test]
fn misbinding_of_client_is_stopped_by_mac_or_encryption() {
    let works = |rules| {
        let mut outline = ModelLogin::new(rules);
        let hello = outline.hello.clone();
        let reply = outline.answer(&hello).unwrap();
        let Some((client, _)) = outline.conclude(GATEWAY, &reply) else { return false };
        // The attacker `OTHER` is also enrolled and signs the observed transcript, without knowing the shared secret.
        let guess = Exchange { secret: [0; 32], ..outline.at_gateway(&hello, &reply).unwrap() };
        let replaced = guess.prove(OTHER, GATEWAY, &outline.keys[&OTHER]);
        let gateway = outline.accept(&hello, &reply, &replaced);
        client.peer == GATEWAY && gateway == Some(Session { peer: OTHER, secret: client.secret })
    };
    assert_eq!(stopped_by(&EACH, signed_shares(), works), ["macs", "seals"]);
}

/// A client that logs in to the malicious gateway `OTHER` unknowingly ends up in a session with the genuine gateway.
#[test]
fn misbinding_of_gateway_is_stopped_by_identity_binding() {
    let works = |rules| {
        let mut outline = ModelLogin::new(rules);
        let hello = outline.hello.clone();
        let mut reply = outline.answer(&hello).unwrap();
        let guess = Exchange { secret: [0; 32], ..outline.at_gateway(&hello, &reply).unwrap() };
        reply.proof = guess.prove(OTHER, 0, &outline.keys[&OTHER]);
        let Some((client, proof)) = outline.conclude(OTHER, &reply) else { return false };
        let gateway = outline.accept(&hello, &reply, &proof);
        client.peer == OTHER && gateway == Some(Session { peer: PATIENT, secret: client.secret })
    };
    assert_eq!(stopped_by(&EACH, signed_shares(), works), ["names peer", "macs", "seals"]);
}

/// A malicious gateway rewrites the HELLO's gateway hint so that the genuine gateway replies, and relays everything
/// else.
#[test]
fn misbinding_by_a_relay_fails_the_login() {
    for suite in SUITES {
        let kind = suite.kind();
        let (mut good, mut bad) = (Clinic::of(suite, 52), Clinic::of(suite, 53));
        let identity = good.enrolled(client_of_kind(kind));
        bad.gateway.enrol(&identity);
        let conn = good.open(kind);
        let mut talk = good.connect_with(&identity, None, conn, bad.pinned(kind), channel(kind), good.now);
        let key_id = |clinic: &Clinic| *clinic.pinned(kind).login.key_id().as_bytes();
        let (mut asked, mut sent) = (false, 0);
        let (right, wrong) = (key_id(&good), key_id(&bad));
        good.run(&mut talk, |to, mut bytes| {
            if to == To::Gateway {
                sent += 1;
                let nonce = bytes[frame::HEADER_LEN + 3..][..32].to_vec();
                let hint = |key: &[u8]| public_mac(key, "gateway hint", &[&nonce])[..8].to_vec();
                let at = bytes.windows(8).position(|window| window == hint(&wrong)).unwrap();
                bytes[at..at + 8].copy_from_slice(&hint(&right));
            } else {
                asked |= opcode_of(&bytes) == Opcode::HelloReply;
            }
            bytes
        });
        assert!(asked, "the genuine gateway must answer the relayed HELLO");
        assert_eq!((talk.fault(), sent), (Some(&Fault::DeniedGateway), 1));
        assert!(good.gateway.in_session().is_empty());
    }
}

/// A man in the middle replaces both key shares with 0 or 1 (mod p), which makes the shared secret predictable.
#[test]
fn small_order_share_reveals_the_secret_if_unchecked() {
    for (name, share) in [("one", BigUint::from(1u32)), ("p + 1", modulus() + 1u32), ("p", modulus())] {
        let known = hash("secret", &[&(&share % modulus())]);
        let works = |rules| {
            let replaced = |theirs: &mut BigUint| *theirs = share.clone();
            ModelLogin::new(rules)
                .run_tampered(|hello| replaced(&mut hello.share), |reply| replaced(&mut reply.share))
                .is_some_and(|(client, gateway, _)| client.secret == known && gateway.secret == known)
        };
        assert_eq!(stopped_by(&EACH, Defences::default(), works), ["covers shares", "ranges"], "{name}");
    }
}

#[test]
fn small_order_or_out_of_range_share_is_rejected() {
    let mut p_minus_1 = hex::decode(params::FFDHE3072).unwrap();
    *p_minus_1.last_mut().unwrap() -= 1;
    let number = |n: u8| {
        let mut bytes = vec![0; 384];
        bytes[383] = n;
        bytes
    };
    let bad = [
        (Suite::Patient, vec![number(0), number(1), p_minus_1, vec![0xff; 384]]),
        (Suite::Wearable, vec![vec![0; 32], [vec![1], vec![0; 31]].concat()]),
        (Suite::Ascon, vec![vec![0; 32], [vec![1], vec![0; 31]].concat()]),
    ];
    for (suite, shares) in bad {
        let kind = suite.kind();
        for share in shares {
            let mut clinic = Clinic::of(suite, 40);
            let identity = clinic.enrolled(client_of_kind(kind));
            let mut hello = clinic.connect(&identity, None).endpoint.poll_transmit().unwrap();
            hello[share_at(kind)].copy_from_slice(&share);
            let conn = clinic.open(kind);
            clinic.send(conn, &hello);
            assert_eq!(clinic.last_refusal(), &Fault::PeerLimit("invalid group element in key share"));
            // Put the same invalid share in the gateway's reply, after the suite, nonce and length.
            let mut talk = clinic.connect(&identity, None);
            clinic.run(&mut talk, |to, mut frame| {
                if to == To::Client && opcode_of(&frame) == Opcode::HelloReply {
                    let at = share_at(kind).start - 2;
                    frame[at..at + share.len()].copy_from_slice(&share);
                }
                frame
            });
            assert_eq!(talk.fault(), Some(&Fault::PeerLimit("invalid group element in key share")));
        }
    }
}

/// The defences of a simplified resumption, in which each peer's only proof is a MAC with the shared key.
#[derive(Clone, Copy, Default)]
struct Resumption {
    /// The MAC input includes the sender's role.
    names_role: bool,
    /// The reply's MAC covers both nonces instead of only the gateway's.
    covers_both: bool,
}

impl Resumption {
    const EACH: [Switch<Self>; 2] =
        [("names role", |rules| rules.names_role = true), ("covers both", |rules| rules.covers_both = true)];

    fn mac(self, role: &str, nonces: &[&[u8]]) -> Hash {
        public_mac(&[7; 32], if self.names_role { role } else { "resume" }, nonces)
    }

    fn accepts(self, asked: &Hash, answered: &Hash, mac: &Hash) -> bool {
        let both: [&[u8]; 2] = [asked, answered];
        *mac == self.mac("resume g", if self.covers_both { &both } else { &both[1..] })
    }
}

/// The attacker returns the client's own message as the gateway's reply.
#[test]
fn reflected_resumption_succeeds_with_symmetric_proofs() {
    let works = |rules: Resumption| {
        let asked = nonce(&mut ChaCha20Rng::seed_from_u64(6));
        rules.accepts(&asked, &asked, &rules.mac("resume c", &[&asked]))
    };
    assert_eq!(stopped_by(&Resumption::EACH, Resumption::default(), works), ["names role", "covers both"]);
}

#[test]
fn reflected_hello_or_resume_is_rejected_by_client() {
    for suite in SUITES {
        let kind = suite.kind();
        let mut clinic = Clinic::of(suite, 22);
        let identity = clinic.enrolled(client_of_kind(kind));
        let mut talk = clinic.connect(&identity, None);
        let hello = talk.endpoint.poll_transmit().unwrap();
        talk.endpoint.handle_bytes(&hello, clinic.now, &mut clinic.rng);
        assert!(matches!(talk.fault(), Some(Fault::PeerOutOfOrder { opcode: Opcode::Hello, .. })));

        // Build a `RESUME_REPLY` from the client's RESUME by removing its version, token (16 bytes) and clock flag.
        let ticket = clinic.session(&identity, None).ticket();
        let mut talk = clinic.connect(&identity, Some(ticket));
        let resume = talk.endpoint.poll_transmit().unwrap();
        let (authenticated, mac) = resume[frame::HEADER_LEN..].split_last_chunk::<32>().unwrap();
        let reflected = [&authenticated[17..authenticated.len() - 1], mac].concat();
        talk.endpoint.handle_bytes(
            &frame::encode(Opcode::ResumeReply, &reflected),
            clinic.now,
            &mut clinic.rng,
        );
        assert_eq!(talk.fault(), Some(&Fault::DeniedGateway));
    }
}

/// The attacker returns the gateway's encrypted proof as the client's proof.
#[test]
fn reflected_proof_is_rejected_by_gateway() {
    for suite in SUITES {
        let kind = suite.kind();
        let mut clinic = Clinic::of(suite, 54);
        let identity = clinic.enrolled(client_of_kind(kind));
        let mut talk = clinic.connect(&identity, None);
        let hello = talk.endpoint.poll_transmit().unwrap();
        let (answers, _) = clinic.send(talk.conn, &hello);
        // Skip the reply's cleartext: its key share ends 2 bytes earlier than in HELLO and is followed by a 6-byte
        // timestamp.
        let sealed = &answers[0][share_at(kind).end - 2 + 6..];
        clinic.send(talk.conn, &frame::encode(Opcode::KeyVerification, sealed));
        assert_eq!(clinic.last_refusal(), &Fault::DeniedProof("KEY_VERIFICATION does not open"));
    }
}
