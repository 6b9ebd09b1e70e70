//! Browser sessions and request handling for the HTTP API (REST API).

use std::sync::{Arc, atomic::Ordering};

use axum::{
    Json, RequestExt,
    body::{Body, Bytes, to_bytes},
    extract::{FromRequestParts, Path, State},
    http::{
        HeaderName, StatusCode,
        header::{AUTHORIZATION, COOKIE, SET_COOKIE},
        request::Parts,
    },
    response::{IntoResponse, Response},
};
use gateway_api::{Api, Session, SignInCredentials};
use gateway_model::{
    actor::Actor,
    errors::{ErrorCode, summary, usage},
    exit,
    request::Request,
    view::EntryView,
};
use host::exit::{Exit, ExitError};
use serde_json::{Map, Value, json};
use tokio::time::timeout;

use crate::{ConnectionInfo, READ_TIMEOUT, live};

/// Maximum size of a sign-in body or bearer token, in bytes.
const MAX_CREDENTIAL_BYTES: usize = 4_096;
/// How long browsers keep the session cookie. The gateway decides separately whether the session is valid.
const COOKIE_MAX_AGE: u32 = 400 * 24 * 3_600;

/// Upper limit on a request's `wait_ms`; the page can repeat the request.
const LONGEST_WAIT_MS: u64 = 60_000;

/// The route through which external provisioning software pairs a device.
pub(crate) const PAIR: &str = "/api/provisioning/pair";

/// An authenticated HTTPS caller.
#[derive(Debug, Clone)]
pub(crate) struct WebCaller {
    pub(crate) api: Arc<Api>,
    pub(crate) session: Session,
    /// The caller's connection. Holding it keeps an upgraded WebSocket counted against its host's connection limit.
    pub(crate) ends: ConnectionInfo,
}

impl WebCaller {
    /// The caller's identity; `None` if the session is no longer valid.
    pub(crate) fn actor(&self) -> Option<Actor> {
        self.api.session_actor(&self.session, self.ends.source)
    }

    /// Completes when the session has ended, or the web interface has been closed to the caller's network.
    pub(crate) async fn ended(&self) {
        let mut listener = self.api.web_listener().subscribe();
        let closed = async {
            listener
                .wait_for(|state| state.listen.is_some_and(|listen| listen.ip().is_loopback()))
                .await
                .is_ok()
        };
        tokio::select! {
            () = self.api.session_ended(&self.session, self.ends.source) => {}
            _ = closed, if !self.ends.local.ip().to_canonical().is_loopback() => {}
        }
    }

    /// Executes a request in this caller's session.
    pub(crate) async fn execute(&mut self, request: Request) -> Result<Value, ExitError> {
        self.api.execute_for_session(request, &mut self.session, self.ends.source).await
    }

    pub(crate) async fn download(&mut self, request: Request) -> Result<Value, ExitError> {
        self.api.execute_for_download(request, &mut self.session, self.ends.source).await
    }

    /// A JSON response that renews the session cookie.
    fn respond(&self, body: Value) -> Response {
        let cookie =
            self.api.renew_session(&self.session).map(|value| cookie(&self.api, &value, COOKIE_MAX_AGE));
        (cookie, Json(body)).into_response()
    }
}

impl FromRequestParts<Arc<Api>> for WebCaller {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, HttpError> {
        let ends = parts.extensions.get::<ConnectionInfo>().ok_or_else(signed_out)?;
        let cookies = parts.headers.get_all(COOKIE).iter().filter_map(|cookies| cookies.to_str().ok());
        let mut cookies = cookies.flat_map(|cookies| cookies.split(';'));
        let name = cookie_name(api);
        let kept = cookies.find_map(|cookie| cookie.trim().strip_prefix(&name)?.strip_prefix('='));
        let session = match kept.and_then(|kept| api.session(kept)) {
            Some(session) => session,
            None => api.authenticate_bearer(bearer(parts).ok_or_else(signed_out)?, ends.source).await?,
        };
        let visitor = Self { api: Arc::clone(api), session, ends: ends.clone() };
        visitor.actor().ok_or_else(signed_out)?;
        ends.is_known.store(true, Ordering::Relaxed);
        Ok(visitor)
    }
}

pub(crate) fn signed_out() -> HttpError {
    HttpError(ErrorCode::SignedOut.error("sign in first"))
}

/// Extracts the token from the `Authorization: Bearer` header.
pub(crate) fn bearer(parts: &Parts) -> Option<&str> {
    let (scheme, token) = parts.headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    (scheme.eq_ignore_ascii_case("bearer") && token.len() <= MAX_CREDENTIAL_BYTES).then(|| token.trim())
}

/// Reads a request's body; `None` if it exceeds `limit` bytes, times out or is incomplete.
pub(crate) async fn read_body(body: Body, limit: usize) -> Option<Bytes> {
    timeout(READ_TIMEOUT, to_bytes(body, limit)).await.ok()?.ok()
}

/// An API error that converts to an HTTP response.
#[derive(Debug)]
pub(crate) struct HttpError(pub(crate) ExitError);

impl From<ExitError> for HttpError {
    fn from(stop: ExitError) -> Self {
        Self(stop)
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let (status, code) = self.coded();
        (status, Json(json!({ "code": code, "error": self.0.to_string(), "summary": summary(&self.0) })))
            .into_response()
    }
}

impl HttpError {
    pub(crate) fn coded(&self) -> (StatusCode, &str) {
        let Self(stop) = self;
        let code = stop.code().unwrap_or("failed");
        let fallback = if ExitError::exit_of(stop) == Exit::Usage { 400 } else { 409 };
        let status = ErrorCode::of(stop).map_or(fallback, ErrorCode::http_status);
        (StatusCode::from_u16(status).unwrap_or(StatusCode::CONFLICT), code)
    }
}

/// The session cookie's name. `__Host-` restricts it to this host and HTTPS. It includes the gateway's id because
/// cookies are shared across ports.
pub(crate) fn cookie_name(api: &Api) -> String {
    format!("__Host-vitalward-{}", api.gateway())
}

fn cookie(api: &Api, value: &str, seconds: u32) -> [(HeaderName, String); 1] {
    let name = cookie_name(api);
    [(SET_COOKIE, format!("{name}={value}; Path=/; Max-Age={seconds}; Secure; HttpOnly; SameSite=Strict"))]
}

/// Runs `work` to completion even if the browser disconnects, so that a committed change is always published.
async fn run_to_completion<T: Send + 'static>(
    work: impl Future<Output = Result<T, ExitError>> + Send + 'static,
) -> Result<T, ExitError> {
    tokio::spawn(work).await.map_err(exit::failed)?
}

pub(crate) async fn sign_in(
    State(api): State<Arc<Api>>,
    axum::Extension(ends): axum::Extension<ConnectionInfo>,
    body: Body,
) -> Result<Response, HttpError> {
    // The caller is not authenticated yet, so limit the body's size and read time.
    let body = timeout(READ_TIMEOUT, to_bytes(body, MAX_CREDENTIAL_BYTES)).await.map_err(usage)?;
    let entry: SignInCredentials = serde_json::from_slice(&body.map_err(usage)?).map_err(usage)?;
    let (own, source) = (Arc::clone(&api), ends.source);
    let session = run_to_completion(async move { own.open_session(&entry, source).await }).await?;
    Ok(me(WebCaller { api, session, ends }).await)
}

pub(crate) async fn sign_out(WebCaller { api, session, ends }: WebCaller) -> Response {
    api.end_session(&session, ends.source).await;
    (cookie(&api, "", 0), StatusCode::NO_CONTENT).into_response()
}

/// Returns the signed-in user and renews the cookie. Open pages call this regularly to stay signed in.
pub(crate) async fn me(visitor: WebCaller) -> Response {
    let by = visitor.actor();
    let may: Vec<_> = by.iter().flat_map(|by| by.role().permissions()).collect();
    let name = by.as_ref().map(ToString::to_string);
    visitor.respond(json!({ "name": name, "role": by.map(|by| by.role()), "may": may }))
}

/// Handles an API request: the path names the operation, and the JSON body has its fields.
pub(crate) async fn handle_operation(
    visitor: WebCaller,
    Path(operation): Path<String>,
    Json(fields): Json<Map<String, Value>>,
) -> Result<Response, HttpError> {
    let (done, visitor, removes_access) = execute_operation(visitor, &operation, fields).await?;
    let warning =
        (removes_access && visitor.api.is_replica_lagging()).then_some([("vitalward-replica", "lagging")]);
    Ok((warning, visitor.respond(done)).into_response())
}

/// Handles [`Request::ProvisionPair`] at [`PAIR`], whose responses all have a `success` field.
pub(crate) async fn pair(State(api): State<Arc<Api>>, mut request: axum::extract::Request) -> Response {
    let paired = async {
        // Authenticate before reading the body.
        let visitor: WebCaller = request.extract_parts_with_state(&api).await?;
        let fields = request.extract::<Json<Map<String, Value>>, _>().await;
        let Json(mut fields) = fields.map_err(|error| usage(error.body_text()))?;
        // Accept a QR code's whole payload, ignoring the fields that its token already contains.
        for repeated in ["deviceSerial", "ipAddress", "expiresAt", "firmwareVersion"] {
            fields.remove(repeated);
        }
        execute_operation(visitor, "provision_pair", fields).await
    };
    match paired.await {
        Ok((job, visitor, _)) => {
            visitor.respond(json!({ "success": true, "configuration": job.get("configuration") }))
        }
        Err(refusal) => {
            let (status, code) = refusal.coded();
            (status, Json(json!({ "success": false, "code": code, "error": refusal.0.to_string() })))
                .into_response()
        }
    }
}

/// Executes an operation. Returns its response, the caller with the updated session, and whether it removes access.
async fn execute_operation(
    mut visitor: WebCaller,
    operation: &str,
    mut fields: Map<String, Value>,
) -> Result<(Value, WebCaller, bool), HttpError> {
    // A `login` field runs this one request as a different user from the one who is signed in.
    let login =
        fields.remove("login").map(serde_json::from_value::<SignInCredentials>).transpose().map_err(usage)?;
    fields.insert("verb".into(), operation.into());
    if let Some(wait) =
        fields.get_mut("wait_ms").filter(|wait| wait.as_u64().is_some_and(|ms| ms > LONGEST_WAIT_MS))
    {
        *wait = LONGEST_WAIT_MS.into();
    }
    let request: Request = serde_json::from_value(Value::Object(fields)).map_err(usage)?;
    let removes_access = request.removes_access();
    let is_journal = matches!(request, Request::Journal { .. } | Request::AuditList { .. });
    let asked = async move {
        let done = if let Some(login) = login {
            let session = visitor.api.open_session(&login, visitor.ends.source).await?;
            WebCaller { session, ..visitor.clone() }.execute(request).await?
        } else {
            visitor.execute(request).await?
        };
        Ok((done, visitor))
    };
    let (done, visitor) = run_to_completion(asked).await?;
    Ok((if is_journal { with_display_text(done) } else { done }, visitor, removes_access))
}

/// Adds display text to each journal entry.
pub(crate) fn with_display_text(mut entries: Value) -> Value {
    let rows = if entries.is_array() { Some(&mut entries) } else { entries.get_mut("rows") };
    for entry in rows.and_then(Value::as_array_mut).into_iter().flatten() {
        let Ok(EntryView { happening, .. }) = serde_json::from_value(entry.clone()) else { continue };
        live::add_display_text(&happening, entry);
    }
    entries
}
