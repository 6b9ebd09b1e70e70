//! How much strangers may ask for: connections at once, login attempts per source, full logins computed at once. A
//! source over its rate is made to wait, never banned, and an attempt that ends in a session is given back: a clinic behind one address
//! must get in.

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

/// Connections at once, over both ports. Beyond, a connection waits in the listener's backlog.
pub const MAX_CONNECTIONS: usize = 12_000;
/// Files and sockets that connections leave to the store, the verbs and the console: without them a full house could not
/// even be asked what is wrong. A gateway with nobody in it has 22 open.
const RESERVED_DESCRIPTORS: usize = 40;
/// Connections at once on a port that are not in session yet.
pub const MAX_STRANGERS: usize = 2_000;
/// The share of them that one source may have: one host cannot keep all others out.
pub const MAX_STRANGERS_PER_SOURCE: usize = 1_500;
/// Attempts that a source has. A connection takes one, which comes back a second later, or when its client is in.
const ATTEMPTS: usize = 200;
const ATTEMPT_IS_BACK: Duration = Duration::from_secs(1);
/// So often a minute one client's attempt comes back early. Each login is written down: who does nothing else counts as a stranger.
const LOGINS_PER_MINUTE: NonZeroU32 = NonZeroU32::new(6).expect("6 is not zero");
/// Codes that a source may try a minute, and at once: a thousand devices that are paired together. The first three characters of a
/// code are soon found by trying, and an invitation that lives for days has few guesses.
const CODES_PER_MINUTE: NonZeroU32 = NonZeroU32::new(30).expect("30 is not zero");
const CODES_AT_ONCE: NonZeroU32 = NonZeroU32::new(1_200).expect("1200 is not zero");

/// Lets this process open as many files and sockets as the system allows it: the usual soft limit of 1 024 is less than
/// a ward of that many patients needs. Gives how many it may open now.
pub fn raise_descriptor_limit() -> usize {
    let mut limit = rustix::process::getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = rustix::process::setrlimit(Resource::Nofile, limit) {
        tracing::warn!(%error, "the limit of open files stays as it is");
    }
    descriptor_limit()
}

/// Connections that browsers may have at once, each one or two, if the process may have so many files and sockets open.
pub fn browsers(descriptors: usize) -> usize {
    (descriptors / 20).clamp(8, 200)
}

/// How many files and sockets this process may have open.
#[must_use]
pub fn descriptor_limit() -> usize {
    let limit = rustix::process::getrlimit(Resource::Nofile).current;
    limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
}

/// Shared by all connections.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Connections at once, over both ports.
    pub max_connections: usize,
    connections: Arc<Semaphore>,
    strange_patients: Arc<Semaphore>,
    strange_wearables: Arc<Semaphore>,
    sources: Arc<Mutex<HashMap<IpAddr, usize>>>,
    full_logins: Arc<Semaphore>,
    attempts: Arc<Mutex<HashMap<IpAddr, Arc<Semaphore>>>>,
    logins: Arc<DefaultKeyedRateLimiter<ClientId>>,
    codes: Arc<DefaultKeyedRateLimiter<IpAddr>>,
}

/// A place for one connection; given back when dropped.
#[derive(Debug)]
pub struct Place {
    _connection: OwnedSemaphorePermit,
    stranger: Option<OwnedSemaphorePermit>,
    source: Option<SourceShare>,
    /// The task that keeps its attempt for a second, also when the connection is gone.
    attempt: Option<AbortHandle>,
}

/// One of a source's places among strangers; given back when dropped.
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
    /// Limits of a process that may have so many files and sockets open.
    #[must_use]
    pub fn new(descriptors: usize) -> Self {
        let reserved = RESERVED_DESCRIPTORS + browsers(descriptors);
        let max_connections = descriptors.saturating_sub(reserved).clamp(1, MAX_CONNECTIONS);
        // One core stays free for those who are in session.
        let login_cores = available_parallelism().map_or(1, |cores| cores.get().saturating_sub(1).max(1));
        Self {
            max_connections,
            connections: Arc::new(Semaphore::new(max_connections)),
            strange_patients: Arc::new(Semaphore::new(MAX_STRANGERS)),
            strange_wearables: Arc::new(Semaphore::new(MAX_STRANGERS)),
            sources: Arc::default(),
            full_logins: Arc::new(Semaphore::new(login_cores)),
            attempts: Arc::default(),
            logins: Arc::new(RateLimiter::keyed(Quota::per_minute(LOGINS_PER_MINUTE))),
            codes: Arc::new(RateLimiter::keyed(
                Quota::per_minute(CODES_PER_MINUTE).allow_burst(CODES_AT_ONCE),
            )),
        }
    }

    /// Places that are free, besides one that each port holds for the next who comes.
    #[must_use]
    pub fn free_connections(&self) -> usize {
        self.connections.available_permits()
    }

    /// Waits for a place for one more connection on the port for this kind of client.
    pub async fn place(&self, kind: ClientKind) -> Option<Place> {
        let strangers = match kind {
            ClientKind::Patient => &self.strange_patients,
            ClientKind::Wearable => &self.strange_wearables,
        };
        let stranger = Arc::clone(strangers).acquire_owned().await.ok()?;
        let connection = Arc::clone(&self.connections).acquire_owned().await.ok()?;
        Some(Place { _connection: connection, stranger: Some(stranger), source: None, attempt: None })
    }

    /// Takes one of the places of a source; false if it has its share of them already.
    pub fn take_share(&self, place: &mut Place, source: IpAddr) -> bool {
        let source = network_of(source);
        let mut sources = lock(&self.sources);
        let count = sources.entry(source).or_default();
        if *count >= MAX_STRANGERS_PER_SOURCE {
            return false;
        }
        *count += 1;
        place.source = Some(SourceShare { source, sources: Arc::clone(&self.sources) });
        true
    }

    /// Waits until this source may try once more.
    pub async fn attempt(&self, place: &mut Place, source: IpAddr) {
        let attempts = {
            let mut all = lock(&self.attempts);
            Arc::clone(all.entry(network_of(source)).or_insert_with(|| Arc::new(Semaphore::new(ATTEMPTS))))
        };
        let attempt = attempts.acquire_owned().await;
        let keep = async move {
            tokio::time::sleep(ATTEMPT_IS_BACK).await;
            drop(attempt);
        };
        place.attempt = Some(tokio::spawn(keep).abort_handle());
    }

    /// A connection is in session: its place among strangers is free again, and its source has the attempt back.
    pub fn known(&self, place: &mut Place, client: &ClientId) {
        (place.stranger, place.source) = (None, None);
        if let Some(attempt) = place.attempt.take()
            && self.logins.check_key(client).is_ok()
        {
            attempt.abort();
        }
    }

    /// Waits until this source may try one more code.
    pub async fn code(&self, source: IpAddr) {
        self.codes.until_key_ready(&network_of(source)).await;
    }

    /// Runs the expensive part of a full login on a thread of its own, at most as many at once as there are cores
    /// to spare. `None` if the computation panicked.
    pub async fn full_login<T: Send + 'static>(
        &self,
        compute: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let permit = Arc::clone(&self.full_logins).acquire_owned().await.ok()?;
        // It is computed to its end also if the client hangs up: the place is free after that.
        let held = move || {
            let computed = compute();
            drop(permit);
            computed
        };
        tokio::task::spawn_blocking(held).await.ok()
    }

    /// Forgets sources that were quiet.
    pub fn forget_quiet_sources(&self) {
        let mut attempts = lock(&self.attempts);
        // An attempt that is out, or waited for, holds its semaphore.
        attempts.retain(|_, attempts| Arc::strong_count(attempts) > 1);
        self.logins.retain_recent();
        self.codes.retain_recent();
    }
}

/// What counts as one source: an IPv4 address, or the /64 of an IPv6 address, which one host has as a whole.
pub fn network_of(source: IpAddr) -> IpAddr {
    match source.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self::new(descriptor_limit())
    }
}

impl Place {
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

    /// Simulated seconds that five times a source's attempts take; `who` logs in with each, if somebody does.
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
    async fn a_clinic_behind_one_address_waits_for_no_limit() {
        assert_eq!(seconds_for(|number| Some(patient(number))).await, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn attempts_that_come_to_nothing_are_limited_though_their_connections_are_gone() {
        assert_eq!(seconds_for(|_| None).await, 4);
    }

    #[tokio::test(start_paused = true)]
    async fn one_client_that_logs_in_again_and_again_is_limited_like_a_stranger() {
        assert_eq!(seconds_for(|_| Some(patient(1))).await, 4);
    }

    #[tokio::test(start_paused = true)]
    async fn a_source_without_attempts_holds_up_no_other_and_is_forgotten_when_it_is_quiet() {
        let (limits, begin) = (Limits::new(20_000), Instant::now());
        let mut place = limits.place(ClientKind::Patient).await.unwrap();
        for source in [CLINIC; ATTEMPTS].into_iter().chain([IpAddr::from([192, 0, 2, 1])]) {
            limits.attempt(&mut place, source).await;
        }
        assert_eq!(begin.elapsed(), Duration::ZERO);
        // Simulated: no time passes.
        tokio::time::sleep(2 * ATTEMPT_IS_BACK).await;
        limits.forget_quiet_sources();
        assert!(limits.attempts.lock().unwrap().is_empty());
    }

    #[tokio::test]
    async fn one_source_has_its_share_and_gives_it_back() {
        let limits = Limits::new(20_000);
        let (greedy, other) = (IpAddr::from([192, 0, 2, 1]), IpAddr::from([192, 0, 2, 2]));
        let mut places = Vec::new();
        for _ in 0..MAX_STRANGERS_PER_SOURCE {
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
    fn one_source_is_an_ipv4_address_or_a_64_of_ipv6_addresses() {
        let source = |address: &str| network_of(address.parse().unwrap());
        assert_eq!(source("2001:db8:1:2:3:4:5:6"), source("2001:db8:1:2::9"));
        assert_ne!(source("2001:db8:1:2::9"), source("2001:db8:1:3::9"));
        assert_ne!(source("192.0.2.1"), source("192.0.2.2"));
        assert_eq!(source("::ffff:192.0.2.1"), source("192.0.2.1"), "as a socket for both shows it");
    }

    #[tokio::test]
    async fn connections_stop_short_of_the_limit_of_open_files() {
        assert_eq!(Limits::new(20_000).max_connections, MAX_CONNECTIONS);
        let limits = Limits::new(RESERVED_DESCRIPTORS + 10);
        let places = [limits.place(ClientKind::Patient).await, limits.place(ClientKind::Wearable).await];
        assert_eq!((limits.max_connections, limits.free_connections()), (2, 0));
        drop(places);
        assert_eq!(limits.free_connections(), 2);
        assert_eq!(Limits::new(3).max_connections, 1, "somebody gets in");
    }
}
