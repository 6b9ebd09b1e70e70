//! Stores the verification state of the clinic's journal (`audit.json`). Each new pairing starts with an empty state.

use audit::witness::WitnessState;
use protocol::{id::PatientId, time::UnixMillis};
use serde::{Deserialize, Serialize};

use super::{Binding, IDENTITY, Store, StoreError};

pub(super) const AUDIT: &str = "audit.json";
/// Backup of the last audit file that was unreadable or held evidence of tampering from an earlier pairing.
pub(super) const EARLIER: &str = "audit-earlier.json";

#[derive(Serialize, Deserialize)]
struct AuditFile {
    gateway: String,
    patient: PatientId,
    paired: UnixMillis,
    memory: WitnessState,
}

impl AuditFile {
    fn of(binding: &Binding, memory: WitnessState) -> Self {
        let (gateway, patient) = (binding.gateway.gateway.to_string(), binding.patient.clone());
        Self { gateway, patient, paired: binding.paired, memory }
    }
}

impl Store {
    /// Loads the audit state of the current pairing.
    #[must_use]
    pub fn audit(&self, binding: &Binding) -> WitnessState {
        let new = AuditFile::of(binding, WitnessState::default());
        match self.read::<AuditFile>(AUDIT) {
            Ok(Some(kept))
                if (&kept.gateway, &kept.patient, kept.paired)
                    == (&new.gateway, &new.patient, new.paired) =>
            {
                return kept.memory;
            }
            Ok(Some(kept)) if kept.memory.altered().is_some() => {}
            Ok(_) => return new.memory,
            Err(error) => {
                tracing::warn!(%error, "cannot read the saved progress of the access log check; moving the file aside and starting again");
            }
        }
        std::fs::rename(self.path().join(AUDIT), self.path().join(EARLIER)).ok();
        new.memory
    }

    /// Stores the audit state, unless this client's data has been erased in the meantime.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn keep_audit(&self, binding: &Binding, memory: WitnessState) -> Result<(), StoreError> {
        let _alone = self.keys.lock();
        if self.path().join(IDENTITY).exists() {
            self.write(AUDIT, &AuditFile::of(binding, memory))
        } else {
            Ok(())
        }
    }
}
