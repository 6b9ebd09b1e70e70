//! Stores one monitor's messages in order. They wait here while writes fail, so that later ones still raise alarms.

use std::{sync::Weak, time::Duration};

use gateway_store::{
    StoreError, WriteTx,
    hl7::{HeldValues, Hl7Monitor},
};
use host::lock;
use protocol::{
    id::{ClientId, DeviceId, PatientId},
    time::UnixMillis,
    vitals::Sample,
};
use tokio::sync::{mpsc, oneshot};

use crate::{Ward, inputs::Feed};

/// The most messages of one monitor that wait for the disk.
const CAPACITY: usize = 300;

/// A change that is committed together with a message's samples.
#[derive(Debug, Clone)]
pub(super) enum Row {
    /// A fingerprint, and when it expires.
    Mark(i64, UnixMillis),
    Held(String, HeldValues),
    /// Deletes the held values of a patient id up to this row number.
    Decided(String, i64),
    /// A patient id, and whether staff confirmed it.
    AcceptedId(String, bool),
    Monitor(Box<Hl7Monitor>),
    Seen(UnixMillis),
}

impl Row {
    fn write(&self, device: DeviceId, patient: &PatientId, ledger: &WriteTx<'_>) -> Result<(), StoreError> {
        let is_reassigned =
            || ledger.assignments(device).map(|all| all.last().is_some_and(|last| last.patient != *patient));
        match self {
            // The reassignment has deleted such rows, because they would apply to the next patient.
            Self::Held(..) | Self::AcceptedId(..) if is_reassigned()? => Ok(()),
            Self::Mark(mark, expires) => ledger.add_hl7_mark(device, *mark, *expires),
            Self::Held(id, values) => ledger.hold_hl7_values(device, id, patient, values),
            Self::Decided(id, last) => ledger.delete_hl7_held(device, id, *last),
            Self::AcceptedId(id, is_confirmed) => {
                ledger.accept_hl7_patient_id(device, id, patient, *is_confirmed)
            }
            Self::Monitor(monitor) => ledger.save_hl7_monitor(device, monitor),
            Self::Seen(now) => ledger.update_last_seen(&ClientId::Wearable(device), *now),
        }
    }
}

/// One transaction. Without samples or rows, it still waits for the earlier ones and saves the patient's alarms.
#[derive(Debug)]
pub(super) struct Write {
    pub(super) feed: Feed,
    pub(super) samples: Vec<Sample>,
    pub(super) rows: Vec<Row>,
    /// How long it may wait to share a commit.
    pub(super) delay: Duration,
}

/// Resolves once a write is committed, and fails if it never will be.
pub(super) type Committed = oneshot::Receiver<()>;

#[derive(Debug)]
pub(super) struct Writer(mpsc::Sender<Box<(Write, oneshot::Sender<()>)>>);

impl Writer {
    pub(super) fn start(ward: Weak<Ward>, device: DeviceId) -> Self {
        let (writer, mut queue) = mpsc::channel::<Box<(Write, oneshot::Sender<()>)>>(CAPACITY);
        tokio::spawn(async move {
            while let Some(next) = queue.recv().await {
                let (Write { feed, samples, rows, delay }, done) = *next;
                let (patient, delay) =
                    (feed.patient().clone(), if queue.is_empty() { delay } else { Duration::ZERO });
                let own = move |ledger: &WriteTx<'_>| {
                    rows.iter().try_for_each(|row| row.write(device, &patient, ledger))
                };
                let stored = Box::pin(feed.store(samples, delay, own)).await;
                let Some(ward) = ward.upgrade() else { return };
                let mut registry = lock(&ward.hl7);
                registry.is_stalled = false;
                if stored.is_ok() {
                    done.send(()).ok();
                } else if let Some(monitor) = registry.monitors.get_mut(&device) {
                    // A message that is sent again must not pass as stored.
                    monitor.forget_marks();
                }
            }
        });
        Self(writer)
    }

    pub(super) fn is_full(&self) -> bool {
        self.0.capacity() == 0
    }

    pub(super) fn send(&self, write: Write) -> Committed {
        let (done, committed) = oneshot::channel();
        self.0.try_send(Box::new((write, done))).ok();
        committed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{DEVICE, connection_at, pair_for, verified_login, ward};

    #[tokio::test]
    async fn previous_patients_queued_rows_do_not_reach_the_next_assignment() {
        let folder = tempfile::tempdir().unwrap();
        let ward = ward(folder.path());
        let ClientId::Wearable(device) = DEVICE else { panic!("expected a wearable id") };
        let client = pair_for(&ward, "ABC-DEF-GH2", "P002").await;
        let login = verified_login(&ward, client).await;
        let _session = ward.sessions().admit(login, connection_at(1)).await.unwrap();
        let written = ward.store.write(move |ledger| {
            ledger.execute("INSERT INTO hl7_monitors VALUES (?1, '{}')", [device.to_string()])?;
            for patient in ["P001", "P002"] {
                let values = HeldValues { taken: UnixMillis(1), simulated: true, quantities: Vec::new() };
                for row in [Row::AcceptedId(patient.into(), true), Row::Held(patient.into(), values)] {
                    row.write(device, &patient.parse().unwrap(), ledger)?;
                }
            }
            Ok((ledger.hl7_patient_ids(device)?, ledger.hl7_held_summaries(device)?.len()))
        });
        assert_eq!(written.await, Ok((vec![("P002".into(), true)], 1)));
    }
}
