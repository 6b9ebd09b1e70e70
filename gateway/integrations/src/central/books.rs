//! Tracks the upload to the central server: what NATS has acknowledged, what is stored, and what to resend. No I/O.

use std::time::Duration;

use host::text::harmless;
use protocol::time::Monotonic;
use region::{Answer, Both};

use super::place::Place;

/// Timeout for a reply from the central server; also the minimum interval between rewinds to the same cursor.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);
/// The upload counts as stalled if the central server replies but stores nothing for this long.
const STUCK: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Books {
    /// The upload position, or `None` until it has been loaded from the store.
    pub(super) place: Option<Place>,
    /// The time since which the stream has accepted batches, or the current error. `None` during the first connection
    /// attempt.
    pub(super) stream: Option<Result<Monotonic, String>>,
    pub(super) unsent: Both,
    pub(super) behind: Both,
    pub(super) gone: Both,
    /// The upload position at start-up, or when the current incarnation began.
    found: Option<Place>,
    heard: Option<Heard>,
    /// The target cursors and time of the last rewind.
    went_back: Option<(Both, Monotonic)>,
}

/// The central server's latest reply.
struct Heard {
    answer: Answer,
    at: Monotonic,
    /// When the central server last made progress or was fully caught up.
    moved: Monotonic,
}

impl Books {
    pub(super) fn stands_at(&mut self, place: Place) {
        self.found = self.found.filter(|found| found.life == place.life).or(Some(place));
        self.place = Some(place);
    }

    /// Returns the position to persist. It never exceeds what the central database has, because retention may delete
    /// journal rows before it. The parent incarnation's cursors remain until the central server knows this one;
    /// otherwise a restart would forget the parent.
    pub(super) fn to_keep(&self) -> Option<Place> {
        let place = self.place?;
        match self
            .heard
            .as_ref()
            .filter(|heard| heard.answer.life == place.life && heard.answer.has.is_some())
        {
            Some(_) => Some(Place { sent: self.stored(place), ..place }),
            None => self.found.filter(|found| found.parent.is_none()),
        }
    }

    /// Returns whether the central server is currently rejecting this gateway's batches.
    pub(super) fn is_refused(&self, now: Monotonic) -> bool {
        self.heard
            .as_ref()
            .is_some_and(|heard| heard.answer.refusal.is_some() && now.since(heard.at) < PATIENCE)
    }

    pub(super) fn hear(&mut self, answer: Answer, now: Monotonic) {
        // Ignore replies to other incarnations: a superseded primary uses the same clinic name.
        let Some(place) = self.place.filter(|place| place.life == answer.life) else { return };
        let lacks = place.sent.passes(answer.has.unwrap_or_default());
        let stuck = self.heard.as_ref().filter(|last| lacks && last.answer.has == answer.has);
        self.heard = Some(Heard { moved: stuck.map_or(now, |last| last.moved), answer, at: now });
    }

    /// Returns the cursors up to which the central database has every record. Before its first reply, the stream's
    /// acknowledged cursors are used.
    pub(super) fn stored(&self, place: Place) -> Both {
        let heard = self.heard.as_ref().filter(|heard| heard.answer.life == place.life);
        heard.map_or(place.sent, |heard| heard.answer.has.unwrap_or_default().each(place.sent, u64::min))
    }

    /// Rewinds if the central server has reported missing records, and returns the position to send from.
    pub(super) fn go_back(&mut self, now: Monotonic) -> Option<Place> {
        let place = self.place.as_mut()?;
        if let Some(Heard { answer: Answer { has: Some(has), hole: Some(round), .. }, .. }) = self.heard
            && round == place.round
            && self.went_back.is_none_or(|(to, at)| to != has || now.since(at) >= PATIENCE)
        {
            tracing::warn!(
                "the central server is missing records that its stream had acknowledged; resending them"
            );
            place.go_back(has);
            self.went_back = Some((has, now));
        }
        Some(*place)
    }

    /// Returns `Ok(true)` if records reach the central database, `Ok(false)` if that is not known yet, or the reason
    /// why they do not.
    pub(super) fn passes(&self, now: Monotonic) -> Result<bool, String> {
        let Some(since) = self.stream.clone().transpose()? else { return Ok(false) };
        match self.heard.as_ref().filter(|heard| now.since(heard.at) < PATIENCE) {
            Some(Heard { answer: Answer { refusal: Some(why), .. }, .. }) => {
                Err(format!("the central server refuses the records: {:.300}", harmless(why)))
            }
            Some(heard) if now.since(heard.moved) >= STUCK => {
                Err("the records are still queued in NATS: other clinics have a backlog, or the central database is not committing".into())
            }
            None if now.since(since) >= PATIENCE => {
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

    const fn at(samples: u64) -> Both {
        Both { samples, journal: 0 }
    }

    fn books() -> Books {
        let place = Some(Place { life: 7, parent: None, round: 1, sent: at(100) });
        Books { place, stream: Some(Ok(Monotonic(0))), ..Books::default() }
    }

    fn answer(has: u64, hole: Option<u32>) -> Answer {
        Answer { gateway: GatewayId::from_bytes([1; 16]), life: 7, has: Some(at(has)), hole, refusal: None }
    }

    #[test]
    fn rewinds_once_per_hole_with_a_rate_limit() {
        let mut books = books();
        let mut goes_to = |answer, ms| {
            books.place.as_mut().unwrap().sent = at(100);
            books.hear(answer, Monotonic(ms));
            books.go_back(Monotonic(ms)).unwrap().sent.samples
        };
        assert_eq!(goes_to(Answer { life: 6, ..answer(40, Some(1)) }, 0), 100);
        assert_eq!(goes_to(answer(40, Some(1)), 0), 40);
        assert_eq!(goes_to(answer(40, Some(1)), 20_000), 100);
        assert_eq!(goes_to(answer(40, Some(2)), 21_000), 40);
        assert_eq!(goes_to(answer(40, Some(3)), 22_000), 100);
    }

    #[test]
    fn saved_position_never_passes_the_central_server() {
        let (mut books, first) = (Books::default(), books().place.unwrap());
        books.stands_at(Place { life: 6, sent: at(10), ..first });
        books.stands_at(Place { life: 6, ..first });
        assert_eq!(books.to_keep().unwrap().sent, at(10));
        books.stands_at(Place { parent: Some((6, at(10))), ..first });
        books.hear(Answer { has: None, ..answer(0, None) }, Monotonic(0));
        assert_eq!(books.to_keep(), None);
        books.hear(answer(40, None), Monotonic(0));
        assert_eq!(books.to_keep().map(|kept| (kept.life, kept.sent)), Some((7, at(40))));
    }

    #[test]
    fn silent_or_stalled_server_is_not_reported_as_connected() {
        let mut books = books();
        assert_eq!(books.passes(Monotonic(0)), Ok(false));
        assert!(books.passes(Monotonic(10_000)).unwrap_err().contains("does not answer"));
        let mut passes = |has, ms| {
            books.hear(answer(has, None), Monotonic(ms));
            books.passes(Monotonic(ms))
        };
        assert_eq!(passes(40, 10_000), Ok(true));
        assert!(passes(40, 70_000).unwrap_err().contains("still queued in NATS"));
        assert_eq!([passes(100, 71_000), passes(100, 200_000)], [Ok(true), Ok(true)]);
    }
}
