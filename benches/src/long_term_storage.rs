//! Benchmarks long-term sample storage, using simulated time and wearables that report all quantities.

use std::{
    fmt::Write,
    fs,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::Path,
    time::Duration,
};

use gateway::{app::DATABASE, keyfile};
use gateway_store::Store;
use host::datadir::DataDir;
use protocol::{
    id::{BootId, ClientId, DeviceId, DoctorId, PatientId, Seq},
    time::UnixMillis,
    vitals::{Quantity, Sample, SampleTime, VitalsBatch},
};
use rand_chacha::{
    ChaCha20Rng,
    rand_core::{Rng, SeedableRng},
};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};
use wearable_core::sensing;

use crate::{
    history_cost::{START, client, cpu_time, enrol},
    table,
};

pub(crate) const HOUR: u64 = 3_600;
/// Commits per second for live samples, which wait up to 250 ms to share a commit.
const COMMITS_PER_SECOND: usize = 4;
/// Samples per batch while generating long history.
const SAMPLES_PER_BATCH: usize = 60;

/// The scale of the storage benchmark.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    /// Number of live wearables, each sending one sample per second.
    pub wearables: u8,
    /// How long the live wearables send, in simulated seconds.
    pub seconds: u64,
    /// Days of history generated for one wearable after the live phase.
    pub days: u64,
}

/// Runs the storage benchmark and returns a Markdown table.
#[must_use]
pub fn measure(size: Size) -> String {
    let mut ward = Ward::new(size.wearables.into());
    let mut table = String::from("| metric | measured | goal |\n|---|---:|---:|\n");
    let mut row = |what: &str, measured: String, goal: &str| {
        writeln!(table, "| {what} | {measured} | {goal} |").unwrap();
    };

    let before = written();
    for second in 0..size.seconds {
        ward.live(second);
    }
    let samples = size.seconds * u64::from(size.wearables);
    let live = (written() - before) / samples;
    row(
        &format!("disk writes per sample, with {} live wearables", size.wearables),
        format!("{live} bytes"),
        "4 096",
    );
    ward.compact(START + (size.seconds + HOUR) * 1_000);
    let bytes = size_of_files(&ward.folder.path().join("samples")) / samples;
    row("disk space per sample after one hour", format!("{bytes} bytes"), "100");

    let mut now = size.seconds;
    let first = ward.store_day(&mut now);
    for _ in 1..size.days {
        ward.store_day(&mut now);
    }
    let last = ward.store_day(&mut now);
    let days = size.days.max(1);
    let ratio = last.as_secs_f64() / first.as_secs_f64();
    row(&format!("CPU time of day {days} relative to the first day"), format!("{ratio:.2}"), "1.2");
    let hour = ward.time_hour_read(now / 2);
    row(
        &format!("CPU time to read one hour out of {days} days"),
        format!("{:.1} ms", hour.as_secs_f64() * 1e3),
        "20 ms",
    );
    let start = ward.restart();
    row("CPU time to open the full database", format!("{:.1} ms", start.as_secs_f64() * 1e3), "");
    row("process memory after opening", format!("{} MB", memory() >> 20), "");
    table
}

/// Returns the bytes by which each sample grows the sample files and the database. With more wearables, a file's blocks
/// are shorter, so they compress less and need more index rows.
#[must_use]
pub fn bytes_per_sample(wearables: u16) -> u64 {
    let (mut ward, seconds) = (Ward::new(wearables), 100_000 / u64::from(wearables));
    let [first, .., last] = [0, 1, 2, 3].map(|file| {
        (file * seconds..(file + 1) * seconds).for_each(|second| ward.live(second));
        ward.compact(START + ((file + 1) * seconds + HOUR) * 1_000);
        ward.restart();
        size_of_files(ward.folder.path()) + size_of_files(&ward.folder.path().join("samples"))
    });
    (last - first) / (3 * seconds * u64::from(wearables))
}

/// Returns the number of bytes that this process has written to disk.
fn written() -> u64 {
    field("/proc/self/io", "write_bytes:")
}

fn memory() -> u64 {
    field("/proc/self/status", "VmRSS:") * 1_024
}

pub(crate) fn field(file: &str, name: &str) -> u64 {
    let content = fs::read_to_string(file).unwrap();
    let line = content.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    line.split_whitespace().next().unwrap().parse().unwrap()
}

fn size_of_files(folder: &Path) -> u64 {
    fs::read_dir(folder)
        .into_iter()
        .flatten()
        .map(|file| file.unwrap().metadata().unwrap().blocks() * 512)
        .sum()
}

/// A store with patients who each wear a device.
pub(crate) struct Ward {
    pub(crate) runtime: Runtime,
    store: Option<Store>,
    /// One hour of readings, replayed in a loop.
    hour: Vec<Vec<Quantity>>,
    /// Each device's id, last sequence number and last batch hash.
    pub(crate) devices: Vec<(DeviceId, u64, [u8; 32])>,
    folder: TempDir,
}

fn open(folder: &Path) -> Store {
    let doctor: DoctorId = "D001".parse().unwrap();
    let key = keyfile::obtain(&DataDir::open(folder).unwrap()).unwrap().key;
    Store::open(&folder.join(DATABASE), &key, &doctor).unwrap()
}

pub(crate) fn patient(number: u16) -> PatientId {
    format!("P{number:03}").parse().unwrap()
}

impl Ward {
    pub(crate) fn new(wearables: u16) -> Self {
        // Use the target directory: the default temporary directory may be in RAM, where no disk writes are counted.
        let folder = tempfile::tempdir_in(table::target()).unwrap();
        fs::set_permissions(&folder, PermissionsExt::from_mode(0o700)).unwrap();
        let (store, runtime) = (open(folder.path()), Builder::new_current_thread().build().unwrap());
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        let mut devices = Vec::new();
        for number in 1..=wearables {
            let device = DeviceId::from_random(u128::from(rng.next_u64()).to_le_bytes());
            let client = client(ClientId::Wearable(device), &mut rng);
            let pair = store.write(move |ledger| enrol(ledger, &client, &patient(number)));
            runtime.block_on(pair).unwrap();
            devices.push((device, 0, [0; 32]));
        }
        let mut worn = crate::sample_source::recorded();
        let hour = (0..HOUR).map(|_| sensing::quantities(&worn.next_second().1.sensed.second)).collect();
        Self { runtime, store: Some(store), hour, devices, folder }
    }

    pub(crate) fn store(&self) -> &Store {
        self.store.as_ref().unwrap()
    }

    /// Builds a device's next batch of `count` samples, ending at `second`.
    pub(crate) fn batch(&mut self, device: usize, count: usize, second: u64) -> (DeviceId, VitalsBatch) {
        let (id, seq, previous) = &mut self.devices[device];
        let first = second + 1 - count as u64;
        let samples = (first..=second).map(|second| {
            *seq += 1;
            // Give each device a different offset into the hour of readings.
            let quantities =
                self.hour[(usize::try_from(second).unwrap() + device * 173) % self.hour.len()].clone();
            let since_boot_ms = 5_000 + second * 1_000 + second * 7_919 % 13;
            let wall = Some(UnixMillis(START + since_boot_ms));
            Sample {
                seq: Seq(*seq),
                boot: BootId(1),
                taken: SampleTime { since_boot_ms, wall },
                simulated: true,
                quantities,
            }
        });
        let batch = VitalsBatch { previous: *previous, samples: samples.collect() };
        *previous = batch.hash();
        (*id, batch)
    }

    pub(crate) fn append(&self, batches: Vec<(DeviceId, VitalsBatch)>, second: u64) {
        let received = UnixMillis(START + second * 1_000 + 6_000);
        let append = self.store().write(move |ledger| {
            let mut batches = batches.iter();
            batches.try_for_each(|(device, batch)| {
                ledger.append_vitals(*device, batch, None, received).map(drop)
            })
        });
        self.runtime.block_on(append).unwrap();
    }

    /// Stores one sample from each wearable.
    fn live(&mut self, second: u64) {
        let devices: Vec<usize> = (0..self.devices.len()).collect();
        for together in devices.chunks(devices.len().div_ceil(COMMITS_PER_SECOND)) {
            let batches = together.iter().map(|device| self.batch(*device, 1, second)).collect();
            self.append(batches, second);
        }
    }

    pub(crate) fn compact(&self, now: u64) {
        while self.runtime.block_on(self.store().keep_up(UnixMillis(now), false)).unwrap() {}
    }

    /// Stores a day of the first wearable's samples and returns the CPU time used.
    fn store_day(&mut self, now: &mut u64) -> Duration {
        let begin = cpu_time();
        for _ in 0..24 {
            for _ in 0..HOUR / SAMPLES_PER_BATCH as u64 {
                *now += SAMPLES_PER_BATCH as u64;
                let batch = self.batch(0, SAMPLES_PER_BATCH, *now);
                self.append(vec![batch], *now);
            }
            self.compact(START + *now * 1_000);
        }
        cpu_time().saturating_sub(begin)
    }

    /// Returns the median CPU time to read one hour of samples, over five different hours.
    fn time_hour_read(&self, second: u64) -> Duration {
        let read = |hour: u64| {
            let since = UnixMillis(START + (second / HOUR + hour) * HOUR * 1_000);
            let until = (UnixMillis(since.0 + HOUR * 1_000), 0);
            let begin = cpu_time();
            let read = self.store().list(move |view| view.vitals_between(&patient(1), since, until, 5_000));
            let found = self.runtime.block_on(read).unwrap();
            assert!(found.len() > 3_500, "{}", found.len());
            cpu_time().saturating_sub(begin)
        };
        let mut times: Vec<Duration> = (0..5).map(read).collect();
        times.sort_unstable();
        times[2]
    }

    /// Closes the store and returns a data directory that a gateway can start from.
    pub(crate) fn close(self) -> TempDir {
        let store = self.store.unwrap();
        let own = gateway_ward::identity::new_identity(&"D001".parse().unwrap()).unwrap();
        self.runtime.block_on(store.write(move |ledger| ledger.save_identity(&own))).unwrap();
        self.runtime.block_on(store.close());
        self.folder
    }

    fn restart(&mut self) -> Duration {
        self.runtime.block_on(self.store.take().unwrap().close());
        let begin = cpu_time();
        self.store = Some(open(self.folder.path()));
        cpu_time().saturating_sub(begin)
    }
}
