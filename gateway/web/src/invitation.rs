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

use crate::request::{HttpError, WebCaller};

/// Query parameters for an invitation. The pairing code stays out of the URL, and so out of the browser's history.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct InvitationQuery {
    patient: String,
}

/// Renders the printable invitation for a patient's newest app pairing code.
pub(crate) async fn invitation(
    mut visitor: WebCaller,
    Query(InvitationQuery { patient }): Query<InvitationQuery>,
) -> Result<Html<String>, HttpError> {
    let offers = visitor.execute(Request::Offers { patient: Some(patient.clone()) }).await?;
    let status = visitor.execute(Request::Status {}).await?;
    let (offers, status): (Vec<OfferView>, Status) =
        serde_json::from_value(json!([offers, status])).map_err(usage)?;
    let offer = offers.iter().rfind(|offer| offer.kind == "patient");
    let offer = offer
        .ok_or_else(|| usage("this patient has no active pairing code for the app; invite them again"))?;
    // Fall back to the id: a technician may pair patients whose names they cannot see.
    let person = visitor.execute(Request::Person { patient }).await.unwrap_or_default();
    let name = person.get("name").and_then(Value::as_str).unwrap_or(&offer.patient);
    Ok(Html(sheet(name, &status, offer, &line(&status, offer)?, Style::Linked)))
}
