//! Runs a real gateway in this process, with one wearable per patient sending a sample each second over TCP.

use std::{net::SocketAddr, path::Path, sync::Arc, time::Duration};

use gateway::{
    app::{DATABASE, Gateway},
    config::{Config, ConfigFile},
    keyfile,
};
use gateway_store::Store;
use host::{Clock, datadir::DataDir, drive::ClientLink, entropy::system_rng};
use protocol::{
    credential::{ClientIdentity, ClientKind, LoginKey, PinnedClient, PinnedGateway},
    endpoint::client::{ClientEndpoint, Event},
    frame::HEADER_LEN,
    handshake::{Channel, ClientOptions},
    id::{BootId, ClientId, DeviceId, PatientId, Seq},
    message::FromClient,
    reading::Reason,
    time::{ClockFlag, UnixMillis},
    vitals::{KnownQuantity, Quantity, Sample, SampleTime, VitalsBatch},
};
use tempfile::TempDir;
use tokio::{
    net::{TcpListener, TcpStream},
    runtime::{Builder, Runtime},
    sync::{Semaphore, mpsc, oneshot},
    time::{interval_at, sleep},
};

use crate::{cpu_time, history_cost, table};

/// Overhead of an encrypted frame in bytes: its header and authentication tag.
const FRAME_OVERHEAD: usize = HEADER_LEN + 16;
/// Maximum number of concurrent wearable logins.
const CONCURRENT_LOGINS: usize = 50;

/// A request for a wearable to report asystole. The reply holds the time when sending began and the size in bytes.
type AsystoleRequest = oneshot::Sender<(Duration, usize)>;

/// A gateway and its wearables.
#[derive(Debug)]
pub struct Clinic {
    /// The gateway's clock, used for all measurements.
    pub clock: Clock,
    gateway: Gateway,
    /// The runtime that runs the gateway.
    runtime: Runtime,
    /// The wearables' runtime. It runs on the measuring thread, so that its CPU time is not attributed to the gateway.
    wearables: Runtime,
    hearts: Vec<mpsc::Sender<AsystoleRequest>>,
    _folder: TempDir,
}

impl Clinic {
    /// Starts a gateway and connects one wearable per patient. Samples are backdated by `late`.
    #[must_use]
    pub fn open(patients: usize, late: Duration) -> Self {
        // Use the target directory: the default temporary directory may be in RAM, where commits are unrealistically
        // fast.
        let folder = tempfile::tempdir_in(table::target()).unwrap();
        let home = folder.path().join("gateway-D001");
        let runtime = Runtime::new().unwrap();
        let devices: Vec<Arc<ClientIdentity>> = runtime.block_on(pair(&home, patients));
        let mut config = Config::new("D001".parse().unwrap(), home);
        config.listen = "127.0.0.1:0".parse().unwrap();
        config.wearable_listen = config.listen;
        let file = folder.path().join("gateway.toml");
        let portal =
            "[portal]\nlisten = '127.0.0.1:0'\nurl = 'https://app.clinic.example'\npush_services = []";
        std::fs::write(&file, portal).unwrap();
        let (clock, (_, extra)) = (Clock::start(), ConfigFile::read_with_extra(&file).unwrap());
        let gateway = runtime.block_on(Gateway::start_with(&config, extra, clock)).unwrap();

        let wearables = Builder::new_current_thread().enable_all().build().unwrap();
        let (address, pinned) =
            (gateway.facts().wearables, gateway.ward().identity().pinned(ClientKind::Wearable));
        let measured = crate::sample_source::healthy_readings();
        let (places, (ready, mut all_ready)) =
            (Arc::new(Semaphore::new(CONCURRENT_LOGINS)), mpsc::channel::<()>(1));
        let hearts = wearables.block_on(async {
            let mut hearts = Vec::new();
            for (number, identity) in devices.into_iter().enumerate() {
                let (stop, stopping) = mpsc::channel(1);
                hearts.push(stop);
                let (measured, pinned, places, ready) =
                    (measured.clone(), pinned.clone(), Arc::clone(&places), ready.clone());
                // Stagger the wearables' transmissions across each second.
                let offset = Duration::from_millis(number as u64 * 617 % 1_000);
                tokio::spawn(async move {
                    let place = places.acquire().await.unwrap();
                    let link = log_in(address, identity, pinned, clock).await;
                    drop((place, ready));
                    run_wearable(link, measured, stopping, offset, clock, late).await;
                });
            }
            drop(ready);
            all_ready.recv().await;
            hearts
        });
        Self { clock, gateway, runtime, wearables, hearts, _folder: folder }
    }

    /// Returns the running gateway.
    #[must_use]
    pub const fn gateway(&self) -> &Gateway {
        &self.gateway
    }

    /// Returns the number of patients.
    #[must_use]
    pub const fn patients(&self) -> usize {
        self.hearts.len()
    }

    /// Runs `work` on the wearables' runtime. The wearables send samples only during this call.
    pub fn run<T>(&self, work: impl Future<Output = T>) -> T {
        self.wearables.block_on(work)
    }

    /// Returns the gateway's CPU time: that of all threads except the caller's.
    #[must_use]
    pub fn cpu_time() -> Duration {
        history_cost::cpu_time().saturating_sub(cpu_time::now())
    }

    /// Makes a patient's wearable report asystole. Returns the time when sending began and the frame size in bytes.
    pub async fn stop_heart(&self, patient: usize) -> (Duration, usize) {
        let (sent, sending) = oneshot::channel();
        self.hearts[patient].send(sent).await.unwrap();
        sending.await.unwrap()
    }

    /// Starts a TCP echo server for one connection on the gateway's runtime, and returns its address.
    #[must_use]
    pub fn echo(&self) -> SocketAddr {
        let listener = self.runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        self.runtime.spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.set_nodelay(true).unwrap();
            let (mut reader, mut writer) = stream.split();
            tokio::io::copy(&mut reader, &mut writer).await.ok();
        });
        address
    }
}

/// Writes the wearables' pairings to the database before the gateway starts.
async fn pair(home: &Path, patients: usize) -> Vec<Arc<ClientIdentity>> {
    let data_dir = DataDir::open(home).unwrap();
    let key = keyfile::obtain(&data_dir).unwrap().key;
    let store = Store::open(&home.join(DATABASE), &key, &"D001".parse().unwrap()).unwrap();
    let identity = |number: usize| ClientIdentity {
        id: ClientId::Wearable(DeviceId::from_random((number as u128).to_be_bytes())),
        login: LoginKey::generate(ClientKind::Wearable, &mut system_rng()).unwrap(),
        receipts: None,
    };
    let devices: Vec<_> = (0..patients).map(identity).map(Arc::new).collect();
    let paired = devices.clone();
    let write = store.write(move |ledger| {
        for (number, device) in paired.iter().enumerate() {
            let patient: PatientId = format!("P{number:04}").parse().unwrap();
            let client =
                PinnedClient { id: device.id.clone(), login: device.login.verifying_key(), receipts: None };
            history_cost::enrol(ledger, &client, &patient)?;
        }
        Ok(())
    });
    write.await.unwrap();
    store.close().await;
    devices
}

/// Changes the readings to those of a patient in asystole.
fn with_asystole(mut quantities: Vec<Quantity>) -> Vec<Quantity> {
    for quantity in &mut quantities {
        if quantity.code == KnownQuantity::HEART_RATE.code {
            quantity.reading = Err(Reason::NO_BEAT);
        } else if [KnownQuantity::PULSE_RATE, KnownQuantity::SPO2]
            .iter()
            .any(|pulse| quantity.code == pulse.code)
        {
            quantity.reading = Err(Reason::LOW_PERFUSION);
        }
    }
    quantities
}

pub(crate) async fn log_in(
    address: SocketAddr,
    identity: Arc<ClientIdentity>,
    pinned: PinnedGateway,
    clock: Clock,
) -> ClientLink<TcpStream> {
    let stream = TcpStream::connect(address).await.unwrap();
    stream.set_nodelay(true).unwrap();
    let terms = ClientOptions::of(ClientKind::Wearable, Channel::Plain, ClockFlag::Synced);
    let endpoint = ClientEndpoint::connect(identity, pinned, None, terms, clock.now(), &mut system_rng());
    let mut link = ClientLink::new(stream, endpoint.unwrap(), clock);
    while !matches!(link.next_event().await.unwrap(), Event::Ticket { .. }) {}
    link
}

/// Runs a wearable that sends one sample per second, and an extra one at asystole. It sends a batch, or a live sample
/// if the previous batch is still unacknowledged.
async fn run_wearable(
    mut link: ClientLink<TcpStream>,
    mut quantities: Vec<Quantity>,
    mut stopping: mpsc::Receiver<AsystoleRequest>,
    offset: Duration,
    clock: Clock,
    late: Duration,
) {
    sleep(offset).await;
    let mut second = interval_at(tokio::time::Instant::now(), Duration::from_secs(1));
    let (mut seq, mut previous) = (0, [0; 32]);
    let (mut waiting, mut is_acknowledged) = (Vec::new(), true);
    loop {
        let stop = tokio::select! {
            event = link.next_event() => match event {
                Ok(event) => {
                    is_acknowledged |= matches!(event, Event::VitalsAcked(_));
                    continue;
                }
                // The connection to the gateway has closed.
                Err(_) => return,
            },
            _ = second.tick() => None,
            Some(stop) = stopping.recv() => Some(stop),
        };
        if stop.is_some() {
            quantities = with_asystole(quantities);
        }
        seq += 1;
        let now = clock.now();
        let taken = UnixMillis(now.wall.0 - u64::try_from(late.as_millis()).unwrap());
        let sample = Sample {
            seq: Seq(seq),
            boot: BootId(1),
            taken: SampleTime { since_boot_ms: now.mono.0, wall: Some(taken) },
            simulated: true,
            quantities: quantities.clone(),
        };
        waiting.push(sample.clone());
        let begin = clock.elapsed();
        if std::mem::take(&mut is_acknowledged) {
            let batch = VitalsBatch { previous, samples: std::mem::take(&mut waiting) };
            link.say(&FromClient::Vitals(&batch)).unwrap();
            previous = batch.hash();
        } else {
            link.say(&FromClient::LiveSample(&sample)).unwrap();
        }
        if let Some(stop) = stop {
            let alone = VitalsBatch { previous, samples: vec![sample] };
            stop.send((begin, alone.encode().len() + FRAME_OVERHEAD)).unwrap();
        }
    }
}
