//! The `[https]` section of the configuration file, and the handling of requests from a reverse proxy.

use std::{net::IpAddr, path::PathBuf};

use axum::http::{HeaderValue, Request, Uri, header::HOST, uri::Authority};
use gateway_model::exit;
use host::exit::ExitError;
use ipnet::IpNet;
use rustls::pki_types::ServerName;
use serde::Deserialize;

const FORWARDED_FOR: &str = "x-forwarded-for";

/// The `[https]` section.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HttpsSettings {
    /// The URL that browsers use, such as `"https://ward.clinic.example"`. It may have a port, but no path.
    pub(crate) public_url: Option<PublicUrl>,
    /// A PEM file with your own certificate for `public_url`, followed by any intermediate certificates. It is read
    /// again every minute. Default: a certificate from the gateway's CA.
    pub(crate) certificate: Option<PathBuf>,
    /// A PEM file with the unencrypted private key of `certificate`.
    pub(crate) certificate_key: Option<PathBuf>,
    /// The addresses or networks of reverse proxies whose `X-Forwarded-For` header is trusted, such as
    /// `["127.0.0.1", "10.0.8.0/24"]`. Default: none.
    trusted_proxies: Vec<Network>,
}

impl HttpsSettings {
    /// The file paths in this section.
    pub fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        self.certificate.iter_mut().chain(&mut self.certificate_key)
    }

    /// Checks the combination of keys. Files are not read, because an unusable certificate must not stop monitoring.
    ///
    /// # Errors
    /// If a key lacks another one that it needs.
    pub fn validate(&self) -> Result<(), ExitError> {
        match (&self.certificate, &self.certificate_key, &self.public_url) {
            (None, None, _) | (Some(_), Some(_), Some(_)) => Ok(()),
            _ => Err(exit::configuration(
                "[https]: to use your own certificate, set certificate, certificate_key and public_url",
            )),
        }
    }

    pub(crate) fn is_proxy(&self, address: IpAddr) -> bool {
        self.trusted_proxies.iter().any(|network| network.0.contains(&address.to_canonical()))
    }

    /// Returns the address of the client behind `peer`. If a trusted proxy forwarded the request, this also restores
    /// the public host name, which origin checks and FHIR links depend on.
    pub(crate) fn resolve_client<B>(&self, request: &mut Request<B>, peer: IpAddr) -> IpAddr {
        if !self.is_proxy(peer) || !request.headers().contains_key(FORWARDED_FOR) {
            return peer;
        }
        if let Some(url) = &self.public_url
            && let Ok(host) = HeaderValue::from_str(&url.authority)
        {
            request.headers_mut().insert(HOST, host);
            // HTTP/2 carries the host in the URI, where it would take precedence.
            *request.uri_mut() = request.uri().path_and_query().cloned().map(Uri::from).unwrap_or_default();
        }
        // Each proxy appends its own peer, so entries to the left of the first untrusted address may be forged.
        let lines = request.headers().get_all(FORWARDED_FOR).into_iter();
        let hops = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b',')).rev();
        let mut hops = hops.map_while(|hop| std::str::from_utf8(hop).ok()?.trim().parse::<IpAddr>().ok());
        let mut client = peer;
        while self.is_proxy(client)
            && let Some(hop) = hops.next()
        {
            client = hop;
        }
        client
    }
}

/// An HTTPS origin, normalised as browsers send it.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct PublicUrl {
    pub(crate) host: String,
    /// The host, with the port unless it is 443.
    pub(crate) authority: String,
}

impl TryFrom<String> for PublicUrl {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let text = text.to_ascii_lowercase();
        let parsed = text.strip_prefix("https://").and_then(|rest| {
            let authority: Authority = rest.trim_end_matches('/').trim_end_matches(":443").parse().ok()?;
            let host = authority.host().trim_matches(['[', ']']);
            let port = authority.port_u16().map(|port| format!(":{port}")).unwrap_or_default();
            let is_plain = authority.as_str() == format!("{}{port}", authority.host());
            (is_plain && ServerName::try_from(host).is_ok())
                .then(|| Self { host: host.to_owned(), authority: authority.to_string() })
        });
        parsed.ok_or("public_url must be https://HOST or https://HOST:PORT, without a path")
    }
}

#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
struct Network(IpNet);

impl TryFrom<String> for Network {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        match text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)) {
            Ok(network) if network.prefix_len() > 0 => Ok(Self(network)),
            Ok(_) => {
                Err("trusted_proxies must not cover all addresses, or any client could forge its address")
            }
            Err(_) => {
                Err("trusted_proxies must list addresses or networks, such as 127.0.0.1 or 10.0.8.0/24")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::guard::host_of;

    #[test]
    fn only_trusted_proxies_can_name_the_client() {
        let settings = json!({ "public_url": "https://Ward.example:443/", "trusted_proxies": ["127.0.0.1", "10.0.8.0/24"] });
        let settings: HttpsSettings = from_value(settings).unwrap();
        let cases: [(&str, &[&str], &str, &str); 7] = [
            ("192.0.2.1", &["192.0.2.2"], "192.0.2.1", "localhost"),
            ("127.0.0.1", &[], "127.0.0.1", "localhost"),
            ("::ffff:127.0.0.1", &["2001:db8::2"], "2001:db8::2", "ward.example"),
            ("127.0.0.1", &["192.0.2.9, 192.0.2.2, 10.0.8.4"], "192.0.2.2", "ward.example"),
            ("127.0.0.1", &["192.0.2.9", "192.0.2.2"], "192.0.2.2", "ward.example"),
            ("127.0.0.1", &["ü, 192.0.2.2"], "192.0.2.2", "ward.example"),
            ("127.0.0.1", &["192.0.2.9, unknown"], "127.0.0.1", "ward.example"),
        ];
        for (peer, lines, client, host) in cases {
            let request = Request::get("https://localhost/fhir?_count=1");
            let request =
                lines.iter().fold(request, |request, line| request.header(FORWARDED_FOR, line.as_bytes()));
            let mut request = request.body(()).unwrap();
            assert_eq!(settings.resolve_client(&mut request, peer.parse().unwrap()).to_string(), client);
            assert_eq!(host_of(request.uri(), request.headers()), host);
            assert_eq!(request.uri().query(), Some("_count=1"));
        }
    }

    #[test]
    fn invalid_settings_are_rejected() {
        let is_valid = |section| from_value::<HttpsSettings>(section).is_ok_and(|it| it.validate().is_ok());
        assert!(is_valid(json!({ "public_url": "https://[2001:db8::7]:8443" })));
        for url in
            ["ward", "http://ward", "https://", "https://ward/a", "https://a@ward", "https://ward:70000"]
        {
            assert!(!is_valid(json!({ "public_url": url })), "{url}");
        }
        for proxy in ["nginx", "0.0.0.0/0", "10.0.0.0/33"] {
            assert!(!is_valid(json!({ "trusted_proxies": [proxy] })), "{proxy}");
        }
        assert!(!is_valid(json!({ "public_url": "https://ward", "certificate": "ward.crt" })));
    }
}
