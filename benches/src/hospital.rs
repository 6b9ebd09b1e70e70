//! Benchmarks MQTT monitors publishing through mosquitto to an in-process gateway, against a baseline loop. The calling
//! thread simulates the monitors; the CPU time of all other threads is attributed to the gateway.

use std::{fs, path::Path, time::Duration};

use gateway::{
    app::Gateway,
    config::{Config, ConfigFile},
};
use gateway_console::client::Client;
use gateway_model::{request::Request, view::Status};
use hospital::{
    Bed, Envelope, Key, Vitals,
    envelope::{ALL_TOPICS, Content, Sealed},
    keyfile::{self, Entry},
};
use host::Clock;
use mqtt::{BrokerSettings, Delivery, Link};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use tokio::{
    runtime::{Builder, Runtime},
    time::{interval, sleep},
};

use crate::{clinic::Clinic, mosquitto::Mosquitto, table};

/// The table header for the rows that [`measure`] returns.
pub const HEAD: &str = "| devices | readings per second | forged messages per second | stored | backlog cleared after | CPU per reading | baseline (Ascon and insert) | ratio | cores needed | all admitted after |\n\
                        |---|---|---|---|---|---|---|---|---|---|";
/// Timeout for all published messages to be processed.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(180);
/// Number of batches published to the broker per second.
const BATCHES_PER_SECOND: u32 = 100;

fn vitals(rng: &mut ChaCha8Rng, clock: Clock) -> Vitals {
    let usual = [72.0, 97.0, 120.0, 78.0, 16.0, 38.0, 21.0, 36.5, 7.2, 1.1, 95.0];
    let values = usual.map(|value| Some(value + f64::from(rng.next_u32() % 10) / 10.0));
    Vitals { values, time: Some(clock.now().wall), patient: None, simulated: true }
}

/// Measures the baseline: CPU time to decrypt a reading and insert it into an encrypted table, at 100 rows per commit.
fn measure_baseline(runtime: &Runtime, folder: &Path, commits: u32, clock: Clock) -> Duration {
    let mut db = rusqlite::Connection::open(folder.join("bare.db")).unwrap();
    let table = "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; CREATE TABLE readings (json BLOB)";
    db.execute_batch(&format!("PRAGMA key = \"x'{}'\"; {table}", "07".repeat(32))).unwrap();
    let (key, reading) = (Key::new([7; 16]), vitals(&mut ChaCha8Rng::seed_from_u64(1), clock));
    let sealed = key.seal(&[1; 16], reading.write().to_string().as_bytes());
    let before = Clinic::cpu_time();
    let inserting = runtime.spawn_blocking(move || {
        for _ in 0..commits {
            let commit = db.transaction().unwrap();
            for _ in 0..100 {
                let clear = key.open(&[1; 16], &sealed).unwrap();
                commit.prepare_cached("INSERT INTO readings VALUES (?1)").unwrap().execute([clear]).unwrap();
            }
            commit.commit().unwrap();
        }
    });
    runtime.block_on(inserting).unwrap();
    Clinic::cpu_time().saturating_sub(before) / (commits * 100)
}

/// Each second, publishes one reading per device and `wrong` forged messages. The forgeries are valid except for their
/// key, which makes them the most expensive kind to reject.
async fn send(
    login: &BrokerSettings,
    devices: &[(Bed, Key)],
    wrong: u32,
    seconds: u32,
    seed: u64,
    clock: Clock,
) {
    let (mut link, mut rng) =
        (Link::open(login, "devices", None).await.unwrap(), ChaCha8Rng::seed_from_u64(seed));
    let mut payload = |bed: &Bed, key: &Key| {
        let sealed = Sealed::new(&vitals(&mut rng, clock), key, *Key::random(&mut rng).expose());
        Envelope { content: Content::Sealed(sealed), sent: Some(clock.now().wall) }.write(bed, Duration::ZERO)
    };
    let (forged, mut turns) =
        (payload(&devices[0].0, &Key::new([0; 16])), interval(Duration::from_secs(1) / BATCHES_PER_SECOND));
    for some in (0..seconds).flat_map(|_| devices.chunks(devices.len() / BATCHES_PER_SECOND as usize)) {
        turns.tick().await;
        some.iter().for_each(|(bed, key)| link.publish(bed.topic(), payload(bed, key), Delivery::Queued));
        (0..wrong / BATCHES_PER_SECOND)
            .for_each(|_| link.publish(devices[0].0.topic(), &*forged, Delivery::Queued));
        link.confirm().await.unwrap();
    }
}

fn config(folder: &Path, devices: &[(Bed, Key)], broker: &str, clock: Clock) -> Config {
    let entry = |(bed, key): &(Bed, Key)| (bed.device.clone(), Entry::new(key.clone(), clock.now().wall));
    fs::write(folder.join("keys.json"), keyfile::write(&devices.iter().map(entry).collect())).unwrap();
    let settings = format!(
        "listen = '127.0.0.1:0'\nwearable_listen = '127.0.0.1:0'\nweb = 'off'\n\
         [[mqtt]]\nbroker = '{broker}'\nca = 'ca.crt'\nsubscribe = '{ALL_TOPICS}'\nkeys = 'keys.json'"
    );
    fs::write(folder.join("gateway.toml"), settings).unwrap();
    let mut config = Config::new("D001".parse().unwrap(), folder.join("gateway-D001"));
    ConfigFile::read(&folder.join("gateway.toml")).unwrap().apply(&mut config).unwrap();
    config
}

/// Runs the benchmark and returns a table row. Panics if a reading is not stored or a forged message is not counted.
#[must_use]
pub fn measure(count: u32, wrong: u32, seconds: u32) -> String {
    // Use the target directory: the default temporary directory may be in RAM, where commits are unrealistically fast.
    let place = tempfile::tempdir_in(table::target()).unwrap();
    let (folder, runtime, clock) = (place.path(), Runtime::new().unwrap(), Clock::start());
    let certified = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    fs::write(folder.join("ca.crt"), certified.cert.pem()).unwrap();
    fs::write(folder.join("server.key"), certified.signing_key.serialize_pem()).unwrap();
    let Some(mut broker) =
        Mosquitto::start(folder, "certfile ca.crt\nkeyfile server.key\nmax_inflight_messages 4000")
    else {
        return "SKIP: this benchmark needs mosquitto: apt-get install mosquitto".into();
    };
    let mut rng = ChaCha8Rng::seed_from_u64(3);
    let device =
        |n| (Bed::new("hospital_1", "ward_1", &format!("patient_{n}")).unwrap(), Key::random(&mut rng));
    let (devices, readings): (Vec<_>, _) = ((0..count).map(device).collect(), count * (seconds + 1));
    let login = BrokerSettings {
        broker: format!("mqtts://127.0.0.1:{}", broker.port),
        ca: Some(folder.join("ca.crt")),
        ..BrokerSettings::default()
    };
    let bare = measure_baseline(&runtime, folder, seconds * 10, clock);
    let config = config(folder, &devices, &login.broker, clock);
    let gateway = runtime.block_on(Gateway::start(&config, clock)).unwrap();
    broker.wait_for_log(ALL_TOPICS);

    let (before, start) = (Clinic::cpu_time(), clock.elapsed());
    let (admitted, took, after) =
        Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            // A status request reads every device from the database, so it waits until all readings have been taken.
            let taken = || {
                gateway.ward().mqtt().hospital().devices.values().map(|one| one.heard.decrypted).sum::<u64>()
            };
            let until_taken = async |readings: u32| {
                let since = clock.elapsed();
                while taken() < readings.into() {
                    assert!(
                        clock.elapsed() - since < DRAIN_TIMEOUT,
                        "only {} of {readings} readings arrived",
                        taken()
                    );
                    sleep(Duration::from_millis(200)).await;
                }
            };
            // Each monitor's first reading admits its patient. That counts as CPU time, but not as backlog.
            send(&login, &devices, 0, 1, 4, clock).await;
            until_taken(count).await;
            let began = clock.elapsed();
            send(&login, &devices, wrong, seconds, 2, clock).await;
            let (sent, mut control) = (clock.elapsed(), Client::connect(&config.data_dir).await.unwrap());
            until_taken(readings).await;
            loop {
                let status: Status = control.ask(&Request::Status {}).await.unwrap();
                let dropped: u64 = status.hospital.unwrap().dropped.iter().map(|dropped| dropped.count).sum();
                if (status.samples_stored, dropped) == (readings.into(), (wrong * seconds).into()) {
                    return (began - start, sent - began, clock.elapsed() - sent);
                }
                assert!(
                    clock.elapsed() - sent < DRAIN_TIMEOUT,
                    "timed out with {} of {readings} readings stored and {dropped} dropped",
                    status.samples_stored
                );
                sleep(Duration::from_millis(200)).await;
            }
        });
    // Include compaction in the cost, since every sample is eventually moved into a file.
    while !runtime.block_on(gateway.ward().maintenance().compact()).unwrap().done {}
    let cpu = Clinic::cpu_time().saturating_sub(before);
    runtime.block_on(gateway.stop());
    format!(
        "| {count} | {:.0} | {:.0} | all {readings} | {:.1} s | {:.1?} | {bare:.1?} | {:.1} | {:.2} | {admitted:.1?} |",
        f64::from(count * seconds) / took.as_secs_f64(),
        f64::from(wrong * seconds) / took.as_secs_f64(),
        after.as_secs_f64(),
        cpu / readings,
        (cpu / readings).div_duration_f64(bare),
        cpu.div_duration_f64(took),
    )
}
