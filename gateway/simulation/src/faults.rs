//! Fault injection for a simulated ward, with the invariants that must hold during and after it. A random generator or
//! a fuzzer chooses the operations.

use std::{collections::BTreeSet, fmt, time::Duration};

use arbitrary::Arbitrary;
use protocol::{
    alert::Stage,
    credential::ClientKind,
    id::{AlertId, PatientId},
    testkit::ledger,
};
use rand_chacha::{ChaCha20Rng, rand_core::Rng};

use crate::{Role, Sim};

/// An action or fault to apply to the ward. `who` is a client index, modulo the number of clients.
#[derive(Debug, Clone, Copy, Arbitrary)]
#[expect(missing_docs, reason = "the variant names are self-explanatory")]
pub enum Operation {
    Run { ms: u16 },
    Raise,
    RaiseSelected { who: u8 },
    Cancel,
    Acknowledge { who: u8 },
    Measure { who: u8, samples: u8 },
    Cut { who: u8 },
    Swallow { who: u8 },
    CrashClient { who: u8 },
    CrashGateway { ms: u16 },
    Leave { who: u8 },
    ComeBack { who: u8 },
    Revoke { who: u8 },
    PairAgain { who: u8 },
    Skew { who: u8, ms: i16 },
    SlowNetwork { ms: u8 },
}

impl Operation {
    /// Picks a random operation, weighted towards those most likely to expose bugs.
    pub fn random(rng: &mut ChaCha20Rng) -> Self {
        let mut number = |bound: u16| u16::try_from(rng.next_u64() % u64::from(bound)).unwrap();
        let who = number(256).to_le_bytes()[0];
        match number(32) {
            0..3 => Self::Run { ms: number(100) },
            3..6 => Self::Run { ms: number(15_000) },
            6..10 => Self::Raise,
            10 => Self::RaiseSelected { who },
            11 => Self::Cancel,
            12 => Self::Acknowledge { who },
            13..17 => Self::Measure { who, samples: 1 + number(100).to_le_bytes()[0] },
            17..20 => Self::Cut { who },
            20 => Self::Swallow { who },
            21..23 => Self::CrashClient { who },
            23 => Self::CrashGateway { ms: number(20_000) },
            24 => Self::Leave { who },
            25..27 => Self::ComeBack { who },
            27 => Self::Revoke { who },
            28..30 => Self::PairAgain { who },
            30 => Self::Skew { who, ms: i16::try_from(number(60_000)).unwrap_or(-30_000) },
            _ => Self::SlowNetwork { ms: number(256).to_le_bytes()[0] },
        }
    }
}

/// A simulated ward with the history of the operations applied to it.
#[derive(Debug)]
pub struct Ward {
    /// The underlying simulation.
    pub sim: Sim,
    /// Every alert that was raised.
    pub alerts: Vec<AlertId>,
    history: Vec<Operation>,
    seed: u64,
}

impl fmt::Display for Ward {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "operations for VITALWARD_SEED={}", self.seed)?;
        writeln!(f, "{:?}", self.history)?;
        self.sim.violations.iter().try_for_each(|violation| writeln!(f, "- {violation}"))
    }
}

impl Ward {
    /// Creates a ward with the given numbers of patients and wearables, all paired and connected.
    #[must_use]
    pub fn new(seed: u64, patients: usize, wearables: usize) -> Self {
        Self::of(seed, || Sim::ward(seed, patients, wearables))
    }

    /// Starts tracking nonce reuse, then wraps the simulation that `sim` builds.
    pub fn of(seed: u64, sim: impl FnOnce() -> Sim) -> Self {
        ledger::watch();
        Self { sim: sim(), alerts: Vec::new(), history: Vec::new(), seed }
    }

    /// Applies an operation and checks the invariants.
    pub fn apply(&mut self, operation: Operation) {
        self.history.push(operation);
        let sim = &mut self.sim;
        let any = |who: u8| usize::from(who) % sim.clients.len();
        match operation {
            Operation::Run { ms } => self.run(ms.into()),
            Operation::Raise => self.alerts.push(sim.raise("evacuate", None, None)),
            Operation::RaiseSelected { who } => {
                let who = any(who);
                let mut chosen: BTreeSet<PatientId> =
                    sim.patients().into_iter().skip(who).step_by(2).collect();
                let paired = sim.node.look(|view| view.paired_patients());
                chosen.retain(|patient| paired.contains(patient));
                self.alerts.push(sim.raise("come to the clinic", Some(chosen), None));
            }
            Operation::Cancel => {
                let cancelled = self.alerts.last().copied();
                self.alerts.push(sim.raise("all clear", None, cancelled));
            }
            Operation::Acknowledge { who } => {
                let who = any(who);
                if let Some(alert) = self.alerts.last() {
                    sim.acknowledge(who, *alert);
                }
            }
            Operation::Measure { who, samples } => sim.measure(any(who), samples.into()),
            Operation::Cut { who } => sim.cut(any(who)),
            Operation::Swallow { who } => sim.swallow(any(who)),
            Operation::CrashClient { who } => sim.crash_client(any(who)),
            Operation::CrashGateway { ms } => {
                sim.crash_gateway();
                self.run(ms.into());
                self.sim.node.start();
            }
            Operation::Leave { who } => sim.leave(any(who)),
            Operation::ComeBack { who } => sim.come_back(any(who)),
            Operation::Revoke { who } => sim.revoke(any(who)),
            Operation::PairAgain { who } => drop(sim.pair(any(who))),
            Operation::Skew { who, ms } => {
                let who = any(who);
                sim.clients[who].skew_ms = i64::from(ms) * 2;
            }
            Operation::SlowNetwork { ms } => sim.max_delay_ms = u64::from(ms) * 8,
        }
        self.check();
    }

    /// Advances the simulation by `ms`, checking the invariants every 250 ms.
    pub fn run(&mut self, ms: u64) {
        let end = self.sim.time() + ms;
        while self.sim.time() < end {
            self.sim.run_for(Duration::from_millis((end - self.sim.time()).min(250)));
            self.check();
        }
    }

    /// Asserts the invariants: only group members at the time can decrypt a broadcast, no alert is shown twice, every
    /// acknowledged sample is stored exactly once, and no nonce is reused under one key.
    pub fn check(&mut self) {
        let is_fine = self.sim.check().is_empty();
        assert!(is_fine, "{self}");
    }

    /// Ends all faults, reconnects enrolled clients and pairs the others again. Then asserts that every client is
    /// connected, has every active alert and has delivered every sample.
    pub fn settle(&mut self) {
        self.sim.max_delay_ms = 40;
        for who in 0..self.sim.clients.len() {
            self.sim.clients[who].skew_ms = 0;
            self.sim.come_back(who);
        }
        self.run(60_000);
        // Pair patients first, because a wearable needs a paired patient.
        for kind in [ClientKind::Patient, ClientKind::Wearable] {
            let mut given = false;
            for who in 0..self.sim.clients.len() {
                let client = &self.sim.clients[who];
                if client.id.kind() == kind && !(client.is_in_session() && self.sim.is_enrolled(who)) {
                    given = true;
                    assert!(self.sim.pair(who), "{self}");
                }
            }
            if given {
                self.run(60_000);
            }
        }
        for client in &self.sim.clients {
            assert!(client.is_in_session(), "{} did not reconnect: {:?}\n{self}", client.id, client.faults);
            if let Role::Wearable(memory) = &client.role {
                assert_eq!(memory.unsent(), 0, "{} has undelivered samples\n{self}", client.id);
            }
        }
        for alert in self.alerts.clone() {
            // A patient who missed a cancelled alert receives only the cancellation.
            let is_called_off = self.sim.node.look(move |view| view.cancelled_by(alert)).is_some();
            assert!(
                is_called_off || self.is_received_by_all(alert),
                "{alert} did not reach all recipients\n{self}"
            );
        }
        assert!(self.sim.samples().values().all(|times| *times == 1), "a sample is stored twice\n{self}");
    }

    /// Whether every recipient who is still paired has sent a decryption receipt for the alert.
    pub fn is_received_by_all(&mut self, alert: AlertId) -> bool {
        self.sim.receipts(alert).values().all(|stage| *stage >= Some(Stage::Decrypted))
    }
}
