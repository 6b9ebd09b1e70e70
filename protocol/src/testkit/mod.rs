//! Protocol test support: a minimal gateway, a nonce reuse detector and a list of all codecs. Ward logic is tested in
//! `gateway/simulation` instead.

mod gateway;
pub mod ledger;
pub mod wire;

pub use self::gateway::ProtocolTestGateway;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::ProtocolTestGateway as GatewayEnd;

/// Wall-clock time at the start of every simulation.
pub const WALL_START: u64 = 1_790_000_000_000;

/// The ID of a test connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u64);
