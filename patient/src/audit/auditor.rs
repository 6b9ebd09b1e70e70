//! A background task that requests journal proofs from the gateway and stores the results. Its findings never end a
//! session, and it never delays an emergency alert.

use std::sync::Arc;

use crypto::identity::VerifyingKey;
use host::Clock;
use patient_core::{AuditEffect, Auditor, Unchecked};
use protocol::consult::Private;
use tokio::sync::{mpsc, oneshot};

use super::{AuditStatus, Report, Verdict};
use crate::{
    agent::AgentEvent,
    conversation::worker::Output,
    store::{Binding, Store},
};

/// Capacity of the audit task's queue. A dropped message is recovered by repeating the request.
const COMMAND_CAPACITY: usize = 64;

/// An input to the audit task.
#[derive(Debug)]
pub(crate) enum AuditorCommand {
    /// A session started. The flag is true if the gateway accepts AUDIT messages.
    Begin(bool),
    /// The body of a received AUDIT message, and the currently pinned key to verify it with.
    Heard(Private, VerifyingKey),
    /// A gateway heartbeat arrived.
    Tick,
    /// The session is over.
    Lost,
    /// A request to verify all journal entries again and return a report.
    Report(oneshot::Sender<Report>),
}

/// A handle to the audit task. The default handle is not connected to a task.
#[derive(Debug)]
pub(crate) struct AuditorHandle {
    orders: mpsc::Sender<AuditorCommand>,
    is_begun: bool,
}

impl Default for AuditorHandle {
    fn default() -> Self {
        Self { orders: mpsc::channel(1).0, is_begun: false }
    }
}

impl AuditorHandle {
    /// Spawns the audit task, which stops when this handle is dropped.
    pub(crate) fn open(
        store: Arc<Store>,
        binding: Binding,
        clock: Clock,
        output: mpsc::Sender<Output>,
    ) -> Self {
        let (orders, mut taken) = mpsc::channel(COMMAND_CAPACITY);
        tokio::spawn(async move {
            let (kept, own_binding) = (Arc::clone(&store), binding.clone());
            let Ok(memory) = tokio::task::spawn_blocking(move || kept.audit(&own_binding)).await else {
                return;
            };
            let auditor = Auditor::new(binding.gateway.gateway, memory);
            let mut task = AuditTask { store, binding, clock, output, auditor, waiting: Vec::new() };
            if task.status().verdict != Verdict::Proved {
                task.emit_status().await;
            }
            while let Some(order) = taken.recv().await {
                task.handle_command(order).await;
            }
        });
        Self { orders, is_begun: false }
    }

    /// Starts or advances the audit; call it after each session event. The gateway announces audit support without an
    /// event, and always before its first heartbeat.
    pub(crate) fn follow(&mut self, takes: bool, is_heartbeat: bool) {
        if self.is_begun && is_heartbeat {
            self.try_send(AuditorCommand::Tick);
        } else if !self.is_begun && (takes || is_heartbeat) {
            self.is_begun = self.try_send(AuditorCommand::Begin(takes));
        }
    }

    pub(crate) fn lost(&mut self) {
        self.is_begun = false;
        self.try_send(AuditorCommand::Lost);
    }

    /// Queues a command for the audit task without waiting, and returns whether it was queued.
    pub(crate) fn try_send(&self, order: AuditorCommand) -> bool {
        self.orders.try_send(order).is_ok()
    }

    /// Returns a weak sender, which does not keep the audit task alive.
    pub(crate) fn shared(&self) -> mpsc::WeakSender<AuditorCommand> {
        self.orders.downgrade()
    }
}

struct AuditTask {
    store: Arc<Store>,
    binding: Binding,
    clock: Clock,
    output: mpsc::Sender<Output>,
    auditor: Auditor,
    waiting: Vec<oneshot::Sender<Report>>,
}

impl AuditTask {
    async fn handle_command(&mut self, order: AuditorCommand) {
        match order {
            AuditorCommand::Begin(takes) => self.auditor.begin(takes),
            AuditorCommand::Heard(body, key) => self.auditor.hear(&body, &key, self.clock.now().wall),
            AuditorCommand::Tick => self.auditor.tick(),
            AuditorCommand::Lost => self.auditor.lost(),
            AuditorCommand::Report(to) => {
                self.waiting.retain(|waiting| !waiting.is_closed());
                self.waiting.push(to);
                self.auditor.recheck();
            }
        }
        while let Some(effect) = self.auditor.poll() {
            match effect {
                AuditEffect::Send(body) => drop(self.output.send(Output::Audit(body)).await),
                AuditEffect::Save => self.save().await,
                AuditEffect::Status => self.emit_status().await,
                AuditEffect::Finished(unchecked) => self.report(unchecked),
            }
        }
    }

    fn status(&self) -> AuditStatus {
        let memory = self.auditor.memory();
        let mut named: Vec<u64> = memory.findings.iter().map(|finding| finding.n).collect();
        named.sort_unstable();
        named.dedup();
        let verdict = self.auditor.verdict(Some(self.clock.now().wall));
        AuditStatus { verdict, size: memory.head.as_ref().map_or(0, |head| head.size), named }
    }

    fn report(&mut self, unchecked: Option<Unchecked>) {
        let unchecked = unchecked.map(|why| match why {
            Unchecked::NoSession => "there is no connection to your clinic (the patient app shows why)",
            Unchecked::Unsupported => "your clinic's system does not support checking the access log",
            Unchecked::Silent => "your clinic's computer does not answer",
        });
        for to in std::mem::take(&mut self.waiting) {
            let report = Report {
                patient: self.binding.patient.to_string(),
                doctor: self.binding.gateway.doctor.to_string(),
                verdict: self.auditor.verdict(None),
                unchecked: unchecked.map(str::to_owned),
                memory: self.auditor.memory().clone(),
            };
            to.send(report).ok();
        }
    }

    async fn save(&self) {
        let (store, binding, memory) =
            (Arc::clone(&self.store), self.binding.clone(), self.auditor.memory().clone());
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || store.keep_audit(&binding, memory)).await
        {
            tracing::warn!(%error, "cannot store the progress of the access log check; it will be lost on restart");
        }
    }

    async fn emit_status(&self) {
        self.output.send(Output::Tell(AgentEvent::Audit(self.status()))).await.ok();
    }
}

#[cfg(test)]
mod tests {
    use audit::{
        Head,
        wire::{self, Reply},
    };
    use crypto::{Secret, identity::SigningKey};
    use protocol::time::UnixMillis;

    use super::*;
    use crate::store::tests::binding;

    /// One minute of heartbeats.
    const TIMEOUT_HEARTBEATS: u32 = 12;

    async fn next_verdict(heard: &mut mpsc::Receiver<Output>) -> Verdict {
        loop {
            if let Output::Tell(AgentEvent::Audit(standing)) = heard.recv().await.unwrap() {
                return standing.verdict;
            }
        }
    }

    #[tokio::test]
    async fn gateway_is_unproved_until_it_resumes_sending_proofs() {
        let folder = tempfile::tempdir().unwrap();
        let store = Arc::new(Store::open(&folder.path().join("p")).unwrap());
        let (binding, key) = (binding("P001", "D001"), SigningKey::from_secret(&Secret::new([1; 32])));
        let head = Head::new(binding.gateway.gateway, UnixMillis(0), 1, [7; 32], UnixMillis(9)).signed(&key);
        let (output, mut heard) = mpsc::channel(1_000);
        let mut line = AuditorHandle::open(store, binding, Clock::start(), output);
        let prove = |line: &AuditorHandle, since| {
            let page =
                Reply::Page { after: since, size: 1, archived: 0, entries: Vec::new(), has_more: false };
            for reply in [Reply::Head { since, head: head.clone(), proof: Vec::new() }, page] {
                line.try_send(AuditorCommand::Heard(wire::encode(&reply), key.verifying_key()));
            }
        };
        // A gateway that has never supported AUDIT is not reported as unproved.
        line.follow(false, true);
        line.lost();
        line.follow(true, false);
        prove(&line, 0);
        assert_eq!(next_verdict(&mut heard).await, Verdict::Proved);
        for takes in [true, false] {
            // Ending sessions early does not reset the proof timeout.
            for _ in 0..if takes { TIMEOUT_HEARTBEATS } else { 1 } {
                line.lost();
                line.follow(takes, false);
                line.follow(takes, true);
            }
            assert_eq!(next_verdict(&mut heard).await, Verdict::Unproved);
            line.lost();
            line.follow(true, false);
            prove(&line, 1);
            assert_eq!(next_verdict(&mut heard).await, Verdict::Proved);
        }
    }
}
