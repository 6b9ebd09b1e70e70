//! What of all that happens concerns care. What is not named here is for whoever looks after the gateway, and stays in the journal.

use protocol::id::DeviceId;

use super::{AccessStep, ConsultationStep, Happening, KeyStep, LegacyStep, Step};
use crate::sentence::{patients, quoted};

impl Happening {
    /// As a nurse says it, if it concerns care. Of a device or computer that is missed, its alarm tells.
    pub(crate) fn for_nurses(&self, name: impl Fn(&DeviceId) -> String) -> Option<String> {
        Some(match self {
            Self::Consultation { patient, step: ConsultationStep::Written { .. }, by } => match by {
                Some(by) => format!("{by} wrote to {patient}"),
                None => format!("{patient} wrote to the clinic"),
            },
            Self::Alert { text, recipients, cancels, .. } => {
                let what = if cancels.is_some() { "called off for" } else { "sent to" };
                format!("{what} {}: {}", patients(*recipients), quoted(text))
            }
            Self::Alarm { .. }
            | Self::Heartbeat { .. }
            | Self::Silenced { .. }
            | Self::Limits { .. }
            | Self::Observed { .. }
            | Self::OxygenScale { .. }
            | Self::Patient { .. }
            | Self::Duty { .. }
            | Self::Consultation { step: ConsultationStep::NeedsNoAnswer {}, .. }
            | Self::Access { step: AccessStep::Emergency { .. }, .. }
            | Self::Pairing { step: Step::Enrolled { .. } | Step::Revoked { .. }, .. }
            | Self::Legacy { step: LegacyStep::Assigned { .. }, .. }
            | Self::Key { step: KeyStep::Assigned { .. }, .. }
            | Self::Stopping { .. } => self.sentence(name).1,
            // Until then nobody was watched over.
            Self::Started { .. } => "the gateway started".into(),
            _ => return None,
        })
    }
}
