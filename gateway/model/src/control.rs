//! The control protocol between the CLI or console and a local gateway: one JSON request and one JSON response per
//! line, over a Unix socket. Only the gateway's user and root can connect; `api` authorises their requests.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::request::Request;

/// A request line with optional credentials. Without credentials, the caller is the owner of the data directory.
#[derive(Debug, Serialize, Deserialize)]
pub struct ControlRequest<L = Login, R = Request> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login: Option<L>,
    /// The staff member signed in at the calling terminal, if there is no `login`. Affects attribution, not
    /// permissions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signed_in: Option<String>,
    #[serde(flatten)]
    pub request: R,
}

/// The credentials sent with a request.
#[derive(Clone, Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = "a login must have either a name and a PIN, or a token")]
pub enum Login {
    /// A staff member's name and PIN.
    Pin {
        /// The staff member's name, case-insensitive.
        name: String,
        /// The staff member's PIN.
        pin: String,
    },
    /// An access token, used by other programs.
    Token {
        /// The token printed by `gateway token create`.
        token: String,
    },
}

// Implemented manually to keep credentials out of logs.
impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Login(..)")
    }
}
