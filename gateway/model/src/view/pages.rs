//! The view of the web interface's addresses.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The addresses of the web interface.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[schema(as = PagesView)]
pub struct WebInterfaceView {
    /// The URL for browsers on the gateway's machine.
    pub url: String,
    /// A short-lived, single-use sign-in link for the caller; null unless requested.
    pub link: Option<String>,
    /// The URL for browsers on the clinic's network; null if network access is disabled.
    pub network: Option<String>,
    /// The SHA-256 fingerprint of the CA certificate that other devices should trust.
    pub authority: String,
}

// Implemented manually to keep the sign-in link out of logs.
impl fmt::Debug for WebInterfaceView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PagesView({})", self.url)
    }
}
