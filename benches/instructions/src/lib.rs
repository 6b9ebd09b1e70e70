//! Inputs and budgets shared by the instruction counter and the timed benchmarks.

#![expect(
    clippy::indexing_slicing,
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "a benchmark may panic if its setup fails"
)]

pub mod budget;
pub mod wearer;
