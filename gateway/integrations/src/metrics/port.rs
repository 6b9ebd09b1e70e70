//! Serves `/metrics` and the `/health` health check over plain HTTP, with access control and one request per connection.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{
    http::{Method, StatusCode, header, request::Parts, uri::Authority},
    response::{IntoResponse, Response},
};
use gateway_model::exit;
use gateway_replication::backup::Backup;
use gateway_ward::Ward;
use host::exit::ExitError;
use hyper::{Request, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use sha2::{Digest, Sha256};
use tokio::{
    net::{TcpListener, TcpStream},
    task::{AbortHandle, JoinSet},
    time::{sleep, timeout},
};

use super::{MetricsSettings, scrape::Scraper};

/// Maximum concurrent connections.
pub(super) const CONNECTIONS: usize = 16;
/// Timeout for reading a request's headers. The next constant limits the whole connection.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum request size in bytes.
const MAX_REQUEST_BYTES: usize = 16 << 10;

#[expect(missing_debug_implementations, reason = "`Debug` output could leak sensitive data into logs")]
pub struct MetricsPort {
    pub address: SocketAddr,
    listener: TcpListener,
    desk: Arc<MetricsHandler>,
}

/// State shared by all metrics connections.
struct MetricsHandler {
    /// The bearer token's hash. Comparing hashes prevents timing from revealing the token.
    token: Option<[u8; 32]>,
    scraper: Scraper,
}

impl MetricsPort {
    /// Binds the metrics port if `listen` is configured.
    ///
    /// # Errors
    /// If a setting is invalid or the port cannot be bound.
    pub async fn open(
        settings: &MetricsSettings,
        ward: &Arc<Ward>,
        backup: &Arc<Backup>,
    ) -> Result<Option<Self>, ExitError> {
        let Some(listen) = settings.listen else { return Ok(None) };
        let token = settings.token().map_err(|why| exit::configuration(format!("[metrics] {why}")))?;
        let refused = |error: std::io::Error| {
            let message =
                format!("cannot listen on {listen}: {error}; set [metrics] listen to another address");
            exit::unavailable(message)
        };
        let listener = TcpListener::bind(listen).await.map_err(refused)?;
        let desk = MetricsHandler {
            token: token.map(|token| hash(&token)),
            scraper: Scraper::new(Arc::clone(ward), Arc::clone(backup)),
        };
        Ok(Some(Self { address: listener.local_addr().map_err(refused)?, listener, desk: Arc::new(desk) }))
    }

    /// Serves metrics requests until the future is dropped.
    pub async fn serve(self) {
        let (mut tasks, mut open) = (JoinSet::new(), Vec::<(AbortHandle, Arc<AtomicBool>)>::new());
        loop {
            let stream = match self.listener.accept().await {
                Ok((stream, _)) => stream,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a metrics connection");
                    sleep(Duration::from_secs(1)).await;
                    continue;
                }
            };
            while tasks.try_join_next().is_some() {}
            open.retain(|(task, _)| !task.is_finished());
            if open.len() >= CONNECTIONS {
                // Evict the oldest unauthorised connection so that idle clients cannot lock Prometheus out.
                let Some(idle) = open.iter().position(|(_, is_let_in)| !is_let_in.load(Ordering::Relaxed))
                else {
                    continue;
                };
                open.remove(idle).0.abort();
                tasks.join_next().await;
            }
            let is_let_in = Arc::default();
            open.push((tasks.spawn(Arc::clone(&self.desk).serve(stream, Arc::clone(&is_let_in))), is_let_in));
        }
    }
}

impl MetricsHandler {
    async fn serve(self: Arc<Self>, stream: TcpStream, is_let_in: Arc<AtomicBool>) {
        let service = service_fn(move |request: Request<Incoming>| {
            let (desk, (request, _)) = (Arc::clone(&self), request.into_parts());
            let refusal = desk.refusal(&request);
            is_let_in.store(refusal.is_none(), Ordering::Relaxed);
            async move {
                let response = match refusal {
                    Some(refusal) => refusal,
                    None => desk.respond(request.uri.path()).await,
                };
                let headers =
                    [(header::CACHE_CONTROL, "no-store"), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")];
                Ok::<_, !>((headers, response).into_response())
            }
        });
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new())
            .header_read_timeout(HEADER_TIMEOUT)
            .max_buf_size(MAX_REQUEST_BYTES)
            .keep_alive(false)
            .half_close(true);
        timeout(CONNECTION_TIMEOUT, http.serve_connection(TokioIo::new(stream), service)).await.ok();
    }

    fn refusal(&self, request: &Parts) -> Option<Response> {
        let text = |name| request.headers.get::<header::HeaderName>(name)?.to_str().ok();
        let shown = text(header::AUTHORIZATION).and_then(|value| value.split_once(' '));
        let shown = shown.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        Some(if self.token.is_some() && self.token != shown.map(|(_, token)| hash(token.trim())) {
            let message = "missing or wrong token; send the token from [metrics] token_file in the header Authorization: Bearer TOKEN\n";
            (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, "Bearer")], message).into_response()
        } else if self.token.is_none() && !text(header::HOST).is_some_and(is_loopback) {
            // Reject other host names to prevent DNS rebinding attacks.
            let message = "host name not allowed; use localhost or 127.0.0.1, or set [metrics] token_file to allow other names\n";
            (StatusCode::MISDIRECTED_REQUEST, message).into_response()
        } else if request.method != Method::GET {
            (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "GET")], "only GET is supported\n")
                .into_response()
        } else if !["/metrics", "/health"].contains(&request.uri.path()) {
            (StatusCode::NOT_FOUND, "not found; use /metrics or /health\n").into_response()
        } else {
            return None;
        })
    }

    async fn respond(&self, path: &str) -> Response {
        let Some(scrape) = self.scraper.scrape().await else {
            return (
                StatusCode::INTERNAL_SERVER_ERROR,
                "cannot collect the metrics; see the gateway's log\n",
            )
                .into_response();
        };
        if path == "/metrics" {
            return ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], scrape.metrics)
                .into_response();
        }
        let status = if scrape.is_healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        (status, [(header::CONTENT_TYPE, "application/json")], scrape.health).into_response()
    }
}

fn hash(token: &str) -> [u8; 32] {
    Sha256::digest(token).into()
}

fn is_loopback(host: &str) -> bool {
    host.parse::<Authority>().is_ok_and(|authority| {
        let name = authority.host().trim_matches(['[', ']']);
        name.eq_ignore_ascii_case("localhost")
            || name.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback())
    })
}
