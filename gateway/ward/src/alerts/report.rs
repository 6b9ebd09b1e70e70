//! How far an alert has come: who has read it, who has not, and why.

use std::{collections::BTreeSet, time::Duration};

use gateway_model::view::AlertReport;
use gateway_store::{ReadTx, StoreError};
use protocol::{alert::Alert, id::AlertId};
use tokio::sync::broadcast::error::RecvError;

use super::AlertError;
use crate::{services::BroadcastService, state::broadcasts::report::History};

impl BroadcastService<'_> {
    /// Waits until every recipient's device has opened the alert, at most `wait`, and reports.
    ///
    /// # Errors
    /// [`AlertError::NoSuchAlert`], [`AlertError::Store`].
    pub async fn await_receipts(self, id: AlertId, wait: Duration) -> Result<AlertReport, AlertError> {
        let mut events = self.ward.subscribe();
        let complete = async {
            while !self.ward.state().broadcasts.is_complete(id) {
                // Whatever happened, a receipt may have been among it.
                if let Err(RecvError::Closed) = events.recv().await {
                    return;
                }
            }
        };
        // Late or complete, the report says which.
        tokio::time::timeout(wait, complete).await.ok();
        self.report(id).await
    }

    /// How far an alert has come.
    ///
    /// # Errors
    /// [`AlertError::NoSuchAlert`], [`AlertError::Store`].
    pub async fn report(self, id: AlertId) -> Result<AlertReport, AlertError> {
        if let Some(unwritten) = self.unwritten(id) {
            return Ok(self.tell(unwritten));
        }
        // First: what is written down meanwhile would be in neither.
        let late = self.ward.state().broadcasts.pending().receipts_of(id);
        let found =
            self.ward.store.read(move |view| view.alert(id)?.map(|alert| history(view, alert)).transpose());
        let mut history = found.await?.ok_or(AlertError::NoSuchAlert(id))?;
        late.complete(id, &mut history.progress);
        Ok(self.tell(history))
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
    /// [`AlertError`] names the cause.
    pub async fn valid_alerts(self) -> Result<Vec<AlertReport>, AlertError> {
        let now = self.ward.now().wall;
        self.reports(move |view| view.valid_alerts(now)).await
    }

    /// The alerts that are not stored yet, then the selected ones.
    async fn reports(
        self,
        select: impl FnOnce(&ReadTx<'_>) -> Result<Vec<Alert>, StoreError> + Send + 'static,
    ) -> Result<Vec<AlertReport>, AlertError> {
        let unwritten: Vec<AlertId> =
            self.ward.state().broadcasts.pending().alerts().map(|raised| raised.alert.id()).collect();
        let unwritten = unwritten.into_iter().filter_map(|id| self.unwritten(id));
        let mut reports: Vec<AlertReport> = unwritten.map(|history| self.tell(history)).collect();
        let known: BTreeSet<String> = reports.iter().map(|report| report.alert.clone()).collect();
        // One by one: other lists come between, and no two alerts' recipients are held at once.
        let stored = self.ward.store.list(select).await?.into_iter();
        for alert in stored.filter(|alert| !known.contains(&alert.id().to_string())) {
            let (id, late) = (alert.id(), self.ward.state().broadcasts.pending().receipts_of(alert.id()));
            let mut history = self.ward.store.list(move |view| history(view, alert)).await?;
            late.complete(id, &mut history.progress);
            reports.push(self.tell(history));
        }
        Ok(reports)
    }

    /// An alert that the store does not know yet.
    fn unwritten(self, id: AlertId) -> Option<History> {
        let state = self.ward.state();
        let alert = Alert::clone(&state.broadcasts.pending().alert(id)?.alert);
        Some(History { alert, progress: state.broadcasts.pending().progress(id)?, cancelled_by: None })
    }

    fn tell(self, history: History) -> AlertReport {
        let state = self.ward.state();
        state.broadcasts.report(state.context(), history, self.ward.now())
    }
}

fn history(view: &ReadTx<'_>, alert: Alert) -> Result<History, StoreError> {
    let progress = view.progress(alert.id())?.ok_or(StoreError::UnknownAlert)?;
    Ok(History { cancelled_by: view.cancelled_by(alert.id())?, alert, progress })
}
