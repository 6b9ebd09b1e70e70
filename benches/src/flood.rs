//! Floods the benchmark's own patient portal on loopback.

use std::{net::SocketAddr, thread, time::Duration};

use crypto::identity::SigningKey;
use host::entropy::system_rng;
use protocol::portal::Statement;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    runtime::Builder,
    sync::{oneshot, watch},
    time::timeout,
};

/// Enough connections to keep the gateway's queues full.
const CONNECTIONS: usize = 500;
const REQUESTS_PER_CONNECTION: usize = 20;

/// Sends requests from a thread of its own until it is dropped.
#[derive(Debug)]
pub(crate) struct Flood {
    /// Counts the requests that the portal has answered.
    pub(crate) answered: watch::Receiver<u32>,
    _stop: oneshot::Sender<()>,
}

impl Flood {
    /// The portal must expect a reverse proxy. Each connection then claims a new address, which defeats the limits per
    /// address.
    pub(crate) fn start(portal: SocketAddr) -> Self {
        let ((stop, stopped), (count, answered)) = (oneshot::channel(), watch::channel(0));
        let forged =
            Statement::Connecting.sign(&"P001".parse().unwrap(), &SigningKey::generate(&mut system_rng()));
        thread::spawn(move || {
            Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
                for _ in 0..CONNECTIONS {
                    let (forged, count) = (forged.clone(), count.clone());
                    tokio::spawn(async move {
                        loop {
                            timeout(Duration::from_secs(5), visit(portal, &forged, &count)).await.ok();
                        }
                    });
                }
                stopped.await.ok();
            });
        });
        Self { answered, _stop: stop }
    }
}

/// Pipelines downloads and forged statements on one connection.
async fn visit(portal: SocketAddr, forged: &[u8], count: &watch::Sender<u32>) -> std::io::Result<()> {
    let source = std::net::Ipv4Addr::from_bits(*count.borrow());
    let head = |line: &str, more: &str| format!("{line} HTTP/1.1\r\nX-Forwarded-For: {source}\r\n{more}\r\n");
    let statement = head("POST /statement", &format!("Content-Length: {}\r\n", forged.len()));
    let pair = [head("GET /", "Accept-Encoding: gzip\r\n").as_bytes(), statement.as_bytes(), forged].concat();
    let (mut stream, mut responses) = (TcpStream::connect(portal).await?, Vec::new());
    stream.write_all(&pair.repeat(REQUESTS_PER_CONNECTION / 2)).await?;
    stream.write_all(head("GET /portal.json", "Connection: close\r\n").as_bytes()).await?;
    stream.read_to_end(&mut responses).await?;
    let answered = String::from_utf8_lossy(&responses).matches("HTTP/1.1 ").count();
    count.send_modify(|count| *count += u32::try_from(answered).unwrap());
    Ok(())
}
