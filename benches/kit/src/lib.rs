//! Benchmark support that does not depend on the gateway: the CPU clock, reference implementations, login fixtures and
//! the timing table.

#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "a benchmark may panic if its setup fails"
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
