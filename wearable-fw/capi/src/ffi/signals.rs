//! The C functions through which a device passes raw ECG, PPG and acceleration samples to the library for analysis.

use core::slice;

use wearable_core::dsp::Stream;

use super::{
    MAX_BUFFER_BYTES, VW_E_ARGUMENT, VW_MOST_VALUES, VW_OK, VwConfig, VwDevice, VwSignals, VwValue, create,
    read_values, record_error, with_endpoint,
};
use crate::analysis::{Analysis, MAX_RESULTS};

/// `vw_device_signal`: ECG samples in microvolts.
pub const VW_SIGNAL_ECG: u32 = 0;
/// `vw_device_signal`: pairs of red and infrared PPG samples, as 18-bit counts.
pub const VW_SIGNAL_PPG: u32 = 1;
/// `vw_device_signal`: triples of x, y and z acceleration in mg.
pub const VW_SIGNAL_ACCELERATION: u32 = 2;
/// Maximum number of values that a caller may add in `vw_device_measure`.
pub const VW_MOST_OWN_VALUES: usize = VW_MOST_VALUES - MAX_RESULTS;

/// Like `vw_device_new`, for a device with rhythm analysis.
///
/// # Safety
/// As for `vw_device_new`; `signals` is null or points at a `vw_signals`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_new_monitor(
    config: *const VwConfig,
    signals: *const VwSignals,
    now_ms: u64,
    device: *mut *mut VwDevice,
) -> i32 {
    // SAFETY: `signals` is aligned, and the caller guarantees that it is null or valid.
    let signals = if signals.is_aligned() { unsafe { signals.as_ref() } } else { None };
    let monitor = signals.and_then(|signals| {
        let rates = [signals.ecg_hz, signals.ppg_hz, signals.acceleration_hz];
        Some((Analysis::new(rates, signals.simulated != 0)?, signals.strip_pages))
    });
    // For invalid signal settings, pass a null configuration, so that `create` fails and clears the output handle.
    let config = if monitor.is_some() { config } else { core::ptr::null() };
    // SAFETY: the caller guarantees that `config` and `device` are null or valid.
    unsafe { create(config, monitor, now_ms, device) }
}

/// Feeds raw samples of a signal (`VW_SIGNAL_*`). The last sample is dated `now_ms`.
///
/// # Safety
/// `device` must be null or a valid handle. `numbers` must be null or point to `count` numbers.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_signal(
    device: *mut VwDevice,
    signal: u32,
    numbers: *const i32,
    count: usize,
    now_ms: u64,
) -> i32 {
    let stream = match signal {
        VW_SIGNAL_ECG => Stream::Ecg,
        VW_SIGNAL_PPG => Stream::Ppg,
        VW_SIGNAL_ACCELERATION => Stream::Acceleration,
        _ => return VW_E_ARGUMENT,
    };
    if numbers.is_null() || !numbers.is_aligned() || count > MAX_BUFFER_BYTES / size_of::<i32>() {
        return VW_E_ARGUMENT;
    }
    // SAFETY: `numbers` is non-null and aligned, and the caller guarantees `count` elements.
    let numbers = unsafe { slice::from_raw_parts(numbers, count) };
    // SAFETY: the caller guarantees that `device` is null or a valid handle.
    unsafe {
        with_endpoint(device, |endpoint| {
            endpoint.signal(stream, numbers, now_ms).map_or(VW_E_ARGUMENT, |()| VW_OK)
        })
    }
}

/// Reports whether the ECG electrodes have contact.
///
/// # Safety
/// `device` must be null or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_electrodes(device: *mut VwDevice, on: u8) -> i32 {
    // SAFETY: the caller guarantees that `device` is null or a valid handle.
    unsafe {
        with_endpoint(device, |endpoint| endpoint.set_electrodes(on != 0).map_or(VW_E_ARGUMENT, |()| VW_OK))
    }
}

/// Evaluates the signals; call it once per second. Returns 1 if a due or urgent sample was stored, and 0 if none was
/// needed.
///
/// # Safety
/// `device` must be null or a valid handle. Unless `count` is 0, `values` must point to `count` values whose strings
/// are null or NUL-terminated.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_measure(
    device: *mut VwDevice,
    values: *const VwValue,
    count: usize,
    now_ms: u64,
) -> i32 {
    let own = match count {
        0 => Some(Vec::new()),
        // SAFETY: the caller guarantees `count` valid values whose strings are null or NUL-terminated.
        1..=VW_MOST_OWN_VALUES => unsafe { read_values(values, count) },
        _ => None,
    };
    let Some(own) = own else { return VW_E_ARGUMENT };
    // SAFETY: the caller guarantees that `device` is null or a valid handle.
    unsafe {
        with_endpoint(device, |endpoint| match endpoint.measure(own, now_ms) {
            Some(Ok(is_stored)) => is_stored.into(),
            Some(Err(error)) => record_error(&error),
            None => VW_E_ARGUMENT,
        })
    }
}
