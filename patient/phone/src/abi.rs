//! The module's two exports. It imports nothing: each step brings its own time and randomness.
//!
//! The script writes a request into [`buffer`] and calls [`step`]. A request is 32 random bytes, a command as JSON, and
//! the command's payload. The response is one part that contains two parts for each effect: the effect as JSON, and its
//! payload. A part is a little-endian `u32` length followed by that many bytes.
#![expect(unsafe_code, reason = "exported functions need fixed names")]

use std::cell::RefCell;

use protocol::time::{Monotonic, Now, UnixMillis};

use crate::{Phone, interface::Turn};

thread_local! {
    /// The current request or response.
    static BUFFER: RefCell<Vec<u8>> = RefCell::default();
    static PHONE: RefCell<Phone> = RefCell::default();
}

/// Returns the address at which to write a request of `length` bytes.
#[unsafe(no_mangle)]
extern "C" fn buffer(length: usize) -> *mut u8 {
    BUFFER.with_borrow_mut(|buffer| {
        *buffer = vec![0; length];
        buffer.as_mut_ptr()
    })
}

/// Handles the request, and returns the address of the response, or null if the request is malformed. The times are in
/// milliseconds.
#[unsafe(no_mangle)]
extern "C" fn step(command_length: usize, wall: u64, monotonic: u64) -> *const u8 {
    let now = Now { wall: UnixMillis(wall), mono: Monotonic(monotonic) };
    let response = PHONE.with_borrow_mut(|phone| respond(phone, &BUFFER.take(), command_length, now));
    response.map_or(std::ptr::null(), |response| {
        BUFFER.set(response);
        BUFFER.with_borrow(Vec::as_ptr)
    })
}

pub(crate) fn respond(phone: &mut Phone, request: &[u8], command_length: usize, now: Now) -> Option<Vec<u8>> {
    let (seed, rest) = request.split_first_chunk()?;
    let (command, payload) = rest.split_at_checked(command_length)?;
    let mut turn = Turn::new(now, *seed);
    phone.step(serde_json::from_slice(command).ok()?, payload.to_vec(), &mut turn);
    let mut parts = Vec::new();
    for (effect, payload) in turn.effects {
        parts.extend(part(&serde_json::to_vec(&effect).ok()?)?);
        parts.extend(part(&payload)?);
    }
    part(&parts)
}

fn part(bytes: &[u8]) -> Option<Vec<u8>> {
    Some([&u32::try_from(bytes.len()).ok()?.to_le_bytes()[..], bytes].concat())
}
