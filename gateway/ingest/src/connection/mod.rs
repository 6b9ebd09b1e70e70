//! One connection: bytes and timeouts go to the endpoint, its work to the ward, the ward's queue to the socket. What the client
//! sends is taken up in `requests`, what it is told is in `answers`.

mod answers;
mod requests;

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

use gateway_model::limits::Place;
use gateway_store::offers::Offer;
use gateway_ward::{Admitted, Arrival, End, LeavingSession, Outbound, SessionEnd};
use protocol::{
    consult::{Private, Reply},
    credential::ClientKind,
    endpoint::gateway::{Event, GatewayEndpoint, Next},
    error::Fault,
    handshake::Channel,
    id::{ClientId, DeviceId, Seq},
    message::Instruction,
    vitals::VitalsBatch,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf},
    time::Instant,
};

use crate::{
    context::Context,
    login::{Entry, Refused},
    tls::Agreed,
};

/// Longest wait for the last bytes to leave.
const FLUSH_LIMIT: Duration = Duration::from_secs(2);
/// Longest time in which not one waiting byte leaves: the peer does not read.
const STALL_LIMIT: Duration = Duration::from_secs(10);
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
        outgoing: Vec::new(),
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
pub(crate) enum Done {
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
    /// All that waits leaves in one write, which costs the same for one record and for five.
    outgoing: Vec<u8>,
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
            let waiting = self.outgoing.len();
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
                        unflushed = waiting > 0;
                        last_progress = self.context.ward.now().mono;
                        // No room is kept for what has left.
                        self.outgoing = self.outgoing.split_off(count);
                    }
                    Err(error) => self.lost(&error),
                },
                read = read(&mut reader), if waiting < HIGH_WATER && has_room => match read {
                    Ok(bytes) if bytes.is_empty() => self.lost(&io::ErrorKind::UnexpectedEof.into()),
                    Ok(bytes) => {
                        self.endpoint.handle_bytes(&bytes, self.context.ward.now());
                        if let Some(Admitted { client, session_id, .. }) = &self.admitted {
                            self.context.ward.sessions().hear(client, *session_id, bytes.len());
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
            writer.write_all(&outgoing).await?;
            writer.flush().await?;
            writer.shutdown().await
        };
        // A peer that is gone cannot be told.
        let farewell = Box::pin(tokio::time::timeout(FLUSH_LIMIT, farewell));
        tokio::join!(Box::pin(self.finish()), farewell).1.ok();
    }

    fn collect(&mut self) {
        while let Some(bytes) = self.endpoint.poll_transmit() {
            self.outgoing.extend(bytes);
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

    fn note_refusal(&self, fault: &Fault) {
        let client = self.admitted.as_ref().map(|admitted| &admitted.client).or(self.claimed.as_ref());
        self.context.ward.sessions().refused(&self.arrival.source, client, fault);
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
                ward.sessions().leave(leaving, &end).await;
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
    tokio::select! {
        biased;
        end = end.wait() => Word::End(*end),
        Some(outbound) = queue.recv(), if takes_more => Word::Say(*outbound),
    }
}
