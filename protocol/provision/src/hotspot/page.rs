//! The page behind the hotspot: who is answered, for how long, and with what. It loads nothing and has no script.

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
/// For a request and its answer.
const PATIENCE: Duration = Duration::from_secs(10);
/// How often the clock is read, which unlike a timer goes on in sleep.
const LOOK: Duration = Duration::from_millis(250);
/// Bytes of a request's head, and of its form.
const LONGEST: usize = 8_192;
const POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'";
const OVER: &str = "The hotspot's ten minutes are over. Press the button again.";
const GUESSED: &str = "The label's passphrase was wrong three times. Press the button again.";

/// The network to try, or why the hotspot closes.
type Outcome = Result<NetworkCredentials, String>;

/// The page of one press of the button. Its port closes with it.
pub(super) struct Page {
    listener: TcpListener,
    visit: Arc<Mutex<Visit>>,
}

struct Visit {
    host: String,
    label: NetworkCredentials,
    /// No radio has asked for the label's passphrase, and all stations have one address: the page asks, and gives the cookie.
    simulated: bool,
    cookie: String,
    station: Option<IpAddr>,
    guesses: u8,
    clock: Clock,
    until: Duration,
    /// The network's name as it was typed last, and why it was not joined.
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
        let visit = Visit {
            // As browsers write it.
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

    /// Answers until something comes of it. `failure`: why the last network was not joined.
    pub(super) async fn ask(&self, failure: Option<String>) -> Outcome {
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
                () = sleep(LOOK) => {}
            }
            if locked(&self.visit).left().is_zero() {
                return Err(OVER.into());
            }
        }
    }
}

fn locked(visit: &Mutex<Visit>) -> MutexGuard<'_, Visit> {
    visit.lock().unwrap_or_else(PoisonError::into_inner)
}

/// One request. Its outcome counts when the answer is out, since it takes the hotspot away.
async fn serve(stream: TcpStream, from: IpAddr, visit: Arc<Mutex<Visit>>) -> Option<Outcome> {
    let outcome = OnceLock::new();
    let service = service_fn(|request: Request<Incoming>| async {
        let (head, body) = request.into_parts();
        let answer = match to_bytes(Body::new(body), LONGEST).await {
            Ok(form) => locked(&visit).answer(&head, &form, from, &outcome),
            Err(_) => locked(&visit)
                .refusal(StatusCode::PAYLOAD_TOO_LARGE, "That is too long. Go back and type less."),
        };
        io::Result::Ok(answer)
    });
    let mut http = http1::Builder::new();
    http.keep_alive(false).max_buf_size(LONGEST);
    timeout(PATIENCE, http.serve_connection(TokioIo::new(stream), service)).await.ok();
    outcome.into_inner()
}

impl Visit {
    fn origin(&self) -> String {
        format!("http://{}", self.host)
    }

    fn left(&self) -> Duration {
        self.until.saturating_sub(self.clock.elapsed())
    }

    fn answer(&mut self, head: &Parts, form: &[u8], from: IpAddr, outcome: &OnceLock<Outcome>) -> Response {
        let said = |name| head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        // A phone that looks for the internet is led here, and no other site's name becomes this page's.
        if said(header::HOST) != self.host || head.uri.path() != "/" {
            return Redirect::to(&self.origin()).into_response();
        }
        let form = (head.method == Method::POST).then_some(form);
        if form.is_some() && said(header::ORIGIN) != self.origin() {
            return self
                .refusal(StatusCode::FORBIDDEN, "This form has another origin. Use the box's own page.");
        }
        if self.left().is_zero() {
            return self.refusal(StatusCode::GONE, OVER);
        }
        if self.simulated && self.station.is_none() {
            return self.let_in(form, from, outcome);
        }
        let has_cookie = said(header::COOKIE).split("; ").any(|cookie| is_same(cookie, &self.cookie));
        if *self.station.get_or_insert(from) != from || self.simulated && !has_cookie {
            return self.refusal(StatusCode::CONFLICT, "Another phone is setting up this box. Go on there.");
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

    /// What a real hotspot does before there is any page.
    fn let_in(&mut self, form: Option<&[u8]>, from: IpAddr, outcome: &OnceLock<Outcome>) -> Response {
        if let Some(form) = form.filter(|_| self.guesses < ATTEMPTS) {
            if is_same(field(form, "label").trim(), self.label.expose()) {
                self.station = Some(from);
                let cookie = format!("{}; HttpOnly; SameSite=Strict", self.cookie);
                return ([(header::SET_COOKIE, cookie)], Redirect::to("/")).into_response();
            }
            self.guesses += 1;
        }
        if self.guesses >= ATTEMPTS {
            outcome.set(Err(GUESSED.into())).ok();
            return self.refusal(StatusCode::FORBIDDEN, GUESSED);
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
            p { "If the hotspot stays away, you are done." }
            p { "If it is back within a minute, that failed: join it again and " a href="/" { "see why" } "." }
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
                    @if self.simulated { p.simulated { b { "SIMULATED" } ": there is no radio." } }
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

fn is_same(said: &str, secret: &str) -> bool {
    verify_slices_are_equal(said.as_bytes(), secret.as_bytes()).is_ok()
}

fn network(name: &str, passphrase: Zeroizing<String>) -> Result<NetworkCredentials, &'static str> {
    match NetworkCredentials::new(name.into(), passphrase) {
        Ok(network) if (8..=63).contains(&network.expose().len()) => Ok(network),
        Err(NetworkError::Ssid) => {
            Err("A network's name has 1 to 32 bytes on one line; a letter such as ü counts as two.")
        }
        _ => Err(
            "A passphrase has 8 to 63 characters: letters without accents, digits, blanks and punctuation.",
        ),
    }
}
