//! Periodic store maintenance: moves older samples into files and deletes them when their retention period ends.

use std::time::Duration;

use gateway_model::{
    actor::Actor,
    event::rfc3339,
    journal::JournalEvent,
    view::{Compacted, HoldView, RetentionView},
};
use gateway_store::{StoreError, maintenance::StorageStats};
use protocol::{id::PatientId, time::UnixMillis};

use crate::{pairing::PeopleError, services::MaintenanceService};

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(86_400);
/// How often to check for hours that have no cached trend summary.
const TREND_CACHE_INTERVAL: Duration = Duration::from_secs(600);
/// Delay from start-up to the first pruning, so that clients can first reveal a wrong gateway clock.
const FIRST_PRUNE_DELAY: Duration = Duration::from_secs(3_600);
/// The time budget for one compaction request.
const COMPACTION_BUDGET: Duration = Duration::from_secs(1);
/// Maximum number of sample files pruned per day, a few weeks' worth for a clinic. The limit stops a clock that is
/// temporarily years ahead from deleting all records.
const MAX_PRUNED_FILES_PER_DAY: usize = 500;
/// Extra daily pruning allowance per legacy device, which fills 17 files a day. Each file is thinned once and deleted
/// once.
const MORE_FOR_LEGACY: usize = 40;

impl MaintenanceService<'_> {
    /// Runs store maintenance every minute and prunes expired samples daily. Never returns.
    pub(crate) async fn run_store_upkeep(self) {
        let mut minute = tokio::time::interval(MINUTE);
        let mut prune_at = self.ward.now().mono + FIRST_PRUNE_DELAY;
        loop {
            minute.tick().await;
            self.ward.records().wipe().await;
            let now = self.ward.now();
            if let Err(error) = self.maintain_store().await {
                tracing::warn!(%error, "store maintenance failed; will retry");
            }
            if now.mono >= prune_at && self.ward.state().clocks.own_error(now).is_none() {
                prune_at = now.mono + DAY;
                if let Err(error) = self.prune_store(now.wall).await {
                    tracing::warn!(%error, "cannot prune expired samples; will retry");
                }
            }
            self.measure_store().await;
        }
    }

    /// Periodically caches hourly trend summaries. Never returns.
    pub(crate) async fn run_trend_cache(self) {
        let mut tick = tokio::time::interval(TREND_CACHE_INTERVAL);
        loop {
            tick.tick().await;
            if let Err(error) = self.ward.records().summarise_hours().await {
                tracing::warn!(%error, "cannot update the trend cache; long trends may be slow");
            }
            if let Err(error) = self.index_quantities().await {
                tracing::warn!(%error, "cannot index the sample files; searches may be slow");
            }
        }
    }

    /// Indexes the quantities in the sample files of earlier releases and restored backups, for a few minutes at most.
    pub(crate) async fn index_quantities(self) -> Result<(), StoreError> {
        let (mut last, began) = (None, self.ward.now().mono);
        while self.ward.now().mono.since(began) < 5 * MINUTE {
            let step = self.ward.now().mono;
            let read = self.ward.store.list(move |view| {
                let next = view.next_unindexed(last.as_ref())?;
                Ok(next.map(|(run, patient)| (view.measured_in(run, &patient), run, patient)))
            });
            let Some((measured, run, patient)) = read.await? else { break };
            last = Some((run, patient.clone()));
            // A damaged file stays unindexed, so that searches still report it.
            if let Ok(measured) = measured {
                self.ward
                    .store
                    .write(move |ledger| ledger.index_quantities(run, &patient, &measured))
                    .await?;
            }
            // Pause for as long as the work took, as in `maintain_store`.
            tokio::time::sleep(self.ward.now().mono.since(step)).await;
        }
        Ok(())
    }

    async fn maintain_store(self) -> Result<(), StoreError> {
        loop {
            // Read the clock again for each step, because the loop may run for hours while new samples arrive.
            let began = self.ward.now();
            if !self.ward.store.keep_up(began.wall, false).await? {
                return Ok(());
            }
            // Pause for as long as the work took, leaving half of the time for live monitoring.
            tokio::time::sleep(self.ward.now().mono.since(began.mono)).await;
        }
    }

    /// The retention periods. One of up to 120 minutes probably means months, so only the development profile applies it.
    pub(crate) fn retention(self) -> RetentionView {
        let policy = self.ward.store.retention();
        let [thin_after_ms, keep_ms] = [policy.all, policy.some].map(gateway_model::time::millis);
        let is_minutes = |ms: u64| ms.is_multiple_of(60_000) && (1..=120).contains(&(ms / 60_000));
        let is_trial = self.ward.profile() == Some(gateway_model::settings::Profile::Development);
        RetentionView {
            thin_after_ms,
            keep_ms,
            ambiguous: !is_trial && [thin_after_ms, keep_ms].into_iter().any(is_minutes),
        }
    }

    async fn prune_store(self, now: UnixMillis) -> Result<(), StoreError> {
        self.ward.store.sweep().await?;
        if self.retention().ambiguous {
            return Ok(());
        }
        let mut samples = 0;
        let most =
            MAX_PRUNED_FILES_PER_DAY + MORE_FOR_LEGACY * self.ward.legacy().watch_legacy().borrow().len();
        for _ in 0..most {
            let Some(gone) = self.ward.store.prune(now).await? else { break };
            samples += gone;
            tokio::task::yield_now().await;
        }
        if samples > 0 {
            self.ward.log_event(JournalEvent::Pruned { samples });
        }
        Ok(())
    }

    /// Refreshes the store's size figures shown in the status.
    pub async fn measure_store(self) {
        let now = self.ward.now().wall;
        if let Ok(figures) = self.ward.store.list(move |view| view.figures(now)).await {
            self.ward.state().health.set_storage(figures);
        }
    }

    /// Runs about a second of the compaction that normally happens in the background. Call it repeatedly until the
    /// result is `done`.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn compact(self) -> Result<Compacted, StoreError> {
        let (began, now) = (self.ward.now().mono, self.ward.now().wall);
        let mut done = false;
        while !done && self.ward.now().mono.since(began) < COMPACTION_BUDGET {
            done = !self.ward.store.keep_up(now, false).await?;
        }
        if done {
            // Flush the newest samples only once, or compaction would never finish while more arrive.
            self.ward.store.keep_up(now, true).await?;
            while self.ward.store.keep_up(now, false).await? {}
        }
        self.measure_store().await;
        let StorageStats { samples, bytes, to_take_over, .. } = self.ward.state().health.storage().clone();
        Ok(Compacted { done, to_take_over, samples, store_bytes: bytes })
    }

    /// Lists the retention holds: the patients whose vital signs are never pruned.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn holds(self) -> Result<Vec<HoldView>, StoreError> {
        let holds = self.ward.store.list(|view| view.holds()).await?;
        let view = |(patient, since): (PatientId, UnixMillis)| HoldView {
            patient: patient.to_string(),
            since: rfc3339(since),
        };
        Ok(holds.into_iter().map(view).collect())
    }

    /// Places or releases a retention hold, which exempts a patient's vital signs from pruning.
    ///
    /// # Errors
    /// [`PeopleError::NoSuchClient`], [`PeopleError::Store`].
    pub async fn hold(
        self,
        patient: &PatientId,
        held: bool,
        by: &Actor,
    ) -> Result<Vec<HoldView>, PeopleError> {
        let (id, now) = (patient.clone(), self.ward.now().wall);
        let event = JournalEvent::Hold { patient: id.clone(), held, by: by.clone() };
        let done = self.ward.commit(event, now, move |ledger| ledger.hold(&id, held, now));
        done.await.map_err(|error| PeopleError::of_patient(error, patient))?;
        Ok(self.holds().await?)
    }
}
