//! The gateway's side of pairing. It is split into steps so that the caller can count attempts and store keys in
//! between.

use alloc::vec::Vec;

use crypto::{pake::Pake, verify_mac};
use rand_core::CryptoRng;

use super::{
    Enrol, Grant, PairingKeys, Reply, Signed, Start,
    code::{Password, Selector},
    network::NetworkCredentials,
    pake_identities,
    sealed::SealedChannel,
};
use crate::{
    client_error::ClientProtocolError,
    codec,
    credential::{ClientKind, GatewayIdentity, LoginVerifyingKey, PinnedClient},
    error::Fault,
    frame,
    handshake::{Channel, check_version},
    id::{ClientId, WearableName},
    opcode::Opcode,
};

const ONE_TIME_NONCE: [u8; 12] = [0; 12];
/// The fault for an invalid PAKE message, which starts at byte 5, after the version, kind and selector.
const NOT_PAKE: Fault =
    Fault::Mistake(ClientProtocolError::Field { opcode: Opcode::PairStart, field: "pake", at: 5 });
const NO_MAC: Fault =
    Fault::Mistake(ClientProtocolError::Field { opcode: Opcode::PairEnrol, field: "mac", at: 0 });
const INCOMPLETE: Fault = Fault::PeerLimit(
    "a wearable must enrol its id and one key; a patient client must enrol two signed keys and no wearable id",
);

/// A well-formed `PAIR_START`. Before answering, the caller must deduct one attempt from the selected pairing offer and
/// commit that.
#[derive(Debug)]
pub struct Pairing {
    channel: Channel,
    kind: ClientKind,
    selector: Selector,
    pake: Vec<u8>,
    body: Vec<u8>,
}

impl Pairing {
    /// Parses the body of `PAIR_START`.
    ///
    /// # Errors
    /// Fails if the body is malformed, the version is unsupported, or the client kind is wrong for this port.
    pub fn parse(body: Vec<u8>, kind: ClientKind, channel: Channel) -> Result<Self, Fault> {
        check_version(Opcode::PairStart, &body)?;
        let start: Start = codec::read(Opcode::PairStart, &body)?;
        if start.kind != kind || !channel.admits(kind) {
            return Err(Fault::PeerSuite);
        }
        Self::of(start, body, channel)
    }

    /// Parses `PAIR_START` on a connection that the gateway opened for provisioning. Either kind of client is allowed.
    ///
    /// # Errors
    /// Fails if the body is malformed or the version is unsupported.
    pub fn parse_called(body: Vec<u8>) -> Result<Self, Fault> {
        check_version(Opcode::PairStart, &body)?;
        Self::of(codec::read(Opcode::PairStart, &body)?, body, Channel::Plain)
    }

    fn of(start: Start, body: Vec<u8>, channel: Channel) -> Result<Self, Fault> {
        let selector = Selector::from_bytes(start.selector).map_err(|_| Fault::DeniedCodeUnknown)?;
        Ok(Self { channel, kind: start.kind, selector, pake: start.pake, body })
    }

    /// The public part of the code, which selects the pairing offer.
    #[must_use]
    pub const fn selector(&self) -> Selector {
        self.selector
    }

    /// The kind of client that is pairing.
    #[must_use]
    pub const fn kind(&self) -> ClientKind {
        self.kind
    }

    /// Runs the PAKE with the offer's password, returning the next state and the `PAIR_REPLY` frame. `tries_left` is
    /// the offer's number of remaining attempts.
    ///
    /// # Errors
    /// Fails if the PAKE message is malformed.
    pub fn answer(
        self,
        password: &Password,
        tries_left: u8,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<(AwaitEnrol, Vec<u8>), Fault> {
        let (client, gateway) = pake_identities(self.kind, self.selector.as_bytes());
        let (pake, message) = Pake::start_b(rng, password.expose(), &client, &gateway);
        let secret = pake.finish(&self.pake).map_err(|_| NOT_PAKE)?;
        let reply = codec::encode(&Reply { pake: message });
        let keys = PairingKeys::derive(&secret, &self.body, &reply, &self.channel);
        let state = AwaitEnrol { kind: self.kind, selector: self.selector, keys, tries_left };
        Ok((state, frame::encode(Opcode::PairReply, &reply)))
    }
}

/// The gateway has sent `PAIR_REPLY` and awaits the client's keys.
#[derive(Debug)]
pub struct AwaitEnrol {
    kind: ClientKind,
    selector: Selector,
    keys: PairingKeys,
    tries_left: u8,
}

impl AwaitEnrol {
    /// Decrypts `PAIR_ENROL` and verifies that the client knows the code and holds the keys that it presents.
    ///
    /// # Errors
    /// [`Fault::DeniedCodeWrong`] for a wrong code. Also fails for malformed content, or invalid keys or signatures.
    pub fn open(self, body: &[u8]) -> Result<Enrolment, Fault> {
        let Self { kind, selector, keys, tries_left } = self;
        let (tag, sealed) = body.split_first_chunk::<32>().ok_or(NO_MAC)?;
        verify_mac(&keys.confirm, "pair confirm c", &[&keys.transcript, sealed], tag)
            .map_err(|_| Fault::DeniedCodeWrong { tries_left })?;
        let plaintext = keys
            .c2g
            .open(&ONE_TIME_NONCE, &keys.transcript, sealed)
            .map_err(|_| Fault::DeniedProof("PAIR_ENROL does not open"))?;
        let Signed::<Enrol> { content, by_login, by_other } = codec::read(Opcode::PairEnrol, &plaintext)?;
        let signed = codec::encode(&content);
        let parts: [&[u8]; 2] = [&keys.transcript, &signed];
        let login = LoginVerifyingKey::from_bytes(kind, &content.login)?;
        login
            .verify("pair enrol", &parts, &by_login)
            .map_err(|_| Fault::DeniedProof("signature of PAIR_ENROL"))?;
        let receipts = match (content.receipts, by_other) {
            (Some(key), Some(signature)) => {
                let key = crypto::identity::VerifyingKey::from_bytes(&key).map_err(|_| Fault::DeniedKey)?;
                LoginVerifyingKey::Ed25519(key.clone())
                    .verify("pair enrol", &parts, &signature)
                    .map_err(|_| Fault::DeniedProof("second signature of PAIR_ENROL"))?;
                Some(key)
            }
            (None, None) => None,
            _ => return Err(INCOMPLETE),
        };
        let complete = match kind {
            ClientKind::Patient => {
                receipts.is_some() && !matches!(content.wanted, Some(ClientId::Wearable(_)))
            }
            ClientKind::Wearable => {
                receipts.is_none() && matches!(content.wanted, Some(ClientId::Wearable(_)))
            }
        };
        if !complete {
            return Err(INCOMPLETE);
        }
        Ok(Enrolment { selector, wanted: content.wanted, name: content.name, login, receipts, keys })
    }
}

/// A client that has proved the pairing code and its keys. The caller assigns its ID, stores its keys as pending, then
/// sends the grant.
#[derive(Debug)]
pub struct Enrolment {
    selector: Selector,
    wanted: Option<ClientId>,
    name: Option<WearableName>,
    login: LoginVerifyingKey,
    receipts: Option<crypto::identity::VerifyingKey>,
    keys: PairingKeys,
}

impl Enrolment {
    /// Returns the gateway's end of the encrypted provisioning channel. Call this only once, because a second channel
    /// would reuse nonces.
    #[must_use]
    pub fn channel(&self) -> SealedChannel {
        SealedChannel::new(&self.keys, "provision g2c", "provision c2g")
    }

    /// The client's public login key.
    #[must_use]
    pub const fn login(&self) -> &LoginVerifyingKey {
        &self.login
    }

    /// The selector of the pairing offer that the client used.
    #[must_use]
    pub const fn selector(&self) -> Selector {
        self.selector
    }

    /// The ID that the client requested, if any.
    #[must_use]
    pub const fn wanted(&self) -> Option<&ClientId> {
        self.wanted.as_ref()
    }

    /// The name that the wearable supplied, if any.
    #[must_use]
    pub const fn name(&self) -> Option<&WearableName> {
        self.name.as_ref()
    }

    /// Returns the keys to pin for this client under `id`.
    ///
    /// # Errors
    /// [`Fault::DeniedCodeForAnother`] if the client requested another ID or is of another kind.
    pub fn binding(&self, id: ClientId) -> Result<PinnedClient, Fault> {
        let is_wanted = self.wanted.as_ref().is_none_or(|wanted| *wanted == id);
        if !is_wanted || id.kind() != self.login.kind() {
            return Err(Fault::DeniedCodeForAnother);
        }
        Ok(PinnedClient { id, login: self.login.clone(), receipts: self.receipts.clone() })
    }

    /// Builds the `PAIR_GRANT` frame, with optional Wi-Fi credentials for a wearable. Call this only after committing
    /// the client's keys as pending.
    ///
    /// # Errors
    /// [`Fault::LocalSessionSpent`] if encryption fails, which cannot happen at any allowed length.
    pub fn grant(
        &self,
        client: ClientId,
        identity: &GatewayIdentity,
        network: Option<NetworkCredentials>,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<Vec<u8>, Fault> {
        let login = identity.login_key(client.kind());
        let content = Grant {
            client,
            gateway: identity.gateway,
            doctor: identity.doctor.clone(),
            login: login.verifying_key().to_bytes(),
            alerts: identity.alerts.verifying_key().to_bytes(),
            tls_spki: identity.tls_spki,
            network,
        };
        let signed = codec::encode_secret(&content);
        let parts: [&[u8]; 2] = [&self.keys.transcript, &signed];
        let by_login = login.sign("pair grant", &parts, rng);
        let by_other = Some(identity.alerts.sign("pair grant", &parts).to_bytes().to_vec());
        let plaintext = codec::encode_secret(&Signed { content, by_login, by_other });
        let sealed = self
            .keys
            .g2c
            .seal(&ONE_TIME_NONCE, &self.keys.transcript, &plaintext)
            .map_err(|_| Fault::LocalSessionSpent)?;
        Ok(frame::encode(Opcode::PairGrant, &sealed))
    }
}
