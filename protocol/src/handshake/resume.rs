//! Session resumption: one round trip with a single-use token and a new X25519 exchange. It needs no signatures, so
//! many clients can reconnect quickly, and the new exchange gives forward secrecy.
//!
//! A resumed session retains the suite of its original full login: the cipher and, through the token's key, any
//! post-quantum protection. The new exchange is X25519 in every suite.
//!
//! The token is consumed in the store **before** the gateway replies, so it cannot be reused after a restart. The MAC
//! is checked first, so a forged request cannot consume a token.

use alloc::{sync::Arc, vec::Vec};
use core::time::Duration;

use crypto::{Prk, Secret, exchange, purpose, sha256, verify_mac};
use rand_core::CryptoRng;
use serde::{Deserialize, Serialize};

use super::{Channel, ClientOptions, Established, check_version};
use crate::{
    VERSION,
    ability::Abilities,
    client_error::ClientProtocolError,
    codec,
    credential::{ClientIdentity, ClientKind, Suite},
    error::Fault,
    frame,
    id::{ClientId, KeyId},
    opcode::Opcode,
    session::{Session, SessionKeys, Side},
    time::{ClockFlag, Now, UnixMillis},
};

/// How long a resumption token is valid.
pub const TOKEN_LIFETIME: Duration = Duration::from_secs(24 * 3_600);

/// The token and key that a client stores to resume its session.
#[derive(Debug)]
pub struct Ticket {
    /// The token that identifies the session to the gateway.
    pub token: [u8; 16],
    /// The session's cipher suite.
    pub suite: Suite,
    /// The secret resumption key, which is never transmitted.
    pub key: Secret<purpose::ResumeKey>,
}

/// The resumption state that the gateway stores under a [`token_hash`].
#[derive(Debug)]
pub struct ResumeRecord {
    /// The client that owned the session.
    pub client: ClientId,
    /// The session's cipher suite.
    pub suite: Suite,
    /// The ID of the key that the client logged in with.
    pub key_id: KeyId,
    /// The secret resumption key shared with the client.
    pub key: Secret<purpose::ResumeKey>,
    /// The optional messages that the client announced at login.
    pub abilities: Abilities,
}

/// The hash under which a resumption token is stored.
#[must_use]
pub fn token_hash(token: &[u8; 16]) -> [u8; 32] {
    sha256("token", &[token])
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Resume {
    version: u8,
    token: [u8; 16],
    nonce: [u8; 32],
    share: [u8; 32],
    timestamp: UnixMillis,
    clock: ClockFlag,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ResumeReply {
    #[serde(deserialize_with = "crate::codec::array")]
    nonce: [u8; 32],
    #[serde(deserialize_with = "crate::codec::array")]
    share: [u8; 32],
    timestamp: UnixMillis,
}

/// The client has sent RESUME and awaits the gateway's reply or refusal.
#[derive(Debug)]
pub struct AwaitResumeReply {
    identity: Arc<ClientIdentity>,
    channel: Channel,
    suite: Suite,
    share: exchange::Ephemeral,
    key: Secret<purpose::ResumeKey>,
    resume: Vec<u8>,
}

impl AwaitResumeReply {
    /// Starts a resumption, returning the new state and the body of RESUME.
    pub fn start(
        identity: Arc<ClientIdentity>,
        ticket: Ticket,
        terms: &ClientOptions,
        now: Now,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> (Self, Vec<u8>) {
        let ClientOptions { channel, clock, .. } = *terms;
        let share = exchange::Ephemeral::generate(rng);
        let mut nonce = [0; 32];
        rng.fill_bytes(&mut nonce);
        let mut resume = codec::encode(&Resume {
            version: VERSION,
            token: ticket.token,
            nonce,
            share: share.public(),
            timestamp: if clock == ClockFlag::None { UnixMillis(0) } else { now.wall },
            clock,
        });
        let mac = crypto::mac(&ticket.key, "resume c", &[&resume, &channel.binding().1]);
        resume.extend_from_slice(&mac);
        (
            Self { identity, channel, suite: ticket.suite, share, key: ticket.key, resume: resume.clone() },
            resume,
        )
    }

    /// Verifies the body of `RESUME_REPLY` and establishes the session.
    ///
    /// # Errors
    /// [`Fault::DeniedGateway`] unless the sender holds the resumption key.
    pub fn handle_reply(self, body: &[u8], now: Now) -> Result<Established, Fault> {
        let Self { identity, channel, suite, share, key, resume } = self;
        let (reply, mac) = codec::decode_prefix::<ResumeReply>(body)
            .map_err(|_| Fault::PeerMalformed(Opcode::ResumeReply))?;
        let transcript = transcript(&channel, &resume, body.strip_suffix(mac).unwrap_or_default());
        verify_mac(&key, "resume g", &[&transcript], mac).map_err(|_| Fault::DeniedGateway)?;
        let keys = session_keys(share, &reply.share, (suite, &key), &channel, &transcript)?;
        Ok(Established {
            client: identity.id.clone(),
            key: identity.login.verifying_key().key_id(),
            session: Session::new(&keys, Side::Client, now),
            suite,
            wrap: keys.wrap,
            resume: keys.resume,
            resumed: true,
            peer_time: reply.timestamp,
            heard_at: None,
        })
    }
}

/// A well-formed RESUME request whose token has not been looked up yet.
#[derive(Debug)]
pub struct Resumption {
    kind: ClientKind,
    channel: Channel,
    message: Resume,
    body: Vec<u8>,
}

impl Resumption {
    /// Parses the body of RESUME.
    ///
    /// # Errors
    /// Fails if the body is malformed, the version is unsupported, or the client kind may not use this channel.
    pub fn parse(body: Vec<u8>, kind: ClientKind, channel: Channel) -> Result<Self, Fault> {
        check_version(Opcode::Resume, &body)?;
        let (message, _) = codec::read_signed::<Resume, 32>(Opcode::Resume, "mac", &body)?;
        if !channel.admits(kind) {
            return Err(Fault::PeerSuite);
        }
        if message.clock == ClockFlag::None && kind == ClientKind::Patient {
            return Err(Fault::PeerLimit("a patient client needs a clock"));
        }
        Ok(Self { kind, channel, message, body })
    }

    /// The token hash to look up in the store.
    #[must_use]
    pub fn token_hash(&self) -> [u8; 32] {
        token_hash(&self.message.token)
    }

    /// Verifies the client's MAC with the record stored under the token's hash.
    ///
    /// # Errors
    /// [`Fault::DeniedToken`] for an unknown token, [`ClientProtocolError::ResumeMac`] for a wrong MAC. The client may then log in
    /// fully on the same connection.
    pub fn verify(self, record: Option<ResumeRecord>) -> Result<VerifiedResumption, Fault> {
        let record = record
            .filter(|record| record.client.kind() == self.kind && record.suite.kind() == self.kind)
            .ok_or(Fault::DeniedToken)?;
        let (authenticated, mac) =
            self.body.split_last_chunk::<32>().ok_or(Fault::PeerMalformed(Opcode::Resume))?;
        verify_mac(&record.key, "resume c", &[authenticated, &self.channel.binding().1], mac)
            .map_err(|_| Fault::Mistake(ClientProtocolError::ResumeMac))?;
        Ok(VerifiedResumption { request: self, record })
    }
}

/// An authenticated resumption request. Consume its token in the store before answering.
#[derive(Debug)]
pub struct VerifiedResumption {
    request: Resumption,
    record: ResumeRecord,
}

impl VerifiedResumption {
    /// The client whose session is being resumed.
    #[must_use]
    pub const fn client(&self) -> &ClientId {
        &self.record.client
    }

    /// The ID of the client's original login key. The caller must check that this key is still enrolled.
    #[must_use]
    pub const fn key(&self) -> KeyId {
        self.record.key_id
    }

    /// The session's cipher suite.
    #[must_use]
    pub const fn suite(&self) -> Suite {
        self.record.suite
    }

    /// The hash of the token to consume in the store.
    #[must_use]
    pub fn token_hash(&self) -> [u8; 32] {
        self.request.token_hash()
    }

    /// Returns the resumed session and the `RESUME_REPLY` frame. Call this only after committing the token's
    /// consumption.
    ///
    /// # Errors
    /// [`Fault::PeerLimit`] if the key share is not a valid group element.
    pub fn answer(
        self,
        now: Now,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<(Established, Vec<u8>), Fault> {
        let Self { request, record } = self;
        let share = exchange::Ephemeral::generate(rng);
        let mut nonce = [0; 32];
        rng.fill_bytes(&mut nonce);
        let mut reply = codec::encode(&ResumeReply { nonce, share: share.public(), timestamp: now.wall });
        let transcript = transcript(&request.channel, &request.body, &reply);
        let mac = crypto::mac(&record.key, "resume g", &[&transcript]);
        reply.extend_from_slice(&mac);
        let keys = session_keys(
            share,
            &request.message.share,
            (record.suite, &record.key),
            &request.channel,
            &transcript,
        )?;
        let mut session = Session::new(&keys, Side::Gateway, now);
        session.peer = record.abilities;
        let established = Established {
            client: record.client,
            key: record.key_id,
            session,
            suite: record.suite,
            wrap: keys.wrap,
            resume: keys.resume,
            resumed: true,
            peer_time: request.message.timestamp,
            heard_at: (request.message.clock != ClockFlag::None).then_some(now.wall),
        };
        Ok((established, frame::encode(Opcode::ResumeReply, &reply)))
    }
}

fn transcript(channel: &Channel, resume: &[u8], reply_clear: &[u8]) -> [u8; 32] {
    sha256("resume th", &[&[channel.binding().0], resume, reply_clear])
}

fn session_keys(
    own: exchange::Ephemeral,
    peer: &[u8; 32],
    (suite, key): (Suite, &Secret<purpose::ResumeKey>),
    channel: &Channel,
    transcript: &[u8; 32],
) -> Result<SessionKeys, Fault> {
    let shared = own.agree(peer).map_err(|_| Fault::PeerLimit("invalid group element in key share"))?;
    let prk = Prk::extract(transcript, &[key.expose(), shared.expose(), &channel.binding().1]);
    Ok(SessionKeys::derive(&prk, transcript, suite.aead()?))
}
