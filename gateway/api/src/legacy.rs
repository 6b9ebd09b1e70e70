//! Requests about old devices.

use std::collections::BTreeMap;

use gateway_model::{actor::By, view::ImportView};
use gateway_ward::legacy::LegacyError;
use protocol::id::DeviceId;
use zeroize::Zeroizing;

use crate::Api;

impl Api {
    /// Whether this is the UUID of an old device.
    pub fn is_old_device(&self, id: &str) -> bool {
        id.parse::<DeviceId>().is_ok_and(|id| self.ward.legacy().watch_legacy().borrow().contains_key(&id))
    }

    pub(crate) async fn import_legacy(&self, file: String, by: &By) -> Result<ImportView, LegacyError> {
        let keys = pico::key::parse_file(&Zeroizing::new(file))?;
        self.ward.legacy().import_legacy(keys, BTreeMap::new(), by).await
    }
}
