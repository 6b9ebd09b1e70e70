//! Legacy device connections: identifies the device, records refusals, and opens a session if it has a patient.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use gateway_model::{
    event::rfc3339,
    journal::{JournalEvent, LegacyStep},
    view::{RefusalView, SAMPLE_KEY_ADVICE},
};
use pico::{Block, Key};
use protocol::{
    cadence::Cadence,
    error::Fault,
    id::{ClientId, DeviceId, WearableName},
    time::Monotonic,
};
use thiserror::Error;

use super::Counts;
use crate::{inputs::Feed, services::LegacyService};

/// Minimum interval between journal events for the same problem. Legacy devices receive no error replies, so they
/// repeat a fault indefinitely.
const REPEAT_LOG_INTERVAL: Duration = Duration::from_secs(300);
/// Maximum number of refused connections shown in the status.
const MAX_REFUSALS: usize = 50;

/// The reason for refusing a legacy device's connection, with advice for the administrator.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Refusal {
    #[error(
        "the data is not in the Pico device format; wearables and patient apps use other ports, and unencrypted JSON is not accepted"
    )]
    Format,
    #[error("the device's key is unknown; add it to a key file, then: gateway legacy import FILE")]
    UnknownKey,
    #[error("{0} has a sample key, which is publicly known; {SAMPLE_KEY_ADVICE}")]
    SampleKey(WearableName),
    #[error(
        "{0} is sending from {1} already: a second device has its key, or its records are being replayed"
    )]
    Second(WearableName, SocketAddr),
    #[error("{0} would exceed the limit set by [legacy] max_connections")]
    TooMany(WearableName),
}

impl LegacyService<'_> {
    /// Identifies a legacy device by trying each known key on the first block of its record.
    ///
    /// # Errors
    /// See [`Refusal`] for the possible causes.
    pub fn identify_legacy(self, first: &Block) -> Result<(DeviceId, WearableName, Key), Refusal> {
        let known = Arc::clone(&self.watch_legacy().borrow());
        let mut keys = known.values().filter_map(|device| Some((device, device.key.as_ref()?)));
        let (device, key) = keys.find(|(_, key)| key.opens(first)).ok_or(Refusal::UnknownKey)?;
        if key.is_sample() && !self.legacy_state().allows_sample_keys {
            return Err(Refusal::SampleKey(device.name.clone()));
        }
        Ok((device.id, device.name.clone(), key.clone()))
    }

    /// Records a refused legacy connection. `device` is set if the connection's key was accepted.
    pub fn refuse_legacy(self, source: SocketAddr, device: Option<DeviceId>, why: Refusal) {
        let (now, reason, client) = (self.ward.now(), why.to_string(), device.map(ClientId::Wearable));
        {
            if let (Refusal::Second(..), Some(device)) = (&why, device) {
                self.ward.state().devices.entry(device, now.mono).copies.refuse(now.mono);
            }
            let refused = &mut self.legacy_state().refused;
            let mut earlier = refused.iter().enumerate();
            match earlier.find(|(_, (_, from, known, _))| (*from, known) == (source.ip(), &why)) {
                Some((_, (at, ..))) if now.mono.since(*at) < REPEAT_LOG_INTERVAL => return,
                Some((place, _)) => drop(refused.remove(place)),
                None if refused.len() >= MAX_REFUSALS => drop(refused.remove(0)),
                None => {}
            }
            let view = RefusalView {
                time: rfc3339(now.wall),
                source: source.to_string(),
                client: device.map(|device| device.to_string()).unwrap_or_default(),
                reason: reason.clone(),
            };
            refused.push((now.mono, source.ip(), why, view));
        }
        let source = source.to_string();
        self.ward.sessions().refused_because(&source, client.as_ref(), &Fault::DeniedUnknown, reason);
    }

    /// Updates a legacy device's record counters and source address (`None` if disconnected).
    pub fn update_legacy_counters(
        self,
        device: DeviceId,
        name: &WearableName,
        source: Option<SocketAddr>,
        counts: Counts,
    ) {
        let now = self.ward.now().mono;
        let bad = {
            let legacy = &mut *self.legacy_state();
            let heard = legacy.heard.entry(device).or_default();
            if let Some(source) = source.filter(|_| heard.source.is_none()) {
                // The device has connected successfully, so clear earlier refusals from its address, except
                // duplicate-key warnings.
                legacy
                    .refused
                    .retain(|(_, from, why, _)| *from != source.ip() || matches!(why, Refusal::Second(..)));
            }
            if counts.records > heard.counts.records {
                heard.refused_before_good = counts.refused;
            }
            if counts.replayed > heard.counts.replayed {
                self.ward.state().devices.entry(device, now).replayed_at = Some(now);
            }
            let should_report =
                counts.refused > heard.counts.refused && is_due(&mut heard.invalid_logged_at, now);
            let before = std::mem::replace(&mut heard.source, source);
            heard.counts = counts;
            counts.last_refusal.zip(source.or(before)).filter(|_| should_report)
        };
        if let Some((why, source)) = bad {
            let reason = format!("a record of {name}: {why}; `gateway legacy list` counts them");
            let (source, client) = (source.to_string(), ClientId::Wearable(device));
            self.ward.sessions().refused_because(&source, Some(&client), &Fault::PeerLimit("record"), reason);
        }
    }

    /// Opens a session for a connected legacy device. Returns `None` if the device is unassigned.
    ///
    /// # Errors
    /// See [`Fault`] for the possible causes.
    pub async fn admit_legacy(
        self,
        device: DeviceId,
        name: &WearableName,
        source: SocketAddr,
    ) -> Result<Option<Feed>, Fault> {
        let Some(feed) = self.ward.inputs().attach(device, &source.to_string(), Cadence::UNTOLD).await?
        else {
            let now = self.ward.now().mono;
            if is_due(&mut self.legacy_state().heard.entry(device).or_default().waiting_logged_at, now) {
                let step = LegacyStep::Waiting { source: source.to_string() };
                self.ward.log_event(JournalEvent::Legacy { step, name: name.clone() });
            }
            return Ok(None);
        };
        self.legacy_state().heard.entry(device).or_default().waiting_logged_at = None;
        Ok(Some(feed))
    }
}

/// Whether enough time has passed to log a repeated problem again. If so, updates its last-logged time.
fn is_due(reported_at: &mut Option<Monotonic>, now: Monotonic) -> bool {
    let is_due = reported_at.is_none_or(|reported_at| now.since(reported_at) >= REPEAT_LOG_INTERVAL);
    if is_due {
        *reported_at = Some(now);
    }
    is_due
}
