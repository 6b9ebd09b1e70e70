//! Drives the client core: turns commands, gateway events and timers into its inputs, and carries out its effects.

use std::{future::pending, io, pin::pin};

use host::entropy::system_rng;
use patient_core::{Effect, Input, Outlook};
use protocol::{
    endpoint::client::Event,
    message::{DisconnectReason, Instruction},
};

use super::{Agent, AgentCommand, Errand, Halt, Login, PairedClient, member::joined, provisioned::Renewal};
use crate::{conversation::worker::WorkerCommand, store::Store, trust::Rejection, wording};

impl Agent {
    /// Serves the core until `work` is done. Returns `None` if the core wants another errand first.
    pub(super) async fn serve_during<T>(
        &mut self,
        member: &mut PairedClient,
        work: impl Future<Output = T>,
    ) -> Result<Option<T>, Halt> {
        let mut work = pin!(work);
        loop {
            self.carry_out_effects(member).await?;
            if member.errand.is_some() {
                return Ok(None);
            }
            let timeout = self.timeout(member);
            tokio::select! {
                done = &mut work => return Ok(Some(done)),
                passed = self.trial.passed() => return Err(Halt::Provisioned(passed)),
                () = timeout => member.client.handle(Input::Timeout),
                Some(late) = member.requests.join_next() => member.client.handle(joined(late).await),
                Some(output) = self.talk.next() => self.relay_output(member, output).await,
                Some(event) = async { Some(member.login.as_mut()?.next_event().await) } => match event {
                    Ok(event) => Box::pin(self.handle_event(member, event)).await?,
                    Err(error) => member.client.handle(transport_failure(member, &error)),
                },
                command = self.commands.recv() => match command {
                    Some(AgentCommand::Acknowledge(id)) => member.client.handle(Input::Acknowledge(id)),
                    Some(AgentCommand::Help(is_needed)) => member.client.handle(Input::Help(is_needed)),
                    Some(AgentCommand::Leave) => member.client.handle(Input::Leave),
                    Some(AgentCommand::Return) => member.client.handle(Input::Proceed),
                    Some(AgentCommand::Talk(wish)) => self.submit_conversation_action(wish).await,
                    Some(AgentCommand::Code(_)) => {}
                    Some(AgentCommand::Stop) | None => {
                        self.close(member, Some(DisconnectReason::Shutdown)).await;
                        return Err(Halt::Asked);
                    }
                },
            }
        }
    }

    /// Carries out the core's effects until it is idle. Nothing else is read meanwhile, so its input queue stays short.
    pub(super) async fn carry_out_effects(&mut self, member: &mut PairedClient) -> Result<(), Halt> {
        let expects_keys = self.trial.is_open() || self.provisioner.is_open();
        member.client.set_outlook(Outlook { expects_keys, next_search: self.next_search() });
        loop {
            match member.client.poll(self.clock.now(), &mut system_rng()) {
                Some(Effect::Dial) => member.errand = Some(Errand::Dial),
                Some(Effect::Search) => member.errand = Some(Errand::Search),
                Some(Effect::TryPendingKeys) => member.errand = Some(Errand::TryPendingKeys),
                Some(Effect::LogIn(endpoint)) => {
                    member.login =
                        member.opened.take().map(|opened| Login::new(opened, endpoint, self.clock));
                }
                Some(Effect::Send(message)) => member.send(&(&message).into()),
                Some(Effect::Close(farewell)) => self.close(member, farewell).await,
                Some(Effect::Store(id, request)) => member.begin_request(id, request),
                Some(Effect::Show(report)) => self.show(member, report).await,
                Some(Effect::Stop(cause)) => return Err(self.error_for(member, &cause).into()),
                None if member.client.is_storing() => {
                    let timeout = self.timeout(member);
                    tokio::select! {
                        biased;
                        Some(answer) = member.requests.join_next() => member.client.handle(joined(answer).await),
                        () = timeout => tracing::warn!("the disk is not responding; continuing without the write"),
                    }
                }
                None => return Ok(()),
            }
        }
    }

    /// Passes a gateway event to the core, or to the part of the agent that it concerns.
    async fn handle_event(&mut self, member: &mut PairedClient, event: Event) -> Result<(), Halt> {
        let is_heartbeat = matches!(event, Event::GatewayTime(_));
        self.begin_conversation_sync(member, is_heartbeat).await;
        match event {
            Event::Consult(body) => self.talk.forward(WorkerCommand::Heard(body)),
            Event::Audit(body) => self.talk.forward_audit(body, member),
            Event::Instruction(Instruction::Provision(order)) => {
                self.handle_provision_command(member, &order).await?;
            }
            event => member.client.handle(Input::Gateway(event)),
        }
        if is_heartbeat {
            // The core reads the time from the heartbeat, so it goes before these writes.
            self.carry_out_effects(member).await?;
            if self.trial.is_outlived() {
                // If deleting the pending credentials fails, they are simply tested again at the next start.
                member.with_store(Store::drop_pending).await.ok();
            }
            self.install(member).await;
        }
        Ok(())
    }

    async fn close(&mut self, member: &mut PairedClient, farewell: Option<DisconnectReason>) {
        (member.errand, member.opened, member.renewal) = (Some(Errand::Rest), None, Renewal::None);
        if let Some((login, farewell)) = member.login.take().zip(farewell) {
            Box::pin(login.close(farewell)).await;
        }
        self.talk.lost();
    }

    /// Returns a future that completes when the core's timer is due.
    fn timeout(&self, member: &PairedClient) -> impl Future<Output = ()> + use<> {
        let wait = member.client.poll_timeout().map(|due| due.since(self.clock.now().mono));
        async move {
            match wait {
                Some(wait) => tokio::time::sleep(wait).await,
                None => pending().await,
            }
        }
    }
}

fn transport_failure(member: &PairedClient, error: &io::Error) -> Input {
    let is_login = member.login.as_ref().is_some_and(|login| !login.link.is_established());
    match Rejection::of(error).filter(|_| is_login) {
        Some(why) => Input::CertificateRejected { is_expired: why == Rejection::Expired },
        None => Input::TransportFailed(wording::connection_lost(error)),
    }
}
