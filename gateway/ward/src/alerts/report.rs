//! Alert delivery reports: which patients have read an alert, and why the others have not.

use std::{collections::BTreeSet, time::Duration};

use gateway_model::view::AlertReport;
use gateway_store::{ReadTx, StoreError};
use protocol::{alert::Alert, id::AlertId};
use tokio::sync::broadcast::error::RecvError;

use super::AlertError;
use crate::{services::BroadcastService, state::broadcasts::report::History};

impl BroadcastService<'_> {
    /// Waits up to `wait` for every recipient's computer to decrypt the alert, then returns the delivery report.
    ///
    /// # Errors
    /// [`AlertError::NoSuchAlert`], [`AlertError::Store`].
    pub async fn await_receipts(self, id: AlertId, wait: Duration) -> Result<AlertReport, AlertError> {
        let mut events = self.ward.subscribe_to_journal();
        let complete = async {
            while !self.ward.state().broadcasts.is_complete(id) {
                // Check again after any event, or after missed events, because a receipt may have arrived.
                if let Err(RecvError::Closed) = events.recv().await {
                    return;
                }
            }
        };
        // A timeout is not an error: the report shows which receipts are missing.
        tokio::time::timeout(wait, complete).await.ok();
        self.report(id).await
    }

    /// Returns the delivery report of an alert.
    ///
    /// # Errors
    /// [`AlertError::NoSuchAlert`], [`AlertError::Store`].
    pub async fn report(self, id: AlertId) -> Result<AlertReport, AlertError> {
        if let Some(unwritten) = self.pending_history(id) {
            return Ok(self.build_report(unwritten));
        }
        // Read pending receipts before the store; in the other order, one committed in between would be missed.
        let late = self.ward.state().broadcasts.pending().receipts_of(id);
        let found =
            self.ward.store.read(move |view| view.alert(id)?.map(|alert| history(view, alert)).transpose());
        let mut history = found.await?.ok_or(AlertError::NoSuchAlert(id))?;
        late.complete(id, &mut history.progress);
        Ok(self.build_report(history))
    }

    /// The last `limit` alerts, the newest first.
    ///
    /// # Errors
    /// [`AlertError::Store`].
    pub async fn alerts(self, limit: u32) -> Result<Vec<AlertReport>, AlertError> {
        let mut reports = self.reports(move |view| view.alerts(limit)).await?;
        reports.truncate(usize::try_from(limit).unwrap_or(usize::MAX));
        Ok(reports)
    }

    /// All alerts that have not expired, and those that they cancel, the newest first.
    ///
    /// # Errors
    /// See [`AlertError`] for the possible causes.
    pub async fn valid_alerts(self) -> Result<Vec<AlertReport>, AlertError> {
        let now = self.ward.now().wall;
        self.reports(move |view| view.valid_alerts(now)).await
    }

    /// Returns delivery reports for the alerts that are not stored yet, followed by those that `select` reads.
    async fn reports(
        self,
        select: impl FnOnce(&ReadTx<'_>) -> Result<Vec<Alert>, StoreError> + Send + 'static,
    ) -> Result<Vec<AlertReport>, AlertError> {
        let unwritten: Vec<AlertId> =
            self.ward.state().broadcasts.pending().alerts().map(|raised| raised.alert.id()).collect();
        let unwritten = unwritten.into_iter().filter_map(|id| self.pending_history(id));
        let mut reports: Vec<AlertReport> = unwritten.map(|history| self.build_report(history)).collect();
        let known: BTreeSet<String> = reports.iter().map(|report| report.alert.clone()).collect();
        // Query one alert at a time, so that other queries can run in between and only one recipient list is loaded at
        // once.
        let stored = self.ward.store.list(select).await?.into_iter();
        for alert in stored.filter(|alert| !known.contains(&alert.id().to_string())) {
            let (id, late) = (alert.id(), self.ward.state().broadcasts.pending().receipts_of(alert.id()));
            let mut history = self.ward.store.list(move |view| history(view, alert)).await?;
            late.complete(id, &mut history.progress);
            reports.push(self.build_report(history));
        }
        Ok(reports)
    }

    /// Returns the delivery history of an alert that has not been stored yet.
    fn pending_history(self, id: AlertId) -> Option<History> {
        let state = self.ward.state();
        let alert = Alert::clone(&state.broadcasts.pending().alert(id)?.alert);
        Some(History { alert, progress: state.broadcasts.pending().progress(id)?, cancelled_by: None })
    }

    fn build_report(self, history: History) -> AlertReport {
        let state = self.ward.state();
        state.broadcasts.report(state.context(), history, self.ward.now())
    }
}

fn history(view: &ReadTx<'_>, alert: Alert) -> Result<History, StoreError> {
    let progress = view.progress(alert.id())?.ok_or(StoreError::UnknownAlert)?;
    Ok(History { cancelled_by: view.cancelled_by(alert.id())?, alert, progress })
}
