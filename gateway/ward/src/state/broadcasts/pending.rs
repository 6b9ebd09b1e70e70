//! Alerts that were sent before they could be stored, and their receipts. Delivery reports merge them with the stored
//! data.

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

/// An alert with its recipients and sender.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RaisedAlert {
    pub(crate) alert: Arc<Alert>,
    pub(crate) recipients: BTreeSet<PatientId>,
    /// Addressed patients who have no paired computer.
    pub(crate) without: BTreeSet<PatientId>,
    pub(crate) by: Option<Actor>,
}

/// A receipt received from a patient client.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ReceivedReceipt {
    pub(crate) receipt: Receipt,
    /// When the receipt arrived.
    pub(crate) at: UnixMillis,
    /// The journal events for this receipt and for any unstored earlier-stage receipt that it replaced.
    pub(crate) journal_events: Vec<JournalEvent>,
}

#[derive(Debug, Default)]
pub(crate) struct PendingAlerts {
    alerts: BTreeMap<AlertId, RaisedAlert>,
    /// The most advanced unstored receipt for each alert and patient.
    receipts: BTreeMap<(AlertId, PatientId), ReceivedReceipt>,
}

impl PendingAlerts {
    pub(crate) fn counts(&self) -> Unrecorded {
        Unrecorded { alerts: self.alerts.len(), receipts: self.receipts.len(), events: 0 }
    }

    pub(crate) fn insert(&mut self, raised: RaisedAlert) {
        self.alerts.insert(raised.alert.id(), raised);
    }

    pub(crate) fn alert(&self, id: AlertId) -> Option<&RaisedAlert> {
        self.alerts.get(&id)
    }

    /// The unstored alerts, newest first.
    pub(crate) fn alerts(&self) -> impl DoubleEndedIterator<Item = &RaisedAlert> {
        self.alerts.values().rev()
    }

    /// Queues a receipt for storage and returns whether it is new or a duplicate.
    pub(crate) fn receive(&mut self, patient: PatientId, mut received: ReceivedReceipt) -> ReceiptOutcome {
        let key = (received.receipt.alert(), patient);
        let known = self.receipts.get(&key);
        if known.is_some_and(|known| known.receipt.stage() >= received.receipt.stage()) {
            return ReceiptOutcome::Repeated;
        }
        received
            .journal_events
            .splice(0..0, known.into_iter().flat_map(|known| known.journal_events.clone()));
        self.receipts.insert(key, received);
        ReceiptOutcome::New
    }

    /// Whether an alert no longer needs sending to a patient, because they received it or it was cancelled.
    pub(crate) fn is_settled(&self, id: AlertId, patient: &PatientId) -> bool {
        self.receipts.contains_key(&(id, patient.clone())) || self.is_cancelled(id)
    }

    pub(crate) fn is_cancelled(&self, id: AlertId) -> bool {
        self.alerts.values().any(|later| later.alert.cancels() == Some(id))
    }

    /// Whether an alert or any of its receipts is still waiting to be stored.
    pub(crate) fn holds(&self, id: AlertId) -> bool {
        self.alerts.contains_key(&id) || self.receipts.keys().any(|(alert, _)| *alert == id)
    }

    /// Returns the unstored, unexpired alerts to send to a patient who has just connected.
    pub(crate) fn undelivered(&self, patient: &PatientId, now: UnixMillis) -> Vec<Arc<Alert>> {
        let is_due =
            |raised: &&RaisedAlert| raised.recipients.contains(patient) && raised.alert.expires() > now;
        self.alerts.values().filter(is_due).map(|raised| Arc::clone(&raised.alert)).collect()
    }

    /// Builds the delivery progress of an alert that has not been stored yet.
    pub(crate) fn progress(&self, id: AlertId) -> Option<AlertProgress> {
        let RaisedAlert { recipients, without, .. } = self.alerts.get(&id)?;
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

    /// Returns a copy containing only one alert's pending receipts.
    pub(crate) fn receipts_of(&self, id: AlertId) -> Self {
        let receipts = self.receipts.iter().filter(|((alert, _), _)| *alert == id);
        Self {
            receipts: receipts.map(|(key, received)| (key.clone(), received.clone())).collect(),
            ..Self::default()
        }
    }

    /// Adds an alert's unstored receipts to its delivery progress.
    pub(crate) fn complete(&self, id: AlertId, progress: &mut AlertProgress) {
        for recipient in &mut progress.recipients {
            if let Some(ReceivedReceipt { receipt, at, .. }) =
                self.receipts.get(&(id, recipient.patient.clone()))
            {
                recipient.decrypted.get_or_insert(*at);
                if receipt.stage() == Stage::Acknowledged {
                    recipient.acknowledged.get_or_insert(*at);
                }
            }
        }
    }

    /// Returns the pending receipts whose alerts are stored. The store would reject the others as unknown.
    pub(crate) fn receipts(&self) -> Vec<(PatientId, ReceivedReceipt)> {
        let due = self.receipts.iter().filter(|((alert, _), _)| !self.alerts.contains_key(alert));
        due.map(|((_, patient), received)| (patient.clone(), received.clone())).collect()
    }

    pub(crate) fn mark_alert_stored(&mut self, id: AlertId) {
        self.alerts.remove(&id);
    }

    /// Removes receipts that have been stored, retaining any newer ones that arrived during the write.
    pub(crate) fn mark_receipts_stored(&mut self, written: &[(PatientId, ReceivedReceipt)]) {
        for (patient, received) in written {
            let key = (received.receipt.alert(), patient.clone());
            if self.receipts.get(&key) == Some(received) {
                self.receipts.remove(&key);
            }
        }
    }
}
