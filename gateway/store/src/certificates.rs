//! The key of the gateway's authority, the certificates that it has issued, and what makers say of their devices. It signs and
//! verifies nothing.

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

/// How far a certificate has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Its device may have it.
    Issued,
    /// Its device has it.
    Installed,
    /// Taken back, or followed by another.
    Revoked,
}

/// How a device was provisioned; each of its certificates hands this on to the next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    /// What the device calls itself.
    pub device_serial: String,
    /// Where it was told to log in.
    pub server_url: String,
    /// The public group of its code.
    pub selector: String,
    /// The hash of its configuration.
    pub configuration: String,
}

/// What is kept of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Issued {
    /// Its number.
    pub serial: [u8; 16],
    /// Whose it is.
    pub client: ClientId,
    /// The login key of the binding that it belongs to.
    pub login: KeyId,
    /// How far it has come.
    pub stage: Stage,
    /// Its last moment.
    pub expires: UnixMillis,
    /// The number of the key that has signed it.
    pub authority: u64,
    /// How its device came.
    pub origin: Origin,
}

impl ReadTx<'_> {
    /// A client's certificates, the newest first.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn certificates_of(&self, client: &ClientId) -> Result<Vec<Issued>> {
        self.all("SELECT * FROM certificates WHERE client = ?1 ORDER BY n DESC", [Text(client)], issued)
    }

    /// All that are installed or revoked, the oldest first.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn issued_certificates(&self) -> Result<Vec<Issued>> {
        self.all("SELECT * FROM certificates WHERE state != 'issued' ORDER BY n", [], issued)
    }

    /// Those that are installed and end by then, or are from before this authority.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn certificates_due(&self, by: UnixMillis, authority: u64) -> Result<Vec<Issued>> {
        let sql =
            "SELECT * FROM certificates WHERE state = 'installed' AND (expires <= ?1 OR authority < ?2)";
        self.all(sql, params![Millis(by), integer(authority)], issued)
    }

    /// The number of the oldest key that has signed a certificate which a device may have.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn oldest_authority(&self) -> Result<Option<u64>> {
        let sql = "SELECT authority FROM certificates WHERE state != 'revoked' ORDER BY authority LIMIT 1";
        self.number(sql, [])
    }

    /// The revocation list.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn revoked_certificates(&self) -> Result<Vec<[u8; 16]>> {
        self.all("SELECT serial FROM certificates WHERE state = 'revoked'", [], |row| row.get("serial"))
    }

    /// Serial numbers and their devices, as makers say.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn manifests(&self) -> Result<Vec<(String, DeviceId)>> {
        self.all("SELECT * FROM manifests ORDER BY serial", [], manifest)
    }

    /// A manifest that has this serial number or this device, and not both.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn manifest_against(&self, serial: &str, device: DeviceId) -> Result<Option<(String, DeviceId)>> {
        let sql = "SELECT * FROM manifests WHERE (serial = ?1 OR device = ?2) AND NOT (serial = ?1 AND device = ?2)";
        self.first(sql, params![serial, Text(device)], manifest)
    }
}

impl WriteTx<'_> {
    /// `fresh` becomes the first key of the authority, if there is none yet.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn found_authority(&self, fresh: &SigningKey) -> Result<()> {
        let sql = "UPDATE identity SET authority_key = ?2 WHERE doctor = ?1 AND authority_key IS NULL";
        self.run(sql, params![Text(self.doctor), fresh.to_secret().expose()])
    }

    /// Keeps a certificate as issued, unless it is known, in the place of one that its device never took.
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

    /// The client has the certificate that was issued for its active binding with this number, or else last; those before it are
    /// revoked. `None` if there is no such.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn install_certificate(&self, client: &ClientId, serial: Option<[u8; 16]>) -> Result<Option<Issued>> {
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

    /// Revokes a client's certificates, but for those of one login key.
    pub(crate) fn revoke_certificates(&self, client: &ClientId, but: Option<KeyId>) -> Result<()> {
        let sql = "UPDATE certificates SET state = 'revoked' WHERE client = ?1 AND key_id IS NOT ?2";
        self.run(sql, params![Text(client), but.map(Text)])
    }

    /// Forgets those that ended before then and are not in use.
    ///
    /// # Errors
    /// [`crate::StoreError::Damaged`].
    pub fn forget_certificates(&self, before: UnixMillis) -> Result<()> {
        let sql = "DELETE FROM certificates WHERE state IN ('issued', 'revoked') AND expires < ?1";
        self.run(sql, [Millis(before)])
    }

    /// Keeps what a maker says, in the place of what contradicts it; false if it was known.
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

fn issued(row: &Row<'_>) -> rusqlite::Result<Issued> {
    Ok(Issued {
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
