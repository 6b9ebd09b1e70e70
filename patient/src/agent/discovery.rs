//! Finds the gateway: at the configured address, the last known address, or one discovered on the local network. The
//! server is authenticated by the pinned key, or by the code during pairing.

use std::time::Duration;

use host::discovery::{self, SEARCH, SEARCH_AGAIN};
use protocol::{credential::ClientKind, time::Monotonic};
use tokio::time::timeout;

use super::{Agent, Halt, PairedClient};
use crate::link::{self, Connection, LinkSettings};

/// Total timeout for discovering and trying gateway addresses on the local network.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// The state of gateway discovery on the local network.
#[derive(Debug, Default)]
pub(super) struct DiscoveryState {
    /// The configured or paired gateway address, saved while a discovered one is in use. It applies again on the
    /// patient's usual network.
    usual: Option<String>,
    /// When the network was last searched for the pinned gateway.
    asked: Option<Monotonic>,
    /// When the network was last searched for any gateway to pair with.
    asked_for_any: Option<Monotonic>,
    /// Discovered addresses at which the pairing code has not been tried yet.
    untried: Vec<String>,
}

impl DiscoveryState {
    /// Returns the gateway address to store: the usual one, never a temporarily discovered one.
    pub(super) fn usual_address<'a>(&'a self, link: &'a LinkSettings) -> &'a str {
        self.usual.as_ref().unwrap_or(&link.gateway)
    }
}

impl Agent {
    /// When [`Self::discover_gateway`] will next search the network, or `None` if it never does.
    pub(super) fn next_search(&self) -> Option<Monotonic> {
        let searches =
            !discovery::is_this_machine(self.places.usual_address(&self.link)) && discovery::is_allowed();
        searches.then(|| self.places.asked.map_or(Monotonic(0), |asked| asked + SEARCH_AGAIN))
    }

    /// Searches the local network for the pinned gateway and connects to it. Skipped if the gateway runs on this
    /// machine. The outer `None` means that the client interrupted the search.
    pub(super) async fn discover_gateway(
        &mut self,
        member: &mut PairedClient,
    ) -> Result<Option<Option<Connection>>, Halt> {
        // The discovered address failed, so revert to the usual gateway address.
        if let Some(usual) = self.places.usual.take() {
            self.link.gateway = usual;
        }
        let now = self.clock.now().mono;
        let was_asked = self.places.asked.is_some_and(|asked| now.since(asked) < SEARCH_AGAIN);
        if was_asked || discovery::is_this_machine(&self.link.gateway) {
            return Ok(Some(None));
        }
        self.places.asked = Some(now);
        let (settings, binding) = (self.link.clone(), member.binding());
        let gateway = binding.gateway.gateway;
        let search = async {
            for address in discovery::search(ClientKind::Patient, Some(gateway), SEARCH).await {
                let settings = LinkSettings { gateway: address.to_string(), ..settings.clone() };
                if let Ok(connection) = link::dial_as(&settings, &binding).await {
                    return Some((settings.gateway, connection));
                }
            }
            None
        };
        let search = async { timeout(DISCOVERY_TIMEOUT, search).await.ok().flatten() };
        let Some(found) = self.serve_during(member, Box::pin(search)).await? else { return Ok(None) };
        Ok(Some(found.map(|(address, connection)| {
            self.places.usual = Some(std::mem::replace(&mut self.link.gateway, address));
            connection
        })))
    }

    /// Whether pairing is being attempted at an unverified address found by network discovery.
    pub(super) const fn uses_discovered_address(&self) -> bool {
        self.places.usual.is_some()
    }

    /// Switches to the next discovered address at which to try the pairing code. Returns false if the user gave an
    /// address, or if none is left and the usual address is restored.
    pub(super) async fn next_address(&mut self) -> Result<bool, Halt> {
        if self.link.is_given {
            return Ok(false);
        }
        let now = self.clock.now().mono;
        let was_asked = self.places.asked_for_any.is_some_and(|asked| now.since(asked) < SEARCH_AGAIN);
        if self.places.untried.is_empty() && !was_asked {
            let search = Box::pin(discovery::search(ClientKind::Patient, None, SEARCH));
            let found = self.unless_stopped(search).await?;
            self.places.untried = found.iter().rev().map(ToString::to_string).collect();
            self.places.asked_for_any = Some(self.clock.now().mono);
        }
        let usual = self.places.usual.take().unwrap_or_else(|| self.link.gateway.clone());
        let next = self.places.untried.pop();
        let found = next.is_some();
        self.link.gateway = next.unwrap_or_else(|| usual.clone());
        self.places.usual = found.then_some(usual);
        Ok(found)
    }

    /// Makes the current gateway address the usual one, after pairing succeeded there.
    pub(super) fn confirm_address(&mut self) {
        self.places.usual = None;
    }
}
