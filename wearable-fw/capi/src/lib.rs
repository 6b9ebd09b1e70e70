//! The wearable's device logic as a C library (the device SDK's C API), for manufacturers with their own firmware:
//! pairing, login, and storage of samples until they are acknowledged. It does no I/O. The caller supplies network
//! bytes, time, randomness and storage.
//!
//! The interface is `include/vitalward_device.h`. [`ffi`] implements it and contains all `unsafe` code. It calls
//! [`wearable_core::device`] through `endpoint`, so C devices behave like Vitalward's own boards.
#![warn(missing_docs)]

mod analysis;
mod endpoint;
pub mod ffi;
mod report;
