//! Every key that the gateway has had to prove itself, by number, and which of them each client has pinned. It makes and uses none.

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

/// What is secret of a key, and its certificate if it has one.
#[derive(Clone, Default)]
pub struct KeyMaterial {
    /// A seed; of the login keys both seeds, the patients' first; for TLS PKCS #8. Empty for keys that are kept where they are used.
    pub secret: Zeroizing<Vec<u8>>,
    /// DER.
    pub certificate: Option<Vec<u8>>,
}

impl fmt::Debug for KeyMaterial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyMaterial(..)")
    }
}

/// A key as it is kept.
#[derive(Debug, Clone)]
pub struct OwnKey {
    /// 0 for the first of its name; later ones have higher numbers.
    pub n: u64,
    /// What it is for.
    pub name: KeyName,
    /// `None`: at the first start.
    pub made: Option<UnixMillis>,
    /// Itself.
    pub material: KeyMaterial,
}

impl OwnKey {
    /// The Ed25519 key of its seed.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`] if it is none.
    pub fn signing_key(&self) -> Result<SigningKey> {
        let seed = self.material.secret.as_slice().try_into().map_err(damaged)?;
        Ok(SigningKey::from_secret(&Secret::new(seed)))
    }
}

/// The numbers of the gateway's keys that a client has pinned.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Pins {
    /// The login key, and with it the alert key.
    pub login: u64,
    /// Nothing to a wearable.
    pub tls: u64,
    /// Whether its program takes new ones, and asks for its certificate by name.
    pub takes_keys: bool,
}

impl ReadTx<'_> {
    /// All keys but the first login keys, the oldest first.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn own_keys(&self) -> Result<Vec<OwnKey>> {
        let sql = "SELECT n, name, made, secret, certificate FROM own_keys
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

    /// Every alert key that there ever was, the newest first.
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
    /// Keeps a key beside those before it.
    ///
    /// # Errors
    /// The disk's.
    pub fn add_key(&self, name: KeyName, key: &KeyMaterial, now: UnixMillis) -> Result<()> {
        let sql = "INSERT INTO own_keys VALUES (NULL, ?1, ?2, ?3, ?4)";
        self.run(sql, params![Text(name), Millis(now), *key.secret, key.certificate])
    }

    /// Keeps what the client with this login key has pinned.
    ///
    /// # Errors
    /// The disk's.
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
