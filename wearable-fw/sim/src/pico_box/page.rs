//! The legacy device's Configuration mode: a simulated access point and setup page for one client. The page is served
//! on loopback, and a cookie identifies the client.

use std::{
    io,
    net::Ipv4Addr,
    sync::{Arc, Mutex, OnceLock, PoisonError},
    time::Duration,
};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::{
    body::{Body, to_bytes},
    http::{Request, StatusCode, header, request::Parts},
    response::{Html, IntoResponse, Redirect, Response},
};
use host::{Clock, exit::ExitError};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use pico::Key;
use serde_json::json;
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::timeout,
};

use super::{
    PicoBox,
    files::{CONF, PAGE_KEYS, random_word},
    form::{BadForm, Conf},
};

const NETWORK: &str = "IoT_Med";
const CONNECTIONS: usize = 16;
/// Timeout for one HTTP request and its response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size in bytes of a request's headers, and of its body.
const MAX_REQUEST_BYTES: usize = 8_192;
/// The stylesheet, shared with the wearable's Wi-Fi setup page.
const STYLE: &str = include_str!("../../../../protocol/provision/src/hotspot/page.css");
const TAKEN: &str = "Another browser is already setting up this device. Continue there, or slide the switch to Configuration again.";
const NO_OLD_FORM: &str = "The old form is disabled because it can be replayed. Use the setup page, or start the device with --allow-old-form.";

/// One setup session, from entering Configuration mode until the form is saved.
struct SetupSession {
    pico: Arc<PicoBox>,
    keys: Key,
    host: String,
    cookie: String,
    challenge: String,
    stage: Mutex<Stage>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Free,
    Taken,
    Saved,
}

/// A request's outcome, acted on after the response has been sent.
enum Served {
    Page { bytes: usize },
    Saved,
}

/// Serves the setup page until `conf_file.txt` has been saved.
pub(super) async fn until_saved(pico: &Arc<PicoBox>, keys: &Key) -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    let visit = Arc::new(SetupSession {
        pico: Arc::clone(pico),
        keys: keys.clone(),
        host: address.to_string(),
        cookie: format!("station{}={}", address.port(), random_word()),
        challenge: random_word(),
        stage: Mutex::new(Stage::Free),
    });
    let (url, file) = (format!("http://{address}"), pico.path_of(PAGE_KEYS));
    pico.set_activity(
        json!({"event": "access_point", "network": NETWORK, "url": url, "keys": file, "simulated": true}),
        &format!("SIMULATED access point {NETWORK}: open {url} and enter the keys from {file}"),
    );
    pico.state.send_modify(|state| state.url = Some(url));
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS => {
                connections.spawn(Arc::clone(&visit).serve(accepted?.0));
            }
            Some(served) = connections.join_next() => if matches!(served, Ok(Some(Served::Saved))) {
                return Ok(());
            },
        }
    }
}

impl SetupSession {
    async fn serve(self: Arc<Self>, stream: TcpStream) -> Option<Served> {
        let (served, clock) = (OnceLock::new(), Clock::start());
        let service = service_fn(|request: Request<Incoming>| async {
            let (head, body) = request.into_parts();
            io::Result::Ok(match to_bytes(Body::new(body), MAX_REQUEST_BYTES).await {
                Ok(form) => self.respond(&head, &form, &served),
                Err(_) => {
                    self.refuse(StatusCode::PAYLOAD_TOO_LARGE, "The form is too large. Shorten your entries.")
                }
            })
        });
        let mut http = http1::Builder::new();
        http.keep_alive(false).max_buf_size(MAX_REQUEST_BYTES);
        timeout(REQUEST_TIMEOUT, http.serve_connection(TokioIo::new(stream), service)).await.ok();
        if let Some(Served::Page { bytes }) = served.get() {
            let ms = clock.now().mono.0;
            self.pico.emit(
                json!({"event": "page", "bytes": bytes, "ms": ms}),
                &format!("The page was loaded: {bytes} bytes in {ms} ms."),
            );
        }
        served.into_inner()
    }

    fn respond(&self, head: &Parts, form: &[u8], served: &OnceLock<Served>) -> Response {
        let header_value =
            |name| head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        // Redirect other host names to prevent DNS rebinding.
        if header_value(header::HOST) != self.host {
            return Redirect::to(&format!("http://{}", self.host)).into_response();
        }
        let mut stage = self.stage.lock().unwrap_or_else(PoisonError::into_inner);
        let is_its =
            |cookie: &str| verify_slices_are_equal(cookie.as_bytes(), self.cookie.as_bytes()).is_ok();
        let conf = match (head.method.as_str(), head.uri.path()) {
            _ if *stage == Stage::Saved => {
                return self.refuse(StatusCode::GONE, "The configuration has already been saved.");
            }
            _ if *stage == Stage::Taken && !header_value(header::COOKIE).split("; ").any(is_its) => {
                return self.refuse(StatusCode::CONFLICT, TAKEN);
            }
            ("GET", "/") => {
                *stage = Stage::Taken;
                return self.page(served);
            }
            ("POST", "/") => Conf::of_form(form, &self.keys, &self.challenge),
            ("GET", "/action_page.php") if self.pico.config.flags.allow_old_form => {
                Conf::of_old_form(head.uri.query().unwrap_or_default(), &self.keys)
            }
            ("GET", "/action_page.php") => return self.refuse(StatusCode::FORBIDDEN, NO_OLD_FORM),
            _ => return (StatusCode::NOT_FOUND, "Not found. The setup page is at /.").into_response(),
        };
        match conf.map(|conf| self.pico.folder.write(CONF, conf.json().as_bytes())) {
            Err(why @ BadForm::Keys) => self.refuse(StatusCode::FORBIDDEN, &why.to_string()),
            Err(why) => self.refuse(StatusCode::UNPROCESSABLE_ENTITY, &why.to_string()),
            Ok(Err(why)) => self
                .refuse(StatusCode::INTERNAL_SERVER_ERROR, &format!("Not saved: {}.", ExitError::from(why))),
            Ok(Ok(())) => {
                *stage = Stage::Saved;
                served.set(Served::Saved).ok();
                let file = self.pico.path_of(CONF);
                self.pico.emit(json!({"event": "saved", "file": file}), &format!("Saved in {file}"));
                "Saved. The box closes its access point and switches to Working mode.".into_response()
            }
        }
    }

    fn page(&self, served: &OnceLock<Served>) -> Response {
        let challenge = &self.challenge;
        let page = format!(
            include_str!("page.html"),
            name = self.pico.config.name,
            port = pico::PORT,
            challenge = challenge,
            style = STYLE,
            script = include_str!("page.js"),
        );
        served.set(Served::Page { bytes: page.len() }).ok();
        let policy = format!(
            "default-src 'none'; script-src 'nonce-{challenge}'; style-src 'unsafe-inline'; connect-src 'self'; \
             form-action 'none'; frame-ancestors 'none'"
        );
        let headers = [
            (header::CONTENT_SECURITY_POLICY, policy),
            (header::CACHE_CONTROL, "no-store".into()),
            (header::SET_COOKIE, format!("{}; HttpOnly; SameSite=Strict", self.cookie)),
        ];
        (headers, Html(page)).into_response()
    }

    fn refuse(&self, status: StatusCode, why: &str) -> Response {
        self.pico
            .emit(json!({"event": "refused", "reason": why}), &format!("Rejected a setup request: {why}"));
        (status, why.to_owned()).into_response()
    }
}
