//! The wearable on a host: replays recordings through the firmware core and sends vitals to a gateway. A simulator: it
//! marks every sample as simulated.
//!
//! A sample's way: [`patient`] and [`scenario`] play one second of [`recording`]s -> [`sampling`] measures it as the firmware
//! does -> the core's device, which [`agent`] carries, numbers it, dates it, keeps it on [`flash`] and sends it through the
//! cable -> the gateway's acknowledgement lets it go.
//!
//! Whatever can be done to a device or its patient is an [`act`], and comes from a scenario, the menu on the [`screen`],
//! or the [`control`] socket.
//!
//! Start a device with [`agent::start`]; [`headless`] and [`screen`] show it. [`fleet`] is many of them at once. The program
//! `wearable` is a package of its own, so that the demo does not wait for its verbs.
//!
//! [`pico_box`] is another device with the same acts: an old box that speaks its own protocol. [`bedside`] is a hospital's devices,
//! which publish on MQTT.

pub mod act;
pub mod agent;
pub mod bedside;
mod cable;
pub mod chips;
pub mod control;
pub mod ctl;
pub mod factory;
pub mod firmware;
pub mod flash;
pub mod fleet;
pub mod headless;
pub mod identity;
pub mod maker;
pub mod patient;
pub mod pico_box;
mod radio;
pub mod recording;
pub mod sampling;
pub mod scenario;
pub mod screen;
