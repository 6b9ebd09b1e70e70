//! The console's event log, worded for nurses. Purely technical events appear only in `gateway journal`.

use std::collections::VecDeque;

use gateway_model::{
    journal::{Client, JournalEvent, KeyStep, LegacyStep, Step},
    text,
    text::Tone,
    time,
};
use protocol::{
    credential::ClientKind,
    id::{ClientId, PatientId},
    time::UnixMillis,
};

use crate::state::State;

/// Maximum number of entries in the event log.
const MAX_ENTRIES: usize = 200;
/// Maximum difference, in milliseconds, between the journal's and the console's timestamps for the same event.
const DUPLICATE_WINDOW_MS: u64 = 5_000;

/// The recent events that are relevant to nurses, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Log {
    entries: VecDeque<Entry>,
    /// The total number of live events added so far.
    pushed: usize,
}

impl Log {
    /// Appends a live event, if it is relevant to nurses.
    pub(crate) fn push(&mut self, entry: Entry) {
        if entry.what.is_for_ward() {
            if !self.make_room() {
                self.entries.pop_front();
            }
            self.entries.push_back(entry);
            self.pushed += 1;
        }
    }

    /// Prepends past events, given newest first, skipping any that were already received live.
    pub(crate) fn prepend_history(&mut self, past: impl Iterator<Item = Entry>) {
        let is_new = |entry: &Entry| !self.entries.iter().any(|known| known.is(entry));
        let past: Vec<Entry> = past.filter(|entry| entry.what.is_for_ward()).filter(is_new).collect();
        for entry in past {
            if self.entries.len() < MAX_ENTRIES || !entry.is_evictable() && self.make_room() {
                self.entries.push_front(entry);
            }
        }
    }

    /// If the log is full, evicts a receipt or conversation event, so that a flood of those cannot displace an alarm.
    /// Returns whether there is space.
    fn make_room(&mut self) -> bool {
        let receipt = || self.entries.iter().position(Entry::is_evictable);
        self.entries.len() < MAX_ENTRIES || receipt().is_some_and(|at| self.entries.remove(at).is_some())
    }

    pub(crate) const fn pushed(&self) -> usize {
        self.pushed
    }

    /// The retained entries that follow the first `pushed` live events, oldest first.
    pub(crate) fn since(&self, pushed: usize) -> impl Iterator<Item = &Entry> {
        let new = self.pushed - pushed;
        self.entries.iter().skip(self.entries.len().saturating_sub(new))
    }

    pub(crate) fn newest_first(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().rev()
    }
}

/// An event log entry.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) at: UnixMillis,
    pub(crate) what: JournalEvent,
}

impl Entry {
    /// Whether the entry is a patient's receipt for a broadcast.
    pub(crate) const fn is_receipt(&self) -> bool {
        matches!(self.what, JournalEvent::Receipt { .. })
    }

    const fn is_evictable(&self) -> bool {
        self.is_receipt() || matches!(self.what, JournalEvent::Consultation { .. })
    }

    /// Whether two entries record the same occurrence of an event.
    fn is(&self, other: &Self) -> bool {
        let is_same = match (&self.what, &other.what) {
            // Compare only the ids: the journal records a broadcast before sending it, without delivery results.
            (JournalEvent::Alert { alert, .. }, JournalEvent::Alert { alert: other, .. }) => alert == other,
            (what, other) => what == other,
        };
        is_same && self.at.0.abs_diff(other.at.0) <= DUPLICATE_WINDOW_MS
    }

    /// The entry's tone and display text. `name` maps a patient id to a display name.
    pub(crate) fn describe(&self, state: &State, name: impl Fn(&str) -> String) -> (Tone, String) {
        use JournalEvent as H;
        let who = |Client { id, patient }: &Client| match id {
            ClientId::Patient(_) => format!("{}: patient app", name(patient.as_str())),
            ClientId::Wearable(device) => {
                format!("{}: device {}", name(patient.as_str()), state.device_name(&device.to_string()))
            }
        };
        match &self.what {
            H::Session { client, .. } => (Tone::Plain, format!("{} online", who(client))),
            H::Disconnected { client, on_purpose: true, .. } => {
                (Tone::Plain, format!("{} closed", who(client)))
            }
            H::Disconnected { client, asleep: true, .. } => {
                (Tone::Plain, format!("{} closed on the phone", who(client)))
            }
            H::Disconnected { client, .. } => (Tone::Warning, format!("{} offline", who(client))),
            H::Receipt { patient, alert, .. } => {
                let message = state.message(&alert.to_string());
                let text =
                    message.map_or_else(|| "the message".into(), |message| text::quoted(&message.text));
                (Tone::Plain, format!("{} has read {text}", name(patient.as_str())))
            }
            H::Pairing { step, kind, patient } => {
                let (name, thing) = (name(patient.as_str()), client_label(*kind));
                let description = match step {
                    Step::Offered { .. } => format!("{name}: pairing code created for a {thing}"),
                    Step::Cancelled { .. } => format!("{name}: pairing code for a {thing} cancelled"),
                    Step::Enrolled { .. } => format!("{name}: new {thing} paired"),
                    Step::Revoked { .. } => format!("{name}: a {thing} can no longer connect"),
                };
                (Tone::Plain, description)
            }
            alert @ H::Alert { text, cancels, .. } => {
                let earlier = cancels.and_then(|id| state.message(&id.to_string()));
                (Tone::Plain, alert.alert_sent(earlier.map_or(text, |earlier| &earlier.text), None))
            }
            H::Gap { patient, .. } => {
                (Tone::Warning, format!("{}: some vitals are missing", name(patient.as_str())))
            }
            event => {
                let (tone, sentence) = event.sentence(|device| state.device_name(&device.to_string()));
                (tone, state.names.in_sentence(&time::localised(&sentence, self.at), name))
            }
        }
    }

    /// The patient whom the event concerns, if any.
    pub(crate) fn patient(&self) -> Option<&PatientId> {
        use JournalEvent as H;
        match &self.what {
            H::Session { client, .. } | H::Disconnected { client, .. } => Some(&client.patient),
            H::Pairing { patient, .. }
            | H::Patient { patient, .. }
            | H::Heartbeat { patient, .. }
            | H::Gap { patient, .. }
            | H::NobodysSamples { patient, .. }
            | H::LateSamples { patient, .. }
            | H::Receipt { patient, .. }
            | H::Limits { patient, .. }
            | H::Unmonitored { patient, .. }
            | H::Consultation { patient, .. }
            | H::Access { patient, .. }
            | H::Key { step: KeyStep::Assigned { patient }, .. }
            | H::Legacy { step: LegacyStep::Assigned { patient, .. }, .. }
            | H::Hold { patient, .. } => Some(patient),
            H::Alarm { patient, .. } => patient.as_ref(),
            _ => None,
        }
    }
}

/// The display name of a kind of client.
pub(crate) const fn client_label(kind: ClientKind) -> &'static str {
    match kind {
        ClientKind::Patient => "patient app",
        ClientKind::Wearable => "device",
    }
}
