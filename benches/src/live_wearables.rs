//! SIMULATED wearables that each send a sample every second over TCP, and report asystole on request.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use host::{Clock, drive::ClientLink, entropy::system_rng};
use protocol::{
    credential::{ClientIdentity, ClientKind, PinnedGateway},
    endpoint::client::{ClientEndpoint, Event},
    frame::HEADER_LEN,
    handshake::{Channel, ClientOptions},
    id::{BootId, Seq},
    message::FromClient,
    reading::Reason,
    time::{ClockFlag, UnixMillis},
    vitals::{KnownQuantity, Quantity, Sample, SampleTime, VitalsBatch},
};
use tokio::{
    net::TcpStream,
    sync::{Semaphore, mpsc, oneshot},
    time::{interval_at, sleep},
};

/// Overhead of an encrypted frame in bytes: its header and authentication tag.
pub(crate) const FRAME_OVERHEAD: usize = HEADER_LEN + 16;
/// Maximum number of concurrent wearable logins.
const CONCURRENT_LOGINS: usize = 50;

/// A request for a wearable to report asystole. The reply holds the time when sending began and the size in bytes.
type AsystoleRequest = oneshot::Sender<(Duration, usize)>;

#[derive(Debug)]
pub(crate) struct LiveWearables(Vec<mpsc::Sender<AsystoleRequest>>);

impl LiveWearables {
    /// Logs the devices in, and runs them on the current runtime. Their samples are backdated by `late`.
    pub(crate) async fn connect(
        address: SocketAddr,
        pinned: &PinnedGateway,
        devices: &[Arc<ClientIdentity>],
        clock: Clock,
        late: Duration,
    ) -> Self {
        let measured = crate::sample_source::healthy_readings();
        let (places, (ready, mut all_ready)) =
            (Arc::new(Semaphore::new(CONCURRENT_LOGINS)), mpsc::channel::<()>(1));
        let mut hearts = Vec::new();
        for (number, identity) in devices.iter().cloned().enumerate() {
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
        Self(hearts)
    }

    /// The number of wearables that still have their session.
    pub(crate) fn connected(&self) -> usize {
        self.0.iter().filter(|wearable| !wearable.is_closed()).count()
    }

    /// Makes a wearable report asystole. Returns the time when sending began and the frame size in bytes.
    pub(crate) async fn stop_heart(&self, number: usize) -> (Duration, usize) {
        let (sent, sending) = oneshot::channel();
        self.0[number].send(sent).await.unwrap();
        sending.await.unwrap()
    }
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
