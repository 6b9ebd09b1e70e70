//! The wording of care events for nurses.

use protocol::id::DeviceId;

use super::{ConsultationStep, JournalEvent};
use crate::{
    text::{patients, prefixed, quoted},
    view::AlertKind,
};

impl JournalEvent {
    /// As a nurse says it, if it concerns care. Of a device or computer that is missed, its alarm tells.
    pub fn for_nurses(&self, name: impl Fn(&DeviceId) -> String) -> Option<String> {
        self.is_for_nurses().then(|| match self {
            Self::Consultation { patient, step: ConsultationStep::Written { .. }, by } => match by {
                Some(by) => format!("{by} wrote to {patient}"),
                None => format!("{patient} wrote to the clinic"),
            },
            Self::Alert { text, .. } => self.alert_sent(text, None),
            // Until then nobody was watched over.
            Self::Started { .. } => "the gateway started".into(),
            _ => self.sentence(name).1,
        })
    }

    /// Of an alert: its kind, to how many it went and from whom, on every screen and in the journal. `at_once`: how many of them were there.
    pub fn alert_sent(&self, text: &str, at_once: Option<usize>) -> String {
        let Self::Alert { recipients, cancels, kind, by, .. } = self else { return String::new() };
        let what = match (cancels, kind) {
            (Some(_), _) => "called off for",
            (None, Some(AlertKind::Emergency)) => "emergency to",
            (None, Some(AlertKind::Message)) => "message to",
            (None, None) => "alert to",
        };
        let whom = if *recipients == 0 { "nobody's computer".into() } else { patients(*recipients) };
        let at_once = at_once.map_or_else(String::new, |count| format!(", {count} reached at once"));
        let by = prefixed(", by ", by.as_ref());
        format!("{what} {whom}{at_once}{by}: {}", quoted(text))
    }
}
