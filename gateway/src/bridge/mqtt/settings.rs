//! `[[mqtt]]` of the settings file, and the broker that it names once it is checked and its files are read.

use std::{
    fmt,
    num::NonZeroU16,
    path::{Path, PathBuf},
    sync::Arc,
};

use host::{
    exit::{Exit, Stop},
    file,
};
use rustls::{
    ClientConfig, RootCertStore,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
    version::TLS13,
};
use serde::{Deserialize, Deserializer, Serialize, de::IgnoredAny};
use zeroize::Zeroizing;

/// Longest file of certificates, in bytes: several times a system's whole bundle.
const MAX_PEM: usize = 1 << 20;
/// Longest user or password, in bytes: what MQTT can carry.
const MAX_TEXT: usize = 65_535;

/// `[[mqtt]]`. Files lie beside the settings file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MqttSettings {
    broker: String,
    topics: Topics,
    #[serde(default)]
    allow_plain: bool,
    ca: Option<PathBuf>,
    user: Option<String>,
    password_file: Option<PathBuf>,
    /// Known only to be refused with what to do instead.
    #[serde(default, rename = "password", deserialize_with = "is_there", skip_serializing)]
    has_password: bool,
    certificate: Option<PathBuf>,
    certificate_key: Option<PathBuf>,
    double_slash: Option<bool>,
    addresses: Option<bool>,
}

fn is_there<'de, D: Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    IgnoredAny::deserialize(from).map(|_| true)
}

/// Which tree a broker gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Topics {
    Pico,
    Ward,
    HomeAssistant,
}

impl Topics {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Pico => "pico",
            Self::Ward => "ward",
            Self::HomeAssistant => "home-assistant",
        }
    }
}

/// A broker, how to get in, and what it gets.
pub(crate) struct Broker {
    /// In small letters and with its port, however it was written.
    pub(super) url: String,
    pub(super) host: ServerName<'static>,
    pub(super) port: u16,
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) user: Option<String>,
    pub(super) password: Option<Zeroizing<String>>,
    pub(super) topics: Topics,
    pub(super) double_slash: bool,
    pub(super) addresses: bool,
}

impl fmt::Debug for Broker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Broker({}, secrets hidden)", self.url)
    }
}

impl Broker {
    /// All of a settings file. None is called yet.
    pub(crate) fn all(settings: &[MqttSettings]) -> Result<Vec<Self>, Stop> {
        let mut all: Vec<Self> = Vec::new();
        for (number, settings) in (1..).zip(settings) {
            let wrong =
                |why: &str| Stop::new(Exit::Configuration, format!("[[mqtt]] number {number}: {why}"));
            let broker = settings.check().map_err(|why| wrong(&why))?;
            if all.iter().any(|other| other.url == broker.url && other.topics == broker.topics) {
                return Err(wrong("an earlier one has the same broker and topics; leave one out"));
            }
            all.push(broker);
        }
        Ok(all)
    }
}

impl MqttSettings {
    /// The files that it names.
    pub(crate) fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        [&mut self.ca, &mut self.password_file, &mut self.certificate, &mut self.certificate_key]
            .into_iter()
            .flatten()
    }

    fn check(&self) -> Result<Broker, String> {
        if self.has_password || self.broker.contains('@') {
            return Err(
                "no password belongs in this file; set user, and password_file to a file that has it".into(),
            );
        }
        let Url { whole, is_plain, host, port } = Url::parse(&self.broker)
            .ok_or("broker is written like \"mqtts://broker.clinic:8883\" or \"mqtt://127.0.0.1:1883\"")?;
        let is_no_name = |user: &String| user.len() > MAX_TEXT || user.contains(char::is_control);
        let mistakes = [
            (
                is_plain && !self.allow_plain,
                "over mqtt:// everybody on the way reads the vitals; write mqtts://, or set allow_plain = true",
            ),
            (
                is_plain && (self.ca.is_some() || self.certificate.is_some()),
                "ca and certificate protect nothing over mqtt://; write mqtts://, or leave them out",
            ),
            (
                self.certificate.is_some() != self.certificate_key.is_some(),
                "certificate and certificate_key go together; set both",
            ),
            (self.password_file.is_some() && self.user.is_none(), "password_file needs a user; set it"),
            (self.user.as_ref().is_some_and(is_no_name), "user is a name on one line"),
            (
                self.topics != Topics::Pico && self.double_slash.or(self.addresses).is_some(),
                "double_slash and addresses are for topics = \"pico\"; leave them out",
            ),
        ];
        if let Some((_, mend)) = mistakes.into_iter().find(|(is_made, _)| *is_made) {
            return Err(mend.into());
        }
        Ok(Broker {
            url: whole,
            host,
            port,
            password: self.password_file.as_deref().map(password).transpose()?,
            tls: if is_plain { None } else { Some(Arc::new(self.tls()?)) },
            user: self.user.clone(),
            topics: self.topics,
            double_slash: self.double_slash.unwrap_or(false),
            addresses: self.addresses.unwrap_or(true),
        })
    }

    fn tls(&self) -> Result<ClientConfig, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(match &self.ca {
            Some(path) => certificates("ca", path)?,
            None => rustls_native_certs::load_native_certs().certs,
        });
        if roots.is_empty() {
            return Err("no authority is known; set ca to the certificate of who signed the broker's".into());
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_protocol_versions(&[&TLS13])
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
            format!("certificate must be X.509 version 3, and certificate_key its key ({error})")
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
    fn a_broker_is_the_same_however_it_is_written() {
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
