//! An in-memory mock gateway on real sockets. It pairs wearables, logs them in, receives vitals and injects scripted
//! failures.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use host::{Clock, entropy::system_rng};
use protocol::{
    credential::{ClientKind, GatewayIdentity, PinnedClient},
    endpoint::gateway::{Event, GatewayEndpoint, Next, Work},
    error::Fault,
    frame,
    handshake::{
        Channel, Established,
        resume::{ResumeRecord, TOKEN_LIFETIME, token_hash},
    },
    id::{ClientId, Seq},
    message::{DisconnectReason, FromGateway},
    opcode::Opcode,
    pairing::code::PairingCode,
    status::DeviceStatus,
    time::Now,
    vitals::{Sample, VitalsBatch},
};
use rand_core::Rng;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
};

/// Timeout for every wait in these tests.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// How the mock gateway responds to a batch of samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BatchResponse {
    /// Stores and acknowledges the batch.
    Acknowledge,
    /// Stores the batch, then disconnects without acknowledging it.
    StoreAndCut,
    /// Disconnects without storing the batch.
    Cut,
    /// Acknowledges a sequence number that the device has not sent yet.
    AcknowledgeTheFuture,
    /// Revokes the device.
    Revoke,
}

/// A reply from an impostor that does not have the gateway's keys.
#[derive(Debug)]
pub(crate) enum Forged {
    /// An ERROR frame that reports this fault.
    Refusal(Fault),
    /// A `HELLO_REPLY` with the impostor's key share and an invalid proof.
    HelloReply,
    /// A malformed `HELLO_REPLY`.
    Garbage,
}

impl Forged {
    fn bytes(self, clock: Clock) -> Vec<u8> {
        let mut body = vec![];
        match self {
            Self::Refusal(fault) => {
                let mut endpoint = GatewayEndpoint::new(ClientKind::Wearable, Channel::Plain, clock.now());
                endpoint.refuse(fault, clock.now());
                return std::iter::from_fn(|| endpoint.poll_transmit()).flatten().collect();
            }
            Self::HelloReply => {
                // Fields: suite 2, nonce, key share (the base point), time, invalid ciphertext.
                body.push(2);
                body.extend([7; 32]);
                body.extend([32, 9]);
                body.extend([0; 31]);
                body.push(0);
                body.extend([1; 200]);
            }
            Self::Garbage => body.extend([0xff; 90]),
        }
        frame::encode(Opcode::HelloReply, &body)
    }
}

/// The traffic that an impostor received from the device.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct CapturedTraffic {
    /// The opcode of the first frame.
    pub(crate) opcode: u8,
    /// Number of bytes received after the forged reply.
    pub(crate) bytes_after: usize,
}

/// The mock gateway's state.
#[derive(Debug)]
pub(crate) struct GatewayState {
    identity: GatewayIdentity,
    /// Pairing codes that are currently valid.
    pub(crate) offers: Vec<PairingCode>,
    roster: HashMap<ClientId, PinnedClient>,
    tokens: HashMap<[u8; 32], ResumeRecord>,
    /// Received samples, without duplicates.
    pub(crate) stored: Vec<Sample>,
    /// Batches that contained at least one new sample.
    pub(crate) batches: Vec<VitalsBatch>,
    /// Valid predecessor hashes for a batch: those of received batches and of their predecessors.
    chain: HashSet<[u8; 32]>,
    /// Number of batches with an unknown predecessor hash.
    pub(crate) unchained: usize,
    /// One entry per session, true if it was resumed.
    pub(crate) sessions: Vec<bool>,
    pub(crate) statuses: Vec<DeviceStatus>,
    /// Scripted responses to the next batches. Once empty, every batch is acknowledged.
    pub(crate) script: VecDeque<BatchResponse>,
    /// Logins and pairings that were refused.
    pub(crate) refused: Vec<Fault>,
    /// Forged replies for the next connections. `overheard` records what the device sent on them.
    pub(crate) forged: VecDeque<Forged>,
    pub(crate) overheard: Vec<CapturedTraffic>,
    /// How far the gateway's clock is ahead of real time.
    pub(crate) ahead: Duration,
}

impl GatewayState {
    /// Returns the gateway's time, including its offset.
    fn now(&self, clock: Clock) -> Now {
        let now = clock.now();
        Now { wall: now.wall + self.ahead, ..now }
    }
}

/// The saved state of a stopped mock gateway.
pub(crate) struct StoppedGateway(Arc<Mutex<GatewayState>>);

/// A running mock gateway.
pub(crate) struct MockGateway {
    pub(crate) address: SocketAddr,
    listener: Arc<TcpListener>,
    memory: Arc<Mutex<GatewayState>>,
    changed: watch::Receiver<u64>,
    tasks: JoinSet<()>,
}

struct EventHandler {
    memory: Arc<Mutex<GatewayState>>,
    changed: watch::Sender<u64>,
    clock: Clock,
}

impl MockGateway {
    /// Starts a gateway with a new identity on a free port.
    pub(crate) async fn open() -> Self {
        Self::listen(Arc::new(TcpListener::bind("127.0.0.1:0").await.unwrap()), Self::new_state())
    }

    /// Stops this gateway and starts one with a new identity at its address.
    pub(crate) async fn replace(self) -> (Self, StoppedGateway) {
        let stopped = StoppedGateway(Arc::clone(&self.memory));
        (self.replace_with(StoppedGateway(Self::new_state())).await, stopped)
    }

    /// Stops this gateway and restarts `stopped` at its address. The socket is reused, because binding again fails
    /// while a process that another test is spawning holds a copy of it.
    pub(crate) async fn replace_with(mut self, stopped: StoppedGateway) -> Self {
        self.tasks.shutdown().await;
        Self::listen(self.listener, stopped.0)
    }

    fn new_state() -> Arc<Mutex<GatewayState>> {
        let identity = GatewayIdentity::generate("D001".parse().unwrap(), [3; 32], &mut system_rng());
        Arc::new(Mutex::new(GatewayState {
            identity,
            offers: vec![],
            roster: HashMap::new(),
            tokens: HashMap::new(),
            stored: vec![],
            batches: vec![],
            chain: HashSet::from([[0; 32]]),
            unchained: 0,
            sessions: vec![],
            statuses: vec![],
            script: VecDeque::new(),
            refused: vec![],
            forged: VecDeque::new(),
            overheard: vec![],
            ahead: Duration::ZERO,
        }))
    }

    fn listen(listener: Arc<TcpListener>, memory: Arc<Mutex<GatewayState>>) -> Self {
        let address = listener.local_addr().unwrap();
        let (sender, changed) = watch::channel(0);
        let desk =
            Arc::new(EventHandler { memory: Arc::clone(&memory), changed: sender, clock: Clock::start() });
        let mut tasks = JoinSet::new();
        let accepting = Arc::clone(&listener);
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let (stream, _) = accepting.accept().await.unwrap();
                connections.spawn(serve(stream, Arc::clone(&desk)));
            }
        });
        Self { address, listener, memory, changed, tasks }
    }

    /// Locks the gateway's state. Do not hold the guard across an await.
    pub(crate) fn memory(&self) -> MutexGuard<'_, GatewayState> {
        self.memory.lock().unwrap()
    }

    /// Waits until the gateway's state satisfies `wanted`.
    pub(crate) async fn wait_until(&mut self, wanted: impl Fn(&GatewayState) -> bool) {
        let waiting = async {
            while !wanted(&self.memory.lock().unwrap()) {
                self.changed.changed().await.unwrap();
            }
        };
        tokio::time::timeout(WAIT_TIMEOUT, waiting)
            .await
            .expect("timed out waiting for the mock gateway's state");
    }

    /// Stops the gateway and frees its address.
    pub(crate) async fn close(mut self) {
        self.tasks.shutdown().await;
    }

    /// Returns the sequence numbers of the stored samples.
    pub(crate) fn numbers(&self) -> Vec<u64> {
        self.memory().stored.iter().map(|sample| sample.seq.0).collect()
    }
}

async fn serve(mut stream: TcpStream, desk: Arc<EventHandler>) {
    let forged = desk.memory.lock().unwrap().forged.pop_front();
    if let Some(forged) = forged {
        let overheard = forge(stream, &forged.bytes(desk.clock)).await;
        desk.memory.lock().unwrap().overheard.push(overheard);
        desk.changed.send_modify(|changes| *changes += 1);
        return;
    }
    let mut endpoint = GatewayEndpoint::new(ClientKind::Wearable, Channel::Plain, desk.clock.now());
    let mut client = None;
    let mut buffer = [0; 4_096];
    loop {
        let mut cut = false;
        while let Some(event) = endpoint.poll_event() {
            cut = desk.handle(event, &mut endpoint, &mut client);
            desk.changed.send_modify(|changes| *changes += 1);
            if cut {
                break;
            }
        }
        if cut {
            return;
        }
        // Send all frames in one write, because a later connection reset discards data that the client has not yet
        // read.
        let bytes: Vec<u8> = std::iter::from_fn(|| endpoint.poll_transmit()).flatten().collect();
        if stream.write_all(&bytes).await.is_err() {
            return;
        }
        if endpoint.is_closed() {
            return;
        }
        match stream.read(&mut buffer).await {
            Ok(count @ 1..) => endpoint.handle_bytes(&buffer[..count], desk.clock.now()),
            _ => return,
        }
    }
}

/// Replies to the first frame with forged bytes, then reads until the device disconnects.
async fn forge(mut stream: TcpStream, answer: &[u8]) -> CapturedTraffic {
    let length = usize::try_from(stream.read_u32().await.unwrap()).unwrap();
    let mut heard = vec![0; length];
    stream.read_exact(&mut heard).await.unwrap();
    stream.write_all(answer).await.unwrap();
    let mut after = vec![];
    // Treat a connection reset like a normal close.
    stream.read_to_end(&mut after).await.ok();
    CapturedTraffic { opcode: heard[0], bytes_after: after.len() }
}

impl EventHandler {
    /// Handles a protocol event and returns whether to drop the connection.
    fn handle(&self, event: Event, endpoint: &mut GatewayEndpoint, client: &mut Option<ClientId>) -> bool {
        let mut memory = self.memory.lock().unwrap();
        let now = memory.now(self.clock);
        match event {
            Event::Work(work) => {
                if let Err(fault) = self.work(work, &mut memory, endpoint, client) {
                    memory.refused.push(fault.clone());
                    endpoint.refuse(fault, now);
                }
            }
            // Ignore batches that the device sent before it saw the session close.
            Event::Vitals(_) if endpoint.is_closed() => {}
            Event::Vitals(batch) => {
                let answer = memory.script.pop_front().unwrap_or(BatchResponse::Acknowledge);
                if !matches!(answer, BatchResponse::Cut | BatchResponse::Revoke) {
                    store(&mut memory, batch);
                }
                let high = memory.stored.last().map_or(Seq(0), |sample| sample.seq);
                match answer {
                    BatchResponse::Acknowledge => endpoint.say(&FromGateway::VitalsAck(high), now).unwrap(),
                    BatchResponse::AcknowledgeTheFuture => {
                        endpoint.say(&FromGateway::VitalsAck(Seq(high.0 + 1_000_000)), now).unwrap();
                        endpoint.say(&FromGateway::VitalsAck(high), now).unwrap();
                    }
                    BatchResponse::Revoke => endpoint.disconnect(DisconnectReason::Revoked, now),
                    BatchResponse::StoreAndCut | BatchResponse::Cut => return true,
                }
            }
            Event::Waveform(_) | Event::FirmwareRequest(_) | Event::FirmwareStatus(_) => {}
            Event::Status(status) => memory.statuses.push(status),
            Event::LiveSample(_)
            | Event::Receipt(_)
            | Event::NoReceipt(..)
            | Event::Help(_)
            | Event::Consult(_)
            | Event::Audit(_)
            | Event::Home(_)
            | Event::Provision(_)
            | Event::Life(_) => {}
            Event::Disconnected(_) | Event::Closed(_) => {}
        }
        false
    }

    fn work(
        &self,
        work: Work,
        memory: &mut GatewayState,
        endpoint: &mut GatewayEndpoint,
        client: &mut Option<ClientId>,
    ) -> Result<(), Fault> {
        let (now, rng) = (memory.now(self.clock), &mut system_rng());
        match work {
            Work::Login(login) => {
                let (state, frame) = login.answer(&memory.identity, now, rng)?;
                endpoint.proceed(Next::Proof(state), frame, now);
            }
            Work::Proof(proof) => {
                let pinned = memory.roster.get(proof.client()).cloned();
                let (established, frame) = proof.verify(pinned.as_ref(), now)?;
                *client = Some(established.client.clone());
                establish(established, frame, memory, endpoint, self.clock);
            }
            Work::Resume(resumption) => {
                let record = memory.tokens.remove(&resumption.token_hash());
                let (established, frame) = resumption.verify(record)?.answer(now, rng)?;
                *client = Some(established.client.clone());
                establish(established, frame, memory, endpoint, self.clock);
            }
            Work::Pair(pairing) => {
                let selected = memory.offers.iter().find(|offer| offer.selector == pairing.selector());
                let offer = selected.ok_or(Fault::DeniedCodeUnknown)?;
                let (state, frame) = pairing.answer(&offer.password, 2, rng)?;
                endpoint.proceed(Next::Enrol(state), frame, now);
            }
            Work::Enrol(enrolment) => {
                let id = enrolment.wanted().cloned().unwrap();
                memory.roster.insert(id.clone(), enrolment.binding(id.clone())?);
                memory.offers.retain(|offer| offer.selector != enrolment.selector());
                let frame = enrolment.grant(id, &memory.identity, None, rng)?;
                endpoint.proceed(Next::Login, frame, now);
            }
        }
        Ok(())
    }
}

fn establish(
    established: Established,
    frame: Vec<u8>,
    memory: &mut GatewayState,
    endpoint: &mut GatewayEndpoint,
    clock: Clock,
) {
    let now = memory.now(clock);
    let Established { client, session, suite, resume, resumed, key, .. } = established;
    let mut token = [0; 16];
    system_rng().fill_bytes(&mut token);
    let abilities = session.peer().clone();
    memory
        .tokens
        .insert(token_hash(&token), ResumeRecord { client, suite, key_id: key, key: resume, abilities });
    memory.sessions.push(resumed);
    endpoint.proceed(Next::Session(session), frame, now);
    endpoint.welcome(token, now.wall + TOKEN_LIFETIME, now).unwrap();
}

/// Stores a batch's new samples in order and checks the hash chain. A batch may share its predecessor with an earlier
/// batch, because a restarted device regroups the samples that it resends.
fn store(memory: &mut GatewayState, batch: VitalsBatch) {
    memory.unchained += usize::from(!memory.chain.contains(&batch.previous));
    memory.chain.extend([batch.previous, batch.hash()]);
    let high = memory.stored.last().map_or(Seq(0), |sample| sample.seq);
    let fresh: Vec<Sample> = batch.samples.iter().filter(|sample| sample.seq > high).cloned().collect();
    if !fresh.is_empty() {
        memory.stored.extend(fresh);
        memory.batches.push(batch);
    }
}
