//! Tracks alerts in flight: which receipts are outstanding and when to resend. This state is in memory only; the store
//! is authoritative across restarts.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use gateway_model::time::millis;
use protocol::{
    alert::{Alert, Audience, NoReceipt, Priority, Stage},
    group::Epoch,
    id::{AlertId, PatientId},
    time::{Monotonic, Now, UnixMillis},
};

/// If a connected patient sends no receipt within this time, the alert is resent over that patient's own session.
const RESEND_AFTER: Duration = Duration::from_secs(3);
/// The resend interval for a patient client that displays an alert but cannot store it.
const UNSTORED_RESEND_AFTER: Duration = Duration::from_secs(60);
/// Maximum time that a resend is postponed while other patients' receipts are still arriving.
const MAX_RESEND_DELAY: Duration = Duration::from_secs(30);

/// Maximum number of tracked alerts. Expired alerts are evicted first, and unread emergencies last.
const MAX_TRACKED_ALERTS: usize = 1_024;

/// An alert's delivery state for a recipient who has not sent a receipt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DeliveryState {
    /// The patient is offline; the alert is sent when they reconnect.
    Absent,
    /// The patient has reconnected, but their outbound queue was full.
    NoRoom,
    /// The alert was last sent at this time.
    Sent(Monotonic),
}

#[derive(Debug)]
pub(crate) struct InFlight {
    alert: Arc<Alert>,
    epoch: Option<Epoch>,
    /// The alert's age when tracking began, which is non-zero if it was reloaded from the store.
    age: Duration,
    /// When tracking of this alert began.
    since: Monotonic,
    /// When the last receipt arrived, or when tracking began if none has.
    heard: Monotonic,
    waiting: BTreeMap<PatientId, DeliveryState>,
    /// Recipients who have not confirmed reading the alert.
    unread: BTreeSet<PatientId>,
    /// The reasons that patient clients gave for sending no receipt.
    no_receipts: BTreeMap<PatientId, NoReceipt>,
    /// For each receipt, the milliseconds from raising the alert to storing the receipt.
    latencies: Vec<u64>,
}

impl InFlight {
    fn stored(alert: &Arc<Alert>, now: Now) -> Self {
        Self {
            alert: Arc::clone(alert),
            epoch: None,
            age: now.wall.since(alert.created()),
            since: now.mono,
            heard: now.mono,
            waiting: BTreeMap::new(),
            unread: BTreeSet::new(),
            no_receipts: BTreeMap::new(),
            latencies: Vec::new(),
        }
    }

    pub(crate) const fn alert(&self) -> &Arc<Alert> {
        &self.alert
    }

    pub(crate) fn age(&self, now: Monotonic) -> Duration {
        self.age + now.since(self.since)
    }

    pub(crate) const fn unread(&self) -> &BTreeSet<PatientId> {
        &self.unread
    }

    /// Whether the patient has yet to read this emergency, or to receive any other alert.
    pub(crate) fn is_awaited_from(&self, patient: &PatientId) -> bool {
        self.unread.contains(patient) && (is_emergency(&self.alert) || self.waiting.contains_key(patient))
    }
}

/// Whether an alert fills the patient's screen. A cancellation does not; it waits like an announcement.
pub(crate) fn is_emergency(alert: &Alert) -> bool {
    alert.priority() == Priority::High && alert.cancels().is_none()
}

/// The delivery state of alerts raised since start-up, and of older alerts that a patient has yet to receive or read.
#[derive(Debug, Default)]
pub(crate) struct Deliveries {
    alerts: BTreeMap<AlertId, InFlight>,
}

/// Latency figures of an alert, in milliseconds; `None` before the first receipt.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Latencies {
    pub(crate) p50: Option<u64>,
    pub(crate) p99: Option<u64>,
    pub(crate) last: Option<u64>,
}

impl Latencies {
    pub(crate) fn of(mut sorted: Vec<u64>) -> Self {
        sorted.sort_unstable();
        let rank =
            |percent: usize| sorted.get((sorted.len() * percent).div_ceil(100).saturating_sub(1)).copied();
        Self { p50: rank(50), p99: rank(99), last: sorted.last().copied() }
    }
}

impl Deliveries {
    /// Starts tracking an alert that was just sent to the patients in `sent`. The other `recipients` are offline.
    pub(crate) fn raise(
        &mut self,
        alert: Arc<Alert>,
        recipients: &BTreeSet<PatientId>,
        sent: &BTreeSet<PatientId>,
        epoch: Option<Epoch>,
        now: Monotonic,
    ) {
        while self.alerts.len() >= MAX_TRACKED_ALERTS {
            let importance = |tracked: &InFlight| {
                let is_unread = is_emergency(&tracked.alert) && !tracked.unread.is_empty();
                (tracked.alert.expires() > alert.created(), is_unread, !tracked.waiting.is_empty())
            };
            let least = self.alerts.iter().min_by_key(|(_, tracked)| importance(tracked)).map(|(id, _)| *id);
            self.alerts.retain(|id, _| Some(*id) != least);
        }
        let waits =
            |patient| if sent.contains(patient) { DeliveryState::Sent(now) } else { DeliveryState::Absent };
        let waiting = recipients.iter().map(|patient| (patient.clone(), waits(patient))).collect();
        // A cancelled alert no longer waits to be read.
        if let Some(cancelled) = alert.cancels().and_then(|id| self.alerts.get_mut(&id)) {
            cancelled.unread.clear();
        }
        let (age, no_receipts, latencies) = (Duration::ZERO, BTreeMap::new(), Vec::new());
        let unread = recipients.clone();
        let on_its_way =
            InFlight { alert, epoch, age, since: now, heard: now, waiting, unread, no_receipts, latencies };
        self.alerts.insert(on_its_way.alert.id(), on_its_way);
    }

    /// Tracks a stored alert for a patient who has reconnected. If it was not `sent` just now, [`Self::send_due`] sends
    /// it.
    pub(crate) fn catch_up(&mut self, alert: &Arc<Alert>, patient: &PatientId, sent: bool, now: Now) {
        let on_its_way = self.alerts.entry(alert.id()).or_insert_with(|| InFlight::stored(alert, now));
        let waiting = if sent { DeliveryState::Sent(now.mono) } else { DeliveryState::NoRoom };
        on_its_way.unread.insert(patient.clone());
        on_its_way.waiting.insert(patient.clone(), waiting);
    }

    /// Tracks an alert from before a restart. `unread` gives each patient who has not read it, and whether it has
    /// arrived.
    pub(crate) fn resume(&mut self, alert: &Arc<Alert>, unread: Vec<(PatientId, bool)>, now: Now) {
        let tracked = self.alerts.entry(alert.id()).or_insert_with(|| InFlight::stored(alert, now));
        for (patient, has_arrived) in unread {
            tracked.waiting.extend((!has_arrived).then(|| (patient.clone(), DeliveryState::Absent)));
            tracked.unread.insert(patient);
        }
    }

    /// The tracked alerts that have not expired.
    pub(crate) fn valid(&self, now: UnixMillis) -> impl Iterator<Item = &InFlight> {
        self.alerts.values().filter(move |tracked| tracked.alert.expires() > now)
    }

    /// Records a receipt's arrival, before it is stored. Returns the alert's age if the alert is tracked.
    pub(crate) fn receipt_arrived(
        &mut self,
        alert: AlertId,
        patient: &PatientId,
        now: Monotonic,
    ) -> Option<Duration> {
        let on_its_way = self.alerts.get_mut(&alert)?;
        // A duplicate receipt must not postpone resends to other patients.
        if on_its_way.waiting.contains_key(patient) {
            on_its_way.heard = now;
        }
        Some(on_its_way.age(now))
    }

    /// Records a patient client's reason for sending no receipt.
    pub(crate) fn record_no_receipt(&mut self, alert: AlertId, patient: &PatientId, why: NoReceipt) {
        let on_its_way = self.alerts.get_mut(&alert);
        if let Some(on_its_way) = on_its_way.filter(|on| on.waiting.contains_key(patient)) {
            on_its_way.no_receipts.insert(patient.clone(), why);
        }
    }

    /// Returns the latest reason that a patient client gave for sending no receipt.
    pub(crate) fn no_receipt(&self, alert: AlertId, patient: &PatientId) -> Option<NoReceipt> {
        self.alerts.get(&alert)?.no_receipts.get(patient).copied()
    }

    /// Updates an alert's delivery state after a receipt has been stored.
    pub(crate) fn confirm(&mut self, alert: AlertId, patient: &PatientId, stage: Stage, now: Monotonic) {
        let Some(on_its_way) = self.alerts.get_mut(&alert) else { return };
        let after = on_its_way.age(now);
        if stage == Stage::Acknowledged {
            on_its_way.unread.remove(patient);
        }
        if on_its_way.waiting.remove(patient).is_some() && stage == Stage::Decrypted {
            on_its_way.latencies.push(millis(after));
        }
    }

    /// Resends the alerts that are due. `send` returns `false` if the patient is offline or their queue is full, in
    /// which case the alert stays due.
    pub(crate) fn send_due(
        &mut self,
        now: Monotonic,
        wall: UnixMillis,
        mut send: impl FnMut(&PatientId, &Arc<Alert>) -> bool,
    ) {
        for on_its_way in self.alerts.values_mut().filter(|on| on.alert.expires() > wall) {
            let are_coming = now.since(on_its_way.heard) < RESEND_AFTER;
            let patience = if are_coming { MAX_RESEND_DELAY } else { RESEND_AFTER };
            for (patient, waiting) in &mut on_its_way.waiting {
                let patience = match on_its_way.no_receipts.get(patient) {
                    // The client already displays the alert. Resend less often, so that it can store the alert once
                    // disk space is freed.
                    Some(&NoReceipt::NOT_KEPT) => UNSTORED_RESEND_AFTER,
                    _ => patience,
                };
                let is_due = match waiting {
                    DeliveryState::Absent => false,
                    DeliveryState::NoRoom => true,
                    DeliveryState::Sent(sent) => now.since(*sent) >= patience,
                };
                if is_due && send(patient, &on_its_way.alert) {
                    *waiting = DeliveryState::Sent(now);
                }
            }
        }
    }

    /// Whether an earlier unread emergency alert still occupies the patient's screen.
    pub(crate) fn is_behind(&self, alert: AlertId, patient: &PatientId) -> bool {
        let now = self.alerts.get(&alert).map(|on| on.alert.created());
        let mut earlier = self.alerts.range(..alert).map(|(_, on)| on);
        earlier.any(|on| {
            is_emergency(&on.alert) && Some(on.alert.expires()) > now && on.unread.contains(patient)
        })
    }

    /// Whether every recipient has decrypted the alert. An untracked alert counts as complete.
    pub(crate) fn is_complete(&self, alert: AlertId) -> bool {
        self.alerts.get(&alert).is_none_or(|on_its_way| on_its_way.waiting.is_empty())
    }

    /// The alert's audience, if the alert is still tracked.
    pub(crate) fn audience(&self, alert: AlertId) -> Option<Audience> {
        self.alerts.get(&alert).map(|on_its_way| on_its_way.alert.audience())
    }

    /// The group key epoch in which the alert was broadcast.
    pub(crate) fn epoch(&self, alert: AlertId) -> Option<Epoch> {
        self.alerts.get(&alert).and_then(|on_its_way| on_its_way.epoch)
    }

    pub(crate) fn latencies(&self, alert: AlertId) -> Latencies {
        Latencies::of(self.alerts.get(&alert).map(|on| on.latencies.clone()).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use crypto::{Secret, identity::SigningKey};
    use protocol::alert::Draft;

    use super::*;

    fn alert(n: u8) -> Arc<Alert> {
        let draft = Draft {
            id: AlertId::from_bytes([n; 16]),
            sequence: u64::from(n),
            created: UnixMillis(0),
            expires: UnixMillis(60_000),
            priority: Priority::High,
            audience: Audience::Ward,
            cancels: None,
            text: "x".into(),
        };
        Arc::new(draft.sign(&SigningKey::from_secret(&Secret::new([3; 32]))).unwrap())
    }

    fn patients() -> [PatientId; 2] {
        ["P1", "P2"].map(|id| id.parse().unwrap())
    }

    fn at(ms: u64) -> Now {
        Now { wall: UnixMillis(ms), mono: Monotonic(ms) }
    }

    #[test]
    fn latency_after_restart_counts_from_alert_creation() {
        let [patient, _] = patients();
        let mut deliveries = Deliveries::default();
        // The monotonic clock restarts with the gateway.
        let back = Now { wall: UnixMillis(50_000), mono: Monotonic(100) };
        deliveries.catch_up(&alert(1), &patient, true, back);
        let id = AlertId::from_bytes([1; 16]);
        let after = deliveries.receipt_arrived(id, &patient, Monotonic(300));
        deliveries.confirm(id, &patient, Stage::Decrypted, Monotonic(300));
        assert_eq!(
            (after, deliveries.latencies(id).last),
            (Some(Duration::from_millis(50_200)), Some(50_200))
        );
    }

    #[test]
    fn only_unconfirmed_deliveries_are_resent() {
        let [present, absent] = patients();
        let mut deliveries = Deliveries::default();
        deliveries.raise(
            alert(1),
            &[present.clone(), absent.clone()].into(),
            &[present.clone()].into(),
            None,
            Monotonic(0),
        );
        let due = |deliveries: &mut Deliveries, Now { wall, mono }| {
            let mut sent = Vec::new();
            deliveries.send_due(mono, wall, |patient, _| {
                sent.push(patient.clone());
                true
            });
            sent
        };
        assert_eq!(due(&mut deliveries, at(2_999)), []);
        assert_eq!(due(&mut deliveries, at(3_000)), std::slice::from_ref(&present));
        assert_eq!(due(&mut deliveries, at(3_001)), [], "no resend until the timeout passes again");
        deliveries.catch_up(&alert(1), &absent, true, at(4_000));
        deliveries.confirm(AlertId::from_bytes([1; 16]), &present, Stage::Decrypted, Monotonic(5_000));
        assert_eq!(due(&mut deliveries, at(9_000)), [absent]);
        assert_eq!(due(&mut deliveries, at(60_000)), [], "expired");
    }

    #[test]
    fn incoming_receipts_postpone_resends_up_to_a_limit() {
        let [slow, quick] = patients();
        let mut deliveries = Deliveries::default();
        let both = BTreeSet::from([slow.clone(), quick.clone()]);
        deliveries.raise(alert(1), &both, &both, None, Monotonic(0));
        let mut sent = |ms: u64, heard: u64| {
            deliveries.receipt_arrived(AlertId::from_bytes([1; 16]), &quick, Monotonic(heard));
            let mut count = 0;
            deliveries.send_due(Monotonic(ms), UnixMillis(ms), |_, _| {
                count += 1;
                true
            });
            count
        };
        assert_eq!(sent(3_000, 2_000), 0, "a receipt arrived a second ago");
        assert_eq!(sent(5_000, 2_000), 2, "no receipt for three seconds");
        assert_eq!(sent(34_999, 34_000), 0);
        assert_eq!(sent(35_000, 34_000), 2, "the limit applies even while receipts arrive");
    }

    #[test]
    fn alert_is_retried_until_the_queue_has_room() {
        let [patient, _] = patients();
        let mut deliveries = Deliveries::default();
        for n in 1..=3 {
            deliveries.catch_up(&alert(n), &patient, n == 1, at(10_000));
        }
        let mut sent = |room: usize| {
            let mut count = 0;
            deliveries.send_due(Monotonic(10_000), UnixMillis(10_000), |_, _| {
                count += 1;
                count <= room
            });
            count.min(room)
        };
        assert_eq!([sent(0), sent(1), sent(9), sent(9)], [0, 1, 1, 0]);
    }

    #[test]
    fn emergency_waits_behind_an_earlier_unread_one() {
        let [patient, _] = patients();
        let all = BTreeSet::from([patient.clone()]);
        let mut deliveries = Deliveries::default();
        for n in 1..=2 {
            deliveries.raise(alert(n), &all, &all, None, Monotonic(0));
        }
        let [first, second] = [1, 2].map(|n| AlertId::from_bytes([n; 16]));
        assert!(deliveries.is_behind(second, &patient) && !deliveries.is_behind(first, &patient));
        deliveries.confirm(first, &patient, Stage::Acknowledged, Monotonic(1));
        assert!(!deliveries.is_behind(second, &patient));
    }

    #[test]
    fn latency_percentiles_are_computed() {
        let ids: BTreeSet<PatientId> = (0..100).map(|n| format!("P{n}").parse().unwrap()).collect();
        let mut deliveries = Deliveries::default();
        deliveries.raise(alert(1), &ids, &ids, None, Monotonic(0));
        for (n, id) in ids.iter().enumerate() {
            let now = Monotonic(u64::try_from(n).unwrap() + 1);
            deliveries.confirm(AlertId::from_bytes([1; 16]), id, Stage::Decrypted, now);
        }
        let latencies = deliveries.latencies(AlertId::from_bytes([1; 16]));
        assert_eq!((latencies.p50, latencies.p99, latencies.last), (Some(50), Some(99), Some(100)));
    }
}
