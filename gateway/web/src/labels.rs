//! Serves the printable label sheet for devices.

use axum::{extract::Query, response::Html};
use gateway_model::{
    errors::usage,
    request::Request,
    view::{DeviceView, PersonView, WearableView},
};
use gateway_reports::{handover::Style, labels::sheet};
use serde::Deserialize;
use serde_json::json;

use crate::request::{HttpError, WebCaller};

/// The devices' ids, separated by commas. Without them, every assigned wearable gets a label.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LabelQuery {
    devices: Option<String>,
}

pub(crate) async fn labels(
    mut visitor: WebCaller,
    Query(wanted): Query<LabelQuery>,
) -> Result<Html<String>, HttpError> {
    let lists = json!([
        visitor.execute(Request::Devices {}).await?,
        visitor.execute(Request::Wearables {}).await?,
        visitor.execute(Request::People { all: false }).await?,
    ]);
    let (devices, wearables, people): (Vec<DeviceView>, Vec<WearableView>, Vec<PersonView>) =
        serde_json::from_value(lists).map_err(usage)?;
    let is_wanted = |device: &&DeviceView| match &wanted.devices {
        Some(ids) => ids.split(',').any(|id| !id.is_empty() && id == device.id),
        None => wearables.iter().any(|worn| worn.id == device.id),
    };
    let simulated: Vec<_> = wearables.iter().filter(|one| one.simulated).map(|one| one.id.clone()).collect();
    Ok(Html(sheet(&Vec::from_iter(devices.iter().filter(is_wanted)), &simulated, &people, Style::Linked)))
}
