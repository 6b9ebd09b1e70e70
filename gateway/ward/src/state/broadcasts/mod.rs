//! Alerts to patients: their delivery and receipts, and the probes that check which patients are reachable.

pub(crate) mod delivery;
pub(crate) mod pending;
pub(crate) mod reachability;
pub(crate) mod report;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use host::entropy::system_rng;
use protocol::{
    alert::{Alert, Audience, Stage},
    error::Fault,
    group::Epoch,
    id::{AlertId, PatientId},
    time::{Monotonic, Now, UnixMillis},
};

use self::{
    delivery::{Deliveries, InFlight, is_emergency},
    pending::{PendingAlerts, RaisedAlert},
    reachability::{Drill, Probe},
};
use super::{directory::Directory, sessions::roster::Roster};

#[derive(Debug, Default)]
pub(crate) struct Broadcasts {
    deliveries: Deliveries,
    pending: PendingAlerts,
    /// Recently sent reachability probes, newest last.
    probes: VecDeque<Probe>,
    drills: BTreeMap<AlertId, Drill>,
    last_sequence: u64,
    /// Whether the last run sent alerts that it could not store.
    has_lost_alerts: bool,
}

impl Broadcasts {
    pub(crate) fn next_sequence(&mut self, at_least: u64) -> u64 {
        self.last_sequence = at_least.max(self.last_sequence + 1);
        self.last_sequence
    }

    /// Sends an alert to the connected recipients. Returns the group's epoch, if it was used, and the patients it was sent to.
    pub(crate) fn send(
        &mut self,
        roster: &mut Roster,
        alert: &Arc<Alert>,
        recipients: &BTreeSet<PatientId>,
        now: Monotonic,
    ) -> Result<(Option<Epoch>, BTreeSet<PatientId>), Fault> {
        let (epoch, sent) = if alert.audience() == Audience::Ward {
            let sent = roster.broadcast(alert, now, &mut system_rng())?;
            (Some(sent.epoch), sent.members)
        } else {
            (None, recipients.iter().filter(|patient| roster.direct(patient, alert)).cloned().collect())
        };
        self.deliveries.raise(Arc::clone(alert), recipients, &sent, epoch, now);
        Ok((epoch, sent))
    }

    /// Sends a patient who has just connected the alerts that they missed.
    pub(crate) fn catch_up(
        &mut self,
        roster: &Roster,
        patient: &PatientId,
        missed: impl Iterator<Item = Arc<Alert>>,
        now: Now,
    ) {
        let missed = missed.filter(|alert| !self.pending.is_settled(alert.id(), patient));
        // Send each missed alert once, in the order in which they were raised.
        let missed: BTreeMap<AlertId, Arc<Alert>> = missed.map(|alert| (alert.id(), alert)).collect();
        for alert in missed.into_values() {
            let sent = roster.direct_if_room(patient, &alert);
            self.deliveries.catch_up(&alert, patient, sent, now);
        }
    }

    /// See [`Deliveries::resume`].
    pub(crate) fn resume(&mut self, alert: &Arc<Alert>, unread: Vec<(PatientId, bool)>, now: Now) {
        self.deliveries.resume(alert, unread, now);
    }

    /// The valid alerts that a recipient has not read.
    pub(crate) fn outstanding(&self, now: Now) -> impl Iterator<Item = &InFlight> {
        self.deliveries.valid(now.wall).filter(|tracked| !tracked.unread().is_empty())
    }

    /// Each valid emergency's age and the number of admitted recipients who have not read it, by its sending time.
    pub(crate) fn unread_emergencies(
        &self,
        directory: &Directory,
        now: Now,
    ) -> BTreeMap<UnixMillis, (Duration, u32)> {
        let mut all = BTreeMap::new();
        for tracked in self.deliveries.valid(now.wall).filter(|tracked| is_emergency(tracked.alert())) {
            let unread = tracked.unread().iter().filter(|patient| directory.contains(patient)).count();
            let (_, count) =
                all.entry(tracked.alert().created()).or_insert_with(|| (tracked.age(now.mono), 0));
            *count = u32::try_from(unread).unwrap_or(u32::MAX).max(*count);
        }
        all
    }

    pub(crate) fn resend_due(&mut self, roster: &Roster, now: Now) {
        self.deliveries.send_due(now.mono, now.wall, |patient, alert| roster.direct_if_room(patient, alert));
    }

    /// Records a receipt's arrival. Returns the time since the alert was sent, if known.
    pub(crate) fn receipt_arrived(
        &mut self,
        alert: AlertId,
        patient: &PatientId,
        now: Monotonic,
    ) -> Option<Duration> {
        self.deliveries.receipt_arrived(alert, patient, now)
    }

    /// Updates an alert's delivery state after a receipt has been stored or queued for storage.
    pub(crate) fn confirm(&mut self, alert: AlertId, patient: &PatientId, stage: Stage, now: Monotonic) {
        self.deliveries.confirm(alert, patient, stage, now);
    }

    pub(crate) fn is_complete(&self, alert: AlertId) -> bool {
        self.deliveries.is_complete(alert)
    }

    pub(crate) const fn set_lost_alerts(&mut self, has_lost_alerts: bool) {
        self.has_lost_alerts = has_lost_alerts;
    }

    /// Whether an alert that the store does not know may have been sent to the whole ward.
    pub(crate) fn may_have_gone_to_all(&self, alert: AlertId) -> bool {
        self.has_lost_alerts || self.deliveries.audience(alert) == Some(Audience::Ward)
    }

    /// Holds an alert until it is stored.
    pub(crate) fn queue(&mut self, raised: RaisedAlert) {
        self.last_sequence = self.last_sequence.max(raised.alert.sequence());
        self.pending.insert(raised);
    }

    pub(crate) const fn pending(&self) -> &PendingAlerts {
        &self.pending
    }

    pub(crate) const fn pending_mut(&mut self) -> &mut PendingAlerts {
        &mut self.pending
    }
}
