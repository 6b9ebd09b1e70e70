//! Protocol errors, grouped by cause, and the single mapping that decides how much is disclosed to the peer. A
//! [`Fault`] stays local (log, journal, `gateway refusals`); a [`Refusal`] is sent to the client.

use core::time::Duration;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::{
    client_error::{self, ClientProtocolError},
    frame::FrameError,
    opcode::Opcode,
    time::{Readable, UnixMillis},
};

/// The bytes cannot be decoded as the expected value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("malformed bytes")]
pub struct Malformed;

/// A protocol error. Each closes the connection, except a failed resumption, which the client may follow with a full
/// login.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Fault {
    /// The peer sent an invalid frame.
    #[error("peer sent an invalid frame: {0}")]
    PeerFrame(#[from] FrameError),
    /// A frame's body does not match the format of its opcode.
    #[error("peer sent a malformed {0:?}")]
    PeerMalformed(Opcode),
    /// A client's protocol error, with diagnostic details.
    #[error(fmt = client_error::say)]
    Mistake(ClientProtocolError),
    /// A known opcode that is not allowed in the current state.
    #[error("peer sent {opcode:?} while {state}")]
    PeerOutOfOrder {
        /// The opcode received.
        opcode: Opcode,
        /// The state of the local endpoint.
        state: &'static str,
    },
    /// A record failed decryption because it was altered, replayed, reordered or encrypted with another key.
    #[error("cannot decrypt a {0:?} record with the session key")]
    PeerRecord(Opcode),
    /// A value is outside its documented bounds.
    #[error("peer broke a limit: {0}")]
    PeerLimit(&'static str),
    /// The peer uses an unsupported protocol version.
    #[error("peer speaks version {0}")]
    PeerVersion(u8),
    /// None of the peer's suites may be used by its kind of client on this channel.
    #[error("no suite offered may be used on this port")]
    PeerSuite,
    /// The gateway requires post-quantum key exchange, which the wearable does not use.
    #[error("wearable's key exchange is not post-quantum, which this gateway requires")]
    DeniedNotPostQuantum,
    /// The peer was silent too long.
    #[error("peer was silent for {}", Readable(*.0))]
    PeerSilent(Duration),
    /// The login timed out.
    #[error("login not complete in time")]
    PeerSlow,
    /// The client expects a different gateway, for example because its doctor ID is wrong.
    #[error("client expects another gateway")]
    DeniedOtherGateway,
    /// The client's clock differs too much from the gateway's.
    #[error("client clock differs by {} (the limit is {})", Readable(.client.abs_diff(*.gateway)), Readable(*.tolerance))]
    DeniedClock {
        /// The client's timestamp.
        client: UnixMillis,
        /// The gateway's time when the client's timestamp arrived.
        gateway: UnixMillis,
        /// The maximum allowed clock difference.
        tolerance: Duration,
    },
    /// A login message was replayed.
    #[error("login message replayed")]
    DeniedReplay,
    /// No client with this ID is enrolled.
    #[error("no client with this id is enrolled")]
    DeniedUnknown,
    /// The client's key is not the enrolled one.
    #[error("client key is not the enrolled one")]
    DeniedKey,
    /// The named signature, MAC, hash or ciphertext failed verification.
    #[error("proof failed: {0}")]
    DeniedProof(&'static str),
    /// The token is unknown, used, expired or revoked.
    #[error("session token unknown, used, expired or revoked")]
    DeniedToken,
    /// No open pairing offer has this code.
    #[error("no open pairing offer has this code")]
    DeniedCodeUnknown,
    /// The pairing code is wrong.
    #[error("wrong pairing code, {tries_left} tries left")]
    DeniedCodeWrong {
        /// The remaining attempts for this pairing code.
        tries_left: u8,
    },
    /// The pairing code was issued for another patient or kind of client.
    #[error("pairing code was made for another patient or kind of client")]
    DeniedCodeForAnother,
    /// The patient is paired with another computer, and the pairing code does not allow replacing it.
    #[error("patient is paired with another computer")]
    DeniedPairedElsewhere {
        /// When the other computer was paired.
        since: UnixMillis,
        /// When the other computer was last connected.
        last_seen: Option<UnixMillis>,
    },
    /// There are too many logins, either in total or from this source.
    #[error("too many logins")]
    DeniedBusy,
    /// This login is obsolete, because the client already has a session on a newer connection.
    #[error("client has since logged in on a newer connection")]
    DeniedOvertaken,
    /// The peer failed to authenticate as the pinned gateway.
    #[error("this is not the gateway that was paired")]
    DeniedGateway,
    /// The gateway has been superseded by a newer incarnation with the same keys. Raised by clients that detect this,
    /// and by the gateway once it is notified.
    #[error("this gateway is an old copy; another machine has taken its place")]
    DeniedOldCopy {
        /// When the newer incarnation began.
        since: UnixMillis,
    },
    /// The session has reached its maximum age, or a record counter is exhausted.
    #[error("session has expired")]
    LocalSessionSpent,
    /// An outgoing message does not fit in a record.
    #[error("message exceeds the record size limit")]
    LocalTooLong,
    /// A write that must precede the reply failed.
    #[error("storage is not available")]
    LocalStorage,
    /// The peer has stopped reading, and its send queue is full.
    #[error("peer does not read; its queue is full")]
    PeerNotReading,
    /// The gateway refused the connection, with this reason.
    #[error("{0}")]
    Refused(Refusal),
}

/// The reason that the gateway sends to a client that it refuses. The messages include a remedy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Error)]
pub enum Refusal {
    /// The client uses an unsupported protocol version.
    #[error("the gateway speaks protocol version {supported}; install the matching version of this program")]
    Version {
        /// The protocol version that the gateway supports.
        supported: u8,
    },
    /// There is no common cipher suite, or this is the wrong port for this kind of client.
    #[error("the gateway does not allow this kind of login here; patients and wearables use different ports")]
    Suite,
    /// The client expects a different gateway.
    #[error("another gateway answers at this address; check --doctor_id and --gateway")]
    OtherGateway,
    /// The client is unknown, has the wrong key, or is revoked. These cases are deliberately indistinguishable.
    #[error(
        "this computer is not paired with the gateway; ask the clinic for a code and start with --pair CODE"
    )]
    NotPaired,
    /// The client's and the gateway's clocks differ too much.
    #[error(
        "the clocks differ by {} (the limit is {}); set this computer's clock (sudo timedatectl set-ntp true)",
        Readable(.client.abs_diff(*.gateway)), Readable(Duration::from_millis(u64::from(*.tolerance_ms)))
    )]
    Clock {
        /// The client's timestamp.
        client: UnixMillis,
        /// The gateway's time.
        gateway: UnixMillis,
        /// The maximum allowed clock difference, in milliseconds.
        tolerance_ms: u32,
    },
    /// The resumption token is unusable, but the client may perform a full login.
    #[error("the session cannot be resumed; a full login follows")]
    Token,
    /// No open pairing offer has this code.
    #[error("this code is wrong, already used or expired; ask the clinic for a new one")]
    CodeUnknown,
    /// The pairing code is wrong.
    #[error("wrong code; {tries_left} tries left{}", if *.tries_left == 0 { "; ask the clinic for a new one" } else { "" })]
    CodeWrong {
        /// The remaining attempts for this pairing code.
        tries_left: u8,
    },
    /// The pairing code was issued for another patient or kind of client.
    #[error(
        "this code was made for another patient or kind of device; leave --id out, or ask the clinic for the right code"
    )]
    CodeForAnother,
    /// The patient is already paired with another computer.
    #[error(
        "this patient is paired with another computer; if it was replaced or lost, ask the clinic for: gateway pair --patient ID --replace"
    )]
    PairedElsewhere {
        /// When the other computer was paired.
        since: UnixMillis,
        /// When the other computer was last connected.
        last_seen: Option<UnixMillis>,
    },
    /// The gateway is busy, and the client should retry later.
    #[error("the gateway is busy; trying again soon")]
    Busy,
    /// The gateway cannot store anything now.
    #[error("the gateway cannot store anything now; trying again soon")]
    Storage,
    /// The client violated the protocol.
    #[error("the gateway did not understand this program; both should have the same version")]
    Protocol,
    /// The wearable does not offer the required post-quantum suite 4.
    #[error(
        "the gateway requires wearables with post-quantum key exchange (suite 4); update this device's firmware, or start the gateway without require_post_quantum"
    )]
    NotPostQuantum,
    /// The gateway knows that it has been superseded. Sent only to clients that support LIFE; others are asked to retry
    /// later.
    #[error("this gateway is an old copy; another machine has taken its place")]
    OldCopy {
        /// When the newer incarnation began.
        since: UnixMillis,
    },
}

impl Fault {
    /// The refusal to send to the peer for this fault, or `None` to send nothing.
    #[must_use]
    pub fn refusal(&self) -> Option<Refusal> {
        Some(match self {
            Self::PeerFrame(_)
            | Self::PeerMalformed(_)
            | Self::Mistake(
                ClientProtocolError::Field { .. }
                | ClientProtocolError::Share { .. }
                | ClientProtocolError::Channel(_),
            )
            | Self::PeerOutOfOrder { .. }
            | Self::PeerLimit(_) => Refusal::Protocol,
            Self::PeerVersion(_) => Refusal::Version { supported: crate::VERSION },
            Self::PeerSuite => Refusal::Suite,
            Self::DeniedOtherGateway => Refusal::OtherGateway,
            Self::DeniedClock { client, gateway, tolerance } => Refusal::Clock {
                client: *client,
                gateway: *gateway,
                tolerance_ms: u32::try_from(tolerance.as_millis()).unwrap_or(u32::MAX),
            },
            Self::DeniedReplay | Self::DeniedUnknown | Self::DeniedKey | Self::DeniedProof(_) => {
                Refusal::NotPaired
            }
            Self::DeniedNotPostQuantum => Refusal::NotPostQuantum,
            Self::DeniedOldCopy { since } => Refusal::OldCopy { since: *since },
            Self::DeniedToken | Self::Mistake(ClientProtocolError::ResumeMac) => Refusal::Token,
            Self::DeniedCodeUnknown | Self::Mistake(ClientProtocolError::CodeUsed) => Refusal::CodeUnknown,
            Self::DeniedCodeWrong { tries_left } => Refusal::CodeWrong { tries_left: *tries_left },
            Self::DeniedCodeForAnother => Refusal::CodeForAnother,
            Self::DeniedPairedElsewhere { since, last_seen } => {
                Refusal::PairedElsewhere { since: *since, last_seen: *last_seen }
            }
            Self::DeniedBusy | Self::DeniedOvertaken => Refusal::Busy,
            Self::LocalStorage => Refusal::Storage,
            Self::PeerRecord(_)
            | Self::PeerSilent(_)
            | Self::PeerSlow
            | Self::Mistake(ClientProtocolError::Unfinished { .. })
            | Self::PeerNotReading
            | Self::DeniedGateway
            | Self::LocalSessionSpent
            | Self::LocalTooLong
            | Self::Refused(_) => return None,
        })
    }
}
