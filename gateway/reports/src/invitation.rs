//! The printed invitation that a patient takes home, with a pairing code and instructions. Also used by
//! `gateway invite`.

use gateway_model::{
    errors::ErrorCode,
    exit, time,
    view::{OfferView, Status},
};
use host::{exit::ExitError, invitation::Invitation};
use maud::{DOCTYPE, Markup, html};
use provision::qr::Qr;

use crate::handover::Style;

/// Blank line printed when the clinic's telephone number is not configured.
const TO_FILL_IN: &str = "____________________";

/// Returns the address at which remote patient clients reach the gateway.
///
/// # Errors
/// If the gateway's address is unusable.
pub fn address<'a>(status: &'a Status, patient: &str) -> Result<&'a str, ExitError> {
    // With a portal, an invitation is useful even if the terminal program only works on this machine.
    let local = status.portal.as_ref().map(|_| status.patients_listen.as_str());
    status.patients_address.as_deref().or(local).ok_or_else(|| {
        let message = format!(
            "no other computer can reach this gateway: it accepts only local connections. Run once: gateway --id {} --lan. \
             For a patient app on this machine: gateway pair {patient}",
            status.doctor
        );
        ErrorCode::NotReachable.error(message)
    })
}

/// Builds the one-line invitation for the patient client: doctor id, address and pairing code.
///
/// # Errors
/// If the offer cannot be written as an invitation.
pub fn line(status: &Status, offer: &OfferView) -> Result<String, ExitError> {
    let doctor = status.doctor.parse().map_err(exit::failed)?;
    let code = offer.code.parse().map_err(exit::failed)?;
    Ok(Invitation { place: Some((doctor, address(status, &offer.patient)?.to_owned())), code }.to_string())
}

fn phone_steps(portal: &str, url: &str, code: &str) -> Markup {
    html! {
        p { "To get messages and emergency alerts from us on your phone:" }
        ol {
            li { "Point your phone's camera at this square, and tap the link that appears." }
            li { "Follow the steps on the screen." }
        }
        @if let Some(qr) = Qr::for_paper(url) {
            svg class="qr" role="img" aria-label="QR code of the invitation" viewBox={ "0 0 " (qr.side()) " " (qr.side()) } shape-rendering="crispEdges" {
                rect width="100%" height="100%" fill="#fff" {}
                path d=(qr.svg_path()) fill="#000" {}
            }
        }
        p { "Or open " code { (portal) } " in the phone's browser. If the app asks for a code, type:" }
        p class="code" { (code) }
    }
}

fn computer_steps(line: &str, code: &str) -> Markup {
    html! {
        p { "To get messages and emergency alerts from us on your computer:" }
        ol {
            li {
                "Open a terminal window, type this line, and press Enter:"
                p { code { "patient --invite \"" (line) "\"" } }
                "If the program " b { "patient" } " is not installed, ask us for it."
            }
            li { "Leave the window open. Next time, " b { "patient" } " is all you need to type." }
        }
        p { "While you are at the clinic, you can simply start " b { "patient" } " and type this code:" }
        p class="code" { (code) }
    }
}

pub fn sheet(name: &str, status: &Status, offer: &OfferView, line: &str, style: Style) -> String {
    let Status { clinic, doctor, .. } = status;
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            (style.head(&format!("Invitation for {name}")))
            body class="invitation" {
                main {
                    h1 { @match &clinic.name { Some(name) => (name), None => { "The clinic of " (doctor) } } }
                    p { "For " b { (name) } }
                    @if let Some((portal, url)) = status.portal.as_ref().zip(status.invitation_url(offer)) {
                        (phone_steps(portal, &url, &offer.code))
                        @if status.patients_address.is_some() {
                            p { small { "On a computer with our program instead: " code { "patient --invite \"" (line) "\"" } } }
                        }
                    } @else {
                        (computer_steps(line, &offer.code))
                    }
                    p { "This invitation is valid until " (time::exactly(&offer.expires)) ", for one device and " (offer.tries_left) " tries." }
                    p { "If anything does not work, call us: " b class="large" { (clinic.phone.as_deref().unwrap_or(TO_FILL_IN)) } }
                }
            }
        }
    };
    page.into_string()
}

#[cfg(test)]
mod tests {
    use gateway_model::{fixtures, view::ClinicView};

    use super::*;

    #[test]
    fn invitation_sheet_escapes_input_and_stays_parseable() {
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
