//! Transfers the notes, changes and corrections that staff entered on a superseded primary.

use std::collections::{BTreeMap, BTreeSet};

use gateway_model::record::RecordItem;
use gateway_store::{StoreError, entries::RecordEntry};
use host::exit::ExitError;
use protocol::id::PatientId;

use super::EntryPage;
use crate::{pairing::PeopleError, services::FailoverService};

/// The patient whom a link names, whether or not it is withdrawn.
fn other(entry: &RecordEntry) -> Option<PatientId> {
    if let RecordItem::Link { other } = &entry.item { other.parse().ok() } else { None }
}

impl FailoverService<'_> {
    /// Returns the next record entries after a cursor, or `None` at the end.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn export_entries(self, after: u64) -> Result<Option<EntryPage>, StoreError> {
        let page = self.ward.store.list(move |view| {
            let entries = view.all_entries_after(after)?;
            let Some(cursor) = entries.last().map(|last| last.number) else { return Ok(None) };
            let ids: BTreeSet<_> = entries
                .iter()
                .flat_map(|entry| other(entry).into_iter().chain([entry.patient.clone()]))
                .collect();
            let patients =
                ids.iter().filter_map(|id| view.export_patient(id).transpose()).collect::<Result<_, _>>()?;
            Ok(Some(EntryPage { cursor, patients, entries }))
        });
        page.await
    }

    /// Stores a superseded primary's record entries and withdrawals.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn merge_entries(
        self,
        EntryPage { patients, entries, .. }: EntryPage,
    ) -> Result<(), ExitError> {
        self.import_patients(patients.clone()).await?;
        let now = self.ward.now().wall;
        let merged = self.ward.store.write(move |ledger| {
            let (mut ids, mut changed) = (BTreeMap::new(), BTreeSet::new());
            for patient in patients {
                ids.extend(ledger.patient_with(&patient.identity)?.map(|own| (patient.id, own)));
            }
            for mut entry in entries {
                let Some(patient) = ids.get(&entry.patient) else { continue };
                if let Some(other) = other(&entry) {
                    let Some(other) = ids.get(&other) else { continue };
                    entry.item = RecordItem::Link { other: other.to_string() };
                }
                if ledger.import_entry(patient, entry, now)? {
                    changed.insert(patient.clone());
                }
            }
            Ok(changed)
        });
        for patient in merged.await.map_err(PeopleError::from)? {
            self.ward.admissions().refresh_with_linked(&patient, None).await?;
        }
        Ok(())
    }
}
