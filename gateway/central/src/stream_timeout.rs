//! The timeout for replies from the NATS stream's leader.
//!
//! Requests sent during a leader election get no reply, so the timeout starts short. An overloaded node replies late, so
//! the timeout doubles whenever it expires. Otherwise every attempt would fail, including those that stop a flood.

use std::{future::IntoFuture, sync::Mutex, time::Duration};

use anyhow::anyhow;
use host::lock;
use tokio::time::{Instant, timeout};

pub(crate) const SHORTEST: Duration = Duration::from_secs(2);
const LONGEST: Duration = Duration::from_secs(8);
/// How long the timeout stays raised after it last expired.
const RAISED_FOR: Duration = Duration::from_secs(60);

/// Holds the raised timeout, if any, and the time at which it was raised.
#[derive(Debug, Default)]
pub(crate) struct StreamTimeout(Mutex<Option<(Duration, Instant)>>);

impl StreamTimeout {
    pub(crate) fn current(&self) -> Duration {
        let raised = lock(&self.0).filter(|(_, since)| since.elapsed() < RAISED_FOR);
        raised.map_or(SHORTEST, |(limit, _)| limit)
    }

    /// Awaits a request for at most the current timeout.
    pub(crate) async fn limit<T, E: Into<async_nats::Error>>(
        &self,
        request: impl IntoFuture<Output = Result<T, E>>,
    ) -> anyhow::Result<T> {
        let limit = self.current();
        let Ok(reply) = timeout(limit, request).await else {
            *lock(&self.0) = Some((LONGEST.min(2 * limit), Instant::now()));
            return Err(anyhow!("timed out"));
        };
        reply.map_err(|error| anyhow!(error.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_replies_get_through_after_retries_and_the_timeout_recovers() {
        let timeout = StreamTimeout::default();
        let attempt = async |reply_after| {
            let start = Instant::now();
            let reply = async {
                tokio::time::sleep(Duration::from_secs(reply_after)).await;
                Ok::<_, std::io::Error>(())
            };
            (timeout.limit(reply).await.is_ok(), start.elapsed().as_secs())
        };
        let cases = [(7, false, 2), (7, false, 4), (7, true, 7), (99, false, 8), (99, false, 8)];
        for (reply_after, succeeds, seconds) in cases {
            assert_eq!(attempt(reply_after).await, (succeeds, seconds));
        }
        tokio::time::advance(RAISED_FOR).await;
        assert_eq!(attempt(99).await, (false, 2));
    }
}
