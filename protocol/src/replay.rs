//! Replay protection: a bounded cache of used HELLO fingerprints, retained for twice the clock tolerance. It only
//! detects replay attacks early; the signed nonces of both peers are what guarantees freshness.

use alloc::collections::{BTreeSet, VecDeque};
use core::time::Duration;

use crate::time::Monotonic;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::MAX_FINGERPRINTS as MAX_REMEMBERED;

/// The maximum number of cached fingerprints.
pub const MAX_FINGERPRINTS: usize = 65_536;

/// The fingerprints of recent successful logins.
#[derive(Debug)]
pub struct ReplayCache {
    window: Duration,
    order: VecDeque<(Monotonic, [u8; 32])>,
    seen: BTreeSet<[u8; 32]>,
}

impl ReplayCache {
    /// Creates a cache for HELLO messages whose timestamps may be off by `clock_tolerance`.
    #[must_use]
    pub const fn new(clock_tolerance: Duration) -> Self {
        Self { window: clock_tolerance.saturating_mul(2), order: VecDeque::new(), seen: BTreeSet::new() }
    }

    /// Whether a recent login had this fingerprint.
    #[must_use]
    pub fn contains(&self, fingerprint: &[u8; 32]) -> bool {
        self.seen.contains(fingerprint)
    }

    /// Records the fingerprint of a verified login. Returns `false` if it is a replay.
    pub fn insert(&mut self, fingerprint: [u8; 32], now: Monotonic) -> bool {
        while let Some((since, oldest)) = self.order.front()
            && (now.since(*since) > self.window || self.order.len() >= MAX_FINGERPRINTS)
        {
            self.seen.remove(oldest);
            self.order.pop_front();
        }
        let fresh = self.seen.insert(fingerprint);
        if fresh {
            self.order.push_back((now, fingerprint));
        }
        fresh
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_detects_repeats_within_window_and_stays_bounded() {
        let mut cache = ReplayCache::new(Duration::from_secs(30));
        assert!(cache.insert([1; 32], Monotonic(0)));
        assert!(!cache.insert([1; 32], Monotonic(60_000)));
        assert!(cache.contains(&[1; 32]));
        assert!(cache.insert([2; 32], Monotonic(60_001)));
        assert!(!cache.contains(&[1; 32]), "evicted after twice the tolerance");
        for n in 0..=MAX_FINGERPRINTS {
            let mut fingerprint = [0; 32];
            fingerprint[..8].copy_from_slice(&n.to_be_bytes());
            cache.insert(fingerprint, Monotonic(60_002));
        }
        assert_eq!(cache.seen.len(), MAX_FINGERPRINTS);
    }
}
