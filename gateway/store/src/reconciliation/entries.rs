//! Exchanges the record entries that staff made or withdrew on another copy of the gateway.

use gateway_model::record::{Field, RecordItem, combined_allergies};
use protocol::{id::PatientId, time::UnixMillis};

use crate::{
    ReadTx, Result, WriteTx,
    column::integer,
    entries::{RecordEntry, entry},
};

impl ReadTx<'_> {
    /// Returns a page of all patients' entries, numbered above `after`.
    ///
    /// # Errors
    /// If the store fails.
    pub fn all_entries_after(&self, after: u64) -> Result<Vec<RecordEntry>> {
        self.all("SELECT * FROM record_entries WHERE n > ?1 ORDER BY n LIMIT 500", [integer(after)], entry)
    }
}

impl WriteTx<'_> {
    /// Stores another copy's entry and its withdrawal, and returns the entry if either was new here. Of two changes to a
    /// field, the later one counts; differing allergies are combined.
    ///
    /// # Errors
    /// If the store fails.
    pub fn import_entry(
        &self,
        patient: &PatientId,
        foreign: RecordEntry,
        now: UnixMillis,
    ) -> Result<Option<RecordEntry>> {
        let Some(mut person) = self.person(patient)? else { return Ok(None) };
        let known = self.first("SELECT * FROM record_entries WHERE id = ?1", [&foreign.id], entry)?;
        let (is_new, withdrawal) = (known.is_none(), foreign.withdrawn.clone());
        let allergies = self.value_of(&person, Field::Allergies)?;
        let stored = known
            .map_or_else(|| self.insert_entry(RecordEntry { patient: patient.clone(), ..foreign }), Ok)?;
        if let RecordItem::Change { field, value, previous } = &stored.item
            && is_new
        {
            let is_latest = self.entries_about(patient, &stored.item.topic(), 1)?.contains(&stored);
            if let Some(place) = field.of(&mut person.details) {
                if is_latest && (!field.is_of_stay() || stored.stay == person.admitted) {
                    *place = Some(value.clone()).filter(|value| !value.is_empty());
                    self.keep_person(&person)?;
                }
            } else if *field == Field::Allergies && allergies != *previous && allergies != *value {
                let both = [(Field::Allergies, combined_allergies(&allergies, value))].into();
                self.change_fields(&mut person, both, "the former primary", now)?;
            }
        }
        match withdrawal.filter(|_| stored.withdrawn.is_none()) {
            Some((time, by)) => self.withdraw_entry(stored, &by, time.max(now)).map(Some),
            None => Ok(is_new.then_some(stored)),
        }
    }
}
