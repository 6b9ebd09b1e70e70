//! Accepts connections and gives each a task. A port takes one kind of client.

use std::{io, net::SocketAddr, pin::Pin, sync::Arc, time::Duration};

use gateway_model::limits::Place;
use gateway_store::mirror::Step;
use protocol::{
    credential::ClientKind, endpoint::LOGIN_LIMIT, error::Fault, handshake::Channel, mistake::Mistake,
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
    time::timeout,
};
use tokio_rustls::TlsAcceptor;
use tracing::Instrument;

use crate::{connection, context::Context, tls};

/// A bound port and how it speaks.
#[derive(Debug)]
pub struct Port {
    pub listener: TcpListener,
    pub kind: ClientKind,
    /// Patients speak TLS.
    pub tls: Option<Arc<rustls::ServerConfig>>,
}

impl Port {
    /// Takes connections until `closing` says true, then serves those that it has. When this future is dropped, the
    /// connections' tasks end too.
    pub async fn serve(self, context: Arc<Context>, mut closing: watch::Receiver<bool>) {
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
                        // In a box of its own, so that a session does not keep the room of its handshake.
                        let opening = Box::pin(open(stream, source, place, kind, acceptor.clone(), Arc::clone(&context)));
                        let serving = async move {
                            let Some(serving) = opening.await else { return };
                            serving.await;
                        };
                        connections.spawn(serving.instrument(span));
                    }
                    Err(error) => {
                        // Out of descriptors, mostly: wait until some are given back.
                        tracing::warn!(%error, "cannot accept a connection");
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                },
                Some(ended) = connections.join_next() => {
                    if let Err(panic) = ended {
                        tracing::error!(%panic, "a connection's task failed");
                    }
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
) -> io::Result<(TcpStream, SocketAddr, Place)> {
    let Some(listener) = listener else {
        return std::future::pending().await;
    };
    let place = context.limits.place(kind).await.ok_or_else(|| io::Error::other("closed"))?;
    let (stream, source) = listener.accept().await?;
    stream.set_nodelay(true)?;
    Ok((stream, source, place))
}

/// A connection that is served until this ends.
type Serving = Pin<Box<dyn Future<Output = ()> + Send>>;

/// What comes before the first frame: the source's limits, and TLS. `None`: it came to nothing.
async fn open(
    stream: TcpStream,
    source: SocketAddr,
    mut place: Place,
    kind: ClientKind,
    acceptor: Option<TlsAcceptor>,
    context: Arc<Context>,
) -> Option<Serving> {
    if !context.limits.take_share(&mut place, source.ip()) {
        tracing::debug!("this source has too many connections that are not in session");
        return None;
    }
    context.limits.attempt(&mut place, source.ip()).await;
    let Some(acceptor) = acceptor else {
        let (channel, agreed) = (Channel::Plain, tls::Agreed::default());
        return Some(Box::pin(connection::serve(stream, source, place, kind, channel, agreed, context)));
    };
    let handshake = async {
        let stream = timeout(LOGIN_LIMIT, acceptor.accept(stream)).await??;
        tls::channel(&stream).map(|(channel, agreed)| (stream, channel, agreed)).map_err(io::Error::other)
    };
    match handshake.await {
        Ok((stream, channel, agreed)) => {
            Some(Box::pin(connection::serve(stream, source, place, kind, channel, agreed, context)))
        }
        Err(error) => {
            tracing::debug!(%error, "TLS handshake failed");
            if let Some(fault) = fault_of(&error) {
                context.ward.sessions().refused(&source.to_string(), None, &fault);
            }
            None
        }
    }
}

/// What whoever writes a client reads of a TLS handshake that came to nothing. Who only hung up has made no mistake.
fn fault_of(error: &io::Error) -> Option<Fault> {
    use rustls::{CertificateError, Error, InvalidMessage::InvalidContentType};
    if error.kind() == io::ErrorKind::TimedOut {
        return Some(Fault::PeerSlow);
    }
    let said = match error.get_ref()?.downcast_ref()? {
        Error::InvalidMessage(InvalidContentType) => "no TLS on the patients' port: is this a wearable?",
        Error::PeerIncompatible(_) => "client has no TLS 1.3, or no cipher or group of this port",
        Error::AlertReceived(_) => "client gave up the TLS handshake, perhaps because of the certificate",
        Error::InvalidCertificate(CertificateError::Revoked) => "client's certificate is revoked",
        Error::InvalidCertificate(CertificateError::ExpiredContext { .. }) => {
            "client's certificate expired too long ago; provision it again"
        }
        Error::InvalidCertificate(_) => "client's certificate is not from this gateway",
        _ => "TLS handshake failed",
    };
    Some(Fault::Mistake(Mistake::Channel(said)))
}

/// Serves the wearables' port, but closes it while the second machine is the gateway. A device that is refused stays away for a minute,
/// in which nobody watches over its patient; one that finds nobody looks elsewhere at once.
pub async fn serve_wearables(mut port: Port, context: Arc<Context>, closing: watch::Receiver<bool>) {
    let (address, kind, mut standing) =
        (port.listener.local_addr(), port.kind, context.ward.store().mirror().watch());
    let Ok(address) = address else { return };
    loop {
        tokio::select! {
            biased;
            true = async { standing.wait_for(|now| now.step == Step::Refused).await.is_ok() } => {}
            () = port.serve(Arc::clone(&context), closing.clone()) => return,
        }
        standing.wait_for(|now| now.step != Step::Refused).await.map(drop).ok();
        port = match TcpListener::bind(address).await {
            Ok(listener) => Port { listener, kind, tls: None },
            Err(error) => return tracing::error!(%error, %address, "wearables cannot come here again"),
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

    /// Has no certificate for anybody, and a bug.
    #[derive(Debug)]
    struct Buggy;

    impl ResolvesServerCert for Buggy {
        fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
            assert_ne!(hello.server_name(), Some("bug.invalid"), "as the test wants it");
            None
        }
    }

    async fn buggy_port() -> (Port, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let tls = ServerConfig::builder().with_no_client_auth().with_cert_resolver(Arc::new(Buggy));
        (Port { listener, kind: ClientKind::Patient, tls: Some(Arc::new(tls)) }, address)
    }

    #[tokio::test]
    async fn a_panic_in_one_connection_costs_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let (port, address) = buggy_port().await;
        let (_closing, closed) = watch::channel(false);
        let serving = tokio::spawn(port.serve(context(&ward(folder.path()), false), closed));
        let client =
            ClientConfig::builder().with_root_certificates(RootCertStore::empty()).with_no_client_auth();
        let connector = TlsConnector::from(Arc::new(client));
        let refusal = async |name: &'static str| {
            let stream = TcpStream::connect(address).await.unwrap();
            connector.connect(name.try_into().unwrap(), stream).await.unwrap_err().to_string()
        };
        let other = TcpStream::connect(address).await.unwrap();
        assert!(refusal("bug.invalid").await.contains("eof"), "it hung up");
        assert!(refusal("next.invalid").await.contains("alert"), "the next one is answered");
        assert_eq!(other.try_read(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock, "still served");
        assert!(!serving.is_finished());
    }

    #[tokio::test]
    async fn a_wearable_at_the_patients_port_is_told_of_at_the_gateway() {
        let folder = tempfile::tempdir().unwrap();
        let (port, address) = buggy_port().await;
        let (_closing, closed) = watch::channel(false);
        let ward = ward(folder.path());
        let mut events = ward.subscribe();
        let _serving = tokio::spawn(port.serve(context(&ward, false), closed));
        let mut wearable = TcpStream::connect(address).await.unwrap();
        wearable.write_all(&frame::encode(Opcode::Hello, &[1; 80])).await.unwrap();
        events.recv().await.unwrap();
        assert_eq!(
            ward.sessions().refusals(9)[0].reason,
            "no TLS on the patients' port: is this a wearable?"
        );
    }
}
