//! Requests about the keys of devices.

use std::time::Duration;

use gateway_model::{
    actor::By,
    view::{KeyImportView, KeyView},
};
use gateway_ward::hospital::{GRACE, KeyChange, KeyError};
use hospital::{keyfile, keyfile::Keys};
use host::exit::Stop;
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
        let revoked = self.ward.mqtt().change_keys(devices, KeyChange::Revoke, by).await?;
        let mut all = self.ward.mqtt().keys(None).await?;
        all.retain(|key| key.device.parse().is_ok_and(|name| revoked.contains_key(&name)));
        Ok(all)
    }

    pub(crate) async fn import_keys(&self, text: String, by: &By) -> Result<KeyImportView, Stop> {
        let read = keyfile::parse(&Zeroizing::new(text)).map_err(KeyError::from)?;
        Ok(self.ward.mqtt().import_keys(read, by).await?)
    }
}

/// Secrets are answered as a `device_keys.json`.
fn file(done: Result<Keys, KeyError>) -> Result<Value, Stop> {
    Ok(serde_json::from_str(&keyfile::write(&done?)).unwrap_or_default())
}
