//! Tracks the upload to the central server: what NATS has acknowledged, what is stored, and what to resend. No I/O.

use std::time::Duration;

use host::text::sanitise_line;
use protocol::time::Monotonic;
use region::{PerStream, SnapshotReply};

use super::position::UploadPosition;

/// Timeout for a reply from the central server; also the minimum interval between rewinds to the same cursor.
pub(super) const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// The upload counts as stalled if the central server replies but stores nothing for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct UploadProgress {
    /// The upload position, or `None` until it has been loaded from the store.
    pub(super) place: Option<UploadPosition>,
    /// The time since which the stream has accepted batches, or the current error. `None` during the first connection
    /// attempt.
    pub(super) stream: Option<Result<Monotonic, String>>,
    pub(super) unsent: PerStream,
    pub(super) behind: PerStream,
    pub(super) gone: PerStream,
    /// The upload position at start-up, or when the current incarnation began.
    found: Option<UploadPosition>,
    heard: Option<LastReply>,
    /// The target cursors and time of the last rewind.
    went_back: Option<(PerStream, Monotonic)>,
}

/// The central server's latest reply.
struct LastReply {
    answer: SnapshotReply,
    at: Monotonic,
    /// When the central server last made progress or was fully caught up.
    moved: Monotonic,
}

impl UploadProgress {
    pub(super) fn set_position(&mut self, place: UploadPosition) {
        self.found = self.found.filter(|found| found.life == place.life).or(Some(place));
        self.place = Some(place);
    }

    /// Returns the upload position to save, or `None` to leave the saved one unchanged.
    ///
    /// It never exceeds what the central database has stored, because journal rows up to it may be deleted locally.
    /// After a failover or restore, nothing is saved until the central server knows the new incarnation, so that a
    /// restart still finds the previous one's cursors.
    pub(super) fn position_to_save(&self) -> Option<UploadPosition> {
        let place = self.place?;
        match self
            .heard
            .as_ref()
            .filter(|heard| heard.answer.life == place.life && heard.answer.has.is_some())
        {
            Some(_) => Some(UploadPosition { sent: self.stored(place), ..place }),
            None => self.found.filter(|found| found.parent.is_none()),
        }
    }

    /// Returns whether the central server is currently rejecting this gateway's batches.
    pub(super) fn is_refused(&self, now: Monotonic) -> bool {
        self.heard
            .as_ref()
            .is_some_and(|heard| heard.answer.refusal.is_some() && now.since(heard.at) < REPLY_TIMEOUT)
    }

    pub(super) fn record_reply(&mut self, answer: SnapshotReply, now: Monotonic) {
        // Ignore replies to other incarnations: a superseded primary uses the same clinic name.
        let Some(place) = self.place.filter(|place| place.life == answer.life) else { return };
        let lacks = place.sent.passes(answer.has.unwrap_or_default());
        let stuck = self.heard.as_ref().filter(|last| lacks && last.answer.has == answer.has);
        self.heard = Some(LastReply { moved: stuck.map_or(now, |last| last.moved), answer, at: now });
    }

    /// Returns the cursors up to which the central database has every record. Before its first reply, the stream's
    /// acknowledged cursors are used.
    pub(super) fn stored(&self, place: UploadPosition) -> PerStream {
        let heard = self.heard.as_ref().filter(|heard| heard.answer.life == place.life);
        heard.map_or(place.sent, |heard| heard.answer.has.unwrap_or_default().each(place.sent, u64::min))
    }

    /// Rewinds if the central server has reported missing records, and returns the position to send from.
    pub(super) fn rewind(&mut self, now: Monotonic) -> Option<UploadPosition> {
        let place = self.place.as_mut()?;
        if let Some(LastReply { answer: SnapshotReply { has: Some(has), hole: Some(round), .. }, .. }) =
            self.heard
            && round == place.round
            && self.went_back.is_none_or(|(to, at)| to != has || now.since(at) >= REPLY_TIMEOUT)
        {
            tracing::warn!(
                "the central server is missing records that its stream had acknowledged; resending them"
            );
            place.rewind(has);
            self.went_back = Some((has, now));
        }
        Some(*place)
    }

    /// Returns `Ok(true)` if records reach the central database, `Ok(false)` if that is not known yet, or the reason
    /// why they do not.
    pub(super) fn delivery_status(&self, now: Monotonic) -> Result<bool, String> {
        let Some(since) = self.stream.clone().transpose()? else { return Ok(false) };
        match self.heard.as_ref().filter(|heard| now.since(heard.at) < REPLY_TIMEOUT) {
            Some(LastReply { answer: SnapshotReply { refusal: Some(why), .. }, .. }) => {
                Err(format!("the central server refuses the records: {:.300}", sanitise_line(why)))
            }
            Some(heard) if now.since(heard.moved) >= STALL_TIMEOUT => {
                Err("the records are still queued in NATS: other clinics have a backlog, or the central database is not committing".into())
            }
            None if now.since(since) >= REPLY_TIMEOUT => {
                Err("NATS accepts the records, but the central server or its database does not answer".into())
            }
            heard => Ok(heard.is_some()),
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::id::GatewayId;

    use super::*;

    const fn at(samples: u64) -> PerStream {
        PerStream { samples, journal: 0 }
    }

    fn books() -> UploadProgress {
        let place = Some(UploadPosition { life: 7, parent: None, round: 1, sent: at(100) });
        UploadProgress { place, stream: Some(Ok(Monotonic(0))), ..UploadProgress::default() }
    }

    fn answer(has: u64, hole: Option<u32>) -> SnapshotReply {
        SnapshotReply {
            gateway: GatewayId::from_bytes([1; 16]),
            life: 7,
            has: Some(at(has)),
            hole,
            refusal: None,
        }
    }

    #[test]
    fn rewinds_once_per_hole_with_a_rate_limit() {
        let mut books = books();
        let mut goes_to = |answer, ms| {
            books.place.as_mut().unwrap().sent = at(100);
            books.record_reply(answer, Monotonic(ms));
            books.rewind(Monotonic(ms)).unwrap().sent.samples
        };
        assert_eq!(goes_to(SnapshotReply { life: 6, ..answer(40, Some(1)) }, 0), 100);
        assert_eq!(goes_to(answer(40, Some(1)), 0), 40);
        assert_eq!(goes_to(answer(40, Some(1)), 20_000), 100);
        assert_eq!(goes_to(answer(40, Some(2)), 21_000), 40);
        assert_eq!(goes_to(answer(40, Some(3)), 22_000), 100);
    }

    #[test]
    fn saved_position_never_passes_the_central_server() {
        let (mut books, first) = (UploadProgress::default(), books().place.unwrap());
        books.set_position(UploadPosition { life: 6, sent: at(10), ..first });
        books.set_position(UploadPosition { life: 6, ..first });
        assert_eq!(books.position_to_save().unwrap().sent, at(10));
        books.set_position(UploadPosition { parent: Some((6, at(10))), ..first });
        books.record_reply(SnapshotReply { has: None, ..answer(0, None) }, Monotonic(0));
        assert_eq!(books.position_to_save(), None);
        books.record_reply(answer(40, None), Monotonic(0));
        assert_eq!(books.position_to_save().map(|kept| (kept.life, kept.sent)), Some((7, at(40))));
    }

    #[test]
    fn silent_or_stalled_server_is_not_reported_as_connected() {
        let mut books = books();
        assert_eq!(books.delivery_status(Monotonic(0)), Ok(false));
        assert!(books.delivery_status(Monotonic(10_000)).unwrap_err().contains("does not answer"));
        let mut passes = |has, ms| {
            books.record_reply(answer(has, None), Monotonic(ms));
            books.delivery_status(Monotonic(ms))
        };
        assert_eq!(passes(40, 10_000), Ok(true));
        assert!(passes(40, 70_000).unwrap_err().contains("still queued in NATS"));
        assert_eq!([passes(100, 71_000), passes(100, 200_000)], [Ok(true), Ok(true)]);
    }
}
