//! Relays messages between the gateway connection and the conversation worker, without ever blocking on the worker. The
//! audit task shares the worker's output channel.

use std::sync::Arc;

use protocol::{consult::Private, error::Fault, message::FromClient, opcode::Opcode};
use tokio::sync::mpsc;

use super::{Agent, AgentEvent, Link, Member};
use crate::{
    audit::auditor::{self, Line},
    conversation::{
        Wish,
        scribe::{Desk, Order, Output},
    },
    wording,
};

/// Capacity of the conversation worker's command queue.
const ORDERS: usize = 1_024;
/// Slots in the conversation worker's queue that are reserved for gateway responses.
const RESERVED: usize = 64;

/// The channels to and from the conversation worker.
#[derive(Debug)]
pub(super) struct Talk {
    orders: mpsc::Sender<Order>,
    output: mpsc::Receiver<Output>,
    audit: Line,
    /// Session counter, used to drop requests that belong to an earlier session.
    session: u64,
    is_begun: bool,
    /// Whether the gateway's version is too old to support conversations.
    is_deaf: bool,
}

/// Creates closed channels, with no worker attached.
impl Default for Talk {
    fn default() -> Self {
        let (orders, output) = (mpsc::channel(1).0, mpsc::channel(1).1);
        Self { orders, output, audit: Line::default(), session: 0, is_begun: false, is_deaf: false }
    }
}

impl Talk {
    /// Receives the conversation worker's next output. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<Output> {
        self.output.recv().await
    }

    /// Queues a command without using the reserved slots, and returns whether it fitted.
    fn offer(&self, order: Order) -> bool {
        self.orders.capacity() > RESERVED && self.orders.try_send(order).is_ok()
    }

    pub(super) fn hear(&mut self, order: Order) {
        // If the queue is full, restart synchronisation. Otherwise the worker would wait for the dropped response
        // forever.
        self.is_begun = self.is_begun && self.orders.try_send(order).is_ok();
    }

    pub(super) fn hear_audit(&self, body: Private, member: &Member) {
        self.audit.order(auditor::Order::Heard(body, member.binding.gateway.alerts.clone()));
    }

    pub(super) fn lost(&mut self) {
        self.is_begun = false;
        self.audit.lost();
    }

    /// Waits for the conversation worker to finish its queued commands, and returns its remaining events.
    pub(super) async fn close(&mut self) -> Vec<AgentEvent> {
        let (Self { mut output, orders, audit, .. }, mut last) = (std::mem::take(self), Vec::new());
        drop((orders, audit));
        while let Some(said) = output.recv().await {
            if let Output::Tell(event) = said {
                last.push(event);
            }
        }
        last
    }
}

impl Agent {
    pub(super) fn open_talk(&mut self, member: &Member) {
        let ((orders, taken), (said, output)) = (mpsc::channel(ORDERS), mpsc::channel(16));
        let audit = Line::open(Arc::clone(&member.store), member.binding.clone(), self.clock, said.clone());
        self.control.iter().for_each(|control| control.audits_by(audit.shared()));
        let desk = Desk {
            store: Arc::clone(&member.store),
            binding: member.binding.clone(),
            clock: self.clock,
            reads_all: self.config.acknowledges,
            output: said,
        };
        // Use a plain thread: at shutdown, the runtime would wait indefinitely for a blocking task stuck on the disk.
        std::thread::spawn(move || desk.work(taken));
        self.talk = Talk { orders, output, audit, ..Talk::default() };
    }

    /// Starts synchronising messages once the gateway announces support. The announcement raises no event, so it is
    /// polled; it always precedes the first heartbeat.
    pub(super) async fn begin_talk(&mut self, member: &Member, link: &Link, is_heartbeat: bool) {
        let (talk, takes) = (&mut self.talk, link.takes(Opcode::Consult));
        talk.audit.follow(link.takes(Opcode::Audit), is_heartbeat && link.is_established());
        if takes && !talk.is_begun {
            talk.session += 1;
            let begin = Order::Begin(talk.session, member.binding.gateway.alerts.clone());
            talk.is_begun = talk.orders.try_send(begin).is_ok();
        }
        if is_heartbeat {
            talk.offer(Order::Tick);
        }
        if (takes || is_heartbeat && link.is_established()) && talk.is_deaf == takes {
            talk.is_deaf = !takes;
            self.tell(AgentEvent::Converses(takes)).await;
        }
    }

    pub(super) async fn pass_on(&self, output: Output, link: Option<&mut Link>) -> Result<(), Fault> {
        match (output, link) {
            (Output::Tell(event), _) => self.tell(event).await,
            (Output::Ask(session, request), Some(link))
                if self.talk.is_begun && session == self.talk.session =>
            {
                link.say(&FromClient::Consult(&request))?;
            }
            (Output::Audit(body), Some(link)) => link.say(&FromClient::Audit(&body))?,
            (Output::Ask(..) | Output::Audit(_), _) => {}
        }
        Ok(())
    }

    pub(super) async fn wish(&self, wish: Wish) {
        let writes = matches!(wish, Wish::Say(_) | Wish::Withdraw(_));
        let reason = if writes && self.talk.is_deaf {
            wording::NO_CONVERSATION
        } else if self.talk.offer(Order::Wish(wish)) || !writes {
            return;
        } else if self.talk.orders.is_closed() {
            "This computer is not paired with the clinic yet."
        } else {
            "This computer is busy; try again in a moment."
        };
        self.tell(AgentEvent::MessageRefused { reason: reason.to_owned() }).await;
    }
}
