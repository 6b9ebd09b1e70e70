//! Stores MQTT monitors, their keys and their replay protection windows.

use std::collections::BTreeMap;

use hospital::{
    Key,
    keyfile::Entry,
    replay::{Mark, Window},
};
use protocol::{
    id::{DeviceId, WearableName},
    time::UnixMillis,
};
use rusqlite::{Row, params};

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, optional_time, text, time},
};

/// Identifies a current or former MQTT monitor key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyNumber(i64);

/// A registered MQTT monitor, possibly revoked.
#[derive(Debug, Clone, PartialEq)]
pub struct HospitalDevice {
    /// The device id under which the monitor is treated as a wearable.
    pub id: DeviceId,
    /// The monitor's name, in the form `HOSPITAL_PATIENT`.
    pub name: WearableName,
    pub key: (KeyNumber, Key),
    /// The previous key, which is accepted until `grace_until`.
    pub old: Option<(KeyNumber, Key)>,
    pub grace_until: Option<UnixMillis>,
    pub created: UnixMillis,
    pub rotated: Option<UnixMillis>,
    pub revoked: Option<UnixMillis>,
    /// The hospital named in the monitor's first message. `name` alone is ambiguous, because either part may contain
    /// `_`.
    pub hospital: Option<String>,
    /// Whether the monitor's patient was created by a SIMULATED message and has had no real data since.
    pub is_made_up: bool,
}

impl HospitalDevice {
    /// Returns the monitor's entry for an exported key file.
    pub fn entry(&self) -> Entry {
        let Self { created, rotated, revoked, .. } = *self;
        Entry {
            key: self.key.1.clone(),
            is_active: revoked.is_none(),
            created: Some(created),
            rotated,
            revoked,
        }
    }
}

/// The changes that one message makes to its key's replay window.
#[derive(Debug, Clone)]
pub struct ReplayWindowUpdate {
    pub key: KeyNumber,
    pub new: Option<Mark>,
    pub forgotten: Vec<Mark>,
}

impl ReadTx<'_> {
    /// Returns all MQTT monitors, including revoked ones.
    ///
    /// # Errors
    /// If the store fails.
    pub fn hospital_devices(&self) -> Result<Vec<HospitalDevice>> {
        self.all("SELECT * FROM hospital_devices_with_keys", [], device)
    }

    /// Returns when an MQTT monitor was last taken out of use, by ending its assignment or revoking its key.
    ///
    /// # Errors
    /// If the store fails.
    pub fn last_hospital_removal(&self) -> Result<Option<UnixMillis>> {
        let sql = "SELECT max(coalesce(min(ended_at, revoked), ended_at, revoked)) AS removed
                   FROM hospital_devices CROSS JOIN bindings ON doctor = ?1 AND kind = 'wearable' AND client = device
                   WHERE state IN ('active', 'revoked')";
        Ok(self.first(sql, [Text(self.doctor)], |row| optional_time(row, "removed"))?.flatten())
    }

    /// # Errors
    /// If the store fails.
    pub fn hospital_device(&self, name: &WearableName) -> Result<Option<HospitalDevice>> {
        self.first("SELECT * FROM hospital_devices_with_keys WHERE name = ?1", [Text(name)], device)
    }

    /// Returns the name of the monitor that uses or used this key.
    ///
    /// # Errors
    /// If the store fails.
    pub fn holder_of(&self, key: &Key) -> Result<Option<WearableName>> {
        let sql = "SELECT name FROM hospital_keys JOIN hospital_devices USING (device) WHERE hospital_keys.key = ?1";
        self.first(sql, [key.expose()], |row| text(row, "name"))
    }

    /// # Errors
    /// If the store fails.
    pub fn replay_windows(&self) -> Result<BTreeMap<KeyNumber, Window>> {
        let mut marks: BTreeMap<_, Vec<Mark>> = BTreeMap::new();
        self.each("SELECT * FROM hospital_marks", [], |row| {
            marks
                .entry(KeyNumber(row.get("key")?))
                .or_default()
                .push((time(row, "time")?, row.get("nonce")?));
            Ok(true)
        })?;
        Ok(marks.into_iter().map(|(key, marks)| (key, Window::of(marks))).collect())
    }

    /// Whether a device was ever assigned to a patient.
    ///
    /// # Errors
    /// If the store fails.
    pub fn was_worn(&self, device: DeviceId) -> Result<bool> {
        Ok(!self.wearers(device)?.is_empty())
    }
}

impl WriteTx<'_> {
    /// Stores a previously unused monitor key and initialises its replay window.
    ///
    /// # Errors
    /// If the store fails.
    pub fn add_hospital_key(&self, device: DeviceId, key: Key) -> Result<(KeyNumber, Key)> {
        let number = self
            .insert("INSERT INTO hospital_keys VALUES (NULL, ?1, ?2)", params![key.expose(), Text(device)])?;
        self.update_replay_window(&ReplayWindowUpdate {
            key: KeyNumber(number),
            new: Some(Window::BEGINNING),
            forgotten: Vec::new(),
        })?;
        Ok((KeyNumber(number), key))
    }

    /// # Errors
    /// If the store fails.
    pub fn save_hospital_device(&self, device: &HospitalDevice) -> Result<()> {
        self.run(
            "INSERT OR REPLACE INTO hospital_devices VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10)",
            params![
                Text(device.id),
                Text(&device.name),
                device.key.0.0,
                device.old.as_ref().map(|(number, _)| number.0),
                device.grace_until.map(Millis),
                Millis(device.created),
                device.rotated.map(Millis),
                device.revoked.map(Millis),
                device.hospital,
                device.is_made_up,
            ],
        )
    }

    /// # Errors
    /// If the store fails.
    pub fn update_replay_window(
        &self,
        ReplayWindowUpdate { key, new, forgotten }: &ReplayWindowUpdate,
    ) -> Result<()> {
        if let Some((time, nonce)) = new {
            let sql = "INSERT OR IGNORE INTO hospital_marks VALUES (?1, ?2, ?3)";
            self.execute(sql, params![Millis(*time), key.0, nonce])?;
        }
        for (time, nonce) in forgotten {
            let sql = "DELETE FROM hospital_marks WHERE time = ?1 AND key = ?2 AND nonce = ?3";
            self.execute(sql, params![Millis(*time), key.0, nonce])?;
        }
        Ok(())
    }
}

fn device(row: &Row<'_>) -> rusqlite::Result<HospitalDevice> {
    let numbered = |(number, key)| (KeyNumber(number), Key::new(key));
    Ok(HospitalDevice {
        id: text(row, "device")?,
        name: text(row, "name")?,
        key: numbered((row.get("key")?, row.get("secret")?)),
        old: Option::zip(row.get("old")?, row.get("old_secret")?).map(numbered),
        grace_until: optional_time(row, "grace_until")?,
        created: time(row, "created")?,
        rotated: optional_time(row, "rotated")?,
        revoked: optional_time(row, "revoked")?,
        hospital: row.get("hospital")?,
        is_made_up: row.get("made_up")?,
    })
}
