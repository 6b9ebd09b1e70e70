//! The system benchmarks, performance goals and report generator. Code that does not need the gateway is in
//! `bench_kit`.

#![expect(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "a benchmark may panic if its setup fails"
)]

pub mod alarms;
pub mod check;
pub mod clinic;
pub mod consultation;
pub mod export;
pub mod hospital;
pub mod legacy;
pub mod load;
mod mosquitto;
pub mod past;
pub mod rehearsal;
pub mod report;
mod worn;
pub mod years;

pub use bench_kit::{aws_lc, cpu_time, groups, lab, markdown, parties, reference, table};
pub use instructions::{budget, wearer};
