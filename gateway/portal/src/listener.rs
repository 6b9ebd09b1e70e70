//! Accepts connections. Each serves HTTP/1.1 requests, and may end by becoming a phone's session.
//!
//! Anonymous connections run on one thread of their own, so that a flood does not queue ahead of monitoring.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use axum::Router;
use gateway_ingest::{
    connection::serve_metered,
    meter::{Meter, Metered},
    runtime::PortRuntime,
    tls::HandshakeInfo,
};
use gateway_model::limits::ConnectionSlot;
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use protocol::{credential::ClientKind, handshake::Channel};
use rustls::NamedGroup;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    runtime::Handle,
    sync::{mpsc, watch},
    task::JoinSet,
    time::timeout,
};
use tokio_rustls::TlsAcceptor;
use tower::ServiceExt;

use crate::{
    routes::{Caller, Opened, READ_TIMEOUT, Site, router},
    socket::ByteStream,
    tls::ACME_PROTOCOL,
    visitors::Visitors,
};

/// How long a connection may serve requests. Loading the app takes three minutes at 16 kbit/s.
const HTTP_LIFETIME: Duration = Duration::from_secs(600);
const MAX_HEADER_BYTES: usize = 16 << 10;

pub(crate) struct Listener {
    socket: TcpListener,
    shared: Arc<Shared>,
    runtime: PortRuntime,
}

struct Shared {
    tls: Option<TlsAcceptor>,
    site: Arc<Site>,
    router: Router,
    visitors: Visitors,
    /// The gateway's main runtime, which runs the sessions of paired phones.
    main: Handle,
}

impl Listener {
    pub(crate) fn new(socket: TcpListener, tls: Option<TlsAcceptor>, site: Site) -> io::Result<Self> {
        let (visitors, site) = (Visitors::new(site.context.limits.max_connections), Arc::new(site));
        let shared =
            Shared { tls, router: router(Arc::clone(&site)), site, visitors, main: Handle::current() };
        let (runtime, socket) = PortRuntime::start("portal", 1, socket)?;
        Ok(Self { socket, shared: Arc::new(shared), runtime })
    }

    pub(crate) async fn serve(self, closing: watch::Receiver<bool>) {
        let Self { socket, shared, runtime } = self;
        runtime.run(Self::accept(socket, shared, closing)).await;
    }

    async fn accept(socket: TcpListener, shared: Arc<Shared>, mut closing: watch::Receiver<bool>) {
        let (mut connections, mut sweep) = (JoinSet::new(), tokio::time::interval(Duration::from_secs(60)));
        loop {
            tokio::select! {
                true = async { closing.wait_for(|closing| *closing).await.is_ok() } => break,
                Some(_) = connections.join_next() => {}
                _ = sweep.tick() => shared.site.forget_quiet_sources(),
                accepted = socket.accept() => match accepted {
                    Ok((stream, peer)) => drop(connections.spawn(Arc::clone(&shared).serve(stream, peer))),
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a connection to the portal");
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                },
            }
        }
        drop(socket);
        // Open sessions continue until the ward has closed them.
        std::future::pending::<()>().await;
    }
}

impl Shared {
    async fn serve(self: Arc<Self>, stream: TcpStream, peer: SocketAddr) {
        let visitor = self.visitors.add();
        let (number, evicted) = (visitor.number, Arc::clone(&visitor.evicted));
        let Some(slot) = self.site.context.limits.try_place(visitor) else { return };
        if !self.site.is_behind_proxy {
            self.visitors.set_source(number, peer.ip());
        }
        stream.set_nodelay(true).ok();
        let meter = Meter::default();
        let stream = Metered { stream, meter: meter.clone() };
        // The HTTP phase is boxed, so that its memory is freed when the session starts.
        let opened = tokio::select! {
            opened = Box::pin(timeout(HTTP_LIFETIME, self.open(stream, peer, number))) => opened,
            () = evicted.notified() => return,
        };
        let Ok(Some((opened, post_quantum))) = opened else { return };
        if opened.is_paired {
            self.visitors.exempt(number);
            let (main, mut session) = (self.main.clone(), JoinSet::new());
            session.spawn_on(async move { self.run_session(opened, meter, slot, post_quantum).await }, &main);
            session.join_next().await;
            return;
        }
        let session = Box::pin(self.run_session(opened, meter, slot, post_quantum));
        tokio::select! {
            biased;
            () = session => {}
            () = evicted.notified() => {}
        }
    }

    /// Serves requests. Returns the WebSocket if one was opened, and whether TLS is post-quantum.
    async fn open(
        &self,
        stream: Metered<TcpStream>,
        peer: SocketAddr,
        number: u64,
    ) -> Option<(Opened, bool)> {
        let Some(tls) = &self.tls else {
            return self.serve_requests(stream, peer, number).await.map(|opened| (opened, false));
        };
        self.site.allows_handshake(peer.ip()).then_some(())?;
        let stream = timeout(READ_TIMEOUT, tls.accept(stream)).await.ok()?.ok()?;
        let session = stream.get_ref().1;
        if session.alpn_protocol() == Some(ACME_PROTOCOL) {
            return None;
        }
        let group = session.negotiated_key_exchange_group().map(|group| group.name());
        let opened = self.serve_requests(stream, peer, number).await?;
        Some((opened, group == Some(NamedGroup::X25519MLKEM768)))
    }

    async fn serve_requests(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        peer: SocketAddr,
        number: u64,
    ) -> Option<Opened> {
        let (upgraded, mut socket) = mpsc::channel(1);
        let service = service_fn(move |mut request: hyper::Request<Incoming>| {
            let source = self.site.source(request.headers(), peer);
            self.visitors.set_source(number, source.ip());
            request.extensions_mut().insert(Caller { source, upgraded: upgraded.clone() });
            ServiceExt::<hyper::Request<Incoming>>::oneshot(self.router.clone(), request)
        });
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new()).header_read_timeout(READ_TIMEOUT).max_buf_size(MAX_HEADER_BYTES);
        http.serve_connection(TokioIo::new(stream), service).with_upgrades().await.ok()?;
        socket.recv().await
    }

    async fn run_session(
        &self,
        Opened { socket, source, is_paired }: Opened,
        meter: Meter,
        mut slot: ConnectionSlot,
        post_quantum: bool,
    ) {
        let context = Arc::clone(&self.site.context);
        if !is_paired {
            context.limits.attempt(&mut slot, source.ip()).await;
        }
        let (stream, channel) = ((ByteStream::new(socket), Some(meter)), Channel::web(&self.site.url));
        let tls = HandshakeInfo { post_quantum, ..HandshakeInfo::default() };
        serve_metered(stream, source, slot, ClientKind::Patient, channel, tls, context).await;
    }
}
