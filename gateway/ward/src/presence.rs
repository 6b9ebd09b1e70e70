//! Checks on connected clients: their clocks, copied keys, and refused logins.

use std::time::Duration;

use gateway_model::{actor::Actor, event, journal::JournalEvent, view::RefusalView};
use protocol::{
    error::{Fault, Refusal},
    handshake::Established,
    id::{ClientId, SessionId},
    message::DisconnectReason,
    time::Monotonic,
};

use crate::services::SessionService;

/// The reason shown to staff when a cloned wearable is refused.
const CLONE_REFUSED: &str = "a second device with the same keys is on (a copy of this wearable's memory): pair the patient's wearable again, without a reset, to lock out the copy";
impl SessionService<'_> {
    /// Checks an authenticated client's clock and returns a warning for the patient if it is wrong. The client still
    /// receives emergency alerts. No warning is given if the gateway's clock is the wrong one.
    ///
    /// # Errors
    /// [`Fault::DeniedClock`] if the client does not support warnings. It is refused once, so that the patient sees the
    /// reason, and accepted when it retries.
    pub fn check_clock_of(
        self,
        established: &Established,
        tolerance: Duration,
    ) -> Result<Option<Refusal>, Fault> {
        self.ward.state().clocks.check(established, tolerance, self.ward.now())
    }

    /// Records that data was received from a connected client.
    pub fn record_activity(self, client: &ClientId, session: SessionId, bytes: usize) {
        let now = self.ward.now().mono;
        let mut state = self.ward.state();
        state.sessions.count(client, bytes, 0);
        if let ClientId::Wearable(device) = client
            && state.sessions.get(client).is_some_and(|present| present.session == session)
        {
            state.devices.entry(*device, now).copies.record_activity(now);
        }
    }

    /// Checks whether a full login, on a connection accepted at `connected`, comes from a clone of a wearable that is
    /// still connected. A login with the current session's token needs no such check.
    ///
    /// # Errors
    /// [`Fault::DeniedBusy`] if two devices are using the same keys.
    pub async fn refuse_clone(self, client: &ClientId, connected: Monotonic) -> Result<(), Fault> {
        let ClientId::Wearable(device) = client else { return Ok(()) };
        let (queue, limit) = {
            let now = self.ward.now().mono;
            let mut state = self.ward.state();
            let Some(queue) = state.sessions.get(client).map(|present| present.queue.clone()) else {
                return Ok(());
            };
            (queue, state.devices.entry(*device, now).copies.contest(now))
        };
        if limit.is_zero() || tokio::time::timeout(limit, queue.closed()).await.is_ok() {
            return Ok(());
        }
        let now = self.ward.now().mono;
        let are_two = self.ward.state().devices.entry(*device, now).copies.confirm_clone(connected, now);
        if are_two { Err(Fault::DeniedBusy) } else { Ok(()) }
    }

    /// Returns a human-readable reason for refusing a client.
    pub fn reason(self, client: Option<&ClientId>, fault: &Fault) -> String {
        let now = self.ward.now().mono;
        let is_copy = matches!(client, Some(ClientId::Wearable(device)) if *fault == Fault::DeniedBusy
            && self.ward.state().devices.get(device).is_some_and(|device| device.copies.has_recent_clone(now)));
        match (fault, self.ward.failover().replaced_since()) {
            _ if is_copy => CLONE_REFUSED.into(),
            (Fault::DeniedBusy | Fault::DeniedToken, Some(since)) => {
                Fault::DeniedOldCopy { since }.to_string()
            }
            _ => fault.to_string(),
        }
    }

    /// Records a refused connection for the `refusals` command and, subject to a rate limit, in the journal.
    pub fn refused(self, source: &str, client: Option<&ClientId>, fault: &Fault) {
        self.refused_because(source, client, fault, self.reason(client, fault));
    }

    pub(crate) fn refused_because(
        self,
        source: &str,
        client: Option<&ClientId>,
        fault: &Fault,
        reason: String,
    ) {
        let now = self.ward.now().wall;
        let view = RefusalView {
            time: event::rfc3339(now),
            source: source.to_owned(),
            client: client.map(ToString::to_string).unwrap_or_default(),
            reason: reason.clone(),
        };
        if let Some(client) = client {
            let (at, mut state) = (self.ward.now().mono, self.ward.state());
            // A connected client's error is counted when its session ends. Clients that never logged in have no
            // counter.
            if state.sessions.get(client).is_none() {
                state.sessions.count(client, 0, 1);
                // Do not list a paired client as unpaired: a device with its old keys may connect while it is offline.
                if matches!(fault, Fault::DeniedUnknown | Fault::DeniedKey) && !state.is_paired(client) {
                    state.refusals.record_unpaired(client, source, at);
                }
            }
        }
        if *fault == Fault::DeniedCodeUnknown {
            let at = self.ward.now().mono;
            self.ward.state().refusals.record_unknown_code(source, at);
        }
        if self.ward.state().refusals.note(view, fault) {
            self.ward.log_event(JournalEvent::Refused {
                source: source.to_owned(),
                client: client.cloned(),
                reason,
            });
        }
    }

    /// Returns the most recent refused connections since start-up, newest first.
    #[must_use]
    pub fn refusals(self, limit: usize) -> Vec<RefusalView> {
        self.ward.state().refusals.last(limit)
    }

    /// Ends all patient sessions. The clients stay disconnected until the patients reconnect them. Wearables are not
    /// affected.
    pub fn disconnect_all(self, by: &Actor) -> usize {
        self.ward.log_event(JournalEvent::SessionsEnded { by: by.clone() });
        let is_patient = |client: &ClientId| matches!(client, ClientId::Patient(_));
        self.ward.state().sessions.roster_mut().end_all(DisconnectReason::EndedByDoctor, is_patient)
    }

    /// Whether all sessions have ended and finished sending their final messages.
    pub fn is_empty(self) -> bool {
        self.ward.state().sessions.is_empty()
    }
}
