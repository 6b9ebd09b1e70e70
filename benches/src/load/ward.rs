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
    CONCURRENT_LOGINS, Figures, SETTLE_DELAY, Size,
    client_pool::{ClientPool, Step},
    median,
    milestone::MILESTONE_TIMEOUT,
    ms, per_item,
    test_gateway::{EventOutput, TestGateway},
};

/// Number of logins timed. With more, the result would include the cost of serving clients that are already connected.
const TIMED_LOGINS: usize = 1_000;
/// Length of the idle measurement, covering one round of probes and two of heartbeats.
const IDLE_PERIOD: Duration = Duration::from_secs(10);

/// The gateway's load results, including measurements that do not apply to the comparison servers.
#[derive(Debug)]
pub(super) struct GatewayResults {
    pub(super) common: Figures,
    pub(super) resumed_ms: f64,
    /// Time for all patients to complete a full login.
    pub(super) all_in_s: f64,
    /// Gateway CPU time per idle patient per second.
    pub(super) idle_us: f64,
    /// Gateway CPU time per patient from an alert to its delivery report. `reported_ms` is the elapsed time.
    pub(super) receipt_us: f64,
    pub(super) reported_ms: f64,
    pub(super) disturbed: ReconnectLatency,
    pub(super) all_back_s: f64,
    /// Number of reconnecting clients that needed a full login instead of resuming with their ticket.
    pub(super) back_by_full_login: usize,
    pub(super) lost: usize,
}

/// Broadcast latency while half of the clients are reconnecting.
#[derive(Debug)]
pub(super) struct ReconnectLatency {
    pub(super) p99_ms: f64,
    /// The longest time that a reconnecting client waited for the broadcast after logging in.
    pub(super) after_login_ms: f64,
}

/// Runs the patient load scenario. `beside` is a second runtime, for clients that log in while others are being timed.
pub(super) async fn measure(program: &Path, size: Size, clock: Clock, beside: &Handle) -> GatewayResults {
    let (count, here) = (size.patients, Handle::current());
    let (half, timed) = (count / 2, TIMED_LOGINS.min(count / 2));
    let site = TestGateway::open(program, count, 0, EventOutput::Discarded).await;
    let (crowd, usage) = (ClientPool::new(&site.patients, clock), site.usage);
    sleep(SETTLE_DELAY).await;
    let (empty, begin) = (usage.kib(), clock.elapsed());

    let mut first = crowd.connect_clients(0..timed, CONCURRENT_LOGINS, &here);
    let full = usage.cpu_time_during("full logins", crowd.entered.wait_for(timed)).await;
    let first_in = clock.elapsed() - begin;
    first.shutdown().await;
    sleep(SETTLE_DELAY).await;
    crowd.entered.clear();
    first = crowd.connect_clients(0..timed, CONCURRENT_LOGINS, &here);
    let resumed = usage.cpu_time_during("resumed logins", crowd.entered.wait_for(timed)).await;
    assert_eq!(crowd.full_logins.load(Relaxed), timed, "every client must resume without a full login");

    let begin = clock.elapsed();
    let mut second = crowd.connect_clients(timed..half, CONCURRENT_LOGINS, &here);
    crowd.entered.wait_for(half).await;
    let mut others = crowd.connect_clients(half..count, CONCURRENT_LOGINS, &here);
    let all_in = first_in + crowd.entered.wait_for_last(count).await - begin;
    let rest = if count < TIMED_LOGINS { SETTLE_DELAY } else { IDLE_PERIOD };
    let idle = usage.cpu_time_during("idle", sleep(rest)).await;
    let idle_kib = per_item(usage.kib() - empty, count);

    let mut rounds = Vec::new();
    for _ in 0..size.rounds {
        sleep(SETTLE_DELAY).await;
        rounds.push(Box::pin(broadcast(&site, &crowd, clock)).await);
    }
    let [broadcast_us, last_ms, receipt_us, reported_ms] =
        [0, 1, 2, 3].map(|figure| median(rounds.iter().map(|round| round[figure]).collect()));

    others.shutdown().await;
    sleep(SETTLE_DELAY).await;
    crowd.entered.clear();
    others = crowd.connect_clients(half..count, count, beside);
    let disturbed = Box::pin(broadcast_during_reconnect(&site, &crowd, half, clock)).await;

    tokio::join!(first.shutdown(), second.shutdown(), others.shutdown());
    sleep(SETTLE_DELAY).await;
    crowd.entered.clear();
    let (begin, full_logins) = (clock.elapsed(), crowd.full_logins.load(Relaxed));
    let mut all = crowd.connect_clients(0..count, count, &here);
    let all_back = timeout(MILESTONE_TIMEOUT / 2, crowd.entered.wait_for_last(count)).await;
    all.shutdown().await;
    GatewayResults {
        common: Figures { login_ms: per_item(ms(full), timed), idle_kib, broadcast_us, last_ms },
        resumed_ms: per_item(ms(resumed), timed),
        all_in_s: all_in.as_secs_f64(),
        idle_us: per_item(ms(idle) * 1e3, count) / rest.as_secs_f64(),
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
async fn broadcast(site: &TestGateway, crowd: &Arc<ClientPool>, clock: Clock) -> [f64; 4] {
    let count = site.patients.clients.len();
    crowd.alerted.clear();
    crowd.signed.clear();
    crowd.step.send_replace(Step::Note);
    let (begin, mut alert) = (clock.elapsed(), Box::pin(site.alert()));
    let until_signed = async {
        let out = site.usage.cpu_time_during("broadcast", crowd.alerted.wait_for(count)).await;
        let last = crowd.alerted.wait_for_last(count).await - begin;
        crowd.step.send_replace(Step::Sign);
        crowd.signed.wait_for(count).await;
        (out, last)
    };
    let (out, last) = tokio::select! {
        biased;
        measured = until_signed => measured,
        _ = &mut alert => unreachable!("the gateway reported the broadcast's receipts before any patient had sent one"),
    };
    let begin = clock.elapsed();
    crowd.step.send_replace(Step::Send);
    let back = site.usage.cpu_time_during("receipts", alert).await;
    let reported = last + clock.elapsed() - begin;
    [per_item(ms(out) * 1e3, count), ms(last), per_item(ms(out + back) * 1e3, count), ms(reported)]
}

/// Measures a broadcast sent while `present` clients are connected and a tenth of the rest have reconnected. All
/// clients send their receipts immediately.
async fn broadcast_during_reconnect(
    site: &TestGateway,
    crowd: &ClientPool,
    present: usize,
    clock: Clock,
) -> ReconnectLatency {
    let count = site.patients.clients.len();
    crowd.entered.wait_for((count - present).div_ceil(10)).await;
    crowd.alerted.clear();
    let raised = clock.elapsed();
    site.alert().await;
    let (entered, alerted) =
        (crowd.entered.wait_for(count - present).await, crowd.alerted.wait_for(count).await);
    let mut waited: Vec<_> = alerted.range(..present).map(|(_, at)| *at - raised).collect();
    waited.sort_unstable();
    let after_login = entered.iter().map(|(number, at)| alerted[number].saturating_sub(raised.max(*at)));
    ReconnectLatency {
        p99_ms: ms(waited[(present * 99).div_ceil(100) - 1]),
        after_login_ms: ms(after_login.max().unwrap_or_default()),
    }
}
