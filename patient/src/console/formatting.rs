//! Describes messages and the patient's devices in everyday language. Does no I/O or rendering.

use std::time::Duration;

use host::text::truncate_to_width;
use patient_core::{Fit, LOW_BATTERY, MAX_REPORT_AGE, VitalSign};
use protocol::{
    patient_info::OwnVitals,
    time::{Now, Readable},
};

use super::state::Screen;
use crate::wording::{before, moment};

/// The prefix of the gateway's default cancellation text. An excerpt of the cancelled alert follows it.
const CANCELLATION_PREFIX: &str = "Called off: \"";
/// The default cancellation text of earlier gateway releases.
const LEGACY_CANCELLATION: &str = "The earlier alert is called off.";

/// Returns the explanation that staff added to a cancellation, or `None` if it has only the default text.
pub(super) fn cancellation_comment<'a>(call_off: &'a str, called_off: &str) -> Option<&'a str> {
    let whole = |text: &str| truncate_to_width(text, usize::MAX);
    let names = |quoted: &str| whole(called_off).starts_with(whole(quoted).trim_end_matches(['.', ' ', '…']));
    let text = call_off.trim();
    let named = text.strip_prefix(CANCELLATION_PREFIX).and_then(|rest| rest.rsplit_once('"'));
    let own = named.filter(|(quoted, _)| names(quoted)).map_or(text, |(_, rest)| rest.trim());
    Some(own).filter(|own| !own.is_empty() && *own != LEGACY_CANCELLATION)
}

/// Returns the useful part of a cancellation whose alert was never received: any excerpt of that alert and any
/// explanation.
pub(super) fn orphan_cancellation_text(call_off: &str) -> Option<String> {
    match call_off.trim() {
        "" | LEGACY_CANCELLATION => None,
        text if text.starts_with(CANCELLATION_PREFIX) => {
            Some(text.trim_start_matches("Called off: ").to_owned())
        }
        text => Some(format!("\"{text}\"")),
    }
}

/// Returns the list entry for a cancellation whose alert was never received. If its text does not identify that alert,
/// a generic label is used, so that it does not seem to cancel a different one.
pub(super) fn orphan_cancellation_label(call_off: &str) -> &str {
    let text = call_off.trim();
    if text.starts_with(CANCELLATION_PREFIX) { text } else { "Nothing to do: cancelled before it arrived" }
}

/// Summarises the unread messages other than the open one.
pub(super) fn unread_summary(screen: &Screen) -> Option<String> {
    let open =
        screen.open_message().into_iter().flat_map(|open| screen.messages.with_cancellation(open.notice.id));
    let open: Vec<_> = open.map(|message| message.notice.id).collect();
    let new = screen
        .messages
        .newest_first()
        .filter(|message| message.is_new() && !open.contains(&message.notice.id));
    let (emergencies, messages): (Vec<_>, Vec<_>) = new.partition(|message| message.is_unread_emergency());
    let count = |number, one: &str, several: &str| match number {
        0 => None,
        1 => Some(format!("1 {one}")),
        number => Some(format!("{number} {several}")),
    };
    let emergencies = count(emergencies.len(), "more EMERGENCY after this", "more EMERGENCIES after this");
    let messages = count(messages.len(), "new message", "new messages");
    let parts: Vec<_> = [emergencies, messages].into_iter().flatten().collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// Returns the status and readings of the patient's devices as text, or `None` if there is no device.
pub(super) fn device(screen: &Screen, now: Now) -> Option<(String, String)> {
    let (vitals, reported_at) = screen.own.as_ref()?;
    let is_fresh = now.mono.since(*reported_at) < MAX_REPORT_AGE;
    // The gateway sends only values that are current.
    let is_measuring = is_fresh && !vitals.quantities.is_empty();
    let battery = vitals.battery.filter(|_| is_fresh).map(|charge| {
        let please = if charge <= LOW_BATTERY { ": please charge it" } else { "" };
        format!("battery {charge} %{please}")
    });
    let age = vitals.age_ms.map(|age| Duration::from_millis(age) + now.mono.since(*reported_at));
    let (state, last) = match age {
        None if battery.is_none() => return None,
        None => ("has not measured yet".to_owned(), None),
        Some(age) if is_measuring => (worn(vitals).to_owned(), Some(format!("last measured {}", ago(age)))),
        Some(age) => (format!("no readings since {}", moment(before(now.wall, age), now.wall)), None),
    };
    let stands = [Some(state), battery, last].into_iter().flatten();
    let value = |name: &str, sign: VitalSign, digits: usize, unit: &str| {
        Some(match sign.reading(vitals)? {
            Some(value) => format!("{name}\u{a0}{value:.digits$}{unit}"),
            None => format!("{name}\u{a0}--"),
        })
    };
    let values = [
        value("pulse", VitalSign::Pulse, 0, ""),
        value("oxygen", VitalSign::Oxygen, 0, "\u{a0}%"),
        value("temperature", VitalSign::Temperature, 1, ""),
        value("skin", VitalSign::SkinTemperature, 1, "\u{a0}°C"),
    ];
    let mut values: Vec<_> = values.into_iter().flatten().filter(|_| is_measuring).collect();
    let methods = vitals.quantities.iter().filter_map(|quantity| Some(quantity.reading.ok()?.method));
    let origin = methods.filter(|method| method.is_insecure() && !values.is_empty()).max();
    values.extend(origin.map(|origin| format!("({origin})").replace(' ', "\u{a0}")));
    if vitals.simulated && !values.is_empty() {
        values.push("SIMULATED".to_owned());
    }
    Some((stands.collect::<Vec<_>>().join(", "), values.join("    ")))
}

/// Describes whether the device is being worn, based on its sensor readings.
fn worn(vitals: &OwnVitals) -> &'static str {
    match Fit::of(vitals) {
        Fit::Unknown => "switched on",
        Fit::Worn => "worn",
        Fit::PartlyOff => "one of its sensors is off: please put it on again",
        Fit::Off => "not worn, or its sensor is off",
    }
}

/// Formats an age, for example `2 s ago`.
pub(super) fn ago(age: Duration) -> String {
    format!("{} ago", span(age))
}

pub(super) fn span(length: Duration) -> String {
    match length.as_secs() {
        seconds @ 0..10 => format!("{seconds} s"),
        _ => Readable(length).to_string(),
    }
}
