//! The read-only HL7 FHIR R4 endpoint at `/fhir`, for interoperability with an electronic health record (EHR, EMR):
//! routing, Bundles, `ETag` headers and `OperationOutcome` errors. A read is a search by id, and each search is an
//! `api` request.

use std::{fmt::Write, sync::Arc};

use axum::{
    RequestPartsExt,
    body::Body,
    extract::{Query as Form, Request as Http, State},
    http::{
        HeaderMap, HeaderValue, Method, StatusCode,
        header::{ACCEPT, ALLOW, CONTENT_TYPE, ETAG, IF_NONE_MATCH, WWW_AUTHENTICATE},
        request::Parts,
    },
    response::{IntoResponse, Response},
};
use gateway_api::Api;
use gateway_model::{
    arguments::Kind,
    request::Request,
    view::{FhirPage, incomplete_notice},
};
use gateway_reports::fhir::{
    query::{Query, capabilities},
    resources::{incomplete, outcome, warning},
};
use serde_json::{Value, json};

use crate::{
    guard::host_of,
    request::{HttpError, WebCaller, read_body},
};

const JSON: &str = "application/fhir+json; charset=utf-8";
/// Maximum size of a POST search body, in bytes.
const MAX_FORM_BYTES: usize = 16 << 10;

type Parameters = Vec<(String, String)>;

/// A FHIR error: the HTTP status, a message and, optionally, the gateway's error code.
pub(crate) struct Failure(pub(crate) StatusCode, pub(crate) String, pub(crate) Option<String>);

fn failure(status: StatusCode, message: impl Into<String>) -> Failure {
    Failure(status, message.into(), None)
}

impl From<HttpError> for Failure {
    fn from(refusal: HttpError) -> Self {
        let (status, code) = refusal.coded();
        let mut message = refusal.0.to_string();
        if status == StatusCode::UNAUTHORIZED {
            message += "; send Authorization: Bearer with a token from: gateway token create --role nurse --expires 30d";
        }
        Self(if code == "erased" { StatusCode::GONE } else { status }, message, Some(code.into()))
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let Self(status, message, code) = self;
        let (issue, header) = match status {
            StatusCode::UNAUTHORIZED => ("login", Some([(WWW_AUTHENTICATE, "Bearer")])),
            StatusCode::METHOD_NOT_ALLOWED => ("not-supported", Some([(ALLOW, "GET, HEAD")])),
            StatusCode::NOT_ACCEPTABLE => ("not-supported", None),
            StatusCode::BAD_REQUEST => ("invalid", None),
            StatusCode::FORBIDDEN | StatusCode::MISDIRECTED_REQUEST => ("forbidden", None),
            StatusCode::NOT_FOUND => ("not-found", None),
            StatusCode::GONE => ("deleted", None),
            StatusCode::SERVICE_UNAVAILABLE => ("transient", None),
            _ => ("processing", None),
        };
        let body = outcome(issue, message.trim_end(), code.as_deref()).to_string();
        (status, header, [(CONTENT_TYPE, JSON)], body).into_response()
    }
}

pub(crate) async fn fhir(State(api): State<Arc<Api>>, request: Http) -> Result<Response, Failure> {
    let (mut parts, body) = request.into_parts();
    let body = Box::pin(answer(&api, &mut parts, body)).await?.to_string();
    let hash = crypto::sha256("fhir etag", &[body.as_bytes()]);
    let tag = format!("\"{}\"", hex::encode(hash.split_at(16).0));
    let is_known = header_values(&parts.headers, IF_NONE_MATCH.as_str())
        .any(|known| known == "*" || known.trim_start_matches("W/") == tag);
    let tag = [(ETAG, format!("W/{tag}"))];
    Ok(if is_known && parts.method != Method::POST {
        (StatusCode::NOT_MODIFIED, tag).into_response()
    } else {
        (tag, [(CONTENT_TYPE, JSON)], body).into_response()
    })
}

async fn answer(api: &Arc<Api>, parts: &mut Parts, body: Body) -> Result<Value, Failure> {
    let path = parts.uri.path().to_owned();
    let path: Vec<&str> = path.split('/').skip(2).filter(|name| !name.is_empty()).collect();
    let is_form = parts.method == Method::POST && matches!(path[..], [_, "_search"]);
    if !is_form && !matches!(parts.method, Method::GET | Method::HEAD) {
        return Err(failure(StatusCode::METHOD_NOT_ALLOWED, "this FHIR endpoint is read-only: use GET"));
    }
    // The host header is safe to use here, because `guard` has validated it.
    let base = format!("https://{}/fhir", host_of(&parts.uri, &parts.headers));
    let mut parameters = form(parts.uri.query().unwrap_or_default())?;
    let format = parameters.iter().find(|(name, _)| name == "_format").map(|(_, format)| format.as_str());
    let accepted: Vec<&str> =
        format.map_or_else(|| header_values(&parts.headers, ACCEPT.as_str()).collect(), |one| vec![one]);
    if !accepted.is_empty() && !accepted.iter().any(|one| one.contains("json") || one.contains('*')) {
        return Err(failure(
            StatusCode::NOT_ACCEPTABLE,
            "only JSON is supported: set the Accept header to application/fhir+json",
        ));
    }
    if path == ["metadata"] {
        return Ok(capabilities(&base));
    }
    let visitor: WebCaller = parts.extract_with_state(api).await?;
    let absent = || {
        failure(StatusCode::NOT_FOUND, "there is no such resource; /fhir/metadata lists the supported types")
    };
    let kind = path.first().and_then(|name| Kind::named(name)).ok_or_else(absent)?;
    match path[..] {
        [_] | [_, "_search"] => {}
        [_, id] if id.len() <= 64 && !id.contains(',') => {
            let parameters = vec![("_id".into(), id.into())];
            let query = Query::read(kind, &parameters).map_err(usage)?;
            let FhirPage { mut resources, damaged_files, .. } = search(visitor, kind, &query).await?;
            let damaged =
                incomplete_notice(damaged_files).map(|why| failure(StatusCode::SERVICE_UNAVAILABLE, why));
            return resources.pop().ok_or_else(|| damaged.unwrap_or_else(absent));
        }
        _ => return Err(absent()),
    }
    if is_form {
        let body = read_body(body, MAX_FORM_BYTES).await;
        let body = body.ok_or_else(|| usage("send the search as a form of at most 16 KiB"))?;
        parameters.extend(form(&String::from_utf8_lossy(&body))?);
    }
    let query = Query::read(kind, &parameters).map_err(usage)?;
    if !query.ignored.is_empty()
        && header_values(&parts.headers, "prefer").any(|wish| wish == "handling=strict")
    {
        let unknown = query.ignored.join(", ");
        return Err(usage(format!(
            "not supported: {unknown}; /fhir/metadata lists the supported parameters"
        )));
    }
    let found = match search(visitor, kind, &query).await {
        // A search for an unknown patient returns an empty Bundle.
        Err(Failure(StatusCode::NOT_FOUND, ..)) => FhirPage::default(),
        found => found?,
    };
    Ok(bundle(&format!("{base}/{kind:?}"), &query, found))
}

async fn search(mut visitor: WebCaller, kind: Kind, query: &Query) -> Result<FhirPage, Failure> {
    let request = Request::Fhir { kind, patient: query.patient.clone(), parameters: query.used.clone() };
    let found = visitor.execute(request).await.map_err(HttpError)?;
    serde_json::from_value(found).map_err(usage)
}

/// Builds a search Bundle. Its `self` link lists the applied parameters, from which FHIR clients detect ignored ones.
fn bundle(url: &str, query: &Query, FhirPage { resources, next, damaged_files }: FhirPage) -> Value {
    let link = |relation, page: Option<&String>| {
        let kept = query.used.iter().filter(|(name, _)| name != "_page");
        let all = kept.map(|(name, value)| (name.as_str(), value)).chain(page.map(|page| ("_page", page)));
        let all: Vec<_> = all.map(|(name, value)| format!("{name}={}", escaped(value))).collect();
        json!({ "relation": relation, "url": format!("{url}?{}", all.join("&")).trim_end_matches('?') })
    };
    let mut links = vec![link("self", query.page.as_ref())];
    links.extend(next.map(|next| link("next", Some(&next))));
    let entries = resources.into_iter().map(|resource| {
        let id = resource.get("id").and_then(Value::as_str).unwrap_or_default();
        json!({ "fullUrl": format!("{url}/{id}"), "resource": resource, "search": { "mode": "match" } })
    });
    // Names that start with `_` and are not refused only shape the result, so ignoring them changes no match.
    let ignored = query
        .ignored
        .iter()
        .filter(|name| !name.starts_with('_'))
        .map(String::as_str)
        .collect::<Vec<_>>()
        .join(", ");
    let ignored = (!ignored.is_empty())
        .then(|| warning("not-supported", &format!("unknown parameters were IGNORED: {ignored}")));
    let warnings =
        incomplete_notice(damaged_files).map(|notice| incomplete(&notice)).into_iter().chain(ignored);
    let warnings = warnings.map(|warning| json!({ "resource": warning, "search": { "mode": "outcome" } }));
    let entries: Vec<Value> = entries.chain(warnings).collect();
    let entries = (!entries.is_empty()).then(|| ("entry", entries.into()));
    let head =
        [("resourceType", "Bundle".into()), ("type", "searchset".into()), ("link", Value::Array(links))];
    head.into_iter().chain(entries).collect()
}

fn escaped(text: &str) -> String {
    text.bytes().fold(String::new(), |mut all, byte| {
        if byte.is_ascii_alphanumeric() || b"-._:".contains(&byte) {
            all.push(byte.into());
        } else {
            write!(all, "%{byte:02X}").ok();
        }
        all
    })
}

fn form(text: &str) -> Result<Parameters, Failure> {
    let read = format!("/?{text}").parse().ok().and_then(|uri| Form::try_from_uri(&uri).ok());
    read.map(|Form(all)| all).ok_or_else(|| usage("write the search as URL-encoded name=value&name=value"))
}

/// The comma- or semicolon-separated values of all headers with this name.
fn header_values<'a>(headers: &'a HeaderMap, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let lines = headers.get_all(name).into_iter().map(HeaderValue::to_str).filter_map(Result::ok);
    lines.flat_map(|line| line.split([',', ';'])).map(str::trim)
}

fn usage(error: impl ToString) -> Failure {
    HttpError(gateway_model::errors::usage(error)).into()
}
