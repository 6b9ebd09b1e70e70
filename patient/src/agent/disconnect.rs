//! Handles the end of a session and decides whether and when to reconnect.

use protocol::{
    error::{Fault, Refusal},
    message::DisconnectReason,
};

use super::{Agent, AgentError, AgentEvent, Halt, LATE_LOGIN_WINDOW, Link, PairedClient, Reconnect};
use crate::{trust::Rejection, wording};

impl Agent {
    /// Handles a deliberate disconnect by the gateway.
    pub(super) async fn disconnected(
        &mut self,
        member: &mut PairedClient,
        cause: DisconnectReason,
    ) -> Result<Reconnect, Halt> {
        if cause == DisconnectReason::Revoked {
            self.try_pending(member).await?;
            self.provisioner.stand(None);
        }
        let stays_out = matches!(cause, DisconnectReason::EndedByDoctor | DisconnectReason::EndedByPatient);
        let reason = cause.to_string();
        self.emit(AgentEvent::Disconnected { reason: reason.clone(), stays_out }).await;
        let patient = &member.binding.patient;
        match cause {
            DisconnectReason::Shutdown | DisconnectReason::Spent => {
                Ok(Reconnect::Again(wording::sentence(&reason)))
            }
            DisconnectReason::EndedByDoctor | DisconnectReason::EndedByPatient => {
                member.drop_ticket().await;
                Ok(Reconnect::Out)
            }
            DisconnectReason::Displaced if self.gave_up_lately() => Ok(Reconnect::Again(
                "A delayed login from this computer replaced the current session.".to_owned(),
            )),
            DisconnectReason::Displaced => Err(AgentError::Displaced(format!(
                "Another session of {patient} was opened with the same keys, so this one ended. Only one \
                 computer may use them: stop the other one, or pair this one again ({}).",
                wording::how_to_pair(Some(patient))
            ))
            .into()),
            DisconnectReason::Revoked if self.expects_keys() => {
                Ok(Reconnect::Again(wording::sentence(&reason)))
            }
            DisconnectReason::Revoked => {
                member.drop_ticket().await;
                Err(AgentError::Revoked(format!(
                    "The clinic has removed this computer's access. To reconnect, {}.",
                    wording::how_to_pair(Some(patient))
                ))
                .into())
            }
        }
    }

    /// Whether provisioning may still deliver new keys, in which case losing the old keys must not stop the client.
    fn expects_keys(&self) -> bool {
        self.trial.is_open() || self.provisioner.is_open()
    }

    /// Handles a connection failure that occurred before the session was established.
    pub(super) async fn handle_connection_error(
        &mut self,
        member: &mut PairedClient,
        error: &std::io::Error,
    ) -> Result<Reconnect, Halt> {
        let Some(why) = Rejection::of(error) else { return Ok(Reconnect::Again(connection_lost(error))) };
        self.try_pending(member).await?;
        if why == Rejection::Void {
            self.provisioner.stand(None);
        }
        let reason = wording::rejected(why);
        self.emit_refusal(&reason, Some(Refusal::NotPaired)).await;
        Ok(Reconnect::Slowly(reason))
    }

    /// Whether this client recently abandoned a login that could have displaced its own session. Returns true at most
    /// once per abandoned login.
    pub(super) fn gave_up_lately(&mut self) -> bool {
        let now = self.clock.now().mono;
        self.given_up.take().is_some_and(|at| now.since(at) < LATE_LOGIN_WINDOW)
    }

    /// Handles a session or login that ended with a protocol error or refusal.
    pub(super) async fn closed(
        &mut self,
        member: &mut PairedClient,
        fault: Fault,
    ) -> Result<Reconnect, Halt> {
        if matches!(fault, Fault::Refused(Refusal::NotPaired)) {
            self.try_pending(member).await?;
            self.provisioner.stand(None);
        }
        self.places.met_old_copy =
            matches!(fault, Fault::Refused(Refusal::OldCopy { .. }) | Fault::DeniedOldCopy { .. });
        let patient = Some(&member.binding.patient);
        match fault {
            Fault::DeniedGateway | Fault::Refused(Refusal::OtherGateway) => {
                self.handle_wrong_gateway(member).await
            }
            Fault::Refused(refused) => {
                let reason = wording::refusal(&refused, patient);
                let refusal = Some(refused.clone());
                self.emit_refusal(&reason, refusal).await;
                Ok(match refused {
                    Refusal::NotPaired
                    | Refusal::Version { .. }
                    | Refusal::Suite
                    | Refusal::Protocol
                    | Refusal::OldCopy { .. } => Reconnect::Slowly(reason),
                    _ => Reconnect::Again(reason),
                })
            }
            Fault::DeniedOldCopy { since } => {
                let reason = wording::superseded_gateway(since);
                self.emit(AgentEvent::Disconnected { reason: reason.clone(), stays_out: false }).await;
                let refusal = Some(Refusal::OldCopy { since });
                self.emit_refusal(&reason, refusal).await;
                Ok(Reconnect::Slowly(reason))
            }
            fault => Ok(self.lost(&fault).await),
        }
    }

    pub(super) async fn lost(&self, fault: &Fault) -> Reconnect {
        let reason = match fault {
            Fault::PeerSilent(_) => format!("the gateway does not answer ({fault})"),
            fault => fault.to_string(),
        };
        self.emit(AgentEvent::Disconnected { reason: reason.clone(), stays_out: false }).await;
        Reconnect::Again(wording::sentence(&reason))
    }

    pub(super) async fn handle_wrong_gateway(&mut self, member: &PairedClient) -> Result<Reconnect, Halt> {
        let reason = wording::wrong_gateway(&self.link.gateway, &member.binding.patient);
        self.emit_refusal(&reason, None).await;
        // Keep retrying in interactive mode: the patient would not know to restart once the right gateway is back, for
        // example after a restore.
        if self.expects_keys() || self.config.asks_for_code {
            self.trial.retry();
            return Ok(Reconnect::Slowly(reason));
        }
        Err(AgentError::NotTheGateway(reason).into())
    }

    /// Ends the session at the patient's request.
    pub(super) async fn leave(&self, member: &PairedClient, link: Link) -> Result<(), Halt> {
        if !link.is_established() {
            return self.leave_without_session(member).await;
        }
        close_session(link, DisconnectReason::EndedByPatient).await;
        member.drop_ticket().await;
        let reason = DisconnectReason::EndedByPatient.to_string();
        self.emit(AgentEvent::Disconnected { reason, stays_out: true }).await;
        Ok(())
    }

    /// Goes offline at the patient's request when there is no session in which to notify the gateway.
    pub(super) async fn leave_without_session(&self, member: &PairedClient) -> Result<(), Halt> {
        member.drop_ticket().await;
        let reason = format!("{}; the gateway could not be notified", DisconnectReason::EndedByPatient);
        self.emit(AgentEvent::Disconnected { reason, stays_out: true }).await;
        Ok(())
    }
}

pub(super) async fn close_session(link: Link, farewell: DisconnectReason) {
    // A failed close is harmless, because the gateway detects the dropped connection.
    if let Err(error) = Box::pin(link.close(farewell)).await {
        tracing::debug!(%error, "the disconnect message may not have reached the gateway");
    }
}

pub(super) fn connection_lost(error: &std::io::Error) -> String {
    if error.kind() == std::io::ErrorKind::UnexpectedEof {
        "The connection was closed.".to_owned()
    } else {
        format!("The connection was lost: {error}.")
    }
}
