//! How verbs and consoles talk to the running gateway of this machine: one JSON request per line over a Unix socket, one
//! JSON reply per line back. Only the gateway's own user and root are let in; what they may ask is in `api`.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::request::Request;

/// A line of a caller: a request and, beside its fields, who asks. Without that it is the owner of the data folder.
#[derive(Debug, Serialize, Deserialize)]
pub struct Asked<L = Login, R = Request> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login: Option<L>,
    /// Without a login: who is signed in at the terminal that asks. It gives a name to what is done, and changes no right.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signed_in: Option<String>,
    #[serde(flatten)]
    pub request: R,
}

/// How somebody shows who they are, beside the fields of a request.
#[derive(Clone, Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = "a login has a name and a pin, or a token")]
pub enum Login {
    /// A member of the staff.
    Pin {
        /// Their name, in any case.
        name: String,
        /// Their PIN.
        pin: String,
    },
    /// Another program.
    Token {
        /// What `gateway token create` printed.
        token: String,
    },
}

// By hand: it must not reach a log.
impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Login(..)")
    }
}
