//! API handlers for the gateway's status, backup and replication.

use std::time::Duration;

use gateway_model::{
    actor::Actor,
    errors::ErrorCode,
    event::rfc3339,
    request::{Handle, operations as op},
    view,
};
use tokio::time::timeout;

use super::Reply;
use crate::{Api, LONGEST_WAIT, WebListenerState};

/// How long to wait for the web server to change its listening address.
const REBIND_TIMEOUT: Duration = Duration::from_secs(5);

impl Handle<op::Status> for Api {
    async fn handle(&self, _: op::Status, _: &Actor) -> Reply<view::Status> {
        self.ward.maintenance().measure_store().await;
        Ok(self.status(&self.ward.overview().paired().await?))
    }
}

impl Handle<op::ReportAudible> for Api {
    async fn handle(&self, _: op::ReportAudible, by: &Actor) -> Reply<()> {
        self.report_audible(by);
        Ok(())
    }
}

impl Handle<op::Clinic> for Api {
    async fn handle(&self, op::Clinic { name, phone }: op::Clinic, by: &Actor) -> Reply<view::ClinicView> {
        if name.is_none() && phone.is_none() {
            return Ok(self.ward.admissions().clinic());
        }
        Ok(self.ward.admissions().name_clinic(name, phone, by).await?)
    }
}

impl Handle<op::TakeOver> for Api {
    async fn handle(&self, _: op::TakeOver, by: &Actor) -> Reply<String> {
        if self.ward.failover().replaced_since().is_none() {
            let message = "this gateway is already the primary; no other copy has superseded it";
            return Err(ErrorCode::NotReplaced.error(message));
        }
        Ok(self.ward.failover().begin_life(by).await?)
    }
}

impl Handle<op::Stop> for Api {
    async fn handle(&self, _: op::Stop, by: &Actor) -> Reply<()> {
        self.stopping.send_replace(Some(by.clone()));
        Ok(())
    }
}

impl Handle<op::Backup> for Api {
    async fn handle(&self, op::Backup { copy, wait_ms }: op::Backup, _: &Actor) -> Reply<view::BackupView> {
        Ok(self.backup.wait(copy, Duration::from_millis(wait_ms).min(LONGEST_WAIT)).await)
    }
}

impl Handle<op::BackUp> for Api {
    async fn handle(&self, op::BackUp { folder }: op::BackUp, by: &Actor) -> Reply<u64> {
        let Some(folder) = folder else { return Ok(self.backup.ask()?) };
        Ok(self.backup.set_up(folder.into(), by).await?)
    }
}

impl Handle<op::Second> for Api {
    async fn handle(&self, _: op::Second, _: &Actor) -> Reply<Option<view::ReplicaView>> {
        Ok(self.ward.replica_view())
    }
}

impl Handle<op::ReplacedSince> for Api {
    async fn handle(&self, _: op::ReplacedSince, _: &Actor) -> Reply<Option<String>> {
        Ok(self.ward.failover().replaced_since().map(rfc3339))
    }
}

impl Handle<op::AddSecond> for Api {
    async fn handle(&self, op: op::AddSecond, by: &Actor) -> Reply<Option<view::ReplicaView>> {
        gateway_replication::add(&self.ward, &self.primary, &op.address, &op.code, by).await
    }
}

impl Handle<op::RemoveSecond> for Api {
    async fn handle(&self, _: op::RemoveSecond, by: &Actor) -> Reply<bool> {
        gateway_replication::remove(&self.ward, &self.primary, by).await
    }
}

impl Handle<op::RecoveryKey> for Api {
    async fn handle(&self, op: op::RecoveryKey, by: &Actor) -> Reply<view::RecoveryKeyView> {
        Ok(self.backup.recovery_key(op.new, by).await?)
    }
}

impl Handle<op::ForgetRecoveryKey> for Api {
    async fn handle(&self, _: op::ForgetRecoveryKey, _: &Actor) -> Reply<()> {
        Ok(self.backup.forget_recovery_key().await?)
    }
}

impl Handle<op::Web> for Api {
    async fn handle(&self, op::Web { link, network }: op::Web, by: &Actor) -> Reply<view::WebInterfaceView> {
        let off = || {
            ErrorCode::WebOff.error("the web interface is off; start the gateway with --web 127.0.0.1:8443")
        };
        self.web_listener().borrow().listen.ok_or_else(off)?;
        if let Some(network) = network {
            self.ward.admissions().let_network_in(network, by).await?;
            let mut served = self.web_listener().subscribe();
            self.web_listener().send_modify(|served| served.wants_network = network);
            let is_done = |served: &WebListenerState| {
                served.listen.is_some_and(|listen| listen.ip().is_loopback() != network)
            };
            if timeout(REBIND_TIMEOUT, served.wait_for(is_done)).await.is_err() {
                let message =
                    "the web interface's address did not change; see the gateway's log for the cause";
                return Err(ErrorCode::WebAddress.error(message));
            }
        }
        let served = self.web_listener().borrow().clone();
        let url = served.url().ok_or_else(off)?;
        let link = link.then(|| self.browsers.make_link(&by.to_string(), self.ward.now().mono));
        Ok(view::WebInterfaceView {
            link: link.map(|link| format!("{url}/#{link}")),
            network: self.network_url(),
            authority: gateway_model::certificate::fingerprint(&served.authority),
            url,
        })
    }
}

impl Handle<op::Watch> for Api {
    async fn handle(&self, _: op::Watch, _: &Actor) -> Reply<()> {
        Ok(())
    }
}
