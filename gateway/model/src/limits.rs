//! Rate limiting and connection limits against denial of service by unauthenticated clients: concurrent
//! connections, login attempts per source and concurrent full handshakes. A source that exceeds its rate is delayed,
//! never banned. Successful attempts do not count, so that a whole clinic behind one address can connect.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv6Addr},
    num::NonZeroU32,
    sync::{Arc, Mutex},
    thread::available_parallelism,
    time::Duration,
};

use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use host::lock;
use protocol::{credential::ClientKind, id::ClientId};
use rustix::process::Resource;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::AbortHandle,
};

/// Maximum concurrent connections across both ports. Further connections wait in the listen backlog.
pub const MAX_CONNECTIONS: usize = 16_000;
/// File descriptors reserved for the store, CLI and console, so that a saturated gateway can still be diagnosed. An
/// idle gateway uses 22, and 4 more for each port that has its own threads.
const RESERVED_DESCRIPTORS: usize = 48;
/// Maximum concurrent unauthenticated connections per port.
pub const MAX_UNAUTHENTICATED: usize = 2_000;
/// Maximum unauthenticated connections per source, so that one host cannot lock out all others.
pub const MAX_UNAUTHENTICATED_PER_SOURCE: usize = 1_500;
/// Login attempts available per source. Each connection uses one, which is refunded after a second or on success.
const ATTEMPTS: usize = 200;
const ATTEMPT_REFUND_DELAY: Duration = Duration::from_secs(1);
/// Successful logins per client and minute that are exempt from the source's rate limit. Each login is journalled, so a
/// client that reconnects constantly is throttled like an unauthenticated one.
const LOGINS_PER_MINUTE: NonZeroU32 = NonZeroU32::new(6).expect("6 is not zero");
/// Pairing codes that a source may try per minute; the burst allows pairing a thousand devices together. Without this
/// limit, an attacker could find an open code's first three characters by trial and use up its few allowed attempts.
const CODES_PER_MINUTE: NonZeroU32 = NonZeroU32::new(30).expect("30 is not zero");
const CODES_AT_ONCE: NonZeroU32 = NonZeroU32::new(1_200).expect("1200 is not zero");
/// The same for the portal, which anyone on the internet can reach. There, a whole IPv6 /48 counts as one source.
const PORTAL_CODES_PER_MINUTE: NonZeroU32 = NonZeroU32::new(1).expect("1 is not zero");
const PORTAL_CODES_AT_ONCE: NonZeroU32 = NonZeroU32::new(60).expect("60 is not zero");

/// Raises the open-file limit to the system's hard limit and returns it. The usual soft limit of 1,024 is too low for a
/// large ward.
pub fn raise_descriptor_limit() -> usize {
    let mut limit = rustix::process::getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = rustix::process::setrlimit(Resource::Nofile, limit) {
        tracing::warn!(%error, "cannot raise the open-file limit");
    }
    descriptor_limit()
}

/// Maximum concurrent browser connections for a given open-file limit. Each browser uses one or two.
pub fn browsers(descriptors: usize) -> usize {
    (descriptors / 20).clamp(8, 200)
}

/// How many files and sockets this process may have open.
#[must_use]
pub fn descriptor_limit() -> usize {
    let limit = rustix::process::getrlimit(Resource::Nofile).current;
    limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
}

/// The connection and login limiters, shared by all connections.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Maximum concurrent connections across both ports.
    pub max_connections: usize,
    connections: Arc<Semaphore>,
    strange_patients: Arc<Semaphore>,
    strange_wearables: Arc<Semaphore>,
    sources: Arc<Mutex<HashMap<IpAddr, usize>>>,
    full_logins: Arc<Semaphore>,
    attempts: Arc<Mutex<HashMap<IpAddr, Arc<Semaphore>>>>,
    logins: Arc<DefaultKeyedRateLimiter<ClientId>>,
    codes: Arc<DefaultKeyedRateLimiter<IpAddr>>,
    /// The length of the IPv6 prefix by which `codes` are counted.
    code_prefix: u32,
}

/// A slot for one connection, released on drop.
#[derive(Debug)]
pub struct ConnectionSlot {
    _connection: OwnedSemaphorePermit,
    stranger: Option<OwnedSemaphorePermit>,
    source: Option<SourceShare>,
    /// The task that holds the connection's login attempt for a second, even if the connection closes sooner.
    attempt: Option<AbortHandle>,
    /// The portal's record of an unauthenticated connection.
    visitor: Option<Box<dyn std::fmt::Debug + Send + Sync>>,
}

/// One of a source's slots for unauthenticated connections, released on drop.
#[derive(Debug)]
struct SourceShare {
    source: IpAddr,
    sources: Arc<Mutex<HashMap<IpAddr, usize>>>,
}

impl Drop for SourceShare {
    fn drop(&mut self) {
        let mut sources = lock(&self.sources);
        if let Some(count) = sources.get_mut(&self.source) {
            *count -= 1;
            if *count == 0 {
                sources.remove(&self.source);
            }
        }
    }
}

impl Limits {
    /// Creates the limiters for a process whose open-file limit is `descriptors`.
    #[must_use]
    pub fn new(descriptors: usize) -> Self {
        let reserved = RESERVED_DESCRIPTORS + browsers(descriptors);
        let max_connections = descriptors.saturating_sub(reserved).clamp(1, MAX_CONNECTIONS);
        // Leave one core free for established sessions.
        let login_cores = available_parallelism().map_or(1, |cores| cores.get().saturating_sub(1).max(1));
        Self {
            max_connections,
            connections: Arc::new(Semaphore::new(max_connections)),
            strange_patients: Arc::new(Semaphore::new(MAX_UNAUTHENTICATED)),
            strange_wearables: Arc::new(Semaphore::new(MAX_UNAUTHENTICATED)),
            sources: Arc::default(),
            full_logins: Arc::new(Semaphore::new(login_cores)),
            attempts: Arc::default(),
            logins: Arc::new(RateLimiter::keyed(Quota::per_minute(LOGINS_PER_MINUTE))),
            codes: Arc::new(RateLimiter::keyed(
                Quota::per_minute(CODES_PER_MINUTE).allow_burst(CODES_AT_ONCE),
            )),
            code_prefix: 64,
        }
    }

    /// The number of free connection slots, excluding the one that each listener reserves for its next client.
    #[must_use]
    pub fn free_connections(&self) -> usize {
        self.connections.available_permits()
    }

    /// Waits for a free connection slot on the port for this kind of client.
    pub async fn place(&self, kind: ClientKind) -> Option<ConnectionSlot> {
        let strangers = match kind {
            ClientKind::Patient => &self.strange_patients,
            ClientKind::Wearable => &self.strange_wearables,
        };
        let stranger = Arc::clone(strangers).acquire_owned().await.ok()?;
        let connection = Arc::clone(&self.connections).acquire_owned().await.ok()?;
        Some(ConnectionSlot {
            _connection: connection,
            stranger: Some(stranger),
            source: None,
            attempt: None,
            visitor: None,
        })
    }

    /// Creates the limiters for the patient portal. They share only the total number of connections with these, so
    /// that a flood from the internet cannot use up the other ports' allowances.
    #[must_use]
    pub fn for_portal(&self) -> Self {
        Self {
            max_connections: self.max_connections,
            connections: Arc::clone(&self.connections),
            codes: Arc::new(RateLimiter::keyed(
                Quota::per_minute(PORTAL_CODES_PER_MINUTE).allow_burst(PORTAL_CODES_AT_ONCE),
            )),
            code_prefix: 48,
            ..Self::new(0)
        }
    }

    /// Takes a connection slot if one is free. `visitor` is dropped when the client logs in or disconnects.
    pub fn try_place(&self, visitor: impl std::fmt::Debug + Send + Sync + 'static) -> Option<ConnectionSlot> {
        let connection = Arc::clone(&self.connections).try_acquire_owned().ok()?;
        let visitor: Box<dyn std::fmt::Debug + Send + Sync> = Box::new(visitor);
        Some(ConnectionSlot {
            _connection: connection,
            stranger: None,
            source: None,
            attempt: None,
            visitor: Some(visitor),
        })
    }

    /// Counts an unauthenticated connection against its source. Returns false if the source is at its limit.
    pub fn take_share(&self, place: &mut ConnectionSlot, source: IpAddr) -> bool {
        let source = network_of(source);
        let mut sources = lock(&self.sources);
        let count = sources.entry(source).or_default();
        if *count >= MAX_UNAUTHENTICATED_PER_SOURCE {
            return false;
        }
        *count += 1;
        place.source = Some(SourceShare { source, sources: Arc::clone(&self.sources) });
        true
    }

    /// Waits until the source may make another login attempt.
    pub async fn attempt(&self, place: &mut ConnectionSlot, source: IpAddr) {
        let attempts = {
            let mut all = lock(&self.attempts);
            Arc::clone(all.entry(network_of(source)).or_insert_with(|| Arc::new(Semaphore::new(ATTEMPTS))))
        };
        let attempt = attempts.acquire_owned().await;
        let keep = async move {
            tokio::time::sleep(ATTEMPT_REFUND_DELAY).await;
            drop(attempt);
        };
        place.attempt = Some(tokio::spawn(keep).abort_handle());
    }

    /// Marks a connection as authenticated, which frees its unauthenticated slot and refunds its login attempt.
    pub fn known(&self, place: &mut ConnectionSlot, client: &ClientId) {
        (place.stranger, place.source, place.visitor) = (None, None, None);
        if let Some(attempt) = place.attempt.take()
            && self.logins.check_key(client).is_ok()
        {
            attempt.abort();
        }
    }

    /// Waits until the source may try another pairing code.
    pub async fn code(&self, source: IpAddr) {
        self.codes.until_key_ready(&prefix_of(source, self.code_prefix)).await;
    }

    /// Runs the expensive part of a full login on a thread of its own, at most as many at once as there are cores
    /// to spare. `None` if the computation panicked.
    pub async fn full_login<T: Send + 'static>(
        &self,
        compute: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let permit = Arc::clone(&self.full_logins).acquire_owned().await.ok()?;
        // The computation continues even if the client disconnects, so hold the permit until it finishes.
        let held = move || {
            let computed = compute();
            drop(permit);
            computed
        };
        tokio::task::spawn_blocking(held).await.ok()
    }

    /// Drops the rate-limit state of idle sources.
    pub fn forget_quiet_sources(&self) {
        let mut attempts = lock(&self.attempts);
        // An attempt that is in use or awaited holds a reference to its semaphore.
        attempts.retain(|_, attempts| Arc::strong_count(attempts) > 1);
        self.logins.retain_recent();
        self.codes.retain_recent();
    }
}

/// The unit of rate limiting: an IPv4 address, or an IPv6 /64, since one host can own a whole /64.
pub fn network_of(source: IpAddr) -> IpAddr {
    prefix_of(source, 64)
}

fn prefix_of(source: IpAddr, bits: u32) -> IpAddr {
    match source.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & !(u128::MAX >> bits)).into(),
        address => address,
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self::new(descriptor_limit())
    }
}

impl ConnectionSlot {
    /// Stops counting this connection as unauthenticated.
    #[deprecated(note = "use `Limits::known`, which also refunds the login attempt")]
    pub fn known(&mut self) {
        (self.stranger, self.source) = (None, None);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    const CLINIC: IpAddr = IpAddr::V6(Ipv6Addr::LOCALHOST);

    fn patient(number: usize) -> ClientId {
        ClientId::Patient(format!("P{number}").parse().unwrap())
    }

    /// The simulated seconds that one source needs for `5 * ATTEMPTS` attempts. `who` gives the client, if any, that
    /// each attempt authenticates.
    async fn seconds_for(who: impl Fn(usize) -> Option<ClientId>) -> u64 {
        let (limits, begin) = (Limits::new(20_000), Instant::now());
        for number in 0..5 * ATTEMPTS {
            let mut place = limits.place(ClientKind::Patient).await.unwrap();
            limits.attempt(&mut place, CLINIC).await;
            who(number).inspect(|client| limits.known(&mut place, client));
            limits.forget_quiet_sources();
        }
        begin.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn many_clients_behind_one_address_are_not_throttled() {
        assert_eq!(seconds_for(|number| Some(patient(number))).await, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn failed_attempts_are_throttled_after_disconnect() {
        assert_eq!(seconds_for(|_| None).await, 4);
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_logins_of_one_client_are_throttled() {
        assert_eq!(seconds_for(|_| Some(patient(1))).await, 4);
    }

    #[tokio::test(start_paused = true)]
    async fn throttling_is_per_source_and_expires_when_idle() {
        let (limits, begin) = (Limits::new(20_000), Instant::now());
        let mut place = limits.place(ClientKind::Patient).await.unwrap();
        for source in [CLINIC; ATTEMPTS].into_iter().chain([IpAddr::from([192, 0, 2, 1])]) {
            limits.attempt(&mut place, source).await;
        }
        assert_eq!(begin.elapsed(), Duration::ZERO);
        // The clock is paused, so this sleep takes no real time.
        tokio::time::sleep(2 * ATTEMPT_REFUND_DELAY).await;
        limits.forget_quiet_sources();
        assert!(limits.attempts.lock().unwrap().is_empty());
    }

    #[tokio::test]
    async fn unauthenticated_connections_are_capped_per_source() {
        let limits = Limits::new(20_000);
        let (greedy, other) = (IpAddr::from([192, 0, 2, 1]), IpAddr::from([192, 0, 2, 2]));
        let mut places = Vec::new();
        for _ in 0..MAX_UNAUTHENTICATED_PER_SOURCE {
            let mut place = limits.place(ClientKind::Patient).await.unwrap();
            assert!(limits.take_share(&mut place, greedy));
            places.push(place);
        }
        let mut one_more = limits.place(ClientKind::Patient).await.unwrap();
        assert!(!limits.take_share(&mut one_more, greedy));
        assert!(limits.take_share(&mut one_more, other));
        limits.known(places.last_mut().unwrap(), &patient(1));
        assert!(limits.take_share(&mut limits.place(ClientKind::Patient).await.unwrap(), greedy));
    }

    #[test]
    fn source_is_an_ipv4_address_or_an_ipv6_prefix() {
        let source = |address: &str| network_of(address.parse().unwrap());
        assert_eq!(source("2001:db8:1:2:3:4:5:6"), source("2001:db8:1:2::9"));
        assert_ne!(source("2001:db8:1:2::9"), source("2001:db8:1:3::9"));
        assert_ne!(source("192.0.2.1"), source("192.0.2.2"));
        assert_eq!(
            source("::ffff:192.0.2.1"),
            source("192.0.2.1"),
            "an IPv4-mapped address is the same source"
        );
    }

    #[tokio::test]
    async fn connections_stay_below_the_open_file_limit() {
        assert_eq!(Limits::new(20_000).max_connections, MAX_CONNECTIONS);
        let limits = Limits::new(RESERVED_DESCRIPTORS + 10);
        let places = [limits.place(ClientKind::Patient).await, limits.place(ClientKind::Wearable).await];
        assert_eq!((limits.max_connections, limits.free_connections()), (2, 0));
        drop(places);
        assert_eq!(limits.free_connections(), 2);
        assert_eq!(Limits::new(3).max_connections, 1, "at least one connection is allowed");
    }
}
