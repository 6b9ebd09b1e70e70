//! Tools for device manufacturers: signing keys, signed firmware images, and device identities with manifests and
//! labels. `maker check-device` is in the crate `check_device`, which does not depend on the simulator.
//!
//! The `wearable` and `gateway` programs offer the same commands.

// These modules are public API of both `maker` and `wearable`. They are defined in `wearable` because this crate
// depends on it.
pub use wearable::{factory, firmware, maker as key};
