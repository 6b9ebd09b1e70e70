//! Sockets: two listeners (patients on TLS, wearables on plain TCP with the handshake's own encryption), one task per
//! connection. It carries bytes between a socket and `protocol::endpoint::gateway`, and carries out the endpoint's work
//! by asking the ward; it decides nothing itself. The other way round, `station` calls a device that is being provisioned.
//! Old devices have a port of their own, if somebody switches it on: [`legacy`].

pub mod connection;
pub mod context;
pub mod legacy;
pub mod listener;
mod login;
pub mod station;
#[cfg(test)]
mod tests;
pub mod tls;
