//! The gateway's client ports: TLS for patient clients, and TCP with the protocol's own encryption for wearables.
//!
//! Each connection has a task that moves bytes between its socket and `protocol::endpoint::gateway` and leaves all
//! decisions to the ward. `station` connects out to devices being provisioned. [`legacy`] is the optional port for
//! legacy devices.

pub mod connection;
pub mod context;
pub mod hl7;
pub mod legacy;
pub mod listener;
mod login;
pub mod meter;
pub mod runtime;
pub mod station;
#[cfg(test)]
mod tests;
pub mod tls;
