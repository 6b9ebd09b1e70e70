//! The portal's routes. None reads patient data, and none uses cookies.

use std::{
    net::{IpAddr, SocketAddr},
    num::NonZeroU32,
    sync::Arc,
    time::Duration,
};

use axum::{
    Extension, Json, Router,
    body::{Body, to_bytes},
    extract::{
        Request, State,
        ws::{WebSocket, WebSocketUpgrade},
    },
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, header},
    middleware::{self, Next},
    response::{IntoResponse, Redirect, Response},
    routing::{get, post},
};
use gateway_ingest::context::Context;
use gateway_model::limits::network_of;
use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use protocol::{
    error::Fault,
    id::PatientId,
    portal::{MAX_STATEMENT, Statement, UnverifiedStatement},
};
use serde_json::json;
use tokio::{
    sync::{OnceCell, mpsc},
    task::spawn_blocking,
    time::timeout,
};

use crate::{
    app::App,
    settings::{Origin, PortalSettings, PushServices},
};

/// The time allowed for a TLS handshake, for a request's headers, and for its body.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_MESSAGE_BYTES: usize = 64 << 10;
/// Unauthenticated requests per source, and TLS handshakes too. The burst lets a waiting room of phones install the app together.
const SOURCE_QUOTA: Quota = Quota::per_second(count(50)).allow_burst(count(1_000));
/// Signed statements per patient. A flood cannot use these up, even from the patient's own address.
const PATIENT_QUOTA: Quota = Quota::per_minute(count(60));
/// Connections per patient that are exempt from their source's limits.
const CONNECTION_QUOTA: Quota = Quota::per_minute(count(12));
pub(crate) const HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; img-src 'self' blob:; frame-ancestors 'none'; base-uri 'none'; form-action 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "no-referrer"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cache-control", "no-cache"),
];

const fn count(count: u32) -> NonZeroU32 {
    NonZeroU32::MIN.saturating_add(count - 1)
}

/// What all routes share.
#[derive(Debug)]
pub(crate) struct Site {
    pub(crate) context: Arc<Context>,
    pub(crate) url: String,
    pub(crate) is_behind_proxy: bool,
    authority: String,
    emergency_number: String,
    push_services: PushServices,
    /// The public key for push subscriptions, in base64url.
    vapid: Option<String>,
    app: OnceCell<App>,
    sources: DefaultKeyedRateLimiter<IpAddr>,
    handshakes: DefaultKeyedRateLimiter<IpAddr>,
    patients: DefaultKeyedRateLimiter<PatientId>,
    connections: DefaultKeyedRateLimiter<PatientId>,
}

/// The connection that a request came on.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    pub(crate) source: SocketAddr,
    /// Returns an opened WebSocket to the connection's task.
    pub(crate) upgraded: mpsc::Sender<Opened>,
}

/// A WebSocket whose login has yet to begin.
#[derive(Debug)]
pub(crate) struct Opened {
    pub(crate) socket: WebSocket,
    pub(crate) source: SocketAddr,
    /// Whether a paired phone signed the request, within its own allowance.
    pub(crate) is_paired: bool,
}

impl Site {
    pub(crate) fn new(
        settings: &PortalSettings,
        origin: Origin,
        is_behind_proxy: bool,
        vapid: Option<String>,
        context: Arc<Context>,
    ) -> Self {
        Self {
            context,
            url: origin.to_string(),
            is_behind_proxy,
            authority: origin.authority,
            emergency_number: settings.emergency_number().into(),
            push_services: settings.push_services(),
            vapid,
            app: OnceCell::new(),
            sources: RateLimiter::keyed(SOURCE_QUOTA),
            handshakes: RateLimiter::keyed(SOURCE_QUOTA),
            patients: RateLimiter::keyed(PATIENT_QUOTA),
            connections: RateLimiter::keyed(CONNECTION_QUOTA),
        }
    }

    /// The phone's address. A proxy appends its own peer to `X-Forwarded-For`, so only the last entry can be trusted.
    pub(crate) fn source(&self, headers: &HeaderMap, peer: SocketAddr) -> SocketAddr {
        let last = headers.get_all("x-forwarded-for").iter().next_back().filter(|_| self.is_behind_proxy);
        let forwarded = last.and_then(|line| line.to_str().ok()?.rsplit(',').next()?.trim().parse().ok());
        forwarded.map_or(peer, |address| SocketAddr::new(address, 0))
    }

    pub(crate) fn forget_quiet_sources(&self) {
        self.context.limits.forget_quiet_sources();
        self.sources.retain_recent();
        self.handshakes.retain_recent();
        self.patients.retain_recent();
        self.connections.retain_recent();
    }

    /// Counts a TLS handshake, and returns whether its source is within the limit.
    pub(crate) fn allows_handshake(&self, source: IpAddr) -> bool {
        self.handshakes.check_key(&network_of(source)).is_ok()
    }

    /// Counts the statement in a socket request, and returns whether it is valid and within its patient's limit.
    fn is_paired(&self, signed: &str) -> bool {
        let statement = hex::decode(signed).ok().and_then(|bytes| UnverifiedStatement::decode(&bytes).ok());
        let verified = statement.and_then(|statement| self.context.ward.phones().verify(statement).ok());
        verified.is_some_and(|verified| {
            verified.statement == Statement::Connecting
                && self.connections.check_key(&verified.patient).is_ok()
        })
    }

    /// Counts an unauthenticated request, and returns the refusal if its source is over the limit.
    fn refusal(&self, caller: &Caller) -> Option<Response> {
        self.sources
            .check_key(&network_of(caller.source.ip()))
            .err()
            .map(|_| busy(StatusCode::TOO_MANY_REQUESTS))
    }
}

fn busy(status: StatusCode) -> Response {
    let text = match status {
        StatusCode::TOO_MANY_REQUESTS => "too many requests; try again shortly\n",
        _ => "the clinic's gateway is unavailable; try again shortly\n",
    };
    (status, [(header::RETRY_AFTER, "5"), (header::CONNECTION, "close")], text).into_response()
}

pub(crate) fn router(site: Arc<Site>) -> Router {
    Router::new()
        .route("/portal.json", get(describe))
        .fallback(get(file))
        .layer(middleware::from_fn_with_state(Arc::clone(&site), limit))
        .route("/socket", get(socket))
        .route("/statement", post(statement))
        .layer(middleware::map_response(add_headers))
        .with_state(site)
}

async fn add_headers(mut response: Response) -> Response {
    // A browser keeps a cached file's headers, so a revalidation need not repeat them.
    let is_cached = response.status() == StatusCode::NOT_MODIFIED;
    for (name, value) in HEADERS.into_iter().filter(|(name, _)| !is_cached || *name == "cache-control") {
        response.headers_mut().insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    response
}

async fn limit(
    State(site): State<Arc<Site>>,
    Extension(caller): Extension<Caller>,
    request: Request,
    next: Next,
) -> Response {
    if let Some(refusal) = site.refusal(&caller) {
        return refusal;
    }
    // Under another name, the app would have separate storage and could not log in.
    let host = request.headers().get(header::HOST).map(HeaderValue::as_bytes);
    if !site.is_behind_proxy && !host.is_some_and(|host| host.eq_ignore_ascii_case(site.authority.as_bytes()))
    {
        return Redirect::temporary(&format!("{}/", site.url)).into_response();
    }
    next.run(request).await
}

async fn file(State(site): State<Arc<Site>>, uri: Uri, headers: HeaderMap) -> Response {
    match site.app.get_or_try_init(|| spawn_blocking(App::load)).await {
        Ok(app) => app.respond(uri.path(), &headers),
        Err(_) => busy(StatusCode::SERVICE_UNAVAILABLE),
    }
}

/// What the app needs before it is paired.
async fn describe(State(site): State<Arc<Site>>) -> Json<serde_json::Value> {
    let ward = &site.context.ward;
    let clinic = ward.admissions().clinic();
    Json(json!({
        "doctor": ward.identity().doctor, "clinic": clinic.name, "phone": clinic.phone,
        "emergency_number": site.emergency_number, "vapid": site.vapid,
    }))
}

async fn socket(
    State(site): State<Arc<Site>>,
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
    upgrade: WebSocketUpgrade,
) -> Response {
    if headers.get(header::ORIGIN).is_none_or(|origin| *origin != site.url) {
        let refusal = (StatusCode::FORBIDDEN, format!("only the app at {} may connect\n", site.url));
        return site.refusal(&caller).unwrap_or_else(|| refusal.into_response());
    }
    // The default buffers would take 256 KiB for each idle session.
    let upgrade =
        upgrade.read_buffer_size(1 << 10).write_buffer_size(0).max_write_buffer_size(MAX_MESSAGE_BYTES);
    let upgrade = upgrade.max_message_size(MAX_MESSAGE_BYTES).max_frame_size(MAX_MESSAGE_BYTES);
    let signed = headers.get(header::SEC_WEBSOCKET_PROTOCOL).and_then(|signed| signed.to_str().ok());
    let is_paired = signed.is_some_and(|signed| site.is_paired(signed));
    // A browser needs its subprotocol echoed. A revoked phone must connect too, in order to learn of its revocation.
    upgrade.protocols(signed.map(str::to_owned)).on_upgrade(async move |socket| {
        caller.upgraded.send(Opened { socket, source: caller.source, is_paired }).await.ok();
    })
}

async fn statement(
    State(site): State<Arc<Site>>,
    Extension(caller): Extension<Caller>,
    body: Body,
) -> Response {
    let refuse =
        |status, text: &'static str| site.refusal(&caller).unwrap_or_else(|| (status, text).into_response());
    let bytes = match timeout(READ_TIMEOUT, to_bytes(body, MAX_STATEMENT)).await {
        Ok(Ok(bytes)) => bytes,
        Ok(Err(_)) => {
            return refuse(StatusCode::PAYLOAD_TOO_LARGE, "the statement is too long or incomplete\n");
        }
        Err(_) => return refuse(StatusCode::REQUEST_TIMEOUT, "the statement did not arrive in time\n"),
    };
    let Ok(statement) = UnverifiedStatement::decode(&bytes) else {
        return refuse(StatusCode::BAD_REQUEST, "this is not a statement of the patient app\n");
    };
    let phones = site.context.ward.phones();
    let Ok(verified) = phones.verify(statement) else {
        return refuse(
            StatusCode::FORBIDDEN,
            "this phone is not paired; ask the clinic for a new invitation\n",
        );
    };
    if site.patients.check_key(&verified.patient).is_err() {
        return busy(StatusCode::TOO_MANY_REQUESTS);
    }
    if let Statement::Notifications { subscription: Some(subscription), .. } = &verified.statement
        && site.push_services.find(&subscription.endpoint).is_none()
    {
        return (StatusCode::BAD_REQUEST, "the clinic does not allow this browser's push service\n")
            .into_response();
    }
    match Box::pin(phones.handle(verified)).await {
        Ok(()) => StatusCode::NO_CONTENT.into_response(),
        Err(Fault::DeniedBusy | Fault::LocalStorage) => busy(StatusCode::SERVICE_UNAVAILABLE),
        Err(Fault::DeniedToken) => {
            (StatusCode::GONE, "this subscription has ended; subscribe again\n").into_response()
        }
        Err(_) => (StatusCode::BAD_REQUEST, "the receipt is not valid\n").into_response(),
    }
}
