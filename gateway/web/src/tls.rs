//! Chooses the certificate for each connection, and reports every change.
//!
//! A new server certificate invalidates the exceptions that users added in their browsers, so it is issued only when
//! the current one is about to expire or lacks a name that a client uses. Only key rotation replaces the CA.

use std::{collections::BTreeSet, path::Path, sync::Arc};

use anyhow::{Context, ensure};
use gateway_model::{
    certificate::{Certificates, fingerprint},
    event::rfc3339,
    journal::JournalEvent,
};
use protocol::{id::DoctorId, time::UnixMillis};
use rustls::{
    ServerConfig,
    client::verify_server_name,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, pem::PemObject},
    server::ParsedCertificate,
    version::TLS13,
};
use zeroize::Zeroizing;

use crate::{
    HttpsSettings,
    certificate::{self, DAY},
};

/// How long before its expiry a certificate causes a warning. ACME clients normally renew earlier.
const EXPIRY_WARNING: u64 = 14 * DAY;
const MAX_PEM_BYTES: usize = 64 << 10;

/// A server certificate that is ready for handshakes.
#[derive(Debug)]
pub(crate) struct Served {
    der: CertificateDer<'static>,
    since: u64,
    until: u64,
    config: Arc<ServerConfig>,
}

impl Served {
    fn new(chain: Vec<CertificateDer<'static>>, key: PrivateKeyDer<'static>) -> anyhow::Result<Self> {
        let der = chain.first().context("the file contains no PEM certificate")?.clone();
        let [since, until] = {
            let (_, parsed) =
                x509_parser::parse_x509_certificate(&der).ok().context("the certificate is malformed")?;
            [parsed.validity().not_before, parsed.validity().not_after]
                .map(|time| u64::try_from(time.timestamp()).unwrap_or_default() * 1_000)
        };
        let mut config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_protocol_versions(&[&TLS13])?
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .ok()
            .context("the private key is unsupported or belongs to another certificate")?;
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Self { der, since, until, config: Arc::new(config) })
    }

    fn issued(Certificates { authority, page }: &Certificates) -> anyhow::Result<Self> {
        let chain = [page, authority].map(|one| CertificateDer::from(one.der.clone())).to_vec();
        Self::new(chain, PrivatePkcs8KeyDer::from(page.key.to_vec()).into())
    }

    /// Reads the clinic's own certificate, if one is configured.
    pub(crate) fn read(settings: &HttpsSettings) -> anyhow::Result<Option<Self>> {
        let (Some(chain), Some(key), Some(url)) =
            (&settings.certificate, &settings.certificate_key, &settings.public_url)
        else {
            return Ok(None);
        };
        let read = |path: &Path| {
            host::file::read(path, MAX_PEM_BYTES)
                .map(Zeroizing::new)
                .with_context(|| path.display().to_string())
        };
        let (chain, key) = (read(chain)?, read(key)?);
        // Parser errors are dropped because they can quote the file.
        let chain = CertificateDer::pem_slice_iter(&chain).collect::<Result<Vec<_>, _>>();
        let key = PrivateKeyDer::from_pem_slice(&key)
            .ok()
            .context("certificate_key is not an unencrypted PEM key")?;
        let served = Self::new(chain.ok().context("the file is not valid PEM")?, key)?;
        ensure!(served.covers(&url.host), "it does not cover {}", url.host);
        Ok(Some(served))
    }

    fn covers(&self, name: &str) -> bool {
        let both = ParsedCertificate::try_from(&self.der).ok().zip(ServerName::try_from(name).ok());
        both.is_some_and(|(parsed, name)| verify_server_name(&parsed, &name).is_ok())
    }

    fn event(&self, configured: bool) -> JournalEvent {
        let expires = rfc3339(UnixMillis(self.until));
        JournalEvent::WebCertificate { fingerprint: fingerprint(&self.der), expires, configured }
    }
}

/// The web server's certificates. In each method, `names` are the gateway's current host names and addresses.
#[derive(Debug)]
pub(crate) struct Tls {
    doctor: DoctorId,
    pub(crate) certificates: Certificates,
    issued: Served,
    /// When `issued` was last replaced during this run.
    replaced: Option<UnixMillis>,
    /// The names that clients need `issued` to cover.
    in_use: BTreeSet<String>,
    configured: Option<Served>,
    /// Why the configured certificate could not be read.
    read_error: Option<String>,
    /// Changes that the caller has yet to journal.
    pub(crate) events: Vec<JournalEvent>,
}

impl Tls {
    pub(crate) fn new(doctor: &DoctorId, certificates: Certificates) -> anyhow::Result<Self> {
        Ok(Self {
            doctor: doctor.clone(),
            issued: Served::issued(&certificates)?,
            certificates,
            replaced: None,
            in_use: BTreeSet::new(),
            configured: None,
            read_error: None,
            events: Vec::new(),
        })
    }

    fn configured_for(&self, name: &str) -> Option<&Served> {
        self.configured.as_ref().filter(|configured| configured.covers(name))
    }

    /// The TLS configuration for a client that connects to `name`.
    pub(crate) fn config_for(&self, name: &str) -> Arc<ServerConfig> {
        Arc::clone(&self.configured_for(name).unwrap_or(&self.issued).config)
    }

    pub(crate) fn covers(&self, name: &str) -> bool {
        self.configured_for(name).is_some() || self.issued.covers(name)
    }

    /// Records that clients use `name`. Returns whether that is new, in which case [`Self::renew`] is due.
    pub(crate) fn require(&mut self, name: &str, names: &[String]) -> bool {
        names.iter().any(|known| known == name) && self.in_use.insert(name.to_owned())
    }

    /// Issues a server certificate if necessary.
    pub(crate) fn renew(&mut self, names: &[String], now: UnixMillis) -> anyhow::Result<()> {
        self.in_use.retain(|name| names.contains(name));
        let Certificates { authority, page } = &self.certificates;
        let is_missing = |name: &String| {
            !self.covers(name) && !page.names.contains(name) && certificate::permits(authority, name)
        };
        if certificate::is_due(page, now) || self.in_use.iter().any(is_missing) {
            let renewed = certificate::issue(Some(authority), &self.doctor, names, now)?;
            self.replace(renewed, now)?;
        }
        Ok(())
    }

    /// Replaces the CA and the server certificate.
    pub(crate) fn rotate(&mut self, names: &[String], now: UnixMillis) -> anyhow::Result<()> {
        self.replace(certificate::issue(None, &self.doctor, names, now)?, now)
    }

    fn replace(&mut self, certificates: Certificates, now: UnixMillis) -> anyhow::Result<()> {
        self.issued = Served::issued(&certificates)?;
        (self.certificates, self.replaced) = (certificates, Some(now));
        self.events.push(self.issued.event(false));
        Ok(())
    }

    /// Applies the result of [`Served::read`]. After an error, the previous certificate stays in use.
    pub(crate) fn configure(&mut self, read: anyhow::Result<Option<Served>>) {
        self.read_error = read.as_ref().err().map(|error| format!("{error:#}"));
        if let Ok(Some(read)) = read {
            if self.configured.as_ref().is_none_or(|previous| previous.der != read.der) {
                self.events.push(read.event(true));
            }
            self.configured = Some(read);
        }
    }

    pub(crate) fn warnings(&self, now: UnixMillis) -> Vec<String> {
        let validity = |since: u64, until: u64| {
            if now.0 < since {
                return Some(format!("is not valid before {}", rfc3339(UnixMillis(since))));
            }
            let verb = if now.0 < until { "expires" } else { "expired" };
            (now.0 + EXPIRY_WARNING >= until).then(|| format!("{verb} at {}", rfc3339(UnixMillis(until))))
        };
        let authority = &self.certificates.authority;
        let uncovered: Vec<&str> =
            self.in_use.iter().map(String::as_str).filter(|name| !self.covers(name)).collect();
        let warnings = [
            self.read_error.as_ref().map(|error| format!("the [https] certificate cannot be loaded ({error}); correct its files")),
            self.configured.as_ref().and_then(|it| validity(it.since, it.until))
                .map(|problem| format!("the [https] certificate {problem}; replace its files")),
            validity(authority.since, authority.until).map(|problem| {
                format!("the web interface's CA {problem}; if the clock is right, create a new CA: gateway keys rotate web")
            }),
            (!uncovered.is_empty()).then(|| {
                let names = uncovered.join(", ");
                format!("the web interface's CA cannot cover {names}, so browsers warn there; create a new CA: gateway keys rotate web")
            }),
            self.replaced.filter(|at| now.0.abs_diff(at.0) < DAY).map(|at| {
                format!("the web certificate changed at {}; reload screens opened before then, or they may not reconnect", rfc3339(at))
            }),
        ];
        warnings.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests;
