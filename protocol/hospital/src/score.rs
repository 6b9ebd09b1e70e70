//! How unusual a reading is.

/// Of the model.
pub const VERSION: u16 = 1;

/// A score.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Score {
    pub original: f64,
    pub normalized: f64,
}

/// Of values in the order of [`INPUTS`](crate::INPUTS); `None` if one is missing.
#[must_use]
pub fn of(_values: &[Option<f64>; 11]) -> Option<Score> {
    None
}
