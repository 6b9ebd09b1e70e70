//! Provisioning and device certificates.

use gateway_model::{
    actor::By,
    arguments::Assignment,
    request::{Handle, operations as op},
    view,
};
use provision::token::Scan;

use super::Reply;
use crate::{Api, provisioning::typed};

impl Handle<op::Devices> for Api {
    async fn handle(&self, _: op::Devices, _: &By) -> Reply<Vec<view::DeviceView>> {
        Ok(self.ward.provisioning().devices().await?)
    }
}

impl Handle<op::Provisioning> for Api {
    async fn handle(&self, _: op::Provisioning, by: &By) -> Reply<view::JobView> {
        Ok(self.station.view(by))
    }
}

impl Handle<op::ProvisionStart> for Api {
    async fn handle(&self, op: op::ProvisionStart, by: &By) -> Reply<view::JobView> {
        Ok(self.station.start(self.plan(op.assignment).await?, by).await?)
    }
}

impl Handle<op::ProvisionScan> for Api {
    async fn handle(&self, op: op::ProvisionScan, by: &By) -> Reply<view::JobView> {
        self.provision(self.scanned(Scan::parse(&op.text), by)?, op.start, by).await
    }
}

impl Handle<op::ProvisionPair> for Api {
    async fn handle(&self, op: op::ProvisionPair, by: &By) -> Reply<view::JobView> {
        let target = self.scanned(Scan::of(&op.device_id, &op.pairing_code, &op.pairing_token), by)?;
        self.provision(target, Some(Assignment::default()), by).await
    }
}

impl Handle<op::ProvisionEnter> for Api {
    async fn handle(&self, op: op::ProvisionEnter, by: &By) -> Reply<view::JobView> {
        self.provision(typed(&op.code, op.address.as_deref(), op.serial)?, op.start, by).await
    }
}

impl Handle<op::ProvisionRetry> for Api {
    async fn handle(&self, _: op::ProvisionRetry, by: &By) -> Reply<view::JobView> {
        Ok(self.station.retry(by).await?)
    }
}

impl Handle<op::ProvisionCancel> for Api {
    async fn handle(&self, _: op::ProvisionCancel, by: &By) -> Reply<view::JobView> {
        Ok(self.station.cancel(by).await?)
    }
}

impl Handle<op::ProvisionSimulate> for Api {
    async fn handle(&self, _: op::ProvisionSimulate, by: &By) -> Reply<view::JobView> {
        self.simulate(by).await
    }
}

impl Handle<op::Reprovision> for Api {
    async fn handle(&self, op: op::Reprovision, by: &By) -> Reply<view::JobView> {
        let plan = self.plan(op.assignment).await?;
        Ok(self.station.reprovision(&op.device, plan, op.confirmed, by).await?)
    }
}

impl Handle<op::ProvisionReset> for Api {
    async fn handle(&self, op: op::ProvisionReset, by: &By) -> Reply<view::ResetView> {
        Ok(self.ward.provisioning().reset_device(&op.device, op.confirmed, by).await?)
    }
}

impl Handle<op::FactoryReset> for Api {
    async fn handle(&self, op: op::FactoryReset, by: &By) -> Reply<view::ResetView> {
        Ok(self.ward.provisioning().factory_reset(&op.device, op.confirmed, by).await?)
    }
}

impl Handle<op::ImportManifest> for Api {
    async fn handle(&self, op: op::ImportManifest, by: &By) -> Reply<view::ManifestView> {
        self.import_manifest(&op.manifest, op.key, by).await
    }
}

impl Handle<op::Certificates> for Api {
    async fn handle(&self, _: op::Certificates, _: &By) -> Reply<Vec<view::CertificateView>> {
        Ok(self.ward.provisioning().certificates().await?)
    }
}

impl Handle<op::RotateCertificate> for Api {
    async fn handle(&self, op: op::RotateCertificate, by: &By) -> Reply<view::CertificateView> {
        Ok(self.ward.provisioning().rotate_certificate(&op.device, by).await?)
    }
}
