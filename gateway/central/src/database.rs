//! Connects to the current PostgreSQL primary and applies schema migrations.

use std::{
    collections::BTreeSet,
    time::{Duration, SystemTime},
};

use anyhow::{Context, anyhow};
use protocol::time::UnixMillis;
use refinery::{Migration, Runner};
use region::Name;
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use tokio_postgres::{Client, NoTls, Row, config::SslMode};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::settings::Settings;

/// Schema migrations. Never change one that has been released.
const MIGRATIONS: [(&str, &str); 3] = [
    ("V1__first", include_str!("migrations/V1__first.sql")),
    ("V2__access", include_str!("migrations/V2__access.sql")),
    ("V3__wrong_patient", include_str!("migrations/V3__wrong_patient.sql")),
];

/// Total connection timeout across all configured PostgreSQL servers.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// The end of the year 9999 in Unix milliseconds. Later timestamps are clamped to this value.
pub(crate) const MAX_TIMESTAMP_MS: u64 = 253_402_300_799_000;

/// PostgreSQL session settings. Keepalives let the server detect a dead client and release its locks. JIT is off
/// because compiling would take longer than running any of our statements.
const SESSION: &str =
    "SET tcp_keepalives_idle = 5; SET tcp_keepalives_interval = 1; SET tcp_user_timeout = 10000;
                       SET jit = off; SET timezone = 'UTC'; SET client_min_messages = warning";

pub(crate) async fn connect(settings: &Settings) -> anyhow::Result<Client> {
    let config = &settings.postgres;
    let connected = async {
        // The connection task ends when its client is dropped, and errors are reported through the client.
        let client = if config.get_ssl_mode() == SslMode::Disable {
            let (client, connection) = config.connect(NoTls).await?;
            tokio::spawn(connection);
            client
        } else {
            let tls = MakeRustlsConnect::new(settings.login.tls().map_err(|why| anyhow!(why))?);
            let (client, connection) = config.connect(tls).await?;
            tokio::spawn(connection);
            client
        };
        client.batch_execute(SESSION).await?;
        anyhow::Ok(client)
    };
    timeout(CONNECT_TIMEOUT, Box::pin(connected))
        .await
        .unwrap_or_else(|_| Err(anyhow!("timed out")))
        .context("cannot connect to a PostgreSQL primary (check `postgres` and the certificates; promote the standby only if the primary is down)")
}

/// Connects to the primary and migrates the schema to this version.
pub(crate) async fn open(settings: &Settings) -> anyhow::Result<Client> {
    let mut db = connect(settings).await?;
    migrate(&mut db).await?;
    Ok(db)
}

/// Like [`open`], but commits do not wait for the standby, so that access control works while the standby is down.
pub(crate) async fn open_without_standby(settings: &Settings) -> anyhow::Result<Client> {
    let mut db = connect(settings).await?;
    db.batch_execute("SET synchronous_commit = local").await?;
    migrate(&mut db).await?;
    Ok(db)
}

pub(crate) async fn migrate(db: &mut Client) -> anyhow::Result<()> {
    let all: Result<Vec<_>, _> =
        MIGRATIONS.iter().map(|(name, sql)| Migration::unapplied(name, sql)).collect();
    db.batch_execute("SELECT pg_advisory_lock(hashtext(current_schema), 1)").await?;
    Runner::new(&all?).set_grouped(true).run_async(db).await.context(
        "cannot create the tables (the role must own the database, and no later version of central may have used it)",
    )?;
    Ok(db.batch_execute("SELECT pg_advisory_unlock(hashtext(current_schema), 1)").await?)
}

/// Returns the clinics that have sent a batch or a snapshot.
pub(crate) async fn clinic_names(db: &Client) -> anyhow::Result<BTreeSet<Name>> {
    let sql = "SELECT to_json(clinic)::text FROM clinics FULL JOIN pictures USING (clinic)";
    let rows = db.query(sql, &[]).await.context("cannot read the clinics from PostgreSQL")?;
    Ok(parse_json_rows(&rows)?.into_iter().collect())
}

/// Deserialises rows that consist of a single JSON column.
pub(crate) fn parse_json_rows<T: DeserializeOwned>(rows: &[Row]) -> anyhow::Result<Vec<T>> {
    rows.iter().map(|row| Ok(serde_json::from_str(row.try_get(0)?)?)).collect()
}

pub(crate) fn time(UnixMillis(ms): UnixMillis) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(ms.min(MAX_TIMESTAMP_MS))
}
