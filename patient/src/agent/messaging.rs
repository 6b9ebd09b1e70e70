//! Relays messages between the gateway connection and the conversation worker, without ever blocking on the worker. The
//! audit task shares the worker's output channel.

use std::sync::Arc;

use protocol::{consult::Private, message::FromClient, opcode::Opcode};
use tokio::sync::mpsc;

use super::{Agent, AgentEvent, Login, PairedClient};
use crate::{
    audit::auditor::{self, AuditorHandle},
    conversation::{
        ConversationAction,
        worker::{Output, WorkerCommand, WorkerContext},
    },
    wording,
};

/// Capacity of the conversation worker's command queue.
const COMMAND_CAPACITY: usize = 1_024;
/// Slots in the conversation worker's queue that are reserved for gateway responses.
const RESERVED: usize = 64;

/// The channels to and from the conversation worker.
#[derive(Debug)]
pub(super) struct ConversationHandle {
    orders: mpsc::Sender<WorkerCommand>,
    output: mpsc::Receiver<Output>,
    audit: AuditorHandle,
    /// Session counter, used to drop requests that belong to an earlier session.
    session: u64,
    is_begun: bool,
    /// Whether the gateway's version is too old to support conversations.
    is_deaf: bool,
}

/// Creates closed channels, with no worker attached.
impl Default for ConversationHandle {
    fn default() -> Self {
        let (orders, output) = (mpsc::channel(1).0, mpsc::channel(1).1);
        Self { orders, output, audit: AuditorHandle::default(), session: 0, is_begun: false, is_deaf: false }
    }
}

impl ConversationHandle {
    /// Receives the conversation worker's next output. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<Output> {
        self.output.recv().await
    }

    /// Queues a command for the conversation worker. Returns false if the worker has stopped or only the slots reserved
    /// for gateway responses are free.
    fn offer(&self, order: WorkerCommand) -> bool {
        self.orders.capacity() > RESERVED && self.orders.try_send(order).is_ok()
    }

    pub(super) fn forward(&mut self, order: WorkerCommand) {
        // If the queue is full, restart synchronisation. Otherwise the worker would wait for the dropped response
        // forever.
        self.is_begun = self.is_begun && self.orders.try_send(order).is_ok();
    }

    pub(super) fn forward_audit(&self, body: Private, member: &PairedClient) {
        self.audit.try_send(auditor::AuditorCommand::Heard(body, member.gateway().alerts.clone()));
    }

    pub(super) fn lost(&mut self) {
        self.is_begun = false;
        self.audit.lost();
    }

    /// Waits for the conversation worker to finish its queued commands, and returns its remaining events.
    pub(super) async fn close(&mut self) -> Vec<AgentEvent> {
        let (Self { mut output, orders, audit, .. }, mut last) = (std::mem::take(self), Vec::new());
        drop((orders, audit));
        while let Some(result) = output.recv().await {
            if let Output::Tell(event) = result {
                last.push(event);
            }
        }
        last
    }
}

impl Agent {
    pub(super) fn start_conversation_worker(&mut self, member: &PairedClient) {
        let ((orders, taken), (output_sender, output)) = (mpsc::channel(COMMAND_CAPACITY), mpsc::channel(16));
        let audit = AuditorHandle::open(
            Arc::clone(&member.store),
            member.binding(),
            self.clock,
            output_sender.clone(),
        );
        self.control.iter().for_each(|control| control.set_auditor(audit.shared()));
        let desk = WorkerContext {
            store: Arc::clone(&member.store),
            binding: member.binding(),
            clock: self.clock,
            reads_all: self.config.acknowledges,
            output: output_sender,
        };
        // Use a plain thread: at shutdown, the runtime would wait indefinitely for a blocking task stuck on the disk.
        std::thread::spawn(move || desk.work(taken));
        self.talk = ConversationHandle { orders, output, audit, ..ConversationHandle::default() };
    }

    /// Starts synchronising messages once the gateway announces support for conversations. The announcement raises no
    /// event, so it is polled; it always precedes the first heartbeat.
    pub(super) async fn begin_conversation_sync(&mut self, member: &PairedClient, is_heartbeat: bool) {
        let Some(Login { link, .. }) = &member.login else { return };
        let (talk, takes) = (&mut self.talk, link.takes(Opcode::Consult));
        talk.audit.follow(link.takes(Opcode::Audit), is_heartbeat && link.is_established());
        if takes && !talk.is_begun {
            talk.session += 1;
            let begin = WorkerCommand::Begin(talk.session, member.gateway().alerts.clone());
            talk.is_begun = talk.orders.try_send(begin).is_ok();
        }
        if is_heartbeat {
            talk.offer(WorkerCommand::Tick);
        }
        if (takes || is_heartbeat && link.is_established()) && talk.is_deaf == takes {
            talk.is_deaf = !takes;
            self.emit(AgentEvent::Converses(takes)).await;
        }
    }

    pub(super) async fn relay_output(&self, member: &mut PairedClient, output: Output) {
        match output {
            Output::Tell(event) => self.emit(event).await,
            Output::Ask(session, request) if self.talk.is_begun && session == self.talk.session => {
                member.send(&FromClient::Consult(&request));
            }
            Output::Ask(..) => {}
            Output::Audit(body) => member.send(&FromClient::Audit(&body)),
        }
    }

    pub(super) async fn submit_conversation_action(&self, wish: ConversationAction) {
        let writes = matches!(wish, ConversationAction::Say(_) | ConversationAction::Withdraw(_));
        let reason = if writes && self.talk.is_deaf {
            wording::NO_CONVERSATION
        } else if self.talk.offer(WorkerCommand::Wish(wish)) || !writes {
            return;
        } else if self.talk.orders.is_closed() {
            "This computer is not paired with the clinic yet."
        } else {
            "This computer is busy; try again in a moment."
        };
        self.emit(AgentEvent::MessageRefused { reason: reason.to_owned() }).await;
    }
}
