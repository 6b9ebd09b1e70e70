//! Settings that were made in the web interface. The backup and the replica copy them with the database.

use alarms::Limits;
use gateway_model::configuration::{NetworkSettings, ServiceSettings};
use rusqlite::params;
use serde::{Serialize, de::DeserializeOwned};

use crate::{ReadTx, Result, WriteTx, column::to_json};

/// A value that is stored once, under its own name.
pub trait Setting: Serialize + DeserializeOwned + Default + Send + 'static {
    const NAME: &str;
}

impl Setting for NetworkSettings {
    const NAME: &str = "network";
}

impl Setting for Vec<ServiceSettings> {
    const NAME: &str = "services";
}

/// The ward's default alarm limits, oldest first. The last ones apply to new stays.
impl Setting for Vec<Limits> {
    const NAME: &str = "default limits";
}

impl ReadTx<'_> {
    /// Reads a setting, or its default if none is stored. An unreadable one must not stop a start or an admission.
    ///
    /// # Errors
    /// If the store fails.
    pub fn setting<T: Setting>(&self) -> Result<T> {
        let stored: Option<String> =
            self.value("SELECT content FROM clinic_settings WHERE name = ?1", [T::NAME])?;
        let read = stored.and_then(|stored| {
            serde_json::from_str(&stored)
                .inspect_err(|_| tracing::error!("the stored {} cannot be read", T::NAME))
                .ok()
        });
        Ok(read.unwrap_or_default())
    }
}

impl WriteTx<'_> {
    /// # Errors
    /// If the write fails.
    pub fn save_setting<T: Setting>(&self, setting: &T) -> Result<()> {
        let sql = "INSERT INTO clinic_settings VALUES (?1, ?2) ON CONFLICT (name) DO UPDATE SET content = excluded.content";
        self.run(sql, params![T::NAME, to_json(setting)?])
    }
}
