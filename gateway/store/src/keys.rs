//! Stores the gateway's current and former identity keys, and which of them each client has pinned. Keys are generated
//! and used elsewhere.

use std::fmt;

use crypto::{Secret, identity::SigningKey};
use gateway_model::arguments::KeyName;
use protocol::{
    id::{ClientId, KeyId},
    time::UnixMillis,
};
use rusqlite::params;
use zeroize::Zeroizing;

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, damaged, integer, optional_time, text, unsigned},
};

/// A key's secret bytes and optional certificate.
#[derive(Clone, Default)]
pub struct KeyMaterial {
    /// The private key: one seed, two for login keys (the patient key's first), or PKCS #8 for TLS. Empty for keys
    /// stored elsewhere.
    pub secret: Zeroizing<Vec<u8>>,
    /// The key's certificate, DER.
    pub certificate: Option<Vec<u8>>,
}

impl fmt::Debug for KeyMaterial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyMaterial(..)")
    }
}

/// A stored gateway key.
#[derive(Debug, Clone)]
pub struct OwnKey {
    /// The key's number: 0 for the initial key of each kind, and higher for later ones.
    pub n: u64,
    /// The key's purpose.
    pub name: KeyName,
    /// When the key was created, or `None` for an initial key.
    pub made: Option<UnixMillis>,
    /// The key's secret and certificate.
    pub material: KeyMaterial,
}

impl OwnKey {
    /// Builds the Ed25519 signing key from the stored seed.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`] if the secret is not a seed.
    pub fn signing_key(&self) -> Result<SigningKey> {
        let seed = self.material.secret.as_slice().try_into().map_err(damaged)?;
        Ok(SigningKey::from_secret(&Secret::new(seed)))
    }
}

/// The numbers of the gateway's keys that a client has pinned.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Pins {
    /// Number of the pinned login key, which also determines the alert key.
    pub login: u64,
    /// Number of the pinned TLS key. Unused for wearables.
    pub tls: u64,
    /// Whether the client supports key rotation, and requests its pinned TLS certificate by name.
    pub takes_keys: bool,
}

impl ReadTx<'_> {
    /// Returns all gateway keys except the initial login keys and withheld keys, oldest first.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn own_keys(&self) -> Result<Vec<OwnKey>> {
        let sql = "SELECT n, name, made, secret, certificate FROM own_keys
                   WHERE name NOT IN ('login', 'alert', 'tls', 'devices')
                      OR NOT EXISTS (SELECT 1 FROM partners WHERE withheld_from <= n)
                   UNION ALL SELECT 0, 'alert', NULL, alert_signing, NULL FROM identity
                   UNION ALL SELECT 0, 'tls', NULL, tls_key, tls_certificate FROM identity
                   UNION ALL SELECT 0, 'devices', NULL, authority_key, NULL FROM identity WHERE authority_key IS NOT NULL
                   ORDER BY n";
        self.all(sql, [], |row| {
            let material = KeyMaterial {
                secret: Zeroizing::new(row.get("secret")?),
                certificate: row.get("certificate")?,
            };
            let made = optional_time(row, "made")?;
            Ok(OwnKey { n: unsigned(row, "n")?, name: text(row, "name")?, made, material })
        })
    }

    /// Whether new keys are waiting for the replica.
    ///
    /// # Errors
    /// If the store fails.
    pub fn has_withheld_keys(&self) -> Result<bool> {
        self.exists("SELECT 1 FROM partners WHERE withheld_from IS NOT NULL", [])
    }

    /// Returns all current and former alert signing keys, newest first.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn alert_keys(&self) -> Result<Vec<SigningKey>> {
        let all = self.own_keys()?;
        let alerts = all.iter().rev().filter(|key| key.name == KeyName::Alert);
        alerts.map(OwnKey::signing_key).collect()
    }
}

impl WriteTx<'_> {
    /// If there is a replica, withholds the pinned keys that are added from now until [`Self::release_keys`].
    ///
    /// # Errors
    /// If the write fails.
    pub fn withhold_new_keys(&self) -> Result<()> {
        let sql = "UPDATE partners SET withheld_from = (SELECT coalesce(max(n), 0) + 1 FROM own_keys)
                   WHERE role = 'second' AND withheld_from IS NULL";
        self.run(sql, [])
    }

    /// Puts all withheld keys into use.
    ///
    /// # Errors
    /// If the write fails.
    pub fn release_keys(&self) -> Result<()> {
        self.run("UPDATE partners SET withheld_from = NULL WHERE withheld_from IS NOT NULL", [])
    }

    /// Stores a new gateway key, retaining its predecessors.
    ///
    /// # Errors
    /// If the write fails.
    pub fn add_key(&self, name: KeyName, key: &KeyMaterial, now: UnixMillis) -> Result<()> {
        let sql = "INSERT INTO own_keys VALUES (NULL, ?1, ?2, ?3, ?4)";
        self.run(sql, params![Text(name), Millis(now), *key.secret, key.certificate])
    }

    /// Stores which gateway keys the client with this login key has pinned.
    ///
    /// # Errors
    /// If the write fails.
    pub fn pin(&self, client: &ClientId, key: KeyId, pins: Pins) -> Result<()> {
        let Pins { login, tls, takes_keys } = pins;
        self.run(
            "UPDATE bindings INDEXED BY bindings_of_client SET pins_login = ?5, pins_tls = ?6, takes_keys = ?7
             WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND key_id = ?4",
            params![
                Text(self.doctor),
                Text(client.kind()),
                Text(client),
                Text(key),
                integer(login),
                integer(tls),
                takes_keys
            ],
        )
    }
}
