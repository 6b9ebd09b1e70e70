//! Views of staff, duties and access tokens.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::actor::Role;

/// A staff member.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct MemberView {
    /// The staff member's name.
    pub name: String,
    /// The staff member's role.
    pub role: Role,
    /// The staff member's current duties, in the order in which they began.
    pub duties: Vec<OnDuty>,
    /// When the staff member was added, in RFC 3339.
    pub added: String,
    /// The PIN, returned only once and only if the gateway generated it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pin: Option<String>,
}

// Implemented manually to keep PINs out of logs.
impl fmt::Debug for MemberView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MemberView({}, {})", self.name, self.role)
    }
}

/// A staff member's duty for one patient or for the ward.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct OnDuty {
    /// The patient that the duty covers; null for the whole ward.
    pub patient: Option<String>,
    /// When the duty began, in RFC 3339.
    pub since: String,
}

/// The staff on duty for a patient or for the ward.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct DutyView {
    /// The patient's id; null for the whole ward.
    pub patient: Option<String>,
    /// The nurses and doctors on duty, starting with those assigned specifically to this patient.
    pub on_duty: Vec<String>,
}

/// An access token for another program.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct TokenView {
    /// The token's number.
    pub number: u64,
    /// A description of the token's purpose.
    pub label: Option<String>,
    /// The role that determines the token's permissions.
    pub role: Role,
    /// When the token was created, in RFC 3339.
    pub made: String,
    /// Who created the token.
    pub by: String,
    /// When the token expires, in RFC 3339.
    pub expires: String,
    /// The token's secret, returned only when it is created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

// Implemented manually to keep tokens out of logs.
impl fmt::Debug for TokenView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TokenView({}, {})", self.number, self.role)
    }
}
