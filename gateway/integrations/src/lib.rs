//! Integrations with other systems. Each follows the store's streams with its own cursor, so the ward never waits for
//! one.

pub mod broker;
#[cfg(feature = "central")]
pub mod central;
pub mod central_settings;
pub mod channel_settings;
#[cfg(feature = "chat")]
pub mod channels;
#[cfg(not(feature = "chat"))]
#[path = "no_channels.rs"]
mod channels;
pub mod metrics;
pub mod mqtt;
pub mod services;
