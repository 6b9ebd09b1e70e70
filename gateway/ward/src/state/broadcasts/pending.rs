//! Alerts that were sent before they could be stored, and their receipts. Reports add them to what the store knows.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use gateway_model::{actor::Actor, journal::JournalEvent, storage::Unrecorded};
use gateway_store::alerts::{AlertProgress, ReceiptOutcome, RecipientProgress};
use protocol::{
    alert::{Alert, Receipt, Stage},
    id::{AlertId, PatientId},
    time::UnixMillis,
};

/// An alert, whom it is for, and who asked for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Raised {
    pub(crate) alert: Arc<Alert>,
    pub(crate) recipients: BTreeSet<PatientId>,
    /// Those whom it concerns and who have no computer.
    pub(crate) without: BTreeSet<PatientId>,
    pub(crate) by: Option<Actor>,
}

/// A receipt that came.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Received {
    pub(crate) receipt: Receipt,
    /// When it came.
    pub(crate) at: UnixMillis,
    /// What is told of it, and of those that it went further than before they were written.
    pub(crate) happenings: Vec<JournalEvent>,
}

#[derive(Debug, Default)]
pub(crate) struct PendingAlerts {
    alerts: BTreeMap<AlertId, Raised>,
    /// The receipt that goes furthest, of each patient.
    receipts: BTreeMap<(AlertId, PatientId), Received>,
}

impl PendingAlerts {
    pub(crate) fn counts(&self) -> Unrecorded {
        Unrecorded { alerts: self.alerts.len(), receipts: self.receipts.len(), events: 0 }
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
