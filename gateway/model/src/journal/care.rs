//! What of all that happens concerns care. What is not named here is for whoever looks after the gateway, and stays in the journal.

use protocol::{alert::Stage, id::DeviceId};

use super::{AccessStep, AuditStep, ConsultationStep, Happening, KeyStep, LegacyStep, Step};
use crate::{
    text::{patients, quoted},
    view::AlertKind,
};

impl Happening {
    /// Whether the console lists it.
    pub const fn is_for_ward(&self) -> bool {
        !matches!(
            self,
            Self::Refused { .. }
                | Self::MoreRefused { .. }
                | Self::WaveformAsked { .. }
                | Self::Renumbered { .. }
                | Self::BrokenChain { .. }
                | Self::Firmware { .. }
                | Self::Pruned { .. }
                | Self::KeyRotated {}
                | Self::KeyProtected { .. }
                | Self::OwnKeysRotated { .. }
                | Self::Provisioning(_)
                | Self::CertificateRenewed { .. }
                | Self::ManifestImported { .. }
                | Self::Legacy { step: LegacyStep::Imported { .. }, .. }
                | Self::Key {
                    step: KeyStep::Provisioned {} | KeyStep::Imported {} | KeyStep::Exported {},
                    ..
                }
                | Self::Consultation {
                    step: ConsultationStep::Delivered { .. }
                        | ConsultationStep::Read { .. }
                        | ConsultationStep::FileOpened { .. }
                        | ConsultationStep::FileCame { is_good: true, .. },
                    ..
                }
                | Self::Dropped { .. }
                | Self::Audited { .. }
                | Self::Read { .. }
                | Self::Audit {
                    step: AuditStep::Archived { .. } | AuditStep::Disputed { restored: true, .. }
                }
                | Self::Receipt { stage: Stage::Decrypted, .. }
        )
    }

    /// As a nurse says it, if it concerns care. Of a device or computer that is missed, its alarm tells.
    pub fn for_nurses(&self, name: impl Fn(&DeviceId) -> String) -> Option<String> {
        Some(match self {
            Self::Consultation { patient, step: ConsultationStep::Written { .. }, by } => match by {
                Some(by) => format!("{by} wrote to {patient}"),
                None => format!("{patient} wrote to the clinic"),
            },
            Self::Alert { text, .. } => self.alert_sent(text, None),
            Self::Alarm { .. }
            | Self::Heartbeat { .. }
            | Self::Silenced { .. }
            | Self::Limits { .. }
            | Self::Unmonitored { .. }
            | Self::Observed { .. }
            | Self::ObservationWithdrawn { .. }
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
        let by = by.as_ref().map_or_else(String::new, |by| format!(", by {by}"));
        format!("{what} {whom}{at_once}{by}: {}", quoted(text))
    }
}
