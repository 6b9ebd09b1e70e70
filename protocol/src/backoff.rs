//! Reconnection backoff. The delay limit doubles from 0.5 s to 15 s, and each delay is 50 to 100 % of the limit at
//! random, so that clients do not all reconnect at once after an outage.

use core::time::Duration;

use rand_core::Rng;

const INITIAL_DELAY: Duration = Duration::from_millis(500);
const MAX_DELAY: Duration = Duration::from_secs(15);

/// Exponential backoff between the retries of one connection.
#[derive(Debug, Clone)]
pub struct Backoff {
    next: Duration,
}

impl Default for Backoff {
    fn default() -> Self {
        Self { next: INITIAL_DELAY }
    }
}

impl Backoff {
    /// Returns the delay before the next attempt.
    pub fn wait(&mut self, rng: &mut impl Rng) -> Duration {
        let longest = self.next;
        self.next = (longest * 2).min(MAX_DELAY);
        let jitter = rng.next_u32() % 1_000;
        longest / 2 + longest / 2 * jitter / 1_000
    }

    /// Resets the delay after a successful attempt.
    pub fn reset(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};

    use super::*;

    #[test]
    fn delay_doubles_up_to_the_maximum_and_resets() {
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        let mut backoff = Backoff::default();
        for longest in [500, 1_000, 2_000, 4_000, 8_000, 15_000, 15_000] {
            let wait = backoff.wait(&mut rng);
            let longest = Duration::from_millis(longest);
            assert!((longest / 2..=longest).contains(&wait), "{wait:?} of {longest:?}");
        }
        backoff.reset();
        assert!(backoff.wait(&mut rng) <= INITIAL_DELAY);
    }
}
