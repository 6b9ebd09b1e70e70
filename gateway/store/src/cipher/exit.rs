//! Keeps SQLCipher's keys intact until the process has ended.
//!
//! SQLCipher's exit handler overwrites and frees the keys while other threads may still be using them. A writer could then
//! crash, or commit pages that no key decrypts. Waiting for those threads is no remedy, because a disk may have stalled.
#![expect(unsafe_code, reason = "calls glibc's exit functions; each block has a SAFETY comment")]

use std::ffi::{c_int, c_void};

#[cfg(not(target_env = "gnu"))]
compile_error!(
    "The gateway needs glibc to exit without risking its database; build it for a linux-gnu target."
);

// SAFETY: these are glibc's signatures, and `_exit` accepts any status.
unsafe extern "C" {
    fn on_exit(handler: extern "C" fn(c_int, *mut c_void), argument: *mut c_void) -> c_int;
    safe fn _exit(status: c_int) -> !;
}

/// Makes the process end, with its exit status, before the exit handlers registered so far can run.
///
/// The database recovers from this as it does from `kill -9`. Rust flushes standard output before any handler runs.
pub(super) fn skip_earlier_handlers() {
    extern "C" fn end(status: c_int, _: *mut c_void) {
        _exit(status)
    }
    // SAFETY: `end` is valid until the process ends, and ignores its argument. The call fails only without memory.
    unsafe { on_exit(end, std::ptr::null_mut()) };
}
