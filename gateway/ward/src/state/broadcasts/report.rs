//! The delivery report of an alert.

use gateway_model::{
    event::rfc3339,
    view::{AlertKind, AlertReport, Missing, UnreadCause},
};
use gateway_store::alerts::{AlertProgress, RecipientProgress};
use protocol::{alert::Alert, id::AlertId, time::Now};

use super::{Broadcasts, delivery::is_emergency};
use crate::state::{context::Context, phones::Topic, sessions::Absence};

/// A stored alert with its delivery progress and any cancellation.
pub(crate) struct History {
    pub(crate) alert: Alert,
    pub(crate) progress: AlertProgress,
    pub(crate) cancelled_by: Option<AlertId>,
}

impl Broadcasts {
    pub(crate) fn report(
        &self,
        cx: Context<'_>,
        History { alert, mut progress, cancelled_by }: History,
        time: Now,
    ) -> AlertReport {
        let now = time.wall;

        self.pending.complete(alert.id(), &mut progress);
        let is_recorded = self.pending.alert(alert.id()).is_none();
        let later = self.pending.alerts().find(|later| later.alert.cancels() == Some(alert.id()));
        let cancelled_by = cancelled_by.or_else(|| later.map(|later| later.alert.id()));
        let is_valid = alert.expires() > now && cancelled_by.is_none();
        // Count current pairings too: if the clock was set back, a pairing may be dated after the alert's expiry.
        let gets_it = |recipient: &&RecipientProgress| {
            recipient.had_computer || recipient.is_paired && alert.expires() > now
        };
        let (recipients, without): (Vec<_>, Vec<_>) = progress.recipients.iter().partition(gets_it);
        let is_here = |recipient: &&RecipientProgress| cx.directory.contains(&recipient.patient);
        let without = without.into_iter().filter(is_here).filter(|_| is_valid);
        let missing = |recipient: &&RecipientProgress| Missing {
            cause: None,
            patient: recipient.patient.to_string(),
            reason: if cancelled_by.is_some() {
                "called off before it was delivered".into()
            } else if alert.expires() <= now {
                "expired before it was delivered".into()
            } else if !recipient.is_paired {
                "no longer paired".into()
            } else if let Some(why) = self.deliveries.no_receipt(alert.id(), &recipient.patient) {
                why.to_string()
            } else if cx.sessions.roster().patient(&recipient.patient).is_some() {
                "connected, no receipt yet".into()
            } else if cx.phones.get(&recipient.patient).is_some() {
                self.why_unread(cx, &alert, recipient)
            } else {
                recipient.last_seen.map_or_else(
                    || if is_recorded { "never connected".into() } else { "not connected".into() },
                    |seen| format!("not connected since {}", rfc3339(seen)),
                )
            },
        };
        let unread = |recipient: &RecipientProgress| {
            let code = if cancelled_by.is_some() {
                "called off".into()
            } else if !is_valid
                && recipient.decrypted.is_none()
                && cx.phones.get(&recipient.patient).is_some()
            {
                "expired before it was delivered".into()
            } else {
                self.why_unread(cx, &alert, recipient)
            };
            let is_off = cancelled_by.is_none()
                && recipient.is_paired
                && cx.phones.get(&recipient.patient).is_none()
                && cx.sessions.roster().patient(&recipient.patient).is_none();
            let since = recipient.last_seen.filter(|_| is_off).map(rfc3339);
            let reason = since.as_ref().map_or_else(|| code.clone(), |since| format!("{code} since {since}"));
            Missing {
                patient: recipient.patient.to_string(),
                reason,
                cause: Some(UnreadCause { code, since }),
            }
        };
        let latencies = self.deliveries.latencies(alert.id());
        let (read, not_read): (Vec<_>, Vec<_>) =
            recipients.iter().copied().partition(|recipient| recipient.acknowledged.is_some());
        let undelivered = recipients.iter().filter(|recipient| recipient.decrypted.is_none());
        AlertReport {
            alert: alert.id().to_string(),
            text: alert.text().to_owned(),
            created: rfc3339(alert.created()),
            expires: rfc3339(alert.expires()),
            epoch: self.deliveries.epoch(alert.id()).map(|epoch| epoch.to_string()),
            recipients: recipients.len(),
            decrypted: recipients.iter().filter(|recipient| recipient.decrypted.is_some()).count(),
            acknowledged: read.len(),
            read: read.iter().map(|recipient| recipient.patient.to_string()).collect(),
            missing: undelivered.map(missing).collect(),
            kind: AlertKind::of(alert.priority()),
            unread: not_read.into_iter().filter(is_here).map(unread).collect(),
            no_computer: without.map(|recipient| recipient.patient.to_string()).collect(),
            addressed: Some(progress.recipients.len()).filter(|all| *all > recipients.len()),
            p50_ms: latencies.p50,
            p99_ms: latencies.p99,
            last_ms: latencies.last,
            cancels: alert.cancels().map(|id| id.to_string()),
            cancelled_by: cancelled_by.map(|id| id.to_string()),
            recorded: is_recorded,
            gateway_clock_ahead_ms: cx.clocks.own_error(time),
        }
    }

    /// Returns the reason, as shown to staff, why a patient has not confirmed reading an alert.
    fn why_unread(&self, cx: Context<'_>, alert: &Alert, recipient: &RecipientProgress) -> String {
        let RecipientProgress { patient, decrypted, is_paired, last_seen, .. } = recipient;
        if !is_paired {
            return "has no computer any more".into();
        }
        let is_on = cx.sessions.roster().patient(patient).is_some();
        // A connected phone app may be hidden, so its receipt does not mean that the alert is on the screen.
        if let Some(phone) = cx.phones.get(patient).filter(|_| !is_on || decrypted.is_some()) {
            return if decrypted.is_some() {
                "on the phone, not read"
            } else if phone.was_pushed(Topic::Alert(alert.id())) {
                "sent, not on the phone yet"
            } else if phone.is_failing() {
                "NOT SENT: notification failed"
            } else if cx.phones.can_push && phone.notifications().subscription.is_some() {
                "on its way"
            } else {
                "phone app closed, notifications off"
            }
            .into();
        }
        let takes_the_screen = is_emergency(alert);
        let is_out = cx.sessions.absence(patient) > Some(Absence::LinkLost);
        match (is_on, decrypted) {
            (true, Some(_)) if takes_the_screen && self.deliveries.is_behind(alert.id(), patient) => {
                "waits behind another emergency, no answer".into()
            }
            (true, Some(_)) if takes_the_screen => "on the screen, no answer".into(),
            (true, Some(_)) => "arrived, not opened".into(),
            (true, None) => match self.deliveries.no_receipt(alert.id(), patient) {
                Some(why) => why.to_string(),
                None => "on its way".into(),
            },
            (false, _) if is_out => "signed out".into(),
            (false, Some(_)) if takes_the_screen => "was on the screen, computer off".into(),
            (false, Some(_)) => "arrived, not opened; computer off".into(),
            (false, None) if last_seen.is_none() => "computer was never on".into(),
            (false, None) => "computer off".into(),
        }
    }
}
