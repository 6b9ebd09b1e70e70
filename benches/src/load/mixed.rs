//! The mixed load: connected patients, live wearables, automatic backups and a wall that shows all beds. After a
//! quiet period, patients go into asystole during emergency broadcasts.

use std::{
    ops::Range,
    path::Path,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use host::Clock;
use tokio::{
    runtime::{Builder, Handle},
    time::sleep,
};

use super::{
    CONCURRENT_LOGINS, Size,
    client_pool::ClientPool,
    milestone::Milestone,
    ms, number, require_descriptors,
    rows::{Row, Table},
    runtime,
    slope::{MAX_GROWTH_KIB_PER_HOUR, growth},
    test_gateway::{EventOutput, TestGateway},
    wall,
};
use crate::{
    alarms::{SAMPLE_BACKDATE, percentile},
    live_wearables::LiveWearables,
};

const ARRESTS_PER_BROADCAST: usize = 15;
const ARREST_INTERVAL: Duration = Duration::from_millis(150);
/// In a shorter run, caches are still filling, so memory growth is not reported.
const SOAK: Duration = Duration::from_hours(1);

/// Runs the mixed load, with a quiet period of `long`. Memory readings go to the callback.
pub fn mixed(program: &Path, size: Size, long: Duration, on_progress: impl FnMut(&str)) -> Table {
    assert!(size.wearables > 1, "the mixed load needs at least two wearables");
    require_descriptors(size.patients + size.wearables);
    // The wearables have their own thread, so that the patients' signing does not delay them.
    let devices = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let (clock, patients) = (Clock::start(), runtime());
    let site =
        patients.block_on(TestGateway::open(program, size.patients, size.wearables, EventOutput::Discarded));
    patients.block_on(site.back_up());
    let port = &site.wearables;
    let wearables = devices.block_on(LiveWearables::connect(
        port.address,
        &port.pinned,
        &port.clients,
        clock,
        SAMPLE_BACKDATE,
    ));
    let shown = Arc::new(Milestone::new("asystole alarms are on the screen", clock));
    let _wall = wall::open(&site, Arc::clone(&shown));
    let rows = patients.block_on(async {
        let crowd = ClientPool::new(&site.patients, clock);
        let _clients = crowd.connect_clients(0..size.patients, CONCURRENT_LOGINS, &Handle::current());
        crowd.entered.wait_for(size.patients).await;
        let (cpu, growth) = tokio::join!(
            site.usage.cpu_time_during("quiet", sleep(long)),
            growth(site.usage, long, on_progress)
        );
        let memory = site.usage.kib() / 1_024.0;
        let time_arrests = async |patients: Range<usize>| {
            let mut sent = Vec::new();
            for some in Vec::from_iter(patients.clone()).chunks(ARRESTS_PER_BROADCAST) {
                let arrests = async {
                    for patient in some {
                        sleep(ARREST_INTERVAL).await;
                        sent.push(wearables.stop_heart(*patient).await.0);
                    }
                };
                tokio::join!(site.usage.cpu_time_during("broadcast", site.alert()), arrests);
            }
            let shown = shown.wait_for(patients.end).await;
            Vec::from_iter(patients.zip(sent).map(|(patient, at)| shown[&patient] - at))
        };
        let timed = (size.rounds * ARRESTS_PER_BROADCAST).min(size.wearables / 2);
        let (delays, open) = (time_arrests(0..timed).await, size.wearables - timed);
        for patient in timed..open {
            wearables.stop_heart(patient).await;
        }
        shown.wait_for(open).await;
        let crowded = time_arrests(open..size.wearables).await;
        let lost = crowd.lost.load(Relaxed) + size.wearables - wearables.connected();
        let mut rows = vec![
            Row::new("sample to alarm on the screen, median", ms(percentile(&delays, 50)), "ms"),
            Row::new("sample to alarm on the screen, p99", ms(percentile(&delays, 99)), "ms").goal(250.0, ""),
            Row::new("with all other wearables in alarm, median", ms(percentile(&crowded, 50)), "ms"),
            Row::new("with all other wearables in alarm, p99", ms(percentile(&crowded, 99)), "ms"),
            Row::new("sessions lost during the run", number(lost), "").goal(0.0, ""),
            Row::new("CPU in the quiet period", cpu.div_duration_f64(long), "cores"),
            Row::new("memory after the quiet period", memory, "MiB"),
        ];
        let growth = Row::new("memory growth per hour", growth, "KiB").goal(MAX_GROWTH_KIB_PER_HOUR, "");
        rows.extend((long >= SOAK).then_some(growth));
        rows
    });
    Table { rows, notes: vec![format!("{} patients and {} live wearables.", size.patients, size.wearables)] }
}
