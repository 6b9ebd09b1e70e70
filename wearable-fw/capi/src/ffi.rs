//! The C interface, and the crate's only `unsafe` code: it dereferences the caller's pointers and invokes its
//! callbacks.
//!
//! The caller's obligations are in `include/vitalward_device.h` and each function's "Safety" section. The library
//! checks for null or misaligned pointers, bad lengths, invalid text and invalid handles, and rejects re-entrant or
//! concurrent calls as busy. Panics never unwind into C: they poison the handle, and later calls return `VW_E_BROKEN`.
#![expect(unsafe_code, reason = "the C interface takes raw pointers; each block has a safety comment")]

use core::{ffi::c_char, slice};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Mutex, TryLockError},
};

use crypto::Secret;
use protocol::{
    firmware::Firmware,
    id::DeviceId,
    reading::{Measurement, Method, Reason},
    vitals::{Code, Decimal, MAX_QUANTITIES, MAX_TEXT, Quantity},
};
use wearable_core::device::{LinkWish, RecordError};

mod caller;
mod signals;
mod types;

use self::caller::{Random, Storage};
pub use self::{
    signals::{
        VW_MOST_OWN_VALUES, VW_SIGNAL_ACCELERATION, VW_SIGNAL_ECG, VW_SIGNAL_PPG, vw_device_electrodes,
        vw_device_measure, vw_device_new_monitor, vw_device_signal,
    },
    types::{VwConfig, VwEvent, VwRandom, VwSignals, VwStorage, VwValue},
};
use crate::{
    analysis::Analysis,
    endpoint::{Action, Endpoint, Identity, MIN_PAGES, PAGE},
    report,
};

/// The call succeeded.
pub const VW_OK: i32 = 0;
/// An argument is null, too long or otherwise invalid. The call had no effect.
pub const VW_E_ARGUMENT: i32 = -1;
/// The device must be paired with a gateway first. The call had no effect.
pub const VW_E_UNPAIRED: i32 = -2;
/// Storage failed, so the sample was not stored or the device could not start.
pub const VW_E_STORAGE: i32 = -3;
/// The handle was used from a callback or by two threads at once. The call had no effect.
pub const VW_E_BUSY: i32 = -4;
/// An internal error occurred or the random number generator failed. The handle can only be freed.
pub const VW_E_BROKEN: i32 = -5;

/// `vw_device_act`: open the pairing window.
pub const VW_ACT_PAIR: u32 = 1;
/// `vw_device_act`: retry the connection immediately.
pub const VW_ACT_RETRY: u32 = 2;
/// `vw_device_act`: factory reset.
pub const VW_ACT_RESET: u32 = 3;
/// `vw_device_act`: close the session gracefully.
pub const VW_ACT_GOODBYE: u32 = 4;

/// `vw_device_tick`: leave the connection as it is.
pub const VW_LINK_NOTHING: i32 = 0;
/// `vw_device_tick`: connect to the gateway, then call `vw_device_link`.
pub const VW_LINK_DIAL: i32 = 1;
/// `vw_device_tick`: send the remaining bytes from `vw_device_send`, then close the connection.
pub const VW_LINK_HANG_UP: i32 = 2;

/// Storage page size in bytes.
pub const VW_PAGE: usize = PAGE;
/// Minimum number of storage pages.
pub const VW_LEAST_PAGES: u32 = MIN_PAGES;
/// Maximum number of values in a sample.
pub const VW_MOST_VALUES: usize = MAX_QUANTITIES;
/// Size of an event's text buffer in bytes, including the NUL terminator.
pub const VW_TEXT: usize = 256;

/// Names and values of the C header's `VW_EVENT_*` constants.
pub const EVENTS: &[(&str, u32)] = report::EVENTS;
/// Names and values of the C header's `VW_MODE_*` constants.
pub const MODES: &[(&str, u32)] = report::MODES;

/// The opaque C handle `vw_device`. The magic number comes first, so that it can be checked before the rest is
/// accessed.
#[derive(Debug)]
#[repr(C)]
pub struct VwDevice {
    magic: u64,
    endpoint: Mutex<Inner>,
}

struct Inner(Endpoint<Storage, Random>);

impl core::fmt::Debug for Inner {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Inner(..)")
    }
}

/// Magic number at the start of every valid handle.
const MAGIC: u64 = 0x5657_4445_5649_4345;

/// Restores a device from storage, or creates a new one, and writes its handle to `*device`.
///
/// # Safety
/// `config` and `device` must be null or valid pointers. The configuration's strings must be null or NUL-terminated.
/// Its callbacks and their contexts must stay valid until the device is freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_new(
    config: *const VwConfig,
    now_ms: u64,
    device: *mut *mut VwDevice,
) -> i32 {
    // SAFETY: the caller guarantees that `config` and `device` are null or valid.
    unsafe { create(config, None, now_ms, device) }
}

/// Creates a device handle. `monitor` holds the signal analysis and the number of pages for ECG strips.
///
/// # Safety
/// As for [`vw_device_new`].
unsafe fn create(
    config: *const VwConfig,
    monitor: Option<(Analysis, u8)>,
    now_ms: u64,
    device: *mut *mut VwDevice,
) -> i32 {
    if device.is_null() || !device.is_aligned() {
        return VW_E_ARGUMENT;
    }
    // SAFETY: `device` is non-null and aligned, and the caller guarantees that it is writable.
    unsafe { device.write(core::ptr::null_mut()) };
    if config.is_null() || !config.is_aligned() {
        return VW_E_ARGUMENT;
    }
    // SAFETY: `config` is non-null and aligned, and every version of the structure begins with its size.
    if unsafe { (&raw const (*config).size).read() } != size_of::<VwConfig>() {
        return VW_E_ARGUMENT;
    }
    // SAFETY: the caller guarantees that `config` is valid, and its size matches `VwConfig`.
    let config = unsafe { &*config };
    let (analysis, strip_pages) = monitor.unzip();
    // SAFETY: the caller guarantees that each string is null or NUL-terminated.
    let Some((identity, storage, random)) = (unsafe { read_config(config, strip_pages.unwrap_or(0)) }) else {
        return VW_E_ARGUMENT;
    };
    let booted = catch_unwind(AssertUnwindSafe(|| {
        Endpoint::boot(storage, config.storage.pages, random, identity, analysis, now_ms)
    }));
    match booted {
        Ok(Ok(endpoint)) => {
            let made = Box::new(VwDevice { magic: MAGIC, endpoint: Mutex::new(Inner(endpoint)) });
            // SAFETY: `device` was checked above, and the caller guarantees that it is writable.
            unsafe { device.write(Box::into_raw(made)) };
            VW_OK
        }
        Ok(Err(_)) => VW_E_STORAGE,
        Err(_) => VW_E_BROKEN,
    }
}

/// Performs a user action (`VW_ACT_*`). Only pairing accepts a code.
///
/// # Safety
/// `device` must be null or a valid handle. `code` must be null or NUL-terminated.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_act(
    device: *mut VwDevice,
    action: u32,
    code: *const c_char,
    now_ms: u64,
) -> i32 {
    let action = match action {
        VW_ACT_PAIR if code.is_null() => Action::Pair(None),
        VW_ACT_PAIR => {
            // SAFETY: the caller guarantees that `code` is NUL-terminated.
            let code = unsafe { text(code, 64) }.and_then(|code| code.parse().ok());
            let Some(code) = code else { return VW_E_ARGUMENT };
            Action::Pair(Some(code))
        }
        VW_ACT_RETRY if code.is_null() => Action::Retry,
        VW_ACT_RESET if code.is_null() => Action::Reset,
        VW_ACT_GOODBYE if code.is_null() => Action::Goodbye,
        _ => return VW_E_ARGUMENT,
    };
    // SAFETY: the caller guarantees that `device` is null or a valid handle.
    unsafe {
        with_endpoint(device, |endpoint| {
            endpoint.act(action, now_ms);
            VW_OK
        })
    }
}

/// Reports whether the connection to the gateway is up.
///
/// # Safety
/// `device` must be null or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_link(device: *mut VwDevice, up: u8, now_ms: u64) -> i32 {
    // SAFETY: the caller guarantees that `device` is null or a valid handle.
    unsafe {
        with_endpoint(device, |endpoint| {
            endpoint.link(up != 0, now_ms);
            VW_OK
        })
    }
}

/// Processes bytes received from the gateway.
///
/// # Safety
/// `device` must be null or a valid handle. `bytes` must point to `length` bytes unless `length` is 0.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_receive(
    device: *mut VwDevice,
    bytes: *const u8,
    length: usize,
    now_ms: u64,
) -> i32 {
    if (bytes.is_null() && length > 0) || length > MAX_BUFFER_BYTES {
        return VW_E_ARGUMENT;
    }
    // SAFETY: `bytes` is non-null, and the caller guarantees `length` readable bytes.
    let bytes = if length == 0 { &[] } else { unsafe { slice::from_raw_parts(bytes, length) } };
    // SAFETY: the caller guarantees that `device` is null or a valid handle.
    unsafe {
        with_endpoint(device, |endpoint| {
            endpoint.receive(bytes, now_ms);
            VW_OK
        })
    }
}

/// Writes the next outgoing bytes to `buffer` and their count to `*written`.
///
/// # Safety
/// `device` must be null or a valid handle. `buffer` must have room for `capacity` bytes. `written` must be null or
/// writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_send(
    device: *mut VwDevice,
    buffer: *mut u8,
    capacity: usize,
    written: *mut usize,
) -> i32 {
    if buffer.is_null() || capacity > MAX_BUFFER_BYTES || written.is_null() || !written.is_aligned() {
        return VW_E_ARGUMENT;
    }
    // SAFETY: `written` is non-null and aligned, and the caller guarantees that it is writable.
    unsafe { written.write(0) };
    // SAFETY: `buffer` is non-null, and the caller guarantees `capacity` writable bytes. Zeroing initialises them
    // before the slice is created.
    let buffer = unsafe {
        buffer.write_bytes(0, capacity);
        slice::from_raw_parts_mut(buffer, capacity)
    };
    let mut count = 0;
    // SAFETY: the caller guarantees that `device` is null or a valid handle.
    let result = unsafe {
        with_endpoint(device, |endpoint| {
            count = endpoint.send(buffer);
            VW_OK
        })
    };
    // SAFETY: `written` was checked above, and the caller guarantees that it is writable.
    unsafe { written.write(count) };
    result
}

/// Runs expired timers, returns the required connection action (`VW_LINK_*`), and writes the time of the next tick to
/// `*next_ms`.
///
/// # Safety
/// `device` must be null or a valid handle. `next_ms` must be null or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_tick(device: *mut VwDevice, now_ms: u64, next_ms: *mut u64) -> i32 {
    if next_ms.is_null() || !next_ms.is_aligned() {
        return VW_E_ARGUMENT;
    }
    let mut next = u64::MAX;
    // SAFETY: the caller guarantees that `device` is null or a valid handle.
    let wish = unsafe {
        with_endpoint(device, |endpoint| {
            let (wish, due) = endpoint.tick(now_ms);
            next = due.unwrap_or(u64::MAX);
            match wish {
                LinkWish::Nothing => VW_LINK_NOTHING,
                LinkWish::Dial => VW_LINK_DIAL,
                LinkWish::HangUp => VW_LINK_HANG_UP,
            }
        })
    };
    // SAFETY: `next_ms` is non-null and aligned, and the caller guarantees that it is writable.
    unsafe { next_ms.write(next) };
    wish
}

/// Converts an array of C values to quantities.
///
/// # Safety
/// `values` must be null or point to `count` values whose strings are null or NUL-terminated.
unsafe fn read_values(values: *const VwValue, count: usize) -> Option<Vec<Quantity>> {
    if values.is_null() || !values.is_aligned() || !(1..=MAX_QUANTITIES).contains(&count) {
        return None;
    }
    // SAFETY: `values` is non-null and aligned, and the caller guarantees `count` elements.
    let values = unsafe { slice::from_raw_parts(values, count) };
    // SAFETY: the caller guarantees that each string is null or NUL-terminated.
    values.iter().map(|value| unsafe { read_value(value) }).collect()
}

/// Returns 1 if these values must be pushed now, regardless of the sample interval, and 0 if they can wait.
///
/// # Safety
/// `device` must be null or a valid handle. `values` must point to `count` values whose strings are null or
/// NUL-terminated.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_urgent(
    device: *mut VwDevice,
    values: *const VwValue,
    count: usize,
    now_ms: u64,
) -> i32 {
    // SAFETY: the caller guarantees `count` valid values whose strings are null or NUL-terminated.
    let Some(quantities) = (unsafe { read_values(values, count) }) else { return VW_E_ARGUMENT };
    // SAFETY: the caller guarantees that `device` is null or a valid handle.
    unsafe { with_endpoint(device, |endpoint| endpoint.is_urgent(&quantities, now_ms).into()) }
}

/// Stores a sample until the gateway acknowledges it, and writes its sequence number to `*number`.
///
/// # Safety
/// `device` must be null or a valid handle. `values` must point to `count` values whose strings are null or
/// NUL-terminated. `number` must be null or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_push(
    device: *mut VwDevice,
    values: *const VwValue,
    count: usize,
    simulated: u8,
    now_ms: u64,
    number: *mut u64,
) -> i32 {
    // SAFETY: the caller guarantees `count` valid values whose strings are null or NUL-terminated.
    let quantities = unsafe { read_values(values, count) };
    let Some(quantities) = quantities.filter(|_| number.is_aligned()) else { return VW_E_ARGUMENT };
    let mut kept = 0;
    // SAFETY: the caller guarantees that `device` is null or a valid handle.
    let result = unsafe {
        with_endpoint(device, |endpoint| match endpoint.push(quantities, simulated != 0, now_ms) {
            Ok(seq) => {
                kept = seq;
                VW_OK
            }
            Err(error) => record_error(&error),
        })
    };
    if !number.is_null() {
        // SAFETY: `number` is non-null and aligned, and the caller guarantees that it is writable.
        unsafe { number.write(kept) };
    }
    result
}

const fn record_error(error: &RecordError) -> i32 {
    match error {
        RecordError::NotBound => VW_E_UNPAIRED,
        RecordError::Unfit(_) => VW_E_ARGUMENT,
        RecordError::Store(_) => VW_E_STORAGE,
    }
}

/// Writes the next event to `*event` and returns 1, or returns 0 if there is none.
///
/// # Safety
/// `device` must be null or a valid handle. `event` must be null or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_event(device: *mut VwDevice, event: *mut VwEvent) -> i32 {
    if event.is_null() || !event.is_aligned() {
        return VW_E_ARGUMENT;
    }
    let mut report = None;
    // SAFETY: the caller guarantees that `device` is null or a valid handle.
    let result = unsafe {
        with_endpoint(device, |endpoint| {
            report = endpoint.event();
            i32::from(report.is_some())
        })
    };
    if let Some(report) = report {
        let mut text = [0; VW_TEXT];
        let end = (0..VW_TEXT).rev().find(|end| report.text.is_char_boundary(*end)).unwrap_or(0);
        let bytes = report.text.bytes().take(end);
        text.iter_mut().zip(bytes).for_each(|(place, byte)| *place = c_char::from_ne_bytes([byte]));
        // SAFETY: `event` is non-null and aligned, and the caller guarantees that it is writable.
        unsafe { event.write(VwEvent { number: report.number, kind: report.kind as u32, text }) };
    }
    result
}

/// Frees a device handle. Stored data is preserved.
///
/// # Safety
/// `device` must be null or a valid handle that is not in use and will not be used again.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn vw_device_free(device: *mut VwDevice) -> i32 {
    if device.is_null() {
        return VW_OK;
    }
    // SAFETY: the caller guarantees that `device` is null or a valid handle.
    let free = unsafe { checked_handle(device) };
    match free.map(|device| device.endpoint.try_lock()) {
        None => return VW_E_ARGUMENT,
        Some(Err(TryLockError::WouldBlock)) => return VW_E_BUSY,
        // A handle poisoned by a panic can still be freed.
        Some(Ok(_) | Err(TryLockError::Poisoned(_))) => {}
    }
    // SAFETY: a valid handle comes from `Box::into_raw` in `create`, and the caller no longer uses it.
    let mut device = unsafe { Box::from_raw(device) };
    device.magic = 0;
    catch_unwind(AssertUnwindSafe(|| drop(device))).map_or(VW_E_BROKEN, |()| VW_OK)
}

/// Maximum buffer length. Anything larger is treated as a caller error.
const MAX_BUFFER_BYTES: usize = 1 << 24;

/// Dereferences a handle. Returns `None` if it is null, misaligned or lacks the magic number.
///
/// # Safety
/// `device` must be null or point to 8 readable bytes. If they hold the magic number, it must be a valid handle.
unsafe fn checked_handle<'a>(device: *const VwDevice) -> Option<&'a VwDevice> {
    // SAFETY: `device` is checked for null and alignment first, and only the magic number is read.
    let marked =
        !device.is_null() && device.is_aligned() && unsafe { (&raw const (*device).magic).read() } == MAGIC;
    // SAFETY: the magic number matches, and a handle is only mutated under its lock.
    marked.then(|| unsafe { &*device })
}

/// Runs `work` with the handle locked, and converts a panic to `VW_E_BROKEN`.
///
/// # Safety
/// `device` must be null or a valid handle.
unsafe fn with_endpoint(
    device: *mut VwDevice,
    work: impl FnOnce(&mut Endpoint<Storage, Random>) -> i32,
) -> i32 {
    // SAFETY: the caller guarantees that `device` is null or a valid handle.
    let Some(device) = (unsafe { checked_handle(device) }) else { return VW_E_ARGUMENT };
    let worked = catch_unwind(AssertUnwindSafe(|| match device.endpoint.try_lock() {
        Ok(mut inner) => work(&mut inner.0),
        Err(TryLockError::WouldBlock) => VW_E_BUSY,
        Err(TryLockError::Poisoned(_)) => VW_E_BROKEN,
    }));
    worked.unwrap_or(VW_E_BROKEN)
}

/// Reads a NUL-terminated UTF-8 string of up to `most` bytes.
///
/// # Safety
/// `pointer` must be null, or readable up to a NUL or for `most` + 1 bytes. The bytes must not change while borrowed.
unsafe fn text<'a>(pointer: *const c_char, most: usize) -> Option<&'a str> {
    if pointer.is_null() {
        return None;
    }
    // SAFETY: the string is readable up to its NUL terminator, where the search stops.
    let length = (0..=most).find(|at| unsafe { pointer.add(*at).read() } == 0)?;
    // SAFETY: the search above has just read `length` bytes.
    let bytes = unsafe { slice::from_raw_parts(pointer.cast::<u8>(), length) };
    str::from_utf8(bytes).ok()
}

/// Validates and converts the C configuration.
///
/// # Safety
/// The strings in `config` must be null or NUL-terminated.
unsafe fn read_config(config: &VwConfig, strip_pages: u8) -> Option<(Identity, Storage, Random)> {
    let made_up = config.storage_key.iter().all(|byte| Some(byte) == config.storage_key.first());
    // Reject a device ID that looks like zeroed memory or erased flash.
    let is_blank_id = [[0; 16], [0xff; 16]].contains(&config.device_id);
    if made_up || is_blank_id {
        return None;
    }
    // SAFETY: the caller guarantees that each string is null or NUL-terminated.
    let (name, firmware, hardware) =
        unsafe { (text(config.name, 64)?, text(config.firmware, 64)?, text(config.hardware, 64)?) };
    let printable = firmware.len() <= 32 && firmware.chars().all(|c| c.is_ascii_graphic() || c == ' ');
    let VwStorage { context, pages, read, write, erase } = config.storage;
    let capacity = usize::try_from(pages).ok()?.checked_add(strip_pages.into())?.checked_mul(PAGE)?;
    let fits = pages >= MIN_PAGES && u32::try_from(capacity).is_ok();
    let identity = Identity {
        id: DeviceId::from_bytes(config.device_id),
        name: name.parse().ok()?,
        firmware: Firmware {
            name: firmware.into(),
            version: config.firmware_version,
            hardware: hardware.parse().ok()?,
        },
        storage_key: Secret::new(config.storage_key),
    };
    let storage = Storage { context, capacity, read: read?, write: write?, erase: erase? };
    let random = Random { context: config.random.context, fill: config.random.fill? };
    (printable && fits).then_some((identity, storage, random))
}

/// Converts a C value to a quantity.
///
/// # Safety
/// The strings in `value` must be null or NUL-terminated.
unsafe fn read_value(value: &VwValue) -> Option<Quantity> {
    let code = if value.loinc.is_null() {
        Code::Mdc(value.mdc)
    } else {
        // SAFETY: the caller guarantees that each string is null or NUL-terminated.
        Code::Loinc(unsafe { text(value.loinc, MAX_TEXT) }?.into())
    };
    // SAFETY: the caller guarantees that each string is null or NUL-terminated.
    let unit = unsafe { text(value.unit, MAX_TEXT) }?.into();
    let reading = match value.missing.checked_sub(1) {
        Some(reason) => Err(Reason(reason)),
        None => Ok(Measurement {
            value: Decimal { mantissa: value.mantissa, exponent: value.exponent },
            quality: (value.quality != u8::MAX).then_some(value.quality),
            method: Method(value.method),
            calibration: value.calibration,
        }),
    };
    Some(Quantity { code, unit, reading })
}
