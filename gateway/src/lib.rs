//! The clinic's gateway: receives vitals without loss, and broadcasts emergencies to patients with proof of delivery.
//!
//! This crate holds the configuration, start-up and command line. `docs/development/architecture.md` describes the `gateway-*`
//! crates below it.

#![cfg_attr(
    not(feature = "cli"),
    allow(dead_code, unused_imports, reason = "some items are used only by the CLI")
)]

pub mod app;
#[cfg(test)]
mod architecture_tests;
pub mod audit;
#[cfg(feature = "cli")]
pub mod background;
#[cfg(feature = "cli")]
pub mod cli;
mod compat;
pub mod config;
mod production;
pub mod replication;
mod selftest;
mod simulated_device;
#[cfg(test)]
mod snapshot_tests;
#[cfg(test)]
mod station_tests;

pub use self::compat::{
    api, backup, bridge, console, control, fhir, happening, keyfile, load, net, person, pin, proof, record,
    recovery, second, store, unrecorded, ward,
};
