//! What is told of the ward in a browser.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Where browsers find the ward.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PagesView {
    /// Those of this machine.
    pub url: String,
    /// Signs in, once and soon, who asked for it; null: nobody did.
    pub link: Option<String>,
    /// Those of the clinic's network; null: they are not let in.
    pub network: Option<String>,
    /// The fingerprint of the certificate that other devices are to trust (SHA-256).
    pub authority: String,
}

// By hand: the link must not reach a log.
impl fmt::Debug for PagesView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PagesView({})", self.url)
    }
}
