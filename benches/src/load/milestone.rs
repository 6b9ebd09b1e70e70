//! Records when each client first reaches a milestone, such as logging in.

use std::{collections::BTreeMap, time::Duration};

use host::Clock;
use tokio::{sync::watch, time::timeout};

/// Timeout for every wait, so that a stalled run reports which milestone it was waiting for.
pub(super) const MILESTONE_TIMEOUT: Duration = Duration::from_secs(240);

pub(super) struct Milestone {
    what: &'static str,
    clock: Clock,
    times: watch::Sender<BTreeMap<usize, Duration>>,
}

impl Milestone {
    pub(super) fn new(what: &'static str, clock: Clock) -> Self {
        Self { what, clock, times: watch::Sender::default() }
    }

    pub(super) fn set(&self, client: usize) {
        self.times.send_modify(|times| {
            times.entry(client).or_insert_with(|| self.clock.elapsed());
        });
    }

    pub(super) fn clear(&self) {
        self.times.send_modify(BTreeMap::clear);
    }

    /// Waits until `count` clients have reached the milestone, and returns their times.
    pub(super) async fn wait_for(&self, count: usize) -> BTreeMap<usize, Duration> {
        let mut times = self.times.subscribe();
        timeout(MILESTONE_TIMEOUT, times.wait_for(|times| times.len() >= count)).await.map(drop).ok();
        let times = times.borrow().clone();
        assert!(times.len() >= count, "only {} of {count} {}", times.len(), self.what);
        times
    }

    /// Waits until `count` clients have reached the milestone, and returns the latest time.
    pub(super) async fn wait_for_last(&self, count: usize) -> Duration {
        self.wait_for(count).await.into_values().max().unwrap_or_default()
    }
}
