//! Gives a broadcast the processor: patient logins and receipts wait while it is written to the sockets. The window is
//! a time limit, so neither a slow disk nor a stalled client can extend it.

use std::{sync::Mutex, time::Duration};

use host::lock;
use tokio::time::{Instant, sleep_until};

/// About as many recipients as one core reaches in a millisecond. A smaller ward has no window.
const RECIPIENTS_PER_MS: usize = 40;
const MAX_WINDOW: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(crate) struct PriorityWindow(Mutex<Option<Instant>>);

impl PriorityWindow {
    pub(super) fn open(&self, recipients: usize) {
        let length = Duration::from_millis((recipients / RECIPIENTS_PER_MS) as u64).min(MAX_WINDOW);
        let mut end = lock(&self.0);
        *end = (*end).max(Some(Instant::now() + length));
    }

    /// Waits for the current window only, so that a series of broadcasts cannot starve the caller.
    pub(super) async fn wait(&self) {
        let end = lock(&self.0).filter(|end| *end > Instant::now());
        if let Some(end) = end {
            sleep_until(end).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn wait_grows_with_the_ward_up_to_a_limit_and_ignores_later_broadcasts() {
        for (recipients, expected_ms) in [(30, 0), (4_000, 100), (100_000, 250)] {
            let (window, start) = (PriorityWindow::default(), Instant::now());
            window.open(recipients);
            window.open(1);
            tokio::join!(biased; window.wait(), async { window.open(100_000) });
            assert_eq!(start.elapsed().as_millis(), expected_ms);
        }
    }
}
