//! The store's housekeeping, by the ward's clock: samples go into files as they get older, and go when their time has come.

use std::time::Duration;

use gateway_model::{
    actor::Actor,
    event::rfc3339,
    journal::JournalEvent,
    view::{Compacted, HoldView},
};
use gateway_store::{StoreError, upkeep::Figures};
use protocol::{id::PatientId, time::UnixMillis};

use crate::{pairing::PeopleError, services::MaintenanceService};

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(86_400);
/// How often it is looked for hours that have yet to be made out.
const DRAWN: Duration = Duration::from_secs(600);
/// After a start, clients have said by then what the time is.
const CLOCK_IS_SEEN: Duration = Duration::from_secs(3_600);
/// How long one answer about the housekeeping may take.
const PART: Duration = Duration::from_secs(1);
/// Most files that go in a day: some weeks of a clinic's. A clock that is years ahead for a while must not empty the record.
const MOST_A_DAY: usize = 500;
/// And more for each old device: it fills 17 a day, which are thinned once and deleted once.
const MORE_FOR_LEGACY: usize = 40;

impl MaintenanceService<'_> {
    /// Never returns.
    pub(crate) async fn run_store_upkeep(self) {
        let mut minute = tokio::time::interval(MINUTE);
        let mut prune_at = self.ward.now().mono + CLOCK_IS_SEEN;
        loop {
            minute.tick().await;
            self.ward.records().wipe().await;
            let now = self.ward.now();
            if let Err(error) = self.keep_up_store().await {
                tracing::warn!(%error, "the store's housekeeping waits");
            }
            if now.mono >= prune_at && self.ward.state().clocks.own_error(now).is_none() {
                prune_at = now.mono + DAY;
                if let Err(error) = self.prune_store(now.wall).await {
                    tracing::warn!(%error, "old samples stay for now");
                }
            }
            self.measure_store().await;
        }
    }

    /// Makes the past fit to be drawn; never returns.
    pub(crate) async fn run_trend_cache(self) {
        let mut tick = tokio::time::interval(DRAWN);
        loop {
            tick.tick().await;
            if let Err(error) = self.ward.records().draw_hours().await {
                tracing::warn!(%error, "a year cannot be drawn quickly yet");
            }
        }
    }

    async fn keep_up_store(self) -> Result<(), StoreError> {
        loop {
            // It may take hours: samples that come meanwhile have their own time.
            let began = self.ward.now();
            if !self.ward.store.keep_up(began.wall, false).await? {
                return Ok(());
            }
            // Half of the time is the ward's.
            tokio::time::sleep(self.ward.now().mono.since(began.mono)).await;
        }
    }

    async fn prune_store(self, now: UnixMillis) -> Result<(), StoreError> {
        self.ward.store.sweep().await?;
        let mut samples = 0;
        let most = MOST_A_DAY + MORE_FOR_LEGACY * self.ward.legacy().watch_legacy().borrow().len();
        for _ in 0..most {
            let Some(gone) = self.ward.store.prune(now).await? else { break };
            samples += gone;
            tokio::task::yield_now().await;
        }
        if samples > 0 {
            self.ward.happened(JournalEvent::Pruned { samples });
        }
        Ok(())
    }

    /// Asks the store how much it holds, for the status.
    pub async fn measure_store(self) {
        let now = self.ward.now().wall;
        if let Ok(figures) = self.ward.store.list(move |view| view.figures(now)).await {
            self.ward.state().health.set_storage(figures);
        }
    }

    /// Does now, in parts, what the store does by itself in time.
    ///
    /// # Errors
    /// The store's.
    pub async fn compact(self) -> Result<Compacted, StoreError> {
        let (began, now) = (self.ward.now().mono, self.ward.now().wall);
        let mut done = false;
        while !done && self.ward.now().mono.since(began) < PART {
            done = !self.ward.store.keep_up(now, false).await?;
        }
        if done {
            // Once: more come all the time.
            self.ward.store.keep_up(now, true).await?;
            while self.ward.store.keep_up(now, false).await? {}
        }
        self.measure_store().await;
        let Figures { samples, bytes, to_take_over, .. } = self.ward.state().health.storage().clone();
        Ok(Compacted { done, to_take_over, samples, store_bytes: bytes })
    }

    /// Whose vitals are kept whatever their age.
    ///
    /// # Errors
    /// The store's.
    pub async fn holds(self) -> Result<Vec<HoldView>, StoreError> {
        let holds = self.ward.store.list(|view| view.holds()).await?;
        let view = |(patient, since): (PatientId, UnixMillis)| HoldView {
            patient: patient.to_string(),
            since: rfc3339(since),
        };
        Ok(holds.into_iter().map(view).collect())
    }

    /// Keeps all vitals of a patient from now on, or lets their time come again.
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
        let happening = JournalEvent::Hold { patient: id.clone(), held, by: by.clone() };
        let done = self.ward.commit(happening, now, move |ledger| ledger.hold(&id, held, now));
        done.await.map_err(|error| PeopleError::of_patient(error, patient))?;
        Ok(self.holds().await?)
    }
}
