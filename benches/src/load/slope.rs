//! Soak test for memory leaks: tracks the gateway's memory while all patient clients are connected and each wearable
//! sends ten samples per second.

use std::{path::Path, sync::atomic::Ordering::Relaxed, time::Duration};

use host::Clock;
use tokio::{runtime::Handle, time::interval};

use super::{
    CONCURRENT_LOGINS,
    client_pool::ClientPool,
    median,
    process::Usage,
    runtime,
    samples::Devices,
    test_gateway::{EventOutput, TestGateway},
};

const READINGS: u32 = 60;
/// Memory growth tolerated as allocator noise, in KiB per hour. Leaking one byte per sample with 200 patients would be
/// seven times as much.
pub(super) const MAX_GROWTH_KIB_PER_HOUR: f64 = 1_024.0;

/// Reports each memory reading and the growth rate through the callback. Returns whether the growth is within
/// tolerance.
pub fn slope(program: &Path, patients: usize, long: Duration, mut on_progress: impl FnMut(&str)) -> bool {
    let clock = Clock::start();
    let slope = runtime().block_on(async {
        let site = TestGateway::open(program, patients, patients, EventOutput::Read).await;
        let crowd = ClientPool::new(&site.patients, clock);
        let _computers = crowd.connect_clients(0..patients, CONCURRENT_LOGINS, &Handle::current());
        let mut wearables = Devices::connect_to(&site.wearables, 32, clock).await;
        let slope = tokio::select! {
            slope = growth(site.usage, long, &mut on_progress) => slope,
            () = wearables.keep_sending(Duration::from_millis(100)) => panic!("a wearable lost its session"),
        };
        assert_eq!(crowd.lost.load(Relaxed), 0, "no patient may lose a session");
        slope
    });
    let verdict = if slope <= MAX_GROWTH_KIB_PER_HOUR { "met" } else { "MISSED" };
    on_progress(&format!(
        "memory growth in the second half of the run: {slope:.0} KiB per hour; limit {MAX_GROWTH_KIB_PER_HOUR}: {verdict}"
    ));
    slope <= MAX_GROWTH_KIB_PER_HOUR
}

/// Watches a process's memory, and returns its growth in KiB per hour. The first half of the time does not count, because
/// caches are still filling.
pub(super) async fn growth(usage: Usage, long: Duration, mut on_progress: impl FnMut(&str)) -> f64 {
    let (mut tick, mut readings) = (interval(long / READINGS), Vec::new());
    for reading in 0..=READINGS {
        tick.tick().await;
        let (after, kib) = ((long / READINGS * reading).as_secs_f64(), usage.kib());
        on_progress(&format!("{:5.1} min {kib:8.0} KiB", after / 60.0));
        readings.push((after / 3_600.0, kib));
    }
    median_slope(&readings[readings.len() / 2..])
}

/// Returns the Theil-Sen slope: the median over all pairs of points, which a single spike does not affect.
fn median_slope(points: &[(f64, f64)]) -> f64 {
    let from = |(at, (x, y)): (usize, &(f64, f64))| {
        points[..at].iter().map(|(before_x, before_y)| (y - before_y) / (x - before_x)).collect::<Vec<_>>()
    };
    median(points.iter().enumerate().flat_map(from).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_slope_ignores_spikes_and_detects_growth() {
        let points = |values: [f64; 6]| (0..6).map(f64::from).zip(values).collect::<Vec<_>>();
        assert_eq!(median_slope(&points([5.0, 5.0, 5.0, 5.0, 5.0, 90.0])), 0.0);
        assert_eq!(median_slope(&points([5.0, 7.0, 9.0, 90.0, 13.0, 15.0])), 2.0);
    }
}
