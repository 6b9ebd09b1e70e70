//! Stores paired clients. Pairing creates a pending binding of client, key and patient. The first full login with the
//! new key activates it and replaces the previous binding. Logins are verified elsewhere.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crypto::{elgamal, identity::VerifyingKey};
use protocol::{
    credential::{ClientKind, LoginVerifyingKey, PinnedClient, Suite},
    id::{ClientId, KeyId, PatientId, WearableName},
    pairing::code::Selector,
    time::UnixMillis,
};
use rusqlite::{Row, params};

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Millis, Text, client_id, damaged, optional_time, suite, text, time, to_json, unsigned},
    keys::Pins,
};

/// How long a newly paired patient client blocks competing pairings. It should log in at once, so after this time it is
/// assumed to have missed the pairing response.
const FIRST_LOGIN_TIMEOUT: Duration = Duration::from_secs(20);

/// The state of a client's pairing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BindingState {
    /// Paired, but not logged in yet with the new key.
    Pending,
    /// Paired and allowed to log in.
    Active,
    /// Revoked by staff at this time.
    Revoked(UnixMillis),
}

/// A paired client. Its keys are parsed only by [`Self::pinned`], because listings do not need them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EnrolledClient {
    /// The client's id.
    pub id: ClientId,
    /// The fingerprint of the client's login key.
    pub key_id: KeyId,
    login_key: Vec<u8>,
    receipt_key: Option<[u8; 32]>,
    /// The display name assigned to a wearable.
    pub name: Option<WearableName>,
    /// The patient who uses this client or wears this device.
    pub patient: PatientId,
    /// When the pairing became active or, if it is pending, when it was made.
    pub paired_at: UnixMillis,
    /// When the client was last connected.
    pub last_seen: Option<UnixMillis>,
    /// The cipher suite of the client's last session.
    pub suite: Option<Suite>,
    /// Whether the pairing is pending, active or revoked.
    pub standing: BindingState,
    /// The gateway keys that the client has pinned.
    pub pins: Pins,
    /// Whether the client paired through the patient portal.
    pub is_phone: bool,
}

/// A patient's current or former computer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Computer {
    /// The public key that verifies this computer's receipts.
    pub receipts: VerifyingKey,
    /// When the computer was paired.
    pub paired: UnixMillis,
    /// When the computer was last connected.
    pub last_seen: Option<UnixMillis>,
    /// Whether it is the phone app.
    pub is_phone: bool,
}

impl EnrolledClient {
    /// Whether this is an active pairing of a real client. A patient's home readings have a binding too, but it never
    /// connects and monitors nothing.
    pub fn is_paired(&self) -> bool {
        self.standing == BindingState::Active
            && !(self.only_sends() && self.id == ClientId::Wearable(protocol::home::source(&self.patient)))
    }

    /// Whether this is a legacy device or MQTT monitor, which has no login and receives no commands.
    #[must_use]
    pub const fn only_sends(&self) -> bool {
        self.login_key.is_empty()
    }

    /// Parses the client's pinned keys. The ElGamal subgroup check is skipped, because it would take a sixth of the
    /// login time: it ran at pairing, and every database page has a MAC.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if a stored key is invalid.
    pub fn pinned(&self) -> Result<PinnedClient> {
        let login = match self.id.kind() {
            ClientKind::Patient => LoginVerifyingKey::ElGamal(
                elgamal::VerifyingKey::from_kept_bytes(&self.login_key).map_err(damaged)?,
            ),
            kind @ ClientKind::Wearable => {
                LoginVerifyingKey::from_bytes(kind, &self.login_key).map_err(damaged)?
            }
        };
        Ok(PinnedClient { id: self.id.clone(), login, receipts: self.receipt_key()? })
    }

    /// Returns the key that verifies the client's receipts. Wearables have none.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if the stored key is invalid.
    pub fn receipt_key(&self) -> Result<Option<VerifyingKey>> {
        self.receipt_key.map(|key| VerifyingKey::from_bytes(&key)).transpose().map_err(damaged)
    }
}

impl ReadTx<'_> {
    /// Returns a client's active pairing.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn client(&self, id: &ClientId) -> Result<Option<EnrolledClient>> {
        let sql =
            "SELECT * FROM bindings WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state = 'active'";
        self.first(sql, params![Text(self.doctor), Text(id.kind()), Text(id)], enrolled_client)
    }

    /// Returns a client's pairing that awaits its first login. Any active pairing stays valid until then.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn pending_client(&self, id: &ClientId) -> Result<Option<EnrolledClient>> {
        let sql =
            "SELECT * FROM bindings WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state = 'pending'";
        self.first(sql, params![Text(self.doctor), Text(id.kind()), Text(id)], enrolled_client)
    }

    /// Returns each patient's current and former computers, newest first.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn computers<'a>(
        &self,
        patients: impl Iterator<Item = &'a PatientId>,
    ) -> Result<BTreeMap<PatientId, Vec<Computer>>> {
        let patients: Vec<&str> = patients.map(PatientId::as_str).collect();
        let mut computers: BTreeMap<PatientId, Vec<Computer>> = BTreeMap::new();
        let sql =
            "SELECT client, receipt_key, paired_at, last_seen, is_phone FROM bindings INDEXED BY bindings_of_client
             WHERE doctor = ?1 AND kind = 'patient' AND client IN (SELECT value FROM json_each(?2))
               AND state != 'pending' AND receipt_key IS NOT NULL
             ORDER BY client, binding DESC";
        self.each(sql, params![Text(self.doctor), to_json(&patients)?], |row| {
            let key = VerifyingKey::from_bytes(&row.get::<_, [u8; 32]>("receipt_key")?);
            let (paired, last_seen) = (time(row, "paired_at")?, optional_time(row, "last_seen")?);
            let computer = Computer {
                receipts: key.map_err(damaged)?,
                paired,
                last_seen,
                is_phone: row.get("is_phone")?,
            };
            computers.entry(text(row, "client")?).or_default().push(computer);
            Ok(true)
        })?;
        Ok(computers)
    }

    /// Returns all pending, active and revoked clients: patients first, ordered by id.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn clients(&self) -> Result<Vec<EnrolledClient>> {
        let sql = "SELECT * FROM bindings INDEXED BY pending_binding WHERE doctor = ?1 AND state = 'pending'
                   UNION ALL
                   SELECT * FROM bindings INDEXED BY current_binding WHERE doctor = ?1 AND state IN ('active', 'revoked')
                   ORDER BY kind, client, binding";
        self.all(sql, [Text(self.doctor)], enrolled_client)
    }

    /// Returns device names by UUID, including revoked devices, which still appear in history. If a name was reused,
    /// the older device gets its UUID prefix appended.
    ///
    /// # Errors
    /// If the store fails.
    pub fn device_names(&self) -> Result<BTreeMap<String, String>> {
        let mut clients = self.clients()?;
        clients.retain(|client| matches!(client.id, ClientId::Wearable(_)));
        clients.sort_by_key(|client| (client.standing != BindingState::Active, Reverse(client.paired_at)));
        let (mut names, mut taken) = (BTreeMap::new(), BTreeSet::new());
        for client in clients {
            let (id, Some(name)) = (client.id.to_string(), client.name) else { continue };
            names.entry(id).or_insert_with_key(|id| {
                let is_own = taken.insert(name.to_string()) || client.standing == BindingState::Active;
                if is_own { name.to_string() } else { format!("{name} ({id:.8})") }
            });
        }
        Ok(names)
    }

    /// Returns the ids of patients who have an active client.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn paired_patients(&self) -> Result<BTreeSet<PatientId>> {
        let sql = "SELECT client FROM bindings INDEXED BY paired_patients
                   WHERE doctor = ?1 AND kind = 'patient' AND state = 'active'";
        let patients = self.all(sql, [Text(self.doctor)], |row| text(row, "client"))?;
        Ok(patients.into_iter().collect())
    }

    /// Fails if the patient already has an active client.
    pub(crate) fn refuse_if_paired(&self, patient: &PatientId) -> Result<()> {
        match self.client(&ClientId::Patient(patient.clone()))? {
            Some(EnrolledClient { paired_at, last_seen, .. }) => {
                Err(StoreError::AlreadyPaired { since: paired_at, last_seen })
            }
            None => Ok(()),
        }
    }
}

impl WriteTx<'_> {
    /// Stores a pending pairing for a client that proved the code of offer `selector`, replacing its earlier pending
    /// pairing.
    ///
    /// # Errors
    /// [`StoreError::NoOpenOffer`] if the offer is closed, or is for another kind of client or patient;
    /// [`StoreError::CodeInUse`].
    pub fn enrol_pending(
        &self,
        client: &PinnedClient,
        name: Option<&WearableName>,
        selector: Selector,
        now: UnixMillis,
    ) -> Result<()> {
        let (offer_row, patient) = self.open_offer_for(&client.id, selector, now)?;
        let rivals = self.all(
            "SELECT kind, client, paired_at FROM bindings INDEXED BY pending_binding
             WHERE doctor = ?1 AND kind = ?2 AND state = 'pending' AND (offer = ?3 OR client = ?4)",
            params![Text(self.doctor), Text(client.id.kind()), offer_row, Text(&client.id)],
            |row| Ok((client_id(row)?, time(row, "paired_at")?)),
        )?;
        // Distinguish a retry from a competing client. Wearables have unique ids, but a patient's computers share one,
        // so any recent pending pairing of a computer counts as competing.
        let is_rival = |(id, since): &(ClientId, UnixMillis)| match id {
            ClientId::Patient(_) => since.abs_diff(now) < FIRST_LOGIN_TIMEOUT,
            ClientId::Wearable(_) => *id != client.id,
        };
        if rivals.iter().any(is_rival) {
            return Err(StoreError::CodeInUse);
        }
        self.drop_pending(&client.id)?;
        self.insert(
            "INSERT INTO bindings
                 (doctor, kind, client, state, key_id, login_key, receipt_key, name, patient, offer, paired_at)
             VALUES (?1, ?2, ?3, 'pending', ?4, ?5, ?6, ?7, ?8, ?9, ?10)",
            params![
                Text(self.doctor),
                Text(client.id.kind()),
                Text(&client.id),
                Text(client.login.key_id()),
                client.login.to_bytes(),
                client.receipts.as_ref().map(VerifyingKey::to_bytes),
                name.map(Text),
                Text(patient),
                offer_row,
                Millis(now),
            ],
        )?;
        Ok(())
    }

    /// Deletes a client's pending pairing, and returns the number of rows deleted.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn drop_pending(&self, id: &ClientId) -> Result<usize> {
        let sql =
            "DELETE FROM bindings WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state = 'pending'";
        self.execute(sql, params![Text(self.doctor), Text(id.kind()), Text(id)])
    }

    /// Activates a client's pending pairing. This replaces the previous pairing, deletes its session tokens and
    /// consumes the offer.
    ///
    /// # Errors
    /// [`StoreError::NotPending`] if it is not pending, or its offer was used, cancelled or has expired;
    /// [`StoreError::AlreadyPaired`] if the patient was paired meanwhile and the offer does not replace.
    pub fn confirm_enrolment(&self, id: &ClientId, key: KeyId, now: UnixMillis) -> Result<()> {
        let pending = self.first(
            "SELECT binding, offer, replaces FROM bindings JOIN offers USING (offer)
             WHERE bindings.doctor = ?1 AND bindings.kind = ?2 AND client = ?3 AND state = 'pending' AND key_id = ?4
               AND outcome IS NULL AND expires > ?5",
            params![Text(self.doctor), Text(id.kind()), Text(id), Text(key), Millis(now)],
            |row| Ok((row.get::<_, i64>("binding")?, row.get::<_, i64>("offer")?, row.get("replaces")?)),
        )?;
        let (binding, offer, replaces) = pending.ok_or(StoreError::NotPending)?;
        if let (ClientId::Patient(patient), false) = (id, replaces) {
            self.refuse_if_paired(patient)?;
        }
        self.replace_binding(id, now)?;
        let sql = "UPDATE bindings SET state = 'active', paired_at = ?2, last_seen = ?2 WHERE binding = ?1";
        self.execute(sql, params![binding, Millis(now)])?;
        self.delete_tokens(id)?;
        self.forget_phone(id)?;
        self.revoke_certificates(id, Some(key))?;
        let sql = "SELECT patient FROM bindings WHERE binding = ?1";
        if let Some(patient) = self.first(sql, [binding], |row| text(row, "patient"))? {
            self.admit(&patient, now)?;
        }
        if let ClientId::Patient(patient) = id
            && self.restores_conversation(patient)?
        {
            self.redeliver_unread(patient)?;
        }
        self.use_up_offer(offer, now)
    }

    /// Marks a client's current pairing as replaced, so that a new one can become active.
    pub(crate) fn replace_binding(&self, id: &ClientId, now: UnixMillis) -> Result<usize> {
        let sql = "UPDATE bindings SET state = 'replaced', ended_at = coalesce(ended_at, ?4)
                   WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state IN ('active', 'revoked')";
        self.execute(sql, params![Text(self.doctor), Text(id.kind()), Text(id), Millis(now)])
    }

    /// Revokes a client with its tokens, certificates and pending pairing. For a patient, also cancels open offers, so
    /// that an outstanding code cannot restore access.
    ///
    /// # Errors
    /// [`StoreError::UnknownClient`] if the client is neither active nor pending.
    pub fn revoke(&self, id: &ClientId, now: UnixMillis) -> Result<()> {
        let pending = self.drop_pending(id)?;
        self.revoke_certificates(id, None)?;
        let sql = "UPDATE bindings SET state = 'revoked', ended_at = ?4
                   WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state = 'active'";
        let active = self.execute(sql, params![Text(self.doctor), Text(id.kind()), Text(id), Millis(now)])?;
        self.delete_tokens(id)?;
        self.forget_phone(id)?;
        if let ClientId::Patient(patient) = id {
            self.cancel_offers_for(patient, now)?;
        }
        if pending + active == 0 { Err(StoreError::UnknownClient) } else { Ok(()) }
    }

    /// Updates a client's last-seen time. Pass `suite` when a session starts.
    ///
    /// # Errors
    /// [`StoreError::UnknownClient`] if it is not active.
    pub fn seen(&self, id: &ClientId, suite: Option<Suite>, now: UnixMillis) -> Result<()> {
        let noted = self.execute(
            "UPDATE bindings SET last_seen = ?4, suite = coalesce(?5, suite)
             WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state = 'active'",
            params![Text(self.doctor), Text(id.kind()), Text(id), Millis(now), suite.map(Suite::number)],
        )?;
        if noted == 0 { Err(StoreError::UnknownClient) } else { Ok(()) }
    }

    /// Updates a client's last-seen time, unless it has been revoked.
    ///
    /// # Errors
    /// If the write fails.
    pub fn update_last_seen(&self, id: &ClientId, now: UnixMillis) -> Result<()> {
        match self.seen(id, None, now) {
            Err(StoreError::UnknownClient) => Ok(()),
            other => other,
        }
    }
}

fn enrolled_client(row: &Row<'_>) -> rusqlite::Result<EnrolledClient> {
    Ok(EnrolledClient {
        id: client_id(row)?,
        key_id: text(row, "key_id")?,
        login_key: row.get("login_key")?,
        receipt_key: row.get("receipt_key")?,
        name: row.get::<_, Option<Text<_>>>("name")?.map(|name| name.0),
        patient: text(row, "patient")?,
        paired_at: time(row, "paired_at")?,
        last_seen: optional_time(row, "last_seen")?,
        suite: row.get::<_, Option<_>>("suite")?.map(suite).transpose()?,
        pins: Pins {
            login: unsigned(row, "pins_login")?,
            tls: unsigned(row, "pins_tls")?,
            takes_keys: row.get("takes_keys")?,
        },
        is_phone: row.get("is_phone")?,
        standing: match row.get_ref("state")?.as_str()? {
            "pending" => BindingState::Pending,
            "active" => BindingState::Active,
            _ => BindingState::Revoked(time(row, "ended_at")?),
        },
    })
}
