//! Stores the notification settings of patients' phones, and the portal's own secrets.

use std::collections::BTreeMap;

use protocol::{
    id::{ClientId, KeyId, PatientId},
    pairing::code::Selector,
    portal::Subscription,
    time::UnixMillis,
};
use rusqlite::params;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Text, lenient_json, text, to_json},
};

/// How a phone can be notified while its app is closed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Notifications {
    /// The number of the phone's latest report.
    pub revision: u64,
    pub subscription: Option<Subscription>,
    /// The two-letter code of the patient's language.
    pub language: [u8; 2],
    /// When the latest push message that the phone has confirmed was sent to this subscription.
    pub proved: Option<UnixMillis>,
}

impl ReadTx<'_> {
    /// Returns each phone's settings by its login key. An unreadable row is skipped, because the phone reports its
    /// settings again at its next login.
    ///
    /// # Errors
    /// If the store fails.
    pub fn phones(&self) -> Result<BTreeMap<KeyId, Notifications>> {
        let rows = self.all("SELECT key_id, notifications FROM phones", [], |row| {
            Ok((text(row, "key_id")?, lenient_json(row, "notifications")?))
        })?;
        Ok(rows.into_iter().filter_map(|(key, notifications)| Some((key, notifications?))).collect())
    }

    /// Whether the patient's client is a phone that receives the messages of the patient's former clients.
    ///
    /// # Errors
    /// If the store fails.
    pub fn restores_conversation(&self, patient: &PatientId) -> Result<bool> {
        let sql = "SELECT 1 FROM bindings JOIN offers USING (offer)
                   WHERE bindings.doctor = ?1 AND bindings.kind = 'patient' AND client = ?2 AND state = 'active' AND is_phone AND restores";
        self.exists(sql, params![Text(self.doctor), Text(patient)])
    }

    /// Returns one of the portal's secrets.
    ///
    /// # Errors
    /// If the store fails.
    pub fn portal_secret(&self, name: &str) -> Result<Option<Zeroizing<Vec<u8>>>> {
        Ok(self.value("SELECT content FROM portal_secrets WHERE name = ?1", [name])?.map(Zeroizing::new))
    }
}

impl WriteTx<'_> {
    /// Marks a client's pending pairing as made through the portal.
    ///
    /// # Errors
    /// If the write fails.
    pub fn mark_phone(&self, id: &ClientId) -> Result<()> {
        let sql = "UPDATE bindings SET is_phone = 1 WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state = 'pending'";
        self.run(sql, params![Text(self.doctor), Text(id.kind()), Text(id)])
    }

    /// Lets a phone that pairs with this offer receive the patient's earlier conversation. Returns false unless the
    /// offer is open and for the patient's app.
    ///
    /// # Errors
    /// If the store fails.
    pub fn allow_restore(&self, patient: &PatientId, selector: Selector, now: UnixMillis) -> Result<bool> {
        match self.open_offer_for(&ClientId::Patient(patient.clone()), selector, now) {
            Ok((offer, _)) => {
                Ok(self.execute("UPDATE offers SET restores = 1 WHERE offer = ?1", [offer])? > 0)
            }
            Err(StoreError::NoOpenOffer) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Stores a phone's settings, unless its pairing has ended.
    ///
    /// # Errors
    /// If the store fails.
    pub fn save_phone(&self, patient: &PatientId, key: KeyId, notifications: &Notifications) -> Result<()> {
        if self.client(&ClientId::Patient(patient.clone()))?.is_none_or(|client| client.key_id != key) {
            return Ok(());
        }
        let sql = "INSERT OR REPLACE INTO phones VALUES (?1, ?2, ?3)";
        self.run(sql, params![Text(key), Text(patient), to_json(notifications)?])
    }

    /// Deletes the settings of a client whose pairing ends.
    pub(crate) fn forget_phone(&self, id: &ClientId) -> Result<()> {
        let ClientId::Patient(patient) = id else { return Ok(()) };
        self.run("DELETE FROM phones WHERE patient = ?1", [Text(patient)])
    }

    /// Stores or replaces one of the portal's secrets.
    ///
    /// # Errors
    /// If the write fails.
    pub fn save_portal_secret(&self, name: &str, content: &[u8]) -> Result<()> {
        self.run("INSERT OR REPLACE INTO portal_secrets VALUES (?1, ?2)", params![name, content])
    }
}
