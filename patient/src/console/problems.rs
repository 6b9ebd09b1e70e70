//! Explains in everyday language why messages are not arriving and whom to call. Technical details and clinic commands
//! appear only on the details page (`d`).

use host::exit::strip_os_error_codes;
use protocol::{
    error::Refusal,
    message::DisconnectReason,
    time::{Now, Readable},
};

use super::{
    formatting::span,
    state::{ConnectionState, Screen},
};
use crate::{
    agent::StopReason,
    audit::{
        Verdict,
        formatting::{RESTORED, audit_warning},
    },
    wording::{self, moment, sentence},
};

/// Returns the clinic's display name, falling back to its doctor ID.
pub(super) fn clinic(screen: &Screen) -> String {
    match (&*screen.names.clinic, &*screen.doctor) {
        ("", "") => "Your clinic".to_owned(),
        ("", doctor) => format!("Clinic {doctor}"),
        (clinic, _) => clinic.to_owned(),
    }
}

/// Returns the advice to call the clinic, with its name and telephone number if known.
pub(super) fn call_advice(screen: &Screen) -> String {
    match (&*screen.names.clinic, &*screen.names.phone) {
        ("", "") => "call your clinic".to_owned(),
        ("", phone) => format!("call your clinic: {phone}"),
        (clinic, "") => format!("call {clinic}"),
        (clinic, phone) => format!("call {clinic}: {phone}"),
    }
}

/// Returns the monitoring-lost headline for large letters, and a fallback for when the telephone number does not fit.
pub(super) fn unmonitored_headline(screen: &Screen) -> [String; 2] {
    let phone = Some(&*screen.names.phone).filter(|phone| !phone.is_empty());
    [format!("Monitoring lost. Call\n{}", phone.unwrap_or("your clinic")), "Monitoring lost.".to_owned()]
}

/// Explains why messages are not arriving and what to do. Returns `None` if there is no problem.
pub(super) fn connection_problem(screen: &Screen, now: Now) -> Option<String> {
    let since = moment(screen.since, now.wall);
    let call = call_advice(screen);
    let text = match &screen.standing {
        ConnectionState::Connecting | ConnectionState::Connected | ConnectionState::Asking { .. } => {
            return None;
        }
        // A client revoked while it was not running shows the same message as one revoked during a session.
        ConnectionState::Waiting { refusal: Some(Refusal::NotPaired), .. } => {
            stop_message(StopReason::Revoked, &since, &call)
        }
        ConnectionState::Waiting { reason, refusal, retry_at } => {
            let left = retry_at.map(|at| at.since(now.mono)).filter(|left| left.as_secs() > 0);
            let again = left.map_or_else(
                || "Trying again now.".to_owned(),
                |left| format!("Trying again in {}.", span(left)),
            );
            if screen.patient.is_none() {
                // Before pairing, show the technical reason, because only the user can check whether the address is
                // right.
                format!(
                    "Your clinic was not reached. {} {again} If you have a printed invitation, close this \
                     app and type the command shown on it.",
                    strip_os_error_codes(reason)
                )
            } else if screen.is_unmonitored(now) {
                format!(
                    "YOUR CLINIC MAY NOT BE MONITORING YOU: no connection since {since}, so no messages or \
                     emergency alerts arrive. Please {call}; do so at once if you feel unwell. {again}"
                )
            } else {
                let why = refusal.as_ref().map(|refusal| refusal_message(refusal) + " ").unwrap_or_default();
                format!(
                    "NO CONNECTION to your clinic since {since}: no messages or emergency alerts. {why}{again} If this lasts, {call}."
                )
            }
        }
        ConnectionState::Out { reason } => {
            let by_patient = reason.starts_with(&DisconnectReason::EndedByPatient.to_string());
            let why = if by_patient { "you paused them" } else { "your clinic ended the connection" };
            format!("NO MESSAGES or emergency alerts since {since}: {why}. Press r to get them again.")
        }
        ConnectionState::Stopped { message, end: StopReason::Misused } => {
            format!(
                "NO MESSAGES or emergency alerts can arrive. {}",
                sentence(&strip_os_error_codes(message))
            )
        }
        ConnectionState::Stopped { end, .. } => stop_message(*end, &since, &call),
    };
    Some(screen.with_clinic_name(&text))
}

/// Returns warnings about problems other than a lost connection, such as storage or audit failures.
pub(super) fn active_warnings(screen: &Screen) -> impl Iterator<Item = String> {
    let refused = screen.refused.as_ref().map(|refusal| {
        format!("{} Until this is fixed, only emergency alerts reach you.", refusal_message(refusal))
    });
    let keeps_nothing = "This computer cannot save messages: they are shown, but your clinic cannot see that \
        you have read them. Please have its disk checked.";
    let held: Vec<_> =
        screen.left_out.iter().chain(&screen.talk.fault).chain(&screen.talk.losses).cloned().collect();
    refused
        .into_iter()
        .chain((!screen.stores).then(|| keeps_nothing.to_owned()))
        .chain(held)
        .chain(audit_warning(screen.audit, screen.is_revoked()).map(|text| screen.with_clinic_name(text)))
}

/// Returns an informational notice that needs no action and must not displace other content.
pub(super) fn info_notice(screen: &Screen) -> Option<String> {
    (screen.audit == Verdict::Restored && !screen.is_revoked()).then(|| screen.with_clinic_name(RESTORED))
}

fn stop_message(end: StopReason, since: &str, call: &str) -> String {
    match end {
        StopReason::Revoked => format!(
            "Your clinic no longer monitors you through this computer: it gets no messages or emergency \
             alerts, and calls for help do not go through. If you need help, or this is a mistake, {call}."
        ),
        StopReason::RunsAlready => {
            "This app is already open in another window, and messages arrive there. You can close this \
             window. If you close the other one, messages arrive here."
                .to_owned()
        }
        StopReason::Displaced => format!(
            "Since {since}, your messages and emergency alerts have gone to another computer instead of this \
             one. If that is a mistake, {call}."
        ),
        StopReason::Stranger => format!(
            "NO MESSAGES or emergency alerts since {since}: the computer that answered is not your clinic's. \
             No data was sent to it. Please {call}."
        ),
        StopReason::Unreadable | StopReason::Misused => format!(
            "NO MESSAGES or emergency alerts can arrive: this app cannot use its saved data. Please {call}."
        ),
    }
}

/// Explains a gateway refusal in everyday language, with what the patient can do.
pub(super) fn refusal_message(refusal: &Refusal) -> String {
    match refusal {
        Refusal::Clock { client, gateway, .. } => format!(
            "The clocks of this computer and of your clinic differ by {}. If this computer shows the wrong time, please correct it.",
            Readable(client.abs_diff(*gateway))
        ),
        Refusal::OldCopy { .. } => {
            "This app reached a server that your clinic has replaced. Please tell your clinic.".to_owned()
        }
        Refusal::Busy | Refusal::Storage | Refusal::Token => "Your clinic's computer is busy.".to_owned(),
        Refusal::CodeWrong { tries_left: 1.. } => wording::refusal(refusal, None),
        Refusal::CodeWrong { .. } | Refusal::CodeUnknown | Refusal::CodeForAnother => {
            "This code does not work. Compare it with what your clinic gave you; if it is the same, ask for a new one."
                .to_owned()
        }
        Refusal::PairedElsewhere { .. } => {
            "Setup refused: your messages go to another computer. If it was replaced or lost, ask your clinic for a new code and explain why."
                .to_owned()
        }
        _ => "This app is not compatible with your clinic's system.".to_owned(),
    }
}
