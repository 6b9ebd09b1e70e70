//! Stores legacy devices, their keys and the connections their samples arrived on.

use std::net::SocketAddr;

use pico::Key;
use protocol::id::{BootId, DeviceId, Seq, WearableName};
use rusqlite::params;

use crate::{
    ReadTx, Result, WriteTx,
    column::{Text, integer, text, unsigned},
};

/// A registered legacy device, possibly removed.
#[derive(Debug, Clone, PartialEq)]
pub struct LegacyDevice {
    /// The id under which the legacy device is treated as a wearable.
    pub id: DeviceId,
    /// The device's name in its key file.
    pub name: WearableName,
    /// The device's key, or `None` if the device was removed.
    pub key: Option<Key>,
}

/// A legacy device's connection, or the part of it that belongs to one patient.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LegacyConnection {
    pub device: DeviceId,
    /// The boot id assigned to all samples from this connection.
    pub boot: BootId,
    /// Sequence number of the connection's first sample.
    pub first: Seq,
    /// The device's socket address.
    pub source: SocketAddr,
    /// The gateway's socket address.
    pub server: SocketAddr,
}

impl ReadTx<'_> {
    /// Returns all legacy devices, ordered by name.
    ///
    /// # Errors
    /// If the store fails.
    pub fn legacy_devices(&self) -> Result<Vec<LegacyDevice>> {
        self.all("SELECT * FROM legacy_devices ORDER BY name", [], |row| {
            let key = Option::zip(row.get("key")?, row.get("iv")?).map(|(key, iv)| Key::new(key, iv));
            Ok(LegacyDevice { id: text(row, "device")?, name: text(row, "name")?, key })
        })
    }

    /// Returns the device name and connection for a sample, or `None` if it is not from a legacy device.
    ///
    /// # Errors
    /// If the store fails.
    pub fn legacy_connection(
        &self,
        device: DeviceId,
        boot: BootId,
    ) -> Result<Option<(WearableName, LegacyConnection)>> {
        let sql =
            "SELECT name, first, source, server FROM legacy_connections JOIN legacy_devices USING (device)
                   WHERE boot = ?1 AND device = ?2";
        self.first(sql, params![boot.0.cast_signed(), Text(device)], |row| {
            let (first, source, server) =
                (Seq(unsigned(row, "first")?), text(row, "source")?, text(row, "server")?);
            Ok((text(row, "name")?, LegacyConnection { device, boot, first, source, server }))
        })
    }

    /// Returns the sequence number following a device's last stored sample.
    ///
    /// # Errors
    /// If the store fails.
    pub fn next_seq(&self, device: DeviceId) -> Result<Seq> {
        Ok(Seq(self.sender(device)?.newest().map_or(1, |Seq(newest)| newest + 1)))
    }
}

impl WriteTx<'_> {
    /// # Errors
    /// If the store fails.
    pub fn save_legacy_device(&self, device: &LegacyDevice) -> Result<()> {
        let (key, iv) = device.key.as_ref().map(Key::expose).unzip();
        let sql = "INSERT INTO legacy_devices VALUES (?1, ?2, ?3, ?4) ON CONFLICT DO UPDATE SET key = excluded.key, iv = excluded.iv";
        self.run(sql, params![Text(device.id), Text(&device.name), key, iv])
    }

    /// # Errors
    /// If the store fails.
    pub fn save_legacy_connection(&self, connection: &LegacyConnection) -> Result<()> {
        let LegacyConnection { device, boot, first, source, server } = connection;
        self.run(
            "INSERT OR IGNORE INTO legacy_connections VALUES (NULL, ?1, ?2, ?3, ?4, ?5)",
            params![boot.0.cast_signed(), Text(device), integer(first.0), Text(source), Text(server)],
        )
    }
}
