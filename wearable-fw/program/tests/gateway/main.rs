//! Tests of the simulator and the `wearable` program against a mock gateway over TCP.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "test helpers may panic"
)]

mod controls;
mod device;
mod helpers;
mod mock_gateway;
mod program;
