//! The staff member who is signed in at this console, until the idle timeout. Viewing the ward needs no sign-in.

use std::time::Duration;

use gateway_model::control::Login;
use protocol::time::Monotonic;

use crate::requests::ConsoleRequest;

/// The user is signed out after this long without a key press.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// The console's sign-in state.
#[derive(Debug, Default)]
pub(crate) struct UserSession {
    here: Option<Login>,
    /// A request and the PIN just entered for it, awaiting verification by the gateway.
    proves: Option<(ConsoleRequest, Login)>,
    last_key: Option<Monotonic>,
}

impl UserSession {
    /// The signed-in user's name.
    pub(crate) fn name(&self) -> Option<&str> {
        self.here.as_ref().and_then(name)
    }

    /// Records a key press, which resets the idle timer.
    pub(crate) const fn press(&mut self, now: Monotonic) {
        self.last_key = Some(now);
    }

    /// Signs the user out if the idle timeout has passed.
    pub(crate) fn tick(&mut self, now: Monotonic) {
        if self.is_idle(now) {
            self.here = None;
        }
    }

    /// Whether the idle timeout has passed since the last key press.
    pub(crate) fn is_idle(&self, now: Monotonic) -> bool {
        self.last_key.is_none_or(|last| now.since(last) >= IDLE_TIMEOUT)
    }

    /// The name of the staff member whose credentials are sent with a request.
    pub(crate) fn requester(&self, ask: &ConsoleRequest) -> Option<&str> {
        self.login(ask).and_then(name)
    }

    pub(crate) fn sign_out(&mut self) {
        self.here = None;
    }

    /// Stores the name and PIN entered for a request, until the gateway verifies them.
    pub(crate) fn set_pending_login(&mut self, ask: ConsoleRequest, name: String, pin: String) {
        self.proves = Some((ask, Login::Pin { name, pin }));
    }

    /// The credentials to send with a request; `None` uses the permissions of the console process.
    pub(crate) fn login(&self, ask: &ConsoleRequest) -> Option<&Login> {
        let proves = self.proves.as_ref().filter(|(proved, _)| proved == ask).map(|(_, login)| login);
        proves.or_else(|| self.here.as_ref().filter(|_| ask.needs_credentials()))
    }

    /// Completes a request. If it succeeded (`is_done`) with a newly entered PIN, signs that user in. Returns the
    /// requester's name.
    pub(crate) fn answered(&mut self, ask: &ConsoleRequest, is_done: bool) -> Option<String> {
        let proved = self.proves.take_if(|(proved, _)| proved == ask).map(|(_, login)| login);
        let who = proved.as_ref().or(self.here.as_ref()).and_then(name).map(str::to_owned);
        if is_done && proved.is_some() {
            self.here = proved;
        }
        who
    }
}

fn name(login: &Login) -> Option<&str> {
    match login {
        Login::Pin { name, .. } => Some(name),
        Login::Token { .. } => None,
    }
}
