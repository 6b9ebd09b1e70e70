//! The verb that invites somebody at home: a code that works for longer, and all that they need to know, on a sheet if wanted.

use std::{
    fs::{self, OpenOptions},
    io::{ErrorKind, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
    time::Duration,
};

use host::{
    exit::{Exit, Stop},
    invitation::Invitation,
};
use protocol::id::PatientId;
use serde::Serialize;

use super::{Common, ask::Called, json, line};
use crate::{
    control::Request,
    ward::view::{ClinicView, OfferView, Status},
    when,
};

/// What is said of an invitation.
#[derive(Debug, Serialize)]
struct Invited {
    patient: String,
    code: String,
    address: String,
    /// All that the patient's program needs, in one line.
    invitation: String,
    expires: String,
}

pub(super) async fn invite(
    common: &Common,
    patient: PatientId,
    replace: bool,
    valid: Duration,
    sheet: Option<&Path>,
) -> Result<(), Stop> {
    let mut client = common.connect().await?;
    let status: Status = client.ask(&Request::Status {}).await?;
    let address = status.patients_address.clone().ok_or_else(|| {
        let said = format!(
            "no other computer can reach this gateway: it listens for this machine alone. Type once: gateway --id {} --lan. \
             For a program on this machine: gateway pair {patient}",
            status.doctor
        );
        Stop::new(Exit::Failed, said).coded("not_reachable")
    })?;
    // Whoever reads the sheet can use the code.
    let open = |sheet: &Path| {
        let opened = OpenOptions::new().write(true).create_new(true).mode(0o600).open(sheet);
        opened.map_err(|error| {
            let why = match error.kind() {
                ErrorKind::AlreadyExists => {
                    "is there already, perhaps with another patient's code; choose another name".into()
                }
                _ => format!("cannot be written: {error}"),
            };
            Stop::new(Exit::Failed, format!("{} {why}. Nothing was done", sheet.display()))
        })
    };
    let file = sheet.map(open).transpose()?;
    let offered: Result<OfferView, Stop> = client
        .ask(&Request::Pair {
            kind: "patient".into(),
            patient: patient.to_string(),
            replace,
            code: None,
            network: None,
            valid_ms: Some(u64::try_from(valid.as_millis()).unwrap_or(u64::MAX)),
        })
        .await;
    if let (Err(_), Some(sheet)) = (&offered, sheet) {
        // It was made a moment ago, and would be in the way of the next try.
        fs::remove_file(sheet).ok();
    }
    let offer = offered?;
    let wrong = |error: &dyn std::fmt::Display| Stop::new(Exit::Failed, error.to_string());
    let doctor = status.doctor.parse().map_err(|error| wrong(&error))?;
    let code = offer.code.parse().map_err(|error| wrong(&error))?;
    let invitation = Invitation { place: Some((doctor, address.clone())), code }.to_string();
    let name = Called::ask(common).await.of(&offer.patient);
    let until = when::exactly(&offer.expires);
    if let Some(mut file) = file {
        let page = page(&name, &status.clinic, &status.doctor, &offer.code, &invitation, &until);
        file.write_all(page.as_bytes()).map_err(|error| {
            let said = format!("the code is {}, but the sheet cannot be written: {error}", offer.code);
            Stop::new(Exit::InPart, said)
        })?;
    }
    if common.json {
        let invited =
            Invited { patient: offer.patient, code: offer.code, address, invitation, expires: offer.expires };
        return json(&invited);
    }
    let where_ = sheet.map_or_else(String::new, |sheet| format!("\n\nTo print it: {}", sheet.display()));
    line(&format!(
        "Invitation for {name}, until {until} and for 3 tries:\n\n    {}\n\n\
         They start the program patient and type this code. If it does not find the clinic, they type:\n  \
         patient --invite \"{invitation}\"{where_}",
        offer.code
    ))
}

/// A sheet to print. What people have typed stays text in it.
fn page(name: &str, clinic: &ClinicView, doctor: &str, code: &str, invitation: &str, until: &str) -> String {
    let title = clinic.name.as_deref().map_or_else(|| format!("The clinic of {doctor}"), escaped);
    let phone = clinic.phone.as_deref().map_or_else(String::new, |phone| {
        format!("<p>If anything does not work, call us: <b class=\"large\">{}</b></p>\n", escaped(phone))
    });
    format!(
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>Invitation for {name}</title>\n\
         <style>\nbody {{ font: 18pt/1.5 sans-serif; max-width: 40em; margin: 2em auto; padding: 0 1em }}\n\
         .large {{ font-size: 150%; white-space: nowrap }}\n\
         .code {{ font: bold 48pt monospace; letter-spacing: .05em; margin: .5em 0; white-space: nowrap }}\n\
         code {{ font-size: 80%; overflow-wrap: anywhere }}\n</style>\n</head>\n<body>\n\
         <h1>{title}</h1>\n<p>For <b>{name}</b></p>\n\
         <p>With this code your computer gets messages and emergencies from us:</p>\n<p class=\"code\">{code}</p>\n\
         <ol>\n<li>Start the program <b>patient</b> on your computer. If it is not there, ask us: you get it from us.</li>\n<li>Type the code.</li>\n</ol>\n\
         <p>The code works until {until}, for one computer.</p>\n{phone}\
         <p>If the program does not find us, start it with this line:</p>\n\
         <p><code>patient --invite &quot;{invitation}&quot;</code></p>\n</body>\n</html>\n",
        name = escaped(name),
    )
}

/// A text as it stands in a page.
fn escaped(text: &str) -> String {
    text.chars().fold(String::new(), |mut page, character| {
        match character {
            '&' => page.push_str("&amp;"),
            '<' => page.push_str("&lt;"),
            '>' => page.push_str("&gt;"),
            '"' => page.push_str("&quot;"),
            _ => page.push(character),
        }
        page
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_people_typed_stays_text_on_the_sheet_and_the_patients_program_finds_its_invitation() {
        let clinic = ClinicView { name: Some("<script>North".into()), phone: Some("030 & 1".into()) };
        let invitation = "D001@192.0.2.7:7300 ABC-DEF-GH2";
        let page = page("<b>\"Ann\"", &clinic, "D001", "ABC-DEF-GH2", invitation, "tomorrow");
        for text in ["&lt;script&gt;North", "030 &amp; 1", "&lt;b&gt;&quot;Ann&quot;"] {
            assert!(page.contains(text), "{text} is not in {page}");
        }
        assert!(!page.contains("<script") && !page.contains("<b>\""));
        assert_eq!(page.parse::<Invitation>().unwrap().to_string(), invitation);
    }
}
