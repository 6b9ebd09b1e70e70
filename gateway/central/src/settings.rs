//! Reads and validates the central server's configuration file.

use std::{
    fmt,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};

use host::{
    command_line::parse_duration,
    exit::{Exit, ExitError},
    file,
};
use region::NatsSettings;
use serde::Deserialize;
use tokio_postgres::config::{Host, SslMode, TargetSessionAttrs};
use zeroize::Zeroizing;

const MAX_FILE: usize = 64 << 10;
const WEB_PORT: u16 = 8480;
const DAY: Duration = Duration::from_secs(86_400);

/// The configuration file before validation. Paths are relative to its directory.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RawSettings {
    nats: Vec<String>,
    postgres: String,
    postgres_password_file: Option<PathBuf>,
    ca: Option<PathBuf>,
    certificate: Option<PathBuf>,
    certificate_key: Option<PathBuf>,
    #[serde(default)]
    allow_plain: bool,
    replicas: Option<usize>,
    stream_megabytes: Option<u32>,
    keep: Option<String>,
    token_file: Option<PathBuf>,
    web: Option<String>,
    #[serde(default)]
    web_behind_proxy: bool,
}

/// The central server's validated configuration.
#[derive(Clone)]
pub struct Settings {
    /// NATS connection settings. The same certificates are used for PostgreSQL.
    pub login: NatsSettings,
    pub(crate) postgres: tokio_postgres::Config,
    pub(crate) replicas: usize,
    pub(crate) stream_bytes: i64,
    /// Whether flooding clinics are suspended. Only the benchmark turns this off.
    pub(crate) limits_rate: bool,
    pub(crate) keep: Duration,
    /// The web interface's listen address and the file with its shared token, if any.
    pub(crate) web: Option<(SocketAddr, Option<PathBuf>)>,
    /// Whether browsers connect through a TLS reverse proxy.
    pub(crate) web_behind_proxy: bool,
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Settings({:?}, secrets hidden)", self.login.nats)
    }
}

impl Settings {
    /// Reads and validates the configuration file.
    ///
    /// # Errors
    /// Fails if the file is unreadable or invalid; the message explains the fix.
    pub fn read(path: &Path) -> Result<Self, ExitError> {
        let text = file::read_text(path, MAX_FILE).map_err(|error| {
            format!("{error}; specify the configuration file with --config, or try: central demo")
        });
        text.and_then(|text| Self::parse(&text, path))
            .map_err(|why| ExitError::new(Exit::Configuration, format!("{}: {why}", path.display())))
    }

    fn parse(text: &str, path: &Path) -> Result<Self, String> {
        // Do not quote the offending line: it may contain a password, and this error is logged.
        let written: RawSettings = toml::from_str(text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            format!("line {}: {}", before.split('\n').count(), error.message())
        })?;
        let beside = |file: &Option<PathBuf>| file.as_ref().map(|file| path.with_file_name("").join(file));
        let login = NatsSettings {
            nats: written.nats.clone(),
            allow_plain: written.allow_plain,
            ca: beside(&written.ca),
            certificate: beside(&written.certificate),
            certificate_key: beside(&written.certificate_key),
        };
        login.check()?;
        let mut postgres = written.postgres()?;
        if let Some(path) = beside(&written.postgres_password_file) {
            postgres.password(secret("postgres_password_file", &path)?.as_bytes());
        }
        let keep = parse_duration(written.keep.as_deref().unwrap_or("366d")).ok();
        Ok(Self {
            login,
            postgres,
            replicas: Some(written.replicas.unwrap_or(3))
                .filter(|replicas| (1..=5).contains(replicas))
                .ok_or("replicas must be 1 to 5: the number of NATS nodes that store the stream")?,
            stream_bytes: i64::from(written.stream_megabytes.unwrap_or(1_024).max(1)) << 20,
            limits_rate: true,
            keep: keep
                .filter(|keep| (7 * DAY..=3_660 * DAY).contains(keep))
                .ok_or("keep, the retention period, must be \"7d\" to \"3660d\"")?,
            web: written.web()?.map(|address| (address, beside(&written.token_file))),
            web_behind_proxy: written.web_behind_proxy,
        })
    }
}

impl RawSettings {
    pub(crate) fn postgres(&self) -> Result<tokio_postgres::Config, String> {
        let config: Option<tokio_postgres::Config> = self.postgres.parse().ok();
        let mut config = config.filter(|config| !config.get_hosts().is_empty()).ok_or(
            "postgres must look like \"host=db1,db2 user=central dbname=central\"; certificates have separate settings",
        )?;
        if config.get_password().is_some() {
            return Err(
                "no password is allowed in this file; put it in a separate file and set postgres_password_file".into()
            );
        }
        let is_local = config.get_hosts().iter().all(|host| matches!(host, Host::Unix(_)));
        match config.get_ssl_mode() {
            _ if is_local => config.ssl_mode(SslMode::Disable),
            SslMode::Disable if self.allow_plain => &mut config,
            SslMode::Disable => {
                return Err(
                    "sslmode=disable sends vitals unencrypted; remove it, or set allow_plain = true".into()
                );
            }
            _ => config.ssl_mode(SslMode::Require),
        };
        // These timeouts detect an unresponsive server within ten seconds.
        let second = Duration::from_secs(1);
        config.target_session_attrs(TargetSessionAttrs::ReadWrite).application_name("central");
        config.connect_timeout(3 * second).tcp_user_timeout(10 * second);
        config.keepalives_idle(5 * second).keepalives_interval(second);
        Ok(config)
    }

    pub(crate) fn web(&self) -> Result<Option<SocketAddr>, String> {
        let address = match self.web.as_deref() {
            Some("off") => return Ok(None),
            Some(typed) => typed.parse().map_err(|_| {
                format!("web must be an address such as \"127.0.0.1:{WEB_PORT}\", or \"off\"")
            })?,
            None => SocketAddr::from((Ipv4Addr::LOCALHOST, WEB_PORT)),
        };
        if !address.ip().is_loopback() && !self.web_behind_proxy {
            return Err("the web interface does not support TLS; put a proxy with TLS in front of it, then set web_behind_proxy = true".into());
        }
        Ok(Some(address))
    }
}

/// Reads a secret from a file and trims surrounding whitespace.
pub(crate) fn secret(key: &str, path: &Path) -> Result<Zeroizing<String>, String> {
    let text = file::read_text(path, 1_024).map_err(|error| format!("{key}: {}: {error}", path.display()))?;
    Ok(Zeroizing::new(Zeroizing::new(text).trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsafe_settings_are_rejected_without_echoing_passwords() {
        let good = "nats = ['nats://a']\nallow_plain = true\npostgres = 'host=db'\nweb = 'off'\n";
        let parse = |from, to| Settings::parse(&good.replace(from, to), Path::new("central.toml"));
        assert_eq!(parse("", "").unwrap().postgres.get_ssl_mode(), SslMode::Require);
        for (from, to, remedy) in [
            ("allow_plain = true", "", "use tls://"),
            ("//a", "//me:hunter2@a", "must not contain a user or password"),
            ("host=db", "host=db password=hunter2", "postgres_password_file"),
            ("host=db'", "host=db password=hunter2", "line 3"),
            ("'off'", "'0.0.0.0:1'\ntoken_file = 't'", "proxy with TLS"),
            ("'off'", "'off'\nkeep = '1h'", "\"7d\" to"),
        ] {
            let error = parse(from, to).unwrap_err();
            assert!(error.contains(remedy) && !error.contains("hunter2"), "{error}");
        }
    }
}
