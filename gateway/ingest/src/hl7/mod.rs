//! The port for bedside monitors, which send HL7 v2 messages over MLLP. Each message is answered before the next is
//! read.

mod coalescing;
pub mod settings;

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use gateway_model::exit;
use gateway_ward::{Ward, hl7_monitors::Received};
use hl7::{
    Header, Message, Outcome, acknowledgement,
    mllp::{Frames, frame},
};
use host::{entropy::random_bytes, exit::ExitError, lock};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    runtime::Builder,
    task::JoinSet,
    time::{Instant, sleep, timeout, timeout_at},
};

use self::{
    coalescing::{Coalescing, PAUSE},
    settings::{Allowed, Hl7Settings},
};
use crate::{connection::read, runtime::PortRuntime};

/// The time limit for a TLS handshake, for the rest of a frame, and for sending an answer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
/// A connection without a message for this long is closed.
const IDLE_TIMEOUT: Duration = Duration::from_mins(30);
/// The longest time that a message waits to share a commit with other monitors' messages.
const GROUP_COMMIT_DELAY: Duration = Duration::from_millis(250);

/// The bound listener for HL7 monitors.
pub struct Hl7Port(PortRuntime, Acceptor);

struct Acceptor {
    coalescing: Arc<Mutex<Coalescing>>,
    listener: TcpListener,
    peers: Vec<Arc<Allowed>>,
    places: usize,
    ward: Arc<Ward>,
}

impl std::fmt::Debug for Hl7Port {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.1.listener.fmt(f)
    }
}

impl Hl7Port {
    /// Binds the port, if configured, for up to `places` connections.
    ///
    /// # Errors
    /// If the settings are invalid or the port cannot be bound.
    pub async fn open(
        settings: &Hl7Settings,
        places: usize,
        ward: &Arc<Ward>,
    ) -> Result<Option<Self>, ExitError> {
        let peers = settings.peers().map_err(|why| exit::configuration(format!("[hl7] {why}")))?;
        let Some(wanted) = settings.listen else { return Ok(None) };
        let refused = |error| exit::unavailable(format!("[hl7] cannot listen on {wanted}: {error}"));
        let listener = TcpListener::bind(wanted).await.map_err(refused)?;
        ward.hl7().open(listener.local_addr().map_err(refused)?);
        let coalescing = Arc::<Mutex<Coalescing>>::default();
        let (traffic, shared) = (Arc::clone(&coalescing), Arc::clone(ward));
        #[expect(
            clippy::disallowed_methods,
            reason = "the port's own thread is idle, and a timer would not keep it asleep"
        )]
        let pause = move || {
            let may_pause = lock(&traffic).may_pause(shared.now().mono);
            if may_pause && !shared.hl7().is_opening_sessions() {
                std::thread::sleep(PAUSE);
            }
        };
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(1).thread_name("hl7").on_thread_park(pause);
        let (runtime, listener) = PortRuntime::build(&mut builder, listener).map_err(refused)?;
        let peers = peers.into_iter().map(Arc::new).collect();
        Ok(Some(Self(runtime, Acceptor { coalescing, listener, peers, places, ward: Arc::clone(ward) })))
    }

    /// Serves the listed peers until the future is dropped.
    pub async fn serve(self) {
        let Self(runtime, acceptor) = self;
        runtime.run(async move { tokio::join!(acceptor.accept(), acceptor.ward.hl7().run_upkeep()).0 }).await;
    }
}

impl Acceptor {
    async fn accept(&self) {
        let mut connections = JoinSet::new();
        loop {
            let accepted = self.listener.accept().await;
            let Ok((stream, source)) =
                accepted.inspect_err(|error| tracing::warn!(%error, "cannot accept an HL7 connection"))
            else {
                sleep(Duration::from_millis(100)).await;
                continue;
            };
            while connections.try_join_next().is_some() {}
            let source = SocketAddr::new(source.ip().to_canonical(), source.port());
            match self.peers.iter().find(|allowed| allowed.network.contains(&source.ip())) {
                None => self.ward.hl7().refuse(source, "the address is in no [[hl7.peer]] section"),
                Some(_) if connections.len() >= self.places => {
                    self.ward.hl7().refuse(source, "there are too many connections");
                }
                Some(allowed) => {
                    let connection = Connection {
                        ward: Arc::clone(&self.ward),
                        allowed: Arc::clone(allowed),
                        source,
                        coalescing: Arc::clone(&self.coalescing),
                    };
                    connections.spawn(connection.serve(stream));
                }
            }
        }
    }
}

struct Connection {
    ward: Arc<Ward>,
    allowed: Arc<Allowed>,
    source: SocketAddr,
    coalescing: Arc<Mutex<Coalescing>>,
}

impl Connection {
    async fn serve(self, stream: TcpStream) {
        stream.set_nodelay(true).ok();
        let Some(tls) = &self.allowed.tls else { return drop(self.converse(stream).await) };
        // The TLS state is boxed, so that plain connections do not pay for its size.
        Box::pin(async {
            match timeout(TRANSFER_TIMEOUT, tls.accept(stream)).await.map_err(io::Error::from).flatten() {
                Ok(stream) => drop(self.converse(stream).await),
                Err(error) => {
                    self.ward.hl7().refuse(self.source, &format!("the TLS handshake failed: {error}"));
                }
            }
        })
        .await;
    }

    async fn converse(&self, mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
        let mut frames = Frames::default();
        let (mut answered, mut frame_deadline) = (Instant::now(), None);
        let reason = loop {
            match frames.next_message() {
                Err(error) => break error.to_string(),
                Ok(Some(bytes)) => {
                    let gap = answered.elapsed();
                    lock(&self.coalescing).count(gap, self.ward.now().mono);
                    // A sender that sends again at once has a backlog or many beds, so its commit must not wait.
                    let answer = Box::pin(self.process(bytes, (gap / 2).min(GROUP_COMMIT_DELAY))).await;
                    if let Some((header, outcome)) = answer {
                        self.answer(&mut stream, &header, &outcome).await?;
                    }
                    (answered, frame_deadline) = (Instant::now(), None);
                }
                Ok(None) => {
                    let is_in_frame = frames.is_incomplete();
                    let deadline = if is_in_frame {
                        *frame_deadline.get_or_insert_with(|| Instant::now() + TRANSFER_TIMEOUT)
                    } else {
                        answered + IDLE_TIMEOUT
                    };
                    match timeout_at(deadline, read(&mut stream, None)).await {
                        Err(_) if is_in_frame => break "the message did not end within 10 s".into(),
                        Err(_) => return Ok(()),
                        Ok(received) => frames.extend(&received?.0),
                    }
                }
            }
        };
        self.ward.hl7().refuse(self.source, &reason);
        self.answer(&mut stream, &Header::default(), &Outcome::Rejected(reason)).await
    }

    /// Returns the answer to a message, unless the message is itself an acknowledgement.
    async fn process(&self, bytes: Vec<u8>, delay: Duration) -> Option<(Header, Outcome)> {
        let Allowed { peer, zone, codes, .. } = &*self.allowed;
        let Message { header, beds } = Message::decode(&bytes, zone, codes);
        drop(bytes);
        let outcome = match beds {
            Ok(beds) => {
                self.ward
                    .hl7()
                    .receive(Received { peer, source: self.source, header: &header, delay }, beds)
                    .await
            }
            Err(_) if header.kind[0] == "ACK" => return None,
            Err(why) => {
                self.ward.hl7().refuse(self.source, &why.to_string());
                Outcome::Rejected(why.to_string())
            }
        };
        Some((header, outcome))
    }

    async fn answer(
        &self,
        stream: &mut (impl AsyncWrite + Unpin),
        header: &Header,
        outcome: &Outcome,
    ) -> io::Result<()> {
        let reply =
            acknowledgement(header, outcome, u64::from_le_bytes(random_bytes()), self.ward.now().wall);
        timeout(TRANSFER_TIMEOUT, async {
            stream.write_all(&frame(reply.as_bytes())).await.and(stream.flush().await)
        })
        .await?
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn endless_and_oversize_frames_are_rejected_within_the_limits() {
        let folder = tempfile::tempdir().unwrap();
        let settings: Hl7Settings =
            toml::from_str("listen = '127.0.0.1:0'\n[[peer]]\nname = 'a'\naddress = '127.0.0.1'").unwrap();
        let (ward, allowed) =
            (gateway_ward::fixtures::ward(folder.path()), Arc::new(settings.peers().unwrap().remove(0)));
        let connection =
            Connection { ward, allowed, source: "127.0.0.1:1".parse().unwrap(), coalescing: Arc::default() };
        tokio::time::pause();
        for (part, expected) in [(1, "did not end within 10 s"), (300_000, "larger than 1 MiB")] {
            let ((own, other), began) = (tokio::io::duplex(1 << 20), Instant::now());
            let ((mut reader, mut writer), mut answer) = (tokio::io::split(other), String::new());
            let endless = async {
                while writer.write_all(&[0x0b].repeat(part)).await.is_ok() {
                    sleep(Duration::from_secs(1)).await;
                }
            };
            tokio::join!(connection.converse(own), endless).0.unwrap();
            reader.read_to_string(&mut answer).await.unwrap();
            assert!(answer.contains("MSA|AR|") && answer.contains(expected), "{answer}");
            assert!(began.elapsed() <= TRANSFER_TIMEOUT + Duration::from_secs(1));
        }
    }
}
