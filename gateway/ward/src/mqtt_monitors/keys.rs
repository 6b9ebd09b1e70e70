//! MQTT monitor keys: provisioning, import, key rotation with a grace period, and revocation. A retired key is never
//! reused, and no key is shared between devices.

use std::{collections::BTreeMap, time::Duration};

use gateway_model::{
    actor::Actor,
    event::rfc3339,
    journal::{JournalEvent, KeyStep},
    view::{KeyImportView, KeyView},
};
use gateway_store::{StoreError, WriteTx, hospital::HospitalDevice};
use hospital::{
    Key,
    keyfile::{Entry, KeyFileError, Keys},
};
use host::entropy::{random_bytes, system_rng};
use protocol::{
    id::{ClientId, DeviceId, PatientId, WearableName},
    time::{Readable, UnixMillis},
};
use thiserror::Error;

use super::Device;
use crate::{pairing::PeopleError, services::MqttService};

/// Default time for which the old key is still accepted after a rotation.
pub const GRACE: Duration = Duration::from_secs(600);
pub(super) const MAX_GRACE: Duration = Duration::from_secs(24 * 3_600);
/// Maximum number of devices per request.
const MOST: usize = 10_000;

/// An operation on MQTT monitor keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyChange {
    Provision,
    Rotate { grace: Duration },
    Revoke,
}

/// An error from an operation on MQTT monitor keys. No key was changed.
#[derive(Debug, Error)]
pub enum KeyError {
    #[error(transparent)]
    People(#[from] PeopleError),
    #[error("no keys were imported: {0}")]
    File(#[from] KeyFileError),
    #[error(
        "{0:?} is not a valid device id: use HOSPITAL_PATIENT as in its topic, such as hospital_1_patient_1, with at most 32 characters from A-Z a-z 0-9 - _ ."
    )]
    Name(String),
    #[error("specify 1 to {MOST} devices")]
    Count,
    #[error("the grace period must be at most {}", Readable(MAX_GRACE))]
    Grace,
    #[error(
        "no keys were imported: {0} would share a key with {1}; give each device its own key, so that a stolen key exposes only one"
    )]
    Shared(WearableName, WearableName),
    #[error(
        "no keys were imported: {0} has a guessable sample key, which the production profile rejects; remove its entry from the file, then: gateway keys provision {0}"
    )]
    Sample(WearableName),
    #[error("there is no key for {0:?}; `gateway keys list` lists them")]
    Unknown(String),
    #[error("{0} is a legacy Pico device; see: gateway legacy --help")]
    Pico(WearableName),
    #[error(
        "{0} has a key already. Export that key: gateway keys export {0}. Or replace it: gateway keys rotate {0}"
    )]
    Exists(WearableName),
    #[error("the key of {0} is revoked. Issue a new key: gateway keys provision {0}")]
    Revoked(WearableName),
    #[error(
        "{0} still uses its previous key, which another rotation would invalidate. Export the new key and install it on the device: gateway keys export {0}. To rotate anyway, add --grace 0s"
    )]
    InGrace(WearableName),
}

impl From<StoreError> for KeyError {
    fn from(error: StoreError) -> Self {
        Self::People(error.into())
    }
}

impl MqttService<'_> {
    /// Lists the key status of all devices, or of the device named in `only`, without the secrets.
    ///
    /// # Errors
    /// See [`KeyError`] for the possible causes.
    pub async fn keys(self, only: Option<&str>) -> Result<Vec<KeyView>, KeyError> {
        let (paired, now) = (self.ward.overview().paired().await?, self.ward.now().wall);
        let wearers = paired.owners(&self.ward.state().sessions);
        let view =
            |device: &Device| device.view(wearers.get(&ClientId::Wearable(device.stored.id)).copied(), now);
        let mut all: Vec<KeyView> = self.hospital().devices.values().map(view).collect();
        all.extend(self.ward.legacy().legacy_devices().await?.devices.into_iter().map(KeyView::from));
        // Sort numeric suffixes naturally, so that 2 comes before 10.
        all.sort_by_cached_key(|key| {
            (key.device.trim_end_matches(char::is_numeric).to_owned(), key.device.len())
        });
        all.retain(|key| only.is_none_or(|only| key.device == only.trim()));
        only.filter(|_| all.is_empty()).map_or(Ok(all), |only| Err(KeyError::Unknown(quoted(only))))
    }

    /// Applies a key change to all named devices atomically and returns their resulting keys.
    ///
    /// # Errors
    /// See [`KeyError`] for the possible causes.
    pub async fn change_keys(
        self,
        typed: &[String],
        change: KeyChange,
        by: &Actor,
    ) -> Result<Keys, KeyError> {
        if !(1..=MOST).contains(&typed.len()) {
            return Err(KeyError::Count);
        }
        let name = |typed: &String| match change {
            KeyChange::Provision => new_name(typed),
            KeyChange::Rotate { grace } if grace > MAX_GRACE => Err(KeyError::Grace),
            KeyChange::Rotate { grace } if !grace.is_zero() => {
                let name = self.keyed_device(typed)?.name;
                let view =
                    self.hospital().devices.get(&name).map(|device| device.view(None, self.ward.now().wall));
                let is_in_grace = view.is_some_and(|key| key.uses_old_key && key.grace_until.is_some());
                if is_in_grace { Err(KeyError::InGrace(name)) } else { Ok(name) }
            }
            _ => self.keyed_device(typed).map(|device| device.name),
        };
        let names: Vec<WearableName> = typed.iter().map(name).collect::<Result<_, _>>()?;
        let (wanted, by, now) = (names.clone(), by.clone(), self.ward.now().wall);
        let changed = self.ward.store.write(move |ledger| {
            let mut known = BTreeMap::new();
            for name in wanted {
                let device = ledger.hospital_device(&name)?;
                match (change, device.as_ref().is_some_and(|device| device.revoked.is_none())) {
                    (KeyChange::Provision, true) => return Ok(Err(KeyError::Exists(name))),
                    (KeyChange::Rotate { .. }, false) => return Ok(Err(KeyError::Revoked(name))),
                    (KeyChange::Revoke, false) => {}
                    _ => drop(known.insert(name, device)),
                }
            }
            let mut edit = KeyTransaction { ledger, by, now, happened: Vec::new() };
            for (name, device) in known {
                let entry = Entry::new(Key::random(&mut system_rng()), now);
                match (change, device) {
                    (KeyChange::Revoke, Some(device)) => edit.revoke(device)?,
                    (KeyChange::Rotate { grace }, Some(device)) => edit.rotate(device, entry.key, grace)?,
                    (_, before) => edit.add(name, before, entry, KeyStep::Provisioned {})?,
                }
            }
            Ok(Ok(edit.happened))
        });
        let happened = changed.await??;
        let devices = self.reload_devices(names).await?;
        happened.into_iter().for_each(|event| self.ward.publish(event));
        Ok(devices.into_iter().map(|device| (device.name.clone(), device.entry())).collect())
    }

    /// Imports keys atomically, leaving other devices unchanged. A different key for a known device counts as a
    /// rotation.
    ///
    /// # Errors
    /// See [`KeyError`] for the possible causes.
    pub async fn import_keys(self, keys: Keys, by: &Actor) -> Result<KeyImportView, KeyError> {
        let mut holders = BTreeMap::new();
        for (name, entry) in &keys {
            new_name(name.as_str())?;
            if let Some(other) = holders.insert(entry.key.expose(), name) {
                return Err(KeyError::Shared(name.clone(), other.clone()));
            }
            if entry.is_active && entry.key.is_sample() && self.ward.is_production() {
                return Err(KeyError::Sample(name.clone()));
            }
        }
        let (names, by, now) = (keys.keys().cloned().collect(), by.clone(), self.ward.now().wall);
        let imported = self.ward.store.write(move |ledger| {
            for (name, entry) in &keys {
                if let Some(other) = ledger.holder_of(&entry.key)?.filter(|holder| holder != name) {
                    return Ok(Err(KeyError::Shared(name.clone(), other)));
                }
            }
            let (mut edit, mut view) =
                (KeyTransaction { ledger, by, now, happened: Vec::new() }, KeyImportView::default());
            keys.into_iter().try_for_each(|(name, entry)| edit.import(name, entry, &mut view))?;
            Ok(Ok((view, edit.happened)))
        });
        let (view, happened) = imported.await??;
        self.reload_devices(names).await?;
        happened.into_iter().for_each(|event| self.ward.publish(event));
        Ok(view)
    }

    /// Returns the secret keys of the named devices, or of all if none is named, after logging the export in the
    /// journal.
    ///
    /// # Errors
    /// See [`KeyError`] for the possible causes.
    pub async fn export_keys(self, typed: &[String], by: &Actor) -> Result<Keys, KeyError> {
        let devices: Vec<HospitalDevice> = match typed {
            [] => self.hospital().devices.values().map(|device| device.stored.clone()).collect(),
            some => some.iter().map(|typed| self.keyed_device(typed)).collect::<Result<_, _>>()?,
        };
        let keys: Keys = devices.into_iter().map(|device| (device.name.clone(), device.entry())).collect();
        let export_event = |device| key_event(KeyStep::Exported {}, device, by);
        let (happened, now) = (keys.keys().map(export_event).collect::<Vec<_>>(), self.ward.now().wall);
        let noted = self.ward.store.write(move |ledger| {
            ledger.append_events(&happened, now)?;
            Ok(happened)
        });
        noted.await?.into_iter().for_each(|event| self.ward.publish(event));
        Ok(keys)
    }

    pub(super) fn keyed_device(self, typed: &str) -> Result<HospitalDevice, KeyError> {
        let unknown = || KeyError::Unknown(quoted(typed));
        let name: WearableName = typed.trim().parse().map_err(|_| unknown())?;
        let found = self.hospital().devices.get(&name).map(|device| device.stored.clone());
        found.ok_or_else(|| {
            let is_pico =
                self.ward.legacy().watch_legacy().borrow().values().any(|device| device.name == name);
            if is_pico { KeyError::Pico(name) } else { unknown() }
        })
    }
}

pub(super) fn key_event(step: KeyStep, device: &WearableName, by: &Actor) -> JournalEvent {
    JournalEvent::Key { step, device: device.clone(), by: by.clone() }
}

fn quoted(typed: &str) -> String {
    typed.chars().take(40).collect()
}

/// Parses a new device's name, which must have the `HOSPITAL_PATIENT` form derived from MQTT topics.
fn new_name(typed: &str) -> Result<WearableName, KeyError> {
    let name = typed.trim().parse().ok().filter(|_| typed.trim().trim_matches('_').contains('_'));
    name.ok_or_else(|| KeyError::Name(quoted(typed)))
}

/// Applies key changes within one transaction and collects their journal events.
struct KeyTransaction<'a> {
    ledger: &'a WriteTx<'a>,
    by: Actor,
    now: UnixMillis,
    happened: Vec<JournalEvent>,
}

impl KeyTransaction<'_> {
    fn save(&mut self, device: &HospitalDevice, step: KeyStep) -> Result<(), StoreError> {
        let event = key_event(step, &device.name, &self.by);
        self.ledger.save_hospital_device(device)?;
        self.ledger.note(&event, self.now)?;
        self.happened.push(event);
        Ok(())
    }

    /// Stores a device with a new key. If the device existed `before`, it retains its id and its patient.
    fn add(
        &mut self,
        name: WearableName,
        before: Option<HospitalDevice>,
        entry: Entry,
        step: KeyStep,
    ) -> Result<(), StoreError> {
        let id = before.as_ref().map_or_else(|| DeviceId::from_random(random_bytes()), |before| before.id);
        let device = HospitalDevice {
            id,
            name,
            key: self.ledger.add_hospital_key(id, entry.key)?,
            old: None,
            grace_until: None,
            created: entry.created.or(entry.rotated).unwrap_or(self.now),
            rotated: entry.rotated,
            revoked: (!entry.is_active).then(|| entry.revoked.unwrap_or(self.now)),
            is_made_up: before.as_ref().is_some_and(|before| before.is_made_up),
            hospital: before.and_then(|before| before.hospital),
        };
        self.save(&device, step)
    }

    fn rotate(&mut self, mut device: HospitalDevice, key: Key, grace: Duration) -> Result<(), StoreError> {
        device.old = Some(std::mem::replace(&mut device.key, self.ledger.add_hospital_key(device.id, key)?));
        // Store no deadline for a zero grace period, so that setting the clock back cannot revive the old key.
        (device.rotated, device.grace_until) = (Some(self.now), (!grace.is_zero()).then(|| self.now + grace));
        self.save(&device, KeyStep::Rotated { grace_s: grace.as_secs() })
    }

    fn revoke(&mut self, device: HospitalDevice) -> Result<(), StoreError> {
        let revoked = HospitalDevice { revoked: Some(self.now), grace_until: None, ..device };
        self.save(&revoked, KeyStep::Revoked {})
    }

    fn import(
        &mut self,
        name: WearableName,
        entry: Entry,
        view: &mut KeyImportView,
    ) -> Result<(), StoreError> {
        view.sample_keys.extend((entry.is_active && entry.key.is_sample()).then(|| name.clone()));
        let is_known = self.ledger.holder_of(&entry.key)?.is_some();
        let made = entry.rotated.or(entry.created);
        let is_older =
            |than: &HospitalDevice| made.is_some_and(|made| made < than.rotated.unwrap_or(than.created));
        match self.ledger.hospital_device(&name)? {
            Some(device) if device.key.1 == entry.key && device.revoked.is_none() == entry.is_active => {
                view.unchanged += 1;
            }
            Some(device) if device.key.1 == entry.key && !entry.is_active => {
                view.revoked.push(name);
                self.revoke(device)?;
            }
            Some(_) if is_known => view.outdated.push(name),
            // Importing an outdated file must not invalidate the key in use.
            Some(device) if device.revoked.is_none() && (!entry.is_active || is_older(&device)) => {
                view.outdated.push(name);
            }
            Some(device) if device.revoked.is_none() => {
                view.rotated.push(name);
                self.rotate(device, entry.key, GRACE)?;
            }
            before if entry.is_active => {
                view.added.push(name.clone());
                self.add(name, before, entry, KeyStep::Imported {})?;
            }
            before => {
                view.revoked.push(name.clone());
                self.add(name, before, entry, KeyStep::Revoked {})?;
            }
        }
        Ok(())
    }
}

impl Device {
    fn view(&self, patient: Option<&PatientId>, now: UnixMillis) -> KeyView {
        let Self { stored, heard, .. } = self;
        KeyView {
            device: stored.name.to_string(),
            kind: "ascon-128".into(),
            status: if stored.revoked.is_some() { "revoked" } else { "active" }.into(),
            patient: patient.map(ToString::to_string),
            sample_key: stored.key.1.is_sample(),
            created_at: Some(rfc3339(stored.created)),
            rotated_at: stored.rotated.map(rfc3339),
            revoked_at: stored.revoked.map(rfc3339),
            grace_until: stored.grace_until.filter(|until| *until > now).map(rfc3339),
            uses_old_key: heard.key.is_some_and(|key| key != stored.key.0),
            last_heard: heard.last.as_ref().map(|(_, time)| rfc3339(*time)),
            taken: heard.taken,
            dropped: heard.dropped.clone(),
        }
    }
}
