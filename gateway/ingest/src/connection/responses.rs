//! Sends a client the messages that the ward has queued for it and the responses to its requests.

use std::time::Duration;

use gateway_ward::{ClientSession, CloseReason, Outbound, SessionEnd};
use host::entropy::system_rng;
use protocol::{
    consult::Reply,
    endpoint::gateway::Next,
    error::{Fault, Refusal},
    message::{FromGateway, Instruction},
    time::Now,
};
use rand_core::Rng;

use super::{Connection, TaskOutcome};
use crate::login::{Refused, SessionStart};

/// Minimum delay before retrying a failed sample write. Up to a second of jitter is added, so that a device whose
/// writes always fail does not keep sharing a transaction with the same devices.
const WRITE_RETRY_DELAY: Duration = Duration::from_secs(1);

impl Connection {
    pub(super) fn send_outbound(&mut self, outbound: Outbound) {
        let now = self.context.ward.now();
        if matches!(outbound, Outbound::Direct(_) | Outbound::Broadcast(_)) {
            self.endpoint.tell_time(now);
        }
        let result = match outbound {
            Outbound::GroupKey(key) => self.endpoint.say(&FromGateway::GroupKey(&key), now),
            Outbound::Instruction(instruction) => {
                if let Instruction::Offer(_) = instruction {
                    self.offered = None;
                }
                self.instruct(&instruction)
            }
            Outbound::Names(names) => self.endpoint.say(&FromGateway::Names(&names), now),
            // Send a heartbeat first, because the client needs the gateway's current time along with its vitals.
            Outbound::OwnVitals(vitals) => self
                .endpoint
                .say(&FromGateway::Heartbeat(now.wall), now)
                .and_then(|()| self.endpoint.say(&FromGateway::OwnVitals(&vitals), now)),
            Outbound::HelpState(state) => self.endpoint.say(&FromGateway::HelpState(&state), now),
            Outbound::Home(status) => self.endpoint.say(&FromGateway::Home(&status.encode()), now),
            Outbound::News => self.endpoint.say(&FromGateway::Consult(&Reply::News), now),
            Outbound::Keys(keys) => self.endpoint.say(&FromGateway::Keys(&keys), now),
            Outbound::Direct(alert) => {
                self.admitted.as_ref().map_or(Ok(()), |ClientSession { gateway, .. }| {
                    self.endpoint.say(&FromGateway::DirectMsg(&alert.signed_by(&gateway.alerts)), now)
                })
            }
            Outbound::Broadcast(frame) | Outbound::Probe(frame) => {
                // Queue the endpoint's earlier records first to preserve the order.
                self.collect();
                self.outgoing.extend_from_slice(&frame);
                Ok(())
            }
        };
        if let Err(fault) = result {
            self.endpoint.refuse(fault, now);
        }
    }

    pub(super) fn end_by_ward(&mut self, end: CloseReason) {
        let now = self.context.ward.now();
        match end {
            CloseReason::Farewell(farewell) => {
                self.endpoint.disconnect(farewell, now);
                self.end = Some(SessionEnd::ByWard(farewell));
            }
            CloseReason::NotReading => self.endpoint.refuse(Fault::PeerNotReading, now),
        }
    }

    pub(super) fn handle_outcome(&mut self, outcome: Result<TaskOutcome, Refused>) {
        let now = self.context.ward.now();
        self.logs_in = false;
        let result = match outcome {
            Ok(TaskOutcome::Noted | TaskOutcome::Audit(None)) => Ok(()),
            Ok(TaskOutcome::Stored(seq)) => self.endpoint.say(&FromGateway::VitalsAck(seq), now),
            Ok(TaskOutcome::NotStored(device, batches, arrival)) => {
                let more = Duration::from_millis((system_rng().next_u32() % 1_000).into());
                self.store_vitals(device, batches, arrival, WRITE_RETRY_DELAY + more);
                Ok(())
            }
            Ok(TaskOutcome::Instruct(instruction)) => self.instruct(&instruction),
            Ok(TaskOutcome::Consult(mut reply)) => {
                self.replied = now.mono;
                if let Reply::Chunk(chunk) = &mut reply {
                    self.download.advance(1, now.mono);
                    chunk.bytes.0.truncate(self.download.window() as usize);
                }
                self.endpoint.say(&FromGateway::Consult(&reply), now)
            }
            Ok(TaskOutcome::Audit(Some(body))) => self.endpoint.say(&FromGateway::Audit(&body), now),
            Ok(TaskOutcome::Step(next, frame)) => {
                self.endpoint.proceed(next, frame, now);
                Ok(())
            }
            Ok(TaskOutcome::Answered(key, next, frame)) => {
                self.arrival.login_key = Some(key);
                self.endpoint.proceed(next, frame, now);
                Ok(())
            }
            Ok(TaskOutcome::Offered(offer, next, frame)) => {
                self.offer = Some(offer);
                self.endpoint.proceed(next, frame, now);
                Ok(())
            }
            Ok(TaskOutcome::Admitted(entry)) => self.open_session(*entry, now),
            Err(Refused { fault, client }) => {
                self.claimed = client.or_else(|| self.claimed.take());
                Err(fault)
            }
        };
        if let Err(fault) = result {
            // Record a rejected token now: the client may continue with a full login, so no disconnect would record
            // it.
            if fault.refusal() == Some(Refusal::Token) {
                self.record_refusal(&fault);
            }
            self.endpoint.refuse(fault, now);
        }
    }

    fn open_session(&mut self, entry: SessionStart, now: Now) -> Result<(), Fault> {
        let SessionStart { admitted, welcome, frame, instruction, notice } = entry;
        let (life, client) =
            (self.context.ward.failover().life(&admitted.gateway.alerts), admitted.client.clone());
        self.admitted = Some(admitted);
        self.endpoint.proceed(Next::Session(welcome.session), frame, now);
        self.endpoint.welcome(welcome.token, welcome.token_expires, now)?;
        self.endpoint.say(&FromGateway::Life(life), now)?;
        notice.map_or(Ok(()), |why| self.endpoint.say(&FromGateway::Notice(why), now))?;
        self.context.limits.known(&mut self.place, &client);
        instruction.map_or(Ok(()), |instruction| self.instruct(&instruction))
    }

    /// Sends an instruction. A firmware image is offered once per session, however often the device reports its status.
    fn instruct(&mut self, instruction: &Instruction) -> Result<(), Fault> {
        if let Instruction::Offer(offer) = instruction
            && self.offered.replace(offer.image) == Some(offer.image)
        {
            return Ok(());
        }
        self.endpoint.say(&FromGateway::Instruction(instruction), self.context.ward.now())
    }
}
