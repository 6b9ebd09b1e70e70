//! Operating system support shared by the gateway, the patient client and the wearable simulator: clocks, randomness,
//! data directories, file input, JSON and plain-text output, alarm sounds, exit statuses, signals, terminal handling,
//! common flags and the client I/O loop. It contains no application messages, keys or screen content.
#![warn(missing_docs)]

pub mod ascii;
pub mod browser;
pub mod clock;
pub mod command_line;
pub mod control;
pub mod datadir;
pub mod discovery;
pub mod drive;
pub mod entropy;
pub mod events;
pub mod exit;
pub mod file;
mod instances;
pub mod invitation;
pub mod net;
pub mod plain;
pub mod service;
pub mod signals;
pub mod sound;
pub mod table;
pub mod terminal;
pub mod text;

use std::pin::Pin;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use clock::Clock;
pub use entropy::SystemRng;
pub use protocol::backoff::Backoff;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{LocalBoxed as BoxedHere, discovery as nearby};

/// A boxed future, returned by a library's public async functions to cut build time. An `async fn` and its callees are
/// compiled again in every binary that awaits it; a boxed future is compiled once.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Like [`Boxed`], but not `Send`.
pub type LocalBoxed<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// Locks a mutex, even if a thread panicked while holding it.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
