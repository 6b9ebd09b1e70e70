//! Stores alerts and their receipts. An alert is stored as the signed bytes sent to patients, and is verified on every
//! read. Signing, encryption and delivery happen elsewhere.

use std::collections::BTreeSet;

use protocol::{
    alert::{Alert, Receipt, Stage, UnverifiedAlert},
    id::{AlertId, PatientId},
    time::UnixMillis,
};
use rusqlite::{Params, params};

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Millis, Text, damaged, integer, optional_time, text, to_json},
};

/// The effect of recording a receipt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReceiptOutcome {
    /// The receipt advanced the alert's delivery stage for this patient.
    New,
    /// The alert had already reached this delivery stage.
    Repeated,
}

/// An alert's delivery status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertProgress {
    /// The status of each recipient, ordered by patient id.
    pub recipients: Vec<RecipientProgress>,
}

/// An alert's delivery status for one patient. Times are when the receipts arrived, by the gateway's clock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecipientProgress {
    /// The recipient's patient id.
    pub patient: PatientId,
    /// When the first receipt arrived. A read confirmation also proves decryption.
    pub decrypted: Option<UnixMillis>,
    /// When the patient's read confirmation arrived.
    pub acknowledged: Option<UnixMillis>,
    /// Whether the patient currently has a paired client.
    pub is_paired: bool,
    /// Whether the patient had a paired client that could receive the alert. If not, staff must inform them in person.
    pub had_computer: bool,
    /// When the patient's client was last connected.
    pub last_seen: Option<UnixMillis>,
}

/// A recipient and their signed receipts.
pub type RecipientReceipts = (PatientId, Vec<Vec<u8>>);

impl ReadTx<'_> {
    /// Returns the alert with this id.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if it does not verify.
    pub fn alert(&self, id: AlertId) -> Result<Option<Alert>> {
        let sql = "SELECT signed FROM alerts WHERE doctor = ?1 AND alert = ?2";
        Ok(self.verified_alerts(sql, params![Text(self.doctor), Text(id)])?.pop())
    }

    /// Returns the id of the alert that cancelled alert `id`.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn cancelled_by(&self, id: AlertId) -> Result<Option<AlertId>> {
        let sql = "SELECT alert FROM alerts WHERE doctor = ?1 AND cancels = ?2 ORDER BY sequence LIMIT 1";
        self.first(sql, params![Text(self.doctor), Text(id)], |row| text(row, "alert"))
    }

    /// The last `limit` alerts, the newest first.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if one does not verify.
    pub fn alerts(&self, limit: u32) -> Result<Vec<Alert>> {
        let sql = "SELECT signed FROM alerts WHERE doctor = ?1 ORDER BY sequence DESC LIMIT ?2";
        self.verified_alerts(sql, params![Text(self.doctor), limit])
    }

    /// Returns all unexpired alerts, plus any earlier alerts that they cancel, newest first.
    ///
    /// # Errors
    /// If the store fails.
    pub fn valid_alerts(&self, now: UnixMillis) -> Result<Vec<Alert>> {
        let sql = "SELECT signed FROM alerts INDEXED BY alerts_by_expiry WHERE doctor = ?1 AND expires > ?2";
        let mut alerts = self.verified_alerts(sql, params![Text(self.doctor), Millis(now)])?;
        for cancelled in BTreeSet::from_iter(alerts.iter().filter_map(Alert::cancels)) {
            alerts.extend(self.alert(cancelled)?.filter(|alert| alert.expires() <= now));
        }
        alerts.sort_by_key(|alert| std::cmp::Reverse(alert.sequence()));
        Ok(alerts)
    }

    /// Returns the alerts to deliver to a patient, oldest first: those without a receipt that are neither expired nor
    /// cancelled. A cancellation is itself an alert to deliver.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if one does not verify.
    pub fn undelivered(&self, patient: &PatientId, now: UnixMillis) -> Result<Vec<Alert>> {
        let sql = "SELECT signed FROM alerts CROSS JOIN recipients USING (doctor, alert)
                   WHERE doctor = ?1 AND patient = ?2 AND expires > ?3
                     AND NOT EXISTS (SELECT 1 FROM receipts AS r
                                     WHERE r.doctor = ?1 AND r.alert = recipients.alert AND r.patient = ?2)
                     AND NOT EXISTS (SELECT 1 FROM alerts AS later
                                     WHERE later.doctor = ?1 AND later.cancels = recipients.alert)
                   ORDER BY sequence";
        let mut due = self.verified_alerts(sql, params![Text(self.doctor), Text(patient), Millis(now)])?;
        if due.iter().any(|alert| alert.cancels().is_some()) {
            let sql = "SELECT min(paired_at) AS first FROM bindings INDEXED BY bindings_of_client
                       WHERE doctor = ?1 AND kind = 'patient' AND client = ?2";
            let first = self
                .first(sql, params![Text(self.doctor), Text(patient)], |row| optional_time(row, "first"))?;
            let first = first.flatten();
            // Skip cancellations sent before the patient's first pairing, because the patient never saw the cancelled
            // alert. If the pairing time is in the future, the clock was set back, so skip nothing.
            let had_computer = |alert: &Alert| first <= Some(alert.created()) || first > Some(now);
            due.retain(|alert| alert.cancels().is_none() || had_computer(alert));
        }
        self.of_this_stay(patient, due)
    }

    /// Removes the alerts that were addressed to the patient during an earlier stay.
    fn of_this_stay(&self, patient: &PatientId, mut alerts: Vec<Alert>) -> Result<Vec<Alert>> {
        if !alerts.is_empty()
            && let Some(ended) = self.previous_discharge(patient)?
        {
            // If the clock was set back since the discharge, the times prove nothing, so every alert is delivered.
            let is_in_order = self.person(patient)?.is_some_and(|person| person.admitted >= ended);
            alerts.retain(|alert| {
                !is_in_order
                    || alert.audience() == protocol::alert::Audience::Ward
                    || alert.created() >= ended
            });
        }
        Ok(alerts)
    }

    /// Returns the latest valid alerts that were delivered to a patient but not read, oldest first.
    ///
    /// # Errors
    /// If the store fails.
    pub fn unread(&self, patient: &PatientId, now: UnixMillis, most: u32) -> Result<Vec<Alert>> {
        let mut unread = self.verified_alerts(
            "SELECT signed FROM alerts AS own INDEXED BY alerts_by_expiry WHERE doctor = ?1 AND expires > ?3 AND cancels IS NULL
               AND (SELECT min(stage) FROM receipts AS r WHERE r.doctor = ?1 AND r.alert = own.alert AND r.patient = ?2) = 'decrypted'
               AND NOT EXISTS (SELECT 1 FROM alerts AS later WHERE later.doctor = ?1 AND later.cancels = own.alert)
             ORDER BY sequence DESC LIMIT ?4",
            params![Text(self.doctor), Text(patient), Millis(now), most],
        )?;
        unread.reverse();
        self.of_this_stay(patient, unread)
    }

    /// Returns an alert's delivery status per recipient, or `None` for an unknown alert.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn progress(&self, alert: AlertId) -> Result<Option<AlertProgress>> {
        let key = params![Text(self.doctor), Text(alert)];
        if !self.exists("SELECT 1 FROM alerts WHERE doctor = ?1 AND alert = ?2", key)? {
            return Ok(None);
        }
        let recipients = self.all(
            "SELECT r.patient, min(received) AS decrypted,
                    min(received) FILTER (WHERE stage = 'acknowledged') AS acknowledged,
                    binding IS NOT NULL AS is_paired, last_seen,
                    min(received) IS NOT NULL
                    OR (binding IS NOT NULL AND b.paired_at <= (SELECT expires FROM alerts WHERE doctor = ?1 AND alert = ?2))
                    OR EXISTS (
                        SELECT 1 FROM bindings AS e INDEXED BY bindings_of_client
                        WHERE e.doctor = ?1 AND e.kind = 'patient' AND e.client = r.patient AND e.ended_at >= ?3
                    ) AS had_computer
             FROM recipients AS r LEFT JOIN receipts USING (doctor, alert, patient)
                 LEFT JOIN bindings AS b
                 ON b.doctor = ?1 AND b.kind = 'patient' AND b.client = r.patient AND b.state = 'active'
             WHERE r.doctor = ?1 AND r.alert = ?2 GROUP BY r.patient ORDER BY r.patient",
            params![Text(self.doctor), Text(alert), Millis(alert.made())],
            |row| {
                Ok(RecipientProgress {
                    patient: text(row, "patient")?,
                    decrypted: optional_time(row, "decrypted")?,
                    acknowledged: optional_time(row, "acknowledged")?,
                    is_paired: row.get("is_paired")?,
                    had_computer: row.get("had_computer")?,
                    last_seen: optional_time(row, "last_seen")?,
                })
            },
        )?;
        Ok(Some(AlertProgress { recipients }))
    }

    /// Returns an alert's recipients ordered by id, each with their signed receipts in stage order.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn receipts(&self, alert: AlertId) -> Result<Vec<RecipientReceipts>> {
        let rows = self.all(
            "SELECT r.patient, signed FROM recipients AS r LEFT JOIN receipts USING (doctor, alert, patient)
             WHERE r.doctor = ?1 AND r.alert = ?2 ORDER BY r.patient, stage DESC",
            params![Text(self.doctor), Text(alert)],
            |row| Ok((text(row, "patient")?, row.get::<_, Option<Vec<u8>>>("signed")?)),
        )?;
        let mut receipts: Vec<RecipientReceipts> = Vec::new();
        for (patient, signed) in rows {
            match receipts.last_mut().filter(|(last, _)| *last == patient) {
                Some((_, receipts)) => receipts.extend(signed),
                None => receipts.push((patient, signed.into_iter().collect())),
            }
        }
        Ok(receipts)
    }

    /// Returns the next alert sequence number, above those of this and all earlier incarnations. The number is not
    /// reserved, so the caller must prevent concurrent use.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn next_alert_sequence(&self) -> Result<u64> {
        let sql = "SELECT sequence + 1 AS next FROM alerts WHERE doctor = ?1 ORDER BY sequence DESC LIMIT 1";
        let next = self.number(sql, [Text(self.doctor)])?.unwrap_or(1);
        Ok(next.max(self.lives()?.own.0))
    }

    pub(crate) fn verified_alerts(&self, sql: &str, params: impl Params) -> Result<Vec<Alert>> {
        let signed = self.all(sql, params, |row| row.get::<_, Vec<u8>>("signed"))?;
        if signed.is_empty() {
            return Ok(Vec::new());
        }
        // An alert's signature covers its key's id, so at most one key verifies it.
        let keys: Vec<_> = self.alert_keys()?.iter().map(|key| key.verifying_key()).collect();
        let verify = |bytes: Vec<u8>| {
            let verified = keys.iter().find_map(|key| UnverifiedAlert::decode(&bytes).ok()?.verify(key).ok());
            verified.ok_or_else(|| damaged("an alert is not signed by any key of this gateway"))
        };
        signed.into_iter().map(verify).collect()
    }
}

impl WriteTx<'_> {
    /// Stores an alert and its recipients.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if its id or sequence is taken.
    pub fn record_alert(&self, alert: &Alert, recipients: &BTreeSet<PatientId>) -> Result<()> {
        self.insert(
            "INSERT INTO alerts VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
            params![
                Text(self.doctor),
                Text(alert.id()),
                integer(alert.sequence()),
                Millis(alert.expires()),
                alert.cancels().map(Text),
                alert.content_hash(),
                alert.encode(),
            ],
        )?;
        let recipients: Vec<&str> = recipients.iter().map(PatientId::as_str).collect();
        let sql = "INSERT INTO recipients SELECT ?1, ?2, value FROM json_each(?3)";
        self.run(sql, params![Text(self.doctor), Text(alert.id()), to_json(&recipients)?])
    }

    /// Stores a patient's receipt. The delivery stage only advances, so late and duplicate receipts change nothing.
    ///
    /// # Errors
    /// [`StoreError::UnknownAlert`] if the patient is not a recipient of the alert; [`StoreError::OtherContent`] if the
    /// receipt's content hash differs.
    pub fn record_receipt(
        &self,
        patient: &PatientId,
        receipt: &Receipt,
        received: UnixMillis,
    ) -> Result<ReceiptOutcome> {
        let content_hash = self.value::<[u8; 32]>(
            "SELECT content_hash FROM recipients JOIN alerts USING (doctor, alert)
             WHERE doctor = ?1 AND alert = ?2 AND patient = ?3",
            params![Text(self.doctor), Text(receipt.alert()), Text(patient)],
        )?;
        if content_hash.ok_or(StoreError::UnknownAlert)? != receipt.content_hash() {
            return Err(StoreError::OtherContent);
        }
        // A read confirmation supersedes any decryption receipt.
        let as_far = match receipt.stage() {
            Stage::Decrypted => "SELECT 1 FROM receipts WHERE doctor = ?1 AND alert = ?2 AND patient = ?3",
            Stage::Acknowledged => {
                "SELECT 1 FROM receipts WHERE doctor = ?1 AND alert = ?2 AND patient = ?3 AND stage = 'acknowledged'"
            }
        };
        if self.exists(as_far, params![Text(self.doctor), Text(receipt.alert()), Text(patient)])? {
            return Ok(ReceiptOutcome::Repeated);
        }
        self.execute(
            "INSERT INTO receipts VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
            params![
                Text(self.doctor),
                Text(receipt.alert()),
                Text(patient),
                Text(receipt.stage()),
                Millis(received),
                receipt.encode(),
            ],
        )?;
        Ok(ReceiptOutcome::New)
    }
}
