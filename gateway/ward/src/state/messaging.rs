//! Open questions and unread messages in conversations with patients.

use std::{collections::BTreeMap, time::Duration};

use alarms::Moment;
use gateway_model::{actor::Actor, journal::JournalEvent};
use protocol::{
    id::PatientId,
    time::{Monotonic, Now, UnixMillis},
};

/// Identical reads by one user within this time are logged once, because screens refresh and files are fetched in
/// chunks.
const READ_DEDUP_WINDOW: Duration = Duration::from_secs(60);

/// The in-memory state of patient conversations.
#[derive(Debug, Default)]
pub(crate) struct Messaging {
    /// When each patient's unanswered question was asked.
    questions: BTreeMap<PatientId, Moment>,
    /// For each patient with unread messages, when the clinic wrote the latest one.
    unread: BTreeMap<PatientId, UnixMillis>,
    /// Recently journalled reads, so that a repeated read adds no row.
    shown: Vec<(Monotonic, JournalEvent)>,
    /// The last message number that each user has viewed in each conversation since start-up. A reply answers only the
    /// messages that its author has seen.
    seen: BTreeMap<(PatientId, String), u64>,
}

impl Messaging {
    /// Loads unanswered questions: replaces that of `patient`, or loads those of all patients if it is `None`.
    pub(crate) fn load_questions(
        &mut self,
        patient: Option<&PatientId>,
        open: impl IntoIterator<Item = (PatientId, UnixMillis)>,
        now: Now,
    ) {
        let questions = &mut self.questions;
        let before = patient.and_then(|patient| questions.remove(patient));
        for (patient, since) in open {
            let known = before.filter(|before| before.wall == since);
            questions.insert(patient, known.unwrap_or_else(|| Moment::ago(now, now.wall.since(since))));
        }
    }

    pub(crate) fn waiting(&self) -> impl Iterator<Item = &PatientId> {
        self.questions.keys()
    }

    pub(crate) fn has_waited(&self, patient: &PatientId, now: Monotonic) -> Option<Duration> {
        self.questions.get(patient).map(|since| since.elapsed(now))
    }

    pub(crate) fn was_just_shown(&mut self, event: &JournalEvent, now: Monotonic) -> bool {
        self.shown.retain(|(at, _)| now.since(*at) < READ_DEDUP_WINDOW);
        self.shown.iter().any(|(_, before)| before == event)
    }

    pub(crate) fn record_shown(&mut self, event: JournalEvent, now: Monotonic) {
        self.shown.push((now, event));
    }

    pub(crate) fn mark_seen(&mut self, by: &Actor, patient: &PatientId, last: u64) {
        let seen = self.seen.entry((patient.clone(), by.to_string())).or_default();
        *seen = last.max(*seen);
    }

    pub(crate) fn seen_by(&self, by: &Actor, patient: &PatientId) -> u64 {
        self.seen.get(&(patient.clone(), by.to_string())).copied().unwrap_or_default()
    }

    pub(crate) fn forget(&mut self, patient: &PatientId) {
        self.questions.remove(patient);
        self.unread.remove(patient);
        self.seen.retain(|(owner, _), _| owner != patient);
    }

    pub(crate) fn waits_since(&self, patient: &PatientId) -> Option<UnixMillis> {
        self.questions.get(patient).map(|since| since.wall)
    }

    pub(crate) fn set_unread(&mut self, patient: &PatientId, written: Option<UnixMillis>) {
        match written {
            Some(written) => self.unread.insert(patient.clone(), written),
            None => self.unread.remove(patient),
        };
    }

    pub(crate) fn last_unread(&self, patient: &PatientId) -> Option<UnixMillis> {
        self.unread.get(patient).copied()
    }
}
