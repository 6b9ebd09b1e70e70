//! When something first happened to each client.

use std::{collections::BTreeMap, time::Duration};

use host::Clock;
use tokio::{sync::watch, time::timeout};

/// Longest wait for anything: a run that hangs says what it waited for.
pub(super) const PATIENCE: Duration = Duration::from_secs(240);

pub(super) struct Marks {
    what: &'static str,
    clock: Clock,
    times: watch::Sender<BTreeMap<usize, Duration>>,
}

impl Marks {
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

    /// Waits until it has happened to so many.
    pub(super) async fn of(&self, count: usize) -> BTreeMap<usize, Duration> {
        let mut times = self.times.subscribe();
        timeout(PATIENCE, times.wait_for(|times| times.len() >= count)).await.map(drop).ok();
        let times = times.borrow().clone();
        assert!(times.len() >= count, "only {} of {count} {}", times.len(), self.what);
        times
    }

    /// The same, and when it did to the last of them.
    pub(super) async fn last_of(&self, count: usize) -> Duration {
        self.of(count).await.into_values().max().unwrap_or_default()
    }
}
