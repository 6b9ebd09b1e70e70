//! Tracks each clinic's cursors and decides whether a batch continues the stored records. No I/O.

use std::collections::BTreeMap;

use protocol::time::UnixMillis;
use region::{Batch, Name, PerStream};
use serde::{Deserialize, Serialize};

/// Maximum incarnations per gateway; enough for over ten years of weekly failovers.
const MAX_INCARNATIONS: usize = 1_000;

/// The error for a second gateway installation that uses an existing clinic name.
pub(crate) const NAME_IN_USE: &str =
    "this clinic name belongs to another installation; admit this gateway under a different name";

/// The latest operator warning of each kind, as Unix milliseconds and text.
pub(crate) type Notes = BTreeMap<String, (u64, String)>;

/// A clinic's gateway id, counters and warnings: one row of the `clinics` table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Clinic {
    pub(crate) clinic: Name,
    pub(crate) gateway: Option<String>,
    pub(crate) holes: u32,
    pub(crate) gone: u64,
    pub(crate) expired: u64,
    pub(crate) refused: u32,
    pub(crate) refusal: Option<String>,
    pub(crate) refused_ms: Option<u64>,
    pub(crate) notes: Notes,
    pub(crate) ahead_ms: u64,
}

/// The stored cursors of one gateway incarnation: one row of the `lives` table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IncarnationRow {
    pub(crate) clinic: Name,
    pub(crate) life: u64,
    #[serde(flatten)]
    pub(crate) has: PerStream,
    pub(crate) hole: Option<u32>,
}

/// An event that is printed after its transaction commits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum IntakeEvent {
    /// The records between these cursors were lost in transit; the gateway is asked to resend them.
    Hole {
        clinic: Name,
        life: u64,
        after: PerStream,
        until: PerStream,
    },
    /// The gateway deleted records between these cursors before it could send them.
    Gap {
        clinic: Name,
        life: u64,
        after: PerStream,
        until: PerStream,
        gone: PerStream,
    },
    Refused {
        clinic: Name,
        reason: String,
    },
    /// A warning for the operator.
    Note {
        clinic: Name,
        kind: &'static str,
        text: String,
    },
}

/// The information needed to store an accepted batch without creating duplicates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AcceptedBatch {
    /// Records up to these cursors have been received before.
    pub(crate) had: PerStream,
    /// Whether another incarnation of the gateway may have sent the same records under different cursors.
    pub(crate) has_other_lives: bool,
    /// The latest implausibly future timestamp that this clinic has sent. A record dated up to then may already be
    /// stored under its arrival week, so deduplication must search other partitions.
    pub(crate) ahead: UnixMillis,
}

/// Cursors, counters and pending events of the clinics in the current transaction.
#[derive(Debug, Default)]
pub(crate) struct ClinicProgress {
    pub(crate) clinics: BTreeMap<Name, Clinic>,
    pub(crate) lives: BTreeMap<Name, Vec<IncarnationRow>>,
    pub(crate) news: Vec<IntakeEvent>,
}

impl ClinicProgress {
    pub(crate) fn clinic(&mut self, name: &Name) -> &mut Clinic {
        self.clinics.entry(name.clone()).or_insert_with(|| Clinic {
            clinic: name.clone(),
            gateway: None,
            holes: 0,
            gone: 0,
            expired: 0,
            refused: 0,
            refusal: None,
            refused_ms: None,
            notes: Notes::new(),
            ahead_ms: 0,
        })
    }

    pub(crate) fn refuse(&mut self, name: &Name, reason: &str, now: UnixMillis) {
        let clinic = self.clinic(name);
        // Count every rejection, but report a repeated reason only once a minute.
        let is_news = clinic.refusal.as_deref() != Some(reason)
            || clinic.refused_ms.is_none_or(|last| last / 60_000 != now.0 / 60_000);
        clinic.refused = clinic.refused.saturating_add(1);
        (clinic.refusal, clinic.refused_ms) = (Some(reason.into()), Some(now.0));
        self.news
            .extend(is_news.then(|| IntakeEvent::Refused { clinic: name.clone(), reason: reason.into() }));
    }

    /// Records an operator warning. The status shows it for a week, and its event is emitted at most once a minute.
    pub(crate) fn note(&mut self, name: &Name, kind: &'static str, text: String, now: UnixMillis) {
        let last = self.clinic(name).notes.insert(kind.into(), (now.0, text.clone()));
        let is_news = last.is_none_or(|(at, _)| at / 60_000 != now.0 / 60_000);
        self.news.extend(is_news.then(|| IntakeEvent::Note { clinic: name.clone(), kind, text }));
    }

    /// Accepts a batch and advances the cursors, or returns `None` if earlier records are missing.
    ///
    /// Batches that follow missing records are dropped, so that the journal and sample cursors describe exactly what is
    /// stored. The gateway resends them.
    pub(crate) fn take(&mut self, name: &Name, batch: &Batch) -> Result<Option<AcceptedBatch>, &'static str> {
        let Batch { life, parent, round, after, until, gone, .. } = *batch;
        let gateway = batch.gateway.to_string();
        if *self.clinic(name).gateway.get_or_insert_with(|| gateway.clone()) != gateway {
            return Err(NAME_IN_USE);
        }
        let lives = self.lives.entry(name.clone()).or_default();
        let has_other_lives = lives.iter().any(|known| known.life != life);
        if lives.len() < MAX_INCARNATIONS && !lives.iter().any(|known| known.life == life) {
            let inherited = parent.and_then(|(parent, same)| {
                Some(lives.iter().find(|known| known.life == parent)?.has.each(same, u64::min))
            });
            lives.push(IncarnationRow {
                clinic: name.clone(),
                life,
                has: inherited.unwrap_or_default(),
                hole: None,
            });
        }
        let known = lives
            .iter_mut()
            .find(|known| known.life == life)
            .ok_or("this gateway has had too many incarnations (failovers or restores)")?;
        let (had, clinic) = (known.has, name.clone());
        if after.passes(had) {
            if known.hole.replace(round).is_none() {
                let holes = &mut self.clinic(name).holes;
                *holes = holes.saturating_add(1);
                self.news.push(IntakeEvent::Hole {
                    clinic,
                    life,
                    after: had,
                    until: after.each(had, u64::max),
                });
            }
            return Ok(None);
        }
        (known.has, known.hole) = (had.each(until, u64::max), None);
        let gone = gone.each(until.each(had, u64::saturating_sub), u64::min);
        if gone != PerStream::default() {
            let all = &mut self.clinic(name).gone;
            *all = (*all + gone.samples + gone.journal).min(i64::MAX.cast_unsigned());
            self.news.push(IntakeEvent::Gap { clinic, life, after, until, gone });
        }
        Ok(Some(AcceptedBatch { had, has_other_lives, ahead: UnixMillis(self.clinic(name).ahead_ms) }))
    }
}

#[cfg(test)]
mod tests {
    use protocol::id::GatewayId;

    use super::*;
    use crate::measure::simulated_batch;

    const fn at(journal: u64) -> PerStream {
        PerStream { samples: 0, journal }
    }

    fn batch(life: u64, after: u64, until: u64) -> Batch {
        Batch { life, after: at(after), until: at(until), ..simulated_batch(0, 0, UnixMillis(0)) }
    }

    /// Submits a batch; returns whether it was accepted and its incarnation's journal cursor.
    fn take(books: &mut ClinicProgress, batch: &Batch) -> (bool, u64) {
        let name = "north".parse().unwrap();
        let is_taken = books.take(&name, batch).unwrap().is_some();
        (is_taken, books.lives[&name].iter().find(|known| known.life == batch.life).unwrap().has.journal)
    }

    #[test]
    fn cursor_stops_at_a_hole_and_never_moves_back() {
        let books = &mut ClinicProgress::default();
        let all = [(0, 5), (8, 9), (9, 9), (0, 3), (3, 9)]
            .map(|(after, until)| take(books, &batch(0, after, until)));
        assert_eq!(all, [(true, 5), (false, 5), (false, 5), (true, 5), (true, 9)]);
        assert_eq!(
            books.news,
            [IntakeEvent::Hole { clinic: "north".parse().unwrap(), life: 0, after: at(5), until: at(8) }]
        );
    }

    #[test]
    fn incarnation_inherits_only_shared_stored_records() {
        let books = &mut ClinicProgress::default();
        take(books, &batch(0, 0, 150));
        let child =
            |life, same, after| Batch { parent: Some((0, at(same))), ..batch(life, after, after + 1) };
        assert_eq!(take(books, &child(1, 100, 100)), (true, 101));
        // Three cases: the new incarnation's first batch was lost, its parent's last batch was lost, or it names no
        // parent.
        assert_eq!(take(books, &child(2, 100, 110)), (false, 100));
        assert_eq!(take(books, &child(3, 160, 160)), (false, 150));
        assert_eq!(take(books, &batch(4, 100, 101)), (false, 0));
    }

    #[test]
    fn gap_counts_once_and_other_installation_is_rejected() {
        let (books, name) = (&mut ClinicProgress::default(), "north".parse().unwrap());
        let gap = Batch { gone: at(4), ..batch(0, 0, 5) };
        assert_eq!([take(books, &gap), take(books, &gap)], [(true, 5); 2]);
        assert_eq!(books.clinic(&name).gone, 4);
        assert_eq!(
            books.take(&name, &Batch { gateway: GatewayId::from_bytes([9; 16]), ..gap }),
            Err(NAME_IN_USE)
        );
    }
}
