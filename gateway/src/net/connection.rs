//! One connection: bytes and timeouts go to the endpoint, its work to the ward, the ward's queue to the socket.

use std::{
    collections::VecDeque,
    future::poll_fn,
    io,
    mem::MaybeUninit,
    net::{IpAddr, SocketAddr},
    pin::{Pin, pin},
    sync::Arc,
    time::Duration,
};

use bytes::{Buf, Bytes};
use crypto::identity::VerifyingKey;
use host::entropy::system_rng;
use protocol::{
    consult::{Private, Reply},
    credential::{ClientKind, GatewayIdentity},
    endpoint::gateway::{Event, GatewayEndpoint, Next, Work},
    error::{Fault, Refusal},
    handshake::Channel,
    id::{ClientId, DeviceId, Seq},
    message::{FromGateway, Instruction},
    time::Now,
    vitals::{Sample, VitalsBatch},
};
use rand_core::Rng;
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf},
    time::Instant,
};

pub use super::context::Context;
use super::{
    limits::Place,
    login::{self, Entry, Refused},
    tls::Agreed,
};
use crate::production;
use crate::{
    store::offers::Offer,
    ward::{Admitted, Arrival, End, LeavingSession, Outbound, SessionEnd},
};

/// Longest wait for the last bytes to leave.
const FLUSH_LIMIT: Duration = Duration::from_secs(2);
/// Longest time in which not one waiting byte leaves: the peer does not read.
const STALL_LIMIT: Duration = Duration::from_secs(10);
/// Least time between two tries to store what the disk did not take. Up to as much is added, so that one whose samples the disk never
/// takes does not meet the same others in one transaction again and again.
const DISK_INTERVAL: Duration = Duration::from_secs(1);
/// Messages of a client that may wait for the ward before nothing more is read.
const EVENTS: usize = 16;
/// Bytes that may wait for the socket before the queue is left alone and nothing more is read.
const HIGH_WATER: usize = 256 * 1024;

/// Serves one connection to its end. Not an `async fn`, whose future would keep room for its arguments as long as the session lasts.
pub fn serve<S: AsyncRead + AsyncWrite>(
    stream: S,
    source: SocketAddr,
    place: Place,
    kind: ClientKind,
    channel: Channel,
    tls: Agreed,
    context: Arc<Context>,
) -> impl Future<Output = ()> {
    let now = context.ward.now();
    let keyring = context.ward.keyring();
    let shown = keyring.tls_for(tls.name.as_deref()).filter(|_| kind == ClientKind::Patient);
    let mut connection = Connection {
        endpoint: GatewayEndpoint::new(kind, channel, now),
        arrival: Arrival {
            source: source.to_string(),
            post_quantum: tls.post_quantum,
            certificate: tls.certificate,
            login_key: None,
            tls_key: shown.map(|(key, by_name)| (key.n, by_name)),
            connected: now.mono,
            token: None,
            is_first: false,
        },
        context,
        source: source.ip(),
        place,
        outgoing: VecDeque::new(),
        events: VecDeque::new(),
        task: None,
        logs_in: false,
        offer: None,
        claimed: None,
        admitted: None,
        offered: None,
        dropped: false,
        end: None,
    };
    drop(keyring);
    let (reader, writer) = tokio::io::split(stream);
    async move { connection.run(reader, writer).await }
}

/// What the ward does for a connection, which goes on meanwhile: a slow disk holds up neither heartbeats nor alerts.
type Task = Pin<Box<dyn Future<Output = Result<Done, Refused>> + Send>>;

/// What came of it for the connection.
pub(super) enum Done {
    /// Nothing that the client is told.
    Noted,
    /// Samples are stored up to this number.
    Stored(Seq),
    /// The disk does not take them now.
    NotStored(DeviceId, Arc<Vec<VitalsBatch>>),
    Instruct(Instruction),
    Consult(Reply),
    Audit(Option<Private>),
    /// A step of a login: the frame that answers it, and what is waited for then.
    Step(Next, Vec<u8>),
    /// The same, by the login key of this number.
    Answered(u64, Next, Vec<u8>),
    /// The same, for a guess at the code of an offer.
    Offered(Offer, Next, Vec<u8>),
    Admitted(Box<Entry>),
}

struct Connection {
    endpoint: GatewayEndpoint,
    context: Arc<Context>,
    arrival: Arrival,
    source: IpAddr,
    place: Place,
    outgoing: VecDeque<Bytes>,
    /// What the client has sent and nobody has taken care of yet.
    events: VecDeque<Event>,
    task: Option<Task>,
    /// Whether that is a step of a login.
    logs_in: bool,
    /// The offer whose code the client is proving.
    offer: Option<Offer>,
    /// Who the client says it is, for the refusal.
    claimed: Option<ClientId>,
    admitted: Option<Admitted>,
    /// The image that was offered last in this session.
    offered: Option<u32>,
    /// Whether samples of a signal that nobody asked for were dropped in this session.
    dropped: bool,
    end: Option<SessionEnd>,
}

impl Connection {
    async fn run(&mut self, mut reader: impl AsyncRead + Unpin, mut writer: impl AsyncWrite + Unpin) {
        let mut unflushed = false;
        let mut last_progress = self.context.ward.now().mono;
        // Set anew only when something else is due: most that happens changes nothing about that.
        let (mut alarm, mut set_for) = (pin!(tokio::time::sleep(Duration::ZERO)), None);
        while !self.endpoint.is_closed() {
            let now = self.context.ward.now();
            let waiting: usize = self.outgoing.iter().map(Bytes::len).sum();
            if waiting == 0 {
                last_progress = now.mono;
            }
            let has_room = self.events.len() < EVENTS;
            if !has_room {
                self.endpoint.excuse(now);
            }
            let stalled = (waiting > 0).then(|| last_progress + STALL_LIMIT);
            let due = self.endpoint.poll_timeout().into_iter().chain(stalled).min();
            if let Some(due) = due
                && set_for.replace(due) != Some(due)
            {
                alarm.as_mut().reset(Instant::now() + due.since(now.mono));
            }
            let front = self.outgoing.front().cloned();
            let sends = front.is_some() || unflushed;
            let sending = async {
                match &front {
                    Some(bytes) => writer.write(bytes).await,
                    None => writer.flush().await.map(|()| 0),
                }
            };
            tokio::select! {
                biased;
                word = next_word(&mut self.admitted, waiting < HIGH_WATER) => match word {
                    Word::End(end) => self.end_by_ward(end),
                    Word::Say(outbound) => self.take_outbound(outbound),
                },
                done = finished(&mut self.task) => {
                    self.task = None;
                    self.take_outcome(done);
                }
                sent = sending, if sends => match sent {
                    Ok(count) => {
                        unflushed = front.is_some();
                        last_progress = self.context.ward.now().mono;
                        if let Some(bytes) = self.outgoing.front_mut() {
                            bytes.advance(count);
                            if bytes.is_empty() {
                                self.outgoing.pop_front();
                            }
                        }
                    }
                    Err(error) => self.lost(&error),
                },
                read = read(&mut reader), if waiting < HIGH_WATER && has_room => match read {
                    Ok(bytes) if bytes.is_empty() => self.lost(&io::ErrorKind::UnexpectedEof.into()),
                    Ok(bytes) => {
                        self.endpoint.handle_bytes(&bytes, self.context.ward.now());
                        if let Some(Admitted { client, session_id, .. }) = &self.admitted {
                            self.context.ward.hear(client, *session_id, bytes.len());
                        }
                    }
                    Err(error) => self.lost(&error),
                },
                () = &mut alarm, if due.is_some() => {
                    set_for = None;
                    let now = self.context.ward.now();
                    if stalled.is_some_and(|due| now.mono >= due) {
                        self.endpoint.refuse(Fault::PeerNotReading, now);
                    }
                    self.endpoint.handle_timeout(now);
                }
            }
            self.go_on();
            self.collect();
        }
        let outgoing = std::mem::take(&mut self.outgoing);
        // It owns both halves: the socket closes when all is said, whatever the disk still does.
        let farewell = async move {
            let _reader = reader;
            for bytes in &outgoing {
                writer.write_all(bytes).await?;
            }
            writer.flush().await?;
            writer.shutdown().await
        };
        // A peer that is gone cannot be told.
        let farewell = Box::pin(tokio::time::timeout(FLUSH_LIMIT, farewell));
        tokio::join!(Box::pin(self.finish()), farewell).1.ok();
    }

    fn collect(&mut self) {
        while let Some(bytes) = self.endpoint.poll_transmit() {
            self.outgoing.push_back(bytes.into());
        }
    }

    fn take_outbound(&mut self, outbound: Outbound) {
        let now = self.context.ward.now();
        if matches!(outbound, Outbound::Direct(_) | Outbound::Broadcast(_)) {
            self.endpoint.tell_time(now);
        }
        let said = match outbound {
            Outbound::GroupKey(key) => self.endpoint.say(&FromGateway::GroupKey(&key), now),
            Outbound::Instruction(instruction) => {
                if let Instruction::Offer(_) = instruction {
                    self.offered = None;
                }
                self.instruct(&instruction)
            }
            Outbound::Names(names) => self.endpoint.say(&FromGateway::Names(&names), now),
            // A heartbeat is left out where something else was said, and the client needs the time beside it.
            Outbound::OwnVitals(vitals) => self
                .endpoint
                .say(&FromGateway::Heartbeat(now.wall), now)
                .and_then(|()| self.endpoint.say(&FromGateway::OwnVitals(&vitals), now)),
            Outbound::HelpState(state) => self.endpoint.say(&FromGateway::HelpState(&state), now),
            Outbound::News => self.endpoint.say(&FromGateway::Consult(&Reply::News), now),
            Outbound::Keys(keys) => self.endpoint.say(&FromGateway::Keys(&keys), now),
            Outbound::Direct(alert) => {
                self.admitted.as_ref().map_or(Ok(()), |Admitted { gateway, .. }| {
                    self.endpoint.say(&FromGateway::DirectMsg(&alert.signed_by(&gateway.alerts)), now)
                })
            }
            Outbound::Broadcast(frame) | Outbound::Probe(frame) => {
                // Records before it must leave before it.
                self.collect();
                self.outgoing.push_back(frame);
                Ok(())
            }
        };
        if let Err(fault) = said {
            self.endpoint.refuse(fault, now);
        }
    }

    fn end_by_ward(&mut self, end: End) {
        let now = self.context.ward.now();
        match end {
            End::Farewell(farewell) => {
                self.endpoint.disconnect(farewell, now);
                self.end = Some(SessionEnd::ByWard(farewell));
            }
            End::NotReading => self.endpoint.refuse(Fault::PeerNotReading, now),
        }
    }

    /// The link is gone: nothing more is said.
    fn lost(&mut self, error: &io::Error) {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
        let why = match error.kind() {
            // TLS, TCP and this file each have other words for it.
            BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof => {
                "closed without a goodbye".into()
            }
            _ => error.to_string(),
        };
        self.end = Some(SessionEnd::Lost(why));
        if let Some(fault) = self.endpoint.hang_up() {
            self.note_refusal(&fault);
        }
        self.outgoing.clear();
    }

    /// Begins what comes next, unless the ward is still at something.
    fn go_on(&mut self) {
        while let Some(event) = self.endpoint.poll_event() {
            if self.context.ward.is_production() && production::is_simulated(&event) {
                self.endpoint.refuse(production::SIMULATED, self.context.ward.now());
                continue;
            }
            match &event {
                Event::Disconnected(farewell) => self.end = Some(SessionEnd::ByClient(*farewell)),
                Event::Closed(fault) if self.end.is_none() => {
                    self.end = Some(SessionEnd::Lost(fault.to_string()));
                }
                Event::Vitals(batch) => self.show(&batch.samples, false),
                Event::LiveSample(sample) => {
                    self.show(std::slice::from_ref(sample), true);
                    continue;
                }
                Event::Status(status) => {
                    if let Some(Admitted { client: ClientId::Wearable(device), patient, .. }) = &self.admitted
                    {
                        self.context.ward.take_status(*device, patient, status);
                    }
                }
                Event::FirmwareStatus(status) => {
                    if let Some(Admitted { client: ClientId::Wearable(device), .. }) = &self.admitted {
                        self.context.ward.take_firmware_status(*device, *status);
                    }
                    continue;
                }
                Event::NoReceipt(alert, why) => {
                    if let Some(Admitted { client: ClientId::Patient(patient), .. }) = &self.admitted {
                        self.context.ward.take_no_receipt(*alert, patient, *why);
                    }
                    continue;
                }
                Event::Help(help) => {
                    if let Some(Admitted { client: ClientId::Patient(patient), .. }) = &self.admitted {
                        self.context.ward.take_help(patient, *help);
                    }
                    continue;
                }
                // A signal that was asked for waits for no disk; any other is refused in its turn.
                Event::Waveform(waveform) => {
                    if let Some(Admitted { client: ClientId::Wearable(device), .. }) = &self.admitted
                        && self.context.ward.take_waveform(*device, waveform).is_ok()
                    {
                        continue;
                    }
                }
                _ => {}
            }
            // What a wearable says again, while the disk holds up its samples, is answered once.
            self.events.retain(|waiting| !is_said_again(waiting, &event));
            self.events.push_back(event);
        }
        while self.task.is_none()
            && let Some(event) = self.events.pop_front()
        {
            self.begin(event);
        }
        if self.events.is_empty() {
            // Room for four events is 3 KiB, and most sessions have none most of the time.
            self.events.shrink_to_fit();
        }
    }

    fn show(&self, samples: &[Sample], is_live: bool) {
        if let Some(Admitted { client: ClientId::Wearable(device), patient, paired, .. }) = &self.admitted {
            self.context.ward.show_vitals(*device, patient, *paired, samples, is_live);
        }
    }

    fn begin(&mut self, event: Event) {
        let ward = Arc::clone(&self.context.ward);
        let (client, patient) = match &self.admitted {
            Some(admitted) => (Some(&admitted.client), Some(admitted.patient.clone())),
            None => (None, None),
        };
        match (event, client, patient) {
            (Event::Work(work), ..) if !self.endpoint.is_closed() => self.log_in(work),
            (Event::Vitals(batch), Some(ClientId::Wearable(device)), _) => {
                let (device, mut batches) = (*device, vec![batch]);
                // All that waits shares one commit and one acknowledgement.
                while let Some(Event::Vitals(_)) = self.events.front()
                    && let Some(Event::Vitals(batch)) = self.events.pop_front()
                {
                    batches.push(batch);
                }
                self.store_vitals(device, Arc::new(batches), Duration::ZERO);
            }
            (Event::Status(status), Some(ClientId::Wearable(_)), _) => {
                self.start(async move {
                    let offer = ward.firmware_offer(status.firmware).await?;
                    Ok(offer.map_or(Done::Noted, |offer| Done::Instruct(Instruction::Offer(offer))))
                });
            }
            (Event::Waveform(waveform), Some(ClientId::Wearable(device)), _) => {
                // What nobody asked for is dropped, and told of once in a session.
                if let Err(fault) = ward.take_waveform(*device, &waveform)
                    && !std::mem::replace(&mut self.dropped, true)
                {
                    self.note_refusal(&fault);
                }
            }
            (Event::FirmwareRequest(request), Some(ClientId::Wearable(device)), _) => {
                let device = *device;
                self.start(async move { Ok(Done::Instruct(ward.firmware_piece(device, request).await?)) });
            }
            (Event::Receipt(receipt), Some(ClientId::Patient(_)), Some(patient)) => {
                let keys = self.keys();
                self.start(async move {
                    let (key, gateway) = keys?;
                    ward.take_receipt(patient, key, &gateway.alerts.verifying_key(), receipt).await?;
                    Ok(Done::Noted)
                });
            }
            (Event::Consult(request), Some(ClientId::Patient(_)), Some(patient)) => {
                let keys = self.keys();
                self.start(async move {
                    let (key, gateway) = keys?;
                    Ok(Done::Consult(Box::pin(ward.consult(patient, key, gateway, request)).await?))
                });
            }
            (Event::Audit(body), Some(ClientId::Patient(_)), Some(patient)) => {
                let keys = self.keys();
                self.start(
                    async move { Ok(Done::Audit(ward.prove(patient, &keys?.1.alerts, &body).await?)) },
                );
            }
            (Event::Provision(body), Some(client), _) => {
                let client = client.clone();
                self.start(async move {
                    if let Err(error) = ward.take_answer(&client, &body).await {
                        tracing::warn!(%client, %error, "its certificate is not renewed");
                    }
                    Ok(Done::Noted)
                });
            }
            (Event::Life(life), Some(_), _) => {
                self.start(async move {
                    ward.hear_life(&life).await?;
                    Ok(Done::Noted)
                });
            }
            (Event::Closed(fault), ..) if !matches!(fault, Fault::PeerSilent(_)) => self.note_refusal(&fault),
            // The endpoint passes on only what such a client may say.
            _ => {}
        }
    }

    /// The receipt key of the patient's computer, and the keys by which that knows the gateway.
    fn keys(&self) -> Result<(VerifyingKey, Arc<GatewayIdentity>), Fault> {
        let keys = |admitted: &Admitted| Some((admitted.receipt_key.clone()?, Arc::clone(&admitted.gateway)));
        self.admitted.as_ref().and_then(keys).ok_or(Fault::DeniedProof("no receipt key"))
    }

    /// What the disk does not take is tried again until it does, while the session lasts: nothing of it is acknowledged before.
    fn store_vitals(&mut self, device: DeviceId, batches: Arc<Vec<VitalsBatch>>, after: Duration) {
        let ward = Arc::clone(&self.context.ward);
        self.start(async move {
            if !after.is_zero() {
                tokio::time::sleep(after).await;
            }
            let stored = ward.take_vitals(device, Arc::clone(&batches)).await?;
            Ok(stored.map_or(Done::NotStored(device, batches), Done::Stored))
        });
    }

    fn start(&mut self, work: impl Future<Output = Result<Done, Refused>> + Send + 'static) {
        self.task = Some(Box::pin(work));
    }

    fn log_in(&mut self, work: Work) {
        if let Work::Proof(proof) = &work {
            self.claimed = Some(proof.client().clone());
        }
        self.logs_in = true;
        let (context, offer) = (Arc::clone(&self.context), self.offer.take());
        self.start(login::step(work, context, self.source, self.arrival.clone(), offer));
    }

    fn note_refusal(&self, fault: &Fault) {
        let client = self.admitted.as_ref().map(|admitted| &admitted.client).or(self.claimed.as_ref());
        self.context.ward.refused(&self.arrival.source, client, fault);
    }

    fn take_outcome(&mut self, outcome: Result<Done, Refused>) {
        let now = self.context.ward.now();
        self.logs_in = false;
        let said = match outcome {
            Ok(Done::Noted | Done::Audit(None)) => Ok(()),
            Ok(Done::Stored(seq)) => self.endpoint.say(&FromGateway::VitalsAck(seq), now),
            Ok(Done::NotStored(device, batches)) => {
                let more = Duration::from_millis((system_rng().next_u32() % 1_000).into());
                self.store_vitals(device, batches, DISK_INTERVAL + more);
                Ok(())
            }
            Ok(Done::Instruct(instruction)) => self.instruct(&instruction),
            Ok(Done::Consult(reply)) => self.endpoint.say(&FromGateway::Consult(&reply), now),
            Ok(Done::Audit(Some(body))) => self.endpoint.say(&FromGateway::Audit(&body), now),
            Ok(Done::Step(next, frame)) => {
                self.endpoint.proceed(next, frame, now);
                Ok(())
            }
            Ok(Done::Answered(key, next, frame)) => {
                self.arrival.login_key = Some(key);
                self.endpoint.proceed(next, frame, now);
                Ok(())
            }
            Ok(Done::Offered(offer, next, frame)) => {
                self.offer = Some(offer);
                self.endpoint.proceed(next, frame, now);
                Ok(())
            }
            Ok(Done::Admitted(entry)) => self.enter(*entry, now),
            Err(Refused { fault, client }) => {
                self.claimed = client.or_else(|| self.claimed.take());
                Err(fault)
            }
        };
        if let Err(fault) = said {
            // The client may go on with a full login, so no end of the connection tells of it.
            if fault.refusal() == Some(Refusal::Token) {
                self.note_refusal(&fault);
            }
            self.endpoint.refuse(fault, now);
        }
    }

    fn enter(
        &mut self,
        Entry { admitted, welcome, frame, instruction, notice }: Entry,
        now: Now,
    ) -> Result<(), Fault> {
        let (life, client) = (self.context.ward.life(&admitted.gateway.alerts), admitted.client.clone());
        self.admitted = Some(admitted);
        self.endpoint.proceed(Next::Session(welcome.session), frame, now);
        self.endpoint.welcome(welcome.token, welcome.token_expires, now)?;
        self.endpoint.say(&FromGateway::Life(life), now)?;
        notice.map_or(Ok(()), |why| self.endpoint.say(&FromGateway::Notice(why), now))?;
        self.context.limits.known(&mut self.place, &client);
        instruction.map_or(Ok(()), |instruction| self.instruct(&instruction))
    }

    /// Firmware is offered once in a session, however often the device tells about itself.
    fn instruct(&mut self, instruction: &Instruction) -> Result<(), Fault> {
        if let Instruction::Offer(offer) = instruction
            && self.offered.replace(offer.image) == Some(offer.image)
        {
            return Ok(());
        }
        self.endpoint.say(&FromGateway::Instruction(instruction), self.context.ward.now())
    }

    /// Everybody is told at once that the session is over; what the client has sent is still taken care of. A login that was
    /// under way is not carried on: nobody waits for it.
    async fn finish(&mut self) {
        if std::mem::take(&mut self.logs_in) {
            self.task = None;
        }
        self.go_on();
        let leaving = self.admitted.as_ref().map(|admitted| LeavingSession {
            client: admitted.client.clone(),
            patient: admitted.patient.clone(),
            session: admitted.session_id,
        });
        let end = self.end.take().unwrap_or_else(|| SessionEnd::Lost("closed".into()));
        let ward = Arc::clone(&self.context.ward);
        let leave = async {
            if let Some(leaving) = &leaving {
                ward.leave(leaving, &end).await;
            }
        };
        let rest = async {
            while let Some(task) = self.task.take() {
                // There is nobody to answer any more. What follows samples that the disk refused comes again behind them.
                if let Ok(Done::NotStored(..)) = task.await {
                    self.events.retain(|event| !matches!(event, Event::Vitals(_)));
                }
                self.go_on();
            }
        };
        tokio::join!(leave, rest);
    }
}

fn is_said_again(before: &Event, now: &Event) -> bool {
    match (before, now) {
        (Event::Status(_), Event::Status(_)) => true,
        (Event::FirmwareRequest(before), Event::FirmwareRequest(now)) => before == now,
        _ => false,
    }
}

/// What has come; nothing: the end of the stream. No room is kept for it while nothing comes.
async fn read(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    poll_fn(|context| {
        let mut room = [MaybeUninit::uninit(); 16 * 1024];
        let mut room = ReadBuf::uninit(&mut room);
        Pin::new(&mut *reader).poll_read(context, &mut room).map_ok(|()| room.filled().to_vec())
    })
    .await
}

/// What a task came to; never, while there is none.
async fn finished(task: &mut Option<Task>) -> Result<Done, Refused> {
    match task {
        Some(task) => task.await,
        None => std::future::pending().await,
    }
}

/// What the ward wants of a session.
enum Word {
    Say(Outbound),
    End(End),
}

/// The ward's next word for this session; never, before there is a session. While its socket is full, only an end
/// is heard: the queue fills, and the ward notices.
async fn next_word(admitted: &mut Option<Admitted>, takes_more: bool) -> Word {
    let Some(Admitted { queue, end, .. }) = admitted else {
        return std::future::pending().await;
    };
    let ended = async { end.wait_for(Option::is_some).await.ok().and_then(|ended| *ended) };
    tokio::select! {
        biased;
        Some(end) = ended => Word::End(end),
        Some(outbound) = queue.recv(), if takes_more => Word::Say(*outbound),
        else => std::future::pending().await,
    }
}
