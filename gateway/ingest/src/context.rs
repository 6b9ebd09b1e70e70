//! What all connections of a gateway share.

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

/// What all connections share.
#[derive(Debug)]
pub struct Context {
    /// Where everything is decided.
    pub ward: Arc<Ward>,
    /// How much strangers may ask for.
    pub limits: Limits,
    /// Hellos that were used.
    pub replays: Mutex<ReplayCache>,
    /// How far a client's clock may be off.
    pub clock_tolerance: Duration,
    /// Whether wearables without suite 4 are refused. For patients the TLS configuration sees to it.
    pub require_post_quantum: bool,
}

impl Context {
    /// Whether a wearable may have a session of this suite.
    pub(crate) const fn takes(&self, suite: Suite) -> bool {
        !self.require_post_quantum || matches!(suite.kind(), ClientKind::Patient) || suite.is_post_quantum()
    }
}
