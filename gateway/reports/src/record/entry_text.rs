//! Formats record entries as readable text for the CSV and HTML exports.
//!
//! Do not reword the outcome texts: users' scripts filter CSV exports on them.

use std::collections::BTreeMap;

use alarms::Range;
use gateway_model::{
    news2::Risk,
    record::RecordItem,
    text::{bytes, duration, variant_name},
    time::{dated, exactly, parsed},
    view::{EpisodeView, LimitsView, MessageKind, MessageState, MessageView, ObservedView, RecordEntryView},
};
use host::plain::local_datetime;
use protocol::time::Readable;

use super::{Entry, Head};

/// A record entry formatted as a table row.
#[derive(Debug, Default)]
pub(super) struct Row {
    pub(super) kind: &'static str,
    /// The entry's time, RFC 3339.
    pub(super) time: Option<String>,
    /// The person or device that the entry is attributed to.
    pub(super) who: String,
    pub(super) text: String,
    /// The entry's result, such as its delivery status or score.
    pub(super) outcome: String,
}

/// Formats record entries, remembering device names and details from earlier entries.
#[derive(Debug, Default)]
pub(crate) struct EntryFormatter {
    devices: BTreeMap<String, String>,
    /// The entry time and oxygen flow of the observations that follow.
    details: BTreeMap<u64, (Option<String>, Option<f64>)>,
}

impl EntryFormatter {
    /// Remembers an observation's details, or returns an observation together with them. Its risk band is not known.
    pub(crate) fn observed(&mut self, entry: &Entry) -> Option<ObservedView> {
        if let Entry::ObservationDetails { number, entered, oxygen_flow } = entry {
            self.details.insert(*number, (entered.clone(), *oxygen_flow));
        }
        let Entry::Observation { number, time, by, observation, news2: total, withdrawn_by } =
            matches!(entry, Entry::Observation { .. }).then(|| entry.clone())?
        else {
            return None;
        };
        let (entered, oxygen_flow) = self.details.remove(&number).unwrap_or_default();
        Some(ObservedView {
            earlier_stay: false,
            points: BTreeMap::new(),
            number,
            time,
            entered,
            oxygen_flow,
            by,
            observation,
            total,
            risk: Risk::Incomplete,
            withdrawn_by,
        })
    }

    pub(super) fn device(&self, id: &str) -> String {
        self.devices.get(id).cloned().unwrap_or_else(|| id.to_owned())
    }

    /// Formats an entry as table rows. Samples and attachment chunks produce none.
    pub(super) fn rows(&mut self, entry: &Entry) -> Vec<Row> {
        let fact = |kind, text: &str| Row { kind, text: text.to_owned(), ..Row::default() };
        let row = |kind, time: &str, who: &str, text, outcome| {
            vec![Row { kind, time: Some(time.to_owned()), who: who.to_owned(), text, outcome }]
        };
        match entry {
            Entry::Record(head) => row("record", &head.time, &head.by, about(head), String::new()),
            Entry::Patient(person) => {
                let [admitted, discharged] = [Some(&person.admitted), person.discharged.as_ref()]
                    .map(|time| time.map(|time| exactly(time)));
                let facts = [
                    ("patient", &Some(person.id.clone())),
                    ("name", &person.name),
                    ("born", &person.born),
                    ("room", &person.room),
                    ("phone", &person.phone),
                    ("notes", &person.notes),
                    ("admitted", &admitted),
                    ("discharged", &discharged),
                    ("discharge reason", &person.facts.discharge_reason),
                    ("hospital number", &person.facts.full_number()),
                    ("allergies", &person.facts.all_allergies()),
                    ("resuscitation", &person.facts.resuscitation.map(|status| status.to_string())),
                    ("linked records", &Some(person.facts.linked.join(", ")).filter(|ids| !ids.is_empty())),
                ];
                facts.into_iter().filter_map(|(kind, text)| Some(fact(kind, text.as_ref()?))).collect()
            }
            Entry::Limits(LimitsView { limits, .. }) => {
                let limits =
                    limits.iter().map(|(sign, rule)| format!("{} {}", sign.label(), range(rule.range)));
                vec![fact("limits", &limits.collect::<Vec<_>>().join(", "))]
            }
            Entry::Device { device, name, since, until } => {
                self.devices.extend(device.clone().zip(name.clone()));
                let text = device.as_ref().map_or_else(|| "computer".into(), |id| format!("device {id}"));
                let until = until.as_ref().map(|until| format!("until {}", exactly(until)));
                row("device", since, name.as_deref().unwrap_or_default(), text, until.unwrap_or_default())
            }
            Entry::Event { time, happening } => {
                let (_, sentence) = happening.sentence(|device| self.device(&device.to_string()));
                row("event", time, "", dated(&sentence), String::new())
            }
            Entry::Observation { .. } | Entry::ObservationDetails { .. } => {
                let Some(typed) = self.observed(entry) else { return Vec::new() };
                let withdrawn =
                    typed.withdrawn_by.as_ref().map(|name| format!("A MISTAKE, withdrawn by {name}"));
                let outcome = withdrawn.or_else(|| typed.total.map(|points| format!("NEWS2 {points}")));
                let late = typed.entered.as_ref().map(|time| format!(" (entered {})", exactly(time)));
                row(
                    "observation",
                    &typed.time,
                    &typed.by,
                    typed.describe() + &late.unwrap_or_default(),
                    outcome.unwrap_or_default(),
                )
            }
            Entry::RecordEntry(RecordEntryView { time, by, content, withdrawn_by, .. }) => {
                let kind = match content {
                    RecordItem::Note { .. } | RecordItem::AlarmOutcome { .. } => "note",
                    RecordItem::Stay { .. } => "stay",
                    _ => "change",
                };
                let outcome = withdrawn_by.as_ref().map(|name| format!("withdrawn by {name}"));
                row(kind, time, by, content.to_string(), outcome.unwrap_or_default())
            }
            Entry::Alarm(episode @ EpisodeView { alarm, .. }) => {
                let text = format!(
                    "{} priority: {}{}{}",
                    variant_name(alarm.priority),
                    alarm.plain_text(),
                    alarm.term(&[]),
                    alarm.whence()
                );
                let (who, outcome) = alarm_outcome(episode);
                row("alarm", &alarm.since, &who, text, outcome)
            }
            Entry::Alert { time, emergency, text, cancels, delivered, read, .. } => {
                let receipt = match (read, delivered) {
                    (Some(read), _) => format!("read {}", exactly(read)),
                    (None, Some(delivered)) => format!("arrived {}, not read", exactly(delivered)),
                    (None, None) => "no receipt".into(),
                };
                let calls_off = if cancels.is_some() { "calls off an earlier one; " } else { "" };
                let kind = if *emergency { "emergency" } else { "announcement" };
                row(kind, time, "", text.clone(), format!("{calls_off}{receipt}"))
            }
            Entry::Message(message) => {
                let who = match message.by.as_deref() {
                    None => "the patient",
                    Some("") => "the clinic",
                    Some(name) => name,
                };
                let text = message.text.clone().unwrap_or_default();
                let text = match message.kind {
                    MessageKind::Text => text,
                    MessageKind::EmergencyAccess => format!("opened the record in an emergency: {text}"),
                };
                row("message", &message.time, who, text, message_outcome(message))
            }
            Entry::LeftOut { what, why, .. } => vec![fact("left out", &format!("{what}: {why}"))],
            Entry::End {} => vec![fact("end", "end of the record")],
            Entry::File { .. } | Entry::Sample(_) | Entry::SampleInError(_) => Vec::new(),
        }
    }
}

fn range(range: Range) -> String {
    match (range.low, range.high) {
        (Some(low), Some(high)) => format!("{low} to {high}"),
        (Some(low), None) => format!("at least {low}"),
        (None, Some(high)) => format!("at most {high}"),
        (None, None) => "off".into(),
    }
}

pub(super) fn about(head: &Head) -> String {
    let bound = |word, time: &Option<String>| time.as_ref().map(|time| format!(" {word} {}", exactly(time)));
    let span: String =
        [bound("from", &head.since), bound("until", &head.until)].into_iter().flatten().collect();
    let zone = parsed(&head.time).and_then(local_datetime);
    let zone = zone.as_ref().and_then(|now| now.time_zone().iana_name()).unwrap_or("the gateway's machine");
    let clinic = head.clinic.as_ref().unwrap_or(&head.doctor);
    format!("Record{span} at {clinic}. Times are local to {zone}. Not a medical device.")
}

/// Returns the staff who accepted an alarm, and a description of its outcome.
fn alarm_outcome(episode @ EpisodeView { alarm, ecg, .. }: &EpisodeView) -> (String, String) {
    let (names, after) = episode.accepted_by().unzip();
    let lasted = duration(alarm.for_ms);
    let outcome = [
        Some(after.map_or_else(|| "not taken".into(), |after| format!("taken after {}", Readable(after)))),
        Some(if alarm.ended.is_some() { format!("lasted {lasted}") } else { "not over".into() }),
        alarm.worst.map(|worst| format!("worst {worst}")),
        ecg.as_ref().map(|_| format!("its ECG is kept as alarm {}", alarm.alarm)),
    ];
    (names.unwrap_or_default().join(", then "), outcome.into_iter().flatten().collect::<Vec<_>>().join("; "))
}

fn message_outcome(message: &MessageView) -> String {
    let state = match (message.state, &message.read_by) {
        (MessageState::Waiting, _) => "not arrived".into(),
        (MessageState::Delivered, _) => format!("arrived {}", exactly(&message.state_since)),
        (MessageState::Read, Some(who)) => format!("read by {who} {}", exactly(&message.state_since)),
        (state, _) => format!("{} {}", variant_name(state), exactly(&message.state_since)),
    };
    let file = message.attachment.as_ref().map(|file| {
        let lacks = if file.received == Some(file.size) { "" } else { ", did not arrive whole" };
        format!("; file {} ({}{lacks})", file.name, bytes(file.size.into()))
    });
    let written = message.written.as_ref().map(|time| format!("written {}; ", exactly(time)));
    written.unwrap_or_default() + &state + &file.unwrap_or_default()
}
