//! Serves a patient's trend as an SVG chart.

use axum::{
    extract::Query,
    http::header::CONTENT_TYPE,
    response::{IntoResponse, Response},
};
use gateway_model::{errors::usage, exit, messages::Language, request::Request, view::AlarmView};
use gateway_reports::{chart::draw, handover::translated};
use serde::Deserialize;
use tokio::task::spawn_blocking;

use crate::request::{Refusal, Visitor};

/// Points that are drawn at most: more than a screen shows.
const POINTS: u64 = 600;
/// Alarms that are looked through for those of the time.
const ALARMS: u32 = 1_000;

/// What somebody wants to see.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Wanted {
    patient: String,
    since: u64,
    until: u64,
    width: u32,
    height: u32,
    /// For a light page.
    #[serde(default)]
    light: bool,
    #[serde(default)]
    german: bool,
}

pub(crate) async fn chart(mut visitor: Visitor, Query(wanted): Query<Wanted>) -> Result<Response, Refusal> {
    let Wanted { patient, since, until, width, height, light, german } = wanted;

    if since >= until || !(200..=4_000).contains(&width) || !(80..=4_000).contains(&height) {
        return Err(usage("a chart has a time, and a size of 200 x 80 to 4000 x 4000").into());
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
    let alarms = visitor.execute(Request::Alarms { past: Some(ALARMS), patient: Some(patient) }).await?;
    let trend = translated(serde_json::from_value(trend).map_err(exit::failed)?, language);
    let alarms: Vec<AlarmView> = serde_json::from_value(alarms).map_err(exit::failed)?;
    let drawn = spawn_blocking(move || draw(&trend, &alarms, since..until, (width, height), light, language));
    let drawn = drawn.await.map_err(|error| error.to_string()).flatten();
    let drawn = drawn.map_err(|error| exit::failed(format!("the chart cannot be drawn: {error}")))?;
    Ok(([(CONTENT_TYPE, "image/svg+xml")], drawn).into_response())
}
