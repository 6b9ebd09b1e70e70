//! Alerts of the pinned gateway: kept before they are shown, and receipted once they are kept.

use protocol::{
    alert::{Alert, NoReceipt, Receipt, Stage},
    error::Fault,
    group::Epoch,
    id::AlertId,
    message::FromClient,
};

use super::{Agent, AgentEvent, AlertNotice, Link, Member, inbox::Verdict};
use crate::{
    store::{Binding, KeptAlert, Store},
    wording,
};

impl Agent {
    /// An alert of the pinned gateway: kept, then told, then receipted.
    pub(super) async fn take(
        &mut self,
        member: &mut Member,
        link: &mut Link,
        alert: Alert,
        epoch: Option<Epoch>,
    ) -> Result<(), Fault> {
        let now = self.gateway_now();
        let id = alert.id();
        let repeated = match member.inbox.judge(&alert, epoch, now) {
            Verdict::New => false,
            Verdict::Repeated => true,
            Verdict::Refused(why) => {
                let reason = format!("A message of {} is {why}.", wording::local_time(alert.created()));
                self.tell(AgentEvent::AlertRefused { reason }).await;
                return link.say(&FromClient::NoReceipt(id, why));
            }
        };
        let kept = match member.inbox.get(id) {
            Some(kept) => kept.clone(),
            None => KeptAlert { alert, seen: now, stage: Stage::Decrypted, read: None },
        };
        let stored = member.inbox.is_stored(id) || self.keep(member, kept.clone()).await;
        member.inbox.put(kept.clone(), stored);
        let notice = AlertNotice { repeated, ..member.notice(&kept, now, epoch) };
        self.tell(AgentEvent::Alert(notice)).await;
        if !stored {
            // It is shown all the same. Without a receipt the gateway will send it again, and it is kept then.
            return link.say(&FromClient::NoReceipt(id, NoReceipt::NOT_KEPT));
        }
        self.say_receipt(member, link, id, Stage::Decrypted).await?;
        if kept.stage == Stage::Acknowledged {
            member.inbox.owe(id);
        } else if self.config.acknowledges {
            self.acknowledge(member, id).await;
        }
        self.say_owed(member, link).await
    }

    /// A person has read it. The receipt is owed once that is kept.
    pub(super) async fn acknowledge(&mut self, member: &mut Member, id: AlertId) {
        let Some(kept) = member.inbox.get(id).filter(|kept| kept.stage == Stage::Decrypted) else { return };
        let read = Some(self.clock.now().wall);
        let kept = KeptAlert { stage: Stage::Acknowledged, read, ..kept.clone() };
        let stored = self.keep(member, kept.clone()).await;
        member.inbox.put(kept, stored);
        if stored {
            member.inbox.owe(id);
        }
        self.tell(AgentEvent::Acknowledged(id)).await;
    }

    /// Whether the alert is on the disk now. A disk that takes nothing is said, not fatal: alerts must be seen.
    pub(super) async fn keep(&self, member: &mut Member, kept: KeptAlert) -> bool {
        let stored = member.with_store(move |store| store.keep_alert(&kept)).await;
        let fault = stored.err().map(|error| {
            format!(
                "This computer cannot store anything ({error}); no receipt is sent. Free some space, or make the disk \
                 writable."
            )
        });
        let is_stored = fault.is_none();
        self.tell_storage(member, fault).await;
        is_stored
    }

    /// Keeps what the disk did not take before, as soon as it does.
    pub(super) async fn keep_again(&self, member: &mut Member) {
        if member.stores || member.is_stalled() || member.with_store(Store::writable).await.is_err() {
            return;
        }
        for kept in member.inbox.unstored() {
            if !self.keep(member, kept.clone()).await {
                return;
            }
            if kept.stage == Stage::Acknowledged {
                member.inbox.owe(kept.alert.id());
            }
            member.inbox.put(kept, true);
        }
        self.tell_storage(member, None).await;
    }

    /// Says it once when alerts can be kept no more, and once when they can again.
    pub(super) async fn tell_storage(&self, member: &mut Member, fault: Option<String>) {
        if member.stores == fault.is_some() {
            member.stores = fault.is_none();
            self.tell(AgentEvent::Storage { fault }).await;
        }
    }

    pub(super) async fn say_owed(&self, member: &mut Member, link: &mut Link) -> Result<(), Fault> {
        if !link.is_established() {
            return Ok(());
        }
        for id in member.inbox.owed() {
            self.say_receipt(member, link, id, Stage::Acknowledged).await?;
            member.inbox.said(id, self.clock.now().mono);
        }
        Ok(())
    }

    pub(super) async fn say_receipt(
        &self,
        member: &Member,
        link: &mut Link,
        id: AlertId,
        stage: Stage,
    ) -> Result<(), Fault> {
        let Binding { patient, identity, gateway, .. } = &member.binding;
        if let (Some(kept), Some(key)) = (member.inbox.get(id), &identity.receipts) {
            let now = self.clock.now().wall;
            let receipt = Receipt::sign(&kept.alert, stage, now, patient, &gateway.alerts, key);
            link.say(&FromClient::Receipt(&receipt))?;
            self.tell(AgentEvent::Receipt { alert: id, stage }).await;
        }
        Ok(())
    }
}
