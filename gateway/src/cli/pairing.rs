//! `gateway pair`: creates pairing codes, prints the command to run on the client, and reads a wearable's Wi-Fi
//! credentials.

use std::io::{self, IsTerminal, Write};

use gateway_console::{
    client::Client,
    pairing::{local_only_warning, pairing_line},
};
use gateway_model::{
    exit,
    request::Request,
    text::SAME_BODY,
    view::{OfferView, PersonView, Status},
};
use host::{exit::ExitError, file};
use protocol::{
    id::PatientId,
    pairing::{code::PairingCode, network::NetworkCredentials},
};
use zeroize::Zeroizing;

use super::{
    CommonArgs,
    ask::{PatientNames, people},
    line, notice,
};

pub(super) async fn pair(
    common: &CommonArgs,
    wearable: bool,
    patient: PatientId,
    replace: bool,
    code: Option<PairingCode>,
    network: Option<NetworkCredentials>,
    count: u16,
) -> Result<(), ExitError> {
    let mut client: Client = common.connect().await?;
    let status: Status = client.ask(&Request::Status {}).await?;
    let kind = if wearable { "wearable" } else { "patient" };
    let reached = if wearable { &status.wearables_address } else { &status.patients_address };
    if reached.is_none() && !common.json {
        // Warn on standard error, so that scripts can still read the code from standard output.
        notice(local_only_warning(&status.doctor));
    }
    let shown_here = code.is_none();
    let request = Request::Pair {
        kind: kind.into(),
        patient: patient.to_string(),
        replace,
        code: code.map(|code| code.to_string()),
        network: network.map(|network| (network.ssid().to_owned(), network.expose().to_owned())),
        valid_ms: None,
    };
    let people = people(common).await.unwrap_or_default();
    let called = PatientNames::of_people(&people);
    if wearable && !common.json {
        warn_of_other_wearables(&people, patient.as_str(), None);
    }
    for _ in 0..count {
        let offer: OfferView = client.ask(&request).await?;
        if common.json {
            super::json(&offer)?;
        } else if shown_here {
            line(&format!("code {}   good for 10 minutes and 3 tries", offer.code))?;
            line(&format!("type on the {kind}'s machine:  {}", pairing_line(&status, &offer)))?;
        } else {
            let wearer = called.of(&offer.patient);
            line(&format!("the wearable with code {} may pair for {wearer} now", offer.code))?;
        }
    }
    Ok(())
}

/// Warns if the patient already has a wearable other than `own`, because a mistyped id would mix two people's vitals.
pub(super) fn warn_of_other_wearables(people: &[PersonView], patient: &str, own: Option<&str>) {
    let Some(person) = people.iter().find(|person| person.id.eq_ignore_ascii_case(patient)) else { return };
    let others: Vec<&str> =
        person.wearables.iter().map(String::as_str).filter(|name| Some(*name) != own).collect();
    if !others.is_empty() {
        let wearer = PatientNames::of_people(people).of(&person.id);
        notice(format!("{wearer} wears {} already. {SAME_BODY}", others.join(" and ")));
    }
}

/// Reads a Wi-Fi passphrase from standard input, because other users can see command lines. An open network must be
/// requested explicitly, so that an empty input cannot select unencrypted Wi-Fi by accident.
pub(super) fn network(ssid: String, is_open: bool) -> Result<NetworkCredentials, ExitError> {
    if is_open {
        return NetworkCredentials::new(ssid, Zeroizing::default()).map_err(exit::usage);
    }
    let input = io::stdin();
    if input.is_terminal() {
        write!(io::stderr(), "passphrase of {ssid} (it shows as you type): ").ok();
    }
    let read = file::read_line(&mut input.lock());
    let read = read.map_err(|error| exit::usage(format!("no passphrase on standard input: {error}")));
    let typed = Zeroizing::new(read?);
    if typed.is_empty() {
        return Err(exit::usage(format!(
            "expected the passphrase of {ssid} on standard input, but the first line is empty; if the \
             network has none, add --open-network"
        )));
    }
    NetworkCredentials::new(ssid, typed).map_err(exit::usage)
}
