//! Checks the patient id in a monitor's messages against its assignment. Values with another id still raise alarms, but
//! stay out of the record until staff decide whose they are.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use gateway_model::{
    actor::Actor,
    errors::ErrorCode,
    journal::{Hl7Step, JournalEvent},
};
use gateway_store::hl7::{HeldSummary, HeldValues};
use hl7::{Bed, normalised_id};
use host::exit::ExitError;
use protocol::{
    cadence::Cadence,
    id::{DeviceId, PatientId},
    time::UnixMillis,
};

use super::{
    Peer,
    registry::Monitor,
    writer::{Row, Write},
};
use crate::{
    inputs::{Feed, Report},
    services::Hl7Service,
};

/// The maximum number of unconfirmed patient ids per monitor.
const MAX_HELD_IDS: usize = 16;
/// The maximum number of samples held for each unconfirmed patient id.
const MAX_HELD_SAMPLES: u64 = 100_000;
/// How long staff wait for one step of a decision to be stored.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Identity {
    /// The ids that count as the patient's besides their hospital number, and whether staff confirmed each.
    pub(super) accepted: Vec<(String, bool)>,
    pub(super) held: BTreeMap<String, HeldSummary>,
    /// Whether the monitor's last id was the patient's. It applies to messages without one.
    is_matching: bool,
}

impl Identity {
    pub(super) fn has_room(&self, id: Option<&String>) -> bool {
        id.is_none_or(|id| self.held.get(id).is_some_and(|held| held.count < MAX_HELD_SAMPLES))
    }

    pub(super) fn count(&mut self, id: &str, taken: UnixMillis) {
        if let Some(held) = self.held.get_mut(id) {
            *held = HeldSummary { since: held.since.min(taken), count: held.count + 1 };
        }
    }
}

impl Hl7Service<'_> {
    /// Returns the id under which a bed's values must be held, or `None` if they are the patient's.
    pub(super) fn check_identity(
        self,
        id: DeviceId,
        monitor: &mut Monitor,
        bed: &Bed,
        write: &mut Write,
    ) -> Option<String> {
        let (identity, patient) = (&mut monitor.identity, write.feed.patient());
        let Some(first) = bed.patient_ids.first() else {
            let latest = identity.held.iter().max_by_key(|(_, held)| held.since);
            return latest.filter(|_| !identity.is_matching).map(|(id, _)| id.clone());
        };
        let sent: Vec<_> = bed.patient_ids.iter().map(|id| normalised_id(id)).collect();
        let is_sent = |id: &str| sent.contains(&normalised_id(id));
        identity.is_matching = {
            let directory = &self.ward.state().directory;
            let names = |one: &PatientId| {
                is_sent(one.as_str()) || directory.hospital_number(one).is_some_and(is_sent)
            };
            let has_number = directory.hospital_number(patient).is_some();
            // Without a hospital number, nothing contradicts the first id, unless it is another patient's.
            let is_first = !has_number && identity.accepted.is_empty() && identity.held.is_empty();
            if is_first && (names(patient) || !directory.people().keys().any(names)) {
                identity.accepted.push((first.clone(), false));
                write.rows.push(Row::AcceptedId(first.clone(), false));
            }
            names(patient)
                || identity
                    .accepted
                    .iter()
                    .any(|(id, is_confirmed)| is_sent(id) && (*is_confirmed || !has_number))
        };
        if identity.is_matching {
            return None;
        }
        if identity.held.len() < MAX_HELD_IDS && !identity.held.contains_key(first) {
            identity.held.insert(first.clone(), HeldSummary { since: self.ward.now().wall, count: 0 });
            self.register(id, monitor);
        }
        Some(first.clone())
    }

    /// Decides whether the values that a patient's monitor sent with another id are theirs. If so, they enter the
    /// record. If not, they are deleted, and a monitor that still sends that id is unassigned.
    ///
    /// # Errors
    /// If no such values are held, or a write fails. Calling it again then completes the decision.
    pub async fn decide(
        self,
        name: &str,
        patient: &PatientId,
        other: &str,
        is_same: bool,
        by: &Actor,
    ) -> Result<(), ExitError> {
        let (id, _alone) = (self.find(name)?, self.ward.hl7_decisions.lock().await);
        let unknown = || {
            ErrorCode::Unknown
                .error("this patient's monitor has no values with that id. See: gateway hl7 list")
        };
        let found = self.registry().monitors.get(&id).and_then(|monitor| {
            let since = monitor.identity.held.get(other)?.since;
            Some((since, monitor.stored.name.clone(), monitor.peer.clone(), monitor.identity.is_matching))
        });
        let (since, name, peer, is_matching) = found.ok_or_else(unknown)?;
        let unheard = || {
            Arc::new(Peer {
                name: String::new(),
                cadence: Cadence::UNTOLD,
                is_authenticated: false,
                trusts_clock: false,
                takes_spot_checks: false,
            })
        };
        let session = self.session(id, "HL7", &peer.clone().unwrap_or_else(unheard)).await.ok().flatten();
        let (feed, _) = session.filter(|(feed, _)| feed.patient() == patient).ok_or_else(unknown)?;
        if is_same {
            self.registry().monitors.entry(id).and_modify(|monitor| {
                monitor.identity.accepted.push((other.into(), true));
                monitor.identity.is_matching = true;
            });
            self.commit(id, &feed, Vec::new(), Row::AcceptedId(other.into(), true)).await?;
            self.release(id, &feed, other).await?;
        } else {
            if !is_matching {
                self.ward
                    .pairing()
                    .revoke_wrong_patient(&id.to_string(), Some(patient.clone()), Some(since), by)
                    .await?;
            }
            // The right patient must get the cuff value that the monitor goes on repeating.
            self.registry().monitors.entry(id).and_modify(Monitor::forget_marks);
            self.commit(id, &feed, Vec::new(), Row::Decided(other.into(), i64::MAX)).await?;
        }
        let mut samples = 0;
        if let Some(monitor) = self.registry().monitors.get_mut(&id) {
            samples = monitor.identity.held.remove(other).map_or(0, |held| held.count);
            // A session that was opened only for this decision does not have the peer's interval.
            monitor
                .feed
                .take_if(|_| peer.is_none())
                .into_iter()
                .for_each(|feed| feed.close(crate::SessionEnd::Lost("the monitor has not sent yet".into())));
            self.register(id, monitor);
        }
        if is_same {
            self.ward.inputs().confirm_identity(id, patient);
        }
        let step = if is_same {
            Hl7Step::IdentityConfirmed { samples }
        } else {
            Hl7Step::IdentityRejected { samples }
        };
        Ok(self
            .ward
            .commit_event(JournalEvent::Hl7 { step, name, patient: patient.clone(), by: by.clone() })
            .await?)
    }

    /// Moves held values into the record. They have raised their alarms already.
    async fn release(self, id: DeviceId, feed: &Feed, other: &str) -> Result<(), ExitError> {
        loop {
            let wanted = other.to_owned();
            let held = self.ward.store.read(move |view| view.hl7_held(id, &wanted)).await?;
            let Some(&(last, _)) = held.last() else { return Ok(()) };
            let values = held.into_iter().map(|(_, values)| values).collect();
            self.commit(id, feed, values, Row::Decided(other.into(), last)).await?;
        }
    }

    /// Commits a change after the monitor's earlier messages.
    async fn commit(
        self,
        id: DeviceId,
        feed: &Feed,
        values: Vec<HeldValues>,
        row: Row,
    ) -> Result<(), ExitError> {
        let committed = self.registry().monitors.get_mut(&id).map(|monitor| {
            let number = |HeldValues { taken, simulated, quantities }| {
                feed.number(Report { taken, simulated, quantities })
            };
            let samples = values.into_iter().map(number).collect();
            self.enqueue(
                id,
                monitor,
                Write { feed: feed.clone(), samples, rows: vec![row], delay: Duration::ZERO },
            )
        });
        let stored = tokio::time::timeout(WRITE_TIMEOUT, async { committed?.await.ok() }).await;
        stored.ok().flatten().ok_or_else(|| {
            ErrorCode::Storage.error("the decision is not stored yet; check the disk, and try again")
        })
    }
}
