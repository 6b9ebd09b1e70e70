//! What the benchmarks share that needs no gateway: the clock, reference implementations, parties that can log in to each
//! other, and the timing table.

#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "a bench that cannot set itself up has nothing to measure"
)]

pub mod aws_lc;
mod catalogue;
pub mod cpu_time;
pub mod groups;
pub mod lab;
pub mod markdown;
pub mod parties;
pub mod reference;
pub mod table;
