//! The doctor's gateway node: takes vitals without losing one, and gets an emergency message to every patient with proof
//! that it arrived.
//!
//! A sample comes in through [`net::connection`], is opened by `protocol::endpoint::gateway`, stored by
//! `ward::Ward::take_vitals`, and only then acknowledged. An alert goes out from [`control`] through
//! [`ward::Ward::raise_alert`] to every session's queue; its receipts come back the way of the samples.

#![cfg_attr(not(feature = "cli"), allow(dead_code, unused_imports, reason = "some of it is only for verbs"))]

pub mod api;
pub mod app;
pub mod audit;
#[cfg(feature = "cli")]
pub mod background;
pub mod backup;
pub mod bridge;
mod broker;
#[cfg(feature = "cli")]
pub mod cli;
pub mod config;
pub mod console;
pub mod control;
pub mod fhir;
pub mod happening;
mod hours;
pub mod keyfile;
pub mod load;
mod metrics;
pub mod net;
pub mod person;
pub mod pin;
mod production;
pub mod proof;
pub mod record;
pub mod recovery;
#[cfg(test)]
mod rooms;
pub mod second;
mod selftest;
mod sentence;
#[cfg(test)]
mod snapshot_tests;
pub mod store;
mod table;
pub mod unrecorded;
pub mod ward;
pub(crate) mod web;
mod when;
