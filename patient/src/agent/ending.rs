//! How a session ends, and what follows from it.

use protocol::{
    error::{Fault, Refusal},
    message::Farewell,
};

use super::{After, Agent, AgentError, AgentEvent, Halt, Link, Member, OWN_LOGIN};
use crate::{trust::Rejection, wording};

impl Agent {
    /// The gateway ended the session on purpose.
    pub(super) async fn disconnected(&mut self, member: &mut Member, said: Farewell) -> Result<After, Halt> {
        if said == Farewell::Revoked {
            self.try_pending(member).await?;
            self.provisioner.stand(None);
        }
        let stays_out = matches!(said, Farewell::EndedByDoctor | Farewell::EndedByPatient);
        let reason = said.to_string();
        self.tell(AgentEvent::Disconnected { reason: reason.clone(), stays_out }).await;
        let patient = &member.binding.patient;
        match said {
            Farewell::Shutdown | Farewell::Spent => Ok(After::Again(wording::sentence(&reason))),
            Farewell::EndedByDoctor | Farewell::EndedByPatient => {
                member.drop_ticket().await;
                Ok(After::Out)
            }
            Farewell::Displaced if self.gave_up_lately() => {
                Ok(After::Again("An earlier login of this computer was late.".to_owned()))
            }
            Farewell::Displaced => Err(AgentError::Displaced(format!(
                "Another session of {patient} was opened with the same keys, so this one ended. Only one computer \
                 may use them: stop the other one, or pair this one anew ({}).",
                wording::how_to_pair(Some(patient))
            ))
            .into()),
            Farewell::Revoked if self.expects_keys() => Ok(After::Again(wording::sentence(&reason))),
            Farewell::Revoked => {
                member.drop_ticket().await;
                Err(AgentError::Revoked(format!(
                    "The clinic has taken this computer off its list. To come back, {}.",
                    wording::how_to_pair(Some(patient))
                ))
                .into())
            }
        }
    }

    /// Whether a provisioning may still give this computer other keys: then the end of the old ones is not the program's.
    fn expects_keys(&self) -> bool {
        self.trial.is_open() || self.provisioner.is_open()
    }

    /// The connection broke before there was a session.
    pub(super) async fn broken(
        &mut self,
        member: &mut Member,
        error: &std::io::Error,
    ) -> Result<After, Halt> {
        let Some(why) = Rejection::of(error) else { return Ok(After::Again(connection_lost(error))) };
        self.try_pending(member).await?;
        if why == Rejection::Void {
            self.provisioner.stand(None);
        }
        let reason = wording::rejected(why);
        self.tell_refusal(&reason, Some(Refusal::NotPaired)).await;
        Ok(After::Slowly(reason))
    }

    /// Whether a session may have been displaced by a login of this very program; asked once for each that was given up.
    pub(super) fn gave_up_lately(&mut self) -> bool {
        let now = self.clock.now().mono;
        self.given_up.take().is_some_and(|at| now.since(at) < OWN_LOGIN)
    }

    /// The conversation ended because of a fault.
    pub(super) async fn closed(&mut self, member: &mut Member, fault: Fault) -> Result<After, Halt> {
        if matches!(fault, Fault::Refused(Refusal::NotPaired)) {
            self.try_pending(member).await?;
            self.provisioner.stand(None);
        }
        self.places.met_old_copy =
            matches!(fault, Fault::Refused(Refusal::OldCopy { .. }) | Fault::DeniedOldCopy { .. });
        let patient = Some(&member.binding.patient);
        match fault {
            Fault::DeniedGateway | Fault::Refused(Refusal::OtherGateway) => {
                self.not_the_gateway(member).await
            }
            Fault::Refused(refused) => {
                let reason = wording::refusal(&refused, patient);
                let refusal = Some(refused.clone());
                self.tell_refusal(&reason, refusal).await;
                Ok(match refused {
                    Refusal::NotPaired
                    | Refusal::Version { .. }
                    | Refusal::Suite
                    | Refusal::Protocol
                    | Refusal::OldCopy { .. } => After::Slowly(reason),
                    _ => After::Again(reason),
                })
            }
            Fault::DeniedOldCopy { since } => {
                let reason = wording::old_copy(since);
                self.tell(AgentEvent::Disconnected { reason: reason.clone(), stays_out: false }).await;
                let refusal = Some(Refusal::OldCopy { since });
                self.tell_refusal(&reason, refusal).await;
                Ok(After::Slowly(reason))
            }
            fault => Ok(self.lost(&fault).await),
        }
    }

    pub(super) async fn lost(&self, fault: &Fault) -> After {
        let reason = match fault {
            Fault::PeerSilent(_) => format!("the gateway does not answer ({fault})"),
            fault => fault.to_string(),
        };
        self.tell(AgentEvent::Disconnected { reason: reason.clone(), stays_out: false }).await;
        After::Again(wording::sentence(&reason))
    }

    pub(super) async fn not_the_gateway(&mut self, member: &Member) -> Result<After, Halt> {
        let reason = wording::not_the_gateway(&self.link.gateway, &member.binding.patient);
        self.tell_refusal(&reason, None).await;
        // Who sits at a screen would not know to start again when the right one is back, as after a restore.
        if self.expects_keys() || self.config.asks_for_code {
            self.trial.again();
            return Ok(After::Slowly(reason));
        }
        Err(AgentError::NotTheGateway(reason).into())
    }

    /// The person leaves an established session.
    pub(super) async fn leave(&self, member: &Member, link: Link) -> Result<(), Halt> {
        if !link.is_established() {
            return self.leave_unheard(member).await;
        }
        farewell(link, Farewell::EndedByPatient).await;
        member.drop_ticket().await;
        let reason = Farewell::EndedByPatient.to_string();
        self.tell(AgentEvent::Disconnected { reason, stays_out: true }).await;
        Ok(())
    }

    /// The person leaves while there is no session.
    pub(super) async fn leave_unheard(&self, member: &Member) -> Result<(), Halt> {
        member.drop_ticket().await;
        let reason = format!("{}; the gateway could not be told", Farewell::EndedByPatient);
        self.tell(AgentEvent::Disconnected { reason, stays_out: true }).await;
        Ok(())
    }
}

pub(super) async fn farewell(link: Link, farewell: Farewell) {
    // The gateway notices the end of the connection in any case.
    if let Err(error) = Box::pin(link.close(farewell)).await {
        tracing::debug!(%error, "the goodbye may not have arrived");
    }
}

pub(super) fn connection_lost(error: &std::io::Error) -> String {
    if error.kind() == std::io::ErrorKind::UnexpectedEof {
        "The connection was closed.".to_owned()
    } else {
        format!("The connection was lost: {error}.")
    }
}
