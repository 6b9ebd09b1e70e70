//! The client's side of pairing.

use alloc::vec::Vec;

use crypto::pake::Pake;
use rand_core::CryptoRng;
use zeroize::Zeroizing;

use super::{
    Enrol, Grant, PairingKeys, Reply, Signed, Start, code::PairingCode, network::NetworkCredentials,
    pake_identities, sealed::SealedChannel,
};
use crate::{
    VERSION, codec,
    credential::{ClientIdentity, ClientKind, LoginKey, LoginVerifyingKey, PinnedGateway},
    error::Fault,
    handshake::Channel,
    id::{ClientId, WearableName},
    opcode::Opcode,
};

const ONE_TIME_NONCE: [u8; 12] = [0; 12];

/// A client that is about to pair, with the keys that it generated.
#[derive(Debug)]
pub struct Candidate {
    /// Whether the client is a patient client or a wearable.
    pub kind: ClientKind,
    /// The requested ID: a wearable's own, or the patient ID that the user entered, if any.
    pub wanted: Option<ClientId>,
    /// A wearable's name.
    pub name: Option<WearableName>,
    /// The client's login key.
    pub login: LoginKey,
    /// A patient's key for signing receipts.
    pub receipts: Option<crypto::identity::SigningKey>,
}

/// The credentials that a client receives from a successful pairing.
#[derive(Debug)]
pub struct Granted {
    /// The client's assigned ID and its keys.
    pub identity: ClientIdentity,
    /// The gateway's IDs and public keys, for the client to pin.
    pub gateway: PinnedGateway,
    /// The Wi-Fi credentials assigned to a wearable, if any.
    pub network: Option<NetworkCredentials>,
}

/// The client has sent `PAIR_START` and awaits the gateway's reply.
#[derive(Debug)]
pub struct AwaitPairReply {
    candidate: Candidate,
    channel: Channel,
    pake: Pake,
    start: Vec<u8>,
}

impl AwaitPairReply {
    /// Starts pairing, returning the new state and the body of `PAIR_START`.
    pub fn start(
        candidate: Candidate,
        code: PairingCode,
        channel: Channel,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> (Self, Vec<u8>) {
        let selector = *code.selector.as_bytes();
        let (client, gateway) = pake_identities(candidate.kind, &selector);
        let (pake, message) = Pake::start_a(rng, code.password.expose(), &client, &gateway);
        let start = codec::encode(&Start { version: VERSION, kind: candidate.kind, selector, pake: message });
        (Self { candidate, channel, pake, start: start.clone() }, start)
    }

    /// Handles the body of `PAIR_REPLY`, returning the next state and the body of `PAIR_ENROL`.
    ///
    /// # Errors
    /// Fails if the reply is malformed.
    pub fn handle_reply(
        self,
        body: &[u8],
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<(AwaitGrant, Vec<u8>), Fault> {
        let Self { candidate, channel, pake, start } = self;
        let malformed = Fault::PeerMalformed(Opcode::PairReply);
        let reply: Reply = codec::decode(body).map_err(|_| malformed.clone())?;
        let keys =
            PairingKeys::derive(&pake.finish(&reply.pake).map_err(|_| malformed)?, &start, body, &channel);
        let content = Enrol {
            wanted: candidate.wanted.clone(),
            name: candidate.name.clone(),
            login: candidate.login.verifying_key().to_bytes(),
            receipts: candidate.receipts.as_ref().map(|key| key.verifying_key().to_bytes()),
        };
        let signed = codec::encode(&content);
        let parts: [&[u8]; 2] = [&keys.transcript, &signed];
        let by_login = candidate.login.sign("pair enrol", &parts, rng);
        let by_other =
            candidate.receipts.as_ref().map(|key| key.sign("pair enrol", &parts).to_bytes().to_vec());
        let plaintext = codec::encode(&Signed { content, by_login, by_other });
        let sealed = keys
            .c2g
            .seal(&ONE_TIME_NONCE, &keys.transcript, &plaintext)
            .map_err(|_| Fault::LocalSessionSpent)?;
        let mut enrol = crypto::mac(&keys.confirm, "pair confirm c", &[&keys.transcript, &sealed]).to_vec();
        enrol.extend_from_slice(&sealed);
        Ok((AwaitGrant { candidate, keys }, enrol))
    }
}

/// The client has sent `PAIR_ENROL` and awaits the gateway's grant.
#[derive(Debug)]
pub struct AwaitGrant {
    candidate: Candidate,
    keys: PairingKeys,
}

impl AwaitGrant {
    /// Returns the client's end of the encrypted provisioning channel. Call this only once, because a second channel
    /// would reuse nonces.
    #[must_use]
    pub fn channel(&self) -> SealedChannel {
        SealedChannel::new(&self.keys, "provision c2g", "provision g2c")
    }

    /// Verifies the body of `PAIR_GRANT`. The caller must store the returned credentials, then log in.
    ///
    /// # Errors
    /// [`Fault::DeniedGateway`] if the gateway did not prove the code or its keys; [`Fault::DeniedCodeForAnother`] if
    /// the granted ID is not the requested one.
    pub fn handle_grant(self, body: &[u8]) -> Result<Granted, Fault> {
        let Self { candidate, keys } = self;
        let plaintext = Zeroizing::new(
            keys.g2c.open(&ONE_TIME_NONCE, &keys.transcript, body).map_err(|_| Fault::DeniedGateway)?,
        );
        let Signed::<Grant> { content, by_login, by_other } =
            codec::decode(&plaintext).map_err(|_| Fault::PeerMalformed(Opcode::PairGrant))?;
        let login = LoginVerifyingKey::from_bytes(candidate.kind, &content.login)?;
        let alerts =
            crypto::identity::VerifyingKey::from_bytes(&content.alerts).map_err(|_| Fault::DeniedGateway)?;
        let signed = codec::encode_secret(&content);
        let parts: [&[u8]; 2] = [&keys.transcript, &signed];
        login.verify("pair grant", &parts, &by_login).map_err(|_| Fault::DeniedGateway)?;
        let by_alerts = by_other.ok_or(Fault::DeniedGateway)?;
        LoginVerifyingKey::Ed25519(alerts.clone())
            .verify("pair grant", &parts, &by_alerts)
            .map_err(|_| Fault::DeniedGateway)?;
        let as_wanted = candidate.wanted.as_ref().is_none_or(|wanted| *wanted == content.client);
        if !as_wanted || content.client.kind() != candidate.kind {
            return Err(Fault::DeniedCodeForAnother);
        }
        if candidate.kind == ClientKind::Patient && content.network.is_some() {
            return Err(Fault::PeerMalformed(Opcode::PairGrant));
        }
        let identity =
            ClientIdentity { id: content.client, login: candidate.login, receipts: candidate.receipts };
        let gateway = PinnedGateway {
            gateway: content.gateway,
            doctor: content.doctor,
            login,
            alerts,
            tls_spki: content.tls_spki,
        };
        Ok(Granted { identity, gateway, network: content.network })
    }
}
