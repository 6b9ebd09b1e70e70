//! What the instruction counts share with the timed benches: their inputs, and the budgets.

#![expect(
    clippy::indexing_slicing,
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "a bench that cannot set itself up has nothing to measure"
)]

pub mod budget;
pub mod wearer;
