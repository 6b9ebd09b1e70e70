//! The ward in a browser: pages, values and signals as they come, over HTTPS. What may be asked, and by whom, is `api`'s.
//!
//! | for | file |
//! |---|---|
//! | the port, and who may speak to it | here, `guard` |
//! | the certificate, and who vouches for it | `certificate` |
//! | who sits there, and what they ask for | `request` |
//! | what can be asked, for other programs | `openapi` |
//! | how everything stands, as it changes | `live` |
//! | the QR code that a phone sees | `camera` |
//! | the anomaly score of a program's own values | `predict` |
//! | FHIR, for other systems | `fhir` |
//! | the file of a message | `attachment` |
//! | signals | `signals` |
//! | charts, and tables for spreadsheets | `chart`, `table` |
//! | the sheet that a patient takes home | `invitation` |
//! | the page and its files | `page`, `files/` |

mod attachment;
mod camera;
mod certificate;
mod chart;
mod fhir;
mod guard;
mod invitation;
mod live;
mod openapi;
mod page;
mod predict;
mod request;
mod signals;
mod table;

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
use gateway_api::{Api, Served};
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

/// How long a browser may take to say what it wants.
const PATIENCE: Duration = Duration::from_secs(20);
/// After so long a connection ends over which nobody has shown who they are. Browsers make another one when they need it.
const STRANGE: Duration = Duration::from_secs(120);
/// How often it is looked whether everything is as it should be: this machine's addresses change.
const LOOKED: Duration = Duration::from_secs(60);
/// Largest request: an image of a wearable's firmware, as text.
const LARGEST: usize = 4 << 20;

/// Both ends of a connection.
#[derive(Debug, Clone)]
struct Ends {
    source: IpAddr,
    local: SocketAddr,
    /// Whether somebody has shown over it who they are.
    is_known: Arc<AtomicBool>,
}

/// The port for browsers.
#[derive(Debug)]
pub struct Pages {
    api: Arc<Api>,
    listener: TcpListener,
    /// Where it was told to listen.
    home: SocketAddr,
    certificates: Option<Certificates>,
    connections: JoinSet<()>,
}

impl Pages {
    /// Listens; `None` if browsers are not to be served.
    ///
    /// # Errors
    /// The store's; if this machine has no port at all.
    pub async fn open(listen: Option<WebListen>, api: Arc<Api>) -> anyhow::Result<Option<Self>> {
        let wanted = match listen {
            Some(WebListen::Off) => return Ok(None),
            Some(WebListen::At(address)) => address,
            None => SocketAddr::from((Ipv4Addr::LOCALHOST, WEB_PORT)),
        };
        // Patients are watched over also if browsers find another address, or none.
        let (listener, is_there) = match TcpListener::bind(wanted).await {
            Ok(listener) => (listener, true),
            Err(_) => {
                (TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.context("no port for browsers")?, false)
            }
        };
        let home = if is_there || listen.is_none() { listener.local_addr()? } else { wanted };
        let on_network = api.is_web_on_network().await?;
        let served = Served {
            listen: listener.local_addr().ok(),
            wants_network: on_network.unwrap_or_else(|| !home.ip().is_loopback()),
            ..Served::default()
        };
        api.served().send_replace(served);
        let mut pages = Self { api, listener, home, certificates: None, connections: JoinSet::new() };
        pages.settle().await;
        Ok(Some(pages))
    }

    /// Serves browsers until this is dropped.
    pub async fn serve(mut self) {
        let routes = routes(Arc::clone(&self.api));
        let count = browsers(descriptor_limit());
        let places = Arc::new(Semaphore::new(count));
        let mut served = self.api.served().subscribe();
        let mut looks = tokio::time::interval(LOOKED);
        let (mut sources, mut tls) = (Vec::<(IpAddr, Weak<AtomicBool>)>::new(), None);
        loop {
            tokio::select! {
                _ = looks.tick() => tls = self.look().await.or(tls),
                Ok(()) = served.changed() => tls = self.look().await.or(tls),
                Some(_) = self.connections.join_next() => {}
                (accepted, place) = accept(&self.listener, &places) => match (accepted, &tls) {
                    (Ok((stream, source)), Some(tls)) => {
                        let source = network_of(source.ip());
                        sources.retain(|(_, open)| open.strong_count() > 0);
                        // One host cannot keep all others out.
                        if sources.iter().filter(|(other, _)| *other == source).count() >= count / 2 {
                            continue;
                        }
                        let is_known = Arc::default();
                        sources.push((source, Arc::downgrade(&is_known)));
                        self.connections.spawn(serve_one(stream, is_known, tls.clone(), routes.clone(), place));
                    }
                    (Err(error), _) => {
                        tracing::warn!(%error, "cannot accept a browser");
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                    (Ok(_), None) => {}
                }
            }
        }
    }

    /// Sees to it that browsers are served where they should be, and are shown what is good there; gives what speaks TLS if it is new.
    async fn look(&mut self) -> Option<TlsAcceptor> {
        self.settle().await;
        let made = self.renew().await;
        made.inspect_err(|error| tracing::error!(%error, "browsers are shown no new certificate")).ok()?
    }

    async fn renew(&mut self) -> anyhow::Result<Option<TlsAcceptor>> {
        let names = certificate::found_at(self.listener.local_addr()?, self.api.reached_names());
        let now = self.api.now().wall;
        // Nothing is shown at the start, and after a rotation.
        let is_shown = !self.api.served().borrow().authority.is_empty();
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
            tracing::warn!(%error, "after a restart browsers will warn again: their certificate is not kept");
        }
        let authority = renewed.authority.der.clone();
        self.api.served().send_if_modified(|served| {
            let is_new = served.authority != authority;
            served.authority = authority;
            is_new
        });
        self.certificates = Some(renewed);
        Ok(Some(acceptor))
    }

    /// Listens for the network or for this machine alone, as somebody wants it; where that cannot be, it goes on as before.
    async fn settle(&mut self) {
        let Ok(now) = self.listener.local_addr() else { return };
        let wanted = match (self.api.served().borrow().wants_network, self.home.ip().is_loopback()) {
            (false, false) => SocketAddr::from((Ipv4Addr::LOCALHOST, self.home.port())),
            (true, true) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, self.home.port())),
            _ => self.home,
        };
        let mut trouble = None;
        if now != wanted {
            // Two cannot have the port at once.
            let Ok(meanwhile) = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await else { return };
            drop(std::mem::replace(&mut self.listener, meanwhile));
            for address in [wanted, now] {
                match TcpListener::bind(address).await {
                    Ok(listener) => {
                        self.listener = listener;
                        break;
                    }
                    Err(error) => {
                        let said = format!(
                            "browsers cannot be served on {address}: {error}; it is tried again, or choose another address with --web"
                        );
                        trouble.get_or_insert(said);
                    }
                }
            }
        }
        let listen = self.listener.local_addr().ok();
        let is_new = self.api.served().send_if_modified(|served| {
            let is_new = (served.listen, &served.trouble) != (listen, &trouble);
            (served.listen, served.trouble) = (listen, trouble.clone());
            is_new
        });
        if is_new && let Some(trouble) = trouble {
            tracing::error!("{trouble}");
        }
        if listen.is_some_and(|listen| listen.ip().is_loopback()) && !now.ip().is_loopback() {
            // Who was let in from the network is out. Pages of this machine come back by themselves.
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
    // Who only looks whether somebody is there, and who does not trust the certificate yet, hang up here.
    let Ok(Ok(stream)) = timeout(PATIENCE, tls.accept(stream)).await else { return };
    let ends = Ends { source: source.ip(), local, is_known: Arc::clone(&is_known) };
    let service = service_fn(move |mut request: hyper::Request<Incoming>| {
        request.extensions_mut().insert(ends.clone());
        routes.clone().oneshot(request)
    });
    let mut http = auto::Builder::new(TokioExecutor::new());
    http.http1().timer(TokioTimer::new()).header_read_timeout(PATIENCE);
    http.http2().timer(TokioTimer::new()).keep_alive_interval(PATIENCE).max_concurrent_streams(100);
    let serving = http.serve_connection_with_upgrades(TokioIo::new(stream), service);
    tokio::select! {
        served = serving => if let Err(error) = served {
            tracing::debug!(%error, "a browser's connection ended");
        },
        () = stays_strange(&is_known) => {}
    }
}

async fn stays_strange(is_known: &AtomicBool) {
    tokio::time::sleep(STRANGE).await;
    if is_known.load(Ordering::Relaxed) {
        std::future::pending::<()>().await;
    }
}

fn routes(api: Arc<Api>) -> Router {
    Router::new()
        .route("/enter", post(request::enter))
        .route("/leave", post(request::leave))
        .route("/me", get(request::me))
        .route("/api/{verb}", post(request::ask))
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
        .route("/vitals.csv", get(table::vitals))
        .route("/authority.crt", get(page::authority))
        .route("/files/{*file}", get(page::file))
        .fallback(get(page::page))
        .layer(DefaultBodyLimit::max(LARGEST))
        .layer(middleware::from_fn_with_state(Arc::clone(&api), guard::guard))
        .with_state(api)
}

#[cfg(test)]
mod tests;
