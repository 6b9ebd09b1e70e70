//! Serves a patient's printable invitation.

use std::sync::Arc;

use axum::{
    extract::{Query, State},
    response::Html,
};
use gateway_api::Api;
use gateway_model::{
    errors::usage,
    request::Request,
    view::{OfferView, Status},
};
use gateway_reports::{
    handover::Style,
    invitation::{line, sheet},
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::request::{Refusal, Visitor};

/// Whose. The code is in no address: a browser would remember it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Wanted {
    patient: String,
}

/// The sheet for the newest code of a patient's computer.
pub(crate) async fn invitation(
    State(api): State<Arc<Api>>,
    mut visitor: Visitor,
    Query(Wanted { patient }): Query<Wanted>,
) -> Result<Html<String>, Refusal> {
    let (session, source) = (&mut visitor.session, visitor.ends.source);
    let offers =
        api.carry_out_for(Request::Offers { patient: Some(patient.clone()) }, session, source).await?;
    let status = api.carry_out_for(Request::Status {}, session, source).await?;
    let (offers, status): (Vec<OfferView>, Status) =
        serde_json::from_value(json!([offers, status])).map_err(usage)?;
    let offer = offers.iter().rfind(|offer| offer.kind == "patient");
    let offer =
        offer.ok_or_else(|| usage("no code is open for this patient's computer; invite them again"))?;
    // A technician pairs also those whose names are not for them.
    let person = api.carry_out_for(Request::Person { patient }, session, source).await.unwrap_or_default();
    let name = person.get("name").and_then(Value::as_str).unwrap_or(&offer.patient);
    Ok(Html(sheet(name, &status, offer, &line(&status, offer)?, Style::Linked)))
}
