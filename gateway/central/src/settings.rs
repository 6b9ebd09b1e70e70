//! The settings file.

use std::{
    fmt,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};

use host::{
    command_line::parse_duration,
    exit::{Exit, Stop},
    file,
};
use region::Login;
use serde::Deserialize;
use tokio_postgres::config::{Host, SslMode, TargetSessionAttrs};
use zeroize::Zeroizing;

const MAX_FILE: usize = 64 << 10;
const WEB_PORT: u16 = 8480;
const DAY: Duration = Duration::from_secs(86_400);

/// As it is written. Files lie beside it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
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

/// What a centre runs with.
#[derive(Clone)]
pub struct Settings {
    /// Its certificates are for PostgreSQL, too.
    pub login: Login,
    pub(crate) postgres: tokio_postgres::Config,
    pub(crate) replicas: usize,
    pub(crate) stream_bytes: i64,
    pub(crate) keep: Duration,
    /// Where browsers are served, and the file with what they must show.
    pub(crate) web: Option<(SocketAddr, PathBuf)>,
    /// Whether they come by TLS.
    pub(crate) web_behind_proxy: bool,
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Settings({:?}, secrets hidden)", self.login.nats)
    }
}

impl Settings {
    /// # Errors
    /// What to mend.
    pub fn read(path: &Path) -> Result<Self, Stop> {
        let text = file::read_text(path, MAX_FILE)
            .map_err(|error| format!("{error}; name the settings with --config, or try: central demo"));
        text.and_then(|text| Self::parse(&text, path))
            .map_err(|why| Stop::new(Exit::Configuration, format!("{}: {why}", path.display())))
    }

    fn parse(text: &str, path: &Path) -> Result<Self, String> {
        // Without the line itself: somebody may have written a password into it, and this goes to a log.
        let written: Written = toml::from_str(text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            format!("line {}: {}", before.split('\n').count(), error.message())
        })?;
        let beside = |file: &Option<PathBuf>| file.as_ref().map(|file| path.with_file_name("").join(file));
        let login = Login {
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
                .ok_or("replicas says on how many nodes of NATS the stream lies: 1 to 5")?,
            stream_bytes: i64::from(written.stream_megabytes.unwrap_or(1_024).max(1)) << 20,
            keep: keep
                .filter(|keep| (7 * DAY..=3_660 * DAY).contains(keep))
                .ok_or("keep says for how long records stay: \"7d\" to \"3660d\"")?,
            web: written.web()?.zip(beside(&written.token_file)),
            web_behind_proxy: written.web_behind_proxy,
        })
    }
}

impl Written {
    fn postgres(&self) -> Result<tokio_postgres::Config, String> {
        let config: Option<tokio_postgres::Config> = self.postgres.parse().ok();
        let mut config = config.filter(|config| !config.get_hosts().is_empty()).ok_or(
            "postgres is written like \"host=db1,db2 user=central dbname=central\"; certificates have keys of their own",
        )?;
        if config.get_password().is_some() {
            return Err(
                "no password belongs in this file; set postgres_password_file to a file that has it".into()
            );
        }
        let is_local = config.get_hosts().iter().all(|host| matches!(host, Host::Unix(_)));
        match config.get_ssl_mode() {
            _ if is_local => config.ssl_mode(SslMode::Disable),
            SslMode::Disable if self.allow_plain => &mut config,
            SslMode::Disable => {
                return Err("with sslmode=disable everybody on the way reads all vitals; leave it out, or set allow_plain = true".into());
            }
            _ => config.ssl_mode(SslMode::Require),
        };
        // A server that has gone silent is given up within ten seconds.
        let second = Duration::from_secs(1);
        config.target_session_attrs(TargetSessionAttrs::ReadWrite).application_name("central");
        config.connect_timeout(3 * second).tcp_user_timeout(10 * second);
        config.keepalives_idle(5 * second).keepalives_interval(second);
        Ok(config)
    }

    fn web(&self) -> Result<Option<SocketAddr>, String> {
        let address = match self.web.as_deref() {
            Some("off") => return Ok(None),
            Some(typed) => typed
                .parse()
                .map_err(|_| format!("web is written like \"127.0.0.1:{WEB_PORT}\", or \"off\""))?,
            None => SocketAddr::from((Ipv4Addr::LOCALHOST, WEB_PORT)),
        };
        if self.token_file.is_none() {
            return Err(
                "the pages need token_file (make one: openssl rand -hex 16 >token); or set web = \"off\""
                    .into(),
            );
        }
        if !address.ip().is_loopback() && !self.web_behind_proxy {
            return Err("the pages have no TLS of their own; put a proxy with TLS before them, then set web_behind_proxy = true".into());
        }
        Ok(Some(address))
    }
}

/// The one line of a file.
pub(crate) fn secret(key: &str, path: &Path) -> Result<Zeroizing<String>, String> {
    let text = file::read_text(path, 1_024).map_err(|error| format!("{key}: {}: {error}", path.display()))?;
    Ok(Zeroizing::new(Zeroizing::new(text).trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_would_leak_is_refused_with_what_to_do_and_no_password_is_repeated() {
        let good = "nats = ['nats://a']\nallow_plain = true\npostgres = 'host=db'\nweb = 'off'\n";
        let parse = |from, to| Settings::parse(&good.replace(from, to), Path::new("central.toml"));
        assert_eq!(parse("", "").unwrap().postgres.get_ssl_mode(), SslMode::Require);
        for (from, to, mend) in [
            ("allow_plain = true", "", "write tls://"),
            ("//a", "//me:hunter2@a", "no password"),
            ("host=db", "host=db password=hunter2", "postgres_password_file"),
            ("host=db'", "host=db password=hunter2", "line 3"),
            ("'off'", "'127.0.0.1:1'", "token_file"),
            ("'off'", "'0.0.0.0:1'\ntoken_file = 't'", "proxy with TLS"),
            ("'off'", "'off'\nkeep = '1h'", "\"7d\" to"),
        ] {
            let said = parse(from, to).unwrap_err();
            assert!(said.contains(mend) && !said.contains("hunter2"), "{said}");
        }
    }
}
