//! The gateway's status, backup and replication.

use std::time::Duration;

use gateway_model::{
    actor::By,
    errors::ErrorCode,
    event::rfc3339,
    request::{Handle, operations as op},
    view,
};
use host::exit::Stop;

use super::Reply;
use crate::{Api, LONGEST_WAIT};

impl Handle<op::Status> for Api {
    async fn handle(&self, _: op::Status, _: &By) -> Reply<view::Status> {
        self.ward.maintenance().measure_store().await;
        Ok(self.status(&self.ward.overview().paired().await?))
    }
}

impl Handle<op::Clinic> for Api {
    async fn handle(&self, op::Clinic { name, phone }: op::Clinic, by: &By) -> Reply<view::ClinicView> {
        if name.is_none() && phone.is_none() {
            return Ok(self.ward.admissions().clinic());
        }
        Ok(self.ward.admissions().name_clinic(name, phone, by).await?)
    }
}

impl Handle<op::TakeOver> for Api {
    async fn handle(&self, _: op::TakeOver, by: &By) -> Reply<String> {
        if self.ward.failover().replaced_since().is_none() {
            let message = "this is the gateway; no other copy has taken its place";
            return Err(ErrorCode::NotReplaced.error(message));
        }
        Ok(self.ward.failover().begin_life(by).await?)
    }
}

impl Handle<op::Stop> for Api {
    async fn handle(&self, _: op::Stop, by: &By) -> Reply<()> {
        self.stopping.send_replace(Some(by.clone()));
        Ok(())
    }
}

impl Handle<op::Backup> for Api {
    async fn handle(&self, op::Backup { copy, wait_ms }: op::Backup, _: &By) -> Reply<view::BackupView> {
        Ok(self.backup.wait(copy, Duration::from_millis(wait_ms).min(LONGEST_WAIT)).await)
    }
}

impl Handle<op::BackUp> for Api {
    async fn handle(&self, op::BackUp { folder }: op::BackUp, by: &By) -> Reply<u64> {
        let Some(folder) = folder else { return self.backup.ask().map_err(Stop::from) };
        Ok(self.backup.set_up(folder.into(), by).await?)
    }
}

impl Handle<op::Second> for Api {
    async fn handle(&self, _: op::Second, _: &By) -> Reply<Option<view::SecondView>> {
        Ok(self.ward.second_view())
    }
}

impl Handle<op::ReplacedSince> for Api {
    async fn handle(&self, _: op::ReplacedSince, _: &By) -> Reply<Option<String>> {
        Ok(self.ward.failover().replaced_since().map(rfc3339))
    }
}

impl Handle<op::AddSecond> for Api {
    async fn handle(&self, op: op::AddSecond, by: &By) -> Reply<Option<view::SecondView>> {
        gateway_replication::add(&self.ward, &self.primary, &op.address, &op.code, by).await
    }
}

impl Handle<op::RemoveSecond> for Api {
    async fn handle(&self, _: op::RemoveSecond, by: &By) -> Reply<bool> {
        gateway_replication::remove(&self.ward, &self.primary, by).await
    }
}

impl Handle<op::RecoveryKey> for Api {
    async fn handle(&self, op: op::RecoveryKey, by: &By) -> Reply<view::RecoveryKeyView> {
        Ok(self.backup.recovery_key(op.new, by).await?)
    }
}

impl Handle<op::ForgetRecoveryKey> for Api {
    async fn handle(&self, _: op::ForgetRecoveryKey, _: &By) -> Reply<()> {
        Ok(self.backup.forget_recovery_key().await?)
    }
}

impl Handle<op::Web> for Api {
    async fn handle(&self, op::Web { link, network }: op::Web, by: &By) -> Reply<view::PagesView> {
        self.open_pages(link, network, by).await
    }
}

impl Handle<op::Watch> for Api {
    async fn handle(&self, _: op::Watch, _: &By) -> Reply<()> {
        Ok(())
    }
}
