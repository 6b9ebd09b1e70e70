//! The `[hl7]` configuration section.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use gateway_ward::hl7_monitors::Peer;
use hl7::CodeMap;
use host::command_line::parse_duration;
use ipnet::IpNet;
use jiff::tz::TimeZone;
use protocol::cadence::Cadence;
use rustls::{
    RootCertStore, ServerConfig,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::WebPkiClientVerifier,
};
use serde::Deserialize;
use tokio_rustls::TlsAcceptor;

/// The port that IANA has registered for HL7.
const PORT: u16 = 2575;
const MAX_CONNECTIONS: usize = 2_000;

/// The `[hl7]` section, which configures the port for bedside monitors.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Hl7Settings {
    /// Listen address for HL7 monitors, such as `"192.168.1.20:2575"`. The port is off if unset.
    #[serde(deserialize_with = "gateway_model::settings::address::<_, PORT>")]
    pub listen: Option<SocketAddr>,
    /// The gateway's certificate chain in PEM, for peers that have a `ca`.
    certificate: Option<PathBuf>,
    /// The private key of `certificate`, in PEM.
    certificate_key: Option<PathBuf>,
    /// The systems that may connect, as `[[hl7.peer]]` sections.
    peer: Vec<PeerSettings>,
}

/// An `[[hl7.peer]]` section: a monitor, a network of monitors, or a server that sends for many.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct PeerSettings {
    /// A name for the peer. After changing it, assign the peer's monitors again.
    name: String,
    /// The peer's IP address or network, such as `"10.0.4.17"` or `"10.0.4.0/24"`.
    address: String,
    /// The time between a monitor's messages, from `"1s"` to `"5m"`. Default: `"1m"`.
    interval: Option<String>,
    /// The time zone of times without an offset, such as `"Europe/Berlin"`. Default: the gateway's.
    zone: Option<String>,
    /// Use the peer's times without correcting its clock, so that delayed values keep their age. Default: `false`.
    #[serde(default)]
    trust_clock: bool,
    /// The peer's devices take spot checks, so their silence raises no `no data` alarm. Default: `false`.
    #[serde(default)]
    spot_checks: bool,
    /// Requires mutual TLS, with a client certificate that this CA has signed (PEM).
    ca: Option<PathBuf>,
    /// The peer's own observation ids with their MDC codes, and with their units if the peer omits them, such as
    /// `{ HR = 147842, NIBP_S = "150021,mmHg" }`. `"other"` declares that an id is not a vital sign.
    #[serde(default)]
    codes: BTreeMap<String, CodeSetting>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(untagged, expecting = "an MDC code, such as 150021 or \"150021,mmHg\"")]
enum CodeSetting {
    Number(u32),
    Text(String),
}

/// A validated peer.
pub(super) struct Allowed {
    pub(super) network: IpNet,
    pub(super) peer: Arc<Peer>,
    pub(super) zone: TimeZone,
    pub(super) codes: CodeMap,
    pub(super) tls: Option<TlsAcceptor>,
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let read = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    read.ok()
        .filter(|all| !all.is_empty())
        .ok_or_else(|| format!("{} is missing or has no PEM certificate", path.display()))
}

impl Hl7Settings {
    /// The file paths in this section.
    pub fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let authorities = self.peer.iter_mut().flat_map(|peer| &mut peer.ca);
        self.certificate.iter_mut().chain(&mut self.certificate_key).chain(authorities)
    }

    /// How many monitors may connect at once, leaving half of the file descriptors for other uses.
    pub fn connection_limit(&self, descriptors: usize) -> usize {
        self.listen.map_or(0, |_| MAX_CONNECTIONS.min(descriptors / 2))
    }

    /// Validates the peers, and returns the narrowest network first.
    pub(super) fn peers(&self) -> Result<Vec<Allowed>, String> {
        if self.listen.is_some() == self.peer.is_empty() {
            return Err("set listen, and add an [[hl7.peer]] section for each system that may connect".into());
        }
        let validate =
            |peer: &PeerSettings| self.validate(peer).map_err(|why| format!("peer {:?}: {why}", peer.name));
        let mut all = self.peer.iter().map(validate).collect::<Result<Vec<_>, _>>()?;
        all.sort_by_key(|one| (std::cmp::Reverse(one.network.prefix_len()), one.network));
        match all.array_windows().find(|[one, next]| one.network == next.network) {
            Some([twice, _]) => Err(format!("two peers have the address {}", twice.network)),
            None => Ok(all),
        }
    }

    fn validate(&self, peer: &PeerSettings) -> Result<Allowed, String> {
        let PeerSettings { name, address, interval, zone, trust_clock, spot_checks, ca, codes } = peer;
        let network = address.parse().or_else(|_| address.parse::<IpAddr>().map(IpNet::from));
        let network =
            network.map_err(|_| "address must be an IP address or a network, such as 10.0.4.0/24")?;
        let interval = interval.as_deref().map_or(Ok(Duration::from_secs(60)), parse_duration).ok();
        let ms = interval.and_then(|interval| u32::try_from(interval.as_millis()).ok());
        let ms = ms.filter(|ms| (1_000..=300_000).contains(ms)).ok_or("interval must be \"1s\" to \"5m\"")?;
        let zone = zone.as_deref().map_or_else(|| Ok(TimeZone::system()), TimeZone::get);
        let zone = zone.map_err(|_| "zone must be a time zone, such as Europe/Berlin")?;
        let mapping = |(id, code): (&String, &CodeSetting)| {
            let text = match code {
                CodeSetting::Number(code) => code.to_string(),
                CodeSetting::Text(text) => text.clone(),
            };
            Ok((id.clone(), text.parse().map_err(|why| format!("{id} = {text}: {why}"))?))
        };
        let codes = codes.iter().map(mapping).collect::<Result<_, String>>()?;
        let tls = ca.as_deref().map(|ca| self.tls(ca)).transpose()?;
        let cadence = Cadence { sample_ms: ms, upload_ms: ms };
        let peer = Arc::new(Peer {
            name: name.clone(),
            cadence,
            is_authenticated: tls.is_some(),
            trusts_clock: *trust_clock,
            takes_spot_checks: *spot_checks,
        });
        Ok(Allowed { network: network.trunc(), peer, zone, codes, tls })
    }

    fn tls(&self, ca: &Path) -> Result<TlsAcceptor, String> {
        let own = self.certificate.as_deref().zip(self.certificate_key.as_deref());
        let (chain, key) = own.ok_or("ca needs certificate and certificate_key in [hl7]")?;
        let key = PrivateKeyDer::from_pem_file(key)
            .map_err(|_| format!("{} is missing or has no PEM key", key.display()))?;
        let (chain, mut roots, provider) =
            (certificates(chain)?, RootCertStore::empty(), Arc::new(aws_lc_rs::default_provider()));
        roots.add_parsable_certificates(certificates(ca)?);
        let verifier =
            WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider)).build();
        let verifier = verifier.map_err(|error| format!("ca: {error}"))?;
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_client_cert_verifier(verifier).with_single_cert(chain, key));
        Ok(Arc::new(config.map_err(|error| format!("certificate: {error}"))?).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_peers_are_refused_with_the_reason() {
        let peer = "[[peer]]\nname = 'icu'\naddress = '127.0.0.1'\n";
        for (text, expected) in [
            (String::new(), "add an [[hl7.peer]]"),
            (peer.replace("127.0.0.1", "monitor.example"), "address must be"),
            (format!("{peer}interval = '1h'"), "interval must be"),
            (format!("{peer}zone = 'Nowhere'"), "zone must be"),
            (format!("{peer}codes = {{ HR = 1 }}"), "HR = 1"),
            (format!("{peer}codes = {{ S = '150021,bar' }}"), "the unit is unknown"),
            (format!("{peer}ca = 'ca.pem'"), "ca needs certificate"),
            (peer.repeat(2), "two peers"),
        ] {
            let settings: Hl7Settings = toml::from_str(&format!("listen = '127.0.0.1:0'\n{text}")).unwrap();
            let why = settings.peers().err().unwrap();
            assert!(why.contains(expected), "{why}");
        }
    }
}
