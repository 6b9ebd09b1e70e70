//! The wording of care events for nurses.

use protocol::id::DeviceId;

use super::{ConsultationStep, JournalEvent};
use crate::{
    text::{patients, prefixed, quoted},
    view::AlertKind,
};

impl JournalEvent {
    /// The event's message for nurses, if it concerns care. Disconnections are omitted, because alarms report them.
    pub fn for_nurses(&self, name: impl Fn(&DeviceId) -> String) -> Option<String> {
        self.is_for_nurses().then(|| match self {
            Self::Consultation { patient, step: ConsultationStep::Written { .. }, by } => match by {
                Some(by) => format!("{by} wrote to {patient}"),
                None => format!("{patient} wrote to the clinic"),
            },
            Self::Alert { text, .. } => self.alert_sent(text, None),
            // Nurses need to see a start, because no patient was monitored while the gateway was down.
            Self::Started { downtime, .. } => {
                format!("the gateway started{}", prefixed("; ", downtime.as_ref()))
            }
            _ => self.sentence(name).1,
        })
    }

    /// Describes a sent alert: its kind, recipients and sender. `at_once` is the number of patients reached
    /// immediately.
    pub fn alert_sent(&self, text: &str, at_once: Option<usize>) -> String {
        let Self::Alert { recipients, cancels, kind, by, .. } = self else { return String::new() };
        let what = match (cancels, kind) {
            (Some(_), _) => "cancellation to",
            (None, Some(AlertKind::Emergency)) => "emergency to",
            (None, Some(AlertKind::Message)) => "message to",
            (None, None) => "alert to",
        };
        let audience = if *recipients == 0 { "no patient apps".into() } else { patients(*recipients) };
        let at_once = at_once.map_or_else(String::new, |count| format!(", {count} reached at once"));
        let by = prefixed(", by ", by.as_ref());
        format!("{what} {audience}{at_once}{by}: {}", quoted(text))
    }
}
