//! What this computer knows of the clinic's journal (`audit.json`). It belongs to one pairing; the next begins anew.

use audit::witness::Memory;
use protocol::{id::PatientId, time::UnixMillis};
use serde::{Deserialize, Serialize};

use super::{Binding, IDENTITY, Store, StoreError};

pub(super) const AUDIT: &str = "audit.json";
/// The last one that had evidence and is of an earlier pairing, or that could not be read.
pub(super) const EARLIER: &str = "audit-earlier.json";

#[derive(Serialize, Deserialize)]
struct KeptAudit {
    gateway: String,
    patient: PatientId,
    paired: UnixMillis,
    memory: Memory,
}

impl KeptAudit {
    fn of(binding: &Binding, memory: Memory) -> Self {
        let (gateway, patient) = (binding.gateway.gateway.to_string(), binding.patient.clone());
        Self { gateway, patient, paired: binding.paired, memory }
    }
}

impl Store {
    /// What is known under this pairing.
    #[must_use]
    pub fn audit(&self, binding: &Binding) -> Memory {
        let new = KeptAudit::of(binding, Memory::default());
        match self.read::<KeptAudit>(AUDIT) {
            Ok(Some(kept))
                if (&kept.gateway, &kept.patient, kept.paired)
                    == (&new.gateway, &new.patient, new.paired) =>
            {
                return kept.memory;
            }
            Ok(Some(kept)) if kept.memory.altered().is_some() => {}
            Ok(_) => return new.memory,
            Err(error) => {
                tracing::warn!(%error, "what the clinic's journal was is set aside, and watched anew");
            }
        }
        std::fs::rename(self.path().join(AUDIT), self.path().join(EARLIER)).ok();
        new.memory
    }

    /// Keeps it, unless this computer was erased meanwhile.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn keep_audit(&self, binding: &Binding, memory: Memory) -> Result<(), StoreError> {
        let _alone = self.keys.lock();
        if self.path().join(IDENTITY).exists() {
            self.write(AUDIT, &KeptAudit::of(binding, memory))
        } else {
            Ok(())
        }
    }
}
