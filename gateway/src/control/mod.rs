//! How verbs and consoles talk to the running gateway of this machine: one JSON request per line over a Unix socket, one
//! JSON reply per line back. Only the gateway's own user and root are let in; what they may ask is in [`api`](crate::api).

pub mod client;
pub(crate) mod files;
pub mod server;

pub use host::control::Reply;
use serde::{Deserialize, Serialize};

pub use crate::api::{Login, Request};

/// A line of a caller: a request and, beside its fields, who asks. Without that it is the owner of the data folder.
#[derive(Debug, Serialize, Deserialize)]
pub struct Asked<L = Login, R = Request> {
    #[serde(skip_serializing_if = "Option::is_none")]
    login: Option<L>,
    /// Without a login: who is signed in at the terminal that asks. It gives a name to what is done, and changes no right.
    #[serde(skip_serializing_if = "Option::is_none")]
    signed_in: Option<String>,
    #[serde(flatten)]
    request: R,
}
