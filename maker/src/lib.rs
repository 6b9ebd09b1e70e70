//! For makers of devices: their keys, firmware images that only they can sign, and a device's identity with its manifest and
//! label. `maker check-device` is the crate `check_device`, which knows no simulator.
//!
//! The programs `wearable` and `gateway` have the same verbs.

// Both paths are released, and this crate depends on the simulator, so the code has to be there.
pub use wearable::{factory, firmware, maker as key};
