//! Whose a sample is when a wearable has changed hands.

use protocol::{
    id::{DeviceId, PatientId},
    time::UnixMillis,
};
use rusqlite::params;

use super::{
    column::{Text, text, time},
    error::StoreError,
    ledger::View,
};

/// Who wears a device, or did.
pub(super) struct Worn {
    since: UnixMillis,
    pub(super) patient: PatientId,
    pub(super) is_now: bool,
}

/// Who of them wore the device at a time, as far as clocks tell. A device keeps its samples when it is paired anew, so they may
/// come under the binding of another patient. A pairing dated after `received` was dated by a wrong clock: it excludes nothing.
pub(super) fn worn_by(
    wearers: &[Worn],
    taken: Option<UnixMillis>,
    received: UnixMillis,
) -> Option<&PatientId> {
    let newest = wearers.last()?;
    if wearers.iter().all(|worn| worn.patient == newest.patient) {
        return Some(&newest.patient);
    }
    let taken = taken?;
    let worn = wearers.iter().rev().find(|worn| worn.since <= taken || worn.since > received);
    worn.or_else(|| wearers.first()).map(|worn| &worn.patient)
}

impl View<'_> {
    /// Since when a device is its present patient's, however often it got new keys meanwhile.
    pub(crate) fn worn_since(&self, device: DeviceId) -> Result<Option<UnixMillis>, StoreError> {
        let wearers = self.wearers(device)?;
        let present = wearers.chunk_by(|one, next| one.patient == next.patient).next_back();
        Ok(present.and_then(<[_]>::first).map(|worn| worn.since))
    }

    /// All who have worn a device, in the order of their pairings.
    pub(super) fn wearers(&self, device: DeviceId) -> Result<Vec<Worn>, StoreError> {
        self.all(
            "SELECT paired_at, patient, state = 'active' AS is_now FROM bindings
             WHERE doctor = ?1 AND kind = 'wearable' AND client = ?2 AND state != 'pending'
             ORDER BY binding",
            params![Text(self.doctor), Text(device)],
            |row| {
                Ok(Worn {
                    since: time(row, "paired_at")?,
                    patient: text(row, "patient")?,
                    is_now: row.get("is_now")?,
                })
            },
        )
    }
}
