//! How many patients an emergency would reach, and how drills went.

use std::time::Duration;

use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize};

use super::Missing;
use crate::event::rfc3339;

/// How many patients an emergency would reach now.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ReachView {
    /// Patients here, with a computer or without.
    pub patients: usize,
    /// Those whose computers have lately opened and signed what the gateway sent to try them.
    pub proved: usize,
    /// How long ago that was with the one where it was longest ago, in milliseconds; null: there is none.
    pub proved_ago_ms: Option<u64>,
    /// Those whose computers are connected and have not: their programs are older, have just come, or can keep nothing.
    pub unproved: usize,
}

impl ReachView {
    /// The same for people, from the longest form to the shortest; `since` it was told.
    pub fn said(&self, since: Duration) -> Vec<String> {
        let Self { patients, mut proved, proved_ago_ms, mut unproved } = *self;
        let ago = Duration::from_millis(proved_ago_ms.unwrap_or_default()) + since;
        // What nobody has confirmed since is not known any more.
        if ago >= PROVED_FOR {
            (proved, unproved) = (0, proved + unproved);
        }
        if patients == 0 {
            return Vec::new();
        }
        let can = format!("{proved} of {patients} can be reached");
        let connected = format!("{unproved} connected, not proved");
        let least = format!("{proved}/{patients} reached");
        if proved == patients {
            vec![format!("{can}, proved {} s ago", ago.as_secs()), can, least]
        } else if proved == 0 && unproved == patients {
            vec![connected, least]
        } else if unproved == 0 {
            vec![can, least]
        } else {
            vec![format!("{can}; {connected}"), can, least]
        }
    }
}

/// How a drill went.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct DrillView {
    /// Its id.
    pub drill: String,
    /// When it was held, RFC 3339.
    pub time: String,
    /// Patients here.
    pub recipients: usize,
    /// Those whose computers opened it and signed that.
    pub reached: usize,
    /// The others, and why.
    pub missing: Vec<Missing>,
    /// Median time until the signature was here, in milliseconds.
    pub p50_ms: Option<u64>,
    /// 99th percentile of it.
    pub p99_ms: Option<u64>,
    /// The last of them.
    pub last_ms: Option<u64>,
    /// Whether the gateway's disk has the result.
    pub recorded: bool,
}

/// How the last drill went.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct LastDrillView {
    /// When it was held, RFC 3339.
    pub time: String,
    /// Patients there were.
    pub recipients: u64,
    /// Those who were reached.
    pub reached: u64,
}

impl From<LastDrill> for LastDrillView {
    fn from(LastDrill { held, recipients, reached }: LastDrill) -> Self {
        Self { time: rfc3339(held), recipients, reached }
    }
}

/// How the last one went.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastDrill {
    /// When it was held.
    pub held: UnixMillis,
    /// Whom an emergency would have concerned.
    pub recipients: u64,
    /// Those with whom one would have arrived.
    pub reached: u64,
}
/// So long an answer proves something: two rounds.
pub const PROVED_FOR: Duration = Duration::from_secs(20);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_proved_longer_ago_than_two_rounds_is_not_proved() {
        let all = ReachView { patients: 12, proved: 12, proved_ago_ms: Some(4_000), unproved: 0 };
        let said = |view: &ReachView, seconds| view.said(Duration::from_secs(seconds)).swap_remove(0);
        assert_eq!(said(&all, 0), "12 of 12 can be reached, proved 4 s ago");
        assert_eq!(said(&all, 15), "12 of 12 can be reached, proved 19 s ago");
        assert_eq!(said(&all, 16), "12 connected, not proved");
        let missing = ReachView { proved: 8, unproved: 3, ..all };
        assert_eq!(said(&missing, 0), "8 of 12 can be reached; 3 connected, not proved");
        assert_eq!(said(&ReachView { proved: 11, ..all }, 0), "11 of 12 can be reached");
    }
}
