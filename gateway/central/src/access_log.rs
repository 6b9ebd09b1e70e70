//! The access log: who signed in and viewed which clinic, rejected credentials, and changes to tokens.

use std::{fmt, net::IpAddr, time::Duration};

use anyhow::Context;
use region::Name;
use serde::{Deserialize, Serialize};
use tokio_postgres::GenericClient;

use crate::{database, settings::Settings};

#[derive(Debug, Clone, Copy)]
pub(crate) enum Action<'a> {
    SignIn,
    SignOut,
    /// A view of one clinic, or of the whole region.
    View(Option<&'a Name>),
    Denied,
    TokenAdded,
    TokenRevoked,
}

/// Logs an action. `name` is that of the token concerned, and `address` that of the web client.
pub(crate) async fn record(
    db: &impl GenericClient,
    name: Option<&str>,
    action: Action<'_>,
    address: Option<IpAddr>,
) -> anyhow::Result<()> {
    let (action, clinic) = match action {
        Action::SignIn => ("sign_in", None),
        Action::SignOut => ("sign_out", None),
        Action::View(clinic) => ("view", clinic.map(Name::as_str)),
        Action::Denied => ("denied", None),
        Action::TokenAdded => ("token_added", None),
        Action::TokenRevoked => ("token_revoked", None),
    };
    let sql = "INSERT INTO access_log (name, action, clinic, address) VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING";
    db.execute(sql, &[&name, &action, &clinic, &address]).await.context("cannot write the access log")?;
    Ok(())
}

/// An extract of the access log, oldest entry first.
#[derive(Debug, Serialize)]
pub struct AccessLog {
    entries: Vec<Entry>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    time: String,
    name: Option<String>,
    action: String,
    clinic: Option<String>,
    address: Option<String>,
}

impl AccessLog {
    /// Reads the entries of the last `period`, optionally for one token name only.
    ///
    /// # Errors
    /// Fails if the database cannot be read.
    pub async fn read(settings: &Settings, period: Duration, name: Option<&str>) -> anyhow::Result<Self> {
        let sql = "SELECT to_json(access_log)::text FROM access_log
                   WHERE time > now() - make_interval(secs => $1) AND ($2::text IS NULL OR name = $2) ORDER BY time";
        let db = database::open_without_standby(settings).await?;
        Ok(Self {
            entries: database::parse_json_rows(&db.query(sql, &[&period.as_secs_f64(), &name]).await?)?,
        })
    }
}

impl fmt::Display for AccessLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:19}  {:20}  {:13}  {:16}  ADDRESS", "TIME (UTC)", "NAME", "ACTION", "CLINIC")?;
        self.entries.iter().try_for_each(|Entry { time, name, action, clinic, address }| {
            let [name, clinic, address] = [name, clinic, address].map(|text| text.as_deref().unwrap_or("-"));
            writeln!(f, "{time:.19}  {name:20}  {action:13}  {clinic:16}  {address}")
        })
    }
}
