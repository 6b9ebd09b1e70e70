//! MQTT broker addresses and credentials, as configured and after validation.

use std::{
    fmt,
    num::NonZeroU16,
    path::{Path, PathBuf},
    sync::Arc,
};

use host::file;
use rustls::{
    ClientConfig, RootCertStore,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
    version::{TLS12, TLS13},
};
use zeroize::Zeroizing;

/// The maximum size of a certificate file in bytes, several times that of a system's CA bundle.
const MAX_PEM: usize = 1 << 20;
/// MQTT's maximum length for a user name or password, in bytes.
const MAX_TEXT: usize = 65_535;

/// The unvalidated settings for connecting to a broker.
#[derive(Debug, Clone, Default)]
pub struct BrokerSettings {
    /// The broker's URL: `mqtts://HOST[:PORT]` or `mqtt://HOST[:PORT]`.
    pub broker: String,
    /// The CA certificate file for verifying the broker. `None` uses the system's CA certificates.
    pub ca: Option<PathBuf>,
    pub user: Option<String>,
    pub password_file: Option<PathBuf>,
    /// The client certificate file.
    pub certificate: Option<PathBuf>,
    pub certificate_key: Option<PathBuf>,
}

/// A broker's validated address and loaded credentials.
pub struct BrokerAccess {
    /// The broker's URL, normalised to lower case with an explicit port.
    pub url: String,
    pub(crate) host: ServerName<'static>,
    pub(crate) port: u16,
    pub(crate) tls: Option<Arc<ClientConfig>>,
    pub(crate) user: Option<String>,
    pub password: Option<Zeroizing<String>>,
}

impl fmt::Debug for BrokerAccess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Access({}, secrets hidden)", self.url)
    }
}

impl BrokerAccess {
    /// Whether the connection to the broker is made without TLS.
    #[must_use]
    pub const fn is_plain(&self) -> bool {
        self.tls.is_none()
    }
}

impl BrokerSettings {
    /// Validates the settings and reads the current certificate and password files.
    ///
    /// # Errors
    /// Returns a message that names the setting to fix.
    pub fn read(&self) -> Result<BrokerAccess, String> {
        let Url { whole, is_plain, host, port } = Url::parse(&self.broker)
            .ok_or("broker must be a URL like \"mqtts://broker.clinic:8883\" or \"mqtt://127.0.0.1:1883\"")?;
        let is_no_name = |user: &String| user.len() > MAX_TEXT || user.contains(char::is_control);
        let mistakes = [
            (
                is_plain && (self.ca.is_some() || self.certificate.is_some()),
                "the ca and certificate settings have no effect over mqtt://; use mqtts:// or remove them",
            ),
            (
                self.certificate.is_some() != self.certificate_key.is_some(),
                "certificate and certificate_key must be used together; set both",
            ),
            (
                self.password_file.is_some() && self.user.is_none(),
                "password_file is set but user is not; set user as well",
            ),
            (
                self.user.as_ref().is_some_and(is_no_name),
                "user must have at most 65535 bytes and no line breaks or control characters",
            ),
        ];
        if let Some((_, remedy)) = mistakes.into_iter().find(|(is_made, _)| *is_made) {
            return Err(remedy.into());
        }
        Ok(BrokerAccess {
            url: whole,
            host,
            port,
            password: self.password_file.as_deref().map(password).transpose()?,
            tls: if is_plain { None } else { Some(Arc::new(self.tls()?)) },
            user: self.user.clone(),
        })
    }

    /// Builds the TLS configuration from the CA and client certificate settings.
    ///
    /// # Errors
    /// Returns a message that names the setting to fix.
    pub fn tls(&self) -> Result<ClientConfig, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(match &self.ca {
            Some(path) => certificates("ca", path)?,
            None => rustls_native_certs::load_native_certs().certs,
        });
        if roots.is_empty() {
            return Err("no trusted CA certificates found; set ca to the broker's CA certificate".into());
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_protocol_versions(&[&TLS13, &TLS12])
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots);
        let Some((chain, path)) = self.certificate.as_ref().zip(self.certificate_key.as_ref()) else {
            return Ok(builder.with_no_client_auth());
        };
        let key = PrivateKeyDer::from_pem_slice(read("certificate_key", path, MAX_PEM)?.as_bytes()).map_err(
            |_| {
                format!(
                    "certificate_key: {} must be a private key in PEM, without a passphrase",
                    path.display()
                )
            },
        )?;
        builder.with_client_auth_cert(certificates("certificate", chain)?, key).map_err(|error| {
            format!("certificate must be X.509 version 3, and certificate_key must match it ({error})")
        })
    }
}

struct Url {
    whole: String,
    is_plain: bool,
    host: ServerName<'static>,
    port: u16,
}

impl Url {
    fn parse(typed: &str) -> Option<Self> {
        let typed = typed.trim().trim_end_matches('/').to_ascii_lowercase();
        let (scheme, rest) = typed.split_once("://")?;
        let (is_plain, usual) = match scheme {
            "mqtt" => (true, 1883),
            "mqtts" => (false, 8883),
            _ => return None,
        };
        let (host, port) = match rest.rsplit_once(':').filter(|_| !rest.ends_with(']')) {
            Some((host, port)) => (host, port.parse::<NonZeroU16>().ok()?.get()),
            None => (rest, usual),
        };
        let bare = match host.strip_prefix('[') {
            Some(inside) => inside.strip_suffix(']')?,
            None if host.contains(':') => return None,
            None => host,
        };
        Some(Self {
            whole: format!("{scheme}://{host}:{port}"),
            is_plain,
            host: bare.to_owned().try_into().ok()?,
            port,
        })
    }
}

fn read(setting: &str, path: &Path, limit: usize) -> Result<Zeroizing<String>, String> {
    file::read_text(path, limit)
        .map(Zeroizing::new)
        .map_err(|error| format!("{setting}: {}: {error}", path.display()))
}

fn password(path: &Path) -> Result<Zeroizing<String>, String> {
    let text = read("password_file", path, MAX_TEXT)?;
    let line = text.trim_end_matches(['\r', '\n']);
    if line.is_empty() || line.contains('\n') {
        return Err(format!("password_file: {} must have one line, the password", path.display()));
    }
    Ok(Zeroizing::new(line.to_owned()))
}

fn certificates(setting: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = read(setting, path, MAX_PEM)?;
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    all.ok().filter(|all| !all.is_empty()).ok_or_else(|| {
        format!("{setting}: {} must be a certificate in PEM (-----BEGIN CERTIFICATE-----)", path.display())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_urls_are_validated_and_normalised() {
        for (typed, means) in [
            ("MQTTS://Broker.Clinic/", "mqtts://broker.clinic:8883"),
            ("mqtt://[::1]", "mqtt://[::1]:1883"),
            ("mqtt://[::1]:7", "mqtt://[::1]:7"),
        ] {
            assert_eq!(Url::parse(typed).unwrap().whole, means);
        }
        for bad in
            ["", "broker", "ws://a", "mqtt://", "mqtt://a:0", "mqtt://a/b", "mqtt://::1:7", "mqtt://[::1"]
        {
            assert!(Url::parse(bad).is_none(), "{bad}");
        }
    }
}
