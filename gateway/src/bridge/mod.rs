//! What carries the ward to other systems. Each bridge follows the store's numbered streams by a cursor of its own, so nothing in
//! the ward ever waits for one.

#[cfg(feature = "central")]
pub(crate) mod central;
pub mod central_settings;
pub mod channel_settings;
#[cfg(feature = "chat")]
pub(crate) mod channels;
pub mod mqtt;
