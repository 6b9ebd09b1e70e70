//! Flow control for bulk data: attachments and sample backlogs. An urgent message cannot overtake bytes that are
//! already in the network, so the sender limits them to a window.

use crate::time::Monotonic;

/// The window on a fast link, in bytes. A link can slow down at any moment, so even this must cross 16 kbit/s within
/// 4 s, the margin between the heartbeat interval and the silence limit.
pub const FAST_WINDOW: u32 = 7 << 10;
/// The window on a slow link, in bytes. It leaves room for a second transfer or a live ECG on the same link.
pub const SLOW_WINDOW: u32 = 3 << 10;
/// A link is fast if it delivers a window within this many milliseconds.
const FAST_MS: u32 = 1_000;

/// Chooses the window from the rate at which the peer responds. It starts with [`SLOW_WINDOW`].
#[derive(Debug, Clone, Copy, Default)]
pub struct Pacer {
    /// The link is fast if the next response arrives before this monotonic time.
    deadline_ms: u64,
    is_fast: bool,
}

impl Pacer {
    /// Records that the peer is ready for another message, where `messages` of them fill a window.
    pub fn advance(&mut self, messages: u32, now: Monotonic) {
        self.is_fast = now.0 < self.deadline_ms;
        self.deadline_ms = now.0.saturating_add((FAST_MS / messages.max(1)).into());
    }

    /// The number of bytes that may be unacknowledged.
    #[must_use]
    pub const fn window(&self) -> u32 {
        if self.is_fast { FAST_WINDOW } else { SLOW_WINDOW }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_is_large_only_after_a_prompt_response() {
        let mut pacer = Pacer::default();
        let windows = [0, 249, 499, 500].map(|ms| {
            pacer.advance(4, Monotonic(ms));
            pacer.window()
        });
        assert_eq!(windows, [SLOW_WINDOW, FAST_WINDOW, SLOW_WINDOW, FAST_WINDOW]);
    }
}
