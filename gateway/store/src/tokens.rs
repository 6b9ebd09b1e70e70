//! Stores hashes of session tokens, which let a client resume without a full login. A token is deleted on use, so it
//! works only once, even across restarts. The resumption proof is verified elsewhere.

use crypto::{Secret, purpose};
use protocol::{
    ability::Abilities,
    credential::Suite,
    id::{ClientId, KeyId},
    time::UnixMillis,
};
use rusqlite::{params, types::FromSqlError};

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Millis, Text, client_id, suite, text, time},
};

/// The session state that a token resumes.
#[derive(Debug, PartialEq, Eq)]
pub struct TokenRecord {
    /// The client the token was issued to.
    pub client: ClientId,
    /// The cipher suite of the original login.
    pub suite: Suite,
    /// The id of the client key used for the original login.
    pub key_id: KeyId,
    /// The pre-shared key with which the client proves that it held the earlier session.
    pub psk: Secret<purpose::ResumeKey>,
    /// The first moment at which the token is no longer valid.
    pub expires: UnixMillis,
    /// The capabilities that the client announced at login.
    pub abilities: Abilities,
}

impl ReadTx<'_> {
    /// Looks up a session token by hash. Returns `None` if it is unknown, used or expired.
    ///
    /// # Errors
    /// [`StoreError::Damaged`].
    pub fn token(&self, hash: &[u8; 32], now: UnixMillis) -> Result<Option<TokenRecord>> {
        let sql = "SELECT * FROM tokens WHERE hash = ?1 AND doctor = ?2 AND expires > ?3";
        self.first(sql, params![hash, Text(self.doctor), Millis(now)], |row| {
            Ok(TokenRecord {
                client: client_id(row)?,
                suite: suite(row.get("suite")?)?,
                key_id: text(row, "key_id")?,
                psk: Secret::new(row.get("psk")?),
                expires: time(row, "expires")?,
                abilities: Abilities::from_bytes(row.get_ref("abilities")?.as_blob()?)
                    .map_err(FromSqlError::other)?,
            })
        })
    }
}

impl WriteTx<'_> {
    /// Stores a session token, and deletes expired ones.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] if the hash is taken.
    pub fn save_token(&self, hash: &[u8; 32], token: &TokenRecord, now: UnixMillis) -> Result<()> {
        self.execute("DELETE FROM tokens WHERE expires <= ?1", [Millis(now)])?;
        self.run(
            "INSERT INTO tokens VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
            params![
                hash,
                Text(self.doctor),
                Text(token.client.kind()),
                Text(&token.client),
                token.suite.number(),
                Text(token.key_id),
                token.psk.expose(),
                Millis(token.expires),
                token.abilities.as_bytes(),
            ],
        )
    }

    /// Consumes a session token, so that it cannot be used again.
    ///
    /// # Errors
    /// [`StoreError::TokenSpent`] if it was used or has expired, or its client is not active with the key of its login.
    pub fn consume_token(&self, hash: &[u8; 32], now: UnixMillis) -> Result<()> {
        let TokenRecord { client, key_id, .. } = self.token(hash, now)?.ok_or(StoreError::TokenSpent)?;
        self.execute("DELETE FROM tokens WHERE hash = ?1 AND doctor = ?2", params![hash, Text(self.doctor)])?;
        let is_active = self.exists(
            "SELECT 1 FROM bindings
             WHERE doctor = ?1 AND kind = ?2 AND client = ?3 AND state = 'active' AND key_id = ?4",
            params![Text(self.doctor), Text(client.kind()), Text(&client), Text(key_id)],
        )?;
        if is_active { Ok(()) } else { Err(StoreError::TokenSpent) }
    }

    /// Deletes all tokens of a client.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`].
    pub fn delete_tokens(&self, client: &ClientId) -> Result<()> {
        let sql = "DELETE FROM tokens WHERE doctor = ?1 AND kind = ?2 AND client = ?3";
        self.run(sql, params![Text(self.doctor), Text(client.kind()), Text(client)])
    }
}
