//! Measures commit latency and the length of the write queue.

use std::{
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use host::{Clock, lock};
use protocol::time::Monotonic;

/// The period over which the longest commit is tracked.
const WINDOW: Duration = Duration::from_secs(60);

/// Measures commits, and counts the jobs that wait for one.
#[derive(Debug)]
pub(crate) struct CommitStats {
    clock: Clock,
    waiting: AtomicUsize,
    commits: Mutex<Commits>,
}

impl CommitStats {
    pub(crate) fn new() -> Self {
        Self { clock: Clock::start(), waiting: AtomicUsize::new(0), commits: Mutex::default() }
    }

    pub(crate) fn now(&self) -> Duration {
        self.clock.elapsed()
    }

    /// Counts a newly queued job, and returns the previous queue length.
    pub(crate) fn job_queued(&self) -> usize {
        self.waiting.fetch_add(1, Ordering::AcqRel)
    }

    /// Removes a job that is starting from the queue count.
    pub(crate) fn job_started(&self) {
        self.waiting.fetch_sub(1, Ordering::AcqRel);
    }

    /// Runs a commit and records its duration.
    pub(crate) fn measure<T>(&self, commit: impl FnOnce() -> T) -> T {
        lock(&self.commits).begun = Some(self.clock.now().mono);
        let done = commit();
        lock(&self.commits).end(self.clock.now().mono);
        done
    }

    /// Returns the longest commit duration in the last minute, including a commit in progress.
    pub(crate) fn longest(&self) -> Duration {
        lock(&self.commits).longest(self.clock.now().mono)
    }
}

#[derive(Debug, Default)]
struct Commits {
    /// Start time of the commit in progress.
    begun: Option<Monotonic>,
    /// End times and durations of recent commits, oldest first. An entry is dropped once a later commit takes as long.
    past: Vec<(Monotonic, Duration)>,
}

impl Commits {
    fn end(&mut self, now: Monotonic) {
        let Some(begun) = self.begun.take() else { return };
        let took = now.since(begun);
        self.past.retain(|(ended, longer)| *longer > took && now.since(*ended) < WINDOW);
        self.past.push((now, took));
    }

    fn longest(&self, now: Monotonic) -> Duration {
        let recent = self.past.iter().filter(|(ended, _)| now.since(*ended) < WINDOW).map(|(_, took)| *took);
        recent.chain(self.begun.map(|begun| now.since(begun))).max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_commit_covers_last_minute_and_current_commit() {
        let at = |seconds: u64| Monotonic(seconds * 1_000);
        let mut commits = Commits::default();
        assert_eq!(commits.longest(at(0)), Duration::ZERO);
        let mut commit = |begun, ended| {
            commits.begun = Some(at(begun));
            let meanwhile = commits.longest(at(ended));
            commits.end(at(ended));
            (meanwhile.as_secs(), commits.longest(at(ended)).as_secs())
        };
        assert_eq!(commit(10, 15), (5, 5));
        assert_eq!(commit(20, 22), (5, 5), "a shorter commit does not hide a longer one");
        assert_eq!(commit(30, 31), (5, 5));
        assert_eq!(commits.longest(at(80)).as_secs(), 2, "the first commit has left the window");
        assert_eq!(commits.longest(at(100)), Duration::ZERO);
    }
}
