//! Continuously checks which patients an emergency alert would reach. Each patient client that supports probes gets one
//! every ten seconds, encrypted with the group key like a real alert. Clients that are due together share one probe.
//! Results are held only in memory.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use gateway_model::{
    time::millis,
    view::{ReachView, reach::PROBE_VALIDITY},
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
    sessions::roster::{ProbeState, Roster},
};

/// Interval between reachability probes to each patient client.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// Number of recent probes for which responses are accepted. It exceeds the number sent during one drill.
const MAX_TRACKED_PROBES: usize = 512;

/// A reachability probe that has been sent.
#[derive(Debug)]
pub(crate) struct Probe {
    id: AlertId,
    content: [u8; 32],
    at: Monotonic,
}

/// A test broadcast in progress.
#[derive(Debug)]
pub(crate) struct Drill {
    since: Monotonic,
    /// Patients who were sent the probe and have not responded.
    pub(crate) waiting: BTreeSet<PatientId>,
    /// Each patient's receipt and its latency in milliseconds.
    pub(crate) receipts: BTreeMap<PatientId, (Receipt, u64)>,
    /// Patients whose computers reported that they cannot store alerts.
    pub(crate) cannot_keep: BTreeSet<PatientId>,
    answered: Arc<Notify>,
}

impl Drill {
    fn mark_responded(&mut self, patient: &PatientId) {
        self.waiting.remove(patient);
        if self.waiting.is_empty() {
            self.answered.notify_one();
        }
    }
}

impl Broadcasts {
    /// Sends a drill probe to all clients that support it. The returned `Notify` fires when all have responded.
    pub(crate) fn begin_drill(&mut self, roster: &mut Roster, probe: &Alert, now: Now) -> Arc<Notify> {
        let answered = Arc::new(Notify::new());

        let waiting = Self::probe_targets(roster, None);
        self.send_probe(roster, probe, &waiting, now.mono);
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

    /// Ends a drill and returns its results.
    pub(crate) fn end_drill(&mut self, drill: AlertId) -> Option<Drill> {
        self.drills.remove(&drill)
    }

    /// Handles a receipt for a probe. Returns `false` if it matches no recent probe.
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
        if let Some(Some(asked)) = roster.probe_state(patient)
            && asked.first <= probe.at
        {
            asked.proved = asked.proved.max(Some(probe.at));
        }
        if let Some(drill) = drills.get_mut(&id).filter(|drill| drill.waiting.contains(patient)) {
            drill.receipts.insert(patient.clone(), (receipt.clone(), millis(now.since(drill.since))));
            drill.mark_responded(patient);
        }
        true
    }

    /// Records a patient client's reason for sending no receipt for an alert or probe.
    pub(crate) fn record_no_receipt(
        &mut self,
        roster: &mut Roster,
        patient: &PatientId,
        alert: AlertId,
        why: NoReceipt,
    ) {
        self.deliveries.record_no_receipt(alert, patient, why);
        let probe = self.probes.iter().rfind(|probe| probe.id == alert && why == NoReceipt::NOT_KEPT);
        if let (Some(probe), Some(Some(asked))) = (probe, roster.probe_state(patient)) {
            asked.cannot_keep = Some(probe.at);
            if let Some(drill) = self.drills.get_mut(&alert) {
                drill.cannot_keep.insert(patient.clone());
                drill.mark_responded(patient);
            }
        }
    }

    /// Returns the connected patients whose clients support probes. If `now` is given, returns only those due for a
    /// probe.
    pub(crate) fn probe_targets(roster: &Roster, now: Option<Monotonic>) -> BTreeSet<PatientId> {
        let is_due = |asked: &ProbeState| now.is_none_or(|now| now.since(asked.last) >= PROBE_INTERVAL);
        let able = roster.patients().filter(|(_, session)| session.takes_probes);
        let due = able.filter(|(_, session)| session.asked.as_ref().is_none_or(is_due));
        due.map(|(patient, _)| patient.clone()).collect()
    }

    /// Sends a probe to these patients. A client whose queue is full also counts as probed, so that it shows as
    /// unresponsive.
    pub(crate) fn send_probe(
        &mut self,
        roster: &mut Roster,
        probe: &Alert,
        patients: &BTreeSet<PatientId>,
        now: Monotonic,
    ) {
        if let Err(fault) = roster.probe(probe, patients, now, &mut system_rng()) {
            tracing::error!(%fault, "cannot encrypt a reachability probe");
        }
        for patient in patients {
            if let Some(asked) = roster.probe_state(patient) {
                asked
                    .get_or_insert(ProbeState { first: now, last: now, proved: None, cannot_keep: None })
                    .last = now;
            }
        }
        if self.probes.len() == MAX_TRACKED_PROBES {
            self.probes.pop_front();
        }
        self.probes.push_back(Probe { id: probe.id(), content: probe.content_hash(), at: now });
    }

    /// Counts the patients that an emergency alert would reach.
    pub(crate) fn reach(cx: Context<'_>, Now { wall, mono: now }: Now) -> ReachView {
        let is_fresh = |at: &Monotonic| now.since(*at) < PROBE_VALIDITY;
        let asleep = cx.phones.iter().filter(|(patient, phone)| {
            cx.phones.is_reachable(phone, wall) && cx.sessions.roster().patient(patient).is_none()
        });
        let mut view = ReachView {
            patients: cx.directory.people().len(),
            asleep: asleep.count(),
            ..ReachView::default()
        };
        for (_, handle) in cx.sessions.roster().patients() {
            let asked = handle.asked.as_ref();
            // A later report that the client cannot store alerts invalidates its successful probe.
            let proved =
                asked.and_then(|asked| asked.proved.filter(|proved| asked.cannot_keep < Some(*proved)));
            let proved = proved.filter(is_fresh);
            let is_informative = |asked: &ProbeState| {
                is_fresh(&asked.first) || asked.cannot_keep.as_ref().is_some_and(is_fresh)
            };
            if let Some(proved) = proved {
                view.proved += 1;
                view.proved_ago_ms = view.proved_ago_ms.max(Some(millis(now.since(proved))));
            } else if asked.is_none_or(is_informative) {
                view.unproved += 1;
            }
        }
        view
    }
}
