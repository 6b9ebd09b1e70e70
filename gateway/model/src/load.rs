//! Resource usage for `gateway status`. JSON has every figure; the text output warns only of resources near their
//! limit.

use std::{fs, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    limits::{Limits, descriptor_limit},
    text::duration,
    time::millis,
};

/// A commit that takes this long causes noticeable delays, and is reported as slow.
const SLOW: Duration = Duration::from_secs(1);

/// The low-memory threshold, below which the operating system may soon kill processes.
const LITTLE_MEMORY: u64 = 64 << 20;

/// The gateway's resource usage and limits.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default)]
pub struct Load {
    /// Free connection slots, excluding the one that each listener reserves for its next client.
    pub connections_free: usize,
    /// Maximum concurrent connections across both ports, derived from the open-file limit.
    pub connections_max: usize,
    /// Open files and sockets.
    pub descriptors: usize,
    /// The limit on open files and sockets.
    pub descriptors_max: usize,
    /// Memory in use (resident).
    pub memory_bytes: u64,
    /// Memory still available to the gateway; absent if the system does not report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_free_bytes: Option<u64>,
    pub threads: u64,
    /// The duration of the longest commit in the last minute, including one still in progress.
    pub longest_commit_ms: u64,
    /// Whether the longest recent commit took a second or more.
    pub storage_slow: bool,
}

impl Load {
    /// Creates a report with only the storage figures filled in.
    #[must_use]
    pub fn on_disk(longest_commit: Duration) -> Self {
        Self {
            longest_commit_ms: millis(longest_commit),
            storage_slow: longest_commit >= SLOW,
            ..Self::default()
        }
    }

    /// Fills in this process's current resource usage.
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

    /// A warning for each resource that is near its limit.
    #[must_use]
    pub fn worries(&self) -> Vec<String> {
        let mut worries = Vec::new();
        if self.connections_free < self.connections_max / 10 {
            worries.push(format!(
                "only {} of {} connection slots are free; when they run out, new clients must wait. Raise the open-file limit",
                self.connections_free, self.connections_max
            ));
        }
        if self.descriptors > self.descriptors_max / 10 * 9 {
            worries
                .push(format!("{} of {} files and sockets are open", self.descriptors, self.descriptors_max));
        }
        if let Some(free) = self.memory_free_bytes.filter(|free| *free < LITTLE_MEMORY) {
            worries.push(format!(
                "only {} MB of memory is free, so the system may kill processes. The gateway uses {} MB",
                free >> 20,
                self.memory_bytes >> 20
            ));
        }
        if self.storage_slow {
            let took = duration(self.longest_commit_ms);
            worries.push(format!("the disk is slow: a write took {took} within the last minute"));
        }
        worries
    }
}

/// The available memory: the machine's, or the cgroup's if that is less.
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
    fn only_resources_near_their_limit_cause_warnings() {
        let easy = Load {
            connections_free: 11_000,
            connections_max: 12_000,
            descriptors: 1_022,
            descriptors_max: 20_000,
            ..Load::on_disk(Duration::from_millis(999))
        };
        assert_eq!(easy.worries(), Vec::<String>::new());
        assert_eq!(Load::default().worries(), Vec::<String>::new(), "an older gateway reports no load");
        let tight = Load {
            connections_free: 0,
            descriptors: 19_000,
            memory_free_bytes: Some(10 << 20),
            longest_commit_ms: 3_000,
            storage_slow: true,
            ..easy
        };
        let worries = tight.worries();
        let parts = [
            "0 of 12000 connection slots",
            "19000 of 20000 files",
            "only 10 MB of memory",
            "the disk is slow",
        ];
        assert!(
            worries.len() == parts.len()
                && parts.iter().zip(&worries).all(|(part, warning)| warning.contains(part)),
            "{worries:?}"
        );
    }

    #[test]
    fn process_resource_usage_is_measured() {
        let mut load = Load::default();
        load.count(&Limits::new(1_000));
        assert!(load.memory_bytes > 1_000_000 && load.threads > 0, "{load:?}");
        assert!(load.memory_free_bytes.is_some_and(|free| free > 1_000_000), "{load:?}");
        assert!((1..=load.descriptors_max).contains(&load.descriptors), "{load:?}");
    }
}
