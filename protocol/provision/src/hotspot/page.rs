//! The hotspot's Wi-Fi setup page, with its access control and time limit. It uses no scripts or external resources.

use std::{
    io,
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::{
    body::{Body, to_bytes},
    http::{Method, Request, StatusCode, header, request::Parts},
    response::{Html, IntoResponse, Redirect, Response},
};
use host::Clock;
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use maud::{DOCTYPE, Markup, PreEscaped, html};
use protocol::pairing::network::{NetworkCredentials, NetworkError};
use rand_core::CryptoRng;
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::{sleep, timeout},
};
use zeroize::Zeroizing;

use super::OPEN_FOR;
use crate::ATTEMPTS;

const CONNECTIONS: usize = 16;
/// Timeout for one HTTP request and its response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How often to check the hotspot's deadline. The clock is polled because timers stop during system suspend.
const DEADLINE_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum size in bytes of a request's headers, and of its body.
const MAX_REQUEST_BYTES: usize = 8_192;
const POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'";
const EXPIRED_MESSAGE: &str = "The hotspot timed out after ten minutes. Press the button again.";
const TOO_MANY_ATTEMPTS_MESSAGE: &str =
    "The label's passphrase was wrong three times. Press the button again.";

/// The network that the user entered, or the reason for closing the hotspot.
type Outcome = Result<NetworkCredentials, String>;

/// The web server for one setup session. Dropping it closes the port.
pub(super) struct Page {
    listener: TcpListener,
    visit: Arc<Mutex<SetupSession>>,
}

struct SetupSession {
    host: String,
    label: NetworkCredentials,
    /// Whether the radio is simulated. There is then no WPA2 check and all clients share one address, so the page asks
    /// for the label's passphrase and sets a cookie.
    simulated: bool,
    cookie: String,
    station: Option<IpAddr>,
    guesses: u8,
    clock: Clock,
    until: Duration,
    /// The SSID entered last. `failure` holds the error from joining that network.
    name: String,
    failure: Option<String>,
}

impl Page {
    pub(super) fn new(
        listener: TcpListener,
        label: NetworkCredentials,
        simulated: bool,
        clock: Clock,
        rng: &mut impl CryptoRng,
    ) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let visit = SetupSession {
            // Browsers omit the default port from the `Host` header.
            host: address.to_string().trim_end_matches(":80").into(),
            label,
            simulated,
            cookie: format!("station{}={:016x}{:016x}", address.port(), rng.next_u64(), rng.next_u64()),
            station: None,
            guesses: 0,
            clock,
            until: clock.elapsed() + OPEN_FOR,
            name: String::new(),
            failure: None,
        };
        Ok(Self { listener, visit: Arc::new(Mutex::new(visit)) })
    }

    pub(super) fn url(&self) -> String {
        locked(&self.visit).origin()
    }

    /// Serves the page until the user submits a network or the session ends. `failure` is the previous join error to
    /// display.
    pub(super) async fn wait_for_network(&self, failure: Option<String>) -> Outcome {
        locked(&self.visit).failure = failure;
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                Ok((stream, from)) = self.listener.accept(), if connections.len() < CONNECTIONS => {
                    connections.spawn(serve(stream, from.ip(), Arc::clone(&self.visit)));
                }
                Some(served) = connections.join_next() => if let Ok(Some(outcome)) = served {
                    return outcome;
                },
                () = sleep(DEADLINE_POLL_INTERVAL) => {}
            }
            if locked(&self.visit).left().is_zero() {
                return Err(EXPIRED_MESSAGE.into());
            }
        }
    }
}

fn locked(visit: &Mutex<SetupSession>) -> MutexGuard<'_, SetupSession> {
    visit.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Serves one request. Returns its outcome only after responding, because acting on the outcome closes the hotspot.
async fn serve(stream: TcpStream, from: IpAddr, visit: Arc<Mutex<SetupSession>>) -> Option<Outcome> {
    let outcome = OnceLock::new();
    let service = service_fn(|request: Request<Incoming>| async {
        let (head, body) = request.into_parts();
        let answer = match to_bytes(Body::new(body), MAX_REQUEST_BYTES).await {
            Ok(form) => locked(&visit).respond(&head, &form, from, &outcome),
            Err(_) => locked(&visit).refusal(
                StatusCode::PAYLOAD_TOO_LARGE,
                "The form is too large. Go back and shorten your entries.",
            ),
        };
        io::Result::Ok(answer)
    });
    let mut http = http1::Builder::new();
    http.keep_alive(false).max_buf_size(MAX_REQUEST_BYTES);
    timeout(REQUEST_TIMEOUT, http.serve_connection(TokioIo::new(stream), service)).await.ok();
    outcome.into_inner()
}

impl SetupSession {
    fn origin(&self) -> String {
        format!("http://{}", self.host)
    }

    fn left(&self) -> Duration {
        self.until.saturating_sub(self.clock.elapsed())
    }

    fn respond(&mut self, head: &Parts, form: &[u8], from: IpAddr, outcome: &OnceLock<Outcome>) -> Response {
        let header_value =
            |name| head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        // Redirect other hosts and paths to the setup page. This handles captive portal checks and prevents DNS
        // rebinding.
        if header_value(header::HOST) != self.host || head.uri.path() != "/" {
            return Redirect::to(&self.origin()).into_response();
        }
        let form = (head.method == Method::POST).then_some(form);
        if form.is_some() && header_value(header::ORIGIN) != self.origin() {
            return self.refusal(
                StatusCode::FORBIDDEN,
                "This form was rejected because it came from another origin (website). Use the device's own setup page.",
            );
        }
        if self.left().is_zero() {
            return self.refusal(StatusCode::GONE, EXPIRED_MESSAGE);
        }
        if self.simulated && self.station.is_none() {
            return self.authenticate(form, from, outcome);
        }
        let has_cookie =
            header_value(header::COOKIE).split("; ").any(|cookie| constant_time_eq(cookie, &self.cookie));
        if *self.station.get_or_insert(from) != from || self.simulated && !has_cookie {
            return self.refusal(
                StatusCode::CONFLICT,
                "Another phone is setting up this device. Continue on that phone.",
            );
        }
        let Some(form) = form else { return self.form(StatusCode::OK, self.failure.as_deref()) };
        self.name = field(form, "name").to_string();
        match network(&self.name, field(form, "passphrase")) {
            Ok(network) => {
                outcome.set(Ok(network)).ok();
                self.joining()
            }
            Err(why) => self.form(StatusCode::UNPROCESSABLE_ENTITY, Some(why)),
        }
    }

    /// Checks the label's passphrase, in place of a real hotspot's WPA2 authentication.
    fn authenticate(&mut self, form: Option<&[u8]>, from: IpAddr, outcome: &OnceLock<Outcome>) -> Response {
        if let Some(form) = form.filter(|_| self.guesses < ATTEMPTS) {
            if constant_time_eq(field(form, "label").trim(), self.label.expose()) {
                self.station = Some(from);
                let cookie = format!("{}; HttpOnly; SameSite=Strict", self.cookie);
                return ([(header::SET_COOKIE, cookie)], Redirect::to("/")).into_response();
            }
            self.guesses += 1;
        }
        if self.guesses >= ATTEMPTS {
            outcome.set(Err(TOO_MANY_ATTEMPTS_MESSAGE.into())).ok();
            return self.refusal(StatusCode::FORBIDDEN, TOO_MANY_ATTEMPTS_MESSAGE);
        }
        let content = html! {
            form method="post" {
                label { "Passphrase on the box's label" input name="label" type="password" required; }
                button { "Join the hotspot" }
            }
        };
        self.page(
            StatusCode::FORBIDDEN,
            form.map(|_| "That is not the label's passphrase. Type it with its hyphens."),
            &content,
        )
    }

    fn form(&self, status: StatusCode, error: Option<&str>) -> Response {
        let content = html! {
            form method="post" {
                label {
                    "Name of the Wi-Fi network"
                    input name="name" value=(self.name) required autocapitalize="none" autocorrect="off" spellcheck="false";
                }
                label {
                    "Its passphrase " small { "8 to 63 characters" }
                    input name="passphrase" type="password" required autocomplete="off";
                }
                button { "Join this network" }
            }
            p { small { "The hotspot closes in " (self.left().as_secs().div_ceil(60)) " min." } }
        };
        self.page(status, error, &content)
    }

    fn joining(&self) -> Response {
        let content = html! {
            p role="status" { "The box closes its hotspot and joins " b { (self.name) } "." }
            p { "If the hotspot does not reappear, setup is complete." }
            p { "If the hotspot reappears within a minute, setup failed: join it again and " a href="/" { "see why" } "." }
        };
        self.page(StatusCode::ACCEPTED, None, &content)
    }

    fn refusal(&self, status: StatusCode, why: &str) -> Response {
        self.page(status, Some(why), &html! {})
    }

    fn page(&self, status: StatusCode, error: Option<&str>, content: &Markup) -> Response {
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { "Set up " (self.label.ssid()) }
                    style { (PreEscaped(include_str!("page.css"))) }
                }
                body { main {
                    h1 { "Set up " (self.label.ssid()) }
                    @if self.simulated { p.simulated { b { "SIMULATED" } ": this device uses no real Wi-Fi radio." } }
                    @if let Some(error) = error { p role="alert" { (error) } }
                    (content)
                } }
            }
        };
        let headers = [(header::CONTENT_SECURITY_POLICY, POLICY), (header::CACHE_CONTROL, "no-store")];
        (status, headers, Html(page.into_string())).into_response()
    }
}

fn field(form: &[u8], name: &str) -> Zeroizing<String> {
    let found = form_urlencoded::parse(form).find(|(key, _)| key == name);
    found.map(|(_, value)| value.into_owned()).unwrap_or_default().into()
}

fn constant_time_eq(given: &str, secret: &str) -> bool {
    verify_slices_are_equal(given.as_bytes(), secret.as_bytes()).is_ok()
}

fn network(name: &str, passphrase: Zeroizing<String>) -> Result<NetworkCredentials, &'static str> {
    match NetworkCredentials::new(name.into(), passphrase) {
        Ok(network) if (8..=63).contains(&network.expose().len()) => Ok(network),
        Err(NetworkError::Ssid) => {
            Err("The network name must be 1 to 32 bytes on one line; a letter such as ü counts as two.")
        }
        _ => Err(
            "The passphrase must be 8 to 63 characters: letters without accents, digits, spaces and punctuation.",
        ),
    }
}
