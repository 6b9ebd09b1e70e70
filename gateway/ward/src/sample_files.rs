//! Finds and reports damaged sample files, and reads the samples that are still intact. The backup and replication
//! perform the repairs.

use std::{collections::BTreeSet, time::Duration};

use gateway_model::{
    arguments::Stream,
    journal::{JournalEvent, SampleFileStep},
    view::{IntactRows, IntactVitals},
};
use gateway_store::{
    StoreError,
    sample_files::{REPAIR_GRACE, SCRUB_STEP, SampleFile, Scrub},
};
use protocol::{id::PatientId, time::UnixMillis};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    history::stored_view,
    pairing::{AT_ONCE, PeopleError},
    services::{MaintenanceService, RecordService},
};

/// Interval at which damaged files are read again: an administrator may have replaced them.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Interval at which a reader of the sample stream checks whether a file has been repaired.
const REPAIR_POLL: Duration = Duration::from_millis(500);

impl MaintenanceService<'_> {
    /// Verifies every sample file after start-up, and then daily. Never returns.
    pub(crate) async fn run_scrub(self) {
        let mut scrub = Scrub::default();
        loop {
            sleep(SCRUB_STEP).await;
            let now = self.ward.now().mono;
            let Some(before) = scrub.due(now) else { continue };
            let file = self.ward.store.verify_file_before(before).await;
            let file = file.inspect_err(|error| tracing::warn!(%error, "cannot verify the sample files"));
            scrub.advance(file.ok().flatten(), now);
        }
    }

    /// Journals each damaged file once. Never returns.
    pub(crate) async fn run_damage_reports(self) {
        let (store, mut reported) = (&self.ward.store, BTreeSet::new());
        let mut changes = store.damaged_files().watch();
        changes.mark_changed();
        loop {
            let is_recheck = timeout(RECHECK_INTERVAL, changes.changed()).await.is_err();
            reported.retain(|file| store.damaged_files().contains(*file));
            for file in store.damaged_files().numbers() {
                if is_recheck || !reported.contains(&file) {
                    // A successful read clears a temporary failure, such as a lack of file descriptors.
                    store.verify_file(file).await.ok();
                }
                if store.damaged_files().contains(file) && reported.insert(file) {
                    self.ward.log_event(JournalEvent::SampleFile { file, step: SampleFileStep::Damaged });
                }
            }
        }
    }

    /// Replaces a damaged file with a copy, provided that the copy is intact, and journals `step`. Blocks on the disk.
    pub fn repair_sample_file(self, file: &SampleFile, copy: &[u8], step: SampleFileStep) {
        match file.repair(copy) {
            Ok(true) => self.ward.log_event(JournalEvent::SampleFile { file: file.number, step }),
            Ok(false) => {}
            Err(error) => tracing::warn!(%error, file = file.number, "cannot repair a sample file"),
        }
    }
}

impl RecordService<'_> {
    /// Like [`Self::vitals`], or [`Self::vitals_between`] if a period is given, but skips damaged samples.
    ///
    /// # Errors
    /// Fails for the same reasons as [`Self::vitals`].
    pub async fn intact_vitals(
        self,
        patient: &PatientId,
        period: Option<(UnixMillis, UnixMillis)>,
        before: Option<u64>,
        last: u32,
    ) -> Result<IntactVitals, PeopleError> {
        if last > AT_ONCE {
            return Err(PeopleError::TooMany);
        }
        let id = patient.clone();
        let read = self.ward.store.list(move |view| {
            let found = view.intact(|view| match period {
                Some((since, until)) => view.vitals_between(&id, since, (until, before.unwrap_or(0)), last),
                None => view.vitals_before(&id, before.unwrap_or(u64::MAX), last),
            });
            Ok((view.is_patient(&id)?, found?))
        });
        let (known, (samples, skipped)) = read.await?;
        if !known && samples.is_empty() {
            return Err(PeopleError::NoPatient(patient.clone()));
        }
        let samples = samples.iter().map(stored_view).collect();
        Ok(IntactVitals { samples, damaged_files: skipped.into_keys().collect() })
    }

    /// Returns the samples after `done`, or after the reader's stored position. Waits briefly for the repair of damaged
    /// samples, and then skips them.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn intact_rows(
        self,
        reader: &str,
        done: Option<u64>,
        limit: u32,
    ) -> Result<IntactRows, StoreError> {
        let (deadline, limit) = (Instant::now() + 2 * REPAIR_GRACE, limit.clamp(1, AT_ONCE));
        loop {
            let reader = reader.to_owned();
            let read = self.ward.store.list(move |view| {
                let after = done.map_or_else(|| view.reader(&reader, Stream::Samples), Ok)?;
                let (samples, skipped) = view.intact_outbox_after(after, limit)?;
                let last = samples.get(limit as usize - 1).map(|last| last.cursor);
                let exclusions = view.stream_exclusions(&samples)?;
                Ok(IntactRows {
                    rows: samples.iter().map(|sample| exclusions.row(sample)).collect(),
                    done: last.map_or_else(|| view.end_of(Stream::Samples), Ok)?,
                    damaged_files: skipped.into_keys().collect(),
                })
            });
            match read.await {
                Err(StoreError::Corrupt(_)) if Instant::now() < deadline => sleep(REPAIR_POLL).await,
                read => return read,
            }
        }
    }
}
