//! What happened in the ward, as nurses say it. What only concerns the machine stays in `gateway journal`.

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

/// Entries that are kept.
const KEPT: usize = 200;
/// The journal and this console may take note of something so many milliseconds apart.
const APART_MS: u64 = 5_000;

/// What happened, oldest first, as far as nurses need it.
#[derive(Debug, Default)]
pub(crate) struct Log {
    entries: VecDeque<Entry>,
    /// How many were taken in as they happened.
    pushed: usize,
}

impl Log {
    /// Takes in what happens now.
    pub(crate) fn push(&mut self, entry: Entry) {
        if entry.what.is_for_ward() {
            if !self.make_room() {
                self.entries.pop_front();
            }
            self.entries.push_back(entry);
            self.pushed += 1;
        }
    }

    /// Takes in what happened before, newest first. The last of it may have come here by itself.
    pub(crate) fn begin_with(&mut self, past: impl Iterator<Item = Entry>) {
        let is_new = |entry: &Entry| !self.entries.iter().any(|known| known.is(entry));
        let past: Vec<Entry> = past.filter(|entry| entry.what.is_for_ward()).filter(is_new).collect();
        for entry in past {
            if self.entries.len() < KEPT || !entry.gives_way() && self.make_room() {
                self.entries.push_front(entry);
            }
        }
    }

    /// Three hundred who have read a message, or one who writes much, must not push out a heart that stopped.
    fn make_room(&mut self) -> bool {
        let receipt = || self.entries.iter().position(Entry::gives_way);
        self.entries.len() < KEPT || receipt().is_some_and(|at| self.entries.remove(at).is_some())
    }

    pub(crate) const fn pushed(&self) -> usize {
        self.pushed
    }

    /// What happened after so many others, oldest first, as far as it is still kept.
    pub(crate) fn since(&self, pushed: usize) -> impl Iterator<Item = &Entry> {
        let new = self.pushed - pushed;
        self.entries.iter().skip(self.entries.len().saturating_sub(new))
    }

    pub(crate) fn newest_first(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().rev()
    }
}

/// Something that happened.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) at: UnixMillis,
    pub(crate) what: JournalEvent,
}

impl Entry {
    /// Whether it only says that somebody has read a message.
    pub(crate) const fn is_receipt(&self) -> bool {
        matches!(self.what, JournalEvent::Receipt { .. })
    }

    const fn gives_way(&self) -> bool {
        self.is_receipt() || matches!(self.what, JournalEvent::Consultation { .. })
    }

    /// Whether both are the same: not a second one like it.
    fn is(&self, other: &Self) -> bool {
        let is_same = match (&self.what, &other.what) {
            // The journal has it from before it was sent, without whom it reached.
            (JournalEvent::Alert { alert, .. }, JournalEvent::Alert { alert: other, .. }) => alert == other,
            (what, other) => what == other,
        };
        is_same && self.at.0.abs_diff(other.at.0) <= APART_MS
    }

    /// As it is said here, with patients as `name` says them.
    pub(crate) fn said(&self, state: &State, name: impl Fn(&str) -> String) -> (Tone, String) {
        use JournalEvent as H;
        let who = |Client { id, patient }: &Client| match id {
            ClientId::Patient(_) => format!("{}: computer", name(patient.as_str())),
            ClientId::Wearable(device) => {
                format!("{}: device {}", name(patient.as_str()), state.device_name(&device.to_string()))
            }
        };
        match &self.what {
            H::Session { client, .. } => (Tone::Plain, format!("{} on", who(client))),
            H::Disconnected { client, on_purpose: true, .. } => {
                (Tone::Plain, format!("{} closed", who(client)))
            }
            H::Disconnected { client, .. } => (Tone::Warning, format!("{} off", who(client))),
            H::Receipt { patient, alert, .. } => {
                let message = state.message(&alert.to_string());
                let text =
                    message.map_or_else(|| "the message".into(), |message| text::quoted(&message.text));
                (Tone::Plain, format!("{} has read {text}", name(patient.as_str())))
            }
            H::Pairing { step, kind, patient } => {
                let (name, thing) = (name(patient.as_str()), thing(*kind));
                let said = match step {
                    Step::Offered { .. } => format!("{name}: a code for a {thing} is open"),
                    Step::Cancelled { .. } => format!("{name}: the code for a {thing} was taken back"),
                    Step::Enrolled { .. } => format!("{name}: a new {thing}"),
                    Step::Revoked { .. } => format!("{name}: a {thing} can no longer connect"),
                };
                (Tone::Plain, said)
            }
            alert @ H::Alert { text, cancels, .. } => {
                let earlier = cancels.and_then(|id| state.message(&id.to_string()));
                (Tone::Plain, alert.alert_sent(earlier.map_or(text, |earlier| &earlier.text), None))
            }
            H::Gap { patient, .. } => {
                (Tone::Warning, format!("{}: some vitals are missing", name(patient.as_str())))
            }
            happening => {
                let (tone, said) = happening.sentence(|device| state.device_name(&device.to_string()));
                (tone, state.names.in_sentence(&time::localised(&said, self.at), name))
            }
        }
    }

    /// Whom it is about.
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

/// What a client of a kind is called.
pub(crate) const fn thing(kind: ClientKind) -> &'static str {
    match kind {
        ClientKind::Patient => "computer",
        ClientKind::Wearable => "device",
    }
}
