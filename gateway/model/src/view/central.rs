//! The view of the link to the central server.

use serde::{Deserialize, Serialize};

use super::mqtt::FAR_BEHIND;
use crate::text::pluralise;

/// The status of the link to the central server, updated once a second.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CentralStatus {
    /// The addresses of the NATS servers.
    pub nats: Vec<String>,
    /// This gateway's name on the central server.
    pub clinic: String,
    /// Whether the NATS stream accepts records and the central server responds.
    pub connected: bool,
    /// The approximate number of samples not yet in the central database. Equals `unsent` until the server first
    /// responds.
    pub behind: u64,
    /// The number of journal rows not yet in the central database.
    pub journal_behind: u64,
    /// The approximate number of samples that the NATS stream has not acknowledged.
    pub unsent: u64,
    /// The approximate number of records that were deleted locally before they could be sent, counted since start-up.
    pub gone: u64,
    /// The current error and its remedy; null if there is none or the first connection attempt is in progress.
    pub trouble: Option<String>,
}

impl CentralStatus {
    /// A one-line summary of the link's status.
    pub fn said(&self) -> String {
        let stands = match (self.connected, &self.trouble) {
            (true, _) => "connected",
            (false, None) => "connecting",
            (false, Some(_)) => "NOT CONNECTED",
        };
        let (samples, rows) = (pluralise(self.behind, "sample"), pluralise(self.journal_behind, "row"));
        format!("as {}: {stands}, {samples} and {rows} of the journal behind", self.clinic)
    }

    /// Warnings about the link to the central server.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        let late = (self.behind >= FAR_BEHIND).then(|| "it is catching up".to_owned());
        let stuck = self
            .trouble
            .as_ref()
            .map(|why| format!("{why}. Monitoring continues, and records will be sent later"));
        let gone = (self.gone > 0).then(|| {
            format!(
                "about {} had been deleted on this gateway before they could be sent",
                pluralise(self.gone, "record")
            )
        });
        stuck.or(late).into_iter().chain(gone).map(|worry| format!("central server: {worry}"))
    }
}
