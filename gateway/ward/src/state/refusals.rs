//! Connections refused since start-up. Retains the most recent for the `refusals` command and rate-limits their journal
//! events. Failed authentications have their own limit, so that a flood of protocol errors cannot hide them.

use std::{
    collections::VecDeque,
    net::{IpAddr, SocketAddr},
    num::NonZeroU32,
    time::Duration,
};

use gateway_model::view::{NotPaired, RefusalView};
use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use protocol::{client_error::ClientProtocolError, error::Fault, id::ClientId, time::Monotonic};

/// Maximum number of refused connections held in memory.
const MAX_REFUSALS: usize = 1_000;
/// Maximum refusals logged per second, separately for failed authentications and for protocol errors.
const LOGGED_PER_SECOND: NonZeroU32 = NonZeroU32::new(20).expect("20 is not zero");

/// Maximum number of unpaired clients listed in the status. The list is bounded because any peer can claim an id.
const MAX_UNPAIRED: usize = 20;
const UNPAIRED_LISTED_FOR: Duration = Duration::from_secs(3_600);

/// Pairing attempts further apart than this are not attributed to one wearable waiting for its code to be entered.
const PAIRING_RETRY_WINDOW: Duration = Duration::from_secs(120);

/// The connections refused since start-up.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    last: VecDeque<RefusalView>,
    total: u64,
    /// How many refusals were of session resumptions, after which the client automatically does a full login.
    resumptions: u64,
    /// Attempts with a pairing code that was not open: address, count and last time. A wearable makes such attempts
    /// until staff enter its code.
    early: VecDeque<(IpAddr, u64, Monotonic)>,
    /// The number of unknown-code attempts from addresses where a wearable paired soon afterwards.
    before_pairing: u64,
    not_paired: VecDeque<(ClientId, String, Monotonic)>,
    unreported: u64,
    noise: Bucket,
    claims: Bucket,
}

/// The rate limit for reporting one sort of refusal.
#[derive(Debug)]
struct Bucket(DefaultDirectRateLimiter);

impl Default for Bucket {
    fn default() -> Self {
        Self(RateLimiter::direct(Quota::per_second(LOGGED_PER_SECOND)))
    }
}

impl Refusals {
    /// Records a refusal and returns whether the rate limit allows logging it.
    pub(crate) fn note(&mut self, refusal: RefusalView, fault: &Fault) -> bool {
        self.total += 1;
        self.resumptions += u64::from(*fault == Fault::DeniedToken);
        self.push(refusal);
        let Bucket(bucket) = if is_auth_failure(fault) { &self.claims } else { &self.noise };
        let should_report = bucket.check().is_ok();
        self.unreported += u64::from(!should_report);
        should_report
    }

    /// Records an attempt with a pairing code that is not open.
    pub(crate) fn record_unknown_code(&mut self, source: &str, now: Monotonic) {
        let Ok(source) = source.parse::<SocketAddr>() else { return };
        let tries = self.take_early(source, now) + 1;
        self.early.push_front((source.ip(), tries, now));
        self.early.truncate(MAX_REFUSALS);
    }

    /// Counts an address's earlier pairing attempts as harmless, now that a wearable there has paired.
    pub(crate) fn has_paired(&mut self, source: &str, now: Monotonic) {
        self.before_pairing += source.parse().map_or(0, |source| self.take_early(source, now));
    }

    fn take_early(&mut self, source: SocketAddr, now: Monotonic) -> u64 {
        let place = self.early.iter().position(|(known, ..)| *known == source.ip());
        let early = place.and_then(|place| self.early.remove(place));
        early.filter(|(.., last)| now.since(*last) < PAIRING_RETRY_WINDOW).map_or(0, |(_, tries, _)| tries)
    }

    pub(crate) const fn before_pairing(&self) -> u64 {
        self.before_pairing
    }

    /// Records a client that connected with keys that are not paired with this gateway.
    pub(crate) fn record_unpaired(&mut self, client: &ClientId, source: &str, now: Monotonic) {
        self.clear_unpaired(client);
        self.not_paired.push_front((client.clone(), source.to_owned(), now));
        self.not_paired.truncate(MAX_UNPAIRED);
    }

    /// Removes a client from the list of refused unpaired clients.
    pub(crate) fn clear_unpaired(&mut self, client: &ClientId) {
        self.not_paired.retain(|(known, ..)| known != client);
    }

    /// Returns the unpaired clients refused within the last hour, newest first.
    pub(crate) fn not_paired(&self, now: Monotonic) -> Vec<NotPaired> {
        let lately = self.not_paired.iter().filter(|(.., at)| now.since(*at) < UNPAIRED_LISTED_FOR);
        let view = |(client, source, _): &(ClientId, String, Monotonic)| NotPaired {
            kind: client.kind().to_string(),
            id: client.to_string(),
            source: source.clone(),
        };
        lately.map(view).collect()
    }

    pub(crate) const fn resumptions(&self) -> u64 {
        self.resumptions
    }

    /// Lists a non-fatal client error among the refusals, as a diagnostic for client developers. Repeats are listed
    /// once.
    pub(crate) fn remark(&mut self, remark: RefusalView) {
        self.last.retain(|known| (&known.client, &known.reason) != (&remark.client, &remark.reason));
        self.push(remark);
    }

    fn push(&mut self, refusal: RefusalView) {
        if self.last.len() >= MAX_REFUSALS {
            self.last.pop_front();
        }
        self.last.push_back(refusal);
    }

    /// Returns the last `limit` refusals, newest first.
    pub(crate) fn last(&self, limit: usize) -> Vec<RefusalView> {
        self.last.iter().rev().take(limit).cloned().collect()
    }

    /// The total number of refusals since start-up.
    pub(crate) const fn total(&self) -> u64 {
        self.total
    }

    /// Returns and resets the number of refusals that the rate limit kept out of the journal.
    pub(crate) const fn take_suppressed(&mut self) -> u64 {
        std::mem::replace(&mut self.unreported, 0)
    }
}

/// Whether a fault is a failed login or pairing attempt, as opposed to a protocol error.
const fn is_auth_failure(fault: &Fault) -> bool {
    !matches!(
        fault,
        Fault::PeerFrame(_)
            | Fault::PeerMalformed(_)
            | Fault::Mistake(
                ClientProtocolError::Field { .. }
                    | ClientProtocolError::Share { .. }
                    | ClientProtocolError::Unfinished { .. }
                    | ClientProtocolError::Channel(_)
            )
            | Fault::PeerOutOfOrder { .. }
            | Fault::PeerLimit(_)
            | Fault::PeerVersion(_)
            | Fault::PeerSuite
            | Fault::DeniedNotPostQuantum
            | Fault::PeerSlow
            | Fault::DeniedOtherGateway
            | Fault::DeniedBusy
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(n: usize) -> RefusalView {
        RefusalView {
            time: n.to_string(),
            source: String::new(),
            client: String::new(),
            reason: String::new(),
        }
    }

    #[test]
    fn unpaired_client_list_is_bounded_and_expires() {
        let mut refusals = Refusals::default();
        for n in 0..200 {
            refusals.record_unpaired(
                &ClientId::Patient(format!("P{}", n / 2).parse().unwrap()),
                "",
                Monotonic(0),
            );
        }
        let named = refusals.not_paired(Monotonic(0));
        assert_eq!((named.len(), &*named[0].id, &*named[1].id), (MAX_UNPAIRED, "P99", "P98"));
        assert!(refusals.not_paired(Monotonic(0) + UNPAIRED_LISTED_FOR).is_empty());
    }

    #[test]
    fn only_successful_pairing_attempts_count_as_harmless() {
        let mut refusals = Refusals::default();
        refusals.record_unknown_code("192.0.2.1:1", Monotonic(0));
        let later = Monotonic(0) + PAIRING_RETRY_WINDOW;
        for source in ["192.0.2.1:2", "192.0.2.2:2", "192.0.2.1:3"] {
            refusals.record_unknown_code(source, later);
        }
        refusals.has_paired("192.0.2.1:4", later);
        refusals.has_paired("192.0.2.1:5", later);
        assert_eq!(refusals.before_pairing(), 2);
    }

    #[test]
    fn protocol_error_flood_does_not_hide_failed_logins() {
        let mut refusals = Refusals::default();
        let reported_count =
            (0..MAX_REFUSALS + 500).filter(|n| refusals.note(refusal(*n), &Fault::PeerSlow)).count();
        assert!(reported_count < MAX_REFUSALS, "{reported_count}");
        assert!(refusals.note(refusal(9), &Fault::DeniedCodeWrong { tries_left: 1 }));
        assert_eq!(refusals.total(), u64::try_from(MAX_REFUSALS).unwrap() + 501);
        assert_eq!(refusals.take_suppressed(), refusals.total() - 1 - u64::try_from(reported_count).unwrap());
        assert_eq!(refusals.take_suppressed(), 0);
        assert_eq!(refusals.last(usize::MAX).len(), MAX_REFUSALS);
        assert_eq!(refusals.last(1).first().unwrap().time, "9", "newest first");
    }
}
