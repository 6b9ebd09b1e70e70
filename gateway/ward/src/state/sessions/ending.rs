//! How a session ends.

use std::fmt;

use protocol::{
    id::{ClientId, PatientId, SessionId},
    message::Farewell,
};

/// Names a session that is over.
#[derive(Debug)]
pub struct LeavingSession {
    pub client: ClientId,
    pub patient: PatientId,
    pub session: SessionId,
}

/// Why a session is over.
#[derive(Debug)]
pub enum SessionEnd {
    /// The client said so.
    ByClient(Farewell),
    /// The ward said so.
    ByWard(Farewell),
    /// The link broke, fell silent, or misbehaved.
    Lost(String),
}

impl fmt::Display for SessionEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ByClient(Farewell::EndedByPatient) => f.write_str("away, on purpose"),
            Self::ByClient(Farewell::Shutdown) => f.write_str("the client shut down"),
            Self::ByClient(farewell) | Self::ByWard(farewell) => farewell.fmt(f),
            Self::Lost(why) => write!(f, "link lost: {why}"),
        }
    }
}
