//! How far an alert has come: who has read it, who has not, and why.

use std::{collections::BTreeSet, time::Duration};

use gateway_model::{
    event::rfc3339,
    view::{AlertKind, AlertReport, Missing},
};
use gateway_store::{
    StoreError, View,
    alerts::{AlertProgress, RecipientProgress},
};
use protocol::{
    alert::{Alert, Priority},
    id::{AlertId, ClientId},
};
use tokio::sync::broadcast::error::RecvError;

use super::AlertError;
use crate::{State, Ward};

impl Ward {
    /// Waits until every recipient's device has opened the alert, at most `wait`, and reports.
    ///
    /// # Errors
    /// [`AlertError::NoSuchAlert`], [`AlertError::Store`].
    pub async fn await_receipts(&self, id: AlertId, wait: Duration) -> Result<AlertReport, AlertError> {
        let mut events = self.subscribe();
        let complete = async {
            loop {
                if self.state().deliveries.is_complete(id) {
                    return;
                }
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
    pub async fn report(&self, id: AlertId) -> Result<AlertReport, AlertError> {
        if let Some(unwritten) = self.unwritten(id) {
            return Ok(self.tell(unwritten));
        }
        // First: what is written down meanwhile would be in neither.
        let late = self.state().unwritten.receipts_of(id);
        let found =
            self.store.read(move |view| view.alert(id)?.map(|alert| history(view, alert)).transpose());
        let mut history = found.await?.ok_or(AlertError::NoSuchAlert(id))?;
        late.complete(id, &mut history.progress);
        Ok(self.tell(history))
    }

    /// The last `limit` alerts, the newest first.
    ///
    /// # Errors
    /// [`AlertError::Store`].
    pub async fn alerts(&self, limit: u32) -> Result<Vec<AlertReport>, AlertError> {
        let mut reports = self.reports(move |view| view.alerts(limit)).await?;
        reports.truncate(usize::try_from(limit).unwrap_or(usize::MAX));
        Ok(reports)
    }

    /// All alerts that have not expired, and those that they cancel, the newest first.
    ///
    /// # Errors
    /// [`AlertError`] names the cause.
    pub async fn valid_alerts(&self) -> Result<Vec<AlertReport>, AlertError> {
        let now = self.now().wall;
        self.reports(move |view| view.valid_alerts(now)).await
    }

    /// The alerts that are not stored yet, then the selected ones.
    async fn reports(
        &self,
        select: impl FnOnce(&View<'_>) -> Result<Vec<Alert>, StoreError> + Send + 'static,
    ) -> Result<Vec<AlertReport>, AlertError> {
        let unwritten: Vec<AlertId> =
            self.state().unwritten.alerts().map(|raised| raised.alert.id()).collect();
        let unwritten = unwritten.into_iter().filter_map(|id| self.unwritten(id));
        let mut reports: Vec<AlertReport> = unwritten.map(|history| self.tell(history)).collect();
        let known: BTreeSet<String> = reports.iter().map(|report| report.alert.clone()).collect();
        // One by one: other lists come between, and no two alerts' recipients are held at once.
        let stored = self.store.list(select).await?.into_iter();
        for alert in stored.filter(|alert| !known.contains(&alert.id().to_string())) {
            let (id, late) = (alert.id(), self.state().unwritten.receipts_of(alert.id()));
            let mut history = self.store.list(move |view| history(view, alert)).await?;
            late.complete(id, &mut history.progress);
            reports.push(self.tell(history));
        }
        Ok(reports)
    }

    /// An alert that the store does not know yet.
    fn unwritten(&self, id: AlertId) -> Option<History> {
        let state = self.state();
        let alert = Alert::clone(&state.unwritten.alert(id)?.alert);
        Some(History { alert, progress: state.unwritten.progress(id)?, cancelled_by: None })
    }

    fn tell(&self, History { alert, mut progress, cancelled_by }: History) -> AlertReport {
        let time = self.now();
        let now = time.wall;
        let state = self.state();
        state.unwritten.complete(alert.id(), &mut progress);
        let is_recorded = state.unwritten.alert(alert.id()).is_none();
        let later = state.unwritten.alerts().find(|later| later.alert.cancels() == Some(alert.id()));
        let cancelled_by = cancelled_by.or_else(|| later.map(|later| later.alert.id()));
        let is_valid = alert.expires() > now && cancelled_by.is_none();
        // A clock that fell back puts the pairing after the end of the alert.
        let gets_it = |recipient: &&RecipientProgress| {
            recipient.had_computer || recipient.is_paired && alert.expires() > now
        };
        let (recipients, without): (Vec<_>, Vec<_>) = progress.recipients.iter().partition(gets_it);
        let is_here = |recipient: &&RecipientProgress| state.people.contains_key(&recipient.patient);
        let without = without.into_iter().filter(is_here).filter(|_| is_valid);
        let missing = |recipient: &&RecipientProgress| Missing {
            patient: recipient.patient.to_string(),
            reason: if cancelled_by.is_some() {
                "called off before it was delivered".into()
            } else if alert.expires() <= now {
                "expired before it was delivered".into()
            } else if !recipient.is_paired {
                "no longer paired".into()
            } else if let Some(why) = state.deliveries.no_receipt(alert.id(), &recipient.patient) {
                why.to_string()
            } else if state.roster.session(&ClientId::Patient(recipient.patient.clone())).is_some() {
                "connected, no receipt yet".into()
            } else {
                recipient.last_seen.map_or_else(
                    || if is_recorded { "never connected".into() } else { "not connected".into() },
                    |seen| format!("not connected since {}", rfc3339(seen)),
                )
            },
        };
        let unread = |recipient: &&RecipientProgress| Missing {
            patient: recipient.patient.to_string(),
            reason: match cancelled_by {
                Some(_) => "called off".into(),
                None => why_unread(&state, &alert, recipient),
            },
        };
        let latencies = state.deliveries.latencies(alert.id());
        let read = recipients.iter().filter(|recipient| recipient.acknowledged.is_some());
        let read: Vec<String> = read.map(|recipient| recipient.patient.to_string()).collect();
        AlertReport {
            alert: alert.id().to_string(),
            text: alert.text().to_owned(),
            created: rfc3339(alert.created()),
            expires: rfc3339(alert.expires()),
            epoch: state.deliveries.epoch(alert.id()).map(|epoch| epoch.to_string()),
            recipients: recipients.len(),
            decrypted: recipients.iter().filter(|recipient| recipient.decrypted.is_some()).count(),
            acknowledged: read.len(),
            read,
            missing: recipients
                .iter()
                .filter(|recipient| recipient.decrypted.is_none())
                .map(missing)
                .collect(),
            kind: AlertKind::of(alert.priority()),
            unread: recipients
                .iter()
                .copied()
                .filter(|recipient| recipient.acknowledged.is_none() && is_here(recipient))
                .map(|recipient| unread(&recipient))
                .collect(),
            no_computer: without.map(|recipient| recipient.patient.to_string()).collect(),
            addressed: Some(progress.recipients.len()).filter(|all| *all > recipients.len()),
            p50_ms: latencies.p50,
            p99_ms: latencies.p99,
            last_ms: latencies.last,
            cancels: alert.cancels().map(|id| id.to_string()),
            cancelled_by: cancelled_by.map(|id| id.to_string()),
            recorded: is_recorded,
            gateway_clock_ahead_ms: state.clocks.own_error(time),
        }
    }
}

/// What the store knows of an alert.
struct History {
    alert: Alert,
    progress: AlertProgress,
    cancelled_by: Option<AlertId>,
}

fn history(view: &View<'_>, alert: Alert) -> Result<History, StoreError> {
    let progress = view.progress(alert.id())?.ok_or(StoreError::UnknownAlert)?;
    Ok(History { cancelled_by: view.cancelled_by(alert.id())?, alert, progress })
}

/// Why somebody has not confirmed to have read an alert, in the words of who asks for it.
fn why_unread(state: &State, alert: &Alert, recipient: &RecipientProgress) -> String {
    let RecipientProgress { patient, decrypted, is_paired, last_seen, .. } = recipient;
    if !is_paired {
        return "has no computer any more".into();
    }
    let is_on = state.roster.session(&ClientId::Patient(patient.clone())).is_some();
    let since = last_seen.map_or_else(String::new, |seen| format!(" since {}", rfc3339(seen)));
    // What calls another one off waits as a message does.
    let takes_the_screen = alert.priority() == Priority::High && alert.cancels().is_none();
    let is_out = state.ended.contains(patient) || state.away.contains(patient);
    match (is_on, decrypted) {
        (true, Some(_)) if takes_the_screen && state.deliveries.is_behind(alert.id(), patient) => {
            "waits behind another emergency, no answer".into()
        }
        (true, Some(_)) if takes_the_screen => "on the screen, no answer".into(),
        (true, Some(_)) => "arrived, not opened".into(),
        (true, None) => match state.deliveries.no_receipt(alert.id(), patient) {
            Some(why) => why.to_string(),
            None => "on its way".into(),
        },
        (false, _) if is_out => format!("signed out{since}"),
        (false, Some(_)) if takes_the_screen => format!("was on the screen, computer off{since}"),
        (false, Some(_)) => format!("arrived, not opened; computer off{since}"),
        (false, None) if last_seen.is_none() => "computer was never on".into(),
        (false, None) => format!("computer off{since}"),
    }
}
