//! Middleware that validates `Host` and `Origin` before routing, to block DNS rebinding and CSRF, and adds
//! security headers. The content security policy (CSP) mitigates cross-site scripting (XSS) and clickjacking.

use std::{sync::Arc, time::Duration};

use axum::{
    body::{Body, HttpBody, to_bytes},
    extract::{Request, State},
    http::{
        HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, Version, header,
        header::{HOST, ORIGIN, UPGRADE},
    },
    middleware::Next,
    response::{IntoResponse, Response},
};
use futures_util::{StreamExt, stream};
use gateway_api::Api;
use host::command_line::parse_address;
use tokio::{sync::Mutex, time::timeout};

use crate::{ConnectionInfo, MAX_BODY_BYTES};

/// Security headers for every response. They allow only same-origin resources and forbid framing.
const HEADERS: [(HeaderName, &str); 6] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'; object-src 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    (HeaderName::from_static("permissions-policy"), "camera=(self), microphone=()"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
];

/// Time and size limits for draining a request's unread body before the response is sent.
const LINGER: Duration = Duration::from_secs(1);
const DISCARDED: usize = 16 << 10;

pub(crate) async fn guard(State(api): State<Arc<Api>>, request: Request, next: Next) -> Response {
    let mut response = match refusal(&api, &request) {
        Some(refusal @ (StatusCode::PAYLOAD_TOO_LARGE, _)) if request.version() == Version::HTTP_2 => {
            // Dropping the body would reset the stream before a client that is still sending reads the response.
            tokio::spawn(timeout(
                LINGER,
                request
                    .into_body()
                    .into_data_stream()
                    .take_while(|piece| std::future::ready(piece.is_ok()))
                    .count(),
            ));
            refusal.into_response()
        }
        refusal if request.version() == Version::HTTP_2 && !request.body().is_end_stream() => {
            respond_and_drain_body(refusal, request, next).await
        }
        refusal => respond(refusal, request, next).await,
    };
    let headers = response.headers_mut();
    for (name, value) in HEADERS {
        // Append rather than replace, so that a handler's stricter policy also applies.
        headers.append(name, HeaderValue::from_static(value));
    }
    // Otherwise nginx delays live events, and writes large responses with patient data to temporary files.
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

async fn respond(refusal: Option<(StatusCode, String)>, request: Request, next: Next) -> Response {
    match refusal {
        Some((status, message)) if request.uri().path().starts_with("/fhir") => {
            crate::fhir::Failure(status, message, None).into_response()
        }
        Some(refusal) => refusal.into_response(),
        None => next.run(request).await,
    }
}

/// Reads the rest of the request's body before responding. HTTP/2 resets a stream that is answered early, and curl 7.88
/// then reports the reset instead of the response.
async fn respond_and_drain_body(
    refusal: Option<(StatusCode, String)>,
    request: Request,
    next: Next,
) -> Response {
    let (parts, body) = request.into_parts();
    let body = Arc::new(Mutex::new(body.into_data_stream().fuse()));
    let rest = || {
        let pieces = stream::unfold(Arc::clone(&body), |body| async move {
            let piece = body.lock().await.next().await?;
            Some((piece, body))
        });
        Body::from_stream(pieces.fuse())
    };
    let response = respond(refusal, Request::from_parts(parts, rest()), next).await;
    timeout(LINGER, to_bytes(rest(), DISCARDED)).await.ok();
    response
}

fn refusal(api: &Api, request: &Request) -> Option<(StatusCode, String)> {
    let Some(ends) = request.extensions().get::<ConnectionInfo>() else {
        return Some((StatusCode::FORBIDDEN, "cannot determine the request's source address\n".into()));
    };
    let headers = request.headers();
    let host = host_of(request.uri(), headers);
    if !is_ours(host, ends, &api.host_names()) {
        let message = format!(
            "{host:?} is not a host name of this gateway; set public_url under [https], or look up its address: gateway status\n"
        );
        return Some((StatusCode::MISDIRECTED_REQUEST, message));
    }
    let changes = !matches!(*request.method(), Method::GET | Method::HEAD) || headers.contains_key(UPGRADE);
    let own = format!("https://{host}");
    if changes && text(headers, &ORIGIN).is_some_and(|origin| !origin.eq_ignore_ascii_case(&own)) {
        return Some((StatusCode::FORBIDDEN, "cross-origin requests are not allowed\n".into()));
    }
    let length = text(headers, &header::CONTENT_LENGTH).and_then(|length| length.parse::<usize>().ok());
    if request.uri().path().starts_with("/api/") && length > Some(MAX_BODY_BYTES) {
        return Some((
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("the request is larger than {} MB\n", MAX_BODY_BYTES >> 20),
        ));
    }
    None
}

/// The request's host, from the URI authority (HTTP/2) or the `Host` header.
pub(crate) fn host_of<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> &'a str {
    uri.authority().map(|host| host.as_str()).or_else(|| text(headers, &HOST)).unwrap_or_default()
}

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Whether `host` is one of the gateway's names or the connection's local address.
fn is_ours(host: &str, ends: &ConnectionInfo, names: &[String]) -> bool {
    let bare = parse_address(host).ok();
    let bare = bare.as_deref().and_then(|whole| whole.rsplit_once(':')).map_or(host, |(name, _)| name);
    let bare = bare.trim_matches(['[', ']']).to_ascii_lowercase();
    let local = ends.local.ip().to_canonical();
    bare.parse().is_ok_and(|ip: std::net::IpAddr| ip == local)
        || (local.is_loopback() && bare == "localhost")
        || names.iter().any(|name| name.eq_ignore_ascii_case(&bare))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_check_rejects_dns_rebinding() {
        let names = ["clinic.example".to_owned()];
        let is_ours = |host, local: &str| {
            let ends = ConnectionInfo {
                source: "192.0.2.9".parse().unwrap(),
                local: local.parse().unwrap(),
                is_known: Arc::default(),
            };
            is_ours(host, &ends, &names)
        };
        for host in ["127.0.0.1:8443", "127.0.0.1", "localhost:8443", "LOCALHOST", "clinic.example"] {
            assert!(is_ours(host, "127.0.0.1:8443"), "{host}");
        }
        assert!(is_ours("192.0.2.7:8443", "192.0.2.7:8443") && is_ours("[::1]:8443", "[::1]:8443"));
        for host in ["rebound.example:8443", "localhost.example", "192.0.2.8:8443", "localhost:8443", ""] {
            assert!(!is_ours(host, "192.0.2.7:8443"), "{host}");
        }
    }
}
