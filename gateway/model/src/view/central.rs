//! What is told of a region's centre.

use serde::{Deserialize, Serialize};

use super::mqtt::FAR_BEHIND;
use crate::text::several;

/// How the bridge to the centre stands; counted once a second.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CentralStatus {
    /// The servers that are called.
    pub nats: Vec<String>,
    /// What the centre calls this gateway.
    pub clinic: String,
    /// Whether the stream takes records and the centre answers.
    pub connected: bool,
    /// About how many samples the centre's database lacks; before its first answer, `unsent`.
    pub behind: u64,
    /// How many rows of the journal it lacks.
    pub journal_behind: u64,
    /// About how many samples the stream has not acknowledged.
    pub unsent: u64,
    /// About how many records were deleted here before they could be sent, found since the start.
    pub gone: u64,
    /// What is wrong, and what to do; null: nothing, or the first call is under way.
    pub trouble: Option<String>,
}

impl CentralStatus {
    /// In a line.
    pub fn said(&self) -> String {
        let stands = match (self.connected, &self.trouble) {
            (true, _) => "connected",
            (false, None) => "connecting",
            (false, Some(_)) => "NOT CONNECTED",
        };
        let (samples, rows) = (several(self.behind, "sample"), several(self.journal_behind, "row"));
        format!("as {}: {stands}, {samples} and {rows} of the journal behind", self.clinic)
    }

    /// What a person should know.
    pub(crate) fn worries(&self) -> impl Iterator<Item = String> {
        let late = (self.behind >= FAR_BEHIND).then(|| "it is catching up".to_owned());
        let stuck = self.trouble.as_ref().map(|why| format!("{why}. The ward goes on, and keeps all for it"));
        let gone = (self.gone > 0).then(|| {
            format!("about {} had been deleted here before it got them", several(self.gone, "record"))
        });
        stuck.or(late).into_iter().chain(gone).map(|worry| format!("the region's centre: {worry}"))
    }
}
