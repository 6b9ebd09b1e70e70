//! Serves a patient's trend as an SVG chart.

use axum::{
    extract::Query,
    http::header::CONTENT_TYPE,
    response::{IntoResponse, Response},
};
use gateway_model::{errors::usage, exit, messages::Language, request::Request, view::AlarmView};
use gateway_reports::{chart::draw_with_limits, handover::translated};
use serde::Deserialize;
use tokio::task::spawn_blocking;

use crate::request::{HttpError, WebCaller};

/// Maximum number of points in a chart.
const POINTS: u64 = 600;
/// Number of past alarms searched for those within the chart's period.
const ALARMS: u32 = 1_000;

/// Query parameters for a chart: the patient, period, size and appearance.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChartQuery {
    patient: String,
    since: u64,
    until: u64,
    width: u32,
    height: u32,
    /// Whether to use the light colour scheme.
    #[serde(default)]
    light: bool,
    #[serde(default)]
    german: bool,
    /// Whether to draw the current alarm limits.
    #[serde(default)]
    with_limits: bool,
}

pub(crate) async fn chart(
    mut visitor: WebCaller,
    Query(wanted): Query<ChartQuery>,
) -> Result<Response, HttpError> {
    let ChartQuery { patient, since, until, width, height, light, german, with_limits } = wanted;

    if since >= until || !(200..=4_000).contains(&width) || !(80..=4_000).contains(&height) {
        return Err(usage(
            "a chart's `since` must be before its `until`, and its size must be from 200 x 80 to 4000 x 4000",
        )
        .into());
    }
    let language = Language::german_if(german);
    let step_ms = ((until - since) / POINTS).max(1_000);
    let trend = Request::Trend {
        patient: patient.clone(),
        since_ms: since,
        until_ms: until,
        step_ms,
        overview: false,
    };
    let trend = visitor.execute(trend).await?;
    let limits = Request::Limits { patient: patient.clone(), profile: None, own: None };
    let limits = if with_limits { serde_json::from_value(visitor.execute(limits).await?).ok() } else { None };
    let alarms = visitor.execute(Request::Alarms { past: Some(ALARMS), patient: Some(patient) }).await?;
    let trend = translated(serde_json::from_value(trend).map_err(exit::failed)?, language);
    let alarms: Vec<AlarmView> = serde_json::from_value(alarms).map_err(exit::failed)?;
    let drawn = spawn_blocking(move || {
        draw_with_limits(&trend, &alarms, limits.as_ref(), since..until, (width, height), light, language)
    });
    let drawn = drawn.await.map_err(|error| error.to_string()).flatten();
    let drawn = drawn.map_err(|error| exit::failed(format!("the chart cannot be drawn: {error}")))?;
    Ok(([(CONTENT_TYPE, "image/svg+xml")], drawn).into_response())
}
