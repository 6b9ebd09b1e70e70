//! Views of the gateway's self-monitoring.

use std::{fmt, time::Duration};

use protocol::time::{Readable, UnixMillis};
use serde::{Deserialize, Serialize};

use crate::{event::rfc3339, text::pluralise, time::parsed};

/// A period in which the gateway evaluated no alarms.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Downtime {
    /// When monitoring was last known to run, in RFC 3339.
    pub from: String,
    /// When monitoring resumed, in RFC 3339.
    pub until: String,
}

impl Downtime {
    pub fn new(from: UnixMillis, until: UnixMillis) -> Self {
        Self { from: rfc3339(from), until: rfc3339(until) }
    }

    /// The period's length, which is unknown if the clock went back.
    pub fn length(&self) -> Option<Duration> {
        parsed(&self.until)?.0.checked_sub(parsed(&self.from)?.0).map(Duration::from_millis)
    }

    /// Describes the longest of the last hour's periods, and counts the others.
    pub fn summary(periods: &[Self]) -> Option<String> {
        let longest = periods.iter().max_by_key(|period| period.length().unwrap_or(Duration::MAX))?;
        Some(match periods.len() - 1 {
            0 => longest.to_string(),
            others => format!("{longest}, and in {}; see the handover", pluralise(others, "other period")),
        })
    }
}

impl fmt::Display for Downtime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "patients were NOT MONITORED from {} to {} ", self.from, self.until)?;
        match self.length() {
            Some(length) => write!(f, "({})", Readable(length)),
            None => f.write_str("(length unknown: the clock went back)"),
        }
    }
}

/// The result of the last ping to the dead man's switch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PingView {
    /// The server's URL, without the secret path.
    pub server: String,
    /// Why the ping failed; null if the server accepted it.
    pub error: Option<String>,
}

/// The state of the gateway's self-monitoring.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct LivenessView {
    /// The unmonitored periods that ended within the last hour, oldest first.
    pub downtime: Vec<Downtime>,
    /// Whether patients are admitted, but no screen or notification channel could sound an alarm.
    pub inaudible: bool,
    /// The last ping to the dead man's switch; null if there has been none.
    pub ping: Option<PingView>,
}

impl LivenessView {
    pub(super) fn inaudible_warning(&self) -> Option<String> {
        let text =
            "NO SCREEN OR PHONE would sound an alarm; turn on the sound in a browser, or open the console";
        self.inaudible.then(|| text.into())
    }

    pub(super) fn ping_warning(&self) -> Option<String> {
        let error = self.ping.as_ref()?.error.as_ref()?;
        Some(format!("cannot ping the dead man's switch: {error}"))
    }
}
