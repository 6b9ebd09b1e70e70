//! The TCP connection from device to gateway, with fault injection: delay, corruption, disconnection and an impostor
//! gateway. It does not interpret the data.

use std::{collections::VecDeque, io, pin::Pin, time::Duration};

use host::{
    Clock,
    discovery::{self, SEARCH, SEARCH_AGAIN},
};
use protocol::{
    credential::ClientKind, endpoint::gateway::GatewayEndpoint, error::Fault, handshake::Channel,
    id::GatewayId,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf, split},
    time::{Instant, sleep_until, timeout},
};

use crate::act::NetworkFault;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for flushing outgoing data when closing a connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Read buffer size in bytes.
const CHUNK: usize = 16 * 1_024;
/// Maximum number of delayed incoming chunks. Reading pauses at this limit.
const MAX_DELAYED_CHUNKS: usize = 64;

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

type BoxedStream = Box<dyn Stream>;
/// A pending connection attempt, which yields the stream and the peer's address.
type Dial = Pin<Box<dyn Future<Output = io::Result<(BoxedStream, String)>> + Send>>;

/// An event on the gateway connection.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum TransportEvent {
    Connected,
    /// Data was received.
    Bytes(Vec<u8>),
    /// The connection closed or could not be established, for this reason.
    Closed(String),
}

enum State {
    Idle,
    Dialing(Dial),
    Up(Connection),
}

/// The simulated network conditions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NetworkCondition {
    /// Whether the network is up.
    pub plugged: bool,
    /// The delay added in each direction.
    pub delay: Duration,
    /// Whether an impostor responds instead of the gateway.
    pub wrong_gateway: bool,
}

impl NetworkCondition {
    pub(crate) const GOOD: Self = Self { plugged: true, delay: Duration::ZERO, wrong_gateway: false };
}

/// The device's network connection to its gateway.
pub(crate) struct GatewayTransport {
    address: String,
    /// The address of the last session, which differs from the configured one if the gateway has moved.
    reached: String,
    /// The current connection's peer address. The peer may not be authenticated yet.
    leads_to: String,
    /// When gateway discovery was last attempted.
    asked: Option<Instant>,
    /// Whether the last connection opened but produced no session, as with a hung gateway or a superseded primary.
    was_in_vain: bool,
    /// Whether the last connection attempt led to a session.
    had_session: bool,
    condition: NetworkCondition,
    corrupt: bool,
    state: State,
}

/// Queued chunks of data, each with its delivery time.
type DelayQueue = VecDeque<(Instant, Vec<u8>)>;

struct Connection {
    reader: ReadHalf<BoxedStream>,
    writer: WriteHalf<BoxedStream>,
    outgoing: DelayQueue,
    incoming: DelayQueue,
    /// Why the incoming stream ended, if it has.
    ended: Option<String>,
    buffer: Box<[u8; CHUNK]>,
}

impl GatewayTransport {
    pub(crate) fn new(address: String) -> Self {
        let (reached, leads_to) = (address.clone(), address.clone());
        Self {
            address,
            reached,
            leads_to,
            asked: None,
            was_in_vain: false,
            had_session: false,
            condition: NetworkCondition::GOOD,
            corrupt: false,
            state: State::Idle,
        }
    }

    /// Creates a connection with `pieces` incoming chunks ready for delivery.
    #[cfg(test)]
    pub(crate) fn flooded(pieces: usize) -> Self {
        let mut connection = Connection::new(Box::new(tokio::io::duplex(1).0));
        let came = Instant::now() - Duration::from_secs(1);
        connection.incoming = std::iter::repeat_n((came, vec![0]), pieces).collect();
        Self { state: State::Up(connection), ..Self::new(String::new()) }
    }

    pub(crate) const fn condition(&self) -> NetworkCondition {
        self.condition
    }

    /// Applies a simulated network condition. Turning the network off or switching the gateway drops the connection.
    pub(crate) fn act(&mut self, wire: NetworkFault) {
        match wire {
            NetworkFault::Network(plugged) => self.condition.plugged = plugged,
            NetworkFault::Delay(millis) => self.condition.delay = Duration::from_millis(millis.into()),
            NetworkFault::Corrupt => self.corrupt = true,
            NetworkFault::WrongGateway(wrong) => self.condition.wrong_gateway = wrong,
        }
        let why = match wire {
            NetworkFault::Network(false) => "the network was switched off",
            NetworkFault::WrongGateway(_) => "the connection broke",
            _ => return,
        };
        if !matches!(self.state, State::Idle) {
            self.state = State::Dialing(Box::pin(async move { Err(io::Error::other(why)) }));
        }
    }

    /// Records that the current peer is the paired gateway, so its address is tried first from now on. Returns the
    /// configured address.
    pub(crate) fn confirm_peer(&mut self) -> &str {
        self.reached.clone_from(&self.leads_to);
        (self.was_in_vain, self.had_session) = (false, true);
        &self.address
    }

    /// Returns the configured gateway address.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Changes the configured gateway address.
    pub(crate) fn move_to(&mut self, address: &str) {
        (self.address, self.reached) = (address.to_owned(), address.to_owned());
    }

    /// Connects to `address` once `network` is ready, without changing the configured address.
    pub(crate) fn dial_at(&mut self, address: &str, network: impl Future<Output = ()> + Send + 'static) {
        self.dial_among(address.to_owned(), address.to_owned(), None);
        if let State::Dialing(dial) = std::mem::replace(&mut self.state, State::Idle) {
            self.state = State::Dialing(Box::pin(async {
                network.await;
                dial.await
            }));
        }
    }

    /// Starts connecting; [`TransportEvent::Connected`] or [`TransportEvent::Closed`] follows. If the known addresses fail, searches
    /// the local network for the `pinned` gateway.
    pub(crate) fn dial(&mut self, pinned: Option<GatewayId>) {
        self.dial_among(self.address.clone(), self.reached.clone(), pinned);
    }

    fn dial_among(&mut self, address: String, reached: String, pinned: Option<GatewayId>) {
        let was_asked = self.asked.is_some_and(|asked| asked.elapsed() < SEARCH_AGAIN);
        let pinned = pinned.filter(|_| !was_asked && !discovery::is_this_machine(&address));
        let asks_first = self.was_in_vain;
        // The first reconnect after a session does not count against the discovery rate limit, so discovery can still
        // run if it fails.
        if pinned.is_some() && (asks_first || !self.had_session) {
            self.asked = Some(Instant::now());
        }
        self.had_session = false;
        self.state = State::Dialing(match self.condition {
            NetworkCondition { plugged: false, .. } => {
                Box::pin(async { Err(io::Error::other("the network is switched off")) })
            }
            NetworkCondition { wrong_gateway: true, .. } => Box::pin(async {
                let (near, far) = tokio::io::duplex(CHUNK);
                tokio::spawn(impostor_gateway(far));
                Ok((Box::new(near) as BoxedStream, reached))
            }),
            _ => Box::pin(async move {
                if let Some(found) = connect_by_discovery(pinned.filter(|_| asks_first)).await {
                    return Ok(found);
                }
                let mut connected = connect(&reached).await;
                if connected.is_err() && reached != address {
                    connected = connect(&address).await;
                }
                match connected {
                    Err(error) => connect_by_discovery(pinned.filter(|_| !asks_first)).await.ok_or(error),
                    connected => connected,
                }
            }),
        });
    }

    /// Drops the connection without flushing, as in a power cut.
    pub(crate) fn cut(&mut self) {
        self.state = State::Idle;
    }

    /// Flushes outgoing data and closes the connection, waiting at most two seconds.
    pub(crate) fn hang_up(&mut self) -> impl Future<Output = ()> + Send + 'static {
        let state = std::mem::replace(&mut self.state, State::Idle);
        async move {
            if let State::Up(mut connection) = state {
                // Ignore errors, because the peer may already have disconnected.
                timeout(CLOSE_TIMEOUT, connection.flush()).await.ok();
            }
        }
    }

    /// Sends bytes, if there is a connection.
    pub(crate) fn send(&mut self, mut bytes: Vec<u8>) {
        let State::Up(connection) = &mut self.state else { return };
        if std::mem::take(&mut self.corrupt)
            && let Some(last) = bytes.last_mut()
        {
            *last ^= 1;
        }
        connection.outgoing.push_back((Instant::now() + self.condition.delay, bytes));
    }

    /// Waits for the next connection event. Cancel-safe.
    pub(crate) async fn next(&mut self) -> TransportEvent {
        match &mut self.state {
            State::Idle => std::future::pending().await,
            State::Dialing(dial) => match dial.as_mut().await {
                Ok((stream, leads_to)) => {
                    (self.leads_to, self.was_in_vain) = (leads_to, true);
                    self.state = State::Up(Connection::new(stream));
                    TransportEvent::Connected
                }
                Err(error) => {
                    self.state = State::Idle;
                    TransportEvent::Closed(error.to_string())
                }
            },
            State::Up(connection) => {
                let arrival = connection.next(self.condition.delay).await;
                if matches!(arrival, TransportEvent::Closed(_)) {
                    self.state = State::Idle;
                }
                arrival
            }
        }
    }
}

/// Discovers the paired gateway on the local network and connects to it.
async fn connect_by_discovery(pinned: Option<GatewayId>) -> Option<(BoxedStream, String)> {
    for place in discovery::search(ClientKind::Wearable, Some(pinned?), SEARCH).await {
        if let Ok(found) = connect(&place.to_string()).await {
            return Some(found);
        }
    }
    None
}

async fn connect(address: &str) -> io::Result<(BoxedStream, String)> {
    let stream = timeout(CONNECT_TIMEOUT, host::net::connect(address))
        .await
        .map_err(io::Error::from)
        .flatten()
        .map_err(|error| io::Error::other(format!("no gateway at {address}: {error}")))?;
    stream.set_nodelay(true)?;
    Ok((Box::new(stream), address.to_owned()))
}

impl Connection {
    fn new(stream: BoxedStream) -> Self {
        let (reader, writer) = split(stream);
        Self {
            reader,
            writer,
            outgoing: VecDeque::new(),
            incoming: VecDeque::new(),
            ended: None,
            buffer: Box::new([0; CHUNK]),
        }
    }

    async fn next(&mut self, delay: Duration) -> TransportEvent {
        loop {
            let Self { reader, writer, outgoing, incoming, ended, buffer } = self;
            if let (true, Some(why)) = (incoming.is_empty(), ended.as_ref()) {
                return TransportEvent::Closed(why.clone());
            }
            let reads = ended.is_none() && incoming.len() < MAX_DELAYED_CHUNKS;
            let write = async {
                match outgoing.front() {
                    Some((due, bytes)) => {
                        sleep_until(*due).await;
                        writer.write(bytes).await
                    }
                    None => std::future::pending().await,
                }
            };
            let arrive = async {
                match incoming.front() {
                    Some((due, _)) => sleep_until(*due).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                written = write => match written {
                    Ok(count) => sent(outgoing, count),
                    // Keep reading after a write error, to receive what the peer sent before it closed.
                    Err(_) => outgoing.clear(),
                },
                () = arrive => {
                    let arrived = incoming.pop_front().map(|(_, bytes)| bytes);
                    return TransportEvent::Bytes(arrived.unwrap_or_default());
                }
                read = reader.read(&mut buffer[..]), if reads => match read {
                    Ok(0) => *ended = Some("the gateway closed the connection".into()),
                    Ok(count) => {
                        let bytes = buffer.get(..count).unwrap_or_default().to_vec();
                        incoming.push_back((Instant::now() + delay, bytes));
                    }
                    Err(error) => *ended = Some(connection_error(&error)),
                },
            }
        }
    }

    async fn flush(&mut self) -> io::Result<()> {
        while let Some((due, bytes)) = self.outgoing.pop_front() {
            sleep_until(due).await;
            self.writer.write_all(&bytes).await?;
        }
        self.writer.shutdown().await
    }
}

fn sent(outgoing: &mut DelayQueue, count: usize) {
    if let Some((_, bytes)) = outgoing.front_mut() {
        bytes.drain(..count);
        if bytes.is_empty() {
            outgoing.pop_front();
        }
    }
}

fn connection_error(error: &io::Error) -> String {
    format!("the connection broke: {error}")
}

/// Simulates a gateway other than the paired one. It answers the first frame with a wrong-gateway error.
async fn impostor_gateway(mut stream: tokio::io::DuplexStream) {
    let now = Clock::start().now();
    let mut endpoint = GatewayEndpoint::new(ClientKind::Wearable, Channel::Plain, now);
    let mut first = [0; 64];
    if stream.read(&mut first).await.is_ok_and(|count| count > 0) {
        endpoint.refuse(Fault::DeniedOtherGateway, now);
        while let Some(bytes) = endpoint.poll_transmit() {
            // Ignore errors, because the device may have disconnected.
            stream.write_all(&bytes).await.ok();
        }
        stream.read_to_end(&mut Vec::new()).await.ok();
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    async fn connected() -> (GatewayTransport, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut cable = GatewayTransport::new(listener.local_addr().unwrap().to_string());
        cable.dial(None);
        let (arrival, accepted) = tokio::join!(cable.next(), listener.accept());
        assert_eq!(arrival, TransportEvent::Connected);
        (cable, accepted.unwrap().0)
    }

    /// Reads `count` bytes on the gateway side while polling the device side.
    async fn read_at_peer(cable: &mut GatewayTransport, far: &mut TcpStream, count: usize) -> Vec<u8> {
        let mut bytes = vec![0; count];
        tokio::select! {
            read = far.read_exact(&mut bytes) => read.map(|_| bytes).unwrap(),
            arrival = cable.next() => panic!("{arrival:?}"),
        }
    }

    #[tokio::test]
    async fn data_flows_both_ways_and_corruption_flips_one_bit() {
        let (mut cable, mut far) = connected().await;
        cable.act(NetworkFault::Corrupt);
        cable.send(b"abc".to_vec());
        cable.send(b"def".to_vec());
        assert_eq!(read_at_peer(&mut cable, &mut far, 6).await, b"abbdef");
        far.write_all(b"answer").await.unwrap();
        assert_eq!(cable.next().await, TransportEvent::Bytes(b"answer".to_vec()));
        drop(far);
        assert!(matches!(cable.next().await, TransportEvent::Closed(why) if why.contains("closed")));
    }

    #[tokio::test]
    async fn pending_data_is_received_after_write_failure() {
        let (mut cable, mut far) = connected().await;
        far.write_all(b"goodbye").await.unwrap();
        far.set_zero_linger().unwrap();
        drop(far);
        for _ in 0..3 {
            cable.send(b"into the void".to_vec());
        }
        assert_eq!(cable.next().await, TransportEvent::Bytes(b"goodbye".to_vec()));
        assert!(matches!(cable.next().await, TransportEvent::Closed(_)));
    }

    #[tokio::test]
    async fn delay_applies_in_both_directions() {
        let (mut cable, mut far) = connected().await;
        cable.act(NetworkFault::Delay(30));
        let start = Instant::now();
        cable.send(b"x".to_vec());
        assert_eq!(read_at_peer(&mut cable, &mut far, 1).await, b"x");
        assert!(start.elapsed() >= Duration::from_millis(30));
        far.write_all(b"y").await.unwrap();
        assert_eq!(cable.next().await, TransportEvent::Bytes(b"y".to_vec()));
        assert!(start.elapsed() >= Duration::from_millis(60));
    }

    #[tokio::test]
    async fn outgoing_data_is_flushed_before_closing() {
        let (mut cable, mut far) = connected().await;
        cable.send(b"goodbye".to_vec());
        cable.hang_up().await;
        let mut all = Vec::new();
        far.read_to_end(&mut all).await.unwrap();
        assert_eq!(all, b"goodbye");
    }

    #[tokio::test]
    async fn network_off_drops_and_blocks_connections() {
        let (mut cable, _far) = connected().await;
        cable.act(NetworkFault::Network(false));
        assert!(
            matches!(cable.next().await, TransportEvent::Closed(why) if why.contains("was switched off"))
        );
        cable.dial(None);
        assert!(matches!(cable.next().await, TransportEvent::Closed(why) if why.contains("is switched off")));
    }

    #[tokio::test]
    async fn impostor_responds_instead_of_gateway() {
        let mut cable = GatewayTransport::new("127.0.0.1:1".into());
        cable.act(NetworkFault::WrongGateway(true));
        cable.dial(None);
        assert_eq!(cable.next().await, TransportEvent::Connected);
        cable.send(vec![0, 0, 0, 1, 1]);
        assert!(matches!(cable.next().await, TransportEvent::Bytes(_)));
    }
}
