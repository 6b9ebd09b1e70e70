//! The HTTPS server for the web interface (web UI), the ward's dashboard or central station. `api` defines and
//! authorises all operations.
//!
//! | purpose | module |
//! |---|---|
//! | listener, host and origin checks | this file, `guard` |
//! | TLS certificate and CA | `certificate` |
//! | sessions and API requests | `request` |
//! | API description | `openapi` |
//! | live ward updates | `live` |
//! | QR code scanning | `camera` |
//! | anomaly scoring for external programs | `predict` |
//! | FHIR | `fhir` |
//! | message attachments | `attachment` |
//! | waveforms | `signals` |
//! | charts and CSV export | `chart`, `csv_export` |
//! | printable patient invitations | `invitation` |
//! | HTML and static files | `page`, `files/` |

mod attachment;
mod camera;
mod certificate;
mod chart;
mod csv_export;
mod fhir;
mod guard;
mod invitation;
mod live;
mod openapi;
mod page;
mod predict;
mod request;
mod signals;

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::Context;
use axum::{
    Router,
    extract::DefaultBodyLimit,
    middleware,
    routing::{any, get, post},
};
use gateway_api::{Api, WebListenerState};
use gateway_model::{
    certificate::Certificates,
    limits::{browsers, descriptor_limit, network_of},
    settings::{WEB_PORT, WebListen},
};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto,
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinSet,
    time::timeout,
};
use tokio_rustls::TlsAcceptor;
use tower::ServiceExt;

/// Timeout for the TLS handshake and for reading a request.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// A connection that has not authenticated is closed after this long. Browsers reconnect when needed.
const UNAUTHENTICATED_TIMEOUT: Duration = Duration::from_secs(120);
/// Interval for rechecking the listener and certificate, since the machine's addresses can change.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum request body size, which fits a hex-encoded firmware image.
const MAX_BODY_BYTES: usize = 4 << 20;

/// A connection's addresses and authentication state.
#[derive(Debug, Clone)]
struct ConnectionInfo {
    source: IpAddr,
    local: SocketAddr,
    /// Whether any request on this connection has authenticated.
    is_known: Arc<AtomicBool>,
}

/// The HTTPS server for the web interface.
#[derive(Debug)]
pub struct WebServer {
    api: Arc<Api>,
    listener: TcpListener,
    /// The configured listen address.
    home: SocketAddr,
    certificates: Option<Certificates>,
    connections: JoinSet<()>,
}

impl WebServer {
    /// Binds the listener; returns `None` if the web interface is disabled.
    ///
    /// # Errors
    /// Fails if the store cannot be read or no port can be bound.
    pub async fn open(listen: Option<WebListen>, api: Arc<Api>) -> anyhow::Result<Option<Self>> {
        let wanted = match listen {
            Some(WebListen::Off) => return Ok(None),
            Some(WebListen::At(address)) => address,
            None => SocketAddr::from((Ipv4Addr::LOCALHOST, WEB_PORT)),
        };
        // Fall back to any loopback port: an unavailable web address must not stop monitoring.
        let (listener, is_there) = match TcpListener::bind(wanted).await {
            Ok(listener) => (listener, true),
            Err(_) => (
                TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
                    .await
                    .context("cannot bind a port for the web interface")?,
                false,
            ),
        };
        let home = if is_there || listen.is_none() { listener.local_addr()? } else { wanted };
        let on_network = api.is_web_on_network().await?;
        let served = WebListenerState {
            listen: listener.local_addr().ok(),
            wants_network: on_network.unwrap_or_else(|| !home.ip().is_loopback()),
            ..WebListenerState::default()
        };
        api.web_listener().send_replace(served);
        let mut pages = Self { api, listener, home, certificates: None, connections: JoinSet::new() };
        pages.rebind().await;
        Ok(Some(pages))
    }

    /// Serves connections until the future is dropped.
    pub async fn serve(mut self) {
        let routes = routes(Arc::clone(&self.api));
        let count = browsers(descriptor_limit());
        let places = Arc::new(Semaphore::new(count));
        let mut served = self.api.web_listener().subscribe();
        let mut looks = tokio::time::interval(REFRESH_INTERVAL);
        let (mut sources, mut tls) = (Vec::<(IpAddr, Weak<AtomicBool>)>::new(), None);
        loop {
            tokio::select! {
                _ = looks.tick() => tls = self.refresh().await.or(tls),
                Ok(()) = served.changed() => tls = self.refresh().await.or(tls),
                Some(_) = self.connections.join_next() => {}
                (accepted, place) = accept(&self.listener, &places) => match (accepted, &tls) {
                    (Ok((stream, source)), Some(tls)) => {
                        let source = network_of(source.ip());
                        sources.retain(|(_, open)| open.strong_count() > 0);
                        // Limit each host to half of the connections, so that it cannot lock others out.
                        if sources.iter().filter(|(other, _)| *other == source).count() >= count / 2 {
                            continue;
                        }
                        let is_known = Arc::default();
                        sources.push((source, Arc::downgrade(&is_known)));
                        self.connections.spawn(serve_one(stream, is_known, tls.clone(), routes.clone(), place));
                    }
                    (Err(error), _) => {
                        tracing::warn!(%error, "cannot accept a web connection");
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                    (Ok(_), None) => {}
                }
            }
        }
    }

    /// Updates the listen address and the certificate. Returns a new TLS acceptor if the certificate changed.
    async fn refresh(&mut self) -> Option<TlsAcceptor> {
        self.rebind().await;
        let made = self.renew().await;
        made.inspect_err(|error| tracing::error!(%error, "cannot renew the web certificate")).ok()?
    }

    async fn renew(&mut self) -> anyhow::Result<Option<TlsAcceptor>> {
        let names = certificate::subject_names(self.listener.local_addr()?, self.api.host_names());
        let now = self.api.now().wall;
        // No certificate is active at start-up or after a key rotation, so load it from the store.
        let is_shown = !self.api.web_listener().borrow().authority.is_empty();
        if !is_shown {
            self.certificates = self.api.web_certificates().await?;
        }
        let renewed = certificate::renewed(self.certificates.as_ref(), self.api.doctor(), &names, now)?;
        let is_same = self.certificates.as_ref().is_some_and(|before| before.page.der == renewed.page.der);
        if is_same && is_shown {
            return Ok(None);
        }
        let acceptor = certificate::acceptor(&renewed)?;
        if !is_same && let Err(error) = self.api.save_web_certificates(renewed.clone()).await {
            tracing::warn!(%error, "cannot save the web certificate, so browsers will warn again after a restart");
        }
        let authority = renewed.authority.der.clone();
        self.api.web_listener().send_if_modified(|served| {
            let is_new = served.authority != authority;
            served.authority = authority;
            is_new
        });
        self.certificates = Some(renewed);
        Ok(Some(acceptor))
    }

    /// Rebinds the listener to the network or to loopback, as configured. Returns to the previous address if that
    /// fails.
    async fn rebind(&mut self) {
        let Ok(now) = self.listener.local_addr() else { return };
        let wanted = match (self.api.web_listener().borrow().wants_network, self.home.ip().is_loopback()) {
            (false, false) => SocketAddr::from((Ipv4Addr::LOCALHOST, self.home.port())),
            (true, true) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, self.home.port())),
            _ => self.home,
        };
        let mut failure = None;
        if now != wanted {
            // Release the port before binding it again, using a temporary listener as a placeholder.
            let Ok(meanwhile) = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await else { return };
            drop(std::mem::replace(&mut self.listener, meanwhile));
            for address in [wanted, now] {
                match TcpListener::bind(address).await {
                    Ok(listener) => {
                        self.listener = listener;
                        break;
                    }
                    Err(error) => {
                        let message = format!(
                            "the web interface cannot listen on {address}: {error}; wait for the retry, or choose another address with --web"
                        );
                        failure.get_or_insert(message);
                    }
                }
            }
        }
        let listen = self.listener.local_addr().ok();
        let is_new = self.api.web_listener().send_if_modified(|served| {
            let is_new = (served.listen, &served.trouble) != (listen, &failure);
            (served.listen, served.trouble) = (listen, failure.clone());
            is_new
        });
        if is_new && let Some(failure) = failure {
            tracing::error!("{failure}");
        }
        if listen.is_some_and(|listen| listen.ip().is_loopback()) && !now.ip().is_loopback() {
            // Network access was turned off, so close all connections. Local browsers reconnect automatically.
            self.connections.abort_all();
        }
    }
}

async fn accept(
    listener: &TcpListener,
    places: &Arc<Semaphore>,
) -> (std::io::Result<(TcpStream, SocketAddr)>, Option<OwnedSemaphorePermit>) {
    let place = Arc::clone(places).acquire_owned().await.ok();
    (listener.accept().await, place)
}

async fn serve_one(
    stream: TcpStream,
    is_known: Arc<AtomicBool>,
    tls: TlsAcceptor,
    routes: Router,
    _place: Option<OwnedSemaphorePermit>,
) {
    let (Ok(local), Ok(source)) = (stream.local_addr(), stream.peer_addr()) else { return };
    stream.set_nodelay(true).ok();
    // Handshake failures are normal for port probes and for browsers that do not trust the certificate yet.
    let Ok(Ok(stream)) = timeout(READ_TIMEOUT, tls.accept(stream)).await else { return };
    let ends = ConnectionInfo { source: source.ip(), local, is_known: Arc::clone(&is_known) };
    let service = service_fn(move |mut request: hyper::Request<Incoming>| {
        request.extensions_mut().insert(ends.clone());
        routes.clone().oneshot(request)
    });
    let mut http = auto::Builder::new(TokioExecutor::new());
    http.http1().timer(TokioTimer::new()).header_read_timeout(READ_TIMEOUT);
    http.http2().timer(TokioTimer::new()).keep_alive_interval(READ_TIMEOUT).max_concurrent_streams(100);
    let serving = http.serve_connection_with_upgrades(TokioIo::new(stream), service);
    tokio::select! {
        served = serving => if let Err(error) = served {
            tracing::debug!(%error, "a browser's connection ended");
        },
        () = unauthenticated_timeout(&is_known) => {}
    }
}

async fn unauthenticated_timeout(is_known: &AtomicBool) {
    tokio::time::sleep(UNAUTHENTICATED_TIMEOUT).await;
    if is_known.load(Ordering::Relaxed) {
        std::future::pending::<()>().await;
    }
}

fn routes(api: Arc<Api>) -> Router {
    Router::new()
        .route("/enter", post(request::sign_in))
        .route("/leave", post(request::sign_out))
        .route("/me", get(request::me))
        .route("/api/{verb}", post(request::handle_operation))
        .route(request::PAIR, post(request::pair))
        .route("/predict", post(predict::predict))
        .route("/predict/training.csv", get(predict::training))
        .route("/fhir", any(fhir::fhir))
        .route("/fhir/", any(fhir::fhir))
        .route("/fhir/{*rest}", any(fhir::fhir))
        .route("/camera", camera::route())
        .route("/openapi.json", get(openapi::document))
        .route("/live", get(live::live))
        .route("/signals", any(signals::signals))
        .route("/chart.svg", get(chart::chart))
        .route("/handover", get(page::handover))
        .route("/invitation", get(invitation::invitation))
        .route("/attachment", get(attachment::attachment))
        .route("/vitals.csv", get(csv_export::vitals))
        .route("/authority.crt", get(page::authority))
        .route("/files/{*file}", get(page::file))
        .fallback(get(page::page))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(middleware::from_fn_with_state(Arc::clone(&api), guard::guard))
        .with_state(api)
}

#[cfg(test)]
mod tests;
