//! Why no messages come, and whom to call, in a patient's words. What the clinic types, and what is wrong in words of the trade,
//! stands behind `d`.

use host::exit::without_numbers;
use protocol::{
    error::Refusal,
    message::Farewell,
    time::{Now, Readable},
};

use super::{
    state::{Screen, Standing},
    words::span,
};
use crate::{
    agent::Ending,
    audit::{
        Verdict,
        words::{RESTORED, alarm},
    },
    wording::{self, moment, sentence},
};

/// The clinic by its name, or by its gateway's id.
pub(super) fn clinic(screen: &Screen) -> String {
    match (&*screen.names.clinic, &*screen.doctor) {
        ("", "") => "Your clinic".to_owned(),
        ("", doctor) => format!("Clinic {doctor}"),
        (clinic, _) => clinic.to_owned(),
    }
}

/// Whom to call when something stays wrong.
pub(super) fn call(screen: &Screen) -> String {
    match (&*screen.names.clinic, &*screen.names.phone) {
        ("", "") => "call your clinic".to_owned(),
        ("", phone) => format!("call your clinic: {phone}"),
        (clinic, "") => format!("call {clinic}"),
        (clinic, phone) => format!("call {clinic}: {phone}"),
    }
}

/// That nobody sees the patient and whom to call, in as few words as there are, for large letters; and the same for where a long
/// number has no room.
pub(super) fn nobody_sees(screen: &Screen) -> [String; 2] {
    let phone = Some(&*screen.names.phone).filter(|phone| !phone.is_empty());
    [format!("Nobody sees you. Call\n{}", phone.unwrap_or("your clinic")), "Nobody sees you.".to_owned()]
}

/// Why no messages come here now, and what to do about it; nothing if they do come.
pub(super) fn trouble(screen: &Screen, now: Now) -> Option<String> {
    let since = moment(screen.since, now.wall);
    let call = call(screen);
    let said = match &screen.standing {
        Standing::Connecting | Standing::Connected | Standing::Asking { .. } => return None,
        // Told at its next start what it would have been told while it ran.
        Standing::Waiting { refusal: Some(Refusal::NotPaired), .. } => ended(Ending::Revoked, &since, &call),
        Standing::Waiting { reason, refusal, retry_at } => {
            let left = retry_at.map(|at| at.since(now.mono)).filter(|left| left.as_secs() > 0);
            let again = left.map_or_else(
                || "Trying again now.".to_owned(),
                |left| format!("Trying again in {}.", span(left)),
            );
            if screen.patient.is_none() {
                // Only the person can say whether the address is right.
                format!(
                    "Your clinic was not reached. {} {again} If you have an invitation on paper, close this program and type the line on it.",
                    without_numbers(reason)
                )
            } else if screen.is_unseen(now) {
                format!(
                    "NOBODY AT YOUR CLINIC SEES YOU, as far as this computer knows: no connection since {since}, and no \
                     messages come, emergencies neither. Please {call}; at once if you feel unwell. {again}"
                )
            } else {
                let why = refusal.as_ref().map(|refusal| refused(refusal) + " ").unwrap_or_default();
                format!(
                    "NO CONNECTION to your clinic since {since}: no messages come, emergencies neither. {why}{again} If \
                     this lasts, {call}."
                )
            }
        }
        Standing::Out { reason } => {
            let by_patient = reason.starts_with(&Farewell::EndedByPatient.to_string());
            let why = if by_patient { "you wanted none" } else { "your clinic ended the connection" };
            format!("NO MESSAGES come since {since}, emergencies neither: {why}. Press r to get them again.")
        }
        Standing::Stopped { message, end: Ending::Misused } => {
            format!("NO MESSAGES come, emergencies neither. {}", sentence(&without_numbers(message)))
        }
        Standing::Stopped { end, .. } => ended(*end, &since, &call),
    };
    Some(screen.named(&said))
}

/// What does not work although there is a connection.
pub(super) fn limits(screen: &Screen) -> impl Iterator<Item = String> {
    let refused = screen.refused.as_ref().map(|refusal| {
        format!("{} Emergencies reach you all the same, nothing else does.", refused(refusal))
    });
    let keeps_nothing = "This computer cannot keep messages: they are shown, but your clinic does not learn that you have read \
                         them. Somebody should look at its disk.";
    let held: Vec<_> =
        screen.left_out.iter().chain(&screen.talk.fault).chain(&screen.talk.losses).cloned().collect();
    refused
        .into_iter()
        .chain((!screen.stores).then(|| keeps_nothing.to_owned()))
        .chain(held)
        .chain(alarm(screen.audit, screen.is_shut_out()).map(|said| screen.named(said)))
}

/// What asks nothing of the patient, and so must hide nothing.
pub(super) fn aside(screen: &Screen) -> Option<String> {
    (screen.audit == Verdict::Restored && !screen.is_shut_out()).then(|| screen.named(RESTORED))
}

fn ended(end: Ending, since: &str, call: &str) -> String {
    match end {
        Ending::Revoked => format!(
            "Your clinic no longer watches over you through this computer: no messages come, emergencies neither, and no \
             call for help goes there. If you need help, or this is a mistake, {call}."
        ),
        Ending::RunsAlready => {
            "This program is open in another window already, and messages come there. You can close this one; if the \
             other one is closed, they come here."
                .to_owned()
        }
        Ending::Displaced => format!(
            "Messages come to another computer since {since}, and no longer to this one, emergencies neither. If that is a \
             mistake, {call}."
        ),
        Ending::Stranger => format!(
            "NO MESSAGES come since {since}, emergencies neither: it is not your clinic that answers. It was told nothing. \
             Please {call}."
        ),
        Ending::Unreadable | Ending::Misused => format!(
            "NO MESSAGES come, emergencies neither: this program cannot use what it has kept on this computer. Please {call}."
        ),
    }
}

/// What the clinic's gateway says no to, and what the patient can do about it.
pub(super) fn refused(refusal: &Refusal) -> String {
    match refusal {
        Refusal::Clock { client, gateway, .. } => format!(
            "The clocks of this computer and of your clinic differ by {}. If it is this computer that shows a wrong time, \
             somebody should set it.",
            Readable(client.abs_diff(*gateway))
        ),
        Refusal::OldCopy { .. } => {
            "An old copy of your clinic's computer answers. Please tell your clinic.".to_owned()
        }
        Refusal::Busy | Refusal::Storage | Refusal::Token => "Your clinic's computer is busy.".to_owned(),
        Refusal::CodeWrong { tries_left: 1.. } => wording::refusal(refusal, None),
        Refusal::CodeWrong { .. } | Refusal::CodeUnknown | Refusal::CodeForAnother => {
            "This code does not work. Compare it with what your clinic gave you; if it is the same, ask for a new one."
                .to_owned()
        }
        Refusal::PairedElsewhere { .. } => {
            "Your messages go to another computer. If it was replaced or lost, ask your clinic for \
                                            a new code, and say so."
                .to_owned()
        }
        _ => "This program and your clinic's do not fit together.".to_owned(),
    }
}
