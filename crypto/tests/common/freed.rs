//! Replaces libc's `free` and `realloc` in a test binary, to search each block for a secret before it is freed.
#![expect(unsafe_code, reason = "only replacing `free` covers both Rust and C allocations")]

use std::{cell::Cell, ffi::c_void, ptr, slice};

unsafe extern "C" {
    fn malloc(size: usize) -> *mut c_void;
    fn malloc_usable_size(block: *mut c_void) -> usize;
    fn __libc_free(block: *mut c_void);
}

/// Number of consecutive secret bytes in a freed block that counts as a leak.
const WINDOW: usize = 8;
const LONGEST_SECRET: usize = 384;

/// The secret that a thread searches its freed blocks for, and the results so far.
#[derive(Clone, Copy)]
struct Search {
    secret: [u8; LONGEST_SECRET],
    length: usize,
    freed: Freed,
}

/// Counts of freed heap blocks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Freed {
    pub(crate) blocks: usize,
    /// Number of freed blocks that still contained the secret.
    pub(crate) with_secret: usize,
}

thread_local! {
    static SEARCH: Cell<Option<Search>> = const { Cell::new(None) };
}

/// Runs `work` and searches every block that this thread frees for `secret`.
pub(crate) fn freed(secret: &[u8], work: impl FnOnce()) -> Freed {
    let mut search = Search { secret: [0; LONGEST_SECRET], length: secret.len(), freed: Freed::default() };
    search.secret[..secret.len()].copy_from_slice(secret);
    SEARCH.set(Some(search));
    work();
    SEARCH.take().unwrap().freed
}

fn search(block: &[u8]) {
    let Some(mut search) = SEARCH.get() else { return };
    let mut backwards = search.secret;
    backwards[..search.length].reverse();
    let holds = |secret: &[u8]| {
        secret.windows(WINDOW).any(|wanted| block.windows(WINDOW).any(|found| found == wanted))
    };
    search.freed.blocks += 1;
    if holds(&search.secret[..search.length]) || holds(&backwards[..search.length]) {
        search.freed.with_secret += 1;
    }
    SEARCH.set(Some(search));
}

// SAFETY: this meets the contract of C's `free` by forwarding every block to libc. It cannot recurse: the search
// neither allocates nor frees, since its thread-local has a constant initialiser and no destructor.
#[unsafe(no_mangle)]
unsafe extern "C" fn free(block: *mut c_void) {
    if block.is_null() {
        return;
    }
    // SAFETY: the caller is releasing a block from `malloc`, so it is not in use, and the allocator reports its size.
    // The block's origin and writes are opaque to the compiler, so it treats no byte as uninitialised.
    search(unsafe { slice::from_raw_parts(block.cast(), malloc_usable_size(block)) });
    // SAFETY: the block came from `malloc` and is freed only once.
    unsafe { __libc_free(block) };
}

// SAFETY: this meets the contract of C's `realloc`. It always moves the data, so that the old block is searched even
// where libc would have resized or moved it internally.
#[unsafe(no_mangle)]
unsafe extern "C" fn realloc(block: *mut c_void, size: usize) -> *mut c_void {
    // SAFETY: `malloc` accepts any size.
    let moved = unsafe { malloc(size) };
    if block.is_null() || moved.is_null() {
        return moved;
    }
    // SAFETY: the block came from `malloc`.
    let kept = unsafe { malloc_usable_size(block) }.min(size);
    // SAFETY: the blocks do not overlap, and both hold at least `kept` bytes.
    unsafe { ptr::copy_nonoverlapping(block.cast::<u8>(), moved.cast(), kept) };
    // SAFETY: the caller of `realloc` relinquishes the old block.
    unsafe { free(block) };
    moved
}
