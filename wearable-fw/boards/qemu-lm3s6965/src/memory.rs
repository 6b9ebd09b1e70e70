//! Heap allocator and measurement of peak heap and stack usage.
#![expect(unsafe_code, reason = "the heap allocator and the stack measurement need raw memory access")]

use core::{
    alloc::{GlobalAlloc, Layout},
    fmt,
    sync::atomic::{AtomicUsize, Ordering},
};

use cortex_m_rt::STACK_PAINT_VALUE;
use embedded_alloc::LlffHeap;

/// Heap size in bytes. The `suite4` measurement build shrinks it to leave room for the stack.
pub(crate) const ARENA_BYTES: usize = if cfg!(feature = "suite4") { 1_024 } else { 18_176 };

#[global_allocator]
static ARENA: Arena = Arena { heap: LlffHeap::empty(), most: AtomicUsize::new(0) };

struct Arena {
    heap: LlffHeap,
    most: AtomicUsize,
}

// SAFETY: every call is forwarded to an allocator that upholds the `GlobalAlloc` contract.
unsafe impl GlobalAlloc for Arena {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds `alloc`'s contract.
        let block = unsafe { self.heap.alloc(layout) };
        self.most.fetch_max(self.heap.used(), Ordering::Relaxed);
        block
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller upholds `dealloc`'s contract, and every block comes from this heap.
        unsafe { self.heap.dealloc(block, layout) }
    }
}

/// Initialises the heap. Call it before the first allocation; later calls do nothing.
pub(crate) fn start() {
    let arena: Option<&'static mut [u8; ARENA_BYTES]> =
        cortex_m::singleton!(: [u8; ARENA_BYTES] = [0; ARENA_BYTES]);
    if let Some(arena) = arena {
        // SAFETY: the arena is static and exclusively owned, because `singleton!` returns it only once.
        unsafe { ARENA.heap.init(arena.as_mut_ptr().expose_provenance(), ARENA_BYTES) }
    }
}

/// Peak heap and stack usage in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Use {
    heap: usize,
    stack: usize,
}

impl fmt::Display for Use {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { heap, stack } = self;
        let (stack_end, stack_start) = (&raw const _stack_end, &raw const _stack_start);
        let reserved = stack_start.addr() - stack_end.addr();
        let statics = (&raw const __sheap).addr() - (&raw const __sdata).addr();
        write!(f, "heap {heap} of {ARENA_BYTES}, stack {stack} of {reserved}, statics with heap {statics}")
    }
}

unsafe extern "C" {
    static _stack_end: u32;
    static _stack_start: u32;
    static __sdata: u32;
    static __sheap: u32;
}

/// Returns the peak memory usage since boot.
pub(crate) fn used() -> Use {
    let (lowest, top) = (&raw const _stack_end, &raw const _stack_start);
    let reserved = top.addr() - lowest.addr();
    // SAFETY: the stack's region is memory, word-aligned by the linker script, and painted before `main`.
    let is_touched =
        |offset: &usize| unsafe { lowest.byte_add(*offset).read_volatile() } != STACK_PAINT_VALUE;
    let untouched = (0..reserved).step_by(size_of::<u32>()).find(is_touched).unwrap_or(reserved);
    Use { heap: ARENA.most.load(Ordering::Relaxed), stack: reserved - untouched }
}
