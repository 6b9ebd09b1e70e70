//! User-facing error messages and local time formatting. Each refusal is explained with what to do next.

use std::time::Duration;

use host::plain::local_datetime;
use jiff::ToSpan;
use protocol::{
    error::Refusal,
    id::{DoctorId, PatientId},
    time::{Readable, UnixMillis},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{short_time as shortly, superseded_gateway as old_copy, wrong_gateway as not_the_gateway};

/// The message shown after a factory reset.
pub(crate) const ERASED: &str = "The clinic has erased its keys and messages from this computer. To set it up again, start with --provision.";

/// The message shown if the gateway is too old to support conversations.
pub(crate) const NO_CONVERSATION: &str =
    "This clinic cannot get messages from you yet: its program is too old. Please telephone.";

/// Explains why the gateway rejected this computer's certificate.
pub(crate) fn rejected(is_expired: bool) -> String {
    let why = if is_expired {
        "This computer was offline for too long, and its permission to reach the clinic has expired"
    } else {
        "The clinic has withdrawn this computer's permission to connect"
    };
    format!(
        "{why}. Ask the clinic to set it up again (patient ctl provision start). Trying again every minute."
    )
}

/// Describes the failure of an open connection.
pub(crate) fn connection_lost(error: &std::io::Error) -> String {
    if error.kind() == std::io::ErrorKind::UnexpectedEof {
        "The connection was closed.".to_owned()
    } else {
        format!("The connection was lost: {error}.")
    }
}

/// Returns instructions for obtaining and using a pairing code.
#[must_use]
pub fn how_to_pair(patient: Option<&PatientId>) -> String {
    let patient = patient.map_or("P001", PatientId::as_str);
    format!(
        "ask the clinic for a code (they run: gateway pair --patient {patient}) and start with --pair CODE"
    )
}

/// Returns instructions for replacing an unusable pairing code.
fn how_to_get_a_code(patient: Option<&PatientId>) -> String {
    let patient = patient.map_or("P001", PatientId::as_str);
    format!("Ask the clinic for a new one (they run: gateway pair --patient {patient}).")
}

/// Returns the error message for an unpaired client that cannot prompt for a code.
#[must_use]
pub fn not_paired_yet(patient: Option<&PatientId>, doctor: Option<&DoctorId>) -> String {
    let possessive = doctor.map_or_else(|| "a".to_owned(), |doctor| format!("{doctor}'s"));
    format!("This computer is not paired with {possessive} gateway: {}.", how_to_pair(patient))
}

/// Returns the error message for a server that is not the paired gateway.
#[must_use]
pub fn wrong_gateway(address: &str, patient: &PatientId) -> String {
    format!(
        "This is NOT the gateway that you paired with. Nothing was sent. Check the address {address}; if the clinic \
         says that its gateway was replaced, {}.",
        how_to_pair(Some(patient))
    )
}

/// Returns the warning for a superseded gateway, which another machine replaced at `since`.
#[must_use]
pub fn superseded_gateway(since: UnixMillis) -> String {
    format!(
        "This gateway is an old copy: your clinic moved to another server on {}. Emergency alerts will NOT \
         reach you until this app connects to the new server. Please contact the clinic. Trying again every \
         minute.",
        local_time(since)
    )
}

/// Explains a restriction that the gateway applies to an open session.
#[must_use]
pub fn notice(why: &Refusal) -> String {
    match why {
        Refusal::Clock { client, gateway, .. } => format!(
            "The clocks differ by {}: this computer says {}, the gateway {}. Until this is fixed, only \
             emergency alerts reach you. If this computer is wrong, set it: sudo timedatectl set-ntp true",
            Readable(client.abs_diff(*gateway)),
            local_time(*client),
            local_time(*gateway),
        ),
        other => refusal(other, None),
    }
}

/// Explains why the gateway refused a login or pairing, and what to do.
#[must_use]
pub fn refusal(refusal: &Refusal, patient: Option<&PatientId>) -> String {
    match refusal {
        Refusal::Clock { client, gateway, tolerance_ms } => format!(
            "The clocks differ by {}; the limit is {}. This computer says {}, the gateway {}. If this \
             computer is wrong, set it: sudo timedatectl set-ntp true. Retrying automatically.",
            Readable(client.abs_diff(*gateway)),
            Readable(Duration::from_millis(u64::from(*tolerance_ms))),
            local_time(*client),
            local_time(*gateway),
        ),
        Refusal::NotPaired => format!(
            "The gateway does not know this computer (any more): {}. Trying again every minute.",
            how_to_pair(patient)
        ),
        Refusal::PairedElsewhere { since, last_seen } => {
            let who = patient.map_or("This patient", PatientId::as_str);
            let id = patient.map_or("ID", PatientId::as_str);
            let seen = last_seen.map_or_else(
                || "not connected since then".to_owned(),
                |seen| format!("last seen {}", local_time(seen)),
            );
            format!(
                "{who} is paired with another computer (since {}, {seen}). If it was replaced or lost, ask the \
                 clinic for: gateway pair --patient {id} --replace",
                local_time(*since)
            )
        }
        Refusal::OldCopy { since } => superseded_gateway(*since),
        Refusal::CodeWrong { tries_left: 0 } => {
            format!("Wrong code, and no tries are left. {}", how_to_get_a_code(patient))
        }
        Refusal::CodeWrong { tries_left } => {
            let tries = if *tries_left == 1 { "try is" } else { "tries are" };
            format!("Wrong code; {tries_left} {tries} left.")
        }
        Refusal::CodeUnknown => {
            format!("This code is not valid (mistyped, used or expired). {}", how_to_get_a_code(patient))
        }
        other => sentence(&other.to_string()),
    }
}

/// Formats a date and time in the local time zone.
#[must_use]
pub fn local_time(time: UnixMillis) -> String {
    format_time(time, "%Y-%m-%d %H:%M:%S %Z")
}

/// Formats a local time as hours, minutes and seconds.
#[must_use]
pub fn time_of_day(time: UnixMillis) -> String {
    format_time(time, "%H:%M:%S")
}

/// Formats a local time, with the day unless it is today: `15:25`, `yesterday 15:25`, `20 Dec 15:25`.
#[must_use]
pub fn moment(time: UnixMillis, now: UnixMillis) -> String {
    let day = day(time, now).map(|day| format!("{day} ")).unwrap_or_default();
    format!("{day}{}", format_time(time, "%H:%M"))
}

/// Formats a time compactly: `15:25` for today, otherwise `yesterday` or `20 Dec`.
#[must_use]
pub fn short_time(time: UnixMillis, now: UnixMillis) -> String {
    day(time, now).unwrap_or_else(|| format_time(time, "%H:%M"))
}

/// Formats the local date of `time`, or returns `None` if it is today.
fn day(time: UnixMillis, now: UnixMillis) -> Option<String> {
    let (then, today) = (local_datetime(time)?.date(), local_datetime(now)?.date());
    if then == today {
        None
    } else if today.checked_sub(1.day()).is_ok_and(|yesterday| yesterday == then) {
        Some("yesterday".to_owned())
    } else {
        Some(then.strftime("%-d %b").to_string())
    }
}

fn format_time(time: UnixMillis, format: &str) -> String {
    local_datetime(time)
        .map_or_else(|| "an invalid time".to_owned(), |local| local.strftime(format).to_string())
}

/// Returns the time `age` before `now`.
pub(crate) fn before(now: UnixMillis, age: Duration) -> UnixMillis {
    UnixMillis(now.0.saturating_sub(u64::try_from(age.as_millis()).unwrap_or(u64::MAX)))
}

/// Capitalises a text and adds a full stop if needed.
pub(crate) fn sentence(text: &str) -> String {
    let mut characters = text.chars();
    let first = characters.next().map(|first| first.to_uppercase().to_string()).unwrap_or_default();
    let stop = if text.ends_with(['.', '!', '?']) { "" } else { "." };
    format!("{first}{}{stop}", characters.as_str())
}

/// Returns the warning that this run does not connect to some of the patient's clinics.
pub(crate) fn skipped_clinics(doctors: &[DoctorId]) -> String {
    let named: Vec<_> = doctors.iter().map(|doctor| format!("Clinic {doctor}")).collect();
    format!(
        "NOT REACHED: {}. You get no emergency alerts from there, and calls for help do not go there. To \
         reach all your clinics, close this app and run \"patient\" without options.",
        named.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use jiff::{Timestamp, tz::TimeZone};

    use super::*;

    const CLOCKS: Refusal = Refusal::Clock {
        client: UnixMillis(1_800_000_090_000),
        gateway: UnixMillis(1_800_000_000_000),
        tolerance_ms: 30_000,
    };

    /// The gateway's clock may be the wrong one, and the first client to connect has no way of knowing.
    #[test]
    fn clock_advice_does_not_assume_client_is_wrong() {
        for message in [notice(&CLOCKS), refusal(&CLOCKS, None)] {
            assert!(message.contains("If this computer is wrong, set it"), "{message}");
        }
    }

    #[test]
    fn clock_refusal_shows_times_skew_tolerance_and_command() {
        let message = refusal(&CLOCKS, None);
        let times = [1_800_000_090_000, 1_800_000_000_000].map(|time| local_time(UnixMillis(time)));
        for part in [&*times[0], &*times[1], "90 s", "30 s", "timedatectl"] {
            assert!(message.contains(part), "{part} in {message}");
        }
    }

    #[test]
    fn time_zones_resolve_by_name() {
        if !std::path::Path::new("/usr/share/zoneinfo/Europe/Berlin").exists() {
            return prerequisites::skip("time zones: apt install tzdata");
        }
        let berlin = TimeZone::get("Europe/Berlin").unwrap();
        let summer = Timestamp::from_second(1_790_000_000).unwrap();
        assert_eq!(summer.to_zoned_datetime(berlin).offset().seconds(), 7_200);
    }

    #[test]
    fn pairing_code_errors_include_next_step() {
        let id: PatientId = "P007".parse().unwrap();
        let describe = |reason| refusal(&reason, Some(&id));
        assert_eq!(describe(Refusal::CodeWrong { tries_left: 1 }), "Wrong code; 1 try is left.");
        assert!(describe(Refusal::CodeWrong { tries_left: 0 }).contains("gateway pair --patient P007"));
        assert!(describe(Refusal::CodeUnknown).contains("gateway pair --patient P007"));
        let elsewhere = Refusal::PairedElsewhere { since: UnixMillis(0), last_seen: None };
        assert!(describe(elsewhere).contains("gateway pair --patient P007 --replace"));
    }
}
