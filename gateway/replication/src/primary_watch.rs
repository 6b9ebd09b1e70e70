//! What a replica knows about an outage of its primary.

use std::{sync::Arc, time::Duration};

use gateway_model::{configuration::ServiceSettings, view::ChannelKind};
use gateway_store::{StoreError, channels::Contact};
use host::lock;
use protocol::{id::DoctorId, time::Now};

use crate::replica::Follower;

/// How long an open connection may be silent. One large message can take seconds on a slow link.
const CONNECTED_SILENCE: Duration = Duration::from_secs(10);
/// How long a notification waits for the replica's disk.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Adds a failing notification server to the list of what a replica lacks, or removes it.
pub(crate) fn set_channel_failure(lacks: &mut Vec<String>, is_failing: bool) {
    let text = "access to a notification server (see the replica's log)";
    lacks.retain(|other| other != text);
    lacks.extend(is_failing.then(|| text.to_owned()));
}

/// A handle to a running replica.
#[derive(Debug, Clone)]
pub struct PrimaryWatch(pub(crate) Arc<Follower>);

impl PrimaryWatch {
    pub fn id(&self) -> &DoctorId {
        &self.0.doctor
    }

    pub fn now(&self) -> Now {
        self.0.clock.now()
    }

    /// How long the primary has been silent. `None` if it responds, or if this replica has no primary.
    pub fn silence(&self) -> Option<Duration> {
        self.0.view().trouble?;
        let link = self.0.link_state();
        Some(self.now().mono.since(link.heard))
            .filter(|silence| !link.is_connected || *silence >= CONNECTED_SILENCE)
    }

    /// Records a notification server's latest result. Both servers' status shows a failure.
    pub fn report_channel(&self, channel: &str, error: Option<&str>) {
        self.0.report_channel(channel, error);
    }

    /// Forgets the failures of notification servers, after their settings have changed.
    pub fn clear_channels(&self) {
        self.0.link_state().failing_channels.clear();
    }

    /// Reads the notification servers that were set up in the web interface, like [`Self::contacts`].
    pub async fn services(&self) -> Option<Vec<ServiceSettings>> {
        self.contacts(Vec::new()).await.ok()?;
        lock(&self.0.services).clone()
    }

    /// Reads whom to notify on channels of these `kinds`. If the disk fails or stalls, uses the staff as last read.
    ///
    /// # Errors
    /// If the staff could never be read, or the replica is failing over or shutting down.
    pub async fn contacts(&self, kinds: Vec<ChannelKind>) -> Result<Vec<Contact>, StoreError> {
        let follower = Arc::clone(&self.0);
        let read = tokio::task::spawn_blocking(move || follower.read_staff());
        let error = match tokio::time::timeout(READ_TIMEOUT, read).await {
            Ok(Ok(Err(StoreError::Closed))) => return Err(StoreError::Closed),
            Ok(Ok(Err(error))) => error,
            _ => StoreError::Closed,
        };
        lock(&self.0.staff).as_mut().map(|staff| staff.outage_contacts(&kinds, self.now())).ok_or(error)
    }
}
