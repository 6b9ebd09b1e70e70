//! The gateway's side of a full login. It is split into steps so that the caller can run the expensive ones
//! ([`Login::answer`], [`ClaimedProof::verify`]) off the I/O threads and look up the client in between.

use alloc::vec::Vec;

use crypto::{sha256, verify_mac};
use rand_core::CryptoRng;

use super::{
    Channel, ClientProof, Established, GatewayProof, HandshakeKeys, Hello, HelloReply, check_version,
    confirmation, gateway_hint, open_only, seal_only, share, th2,
};
use crate::{
    ability::Abilities,
    codec,
    credential::{ClientKind, GatewayIdentity, LoginKey, PinnedClient, Suite},
    error::Fault,
    frame,
    id::{ClientId, GatewayId, KeyId},
    opcode::Opcode,
    session::{Session, Side},
    time::{ClockFlag, Now, UnixMillis},
};

/// A well-formed HELLO that is allowed on this port.
#[derive(Debug)]
pub struct Login {
    kind: ClientKind,
    suite: Suite,
    channel: Channel,
    hello: Hello,
    abilities: Abilities,
    body: Vec<u8>,
}

impl Login {
    /// Parses the body of HELLO.
    ///
    /// # Errors
    /// Fails if the body is malformed, the version is unsupported, or no offered suite is allowed for this client kind
    /// and channel.
    pub fn parse(body: Vec<u8>, kind: ClientKind, channel: Channel) -> Result<Self, Fault> {
        check_version(Opcode::Hello, &body)?;
        let hello: Hello = codec::read(Opcode::Hello, &body)?;
        let suite = choose(kind, &hello.suites).filter(|_| channel.admits(kind)).ok_or(Fault::PeerSuite)?;
        if hello.clock == ClockFlag::None && kind == ClientKind::Patient {
            return Err(Fault::PeerLimit("a patient client needs a clock"));
        }
        let abilities = hello.abilities()?;
        Ok(Self { kind, suite, channel, hello, abilities, body })
    }

    /// The cipher suite that the gateway selects for this login.
    #[must_use]
    pub const fn suite(&self) -> Suite {
        self.suite
    }

    /// The optional messages that the client supports.
    #[must_use]
    pub const fn abilities(&self) -> &Abilities {
        &self.abilities
    }

    /// A hash of the HELLO's nonce and key share, used to detect replays.
    #[must_use]
    pub fn fingerprint(&self) -> [u8; 32] {
        sha256("hello seen", &[&self.hello.nonce, &self.hello.share])
    }

    /// Whether the client has pinned the login key of `identity`.
    #[must_use]
    pub fn is_for(&self, identity: &GatewayIdentity) -> bool {
        let key = identity.login_key(self.kind).verifying_key().key_id();
        self.hello.gateway_hint == gateway_hint(key, &self.hello.nonce)
    }

    /// Answers the HELLO, returning the next state and the `HELLO_REPLY` frame. This costs a key exchange and a
    /// signature.
    ///
    /// # Errors
    /// [`Fault::DeniedOtherGateway`], or a fault if the key share is invalid for the offered suites.
    pub fn answer(
        self,
        identity: &GatewayIdentity,
        now: Now,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<(AwaitProof, Vec<u8>), Fault> {
        if !self.is_for(identity) {
            return Err(Fault::DeniedOtherGateway);
        }
        let login = identity.login_key(self.kind);
        self.answer_signed(identity, login, now, rng)
    }

    /// Builds an impostor's reply for testing clients: it claims to be `identity` but is signed by `signer`. It does
    /// not check which gateway the client expects.
    ///
    /// # Errors
    /// Fails if the key share is invalid for the offered suites.
    #[cfg(feature = "conformance")]
    pub fn answer_as(
        self,
        identity: &GatewayIdentity,
        signer: &LoginKey,
        now: Now,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<(AwaitProof, Vec<u8>), Fault> {
        self.answer_signed(identity, signer, now, rng)
    }

    fn answer_signed(
        self,
        identity: &GatewayIdentity,
        login: &LoginKey,
        now: Now,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<(AwaitProof, Vec<u8>), Fault> {
        let fingerprint = self.fingerprint();
        let Self { kind, suite, channel, hello, abilities, body } = self;
        let named_login = identity.login_key(kind).verifying_key();
        let key = named_login.key_id();
        let (public, shared) = share::answer(suite, &hello.suites, &hello.share, rng)?;
        let mut nonce = [0; 32];
        rng.fill_bytes(&mut nonce);
        let mut reply =
            codec::encode(&HelloReply { suite: suite.number(), nonce, share: public, timestamp: now.wall });
        let keys = HandshakeKeys::derive(&shared, suite, &channel, &body, &reply)?;
        let named: [&[u8]; 3] = [&keys.th1, identity.gateway.as_bytes(), key.as_bytes()];
        let plaintext = codec::encode(&GatewayProof {
            gateway: identity.gateway,
            key,
            signature: login.sign("login/gateway", &named, rng),
            mac: crypto::mac(&keys.mac_g, "login mac gateway", &named),
        });
        let sealed = seal_only(&keys.g2c, &keys.th1, &plaintext)?;
        let th2 = th2(&keys.th1, &sealed);
        reply.extend_from_slice(&sealed);
        let state = AwaitProof {
            kind,
            suite,
            gateway: identity.gateway,
            decoy: named_login,
            keys,
            th2,
            fingerprint,
            client_time: hello.timestamp,
            heard_at: (hello.clock != ClockFlag::None).then_some(now.wall),
            abilities,
        };
        Ok((state, frame::encode(Opcode::HelloReply, &reply)))
    }
}

/// Selects among the offered suites that this build supports for `kind`: a post-quantum suite if there is one,
/// otherwise the first.
fn choose(kind: ClientKind, offered: &[u8]) -> Option<Suite> {
    let known = offered.iter().filter_map(|number| Suite::from_number(*number));
    let mut admitted = known.filter(|suite| kind.suites().contains(suite));
    admitted.clone().find(|suite| suite.is_post_quantum()).or_else(|| admitted.next())
}

/// The gateway has sent `HELLO_REPLY` and awaits the client's proof. Each step consumes its state, so it cannot run
/// twice:
/// ```compile_fail,E0382
/// fn twice(state: vitalward_protocol::handshake::responder::AwaitProof) {
///     let first = state.open(vec![]);
///     let second = state.open(vec![]);
/// }
/// ```
/// No step can be skipped either, because only a verified proof yields a session:
/// ```compile_fail,E0599
/// fn skip(login: vitalward_protocol::handshake::responder::Login) {
///     login.verify(None);
/// }
/// ```
#[derive(Debug)]
pub struct AwaitProof {
    kind: ClientKind,
    suite: Suite,
    gateway: GatewayId,
    decoy: crate::credential::LoginVerifyingKey,
    keys: HandshakeKeys,
    th2: [u8; 32],
    fingerprint: [u8; 32],
    client_time: UnixMillis,
    heard_at: Option<UnixMillis>,
    abilities: Abilities,
}

impl AwaitProof {
    /// Decrypts the client's `KEY_VERIFICATION` without yet verifying the claimed identity.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`] if decryption fails. Also fails if the proof is malformed or the client kind is wrong for
    /// this port.
    pub fn open(self, body: Vec<u8>) -> Result<ClaimedProof, Fault> {
        let plaintext = open_only(&self.keys.c2g, &self.th2, &body)
            .map_err(|_| Fault::DeniedProof("KEY_VERIFICATION does not open"))?;
        let proof: ClientProof = codec::read(Opcode::KeyVerification, &plaintext)?;
        if proof.client.kind() != self.kind {
            return Err(Fault::PeerSuite);
        }
        Ok(ClaimedProof { state: self, proof, ciphertext: body })
    }
}

/// A client's decrypted login proof, still to be verified against that client's pinned key.
#[derive(Debug)]
pub struct ClaimedProof {
    state: AwaitProof,
    proof: ClientProof,
    ciphertext: Vec<u8>,
}

impl ClaimedProof {
    /// The unverified client ID, for looking up the pinned key.
    #[must_use]
    pub const fn client(&self) -> &ClientId {
        &self.proof.client
    }

    /// The ID of the key that the client claims to hold.
    #[must_use]
    pub const fn key(&self) -> KeyId {
        self.proof.key
    }

    /// The fingerprint for replay detection; see [`Login::fingerprint`].
    #[must_use]
    pub const fn fingerprint(&self) -> [u8; 32] {
        self.state.fingerprint
    }

    /// Verifies the proof against the client's pinned key, returning the session and the gateway's confirmation record.
    /// Pass `None` for an unknown client: the same work is done, so timing does not reveal who is enrolled.
    ///
    /// # Errors
    /// [`Fault::DeniedUnknown`], [`Fault::DeniedKey`] or [`Fault::DeniedProof`]. The client gets the same refusal for
    /// all three.
    pub fn verify(self, pinned: Option<&PinnedClient>, now: Now) -> Result<(Established, Vec<u8>), Fault> {
        let Self { state, proof, ciphertext } = self;
        let client = codec::encode(&proof.client);
        let named: [&[u8]; 4] = [&state.th2, &client, proof.key.as_bytes(), state.gateway.as_bytes()];
        let matching =
            pinned.filter(|pinned| pinned.id == proof.client && pinned.login.key_id() == proof.key);
        let verifier = matching.map_or(&state.decoy, |pinned| &pinned.login);
        let signed = verifier.verify("login/client", &named, &proof.signature);
        let confirmed = verify_mac(&state.keys.mac_c, "login mac client", &named, &proof.mac);
        match (pinned, matching) {
            (None, _) => return Err(Fault::DeniedUnknown),
            (Some(_), None) => return Err(Fault::DeniedKey),
            _ => {}
        }
        signed.map_err(|_| Fault::DeniedProof("signature of KEY_VERIFICATION"))?;
        confirmed.map_err(|_| Fault::DeniedProof("MAC of KEY_VERIFICATION"))?;

        let (th3, keys) = state.keys.session_keys(&state.th2, &ciphertext);
        let mut session = Session::new(&keys, Side::Gateway, now);
        let record = session.seal(Opcode::KeyVerification, &confirmation(&keys, &th3), now)?;
        session.peer = state.abilities;
        let established = Established {
            client: proof.client,
            key: proof.key,
            session,
            suite: state.suite,
            wrap: keys.wrap,
            resume: keys.resume,
            resumed: false,
            peer_time: state.client_time,
            heard_at: state.heard_at,
        };
        Ok((established, record))
    }
}
