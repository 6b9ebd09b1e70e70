//! The rules of a paired patient client, as one state machine: login and resumption, alerts and their receipts, calls
//! for help, probes, key rotation, the gateway's clock, readings and reconnection.
//!
//! The crate does no I/O, and receives time and randomness as arguments. A shell supplies the transport, the storage
//! and the screen, and chooses the words. [`Client`] describes the calls between the two.
//!
//! Beside it stand the other rules that the terminal program and the web app share: the [`Auditor`], what a conversation
//! adds to [`protocol::consult::Thread`], and which readings to show.
#![no_std]

extern crate alloc;

mod alerts;
mod auditor;
mod client;
mod clock;
mod connection;
mod conversation;
mod credentials;
mod help;
mod inbox;
mod interface;
mod readings;
mod session;
mod storage;

pub use self::{
    alerts::AlertNotice,
    auditor::{AuditEffect, Auditor, Unchecked, Verdict},
    client::Client,
    connection::LATE_LOGIN_WINDOW,
    conversation::{DamagedDownloads, DraftError, NotOwnMessage, Withdrawals, check_draft, withdrawal},
    credentials::{Credentials, abilities, candidate},
    help::HelpCallStatus,
    inbox::{ALERT_RETENTION, StoredAlert, created},
    interface::{Cause, Effect, Input, Message, Options, Outlook, Report},
    readings::{Fit, LOW_BATTERY, MAX_REPORT_AGE, VitalSign},
    storage::{RequestId, STORAGE_TIMEOUT, Saved, StorageFault, StorageRequest},
};
