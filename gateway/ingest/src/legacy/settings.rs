//! The `[legacy]` configuration section, and the import of its keys and patients on first start.

use std::{collections::BTreeMap, net::SocketAddr, num::NonZeroU16, path::PathBuf};

use gateway_model::{actor::Actor, exit, text::shell_word, view::LegacyDeviceView};
use gateway_ward::Ward;
use host::{exit::ExitError, file};
use pico::{Key, key};
use protocol::id::{PatientId, WearableName};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

const MAX_CONNECTIONS: usize = 1_000;
/// Sockets reserved per device: its active connection, two queued connections and one unidentified connection.
pub const SOCKETS_EACH: usize = 4;

/// The `[legacy]` section, which configures the port for legacy devices.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LegacySettings {
    /// Listen address for legacy devices, such as `"192.168.1.20:9998"`. The port is off if unset.
    #[serde(deserialize_with = "gateway_model::settings::address::<_, { pico::PORT }>")]
    pub listen: Option<SocketAddr>,
    /// Device key file to import on first start, such as `"DEVICES_KEYS.txt"`, relative to the configuration file.
    pub keys: Option<PathBuf>,
    /// Accept devices that use the publicly known sample keys. Default: `false`.
    pub allow_sample_keys: bool,
    /// Maximum number of connected legacy devices. Default: 1000.
    pub max_connections: Option<NonZeroU16>,
    /// The patient to assign to each device on first start, such as `{ iot_med_dev_01 = "P001" }`.
    pub patients: BTreeMap<WearableName, PatientId>,
}

impl LegacySettings {
    /// Returns how many legacy devices may connect at once, leaving half of the `descriptors` file descriptors for
    /// other uses.
    pub fn connection_limit(&self, descriptors: usize) -> usize {
        let wanted =
            self.listen.map_or(0, |_| self.max_connections.map_or(MAX_CONNECTIONS, |most| most.get().into()));
        let possible = descriptors / 2 / SOCKETS_EACH;
        if possible < wanted {
            tracing::warn!(
                "only {possible} legacy devices can be connected at once; raise `ulimit -n` for more"
            );
        }
        wanted.min(possible)
    }

    /// Imports keys and patient assignments if the database has never had any. Later starts only warn of differences,
    /// so that a restart cannot bring back a discharged patient or a removed key.
    pub(super) async fn import(&self, ward: &Ward) -> Result<(), ExitError> {
        if !ward.legacy().watch_legacy().borrow().is_empty() {
            self.warn_of_differences(ward).await;
            return Ok(());
        }
        let keys = self.read_keys()?;
        let mut patients = BTreeMap::new();
        for (name, patient) in &self.patients {
            if !keys.contains_key(name) {
                return Err(config_error(format_args!(
                    "patients lists {name}, but the `keys` file has no such id; correct the id, or add the device's key"
                )));
            }
            // Patient ids are case-insensitive.
            let alike = patients
                .values()
                .find(|known: &&PatientId| known.as_str().eq_ignore_ascii_case(patient.as_str()));
            let patient =
                ward.admissions().named(alike.unwrap_or(patient).as_str()).await.map_err(config_error)?;
            patients.insert(name.clone(), patient);
        }
        let actor = Actor::program("the settings file");
        let imported = ward.legacy().import_legacy(keys, patients, &actor).await.map_err(config_error)?;
        if !imported.sample_keys.is_empty() {
            let names = imported.sample_keys.join(", ");
            tracing::warn!(
                "these devices use publicly known sample keys and are refused without allow_sample_keys = true: {names}"
            );
        }
        Ok(())
    }

    fn read_keys(&self) -> Result<BTreeMap<WearableName, Key>, ExitError> {
        let Some(path) = &self.keys else { return Ok(BTreeMap::new()) };
        let of_file = |why: String| config_error(format_args!("keys: {}: {why}", path.display()));
        let text = file::read_text(path, key::MAX_FILE).map_err(|error| of_file(error.to_string()))?;
        key::parse_file(&Zeroizing::new(text)).map_err(|error| of_file(error.to_string()))
    }

    async fn warn_of_differences(&self, ward: &Ward) {
        // The key file may have been deleted after the import, as recommended.
        let mut keys = self.read_keys().unwrap_or_default();
        for known in ward.legacy().watch_legacy().borrow().values() {
            if known.key.is_none() || keys.get(&known.name) == known.key.as_ref() {
                keys.remove(&known.name);
            }
        }
        if let Some((name, path)) = keys.keys().next().zip(self.keys.as_ref()) {
            let path = shell_word(path);
            tracing::warn!(
                "[legacy] keys is imported at the first start only, and the file has changed since ({name}); to import it, run: gateway legacy import {path}"
            );
        }
        for LegacyDeviceView { name, patient, .. } in
            ward.legacy().legacy_devices().await.into_iter().flat_map(|list| list.devices)
        {
            let wanted = name.parse().ok().and_then(|name| self.patients.get(&name));
            if let Some(wanted) = wanted
                .filter(|wanted| patient.is_none_or(|patient| !patient.eq_ignore_ascii_case(wanted.as_str())))
            {
                tracing::warn!(
                    "[legacy] patients is applied at the first start only, and {name} is not assigned to {wanted}; to see the assignments, run: gateway legacy list"
                );
            }
        }
    }
}

fn config_error(why: impl std::fmt::Display) -> ExitError {
    exit::configuration(format!("[legacy] {why}"))
}
