//! Handles alerts from the gateway. Each alert is stored before it is shown and before its receipt is sent.

use protocol::{
    alert::{Alert, NoReceipt, Receipt, Stage},
    error::Fault,
    group::Epoch,
    id::AlertId,
    message::FromClient,
};

use super::{Agent, AgentEvent, AlertNotice, Link, PairedClient, inbox::Verdict};
use crate::{
    store::{Binding, Store, StoredAlert},
    wording,
};

impl Agent {
    /// Handles an incoming alert: stores it, passes it to the user interface, then sends the receipt.
    pub(super) async fn handle_alert(
        &mut self,
        member: &mut PairedClient,
        link: &mut Link,
        alert: Alert,
        epoch: Option<Epoch>,
    ) -> Result<(), Fault> {
        let now = self.gateway_now();
        let id = alert.id();
        let repeated = match member.inbox.classify(&alert, epoch, now) {
            Verdict::New => false,
            Verdict::Repeated => true,
            Verdict::Refused(why) => {
                let reason = format!("A message sent at {} was {why}.", wording::local_time(alert.created()));
                self.emit(AgentEvent::AlertRefused { reason }).await;
                return link.say(&FromClient::NoReceipt(id, why));
            }
        };
        let kept = match member.inbox.get(id) {
            Some(kept) => kept.clone(),
            None => StoredAlert { alert, seen: now, stage: Stage::Decrypted, read: None },
        };
        let stored = member.inbox.is_stored(id) || self.store_alert(member, kept.clone()).await;
        member.inbox.put(kept.clone(), stored);
        let notice = AlertNotice { repeated, ..member.notice(&kept, now, epoch) };
        self.emit(AgentEvent::Alert(notice)).await;
        if !stored {
            // The alert was shown but not stored. Withhold the receipt so that the gateway resends it and storing is
            // retried.
            return link.say(&FromClient::NoReceipt(id, NoReceipt::NOT_KEPT));
        }
        self.send_receipt(member, link, id, Stage::Decrypted).await?;
        if kept.stage == Stage::Acknowledged {
            member.inbox.queue_receipt(id);
        } else if self.config.acknowledges {
            self.acknowledge(member, id).await;
        }
        self.send_pending_receipts(member, link).await
    }

    /// Marks an alert as read by the patient, and queues the read receipt once that is stored.
    pub(super) async fn acknowledge(&mut self, member: &mut PairedClient, id: AlertId) {
        let Some(kept) = member.inbox.get(id).filter(|kept| kept.stage == Stage::Decrypted) else { return };
        let read = Some(self.clock.now().wall);
        let kept = StoredAlert { stage: Stage::Acknowledged, read, ..kept.clone() };
        let stored = self.store_alert(member, kept.clone()).await;
        member.inbox.put(kept, stored);
        if stored {
            member.inbox.queue_receipt(id);
        }
        self.emit(AgentEvent::Acknowledged(id)).await;
    }

    /// Stores an alert and returns whether the write succeeded. A failure is reported but not fatal, because alerts
    /// must still be shown.
    pub(super) async fn store_alert(&self, member: &mut PairedClient, kept: StoredAlert) -> bool {
        let stored = member.with_store(move |store| store.keep_alert(&kept)).await;
        let fault = stored.err().map(|error| {
            format!(
                "This computer cannot store anything ({error}); no receipt is sent. Free some space, or make the disk \
                 writable."
            )
        });
        let is_stored = fault.is_none();
        self.report_storage_state(member, fault).await;
        is_stored
    }

    /// Retries failed alert writes once the disk is writable again.
    pub(super) async fn retry_pending_writes(&self, member: &mut PairedClient) {
        if member.stores || member.is_stalled() || member.with_store(Store::writable).await.is_err() {
            return;
        }
        for kept in member.inbox.unstored() {
            if !self.store_alert(member, kept.clone()).await {
                return;
            }
            if kept.stage == Stage::Acknowledged {
                member.inbox.queue_receipt(kept.alert.id());
            }
            member.inbox.put(kept, true);
        }
        self.report_storage_state(member, None).await;
    }

    /// Emits an event when alert storage starts failing or recovers, once per change.
    pub(super) async fn report_storage_state(&self, member: &mut PairedClient, fault: Option<String>) {
        if member.stores == fault.is_some() {
            member.stores = fault.is_none();
            self.emit(AgentEvent::Storage { fault }).await;
        }
    }

    pub(super) async fn send_pending_receipts(
        &self,
        member: &mut PairedClient,
        link: &mut Link,
    ) -> Result<(), Fault> {
        if !link.is_established() {
            return Ok(());
        }
        for id in member.inbox.pending_receipts() {
            self.send_receipt(member, link, id, Stage::Acknowledged).await?;
            member.inbox.mark_sent(id, self.clock.now().mono);
        }
        Ok(())
    }

    pub(super) async fn send_receipt(
        &self,
        member: &PairedClient,
        link: &mut Link,
        id: AlertId,
        stage: Stage,
    ) -> Result<(), Fault> {
        let Binding { patient, identity, gateway, .. } = &member.binding;
        if let (Some(kept), Some(key)) = (member.inbox.get(id), &identity.receipts) {
            let now = self.clock.now().wall;
            let receipt = Receipt::sign(&kept.alert, stage, now, patient, &gateway.alerts, key);
            link.say(&FromClient::Receipt(&receipt))?;
            self.emit(AgentEvent::Receipt { alert: id, stage }).await;
        }
        Ok(())
    }
}
