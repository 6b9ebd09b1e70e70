//! Recorded signals and the simulated patients made of them.
//!
//! Owns the files that recordings come in (`open`), the shipped ones and their replay. Knows no network, no wall clock and no signal
//! processing: one step is one second of record time, and [`Signals`] is what sensors would feel in it. Everything here
//! is simulated and must be shown as such.

mod calm;
mod course;
mod fault;
mod file;
mod named;
mod open;
mod player;
mod record;
mod replay;
mod synthetic;
pub mod wfdb;

pub(crate) use course::{ACCELERATION_HZ, Level};
pub use course::{Contact, Motion, Temperatures};
pub use fault::{BadFile, Fault};
pub use file::{Kind, Recording};
pub use open::{Hints, MAX_FILE};
pub use record::Record;
pub use replay::{Recordings, Replay, ReplayError, ReplayOptions, Signals, finger_counts, sensor_counts};

/// Why a recording cannot be used.
#[deprecated(note = "use `Fault`")]
pub type RecordingError = Fault;
