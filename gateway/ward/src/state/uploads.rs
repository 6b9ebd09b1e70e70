//! Home readings between their evaluation and their commit, and the ids by which resent ones are recognised.

use std::collections::BTreeMap;

use protocol::{home::MAX_READINGS, id::PatientId};

use crate::inputs::Report;

#[derive(Debug, Default)]
struct Queue {
    waiting: Vec<(u32, Report)>,
    /// The ids of the latest stored readings, oldest first.
    stored: Vec<u32>,
    is_writing: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Uploads(BTreeMap<PatientId, Queue>);

impl Uploads {
    pub(crate) fn load(&mut self, stored: Vec<(PatientId, Vec<u32>)>) {
        self.0.extend(
            stored.into_iter().map(|(patient, stored)| (patient, Queue { stored, ..Queue::default() })),
        );
    }

    pub(crate) fn stored(&self, patient: &PatientId) -> Vec<u32> {
        self.0.get(patient).map(|queue| queue.stored.clone()).unwrap_or_default()
    }

    /// Queues a reading, and returns whether it is new. An app never has more unconfirmed readings than fit.
    pub(crate) fn add(&mut self, patient: &PatientId, id: u32, report: &Report) -> bool {
        let Queue { waiting, stored, .. } = self.0.entry(patient.clone()).or_default();
        let is_new = !stored.contains(&id) && waiting.iter().all(|(known, _)| *known != id);
        waiting.extend((is_new && waiting.len() < MAX_READINGS).then(|| (id, report.clone())));
        is_new
    }

    /// Returns the patients with readings to store, and forgets the others who have left.
    pub(crate) fn pending(&mut self, is_admitted: impl Fn(&PatientId) -> bool) -> Vec<PatientId> {
        self.0.retain(|patient, queue| !queue.waiting.is_empty() || is_admitted(patient));
        self.0
            .iter()
            .filter(|(_, queue)| !queue.waiting.is_empty())
            .map(|(patient, _)| patient.clone())
            .collect()
    }

    /// Drops a patient's readings, which can never be stored.
    pub(crate) fn forget(&mut self, patient: &PatientId) {
        self.0.remove(patient);
    }

    /// Returns the waiting readings and the ids to store with them, unless a write is under way.
    pub(crate) fn begin_write(&mut self, patient: &PatientId) -> Option<(Vec<Report>, Vec<u32>)> {
        let queue = self.0.get_mut(patient).filter(|queue| !queue.is_writing && !queue.waiting.is_empty())?;
        queue.is_writing = true;
        let (new, reports): (Vec<_>, _) = queue.waiting.iter().cloned().unzip();
        let mut ids = [queue.stored.as_slice(), &new].concat();
        Some((reports, ids.split_off(ids.len().saturating_sub(MAX_READINGS))))
    }

    /// Ends a write. `committed` has its ids if it succeeded.
    pub(crate) fn end_write(&mut self, patient: &PatientId, committed: Option<Vec<u32>>) {
        let Some(queue) = self.0.get_mut(patient) else { return };
        queue.is_writing = false;
        if let Some(ids) = committed {
            queue.waiting.retain(|(id, _)| !ids.contains(id));
            queue.stored = ids;
        }
    }
}
