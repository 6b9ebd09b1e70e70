//! The `[portal]` section of the configuration file.

use std::{fmt, net::SocketAddr, path::PathBuf};

use axum::http::{Uri, uri::Authority};
use gateway_model::{exit, settings::address};
use host::exit::ExitError;
use rustls::pki_types::ServerName;
use serde::Deserialize;

/// The portal's default port.
pub const PORT: u16 = 443;
/// The push services of Chrome, Chromium, Safari, Firefox and Edge.
const PUSH_SERVICES: [&str; 5] = [
    "https://fcm.googleapis.com",
    "https://jmt17.google.com",
    "https://*.push.apple.com",
    "https://updates.push.services.mozilla.com",
    "https://*.notify.windows.com",
];
const MAX_ENDPOINT_BYTES: usize = 2_048;

/// The `[portal]` section.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct PortalSettings {
    /// The address to listen on, such as `"0.0.0.0:443"`. The flag `--portal` overrides it. Default: no portal.
    #[serde(deserialize_with = "address::<_, PORT>")]
    pub listen: Option<SocketAddr>,
    /// The URL that phones use, such as `"https://app.clinic.example"`. Changing it unpairs every phone. Required unless
    /// the portal is only tried on this machine.
    pub(crate) url: Option<Origin>,
    /// A PEM file with your own certificate for `url`, followed by any intermediate certificates. It is read again
    /// every minute. Default: a certificate from the ACME server.
    certificate: Option<PathBuf>,
    /// A PEM file with the unencrypted private key of `certificate`.
    certificate_key: Option<PathBuf>,
    /// The directory URL of an ACME server. Using it accepts its terms of service. Default: Let's Encrypt.
    pub(crate) acme_directory: Option<String>,
    /// A PEM file with the CA certificates of the ACME server and the push services. Default: the system's.
    pub(crate) ca: Option<PathBuf>,
    /// An HTTP proxy for requests to those servers, such as `"http://proxy.clinic.example:3128"`. Default: none.
    pub(crate) proxy: Option<String>,
    /// The origins to which push messages may be sent; `*.` matches any subdomain. Default: the services of Apple,
    /// Google, Microsoft and Mozilla.
    push_services: Option<Vec<String>>,
    /// The emergency number that the app offers beside the clinic's. Default: `"112"`.
    emergency_number: Option<String>,
}

/// How phones' connections are protected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Security {
    /// Plain HTTP, for a browser on this machine.
    Plain,
    /// Plain HTTP, for a reverse proxy on this machine.
    Proxy,
    /// The paths of a certificate chain and its key.
    Files([PathBuf; 2]),
    #[cfg(feature = "outbound")]
    Acme,
}

impl PortalSettings {
    /// The file paths in this section.
    pub fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        self.certificate.iter_mut().chain(&mut self.certificate_key).chain(&mut self.ca)
    }

    /// Checks the combination of keys, without reading any file.
    ///
    /// # Errors
    /// If a key is invalid, or lacks another one that it needs.
    pub fn validate(&self, require_post_quantum: bool) -> Result<(), ExitError> {
        self.plan(require_post_quantum).map(drop)
    }

    pub(crate) fn plan(
        &self,
        require_post_quantum: bool,
    ) -> Result<Option<(SocketAddr, Security)>, ExitError> {
        let Some(listen) = self.listen else { return Ok(None) };
        let wrong = |why: &str| Err(exit::configuration(format!("[portal]: {why}")));
        let is_local = listen.ip().is_loopback() && self.acme_directory.is_none();
        let security = match (&self.url, &self.certificate, &self.certificate_key) {
            (None, None, None) if is_local => Security::Plain,
            (None, ..) => {
                return wrong(
                    "phones need a host name with a trusted certificate; set url = \"https://HOST\" in the configuration file, or try the portal on this machine with --portal 127.0.0.1:0",
                );
            }
            (Some(_), Some(chain), Some(key)) => Security::Files([chain.clone(), key.clone()]),
            (Some(_), None, None) if is_local && require_post_quantum => {
                return wrong(
                    "require_post_quantum cannot be enforced behind a reverse proxy; let the portal serve HTTPS itself",
                );
            }
            (Some(_), None, None) if is_local => Security::Proxy,
            #[cfg(feature = "outbound")]
            (Some(_), None, None) => Security::Acme,
            _ => return wrong("set both certificate and certificate_key"),
        };
        let is_valid = |service: &String| {
            let is_loopback = |rest: &str| rest.parse::<SocketAddr>().is_ok_and(|it| it.ip().is_loopback());
            service.strip_prefix("http://").is_some_and(is_loopback)
                || Origin::try_from(service.replacen("//*.", "//", 1))
                    .is_ok_and(|origin| service.ends_with(&origin.authority))
        };
        if !self.push_services.iter().flatten().all(is_valid) {
            return wrong(
                "each of push_services must be https://HOST or https://*.DOMAIN, in lower case and without a path",
            );
        }
        let is_number = |text: &String| {
            (2..=20).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'+')
        };
        if !self.emergency_number.iter().all(is_number) {
            return wrong("emergency_number must be a telephone number, such as \"112\" or \"911\"");
        }
        Ok(Some((listen, security)))
    }

    pub(crate) fn emergency_number(&self) -> &str {
        self.emergency_number.as_deref().unwrap_or("112")
    }

    pub(crate) fn push_services(&self) -> PushServices {
        PushServices(self.push_services.clone().unwrap_or_else(|| PUSH_SERVICES.map(Into::into).into()))
    }
}

/// The origins to which push messages may be sent. Patients supply the endpoints, so without this list they could make
/// the gateway send requests into the clinic's network.
#[derive(Debug, Clone)]
pub(crate) struct PushServices(Vec<String>);

impl PushServices {
    /// Returns the allowed service that an endpoint belongs to, and the endpoint's origin.
    pub(crate) fn find(&self, endpoint: &str) -> Option<(&str, String)> {
        let uri: Uri = endpoint.parse().ok().filter(|_| endpoint.len() <= MAX_ENDPOINT_BYTES)?;
        // A narrow alphabet leaves nothing that another URL parser could read differently.
        let is_plain =
            |text: &&str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-:".contains(&byte));
        let origin = format!("{}://{}", uri.scheme_str()?, Some(uri.authority()?.as_str()).filter(is_plain)?);
        let matches = |service: &&String| match service.split_once('*') {
            Some((scheme, domain)) => origin
                .strip_prefix(scheme)
                .and_then(|rest| rest.strip_suffix(domain))
                .is_some_and(|sub| !sub.is_empty() && !sub.contains(':')),
            None => **service == origin,
        };
        let service = self.0.iter().find(matches)?;
        Some((service, origin))
    }
}

/// An origin, normalised as browsers send it.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Origin {
    is_https: bool,
    pub(crate) host: String,
    /// The host, with the port unless it is the scheme's default.
    pub(crate) authority: String,
}

impl Origin {
    pub(crate) fn of_loopback(address: SocketAddr) -> Self {
        let authority = address.to_string();
        let authority = authority.strip_suffix(":80").unwrap_or(&authority).to_owned();
        Self { is_https: false, host: address.ip().to_string(), authority }
    }
}

impl TryFrom<String> for Origin {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let parsed = text.to_ascii_lowercase().strip_prefix("https://").and_then(|rest| {
            let authority: Authority = rest.trim_end_matches('/').trim_end_matches(":443").parse().ok()?;
            let port = authority.port_u16().map(|port| format!(":{port}")).unwrap_or_default();
            let host = authority.host().to_owned();
            (authority.as_str() == host.clone() + &port && ServerName::try_from(host.as_str()).is_ok())
                .then(|| Self { is_https: true, host, authority: authority.to_string() })
        });
        parsed.ok_or("url must be https://HOST or https://HOST:PORT, without a path")
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", if self.is_https { "https" } else { "http" }, self.authority)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn push_endpoints_must_belong_to_a_listed_service() {
        let services = PortalSettings::default().push_services();
        let origin = |endpoint: &str| services.find(endpoint).map(|(_, origin)| origin);
        assert_eq!(origin("https://web.push.apple.com/QG-x").unwrap(), "https://web.push.apple.com");
        assert!(origin("https://wns2-db5p.notify.windows.com/w/?token=a%2bb").is_some());
        assert!(origin("https://fcm.googleapis.com/fcm/send/a:b").is_some());
        for endpoint in [
            "http://fcm.googleapis.com/a",
            "https://fcm.googleapis.com:8443/a",
            "https://fcm.googleapis.com@clinic.example/a",
            "https://user@fcm.googleapis.com/a",
            "https://fcm.googleapis.com.clinic.example/a",
            "https://clinic.example\\.push.apple.com/a",
            "https://clinic.example#.push.apple.com",
            "https://clinic.example:1.push.apple.com/a",
            "https://notpush.apple.com/a",
            "https://.push.apple.com/a",
            "https://127.0.0.1/a",
            "/a",
            &format!("https://fcm.googleapis.com/{}", "a".repeat(MAX_ENDPOINT_BYTES)),
        ] {
            assert_eq!(origin(endpoint), None, "{endpoint}");
        }
    }

    #[test]
    fn plain_http_is_served_only_on_loopback() {
        let plan = |text: &str, post_quantum| {
            let settings: PortalSettings = toml::from_str(text).map_err(|error| error.to_string())?;
            settings.plan(post_quantum).map(|plan| plan.map(|plan| plan.1)).map_err(|error| error.to_string())
        };
        let (local, url) = ("listen = '127.0.0.1:0'\n", "url = 'https://App.clinic.example:443/'\n");
        assert_eq!(plan(url, false), Ok(None));
        assert_eq!(plan(local, true), Ok(Some(Security::Plain)));
        assert_eq!(plan(&format!("{local}{url}"), false), Ok(Some(Security::Proxy)));
        #[cfg(feature = "outbound")]
        assert_eq!(plan(&format!("listen = '0.0.0.0'\n{url}"), false), Ok(Some(Security::Acme)));
        for (text, error) in [
            ("listen = '0.0.0.0'".into(), "set url"),
            (format!("{local}{url}"), "require_post_quantum"),
            (format!("{local}{url}certificate = 'a'"), "certificate_key"),
            (format!("{local}url = 'https://clinic.example/app'"), "without a path"),
            (format!("{local}push_services = ['http://clinic.example']"), "push_services"),
            (format!("{local}push_services = ['https://*']"), "push_services"),
            (format!("{local}emergency_number = 'call'"), "emergency_number"),
        ] {
            assert!(plan(&text, true).unwrap_err().contains(error), "{text}");
        }
    }
}
