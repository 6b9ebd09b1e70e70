//! Multicast DNS (mDNS, Zeroconf) service discovery: clients find a gateway whose address has changed, and gateways
//! find a device that is showing a pairing code. Responses are unauthenticated and only supply addresses to try; pinned
//! keys or the pairing code authenticate the peer.

use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use mdns_sd::{IfKind, ResolvedService, ServiceDaemon, ServiceEvent, ServiceInfo};
use protocol::{credential::ClientKind, id::GatewayId, pairing::code::Selector};
use rand_core::Rng;
use tokio::time::{Instant, timeout_at};

use crate::entropy::system_rng;

/// The mDNS service type that gateways advertise.
const SERVICE: &str = "_vitalward._tcp.local.";
/// The TXT record key that holds the gateway ID.
const ID: &str = "id";
/// Maximum number of discovered addresses to try, across all gateways.
const MAX_ADDRESSES: usize = 8;
const MAX_ADDRESSES_PER_GATEWAY: usize = 3;
/// How long a client waits for mDNS responses.
pub const SEARCH: Duration = Duration::from_secs(3);
/// Minimum interval between a client's mDNS searches.
pub const SEARCH_AGAIN: Duration = Duration::from_secs(20);
/// The environment variable that disables discovery: `VITALWARD_MDNS=off`.
const SETTING: &str = "VITALWARD_MDNS";

/// Keeps a gateway or device advertised over mDNS until dropped.
pub struct Announced(ServiceDaemon);

impl std::fmt::Debug for Announced {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Announced")
    }
}

impl Drop for Announced {
    fn drop(&mut self) {
        // Shutting down withdraws the advertisement, on a best-effort basis.
        self.0.shutdown().ok();
    }
}

/// Whether multicast DNS is enabled. `VITALWARD_MDNS=off` disables it.
#[must_use]
pub fn is_allowed() -> bool {
    std::env::var_os(SETTING).is_none_or(|value| !value.eq_ignore_ascii_case("off"))
}

/// Advertises a gateway's ports on the local network. Returns `None` and sends nothing if both are loopback-only or
/// mDNS is disabled.
///
/// # Errors
/// Returns a description of the mDNS failure.
pub fn announce(
    gateway: GatewayId,
    patients: SocketAddr,
    wearables: SocketAddr,
) -> Result<Option<Announced>, String> {
    let mut properties: Vec<(String, String)> =
        [(ClientKind::Patient, patients), (ClientKind::Wearable, wearables)]
            .into_iter()
            .filter(|(_, address)| !address.ip().is_loopback())
            .map(|(kind, address)| (kind.to_string(), address.port().to_string()))
            .collect();
    let port = properties.first().and_then(|(_, port)| port.parse().ok()).filter(|_| is_allowed());
    let Some(port) = port else { return Ok(None) };
    // Put the gateway ID in the TXT record, because mDNS renames an instance whose name conflicts.
    properties.push((ID.to_owned(), gateway.to_string()));
    let named = [patients, wearables].map(|address| address.ip());
    let named: BTreeSet<IpAddr> =
        named.into_iter().filter(|ip| !ip.is_unspecified() && !ip.is_loopback()).collect();
    let named: Vec<IpAddr> = named.into_iter().collect();
    let (name, host) = (gateway.to_string(), format!("vitalward-{gateway}.local."));
    let failed = |error: mdns_sd::Error| error.to_string();
    let service =
        ServiceInfo::new(SERVICE, &name, &host, &named[..], port, &properties[..]).map_err(failed)?;
    let service = if named.is_empty() { service.enable_addr_auto() } else { service };
    let daemon = ServiceDaemon::new().map_err(failed)?;
    let announced = Announced(daemon);
    announced.0.register(service).map_err(failed)?;
    Ok(Some(announced))
}

/// Searches, for at most `patience`, for gateway addresses that serve this kind of client. With `wanted`, returns only
/// that gateway's addresses, as soon as it responds.
pub async fn search(kind: ClientKind, wanted: Option<GatewayId>, patience: Duration) -> Vec<SocketAddr> {
    let mut found = Vec::new();
    if !is_allowed() {
        return found;
    }
    let Ok(daemon) = ServiceDaemon::new().map(Announced) else { return found };
    let Ok(answers) = daemon.0.browse(SERVICE) else { return found };
    let end = Instant::now() + patience;
    while let Ok(Ok(answer)) = timeout_at(end, answers.recv_async()).await {
        let ServiceEvent::ServiceResolved(service) = answer else { continue };
        let Some((gateway, addresses)) = gateway_addresses(&service, kind) else { continue };
        if wanted.is_none_or(|wanted| wanted == gateway) {
            for address in addresses {
                if found.len() < MAX_ADDRESSES && !found.contains(&address) {
                    found.push(address);
                }
            }
            // Stop only once a usable address is found: a gateway's addresses may arrive one by one, unusable ones
            // first.
            if (wanted.is_some() && !found.is_empty()) || found.len() == MAX_ADDRESSES {
                break;
            }
        }
    }
    found
}

/// Returns the mDNS subtype for devices whose pairing code starts with `selector`. A subtype makes only the matching
/// device respond, which matters because each responds at most once a second.
fn pairing_subtype(selector: Selector) -> String {
    format!("_{selector}._sub._vitalward-pair._tcp.local.").to_ascii_lowercase()
}

/// Starts an mDNS daemon, restricted to the loopback interface if `is_local`.
fn daemon(is_local: bool) -> Result<Announced, mdns_sd::Error> {
    let daemon = Announced(ServiceDaemon::new()?);
    if is_local {
        daemon.0.disable_interface(IfKind::All)?;
        daemon.0.enable_interface(IfKind::LoopbackV4)?;
    }
    Ok(daemon)
}

/// Advertises a device that is waiting to be paired, under the first group of its code. Returns `None` if mDNS is
/// disabled.
///
/// # Errors
/// Returns a description of the mDNS failure.
pub fn announce_device(selector: Selector, listen: SocketAddr) -> Result<Option<Announced>, String> {
    let announce = || {
        let name = format!("vitalward-{:016x}", system_rng().next_u64());
        let named = Vec::from_iter(Some(listen.ip()).filter(|ip| !ip.is_unspecified()));
        let mut service = ServiceInfo::new(
            &pairing_subtype(selector),
            &name,
            &format!("{name}.local."),
            &named[..],
            listen.port(),
            None,
        )?;
        // Skip the conflict probe, which takes a second: a random name will not collide.
        service.set_requires_probe(false);
        let daemon = daemon(listen.ip().is_loopback())?;
        daemon.0.register(if named.is_empty() { service.enable_addr_auto() } else { service })?;
        Ok(daemon)
    };
    is_allowed().then(announce).transpose().map_err(|error: mdns_sd::Error| error.to_string())
}

/// Finds a device whose pairing code starts with `selector`. Skips addresses in `tried`, because two codes may share a
/// prefix. With `is_local`, searches only this machine.
pub async fn find_device(selector: Selector, tried: &[SocketAddr], is_local: bool) -> Option<SocketAddr> {
    let daemon = is_allowed().then(|| daemon(is_local))?.ok()?;
    let answers = daemon.0.browse(&pairing_subtype(selector)).ok()?;
    let end = Instant::now() + SEARCH;
    while let Ok(Ok(answer)) = timeout_at(end, answers.recv_async()).await {
        let ServiceEvent::ServiceResolved(service) = answer else { continue };
        let addresses =
            service.get_addresses().iter().map(|ip| SocketAddr::new(ip.to_ip_addr(), service.get_port()));
        // Skip a device already tried at any of its addresses, because each attempt uses one of its limited code
        // guesses.
        let is_tried = addresses.clone().any(|address| tried.contains(&address));
        if is_tried {
            continue;
        }
        if let Some(address) = addresses.filter(|address| can_be_dialled(address.ip())).min() {
            return Some(address);
        }
    }
    None
}

/// Whether an IP address identifies a single host: not multicast, unspecified or IPv6 link-local.
#[must_use]
pub fn can_be_dialled(ip: IpAddr) -> bool {
    !ip.is_multicast() && !ip.is_unspecified() && !is_ipv6_link_local(ip)
}

/// Extracts from an mDNS response the gateway ID and its addresses for this kind of client.
fn gateway_addresses(service: &ResolvedService, kind: ClientKind) -> Option<(GatewayId, Vec<SocketAddr>)> {
    let gateway = service.get_property_val_str(ID)?.parse().ok()?;
    let port = service.get_property_val_str(&kind.to_string())?.parse().ok()?;
    // Sort IPv4 first, because more home networks can route it.
    let mut addresses: Vec<IpAddr> = service.get_addresses().iter().map(|ip| ip.to_ip_addr()).collect();
    addresses.retain(|ip| !ip.is_loopback() && can_be_dialled(*ip));
    addresses.sort_unstable();
    let addresses = addresses.into_iter().take(MAX_ADDRESSES_PER_GATEWAY).map(|ip| SocketAddr::new(ip, port));
    Some((gateway, addresses.collect()))
}

/// Whether this is an IPv6 link-local address, which is unusable without an interface name.
fn is_ipv6_link_local(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}

/// Whether a `HOST:PORT` is a loopback address, in which case there is no need to search the network for the gateway.
#[must_use]
pub fn is_this_machine(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let ip: Option<IpAddr> = host.trim_matches(['[', ']']).parse().ok();
    host.eq_ignore_ascii_case("localhost") || ip.is_some_and(|ip| ip.is_loopback())
}

/// Returns the address at which other machines can reach a local listener, or `None` if it is loopback-only.
#[must_use]
pub fn reached_at(listen: SocketAddr) -> Option<SocketAddr> {
    if !listen.ip().is_unspecified() {
        return Some(listen).filter(|listen| !listen.ip().is_loopback());
    }
    let first = addresses().into_iter().find(|ip| ip.is_ipv4() || listen.is_ipv6())?;
    Some(SocketAddr::new(first, listen.port()))
}

/// Returns this machine's network addresses, IPv4 first. Sorting by interface index puts physical interfaces before
/// containers and tunnels.
#[must_use]
pub fn addresses() -> Vec<IpAddr> {
    let mut cards = if_addrs::get_if_addrs().unwrap_or_default();
    cards.retain(|card| !card.ip().is_loopback() && !is_ipv6_link_local(card.ip()));
    cards.sort_by_key(|card| (card.ip().is_ipv6(), card.index));
    cards.into_iter().map(|card| card.ip()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(address: &str) -> SocketAddr {
        address.parse().unwrap()
    }

    #[test]
    fn loopback_gateway_is_not_advertised() {
        let gateway = GatewayId::from_random([7; 16]);
        assert!(announce(gateway, at("127.0.0.1:7300"), at("[::1]:7301")).unwrap().is_none());
        assert_eq!(reached_at(at("127.0.0.1:7300")), None);
        assert_eq!(reached_at(at("192.0.2.7:7300")), Some(at("192.0.2.7:7300")));
    }
}
