//! What the bridge knows of stream and centre, and what follows from it. Values only.

use std::time::Duration;

use host::text::harmless;
use protocol::time::Monotonic;
use region::{Answer, Both};

use super::place::Place;

/// For so long the centre may be silent. Nor does the bridge go back to the same place more often.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);
/// For so long the centre may answer, and store nothing of what it was sent.
const STUCK: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Books {
    /// `None` until the store has said.
    pub(super) place: Option<Place>,
    /// Since when the stream takes batches, or why it does not; `None`: the first call is under way.
    pub(super) stream: Option<Result<Monotonic, String>>,
    pub(super) unsent: Both,
    pub(super) behind: Both,
    pub(super) gone: Both,
    /// Where this life began, or this start.
    found: Option<Place>,
    heard: Option<Heard>,
    /// Where it last went back to, and when.
    went_back: Option<(Both, Monotonic)>,
}

/// The centre's last answer.
struct Heard {
    answer: Answer,
    at: Monotonic,
    /// When it last had more than before, or all.
    moved: Monotonic,
}

impl Books {
    pub(super) fn stands_at(&mut self, place: Place) {
        self.found = self.found.filter(|found| found.life == place.life).or(Some(place));
        self.place = Some(place);
    }

    /// What the store shall have: no more than the centre's database has, since rows of the journal may leave the disk behind that. The
    /// parent's cursors stay until the centre knows this life, or a restart would forget that it has one.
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

    /// Whether all that is sent now is thrown away.
    pub(super) fn is_refused(&self, now: Monotonic) -> bool {
        self.heard
            .as_ref()
            .is_some_and(|heard| heard.answer.refusal.is_some() && now.since(heard.at) < PATIENCE)
    }

    pub(super) fn hear(&mut self, answer: Answer, now: Monotonic) {
        // An old copy of this gateway gets answers under the same name.
        let Some(place) = self.place.filter(|place| place.life == answer.life) else { return };
        let lacks = place.sent.passes(answer.has.unwrap_or_default());
        let stuck = self.heard.as_ref().filter(|last| lacks && last.answer.has == answer.has);
        self.heard = Some(Heard { moved: stuck.map_or(now, |last| last.moved), answer, at: now });
    }

    /// Up to where the centre's database has all; before its first answer, the stream.
    pub(super) fn stored(&self, place: Place) -> Both {
        let heard = self.heard.as_ref().filter(|heard| heard.answer.life == place.life);
        heard.map_or(place.sent, |heard| heard.answer.has.unwrap_or_default().each(place.sent, u64::min))
    }

    /// Goes back if the centre has found a hole before what is being sent. Gives where to go on.
    pub(super) fn go_back(&mut self, now: Monotonic) -> Option<Place> {
        let place = self.place.as_mut()?;
        if let Some(Heard { answer: Answer { has: Some(has), hole: Some(round), .. }, .. }) = self.heard
            && round == place.round
            && self.went_back.is_none_or(|(to, at)| to != has || now.since(at) >= PATIENCE)
        {
            tracing::warn!("the centre lacks records that its stream had acknowledged; they are sent again");
            place.go_back(has);
            self.went_back = Some((has, now));
        }
        Some(*place)
    }

    /// Whether records pass, or why not; `Ok(false)`: that is not known yet.
    pub(super) fn passes(&self, now: Monotonic) -> Result<bool, String> {
        let Some(since) = self.stream.clone().transpose()? else { return Ok(false) };
        match self.heard.as_ref().filter(|heard| now.since(heard.at) < PATIENCE) {
            Some(Heard { answer: Answer { refusal: Some(why), .. }, .. }) => {
                Err(format!("it refuses the records: {:.300}", harmless(why)))
            }
            Some(heard) if now.since(heard.moved) >= STUCK => {
                Err("NATS takes the records, but they wait there: behind other clinics', or for a database that does not commit".into())
            }
            None if now.since(since) >= PATIENCE => {
                Err("NATS takes the records, but the program central or its database does not answer".into())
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
    fn it_goes_back_once_for_a_hole_of_its_own_life_and_not_at_once_to_the_same_place_again() {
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
    fn the_store_keeps_no_more_than_the_centre_has_and_a_parent_until_the_centre_knows_its_child() {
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
    fn a_centre_that_is_silent_or_stores_nothing_is_not_called_connected() {
        let mut books = books();
        assert_eq!(books.passes(Monotonic(0)), Ok(false));
        assert!(books.passes(Monotonic(10_000)).unwrap_err().contains("does not answer"));
        let mut passes = |has, ms| {
            books.hear(answer(has, None), Monotonic(ms));
            books.passes(Monotonic(ms))
        };
        assert_eq!(passes(40, 10_000), Ok(true));
        assert!(passes(40, 70_000).unwrap_err().contains("they wait there"));
        assert_eq!([passes(100, 71_000), passes(100, 200_000)], [Ok(true), Ok(true)]);
    }
}
