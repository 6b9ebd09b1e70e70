//! Shared by all notification channels: messages, delivery results, secrets and server addresses.

use std::{
    net::IpAddr,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use alarms::Priority;
use host::{file, lock, text::sanitise_line};
use hyper::Uri;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout};
use zeroize::Zeroizing;

/// A notification that is not confirmed within this time counts as undelivered.
pub(super) const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Upper limit on a retry delay requested by a server.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3_600);
/// Explanations of obscure rustls errors.
const TLS_ERRORS: [(&str, &str); 3] = [
    ("InvalidContentType", "this port does not use TLS"),
    ("UnknownIssuer", "the server's certificate is not signed by a trusted CA; set ca to its CA certificate"),
    (
        "CaUsedAsEndEntity",
        "the server uses a CA certificate as its own; reissue it with basicConstraints=CA:FALSE and the server's name as subjectAltName",
    ),
];

/// A notification to send on any channel.
#[derive(Debug, Clone, Default)]
pub(super) struct Notification {
    /// The single-line title.
    pub(super) title: String,
    pub(super) text: String,
    /// The priority of the notification sound, or `None` for a silent message.
    pub(super) rings: Option<Priority>,
    /// Each button's label and callback data.
    pub(super) buttons: Vec<(&'static str, String)>,
    /// An id shared by an alarm notification and its updates, made of letters, digits and `-`.
    pub(super) thread: Option<String>,
    /// The id of the earlier message that this one replaces.
    pub(super) replaces: Option<i32>,
}

/// A server's confirmation that it accepted a notification.
#[derive(Debug)]
pub(super) struct Sent {
    /// The server's message id, or 0 if the channel has none.
    pub(super) message: i32,
    pub(super) answer: String,
}

/// The class of a failure, which determines when to retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FailureKind {
    Transient,
    RateLimited,
    /// The server rejected the credentials.
    Login,
    /// The server permanently rejected this request or its recipient.
    Rejected,
}

/// A failed delivery. It contains no secrets, so it is safe to log.
#[derive(Debug, Clone)]
pub(super) struct DeliveryError {
    pub(super) why: String,
    pub(super) kind: FailureKind,
    /// The retry delay that the server requested.
    pub(super) wait: Duration,
    /// Telegram's error code, if it sent one.
    pub(super) code: Option<u64>,
}

impl DeliveryError {
    pub(super) fn new(why: impl Into<String>) -> Self {
        Self { why: why.into(), kind: FailureKind::Transient, wait: Duration::ZERO, code: None }
    }

    pub(super) fn timed_out(server: &str) -> Self {
        Self::new(format!("{server} does not answer in time; check the network"))
    }

    pub(super) fn with_retry_after(self, seconds: Option<u64>) -> Self {
        Self { wait: Duration::from_secs(seconds.unwrap_or_default()).min(MAX_RETRY_AFTER), ..self }
    }
}

/// Returns the backoff after `failures` consecutive failures: 1 s, 2 s, 4 s and so on, up to `longest_s`.
pub(super) fn backoff(failures: u32, longest_s: u64) -> Duration {
    Duration::from_secs((1 << failures.saturating_sub(1).min(16)).min(longest_s))
}

/// Sanitises a server's response for the journal: one short line, with `secrets` redacted.
pub(super) fn sanitise_response(text: &str, secrets: &[&str]) -> String {
    let secrets = secrets.iter().filter(|secret| !secret.is_empty());
    let text = secrets.fold(text.to_owned(), |text, secret| text.replace(secret, "[secret]"));
    if let Some((_, explanation)) = TLS_ERRORS.iter().find(|(error, _)| text.contains(error)) {
        return (*explanation).into();
    }
    sanitise_line(&text).trim().chars().take(160).collect()
}

/// Reads a secret from a single-line file.
pub(super) fn secret(setting: &str, path: &Path) -> Result<Zeroizing<String>, String> {
    // Omit the path from the error: the user may have entered the secret itself instead of a path.
    let text =
        file::read_text(path, 1_024).map_err(|error| format!("{setting}: cannot read the file: {error}"));
    let text = Zeroizing::new(text?);
    let line = text.trim_end_matches(['\r', '\n']);
    if line.is_empty() || line.contains(char::is_control) {
        return Err(format!("{setting}: {} must contain only the secret, on one line", path.display()));
    }
    Ok(Zeroizing::new(line.to_owned()))
}

/// A secret that an administrator can replace while the gateway runs. It is cached, so sending needs no disk access.
pub(super) struct SecretFile {
    setting: &'static str,
    path: PathBuf,
    value: Mutex<Zeroizing<String>>,
    /// Allows one read at a time, so that a stalled disk cannot use up the threads that DNS lookups need.
    reading: Arc<Semaphore>,
}

impl SecretFile {
    pub(super) fn open(setting: &'static str, path: &Path) -> Result<Self, String> {
        Ok(Self {
            setting,
            path: path.into(),
            value: Mutex::new(secret(setting, path)?),
            reading: Arc::new(Semaphore::new(1)),
        })
    }

    pub(super) fn value(&self) -> Zeroizing<String> {
        lock(&self.value).clone()
    }

    /// Reads the file again and returns whether the secret changed. An unreadable file changes nothing.
    pub(super) async fn reload(&self) -> bool {
        let (setting, path) = (self.setting, self.path.clone());
        let read = async {
            let permit = Arc::clone(&self.reading).acquire_owned().await;
            spawn_blocking(move || (secret(setting, &path), permit)).await
        };
        let Ok(Ok((Ok(new), _))) = timeout(DELIVERY_TIMEOUT, read).await else { return false };
        let mut value = lock(&self.value);
        std::mem::replace(&mut *value, new) != *value
    }
}

/// Loads the trusted CA certificates from the file `ca`, or from the system store if it is unset.
pub(super) fn ca_certificates(ca: Option<&Path>) -> Result<Vec<CertificateDer<'static>>, String> {
    let all = match ca {
        None => rustls_native_certs::load_native_certs().certs,
        Some(path) => {
            let pem =
                file::read(path, 1 << 20).map_err(|error| format!("ca: {}: {error}", path.display()))?;
            CertificateDer::pem_slice_iter(&pem).flatten().collect()
        }
    };
    if all.is_empty() {
        return Err(
            "no trusted CA certificates found; set ca to a PEM file containing the server's CA certificate"
                .into(),
        );
    }
    Ok(all)
}

/// A parsed server URL.
pub(super) struct ServerUrl {
    pub(super) scheme: String,
    /// The host name or address, without IPv6 brackets.
    pub(super) host: String,
    pub(super) port: u16,
    /// The host and optional port, as written in the URL.
    pub(super) authority: String,
    /// The URL path, including the query string.
    pub(super) path: String,
}

impl ServerUrl {
    /// Parses a URL. `schemes` lists the allowed schemes with their default ports: the recommended one first, the
    /// unencrypted one last.
    pub(super) fn of(
        setting: &str,
        typed: &str,
        schemes: &[(&str, u16)],
        allow_plain: bool,
    ) -> Result<Self, String> {
        let parsed = || {
            let uri: Uri = typed.trim().parse().ok()?;
            let (scheme, usual) = schemes.iter().find(|(scheme, _)| uri.scheme_str() == Some(scheme))?;
            let (authority, host) = (uri.authority()?.as_str(), uri.host().filter(|host| !host.is_empty())?);
            // This also rejects credentials in the URL.
            let port = match authority.strip_prefix(host).filter(|_| !authority.contains('@'))? {
                "" => *usual,
                _ => uri.port_u16()?,
            };
            let (host, path) = (host.trim_matches(['[', ']']).to_owned(), uri.path_and_query()?.to_string());
            Some(Self { scheme: (*scheme).into(), host, port, authority: authority.into(), path })
        };
        let safe = schemes.first().map_or("", |(scheme, _)| scheme);
        let place = parsed().ok_or_else(|| {
            format!("{setting}: use the form {safe}://HOST or {safe}://HOST:PORT, without a password")
        })?;
        let is_here =
            place.host == "localhost" || place.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        if schemes.last().is_some_and(|(plain, _)| place.scheme == *plain) && !is_here && !allow_plain {
            return Err(format!(
                "{setting}: alarms and secrets would be sent unencrypted; use {safe}://, or set allow_plain = true"
            ));
        }
        Ok(place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unencrypted_remote_url_requires_allow_plain() {
        let place = |typed, allowed| ServerUrl::of("url", typed, &[("https", 443), ("http", 80)], allowed);
        let read = place("http://[::1]:9/a?b", false).unwrap();
        assert_eq!((&*read.host, read.port, &*read.path), ("::1", 9, "/a?b"));
        assert_eq!(place("https://a.invalid", false).unwrap().port, 443);
        for far in ["http://a.invalid", "http://127.0.0.1.a.invalid"] {
            assert!(place(far, false).err().unwrap().contains("allow_plain") && place(far, true).is_ok());
        }
        for bad in
            ["", "localhost", "ftp://localhost", "http://u:hunter2@localhost", "http://localhost:70000"]
        {
            let error = place(bad, true).err().unwrap();
            assert!(error.contains("use the form https://HOST") && !error.contains("hunter2"), "{bad}");
        }
    }

    #[test]
    fn server_response_is_shortened_and_redacted() {
        assert_eq!(sanitise_response("no\r\n/bot1:abc/x\u{1b}", &["abc", ""]), "no  /bot1:[secret]/x");
        assert_eq!(sanitise_response(&"é".repeat(9_999), &[]).chars().count(), 160);
    }
}
