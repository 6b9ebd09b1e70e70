//! An old device that connects: who it is, why it is refused, and its session while it is a patient's.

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

/// A device never learns that something is wrong, and goes on. The journal hears the same of it so often.
const TOLD_AGAIN: Duration = Duration::from_secs(300);
/// Refused connections that are shown.
const REFUSALS: usize = 50;

/// Why a connection is refused, and what a person can do.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Refusal {
    #[error(
        "it does not speak the format of Pico boxes; wearables and patients have other ports, and clear JSON is not taken"
    )]
    Format,
    #[error("its key is unknown; put its line into a file of keys, then: gateway legacy import FILE")]
    UnknownKey,
    #[error("{0} has a sample key, which everybody knows; {SAMPLE_KEY_ADVICE}")]
    SampleKey(WearableName),
    #[error("{0} is sending from {1} already: a second device has its key, or somebody replays its records")]
    Second(WearableName, SocketAddr),
    #[error("{0} is one device more than [legacy] max_connections allows")]
    TooMany(WearableName),
}

impl LegacyService<'_> {
    /// Whose record begins with this block: each key decrypts it once.
    ///
    /// # Errors
    /// [`Refusal`] names the cause.
    pub fn identify_legacy(self, first: &Block) -> Result<(DeviceId, WearableName, Key), Refusal> {
        let known = Arc::clone(&self.watch_legacy().borrow());
        let mut keys = known.values().filter_map(|device| Some((device, device.key.as_ref()?)));
        let (device, key) = keys.find(|(_, key)| key.opens(first)).ok_or(Refusal::UnknownKey)?;
        if key.is_sample() && !self.legacy_state().allows_sample_keys {
            return Err(Refusal::SampleKey(device.name.clone()));
        }
        Ok((device.id, device.name.clone(), key.clone()))
    }

    /// `device`: whose key it had, if that was taken.
    pub fn refuse_legacy(self, source: SocketAddr, device: Option<DeviceId>, why: Refusal) {
        let (now, reason, client) = (self.ward.now(), why.to_string(), device.map(ClientId::Wearable));
        {
            if let (Refusal::Second(..), Some(device)) = (&why, device) {
                self.ward.state().devices.entry(device, now.mono).copies.refuse(now.mono);
            }
            let refused = &mut self.legacy_state().refused;
            let mut earlier = refused.iter().enumerate();
            match earlier.find(|(_, (_, from, known, _))| (*from, known) == (source.ip(), &why)) {
                Some((_, (at, ..))) if now.mono.since(*at) < TOLD_AGAIN => return,
                Some((place, _)) => drop(refused.remove(place)),
                None if refused.len() >= REFUSALS => drop(refused.remove(0)),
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

    /// How a device stands: from where it is connected, if it is, and what came.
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
                // Somebody has seen to it.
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
            let is_told = counts.refused > heard.counts.refused && is_due(&mut heard.bad_told, now);
            let before = std::mem::replace(&mut heard.source, source);
            heard.counts = counts;
            counts.last_refusal.zip(source.or(before)).filter(|_| is_told)
        };
        if let Some((why, source)) = bad {
            let reason = format!("a record of {name}: {why}; `gateway legacy list` counts them");
            let (source, client) = (source.to_string(), ClientId::Wearable(device));
            self.ward.sessions().refused_because(&source, Some(&client), &Fault::PeerLimit("record"), reason);
        }
    }

    /// Begins the session of a device that is connected; `None`: it is unassigned.
    ///
    /// # Errors
    /// [`Fault`] names the cause.
    pub async fn admit_legacy(
        self,
        device: DeviceId,
        name: &WearableName,
        source: SocketAddr,
    ) -> Result<Option<Feed>, Fault> {
        let Some(feed) = self.ward.inputs().attach(device, &source.to_string(), Cadence::UNTOLD).await?
        else {
            let now = self.ward.now().mono;
            if is_due(&mut self.legacy_state().heard.entry(device).or_default().waiting_told, now) {
                let step = LegacyStep::Waiting { source: source.to_string() };
                self.ward.happened(JournalEvent::Legacy { step, name: name.clone() });
            }
            return Ok(None);
        };
        self.legacy_state().heard.entry(device).or_default().waiting_told = None;
        Ok(Some(feed))
    }
}

/// Whether something is told now, which was last told then.
fn is_due(told: &mut Option<Monotonic>, now: Monotonic) -> bool {
    let is_due = told.is_none_or(|told| now.since(told) >= TOLD_AGAIN);
    if is_due {
        *told = Some(now);
    }
    is_due
}
