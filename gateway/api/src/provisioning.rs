//! What a technician typed or scanned, read once, for the station and the ward.

use gateway_ingest::station::Target;
use gateway_model::{
    actor::By,
    arguments::Assignment,
    errors::{ErrorCode, usage},
    settings::Profile,
    view::{JobView, ManifestView},
};
use gateway_ward::provisioning::Plan;
use host::exit::{Exit, Stop};
use protocol::pairing::network::NetworkCredentials;
use provision::{
    manifest::Manifest,
    station::Shown,
    token::{BadScan, Scan},
};

use crate::{Api, maker_key};

/// Provisions a SIMULATED wearable on a temporary gateway.
pub(crate) type Simulator = fn(&By) -> host::Boxed<'_, anyhow::Result<JobView>>;

impl Api {
    pub fn with_simulator(self, simulator: Simulator) -> Self {
        Self { simulator: Some(simulator), ..self }
    }

    pub(crate) async fn plan(&self, Assignment { patient, network }: Assignment) -> Result<Plan, Stop> {
        let patient = match patient {
            Some(typed) => Some(self.ward.provisioning().patient_to_provision(&typed).await?),
            None => None,
        };
        let network = network.map(|(ssid, passphrase)| NetworkCredentials::new(ssid, passphrase.into()));
        Ok(Plan { patient, network: network.transpose().map_err(usage)?, replaces: None })
    }

    pub(crate) async fn provision(
        &self,
        target: Target,
        start: Option<Assignment>,
        by: &By,
    ) -> Result<JobView, Stop> {
        let plan = match start {
            Some(assignment) => Some(self.plan(assignment).await?),
            None => None,
        };
        Ok(self.station.provision(target, plan, by).await?)
    }

    pub(crate) fn scanned(&self, scan: Result<Scan, BadScan>, by: &By) -> Result<Target, Stop> {
        match scan {
            Ok(scan) => Ok(scan.into()),
            Err(BadScan::Forged) => Err(self.station.forged(by).into()),
            Err(other) => Err(usage(other)),
        }
    }

    pub(crate) async fn import_manifest(
        &self,
        file: &str,
        key: Option<String>,
        by: &By,
    ) -> Result<ManifestView, Stop> {
        let refused = |why| usage(format!("the file {why}"));
        let given = key.map(|key| maker_key(&key)).transpose()?;
        let verified = given.is_some();
        let maker = given.map_or_else(|| Manifest::claimed_maker(file.as_bytes()), Ok).map_err(refused)?;
        let manifest = Manifest::verify(file.as_bytes(), &maker).map_err(refused)?;
        Ok(self.ward.provisioning().import_manifest(manifest, verified, by).await?)
    }

    pub(crate) async fn simulate(&self, by: &By) -> Result<JobView, Stop> {
        let Some(simulate) = self.simulator.filter(|_| self.facts.profile == Some(Profile::Development))
        else {
            let said =
                "provisioning is simulated only by a gateway that was started with --profile development";
            return Err(ErrorCode::NotDevelopment.error(said));
        };
        simulate(by).await.map_err(|error| Stop::new(Exit::Failed, format!("{error:#}")))
    }
}

pub(crate) fn typed(code: &str, address: Option<&str>, serial: Option<String>) -> Result<Target, Stop> {
    if let Ok(Target { shown, address, .. }) = Scan::parse(code).map(Target::from) {
        return Ok(Target { shown: Shown { is_fresh: false, ..shown }, address, serial });
    }
    let shown =
        Shown { code: code.parse().map_err(gateway_model::errors::no_code)?, claims: None, is_fresh: false };
    let address = address
        .map(str::parse)
        .transpose()
        .map_err(|_| usage("a device's address looks like 192.0.2.7:40123"))?;
    Ok(Target { shown, address, serial })
}
