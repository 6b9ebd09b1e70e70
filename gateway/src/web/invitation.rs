//! The sheet that a patient takes home: a code, and all that they need to know. `gateway invite` writes the same.

use std::sync::Arc;

use axum::{
    extract::{Query, State},
    response::Html,
};
use host::{
    exit::{Exit, Stop},
    invitation::Invitation,
};
use maud::{DOCTYPE, html};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    ask::{Refusal, Visitor, wrong},
    handover::Style,
};
use crate::{
    api::{Api, Request},
    ward::view::{OfferView, Status},
    when,
};

/// In the place of a telephone number that the gateway does not know.
const TO_FILL_IN: &str = "____________________";

/// Where a computer elsewhere finds the gateway.
pub(crate) fn address<'a>(status: &'a Status, patient: &str) -> Result<&'a str, Stop> {
    status.patients_address.as_deref().ok_or_else(|| {
        let said = format!(
            "no other computer can reach this gateway: it listens for this machine alone. Type once: gateway --id {} --lan. \
             For a program on this machine: gateway pair {patient}",
            status.doctor
        );
        Stop::new(Exit::Failed, said).coded("not_reachable")
    })
}

/// All that the patient's program needs, in one line.
pub(crate) fn line(status: &Status, offer: &OfferView) -> Result<String, Stop> {
    let broken = |error: &dyn std::fmt::Display| Stop::new(Exit::Failed, error.to_string());
    let doctor = status.doctor.parse().map_err(|error| broken(&error))?;
    let code = offer.code.parse().map_err(|error| broken(&error))?;
    Ok(Invitation { place: Some((doctor, address(status, &offer.patient)?.to_owned())), code }.to_string())
}

pub(crate) fn sheet(name: &str, status: &Status, offer: &OfferView, line: &str, style: Style) -> String {
    let Status { clinic, doctor, .. } = status;
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width";
                title { "Invitation for " (name) }
                (style.of_paper())
            }
            body class="invitation" {
                main {
                    h1 { @match &clinic.name { Some(name) => (name), None => { "The clinic of " (doctor) } } }
                    p { "For " b { (name) } }
                    p { "This is how your computer gets messages and emergencies from us:" }
                    ol {
                        li {
                            "Open a terminal window, type this line, and press Enter:"
                            p { code { "patient --invite \"" (line) "\"" } }
                            "If the program " b { "patient" } " is not there, you get it from us."
                        }
                        li { "Leave the window open. Next time, " b { "patient" } " is all that you type." }
                    }
                    p { "While you are at the clinic, it is enough to start " b { "patient" } " and type this code:" }
                    p class="code" { (offer.code) }
                    p { "Both work until " (when::exactly(&offer.expires)) ", for one computer and " (offer.tries_left) " tries." }
                    p { "If anything does not work, call us: " b class="large" { (clinic.phone.as_deref().unwrap_or(TO_FILL_IN)) } }
                }
            }
        }
    };
    page.into_string()
}

/// Whose. The code is in no address: a browser would remember it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Wanted {
    patient: String,
}

/// The sheet for the newest code of a patient's computer.
pub(super) async fn invitation(
    State(api): State<Arc<Api>>,
    mut visitor: Visitor,
    Query(Wanted { patient }): Query<Wanted>,
) -> Result<Html<String>, Refusal> {
    let (session, source) = (&mut visitor.session, visitor.ends.source);
    let offers =
        api.carry_out_for(Request::Offers { patient: Some(patient.clone()) }, session, source).await?;
    let status = api.carry_out_for(Request::Status {}, session, source).await?;
    let (offers, status): (Vec<OfferView>, Status) =
        serde_json::from_value(json!([offers, status])).map_err(|error| wrong(&error))?;
    let offer = offers.iter().rfind(|offer| offer.kind == "patient");
    let offer =
        offer.ok_or_else(|| wrong(&"no code is open for this patient's computer; invite them again"))?;
    // A technician pairs also those whose names are not for them.
    let person = api.carry_out_for(Request::Person { patient }, session, source).await.unwrap_or_default();
    let name = person.get("name").and_then(Value::as_str).unwrap_or(&offer.patient);
    Ok(Html(sheet(name, &status, offer, &line(&status, offer)?, Style::Linked)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{console::fixtures, ward::view::ClinicView};

    #[test]
    fn what_people_typed_stays_text_on_the_sheet_and_the_patients_program_finds_its_invitation() {
        let clinic = ClinicView { name: Some("<script>North".into()), phone: Some("030 & 1".into()) };
        let status = Status { clinic, patients_address: Some("192.0.2.7:7300".into()), ..fixtures::status() };
        let offer = OfferView {
            code: "ABC-DEF-GH2".into(),
            kind: "patient".into(),
            patient: "P001".into(),
            expires: "2026-12-21T12:10:00.000Z".into(),
            tries_left: 3,
        };
        let page = sheet("<b>\"Ann\"", &status, &offer, &line(&status, &offer).unwrap(), Style::Within);
        for text in ["&lt;script&gt;North", "030 &amp; 1", "&lt;b&gt;&quot;Ann&quot;"] {
            assert!(page.contains(text), "{text} is not in {page}");
        }
        assert!(!page.contains("<script") && !page.contains("<b>\""));
        assert_eq!(page.parse::<Invitation>().unwrap().to_string(), "D001@192.0.2.7:7300 ABC-DEF-GH2");
    }
}
