//! Stores the gateway's identity: its initial keys and TLS certificate. They are generated elsewhere, and rotated keys
//! are in [`keys`](super::keys).

use std::fmt;

use crypto::{Secret, identity::SigningKey, purpose};
use gateway_model::certificate::Certificates;
use protocol::{
    credential::{ClientKind, GatewayIdentity, LoginKey},
    id::DoctorId,
};
use rusqlite::{Connection, OptionalExtension, params};
use zeroize::Zeroizing;

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Text, damaged, text},
};

/// The gateway's own identity.
pub struct StoredIdentity {
    /// The gateway's protocol ids and keys.
    pub keys: GatewayIdentity,
    /// The self-signed TLS certificate, DER.
    pub tls_certificate: Vec<u8>,
    /// The TLS private key, PKCS #8 DER.
    pub tls_key: Zeroizing<Vec<u8>>,
}

impl fmt::Debug for StoredIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoredIdentity").field("keys", &self.keys).finish_non_exhaustive()
    }
}

/// Refuses a database that belongs to another doctor.
pub(crate) fn check_doctor(db: &Connection, doctor: &DoctorId) -> Result<()> {
    let sql = "SELECT doctor FROM identity WHERE doctor <> ?1";
    let other = db.query_row(sql, [Text(doctor)], |row| text(row, "doctor")).optional()?;
    other.map_or(Ok(()), |other| Err(StoreError::OtherDoctor(other)))
}

impl ReadTx<'_> {
    /// Returns the gateway's identity, or `None` before the first start is complete.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if a stored key is invalid.
    pub fn identity(&self) -> Result<Option<StoredIdentity>> {
        let sql = "SELECT * FROM identity WHERE doctor = ?1";
        let Some((gateway, patient, wearable, alerts, tls_spki, tls_certificate, tls_key)) =
            self.first(sql, [Text(self.doctor)], |row| {
                Ok((
                    text(row, "gateway")?,
                    Zeroizing::new(row.get("patient_login")?),
                    Zeroizing::new(row.get("wearable_login")?),
                    Secret::<purpose::Ed25519Key>::new(row.get("alert_signing")?),
                    row.get("tls_spki")?,
                    row.get("tls_certificate")?,
                    Zeroizing::new(row.get("tls_key")?),
                ))
            })?
        else {
            return Ok(None);
        };
        let keys = GatewayIdentity {
            gateway,
            doctor: self.doctor.clone(),
            patient_login: LoginKey::from_secret(ClientKind::Patient, *patient).map_err(damaged)?,
            wearable_login: LoginKey::from_secret(ClientKind::Wearable, *wearable).map_err(damaged)?,
            alerts: SigningKey::from_secret(&alerts),
            tls_spki,
        };
        Ok(Some(StoredIdentity { keys, tls_certificate, tls_key }))
    }

    /// Returns the web interface's TLS certificates, if they have been created.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn certificates(&self) -> Result<Option<Certificates>> {
        let sql = "SELECT certificates FROM identity WHERE doctor = ?1 AND certificates IS NOT NULL";
        let kept = self.first(sql, [Text(self.doctor)], |row| row.get("certificates").map(Zeroizing::new))?;
        kept.map(|kept: Zeroizing<Vec<u8>>| postcard::from_bytes(&kept).map_err(damaged)).transpose()
    }

    /// Whether the web interface is open to the clinic's network, or `None` if this was never set.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn is_on_network(&self) -> Result<Option<bool>> {
        let sql = "SELECT on_network FROM identity WHERE doctor = ?1";
        Ok(self.value(sql, [Text(self.doctor)])?.flatten())
    }
}

impl WriteTx<'_> {
    /// Stores the gateway's identity. It cannot be replaced, because every client pins it.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if an identity already exists.
    pub fn save_identity(&self, identity: &StoredIdentity) -> Result<()> {
        let StoredIdentity { keys, tls_certificate, tls_key } = identity;
        self.insert(
            "INSERT INTO identity (doctor, gateway, patient_login, wearable_login, alert_signing, tls_spki, tls_certificate, tls_key)
             VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
            params![
                Text(self.doctor),
                Text(keys.gateway),
                keys.patient_login.to_secret().expose(),
                keys.wearable_login.to_secret().expose(),
                keys.alerts.to_secret().expose(),
                keys.tls_spki,
                tls_certificate,
                **tls_key,
            ],
        )?;
        Ok(())
    }

    /// Stores the web interface's TLS certificates, so that browsers keep trusting them after a restart.
    ///
    /// # Errors
    /// If the write fails.
    pub fn save_certificates(&self, certificates: &Certificates) -> Result<()> {
        let kept = Zeroizing::new(postcard::to_allocvec(certificates).map_err(damaged)?);
        let sql = "UPDATE identity SET certificates = ?2 WHERE doctor = ?1";
        self.run(sql, params![Text(self.doctor), *kept])
    }

    /// Deletes the web interface's TLS certificates, so that new ones are generated.
    ///
    /// # Errors
    /// If the write fails.
    pub fn forget_web_certificates(&self) -> Result<()> {
        self.run("UPDATE identity SET certificates = NULL WHERE doctor = ?1", [Text(self.doctor)])
    }

    /// Stores whether the web interface is open to the clinic's network.
    ///
    /// # Errors
    /// If the write fails.
    pub fn let_network_in(&self, on_network: bool) -> Result<()> {
        let sql = "UPDATE identity SET on_network = ?2 WHERE doctor = ?1";
        self.run(sql, params![Text(self.doctor), on_network])
    }
}
