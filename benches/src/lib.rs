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
mod flood;
pub mod history_cost;
pub mod hospital;
pub mod latest_value;
pub mod legacy;
pub mod limit_preview;
mod live_wearables;
pub mod load;
pub mod long_term_storage;
mod mosquitto;
pub mod report;
mod sample_source;

pub use bench_kit::{aws_lc, cpu_time, groups, lab, markdown, parties, reference, table};
pub use instructions::{budget, wearer};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{history_cost as past, limit_preview as rehearsal, long_term_storage as years};
