//! Classifies incoming alerts as new, duplicate or expired, and tracks unconfirmed receipts.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use protocol::{
    alert::{Alert, NoReceipt, Stage},
    endpoint::{HEARTBEAT_INTERVAL, SILENCE_LIMIT},
    group::Epoch,
    id::AlertId,
    time::{Monotonic, UnixMillis},
};

/// How long alerts are retained to detect duplicates. Older alerts are rejected.
pub const ALERT_RETENTION: Duration = Duration::from_secs(30 * 24 * 3_600);
/// An alert at least this old on arrival is marked as late.
const LATE: Duration = Duration::from_secs(10);

/// A stored alert and its acknowledgement status.
#[derive(Debug, Clone)]
pub struct StoredAlert {
    /// The alert exactly as the gateway signed it.
    pub alert: Alert,
    /// When the alert first arrived.
    pub seen: UnixMillis,
    pub stage: Stage,
    /// When the patient read the alert, by this computer's clock. Unknown for alerts stored by earlier releases.
    pub read: Option<UnixMillis>,
}

/// Extracts the creation time from an alert ID: the first 48 bits of a version 7 UUID.
#[must_use]
pub fn created(id: AlertId) -> UnixMillis {
    UnixMillis(id.as_bytes().iter().take(6).fold(0, |time, byte| time << 8 | u64::from(*byte)))
}

/// Whether an incoming alert is new, a duplicate or rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    New,
    Repeated,
    /// The alert is expired or too old and must not be shown.
    Refused(NoReceipt),
}

#[derive(Debug)]
struct Entry {
    kept: StoredAlert,
    /// Whether the alert's current state is saved on disk.
    stored: bool,
}

/// The alerts received within the retention period.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    entries: BTreeMap<AlertId, Entry>,
    /// Read receipts that may not have reached the gateway, each with the time it was sent in this session, if any.
    unconfirmed: BTreeMap<AlertId, Option<Monotonic>>,
}

impl Inbox {
    /// Builds the inbox from stored alerts. Read receipts for unexpired alerts are queued again, because they may not
    /// have been delivered.
    pub(crate) fn new(kept: Vec<StoredAlert>, now: UnixMillis) -> Self {
        let mut inbox = Self::default();
        for kept in kept {
            if kept.stage == Stage::Acknowledged && kept.alert.expires() > now {
                inbox.unconfirmed.insert(kept.alert.id(), None);
            }
            inbox.put(kept, true);
        }
        inbox
    }

    /// Classifies an incoming alert.
    ///
    /// Expiry applies only to broadcasts, which any holder of the group key could replay; an alert in the patient's own
    /// session cannot be replayed. If clock skew wrongly rejects a broadcast, the gateway gets no receipt and resends
    /// the alert directly.
    pub(crate) fn classify(&self, alert: &Alert, epoch: Option<Epoch>, now: UnixMillis) -> Verdict {
        // Alerts are pruned by the timestamp in their ID, so check that too. Otherwise a pruned alert could be
        // accepted as new.
        let created = alert.created().min(created(alert.id()));
        if self.entries.contains_key(&alert.id()) {
            Verdict::Repeated
        } else if created + ALERT_RETENTION < now {
            Verdict::Refused(NoReceipt::OLD)
        } else if epoch.is_some() && alert.expires() <= now {
            Verdict::Refused(NoReceipt::EXPIRED)
        } else {
            Verdict::New
        }
    }

    pub(crate) fn is_late(age: Duration) -> bool {
        age >= LATE
    }

    fn put(&mut self, kept: StoredAlert, stored: bool) {
        self.entries.insert(kept.alert.id(), Entry { kept, stored });
    }

    /// Adds or updates an alert, and queues its read receipt if it is both read and stored.
    pub(crate) fn record(&mut self, kept: StoredAlert, stored: bool) {
        if stored && kept.stage == Stage::Acknowledged {
            self.queue_receipt(kept.alert.id());
        }
        self.put(kept, stored);
    }

    pub(crate) fn get(&self, id: AlertId) -> Option<&StoredAlert> {
        self.entries.get(&id).map(|entry| &entry.kept)
    }

    pub(crate) fn is_stored(&self, id: AlertId) -> bool {
        self.entries.get(&id).is_some_and(|entry| entry.stored)
    }

    /// Returns the oldest alert whose current state is not yet stored.
    pub(crate) fn first_unstored(&self) -> Option<StoredAlert> {
        self.entries.values().find(|entry| !entry.stored).map(|entry| entry.kept.clone())
    }

    /// Iterates over the alerts, oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &StoredAlert> {
        self.entries.values().map(|entry| &entry.kept)
    }

    pub(crate) fn is_cancelled(&self, id: AlertId) -> bool {
        self.iter().any(|kept| kept.alert.cancels() == Some(id))
    }

    /// Queues a read receipt for sending in this session or the next.
    fn queue_receipt(&mut self, id: AlertId) {
        self.unconfirmed.insert(id, None);
    }

    /// Returns the alerts whose read receipts are waiting to be sent.
    pub(crate) fn pending_receipts(&self) -> Vec<AlertId> {
        self.unconfirmed.iter().filter(|(_, sent_at)| sent_at.is_none()).map(|(id, _)| *id).collect()
    }

    pub(crate) fn mark_sent(&mut self, id: AlertId, now: Monotonic) {
        if let Some(sent_at) = self.unconfirmed.get_mut(&id) {
            *sent_at = Some(now);
        }
    }

    /// Treats old receipts as delivered when the gateway shows activity. The gateway drops a client after
    /// [`SILENCE_LIMIT`] of silence, so a receipt sent that long ago (plus a heartbeat and transit time) must have
    /// arrived.
    pub(crate) fn confirm_delivered(&mut self, now: Monotonic) {
        let certain = SILENCE_LIMIT + HEARTBEAT_INTERVAL + HEARTBEAT_INTERVAL;
        self.unconfirmed.retain(|_, sent_at| sent_at.is_none_or(|sent_at| now.since(sent_at) < certain));
    }

    /// Queues all unconfirmed receipts again, because they may have been lost with the session.
    pub(crate) fn requeue_unconfirmed(&mut self) {
        self.unconfirmed.values_mut().for_each(|sent_at| *sent_at = None);
    }

    /// Removes alerts that are too old to be accepted again.
    pub(crate) fn prune(&mut self, now: UnixMillis) {
        self.entries.retain(|id, _| created(*id) + ALERT_RETENTION >= now);
        let entries = &self.entries;
        self.unconfirmed.retain(|id, _| entries.contains_key(id));
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use crypto::{Secret, identity::SigningKey};
    use protocol::alert::{Audience, Draft, Priority};

    use super::*;

    const NOW: UnixMillis = UnixMillis(1_800_000_000_000);
    const BROADCAST: Option<Epoch> = Some(Epoch { generation: 1, step: 1 });

    fn alert(created: UnixMillis, number: u8, text: &str) -> Alert {
        let draft = Draft {
            id: AlertId::new(created, [number; 10]),
            sequence: u64::from(number),
            created,
            expires: created + Duration::from_secs(3_600),
            priority: Priority::High,
            audience: Audience::Ward,
            cancels: None,
            text: text.into(),
        };
        draft.sign(&SigningKey::from_secret(&Secret::new([5; 32]))).unwrap()
    }

    fn stored_alert(created: UnixMillis, number: u8) -> StoredAlert {
        StoredAlert {
            alert: alert(created, number, "Fire"),
            seen: created,
            stage: Stage::Decrypted,
            read: None,
        }
    }

    #[test]
    fn second_delivery_is_a_duplicate() {
        let mut inbox = Inbox::default();
        let alert = alert(NOW, 1, "Fire");
        assert_eq!(inbox.classify(&alert, BROADCAST, NOW), Verdict::New);
        inbox.put(stored_alert(NOW, 1), true);
        assert_eq!(inbox.classify(&alert, BROADCAST, NOW), Verdict::Repeated);
        assert_eq!(
            inbox.classify(&alert, BROADCAST, NOW + ALERT_RETENTION),
            Verdict::Repeated,
            "a known alert is a duplicate even after it expires"
        );
    }

    #[test]
    fn expired_and_outdated_broadcasts_are_rejected() {
        let inbox = Inbox::default();
        let alert = alert(NOW, 1, "Fire");
        let minute = Duration::from_secs(60);
        assert_eq!(inbox.classify(&alert, BROADCAST, NOW + minute), Verdict::New);
        assert_eq!(
            inbox.classify(&alert, BROADCAST, NOW + minute * 60),
            Verdict::Refused(NoReceipt::EXPIRED)
        );
        assert_eq!(
            inbox.classify(&alert, BROADCAST, NOW + ALERT_RETENTION + minute),
            Verdict::Refused(NoReceipt::OLD),
            "an alert past the retention period is rejected regardless of its expiry"
        );
    }

    #[test]
    fn direct_alert_is_accepted_after_expiry() {
        let mut inbox = Inbox::default();
        let alert = alert(NOW, 1, "Fire");
        for later in [Duration::from_secs(25 * 3_600), ALERT_RETENTION] {
            assert_eq!(inbox.classify(&alert, None, NOW + later), Verdict::New, "{later:?}");
        }
        let forgotten = NOW + ALERT_RETENTION + Duration::from_millis(1);
        assert_eq!(inbox.classify(&alert, None, forgotten), Verdict::Refused(NoReceipt::OLD));
        inbox.put(stored_alert(NOW, 1), true);
        assert_eq!(inbox.classify(&alert, None, NOW), Verdict::Repeated);
    }

    #[test]
    fn pruned_alert_is_never_accepted_as_new() {
        let mut inbox = Inbox::default();
        inbox.put(stored_alert(NOW, 1), true);
        let alert = alert(NOW, 1, "Fire");
        for later in [ALERT_RETENTION, ALERT_RETENTION + Duration::from_millis(1)] {
            inbox.prune(NOW + later);
            for epoch in [None, BROADCAST] {
                assert_ne!(inbox.classify(&alert, epoch, NOW + later), Verdict::New, "{later:?}");
            }
        }
    }

    #[test]
    fn read_receipt_is_resent_until_delivery_is_certain() {
        let mut inbox = Inbox::default();
        inbox.put(stored_alert(NOW, 1), true);
        let id = alert(NOW, 1, "Fire").id();
        inbox.queue_receipt(id);
        assert_eq!(inbox.pending_receipts(), [id]);
        inbox.mark_sent(id, Monotonic(0));
        assert!(inbox.pending_receipts().is_empty());
        inbox.confirm_delivered(Monotonic(5_000));
        inbox.requeue_unconfirmed();
        assert_eq!(inbox.pending_receipts(), [id], "the receipt must be resent after the session is lost");
        inbox.mark_sent(id, Monotonic(10_000));
        inbox.confirm_delivered(Monotonic(40_000));
        inbox.requeue_unconfirmed();
        assert!(inbox.pending_receipts().is_empty());
    }

    #[test]
    fn restart_resends_read_receipts_for_unexpired_alerts() {
        let acknowledged = StoredAlert { stage: Stage::Acknowledged, ..stored_alert(NOW, 1) };
        let id = acknowledged.alert.id();
        assert_eq!(
            Inbox::new(vec![acknowledged.clone(), stored_alert(NOW, 2)], NOW).pending_receipts(),
            [id]
        );
        assert!(Inbox::new(vec![acknowledged], NOW + ALERT_RETENTION).pending_receipts().is_empty());
    }
}
