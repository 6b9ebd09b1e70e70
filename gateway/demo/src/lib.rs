//! A ward in one process: a gateway, patient clients and wearables, connected by real TLS and TCP on loopback, with
//! their data in a temporary directory. Everything is SIMULATED: the patients are fictional and their signals are
//! recordings.
//!
//! [`ward::Ward`] runs the ward, [`bed::Bed`] is one patient with a wearable, and [`event_bus`] carries their events. The
//! `demo` program consists of [`script`] (steps and checks), [`narration`] (text or JSON output) and [`cli`]. In a
//! terminal it shows the gateway's console.

pub mod bed;
pub mod cable;
pub mod cli;
mod cost;
pub mod event_bus;
mod history;
pub mod narration;
pub mod phone;
pub mod script;
pub mod ward;

pub use self::{
    bed::{Bed, Plan},
    ward::Ward,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{event_bus as news, narration as telling, script as story};
