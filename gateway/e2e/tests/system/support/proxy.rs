//! A TCP proxy between a client and the gateway that can record, block and alter traffic.

use std::{
    io::{self, Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};

use socket2::{Domain, Socket, Type};

/// Modifies bytes in transit. Its arguments are the direction, the offset in that stream, and the bytes.
type Tamper = Box<dyn FnMut(Direction, usize, &mut [u8]) + Send>;

/// The direction of traffic through the proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    ToGateway,
    ToClient,
}

/// The bytes forwarded in one connection.
#[derive(Debug, Clone, Default)]
pub(crate) struct Capture {
    pub(crate) to_gateway: Vec<u8>,
    pub(crate) to_client: Vec<u8>,
}

struct ProxyState {
    heard: Mutex<Vec<Capture>>,
    tamper: Mutex<Tamper>,
    /// While set, the proxy stops reading and forwarding data from the gateway.
    deaf: AtomicBool,
    /// While set, all data is silently discarded in both directions.
    cut: AtomicBool,
    /// While set, a client's disconnection is not passed on to the gateway.
    hides_ends: AtomicBool,
}

/// A running proxy. Its threads end with their connections, at the latest with the test.
pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    inside: Arc<ProxyState>,
}

impl Proxy {
    /// Starts a proxy that forwards connections to `gateway` unchanged.
    pub(crate) fn to(gateway: &str) -> Self {
        Self::tampering(gateway, |_, _, _| {})
    }

    /// Starts a proxy to `gateway` that passes all traffic through `tamper`.
    pub(crate) fn tampering(
        gateway: &str,
        tamper: impl FnMut(Direction, usize, &mut [u8]) + Send + 'static,
    ) -> Self {
        Self::start(gateway, tamper, |address| TcpStream::connect(address))
    }

    /// Starts a proxy to `gateway` with the smallest possible socket buffers.
    pub(crate) fn narrow(gateway: &str) -> Self {
        Self::start(
            gateway,
            |_, _, _| {},
            |address| {
                let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
                socket.set_recv_buffer_size(4_096)?;
                // Small segments keep the other side's send buffer small, too.
                socket.set_tcp_mss(1_000)?;
                socket.connect(&address.parse::<SocketAddr>().unwrap().into())?;
                Ok(socket.into())
            },
        )
    }

    fn start(
        gateway: &str,
        tamper: impl FnMut(Direction, usize, &mut [u8]) + Send + 'static,
        connect: impl Fn(&str) -> io::Result<TcpStream> + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let inside = Arc::new(ProxyState {
            heard: Mutex::default(),
            tamper: Mutex::new(Box::new(tamper)),
            deaf: AtomicBool::new(false),
            cut: AtomicBool::new(false),
            hides_ends: AtomicBool::new(false),
        });
        let (shared, gateway) = (Arc::clone(&inside), gateway.to_owned());
        thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                // If the gateway is down, drop the connection so that the client notices.
                let Ok(server) = connect(&gateway) else { continue };
                let number = {
                    let mut heard = shared.heard.lock().unwrap();
                    heard.push(Capture::default());
                    heard.len() - 1
                };
                for (way, from, to) in
                    [(Direction::ToGateway, &client, &server), (Direction::ToClient, &server, &client)]
                {
                    let (from, to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                    let shared = Arc::clone(&shared);
                    thread::spawn(move || forward(&shared, number, way, from, to));
                }
            }
        });
        Self { address, inside }
    }

    pub(crate) fn address(&self) -> String {
        self.address.to_string()
    }

    /// Returns the traffic recorded so far, per connection.
    pub(crate) fn captures(&self) -> Vec<Capture> {
        self.inside.heard.lock().unwrap().clone()
    }

    /// Stops reading from the gateway, so that its socket buffer fills up.
    pub(crate) fn stop_reading(&self) {
        self.inside.deaf.store(true, Ordering::SeqCst);
    }

    /// Simulates a network outage: discards all traffic without closing either side.
    pub(crate) fn cut(&self) {
        self.inside.cut.store(true, Ordering::SeqCst);
    }

    /// Keeps the gateway's side open when a client disconnects, as after the client's power fails.
    pub(crate) fn hide_disconnects(&self) {
        self.inside.hides_ends.store(true, Ordering::SeqCst);
    }

    /// Undoes `stop_reading` for new connections.
    pub(crate) fn read_again(&self) {
        self.inside.deaf.store(false, Ordering::SeqCst);
    }
}

fn forward(inside: &ProxyState, number: usize, way: Direction, mut from: TcpStream, mut to: TcpStream) {
    let mut buffer = [0; 16 * 1024];
    let mut before = 0;
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        if way == Direction::ToClient && inside.deaf.load(Ordering::SeqCst) {
            // Hold the socket open without reading from it. The other direction continues.
            thread::park();
        }
        if inside.cut.load(Ordering::SeqCst) {
            continue;
        }
        let bytes = &mut buffer[..count];
        inside.tamper.lock().unwrap()(way, before, bytes);
        before += count;
        {
            let mut heard = inside.heard.lock().unwrap();
            let heard = &mut heard[number];
            let kept = if way == Direction::ToGateway { &mut heard.to_gateway } else { &mut heard.to_client };
            kept.extend_from_slice(bytes);
        }
        if to.write_all(bytes).is_err() {
            break;
        }
    }
    if inside.cut.load(Ordering::SeqCst)
        || way == Direction::ToGateway && inside.hides_ends.load(Ordering::SeqCst)
    {
        thread::park();
    }
    // Ignore errors: either side may be closed already.
    to.shutdown(Shutdown::Write).ok();
    from.shutdown(Shutdown::Read).ok();
}
