//! Simulated wearables that send a healthy patient's 17 quantities, waiting for each batch's acknowledgement before the
//! next.

use std::{net::SocketAddr, path::Path, sync::Arc, time::Duration};

use host::{Clock, drive::ClientLink};
use protocol::{
    endpoint::client::Event,
    frame::{self, HEADER_LEN},
    id::{BootId, Seq},
    message::FromClient,
    opcode::Opcode,
    vitals::{Quantity, Sample, SampleTime, VitalsBatch},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::{Semaphore, watch},
    task::JoinSet,
    time::{interval, sleep},
};

use super::{
    CONCURRENT_LOGINS, SETTLE_DELAY, Size, median,
    milestone::Milestone,
    ms,
    peers::{Kind, Peer, connect},
    per_item,
    process::Usage,
    test_gateway::{EventOutput, PortClients, TestGateway},
};
use crate::live_wearables;

/// Simulated wearables that each send until the requested number of samples is acknowledged.
pub(super) struct Devices {
    count: usize,
    clock: Clock,
    wanted: watch::Sender<u64>,
    done: Arc<Milestone>,
    tasks: JoinSet<()>,
}

/// The state of one simulated wearable.
struct Device {
    number: usize,
    clock: Clock,
    wanted: watch::Receiver<u64>,
    done: Arc<Milestone>,
    quantities: Vec<Quantity>,
    sent: u64,
    previous: [u8; 32],
}

impl Devices {
    fn start<F: Future<Output = ()> + Send + 'static>(
        count: usize,
        clock: Clock,
        run: impl Fn(Device) -> F,
    ) -> Self {
        let (wanted, quantities) = (watch::Sender::new(0), crate::sample_source::healthy_readings());
        let done = Arc::new(Milestone::new("wearables have had all samples acknowledged", clock));
        let device = |number| Device {
            number,
            clock,
            wanted: wanted.subscribe(),
            done: Arc::clone(&done),
            quantities: quantities.clone(),
            sent: 0,
            previous: [0; 32],
        };
        let tasks = (0..count).map(device).map(run).collect();
        Self { count, clock, wanted, done, tasks }
    }

    /// Connects the wearables to the gateway. `most` is the maximum number of samples per batch.
    pub(super) async fn connect_to(door: &PortClients, most: u64, clock: Clock) -> Self {
        let places = Arc::new(Semaphore::new(CONCURRENT_LOGINS));
        let devices = Self::start(door.clients.len(), clock, |device| {
            let login = live_wearables::log_in(
                door.address,
                Arc::clone(&door.clients[device.number]),
                door.pinned.clone(),
                clock,
            );
            let places = Arc::clone(&places);
            async move {
                let place = places.acquire().await;
                let link = Box::pin(login).await;
                drop(place);
                device.send_to_gateway(link, most).await;
            }
        });
        devices.done.wait_for(devices.count).await;
        devices
    }

    /// Makes each wearable send `samples` more samples, one per batch. Returns the server's CPU microseconds per sample
    /// and the samples stored per second.
    async fn round(&self, samples: u64, usage: Usage) -> [f64; 2] {
        sleep(SETTLE_DELAY).await;
        self.done.clear();
        let (begin, count) = (self.clock.elapsed(), self.count * usize::try_from(samples).unwrap());
        let spent = usage.cpu_time_during("samples", async {
            self.wanted.send_modify(|wanted| *wanted += samples);
            self.done.wait_for(self.count).await
        });
        [per_item(ms(spent.await) * 1e3, count), 1e3 / per_item(ms(self.clock.elapsed() - begin), count)]
    }

    /// Makes each wearable send a sample at the interval `every`, until one loses its session.
    pub(super) async fn keep_sending(&mut self, every: Duration) {
        let mut tick = interval(every);
        while self.tasks.try_join_next().is_none() {
            tick.tick().await;
            self.wanted.send_modify(|wanted| *wanted += 1);
        }
    }
}

impl Device {
    /// Builds a batch of up to `most` outstanding samples, or returns `None` if all have been sent.
    fn batch(&mut self, most: u64) -> Option<VitalsBatch> {
        let (now, last) = (self.clock.now(), (*self.wanted.borrow_and_update()).min(self.sent + most));
        if last == self.sent {
            self.done.set(self.number);
            return None;
        }
        let sample = |seq| Sample {
            seq: Seq(seq),
            boot: BootId(1),
            taken: SampleTime { since_boot_ms: now.mono.0, wall: Some(now.wall) },
            simulated: true,
            quantities: self.quantities.clone(),
        };
        let batch =
            VitalsBatch { previous: self.previous, samples: (self.sent + 1..=last).map(sample).collect() };
        (self.sent, self.previous) = (last, batch.hash());
        Some(batch)
    }

    async fn send_to_gateway(mut self, mut link: ClientLink<TcpStream>, most: u64) {
        loop {
            let is_sent =
                self.batch(most).map(|batch| link.say(&FromClient::Vitals(&batch)).unwrap()).is_some();
            loop {
                tokio::select! {
                    _ = self.wanted.changed(), if !is_sent => break,
                    event = link.next_event() => match event {
                        Ok(Event::VitalsAcked(_)) => break,
                        Ok(Event::Closed(_) | Event::Disconnected(_)) | Err(_) => return,
                        Ok(_) => {}
                    },
                }
            }
        }
    }

    /// Sends the wearable's batches to the baseline server instead of the gateway.
    async fn insert(mut self, address: SocketAddr) {
        let mut stream = connect(address).await.unwrap();
        loop {
            while let Some(batch) = self.batch(1) {
                stream.write_all(&frame::encode(Opcode::Vitals, &batch.encode())).await.unwrap();
                stream.read_exact(&mut [0; HEADER_LEN]).await.unwrap();
            }
            self.wanted.changed().await.unwrap();
        }
    }
}

/// Returns CPU microseconds per sample and samples per second for three servers, measured in turn: the gateway, a
/// gateway whose event output is read, and the baseline server.
pub(super) async fn measure(program: &Path, folder: &Path, size: Size, clock: Clock) -> [[f64; 2]; 3] {
    let (mut sites, mut sides) = (Vec::new(), Vec::new());
    for lines in [EventOutput::Discarded, EventOutput::Read] {
        let site = TestGateway::open(program, 0, size.wearables, lines).await;
        sides.push((Devices::connect_to(&site.wearables, 1, clock).await, site.usage, Vec::new()));
        sites.push(site);
    }
    let bare = Peer::start(Kind::Bare, folder).unwrap();
    let theirs = Devices::start(size.wearables, clock, |device| device.insert(bare.plain.unwrap()));
    theirs.done.wait_for(size.wearables).await;
    sides.push((theirs, bare.usage, Vec::new()));
    for _ in 0..size.rounds {
        for (devices, usage, rounds) in &mut sides {
            rounds.push(devices.round(size.samples, *usage).await);
        }
    }
    for (devices, ..) in &mut sides {
        devices.tasks.shutdown().await;
    }
    [0, 1, 2]
        .map(|side| [0, 1].map(|figure| median(sides[side].2.iter().map(|round| round[figure]).collect())))
}
