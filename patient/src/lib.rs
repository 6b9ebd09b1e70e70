//! The patient client: logs in with ElGamal signatures, receives encrypted alerts and returns receipts.
//!
//! An alert arrives over [`link`] (TLS to the gateway pinned by [`trust`]), and `protocol` decrypts and verifies it.
//! The [`agent`] passes it to [`patient_core`], which holds the client's rules. As the core directs, the alert is saved in
//! [`store`], then shown by [`console`] or printed by [`report`], and a receipt is sent.
//!
//! [`wording`] holds the error messages, [`conversation`] the messages between patient and clinic, and [`audit`] the
//! log of who read the patient's data.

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
