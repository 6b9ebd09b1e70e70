//! Stores the ids by which resent home readings are recognised, and dates the assignment of their source.

use gateway_model::record::RecordItem;
use protocol::{
    id::{DeviceId, PatientId},
    time::UnixMillis,
};
use rusqlite::params;

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Text, json, text, to_json},
};

impl ReadTx<'_> {
    /// The start of a new assignment for a source whose readings arrive in any order. It covers the stay and the
    /// `earliest` reading, but follows any earlier assignment. A wrong-patient mark extends up to this time.
    ///
    /// # Errors
    /// [`StoreError::UnknownClient`] if the patient is unknown or erased.
    pub fn start_of_single_source(
        &self,
        device: DeviceId,
        patient: &PatientId,
        earliest: UnixMillis,
    ) -> Result<UnixMillis> {
        let person = self.person(patient)?.ok_or(StoreError::UnknownClient)?;
        let marks =
            self.entries_about(patient, "wrong_patient", 10_000)?.into_iter().filter_map(|entry| match entry
                .item
            {
                RecordItem::WrongPatient { device: marked, until_ms, .. } if marked == device.to_string() => {
                    Some(UnixMillis(until_ms))
                }
                _ => None,
            });
        let ends = self.wearers(device)?.into_iter().filter_map(|earlier| earlier.until).chain(marks);
        Ok(ends.map(|end| UnixMillis(end.0 + 1)).fold(earliest.min(person.admitted), Ord::max))
    }

    /// # Errors
    /// If the store fails.
    pub fn home_uploads(&self) -> Result<Vec<(PatientId, Vec<u32>)>> {
        self.all("SELECT * FROM home_uploads", [], |row| Ok((text(row, "patient")?, json(row, "ids")?)))
    }
}

impl WriteTx<'_> {
    /// # Errors
    /// If the store fails.
    pub fn save_home_uploads(&self, patient: &PatientId, ids: &[u32]) -> Result<()> {
        self.run(
            "INSERT OR REPLACE INTO home_uploads VALUES (?1, ?2)",
            params![Text(patient), to_json(&ids)?],
        )
    }
}
