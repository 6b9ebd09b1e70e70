//! Proves that the protocol links without `std`. The code logs in as a wearable so that the linker cannot discard the
//! client endpoint.
#![no_std]
extern crate alloc;

use alloc::sync::Arc;
use core::alloc::{GlobalAlloc, Layout};

use rand_core::CryptoRng;
use vitalward_protocol::{
    credential::{ClientIdentity, ClientKind, PinnedGateway},
    endpoint::client::ClientEndpoint,
    handshake::{Channel, Terms},
    time::{ClockFlag, Now},
};

/// An allocator that always fails, which suffices because this crate is built but never run.
struct NoMemory;

// SAFETY: `alloc` always reports failure, so no block is ever handed out that `dealloc` could be given.
unsafe impl GlobalAlloc for NoMemory {
    unsafe fn alloc(&self, _: Layout) -> *mut u8 {
        core::ptr::null_mut()
    }
    unsafe fn dealloc(&self, _: *mut u8, _: Layout) {}
}

#[global_allocator]
static MEMORY: NoMemory = NoMemory;

// If any dependency pulled in `std`, this would be a duplicate panic handler and the build would fail.
#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    loop {}
}

/// Starts a wearable's login, handles the received bytes, and returns the number of bytes to send.
pub fn exchange(
    identity: Arc<ClientIdentity>,
    pinned: PinnedGateway,
    now: Now,
    received: &[u8],
    rng: &mut dyn CryptoRng,
) -> usize {
    let terms = Terms::of(ClientKind::Wearable, Channel::Plain, ClockFlag::None);
    let Ok(mut endpoint) =
        ClientEndpoint::connect(identity, pinned, None, terms, now, rng)
    else {
        return 0;
    };
    endpoint.handle_bytes(received, now, rng);
    core::iter::from_fn(|| endpoint.poll_transmit()).map(|bytes| bytes.len()).sum()
}
