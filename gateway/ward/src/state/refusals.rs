//! What was refused since this start: the last of it for the `refusals` verb, and how much of it is worth an event line
//! and a row of the journal. A flood is counted, not written; and noise cannot hide those who claimed to be somebody.

use std::{
    collections::VecDeque,
    net::{IpAddr, SocketAddr},
    num::NonZeroU32,
    time::Duration,
};

use gateway_model::view::{NotPaired, RefusalView};
use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use protocol::{error::Fault, id::ClientId, mistake::Mistake, time::Monotonic};

/// Refusals kept in memory.
const KEPT: usize = 1_000;
/// Refusals told of per second, of each of the two sorts.
const TOLD_PER_SECOND: NonZeroU32 = NonZeroU32::new(20).expect("20 is not zero");

/// So many of those who are not paired are named, each for so long after its last try. Anybody can claim a name.
const NAMED: usize = 20;
const NAMED_FOR: Duration = Duration::from_secs(3_600);

/// Tries that lie further apart are not those of one wearable that waits for its code.
const SAME_WAIT: Duration = Duration::from_secs(120);

/// The refusals of one start.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    last: VecDeque<RefusalView>,
    total: u64,
    /// Of these, resumptions: such a client logs in afresh by itself.
    resumptions: u64,
    /// Who came with a code that was not open, how often, and when last. A wearable that shows its code does, until that is typed here.
    early: VecDeque<(IpAddr, u64, Monotonic)>,
    /// Such tries from where a wearable was paired soon after.
    before_pairing: u64,
    not_paired: VecDeque<(ClientId, String, Monotonic)>,
    untold: u64,
    noise: Bucket,
    claims: Bucket,
}

/// The rate limit for reporting one sort of refusal.
#[derive(Debug)]
struct Bucket(DefaultDirectRateLimiter);

impl Default for Bucket {
    fn default() -> Self {
        Self(RateLimiter::direct(Quota::per_second(TOLD_PER_SECOND)))
    }
}

impl Refusals {
    /// Takes note of one; whether it should be told and audited, too.
    pub(crate) fn note(&mut self, refusal: RefusalView, fault: &Fault) -> bool {
        self.total += 1;
        self.resumptions += u64::from(*fault == Fault::DeniedToken);
        self.keep(refusal);
        let Bucket(bucket) = if is_a_claim(fault) { &self.claims } else { &self.noise };
        let told = bucket.check().is_ok();
        self.untold += u64::from(!told);
        told
    }

    /// Takes note of a try with a code that is not open.
    pub(crate) fn came_early(&mut self, source: &str, now: Monotonic) {
        let Ok(source) = source.parse::<SocketAddr>() else { return };
        let tries = self.take_early(source, now) + 1;
        self.early.push_front((source.ip(), tries, now));
        self.early.truncate(KEPT);
    }

    /// A wearable knew its code: its tries until then were no guesses.
    pub(crate) fn has_paired(&mut self, source: &str, now: Monotonic) {
        self.before_pairing += source.parse().map_or(0, |source| self.take_early(source, now));
    }

    fn take_early(&mut self, source: SocketAddr, now: Monotonic) -> u64 {
        let place = self.early.iter().position(|(known, ..)| *known == source.ip());
        let early = place.and_then(|place| self.early.remove(place));
        early.filter(|(.., last)| now.since(*last) < SAME_WAIT).map_or(0, |(_, tries, _)| tries)
    }

    pub(crate) const fn before_pairing(&self) -> u64 {
        self.before_pairing
    }

    /// Takes note of who came with keys that are not paired here.
    pub(crate) fn turn_away(&mut self, client: &ClientId, source: &str, now: Monotonic) {
        self.let_in(client);
        self.not_paired.push_front((client.clone(), source.to_owned(), now));
        self.not_paired.truncate(NAMED);
    }

    /// A client is paired after all.
    pub(crate) fn let_in(&mut self, client: &ClientId) {
        self.not_paired.retain(|(known, ..)| known != client);
    }

    /// Who was turned away of late, the last first.
    pub(crate) fn not_paired(&self, now: Monotonic) -> Vec<NotPaired> {
        let lately = self.not_paired.iter().filter(|(.., at)| now.since(*at) < NAMED_FOR);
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

    /// Takes note of a client's mistake that cost it nothing: whoever writes one looks here. The same one counts once.
    pub(crate) fn remark(&mut self, remark: RefusalView) {
        self.last.retain(|known| (&known.client, &known.reason) != (&remark.client, &remark.reason));
        self.keep(remark);
    }

    fn keep(&mut self, refusal: RefusalView) {
        if self.last.len() >= KEPT {
            self.last.pop_front();
        }
        self.last.push_back(refusal);
    }

    /// The last `limit`, the newest first.
    pub(crate) fn last(&self, limit: usize) -> Vec<RefusalView> {
        self.last.iter().rev().take(limit).cloned().collect()
    }

    /// All of this start.
    pub(crate) const fn total(&self) -> u64 {
        self.total
    }

    /// How many were not told since the last call.
    pub(crate) const fn take_untold(&mut self) -> u64 {
        std::mem::replace(&mut self.untold, 0)
    }
}

/// Whether somebody claimed to be a client or to know a code, rather than only breaking the protocol.
const fn is_a_claim(fault: &Fault) -> bool {
    !matches!(
        fault,
        Fault::PeerFrame(_)
            | Fault::PeerMalformed(_)
            | Fault::Mistake(
                Mistake::Field { .. }
                    | Mistake::Share { .. }
                    | Mistake::Unfinished { .. }
                    | Mistake::Channel(_)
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
    fn who_is_not_paired_is_named_once_for_an_hour_and_a_flood_of_names_is_not_kept() {
        let mut refusals = Refusals::default();
        for n in 0..200 {
            refusals.turn_away(&ClientId::Patient(format!("P{}", n / 2).parse().unwrap()), "", Monotonic(0));
        }
        let named = refusals.not_paired(Monotonic(0));
        assert_eq!((named.len(), &*named[0].id, &*named[1].id), (NAMED, "P99", "P98"));
        assert!(refusals.not_paired(Monotonic(0) + NAMED_FOR).is_empty());
    }

    #[test]
    fn only_tries_that_led_to_a_pairing_count_as_harmless() {
        let mut refusals = Refusals::default();
        refusals.came_early("192.0.2.1:1", Monotonic(0));
        let later = Monotonic(0) + SAME_WAIT;
        for source in ["192.0.2.1:2", "192.0.2.2:2", "192.0.2.1:3"] {
            refusals.came_early(source, later);
        }
        refusals.has_paired("192.0.2.1:4", later);
        refusals.has_paired("192.0.2.1:5", later);
        assert_eq!(refusals.before_pairing(), 2);
    }

    #[test]
    fn a_flood_of_noise_is_counted_and_hides_no_claim() {
        let mut refusals = Refusals::default();
        let told = (0..KEPT + 500).filter(|n| refusals.note(refusal(*n), &Fault::PeerSlow)).count();
        assert!(told < KEPT, "{told}");
        assert!(refusals.note(refusal(9), &Fault::DeniedCodeWrong { tries_left: 1 }));
        assert_eq!(refusals.total(), u64::try_from(KEPT).unwrap() + 501);
        assert_eq!(refusals.take_untold(), refusals.total() - 1 - u64::try_from(told).unwrap());
        assert_eq!(refusals.take_untold(), 0);
        assert_eq!(refusals.last(usize::MAX).len(), KEPT);
        assert_eq!(refusals.last(1).first().unwrap().time, "9", "newest first");
    }
}
