//! The comparison servers, with minimal clients that subscribe and publish over TLS.

use std::{any::Any, env, fs, io, net::SocketAddr, path::Path, process::Command, sync::Arc};

use aws_lc_rs::signature::Ed25519KeyPair;
use host::Clock;
use patient::trust::{Trust, client_config};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::Semaphore,
    task::JoinSet,
    time::sleep,
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use super::{
    CONCURRENT_LOGINS, Figures, MESSAGE, SETTLE_DELAY, Size, median,
    milestone::Milestone,
    ms, per_item,
    process::{Process, Usage},
};
use crate::mosquitto::Mosquitto;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Bare,
    Mosquitto,
    Nats,
}

/// A comparison server that runs until this value is dropped.
pub(super) struct Peer {
    kind: Kind,
    address: SocketAddr,
    /// The baseline server's plain TCP address, which accepts samples.
    pub(super) plain: Option<SocketAddr>,
    pub(super) usage: Usage,
    _process: Box<dyn Any>,
}

impl Peer {
    /// Starts a comparison server. Returns `None` if it is not installed.
    pub(super) fn start(kind: Kind, folder: &Path) -> Option<Self> {
        // Use the same key type as the gateway's certificate.
        let key = Ed25519KeyPair::generate().unwrap().to_pkcs8v1().unwrap();
        // Import the key, because rcgen generates keys in a format that OpenSSL 3.0 cannot read.
        let key = rcgen::KeyPair::try_from(key.as_ref()).unwrap();
        let certificate = rcgen::CertificateParams::new(["localhost".into()]).unwrap().self_signed(&key);
        fs::write(folder.join("cert.pem"), certificate.unwrap().pem()).unwrap();
        fs::write(folder.join("key.pem"), key.serialize_pem()).unwrap();
        let (process, (address, plain)) = match kind {
            Kind::Bare => {
                Process::start(Command::new(env::current_exe().unwrap()).arg("--bare").arg(folder), |line| {
                    let (tls, plain) = line.split_once(' ')?;
                    Some((tls.parse().ok()?, plain.parse().ok()))
                })?
            }
            Kind::Nats => ["nats-server", "/usr/sbin/nats-server"].into_iter().find_map(|program| {
                let settings = "listen: \"127.0.0.1:-1\"\nlog_file: /dev/stdout\n\
                                tls { cert_file: cert.pem, key_file: key.pem, timeout: 10 }";
                fs::write(folder.join("nats.conf"), settings).unwrap();
                Process::start(Command::new(program).args(["-c", "nats.conf"]).current_dir(folder), |line| {
                    Some((line.split_once("client connections on ")?.1.parse().ok()?, None))
                })
            })?,
            Kind::Mosquitto => {
                let broker =
                    Mosquitto::start(folder, "certfile cert.pem\nkeyfile key.pem\nset_tcp_nodelay true")?;
                broker.drain_log();
                let (address, usage) = (([127, 0, 0, 1], broker.port).into(), Usage(broker.pid()));
                return Some(Self { kind, address, plain: None, usage, _process: Box::new(broker) });
            }
        };
        Some(Self { kind, address, plain, usage: process.usage(), _process: Box::new(process) })
    }

    /// Measures the server's login cost, memory use and broadcast performance.
    pub(super) async fn measure(&self, size: Size, clock: Clock) -> Figures {
        let (kind, address, count) = (self.kind, self.address, size.patients);
        let marks =
            Arc::new([Milestone::new("have subscribed", clock), Milestone::new("have the message", clock)]);
        let (places, mut clients, empty) =
            (Arc::new(Semaphore::new(CONCURRENT_LOGINS)), JoinSet::new(), self.usage.kib());
        for number in 0..count {
            let (marks, places) = (Arc::clone(&marks), Arc::clone(&places));
            clients.spawn(async move {
                let place = places.acquire().await.unwrap();
                let mut stream = Box::pin(kind.subscribe(address)).await.unwrap();
                drop(place);
                marks[0].set(number);
                let mut buffer = [0; 2 * MESSAGE];
                while let Ok(count @ 1..) = stream.read(&mut buffer).await {
                    // Only the broadcast is this long; the servers' control messages are shorter.
                    if count >= MESSAGE {
                        marks[1].set(number);
                    }
                }
            });
        }
        let logins = self.usage.cpu_time_during("peer logins", marks[0].wait_for(count)).await;
        let mut publisher = Box::pin(kind.subscribe(address)).await.unwrap();
        let (mut cpu, mut last) = (Vec::new(), Vec::new());
        sleep(SETTLE_DELAY).await;
        let idle_kib = per_item(self.usage.kib() - empty, count);
        for _ in 0..size.rounds {
            sleep(SETTLE_DELAY).await;
            marks[1].clear();
            let spent = self.usage.cpu_time_during("peer broadcast", async {
                let begin = clock.elapsed();
                publisher.write_all(&kind.message()).await.unwrap();
                publisher.flush().await.unwrap();
                last.push(ms(marks[1].wait_for_last(count).await - begin));
            });
            cpu.push(per_item(ms(spent.await) * 1e3, count));
        }
        clients.shutdown().await;
        Figures {
            login_ms: per_item(ms(logins), count),
            idle_kib,
            broadcast_us: median(cpu),
            last_ms: median(last),
        }
    }
}

impl Kind {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Bare => "bare",
            Self::Mosquitto => "mosquitto",
            Self::Nats => "nats-server",
        }
    }

    async fn subscribe(self, address: SocketAddr) -> io::Result<TlsStream<TcpStream>> {
        let mut stream = connect(address).await?;
        if self == Self::Nats {
            // NATS sends an INFO line before the TLS handshake.
            read_until(&mut stream, b"\r\n").await?;
        }
        let tls = TlsConnector::from(client_config(Trust::Anyone).unwrap());
        let mut stream = tls.connect("localhost".try_into().unwrap(), stream).await?;
        let (hello, answer): (&[u8], &[u8]) = match self {
            Self::Bare => (b"!", b"!"),
            // Send MQTT CONNECT (no client id or keep-alive) and SUBSCRIBE to topic `w`, then expect SUBACK.
            Self::Mosquitto => {
                (b"\x10\x0c\0\x04MQTT\x04\x02\0\0\0\0\x82\x06\0\x01\0\x01w\0", b"\x90\x03\0\x01\0")
            }
            Self::Nats => (b"CONNECT {\"verbose\":false}\r\nSUB w 1\r\nPING\r\n", b"PONG\r\n"),
        };
        stream.write_all(hello).await?;
        stream.flush().await?;
        read_until(&mut stream, answer).await?;
        Ok(stream)
    }

    fn message(self) -> Vec<u8> {
        let text = [b'x'; MESSAGE];
        match self {
            Self::Bare => text.into(),
            // An MQTT PUBLISH packet with a remaining length of 259 bytes.
            Self::Mosquitto => [b"\x30\x83\x02\0\x01w", &text[..]].concat(),
            Self::Nats => [format!("PUB w {MESSAGE}\r\n").as_bytes(), &text, b"\r\n"].concat(),
        }
    }
}

/// Opens a connection that closes with a TCP reset, since tens of thousands of lingering sockets would exhaust the
/// ports.
pub(super) async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    stream.set_zero_linger()?;
    Ok(stream)
}

async fn read_until(stream: &mut (impl AsyncReadExt + Unpin), end: &[u8]) -> io::Result<()> {
    let mut received = Vec::with_capacity(1_024);
    while !received.windows(end.len()).any(|part| part == end) {
        if stream.read_buf(&mut received).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(())
}
