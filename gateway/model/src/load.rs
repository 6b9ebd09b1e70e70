//! How near a gateway is to its limits, for `status`: everything in JSON, and for people only what may become a trouble.

use std::{fs, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    limits::{Limits, descriptor_limit},
    text::duration,
    time::millis,
};

/// A commit that takes longer makes people wait.
const SLOW: Duration = Duration::from_secs(1);

/// With less memory to be had, the system may soon end programs.
const LITTLE_MEMORY: u64 = 64 << 20;

/// What is used and how much there is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default)]
pub struct Load {
    /// Places for further connections, besides one that each port holds for the next who comes.
    pub connections_free: usize,
    /// Connections that there can be at once, over both ports; it follows from the limit of open files.
    pub connections_max: usize,
    /// Open files and sockets.
    pub descriptors: usize,
    /// How many there can be.
    pub descriptors_max: usize,
    /// Memory in use (resident).
    pub memory_bytes: u64,
    /// Memory that there still is for it; absent where the system does not say so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_free_bytes: Option<u64>,
    pub threads: u64,
    /// What the longest commit of the last minute took, or has taken so far.
    pub longest_commit_ms: u64,
    /// Whether that is too long.
    pub storage_slow: bool,
}

impl Load {
    /// With a disk on which the longest commit took so long; the rest is not known yet.
    #[must_use]
    pub fn on_disk(longest_commit: Duration) -> Self {
        Self {
            longest_commit_ms: millis(longest_commit),
            storage_slow: longest_commit >= SLOW,
            ..Self::default()
        }
    }

    /// Fills in what this process uses now.
    pub fn count(&mut self, limits: &Limits) {
        let process = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let number = |field| proc_field(&process, field).unwrap_or_default();
        self.connections_free = limits.free_connections();
        self.connections_max = limits.max_connections;
        self.descriptors = fs::read_dir("/proc/self/fd").map_or(0, Iterator::count);
        self.descriptors_max = descriptor_limit();
        self.memory_bytes = number("VmRSS:") * 1_024;
        self.memory_free_bytes = free_memory();
        self.threads = number("Threads:");
    }

    /// What a person should know: a sentence for each thing that is near its limit.
    #[must_use]
    pub fn worries(&self) -> Vec<String> {
        let mut worries = Vec::new();
        if self.connections_free < self.connections_max / 10 {
            worries.push(format!(
                "{} of {} places for connections are free; who finds none waits. A higher limit of open files gives more",
                self.connections_free, self.connections_max
            ));
        }
        if self.descriptors > self.descriptors_max / 10 * 9 {
            worries
                .push(format!("{} of {} files and sockets are open", self.descriptors, self.descriptors_max));
        }
        if let Some(free) = self.memory_free_bytes.filter(|free| *free < LITTLE_MEMORY) {
            worries.push(format!(
                "only {} MB of memory are left; without any, the system ends programs. The gateway has {} MB",
                free >> 20,
                self.memory_bytes >> 20
            ));
        }
        if self.storage_slow {
            let took = duration(self.longest_commit_ms);
            worries.push(format!("the disk is slow: within the last minute something took {took} to store"));
        }
        worries
    }
}

/// What the machine has left, or the service, if that has a limit of its own.
fn free_memory() -> Option<u64> {
    let machine = proc_field(&fs::read_to_string("/proc/meminfo").ok()?, "MemAvailable:")? * 1_024;
    let group = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let group = group.lines().find_map(|line| line.strip_prefix("0::"));
    let of_group = |name: &str| -> Option<u64> {
        let path = format!("/sys/fs/cgroup{}/{name}", group?.trim_end_matches('/'));
        fs::read_to_string(path).ok()?.trim().parse().ok()
    };
    let left =
        of_group("memory.max").zip(of_group("memory.current")).map(|(max, used)| max.saturating_sub(used));
    Some(left.map_or(machine, |left| left.min(machine)))
}

/// The number after a field name in a file of `/proc`.
fn proc_field(text: &str, field: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(field))?.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_near_its_limit_worries_people() {
        let easy = Load {
            connections_free: 11_000,
            connections_max: 12_000,
            descriptors: 1_022,
            descriptors_max: 20_000,
            ..Load::on_disk(Duration::from_millis(999))
        };
        assert_eq!(easy.worries(), Vec::<String>::new());
        assert_eq!(Load::default().worries(), Vec::<String>::new(), "an older gateway says nothing of it");
        let tight = Load {
            connections_free: 0,
            descriptors: 19_000,
            memory_free_bytes: Some(10 << 20),
            longest_commit_ms: 3_000,
            storage_slow: true,
            ..easy
        };
        let worries = tight.worries();
        let parts = ["0 of 12000 places", "19000 of 20000 files", "only 10 MB of memory", "the disk is slow"];
        assert!(
            worries.len() == parts.len()
                && parts.iter().zip(&worries).all(|(part, said)| said.contains(part)),
            "{worries:?}"
        );
    }

    #[test]
    fn a_process_knows_what_it_uses() {
        let mut load = Load::default();
        load.count(&Limits::new(1_000));
        assert!(load.memory_bytes > 1_000_000 && load.threads > 0, "{load:?}");
        assert!(load.memory_free_bytes.is_some_and(|free| free > 1_000_000), "{load:?}");
        assert!((1..=load.descriptors_max).contains(&load.descriptors), "{load:?}");
    }
}
