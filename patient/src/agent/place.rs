//! Where the gateway is: as somebody said, where it was last, or where it says on the local network that it is now. Who answers there
//! is decided by the pinned key, and while pairing by the code.

use std::time::Duration;

use host::nearby::{self, SEARCH, SEARCH_AGAIN};
use protocol::{credential::ClientKind, time::Monotonic};
use tokio::time::timeout;

use super::{Agent, Halt, Meanwhile, Member};
use crate::link::{self, Connection, LinkSettings};

/// For what answers on the network, all together.
const LONGEST: Duration = Duration::from_secs(10);
/// Longest wait after meeting a superseded gateway: during a failover its address soon leads to the new one.
const FAILOVER: Duration = Duration::from_secs(5);

/// What the network has answered.
#[derive(Debug, Default)]
pub(super) struct Places {
    /// The address that was said, or that pairing proved, while another one is tried. At home it is right again.
    usual: Option<String>,
    /// When it was last asked where the pinned gateway is.
    asked: Option<Monotonic>,
    /// When it was last asked for any gateway.
    asked_for_any: Option<Monotonic>,
    /// Where nobody has tried the code yet.
    untried: Vec<String>,
    /// What answered last was an old copy of the gateway, so the right one is looked for first.
    pub(super) met_old_copy: bool,
}

impl Places {
    /// The address to keep.
    pub(super) fn said<'a>(&'a self, link: &'a LinkSettings) -> &'a str {
        self.usual.as_ref().unwrap_or(&link.gateway)
    }
}

impl Agent {
    /// How long to wait after a refusal that will not change soon. Beside an old copy the network may know the right one.
    pub(super) fn slowly(&self) -> Duration {
        let said = self.places.said(&self.link);
        if !self.places.met_old_copy {
            return self.link.patience;
        }
        let longest = self.link.patience.min(FAILOVER);
        if nearby::is_this_machine(said) || !nearby::is_allowed() {
            return longest;
        }
        let since = |asked| SEARCH_AGAIN.saturating_sub(self.clock.now().mono.since(asked));
        self.places.asked.map_or(Duration::ZERO, since).min(longest)
    }

    /// A connection with the pinned gateway at another place than where it was last. A gateway of this machine has not moved to
    /// another one.
    pub(super) async fn elsewhere(
        &mut self,
        member: &mut Member,
    ) -> Result<Meanwhile<Option<Connection>>, Halt> {
        // What the network said counts until it is wrong.
        if let Some(usual) = self.places.usual.take() {
            self.link.gateway = usual;
        }
        let now = self.clock.now().mono;
        let was_asked = self.places.asked.is_some_and(|asked| now.since(asked) < SEARCH_AGAIN);
        if was_asked || nearby::is_this_machine(&self.link.gateway) {
            return Ok(Meanwhile::Done(None));
        }
        self.places.asked = Some(now);
        let (gateway, binding) = (member.binding.gateway.gateway, member.binding.clone());
        let settings = self.link.clone();
        let search = async {
            for address in nearby::search(ClientKind::Patient, Some(gateway), SEARCH).await {
                let settings = LinkSettings { gateway: address.to_string(), ..settings.clone() };
                if let Ok(connection) = link::dial_as(&settings, &binding).await {
                    return Some((settings.gateway, connection));
                }
            }
            None
        };
        let search = async { timeout(LONGEST, search).await.ok().flatten() };
        Ok(match self.meanwhile(member, Box::pin(search), false).await? {
            Meanwhile::Done(Some((address, connection))) => {
                self.places.usual = Some(std::mem::replace(&mut self.link.gateway, address));
                Meanwhile::Done(Some(connection))
            }
            Meanwhile::Done(None) => Meanwhile::Done(None),
            Meanwhile::Return => Meanwhile::Return,
            Meanwhile::Left => Meanwhile::Left,
        })
    }

    /// Whether the code is being tried where only the network said that there is a gateway.
    pub(super) const fn is_guessing(&self) -> bool {
        self.places.usual.is_some()
    }

    /// The next place at which a code may be meant, where nobody said which. After the last one it is the first again.
    pub(super) async fn next_place(&mut self) -> Result<bool, Halt> {
        if self.link.is_given {
            return Ok(false);
        }
        let now = self.clock.now().mono;
        let was_asked = self.places.asked_for_any.is_some_and(|asked| now.since(asked) < SEARCH_AGAIN);
        if self.places.untried.is_empty() && !was_asked {
            let search = Box::pin(nearby::search(ClientKind::Patient, None, SEARCH));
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

    /// The code has proved whose gateway this is: from now on it is the usual one.
    pub(super) fn settle(&mut self) {
        self.places.usual = None;
    }
}
