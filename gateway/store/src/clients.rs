//! Who may log in. A binding (client, key, patient) is made pending by a pairing and becomes active with the first
//! full login under the new key; only then the older one is replaced. It does not judge a login.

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

/// A computer that was granted a patient's place logs in at once. So long nobody else is granted it; then it never got its grant.
const FIRST_LOGIN: Duration = Duration::from_secs(20);

/// Where a binding stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// Paired, but not logged in yet with the new key.
    Pending,
    /// May log in.
    Active,
    /// Taken back by a person.
    Revoked(UnixMillis),
}

/// A client and what the gateway knows of it. Its keys stay bytes until [`Self::pinned`] is called: lists need none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EnrolledClient {
    /// Who it is.
    pub id: ClientId,
    /// The fingerprint of its login key.
    pub key_id: KeyId,
    login_key: Vec<u8>,
    receipt_key: Option<[u8; 32]>,
    /// The name that a person gave to a wearable.
    pub name: Option<WearableName>,
    /// The patient: itself, or the one who wears it.
    pub patient: PatientId,
    /// When it became active; for a pending one, when it was paired.
    pub paired_at: UnixMillis,
    /// When it was last connected.
    pub last_seen: Option<UnixMillis>,
    /// The suite of its last session.
    pub suite: Option<Suite>,
    /// Whether it may log in.
    pub standing: Standing,
    /// Which of the gateway's keys it has.
    pub pins: Pins,
}

/// A computer that a patient has or had.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Computer {
    /// Verifies its receipts.
    pub receipts: VerifyingKey,
    /// Since when it was the patient's.
    pub paired: UnixMillis,
    /// When it was last connected.
    pub last_seen: Option<UnixMillis>,
}

impl EnrolledClient {
    /// Whether it is an old device or a hospital's, which has no login and can be told nothing.
    #[must_use]
    pub const fn only_sends(&self) -> bool {
        self.login_key.is_empty()
    }

    /// Its id and keys. That an ElGamal key lies in the subgroup was checked at the pairing, and every page of the store has a MAC: to
    /// check it again would be a sixth of a login.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if a key is none.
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

    /// The key that verifies its receipts; wearables have none.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if it is no key.
    pub fn receipt_key(&self) -> Result<Option<VerifyingKey>> {
        self.receipt_key.map(|key| VerifyingKey::from_bytes(&key)).transpose().map_err(damaged)
    }
}

impl ReadTx<'_> {
    /// The binding of a client that may log in.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn client(&self, id: &ClientId) -> Result<Option<EnrolledClient>> {
        let sql =
            "SELECT * FROM bindings WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state = 'active'";
        self.first(sql, params![Text(self.doctor), Text(id.kind()), Text(id)], enrolled_client)
    }

    /// The binding of a client that waits for its first login. The active one, if any, stands until then.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn pending_client(&self, id: &ClientId) -> Result<Option<EnrolledClient>> {
        let sql =
            "SELECT * FROM bindings WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state = 'pending'";
        self.first(sql, params![Text(self.doctor), Text(id.kind()), Text(id)], enrolled_client)
    }

    /// All computers that these patients ever had, the newest first.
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
            "SELECT client, receipt_key, paired_at, last_seen FROM bindings INDEXED BY bindings_of_client
             WHERE doctor = ?1 AND kind = 'patient' AND client IN (SELECT value FROM json_each(?2))
               AND state != 'pending' AND receipt_key IS NOT NULL
             ORDER BY client, binding DESC";
        self.each(sql, params![Text(self.doctor), to_json(&patients)?], |row| {
            let key = VerifyingKey::from_bytes(&row.get::<_, [u8; 32]>("receipt_key")?);
            let (paired, last_seen) = (time(row, "paired_at")?, optional_time(row, "last_seen")?);
            let computer = Computer { receipts: key.map_err(damaged)?, paired, last_seen };
            computers.entry(text(row, "client")?).or_default().push(computer);
            Ok(true)
        })?;
        Ok(computers)
    }

    /// All clients: patients first, by id; pending, active and revoked ones.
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

    /// What people call devices, by UUID: history tells of revoked ones, too. One whose name another has taken gets the beginning of
    /// its UUID beside it.
    ///
    /// # Errors
    /// If the store fails.
    pub fn device_names(&self) -> Result<BTreeMap<String, String>> {
        let mut clients = self.clients()?;
        clients.retain(|client| matches!(client.id, ClientId::Wearable(_)));
        clients.sort_by_key(|client| (client.standing != Standing::Active, Reverse(client.paired_at)));
        let (mut names, mut taken) = (BTreeMap::new(), BTreeSet::new());
        for client in clients {
            let (id, Some(name)) = (client.id.to_string(), client.name) else { continue };
            names.entry(id).or_insert_with_key(|id| {
                let is_own = taken.insert(name.to_string()) || client.standing == Standing::Active;
                if is_own { name.to_string() } else { format!("{name} ({id:.8})") }
            });
        }
        Ok(names)
    }

    /// The patients whose computers may log in, by id.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn paired_patients(&self) -> Result<BTreeSet<PatientId>> {
        // The second condition is the index's own.
        let sql = "SELECT client FROM bindings INDEXED BY current_binding
                   WHERE doctor = ?1 AND kind = 'patient' AND state IN ('active', 'revoked') AND state = 'active'";
        let patients = self.all(sql, [Text(self.doctor)], |row| text(row, "client"))?;
        Ok(patients.into_iter().collect())
    }

    /// Refuses if a patient has an active client.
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
    /// Pins a client that proved to know the code of the open offer `selector`, until its first login. An earlier
    /// pending binding of the same client gives way.
    ///
    /// # Errors
    /// [`StoreError::NoOpenOffer`] if none is open, or it is for another kind of client or patient; [`StoreError::CodeInUse`].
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
        // A wearable that comes again is known by its id; of a patient's computers each has the patient's.
        let is_rival = |(id, since): &(ClientId, UnixMillis)| match id {
            ClientId::Patient(_) => since.abs_diff(now) < FIRST_LOGIN,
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

    /// Drops a client's pending binding; how many there were.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn drop_pending(&self, id: &ClientId) -> Result<usize> {
        let sql =
            "DELETE FROM bindings WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state = 'pending'";
        self.execute(sql, params![Text(self.doctor), Text(id.kind()), Text(id)])
    }

    /// Makes the pending binding of this client and key the active one: the older one is replaced, its tokens are
    /// deleted, the offer is used up.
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
        self.revoke_certificates(id, Some(key))?;
        let sql = "SELECT patient FROM bindings WHERE binding = ?1";
        if let Some(patient) = self.first(sql, [binding], |row| text(row, "patient"))? {
            self.admit(&patient, now)?;
        }
        self.use_up_offer(offer, now)
    }

    /// A client's binding makes room for its next.
    pub(crate) fn replace_binding(&self, id: &ClientId, now: UnixMillis) -> Result<usize> {
        let sql = "UPDATE bindings SET state = 'replaced', ended_at = coalesce(ended_at, ?4)
                   WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state IN ('active', 'revoked')";
        self.execute(sql, params![Text(self.doctor), Text(id.kind()), Text(id), Millis(now)])
    }

    /// Takes back a client's right to log in, with its tokens and certificates, any pending binding, and, for a patient, the open offers:
    /// a code that is still in somebody's hand must not bring it back.
    ///
    /// # Errors
    /// [`StoreError::UnknownClient`] if it has none.
    pub fn revoke(&self, id: &ClientId, now: UnixMillis) -> Result<()> {
        let pending = self.drop_pending(id)?;
        self.revoke_certificates(id, None)?;
        let sql = "UPDATE bindings SET state = 'revoked', ended_at = ?4
                   WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state = 'active'";
        let active = self.execute(sql, params![Text(self.doctor), Text(id.kind()), Text(id), Millis(now)])?;
        self.delete_tokens(id)?;
        if let ClientId::Patient(patient) = id {
            self.cancel_offers_for(patient, now)?;
        }
        if pending + active == 0 { Err(StoreError::UnknownClient) } else { Ok(()) }
    }

    /// Notes that a client is connected now; `suite` at the beginning of a session.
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
        standing: match row.get_ref("state")?.as_str()? {
            "pending" => Standing::Pending,
            "active" => Standing::Active,
            _ => Standing::Revoked(time(row, "ended_at")?),
        },
    })
}
