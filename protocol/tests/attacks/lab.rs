//! A model of Vitalward's predecessor, the laboratory protocol, as publicly implemented. Each defence that it lacks can
//! be switched on. The model uses Vitalward's group and ciphers, so any weakness lies in the protocol itself.
//!
//! ```text
//! patient                                            gateway
//!                                        <-  greeting: public key (p, g, y)
//!   KEY_VERIFICATION (10): id, public key, time, nonce, E(gateway, K), signature  ->
//!                                        <-  KEY_VERIFICATION (10): time, nonce, E(patient, K), signature
//!   session key = H(K, both times, both nonces, id)
//!                                        <-  GROUP_KEY (30), ENC_MSG (40)
//!   DISCONNECT (60)                      ->
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crypto::{AeadKey, Secret, elgamal::params, identity, purpose, sha256};
use num_bigint::BigUint;
use rand_chacha::{
    ChaCha20Rng,
    rand_core::{Rng, SeedableRng},
};

use super::Switch;

/// Optional defences, none of which the original laboratory protocol has.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Defences {
    /// The gateway answers with a hash of the session's secret, not with the secret.
    pub(crate) confirms: bool,
    /// The session key includes an ephemeral Diffie-Hellman secret.
    pub(crate) fresh_shares: bool,
    /// The patient's message includes a MAC of the patient ID, keyed with the session secret.
    pub(crate) proves_secret: bool,
    /// Public keys are looked up by ID among enrolled keys. A key in a message supplies only the group parameters.
    pub(crate) pins_keys: bool,
    /// The id and the public key are signed.
    pub(crate) signs_names: bool,
    /// The patient signs a single-use nonce from the gateway.
    pub(crate) challenges: bool,
    /// The gateway rejects nonces that it has seen before.
    pub(crate) remembers: bool,
    /// The group parameters p and g are fixed constants.
    pub(crate) fixes_group: bool,
    /// A message's group parameters are accepted only if p has 3072 bits and g has order q.
    pub(crate) validates_group: bool,
    /// A public key y is enrolled only if it has order q.
    pub(crate) checks_keys: bool,
    /// Enrolling a key requires a signature that proves possession of it.
    pub(crate) proves_possession: bool,
    /// The group key changes whenever a member joins or leaves.
    pub(crate) changes_group_key: bool,
    /// The gateway signs what it broadcasts.
    pub(crate) signs_broadcasts: bool,
    /// DISCONNECT carries a MAC under the session key.
    pub(crate) authenticates_end: bool,
    /// DISCONNECT ends the sender's own session instead of the session that it names.
    pub(crate) ends_its_own: bool,
    /// Messages are delimited by their lengths instead of assuming one message per read.
    pub(crate) frames: bool,
}

pub(crate) const ALL_DEFENCES: [Switch<Defences>; 16] = [
    ("confirms", |rules| rules.confirms = true),
    ("fresh shares", |rules| rules.fresh_shares = true),
    ("proves secret", |rules| rules.proves_secret = true),
    ("pins keys", |rules| rules.pins_keys = true),
    ("signs names", |rules| rules.signs_names = true),
    ("challenges", |rules| rules.challenges = true),
    ("remembers", |rules| rules.remembers = true),
    ("fixes group", |rules| rules.fixes_group = true),
    ("validates group", |rules| rules.validates_group = true),
    ("checks keys", |rules| rules.checks_keys = true),
    ("proves possession", |rules| rules.proves_possession = true),
    ("changes group key", |rules| rules.changes_group_key = true),
    ("signs broadcasts", |rules| rules.signs_broadcasts = true),
    ("authenticates end", |rules| rules.authenticates_end = true),
    ("ends its own", |rules| rules.ends_its_own = true),
    ("frames", |rules| rules.frames = true),
];

/// The allowed clock difference in seconds, which is the laboratory protocol's only replay protection.
const TOLERANCE: u64 = 30;
pub(crate) const NOW: u64 = 1_790_000_000;

pub(crate) type Name = &'static str;
pub(crate) type Connection = u32;
pub(crate) type Hash = [u8; 32];

/// A textbook ElGamal public key, which includes its own group parameters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PublicKey {
    pub(crate) p: BigUint,
    pub(crate) g: BigUint,
    pub(crate) y: BigUint,
}

#[derive(Debug, Clone)]
pub(crate) struct Key {
    pub(crate) x: BigUint,
    pub(crate) public: PublicKey,
}

pub(crate) type Signature = (BigUint, BigUint);
pub(crate) type Ciphertext = (BigUint, BigUint);

pub(crate) fn group() -> (BigUint, BigUint, BigUint) {
    let [p, q, g] = [params::P, params::Q, params::G].map(|hex| BigUint::parse_bytes(hex.as_bytes(), 16));
    (p.unwrap(), q.unwrap(), g.unwrap())
}

pub(crate) fn exponent(rng: &mut ChaCha20Rng) -> BigUint {
    let mut bytes = [0; 31];
    rng.fill_bytes(&mut bytes);
    BigUint::from_bytes_be(&bytes)
}

pub(crate) fn number(hash: Hash) -> BigUint {
    BigUint::from_bytes_be(&hash) % group().1
}

pub(crate) fn hash(purpose: &str, numbers: &[&BigUint]) -> Hash {
    let bytes: Vec<Vec<u8>> = numbers.iter().map(|number| number.to_bytes_be()).collect();
    sha256(purpose, &bytes.iter().map(Vec::as_slice).collect::<Vec<_>>())
}

impl Key {
    pub(crate) fn generate(rng: &mut ChaCha20Rng) -> Self {
        let (p, _, g) = group();
        Self::of(exponent(rng), p, g)
    }

    pub(crate) fn of(x: BigUint, p: BigUint, g: BigUint) -> Self {
        let y = g.modpow(&x, &p);
        Self { x, public: PublicKey { p, g, y } }
    }

    pub(crate) fn sign(&self, message: Hash, rng: &mut ChaCha20Rng) -> Signature {
        let (k, q) = (exponent(rng), group().1);
        let r = self.public.g.modpow(&k, &self.public.p);
        let s = k.modinv(&q).unwrap() * (number(message) + &q - &self.x * &r % &q) % &q;
        (r, s)
    }

    pub(crate) fn decrypt(&self, (a, b): &Ciphertext) -> BigUint {
        let (p, q) = (&self.public.p, group().1);
        b * a.modpow(&(q - &self.x), p) % p
    }
}

impl PublicKey {
    pub(crate) fn verifies(&self, message: Hash, (r, s): &Signature) -> bool {
        let Self { p, g, y } = self;
        g.modpow(&number(message), p) == y.modpow(&(r % group().1), p) * r.modpow(s, p) % p
    }

    pub(crate) fn encrypt(&self, secret: &BigUint, rng: &mut ChaCha20Rng) -> Ciphertext {
        let k = exponent(rng);
        (self.g.modpow(&k, &self.p), secret * self.y.modpow(&k, &self.p) % &self.p)
    }

    /// Applies the enabled defences to a received key. Returns the key to use, or `None` if it is rejected.
    fn validated(&self, rules: Defences, pinned: Option<&Self>) -> Option<Self> {
        let mut key = self.clone();
        if rules.pins_keys {
            key.y = pinned?.y.clone();
        }
        let (p, q, g) = group();
        if rules.fixes_group {
            (key.p, key.g) = (p, g);
        }
        let one = BigUint::from(1u32);
        let valid = || key.p.bits() == 3_072 && key.g > one && key.g.modpow(&q, &key.p) == one;
        (!rules.validates_group || valid()).then_some(key)
    }

    fn id(&self) -> Hash {
        hash("key", &[&self.p, &self.g, &self.y])
    }
}

/// The gateway's first message on every connection.
#[derive(Debug, Clone)]
pub(crate) struct Greeting {
    pub(crate) key: PublicKey,
    pub(crate) challenge: Hash,
    pub(crate) share: BigUint,
}

/// The patient's login message, `KEY_VERIFICATION` (10).
#[derive(Debug, Clone)]
pub(crate) struct Opening {
    pub(crate) name: Name,
    pub(crate) key: PublicKey,
    pub(crate) time: u64,
    pub(crate) nonce: Hash,
    pub(crate) share: BigUint,
    pub(crate) secret: Ciphertext,
    pub(crate) signature: Signature,
    pub(crate) proof: Hash,
}

/// The gateway's login reply, `KEY_VERIFICATION` (10).
#[derive(Debug, Clone)]
pub(crate) struct Answer {
    pub(crate) time: u64,
    pub(crate) nonce: Hash,
    pub(crate) secret: Result<Ciphertext, Hash>,
    pub(crate) signature: Signature,
}

impl Opening {
    pub(crate) fn signed(&self, rules: Defences, challenge: &Hash) -> Hash {
        let names = sha256("names", &[self.name.as_bytes(), &self.key.id()]);
        let secret = hash("secret", &[&self.secret.0, &self.secret.1]);
        let mut parts: Vec<&[u8]> = vec![&self.nonce, &secret];
        parts.extend(rules.signs_names.then_some(&names[..]));
        parts.extend(rules.challenges.then_some(&challenge[..]));
        sha256("opening", &parts)
    }

    pub(crate) fn session(&self, answer: &Answer, secret: &BigUint, shared: Option<&BigUint>) -> Hash {
        let secret = hash("secrets", &[secret, shared.unwrap_or(&BigUint::ZERO)]);
        let times = [self.time.to_be_bytes(), answer.time.to_be_bytes()].concat();
        sha256("session", &[&secret, &times, &self.nonce, &answer.nonce, self.name.as_bytes()])
    }
}

pub(crate) fn proof(secret: &BigUint, name: Name) -> Hash {
    crypto::public_mac(&secret.to_bytes_be(), "proof", &[name.as_bytes()])
}

/// A patient client, run by either a patient or an attacker.
#[derive(Debug)]
pub(crate) struct Patient {
    pub(crate) rules: Defences,
    pub(crate) name: Name,
    pub(crate) key: Key,
    pub(crate) gateway: PublicKey,
    pub(crate) rng: ChaCha20Rng,
}

/// The patient client's state while it awaits the login reply.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) opening: Opening,
    secret: BigUint,
    shared: Option<BigUint>,
}

impl Patient {
    pub(crate) fn new(lab: &Gateway, name: Name, seed: u64) -> Self {
        let mut rng = ChaCha20Rng::seed_from_u64(seed);
        let key = Key::generate(&mut rng);
        Self { rules: lab.rules, name, key, gateway: lab.key.public.clone(), rng }
    }

    pub(crate) fn open(&mut self, greeting: &Greeting) -> Waiting {
        let rng = &mut self.rng;
        let gateway = greeting.key.validated(self.rules, Some(&self.gateway)).unwrap();
        let (p, _, g) = group();
        let e = exponent(rng);
        let secret = g.modpow(&exponent(rng), &p);
        let mut opening = Opening {
            name: self.name,
            key: self.key.public.clone(),
            time: NOW,
            nonce: nonce(rng),
            share: g.modpow(&e, &p),
            secret: gateway.encrypt(&secret, rng),
            signature: Signature::default(),
            proof: proof(&secret, self.name),
        };
        opening.signature = self.key.sign(opening.signed(self.rules, &greeting.challenge), rng);
        let shared = self.rules.fresh_shares.then(|| greeting.share.modpow(&e, &p));
        Waiting { opening, secret, shared }
    }

    /// Returns the session key if the reply comes from the gateway that sent the greeting.
    pub(crate) fn finish(&self, waiting: &Waiting, greeting: &Greeting, answer: &Answer) -> Option<Hash> {
        let gateway = greeting.key.validated(self.rules, Some(&self.gateway))?;
        let confirmed = match &answer.secret {
            Ok(secret) => self.key.decrypt(secret) == waiting.secret,
            Err(confirmation) => *confirmation == hash("confirm", &[&waiting.secret]),
        };
        let signed = gateway.verifies(sha256("answer", &[&answer.nonce]), &answer.signature);
        let session = waiting.opening.session(answer, &waiting.secret, waiting.shared.as_ref());
        (confirmed && signed).then_some(session)
    }
}

/// The laboratory protocol's gateway.
#[derive(Debug)]
pub(crate) struct Gateway {
    pub(crate) rules: Defences,
    pub(crate) key: Key,
    pub(crate) sessions: BTreeMap<Connection, (Name, Hash)>,
    pub(crate) group_key: Hash,
    enrolled: BTreeMap<Name, PublicKey>,
    greeted: BTreeMap<Connection, (Hash, BigUint)>,
    seen: BTreeSet<Hash>,
    alerts: identity::SigningKey,
    rng: ChaCha20Rng,
}

impl Gateway {
    pub(crate) fn new(rules: Defences) -> Self {
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        Self {
            rules,
            key: Key::generate(&mut rng),
            sessions: BTreeMap::new(),
            group_key: nonce(&mut rng),
            enrolled: BTreeMap::new(),
            greeted: BTreeMap::new(),
            seen: BTreeSet::new(),
            alerts: identity::SigningKey::generate(&mut rng),
            rng,
        }
    }

    /// Enrols a key under a name; `possession` is a signature over the name.
    pub(crate) fn enrol(&mut self, name: Name, key: &PublicKey, possession: Option<&Signature>) -> bool {
        let (p, q, _) = group();
        let one = BigUint::from(1u32);
        let is_key = || key.y > one && key.y.modpow(&q, &p) == one;
        let is_theirs = || possession.is_some_and(|by| key.verifies(possession_of(name), by));
        let taken = (!self.rules.checks_keys || is_key()) && (!self.rules.proves_possession || is_theirs());
        if taken {
            self.enrolled.insert(name, key.clone());
        }
        taken
    }

    /// Creates and enrols an honest patient.
    pub(crate) fn patient(&mut self, name: Name, seed: u64) -> Patient {
        let mut patient = Patient::new(self, name, seed);
        let possession = patient.key.sign(possession_of(name), &mut patient.rng);
        assert!(self.enrol(name, &patient.key.public, Some(&possession)));
        patient
    }

    pub(crate) fn greet(&mut self, connection: Connection) -> Greeting {
        let (p, _, g) = group();
        let (challenge, e) = (nonce(&mut self.rng), exponent(&mut self.rng));
        let share = g.modpow(&e, &p);
        self.greeted.insert(connection, (challenge, e));
        Greeting { key: self.key.public.clone(), challenge, share }
    }

    /// Handles a patient's login message (opcode 10). If it is valid, starts a session and returns the reply.
    pub(crate) fn open(&mut self, connection: Connection, opening: &Opening) -> Option<Answer> {
        let (challenge, e) = self.greeted.get(&connection)?.clone();
        let key = opening.key.validated(self.rules, self.enrolled.get(opening.name))?;
        let secret = self.key.decrypt(&opening.secret);
        let believed = NOW.abs_diff(opening.time) <= TOLERANCE
            && key.verifies(opening.signed(self.rules, &challenge), &opening.signature)
            && (!self.rules.remembers || self.seen.insert(opening.nonce))
            && (!self.rules.proves_secret || opening.proof == proof(&secret, opening.name));
        if !believed {
            return None;
        }
        let shared = self.rules.fresh_shares.then(|| opening.share.modpow(&e, &key.p));
        let nonce = nonce(&mut self.rng);
        let answer = Answer {
            time: NOW,
            nonce,
            secret: if self.rules.confirms {
                Err(hash("confirm", &[&secret]))
            } else {
                Ok(key.encrypt(&secret, &mut self.rng))
            },
            signature: self.key.sign(sha256("answer", &[&nonce]), &mut self.rng),
        };
        let session = opening.session(&answer, &secret, shared.as_ref());
        if self.rules.challenges {
            self.greeted.remove(&connection);
        }
        self.sessions.insert(connection, (opening.name, session));
        self.change_group_key();
        Some(answer)
    }

    /// Performs a complete login and records its messages.
    pub(crate) fn log_in(&mut self, connection: Connection, patient: &mut Patient) -> Recording {
        let greeting = self.greet(connection);
        let waiting = patient.open(&greeting);
        let answer = self.open(connection, &waiting.opening).unwrap();
        let session = patient.finish(&waiting, &greeting, &answer).unwrap();
        assert_eq!(self.sessions[&connection], (patient.name, session));
        Recording { opening: waiting.opening, answer, session }
    }

    /// Handles a DISCONNECT received on `connection`.
    pub(crate) fn end(&mut self, connection: Connection, message: &Disconnect) {
        let meant = if self.rules.ends_its_own {
            Some(connection)
        } else {
            self.sessions
                .iter()
                .find(|(_, (name, _))| *name == message.name)
                .map(|(connection, _)| *connection)
        };
        let Some((_, session)) = meant.and_then(|meant| self.sessions.get(&meant)) else { return };
        if !self.rules.authenticates_end || message.tag == end_tag(session) {
            self.sessions.retain(|connection, _| Some(*connection) != meant);
            self.change_group_key();
        }
    }

    fn change_group_key(&mut self) {
        if self.rules.changes_group_key {
            self.group_key = nonce(&mut self.rng);
        }
    }

    /// The public key with which group members verify broadcasts.
    pub(crate) fn alert_key(&self) -> identity::VerifyingKey {
        self.alerts.verifying_key()
    }

    /// Builds an `ENC_MSG` (40) broadcast, encrypted with the group key.
    pub(crate) fn broadcast(&self, text: &str) -> Vec<u8> {
        seal_broadcast(self.group_key, text, self.alerts.sign("alert", &[text.as_bytes()]).to_bytes())
    }
}

/// The login messages that an eavesdropper sees, plus the secret session key for checking an attack's result.
#[derive(Debug)]
pub(crate) struct Recording {
    pub(crate) opening: Opening,
    pub(crate) answer: Answer,
    pub(crate) session: Hash,
}

/// The DISCONNECT (60) message, which ends a session.
#[derive(Debug, Clone)]
pub(crate) struct Disconnect {
    pub(crate) name: Name,
    pub(crate) tag: Hash,
}

pub(crate) fn end_tag(session: &Hash) -> Hash {
    crypto::public_mac(session, "end", &[])
}

pub(crate) fn possession_of(name: Name) -> Hash {
    sha256("possession", &[name.as_bytes()])
}

pub(crate) fn nonce(rng: &mut ChaCha20Rng) -> Hash {
    let mut nonce = [0; 32];
    rng.fill_bytes(&mut nonce);
    nonce
}

pub(crate) fn seal_broadcast(group_key: Hash, text: &str, signature: [u8; 64]) -> Vec<u8> {
    let plaintext = [&signature[..], text.as_bytes()].concat();
    AeadKey::new(&Secret::<purpose::GroupKey>::new(group_key)).seal(&[0; 12], b"", &plaintext).unwrap()
}

/// Returns the text that a client with `group_key` would display, or `None` if it rejects the broadcast.
pub(crate) fn read_broadcast(
    rules: Defences,
    group_key: Hash,
    gateway: &identity::VerifyingKey,
    sealed: &[u8],
) -> Option<String> {
    let key = AeadKey::new(&Secret::<purpose::GroupKey>::new(group_key));
    let plaintext = key.open(&[0; 12], b"", sealed).ok()?;
    let (signature, text) = plaintext.split_first_chunk::<64>()?;
    let signature = identity::Signature::from_bytes(signature).unwrap();
    let signed = gateway.verify("alert", &[text], &signature).is_ok();
    (signed || !rules.signs_broadcasts).then(|| String::from_utf8(text.to_vec()).unwrap())
}

/// The patient client's reader for a stream of (opcode, length, body) messages.
#[derive(Debug)]
pub(crate) struct Stream {
    rules: Defences,
    buffer: Vec<u8>,
}

pub(crate) fn message(opcode: u8, body: &[u8]) -> Vec<u8> {
    [&[opcode, u8::try_from(body.len()).unwrap()], body].concat()
}

impl Stream {
    pub(crate) fn new(rules: Defences) -> Self {
        Self { rules, buffer: Vec::new() }
    }

    /// Returns the messages extracted from one socket read.
    pub(crate) fn read(&mut self, bytes: &[u8]) -> Vec<Vec<u8>> {
        self.buffer.extend_from_slice(bytes);
        let mut messages = Vec::new();
        while let [opcode, length, rest @ ..] = self.buffer.as_slice()
            && let Some((body, rest)) = rest.split_at_checked(usize::from(*length))
        {
            messages.push(message(*opcode, body));
            self.buffer = rest.to_vec();
            if !self.rules.frames {
                break;
            }
        }
        if !self.rules.frames {
            self.buffer.clear();
        }
        messages
    }
}
