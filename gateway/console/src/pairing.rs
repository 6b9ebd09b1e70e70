//! What somebody has to type on the other machine once there is a code: for the screen and for verbs.

use gateway_model::view::{OfferView, Status};

/// What to know before a code goes to another machine.
pub fn only_here(doctor: &str) -> String {
    format!("This works on this machine only. To let others in, type once: gateway --id {doctor} --lan")
}

/// The shortest line that does it, for a screen.
pub(crate) fn short_line(status: &Status, offer: &OfferView) -> String {
    if offer.kind != "patient" {
        return pairing_line(status, offer);
    }
    let reached = status.patients_address.as_ref().unwrap_or(&status.patients_listen);
    let gateway = if reached == "127.0.0.1:7300" { String::new() } else { format!(" --gateway {reached}") };
    format!("patient{gateway} --pair {}", offer.code)
}

/// The exact line to type on the client's machine.
pub fn pairing_line(status: &Status, offer: &OfferView) -> String {
    let address = |listen: &str, default: &str| {
        if listen == default { String::new() } else { format!(" --gateway {listen}") }
    };
    if offer.kind == "patient" {
        let reached = status.patients_address.as_ref().unwrap_or(&status.patients_listen);
        let gateway = address(reached, "127.0.0.1:7300");
        format!("patient --id {} --doctor_id {}{gateway} --pair {}", offer.patient, status.doctor, offer.code)
    } else {
        let reached = status.wearables_address.as_ref().unwrap_or(&status.wearables_listen);
        let gateway = address(reached, "127.0.0.1:7301");
        format!("wearable{gateway} --pair {}", offer.code)
    }
}
