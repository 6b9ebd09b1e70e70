//! Builds the command that pairs a client, for display in the console and the CLI.

use gateway_model::view::{OfferView, Status};

/// The warning that the gateway accepts only local connections, with the command that enables network access.
pub fn local_only_warning(doctor: &str) -> String {
    format!(
        "Pairing works on this machine only. To allow network access, run once: gateway --id {doctor} --lan"
    )
}

/// The shortest pairing command, for display in the console.
pub(crate) fn short_line(status: &Status, offer: &OfferView) -> String {
    let program = if offer.kind == "patient" { "patient" } else { "wearable" };
    format!("{program}{}", flags(status, offer))
}

/// The full pairing command to run on the client's machine.
pub fn pairing_line(status: &Status, offer: &OfferView) -> String {
    if offer.kind != "patient" {
        return short_line(status, offer);
    }
    format!("patient --id {} --doctor_id {}{}", offer.patient, status.doctor, flags(status, offer))
}

/// The flags for the code and, unless it is the default, the gateway's address.
fn flags(status: &Status, offer: &OfferView) -> String {
    let (address, default) = match offer.kind.as_str() {
        "patient" => (status.patients_address.as_ref().unwrap_or(&status.patients_listen), "127.0.0.1:7300"),
        _ => (status.wearables_address.as_ref().unwrap_or(&status.wearables_listen), "127.0.0.1:7301"),
    };
    let gateway = if address == default { String::new() } else { format!(" --gateway {address}") };
    format!("{gateway} --pair {}", offer.code)
}
