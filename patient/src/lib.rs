//! The patient's client: logs in with ElGamal signatures, receives encrypted alerts and returns receipts.
//!
//! An alert's way through here: [`link`] (TLS to the pinned gateway, [`trust`]) -> the endpoint of `protocol`, which
//! opens it and checks its signature -> [`agent`], whose inbox says whether it is new -> [`store`] (kept, synced) ->
//! shown by [`console`] or printed by [`report`] -> receipt. What a person is told when something is refused stands
//! in [`wording`]. What patient and clinic write to each other is kept by [`conversation`], who read their data by [`audit`].

pub mod agent;
pub mod audit;
pub mod cli;
mod clinics;
pub mod console;
pub mod control;
pub mod conversation;
mod headless;
pub mod install;
pub mod link;
mod plan;
pub mod program;
mod provisioning;
pub mod report;
pub mod store;
pub mod trust;
pub mod wording;
