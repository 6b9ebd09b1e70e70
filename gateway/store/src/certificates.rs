//! Stores the key of the gateway's certificate authority, the certificates it issued, and manufacturers' device
//! manifests. Signing and verification happen elsewhere.

use crypto::identity::SigningKey;
use protocol::{
    id::{ClientId, DeviceId, KeyId},
    time::UnixMillis,
};
use provision::certificate::Certificate;
use rusqlite::{Row, params};

use crate::{
    ReadTx, Result, WriteTx,
    column::{Millis, Text, integer, text, time, unsigned},
};

/// A device certificate's lifecycle state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Issued, but not yet confirmed by the device.
    Issued,
    /// Installed on the device.
    Installed,
    /// Revoked, or superseded by a newer certificate.
    Revoked,
}

/// How a device was provisioned. Renewed certificates inherit these details.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    /// The serial number reported by the device.
    pub device_serial: String,
    /// The gateway URL that the device was configured with.
    pub server_url: String,
    /// The public part of the device's pairing code.
    pub selector: String,
    /// The hash of the device's configuration.
    pub configuration: String,
}

/// The stored record of an issued device certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuedCertificate {
    /// The certificate's serial number.
    pub serial: [u8; 16],
    /// The client the certificate was issued to.
    pub client: ClientId,
    /// The id of the client login key that the certificate covers.
    pub login: KeyId,
    /// Whether the certificate is issued, installed or revoked.
    pub stage: Stage,
    /// The last moment at which the certificate is valid.
    pub expires: UnixMillis,
    /// The number of the CA key that signed the certificate.
    pub authority: u64,
    /// How the device was provisioned.
    pub origin: Origin,
}

impl ReadTx<'_> {
    /// A client's certificates, the newest first.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn certificates_of(&self, client: &ClientId) -> Result<Vec<IssuedCertificate>> {
        self.all("SELECT * FROM certificates WHERE client = ?1 ORDER BY n DESC", [Text(client)], issued)
    }

    /// Returns all installed or revoked certificates, oldest first.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn issued_certificates(&self) -> Result<Vec<IssuedCertificate>> {
        self.all("SELECT * FROM certificates WHERE state != 'issued' ORDER BY n", [], issued)
    }

    /// Returns the installed certificates due for renewal: those expiring no later than `by`, or signed by a CA key
    /// older than `authority`.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn certificates_due(&self, by: UnixMillis, authority: u64) -> Result<Vec<IssuedCertificate>> {
        let sql =
            "SELECT * FROM certificates WHERE state = 'installed' AND (expires <= ?1 OR authority < ?2)";
        self.all(sql, params![Millis(by), integer(authority)], issued)
    }

    /// Returns the number of the oldest CA key that signed a certificate that is not revoked.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn oldest_authority(&self) -> Result<Option<u64>> {
        let sql = "SELECT authority FROM certificates WHERE state != 'revoked' ORDER BY authority LIMIT 1";
        self.number(sql, [])
    }

    /// Returns the serial numbers of all revoked certificates.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn revoked_certificates(&self) -> Result<Vec<[u8; 16]>> {
        self.all("SELECT serial FROM certificates WHERE state = 'revoked'", [], |row| row.get("serial"))
    }

    /// Returns the serial numbers and device ids from manufacturers' manifests.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn manifests(&self) -> Result<Vec<(String, DeviceId)>> {
        self.all("SELECT * FROM manifests ORDER BY serial", [], manifest)
    }

    /// Finds a conflicting manifest entry: one with this serial number or this device id, but not both.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn manifest_against(&self, serial: &str, device: DeviceId) -> Result<Option<(String, DeviceId)>> {
        let sql = "SELECT * FROM manifests WHERE (serial = ?1 OR device = ?2) AND NOT (serial = ?1 AND device = ?2)";
        self.first(sql, params![serial, Text(device)], manifest)
    }
}

impl WriteTx<'_> {
    /// Stores `fresh` as the first CA key, unless one exists.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn found_authority(&self, fresh: &SigningKey) -> Result<()> {
        let sql = "UPDATE identity SET authority_key = ?2 WHERE doctor = ?1 AND authority_key IS NULL";
        self.run(sql, params![Text(self.doctor), fresh.to_secret().expose()])
    }

    /// Stores a newly issued certificate, replacing any that the device never installed. Duplicates are ignored.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn keep_certificate(&self, certificate: &Certificate, authority: u64, origin: &Origin) -> Result<()> {
        let Certificate { serial, client, login, expires, .. } = certificate;
        let Origin { device_serial, server_url, selector, configuration } = origin;
        let sql = "DELETE FROM certificates WHERE client = ?1 AND key_id = ?2 AND state = 'issued' AND serial != ?3";
        self.execute(sql, params![Text(client), Text(login), serial])?;
        self.run(
            "INSERT OR IGNORE INTO certificates VALUES (NULL, ?1, ?2, ?3, 'issued', ?4, ?5, ?6, ?7, ?8, ?9)",
            params![
                serial,
                Text(client),
                Text(login),
                Millis(*expires),
                device_serial,
                server_url,
                selector,
                configuration,
                integer(authority)
            ],
        )
    }

    /// Marks an active client's certificate as installed and revokes its predecessors. Without `serial`, uses the
    /// latest one issued. Returns `None` if there is no match.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn install_certificate(
        &self,
        client: &ClientId,
        serial: Option<[u8; 16]>,
    ) -> Result<Option<IssuedCertificate>> {
        let Some(binding) = self.client(client)? else { return Ok(None) };
        let installed = self.first(
            "UPDATE certificates SET state = 'installed' WHERE n = (
                 SELECT max(n) FROM certificates WHERE client = ?1 AND key_id = ?2 AND state = 'issued' AND serial = coalesce(?3, serial))
             RETURNING *",
            params![Text(client), Text(binding.key_id), serial],
            |row| Ok((row.get::<_, i64>("n")?, issued(row)?)),
        )?;
        let Some((n, installed)) = installed else { return Ok(None) };
        let sql = "UPDATE certificates SET state = 'revoked' WHERE client = ?1 AND key_id = ?2 AND n < ?3";
        self.execute(sql, params![Text(client), Text(binding.key_id), n])?;
        Ok(Some(installed))
    }

    /// Revokes a client's certificates, except those for the login key `but`.
    pub(crate) fn revoke_certificates(&self, client: &ClientId, but: Option<KeyId>) -> Result<()> {
        let sql = "UPDATE certificates SET state = 'revoked' WHERE client = ?1 AND key_id IS NOT ?2";
        self.run(sql, params![Text(client), but.map(Text)])
    }

    /// Deletes certificates that expired before `before` and are not installed.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn forget_certificates(&self, before: UnixMillis) -> Result<()> {
        let sql = "DELETE FROM certificates WHERE state IN ('issued', 'revoked') AND expires < ?1";
        self.run(sql, [Millis(before)])
    }

    /// Stores a manufacturer's manifest entry, replacing conflicting ones. Returns false if it was already stored.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn keep_manifest(&self, serial: &str, device: DeviceId) -> Result<bool> {
        let both = params![serial, Text(device)];
        let is_known = self.exists("SELECT 1 FROM manifests WHERE serial = ?1 AND device = ?2", both)?;
        self.execute("INSERT OR REPLACE INTO manifests VALUES (?1, ?2)", both)?;
        Ok(!is_known)
    }
}

fn manifest(row: &Row<'_>) -> rusqlite::Result<(String, DeviceId)> {
    Ok((row.get("serial")?, text(row, "device")?))
}

fn issued(row: &Row<'_>) -> rusqlite::Result<IssuedCertificate> {
    Ok(IssuedCertificate {
        serial: row.get("serial")?,
        client: text(row, "client")?,
        login: text(row, "key_id")?,
        stage: match row.get_ref("state")?.as_str()? {
            "issued" => Stage::Issued,
            "installed" => Stage::Installed,
            _ => Stage::Revoked,
        },
        expires: time(row, "expires")?,
        authority: unsigned(row, "authority")?,
        origin: Origin {
            device_serial: row.get("device_serial")?,
            server_url: row.get("server_url")?,
            selector: row.get("selector")?,
            configuration: row.get("configuration")?,
        },
    })
}
