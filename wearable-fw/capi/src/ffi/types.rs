//! Rust definitions of the C header's structures, with identical layout.

use core::ffi::{c_char, c_int, c_void};

use super::VW_TEXT;

/// Storage callbacks (`vw_storage` in C).
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct VwStorage {
    /// Opaque pointer passed to each storage callback.
    pub context: *mut c_void,
    /// Storage size, in pages of 4096 bytes.
    pub pages: u32,
    /// Reads bytes at an offset. Returns 0 on success.
    pub read: Option<extern "C" fn(*mut c_void, u32, *mut u8, usize) -> c_int>,
    /// Durably writes bytes at an offset, only clearing bits as NOR flash does. Returns 0 on success.
    pub write: Option<extern "C" fn(*mut c_void, u32, *const u8, usize) -> c_int>,
    /// Durably erases a page to 0xFF. Returns 0 on success.
    pub erase: Option<extern "C" fn(*mut c_void, u32) -> c_int>,
}

/// Random number callback (`vw_random` in C).
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct VwRandom {
    /// Opaque pointer passed to `fill`.
    pub context: *mut c_void,
    /// Fills a buffer from a true random number generator. Returns 0 on success.
    pub fill: Option<extern "C" fn(*mut c_void, *mut u8, usize) -> c_int>,
}

/// Device configuration (`vw_config` in C).
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct VwConfig {
    /// Must be `sizeof(vw_config)`.
    pub size: usize,
    /// The device's UUID.
    pub device_id: [u8; 16],
    /// The key that encrypts stored data.
    pub storage_key: [u8; 32],
    /// The device's display name.
    pub name: *const c_char,
    /// Name of the firmware.
    pub firmware: *const c_char,
    /// The hardware model.
    pub hardware: *const c_char,
    /// Version of the firmware.
    pub firmware_version: u32,
    /// The storage callbacks.
    pub storage: VwStorage,
    /// The random number callback.
    pub random: VwRandom,
}

/// Signal analysis settings (`vw_signals` in C).
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct VwSignals {
    /// ECG sample rate, 100 to 500 Hz.
    pub ecg_hz: u16,
    /// PPG sample rate, 25 to 400 Hz, or 0 if there is no sensor.
    pub ppg_hz: u16,
    /// Accelerometer sample rate, 25 to 200 Hz, or 0 if there is no sensor.
    pub acceleration_hz: u16,
    /// Number of extra storage pages for ECG strips, located after the pages in `vw_storage`.
    pub strip_pages: u8,
    /// 1 if the signals are synthetic or replayed.
    pub simulated: u8,
}

/// One measured value (`vw_value` in C).
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct VwValue {
    /// LOINC code, or null.
    pub loinc: *const c_char,
    /// UCUM unit.
    pub unit: *const c_char,
    /// MDC code, used if `loinc` is null.
    pub mdc: u32,
    /// The value's mantissa: the value is `mantissa * 10^exponent`.
    pub mantissa: i32,
    /// Version of the sensor calibration.
    pub calibration: u16,
    /// The value's decimal exponent.
    pub exponent: i8,
    /// Signal quality from 0 to 100, or 255 if not assessed.
    pub quality: u8,
    /// Code of the measurement method.
    pub method: u8,
    /// 0 if the value is present, otherwise 1 plus the code of the reason why it is missing.
    pub missing: u8,
}

/// A device event (`vw_event` in C).
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct VwEvent {
    /// A number whose meaning depends on the event type.
    pub number: u64,
    /// The event type (`VW_EVENT_*`).
    pub kind: u32,
    /// The event's NUL-terminated message.
    pub text: [c_char; VW_TEXT],
}
