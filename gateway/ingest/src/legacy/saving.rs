//! Records on their way to the disk. An old device keeps nothing and sends nothing again, so what the disk does not take waits here.

use std::{sync::Arc, time::Duration};

use gateway_ward::{Ward, legacy::LegacySession};
use pico::{Encoding, Record};
use protocol::{
    id::{BootId, Seq},
    vitals::{MAX_SAMPLES, Sample, SampleTime, VitalsBatch},
};
use tokio::{sync::mpsc, time::sleep};

/// Seconds of a device's records that may wait: some 2 KiB each. What comes beyond them is shown and judged, and told as a gap.
pub(super) const WAITING: usize = 300;
/// So many of them go into one commit.
pub(super) const AT_ONCE: usize = 8;
/// How soon a disk that takes nothing is tried again.
const AGAIN: Duration = Duration::from_secs(1);

/// A record as it came: a tenth of the memory of its sample.
#[derive(Debug, Clone, Copy)]
pub(super) struct Received {
    pub(super) seq: Seq,
    pub(super) at: SampleTime,
    pub(super) record: Record,
    pub(super) encoding: Encoding,
    pub(super) is_replayed: bool,
}

impl Received {
    pub(super) fn sample(&self, boot: BootId) -> Sample {
        let (simulated, quantities) =
            (self.encoding == Encoding::Simulator, self.record.quantities(self.is_replayed));
        Sample { seq: self.seq, boot, taken: self.at, simulated, quantities }
    }
}

/// What came in a session in about a second.
pub(super) type Unsaved = (Arc<LegacySession>, Vec<Received>);

/// Stores what comes of one device, in order.
pub(super) async fn save(ward: &Ward, mut queue: mpsc::Receiver<Unsaved>) {
    let (mut unsaved, mut kept) = (Vec::new(), None);
    while queue.recv_many(&mut unsaved, AT_ONCE).await > 0 {
        for of_session in unsaved.chunk_by(|one, next| Arc::ptr_eq(&one.0, &next.0)) {
            let Some(connection) = of_session.first().map(|(session, _)| session.connection) else {
                continue;
            };
            if kept.replace(connection) != Some(connection) {
                while ward
                    .legacy()
                    .keep_legacy_connection(connection)
                    .await
                    .is_err_and(|error| error.is_of_the_disk())
                {
                    sleep(AGAIN).await;
                }
            }
            let batch = |records: &[Received]| {
                let samples = records.iter().map(|received| received.sample(connection.boot)).collect();
                // A chain would only prove what this gateway says itself.
                VitalsBatch { previous: [0; 32], samples }
            };
            let batches = Arc::new(
                of_session.iter().flat_map(|(_, records)| records.chunks(MAX_SAMPLES)).map(batch).collect(),
            );
            // An error: the device was taken from its patient meanwhile, or the store has said why it fails.
            while ward.take_vitals(connection.device, Arc::clone(&batches)).await == Ok(None) {
                sleep(AGAIN).await;
            }
        }
        unsaved.clear();
    }
}
