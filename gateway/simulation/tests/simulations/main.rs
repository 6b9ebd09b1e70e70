//! The real ward in simulated time. These tests share one executable, so that they run in parallel and link once.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "test helpers may panic"
)]

mod burden;
mod clinic_days;
mod cluster;
mod consultation;
mod entry;
mod hearts;
mod rehearsal;
mod slow_links;
