//! The event loop's wake-up sources. They are polled fairly, so that network traffic and sampling cannot starve each
//! other.

use std::time::Duration;

use provision::device::Push;
use tokio::{
    sync::mpsc,
    time::{Interval, MissedTickBehavior, sleep},
};

use super::{CommandRequest, Speed};
use crate::transport::{GatewayTransport, TransportEvent};

pub(super) enum Wake {
    /// A command, or `None` if all senders have been dropped.
    Order(Option<CommandRequest>),
    Network(TransportEvent),
    /// A pushed configuration, or `None` for a status change or pending action.
    Provisioning(Option<Box<Push>>),
    SampleDue,
    TimeOut,
}

impl Wake {
    /// Waits for the next wake-up, choosing randomly if several are ready. Cancel-safe.
    pub(super) async fn next(
        orders: &mut mpsc::Receiver<CommandRequest>,
        cable: &mut GatewayTransport,
        due: Option<Duration>,
        sampling: Option<&mut Sampling>,
        provisioning: impl Future<Output = Self>,
    ) -> Self {
        tokio::select! {
            order = orders.recv() => Self::Order(order),
            arrival = cable.next() => Self::Network(arrival),
            wake = provisioning => wake,
            () = timed_out(due) => Self::TimeOut,
            () = sample_due(sampling) => Self::SampleDue,
        }
    }
}

/// The schedule for simulating each second.
pub(super) enum Sampling {
    Timed(Interval),
    /// Sample without any delay.
    Unlimited,
}

impl Sampling {
    pub(super) fn at(speed: Speed) -> Self {
        speed.interval().map_or(Self::Unlimited, |interval| {
            let mut ticks = tokio::time::interval(interval);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            Self::Timed(ticks)
        })
    }
}

async fn sample_due(sampling: Option<&mut Sampling>) {
    match sampling {
        Some(Sampling::Timed(ticks)) => _ = ticks.tick().await,
        Some(Sampling::Unlimited) => {}
        None => std::future::pending().await,
    }
}

async fn timed_out(after: Option<Duration>) {
    match after {
        // Skip the timer, because even a zero-length sleep is not ready on its first poll.
        Some(Duration::ZERO) => {}
        Some(after) => sleep(after).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn network_flood_does_not_starve_sampling_or_commands() {
        const EACH: usize = 200;
        let (give, mut orders) = mpsc::channel(EACH);
        let mut cable = GatewayTransport::flooded(EACH);
        let (mut seen, mut sampling) = ([0; 4], Sampling::Unlimited);
        for _ in 0..EACH {
            give.try_send(crate::act::SimCommand::Retry.into()).unwrap();
            let wake = Wake::next(
                &mut orders,
                &mut cable,
                Some(Duration::ZERO),
                Some(&mut sampling),
                std::future::pending(),
            );
            seen[match wake.await {
                Wake::Order(_) => 0,
                Wake::Network(_) => 1,
                Wake::TimeOut | Wake::Provisioning(_) => 2,
                Wake::SampleDue => 3,
            }] += 1;
        }
        // Each of the four sources should win about a quarter of the time.
        assert!(seen.iter().all(|times| *times > 10), "{seen:?}");
    }
}
