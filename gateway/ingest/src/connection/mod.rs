//! Drives one client connection: feeds bytes and timeouts to the protocol endpoint, passes client requests to the ward,
//! and writes the ward's queued messages to the socket, with backpressure. `requests` handles incoming messages and
//! `responses` outgoing ones.

mod requests;
mod responses;

use std::{
    collections::VecDeque,
    future::poll_fn,
    io,
    mem::MaybeUninit,
    net::{IpAddr, SocketAddr},
    pin::{Pin, pin},
    sync::Arc,
    task::Poll,
    time::Duration,
};

use gateway_model::limits::ConnectionSlot;
use gateway_store::{offers::Offer, vitals::Arrival};
use gateway_ward::{ClientSession, CloseReason, LeavingSession, LoginConnection, Outbound, SessionEnd};
use protocol::{
    consult::{Private, Reply},
    credential::ClientKind,
    endpoint::gateway::{Event, GatewayEndpoint, Next},
    error::Fault,
    handshake::Channel,
    id::{ClientId, DeviceId, Seq},
    message::{DisconnectReason, Instruction},
    pacing::Pacer,
    time::{Monotonic, UnixMillis},
    vitals::VitalsBatch,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf},
    time::Instant,
};

use crate::{
    context::Context,
    login::{Refused, SessionStart},
    meter::Meter,
    tls::HandshakeInfo,
};

/// Timeout for sending the remaining bytes when a connection closes.
const FLUSH_LIMIT: Duration = Duration::from_secs(2);
/// If no queued byte can be sent for this long, the peer is treated as not reading and disconnected.
const STALL_LIMIT: Duration = Duration::from_secs(10);
/// Maximum client messages queued for the ward. At this limit, reading from the socket pauses.
const MAX_QUEUED_EVENTS: usize = 16;
/// Maximum unsent bytes. At this limit, reading from the socket and from the ward's queue pauses.
const HIGH_WATER: usize = 256 * 1024;

/// Serves one connection until it closes. This is not an `async fn`, whose future would hold space for the arguments
/// for the whole session.
pub fn serve<S: AsyncRead + AsyncWrite>(
    stream: S,
    source: SocketAddr,
    place: ConnectionSlot,
    kind: ClientKind,
    channel: Channel,
    tls: HandshakeInfo,
    context: Arc<Context>,
) -> impl Future<Output = ()> {
    serve_metered((stream, None), source, place, kind, channel, tls, context)
}

/// Like [`serve`], for a stream with a meter on its underlying transport.
pub fn serve_metered<S: AsyncRead + AsyncWrite>(
    (stream, meter): (S, Option<Meter>),
    source: SocketAddr,
    place: ConnectionSlot,
    kind: ClientKind,
    channel: Channel,
    tls: HandshakeInfo,
    context: Arc<Context>,
) -> impl Future<Output = ()> {
    let now = context.ward.now();
    let keyring = context.ward.keyring();
    let shown = keyring.tls_for(tls.name.as_deref()).filter(|_| kind == ClientKind::Patient);
    let is_phone = matches!(channel, Channel::Web { .. });
    // A phone never sees the patient port's certificate, so it must not keep an old one in service.
    let tls_key = if is_phone {
        keyring.newest_tls().map(|n| (n, true))
    } else {
        shown.map(|(key, by_name)| (key.n, by_name))
    };
    let mut connection = Connection {
        endpoint: GatewayEndpoint::new(kind, channel, now),
        arrival: LoginConnection {
            source: source.to_string(),
            post_quantum: tls.post_quantum,
            certificate: tls.certificate,
            login_key: None,
            tls_key,
            connected: now.mono,
            token: None,
            is_first: false,
            is_phone,
        },
        context,
        source: source.ip(),
        place,
        meter,
        download: Pacer::default(),
        replied: now.mono,
        outgoing: Vec::new(),
        events: VecDeque::new(),
        vitals_arrived: now.wall,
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

/// A ward operation that runs concurrently with the connection, so that a slow disk delays neither heartbeats nor
/// alerts.
type Task = Pin<Box<dyn Future<Output = Result<TaskOutcome, Refused>> + Send>>;

/// The result of a ward operation for a connection.
pub(crate) enum TaskOutcome {
    /// The client needs no response.
    Noted,
    /// Samples are stored up to this sequence number.
    Stored(Seq),
    /// Writing these samples failed and must be retried.
    NotStored(DeviceId, Arc<Vec<VitalsBatch>>, Arrival),
    Instruct(Instruction),
    Consult(Reply),
    Audit(Option<Private>),
    /// A completed login step: the next state and the response frame.
    Step(Next, Vec<u8>),
    /// A completed login step, with the number of the gateway login key that was used.
    Answered(u64, Next, Vec<u8>),
    /// A completed pairing step, with the offer whose code the client is trying.
    Offered(Offer, Next, Vec<u8>),
    Admitted(Box<SessionStart>),
}

struct Connection {
    endpoint: GatewayEndpoint,
    context: Arc<Context>,
    arrival: LoginConnection,
    source: IpAddr,
    place: ConnectionSlot,
    meter: Option<Meter>,
    /// Sizes the attachment chunks that the client downloads.
    download: Pacer,
    /// When the last conversation reply was sent, which is when the client starts to upload its next chunk.
    replied: Monotonic,
    /// Unsent bytes. They are sent in one write, which costs the same for one record as for five.
    outgoing: Vec<u8>,
    /// Client messages that have not been handled yet.
    events: VecDeque<Event>,
    /// When `events` last went from holding no samples to holding some.
    vitals_arrived: UnixMillis,
    task: Option<Task>,
    /// Whether the running task is a login step.
    logs_in: bool,
    /// The pairing offer whose code the client is authenticating with.
    offer: Option<Offer>,
    /// The client's claimed, unverified identity, used when recording a refusal.
    claimed: Option<ClientId>,
    admitted: Option<ClientSession>,
    /// The firmware image most recently offered in this session.
    offered: Option<u32>,
    /// Whether unrequested waveform data has been dropped in this session.
    dropped: bool,
    end: Option<SessionEnd>,
}

impl Connection {
    async fn run(&mut self, mut reader: impl AsyncRead + Unpin, mut writer: impl AsyncWrite + Unpin) {
        let mut unflushed = false;
        let mut last_progress = self.context.ward.now().mono;
        // Reset the timer only when the deadline changes; most events leave it unchanged.
        let (mut alarm, mut set_for) = (pin!(tokio::time::sleep(Duration::ZERO)), None);
        while !self.endpoint.is_closed() {
            let now = self.context.ward.now();
            let waiting = self.outgoing.len();
            if waiting == 0 {
                last_progress = now.mono;
            }
            let has_room = self.events.len() < MAX_QUEUED_EVENTS;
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
            let sends = waiting > 0 || unflushed;
            let sending = async {
                if waiting > 0 {
                    writer.write(&self.outgoing).await
                } else {
                    writer.flush().await.map(|()| 0)
                }
            };
            tokio::select! {
                biased;
                word = next_ward_command(&mut self.admitted, waiting < HIGH_WATER) => match word {
                    WardCommand::End(end) => self.end_by_ward(end),
                    WardCommand::Say(outbound) => self.send_outbound(outbound),
                },
                done = finished(&mut self.task) => {
                    self.task = None;
                    self.handle_outcome(done);
                }
                sent = sending, if sends => match sent {
                    Ok(count) => {
                        unflushed = waiting > 0;
                        last_progress = self.context.ward.now().mono;
                        // Free the memory of the bytes that were sent.
                        self.outgoing = self.outgoing.split_off(count);
                    }
                    Err(error) => self.lost(&error),
                },
                read = read(&mut reader, self.meter.as_ref()), if waiting < HIGH_WATER && has_room => match read {
                    Ok((bytes, received)) => {
                        let now = self.context.ward.now();
                        self.endpoint.handle_progress(received, now);
                        self.endpoint.handle_bytes(&bytes, now);
                        if let Some(ClientSession { client, session_id, .. }) = &self.admitted {
                            self.context.ward.sessions().record_activity(client, *session_id, bytes.len());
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
            self.process_events();
            self.collect();
        }
        let outgoing = std::mem::take(&mut self.outgoing);
        // This future owns both socket halves, so the socket closes after the flush even if disk writes are pending.
        let farewell = async move {
            let _reader = reader;
            writer.write_all(&outgoing).await?;
            writer.flush().await?;
            writer.shutdown().await
        };
        // Flush errors are ignored because the peer may already have disconnected.
        let farewell = Box::pin(tokio::time::timeout(FLUSH_LIMIT, farewell));
        tokio::join!(Box::pin(self.finish()), farewell).1.ok();
    }

    fn collect(&mut self) {
        while let Some(bytes) = self.endpoint.poll_transmit() {
            self.outgoing.extend(bytes);
        }
    }

    /// Records that the connection was lost and discards unsent data.
    fn lost(&mut self, error: &io::Error) {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
        let why = match error.kind() {
            // TLS, TCP and this module each report an abrupt close differently; use one message for all.
            BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof => "closed unexpectedly".into(),
            _ => error.to_string(),
        };
        self.end = Some(SessionEnd::Lost(why));
        if let Some(fault) = self.endpoint.hang_up() {
            self.record_refusal(&fault);
        }
        self.outgoing.clear();
    }

    fn record_refusal(&self, fault: &Fault) {
        let client = self.admitted.as_ref().map(|admitted| &admitted.client).or(self.claimed.as_ref());
        self.context.ward.sessions().refused(&self.arrival.source, client, fault);
    }

    /// Reports the end of the session immediately and finishes handling the messages already received. A login in
    /// progress is abandoned.
    async fn finish(&mut self) {
        if std::mem::take(&mut self.logs_in) {
            self.task = None;
        }
        self.process_events();
        let leaving = self.admitted.as_ref().map(|admitted| LeavingSession {
            client: admitted.client.clone(),
            patient: admitted.patient.clone(),
            session: admitted.session_id,
        });
        let end = self.end.take().unwrap_or_else(|| SessionEnd::Lost("closed".into()));
        let ward = Arc::clone(&self.context.ward);
        let leave = async {
            if let Some(leaving) = &leaving {
                ward.sessions().leave(leaving, &end).await;
            }
        };
        let rest = async {
            while let Some(task) = self.task.take() {
                // The client is gone, so send no response.
                if let failed @ Ok(TaskOutcome::NotStored(..)) = task.await {
                    if matches!(end, SessionEnd::ByWard(DisconnectReason::Revoked)) && !ward.is_stopping() {
                        // A revoked device cannot resend its samples, so retry the write.
                        self.handle_outcome(failed);
                    } else {
                        // Drop later samples too: the device resends them all in order.
                        self.events.retain(|event| !matches!(event, Event::Vitals(_)));
                    }
                }
                self.process_events();
            }
        };
        tokio::join!(leave, rest);
    }
}

/// Returns the available bytes and the number that the transport received. No bytes are available while a TLS record is
/// incomplete. An idle connection holds no buffer.
pub(crate) async fn read(
    reader: &mut (impl AsyncRead + Unpin),
    meter: Option<&Meter>,
) -> io::Result<(Vec<u8>, usize)> {
    poll_fn(|context| {
        let mut room = [MaybeUninit::uninit(); 16 * 1024];
        let mut room = ReadBuf::uninit(&mut room);
        let polled = Pin::new(&mut *reader).poll_read(context, &mut room);
        let bytes = room.filled();
        match (polled, meter.map_or(bytes.len(), Meter::take)) {
            (Poll::Pending, 0) => Poll::Pending,
            (Poll::Ready(Err(error)), _) => Poll::Ready(Err(error)),
            (Poll::Ready(Ok(())), _) if bytes.is_empty() => {
                Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()))
            }
            (_, received) => Poll::Ready(Ok((bytes.to_vec(), received))),
        }
    })
    .await
}

/// Waits for the task's result, or forever if there is no task.
async fn finished(task: &mut Option<Task>) -> Result<TaskOutcome, Refused> {
    match task {
        Some(task) => task.await,
        None => std::future::pending().await,
    }
}

/// A command from the ward to a session: send a message or close.
enum WardCommand {
    Say(Outbound),
    End(CloseReason),
}

/// Waits for the ward's next command to this session, or forever if there is no session yet. While the socket is backed
/// up, only a close command is received, so the queue fills and the ward detects the slow client.
async fn next_ward_command(admitted: &mut Option<ClientSession>, takes_more: bool) -> WardCommand {
    let Some(ClientSession { queue, end, .. }) = admitted else {
        return std::future::pending().await;
    };
    tokio::select! {
        biased;
        end = end.wait() => WardCommand::End(*end),
        Some(outbound) = queue.recv(), if takes_more => WardCommand::Say(*outbound),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;
    use crate::meter::Metered;

    #[tokio::test(start_paused = true)]
    async fn bytes_that_tls_holds_back_are_reported_once() {
        let (mut client, stream) = tokio::io::duplex(64);
        let meter = Meter::default();
        let mut stream = Metered { stream, meter: meter.clone() };
        client.write_all(&[1; 10]).await.unwrap();
        stream.read_exact(&mut [0; 10]).await.unwrap();
        let mut next = async || tokio::time::timeout(STALL_LIMIT, read(&mut stream, Some(&meter))).await;
        assert_eq!(next().await.unwrap().unwrap(), (Vec::new(), 10));
        assert!(next().await.is_err());
    }
}
