//! The text of notifications and chat replies. Patients appear as room and initials unless the recipient has enabled
//! names.

use std::time::Duration;

use alarms::{EscalationStage, Priority};
use gateway_model::{
    text::{capitalise_first, duration, pluralise, priority_mark},
    time,
    view::{AlarmView, ChannelKind, PatientView, Reading, Status},
};
use gateway_ward::StaffCall;
use host::text::sanitise_line;
use protocol::{time::UnixMillis, vitals::KnownQuantity};

use super::delivery::Notification;

pub(super) const HELP: &str = "/status  alarms and gateway status
/bed  all beds; /bed 12: that room or id
/log  recent events
Alarms sent to you have Accept and Escalate buttons. Not a medical device.";

/// The vital signs that `/bed` shows. Device diagnostics are left out.
const SIGNS: &[KnownQuantity] = &[
    KnownQuantity::HEART_RATE,
    KnownQuantity::RHYTHM,
    KnownQuantity::PULSE_RATE,
    KnownQuantity::SPO2,
    KnownQuantity::RESPIRATION,
    KnownQuantity::BODY_TEMPERATURE,
    KnownQuantity::SKIN_TEMPERATURE,
    KnownQuantity::SYSTOLIC,
    KnownQuantity::DIASTOLIC,
    KnownQuantity::ETCO2,
    KnownQuantity::MEAN_PRESSURE,
];

/// The recipient, channel and time for which a message is formatted.
#[derive(Debug)]
pub(super) struct Recipient {
    pub(super) name: String,
    pub(super) names: bool,
    pub(super) kind: ChannelKind,
    pub(super) now: UnixMillis,
    /// The web interface's URL, if messages should link to it.
    pub(super) web: Option<String>,
}

impl Recipient {
    pub(super) fn has_buttons(&self) -> bool {
        self.kind == ChannelKind::Telegram
    }

    /// Formats a patient as `room 12, J.M. (P001)`, or as `P001, J.M.` if there is no room.
    fn patient(&self, id: &str, room: Option<&str>, name: Option<&str>) -> String {
        let initial =
            |word: &str| Some(format!("{}.", word.chars().find(|c| c.is_alphanumeric())?.to_uppercase()));
        let name = name.map(|name| {
            if self.names {
                name.into()
            } else {
                name.split_whitespace().filter_map(initial).collect::<String>()
            }
        });
        let name = name.map(|name| format!(", {name}")).unwrap_or_default();
        // The id tells apart namesakes who share a room.
        sanitise_line(&room.map_or_else(|| format!("{id}{name}"), |room| format!("room {room}{name} ({id})")))
    }

    fn of_bed(&self, bed: &PatientView) -> String {
        self.patient(&bed.id, bed.room.as_deref(), bed.name.as_deref())
    }

    /// Formats an alarm's patient and condition.
    fn describe_alarm(&self, alarm: &AlarmView) -> String {
        let patient_label =
            alarm.patient.as_ref().map(|id| self.patient(id, alarm.room.as_deref(), alarm.name.as_deref()));
        format!(
            "{}: {}{}",
            patient_label.as_deref().unwrap_or("the gateway"),
            sanitise_line(&alarm.text),
            alarm.whence()
        )
    }

    /// Describes which staff member has accepted the alarm or is being asked to.
    pub(super) fn response_status(&self, alarm: &AlarmView) -> String {
        match &alarm.call {
            Some(EscalationStage::Taken { by }) if *by == self.name => "Accepted by you".into(),
            Some(EscalationStage::Asked { who }) if *who == self.name => "Please respond".into(),
            _ => capitalise_first(&alarm.with().unwrap_or_default()),
        }
    }

    fn line(&self, alarm: &AlarmView) -> String {
        let with =
            alarm.call.as_ref().map(|_| format!(". {}", self.response_status(alarm))).unwrap_or_default();
        format!("{} {}{with}", priority_mark(alarm.priority), self.describe_alarm(alarm))
    }
}

const fn simulated(is_so: bool) -> &'static str {
    if is_so { " (SIMULATED)" } else { "" }
}

pub(super) fn about(alarm: &AlarmView, is_simulated: bool, reader: &Recipient) -> String {
    reader.describe_alarm(alarm) + simulated(is_simulated)
}

pub(super) fn alarm(call: &StaffCall, is_simulated: bool, reader: &Recipient) -> Notification {
    let (alarm, with) = (&call.alarm, reader.response_status(&call.alarm));
    let (head, with) = match &alarm.owner {
        Some(_) => (format!("{with}:"), String::new()),
        None if call.is_unanswered() => (format!("{} {with}:", priority_mark(alarm.priority)), String::new()),
        None => (priority_mark(alarm.priority).into(), format!("{with}. ")),
    };
    let how = if reader.has_buttons() || alarm.owner.is_some() {
        ""
    } else {
        " Accept the alarm in the web interface or console."
    };
    // A phone number identifies a patient, so include it only if names are enabled.
    let phone = if reader.names { sanitise_line(&alarm.telephone()) } else { String::new() };
    let since = time::moment_of(&alarm.since, reader.now);
    let link = reader.web.as_ref().zip(alarm.patient.as_ref()).map(|(web, id)| format!("\n{web}/bed/{id}"));
    let text = format!("{with}Alarm {}, since {since}{phone}.{how}{}", alarm.alarm, link.unwrap_or_default());
    Notification {
        title: format!("{head} {}", about(alarm, is_simulated, reader)),
        text,
        ..Notification::default()
    }
}

/// Builds the update for a notification whose alarm is resolved, or whose status is now in a message about `successor`.
pub(super) fn closed(
    number: u64,
    about: Option<&str>,
    owner: Option<&str>,
    successor: Option<u64>,
) -> Notification {
    let (state, text) = match (successor, owner) {
        (Some(other), _) if other != number => {
            ("Earlier", format!("The related alarm {other} is still open."))
        }
        (Some(_), _) => ("Earlier", format!("See the newer message for the status of alarm {number}.")),
        // A restart forgets the alarm's patient, so another alarm may have replaced it.
        (None, _) if about.is_none() => (
            "Closed",
            format!("Alarm {number} is no longer open after a gateway restart. Check the open alarms."),
        ),
        (None, Some(owner)) => ("Resolved", format!("Alarm {number} was accepted by {owner}.")),
        (None, None) => ("Resolved", format!("Alarm {number} resolved.")),
    };
    let about = about.map_or_else(|| format!("alarm {number}"), str::to_owned);
    Notification { title: format!("{state}: {about}"), text, ..Notification::default() }
}

pub(super) fn missed(count: u64, standing: usize) -> Notification {
    Notification {
        title: format!("You missed {} on this channel", pluralise(count, "alarm")),
        text: format!(
            "Each missed alarm has since been resolved or accepted. On the ward now: {}.",
            pluralise(standing, "alarm")
        ),
        ..Notification::default()
    }
}

/// The test has high priority, because phones have separate sound settings for each priority.
pub(super) fn test() -> Notification {
    let text = "This is a test of the gateway, not an alarm. No action is needed.".into();
    Notification { title: "Test".into(), text, rings: Some(Priority::High), ..Notification::default() }
}

/// Returns ` (SIMULATED)` if any of the patient's readings is simulated.
fn simulated_mark(patient: Option<&str>, beds: &[PatientView]) -> &'static str {
    let mut readings = beds.iter().filter(|bed| Some(&*bed.id) == patient).flat_map(|bed| &bed.readings);
    simulated(readings.any(|reading| reading.simulated))
}

pub(super) fn status(
    status: &Status,
    alarms: &[AlarmView],
    beds: &[PatientView],
    is_on_duty: bool,
    reader: &Recipient,
) -> String {
    let head = format!(
        "{}: {}, {} of {} devices connected. You are {} duty for the ward.",
        time::clock(reader.now),
        pluralise(alarms.len(), "alarm"),
        status.wearables_connected,
        status.wearables_paired,
        if is_on_duty { "on" } else { "not on" }
    );
    let alarms =
        alarms.iter().map(|alarm| reader.line(alarm) + simulated_mark(alarm.patient.as_deref(), beds));
    // Show only the first, most severe warning. The rest are for administrators and would push the alarms off a
    // phone's screen.
    let worry =
        status.worries.first().map(|worry| format!("WARNING: {}", time::localised(worry, reader.now)));
    let more = status.worries.len().checked_sub(1).filter(|more| *more > 0);
    let more = more.map(|more| format!("Further warnings: {more}. See the console."));
    [head].into_iter().chain(alarms).chain(worry).chain(more).collect::<Vec<_>>().join("\n")
}

/// Returns whether `wanted` matches the bed's id, its room or, if names are enabled, a word of the patient's name.
pub(super) fn matches_bed(bed: &PatientView, wanted: &str, reader: &Recipient) -> bool {
    let names =
        bed.name.iter().filter(|_| reader.names).flat_map(|name| name.split(' ').chain([name.as_str()]));
    let mut all = [bed.id.as_str()].into_iter().chain(bed.room.as_deref()).chain(names);
    !wanted.is_empty() && all.any(|own| own.to_lowercase() == wanted.to_lowercase())
}

/// Formats the `/bed` reply: one line per bed, or the vitals of the beds that match `wanted`.
pub(super) fn beds(beds: &[PatientView], wanted: &str, reader: &Recipient) -> String {
    let head =
        |bed: &PatientView| reader.of_bed(bed) + simulated_mark(Some(&bed.id), std::slice::from_ref(bed));
    let without =
        |bed: &PatientView| bed.without.map(|why| why.sentence(bed.vitals_age_ms.map(Duration::from_millis)));
    let marked = |alarm: &AlarmView| format!("{} {}", priority_mark(alarm.priority), alarm.text);
    let brief = |bed: &PatientView| {
        let need = bed.needs.first().map(marked);
        format!("{}: {}", head(bed), need.or_else(|| without(bed)).unwrap_or_else(|| "no alarm".into()))
    };
    let whole = |bed: &PatientView| {
        let needs =
            bed.needs.iter().map(|alarm| format!("{}  {}", marked(alarm), reader.response_status(alarm)));
        let value = |Reading { quantity, age_ms, current, origin, .. }: &Reading| {
            let text = if *current { quantity.said() } else { format!("{} --", quantity.name) };
            let origin = origin.as_ref().map(|origin| format!(", {origin}")).unwrap_or_default();
            format!("{text} ({} old{origin})", duration(*age_ms))
        };
        let signs =
            SIGNS.iter().filter_map(|sign| bed.readings.iter().find(|one| one.quantity.name == sign.name));
        let shown = gateway_model::bed::Bed::new(bed, Duration::ZERO);
        let lines = [head(bed)]
            .into_iter()
            .chain(needs)
            .chain(without(bed))
            .chain(signs.map(value))
            .chain(shown.spots());
        lines.map(|line| sanitise_line(line.trim_end())).collect::<Vec<_>>().join("\n")
    };
    let text_lines: Vec<String> = if wanted.is_empty() {
        beds.iter().map(brief).collect()
    } else {
        beds.iter().filter(|bed| matches_bed(bed, wanted, reader)).map(whole).collect()
    };
    if text_lines.is_empty() {
        return "There is no such bed, or you do not have access. Send /bed for a list.".into();
    }
    format!("At {}\n{}", time::clock(reader.now), text_lines.join("\n"))
}

/// Formats the recent alarms, newest first.
pub(super) fn log(alarms: &[AlarmView], beds: &[PatientView], reader: &Recipient) -> String {
    let line = |alarm: &AlarmView| {
        let owner = alarm.owner.as_ref().map(|owner| format!(", accepted by {owner}")).unwrap_or_default();
        let over = if alarm.ended.is_some() { ", closed" } else { "" };
        let (since, mark) =
            (time::shortly(&alarm.since, reader.now), simulated_mark(alarm.patient.as_deref(), beds));
        // Use the condition's name: the alarm's live text may ask staff to check the patient, which does not suit a
        // history.
        let worst = alarm.worst.map(|worst| format!(" ({worst})")).unwrap_or_default();
        let alarm = AlarmView { text: alarm.condition.said() + &worst, ..alarm.clone() };
        format!("{since} {}{mark}{owner}{over}", reader.describe_alarm(&alarm))
    };
    if alarms.is_empty() {
        "No alarms so far.".into()
    } else {
        alarms.iter().map(line).collect::<Vec<_>>().join("\n")
    }
}
