//! The HTTPS server for the web interface (web UI), the ward's dashboard or central station. `api` defines and
//! authorises all operations.
//!
//! | purpose | module |
//! |---|---|
//! | listener, host and origin checks | this file, `guard` |
//! | TLS certificate and CA | `tls`, `certificate` |
//! | configuration and reverse proxies | `settings` |
//! | sessions and API requests | `request` |
//! | API description | `openapi` |
//! | live ward updates | `live` |
//! | QR code scanning | `camera` |
//! | anomaly scoring for external programs | `predict` |
//! | FHIR | `fhir` |
//! | message attachments | `attachment` |
//! | waveforms | `signals` |
//! | charts and CSV export | `chart`, `csv_export` |
//! | printable invitations and device labels | `invitation`, `labels` |
//! | HTML and static files | `page`, `files/` |

mod attachment;
mod camera;
mod certificate;
mod chart;
mod download;
mod fhir;
mod guard;
mod invitation;
mod labels;
mod live;
mod openapi;
mod page;
mod predict;
mod request;
mod settings;
mod signals;
mod tls;

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::Context;
use axum::{
    Router,
    extract::DefaultBodyLimit,
    middleware,
    response::Redirect,
    routing::{any, get, post},
};
use gateway_api::{Api, WebListenerState};
use gateway_model::{
    limits::{browsers, descriptor_limit, network_of},
    settings::{WEB_PORT, WebListen},
};
use host::lock;
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto,
};
use rustls::server::Acceptor;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore},
    task::{JoinHandle, JoinSet, spawn_blocking},
    time::timeout,
};
use tokio_rustls::{LazyConfigAcceptor, server::TlsStream};
use tower::ServiceExt;

pub use self::settings::HttpsSettings;
use self::tls::{Served, Tls};

/// Timeout for the TLS handshake and for reading a request.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// A connection that has not authenticated is closed after this long. Browsers reconnect when needed.
const UNAUTHENTICATED_TIMEOUT: Duration = Duration::from_secs(120);
/// Interval for rechecking the listener and certificate, since the machine's addresses can change.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// How long a refresh waits for the disk. No screen can connect meanwhile.
const DISK_TIMEOUT: Duration = Duration::from_secs(5);
const DISK_STALLED: &str = "the disk is not responding";
/// Maximum request body size, which fits a hex-encoded firmware image.
const MAX_BODY_BYTES: usize = 4 << 20;

/// A connection's addresses and authentication state.
#[derive(Debug, Clone)]
struct ConnectionInfo {
    /// The client's address, which a trusted proxy supplies for each request.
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
    settings: Arc<HttpsSettings>,
    tls: Option<Arc<Mutex<Tls>>>,
    /// The server certificate that is in the store, in DER.
    saved: Vec<u8>,
    /// An unfinished read of the configured certificate. It is resumed, so that a stalled disk blocks only one thread.
    reading: Option<JoinHandle<anyhow::Result<Option<Served>>>>,
    connections: JoinSet<()>,
}

impl WebServer {
    /// Binds the listener; returns `None` if the web interface is disabled.
    ///
    /// # Errors
    /// Fails if the store cannot be read or no port can be bound.
    pub async fn open(
        listen: Option<WebListen>,
        settings: HttpsSettings,
        api: Arc<Api>,
    ) -> anyhow::Result<Option<Self>> {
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
            public_url: settings.public_url.as_ref().map(|url| format!("https://{}", url.authority)),
            public_host: settings.public_url.as_ref().map(|url| url.host.clone()),
            ..WebListenerState::default()
        };
        api.web_listener().send_replace(served);
        let mut pages = Self {
            api,
            listener,
            home,
            settings: Arc::new(settings),
            tls: None,
            saved: Vec::new(),
            reading: None,
            connections: JoinSet::new(),
        };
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
        let mut sources = Vec::<(IpAddr, Weak<AtomicBool>)>::new();
        // Load the certificates before accepting the first connection.
        looks.tick().await;
        self.refresh().await;
        loop {
            tokio::select! {
                _ = looks.tick() => self.refresh().await,
                Ok(()) = served.changed() => self.refresh().await,
                Some(_) = self.connections.join_next() => {}
                (accepted, place) = accept(&self.listener, &places) => match (accepted, &self.tls) {
                    (Ok((stream, source)), Some(tls)) => {
                        let (is_proxy, source) = (self.settings.is_proxy(source.ip()), network_of(source.ip()));
                        sources.retain(|(_, open)| open.strong_count() > 0);
                        // Limit each host to half of the connections, so that it cannot lock others out.
                        if !is_proxy && sources.iter().filter(|(other, _)| *other == source).count() >= count / 2 {
                            continue;
                        }
                        let is_known = Arc::default();
                        sources.push((source, Arc::downgrade(&is_known)));
                        let handshake = Box::pin(handshake(stream, Arc::clone(tls), Arc::clone(&self.api)));
                        let settings = Arc::clone(&self.settings);
                        self.connections.spawn(serve_one(handshake, is_known, settings, routes.clone(), place));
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

    /// Updates the listen address, the certificates and their warnings.
    async fn refresh(&mut self) {
        self.rebind().await;
        let failure =
            self.renew().await.err().map(|error| format!("the web certificate cannot be updated: {error:#}"));
        let mut warnings = Vec::from_iter(failure);
        if let Some(tls) = &self.tls {
            let mut tls = lock(tls);
            tls.events.drain(..).for_each(|event| self.api.log_web_event(event));
            warnings.extend(tls.warnings(self.api.now().wall));
        }
        self.api.web_listener().send_if_modified(|served| {
            for warning in warnings.iter().filter(|warning| !served.warnings.contains(warning)) {
                tracing::warn!("{warning}");
            }
            served.warnings = warnings;
            false
        });
    }

    async fn read_configured(&mut self) -> anyhow::Result<Option<Served>> {
        let settings = Arc::clone(&self.settings);
        let reading = self.reading.get_or_insert_with(|| spawn_blocking(move || Served::read(&settings)));
        let read = timeout(DISK_TIMEOUT, reading).await.ok().context(DISK_STALLED)?;
        self.reading = None;
        read?
    }

    async fn renew(&mut self) -> anyhow::Result<()> {
        let (names, now) = (certificate::subject_names(&self.api), self.api.now().wall);
        // The published CA is empty at start-up, and key rotation clears it to request a new one.
        let is_unpublished = self.api.web_listener().borrow().authority.is_empty();
        let tls = if let Some(tls) = &self.tls {
            if is_unpublished {
                lock(tls).rotate(&names, now)?;
            }
            Arc::clone(tls)
        } else {
            let (stored, doctor) = (self.api.web_certificates().await?, self.api.doctor());
            self.saved = stored.as_ref().map(|stored| stored.page.der.clone()).unwrap_or_default();
            let certificates = stored.map_or_else(|| certificate::issue(None, doctor, &names, now), Ok)?;
            Arc::clone(self.tls.insert(Arc::new(Mutex::new(Tls::new(doctor, certificates)?))))
        };
        // No early return from here on: an unpublished CA would be rotated at the next refresh.
        let configured = self.read_configured().await;
        let is_on_network = self.listener.local_addr().is_ok_and(|listen| !listen.ip().is_loopback());
        let (mut result, certificates) = {
            let mut tls = lock(&tls);
            tls.configure(configured);
            // Behind NAT, a handshake does not show that the client uses the configured address.
            if is_on_network
                && self.settings.public_url.is_none()
                && let Some(host) = self.api.configured_host()
            {
                tls.require(&host.to_ascii_lowercase(), &names);
            }
            (tls.renew(&names, now), tls.certificates.clone())
        };
        if self.saved != certificates.page.der {
            let saved = timeout(DISK_TIMEOUT, self.api.save_web_certificates(certificates.clone())).await;
            match saved.ok().context(DISK_STALLED).and_then(|saved| saved.map_err(anyhow::Error::from)) {
                Ok(()) => self.saved = certificates.page.der,
                Err(error) => result = Err(error).context("it is not saved, so it would change at a restart"),
            }
        }
        if is_unpublished {
            self.api.web_listener().send_modify(|served| served.authority = certificates.authority.der);
        }
        result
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

/// Completes the TLS handshake with a certificate for the host name or address that the client connected to.
async fn handshake(
    stream: TcpStream,
    tls: Arc<Mutex<Tls>>,
    api: Arc<Api>,
) -> anyhow::Result<TlsStream<TcpStream>> {
    stream.set_nodelay(true).ok();
    let local = stream.local_addr()?.ip().to_canonical();
    let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
    let name = start.client_hello().server_name().map_or_else(|| local.to_string(), str::to_ascii_lowercase);
    let config = {
        let mut tls = lock(&tls);
        if !tls.covers(&name) {
            let names = certificate::subject_names(&api);
            if tls.require(&name, &names) {
                // Wake the server's loop, which saves and announces the outcome.
                api.web_listener().send_modify(|_| ());
                tls.renew(&names, api.now().wall)?;
            }
        }
        tls.config_for(&name)
    };
    Ok(start.into_stream(config).await?)
}

async fn serve_one(
    handshake: impl Future<Output = anyhow::Result<TlsStream<TcpStream>>>,
    is_known: Arc<AtomicBool>,
    settings: Arc<HttpsSettings>,
    routes: Router,
    _place: Option<OwnedSemaphorePermit>,
) {
    // Handshake failures are normal for port probes and for browsers that do not trust the certificate yet.
    let Ok(Ok(stream)) = timeout(READ_TIMEOUT, handshake).await else { return };
    let (Ok(local), Ok(source)) = (stream.get_ref().0.local_addr(), stream.get_ref().0.peer_addr()) else {
        return;
    };
    let ends = ConnectionInfo { source: source.ip(), local, is_known: Arc::clone(&is_known) };
    let service = service_fn(move |mut request: hyper::Request<Incoming>| {
        let source = settings.resolve_client(&mut request, ends.source);
        request.extensions_mut().insert(ConnectionInfo { source, ..ends.clone() });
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
        .route("/labels", get(labels::labels))
        .route("/attachment", get(attachment::attachment))
        .route("/vitals.csv", get(download::vitals))
        .route("/record", get(download::record))
        .route("/authority.crt", get(page::authority))
        .route("/files/{*file}", get(page::file))
        .route("/favicon.ico", get(|| async { Redirect::to("/files/icon.svg") }))
        .fallback(get(page::page))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(middleware::from_fn_with_state(Arc::clone(&api), guard::guard))
        .with_state(api)
}

#[cfg(test)]
mod tests;
