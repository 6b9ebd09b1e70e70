//! Whether an emergency would arrive, known before there is one. Every patient's program that can answer is asked every ten seconds,
//! all that are due at once with one probe, sealed under the group key as an emergency is. Who answered is kept in memory alone.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use gateway_model::{
    time::millis,
    view::{ReachView, reach::PROVED_FOR},
};
use host::entropy::system_rng;
use protocol::{
    alert::{Alert, NoReceipt, Receipt},
    id::{AlertId, PatientId},
    time::{Monotonic, Now},
};
use tokio::sync::Notify;

use super::Broadcasts;
use crate::state::{
    context::Context,
    sessions::roster::{Asked, Roster},
};

/// How often somebody is asked.
const EVERY: Duration = Duration::from_secs(10);
/// Probes that answers may still come to: more than are sent while somebody waits for a drill.
const REMEMBERED: usize = 512;

/// A probe that was sent.
#[derive(Debug)]
pub(crate) struct Probe {
    id: AlertId,
    content: [u8; 32],
    at: Monotonic,
}

/// A probe that somebody waits for.
#[derive(Debug)]
pub(crate) struct Drill {
    since: Monotonic,
    /// Those whom it was sent to and who have not answered.
    pub(crate) waiting: BTreeSet<PatientId>,
    /// Receipts, and after how many milliseconds they came.
    pub(crate) receipts: BTreeMap<PatientId, (Receipt, u64)>,
    /// Those whose computers can keep nothing.
    pub(crate) cannot_keep: BTreeSet<PatientId>,
    answered: Arc<Notify>,
}

impl Drill {
    fn heard(&mut self, patient: &PatientId) {
        self.waiting.remove(patient);
        if self.waiting.is_empty() {
            self.answered.notify_one();
        }
    }
}

impl Broadcasts {
    /// Probes all who can answer. The result is notified when they have.
    pub(crate) fn begin_drill(&mut self, roster: &mut Roster, probe: &Alert, now: Now) -> Arc<Notify> {
        let answered = Arc::new(Notify::new());

        let waiting = Self::can_answer(roster, None);
        self.ask(roster, probe, &waiting, now.mono);
        if waiting.is_empty() {
            answered.notify_one();
        }
        let drill = Drill {
            since: now.mono,
            waiting,
            receipts: BTreeMap::new(),
            cannot_keep: BTreeSet::new(),
            answered: Arc::clone(&answered),
        };
        self.drills.insert(probe.id(), drill);
        answered
    }

    /// Takes a drill that is over.
    pub(crate) fn end_drill(&mut self, drill: AlertId) -> Option<Drill> {
        self.drills.remove(&drill)
    }

    /// A receipt came. False: it is of no probe.
    pub(crate) fn receive_probe_receipt(
        &mut self,
        roster: &mut Roster,
        patient: &PatientId,
        receipt: &Receipt,
        now: Monotonic,
    ) -> bool {
        let (id, content) = (receipt.alert(), receipt.content_hash());
        let Self { probes, drills, .. } = self;
        let Some(probe) = probes.iter().rfind(|probe| probe.id == id && probe.content == content) else {
            return false;
        };
        if let Some(Some(asked)) = roster.asked(patient)
            && asked.first <= probe.at
        {
            asked.proved = asked.proved.max(Some(probe.at));
        }
        if let Some(drill) = drills.get_mut(&id).filter(|drill| drill.waiting.contains(patient)) {
            drill.receipts.insert(patient.clone(), (receipt.clone(), millis(now.since(drill.since))));
            drill.heard(patient);
        }
        true
    }

    /// A patient's program says why there is no receipt.
    pub(crate) fn explain(
        &mut self,
        roster: &mut Roster,
        patient: &PatientId,
        alert: AlertId,
        why: NoReceipt,
    ) {
        self.deliveries.explain(alert, patient, why);
        let probe = self.probes.iter().rfind(|probe| probe.id == alert && why == NoReceipt::NOT_KEPT);
        if let (Some(probe), Some(Some(asked))) = (probe, roster.asked(patient)) {
            asked.cannot_keep = Some(probe.at);
            if let Some(drill) = self.drills.get_mut(&alert) {
                drill.cannot_keep.insert(patient.clone());
                drill.heard(patient);
            }
        }
    }

    /// Patients in session whose programs can answer, by whether they are due.
    pub(crate) fn can_answer(roster: &Roster, now: Option<Monotonic>) -> BTreeSet<PatientId> {
        let is_due = |asked: &Asked| now.is_none_or(|now| now.since(asked.last) >= EVERY);
        let able = roster.patients().filter(|(_, session)| session.takes_probes);
        let due = able.filter(|(_, session)| session.asked.as_ref().is_none_or(is_due));
        due.map(|(patient, _)| patient.clone()).collect()
    }

    /// Sends a probe to these. Who has no room for it now has been asked, too: that is no sign of life.
    pub(crate) fn ask(
        &mut self,
        roster: &mut Roster,
        probe: &Alert,
        patients: &BTreeSet<PatientId>,
        now: Monotonic,
    ) {
        if let Err(fault) = roster.probe(probe, patients, now, &mut system_rng()) {
            tracing::error!(%fault, "a probe could not be sealed");
        }
        for patient in patients {
            if let Some(asked) = roster.asked(patient) {
                asked.get_or_insert(Asked { first: now, last: now, proved: None, cannot_keep: None }).last =
                    now;
            }
        }
        if self.probes.len() == REMEMBERED {
            self.probes.pop_front();
        }
        self.probes.push_back(Probe { id: probe.id(), content: probe.content_hash(), at: now });
    }

    /// How many can be reached.
    pub(crate) fn reach(cx: Context<'_>, now: Monotonic) -> ReachView {
        let is_fresh = |at: &Monotonic| now.since(*at) < PROVED_FOR;
        let mut view = ReachView { patients: cx.directory.people().len(), ..ReachView::default() };
        for (_, handle) in cx.sessions.roster().patients() {
            let asked = handle.asked.as_ref();
            // A disk that has filled up since takes it back.
            let proved =
                asked.and_then(|asked| asked.proved.filter(|proved| asked.cannot_keep < Some(*proved)));
            let proved = proved.filter(is_fresh);
            let says_something =
                |asked: &Asked| is_fresh(&asked.first) || asked.cannot_keep.as_ref().is_some_and(is_fresh);
            if let Some(proved) = proved {
                view.proved += 1;
                view.proved_ago_ms = view.proved_ago_ms.max(Some(millis(now.since(proved))));
            } else if asked.is_none_or(says_something) {
                view.unproved += 1;
            }
        }
        view
    }
}
