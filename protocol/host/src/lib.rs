//! What the three programs share because they are programs on a host: a real clock, real randomness, a data folder
//! that only one process uses, files that people hand over, event lines for scripts and sentences for people, alarm sounds,
//! exit codes, signals, the terminal and texts on it, what their command lines have in common, and the loop that drives a
//! client's endpoint over a socket. It knows no message, no key, and nothing of what a screen shows.
#![warn(missing_docs)]

pub mod ascii;
pub mod clock;
pub mod command_line;
pub mod control;
pub mod datadir;
pub mod drive;
pub mod entropy;
pub mod events;
pub mod exit;
pub mod file;
pub mod invitation;
pub mod nearby;
pub mod plain;
mod running;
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

/// What the async functions at a library's door return. An `async fn` is compiled again in every program and test that awaits
/// it, with all that it calls; a boxed one is compiled once, in its library.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A [`Boxed`] that stays on its thread.
pub type BoxedHere<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// Locks a mutex, even if a thread panicked while holding it.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
