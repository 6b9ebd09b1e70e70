//! How far an alert has come.

use protocol::{alert::Priority, time::UnixMillis};
use serde::{Deserialize, Serialize};

use crate::time;

/// How far an alert has come.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct AlertReport {
    /// Its id.
    pub alert: String,
    /// What it says.
    pub text: String,
    /// Whether it is an emergency or a message.
    #[serde(default)]
    pub kind: AlertKind,
    /// When it was raised, RFC 3339.
    pub created: String,
    /// When it ceases to matter, RFC 3339.
    pub expires: String,
    /// The group epoch of its broadcast; absent if it went to chosen patients, or before this start.
    pub epoch: Option<String>,
    /// Enrolled patients of its audience.
    pub recipients: usize,
    /// Those whose device opened it.
    pub decrypted: usize,
    /// Those who confirmed having read it.
    pub acknowledged: usize,
    /// The same by id.
    #[serde(default)]
    pub read: Vec<String>,
    /// Those whose device did not open it, and why.
    pub missing: Vec<Missing>,
    /// Those who have not confirmed that they read it, and why, as far as is known.
    #[serde(default)]
    pub unread: Vec<Missing>,
    /// Patients whom it concerns and who have no computer: somebody must tell them.
    #[serde(default)]
    pub no_computer: Vec<String>,
    /// How many it was for, with those who had no computer; absent if all had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addressed: Option<usize>,
    /// Median time from raising to the stored receipt, in milliseconds.
    pub p50_ms: Option<u64>,
    /// 99th percentile of it.
    pub p99_ms: Option<u64>,
    /// The last of them.
    pub last_ms: Option<u64>,
    /// The alert that this one calls off.
    pub cancels: Option<String>,
    /// The alert that called this one off.
    pub cancelled_by: Option<String>,
    /// Whether it is on the gateway's disk. If not, it was sent all the same, and is recorded when that is possible.
    #[serde(default = "super::yes")]
    pub recorded: bool,
    /// As in [`Status`](super::Status).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway_clock_ahead_ms: Option<i64>,
}

impl AlertReport {
    /// Who should still read it or be told of it, and why they have not; nobody once it was called off or is too old.
    pub fn awaited(&self, now: UnixMillis) -> impl Iterator<Item = (&str, &str)> {
        let holds =
            self.cancelled_by.is_none() && time::parsed(&self.expires).is_none_or(|expires| expires > now);
        let unread = self.unread.iter().map(|missing| (missing.patient.as_str(), missing.reason.as_str()));
        let alone = self.no_computer.iter().map(|id| (id.as_str(), "has no computer"));
        unread.chain(alone).filter(move |_| holds)
    }
}

/// Two kinds of what patients are sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AlertKind {
    /// It takes the patient's whole screen.
    #[default]
    Emergency,
    /// It waits until somebody looks.
    Message,
}

impl AlertKind {
    /// What a signed priority means to patients.
    pub const fn of(priority: Priority) -> Self {
        match priority {
            Priority::High => Self::Emergency,
            Priority::Low | Priority::Medium => Self::Message,
        }
    }
}

/// A recipient without a receipt.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Missing {
    /// Who.
    pub patient: String,
    /// Why, as far as is known.
    pub reason: String,
    /// The parts of `reason`, for an unread alert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<UnreadCause>,
}

#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct UnreadCause {
    /// Its message is `unread.CODE` in the catalogue, if it is translated.
    pub code: String,
    /// RFC 3339.
    pub since: Option<String>,
}
