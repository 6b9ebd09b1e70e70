//! Fuzzes the wearable's store-and-forward queue with power cuts and flash corruption. Losses must be counted, samples
//! must stay in order, and sequence numbers must not be reused.

use std::collections::BTreeMap;

use arbitrary::{Arbitrary, Unstructured};
use protocol::{
    id::{BootId, Seq},
    reading::Reason,
    vitals::{KnownQuantity, Sample, SampleTime},
};
use wearable_core::{
    flash::{
        Layout,
        ram::{Cut, RamFlash},
    },
    uplink::{Acknowledgement, Limits, StoreError, Uplink},
};

const MAX_OPERATIONS: usize = 256;
/// A flash layout small enough that both sample queues fill up.
const LAYOUT: Layout = Layout { config: 0..512, samples: 512..2304, thinned: 2304..3328 };
const PAGES: usize = 13;

/// A device action or fault chosen by the fuzzer.
#[derive(Debug, Arbitrary)]
enum Operation {
    Take {
        reason: Option<u8>,
    },
    TakeMany(u8),
    Send,
    Acknowledge(u8),
    AcknowledgeAny(u64),
    Reconnect,
    Restart,
    /// Cuts the power after `after` more flash operations. `done` sets how much of the interrupted write completes.
    Cut {
        after: u8,
        done: Option<u8>,
    },
    Flip {
        address: u16,
        bits: u8,
    },
    Erase,
    BeginChain,
}

struct Device {
    flash: RamFlash<256>,
    uplink: Uplink,
    limits: Limits,
    /// The timestamps of unacknowledged samples, by sequence number.
    owed: BTreeMap<u64, u64>,
    /// The timestamp of the sample assigned to each sequence number so far.
    used: BTreeMap<u64, u64>,
    sent: Vec<Seq>,
    /// The last sequence number sent on the current connection.
    last: Seq,
    now: u64,
    /// Whether a power cut may have left lost samples unreported.
    has_unreported_loss: bool,
    /// Whether a bit flip or an interrupted erase has corrupted the flash.
    damaged: bool,
}

/// Checks that every unacknowledged sample is delivered with its original sequence number or counted as lost. Batches
/// must be ordered and within their limits, and flash corruption must not cause a panic.
pub fn uplink(data: &[u8]) {
    let mut input = Unstructured::new(data);
    let byte = u8::arbitrary(&mut input).unwrap_or(0);
    let limits = Limits {
        in_flight: usize::from(byte & 3),
        samples_per_batch: usize::from(byte >> 2 & 15),
        batch_bytes: if byte & 64 == 0 { 2048 } else { 128 },
    };
    let mut flash = RamFlash::new(PAGES);
    let uplink = Uplink::open(&mut flash, &LAYOUT, limits, Seq(0)).unwrap().0;
    let mut device = Device {
        flash,
        uplink,
        limits,
        owed: BTreeMap::new(),
        used: BTreeMap::new(),
        sent: Vec::new(),
        last: Seq(0),
        now: 0,
        has_unreported_loss: false,
        damaged: false,
    };
    for _ in 0..MAX_OPERATIONS {
        if input.is_empty() {
            break;
        }
        let Ok(operation) = Operation::arbitrary(&mut input) else { break };
        device.apply(&operation);
    }
    device.drain();
}

impl Device {
    fn apply(&mut self, operation: &Operation) {
        match operation {
            Operation::Take { reason } => self.take(*reason),
            Operation::TakeMany(count) => (0..*count).for_each(|_| self.take(None)),
            Operation::Send => self.send(),
            Operation::Acknowledge(which) => {
                if let Some(which) = usize::from(*which).checked_rem(self.sent.len()) {
                    self.acknowledge(self.sent[which]);
                }
            }
            Operation::AcknowledgeAny(seq) => self.acknowledge(Seq(*seq)),
            Operation::Reconnect => self.reconnect(),
            Operation::Restart => self.restart(),
            Operation::Cut { after, done } => {
                let at = self.flash.operations() + u64::from(*after);
                self.flash.cut_at(done.map_or(Cut::Before(at), |done| Cut::Within(at, done)));
            }
            Operation::Flip { address, bits } => {
                self.damaged |= *bits != 0;
                self.flash.flip(usize::from(*address) % (PAGES * 256), *bits);
            }
            Operation::Erase => {
                if self.run_or_restart(|uplink, flash| uplink.erase(flash)).is_some() {
                    self.owed.clear();
                } else {
                    // An interrupted erase leaves the flash contents unspecified.
                    self.damaged = true;
                }
            }
            Operation::BeginChain => {
                self.run_or_restart(|uplink, flash| uplink.begin_chain(flash));
                self.last = Seq(0);
            }
        }
    }

    /// Runs a queue operation. If it fails, restarts the device and returns `None`.
    fn run_or_restart<T>(
        &mut self,
        work: impl FnOnce(&mut Uplink, &mut RamFlash<256>) -> Result<T, StoreError>,
    ) -> Option<T> {
        match work(&mut self.uplink, &mut self.flash) {
            Ok(done) => Some(done),
            Err(StoreError::Flash(_)) => {
                self.has_unreported_loss = true;
                self.restart();
                None
            }
            Err(error) => {
                assert!(self.damaged, "unexpected error on uncorrupted flash: {error}");
                self.restart();
                None
            }
        }
    }

    fn restart(&mut self) {
        let taken = self.uplink.taken();
        let opened = Uplink::open(&mut self.flash, &LAYOUT, self.limits, Seq(0));
        let (uplink, recovery) = opened.unwrap_or_else(|_| {
            self.flash.power_on();
            Uplink::open(&mut self.flash, &LAYOUT, self.limits, Seq(0)).unwrap()
        });
        self.flash.power_on();
        assert!(
            self.damaged || uplink.taken() >= taken,
            "sequence numbers would be reused after the restart"
        );
        assert_eq!(recovery.waiting, uplink.waiting());
        self.uplink = uplink;
        self.last = Seq(0);
    }

    fn reconnect(&mut self) {
        self.uplink.reconnected();
        self.last = Seq(0);
    }

    fn take(&mut self, reason: Option<u8>) {
        self.now += 1;
        let (seq, now) = (self.uplink.next_seq(), self.now);
        let reading = match reason {
            Some(reason) => KnownQuantity::SPO2.reading(Err(Reason(reason))),
            None => KnownQuantity::SPO2.measured(97, 0),
        };
        let sample = Sample {
            seq,
            boot: BootId(1),
            taken: SampleTime { since_boot_ms: now, wall: None },
            simulated: true,
            quantities: vec![reading],
        };
        let Some(gap) = self.run_or_restart(|uplink, flash| {
            assert!(
                uplink.take(flash, &Sample { seq: uplink.taken(), ..sample.clone() }).is_err(),
                "accepted a duplicate sequence number"
            );
            uplink.take(flash, &sample)
        }) else {
            return;
        };
        if let Some(gap) = gap.filter(|_| !self.has_unreported_loss && !self.damaged) {
            let owed = self.owed.range(gap.first.0..=gap.last.0).count() as u64;
            assert!(owed >= gap.samples, "a gap reports more lost samples than were outstanding");
        }
        assert!(self.damaged || self.used.insert(seq.0, now).is_none());
        self.owed.insert(seq.0, now);
    }

    fn send(&mut self) {
        while let Some(batch) = self.run_or_restart(|uplink, flash| uplink.next_batch(flash)).flatten() {
            let most = self.limits.samples_per_batch.clamp(1, 64);
            assert!(self.damaged || (1..=most).contains(&batch.samples.len()));
            assert!(batch.samples.len() == 1 || batch.encode().len() <= self.limits.batch_bytes);
            for sample in batch.samples.iter().filter(|_| !self.damaged) {
                assert!(sample.seq > self.last, "samples were sent out of order");
                let taken = sample.taken.since_boot_ms;
                assert!(
                    self.used.get(&sample.seq.0).is_none_or(|used| *used == taken),
                    "a sequence number was reused for a different sample"
                );
                self.last = sample.seq;
            }
            self.sent.extend(batch.last());
        }
    }

    fn acknowledge(&mut self, seq: Seq) {
        let before = self.uplink.acknowledged();
        let Some(done) = self.run_or_restart(|uplink, flash| uplink.acknowledge(flash, seq)) else {
            // The state after the restart shows whether the acknowledgement was saved before the power cut.
            let after = self.uplink.acknowledged();
            assert!(
                self.damaged || after == before || after == seq,
                "after the power cut, the sample store holds an acknowledgement that it never received"
            );
            self.owed.retain(|owed, _| *owed > after.0);
            return;
        };
        match done {
            Acknowledgement::Advanced { .. } => self.owed.retain(|owed, _| *owed > seq.0),
            Acknowledgement::Old => assert!(seq <= self.uplink.acknowledged()),
            Acknowledgement::Future { sent } => assert!(seq > sent),
        }
    }

    /// Sends all queued samples, and checks that each outstanding one arrives or is counted as lost.
    fn drain(&mut self) {
        self.flash.power_on();
        let mut arrived = 0;
        self.reconnect();
        while let Some(batch) = self.run_or_restart(|uplink, flash| uplink.next_batch(flash)).flatten() {
            arrived += batch.samples.iter().filter(|sample| self.owed.contains_key(&sample.seq.0)).count();
            if let Some(last) = batch.last() {
                self.run_or_restart(|uplink, flash| uplink.acknowledge(flash, last));
            }
        }
        assert!(self.damaged || self.uplink.waiting() == 0);
        let missing = (self.owed.len() - arrived) as u64;
        assert!(
            self.damaged || missing <= self.uplink.lost(),
            "{missing} samples are missing, but only {} were counted as lost",
            self.uplink.lost()
        );
    }
}
