//! How programs on one network find a gateway that has moved: it says over multicast DNS where it is, and clients ask. Anybody can
//! answer, so an answer is no more than an address to try: who answers there is decided by the pinned keys alone.
//! A gateway finds a device that shows a code in the same way, and there the code decides.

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

/// What gateways are called there.
const SERVICE: &str = "_vitalward._tcp.local.";
/// What an answer says beside the ports.
const ID: &str = "id";
/// Addresses that are tried at most, whoever answers, and of each gateway.
const MOST: usize = 8;
const MOST_OF_ONE: usize = 3;
/// How long gateways have to answer a client.
pub const SEARCH: Duration = Duration::from_secs(3);
/// How soon a client that has found none asks again.
pub const SEARCH_AGAIN: Duration = Duration::from_secs(20);
/// Switches it off in clients: `VITALWARD_MDNS=off`.
const SETTING: &str = "VITALWARD_MDNS";

/// A gateway or a device that is found until this is dropped.
pub struct Announced(ServiceDaemon);

impl std::fmt::Debug for Announced {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Announced")
    }
}

impl Drop for Announced {
    fn drop(&mut self) {
        // It says goodbye, if it still can.
        self.0.shutdown().ok();
    }
}

/// Whether multicast DNS may be used on this machine: not where `VITALWARD_MDNS=off`.
#[must_use]
pub fn is_allowed() -> bool {
    std::env::var_os(SETTING).is_none_or(|value| !value.eq_ignore_ascii_case("off"))
}

/// Lets clients on the same network find a gateway's ports. `None` if both can be reached from this machine alone: then nothing
/// is sent.
///
/// # Errors
/// Why it cannot be found, in words.
pub fn announce(
    gateway: GatewayId,
    patients: SocketAddr,
    wearables: SocketAddr,
) -> Result<Option<Announced>, String> {
    let mut told: Vec<(String, String)> =
        [(ClientKind::Patient, patients), (ClientKind::Wearable, wearables)]
            .into_iter()
            .filter(|(_, address)| !address.ip().is_loopback())
            .map(|(kind, address)| (kind.to_string(), address.port().to_string()))
            .collect();
    let port = told.first().and_then(|(_, port)| port.parse().ok()).filter(|_| is_allowed());
    let Some(port) = port else { return Ok(None) };
    // The name of an installation that answers twice is changed on the way.
    told.push((ID.to_owned(), gateway.to_string()));
    let named = [patients, wearables].map(|address| address.ip());
    let named: BTreeSet<IpAddr> =
        named.into_iter().filter(|ip| !ip.is_unspecified() && !ip.is_loopback()).collect();
    let named: Vec<IpAddr> = named.into_iter().collect();
    let (name, host) = (gateway.to_string(), format!("vitalward-{gateway}.local."));
    let failed = |error: mdns_sd::Error| error.to_string();
    let service = ServiceInfo::new(SERVICE, &name, &host, &named[..], port, &told[..]).map_err(failed)?;
    let service = if named.is_empty() { service.enable_addr_auto() } else { service };
    let daemon = ServiceDaemon::new().map_err(failed)?;
    let announced = Announced(daemon);
    announced.0.register(service).map_err(failed)?;
    Ok(Some(announced))
}

/// Addresses at which gateways say that they take such clients, for at most `patience`. With `wanted` only those of that gateway, as
/// soon as it answers.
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
        let Some((gateway, addresses)) = places(&service, kind) else { continue };
        if wanted.is_none_or(|wanted| wanted == gateway) {
            for address in addresses {
                if found.len() < MOST && !found.contains(&address) {
                    found.push(address);
                }
            }
            // Its addresses may come one by one, those that are of no use first.
            if (wanted.is_some() && !found.is_empty()) || found.len() == MOST {
                break;
            }
        }
    }
    found
}

/// What devices are called whose code begins so. As a subtype, so that of fifty only one answers: each does so once a second at most.
fn showing(selector: Selector) -> String {
    format!("_{selector}._sub._vitalward-pair._tcp.local.").to_ascii_lowercase()
}

/// With `is_local` nothing leaves this machine.
fn daemon(is_local: bool) -> Result<Announced, mdns_sd::Error> {
    let daemon = Announced(ServiceDaemon::new()?);
    if is_local {
        daemon.0.disable_interface(IfKind::All)?;
        daemon.0.enable_interface(IfKind::LoopbackV4)?;
    }
    Ok(daemon)
}

/// Lets gateways find a device that listens for its code, by the code's first group. `None` where multicast DNS is off.
///
/// # Errors
/// Why it cannot be found, in words.
pub fn announce_device(selector: Selector, listen: SocketAddr) -> Result<Option<Announced>, String> {
    let announce = || {
        let name = format!("vitalward-{:016x}", system_rng().next_u64());
        let named = Vec::from_iter(Some(listen.ip()).filter(|ip| !ip.is_unspecified()));
        let mut service = ServiceInfo::new(
            &showing(selector),
            &name,
            &format!("{name}.local."),
            &named[..],
            listen.port(),
            None,
        )?;
        // Nobody else has a random name, and asking for it would take a second.
        service.set_requires_probe(false);
        let daemon = daemon(listen.ip().is_loopback())?;
        daemon.0.register(if named.is_empty() { service.enable_addr_auto() } else { service })?;
        Ok(daemon)
    };
    is_allowed().then(announce).transpose().map_err(|error: mdns_sd::Error| error.to_string())
}

/// Where a device says that its code begins so, as soon as one does at an address that was not `tried`: two codes may begin alike.
/// With `is_local` only devices on this machine are asked.
pub async fn find_device(selector: Selector, tried: &[SocketAddr], is_local: bool) -> Option<SocketAddr> {
    let daemon = is_allowed().then(|| daemon(is_local))?.ok()?;
    let answers = daemon.0.browse(&showing(selector)).ok()?;
    let end = Instant::now() + SEARCH;
    while let Ok(Ok(answer)) = timeout_at(end, answers.recv_async()).await {
        let ServiceEvent::ServiceResolved(service) = answer else { continue };
        let addresses =
            service.get_addresses().iter().map(|ip| SocketAddr::new(ip.to_ip_addr(), service.get_port()));
        // At another of its addresses it is the same device, and each try costs it a guess.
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

/// Whether one machine can be meant by this address alone.
#[must_use]
pub fn can_be_dialled(ip: IpAddr) -> bool {
    !ip.is_multicast() && !ip.is_unspecified() && !is_of_a_link(ip)
}

/// Which gateway this is, and where it takes such clients.
fn places(service: &ResolvedService, kind: ClientKind) -> Option<(GatewayId, Vec<SocketAddr>)> {
    let gateway = service.get_property_val_str(ID)?.parse().ok()?;
    let port = service.get_property_val_str(&kind.to_string())?.parse().ok()?;
    // The old kind of address first: more homes have a way for it.
    let mut addresses: Vec<IpAddr> = service.get_addresses().iter().map(|ip| ip.to_ip_addr()).collect();
    addresses.retain(|ip| !ip.is_loopback() && can_be_dialled(*ip));
    addresses.sort_unstable();
    let addresses = addresses.into_iter().take(MOST_OF_ONE).map(|ip| SocketAddr::new(ip, port));
    Some((gateway, addresses.collect()))
}

/// IPv6 addresses that mean nothing without the name of a network card.
fn is_of_a_link(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}

/// Whether a `HOST:PORT` is on this machine, however the network is: a gateway there has not moved to another one.
#[must_use]
pub fn is_this_machine(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let ip: Option<IpAddr> = host.trim_matches(['[', ']']).parse().ok();
    host.eq_ignore_ascii_case("localhost") || ip.is_some_and(|ip| ip.is_loopback())
}

/// Under which address other machines reach a port that listens here; none if it listens for this machine alone.
#[must_use]
pub fn reached_at(listen: SocketAddr) -> Option<SocketAddr> {
    if !listen.ip().is_unspecified() {
        return Some(listen).filter(|listen| !listen.ip().is_loopback());
    }
    let first = addresses().into_iter().find(|ip| ip.is_ipv4() || listen.is_ipv6())?;
    Some(SocketAddr::new(first, listen.port()))
}

/// The addresses that this machine has in its networks. Real network cards are there before those that containers and tunnels add.
#[must_use]
pub fn addresses() -> Vec<IpAddr> {
    let mut cards = if_addrs::get_if_addrs().unwrap_or_default();
    cards.retain(|card| !card.ip().is_loopback() && !is_of_a_link(card.ip()));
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
    fn a_gateway_of_this_machine_alone_sends_nothing_and_is_reached_by_nobody() {
        let gateway = GatewayId::from_random([7; 16]);
        assert!(announce(gateway, at("127.0.0.1:7300"), at("[::1]:7301")).unwrap().is_none());
        assert_eq!(reached_at(at("127.0.0.1:7300")), None);
        assert_eq!(reached_at(at("192.0.2.7:7300")), Some(at("192.0.2.7:7300")));
    }
}
