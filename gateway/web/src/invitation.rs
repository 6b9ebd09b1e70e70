//! Serves a patient's printable invitation.

use axum::{extract::Query, response::Html};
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
    mut visitor: Visitor,
    Query(Wanted { patient }): Query<Wanted>,
) -> Result<Html<String>, Refusal> {
    let offers = visitor.execute(Request::Offers { patient: Some(patient.clone()) }).await?;
    let status = visitor.execute(Request::Status {}).await?;
    let (offers, status): (Vec<OfferView>, Status) =
        serde_json::from_value(json!([offers, status])).map_err(usage)?;
    let offer = offers.iter().rfind(|offer| offer.kind == "patient");
    let offer =
        offer.ok_or_else(|| usage("no code is open for this patient's computer; invite them again"))?;
    // A technician pairs also those whose names are not for them.
    let person = visitor.execute(Request::Person { patient }).await.unwrap_or_default();
    let name = person.get("name").and_then(Value::as_str).unwrap_or(&offer.patient);
    Ok(Html(sheet(name, &status, offer, &line(&status, offer)?, Style::Linked)))
}
