//! API handlers for device provisioning and device certificates.

use gateway_ingest::station::Target;
use gateway_model::{
    actor::Actor,
    arguments::Assignment,
    device_table::BatchPlan,
    errors::{ErrorCode, invalid_code_error, usage},
    exit,
    request::{Handle, operations as op},
    settings::Profile,
    view,
};
use gateway_ward::provisioning::ProvisioningPlan;
use protocol::pairing::network::NetworkCredentials;
use provision::{
    manifest::Manifest,
    station::PairingDetails,
    token::{BadScan, Scan},
};

use super::Reply;
use crate::{Api, parse_manufacturer_key};

impl Handle<op::Devices> for Api {
    async fn handle(&self, _: op::Devices, _: &Actor) -> Reply<Vec<view::DeviceView>> {
        Ok(self.ward.provisioning().devices().await?)
    }
}

impl Handle<op::Provisioning> for Api {
    async fn handle(&self, _: op::Provisioning, by: &Actor) -> Reply<view::JobView> {
        Ok(self.station.view(by))
    }
}

impl Handle<op::ProvisionStart> for Api {
    async fn handle(&self, op: op::ProvisionStart, by: &Actor) -> Reply<view::JobView> {
        Ok(self.station.start(plan(self, op.assignment).await?, by).await?)
    }
}

impl Handle<op::ProvisionScan> for Api {
    async fn handle(&self, op: op::ProvisionScan, by: &Actor) -> Reply<view::JobView> {
        provision(self, target_from_scan(self, Scan::parse(&op.text), by)?, op.start, by).await
    }
}

impl Handle<op::ProvisionPair> for Api {
    async fn handle(&self, op: op::ProvisionPair, by: &Actor) -> Reply<view::JobView> {
        let target =
            target_from_scan(self, Scan::of(&op.device_id, &op.pairing_code, &op.pairing_token), by)?;
        provision(self, target, Some(Assignment::default()), by).await
    }
}

impl Handle<op::ProvisionEnter> for Api {
    async fn handle(&self, op: op::ProvisionEnter, by: &Actor) -> Reply<view::JobView> {
        provision(self, target_from_code(&op.code, op.address.as_deref(), op.serial)?, op.start, by).await
    }
}

impl Handle<op::IsProvisioningCode> for Api {
    async fn handle(&self, op: op::IsProvisioningCode, _: &Actor) -> Reply<bool> {
        let code = op.code.parse().map_err(|error| usage(format!("invalid code: {error}")))?;
        Ok(self.station.find(code, &[]).await.is_some())
    }
}

impl Handle<op::PlanBatch> for Api {
    async fn handle(&self, op::PlanBatch { data }: op::PlanBatch, by: &Actor) -> Reply<BatchPlan> {
        let devices = <Self as Handle<op::Devices>>::handle(self, op::Devices {}, by).await?;
        BatchPlan::read(&super::imports::decode(&data)?, &devices).map_err(usage)
    }
}

impl Handle<op::ProvisionRetry> for Api {
    async fn handle(&self, _: op::ProvisionRetry, by: &Actor) -> Reply<view::JobView> {
        Ok(self.station.retry(by).await?)
    }
}

impl Handle<op::ProvisionCancel> for Api {
    async fn handle(&self, _: op::ProvisionCancel, by: &Actor) -> Reply<view::JobView> {
        Ok(self.station.cancel(by).await?)
    }
}

impl Handle<op::ProvisionSimulate> for Api {
    async fn handle(&self, _: op::ProvisionSimulate, by: &Actor) -> Reply<view::JobView> {
        let Some(simulate) =
            self.simulator.filter(|_| self.facts.borrow().profile == Some(Profile::Development))
        else {
            let message =
                "provisioning is simulated only by a gateway that was started with --profile development";
            return Err(ErrorCode::NotDevelopment.error(message));
        };
        simulate(by).await.map_err(|error| exit::failed(format!("{error:#}")))
    }
}

impl Handle<op::Reprovision> for Api {
    async fn handle(&self, op: op::Reprovision, by: &Actor) -> Reply<view::JobView> {
        let plan = plan(self, op.assignment).await?;
        Ok(self.station.reprovision(&op.device, plan, op.confirmed, by).await?)
    }
}

impl Handle<op::ProvisionReset> for Api {
    async fn handle(&self, op: op::ProvisionReset, by: &Actor) -> Reply<view::ResetView> {
        Ok(self.ward.provisioning().reset_device(&op.device, op.confirmed, by).await?)
    }
}

impl Handle<op::FactoryReset> for Api {
    async fn handle(&self, op: op::FactoryReset, by: &Actor) -> Reply<view::ResetView> {
        Ok(self.ward.provisioning().factory_reset(&op.device, op.confirmed, by).await?)
    }
}

impl Handle<op::ImportManifest> for Api {
    async fn handle(&self, op: op::ImportManifest, by: &Actor) -> Reply<view::ManifestView> {
        let file = op.manifest.as_bytes();
        let refused = |why| usage(format!("the file {why}"));
        let given = op.key.map(|key| parse_manufacturer_key(&key)).transpose()?;
        let verified = given.is_some();
        let maker = given.map_or_else(|| Manifest::claimed_maker(file), Ok).map_err(refused)?;
        let manifest = Manifest::verify(file, &maker).map_err(refused)?;
        Ok(self.ward.provisioning().import_manifest(manifest, verified, by).await?)
    }
}

impl Handle<op::Certificates> for Api {
    async fn handle(&self, _: op::Certificates, _: &Actor) -> Reply<Vec<view::CertificateView>> {
        Ok(self.ward.provisioning().certificates().await?)
    }
}

impl Handle<op::RotateCertificate> for Api {
    async fn handle(&self, op: op::RotateCertificate, by: &Actor) -> Reply<view::CertificateView> {
        Ok(self.ward.provisioning().rotate_certificate(&op.device, by).await?)
    }
}

async fn plan(api: &Api, Assignment { patient, network }: Assignment) -> Reply<ProvisioningPlan> {
    let patient = match patient {
        Some(typed) => Some(api.ward.provisioning().patient_to_provision(&typed).await?),
        None => None,
    };
    let network = network.map(|(ssid, passphrase)| NetworkCredentials::new(ssid, passphrase.into()));
    Ok(ProvisioningPlan { patient, network: network.transpose().map_err(usage)?, replaces: None })
}

async fn provision(api: &Api, target: Target, start: Option<Assignment>, by: &Actor) -> Reply<view::JobView> {
    let plan = match start {
        Some(assignment) => Some(plan(api, assignment).await?),
        None => None,
    };
    Ok(api.station.provision(target, plan, by).await?)
}

fn target_from_scan(api: &Api, scan: Result<Scan, BadScan>, by: &Actor) -> Reply<Target> {
    match scan {
        Ok(scan) => Ok(scan.into()),
        Err(BadScan::Forged) => Err(api.station.forged(by).into()),
        Err(other) => Err(usage(other)),
    }
}

fn target_from_code(code: &str, address: Option<&str>, serial: Option<String>) -> Reply<Target> {
    if let Ok(Target { shown, address, .. }) = Scan::parse(code).map(Target::from) {
        return Ok(Target { shown: PairingDetails { is_fresh: false, ..shown }, address, serial });
    }
    let shown =
        PairingDetails { code: code.parse().map_err(invalid_code_error)?, claims: None, is_fresh: false };
    let address = address.map(str::parse).transpose();
    let address = address
        .map_err(|_| usage("a device's address must be an IP address and port, such as 192.0.2.7:40123"))?;
    Ok(Target { shown, address, serial })
}
