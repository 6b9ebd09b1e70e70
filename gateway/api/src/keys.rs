//! Requests about the keys of devices.

use std::time::Duration;

use gateway_model::{
    actor::By,
    view::{KeyImportView, KeyView},
};
use gateway_ward::{
    errors::people,
    hospital::{GRACE, KeyChange, KeyError},
};
use hospital::{keyfile, keyfile::Keys};
use host::exit::{Exit, Stop};
use serde_json::Value;
use zeroize::Zeroizing;

use crate::Api;

impl Api {
    pub(crate) async fn provision_keys(&self, devices: &[String], by: &By) -> Result<Value, Stop> {
        file(self.ward.mqtt().change_keys(devices, KeyChange::Provision, by).await)
    }

    pub(crate) async fn rotate_keys(
        &self,
        devices: &[String],
        grace_ms: Option<u64>,
        by: &By,
    ) -> Result<Value, Stop> {
        let grace = grace_ms.map_or(GRACE, Duration::from_millis);
        file(self.ward.mqtt().change_keys(devices, KeyChange::Rotate { grace }, by).await)
    }

    pub(crate) async fn export_keys(&self, devices: &[String], by: &By) -> Result<Value, Stop> {
        file(self.ward.mqtt().export_keys(devices, by).await)
    }

    pub(crate) async fn revoke_keys(&self, devices: &[String], by: &By) -> Result<Vec<KeyView>, Stop> {
        let revoked = self.ward.mqtt().change_keys(devices, KeyChange::Revoke, by).await.map_err(keys)?;
        let mut all = self.ward.mqtt().keys(None).await.map_err(keys)?;
        all.retain(|key| key.device.parse().is_ok_and(|name| revoked.contains_key(&name)));
        Ok(all)
    }

    pub(crate) async fn import_keys(&self, text: String, by: &By) -> Result<KeyImportView, Stop> {
        let read = keyfile::parse(&Zeroizing::new(text)).map_err(|error| keys(error.into()))?;
        self.ward.mqtt().import_keys(read, by).await.map_err(keys)
    }
}

/// Secrets are answered as a `device_keys.json`.
fn file(done: Result<Keys, KeyError>) -> Result<Value, Stop> {
    Ok(serde_json::from_str(&keyfile::write(&done.map_err(keys)?)).unwrap_or_default())
}

pub(crate) fn keys(error: KeyError) -> Stop {
    use KeyError as E;
    let (exit, code) = match error {
        E::People(error) => return people(error),
        E::File(_) | E::Name(_) | E::Count | E::Grace | E::Shared(..) | E::Sample(_) => {
            (Exit::Usage, "usage")
        }
        E::Unknown(_) => (Exit::Failed, "unknown"),
        E::Pico(_) => (Exit::Failed, "not_supported"),
        E::Exists(_) => (Exit::Failed, "has_key"),
        E::InGrace(_) => (Exit::Failed, "in_grace"),
        E::Revoked(_) => (Exit::Failed, "revoked"),
    };
    Stop::new(exit, error.to_string()).coded(code)
}
