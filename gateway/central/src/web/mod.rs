//! The central server's read-only web interface: the server and its routes.

mod auth;
pub(crate) mod credentials;
pub(crate) mod pages;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::Context;
use axum::{
    Extension, Router,
    extract::{DefaultBodyLimit, Path, State},
    http::{HeaderName, StatusCode, header},
    middleware::{from_fn_with_state, map_response},
    response::{Html, IntoResponse, Response},
    routing::{get, post},
};
use host::exit::{Exit, ExitError};
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use maud::Markup;
use region::Name;
use tokio::{
    net::TcpListener,
    sync::{Mutex, Semaphore},
    time::{sleep, timeout},
};
use tokio_postgres::Client;

use self::{auth::User, credentials::SharedToken};
use crate::{
    Shared,
    access_log::{self, Action},
    database,
    status::{self, ClinicStatus},
    writer::WRITER_LOCK_HELD,
};

/// Maximum concurrent connections. Each serves one request within a timeout.
const CONNECTIONS: usize = 256;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for reading a page's data from the database.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(4);

/// Static files. The stylesheet and icon are shared with the gateway's web interface.
const FILES: [(&str, &str, &str); 7] = [
    ("/files/wall.css", "text/css", include_str!("../../../web/files/wall.css")),
    ("/files/tokens.css", "text/css", include_str!("../../../../patient/web/design/tokens.css")),
    ("/files/components.css", "text/css", include_str!("../../../web/files/components.css")),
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
    token: Option<SharedToken>,
    db: Mutex<Option<Arc<Client>>>,
}

impl WebServer {
    pub(crate) async fn open(shared: &Arc<Shared>) -> Result<Option<Self>, ExitError> {
        let Some((address, token_file)) = &shared.settings.web else { return Ok(None) };
        let token = token_file.as_deref().map(SharedToken::read).transpose();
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
        let site = Arc::new(Site { shared: Arc::clone(shared), token, db: Mutex::default() });
        Ok(Some(Self { address: listener.local_addr().map_err(taken)?, listener, site }))
    }

    pub(crate) async fn serve(self) -> ! {
        let mut router = Router::new()
            .route("/", get(region))
            .route("/clinic/{name}", get(clinic))
            .route_layer(from_fn_with_state(Arc::clone(&self.site), auth::guard))
            .route("/enter", post(auth::sign_in))
            .route("/leave", post(auth::sign_out));
        for (path, kind, text) in FILES {
            router = router.route(path, get(async move || ([(header::CONTENT_TYPE, kind)], text)));
        }
        let router = router
            .layer(DefaultBodyLimit::max(2_048))
            .layer(map_response(async |response: Response| (HEADERS, response)))
            .with_state(self.site);
        let places = Arc::new(Semaphore::new(CONNECTIONS));
        loop {
            let (place, Ok((stream, peer))) =
                (Arc::clone(&places).acquire_owned().await, self.listener.accept().await)
            else {
                // Accepting usually fails for lack of file descriptors, so wait and retry.
                sleep(Duration::from_millis(100)).await;
                continue;
            };
            let service = TowerToHyperService::new(router.clone().layer(Extension(peer.ip())));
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
    /// Runs `work` on the shared database connection, within a timeout.
    async fn with_database<T, F>(&self, work: impl FnOnce(Arc<Client>) -> F) -> anyhow::Result<T>
    where
        F: Future<Output = anyhow::Result<T>>,
    {
        let run = async {
            // Take the cached connection out, so that it is discarded if the query fails or is cancelled.
            let mut kept = self.db.lock().await;
            let db = match kept.take().filter(|db| !db.is_closed()) {
                Some(db) => db,
                None => Arc::new(database::open_without_standby(&self.shared.settings).await?),
            };
            let result = work(Arc::clone(&db)).await?;
            *kept = Some(db);
            anyhow::Ok(result)
        };
        timeout(DATABASE_TIMEOUT, Box::pin(run)).await.context("PostgreSQL is not responding").flatten()
    }

    /// Renders a page. It shows patient data only if the view has been logged.
    async fn show(
        &self,
        user: &User,
        only: Option<&Name>,
        draw: fn(&[ClinicStatus]) -> Option<Markup>,
    ) -> Response {
        let read = self
            .with_database(|db| async move {
                access_log::record(&*db, Some(&user.name), Action::View(only), Some(user.address)).await?;
                status::clinics(&db, only).await
            })
            .await;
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

async fn region(State(site): State<Arc<Site>>, Extension(user): Extension<User>) -> Response {
    site.show(&user, None, |clinics| Some(pages::region(clinics))).await
}

async fn clinic(
    State(site): State<Arc<Site>>,
    Extension(user): Extension<User>,
    Path(name): Path<String>,
) -> Response {
    match name.parse() {
        Ok(name) => site.show(&user, Some(&name), |clinics| clinics.first().map(pages::clinic)).await,
        Err(_) => {
            (StatusCode::NOT_FOUND, Html(pages::signed_in_page(&[], &pages::unknown()))).into_response()
        }
    }
}
