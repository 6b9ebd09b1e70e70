//! Old devices: their keys, whose they are, and from where their samples came.

use std::net::SocketAddr;

use pico::Key;
use protocol::{
    id::{BootId, ClientId, DeviceId, KeyId, PatientId, Seq, WearableName},
    time::UnixMillis,
};
use rusqlite::params;

use super::{
    column::{Millis, Text, integer, text, unsigned},
    error::StoreError,
    ledger::{Ledger, View},
};

/// An old device that this gateway knows or knew.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct LegacyDevice {
    /// As a wearable.
    pub(crate) id: DeviceId,
    /// In its file of keys.
    pub(crate) name: WearableName,
    /// `None`: it was removed.
    pub(crate) key: Option<Key>,
}

/// A connection of an old device, as far as it was one patient's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LegacyConnection {
    pub(crate) device: DeviceId,
    /// What all its samples have.
    pub(crate) boot: BootId,
    /// The number of its first sample.
    pub(crate) first: Seq,
    /// The device's end.
    pub(crate) source: SocketAddr,
    /// The gateway's end.
    pub(crate) server: SocketAddr,
}

impl View<'_> {
    /// All, by name.
    pub(crate) fn legacy_devices(&self) -> Result<Vec<LegacyDevice>, StoreError> {
        self.all("SELECT * FROM legacy_devices ORDER BY name", [], |row| {
            let key = Option::zip(row.get("key")?, row.get("iv")?).map(|(key, iv)| Key::new(key, iv));
            Ok(LegacyDevice { id: text(row, "device")?, name: text(row, "name")?, key })
        })
    }

    /// The connection on which a sample came, and its device's name; `None`: it is no old device's.
    pub(crate) fn legacy_connection(
        &self,
        device: DeviceId,
        boot: BootId,
    ) -> Result<Option<(WearableName, LegacyConnection)>, StoreError> {
        let sql =
            "SELECT name, first, source, server FROM legacy_connections JOIN legacy_devices USING (device)
                   WHERE boot = ?1 AND device = ?2";
        self.first(sql, params![boot.0.cast_signed(), Text(device)], |row| {
            let (first, source, server) =
                (Seq(unsigned(row, "first")?), text(row, "source")?, text(row, "server")?);
            Ok((text(row, "name")?, LegacyConnection { device, boot, first, source, server }))
        })
    }

    /// The number after the last that is stored of a device.
    pub(crate) fn next_seq(&self, device: DeviceId) -> Result<Seq, StoreError> {
        Ok(Seq(self.sender(device)?.newest().map_or(1, |Seq(newest)| newest + 1)))
    }
}

impl Ledger<'_> {
    pub(crate) fn keep_legacy_device(&self, device: &LegacyDevice) -> Result<(), StoreError> {
        let (key, iv) = device.key.as_ref().map(Key::expose).unzip();
        self.execute(
            "INSERT INTO legacy_devices VALUES (?1, ?2, ?3, ?4) ON CONFLICT DO UPDATE SET key = excluded.key, iv = excluded.iv",
            params![Text(device.id), Text(&device.name), key, iv],
        )?;
        Ok(())
    }

    /// Makes it a patient's wearable, and nobody else's; `binding` tells this time from others, as a login key would.
    pub(crate) fn assign_legacy_device(
        &self,
        device: &LegacyDevice,
        binding: KeyId,
        patient: &PatientId,
        now: UnixMillis,
    ) -> Result<(), StoreError> {
        self.replace_binding(&ClientId::Wearable(device.id), now)?;
        // Every binding comes of an offer; this one was never open.
        let offer = self.insert(
            "INSERT INTO offers (doctor, selector, kind, patient, replaces, created, expires, tries_left, outcome, closed_at)
             VALUES (?1, '', 'wearable', ?2, 0, ?3, ?3, 0, 'used', ?3)",
            params![Text(self.doctor), Text(patient), Millis(now)],
        )?;
        self.execute(
            "INSERT INTO bindings (doctor, kind, client, state, key_id, login_key, name, patient, offer, paired_at)
             VALUES (?1, 'wearable', ?2, 'active', ?3, x'', ?4, ?5, ?6, ?7)",
            params![Text(self.doctor), Text(device.id), Text(binding), Text(&device.name), Text(patient), offer, Millis(now)],
        )?;
        Ok(())
    }

    pub(crate) fn keep_legacy_connection(&self, connection: &LegacyConnection) -> Result<(), StoreError> {
        let LegacyConnection { device, boot, first, source, server } = connection;
        self.execute(
            "INSERT OR IGNORE INTO legacy_connections VALUES (NULL, ?1, ?2, ?3, ?4, ?5)",
            params![boot.0.cast_signed(), Text(device), integer(first.0), Text(source), Text(server)],
        )?;
        Ok(())
    }
}
