//! What is told of who works here.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::actor::Role;

/// Somebody who works here.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct MemberView {
    /// What people call them.
    pub name: String,
    /// What they are.
    pub role: Role,
    /// Since when they answer for whom, in the order in which they came.
    pub duties: Vec<OnDuty>,
    /// Since when they work here, RFC 3339.
    pub added: String,
    /// Their PIN, once, if it was made up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pin: Option<String>,
}

// By hand: PINs must not reach a log.
impl fmt::Debug for MemberView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MemberView({}, {})", self.name, self.role)
    }
}

/// For whom somebody answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct OnDuty {
    /// For whom alone; null: for the whole ward.
    pub patient: Option<String>,
    /// Since when, RFC 3339.
    pub since: String,
}

/// Who answers for a patient, or for the ward.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct DutyView {
    /// The patient; null: the whole ward.
    pub patient: Option<String>,
    /// Nurses and doctors on duty, those for this patient alone first.
    pub on_duty: Vec<String>,
}

/// A token of another program.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct TokenView {
    /// Its number.
    pub number: u64,
    /// What it is for.
    pub label: Option<String>,
    /// What it may do.
    pub role: Role,
    /// When it was made, RFC 3339.
    pub made: String,
    /// By whom.
    pub by: String,
    /// Until when it works, RFC 3339.
    pub expires: String,
    /// The token itself, once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

// By hand: tokens must not reach a log.
impl fmt::Debug for TokenView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TokenView({}, {})", self.number, self.role)
    }
}
