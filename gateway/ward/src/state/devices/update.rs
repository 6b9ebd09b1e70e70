//! Tracks a wearable's firmware update: when to publish its progress, and when to repeat an offer that the device
//! deferred. Performs no I/O.

use std::{collections::VecDeque, time::Duration};

use protocol::{
    firmware::{FirmwareStatus, UpdateState},
    image::Refusal,
    time::Monotonic,
};

/// Minimum interval between progress events for one wearable's update.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of update results waiting to be published. The oldest is dropped first.
const MAX_QUEUED_RESULTS: usize = 4;
/// Delay before repeating a firmware offer that a wearable deferred because it was busy or its battery was low.
pub const OFFER_RETRY_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// The state of a wearable's most recent firmware update.
#[derive(Debug, Default)]
pub(crate) struct Update {
    newest: Option<FirmwareStatus>,
    /// Final update results that have not been journalled and published yet, oldest first.
    ends: VecDeque<FirmwareStatus>,
    /// The update status that was last published.
    published: Option<FirmwareStatus>,
    /// When a poll last returned a status to publish.
    polled: Option<Monotonic>,
    /// The firmware version that the device deferred, and when it was deferred or last offered again.
    put_off: Option<(u32, Monotonic)>,
    /// Whether the device's last report was that it was downloading an image.
    was_receiving: bool,
    /// The number of update reboots that occurred before the device's announcement arrived. Each was counted as a lost
    /// connection.
    pub(crate) unannounced: u64,
}

/// Whether this status is final: confirmed, rolled back or refused.
pub(crate) fn is_final_status(update: &FirmwareStatus) -> bool {
    [UpdateState::CONFIRMED, UpdateState::ROLLED_BACK, UpdateState::REFUSED].contains(&update.state)
}

impl Update {
    /// The latest update status reported by the device.
    pub(crate) const fn newest(&self) -> Option<FirmwareStatus> {
        self.newest
    }

    /// Whether the device has verified a complete image and is about to reboot.
    pub(crate) fn restarts(&self) -> bool {
        self.newest.is_some_and(|newest| newest.state == UpdateState::VERIFIED)
    }

    /// Records a wearable's update status. `None` means that it reports no update.
    pub(crate) fn record_status(&mut self, update: Option<FirmwareStatus>, now: Monotonic) {
        self.newest = update;
        let Some(update) = update else { return };
        let runs = [UpdateState::TRYING, UpdateState::CONFIRMED].contains(&update.state);
        self.unannounced += u64::from(self.was_receiving && runs);
        self.was_receiving = update.state == UpdateState::RECEIVING;
        if is_final_status(&update) && self.published != Some(update) && !self.ends.contains(&update) {
            if self.ends.len() == MAX_QUEUED_RESULTS {
                self.ends.pop_front();
            }
            self.ends.push_back(update);
        }
        let is_put_off = matches!(update.refusal, Some(Refusal::BATTERY | Refusal::BUSY));
        match self.put_off {
            Some((known, _)) if known == update.version && is_put_off => {}
            // This status concerns an older update, so the newer version stays deferred.
            Some((known, _)) if known > update.version => {}
            _ => self.put_off = is_put_off.then_some((update.version, now)),
        }
    }

    /// Returns the statuses to publish, at most once a second: all final results, then the latest progress.
    /// Intermediate progress is skipped. The statuses are returned again until they are passed to [`Self::mark_published`].
    pub(crate) fn poll_progress(&mut self, now: Monotonic) -> Vec<FirmwareStatus> {
        if self.polled.is_some_and(|at| now.since(at) < PROGRESS_INTERVAL) {
            return Vec::new();
        }
        let mut news: Vec<FirmwareStatus> = self.ends.iter().copied().collect();
        let last = news.last().copied().or(self.published);
        news.extend(self.newest.filter(|newest| last != Some(*newest)));
        if !news.is_empty() {
            self.polled = Some(now);
        }
        news
    }

    /// Marks these update statuses as published.
    pub(crate) fn mark_published(&mut self, news: &[FirmwareStatus]) {
        self.ends.retain(|end| !news.contains(end));
        self.published = news.last().copied().or(self.published);
    }

    /// Whether a deferred firmware offer should be repeated now.
    pub(crate) fn poll_offer(&mut self, now: Monotonic) -> bool {
        let due = self.put_off.as_mut().filter(|(_, since)| now.since(*since) >= OFFER_RETRY_INTERVAL);
        due.map(|(_, since)| *since = now).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn received(received: u32) -> FirmwareStatus {
        FirmwareStatus { state: UpdateState::RECEIVING, version: 2, received, length: 9_999, refusal: None }
    }

    fn publish_due(update: &mut Update, ms: u64) -> Vec<FirmwareStatus> {
        let news = update.poll_progress(Monotonic(ms));
        update.mark_published(&news);
        news
    }

    #[test]
    fn latest_progress_is_published_once_a_second() {
        let mut update = Update::default();
        let mut events = Vec::new();
        for ms in 0..2_500 {
            update.record_status(Some(received(ms)), Monotonic(ms.into()));
            events.extend(publish_due(&mut update, ms.into()).iter().map(|news| news.received));
        }
        assert_eq!(events, [0, 1_000, 2_000]);
        assert_eq!(publish_due(&mut update, 2_999), []);
        assert_eq!(publish_due(&mut update, 3_000), [received(2_499)]);
        update.record_status(Some(received(2_499)), Monotonic(9_000));
        assert_eq!(publish_due(&mut update, 9_000), [], "nothing changed");
    }

    #[test]
    fn update_result_is_retained_until_published() {
        let end = |version| FirmwareStatus { state: UpdateState::ROLLED_BACK, version, ..received(0) };
        let mut update = Update::default();
        update.record_status(Some(end(2)), Monotonic(0));
        update.record_status(Some(received(7)), Monotonic(0));
        let news = update.poll_progress(Monotonic(0));
        assert_eq!(news, [end(2), received(7)]);
        assert_eq!(update.poll_progress(Monotonic(1_000)), news, "unpublished statuses are returned again");
        update.mark_published(&news);
        for version in 0..99 {
            update.record_status(Some(end(version)), Monotonic(1_500));
        }
        assert_eq!(
            publish_due(&mut update, 2_000),
            [95, 96, 97, 98].map(end),
            "the number of queued results is bounded"
        );
        assert_eq!(publish_due(&mut update, 9_000), []);
    }

    #[test]
    fn deferred_update_is_offered_every_ten_minutes() {
        let refused = |version, refusal| {
            Some(FirmwareStatus {
                state: UpdateState::REFUSED,
                version,
                received: 0,
                length: 0,
                refusal: Some(refusal),
            })
        };
        let (minute, mut update) = (60_000, Update::default());
        update.record_status(refused(3, Refusal::BUSY), Monotonic(0));
        update.record_status(refused(3, Refusal::BUSY), Monotonic(5 * minute));
        // The device finishes the older update that made it busy.
        update.record_status(
            Some(FirmwareStatus { state: UpdateState::CONFIRMED, ..received(0) }),
            Monotonic(6 * minute),
        );
        assert!(!update.poll_offer(Monotonic(10 * minute - 1)));
        assert!(update.poll_offer(Monotonic(10 * minute)));
        assert!(!update.poll_offer(Monotonic(11 * minute)));
        assert!(update.poll_offer(Monotonic(20 * minute)));
        update.record_status(refused(3, Refusal::OTHER_MAKER), Monotonic(20 * minute));
        assert!(!update.poll_offer(Monotonic(99 * minute)), "a permanent refusal is not retried");
        update.record_status(refused(3, Refusal::BATTERY), Monotonic(100 * minute));
        update.record_status(Some(FirmwareStatus { version: 4, ..received(0) }), Monotonic(101 * minute));
        assert!(!update.poll_offer(Monotonic(199 * minute)), "the device is downloading a newer version");
    }
}
