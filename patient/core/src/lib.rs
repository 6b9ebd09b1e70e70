//! The rules of a paired patient client, as one state machine: login and resumption, alerts and their receipts, calls
//! for help, probes, key rotation, the gateway's clock, readings and reconnection.
//!
//! The crate does no I/O, and receives time and randomness as arguments. A shell supplies the transport, the storage
//! and the screen, and chooses the words. [`Client`] describes the calls between the two.
#![no_std]

extern crate alloc;

mod alerts;
mod client;
mod clock;
mod connection;
mod credentials;
mod help;
mod inbox;
mod interface;
mod session;
mod storage;

pub use self::{
    alerts::AlertNotice,
    client::Client,
    connection::LATE_LOGIN_WINDOW,
    credentials::{Credentials, abilities},
    help::HelpCallStatus,
    inbox::{ALERT_RETENTION, StoredAlert, created},
    interface::{Cause, Effect, Input, Message, Options, Outlook, Report},
    storage::{RequestId, STORAGE_TIMEOUT, Saved, StorageFault, StorageRequest},
};
