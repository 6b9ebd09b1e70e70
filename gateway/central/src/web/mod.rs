//! The central server's read-only web interface: authentication and routes.

mod pages;

use std::{convert::Infallible, net::SocketAddr, sync::Arc, time::Duration};

use anyhow::Context;
use axum::{
    Router,
    body::Bytes,
    extract::{DefaultBodyLimit, Path, Request, State},
    http::{HeaderMap, HeaderName, StatusCode, header},
    middleware::{Next, from_fn_with_state, map_response},
    response::{Html, IntoResponse, Redirect, Response},
    routing::{get, post},
};
use host::{
    Clock,
    exit::{Exit, ExitError},
};
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use maud::Markup;
use region::Name;
use subtle::ConstantTimeEq;
use tokio::{
    net::TcpListener,
    sync::{Mutex, Semaphore},
    time::{sleep, timeout},
};
use zeroize::Zeroizing;

use crate::{
    Shared, database,
    settings::secret,
    status::{self, ClinicStatus},
    writer::WRITER_LOCK_HELD,
};

/// Minimum token length, long enough to resist guessing without a rate limit.
const MIN_TOKEN_LEN: usize = 24;
const COOKIE: &str = "vitalward-central";
const SESSION: Duration = Duration::from_secs(12 * 3_600);
/// Maximum concurrent connections. Each serves one request within a timeout.
const CONNECTIONS: usize = 256;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for reading a page's data from the database.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(4);

/// Static files. The stylesheet and icon are shared with the gateway's web interface.
const FILES: [(&str, &str, &str); 4] = [
    ("/files/style.css", "text/css", include_str!("../../../web/files/style.css")),
    ("/files/icon.svg", "image/svg+xml", include_str!("../../../web/files/icon.svg")),
    ("/files/region.css", "text/css", include_str!("region.css")),
    ("/files/region.js", "text/javascript", include_str!("region.js")),
];

const HEADERS: [(HeaderName, &str); 4] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::CACHE_CONTROL, "no-store"),
];

pub(crate) struct WebServer {
    pub(crate) address: SocketAddr,
    listener: TcpListener,
    site: Arc<Site>,
}

struct Site {
    shared: Arc<Shared>,
    clock: Clock,
    token: Zeroizing<String>,
    db: Mutex<Option<tokio_postgres::Client>>,
}

impl WebServer {
    pub(crate) async fn open(shared: &Arc<Shared>, clock: Clock) -> Result<Option<Self>, ExitError> {
        let Some((address, token_file)) = &shared.settings.web else { return Ok(None) };
        let token = secret("token_file", token_file).and_then(|token| match token.len() {
            MIN_TOKEN_LEN.. => Ok(token),
            _ => Err(format!("token_file must contain {MIN_TOKEN_LEN} random characters or more")),
        });
        let token = token.map_err(|why| {
            ExitError::new(
                Exit::Configuration,
                format!("{why}; to generate a token, run: openssl rand -hex 16"),
            )
        })?;
        let taken = |error| {
            ExitError::new(
                Exit::Unavailable,
                format!("cannot listen on {address}: {error}; set web to another port"),
            )
        };
        let listener = TcpListener::bind(address).await.map_err(taken)?;
        let site = Arc::new(Site { shared: Arc::clone(shared), clock, token, db: Mutex::default() });
        Ok(Some(Self { address: listener.local_addr().map_err(taken)?, listener, site }))
    }

    pub(crate) async fn serve(self) -> Infallible {
        let mut router = Router::new()
            .route("/", get(region))
            .route("/clinic/{name}", get(clinic))
            .route_layer(from_fn_with_state(Arc::clone(&self.site), guard))
            .route("/enter", post(sign_in))
            .route(
                "/leave",
                post(async |State(site): State<Arc<Site>>| with_cookie(&site, "", Duration::ZERO)),
            );
        for (path, kind, text) in FILES {
            router = router.route(path, get(async move || ([(header::CONTENT_TYPE, kind)], text)));
        }
        let router = router
            .layer(DefaultBodyLimit::max(2_048))
            .layer(map_response(async |response: Response| (HEADERS, response)))
            .with_state(self.site);
        let places = Arc::new(Semaphore::new(CONNECTIONS));
        loop {
            let (place, Ok((stream, _))) =
                (Arc::clone(&places).acquire_owned().await, self.listener.accept().await)
            else {
                // Accepting usually fails for lack of file descriptors, so wait and retry.
                sleep(Duration::from_millis(100)).await;
                continue;
            };
            let service = TowerToHyperService::new(router.clone());
            let served =
                http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
            tokio::spawn(async move {
                timeout(REQUEST_TIMEOUT, served).await.ok();
                drop(place);
            });
        }
    }
}

impl Site {
    fn is_token(&self, shown: &str) -> bool {
        constant_time_eq(shown, &self.token)
    }

    /// Returns a session cookie value that is valid until `until`. It is stateless, so it survives a restart and is
    /// invalidated by changing the token.
    fn session_cookie(&self, until: u64) -> String {
        format!(
            "{until}.{}",
            hex::encode(crypto::sha256("central pass", &[self.token.as_bytes(), &until.to_be_bytes()]))
        )
    }

    fn is_authorised(&self, headers: &HeaderMap) -> bool {
        let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let mut passes = text(header::COOKIE)
            .split(';')
            .filter_map(|one| one.trim().strip_prefix(COOKIE)?.strip_prefix('='));
        let holds = |pass: &str| {
            let until = pass.split_once('.').and_then(|(until, _)| until.parse().ok());
            until.is_some_and(|until| {
                until > self.clock.now().wall.0 / 1_000 && constant_time_eq(pass, &self.session_cookie(until))
            })
        };
        passes.any(holds)
            || text(header::AUTHORIZATION).strip_prefix("Bearer ").is_some_and(|token| self.is_token(token))
    }

    async fn show(&self, only: Option<&Name>, draw: fn(&[ClinicStatus]) -> Option<Markup>) -> Response {
        let read = async {
            // Take the cached connection out, so that it is discarded if the query fails or is cancelled.
            let mut kept = self.db.lock().await;
            let db = match kept.take().filter(|db| !db.is_closed()) {
                Some(db) => db,
                None => database::connect(&self.shared.settings).await?,
            };
            let clinics = status::clinics(&db, only).await?;
            *kept = Some(db);
            anyhow::Ok(clinics)
        };
        let read =
            timeout(DATABASE_TIMEOUT, Box::pin(read)).await.context("PostgreSQL is not responding").flatten();
        let mut errors: Vec<String> = self.shared.task_errors().values().flatten().cloned().collect();
        errors.retain(|failure| failure != WRITER_LOCK_HELD);
        let (code, main) = match read.map(|clinics| draw(&clinics)) {
            Ok(Some(main)) => (StatusCode::OK, main),
            Ok(None) => (StatusCode::NOT_FOUND, pages::unknown()),
            Err(error) => {
                errors = vec![format!("Cannot load the clinics: {error:#}")];
                (StatusCode::SERVICE_UNAVAILABLE, Markup::default())
            }
        };
        errors.dedup();
        (code, Html(pages::signed_in_page(&errors, &main))).into_response()
    }
}

fn constant_time_eq(shown: &str, right: &str) -> bool {
    let [shown, right] = [shown, right].map(|text| crypto::sha256("central compare", &[text.as_bytes()]));
    shown.ct_eq(&right).into()
}

async fn guard(State(site): State<Arc<Site>>, request: Request, next: Next) -> Response {
    if site.is_authorised(request.headers()) {
        return next.run(request).await;
    }
    (StatusCode::UNAUTHORIZED, Html(pages::sign_in_page(false))).into_response()
}

async fn sign_in(State(site): State<Arc<Site>>, form: Bytes) -> Response {
    if form_urlencoded::parse(&form)
        .find(|(key, _)| key == "token")
        .is_some_and(|(_, token)| site.is_token(token.trim()))
    {
        return with_cookie(
            &site,
            &site.session_cookie(site.clock.now().wall.0 / 1_000 + SESSION.as_secs()),
            SESSION,
        );
    }
    (StatusCode::UNAUTHORIZED, Html(pages::sign_in_page(true))).into_response()
}

fn with_cookie(site: &Site, pass: &str, lasts: Duration) -> Response {
    let secure = if site.shared.settings.web_behind_proxy { "; Secure" } else { "" };
    let cookie =
        format!("{COOKIE}={pass}; Max-Age={}; Path=/; HttpOnly; SameSite=Strict{secure}", lasts.as_secs());
    ([(header::SET_COOKIE, cookie)], Redirect::to("/")).into_response()
}

async fn region(State(site): State<Arc<Site>>) -> Response {
    site.show(None, |clinics| Some(pages::region(clinics))).await
}

async fn clinic(State(site): State<Arc<Site>>, Path(name): Path<String>) -> Response {
    match name.parse() {
        Ok(name) => site.show(Some(&name), |clinics| clinics.first().map(pages::clinic)).await,
        Err(_) => {
            (StatusCode::NOT_FOUND, Html(pages::signed_in_page(&[], &pages::unknown()))).into_response()
        }
    }
}
