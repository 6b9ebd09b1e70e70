//! Tools for device manufacturers: signing keys, signed firmware images, and device identities with manifests and
//! labels. `maker check-device` is in the crate `check_device`, which does not depend on the simulator.
//!
//! The `wearable` and `gateway` programs offer the same commands.

// Both crates' paths are released API. This crate depends on the simulator, so the code must live there and be
// re-exported here.
pub use wearable::{factory, firmware, maker as key};
