//! Checks on connected clients: their clocks, copied keys, and refused logins.

use std::time::Duration;

use gateway_model::{actor::Actor, event, journal::JournalEvent, view::RefusalView};
use protocol::{
    error::{Fault, Refusal},
    handshake::Established,
    id::{ClientId, SessionId},
    message::Farewell,
    time::Monotonic,
};

use crate::services::SessionService;

/// What people are told when a copy is refused.
const REFUSED: &str = "a second device with the same keys is on (a copy of this wearable's memory): pair the one that is worn again, without a reset, which shuts the other out";
impl SessionService<'_> {
    /// Judges the clock of a client that proved who it is. What a patient whose clock is wrong is told; it gets emergencies all the
    /// same. Nobody is told to set a clock that is right.
    ///
    /// # Errors
    /// [`Fault::DeniedClock`]: a patient's program that takes no notice is refused once, so that its person reads why, and let in
    /// when it tries again.
    pub fn check_clock_of(
        self,
        established: &Established,
        tolerance: Duration,
    ) -> Result<Option<Refusal>, Fault> {
        self.ward.state().clocks.check(established, tolerance, self.ward.now())
    }

    /// A client in session has said something.
    pub fn hear(self, client: &ClientId, session: SessionId, bytes: usize) {
        let now = self.ward.now().mono;
        let mut state = self.ward.state();
        state.sessions.count(client, bytes, 0);
        if let ClientId::Wearable(device) = client
            && state.sessions.get(client).is_some_and(|present| present.session == session)
        {
            state.devices.entry(*device, now).copies.hear(now);
        }
    }

    /// Somebody who connected then has proved to have a client's keys, and not to be the device that is in session with them: a
    /// token of that session would do so.
    ///
    /// # Errors
    /// [`Fault::DeniedBusy`] if there are two.
    pub async fn refuse_copy(self, client: &ClientId, connected: Monotonic) -> Result<(), Fault> {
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
        let are_two = self.ward.state().devices.entry(*device, now).copies.are_two(connected, now);
        if are_two { Err(Fault::DeniedBusy) } else { Ok(()) }
    }

    /// Why a client was refused, for people.
    pub fn reason(self, client: Option<&ClientId>, fault: &Fault) -> String {
        let now = self.ward.now().mono;
        let is_copy = matches!(client, Some(ClientId::Wearable(device)) if *fault == Fault::DeniedBusy
            && self.ward.state().devices.get(device).is_some_and(|device| device.copies.are_known(now)));
        match (fault, self.ward.failover().replaced_since()) {
            _ if is_copy => REFUSED.into(),
            (Fault::DeniedBusy | Fault::DeniedToken, Some(since)) => {
                Fault::DeniedOldCopy { since }.to_string()
            }
            _ => fault.to_string(),
        }
    }

    /// Notes a refusal: for the `refusals` verb and, unless they flood, for the journal and whoever watches.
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
            // A session's end is counted when it leaves, and a name that was never in is nobody's.
            if state.sessions.get(client).is_none() {
                state.sessions.count(client, 0, 1);
                // Old keys may knock while the device that is paired is off.
                if matches!(fault, Fault::DeniedUnknown | Fault::DeniedKey) && !state.is_paired(client) {
                    state.refusals.turn_away(client, source, at);
                }
            }
        }
        if *fault == Fault::DeniedCodeUnknown {
            let at = self.ward.now().mono;
            self.ward.state().refusals.came_early(source, at);
        }
        if self.ward.state().refusals.note(view, fault) {
            self.ward.happened(JournalEvent::Refused {
                source: source.to_owned(),
                client: client.cloned(),
                reason,
            });
        }
    }

    /// The last refusals of this start, the newest first.
    #[must_use]
    pub fn refusals(self, limit: usize) -> Vec<RefusalView> {
        self.ward.state().refusals.last(limit)
    }

    /// Ends the sessions of all patients; their clients stay out until their people ask to return. Wearables go on.
    pub fn disconnect_all(self, by: &Actor) -> usize {
        self.ward.happened(JournalEvent::SessionsEnded { by: by.clone() });
        let is_patient = |client: &ClientId| matches!(client, ClientId::Patient(_));
        self.ward.state().sessions.roster_mut().end_all(Farewell::EndedByDoctor, is_patient)
    }

    /// Whether everybody has gone and was told what had to be told.
    pub fn is_empty(self) -> bool {
        self.ward.state().sessions.is_empty()
    }
}
