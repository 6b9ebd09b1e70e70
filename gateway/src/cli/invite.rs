//! `gateway invite`: creates a long-lived pairing code for a patient at home, with instructions and an optional
//! printable sheet.

use std::{
    fs::{self, OpenOptions},
    io::{ErrorKind, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
    time::Duration,
};

use gateway_model::{
    exit,
    request::Request,
    time,
    time::millis,
    view::{OfferView, Status},
};
use gateway_reports::{handover::Style, invitation};
use host::exit::ExitError;
use protocol::id::PatientId;
use serde::Serialize;

use super::{CommonArgs, ask::PatientNames, json, line, print::or_empty};

/// The `--json` output of `gateway invite`.
#[derive(Debug, Serialize)]
struct InviteOutput {
    patient: String,
    code: String,
    address: String,
    /// The one-line invitation to pass to `patient --invite`.
    invitation: String,
    expires: String,
    /// The link that opens the phone app with this code; absent without a portal.
    #[serde(skip_serializing_if = "Option::is_none")]
    url: Option<String>,
}

pub(super) async fn invite(
    common: &CommonArgs,
    patient: PatientId,
    (replace, restore): (bool, bool),
    valid: Duration,
    sheet: Option<&Path>,
) -> Result<(), ExitError> {
    let mut client = common.connect().await?;
    let status: Status = client.ask(&Request::Status {}).await?;
    let address = invitation::address(&status, patient.as_str())?.to_owned();
    // Create the sheet as a private file, because anyone who reads it can use the pairing code.
    let open = |sheet: &Path| {
        let opened = OpenOptions::new().write(true).create_new(true).mode(0o600).open(sheet);
        opened.map_err(|error| {
            let why = match error.kind() {
                ErrorKind::AlreadyExists => {
                    "already exists, perhaps with another patient's code; choose another name".into()
                }
                _ => format!("cannot be written: {error}"),
            };
            exit::failed(format!("{} {why}. Nothing was done", sheet.display()))
        })
    };
    let file = sheet.map(open).transpose()?;
    let (kind, patient, valid_ms) = ("patient".into(), patient.to_string(), Some(millis(valid)));
    let request = Request::Pair { kind, patient, replace, code: None, network: None, valid_ms };
    let mut offered = client.ask::<OfferView>(&request).await;
    if restore && let Ok(OfferView { patient, code, .. }) = &offered {
        let request = Request::RestoreConversation { patient: patient.clone(), code: code.clone() };
        if let Err(error) = client.ask::<bool>(&request).await {
            // If this fails too, the code expires without having been shown.
            client.ask::<bool>(&Request::CancelOffer { code: code.clone() }).await.ok();
            offered = Err(error);
        }
    }
    if let (Err(_), Some(sheet)) = (&offered, sheet) {
        // Remove the empty sheet that was just created, or it would block a retry.
        fs::remove_file(sheet).ok();
    }
    let offer = offered?;
    let invitation = invitation::line(&status, &offer)?;
    let url = status.invitation_url(&offer);
    let name = PatientNames::fetch(common).await.of(&offer.patient);
    let until = time::exactly(&offer.expires);
    if let Some(mut file) = file {
        let page = invitation::sheet(&name, &status, &offer, &invitation, Style::Within);
        file.write_all(page.as_bytes()).map_err(|error| {
            exit::partial(format!("the code is {}, but the sheet cannot be written: {error}", offer.code))
        })?;
    }
    if common.json {
        let OfferView { patient, code, expires, .. } = offer;
        return json(&InviteOutput { patient, code, address, invitation, expires, url });
    }
    let where_ = or_empty(sheet, |sheet| format!("\n\nTo print it: {}", sheet.display()));
    let restored = "\n\nThe phone that uses this code will receive the earlier messages. Confirm the patient's identity before you hand it over.";
    let restored = if restore { restored } else { "" };
    let no_phone = "\n\nGIVE THE PATIENT THE CLINIC'S TELEPHONE NUMBER, and write it on the sheet: the patient app has none. To set it: gateway clinic --phone NUMBER";
    let no_phone = if status.clinic.phone.is_none() { no_phone } else { "" };
    let phone = or_empty(url, |url| {
        format!(
            "On a phone, the patient scans this or opens {url}\n\n{}\n",
            provision::qr::printed(&url).unwrap_or_default()
        )
    });
    line(&format!(
        "Invitation for {name}, valid until {until} and for 3 tries:\n\n    {}\n\n{phone}\
         At the clinic the patient starts the app (`patient`) and types this code. At home they type:\n  \
         patient --invite \"{invitation}\"{where_}{restored}{no_phone}",
        offer.code
    ))
}
