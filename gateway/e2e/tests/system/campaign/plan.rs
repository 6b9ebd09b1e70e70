//! Chooses each cycle's faults from only the seed and cycle number, so that any range of cycles can be replayed.

use std::{fmt, time::Duration};

use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};

use super::network::NetworkFault::{self, HalfOpen, Partition, Stall, Throttle};

/// Patients per ward; each has a patient client and a wearable.
pub(crate) const BEDS: usize = 2;

/// The process that a fault targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    Gateway,
    Patient(usize),
    Wearable(usize),
}

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FaultKind {
    Kill,
    Stop,
    FullDisk,
    SlowDisk,
    StalledDisk,
    /// The clock is offset by this many seconds until the fault ends.
    Clock(i64),
    /// The process is killed and its data restored: the gateway's from its backup, a client's from an older copy.
    Restore,
    /// A fault on a client's link to the gateway, or on the gateway's link to its replica.
    Network(NetworkFault),
    /// The primary is killed and its replica promoted, optionally after a partition between them.
    Failover {
        is_partitioned: bool,
    },
    DamagedFile,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Fault(pub(crate) FaultKind, pub(crate) Target);

/// All combinations of fault and program. Wearables have no wall clock to set and no disk to fill.
pub(crate) const KINDS: [Fault; 36] = {
    use FaultKind::{
        Clock, DamagedFile, Failover, FullDisk, Kill, Network, Restore, SlowDisk, StalledDisk, Stop,
    };
    let (gateway, patient, wearable) = (Target::Gateway, Target::Patient(0), Target::Wearable(0));
    [
        Fault(Kill, gateway),
        Fault(Kill, patient),
        Fault(Kill, wearable),
        Fault(Stop, gateway),
        Fault(Stop, patient),
        Fault(Stop, wearable),
        Fault(FullDisk, gateway),
        Fault(FullDisk, patient),
        Fault(SlowDisk, gateway),
        Fault(SlowDisk, patient),
        Fault(SlowDisk, wearable),
        Fault(StalledDisk, gateway),
        Fault(StalledDisk, patient),
        Fault(StalledDisk, wearable),
        Fault(Clock(1), gateway),
        Fault(Clock(-1), gateway),
        Fault(Clock(1), patient),
        Fault(Clock(-1), patient),
        Fault(Restore, gateway),
        Fault(Restore, patient),
        Fault(Restore, wearable),
        Fault(Network(Stall), gateway),
        Fault(Network(Stall), patient),
        Fault(Network(Stall), wearable),
        Fault(Network(Throttle), gateway),
        Fault(Network(Throttle), patient),
        Fault(Network(Throttle), wearable),
        Fault(Network(HalfOpen), gateway),
        Fault(Network(HalfOpen), patient),
        Fault(Network(HalfOpen), wearable),
        Fault(Network(Partition), gateway),
        Fault(Network(Partition), patient),
        Fault(Network(Partition), wearable),
        Fault(Failover { is_partitioned: false }, gateway),
        Fault(Failover { is_partitioned: true }, gateway),
        Fault(DamagedFile, gateway),
    ]
};

/// Clock steps in seconds: within the login tolerance, beyond it, a time zone, over a day, and further than a wearable
/// lets its clock go back.
const STEPS: [i64; 5] = [20, 90, 3 * 3_600, 25 * 3_600, 72 * 3_600];

#[derive(Debug, Clone)]
pub(crate) struct Cycle {
    pub(crate) number: u32,
    /// Overlapping faults, in starting order.
    pub(crate) faults: Vec<Fault>,
    /// Delay from the gateway accepting an alert to the first fault. `None` injects it while the alert is being raised.
    pub(crate) after: Option<Duration>,
    /// Total duration of the faults.
    pub(crate) lasts: Duration,
    /// Whether to wait for the ward to recover before the next cycle.
    pub(crate) rests: bool,
    /// Whether to update the backup after the ward has recovered.
    pub(crate) backs_up: bool,
}

struct FaultRng(ChaCha8Rng);

impl FaultRng {
    fn new(seed: u64, stream: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(stream);
        Self(rng)
    }

    fn below(&mut self, limit: usize) -> usize {
        self.0.next_u32() as usize % limit
    }

    fn millis(&mut self, least: usize, most: usize) -> Duration {
        Duration::from_millis((least + self.below(most - least)) as u64)
    }

    /// Returns a fault of the given kind, with a random bed and clock step.
    fn fault(&mut self, kind: usize) -> Fault {
        let Fault(harm, who) = KINDS[kind];
        let (bed, step) = (self.below(BEDS), STEPS[self.below(STEPS.len())]);
        let harm = if let FaultKind::Clock(way) = harm { FaultKind::Clock(way * step) } else { harm };
        let who = match who {
            Target::Gateway => Target::Gateway,
            Target::Patient(_) => Target::Patient(bed),
            Target::Wearable(_) => Target::Wearable(bed),
        };
        Fault(harm, who)
    }
}

impl Cycle {
    /// Plans cycle `number`, counting from 1. Each block of 36 cycles has every kind of fault once as its first fault.
    pub(crate) fn generate(seed: u64, number: u32) -> Self {
        let (deal, card) = ((number as usize - 1) / KINDS.len(), (number as usize - 1) % KINDS.len());
        let mut dealer = FaultRng::new(seed, 1 << 32 | deal as u64);
        let mut deck: Vec<usize> = (0..KINDS.len()).collect();
        deck.sort_by_cached_key(|_| dealer.0.next_u64());
        let mut dice = FaultRng::new(seed, number.into());
        let mut faults = vec![dice.fault(deck[card])];
        for _ in 0..dice.below(3) {
            let kind = dice.below(KINDS.len());
            faults.push(dice.fault(kind));
        }
        Self {
            number,
            faults,
            after: (dice.below(4) > 0).then(|| dice.millis(0, 20)),
            // One cycle in eight outlasts both the idle timeout and the login timeout.
            lasts: if dice.below(8) == 0 { dice.millis(10_500, 13_000) } else { dice.millis(200, 2_500) },
            rests: dice.below(3) > 0,
            backs_up: dice.below(4) == 0,
        }
    }
}

impl Fault {
    /// Describes the kind of fault, such as "full disk: gateway".
    pub(crate) fn kind(self) -> String {
        let harm = match self.0 {
            FaultKind::Kill => "kill -9",
            FaultKind::Stop => "SIGSTOP",
            FaultKind::FullDisk => "full disk",
            FaultKind::SlowDisk => "slow disk",
            FaultKind::StalledDisk => "stalled disk",
            FaultKind::Clock(1..) => "clock ahead",
            FaultKind::Clock(_) => "clock back",
            FaultKind::Restore => "restored copy",
            FaultKind::Network(Stall) => "stalled link",
            FaultKind::Network(Throttle) => "throttled link",
            FaultKind::Network(HalfOpen) => "half-open link",
            FaultKind::Network(Partition) => "partition",
            FaultKind::Failover { is_partitioned: false } => "failover",
            FaultKind::Failover { is_partitioned: true } => "failover after a partition",
            FaultKind::DamagedFile => "damaged file",
        };
        format!("{harm}: {}", self.1.program())
    }
}

impl Target {
    pub(crate) const fn program(self) -> &'static str {
        match self {
            Self::Gateway => "gateway",
            Self::Patient(_) => "patient",
            Self::Wearable(_) => "wearable",
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gateway => write!(f, "D001"),
            Self::Patient(bed) => write!(f, "P00{}", bed + 1),
            Self::Wearable(bed) => write!(f, "W00{}", bed + 1),
        }
    }
}

impl fmt::Display for Cycle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cycle {}, {} ms", self.number, self.lasts.as_millis())?;
        for fault in &self.faults {
            write!(f, "; {} {}", fault.kind(), fault.1)?;
            if let FaultKind::Clock(by) = fault.0 {
                write!(f, " by {} s", by.abs())?;
            }
        }
        if self.rests { Ok(()) } else { write!(f, "; no rest") }
    }
}
