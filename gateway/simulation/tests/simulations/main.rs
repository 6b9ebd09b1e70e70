//! The real ward in simulated time. These tests share one executable, so that they run in parallel and link once.

mod burden;
mod clinic_days;
mod cluster;
mod consultation;
mod entry;
mod hearts;
mod rehearsal;
mod slow_links;
