//! Accepts connections and spawns a task for each. Each port serves one kind of client.

use std::{io, net::SocketAddr, pin::Pin, sync::Arc, time::Duration};

use gateway_model::limits::ConnectionSlot;
use gateway_store::mirror::SyncState;
use protocol::{
    client_error::ClientProtocolError, credential::ClientKind, endpoint::LOGIN_LIMIT, error::Fault,
    handshake::Channel,
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{mpsc, oneshot, watch},
    task::JoinSet,
    time::timeout,
};
use tokio_rustls::TlsAcceptor;
use tracing::Instrument;

use crate::{
    connection,
    context::Context,
    meter::{Meter, Metered},
    tls,
};

/// A bound listener with its client kind and TLS configuration.
#[derive(Debug)]
pub struct Port {
    pub listener: TcpListener,
    pub kind: ClientKind,
    /// The TLS configuration, set only for the patient port.
    pub tls: Option<Arc<rustls::ServerConfig>>,
}

/// How long a port may take to move. It does not move at all while it is closed.
const MOVE_TIMEOUT: Duration = Duration::from_secs(5);

type Move = (SocketAddr, oneshot::Sender<io::Result<()>>);

/// Moves a [`Port`] to another address.
#[derive(Debug)]
pub struct Mover(mpsc::Sender<Move>);

/// A port's address, and the requests to change it.
#[derive(Debug)]
pub struct Moves {
    address: SocketAddr,
    requests: mpsc::Receiver<Move>,
}

impl Mover {
    pub fn new(address: SocketAddr) -> (Self, Moves) {
        let (sender, requests) = mpsc::channel(1);
        (Self(sender), Moves { address, requests })
    }

    /// # Errors
    /// If the address cannot be bound. The port then stays where it was.
    pub async fn to(&self, address: SocketAddr) -> io::Result<()> {
        let (answer, answered) = oneshot::channel();
        self.0.try_send((address, answer)).map_err(|_| io::Error::other("the port is closed"))?;
        timeout(MOVE_TIMEOUT, answered).await?.map_err(io::Error::other)?
    }
}

impl Port {
    /// Accepts connections until `closing` becomes true, then continues to serve the open ones. Dropping the future
    /// aborts their tasks.
    pub async fn serve(self, context: Arc<Context>, closing: watch::Receiver<bool>) {
        let Ok(address) = self.listener.local_addr() else { return };
        self.serve_movable(context, closing, &mut Mover::new(address).1).await;
    }

    /// Like [`Self::serve`], and moves to another address when asked to. Open connections survive that. Returns if the
    /// port cannot be opened again.
    pub async fn serve_movable(
        self,
        context: Arc<Context>,
        mut closing: watch::Receiver<bool>,
        moves: &mut Moves,
    ) {
        let Self { listener, kind, tls } = self;
        let mut listener = Some(listener);
        let acceptor = tls.map(TlsAcceptor::from);
        let mut connections = JoinSet::new();
        let mut sweep = tokio::time::interval(Duration::from_secs(60));
        loop {
            tokio::select! {
                true = async { closing.wait_for(|closing| *closing).await.is_ok() }, if listener.is_some() => listener = None,
                accepted = accept(listener.as_ref(), kind, &context) => match accepted {
                    Ok((stream, source, place)) => {
                        let span = tracing::info_span!("connection", %source, %kind);
                        // Box the handshake separately, so that its memory is freed once the session starts.
                        let opening = Box::pin(open(stream, source, place, kind, acceptor.clone(), Arc::clone(&context)));
                        let serving = async move {
                            let Some(serving) = opening.await else { return };
                            serving.await;
                        };
                        connections.spawn(serving.instrument(span));
                    }
                    Err(error) => {
                        // Accepting usually fails for lack of file descriptors, so wait for some to be closed.
                        tracing::warn!(%error, "cannot accept a connection");
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                },
                Some(ended) = connections.join_next() => {
                    if let Err(panic) = ended {
                        tracing::error!(%panic, "a connection's task failed");
                    }
                }
                Some((address, answer)) = moves.requests.recv(), if listener.is_some() => {
                    if answer.is_closed() {
                        continue;
                    }
                    // The port must be free before it can be bound on other interfaces.
                    drop(listener.take());
                    let bound = TcpListener::bind(address).await.map(|new| (listener, moves.address) = (Some(new), address));
                    if bound.is_err() {
                        let Ok(old) = TcpListener::bind(moves.address).await else { return };
                        listener = Some(old);
                    }
                    answer.send(bound).ok();
                }
                _ = sweep.tick() => context.limits.forget_quiet_sources(),
            }
        }
    }
}

async fn accept(
    listener: Option<&TcpListener>,
    kind: ClientKind,
    context: &Context,
) -> io::Result<(TcpStream, SocketAddr, ConnectionSlot)> {
    let Some(listener) = listener else {
        return std::future::pending().await;
    };
    let place = context.limits.place(kind).await.ok_or_else(|| io::Error::other("closed"))?;
    let (stream, source) = listener.accept().await?;
    stream.set_nodelay(true)?;
    Ok((stream, source, place))
}

/// A future that serves one connection until it closes.
type Serving = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Applies the per-address limits and performs any TLS handshake. Returns `None` if the connection is rejected or
/// fails.
async fn open(
    stream: TcpStream,
    source: SocketAddr,
    mut place: ConnectionSlot,
    kind: ClientKind,
    acceptor: Option<TlsAcceptor>,
    context: Arc<Context>,
) -> Option<Serving> {
    if !context.limits.take_share(&mut place, source.ip()) {
        tracing::debug!("too many unauthenticated connections from this address");
        return None;
    }
    context.limits.attempt(&mut place, source.ip()).await;
    let Some(acceptor) = acceptor else {
        let (channel, agreed) = (Channel::Plain, tls::HandshakeInfo::default());
        return Some(Box::pin(connection::serve(stream, source, place, kind, channel, agreed, context)));
    };
    let meter = Meter::default();
    let stream = Metered { stream, meter: meter.clone() };
    let handshake = async {
        let stream = timeout(LOGIN_LIMIT, acceptor.accept(stream)).await??;
        tls::channel(&stream).map(|(channel, agreed)| (stream, channel, agreed)).map_err(io::Error::other)
    };
    match handshake.await {
        Ok((stream, channel, agreed)) => Some(Box::pin(connection::serve_metered(
            (stream, Some(meter)),
            source,
            place,
            kind,
            channel,
            agreed,
            context,
        ))),
        Err(error) => {
            tracing::debug!(%error, "TLS handshake failed");
            if let Some(fault) = fault_of(&error) {
                context.ward.sessions().refused(&source.to_string(), None, &fault);
            }
            None
        }
    }
}

/// Explains a failed TLS handshake for the client's developer. Returns `None` if the peer merely disconnected.
fn fault_of(error: &io::Error) -> Option<Fault> {
    use rustls::{CertificateError, Error, InvalidMessage::InvalidContentType};
    if error.kind() == io::ErrorKind::TimedOut {
        return Some(Fault::PeerSlow);
    }
    let reason = match error.get_ref()?.downcast_ref()? {
        Error::InvalidMessage(InvalidContentType) => "no TLS on the patients' port: is this a wearable?",
        Error::PeerIncompatible(_) => "client lacks TLS 1.3 or a supported cipher or group",
        Error::AlertReceived(_) => "client aborted the TLS handshake, perhaps because of the certificate",
        Error::InvalidCertificate(CertificateError::Revoked) => "client's certificate is revoked",
        Error::InvalidCertificate(CertificateError::ExpiredContext { .. }) => {
            "client's certificate expired too long ago; provision it again"
        }
        Error::InvalidCertificate(_) => "client's certificate is not from this gateway",
        _ => "TLS handshake failed",
    };
    Some(Fault::Mistake(ClientProtocolError::Channel(reason)))
}

/// Serves the wearable port, but closes it while the replica has taken over. A device whose login is refused backs off
/// for a minute, leaving its patient unmonitored; one that finds the port closed tries another address immediately.
pub async fn serve_wearables(
    mut port: Port,
    context: Arc<Context>,
    closing: watch::Receiver<bool>,
    mut moves: Moves,
) {
    let (kind, mut standing) = (port.kind, context.ward.store().mirror().watch());
    loop {
        tokio::select! {
            biased;
            true = async { standing.wait_for(|now| now.step == SyncState::Refused).await.is_ok() } => {}
            () = port.serve_movable(Arc::clone(&context), closing.clone(), &mut moves) => return,
        }
        standing.wait_for(|now| now.step != SyncState::Refused).await.map(drop).ok();
        let address = moves.address;
        port = match TcpListener::bind(address).await {
            Ok(listener) => Port { listener, kind, tls: None },
            Err(error) => return tracing::error!(%error, %address, "cannot reopen the wearable port"),
        };
    }
}

#[cfg(test)]
mod tests {
    use gateway_ward::fixtures::ward;
    use protocol::{frame, opcode::Opcode};
    use rustls::{
        ClientConfig, RootCertStore, ServerConfig,
        server::{ClientHello, ResolvesServerCert},
        sign::CertifiedKey,
    };
    use tokio::io::AsyncWriteExt;
    use tokio_rustls::TlsConnector;

    use super::*;
    use crate::tests::context;

    /// A certificate resolver that returns no certificate and panics for one server name.
    #[derive(Debug)]
    struct Buggy;

    impl ResolvesServerCert for Buggy {
        fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
            assert_ne!(hello.server_name(), Some("bug.invalid"), "deliberate panic for the test");
            None
        }
    }

    async fn buggy_port() -> (Port, SocketAddr) {
        let listener = TcpListener::bind(prerequisites::own_address()).await.unwrap();
        let address = listener.local_addr().unwrap();
        let tls = ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(Buggy));
        (Port { listener, kind: ClientKind::Patient, tls: Some(Arc::new(tls)) }, address)
    }

    fn serve(
        port: Port,
        context: Arc<Context>,
        closed: watch::Receiver<bool>,
    ) -> (Mover, tokio::task::JoinHandle<()>) {
        let (mover, mut moves) = Mover::new(port.listener.local_addr().unwrap());
        (mover, tokio::spawn(async move { port.serve_movable(context, closed, &mut moves).await }))
    }

    #[tokio::test]
    async fn port_moves_unless_the_new_address_is_in_use() {
        let (folder, (_closing, closed)) = (tempfile::tempdir().unwrap(), watch::channel(false));
        let (port, old) = buggy_port().await;
        let (mover, _serving) = serve(port, context(&ward(folder.path()), false), closed);
        let taken = TcpListener::bind(prerequisites::own_address()).await.unwrap();
        let new = taken.local_addr().unwrap();
        assert_eq!(mover.to(new).await.unwrap_err().kind(), io::ErrorKind::AddrInUse);
        TcpStream::connect(old).await.unwrap();
        drop(taken);
        mover.to(new).await.unwrap();
        assert!(TcpStream::connect(new).await.is_ok() && TcpStream::connect(old).await.is_err());
    }

    #[tokio::test]
    async fn panic_in_one_connection_does_not_affect_others() {
        let folder = tempfile::tempdir().unwrap();
        let (port, address) = buggy_port().await;
        let (_closing, closed) = watch::channel(false);
        let serving = serve(port, context(&ward(folder.path()), false), closed).1;
        let client =
            ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
                .with_safe_default_protocol_versions()
                .unwrap()
                .with_root_certificates(RootCertStore::empty())
                .with_no_client_auth();
        let connector = TlsConnector::from(Arc::new(client));
        let refusal = async |name: &'static str| {
            let stream = TcpStream::connect(address).await.unwrap();
            connector.connect(name.try_into().unwrap(), stream).await.unwrap_err().to_string()
        };
        let other = TcpStream::connect(address).await.unwrap();
        assert!(refusal("bug.invalid").await.contains("eof"), "the panicking connection is closed");
        assert!(refusal("next.invalid").await.contains("alert"), "the next connection gets a response");
        assert_eq!(
            other.try_read(&mut [0]).unwrap_err().kind(),
            io::ErrorKind::WouldBlock,
            "the earlier connection stays open"
        );
        assert!(!serving.is_finished());
    }

    #[tokio::test]
    async fn wearable_on_the_patient_port_is_recorded_as_refused() {
        let folder = tempfile::tempdir().unwrap();
        let (port, address) = buggy_port().await;
        let (_closing, closed) = watch::channel(false);
        let ward = ward(folder.path());
        let mut events = ward.subscribe();
        let _serving = serve(port, context(&ward, false), closed);
        let mut wearable = TcpStream::connect(address).await.unwrap();
        wearable.write_all(&frame::encode(Opcode::Hello, &[1; 80])).await.unwrap();
        events.recv().await.unwrap();
        assert_eq!(
            ward.sessions().refusals(9)[0].reason,
            "no TLS on the patients' port: is this a wearable?"
        );
    }
}
