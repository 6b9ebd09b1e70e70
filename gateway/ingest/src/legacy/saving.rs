//! Queues legacy records for storage. Legacy devices neither buffer nor resend, so records wait here while writes fail.

use std::time::Duration;

use gateway_store::{WriteTx, legacy::LegacyConnection};
use gateway_ward::{Ward, inputs::Feed};
use pico::{Encoding, Record};
use protocol::{
    id::{BootId, ClientId, Seq},
    vitals::{Sample, SampleTime},
};
use tokio::sync::mpsc;

/// Queue capacity per device, in one-second batches of about 2 KiB. Further records are still displayed and checked for
/// alarms, but are not stored and are reported as a gap.
pub(super) const QUEUE_CAPACITY: usize = 300;
/// Maximum queued batches per commit.
pub(super) const BATCHES_PER_COMMIT: usize = 8;
/// How long records may wait to share a commit with other devices.
const DELAY: Duration = Duration::from_millis(250);

/// A record as received, which takes a tenth of the memory of the decoded sample.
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

/// About one second of a session's records, waiting to be stored.
pub(super) type Unsaved = (Feed, LegacyConnection, Vec<Received>);

/// Stores one device's queued records in order.
pub(super) async fn save(ward: &Ward, mut queue: mpsc::Receiver<Unsaved>) {
    let (mut unsaved, mut kept) = (Vec::new(), None);
    while queue.recv_many(&mut unsaved, BATCHES_PER_COMMIT).await > 0 {
        for of_session in unsaved.chunk_by(|one, next| one.1 == next.1) {
            let Some(&(ref feed, connection, _)) = of_session.first() else { continue };
            let records = of_session.iter().flat_map(|(.., records)| records);
            let samples: Vec<_> = records.map(|received| received.sample(connection.boot)).collect();
            let (is_new, now) = (kept != Some(connection), ward.now().wall);
            let save_connection = move |ledger: &WriteTx<'_>| {
                if is_new {
                    ledger.update_last_seen(&ClientId::Wearable(connection.device), now)?;
                    ledger.save_legacy_connection(&connection)?;
                }
                Ok(())
            };
            // Storing fails if the records followed a revocation, or for a reason that the store has already logged.
            if feed.store(samples, DELAY, save_connection).await.is_ok() {
                kept = Some(connection);
            }
        }
        unsaved.clear();
    }
}
