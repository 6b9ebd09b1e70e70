//! Handles alerts and probes. Each alert is stored before it is shown and before its receipt is sent.

use alloc::{borrow::ToOwned, string::String, vec::Vec};
use core::time::Duration;

use protocol::{
    alert::{Alert, Audience, NoReceipt, Priority, Receipt, Stage, UnverifiedAlert},
    group::Epoch,
    id::AlertId,
    time::UnixMillis,
};

use crate::{
    Client, Credentials, Message, Report, StorageRequest, StoredAlert,
    client::Step,
    inbox::{Inbox, Verdict},
    storage::Then,
};

/// An alert with the details that the user interface displays.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertNotice {
    pub id: AlertId,
    pub text: String,
    pub priority: Priority,
    /// When the alert was raised, by the gateway's clock.
    pub created: UnixMillis,
    /// The alert's age on arrival.
    pub age: Duration,
    /// The group key epoch of the broadcast, or `None` if the alert was sent directly in this patient's session.
    pub epoch: Option<Epoch>,
    /// Whether the alert's delivery was noticeably delayed.
    pub late: bool,
    /// Whether the alert is a duplicate, which must not be shown again.
    pub repeated: bool,
    /// Whether the patient has acknowledged the alert.
    pub acknowledged: bool,
    /// When the patient acknowledged the alert, by this computer's clock, if known.
    pub read: Option<UnixMillis>,
    /// Whether a later alert cancelled this one.
    pub cancelled: bool,
    /// The earlier alert that this one cancels, if any.
    pub cancels: Option<AlertId>,
}

impl AlertNotice {
    /// Whether the alert was sent as an emergency, even if since read or cancelled.
    #[must_use]
    pub fn is_emergency(&self) -> bool {
        self.priority == Priority::High && self.cancels.is_none()
    }

    /// Whether the alert is unread and not cancelled. A cancelled alert is shown with its cancellation instead.
    #[must_use]
    pub const fn is_new(&self) -> bool {
        !self.acknowledged && !self.cancelled
    }

    /// Whether the alert fills the screen until confirmed. Emergency alerts do, and so do their cancellations, because
    /// the patient may be acting on the alert. `cancelled` is the alert that this one cancels.
    #[must_use]
    pub fn takes_screen(&self, cancelled: Option<&Self>) -> bool {
        self.is_new() && (self.is_emergency() || cancelled.is_some_and(Self::is_emergency))
    }
}

/// An accepted alert on its way to storage.
#[derive(Debug)]
pub(crate) struct Arrival {
    kept: StoredAlert,
    notice: AlertNotice,
}

impl Client {
    /// The alerts within the retention period, oldest first.
    #[must_use]
    pub fn alerts(&self) -> Vec<AlertNotice> {
        self.inbox.iter().map(|kept| self.notice(kept, kept.seen, None)).collect()
    }

    pub(crate) fn handle_pushed(&mut self, encoded: &[u8]) {
        let key = &self.credentials.gateway.alerts;
        let alert = UnverifiedAlert::decode(encoded).ok().and_then(|alert| alert.verify(key).ok());
        if let Some(alert) = alert.filter(|alert| alert.audience() != Audience::Drill) {
            self.handle_alert(alert, None);
        }
    }

    pub(crate) fn handle_alert(&mut self, alert: Alert, epoch: Option<Epoch>) {
        let (now, id) = (self.clock.at(self.now.mono), alert.id());
        let repeated = match self.inbox.classify(&alert, epoch, now) {
            Verdict::New => false,
            Verdict::Repeated => true,
            Verdict::Refused(why) => {
                self.show(Report::AlertOutdated { created: alert.created(), why });
                return self.send(Message::NoReceipt(id, why));
            }
        };
        let kept = match self.inbox.get(id) {
            Some(kept) => kept.clone(),
            None => StoredAlert { alert, seen: now, stage: Stage::Decrypted, read: None },
        };
        let arrival = Arrival { notice: AlertNotice { repeated, ..self.notice(&kept, now, epoch) }, kept };
        if self.inbox.is_stored(id) {
            self.deliver(arrival, true);
        } else {
            self.store(StorageRequest::Alert(arrival.kept.clone()), Then::Deliver(arrival));
        }
    }

    /// Shows an alert even if storing it failed, and then answers the gateway.
    pub(crate) fn deliver(&mut self, Arrival { kept, notice }: Arrival, is_stored: bool) {
        let id = notice.id;
        self.inbox.record(kept, is_stored);
        self.show(Report::Alert(notice));
        if !is_stored {
            // Withhold the receipt, so that the gateway resends the alert and storing is retried.
            return self.send(Message::NoReceipt(id, NoReceipt::NOT_KEPT));
        }
        self.send_receipt(id, Stage::Decrypted);
        if self.options.acknowledges {
            self.acknowledge(id);
        }
    }

    /// Marks an alert as read by the patient. The read receipt follows once that is stored.
    pub(crate) fn acknowledge(&mut self, id: AlertId) {
        let Some(kept) = self.inbox.get(id).filter(|kept| kept.stage == Stage::Decrypted) else { return };
        let kept = StoredAlert { stage: Stage::Acknowledged, read: Some(self.now.wall), ..kept.clone() };
        self.store(StorageRequest::Alert(kept.clone()), Then::MarkRead(kept));
    }

    pub(crate) fn mark_read(&mut self, kept: StoredAlert, is_stored: bool) {
        self.show(Report::Acknowledged(kept.alert.id()));
        self.inbox.record(kept, is_stored);
    }

    /// Sends the queued read receipts if there is a session, and returns whether it sent any.
    pub(crate) fn send_read_receipts(&mut self) -> bool {
        if !self.connection.is_online() {
            return false;
        }
        let pending = self.inbox.pending_receipts();
        for &id in &pending {
            self.send_receipt(id, Stage::Acknowledged);
            self.steps.push_back(Step::ReceiptSent(id));
        }
        !pending.is_empty()
    }

    fn send_receipt(&mut self, id: AlertId, stage: Stage) {
        if let Some(receipt) = self.inbox.get(id).and_then(|kept| self.sign(&kept.alert, stage)) {
            self.send(Message::Receipt(receipt));
            self.show(Report::Receipt { alert: id, stage });
        }
    }

    /// Handles a probe, with which the gateway tests alert delivery. It gets a receipt like an alert, but is never shown
    /// or stored.
    pub(crate) fn handle_probe(&mut self, probe: Alert) {
        if self.storage.is_failing || probe.priority() < Priority::High {
            self.answer_probe(&probe, !self.storage.is_failing);
        } else {
            // A test broadcast (high priority) also checks that storage works.
            self.store(StorageRequest::Check, Then::AnswerProbe(probe));
        }
    }

    pub(crate) fn answer_probe(&mut self, probe: &Alert, can_store: bool) {
        self.send(match can_store.then(|| self.sign(probe, Stage::Decrypted)).flatten() {
            Some(receipt) => Message::Receipt(receipt),
            None => Message::NoReceipt(probe.id(), NoReceipt::NOT_KEPT),
        });
    }

    fn sign(&self, alert: &Alert, stage: Stage) -> Option<Receipt> {
        let Credentials { patient, identity, gateway, .. } = &self.credentials;
        Some(Receipt::sign(
            alert,
            stage,
            self.now.wall,
            patient,
            &gateway.alerts,
            identity.receipts.as_ref()?,
        ))
    }

    pub(crate) fn notice(&self, kept: &StoredAlert, now: UnixMillis, epoch: Option<Epoch>) -> AlertNotice {
        let alert = &kept.alert;
        let age = now.since(alert.created());
        AlertNotice {
            id: alert.id(),
            text: alert.text().to_owned(),
            priority: alert.priority(),
            created: alert.created(),
            age,
            epoch,
            late: Inbox::is_late(age),
            repeated: false,
            acknowledged: kept.stage == Stage::Acknowledged,
            read: kept.read,
            cancelled: self.inbox.is_cancelled(alert.id()),
            cancels: alert.cancels(),
        }
    }
}
