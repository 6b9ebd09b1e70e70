//! The end of a client's session.

use std::sync::Arc;

use gateway_model::journal::{Client, JournalEvent};
use protocol::{
    id::{ClientId, PatientId, SessionId},
    message::DisconnectReason,
};

use crate::{
    Ward,
    services::SessionService,
    state::sessions::{LeavingSession, SessionEnd},
};

/// Removes a session from the roster when dropped, so that no session outlives its connection.
#[derive(Debug)]
pub(crate) struct SessionGuard {
    pub(crate) ward: Arc<Ward>,
    pub(crate) of: LeavingSession,
}

impl SessionGuard {
    pub(crate) fn new(ward: &Ward, client: ClientId, patient: PatientId, session: SessionId) -> Self {
        Self { ward: ward.shared(), of: LeavingSession { client, patient, session } }
    }
}

impl Drop for SessionGuard {
    fn drop(&mut self) {
        let now = self.ward.now().mono;
        let was_left_behind = self.ward.state().sessions.release(&self.of.client, self.of.session, now);
        if was_left_behind {
            let end = SessionEnd::Lost("the login was abandoned".into());
            self.ward.log_event(disconnected(&self.of, &end, false));
        }
    }
}

impl SessionService<'_> {
    /// Closes a session and records the disconnection in the journal.
    pub async fn leave(self, admitted: &LeavingSession, reason: &SessionEnd) {
        let now = self.ward.now();
        let deliberate = !matches!(reason, SessionEnd::Lost(_));
        let (was_current, is_back, is_asleep) = {
            let mut state = self.ward.state();
            let current = state.sessions.close(admitted, reason, now.mono);
            let restarts = matches!(&admitted.client, ClientId::Wearable(id)
                if state.devices.get(id).is_some_and(|device| device.update.restarts()));
            // A phone drops its connection whenever the app is hidden.
            let is_asleep = !deliberate
                && matches!(&admitted.client, ClientId::Patient(patient) if state.phones.get(patient).is_some());
            state.sessions.link_mut(&admitted.client).errors +=
                u64::from(!deliberate && !restarts && !is_asleep);
            (current, state.sessions.get(&admitted.client).is_some(), is_asleep)
        };
        self.ward.monitoring().check_patients(std::slice::from_ref(&admitted.patient));
        // A client displaced by its own newer session is still connected, so report no disconnection.
        let should_report = was_current || !matches!(reason, SessionEnd::ByWard(DisconnectReason::Displaced));
        let end = should_report.then(|| disconnected(admitted, reason, is_asleep));
        end.iter().for_each(|end| self.ward.publish(end.clone()));
        let (id, noted_end) = (admitted.client.clone(), end.clone());
        // If the client has already reconnected, the stored token belongs to the new session and must stay.
        let ends_resumption = !is_back
            && matches!(
                reason,
                SessionEnd::ByClient(DisconnectReason::EndedByPatient)
                    | SessionEnd::ByWard(DisconnectReason::EndedByDoctor)
            );
        let noted = self.ward.store.write(move |ledger| {
            if ends_resumption {
                ledger.delete_tokens(&id)?;
            }
            ledger.update_last_seen(&id, now.wall)?;
            noted_end.iter().try_for_each(|end| ledger.note(end, now.wall))
        });
        if let Err(error) = noted.await {
            tracing::warn!(%error, "cannot store the end of a session; the journal event will be retried");
            end.into_iter().for_each(|end| self.ward.queue_event(end));
            if ends_resumption {
                self.ward.state().sessions.reject_token(&admitted.client, true);
            }
        }
    }
}

fn disconnected(
    LeavingSession { client, patient, .. }: &LeavingSession,
    end: &SessionEnd,
    asleep: bool,
) -> JournalEvent {
    JournalEvent::Disconnected {
        client: Client { id: client.clone(), patient: patient.clone() },
        reason: end.to_string(),
        on_purpose: matches!(end, SessionEnd::ByClient(DisconnectReason::EndedByPatient)),
        asleep,
    }
}
