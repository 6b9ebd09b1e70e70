//! Loads bundled and user-supplied recordings, and replays them as simulated patients.
//!
//! Each step produces one second of raw sensor [`Signals`], independently of the wall clock. All output is simulated
//! and must be labelled as such.

mod baseline;
mod fault;
mod file;
mod open;
mod physiology;
mod player;
mod record;
mod replay;
mod signal_label;
mod synthetic;
pub mod wfdb;

pub use fault::{BadFile, Fault};
pub use file::{Kind, Recording};
pub use open::{Hints, MAX_FILE};
pub(crate) use physiology::{ACCELERATION_HZ, Level};
pub use physiology::{Contact, Motion, Temperatures};
pub use record::Record;
pub use replay::{Recordings, Replay, ReplayError, ReplayOptions, Signals, finger_counts, sensor_counts};

/// Why a recording cannot be used.
#[deprecated(note = "use `Fault`")]
pub type RecordingError = Fault;
