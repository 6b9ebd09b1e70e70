//! The state machine's queues, and the dispatch of its inputs.

use alloc::collections::VecDeque;

use protocol::{
    id::AlertId,
    patient_info::Names,
    time::{Monotonic, Now},
};
use rand_core::CryptoRng;

use crate::{
    Cause, Credentials, Effect, Input, Message, Options, Outlook, Report, Saved, StorageFault,
    StorageRequest,
    clock::GatewayClock,
    connection::{Connection, State},
    help::ActiveCall,
    inbox::Inbox,
    storage::{Storage, Then},
};

/// A paired patient client.
///
/// The shell passes each [`Input`] to [`Self::handle`], then calls [`Self::poll`] until it returns `None`, carrying out
/// each [`Effect`] in order. It then waits for the next input or for [`Self::poll_timeout`].
///
/// Storage may be asynchronous. After an [`Effect::Store`], the client holds back all further effects and inputs until
/// [`Input::Stored`] arrives or [`crate::STORAGE_TIMEOUT`] passes. To keep that queue short, the shell stops reading from
/// the gateway while [`Self::is_storing`].
#[derive(Debug)]
pub struct Client {
    pub(crate) options: Options,
    pub(crate) outlook: Outlook,
    pub(crate) credentials: Credentials,
    pub(crate) names: Names,
    /// Whether a device was sending the patient's vital signs when the gateway last reported.
    pub(crate) is_worn: bool,
    pub(crate) inbox: Inbox,
    pub(crate) call: Option<ActiveCall>,
    pub(crate) clock: GatewayClock,
    pub(crate) connection: Connection,
    pub(crate) storage: Storage,
    /// The time of the latest poll.
    pub(crate) now: Now,
    pub(crate) steps: VecDeque<Step>,
    inputs: VecDeque<Input>,
}

/// The remaining work for the current input. Steps that start a timer read the time only when their turn comes.
#[derive(Debug)]
pub(crate) enum Step {
    Effect(Effect),
    Store(StorageRequest, Then),
    /// Starts the delay before the next connection attempt.
    Wait(Cause),
    /// Records that the shell has sent this alert's read receipt.
    ReceiptSent(AlertId),
}

impl Client {
    /// Starts a client from its stored state. If it replaces a client with older credentials, it continues that
    /// `predecessor`'s call for help and its knowledge of the gateway.
    #[must_use]
    pub fn new(saved: Saved, options: Options, predecessor: Option<Self>, now: Now) -> Self {
        let Saved { credentials, alerts, names, is_worn, called } = saved;
        let (call, clock, connection) = match predecessor {
            Some(old) => (old.call, old.clock, old.connection.restarted()),
            None => (None, GatewayClock::new(now), Connection::default()),
        };
        let mut client = Self {
            options,
            outlook: Outlook::default(),
            credentials,
            names,
            is_worn,
            inbox: Inbox::new(alerts, now.wall),
            call,
            clock,
            connection,
            storage: Storage::default(),
            now,
            steps: VecDeque::new(),
            inputs: VecDeque::new(),
        };
        client.show(Report::Started(client.alerts()));
        client.show(Report::Names(client.names.clone()));
        if is_worn {
            client.show(Report::Worn(true));
        }
        client.mark_call_unconfirmed();
        client.resume_call(called);
        client.connect();
        client
    }

    /// The current credentials, which change when the gateway rotates its keys or is restored.
    #[must_use]
    pub const fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    /// The display names of the clinic and the patient.
    #[must_use]
    pub const fn names(&self) -> &Names {
        &self.names
    }

    /// Whether the client is waiting for [`Input::Stored`].
    #[must_use]
    pub const fn is_storing(&self) -> bool {
        self.storage.deadline().is_some()
    }

    /// Updates what the client assumes when a connection ends.
    pub const fn set_outlook(&mut self, outlook: Outlook) {
        self.outlook = outlook;
    }

    /// Accepts an input, which [`Self::poll`] acts on.
    pub fn handle(&mut self, input: Input) {
        match input {
            Input::Stored(id, result) => self.storage.answer(id, result),
            input => self.inputs.push_back(input),
        }
    }

    /// Returns the next effect, or `None` if the client needs another input.
    pub fn poll(&mut self, now: Now, rng: &mut impl CryptoRng) -> Option<Effect> {
        self.now = now;
        loop {
            if self.is_storing() {
                self.finish_request(rng)?;
            } else if let Some(step) = self.steps.pop_front() {
                match step {
                    Step::Effect(effect) => return Some(effect),
                    Step::Store(request, then) => {
                        return Some(Effect::Store(self.storage.begin(then, now.mono), request));
                    }
                    Step::Wait(cause) => return Some(Effect::Show(self.begin_wait(cause, rng))),
                    Step::ReceiptSent(id) => self.inbox.mark_sent(id, now.mono),
                }
            } else if !self.send_read_receipts() {
                let input = self.inputs.pop_front()?;
                self.act_on(input);
            }
        }
    }

    /// When to pass [`Input::Timeout`] next. The endpoint has its own timer.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Monotonic> {
        let call = self.call.as_ref().and_then(ActiveCall::due);
        self.storage.deadline().or_else(|| call.into_iter().chain(self.connection.retry_at()).min())
    }

    fn act_on(&mut self, input: Input) {
        use State::{Dialling, LoggingIn, Online, Searching};
        match (input, self.connection.state) {
            (Input::Acknowledge(id), _) => self.acknowledge(id),
            (Input::Help(is_needed), state) => {
                self.want_help(is_needed);
                if is_needed && matches!(state, State::Waiting(_) | State::Offline) {
                    self.proceed();
                }
            }
            (Input::Pushed(alert), _) => self.handle_pushed(&alert),
            (Input::Leave, _) => self.leave(),
            (Input::Proceed, _) => self.proceed(),
            (Input::Opened(channel), Dialling | Searching) => {
                self.store(StorageRequest::TakeTicket(self.now.wall), Then::LogIn(channel));
            }
            (Input::LoggingIn, Dialling) => self.connection.state = LoggingIn,
            (Input::Gateway(event), LoggingIn | Online { .. }) => self.handle_event(event),
            (Input::TransportFailed(why), Online { .. }) => self.end(Cause::Transport(why), None),
            (Input::TransportFailed(why), Dialling | LoggingIn) => self.retry(Cause::Transport(why)),
            (Input::WrongGateway, Dialling) => self.end(Cause::WrongGateway, None),
            (Input::CertificateRejected { is_expired }, LoggingIn | Online { .. }) => {
                self.end(Cause::Certificate { is_expired }, None);
            }
            (Input::Unwritable(why), _) => self.report_storage(Some(StorageFault::Unwritable(why))),
            (Input::Timeout, _) => {
                self.resend_call();
                if self.connection.retry_at().is_some_and(|due| due <= self.now.mono) {
                    self.proceed();
                }
            }
            // The rest concerns a connection that the client has already closed.
            _ => {}
        }
    }

    pub(crate) fn effect(&mut self, effect: Effect) {
        self.steps.push_back(Step::Effect(effect));
    }

    pub(crate) fn show(&mut self, report: Report) {
        self.effect(Effect::Show(report));
    }

    pub(crate) fn send(&mut self, message: Message) {
        self.effect(Effect::Send(message));
    }

    pub(crate) fn store(&mut self, request: StorageRequest, then: Then) {
        self.steps.push_back(Step::Store(request, then));
    }
}
