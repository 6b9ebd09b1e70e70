//! A task beside the agent that asks the gateway for proofs and keeps what comes of them. Nothing that it finds ends a session, and no
//! emergency waits for it or its disk.

use std::sync::Arc;

use audit::{
    wire::{self, Request},
    witness::{Heard, Witness},
};
use crypto::identity::VerifyingKey;
use host::Clock;
use protocol::consult::Private;
use tokio::sync::{mpsc, oneshot};

use super::{Report, Standing, Verdict};
use crate::{
    agent::AgentEvent,
    conversation::scribe::Output,
    store::{Binding, Store},
};

/// Orders that may wait. One that finds no room is made up for by asking again.
const ORDERS: usize = 64;
/// After so many heartbeats of the gateway without an answer it is asked again, and after so many it has given none: a minute, in however
/// many sessions.
const AGAIN: u32 = 2;
const PATIENCE: u32 = 12;

const NO_SESSION: &str = "there is no connection to your clinic (the window of `patient` says why)";
const TOO_OLD: &str = "your clinic's computer gives no proofs";
const SILENT: &str = "your clinic's computer does not answer";

/// What the auditor is told.
#[derive(Debug)]
pub(crate) enum Order {
    /// A session has begun with a gateway that takes AUDIT, or with one that does not.
    Begin(bool),
    /// The body of an AUDIT, and the alert key that is pinned now.
    Heard(Private, VerifyingKey),
    /// A heartbeat of the gateway.
    Tick,
    /// The session is over.
    Lost,
    /// Somebody wants all to be proved again.
    Report(oneshot::Sender<Report>),
}

/// The way to an auditor; by default to none.
#[derive(Debug)]
pub(crate) struct Line {
    orders: mpsc::Sender<Order>,
    is_begun: bool,
}

impl Default for Line {
    fn default() -> Self {
        Self { orders: mpsc::channel(1).0, is_begun: false }
    }
}

impl Line {
    /// Starts one, which ends when this is dropped.
    pub(crate) fn open(
        store: Arc<Store>,
        binding: Binding,
        clock: Clock,
        output: mpsc::Sender<Output>,
    ) -> Self {
        let (orders, mut taken) = mpsc::channel(ORDERS);
        tokio::spawn(async move {
            let (kept, whose) = (Arc::clone(&store), binding.clone());
            let Ok(memory) = tokio::task::spawn_blocking(move || kept.audit(&whose)).await else { return };
            let witness = Witness::new(binding.gateway.gateway, memory);
            let (takes, waited, waiting) = (None, 0, Vec::new());
            let mut auditor = Auditor { store, binding, clock, output, witness, takes, waited, waiting };
            if auditor.standing().verdict != Verdict::Proved {
                auditor.tell().await;
            }
            while let Some(order) = taken.recv().await {
                auditor.obey(order).await;
            }
        });
        Self { orders, is_begun: false }
    }

    /// After each event of a session. The gateway's announcement is none: by its first heartbeat it has made it, or never will.
    pub(crate) fn follow(&mut self, takes: bool, is_heartbeat: bool) {
        if self.is_begun && is_heartbeat {
            self.order(Order::Tick);
        } else if !self.is_begun && (takes || is_heartbeat) {
            self.is_begun = self.order(Order::Begin(takes));
        }
    }

    pub(crate) fn lost(&mut self) {
        self.is_begun = false;
        self.order(Order::Lost);
    }

    /// Says whether there was room for it.
    pub(crate) fn order(&self, order: Order) -> bool {
        self.orders.try_send(order).is_ok()
    }

    /// A way that does not keep the auditor alive.
    pub(crate) fn shared(&self) -> mpsc::WeakSender<Order> {
        self.orders.downgrade()
    }
}

struct Auditor {
    store: Arc<Store>,
    binding: Binding,
    clock: Clock,
    output: mpsc::Sender<Output>,
    witness: Witness,
    /// Whether the gateway takes AUDIT, while there is a session.
    takes: Option<bool>,
    /// Heartbeats since it last answered what it was asked.
    waited: u32,
    waiting: Vec<oneshot::Sender<Report>>,
}

impl Auditor {
    async fn obey(&mut self, order: Order) {
        match order {
            Order::Begin(true) => {
                self.takes = Some(true);
                self.witness.begin(!self.waiting.is_empty());
                self.show().await;
                self.ask().await;
            }
            Order::Begin(false) => {
                (self.takes, self.waited) = (Some(false), PATIENCE);
                self.give_up(TOO_OLD).await;
            }
            Order::Heard(body, key) => {
                let now = self.clock.now().wall;
                match wire::decode(&body).map_or(Heard::Nothing, |reply| self.witness.hear(reply, &key, now))
                {
                    Heard::Nothing => return,
                    Heard::More => self.waited = 0,
                    Heard::Break => {
                        self.waited = 0;
                        self.keep().await;
                        self.show().await;
                        self.tell().await;
                    }
                    Heard::Done => {
                        self.waited = 0;
                        self.keep().await;
                        self.tell().await;
                        self.report(None);
                    }
                }
                self.ask().await;
            }
            Order::Tick if self.takes == Some(true) && self.witness.question().is_some() => {
                self.waited = self.waited.saturating_add(1);
                if self.waited.is_multiple_of(PATIENCE) {
                    self.give_up(SILENT).await;
                }
                if self.waited.is_multiple_of(AGAIN) {
                    self.ask().await;
                }
            }
            Order::Tick => {}
            Order::Lost => {
                self.takes = None;
                self.report(Some(NO_SESSION));
            }
            Order::Report(to) => {
                self.waiting.retain(|waiting| !waiting.is_closed());
                self.waiting.push(to);
                match self.takes {
                    Some(true) => {
                        self.witness.begin(true);
                        self.ask().await;
                    }
                    Some(false) => self.report(Some(TOO_OLD)),
                    None => self.report(Some(NO_SESSION)),
                }
            }
        }
    }

    /// A gateway that never gave a head owes no proof.
    fn is_unproved(&self) -> bool {
        self.waited >= PATIENCE && self.witness.memory().head.is_some()
    }

    fn standing(&self) -> Standing {
        let memory = self.witness.memory();
        let mut named: Vec<u64> = memory.findings.iter().map(|finding| finding.n).collect();
        named.sort_unstable();
        named.dedup();
        let verdict = Verdict::of(memory, self.is_unproved(), Some(self.clock.now().wall));
        Standing { verdict, size: memory.head.as_ref().map_or(0, |head| head.size), named }
    }

    async fn give_up(&mut self, why: &str) {
        if self.is_unproved() {
            self.tell().await;
        }
        self.report(Some(why));
    }

    fn report(&mut self, unchecked: Option<&str>) {
        for to in std::mem::take(&mut self.waiting) {
            let memory = self.witness.memory().clone();
            let report = Report {
                patient: self.binding.patient.to_string(),
                doctor: self.binding.gateway.doctor.to_string(),
                verdict: Verdict::of(&memory, self.is_unproved(), None),
                unchecked: unchecked.map(str::to_owned),
                memory,
            };
            to.send(report).ok();
        }
    }

    async fn keep(&self) {
        let (store, binding, memory) =
            (Arc::clone(&self.store), self.binding.clone(), self.witness.memory().clone());
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || store.keep_audit(&binding, memory)).await
        {
            tracing::warn!(%error, "what the clinic's journal was is known to this run of the program alone");
        }
    }

    async fn show(&self) {
        for request in self.witness.evidence().collect::<Vec<_>>() {
            self.say(&request).await;
        }
    }

    async fn ask(&self) {
        if let Some(request) = self.witness.question() {
            self.say(&request).await;
        }
    }

    async fn say(&self, request: &Request) {
        self.output.send(Output::Audit(wire::encode(request))).await.ok();
    }

    async fn tell(&self) {
        self.output.send(Output::Tell(AgentEvent::Audit(self.standing()))).await.ok();
    }
}

#[cfg(test)]
mod tests {
    use audit::{Head, wire::Reply};
    use crypto::{Secret, identity::SigningKey};
    use protocol::time::UnixMillis;

    use super::*;
    use crate::store::tests::binding;

    async fn told(heard: &mut mpsc::Receiver<Output>) -> Verdict {
        loop {
            if let Output::Tell(AgentEvent::Audit(standing)) = heard.recv().await.unwrap() {
                return standing.verdict;
            }
        }
    }

    #[tokio::test]
    async fn a_gateway_that_gave_a_head_and_then_gives_no_proof_is_told_of_until_it_does() {
        let folder = tempfile::tempdir().unwrap();
        let store = Arc::new(Store::open(&folder.path().join("p")).unwrap());
        let (binding, key) = (binding("P001", "D001"), SigningKey::from_secret(&Secret::new([1; 32])));
        let head = Head::new(binding.gateway.gateway, UnixMillis(0), 1, [7; 32], UnixMillis(9)).signed(&key);
        let (output, mut heard) = mpsc::channel(1_000);
        let mut line = Line::open(store, binding, Clock::start(), output);
        let prove = |line: &Line, since| {
            let page =
                Reply::Page { after: since, size: 1, archived: 0, entries: Vec::new(), has_more: false };
            for reply in [Reply::Head { since, head: head.clone(), proof: Vec::new() }, page] {
                line.order(Order::Heard(wire::encode(&reply), key.verifying_key()));
            }
        };
        // One that never took AUDIT owes nothing.
        line.follow(false, true);
        line.lost();
        line.follow(true, false);
        prove(&line, 0);
        assert_eq!(told(&mut heard).await, Verdict::Proved);
        for takes in [true, false] {
            // Sessions that end early gain it no time.
            for _ in 0..if takes { PATIENCE } else { 1 } {
                line.lost();
                line.follow(takes, false);
                line.follow(takes, true);
            }
            assert_eq!(told(&mut heard).await, Verdict::Unproved);
            line.lost();
            line.follow(true, false);
            prove(&line, 1);
            assert_eq!(told(&mut heard).await, Verdict::Proved);
        }
    }
}
