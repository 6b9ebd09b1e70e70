//! The wearable simulator. It replays recordings through the firmware core and sends vitals to a gateway, marking every
//! sample as simulated.
//!
//! [`patient`] and [`scenario`] produce one second of signals from [`recording`]s, and [`sampling`] measures them as
//! the firmware does. The firmware core, run by [`agent`], numbers and timestamps the sample, sends it, and stores it
//! in [`flash`] until the gateway acknowledges it.
//!
//! The commands in [`act`] change the device or patient. They come from a scenario, the [`screen`] menu or the
//! [`control`] socket.
//!
//! Start a device with [`agent::start`], and display it with [`headless`] or [`screen`]. [`fleet`] runs many devices.
//! The `wearable` program is a separate package, so that the demo builds without its subcommands.
//!
//! [`pico_box`] simulates a legacy device with the same commands, and [`bedside`] simulates MQTT monitors.

pub mod act;
pub mod agent;
pub mod bedside;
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
mod transport;
