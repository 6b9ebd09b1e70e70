//! The patient load scenario: logins, an idle period, broadcasts and network failures.

use std::{
    path::Path,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use host::Clock;
use tokio::{
    runtime::Handle,
    time::{sleep, timeout},
};

use super::{
    AT_ONCE, Figures, PAUSE, Size,
    crowd::{Crowd, Step},
    each,
    marks::PATIENCE,
    median, ms,
    site::{Lines, Site},
};

/// Number of logins timed. With more, the result would include the cost of serving clients that are already connected.
const TIMED_LOGINS: usize = 1_000;
/// Length of the idle measurement, covering one round of probes and two of heartbeats.
const REST: Duration = Duration::from_secs(10);

/// The gateway's load results, including measurements that do not apply to the comparison servers.
#[derive(Debug)]
pub(super) struct Measured {
    pub(super) common: Figures,
    pub(super) resumed_ms: f64,
    /// Time for all patients to complete a full login.
    pub(super) all_in_s: f64,
    /// Gateway CPU time per idle patient per second.
    pub(super) idle_us: f64,
    /// Gateway CPU time per patient from an alert to its delivery report. `reported_ms` is the elapsed time.
    pub(super) receipt_us: f64,
    pub(super) reported_ms: f64,
    pub(super) disturbed: Disturbed,
    pub(super) all_back_s: f64,
    /// Number of reconnecting clients that needed a full login instead of resuming with their ticket.
    pub(super) back_by_full_login: usize,
    pub(super) lost: usize,
}

/// Broadcast latency while half of the clients are reconnecting.
#[derive(Debug)]
pub(super) struct Disturbed {
    pub(super) p99_ms: f64,
    /// The longest time that a reconnecting client waited for the broadcast after logging in.
    pub(super) after_login_ms: f64,
}

/// Runs the patient load scenario. `beside` is a second runtime, for clients that log in while others are being timed.
pub(super) async fn measure(program: &Path, size: Size, clock: Clock, beside: &Handle) -> Measured {
    let (count, here) = (size.patients, Handle::current());
    let (half, timed) = (count / 2, TIMED_LOGINS.min(count / 2));
    let site = Site::open(program, count, 0, Lines::Discarded).await;
    let (crowd, usage) = (Crowd::new(&site.patients, clock), site.usage);
    sleep(PAUSE).await;
    let (empty, begin) = (usage.kib(), clock.elapsed());

    let mut first = crowd.come(0..timed, AT_ONCE, &here);
    let full = usage.during("full logins", crowd.entered.of(timed)).await;
    let first_in = clock.elapsed() - begin;
    first.shutdown().await;
    sleep(PAUSE).await;
    crowd.entered.clear();
    first = crowd.come(0..timed, AT_ONCE, &here);
    let resumed = usage.during("resumed logins", crowd.entered.of(timed)).await;
    assert_eq!(crowd.full_logins.load(Relaxed), timed, "every client must resume without a full login");

    let begin = clock.elapsed();
    let mut second = crowd.come(timed..half, AT_ONCE, &here);
    crowd.entered.of(half).await;
    let mut others = crowd.come(half..count, AT_ONCE, &here);
    let all_in = first_in + crowd.entered.last_of(count).await - begin;
    let rest = if count < TIMED_LOGINS { PAUSE } else { REST };
    let idle = usage.during("idle", sleep(rest)).await;
    let idle_kib = each(usage.kib() - empty, count);

    let mut rounds = Vec::new();
    for _ in 0..size.rounds {
        sleep(PAUSE).await;
        rounds.push(Box::pin(broadcast(&site, &crowd, clock)).await);
    }
    let [broadcast_us, last_ms, receipt_us, reported_ms] =
        [0, 1, 2, 3].map(|figure| median(rounds.iter().map(|round| round[figure]).collect()));

    others.shutdown().await;
    sleep(PAUSE).await;
    crowd.entered.clear();
    others = crowd.come(half..count, count, beside);
    let disturbed = Box::pin(disturb(&site, &crowd, half, clock)).await;

    tokio::join!(first.shutdown(), second.shutdown(), others.shutdown());
    sleep(PAUSE).await;
    crowd.entered.clear();
    let (begin, full_logins) = (clock.elapsed(), crowd.full_logins.load(Relaxed));
    let mut all = crowd.come(0..count, count, &here);
    let all_back = timeout(PATIENCE / 2, crowd.entered.last_of(count)).await;
    all.shutdown().await;
    Measured {
        common: Figures { login_ms: each(ms(full), timed), idle_kib, broadcast_us, last_ms },
        resumed_ms: each(ms(resumed), timed),
        all_in_s: all_in.as_secs_f64(),
        idle_us: each(ms(idle) * 1e3, count) / rest.as_secs_f64(),
        receipt_us,
        reported_ms,
        disturbed,
        all_back_s: all_back.map_or(f64::INFINITY, |last| (last - begin).as_secs_f64()),
        back_by_full_login: crowd.full_logins.load(Relaxed) - full_logins,
        lost: crowd.lost.load(Relaxed),
    }
}

/// Sends one broadcast. Returns CPU microseconds per patient and elapsed milliseconds, first until delivery and then
/// until the delivery report. The clients' signing time is excluded.
async fn broadcast(site: &Site, crowd: &Arc<Crowd>, clock: Clock) -> [f64; 4] {
    let count = site.patients.clients.len();
    crowd.alerted.clear();
    crowd.signed.clear();
    crowd.step.send_replace(Step::Note);
    let (begin, mut alert) = (clock.elapsed(), Box::pin(site.alert()));
    let until_signed = async {
        let out = site.usage.during("broadcast", crowd.alerted.of(count)).await;
        let last = crowd.alerted.last_of(count).await - begin;
        crowd.step.send_replace(Step::Sign);
        crowd.signed.of(count).await;
        (out, last)
    };
    let (out, last) = tokio::select! {
        biased;
        measured = until_signed => measured,
        _ = &mut alert => unreachable!("the report cannot arrive before any receipt is sent"),
    };
    let begin = clock.elapsed();
    crowd.step.send_replace(Step::Send);
    let back = site.usage.during("receipts", alert).await;
    let reported = last + clock.elapsed() - begin;
    [each(ms(out) * 1e3, count), ms(last), each(ms(out + back) * 1e3, count), ms(reported)]
}

/// Measures a broadcast sent while `present` clients are connected and a tenth of the rest have reconnected. All
/// clients send their receipts immediately.
async fn disturb(site: &Site, crowd: &Crowd, present: usize, clock: Clock) -> Disturbed {
    let count = site.patients.clients.len();
    crowd.entered.of((count - present).div_ceil(10)).await;
    crowd.alerted.clear();
    let raised = clock.elapsed();
    site.alert().await;
    let (entered, alerted) = (crowd.entered.of(count - present).await, crowd.alerted.of(count).await);
    let mut waited: Vec<_> = alerted.range(..present).map(|(_, at)| *at - raised).collect();
    waited.sort_unstable();
    let after_login = entered.iter().map(|(number, at)| alerted[number].saturating_sub(raised.max(*at)));
    Disturbed {
        p99_ms: ms(waited[(present * 99).div_ceil(100) - 1]),
        after_login_ms: ms(after_login.max().unwrap_or_default()),
    }
}
