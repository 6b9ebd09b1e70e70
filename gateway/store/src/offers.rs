//! Stores single-use pairing offers. Each attempt at an offer's code is counted and committed before the gateway
//! responds. Code generation and the PAKE happen elsewhere.

use protocol::{
    credential::ClientKind,
    id::{ClientId, PatientId},
    pairing::{
        code::{PairingCode, Password, Selector},
        network::NetworkCredentials,
    },
    time::UnixMillis,
};
use rusqlite::{Params, Row, params, types::FromSqlError};

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Millis, Text, kind, text, time},
};

/// An offer to pair one client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    /// The pairing code entered on the client. Its public selector identifies the offer.
    pub code: PairingCode,
    /// The kind of client that may use the offer.
    pub kind: ClientKind,
    /// The patient who will use the client or wear the device.
    pub patient: PatientId,
    /// Whether the new client may replace the patient's active client.
    pub replaces: bool,
    /// When the offer was created.
    pub created: UnixMillis,
    /// The first moment at which the offer is no longer valid.
    pub expires: UnixMillis,
    /// Number of attempts at the code remaining.
    pub tries_left: u8,
    /// Wi-Fi credentials to send to a wearable when it pairs.
    pub network: Option<NetworkCredentials>,
}

impl ReadTx<'_> {
    /// Returns the pairing offers that can still be used, oldest first.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn open_offers(&self, now: UnixMillis) -> Result<Vec<Offer>> {
        let sql =
            "SELECT * FROM offers WHERE doctor = ?1 AND outcome IS NULL AND expires > ?2 AND tries_left > 0
             ORDER BY offer";
        self.all(sql, params![Text(self.doctor), Millis(now)], offer)
    }

    /// Returns the row id and patient of the open pairing offer that `client` may use.
    pub(crate) fn open_offer_for(
        &self,
        client: &ClientId,
        selector: Selector,
        now: UnixMillis,
    ) -> Result<(i64, PatientId)> {
        // Do not check `tries_left`, because the final attempt may have been the correct one.
        let open = self.first(
            "SELECT offer, patient FROM offers
             WHERE doctor = ?1 AND selector = ?2 AND kind = ?3 AND outcome IS NULL AND expires > ?4",
            params![Text(self.doctor), Text(selector), Text(client.kind()), Millis(now)],
            |row| Ok((row.get("offer")?, text(row, "patient")?)),
        )?;
        open.filter(|(_, patient)| !matches!(client, ClientId::Patient(id) if id != patient))
            .ok_or(StoreError::NoOpenOffer)
    }
}

impl WriteTx<'_> {
    /// Creates a pairing offer, and closes expired ones.
    ///
    /// # Errors
    /// [`StoreError::AlreadyPaired`] if the patient has an active client that the offer does not replace;
    /// [`StoreError::SelectorTaken`] if an open offer has its selector.
    pub fn create_offer(&self, offer: &Offer) -> Result<()> {
        self.refuse_if_erased(&offer.patient)?;
        if offer.kind == ClientKind::Patient && !offer.replaces {
            self.refuse_if_paired(&offer.patient)?;
        }
        self.close_expired_offers(offer.created)?;
        let sql = "SELECT 1 FROM offers WHERE doctor = ?1 AND selector = ?2 AND outcome IS NULL";
        if self.exists(sql, params![Text(self.doctor), Text(offer.code.selector)])? {
            return Err(StoreError::SelectorTaken);
        }
        self.insert(
            "INSERT INTO offers
                 (doctor, selector, password, kind, patient, replaces, created, expires, tries_left, ssid, passphrase)
             VALUES (?1, ?2, CAST(?3 AS TEXT), ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11)",
            params![
                Text(self.doctor),
                Text(offer.code.selector),
                offer.code.password.expose(),
                Text(offer.kind),
                Text(&offer.patient),
                offer.replaces,
                Millis(offer.created),
                Millis(offer.expires),
                offer.tries_left,
                offer.network.as_ref().map(NetworkCredentials::ssid),
                offer.network.as_ref().map(NetworkCredentials::expose),
            ],
        )?;
        Ok(())
    }

    /// Closes expired pairing offers, deleting their passwords, Wi-Fi credentials and pending enrolments.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn close_expired_offers(&self, now: UnixMillis) -> Result<()> {
        let sql = "UPDATE offers SET outcome = 'expired', closed_at = expires, password = NULL, ssid = NULL, passphrase = NULL
                   WHERE outcome IS NULL AND expires <= ?1";
        self.close_offers(sql, [Millis(now)])
    }

    /// Consumes one attempt of the pairing offer `selector` and returns the updated offer, or `None` if it is closed or
    /// has no attempts left.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn spend_guess(&self, selector: Selector, now: UnixMillis) -> Result<Option<Offer>> {
        let sql = "UPDATE offers SET tries_left = tries_left - 1
                   WHERE doctor = ?1 AND selector = ?2 AND outcome IS NULL AND expires > ?3 AND tries_left > 0
                   RETURNING *";
        self.first(sql, params![Text(self.doctor), Text(selector), Millis(now)], offer)
    }

    /// Refunds a pairing attempt after the client proved that it knew the code.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn give_back_guess(&self, selector: Selector) -> Result<()> {
        let sql = "UPDATE offers SET tries_left = tries_left + 1 WHERE doctor = ?1 AND selector = ?2 AND outcome IS NULL";
        self.run(sql, params![Text(self.doctor), Text(selector)])
    }

    /// Cancels all open pairing offers for a patient.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn cancel_offers_for(&self, patient: &PatientId, now: UnixMillis) -> Result<()> {
        let sql = "UPDATE offers SET outcome = 'cancelled', closed_at = ?3, password = NULL, ssid = NULL, passphrase = NULL
                   WHERE doctor = ?1 AND patient = ?2 AND outcome IS NULL";
        self.close_offers(sql, params![Text(self.doctor), Text(patient), Millis(now)])
    }

    /// Cancels all open pairing offers.
    pub(crate) fn cancel_offers(&self, now: UnixMillis) -> Result<()> {
        let sql = "UPDATE offers SET outcome = 'cancelled', closed_at = ?1, password = NULL, ssid = NULL, passphrase = NULL
                   WHERE outcome IS NULL";
        self.close_offers(sql, [Millis(now)])
    }

    /// Cancels the open pairing offer `selector`, and returns its client kind and patient if it existed.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn cancel_offer(
        &self,
        selector: Selector,
        now: UnixMillis,
    ) -> Result<Option<(ClientKind, PatientId)>> {
        let cancelled = self.first(
            "UPDATE offers SET outcome = 'cancelled', closed_at = ?3, password = NULL, ssid = NULL, passphrase = NULL
             WHERE doctor = ?1 AND selector = ?2 AND outcome IS NULL RETURNING kind, patient",
            params![Text(self.doctor), Text(selector), Millis(now)],
            |row| Ok((kind(row)?, text(row, "patient")?)),
        )?;
        self.drop_orphaned_bindings()?;
        Ok(cancelled)
    }

    /// Cancels the open pairing offer with exactly this code, if there is one.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn withdraw_code(&self, code: PairingCode, now: UnixMillis) -> Result<()> {
        let sql = "SELECT 1 FROM offers WHERE doctor = ?1 AND selector = ?2 AND outcome IS NULL AND password = CAST(?3 AS TEXT)";
        if self.exists(sql, params![Text(self.doctor), Text(code.selector), code.password.expose()])? {
            self.cancel_offer(code.selector, now)?;
        }
        Ok(())
    }

    /// Marks a pairing offer as used after a client has enrolled with it.
    pub(crate) fn use_up_offer(&self, offer: i64, now: UnixMillis) -> Result<()> {
        let sql = "UPDATE offers SET outcome = 'used', closed_at = ?2, password = NULL, ssid = NULL, passphrase = NULL WHERE offer = ?1";
        self.close_offers(sql, params![offer, Millis(now)])
    }

    /// Runs a statement that closes offers, then deletes their pending bindings.
    fn close_offers(&self, sql: &str, params: impl Params) -> Result<()> {
        self.run(sql, params)?;
        self.drop_orphaned_bindings()
    }

    fn drop_orphaned_bindings(&self) -> Result<()> {
        let sql = "DELETE FROM bindings WHERE state = 'pending'
                       AND (SELECT outcome FROM offers WHERE offers.offer = bindings.offer) IS NOT NULL";
        self.run(sql, [])
    }
}

fn offer(row: &Row<'_>) -> rusqlite::Result<Offer> {
    let selector = Selector::from_bytes(characters(row, "selector")?).map_err(FromSqlError::other)?;
    let password = Password::from_bytes(characters(row, "password")?).map_err(FromSqlError::other)?;
    Ok(Offer {
        code: PairingCode { selector, password },
        kind: kind(row)?,
        patient: text(row, "patient")?,
        replaces: row.get("replaces")?,
        created: time(row, "created")?,
        expires: time(row, "expires")?,
        tries_left: row.get("tries_left")?,
        network: network(row)?,
    })
}

fn network(row: &Row<'_>) -> rusqlite::Result<Option<NetworkCredentials>> {
    let Some(ssid) = row.get("ssid")? else { return Ok(None) };
    let passphrase: String = row.get("passphrase")?;
    let network = NetworkCredentials::new(ssid, passphrase.into());
    network.map(Some).map_err(|error| FromSqlError::other(error).into())
}

fn characters<const N: usize>(row: &Row<'_>, column: &str) -> rusqlite::Result<[u8; N]> {
    Ok(row.get_ref(column)?.as_str()?.as_bytes().try_into().map_err(FromSqlError::other)?)
}
