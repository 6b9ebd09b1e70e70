//! How a session ends.

use std::fmt;

use protocol::{
    id::{ClientId, PatientId, SessionId},
    message::DisconnectReason,
};

/// Identifies a session that is ending.
#[derive(Debug)]
pub struct LeavingSession {
    pub client: ClientId,
    pub patient: PatientId,
    pub session: SessionId,
}

/// The reason why a session ended.
#[derive(Debug)]
pub enum SessionEnd {
    /// The client ended the session.
    ByClient(DisconnectReason),
    /// The gateway ended the session.
    ByWard(DisconnectReason),
    /// The connection failed, timed out or violated the protocol.
    Lost(String),
}

impl fmt::Display for SessionEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ByClient(DisconnectReason::EndedByPatient) => f.write_str("away, on purpose"),
            Self::ByClient(DisconnectReason::Shutdown) => f.write_str("the client shut down"),
            Self::ByClient(farewell) | Self::ByWard(farewell) => farewell.fmt(f),
            Self::Lost(why) => write!(f, "link lost: {why}"),
        }
    }
}
