//! Views of alerts and their delivery.

use protocol::{alert::Priority, time::UnixMillis};
use serde::{Deserialize, Serialize};

use crate::time;

/// An alert and its delivery status.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct AlertReport {
    /// The alert's id.
    pub alert: String,
    /// The alert's text.
    pub text: String,
    /// Whether the alert is an emergency or an announcement.
    #[serde(default)]
    pub kind: AlertKind,
    /// When the alert was sent, in RFC 3339.
    pub created: String,
    /// When the alert expires, in RFC 3339.
    pub expires: String,
    /// The group key epoch of the broadcast; absent if the alert went to selected patients or predates the last
    /// restart.
    pub epoch: Option<String>,
    /// The number of addressed patients who have a paired app.
    pub recipients: usize,
    /// The number of patients whose app received and decrypted the alert.
    pub decrypted: usize,
    /// The number of patients who confirmed reading the alert.
    pub acknowledged: usize,
    /// The ids of the patients who confirmed reading the alert.
    #[serde(default)]
    pub read: Vec<String>,
    /// The patients whose app has not received the alert, with reasons.
    pub missing: Vec<Missing>,
    /// The patients who have not confirmed reading the alert, with reasons where known.
    #[serde(default)]
    pub unread: Vec<Missing>,
    /// Addressed patients who have no paired app. Staff must inform them another way.
    #[serde(default)]
    pub no_computer: Vec<String>,
    /// The number of addressed patients, including those without an app; absent if all had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addressed: Option<usize>,
    /// The median time from sending the alert to storing a receipt, in milliseconds.
    pub p50_ms: Option<u64>,
    /// The 99th percentile of the time to a receipt, in milliseconds.
    pub p99_ms: Option<u64>,
    /// The longest time to a receipt, in milliseconds.
    pub last_ms: Option<u64>,
    /// The earlier alert that this one cancels.
    pub cancels: Option<String>,
    /// The later alert that cancelled this one.
    pub cancelled_by: Option<String>,
    /// Whether the alert has been stored. If not, it was still sent, and is stored as soon as possible.
    #[serde(default = "super::yes")]
    pub recorded: bool,
    /// The gateway's suspected clock error in milliseconds; see [`Status`](super::Status).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway_clock_ahead_ms: Option<i64>,
}

impl AlertReport {
    /// The patients who still need to read the alert or be informed, with reasons. Empty once it is cancelled or
    /// expired.
    pub fn awaited(&self, now: UnixMillis) -> impl Iterator<Item = (&str, &str)> {
        let holds =
            self.cancelled_by.is_none() && time::parsed(&self.expires).is_none_or(|expires| expires > now);
        let unread = self.unread.iter().map(|missing| (missing.patient.as_str(), missing.reason.as_str()));
        let alone = self.no_computer.iter().map(|id| (id.as_str(), "has no computer"));
        unread.chain(alone).filter(move |_| holds)
    }
}

/// The kind of alert sent to patients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AlertKind {
    /// An emergency alert, which fills the patient's screen.
    #[default]
    Emergency,
    /// An announcement, which waits until the patient opens it.
    Message,
}

impl AlertKind {
    /// The kind of alert that a protocol priority represents.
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
    /// The patient's id.
    pub patient: String,
    /// Why there is no receipt, if known.
    pub reason: String,
    /// The `reason` in structured form, for an unread alert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<UnreadCause>,
}

#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct UnreadCause {
    /// The reason's code. Its translation, if any, is `unread.CODE` in the catalogue.
    pub code: String,
    /// Since when the reason has applied, in RFC 3339.
    pub since: Option<String>,
}
