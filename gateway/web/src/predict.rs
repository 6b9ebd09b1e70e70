//! Computes the anomaly score for values that an external program submits. It reads no ward data and stores nothing.

use std::sync::{Arc, atomic::Ordering};

use axum::{
    Json,
    body::Body,
    extract::FromRequestParts,
    http::{
        StatusCode,
        header::{CONTENT_TYPE, WWW_AUTHENTICATE},
        request::Parts,
    },
    response::{IntoResponse, Response},
};
use gateway_api::Api;
use hospital::{INPUTS, Vitals, score, score::NOTICE};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::{
    ConnectionInfo,
    request::{bearer, read_body},
};

/// Maximum request size in bytes, with allowance for ignored fields.
const MAX_READING_BYTES: usize = 16 << 10;
const NO_READING: &str = "send one JSON object of at most 16 KiB; /openapi.json lists its fields";

/// A caller with a valid scorer token. It is extracted from the headers, so an unauthenticated body is never read.
pub(crate) struct Scorer;

impl FromRequestParts<Arc<Api>> for Scorer {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, Response> {
        if let Err(why) = api.authenticate_scorer(bearer(parts)) {
            let message =
                format!("{why}; create a token with: gateway token create --role scorer --expires 30d");
            let refusal = refusal(StatusCode::UNAUTHORIZED, "invalid_token", &message);
            return Err(([(WWW_AUTHENTICATE, "Bearer")], refusal).into_response());
        }
        if let Some(ends) = parts.extensions.get::<ConnectionInfo>() {
            ends.is_known.store(true, Ordering::Relaxed);
        }
        Ok(Self)
    }
}

fn refusal(status: StatusCode, code: &str, error: &str) -> Response {
    (status, Json(json!({ "code": code, "error": error, "notice": NOTICE }))).into_response()
}

pub(crate) async fn predict(_: Scorer, body: Body) -> Response {
    let body = read_body(body, MAX_READING_BYTES).await;
    let Some(fields) = body.and_then(|body| serde_json::from_slice(&body).ok()) else {
        return refusal(StatusCode::BAD_REQUEST, "usage", NO_READING);
    };
    let values = Vitals::read(fields).values;
    let began = Instant::now();
    let score = score::of(&values);
    let took = began.elapsed();
    let missing = INPUTS.iter().zip(values).filter(|(_, value)| value.is_none()).map(|((name, _), _)| *name);
    let rounded = |number: f64| (number * 1e4).round() / 1e4;
    Json(json!({
        "original_score": score.map(|score| rounded(score.original)),
        "normalized_score": score.map(|score| rounded(score.normalized)),
        "inference_time_ms": rounded(took.as_secs_f64() * 1e3),
        "status": if score.is_some() { "scored" } else { "no score" },
        "missing": missing.collect::<Vec<_>>(),
        "model_version": score::VERSION,
        "notice": NOTICE,
    }))
    .into_response()
}

/// Serves the anomaly model's simulated training data as CSV.
pub(crate) async fn training(_: Scorer) -> Response {
    let head = INPUTS.map(|(name, _)| name).join(",") + ",origin\n";
    let rows = score::simulated(score::SEED).into_iter();
    let rows = rows.map(|row| row.map(|value| value.to_string()).join(",") + ",SIMULATED\n");
    ([(CONTENT_TYPE, "text/csv")], head + &rows.collect::<String>()).into_response()
}

/// The OpenAPI description of `/predict`.
pub(crate) fn described() -> Value {
    let number = json!({ "type": ["number", "null"] });
    let content = |properties: Value| json!({ "application/json": { "schema": { "type": "object", "properties": properties } } });
    let inputs = content(INPUTS.iter().map(|(name, _)| (*name, number.clone())).collect());
    let answer = content(json!({
        "original_score": number,
        "normalized_score": { "type": ["number", "null"], "minimum": 0, "maximum": 1 },
        "inference_time_ms": { "type": "number" },
        "status": { "enum": ["scored", "no score"] },
        "missing": { "type": "array", "items": { "enum": INPUTS.map(|(name, _)| name) } },
        "model_version": { "type": "integer" },
        "notice": { "type": "string" },
    }));
    json!({ "post": {
        "operationId": "predict",
        "summary": "Computes the anomaly score of a set of readings.",
        "description": NOTICE,
        "security": [{ "scorer": [] }],
        "requestBody": { "required": true, "content": inputs },
        "responses": {
            "200": { "description": "the scores; null if an input is missing", "content": answer },
            "400": { "description": NO_READING },
            "401": { "description": "the scorer token is missing or invalid" },
        },
    } })
}
