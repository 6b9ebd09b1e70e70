//! How many patients an emergency alert would reach, and the results of test broadcasts.

use std::time::Duration;

use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize};

use super::Missing;
use crate::event::rfc3339;

/// How many patients an emergency would reach now.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ReachView {
    /// The number of admitted patients, with or without an app.
    pub patients: usize,
    /// The number of patients whose app recently returned a signed receipt for a probe.
    pub proved: usize,
    /// The age of the oldest probe receipt counted, in milliseconds; null if there is none.
    pub proved_ago_ms: Option<u64>,
    /// The number of connected apps without a recent probe receipt: older versions, new connections, or apps that
    /// cannot store.
    pub unproved: usize,
    /// The number of phones whose app is closed, and which have confirmed a notification within 8 days.
    #[serde(default)]
    pub asleep: usize,
}

impl ReachView {
    /// Display texts for reachability, from longest to shortest. `since` is the age of this view.
    pub fn said(&self, since: Duration) -> Vec<String> {
        let Self { patients, mut proved, proved_ago_ms, mut unproved, asleep } = *self;
        let ago = Duration::from_millis(proved_ago_ms.unwrap_or_default()) + since;
        // Once the probe receipts have expired, those apps count as unverified.
        if ago >= PROBE_VALIDITY {
            (proved, unproved) = (0, proved + unproved);
        }
        if patients == 0 {
            return Vec::new();
        }
        let can = format!("{proved} of {patients} reachable");
        let connected = format!("{unproved} connected, unverified");
        let least = format!("{proved}/{patients} reached");
        if asleep > 0 {
            let both = format!("{proved}+{asleep} of {patients} reachable");
            vec![format!("{can}; {asleep} more by notification"), both, least]
        } else if proved == patients {
            vec![format!("{can}, verified {} s ago", ago.as_secs()), can, least]
        } else if proved == 0 && unproved == patients {
            vec![connected, least]
        } else if unproved == 0 {
            vec![can, least]
        } else {
            vec![format!("{can}; {connected}"), can, least]
        }
    }
}

/// The result of a test broadcast.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct DrillView {
    /// The test broadcast's id.
    pub drill: String,
    /// When the test ran, in RFC 3339.
    pub time: String,
    /// The number of admitted patients.
    pub recipients: usize,
    /// The number of patients whose app returned a signed receipt.
    pub reached: usize,
    /// The patients who were not reached, with reasons.
    pub missing: Vec<Missing>,
    /// The median time to a receipt, in milliseconds.
    pub p50_ms: Option<u64>,
    /// The 99th percentile of the time to a receipt, in milliseconds.
    pub p99_ms: Option<u64>,
    /// The longest time to a receipt, in milliseconds.
    pub last_ms: Option<u64>,
    /// Whether the result has been stored.
    pub recorded: bool,
}

/// A summary of the last test broadcast.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct LastDrillView {
    /// When the test ran, in RFC 3339.
    pub time: String,
    /// The number of patients admitted at the time.
    pub recipients: u64,
    /// The number of patients reached.
    pub reached: u64,
}

impl From<LastDrill> for LastDrillView {
    fn from(LastDrill { held, recipients, reached }: LastDrill) -> Self {
        Self { time: rfc3339(held), recipients, reached }
    }
}

/// The stored result of the last test broadcast.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastDrill {
    /// When the test ran.
    pub held: UnixMillis,
    /// The number of patients admitted at the time.
    pub recipients: u64,
    /// The number of patients reached.
    pub reached: u64,
}
/// How long a probe receipt counts as proof that an app is reachable: two probe intervals.
pub const PROBE_VALIDITY: Duration = Duration::from_secs(20);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reachability_expires_after_two_probe_intervals() {
        let all = ReachView { patients: 12, proved: 12, proved_ago_ms: Some(4_000), ..ReachView::default() };
        let describe = |view: &ReachView, seconds| view.said(Duration::from_secs(seconds)).swap_remove(0);
        assert_eq!(describe(&all, 0), "12 of 12 reachable, verified 4 s ago");
        assert_eq!(describe(&all, 15), "12 of 12 reachable, verified 19 s ago");
        assert_eq!(describe(&all, 16), "12 connected, unverified");
        let missing = ReachView { proved: 8, unproved: 3, ..all };
        assert_eq!(describe(&missing, 0), "8 of 12 reachable; 3 connected, unverified");
        let phones = ReachView { proved: 2, asleep: 9, ..all };
        assert_eq!(describe(&phones, 0), "2 of 12 reachable; 9 more by notification");
        assert_eq!(describe(&ReachView { proved: 11, ..all }, 0), "11 of 12 reachable");
    }
}
