//! The four-message login handshake provides mutual authentication and forward secrecy. It has one type per state on
//! each side. This module implements the transcript and key schedule; the caller does all lookups and I/O.
//!
//! ```text
//! client                                             gateway
//!   HELLO (cleartext)                   ->
//!                                       <-  HELLO_REPLY: cleartext share, encrypted proof
//!   KEY_VERIFICATION: encrypted proof   ->
//!                                       <-  KEY_VERIFICATION: first record, confirms the keys
//! ```
//!
//! TH1 = H(suite, channel, HELLO, cleartext part of `HELLO_REPLY`), TH2 = H(TH1, encrypted part), TH3 = H(TH2, client's
//! encrypted proof). PRK1 = Extract(TH1, shared secret || TLS exporter), PRK2 = Extract(TH3, PRK1).
//!
//! Both signatures and both MACs cover the transcript so far and the parties' identities, so earlier messages cannot be
//! altered, replayed, reflected or moved to another connection.

pub mod initiator;
pub mod responder;
pub mod resume;
mod share;

use alloc::vec::Vec;
use core::time::Duration;

use crypto::{Aead, AeadKey, OpenFailed, Prk, Secret, purpose, sha256};
use serde::{Deserialize, Serialize};

use self::share::Shared;

use crate::{
    VERSION,
    ability::Abilities,
    credential::{ClientKind, Suite},
    error::Fault,
    id::{ClientId, GatewayId, KeyId},
    incarnation::SignedIncarnation,
    opcode::Opcode,
    session::{Session, SessionKeys},
    time::{ClockFlag, UnixMillis},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::ClientOptions as Terms;

/// The transport that carries the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Channel {
    /// TLS 1.3, with its `EXPORTER-Channel-Binding` value (RFC 9266). The login fails unless both peers are in the same
    /// TLS session.
    Tls {
        /// 32 bytes of exported keying material.
        exporter: [u8; 32],
    },
    /// A plain byte stream (wearables).
    Plain,
    /// A WebSocket to the patient portal. Browsers do not expose the TLS exporter, so the login is bound to the portal's
    /// origin instead.
    Web {
        /// The hash of the origin; see [`Channel::web`].
        origin: [u8; 32],
    },
}

impl Channel {
    /// The channel to the portal at `origin`, written as in an `Origin` header, such as `https://app.clinic.example`.
    #[must_use]
    pub fn web(origin: &str) -> Self {
        Self::Web { origin: sha256("web origin", &[origin.as_bytes()]) }
    }

    const fn number(&self) -> u8 {
        match self {
            Self::Plain => 0,
            Self::Tls { .. } => 1,
            Self::Web { .. } => 2,
        }
    }

    const fn exporter(&self) -> [u8; 32] {
        match self {
            Self::Plain => [0; 32],
            Self::Tls { exporter: value } | Self::Web { origin: value } => *value,
        }
    }

    /// The channel binding mixed into every key and transcript: the channel type's number and the TLS exporter value.
    pub(crate) const fn binding(&self) -> (u8, [u8; 32]) {
        (self.number(), self.exporter())
    }

    /// Whether clients of `kind` may use this channel. Only wearables use a plain stream, and they use nothing else.
    pub(crate) const fn admits(&self, kind: ClientKind) -> bool {
        matches!(self, Self::Plain) == matches!(kind, ClientKind::Wearable)
    }
}

/// A client's connection options.
#[derive(Debug, Clone)]
pub struct ClientOptions {
    /// The cipher suites to offer, most preferred first. Gateways prefer suite 4 regardless of its position. A session
    /// with an unlisted suite is not resumed.
    pub suites: Vec<Suite>,
    /// The transport that carries the connection.
    pub channel: Channel,
    /// How reliable the client's clock is.
    pub clock: ClockFlag,
    /// The optional messages that the client supports.
    pub abilities: Abilities,
    /// The newest gateway incarnation that the client knows. A gateway with an older one is superseded.
    pub life: SignedIncarnation,
}

impl ClientOptions {
    /// Creates options that offer all of this build's suites for clients of `kind`.
    #[must_use]
    pub fn of(kind: ClientKind, channel: Channel, clock: ClockFlag) -> Self {
        Self {
            suites: kind.suites().to_vec(),
            channel,
            clock,
            abilities: Abilities::of(kind),
            life: SignedIncarnation::default(),
        }
    }

    /// Whether the channel and suites are valid for a client of `kind`.
    fn is_valid_for(&self, kind: ClientKind) -> bool {
        let has = |suite| kind.suites().contains(suite);
        self.channel.admits(kind) && !self.suites.is_empty() && self.suites.iter().all(has)
    }
}

/// The result of a successful login or resumption, on either side.
#[derive(Debug)]
pub struct Established {
    /// The authenticated client's ID. On the client side, this is its own ID.
    pub client: ClientId,
    /// The session, which encrypts and decrypts records.
    pub session: Session,
    /// The cipher suite negotiated in the original full login.
    pub suite: Suite,
    /// The key that encrypts group keys for this client.
    pub wrap: Secret<purpose::WrapKey>,
    /// The key that authenticates a later resumption.
    pub resume: Secret<purpose::ResumeKey>,
    /// The ID of the key that the client logged in with.
    pub key: KeyId,
    /// Whether the session was resumed with a token instead of a full login.
    pub resumed: bool,
    /// The peer's time, from an authenticated message.
    pub peer_time: UnixMillis,
    /// The gateway's time when it received `peer_time`. `None` on the client side, or if the client has no clock.
    pub heard_at: Option<UnixMillis>,
}

impl Established {
    /// Returns a fault if a patient's clock is off by more than `tolerance`. The patient still gets a session, but
    /// receives only emergency alerts and this reason. Wearables are exempt because they adopt the gateway's time.
    #[must_use]
    pub fn check_clock(&self, tolerance: Duration) -> Option<Fault> {
        let gateway = self.heard_at.filter(|_| self.client.kind() == ClientKind::Patient)?;
        let is_wrong = gateway.abs_diff(self.peer_time) > tolerance;
        is_wrong.then_some(Fault::DeniedClock { client: self.peer_time, gateway, tolerance })
    }
}

/// The body of HELLO. Receivers ignore unknown extensions.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Hello {
    pub(crate) version: u8,
    pub(crate) suites: Vec<u8>,
    pub(crate) nonce: [u8; 32],
    pub(crate) share: Vec<u8>,
    pub(crate) timestamp: UnixMillis,
    pub(crate) clock: ClockFlag,
    #[serde(rename = "gateway hint")]
    pub(crate) gateway_hint: [u8; 8],
    pub(crate) extensions: Vec<Extension>,
}

/// An optional field of HELLO, which lets later versions add data.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Extension {
    pub(crate) kind: u16,
    pub(crate) data: Vec<u8>,
}

/// The HELLO extension that lists the optional messages a client supports.
const ABILITIES: u16 = 1;

impl Extension {
    fn of(abilities: &Abilities) -> Vec<Self> {
        let data = abilities.as_bytes();
        if data.is_empty() { Vec::new() } else { [Self { kind: ABILITIES, data: data.to_vec() }].into() }
    }
}

impl Hello {
    fn abilities(&self) -> Result<Abilities, Fault> {
        let abilities = self.extensions.iter().find(|extension| extension.kind == ABILITIES);
        Abilities::from_bytes(abilities.map_or(&[], |extension| &extension.data))
    }
}

/// The unencrypted part of `HELLO_REPLY`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct HelloReply {
    pub(crate) suite: u8,
    #[serde(deserialize_with = "crate::codec::array")]
    pub(crate) nonce: [u8; 32],
    pub(crate) share: Vec<u8>,
    pub(crate) timestamp: UnixMillis,
}

/// The encrypted part of `HELLO_REPLY`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct GatewayProof {
    pub(crate) gateway: GatewayId,
    pub(crate) key: KeyId,
    pub(crate) signature: Vec<u8>,
    #[serde(deserialize_with = "crate::codec::array")]
    pub(crate) mac: [u8; 32],
}

/// The plaintext of the client's `KEY_VERIFICATION` message.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ClientProof {
    #[serde(rename = "client id")]
    pub(crate) client: ClientId,
    #[serde(rename = "key id")]
    pub(crate) key: KeyId,
    pub(crate) signature: Vec<u8>,
    pub(crate) mac: [u8; 32],
}

/// Checks the version byte that starts every opening message. It is read before the rest, so that a client with a
/// different message layout still gets a version error.
pub(crate) fn check_version(opcode: Opcode, body: &[u8]) -> Result<(), Fault> {
    match body.first() {
        Some(&VERSION) => Ok(()),
        Some(version) => Err(Fault::PeerVersion(*version)),
        None => Err(Fault::PeerMalformed(opcode)),
    }
}

/// The first eight bytes of a MAC of the nonce, keyed with the gateway's key ID. The intended gateway recognises the
/// hint, but an eavesdropper cannot use it to link connections.
pub(crate) fn gateway_hint(key: KeyId, nonce: &[u8; 32]) -> [u8; 8] {
    let tag = crypto::public_mac(key.as_bytes(), "gateway hint", &[nonce]);
    tag.first_chunk().copied().unwrap_or_default()
}

/// The keys derived from the key exchange that protect both peers' login proofs.
#[derive(Debug)]
struct HandshakeKeys {
    aead: Aead,
    th1: [u8; 32],
    prk1: Prk,
    g2c: AeadKey,
    c2g: AeadKey,
    mac_g: Secret<purpose::MacKey>,
    mac_c: Secret<purpose::MacKey>,
}

impl HandshakeKeys {
    fn derive(
        shared: &Shared,
        suite: Suite,
        channel: &Channel,
        hello: &[u8],
        reply_clear: &[u8],
    ) -> Result<Self, Fault> {
        let aead = suite.aead()?;
        let th1 = sha256("th1", &[&[suite.number()], &[channel.number()], hello, reply_clear]);
        let prk1 = shared.extract(&th1, &channel.exporter());
        let key = |label| aead.expand::<purpose::TrafficKey>(&prk1, label, &[&th1]);
        let (g2c, c2g) = (key("hs g2c"), key("hs c2g"));
        let (mac_g, mac_c) = (prk1.expand("mac g", &[&th1]), prk1.expand("mac c", &[&th1]));
        Ok(Self { aead, th1, prk1, g2c, c2g, mac_g, mac_c })
    }

    fn session_keys(&self, th2: &[u8; 32], client_ciphertext: &[u8]) -> ([u8; 32], SessionKeys) {
        let th3 = sha256("th3", &[th2, client_ciphertext]);
        (th3, SessionKeys::derive(&self.prk1.chain(&th3), &th3, self.aead))
    }
}

/// Encrypts with a fixed nonce, which is safe because each handshake key encrypts only one message.
fn seal_only(key: &AeadKey, aad: &[u8; 32], plaintext: &[u8]) -> Result<Vec<u8>, Fault> {
    key.seal(key.only_nonce(), aad, plaintext).map_err(|_| Fault::LocalSessionSpent)
}

fn open_only(key: &AeadKey, aad: &[u8; 32], sealed: &[u8]) -> Result<Vec<u8>, OpenFailed> {
    key.open(key.only_nonce(), aad, sealed)
}

fn th2(th1: &[u8; 32], gateway_ciphertext: &[u8]) -> [u8; 32] {
    sha256("th2", &[th1, gateway_ciphertext])
}

/// Computes the MAC that the gateway sends to confirm the session keys.
fn confirmation(keys: &SessionKeys, th3: &[u8; 32]) -> [u8; 32] {
    crypto::mac(&keys.confirm, "confirm g", &[th3])
}

#[cfg(test)]
mod tests {
    //! Tests with forged but correctly encrypted proofs, each wrong in one respect. Simply altering bytes would fail
    //! decryption before reaching these checks.

    use alloc::{sync::Arc, vec};
    use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};

    use super::{
        initiator::AwaitReply,
        responder::{ClaimedProof, Login},
        share::Offer,
        *,
    };
    use crate::{
        codec,
        credential::{ClientIdentity, GatewayIdentity, LoginKey, PinnedClient},
        frame::{Frame, HEADER_LEN},
        id::DeviceId,
        session::Side,
        time::{Monotonic, Now},
    };

    const NOW: Now = Now { wall: UnixMillis(1_790_000_000_000), mono: Monotonic(0) };
    const SUITE: Suite = Suite::Wearable;
    const KIND: ClientKind = ClientKind::Wearable;

    fn key(seed: u8) -> LoginKey {
        LoginKey::from_secret(KIND, [seed; 32]).unwrap()
    }

    fn terms() -> ClientOptions {
        ClientOptions { suites: vec![SUITE], ..ClientOptions::of(KIND, Channel::Plain, ClockFlag::Synced) }
    }

    fn gateway() -> GatewayIdentity {
        GatewayIdentity {
            gateway: GatewayId::from_bytes([1; 16]),
            doctor: "D001".parse().unwrap(),
            #[cfg(feature = "elgamal")]
            patient_login: LoginKey::from_secret(ClientKind::Patient, [2; 32]).unwrap(),
            wearable_login: key(3),
            alerts: crypto::identity::SigningKey::from_secret(&Secret::new([4; 32])),
            tls_spki: [5; 32],
        }
    }

    fn client() -> ClientIdentity {
        ClientIdentity {
            id: ClientId::Wearable(DeviceId::from_bytes([6; 16])),
            login: key(7),
            receipts: None,
        }
    }

    /// The inputs of a forged login proof. Each test case gets one of them wrong.
    struct Forgery {
        signed_with: LoginKey,
        mac_with: Option<Secret<purpose::MacKey>>,
        gateway: GatewayId,
    }

    impl Forgery {
        fn mac(&self, key: &Secret<purpose::MacKey>, label: &str, named: &[&[u8]]) -> [u8; 32] {
            crypto::mac(self.mac_with.as_ref().unwrap_or(key), label, named)
        }
    }

    /// Forges a gateway's `HELLO_REPLY` and returns the client's verdict on it.
    fn reply_with(forgery: &Forgery) -> Result<(), Fault> {
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        let pinned = gateway().pinned(ClientKind::Wearable);
        let key = pinned.login.key_id();
        let identity = Arc::new(client());
        let (state, hello) = AwaitReply::start(identity, pinned, terms(), NOW, &mut rng)?;
        let theirs: Hello = codec::decode(&hello).unwrap();
        let (share, shared) = share::answer(SUITE, &theirs.suites, &theirs.share, &mut rng)?;
        let reply = HelloReply { suite: SUITE.number(), nonce: [8; 32], share, timestamp: NOW.wall };
        let mut body = codec::encode(&reply);
        let keys = HandshakeKeys::derive(&shared, SUITE, &Channel::Plain, &hello, &body)?;
        let named: [&[u8]; 3] = [&keys.th1, forgery.gateway.as_bytes(), key.as_bytes()];
        let proof = codec::encode(&GatewayProof {
            gateway: forgery.gateway,
            key,
            signature: forgery.signed_with.sign("login/gateway", &named, &mut rng),
            mac: forgery.mac(&keys.mac_g, "login mac gateway", &named),
        });
        body.extend(seal_only(&keys.g2c, &keys.th1, &proof)?);
        state.handle_reply(&body, &mut rng).map(|_| ())
    }

    /// Forges a client's proof and returns it as decrypted by the gateway.
    fn proof_with(forgery: &Forgery) -> Result<ClaimedProof, Fault> {
        let mut rng = ChaCha20Rng::seed_from_u64(2);
        let offer = Offer::generate(&[SUITE], &mut rng)?;
        let nonce = [9; 32];
        let hello = codec::encode(&Hello {
            version: VERSION,
            suites: vec![SUITE.number()],
            nonce,
            share: offer.public(),
            timestamp: NOW.wall,
            clock: ClockFlag::Synced,
            gateway_hint: gateway_hint(key(3).verifying_key().key_id(), &nonce),
            extensions: vec![],
        });
        let login = Login::parse(hello.clone(), ClientKind::Wearable, Channel::Plain)?;
        let (state, frame) = login.answer(&gateway(), NOW, &mut rng)?;
        let (reply, sealed) = codec::decode_prefix::<HelloReply>(&frame[HEADER_LEN..]).unwrap();
        let clear = codec::encode(&reply);
        let shared = offer.agree(SUITE, &reply.share)?;
        let keys = HandshakeKeys::derive(&shared, SUITE, &Channel::Plain, &hello, &clear)?;
        let th2 = th2(&keys.th1, sealed);
        let (id, key) = (client().id, client().login.verifying_key().key_id());
        let encoded = codec::encode(&id);
        let named: [&[u8]; 4] = [&th2, &encoded, key.as_bytes(), forgery.gateway.as_bytes()];
        let proof = codec::encode(&ClientProof {
            client: id,
            key,
            signature: forgery.signed_with.sign("login/client", &named, &mut rng),
            mac: forgery.mac(&keys.mac_c, "login mac client", &named),
        });
        state.open(seal_only(&keys.c2g, &th2, &proof)?)
    }

    fn verified(forgery: &Forgery) -> Result<(), Fault> {
        let pinned = PinnedClient { id: client().id, login: client().login.verifying_key(), receipts: None };
        proof_with(forgery)?.verify(Some(&pinned), NOW).map(|_| ())
    }

    const OURS: GatewayId = GatewayId::from_bytes([1; 16]);

    #[test]
    fn client_verifies_gateway_signature_mac_and_id() {
        let honest = Forgery { signed_with: key(3), mac_with: None, gateway: OURS };
        assert_eq!(reply_with(&honest), Ok(()));
        // The proof has the genuine gateway's key ID but an impostor's signature.
        assert_eq!(reply_with(&Forgery { signed_with: key(99), ..honest }), Err(Fault::DeniedGateway));
        let wrong_mac = Some(Secret::new([0; 32]));
        let without_mac = Forgery { signed_with: key(3), mac_with: wrong_mac, gateway: OURS };
        assert_eq!(reply_with(&without_mac), Err(Fault::DeniedGateway));
        let elsewhere =
            Forgery { signed_with: key(3), mac_with: None, gateway: GatewayId::from_bytes([0; 16]) };
        assert_eq!(reply_with(&elsewhere), Err(Fault::DeniedGateway));
    }

    #[test]
    fn gateway_verifies_client_signature_mac_and_intended_gateway() {
        let honest = Forgery { signed_with: key(7), mac_with: None, gateway: OURS };
        assert_eq!(verified(&honest), Ok(()));
        // The proof has the victim's client ID and key ID but an attacker's signature.
        assert_eq!(
            verified(&Forgery { signed_with: key(99), ..honest }),
            Err(Fault::DeniedProof("signature of KEY_VERIFICATION"))
        );
        let wrong_mac = Some(Secret::new([0; 32]));
        let without_mac = Forgery { signed_with: key(7), mac_with: wrong_mac, gateway: OURS };
        assert_eq!(verified(&without_mac), Err(Fault::DeniedProof("MAC of KEY_VERIFICATION")));
        // The proof was made for another gateway and relayed to this one.
        let relayed =
            Forgery { signed_with: key(7), mac_with: None, gateway: GatewayId::from_bytes([0; 16]) };
        assert_eq!(verified(&relayed), Err(Fault::DeniedProof("signature of KEY_VERIFICATION")));
    }

    #[test]
    fn session_requires_valid_gateway_confirmation() {
        let mut rng = ChaCha20Rng::seed_from_u64(3);
        let pinned = gateway().pinned(ClientKind::Wearable);
        let identity = Arc::new(client());
        let (state, hello) = AwaitReply::start(identity, pinned, terms(), NOW, &mut rng).unwrap();
        let login = Login::parse(hello, ClientKind::Wearable, Channel::Plain).unwrap();
        let (gateway_state, frame) = login.answer(&gateway(), NOW, &mut rng).unwrap();
        let (state, proof) = state.handle_reply(&frame[HEADER_LEN..], &mut rng).unwrap();
        drop(gateway_state);
        // Build a record with the correct key but the wrong confirmation MAC.
        let keys = state.keys();
        let record =
            Session::new(keys, Side::Gateway, NOW).seal(Opcode::KeyVerification, &[0; 32], NOW).unwrap();
        let record = Frame { opcode: Opcode::KeyVerification, body: record[HEADER_LEN..].to_vec() };
        assert!(!proof.is_empty());
        assert_eq!(state.handle_confirmation(&record, NOW).unwrap_err(), Fault::DeniedGateway);
    }
}
