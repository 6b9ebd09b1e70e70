//! Loads bundled and user-supplied recordings, and replays them as simulated patients.
//!
//! Each step produces one second of raw sensor [`Signals`], independently of the wall clock. All output is simulated
//! and must be labelled as such.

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
