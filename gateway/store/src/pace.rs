//! How slow the disk is, and how many wait for it.

use std::{
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use host::{Clock, lock};
use protocol::time::Monotonic;

/// How long a commit is remembered.
const MEMORY: Duration = Duration::from_secs(60);

/// Measures commits, and counts the jobs that wait for one.
#[derive(Debug)]
pub(crate) struct Pace {
    clock: Clock,
    waiting: AtomicUsize,
    commits: Mutex<Commits>,
}

impl Pace {
    pub(crate) fn new() -> Self {
        Self { clock: Clock::start(), waiting: AtomicUsize::new(0), commits: Mutex::default() }
    }

    pub(crate) fn now(&self) -> Duration {
        self.clock.elapsed()
    }

    /// One more job waits; gives how many did before.
    pub(crate) fn wait(&self) -> usize {
        self.waiting.fetch_add(1, Ordering::AcqRel)
    }

    /// One waits no longer.
    pub(crate) fn begin(&self) {
        self.waiting.fetch_sub(1, Ordering::AcqRel);
    }

    /// Does a commit and remembers how long it took.
    pub(crate) fn measure<T>(&self, commit: impl FnOnce() -> T) -> T {
        lock(&self.commits).begun = Some(self.clock.now().mono);
        let done = commit();
        lock(&self.commits).end(self.clock.now().mono);
        done
    }

    /// What the longest commit of the last minute took, or has taken so far.
    pub(crate) fn longest(&self) -> Duration {
        lock(&self.commits).longest(self.clock.now().mono)
    }
}

#[derive(Debug, Default)]
struct Commits {
    /// The one that is under way.
    begun: Option<Monotonic>,
    /// When one ended and how long it took, oldest first, without those that a later one outlasted.
    past: Vec<(Monotonic, Duration)>,
}

impl Commits {
    fn end(&mut self, now: Monotonic) {
        let Some(begun) = self.begun.take() else { return };
        let took = now.since(begun);
        self.past.retain(|(ended, longer)| *longer > took && now.since(*ended) < MEMORY);
        self.past.push((now, took));
    }

    fn longest(&self, now: Monotonic) -> Duration {
        let recent = self.past.iter().filter(|(ended, _)| now.since(*ended) < MEMORY).map(|(_, took)| *took);
        recent.chain(self.begun.map(|begun| now.since(begun))).max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_commit_is_known_for_a_minute_and_while_it_lasts() {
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
        assert_eq!(commit(20, 22), (5, 5), "a shorter one hides no longer one");
        assert_eq!(commit(30, 31), (5, 5));
        assert_eq!(commits.longest(at(80)).as_secs(), 2, "the first is forgotten");
        assert_eq!(commits.longest(at(100)), Duration::ZERO);
    }
}
