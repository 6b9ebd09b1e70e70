//! Benchmarks previewing alarm limits on stored samples, against just opening the same sample files.

use std::time::Duration;

use gateway::ward::alarms::{Limits, Sign};
use gateway_store::Store;
use gateway_ward::backtest::{BacktestInput, rehearse};
use host::Clock;
use protocol::{id::PatientId, time::UnixMillis};
use tokio::task::{JoinSet, spawn_blocking};

use crate::{
    history_cost::{START, cpu_time},
    long_term_storage::{Ward, patient},
};

const HOUR: u64 = 3_600;
/// Seconds of samples written per transaction.
const SECONDS_PER_TRANSACTION: u64 = 60;

/// Runs the limit preview benchmark and returns a Markdown table.
#[must_use]
pub fn measure(beds: u8, hours: u64) -> String {
    let ward = generate_history(beds, hours);
    let store = ward.store();
    let patients = || (1..=beds.into()).map(patient);
    let timed = |work: &dyn Fn()| {
        let (clock, cpu) = (Clock::start(), cpu_time());
        let begin = clock.now().mono;
        work();
        (clock.now().mono.since(begin), cpu_time().saturating_sub(cpu))
    };
    let mut runs: Vec<[(Duration, Duration); 2]> = (0..3)
        .map(|_| {
            let opened = timed(&|| {
                ward.runtime.block_on(async {
                    let mut all: JoinSet<()> =
                        patients().map(|patient| open(store.clone(), patient)).collect();
                    while all.join_next().await.is_some() {}
                });
            });
            let rehearsed = timed(&|| {
                ward.runtime.block_on(async {
                    let mut all: JoinSet<Duration> =
                        patients().map(|patient| preview_limits(store.clone(), patient)).collect();
                    while let Some(measured) = all.join_next().await {
                        assert!(measured.unwrap().as_secs() > hours * HOUR * 9 / 10);
                    }
                });
            });
            [opened, rehearsed]
        })
        .collect();
    runs.sort_by_key(|[_, (_, cpu)]| *cpu);
    let [opened, rehearsed] = runs[1];
    let row = |what: &str, (wall, cpu): (Duration, Duration)| {
        format!("| {what} | {:.2} s | {:.2} s |\n", cpu.as_secs_f64(), wall.as_secs_f64())
    };
    let ratio = rehearsed.1.as_secs_f64() / opened.1.as_secs_f64();
    format!("| {hours} h of {beds} wearables | CPU time | wall time |\n|---|---:|---:|\n")
        + &row("open sample files", opened)
        + &row("preview alarm limits", rehearsed)
        + &format!("| preview / open | {ratio:.1} | |\n")
}

/// The baseline: opens a patient's sample files without evaluating the samples.
async fn open(store: Store, patient: PatientId) {
    let mut after = Some(0);
    while let Some(cursor) = after {
        let patient_id = patient.clone();
        let stretch = store.list(move |view| view.stretch(&patient_id, cursor)).await.unwrap();
        after = stretch.until;
        spawn_blocking(move || stretch.read(UnixMillis(u64::MAX), |_| false, |_| ()).unwrap()).await.unwrap();
    }
}

async fn preview_limits(store: Store, patient: PatientId) -> Duration {
    let others = Limits { own: [(Sign::SpO2, "88..100".parse().unwrap())].into(), ..Limits::default() };
    let bed = BacktestInput { patient, limits: [Limits::default(), others] };
    rehearse(&store, bed, UnixMillis(START)).await.unwrap().measured
}

/// Generates `hours` of history at one sample per second for each bed, compacted into files.
pub(crate) fn generate_history(beds: u8, hours: u64) -> Ward {
    let mut ward = Ward::new(beds.into());
    for hour in 0..hours {
        for begin in
            (hour * HOUR..(hour + 1) * HOUR).step_by(usize::try_from(SECONDS_PER_TRANSACTION).unwrap())
        {
            let mut batches = Vec::new();
            for second in begin..begin + SECONDS_PER_TRANSACTION {
                let received = UnixMillis(START + second * 1_000 + 5_050);
                batches
                    .extend((0..ward.devices.len()).map(|device| (ward.batch(device, 1, second), received)));
            }
            let append = ward.store().write(move |ledger| {
                batches.iter().try_for_each(|((device, batch), received)| {
                    ledger.append_vitals(*device, batch, None, *received).map(drop)
                })
            });
            ward.runtime.block_on(append).unwrap();
        }
        ward.compact(START + (hour + 3) * HOUR * 1_000);
    }
    ward
}
