//! State shared by all of a gateway's connections.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use gateway_model::limits::Limits;
use gateway_ward::Ward;
use protocol::{
    credential::{ClientKind, Suite},
    replay::ReplayCache,
};

/// The ward, limits and login policy shared by all connections.
#[derive(Debug)]
pub struct Context {
    /// The ward, which handles all client requests.
    pub ward: Arc<Ward>,
    /// Rate and connection limits for unauthenticated clients.
    pub limits: Limits,
    /// Recently used HELLO messages, for detecting replays.
    pub replays: Mutex<ReplayCache>,
    /// Maximum allowed offset of a client's clock.
    pub clock_tolerance: Duration,
    /// Whether wearables must use the post-quantum suite 4. For patient clients, the TLS configuration enforces
    /// post-quantum key exchange.
    pub require_post_quantum: bool,
}

impl Context {
    /// Returns whether the post-quantum policy allows a session with `suite`.
    pub(crate) const fn allows_suite(&self, suite: Suite) -> bool {
        !self.require_post_quantum || matches!(suite.kind(), ClientKind::Patient) || suite.is_post_quantum()
    }
}
