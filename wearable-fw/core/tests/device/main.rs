//! Tests of a complete device against an in-memory gateway, including network and power failures.
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests may panic")]

mod board;
mod delivery;
mod pairing;
mod power;
mod provisioning;
mod randomised;
mod rhythms;
mod trust;
mod updates;
mod world;
