//! The portal's certificate, which can be replaced while connections are open.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use anyhow::{Context, ensure};
use gateway_model::event::rfc3339;
use gateway_ward::Ward;
use host::lock;
use protocol::time::UnixMillis;
use rustls::{
    NamedGroup, ServerConfig,
    client::verify_server_name,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
    server::{ClientHello, ParsedCertificate, ResolvesServerCert},
    sign::CertifiedKey,
    version::TLS13,
};
use tokio::task::spawn_blocking;
use tokio_rustls::TlsAcceptor;
use zeroize::Zeroizing;

/// The ALPN name of an ACME server's validation (RFC 8737).
pub(crate) const ACME_PROTOCOL: &[u8] = b"acme-tls/1";
const MAX_PEM_BYTES: usize = 64 << 10;
const FILE_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Clone)]
struct Installed {
    key: Arc<CertifiedKey>,
    since: u64,
    until: u64,
}

#[derive(Debug)]
pub(crate) struct Certificates {
    pub(crate) host: String,
    installed: Mutex<Option<Installed>>,
    /// The response to the ACME challenge in progress.
    pub(crate) challenge: Mutex<Option<Arc<CertifiedKey>>>,
}

impl Certificates {
    pub(crate) fn new(host: &str) -> Self {
        Self { host: host.into(), installed: Mutex::default(), challenge: Mutex::default() }
    }

    pub(crate) fn acceptor(
        self: Arc<Self>,
        require_post_quantum: bool,
    ) -> Result<TlsAcceptor, rustls::Error> {
        let mut provider = aws_lc_rs::default_provider();
        provider
            .kx_groups
            .retain(|group| !require_post_quantum || group.name() == NamedGroup::X25519MLKEM768);
        let config =
            ServerConfig::builder_with_provider(Arc::new(provider)).with_protocol_versions(&[&TLS13])?;
        let mut config = config.with_no_client_auth().with_cert_resolver(self);
        config.alpn_protocols = vec![b"http/1.1".into(), ACME_PROTOCOL.into()];
        Ok(Arc::new(config).into())
    }

    /// Starts to serve a PEM text with a certificate chain and its key. After an error, the previous one stays in use.
    pub(crate) fn install(&self, pem: &[u8]) -> anyhow::Result<()> {
        // Parser errors are dropped because they can quote the key.
        let chain =
            CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>().ok().context("invalid PEM")?;
        let key = PrivateKeyDer::from_pem_slice(pem).ok().context("no unencrypted private key")?;
        let leaf = chain.first().context("no certificate")?;
        let name = ServerName::try_from(self.host.as_str())?;
        ensure!(
            verify_server_name(&ParsedCertificate::try_from(leaf)?, &name).is_ok(),
            "it does not cover {}",
            self.host
        );
        let validity = x509_parser::parse_x509_certificate(leaf)?.1.validity().clone();
        let [since, until] = [validity.not_before, validity.not_after]
            .map(|time| u64::try_from(time.timestamp()).unwrap_or_default() * 1_000);
        let key = CertifiedKey::from_der(chain, key, &aws_lc_rs::default_provider())
            .ok()
            .context("the private key is unsupported or belongs to another certificate")?;
        *lock(&self.installed) = Some(Installed { key: Arc::new(key), since, until });
        Ok(())
    }

    /// Whether there is no certificate, or less than one `part`th of its lifetime remains.
    pub(crate) fn is_ending(&self, part: u64, now: UnixMillis) -> bool {
        lock(&self.installed)
            .as_ref()
            .is_none_or(|it| now.0 + it.until.saturating_sub(it.since) / part >= it.until)
    }

    /// Updates the gateway's warning about the certificate. `failure` is why it could not be replaced.
    pub(crate) fn report(&self, ward: &Ward, failure: Option<&anyhow::Error>) {
        let (now, until) = (ward.now().wall, lock(&self.installed).as_ref().map(|it| UnixMillis(it.until)));
        let problem = (failure.is_some() || self.is_ending(6, now)).then(|| {
            let state = match until {
                None => "has no certificate, so phones CANNOT CONNECT".into(),
                Some(until) if until <= now => "has an expired certificate, so phones CANNOT CONNECT".into(),
                Some(until) => format!("needs a new certificate before {}", rfc3339(until)),
            };
            let why = failure.map(|error| format!(" ({error:#})")).unwrap_or_default();
            format!("the patient portal {state}{why}; check [portal] in the configuration file")
        });
        ward.phones().report_problem("certificate", problem);
    }

    pub(crate) async fn read_files(&self, ward: &Ward, files: [PathBuf; 2]) {
        let read = spawn_blocking(move || {
            let mut pem = Zeroizing::new(Vec::with_capacity(2 * MAX_PEM_BYTES + 2));
            for path in files {
                let part =
                    host::file::read(&path, MAX_PEM_BYTES).with_context(|| path.display().to_string())?;
                pem.extend(Zeroizing::new(part).iter().chain(b"\n"));
            }
            anyhow::Ok(pem)
        });
        let installed = async { self.install(&read.await??) };
        self.report(ward, installed.await.err().as_ref());
    }

    /// Reads the certificate's files every minute. Never returns.
    pub(crate) async fn follow_files(self: Arc<Self>, ward: Arc<Ward>, files: [PathBuf; 2]) {
        loop {
            tokio::time::sleep(FILE_INTERVAL).await;
            self.read_files(&ward, files.clone()).await;
        }
    }
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if hello.alpn().is_some_and(|offered| offered.eq([ACME_PROTOCOL])) {
            return lock(&self.challenge).clone();
        }
        lock(&self.installed).as_ref().map(|installed| Arc::clone(&installed.key))
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    #[test]
    fn only_a_matching_certificate_replaces_the_installed_one() {
        let issue = |name: &str, key: &KeyPair| {
            let mut params = CertificateParams::new([name.to_owned()]).unwrap();
            (params.not_before, params.not_after) = (date_time_ymd(1970, 1, 1), date_time_ymd(1970, 4, 1));
            params.self_signed(key).unwrap().pem()
        };
        let [key, other] = [(); 2].map(|()| KeyPair::generate().unwrap());
        let certificates = Certificates::new("app.clinic.example");
        let is_due = |day: u64| certificates.is_ending(3, UnixMillis(day * 86_400_000));
        assert!(is_due(0));
        certificates.install((issue("app.clinic.example", &key) + &key.serialize_pem()).as_bytes()).unwrap();
        for (pem, error) in [
            (issue("ward.clinic.example", &key) + &key.serialize_pem(), "does not cover"),
            (issue("app.clinic.example", &key) + &other.serialize_pem(), "another certificate"),
            (issue("app.clinic.example", &key), "no unencrypted private key"),
        ] {
            assert!(certificates.install(pem.as_bytes()).unwrap_err().to_string().contains(error), "{error}");
        }
        assert_eq!([59, 60].map(is_due), [false, true]);
    }
}
