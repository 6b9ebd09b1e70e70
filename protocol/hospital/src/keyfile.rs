//! The key files `device_keys.json` and `backend_keys.json`. Both have the format
//! `{ID: {key, created_at, status, rotated_at?, revoked_at?}}`.

use std::{collections::BTreeMap, fmt};

use protocol::{id::WearableName, time::UnixMillis};
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{MapAccess, Visitor},
};
use thiserror::Error;
use zeroize::Zeroizing;

use crate::{Key, json};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::KeyFileError as BadKeys;

/// The maximum size of a key file in bytes, enough for about 18,000 devices.
pub const MAX_FILE: usize = 3 << 20;

/// One device's entry in a key file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub key: Key,
    /// Whether the key is active rather than revoked.
    pub is_active: bool,
    pub created: Option<UnixMillis>,
    pub rotated: Option<UnixMillis>,
    pub revoked: Option<UnixMillis>,
}

impl Entry {
    /// Creates an active entry for a key generated at `now`.
    #[must_use]
    pub const fn new(key: Key, now: UnixMillis) -> Self {
        Self { key, is_active: true, created: Some(now), rotated: None, revoked: None }
    }
}

/// The entries of a key file, by device name.
pub type Keys = BTreeMap<WearableName, Entry>;

/// The reason for rejecting a key file. Messages never include a key.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum KeyFileError {
    #[error(
        r#"line {0} does not match the format {{"hospital_1_patient_1": {{"key": "32 HEX DIGITS", "status": "active"}}}}"#
    )]
    Form(usize),
    #[error("the id of entry {0} must have 1 to 32 characters of A-Z a-z 0-9 - _ .")]
    Id(usize),
    #[error("{0} is listed twice")]
    Twice(WearableName),
    #[error("the key of {0} must have 32 hex digits")]
    Key(WearableName),
    #[error(r#"the status of {0} must be "active" or "revoked""#)]
    Status(WearableName),
}

#[derive(Serialize, Deserialize)]
struct EntryJson {
    key: Zeroizing<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    created_at: Option<String>,
    status: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rotated_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    revoked_at: Option<String>,
    /// Present only in `ID_old` entries, which hold the key from before a rotation.
    #[serde(skip_serializing)]
    archived_at: Option<String>,
}

/// Reads a JSON object as a list of entries, because a map would silently overwrite a duplicate device.
struct EntryListVisitor;

impl<'de> Visitor<'de> for EntryListVisitor {
    type Value = Vec<(String, EntryJson)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("keys by device")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}

/// Parses a key file, skipping archived keys.
///
/// # Errors
/// Returns the first error in the file.
pub fn parse(text: &str) -> Result<Keys, KeyFileError> {
    let mut reader = serde_json::Deserializer::from_str(text.trim_start_matches('\u{feff}'));
    let all = reader.deserialize_map(EntryListVisitor).and_then(|all| reader.end().map(|()| all));
    let mut keys = Keys::new();
    for (number, (name, written)) in (1..).zip(all.map_err(|error| KeyFileError::Form(error.line()))?) {
        if written.archived_at.is_some() {
            continue;
        }
        let name: WearableName = name.trim().parse().map_err(|_| KeyFileError::Id(number))?;
        let mut key = Zeroizing::new([0; 16]);
        hex::decode_to_slice(written.key.trim(), &mut *key).map_err(|_| KeyFileError::Key(name.clone()))?;
        let is_active = match written.status.map(|status| status.trim().to_lowercase()).as_deref() {
            None => written.revoked_at.is_none(),
            Some("active") => true,
            Some("revoked") => false,
            Some(_) => return Err(KeyFileError::Status(name)),
        };
        let [created, rotated, revoked] =
            [written.created_at, written.rotated_at, written.revoked_at].map(|text| json::time(&text?));
        if keys
            .insert(name.clone(), Entry { key: Key::new(*key), is_active, created, rotated, revoked })
            .is_some()
        {
            return Err(KeyFileError::Twice(name));
        }
    }
    Ok(keys)
}

/// Serialises the keys as the text of a key file.
#[must_use]
pub fn write(keys: &Keys) -> Zeroizing<String> {
    let written = |entry: &Entry| EntryJson {
        key: hex::encode(entry.key.expose()).into(),
        created_at: entry.created.map(json::time_text),
        status: Some(if entry.is_active { "active" } else { "revoked" }.into()),
        rotated_at: entry.rotated.map(json::time_text),
        revoked_at: entry.revoked.map(json::time_text),
        archived_at: None,
    };
    let all: BTreeMap<_, _> = keys.iter().map(|(name, entry)| (name, written(entry))).collect();
    (serde_json::to_string_pretty(&all).unwrap_or_default() + "\n").into()
}
