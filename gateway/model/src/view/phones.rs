//! Views of patients' phones.

use serde::{Deserialize, Serialize};

/// How an emergency would reach a patient's phone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PhoneView {
    pub state: PhoneState,
    /// When the latest notification that the phone has confirmed was sent, in RFC 3339.
    pub notified: Option<String>,
}

/// Whether a phone's app is open, closed but reachable by notification, or neither.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum PhoneState {
    Open,
    Asleep,
    Unreachable,
}

impl PhoneState {
    /// The state as shown to staff.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Open => "phone, app open",
            Self::Asleep => "phone, by notification",
            Self::Unreachable => "phone, NOT REACHABLE",
        }
    }
}
