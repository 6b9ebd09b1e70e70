//! Benchmarks legacy devices sending to an in-process gateway, against a baseline loop. The calling thread simulates
//! the devices; the CPU time of all other threads is attributed to the server.

#![expect(
    clippy::disallowed_methods,
    reason = "the simulated devices sleep on a thread without an async runtime"
)]

use std::{
    fs,
    io::Write,
    net::{SocketAddr, TcpStream},
    path::Path,
    process::{Child, Command, Stdio},
    thread::sleep,
    time::Duration,
};

use gateway::{
    app::Gateway,
    config::{Config, ConfigFile},
};
use gateway_console::client::Client;
use gateway_model::{limits::raise_descriptor_limit, request::Request, view::Status};
use host::Clock;
use pico::{
    Encoding, Key, PERIOD, Record,
    stream::{encode, first_block},
};
use protocol::vitals::Decimal;
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use tokio::{io::AsyncReadExt, net::TcpListener, runtime::Runtime};

use crate::{clinic::Clinic, mosquitto::Mosquitto, table};

/// The table header for the rows that [`measure`] returns.
pub const HEAD: &str = "| devices | records per second | stored | at the broker | backlog cleared after | CPU per record | baseline (TCP and AES) | ratio | cores | file size per record |\n\
                        |---|---|---|---|---|---|---|---|---|---|";
/// Timeout for all sent records to be stored and forwarded.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(120);
const IV: &str = "0123456789abcdef";

fn secret(device: u32) -> String {
    format!("key-{device:012}")
}

fn key(device: u32) -> Key {
    Key::of_text(&secret(device), IV).unwrap()
}

/// Sends `rounds` records per device at the real device's rate, staggered and one per TCP segment. Returns the elapsed
/// time.
fn send(to: SocketAddr, devices: u32, rounds: u32, clock: Clock) -> Duration {
    let connect = |device| {
        let stream = TcpStream::connect(to).unwrap();
        stream.set_nodelay(true).unwrap();
        (stream, key(device))
    };
    let mut boxes: Vec<_> = (0..devices).map(connect).collect();
    let (mut rng, began) = (ChaCha8Rng::seed_from_u64(1), clock.now().mono);
    for round in 0..rounds {
        for (device, (stream, key)) in (0..).zip(&mut boxes) {
            let ahead =
                (PERIOD * round + PERIOD * device / devices).saturating_sub(clock.now().mono.since(began));
            if ahead > Duration::from_millis(1) {
                sleep(ahead);
            }
            let noisy =
                |usual: i32| Decimal { mantissa: usual + (rng.next_u32() % 100).cast_signed(), exponent: -3 };
            let record = Record([36_600, 23_700, 1_800, 0, 0, 900, 23_400].map(noisy));
            stream.write_all(encode(&record.json(), key, Encoding::Device).as_bytes()).unwrap();
        }
    }
    clock.now().mono.since(began)
}

/// Measures the baseline: CPU time to read, hex-decode and decrypt one record on the gateway's runtime.
fn measure_baseline(runtime: &Runtime, devices: u32, rounds: u32, clock: Clock) -> Duration {
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap();
    runtime.spawn(async move {
        for key in (0..devices).map(key) {
            let (mut stream, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut buffer = [0; 4_096];
                while let Ok(count @ 1..) = stream.read(&mut buffer).await {
                    let digits =
                        buffer[..count].split(|byte| *byte == b'+').flat_map(|run| run.as_chunks().0);
                    for block in digits.filter_map(first_block) {
                        std::hint::black_box(key.decrypt(&block, key.iv()));
                    }
                }
            });
        }
    });
    let before = Clinic::cpu_time();
    send(address, devices, rounds, clock);
    Clinic::cpu_time().saturating_sub(before) / (devices * rounds)
}

/// A mosquitto broker, and a subscriber that exits after the expected number of messages.
struct Broker {
    port: String,
    _server: Mosquitto,
    subscriber: Child,
}

impl Broker {
    fn start(folder: &Path, messages: u32) -> Option<Self> {
        let mut server = Mosquitto::start(folder, "")?;
        let port = server.port.to_string();
        let wanted = ["-h", "127.0.0.1", "-p", &port, "-t", "Pico/#", "-C", &messages.to_string()];
        let subscriber = Command::new("mosquitto_sub").args(wanted).stdout(Stdio::null()).spawn().ok()?;
        server.wait_for_log("Pico/#");
        Some(Self { port, _server: server, subscriber })
    }

    fn has_all(&mut self) -> bool {
        self.subscriber.try_wait().unwrap().is_some_and(|ended| ended.success())
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.subscriber.kill().and_then(|()| self.subscriber.wait()).ok();
    }
}

fn config(folder: &Path, devices: u32, broker: Option<&Broker>) -> Config {
    let line = |n| format!("{}\n", serde_json::json!({"id": format!("box{n}"), "key": secret(n), "iv": IV}));
    fs::write(folder.join("keys.txt"), (0..devices).map(line).collect::<String>()).unwrap();
    let mut settings = "listen = '127.0.0.1:0'\nwearable_listen = '127.0.0.1:0'\nweb = 'off'\n\
                        [legacy]\nlisten = '127.0.0.1:0'\nkeys = 'keys.txt'\n[legacy.patients]\n"
        .to_owned();
    settings.extend((0..devices).map(|n| format!("box{n} = 'P{n}'\n")));
    settings.extend(broker.map(|Broker { port, .. }| {
        format!("[[mqtt]]\nbroker = 'mqtt://127.0.0.1:{port}'\nallow_plain = true\ntopics = 'pico'")
    }));
    fs::write(folder.join("gateway.toml"), settings).unwrap();
    let mut config = Config::new("D001".parse().unwrap(), folder.join("gateway-D001"));
    ConfigFile::read(&folder.join("gateway.toml")).unwrap().apply(&mut config).unwrap();
    config
}

/// Runs the benchmark and returns a table row. Panics if a record is not stored or does not reach the broker.
#[must_use]
pub fn measure(devices: u32, seconds: u32, has_bridge: bool) -> String {
    raise_descriptor_limit();
    // Use the target directory: the default temporary directory may be in RAM, where commits are unrealistically fast.
    let folder = tempfile::tempdir_in(table::target()).unwrap();
    let (runtime, clock, rounds) = (Runtime::new().unwrap(), Clock::start(), seconds * 193 / 10);
    let (records, messages) = (devices * rounds, devices * (7 * rounds + 4 * rounds.div_ceil(50)));
    let mut broker = has_bridge.then(|| Broker::start(folder.path(), messages)).flatten();
    if has_bridge && broker.is_none() {
        return "SKIP: the MQTT bridge benchmark needs mosquitto: apt-get install mosquitto mosquitto-clients".into();
    }
    let bare = measure_baseline(&runtime, devices, rounds.div_ceil(10), clock);
    let config = config(folder.path(), devices, broker.as_ref());
    let gateway = runtime.block_on(Gateway::start(&config, clock)).unwrap();

    let before = Clinic::cpu_time();
    let took = send(gateway.legacy().unwrap(), devices, rounds, clock);
    let sent = clock.now().mono;
    let mut control = runtime.block_on(Client::connect(&config.data_dir)).unwrap();
    let mut stored = || runtime.block_on(control.ask::<Status>(&Request::Status {})).unwrap().samples;
    while stored() != u64::from(records) || !broker.as_mut().is_none_or(Broker::has_all) {
        assert!(
            clock.now().mono.since(sent) < DRAIN_TIMEOUT,
            "timed out waiting for records; {} of {records} are stored",
            stored()
        );
        sleep(Duration::from_millis(100));
    }
    let after = clock.now().mono.since(sent);
    // Include compaction in the cost, since every record is eventually moved into a file.
    while !runtime.block_on(gateway.ward().maintenance().compact()).unwrap().done {}
    let cpu = Clinic::cpu_time().saturating_sub(before);
    let files = fs::read_dir(config.data_dir.join("samples")).unwrap();
    let bytes: u64 = files.map(|file| file.unwrap().metadata().unwrap().len()).sum();
    runtime.block_on(gateway.stop());
    format!(
        "| {devices} | {:.0} | all {records} | {} | {:.1} s | {:.1?} | {bare:.1?} | {:.1} | {:.2} | {} B |",
        f64::from(records) / took.as_secs_f64(),
        if has_bridge { format!("all {messages} messages") } else { "no bridge".into() },
        after.as_secs_f64(),
        cpu / records,
        (cpu / records).div_duration_f64(bare),
        cpu.div_duration_f64(took),
        bytes / u64::from(records),
    )
}
