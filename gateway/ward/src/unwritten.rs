//! What the disk does not have yet: alerts that went out all the same, the receipts that came back, and who was revoked. Kept
//! here until it can be written; the store's answers are completed with it meanwhile.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use gateway_model::{
    actor::By,
    journal::{Happening, Step},
    storage::Unrecorded,
};
use gateway_store::{
    alerts::{AlertProgress, ReceiptOutcome, RecipientProgress},
    unrecorded::Left,
};
use protocol::{
    alert::{Alert, Receipt, Stage},
    id::{AlertId, ClientId, KeyId, PatientId},
    time::UnixMillis,
};
use tokio::{sync::watch, time::timeout};

/// Longest wait for the disk, of what must not wait for it.
pub(crate) const DISK_LIMIT: Duration = Duration::from_millis(400);

/// Waits for a write as long as the disk goes on committing: ten thousand receipts at once make a long queue, not a disk that fails.
/// `None`: nothing was committed for `DISK_LIMIT`.
pub(crate) async fn while_committing<T>(
    mut commits: watch::Receiver<()>,
    write: impl Future<Output = T>,
) -> Option<T> {
    let mut write = pin!(write);
    loop {
        commits.mark_unchanged();
        match timeout(DISK_LIMIT, &mut write).await {
            Ok(written) => return Some(written),
            Err(_) if commits.has_changed().unwrap_or(false) => {}
            Err(_) => return None,
        }
    }
}

/// Whose key was revoked, by whom and when.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Revoked {
    pub(crate) client: ClientId,
    pub(crate) patient: PatientId,
    pub(crate) key: KeyId,
    pub(crate) by: Option<By>,
    pub(crate) at: UnixMillis,
    pub(crate) is_lost: bool,
}

impl Revoked {
    pub(crate) fn happening(&self) -> Happening {
        Happening::Pairing {
            step: Step::Revoked {
                client: Some(self.client.clone()),
                by: self.by.clone(),
                lost: self.is_lost,
            },
            kind: self.client.kind(),
            patient: self.patient.clone(),
        }
    }
}

/// An alert, whom it is for, and who asked for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Raised {
    pub(crate) alert: Arc<Alert>,
    pub(crate) recipients: BTreeSet<PatientId>,
    /// Those whom it concerns and who have no computer.
    pub(crate) without: BTreeSet<PatientId>,
    pub(crate) by: Option<By>,
}

/// A receipt that came.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Received {
    pub(crate) receipt: Receipt,
    /// When it came.
    pub(crate) at: UnixMillis,
    /// What is told of it, and of those that it went further than before they were written.
    pub(crate) happenings: Vec<Happening>,
}

#[derive(Debug, Default)]
pub(crate) struct Unwritten {
    alerts: BTreeMap<AlertId, Raised>,
    /// The receipt that goes furthest, of each patient.
    receipts: BTreeMap<(AlertId, PatientId), Received>,
    revoked: Vec<Revoked>,
}

impl Unwritten {
    pub(crate) fn left(&self) -> Left {
        Left {
            unrecorded: Unrecorded { alerts: self.alerts.len(), receipts: self.receipts.len(), events: 0 },
            revoked: self.revoked.iter().map(|revoked| revoked.key).collect(),
            lost: self.revoked.iter().filter(|revoked| revoked.is_lost).map(|revoked| revoked.key).collect(),
        }
    }

    pub(crate) fn revoke(&mut self, revoked: Revoked) {
        self.revoked.push(revoked);
    }

    pub(crate) fn is_revoked(&self, client: &ClientId, key: KeyId) -> bool {
        self.revoked.iter().any(|revoked| revoked.client == *client && revoked.key == key)
    }

    /// The patients whose computers are out though the disk still has them.
    pub(crate) fn revoked_patients(&self) -> impl Iterator<Item = &PatientId> {
        self.revoked.iter().filter_map(|revoked| match &revoked.client {
            ClientId::Patient(patient) => Some(patient),
            ClientId::Wearable(_) => None,
        })
    }

    /// A client came with this key: an earlier one that was revoked is replaced.
    pub(crate) fn came(&mut self, client: &ClientId, key: KeyId) {
        self.revoked.retain(|revoked| revoked.client != *client || revoked.key == key);
    }

    pub(crate) fn revocations(&self) -> Vec<Revoked> {
        self.revoked.clone()
    }

    pub(crate) fn revocation_is_written(&mut self, written: &Revoked) {
        self.revoked.retain(|revoked| revoked != written);
    }

    pub(crate) fn keep(&mut self, raised: Raised) {
        self.alerts.insert(raised.alert.id(), raised);
    }

    pub(crate) fn alert(&self, id: AlertId) -> Option<&Raised> {
        self.alerts.get(&id)
    }

    /// The newest first.
    pub(crate) fn alerts(&self) -> impl DoubleEndedIterator<Item = &Raised> {
        self.alerts.values().rev()
    }

    /// Whether a receipt tells something new.
    pub(crate) fn receive(&mut self, patient: PatientId, mut received: Received) -> ReceiptOutcome {
        let key = (received.receipt.alert(), patient);
        let known = self.receipts.get(&key);
        if known.is_some_and(|known| known.receipt.stage() >= received.receipt.stage()) {
            return ReceiptOutcome::Repeated;
        }
        received.happenings.splice(0..0, known.into_iter().flat_map(|known| known.happenings.clone()));
        self.receipts.insert(key, received);
        ReceiptOutcome::New
    }

    /// Whether a patient need not get an alert any more: they have it, or it was called off.
    pub(crate) fn is_settled(&self, id: AlertId, patient: &PatientId) -> bool {
        self.receipts.contains_key(&(id, patient.clone())) || self.is_called_off(id)
    }

    pub(crate) fn is_called_off(&self, id: AlertId) -> bool {
        self.alerts.values().any(|later| later.alert.cancels() == Some(id))
    }

    /// Whether the disk lacks something of an alert.
    pub(crate) fn holds(&self, id: AlertId) -> bool {
        self.alerts.contains_key(&id) || self.receipts.keys().any(|(alert, _)| *alert == id)
    }

    /// Alerts for a patient who comes in.
    pub(crate) fn undelivered(&self, patient: &PatientId, now: UnixMillis) -> Vec<Arc<Alert>> {
        let is_due = |raised: &&Raised| raised.recipients.contains(patient) && raised.alert.expires() > now;
        self.alerts.values().filter(is_due).map(|raised| Arc::clone(&raised.alert)).collect()
    }

    /// How far an alert has come that the store does not know.
    pub(crate) fn progress(&self, id: AlertId) -> Option<AlertProgress> {
        let Raised { recipients, without, .. } = self.alerts.get(&id)?;
        let recipient = |patient: &PatientId| RecipientProgress {
            patient: patient.clone(),
            decrypted: None,
            acknowledged: None,
            is_paired: !without.contains(patient),
            had_computer: !without.contains(patient),
            last_seen: None,
        };
        Some(AlertProgress { recipients: recipients.union(without).map(recipient).collect() })
    }

    /// A copy that has an alert's receipts and nothing else.
    pub(crate) fn receipts_of(&self, id: AlertId) -> Self {
        let receipts = self.receipts.iter().filter(|((alert, _), _)| *alert == id);
        Self {
            receipts: receipts.map(|(key, received)| (key.clone(), received.clone())).collect(),
            ..Self::default()
        }
    }

    /// Adds what the store does not know of an alert's receipts.
    pub(crate) fn complete(&self, id: AlertId, progress: &mut AlertProgress) {
        for recipient in &mut progress.recipients {
            if let Some(Received { receipt, at, .. }) = self.receipts.get(&(id, recipient.patient.clone())) {
                recipient.decrypted.get_or_insert(*at);
                if receipt.stage() == Stage::Acknowledged {
                    recipient.acknowledged.get_or_insert(*at);
                }
            }
        }
    }

    /// Those whose alerts are written: to the store, a receipt of any other is nobody's.
    pub(crate) fn receipts(&self) -> Vec<(PatientId, Received)> {
        let due = self.receipts.iter().filter(|((alert, _), _)| !self.alerts.contains_key(alert));
        due.map(|((_, patient), received)| (patient.clone(), received.clone())).collect()
    }

    pub(crate) fn is_written(&mut self, id: AlertId) {
        self.alerts.remove(&id);
    }

    /// These are written; what has come since stays.
    pub(crate) fn are_written(&mut self, written: &[(PatientId, Received)]) {
        for (patient, received) in written {
            let key = (received.receipt.alert(), patient.clone());
            if self.receipts.get(&key) == Some(received) {
                self.receipts.remove(&key);
            }
        }
    }
}
