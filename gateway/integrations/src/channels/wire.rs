//! What all channels share: what is sent, what comes of it, secrets, and where a server is.

use std::{net::IpAddr, path::Path, time::Duration};

use alarms::Priority;
use host::{file, text::harmless};
use hyper::Uri;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use zeroize::Zeroizing;

/// What is not confirmed by then counts as not told.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);
/// No server keeps a channel quiet for longer.
const LONGEST_WAIT: Duration = Duration::from_secs(3_600);

/// A message.
#[derive(Debug, Clone, Default)]
pub(super) struct Note {
    /// One line.
    pub(super) title: String,
    pub(super) text: String,
    /// `None`: it makes no sound.
    pub(super) rings: Option<Priority>,
    /// What each says, and what it sends back.
    pub(super) buttons: Vec<(&'static str, String)>,
    /// Letters, digits and `-`: the same for all that is said of one call.
    pub(super) thread: Option<String>,
    /// The message whose place it takes.
    pub(super) replaces: Option<i32>,
}

/// It was confirmed.
#[derive(Debug)]
pub(super) struct Sent {
    /// The number of the message, where they have one.
    pub(super) message: i32,
    pub(super) answer: String,
}

/// It was not. Nothing in here is secret.
#[derive(Debug)]
pub(super) struct DeliveryError {
    pub(super) why: String,
    /// For how long the other side wants nothing.
    pub(super) wait: Duration,
    /// Telegram's error code, if it sent one.
    pub(super) code: Option<u64>,
}

impl DeliveryError {
    pub(super) fn new(why: impl Into<String>) -> Self {
        Self { why: why.into(), wait: Duration::ZERO, code: None }
    }

    pub(super) fn silence(server: &str) -> Self {
        Self::new(format!("{server} does not answer in time; check the network"))
    }

    pub(super) fn waiting(self, seconds: Option<u64>) -> Self {
        Self { wait: Duration::from_secs(seconds.unwrap_or_default()).min(LONGEST_WAIT), ..self }
    }
}

/// The pause after so many failures in a row: 1 s, 2 s, 4 s, and so on.
pub(super) fn pause(failures: u32, longest_s: u64) -> Duration {
    Duration::from_secs((1 << failures.saturating_sub(1).min(16)).min(longest_s))
}

/// What the other side said, fit for the journal: one short line without these secrets.
pub(super) fn quote(said: &str, secrets: &[&str]) -> String {
    let secrets = secrets.iter().filter(|secret| !secret.is_empty());
    let said = secrets.fold(said.to_owned(), |said, secret| said.replace(secret, "[secret]"));
    // What rustls says when plain text answers it.
    let said = said.replace("received corrupt message of type InvalidContentType", "this port speaks no TLS");
    harmless(&said).trim().chars().take(160).collect()
}

/// The one line of a file.
pub(super) fn secret(setting: &str, path: &Path) -> Result<Zeroizing<String>, String> {
    // Not by its name: somebody may have written the secret in its place.
    let text = file::read_text(path, 1_024)
        .map_err(|error| format!("{setting} names no file that can be read: {error}"));
    let text = Zeroizing::new(text?);
    let line = text.trim_end_matches(['\r', '\n']);
    if line.is_empty() || line.contains(char::is_control) {
        return Err(format!("{setting}: {} must have one line, the secret", path.display()));
    }
    Ok(Zeroizing::new(line.to_owned()))
}

/// Who may have signed a server's certificate: those in a file, else those that this machine knows.
pub(super) fn authorities(ca: Option<&Path>) -> Result<Vec<CertificateDer<'static>>, String> {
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
            "no authority is known; set ca to the certificate, in PEM, of who signed the server's".into()
        );
    }
    Ok(all)
}

/// Where a server is.
pub(super) struct Place {
    pub(super) scheme: String,
    /// Without brackets.
    pub(super) host: String,
    pub(super) port: u16,
    /// As it was typed, with the port if there was one.
    pub(super) authority: String,
    /// With the query.
    pub(super) path: String,
}

impl Place {
    /// `schemes`: each with its usual port; the first is the one to use, the last the one without TLS.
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
            // Also refuses a password before the host.
            let port = match authority.strip_prefix(host).filter(|_| !authority.contains('@'))? {
                "" => *usual,
                _ => uri.port_u16()?,
            };
            let (host, path) = (host.trim_matches(['[', ']']).to_owned(), uri.path_and_query()?.to_string());
            Some(Self { scheme: (*scheme).into(), host, port, authority: authority.into(), path })
        };
        let safe = schemes.first().map_or("", |(scheme, _)| scheme);
        let place = parsed().ok_or_else(|| {
            format!("{setting}: write {safe}://HOST or {safe}://HOST:PORT, without a password")
        })?;
        let is_here =
            place.host == "localhost" || place.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        if schemes.last().is_some_and(|(plain, _)| place.scheme == *plain) && !is_here && !allow_plain {
            return Err(format!(
                "{setting}: the network could read alarms and secrets; write {safe}://, or allow_plain = true"
            ));
        }
        Ok(place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_text_stays_on_this_machine_unless_somebody_says_otherwise() {
        let place = |typed, allowed| Place::of("url", typed, &[("https", 443), ("http", 80)], allowed);
        let read = place("http://[::1]:9/a?b", false).unwrap();
        assert_eq!((&*read.host, read.port, &*read.path), ("::1", 9, "/a?b"));
        assert_eq!(place("https://a.invalid", false).unwrap().port, 443);
        for far in ["http://a.invalid", "http://127.0.0.1.a.invalid"] {
            assert!(place(far, false).err().unwrap().contains("allow_plain") && place(far, true).is_ok());
        }
        for bad in
            ["", "localhost", "ftp://localhost", "http://u:hunter2@localhost", "http://localhost:70000"]
        {
            let said = place(bad, true).err().unwrap();
            assert!(said.contains("write https://HOST") && !said.contains("hunter2"), "{bad}");
        }
    }

    #[test]
    fn what_a_server_says_is_one_short_line_without_secrets() {
        assert_eq!(quote("no\r\n/bot1:abc/x\u{1b}", &["abc", ""]), "no  /bot1:[secret]/x");
        assert_eq!(quote(&"é".repeat(9_999), &[]).chars().count(), 160);
    }
}
