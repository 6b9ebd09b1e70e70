//! Decides when a request may go to a notification server. It reserves most of the server's rate limit for alarms, and
//! backs off after the server rejects a login or a recipient. No I/O.
//!
//! The remaining allowance is only an estimate, so it delays only silent messages.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use alarms::Priority;
use tokio::time::Instant;

use super::delivery::FailureKind;

const DAY: Duration = Duration::from_secs(86_400);
/// The delay after a rejection. It doubles with each retry, up to the maximum.
const REJECTION_DELAY: Duration = Duration::from_secs(60);
const MAX_REJECTION_DELAY: Duration = Duration::from_secs(900);
/// How long a rate-limit response or a high-priority retry affects other retries. It exceeds their maximum backoff.
const CONTENTION_WINDOW: Duration = Duration::from_secs(6);
/// Stands for the recipient of a request that has none. Its rejection applies to all recipients.
pub(super) const WHOLE_SERVER: &str = "";

/// A server's limits on messages. Zero disables a limit.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RateLimit {
    pub(super) burst: u32,
    pub(super) per_minute: u32,
    pub(super) per_day: u32,
}

impl RateLimit {
    /// The time in which the server restores the allowance for one message.
    fn interval(self) -> Duration {
        Duration::from_secs(60).checked_div(self.per_minute).unwrap_or_default()
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Attempt {
    /// The first attempt to send an audible notification.
    Alarm,
    /// A later attempt to send an audible notification.
    Retry { priority: Priority, is_repeat: bool },
    /// A silent message, on a server that has this many recipients.
    Update { recipients: usize },
    /// A health check.
    Probe,
}

#[derive(Debug, Default)]
pub(super) struct Throttle {
    limit: RateLimit,
    /// When the server's token bucket will be full again.
    full_at: Option<Instant>,
    /// The times of the latest accepted messages, up to half of the daily limit.
    accepted: VecDeque<Instant>,
    rate_limited_at: Option<Instant>,
    urgent_retry_at: Option<Instant>,
    /// For each rejected recipient, the start and length of the current delay.
    rejections: BTreeMap<String, (Instant, Duration)>,
}

impl Throttle {
    pub(super) fn new(limit: RateLimit) -> Self {
        Self { limit, ..Self::default() }
    }

    /// Returns whether the caller may make this attempt now.
    pub(super) fn admit(&mut self, attempt: Attempt, to: &str, now: Instant) -> bool {
        let is_recent = |time: Option<Instant>| time.is_some_and(|time| now - time < CONTENTION_WINDOW);
        let has_allowance = match attempt {
            Attempt::Alarm => return true,
            Attempt::Probe | Attempt::Retry { priority: Priority::High, .. } => true,
            Attempt::Retry { .. } => !(is_recent(self.rate_limited_at) && is_recent(self.urgent_retry_at)),
            Attempt::Update { recipients } => self.has_headroom(recipients, now),
        };
        let is_admitted = has_allowance && self.claim_retry(to, now);
        if is_admitted && matches!(attempt, Attempt::Retry { priority: Priority::High, is_repeat: false }) {
            self.urgent_retry_at = Some(now);
        }
        is_admitted
    }

    /// Returns whether one more message leaves the reserve for alarms: half of the daily limit, and three quarters of
    /// the burst or two messages per recipient, whichever is more. A full bucket always allows one.
    fn has_headroom(&self, recipients: usize, now: Instant) -> bool {
        let burst = self.limit.burst;
        let two_rounds = u32::try_from(2 * recipients).unwrap_or(u32::MAX);
        let spare = (burst / 4).min(burst.saturating_sub(two_rounds));
        let is_day_spent = self.accepted.len() == self.daily_share()
            && self.accepted.front().is_some_and(|oldest| now - *oldest < DAY);
        !is_day_spent && self.refill_time(now) <= self.limit.interval() * spare.saturating_sub(1)
    }

    /// Returns whether no rejection delays `to`. An expired delay starts again, so that only one sender retries.
    fn claim_retry(&mut self, to: &str, now: Instant) -> bool {
        let relevant =
            self.rejections.iter_mut().filter(|(key, _)| [WHOLE_SERVER, to].contains(&key.as_str()));
        let delays: Vec<_> = relevant.map(|(_, delay)| delay).collect();
        if delays.iter().any(|(start, length)| now < *start + *length) {
            return false;
        }
        for delay in delays {
            *delay = (now, MAX_REJECTION_DELAY.min(delay.1 * 2));
        }
        true
    }

    fn daily_share(&self) -> usize {
        self.limit.per_day.div_ceil(2) as usize
    }

    fn refill_time(&self, now: Instant) -> Duration {
        self.full_at.map_or(Duration::ZERO, |full_at| full_at.saturating_duration_since(now))
    }

    fn set_refill_time(&mut self, time: Duration, now: Instant) {
        self.full_at = Some(now + time.min(self.limit.interval() * self.limit.burst));
    }

    /// Counts a message before it is sent, so that concurrent senders see it.
    pub(super) fn start_message(&mut self, now: Instant) {
        self.set_refill_time(self.refill_time(now) + self.limit.interval(), now);
    }

    /// Corrects the estimate with a message's result.
    pub(super) fn finish_message(&mut self, to: &str, failure: Option<FailureKind>, now: Instant) {
        match failure {
            None => {
                self.accepted.push_back(now);
                if self.accepted.len() > self.daily_share() {
                    self.accepted.pop_front();
                }
            }
            Some(FailureKind::RateLimited) => {
                self.rate_limited_at = Some(now);
                self.set_refill_time(Duration::MAX, now);
            }
            Some(_) => self.set_refill_time(self.refill_time(now).saturating_sub(self.limit.interval()), now),
        }
        self.record_result(to, failure, now);
    }

    /// Starts a delay if the server rejected a request, and ends it if the request succeeded.
    pub(super) fn record_result(&mut self, to: &str, failure: Option<FailureKind>, now: Instant) {
        let rejected = match failure {
            None => return self.rejections.retain(|key, _| key != to && key != WHOLE_SERVER),
            Some(FailureKind::Transient | FailureKind::RateLimited) => return,
            Some(FailureKind::Login) => WHOLE_SERVER,
            Some(FailureKind::Rejected) => to,
        };
        self.rejections.entry(rejected.into()).or_insert((now, REJECTION_DELAY));
    }

    pub(super) fn clear_rejections(&mut self) {
        self.rejections.clear();
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
    use rand_core::Rng;

    use super::*;

    const NTFY: RateLimit = RateLimit { burst: 60, per_minute: 12, per_day: 0 };
    const UPDATE: Attempt = Attempt::Update { recipients: 12 };
    const HIGH: Attempt = Attempt::Retry { priority: Priority::High, is_repeat: false };
    const MEDIUM: Attempt = Attempt::Retry { priority: Priority::Medium, is_repeat: false };

    fn seconds(count: u64) -> impl Iterator<Item = Instant> {
        let start = Instant::now();
        (0..count).map(move |second| start + Duration::from_secs(second))
    }

    impl Throttle {
        fn send(&mut self, attempt: Attempt, to: &str, failure: Option<FailureKind>, now: Instant) -> bool {
            let is_admitted = self.admit(attempt, to, now);
            if is_admitted {
                self.start_message(now);
                self.finish_message(to, failure, now);
            }
            is_admitted
        }
    }

    #[test]
    fn updates_use_spare_allowance_and_never_the_reserve() {
        for recipients in 1..80 {
            let mut rng = ChaCha8Rng::seed_from_u64(recipients as u64);
            // The server's own bucket, in fifths of a message.
            let (mut throttle, mut tokens) = (Throttle::new(NTFY), 300);
            let reserve = 5 * (2 * recipients).clamp(45, 59);
            for now in seconds(3_600) {
                tokens = 300.min(tokens + 1);
                let mut was_limited = false;
                for _ in 0..if rng.next_u32().is_multiple_of(300) { recipients } else { 0 } {
                    was_limited = tokens < 5;
                    assert!(throttle.send(
                        Attempt::Alarm,
                        "a",
                        was_limited.then_some(FailureKind::RateLimited),
                        now
                    ));
                    tokens -= if was_limited { 0 } else { 5 };
                }
                while throttle.send(Attempt::Update { recipients }, "a", None, now) {
                    tokens -= 5;
                    assert!(!was_limited && tokens >= reserve, "{recipients} recipients, {tokens}");
                }
                assert!(tokens < reserve + 10, "{recipients} recipients, {tokens}");
            }
        }
    }

    #[test]
    fn updates_leave_half_of_the_daily_limit() {
        let mut throttle = Throttle::new(RateLimit { per_day: 250, ..NTFY });
        let times = seconds(2 * 86_400).step_by(60);
        assert_eq!(times.filter(|now| throttle.send(UPDATE, "a", None, *now)).count(), 2 * 125);
    }

    #[test]
    fn estimate_never_delays_an_audible_notification() {
        let (mut throttle, now) = (Throttle::new(RateLimit { per_day: 250, ..NTFY }), Instant::now());
        for attempt in [Attempt::Alarm, HIGH, MEDIUM].repeat(200) {
            assert!(throttle.send(attempt, "a", None, now));
        }
        assert!(!throttle.admit(UPDATE, "a", now));
    }

    #[test]
    fn outage_or_disabled_limit_delays_no_update() {
        for (limit, failure) in [
            (NTFY, Some(FailureKind::Transient)),
            (RateLimit { burst: 0, ..NTFY }, None),
            (RateLimit { per_minute: 0, ..NTFY }, None),
        ] {
            let (mut throttle, now) = (Throttle::new(limit), Instant::now());
            assert!((0..200).all(|_| throttle.send(UPDATE, "a", failure, now)));
        }
    }

    #[test]
    fn high_priority_retries_go_first_while_the_server_refuses() {
        let (mut throttle, now) = (Throttle::new(NTFY), Instant::now());
        throttle.send(HIGH, "a", Some(FailureKind::RateLimited), now);
        let mut admitted =
            |now| [Attempt::Alarm, MEDIUM, UPDATE, HIGH].map(|one| throttle.admit(one, "b", now));
        assert_eq!(admitted(now), [true, false, false, true]);
        assert_eq!(admitted(now + CONTENTION_WINDOW), [true, true, false, true]);
    }

    #[test]
    fn rejected_login_is_retried_rarely_by_all_senders_together() {
        let (mut throttle, mut logins) = (Throttle::new(NTFY), 0);
        for now in seconds(3_600) {
            for (attempt, to) in [(HIGH, "a"), (UPDATE, "b"), (Attempt::Probe, WHOLE_SERVER)] {
                logins += u32::from(throttle.send(attempt, to, Some(FailureKind::Login), now));
            }
            assert!(throttle.admit(Attempt::Alarm, "a", now));
        }
        // At minutes 0, 1, 3, 7, 15, 30 and 45.
        assert_eq!(logins, 7);
    }

    #[test]
    fn rejected_recipient_alone_waits_until_a_message_reaches_it() {
        let (mut throttle, now) = (Throttle::new(NTFY), Instant::now());
        throttle.send(Attempt::Alarm, "a", Some(FailureKind::Rejected), now);
        assert!(throttle.send(HIGH, "b", None, now) && !throttle.admit(HIGH, "a", now));
        assert!(throttle.send(Attempt::Alarm, "a", None, now) && throttle.admit(HIGH, "a", now));
    }
}
