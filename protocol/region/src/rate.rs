//! The rate limit for a gateway's batches. The gateway paces itself by it, and the central server enforces it.

use std::time::Duration;

use crate::{MAX_MESSAGE_BYTES, unpack};

/// A batch counts once for each started block of this size, compressed or not. A typical full batch is one block.
const BLOCK_BYTES: usize = 128 << 10;
/// Allows 20 full batches, or 5,000 samples, per second.
const BLOCK_INTERVAL: Duration = Duration::from_millis(50);
/// How far a gateway runs ahead of the rate. The central server tolerates twice as much, to allow for network jitter.
const BURST: Duration = Duration::from_secs(5);

/// A leaky bucket that measures one gateway's batches.
#[derive(Debug, Default)]
pub struct UploadRate {
    /// The time until the bucket is empty, as of `updated`.
    level: Duration,
    updated: Duration,
}

impl UploadRate {
    /// Counts an encoded batch and its `header_bytes`, sent at `now`. The clock may have any epoch and may step back.
    pub fn count(&mut self, message: &[u8], header_bytes: usize, now: Duration) {
        let expanded = unpack(message, MAX_MESSAGE_BYTES).map_or(0, |plain| plain.len());
        let blocks = expanded.max(message.len().saturating_add(header_bytes)).div_ceil(BLOCK_BYTES).max(1);
        let cost = BLOCK_INTERVAL * u32::try_from(blocks).unwrap_or(u32::MAX);
        self.level = self.level.saturating_sub(now.saturating_sub(self.updated)).saturating_add(cost);
        self.updated = now;
    }

    /// How long the gateway must wait before it sends the batch that it has just counted.
    #[must_use]
    pub const fn delay(&self) -> Duration {
        self.level.saturating_sub(BURST)
    }

    /// Whether the sender has ignored the limit.
    #[must_use]
    pub fn is_flood(&self) -> bool {
        self.delay() > BURST
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pack;

    #[test]
    fn many_large_or_highly_compressed_batches_are_a_flood() {
        let large = vec![0; MAX_MESSAGE_BYTES];
        for (message, header_bytes, allowed) in
            [(vec![], 0, 200), (vec![], large.len(), 25), (pack(&large).unwrap(), 0, 25), (large, 0, 25)]
        {
            let mut rate = UploadRate::default();
            let first = (0..1_000).position(|_| {
                rate.count(&message, header_bytes, Duration::from_secs(1_000));
                rate.is_flood()
            });
            assert_eq!(first, Some(allowed));
        }
    }

    #[test]
    fn paced_gateway_is_no_flood_even_if_the_server_clock_steps_back() {
        let (mut gateway, mut server, mut now) =
            (UploadRate::default(), UploadRate::default(), Duration::ZERO);
        let bytes = vec![0; MAX_MESSAGE_BYTES];
        for n in 0..5_000 {
            let message = &bytes[..n * 104_729 % bytes.len()];
            gateway.count(message, 0, now);
            now += gateway.delay();
            server.count(message, 0, now + Duration::from_secs(if n < 2_500 { 3_600 } else { 0 }));
            assert!(!server.is_flood(), "batch {n}");
        }
    }
}
