//! Measures the demo process's memory and CPU use.

use std::{fs, time::Duration};

/// Clock ticks per second in `/proc` on all supported Linux systems.
const TICKS: u64 = 100;

/// Peak memory and total CPU time since the process started.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ResourceUsage {
    pub(crate) memory_bytes: u64,
    pub(crate) cpu: Duration,
}

impl ResourceUsage {
    /// Reads the process's resource use from `/proc`, or returns `None` if it is unavailable.
    pub(crate) fn so_far() -> Option<Self> {
        let status = fs::read_to_string("/proc/self/status").ok()?;
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
        let memory: u64 = peak.split_whitespace().next()?.parse().ok()?;
        let stat = fs::read_to_string("/proc/self/stat").ok()?;
        // Skip the parenthesised program name. User and system time are fields 14 and 15.
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
        let ticks = |at: usize| fields.get(at)?.parse::<u64>().ok();
        let ticks = ticks(11)? + ticks(12)?;
        Some(Self { memory_bytes: memory * 1_024, cpu: Duration::from_millis(ticks * 1_000 / TICKS) })
    }
}
