//! Transfers the notes, changes and corrections that staff entered on a superseded primary.

use std::collections::{BTreeMap, BTreeSet};

use gateway_model::{actor::Actor, record::RecordItem};
use gateway_store::{StoreError, entries::RecordEntry};
use host::exit::ExitError;
use protocol::id::PatientId;

use super::EntryPage;
use crate::{pairing::PeopleError, record::entry_event, services::FailoverService};

fn former_primary() -> Actor {
    Actor::program("the former primary")
}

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
            let (mut ids, mut changed, mut marks) = (BTreeMap::new(), BTreeSet::new(), Vec::new());
            for patient in patients {
                ids.extend(ledger.patient_with(&patient.identity)?.map(|own| (patient.id, own)));
            }
            for mut entry in entries {
                let Some(patient) = ids.get(&entry.patient) else { continue };
                if let Some(other) = other(&entry) {
                    let Some(other) = ids.get(&other) else { continue };
                    entry.item = RecordItem::Link { other: other.to_string() };
                }
                if let Some(entry) = ledger.import_entry(patient, entry, now)? {
                    changed.insert(patient.clone());
                    marks.extend(matches!(entry.item, RecordItem::WrongPatient { .. }).then_some(entry));
                }
            }
            // Other systems learn of a mark from the journal.
            let events: Vec<_> = marks.iter().map(|mark| entry_event(mark, &former_primary())).collect();
            ledger.append_events(&events, now)?;
            Ok((changed, marks, events))
        });
        let (changed, marks, events) = merged.await.map_err(PeopleError::from)?;
        for patient in changed {
            self.ward.admissions().refresh_with_linked(&patient, None).await?;
        }
        events.into_iter().for_each(|event| self.ward.publish(event));
        for mark in marks {
            // An assignment that only the former primary knew has no live readings here.
            if let Err(error) = self.ward.pairing().apply_imported_mark(&mark, &former_primary()).await {
                tracing::warn!(%error, patient = %mark.patient, "an imported wrong-patient mark changed no live readings");
            }
        }
        Ok(())
    }
}
