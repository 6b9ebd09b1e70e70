//! What the benches share: the clock, the references, parties that can log in to each other, the table of results and
//! the goals.

#![expect(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "a bench that cannot set itself up has nothing to measure"
)]

pub mod alarms;
pub mod aws_lc;
mod catalogue;
pub mod check;
pub mod clinic;
pub mod consultation;
pub mod cpu_time;
pub mod export;
pub mod groups;
pub mod hospital;
pub mod lab;
pub mod legacy;
pub mod load;
pub mod markdown;
mod mosquitto;
pub mod parties;
pub mod past;
pub mod reference;
pub mod rehearsal;
pub mod report;
pub mod table;
mod worn;
pub mod years;
