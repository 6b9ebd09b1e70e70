//! Keeps the live preview of MQTT readings current when the gateway or its network is overloaded.
//!
//! Receiving a message costs far less than decrypting and evaluating it. The gateway therefore keeps receiving while it
//! evaluates, and puts the newest messages first. The others are checked in the remaining time, for signs that no later
//! message carries.

use std::{
    collections::{HashMap, VecDeque},
    future::pending,
    iter, mem,
    time::Duration,
};

use mqtt::{BrokerError, Link, Publish};
use protocol::time::UnixMillis;
use tokio::{
    task::yield_now,
    time::{Instant, sleep},
};

/// The shortest time for which a batch collects messages.
const MIN_ROUND: Duration = Duration::from_millis(100);
/// If evaluating a batch takes this long, the gateway is overloaded.
const MAX_ROUND: Duration = Duration::from_secs(2);
/// Deferred messages are checked, a slice at a time, for this long in each round.
const CATCH_UP: Duration = Duration::from_secs(2);
const SLICE: usize = 64;
/// The limit on the memory of a batch, and on that of the deferred messages.
const MAX_BYTES: usize = 32 << 20;
/// A connection that is this far behind the broker must be replaced to get current readings.
const MAX_LAG: Duration = Duration::from_secs(5);
/// Payloads whose lengths differ by more bytes than this probably carry different signs.
const SIMILAR_LENGTH: usize = 8;

/// Received messages with their arrival times.
pub(super) type Batch = Vec<(Publish, UnixMillis)>;

/// The part of [`Link`] that a preview needs.
pub(super) trait Connection {
    async fn next(&mut self) -> Result<Option<Publish>, BrokerError>;
    fn lag(&self) -> Duration;
}

impl Connection for Link {
    async fn next(&mut self) -> Result<Option<Publish>, BrokerError> {
        Self::next(self).await
    }

    fn lag(&self) -> Duration {
        Self::lag(self)
    }
}

/// Calls `evaluate` with each batch and whether the preview is overloaded, until the connection fails or falls behind.
pub(super) async fn run<F: Future<Output = ()>>(
    mut connection: impl Connection,
    deferred: &mut Deferred,
    now: impl Fn() -> UnixMillis,
    evaluate: impl Fn(Batch, bool) -> F,
) -> Result<(), BrokerError> {
    let (mut batch, mut is_overloaded, mut received) = (Batch::new(), false, Ok(()));
    while received.is_ok() && connection.lag() < MAX_LAG {
        let (began, newest) = (Instant::now(), mem::take(&mut batch));
        let evaluating = async {
            evaluate(newest, is_overloaded).await;
            let until = Instant::now() + CATCH_UP;
            while Instant::now() < until && !deferred.messages.is_empty() {
                evaluate(iter::from_fn(|| deferred.pop()).take(SLICE).collect(), is_overloaded).await;
            }
        };
        let receiving = async {
            received = receive(&mut connection, &mut batch, &now).await;
            pending::<()>().await;
        };
        let round = async {
            tokio::join!(evaluating, sleep(MIN_ROUND));
            // Read what has arrived meanwhile, so that slow evaluation does not count as the connection's lag.
            yield_now().await;
        };
        tokio::select! {
            biased;
            () = round => {}
            () = receiving => {}
        }
        is_overloaded = began.elapsed() >= MAX_ROUND;
        if is_overloaded {
            deferred.take_older(&mut batch);
        }
    }
    evaluate(batch, is_overloaded || received.is_ok()).await;
    received
}

/// Receives messages until the batch is full. This function is cancellation safe.
async fn receive(
    connection: &mut impl Connection,
    batch: &mut Batch,
    now: impl Fn() -> UnixMillis,
) -> Result<(), BrokerError> {
    let mut bytes = 0;
    while bytes < MAX_BYTES {
        if let Some(message) = connection.next().await? {
            bytes += memory(&message);
            batch.push((message, now()));
        }
    }
    Ok(())
}

fn memory(message: &Publish) -> usize {
    size_of::<Publish>() + message.topic.len() + message.payload.len()
}

/// Messages that newer ones have overtaken, oldest first.
#[derive(Default)]
pub(super) struct Deferred {
    messages: VecDeque<(Publish, UnixMillis)>,
    bytes: usize,
}

impl Deferred {
    /// Defers each message that is followed by a similar one from the same monitor. Without decryption, only the length
    /// hints at an occasional cuff pressure among the monitor's continuous readings.
    fn take_older(&mut self, batch: &mut Batch) {
        let mut later = HashMap::<_, Vec<usize>>::new();
        let (newest, older): (Batch, Batch) =
            batch.drain(..).rev().partition(|(Publish { topic, payload, .. }, _)| {
                let lengths = later.entry(topic.to_vec()).or_default();
                let is_last = lengths.iter().all(|length| length.abs_diff(payload.len()) > SIMILAR_LENGTH);
                lengths.extend(is_last.then_some(payload.len()));
                is_last
            });
        batch.extend(newest.into_iter().rev());
        self.bytes += older.iter().map(|(message, _)| memory(message)).sum::<usize>();
        self.messages.extend(older.into_iter().rev());
        // The oldest are the first to arrive on the queued connection.
        while self.bytes > MAX_BYTES {
            self.pop();
        }
    }

    fn pop(&mut self) -> Option<(Publish, UnixMillis)> {
        self.messages.pop_front().inspect(|(message, _)| self.bytes -= memory(message))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use mqtt::QoS;
    use tokio::time::sleep_until;

    use super::*;

    /// A message's second, monitor and length.
    type Sent = (u8, u8, usize);

    /// Delivers each message at its time, then hangs up.
    struct Broker {
        start: Instant,
        messages: VecDeque<Sent>,
        congested_from: Duration,
    }

    impl Connection for Broker {
        async fn next(&mut self) -> Result<Option<Publish>, BrokerError> {
            let (second, monitor, length) = *self.messages.front().ok_or(BrokerError::HungUp)?;
            let due = self.start + Duration::from_secs(second.into());
            if due > Instant::now() {
                sleep_until(due).await;
            }
            self.messages.pop_front();
            let mut payload = vec![monitor; length];
            payload[0] = second;
            Ok(Some(Publish::new(monitor.to_string(), QoS::AtMostOnce, payload)))
        }

        fn lag(&self) -> Duration {
            self.start.elapsed().saturating_sub(self.congested_from)
        }
    }

    /// Returns each evaluated message with its delay in seconds, whether overload was reported, and the outcome. An
    /// overtaken message takes a tenth of the `cost`.
    async fn preview(
        sent: &[Sent],
        cost: Duration,
        congested_from: Duration,
    ) -> (Vec<(Sent, u64)>, bool, Result<(), BrokerError>) {
        let (start, seen, reported) = (Instant::now(), &RefCell::new(Vec::new()), &RefCell::new(false));
        let newest = &RefCell::new([0; 256]);
        let evaluate = |batch: Batch, is_overloaded| async move {
            *reported.borrow_mut() |= is_overloaded;
            for (Publish { payload, .. }, _) in batch {
                let known = newest.borrow()[usize::from(payload[1])];
                newest.borrow_mut()[usize::from(payload[1])] = known.max(payload[0]);
                sleep(if payload[0] < known { cost / 10 } else { cost }).await;
                let delay = start.elapsed().as_secs() - u64::from(payload[0]);
                seen.borrow_mut().push(((payload[0], payload[1], payload.len()), delay));
            }
        };
        let broker = Broker { start, messages: sent.to_vec().into(), congested_from };
        let outcome = run(broker, &mut Deferred::default(), || UnixMillis(0), evaluate).await;
        (seen.take(), reported.take(), outcome)
    }

    fn continuous(monitors: u8) -> Vec<Sent> {
        let each =
            |second| (0..monitors).map(move |monitor| (second, monitor, 300 + usize::from(second % 3) * 4));
        (0..120).flat_map(each).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn overloaded_ward_of_any_size_stays_current_and_skips_no_cuff() {
        for monitors in [3, 15, 200] {
            let cuffs = [(30, 255, 300), (50, 0, 340), (70, 1, 280)];
            let mut sent = [continuous(monitors), cuffs.to_vec()].concat();
            sent.sort_unstable();
            let cost = Duration::from_secs(4) / u32::from(monitors);
            let (mut seen, is_reported, _) = preview(&sent, cost, Duration::MAX).await;
            seen.retain(|(_, delay)| *delay <= 9);
            seen.sort_unstable();
            assert!(is_reported && cuffs.iter().all(|cuff| seen.iter().any(|(one, _)| one == cuff)));
            for monitor in 0..monitors {
                let seconds =
                    Vec::from_iter(seen.iter().filter(|(one, _)| one.1 == monitor).map(|(one, _)| one.0));
                assert!(seconds.windows(2).all(|pair| pair[1] - pair[0] <= 6), "{seconds:?}");
                assert_eq!(seconds.last(), Some(&119));
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn overtaken_messages_are_checked_soon_afterwards() {
        let sent = continuous(100);
        let (mut seen, is_reported, _) = preview(&sent, Duration::from_millis(30), Duration::MAX).await;
        assert!(is_reported && !seen.is_sorted() && seen.iter().all(|(_, delay)| *delay <= 9), "{seen:?}");
        seen.sort_unstable();
        assert!(seen.into_iter().map(|(one, _)| one).take(11_000).eq(sent.into_iter().take(11_000)));
    }

    #[test]
    fn deferred_messages_are_limited_to_the_newest() {
        let mut deferred = Deferred::default();
        let message = Publish::new("a".to_owned(), QoS::AtMostOnce, vec![0; MAX_BYTES / 4]);
        deferred.take_older(&mut (0..6).map(|at| (message.clone(), UnixMillis(at))).collect());
        assert!(iter::from_fn(|| deferred.pop()).map(|(_, at)| at.0).eq(2..5));
        assert_eq!(deferred.bytes, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn burst_from_one_monitor_is_no_overload() {
        let sent = [vec![(0, 0, 300); 500], continuous(20)].concat();
        let (seen, is_reported, outcome) = preview(&sent, Duration::from_millis(1), Duration::MAX).await;
        assert!(seen.into_iter().map(|(one, _)| one).eq(sent));
        assert!(!is_reported && outcome.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn congested_connection_is_reported_and_replaced() {
        let (seen, is_reported, outcome) =
            preview(&continuous(1), Duration::ZERO, Duration::from_secs(10)).await;
        assert!(is_reported && outcome.is_ok());
        assert_eq!(seen.len(), 16, "everything received is evaluated");
    }
}
