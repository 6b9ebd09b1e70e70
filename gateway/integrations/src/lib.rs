//! What carries the ward to other systems. Each bridge follows the store's numbered streams by a cursor of its own, so nothing in
//! the ward ever waits for one.

pub mod broker;
#[cfg(feature = "central")]
pub mod central;
pub mod central_settings;
pub mod channel_settings;
#[cfg(feature = "chat")]
pub mod channels;
pub mod metrics;
pub mod mqtt;
