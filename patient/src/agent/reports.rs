//! Turns the client core's reports into events in words, and keeps provisioning informed of them.

use patient_core::{Cause, Report, StorageFault};
use protocol::{
    error::{Fault, Refusal},
    message::DisconnectReason,
};

use super::{Agent, AgentError, AgentEvent, PairedClient};
use crate::{store::StoreError, wording};

impl Agent {
    pub(super) async fn show(&mut self, member: &PairedClient, report: Report) {
        if let Report::Disconnected { cause: Cause::Ended(DisconnectReason::Revoked), .. }
        | Report::Refused(
            Cause::Refused(Refusal::NotPaired) | Cause::Certificate { is_expired: false },
        ) = report
        {
            self.provisioner.stand(None);
        }
        let event = match report {
            Report::Started(kept) => member.identified(kept),
            Report::Names(names) => AgentEvent::Names(names),
            Report::Worn(is_worn) => AgentEvent::Worn(is_worn),
            Report::OwnVitals(vitals) => AgentEvent::OwnVitals(vitals),
            Report::Help(status) => AgentEvent::Help(status),
            Report::Session { session, resumed } => {
                let address = self.places.usual_address(&self.link).to_owned();
                if let Err(error) = member.with_store(move |store| store.keep_address(&address)).await {
                    tracing::warn!(%error, "cannot store the gateway address");
                }
                self.publish_configuration(&member.binding());
                let protected = member.login.as_ref().is_some_and(|login| login.post_quantum);
                AgentEvent::Session { session, resumed, protected }
            }
            Report::Group(epoch) => AgentEvent::Group(epoch),
            Report::Alert(notice) => AgentEvent::Alert(notice),
            Report::AlertOutdated { created, why } => AgentEvent::AlertRefused {
                reason: format!("A message sent at {} was {why}.", wording::local_time(created)),
            },
            Report::AlertInvalid(fault) => AgentEvent::AlertRefused {
                reason: format!("A message could not be opened or verified ({fault})."),
            },
            Report::Acknowledged(id) => AgentEvent::Acknowledged(id),
            // Sending the receipt failed.
            Report::Receipt { .. } if member.login.is_none() => return,
            Report::Receipt { alert, stage } => AgentEvent::Receipt { alert, stage },
            Report::Storage(fault) => AgentEvent::Storage { fault: fault.map(describe_storage) },
            Report::Notice(why) => return self.emit_refusal(&wording::notice(&why), Some(why)).await,
            Report::Refused(cause) => {
                let reason = self.describe(member, &cause);
                let refusal = match cause {
                    Cause::Refused(refusal) => Some(refusal),
                    Cause::Superseded(since) => Some(Refusal::OldCopy { since }),
                    Cause::Certificate { .. } => Some(Refusal::NotPaired),
                    _ => None,
                };
                return self.emit_refusal(&reason, refusal).await;
            }
            Report::Disconnected { cause, stays_out } => {
                AgentEvent::Disconnected { reason: self.describe(member, &cause), stays_out }
            }
            Report::Waiting { cause, retry } => {
                if !cause.is_lasting() || cause == Cause::WrongGateway {
                    self.trial.retry();
                }
                let text = self.describe(member, &cause);
                // A refusal is already a sentence, and may end in a command that a full stop would spoil.
                let reason = if matches!(cause, Cause::Refused(_)) { text } else { wording::sentence(&text) };
                AgentEvent::Waiting { reason, retry }
            }
        };
        self.emit(event).await;
    }

    /// Explains why the core stopped.
    pub(super) fn error_for(&self, member: &PairedClient, cause: &Cause) -> AgentError {
        let patient = &member.client.credentials().patient;
        let how_to_pair = wording::how_to_pair(Some(patient));
        match cause {
            Cause::Ended(DisconnectReason::Displaced) => AgentError::Displaced(format!(
                "Another session of {patient} was opened with the same keys, so this one ended. Only one \
                 computer may use them: stop the other one, or pair this one again ({how_to_pair})."
            )),
            Cause::Ended(DisconnectReason::Revoked) => AgentError::Revoked(format!(
                "The clinic has removed this computer's access. To reconnect, {how_to_pair}."
            )),
            Cause::WrongGateway => AgentError::NotTheGateway(self.describe(member, cause)),
            _ => AgentError::Protocol(wording::sentence(&self.describe(member, cause))),
        }
    }

    fn describe(&self, member: &PairedClient, cause: &Cause) -> String {
        let patient = &member.client.credentials().patient;
        match cause {
            Cause::Transport(failure) => failure.clone(),
            Cause::Interrupted => "Trying again.".to_owned(),
            Cause::Ended(reason) => reason.to_string(),
            Cause::LeftUnannounced => {
                format!("{}; the gateway could not be notified", DisconnectReason::EndedByPatient)
            }
            Cause::LateLogin => "A delayed login from this computer replaced the current session.".to_owned(),
            Cause::NewKeys => "the clinic has new keys".to_owned(),
            Cause::Fault(fault @ Fault::PeerSilent(_)) => format!("the gateway does not answer ({fault})"),
            Cause::Fault(fault) => fault.to_string(),
            Cause::Refused(refusal) => wording::refusal(refusal, Some(patient)),
            Cause::Superseded(since) => wording::superseded_gateway(*since),
            Cause::Certificate { is_expired } => wording::rejected(*is_expired),
            Cause::WrongGateway => wording::wrong_gateway(&self.link.gateway, patient),
        }
    }
}

fn describe_storage(fault: StorageFault) -> String {
    let error = match fault {
        StorageFault::Unwritable(error) => {
            return format!(
                "This computer cannot save data ({error}). Messages and emergency alerts are shown, but the \
                 clinic gets no receipt for them."
            );
        }
        StorageFault::Failed(error) => error,
        StorageFault::Stalled => StoreError::Stalled.to_string(),
    };
    format!(
        "This computer cannot store anything ({error}); no receipt is sent. Free some space, or make the disk \
         writable."
    )
}
