//! Individual tokens for the web interface, and their browser sessions. They are stored in PostgreSQL and checked on
//! every request, so a revocation applies at once to every instance.

use std::{fmt, time::Duration};

use anyhow::{Context, ensure};
use rand_core::CryptoRng;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use tokio_postgres::{Client, Row};
use zeroize::Zeroizing;

use crate::{
    access_log::{self, Action},
    database,
    settings::Settings,
    web::credentials::SharedToken,
};

/// The prefix of individual tokens and of all session cookies.
pub(crate) const PREFIX: &str = "vwc_";
/// The lifetime of a browser session.
pub(crate) const SESSION: Duration = Duration::from_secs(12 * 3_600);
/// How long a revocation waits for the standby's confirmation.
const STANDBY_TIMEOUT: Duration = Duration::from_secs(10);

fn generate(rng: &mut impl CryptoRng) -> Zeroizing<String> {
    let mut bytes = [0; 24];
    rng.fill_bytes(&mut bytes);
    Zeroizing::new(format!("{PREFIX}{}", hex::encode(bytes)))
}

fn hash(secret: &str) -> Vec<u8> {
    crypto::sha256("central token", &[secret.as_bytes()]).to_vec()
}

/// Creates and returns a token for `name`.
///
/// # Errors
/// Fails if the name is invalid or already has a token, or if the database cannot be written.
pub async fn add(
    settings: &Settings,
    name: &str,
    rng: &mut impl CryptoRng,
) -> anyhow::Result<Zeroizing<String>> {
    ensure!(
        (1..=64).contains(&name.chars().count())
            && name.chars().all(|c| c.is_alphanumeric() || ".-_@".contains(c)),
        "a token's name must have 1 to 64 letters, digits or the characters . - _ @"
    );
    let (token, mut db) = (generate(rng), database::open_without_standby(settings).await?);
    let change = db.transaction().await?;
    let sql = "INSERT INTO tokens (hash, name) VALUES ($1, $2) ON CONFLICT DO NOTHING";
    let added = change.execute(sql, &[&hash(&token), &name]).await?;
    ensure!(added == 1, "{name} already has a token; revoke it first, or choose another name");
    access_log::record(&change, Some(name), Action::TokenAdded, None).await?;
    change.commit().await?;
    Ok(token)
}

/// Revokes the token of `name`, which ends its sessions. It is safe to repeat.
///
/// # Errors
/// Fails if the name is unknown, or if the primary or the standby does not confirm the change.
pub async fn revoke(settings: &Settings, name: &str) -> anyhow::Result<()> {
    let mut db = database::open_without_standby(settings).await?;
    let change = db.transaction().await?;
    let sql = "UPDATE tokens SET revoked = coalesce(revoked, now()) WHERE name = $1";
    ensure!(change.execute(sql, &[&name]).await? > 0, "no token has this name; see: central token list");
    access_log::record(&change, Some(name), Action::TokenRevoked, None).await?;
    change.commit().await?;
    // The revocation is in force. A second, synchronous write confirms that it would also survive a failover.
    db.batch_execute("RESET synchronous_commit").await?;
    timeout(STANDBY_TIMEOUT, db.execute(sql, &[&name])).await.context(
        "the token is revoked, but the PostgreSQL standby has not confirmed it; revoke it again if you promote the standby",
    )??;
    Ok(())
}

/// Looks up a token. Returns its name and whether it is still valid.
pub(crate) async fn find(db: &Client, token: &str) -> anyhow::Result<Option<(String, bool)>> {
    holder(db.query_opt("SELECT name, revoked IS NULL FROM tokens WHERE hash = $1", &[&hash(token)]).await?)
}

/// Looks up a session cookie. Returns its token's name and whether the session is still valid. The sessions of a former
/// shared token are unknown.
pub(crate) async fn find_session(
    db: &Client,
    cookie: &str,
    shared: Option<&SharedToken>,
) -> anyhow::Result<Option<(String, bool)>> {
    let sql = "SELECT coalesce(name, $3), revoked IS NULL AND expires > now()
               FROM sessions LEFT JOIN tokens ON tokens.hash = token
               WHERE sessions.hash = $1 AND (name IS NOT NULL OR token = $2)";
    let shared = shared.map(|token| hash(&token.0));
    holder(db.query_opt(sql, &[&hash(cookie), &shared, &SharedToken::NAME]).await?)
}

fn holder(row: Option<Row>) -> anyhow::Result<Option<(String, bool)>> {
    row.map(|row| Ok((row.try_get(0)?, row.try_get(1)?))).transpose()
}

/// Opens a session for a token and returns its cookie. Also deletes expired sessions.
pub(crate) async fn open_session(
    db: &Client,
    token: &str,
    rng: &mut impl CryptoRng,
) -> anyhow::Result<Zeroizing<String>> {
    let cookie = generate(rng);
    let sql = "WITH expired AS (DELETE FROM sessions WHERE expires < now())
               INSERT INTO sessions VALUES ($1, $2, now() + make_interval(secs => $3))";
    db.execute(sql, &[&hash(&cookie), &hash(token), &SESSION.as_secs_f64()]).await?;
    Ok(cookie)
}

pub(crate) async fn close_session(db: &Client, cookie: &str) -> anyhow::Result<()> {
    db.execute("DELETE FROM sessions WHERE hash = $1", &[&hash(cookie)]).await?;
    Ok(())
}

/// All individual tokens, including revoked ones.
#[derive(Debug, Serialize)]
pub struct TokenList {
    tokens: Vec<Token>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Token {
    name: String,
    created: String,
    revoked: Option<String>,
}

impl TokenList {
    /// Reads the list, ordered by name.
    ///
    /// # Errors
    /// Fails if the database cannot be read.
    pub async fn read(settings: &Settings) -> anyhow::Result<Self> {
        let db = database::open_without_standby(settings).await?;
        let rows = db.query("SELECT to_json(tokens)::text FROM tokens ORDER BY name, created", &[]).await?;
        Ok(Self { tokens: database::parse_json_rows(&rows)? })
    }
}

impl fmt::Display for TokenList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:20}  {:19}  REVOKED (UTC)", "NAME", "CREATED (UTC)")?;
        self.tokens.iter().try_for_each(|Token { name, created, revoked }| {
            writeln!(f, "{name:20}  {created:.19}  {:.19}", revoked.as_deref().unwrap_or("-"))
        })
    }
}
