//! Opens and ends connections, and decides whether and when to reconnect.

use core::{mem, time::Duration};

use protocol::{
    backoff::Backoff,
    error::{Fault, Refusal},
    handshake::{Channel, resume::Ticket},
    message::DisconnectReason,
    time::Monotonic,
};
use rand_core::CryptoRng;

use crate::{Cause, Client, Effect, Report, StorageRequest, client::Step, storage::Then};

/// How long after this client abandons a login an older gateway with a stalled disk may still complete it, which closes
/// the client's newer session.
pub const LATE_LOGIN_WINDOW: Duration = Duration::from_secs(60);
/// Maximum retry delay after reaching a superseded gateway. It is short because, during a failover, the same address
/// soon reaches the new primary.
const FAILOVER: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum State {
    /// Waiting for the answer to [`Effect::Search`].
    Searching,
    /// Waiting for the answer to [`Effect::Dial`].
    #[default]
    Dialling,
    LoggingIn,
    /// In a session, which has had this many heartbeats since the last vital signs.
    Online {
        without_vitals: u32,
    },
    /// Waiting for the answer to [`Effect::TryPendingKeys`].
    Rejected,
    /// Waiting until this time to connect again.
    Waiting(Monotonic),
    /// Offline until the patient reconnects or calls for help.
    Offline,
    Stopped,
}

#[derive(Debug, Default)]
pub(crate) struct Connection {
    pub(crate) state: State,
    backoff: Backoff,
    /// When a login last timed out without a response from the gateway.
    given_up: Option<Monotonic>,
    /// Whether the last server reached was a superseded gateway, so that the next attempt starts with a search.
    met_old_copy: bool,
    /// The gateway's rejection of the keys, which takes effect only if no pending keys work.
    rejection: Option<Cause>,
}

impl Connection {
    /// Keeps what does not depend on the credentials.
    pub(crate) fn restarted(self) -> Self {
        Self { backoff: self.backoff, given_up: self.given_up, ..Self::default() }
    }

    pub(crate) fn establish(&mut self) {
        self.state = State::Online { without_vitals: 0 };
        self.backoff.reset();
    }

    pub(crate) const fn is_online(&self) -> bool {
        matches!(self.state, State::Online { .. })
    }

    pub(crate) const fn retry_at(&self) -> Option<Monotonic> {
        if let State::Waiting(due) = self.state { Some(due) } else { None }
    }

    /// Whether this client recently abandoned a login that could have displaced its own session. Returns true at most
    /// once per abandoned login.
    fn gave_up_lately(&mut self, now: Monotonic) -> bool {
        self.given_up.take().is_some_and(|at| now.since(at) < LATE_LOGIN_WINDOW)
    }
}

impl Client {
    /// Begins a connection attempt.
    pub(crate) fn connect(&mut self) {
        self.retry_failed_writes();
        let searches = mem::take(&mut self.connection.met_old_copy);
        self.connection.state = if searches { State::Searching } else { State::Dialling };
        self.effect(if searches { Effect::Search } else { Effect::Dial });
    }

    pub(crate) fn log_in(&mut self, channel: Channel, ticket: Option<Ticket>, rng: &mut impl CryptoRng) {
        self.connection.state = State::LoggingIn;
        let abilities = crate::abilities(self.options.is_provisionable);
        match self.credentials.log_in(channel, ticket, abilities, self.now, rng) {
            Ok(endpoint) => self.effect(Effect::LogIn(endpoint)),
            Err(fault) => {
                self.close(None);
                self.stop(Cause::Fault(fault));
            }
        }
    }

    /// Ends whatever the client is waiting for outside a session.
    pub(crate) fn proceed(&mut self) {
        match self.connection.state {
            State::Dialling => return self.retry(Cause::Interrupted),
            State::LoggingIn | State::Online { .. } | State::Stopped => return,
            State::Searching | State::Rejected => self.close(None),
            State::Offline => self.connection.backoff.reset(),
            State::Waiting(_) => {}
        }
        match self.connection.rejection.take() {
            Some(cause) => self.conclude(cause),
            None => self.connect(),
        }
    }

    /// Goes offline at the patient's request.
    pub(crate) fn leave(&mut self) {
        if matches!(self.connection.state, State::Offline | State::Stopped) {
            return;
        }
        let farewell = self.connection.is_online().then_some(DisconnectReason::EndedByPatient);
        self.close(farewell);
        self.store(StorageRequest::DropTicket, Then::Continue);
        let cause = farewell.map_or(Cause::LeftUnannounced, Cause::Ended);
        self.show(Report::Disconnected { cause, stays_out: true });
        self.stay_offline();
    }

    /// Handles a session or login that ended with a protocol error or refusal.
    pub(crate) fn closed(&mut self, fault: Fault) {
        if !self.connection.is_online() && matches!(fault, Fault::PeerSlow | Fault::PeerSilent(_)) {
            self.connection.given_up = Some(self.now.mono);
        }
        self.connection.met_old_copy =
            matches!(fault, Fault::Refused(Refusal::OldCopy { .. }) | Fault::DeniedOldCopy { .. });
        match fault {
            Fault::DeniedGateway | Fault::Refused(Refusal::OtherGateway) => {
                self.end(Cause::WrongGateway, None);
            }
            Fault::Refused(refusal) => self.end(Cause::Refused(refusal), None),
            // Close cleanly to flush the queued message that informs the gateway that it has been superseded.
            Fault::DeniedOldCopy { since } => {
                self.end(Cause::Superseded(since), Some(DisconnectReason::Shutdown));
            }
            fault => self.end(Cause::Fault(fault), None),
        }
    }

    /// Closes the connection, and acts on the cause.
    pub(crate) fn end(&mut self, cause: Cause, farewell: Option<DisconnectReason>) {
        self.close(farewell);
        match cause {
            Cause::Ended(DisconnectReason::Revoked)
            | Cause::Refused(Refusal::NotPaired)
            | Cause::Certificate { .. } => {
                (self.connection.state, self.connection.rejection) = (State::Rejected, Some(cause));
                self.effect(Effect::TryPendingKeys);
            }
            cause => self.conclude(cause),
        }
    }

    /// Abandons an attempt that never reached a session, and schedules the next.
    pub(crate) fn retry(&mut self, cause: Cause) {
        self.close(None);
        self.steps.push_back(Step::Wait(cause));
    }

    fn close(&mut self, farewell: Option<DisconnectReason>) {
        self.effect(Effect::Close(farewell));
        self.inbox.requeue_unconfirmed();
        self.mark_call_unconfirmed();
    }

    /// Reports why the connection ended, then retries, stays offline or stops.
    fn conclude(&mut self, cause: Cause) {
        use DisconnectReason::{Displaced, EndedByDoctor, EndedByPatient, Revoked};
        let stays_out = matches!(cause, Cause::Ended(EndedByDoctor | EndedByPatient));
        let is_refusal = matches!(cause, Cause::Refused(_) | Cause::Certificate { .. } | Cause::WrongGateway);
        if !is_refusal {
            self.show(Report::Disconnected { cause: cause.clone(), stays_out });
        }
        if is_refusal || matches!(cause, Cause::Superseded(_)) {
            self.show(Report::Refused(cause.clone()));
        }
        match cause {
            _ if stays_out => {
                self.store(StorageRequest::DropTicket, Then::Continue);
                self.stay_offline();
            }
            Cause::Ended(Displaced) if self.connection.gave_up_lately(self.now.mono) => {
                self.steps.push_back(Step::Wait(Cause::LateLogin));
            }
            Cause::Ended(Displaced) => self.stop(cause),
            Cause::Ended(Revoked) if !self.outlook.expects_keys => {
                self.store(StorageRequest::DropTicket, Then::Continue);
                self.stop(cause);
            }
            Cause::WrongGateway if !self.outlook.expects_keys && !self.options.is_interactive => {
                self.stop(cause);
            }
            cause => self.steps.push_back(Step::Wait(cause)),
        }
    }

    /// Stays offline, unless a call for help needs the connection.
    fn stay_offline(&mut self) {
        self.connection.state = State::Offline;
        if self.is_calling() {
            self.proceed();
        }
    }

    fn stop(&mut self, cause: Cause) {
        self.connection.state = State::Stopped;
        self.effect(Effect::Stop(cause));
    }

    /// Schedules the next attempt, and returns the report that announces it.
    pub(crate) fn begin_wait(&mut self, cause: Cause, rng: &mut impl CryptoRng) -> Report {
        let now = self.now.mono;
        let retry = if self.connection.met_old_copy {
            let search = self.outlook.next_search.map_or(FAILOVER, |due| due.since(now));
            self.options.patience.min(FAILOVER).min(search)
        } else if cause.is_lasting() {
            self.options.patience
        } else {
            self.connection.backoff.wait(rng)
        };
        self.connection.state = State::Waiting(now + retry);
        Report::Waiting { cause, retry }
    }
}
