//! Who is at this screen: somebody who has typed their PIN here, until no key has come for a while. The ward is shown to everybody.

use std::time::Duration;

use gateway_model::control::Login;
use protocol::time::Monotonic;

use crate::ask::Ask;

/// After so long without a key, whoever comes next is somebody else.
const IDLE: Duration = Duration::from_secs(300);

/// Who is here.
#[derive(Debug, Default)]
pub(crate) struct Desk {
    here: Option<Login>,
    /// What somebody wants who has just typed a PIN: the gateway says whether it is theirs.
    proves: Option<(Ask, Login)>,
    last_key: Option<Monotonic>,
}

impl Desk {
    /// Their name.
    pub(crate) fn name(&self) -> Option<&str> {
        self.here.as_ref().and_then(name)
    }

    /// Somebody types here.
    pub(crate) const fn press(&mut self, now: Monotonic) {
        self.last_key = Some(now);
    }

    /// Takes note of the time.
    pub(crate) fn tick(&mut self, now: Monotonic) {
        if self.is_idle(now) {
            self.here = None;
        }
    }

    /// Whether no key has come for a while.
    pub(crate) fn is_idle(&self, now: Monotonic) -> bool {
        self.last_key.is_none_or(|last| now.since(last) >= IDLE)
    }

    /// The name in [`Self::login`].
    pub(crate) fn asks(&self, ask: &Ask) -> Option<&str> {
        self.login(ask).and_then(name)
    }

    pub(crate) fn leave(&mut self) {
        self.here = None;
    }

    /// Somebody has typed a PIN for this.
    pub(crate) fn prove(&mut self, ask: Ask, name: String, pin: String) {
        self.proves = Some((ask, Login::Pin { name, pin }));
    }

    /// With whose PIN and rights something is asked for; absent: with this screen's.
    pub(crate) fn login(&self, ask: &Ask) -> Option<&Login> {
        let proves = self.proves.as_ref().filter(|(proved, _)| proved == ask).map(|(_, login)| login);
        proves.or_else(|| self.here.as_ref().filter(|_| ask.is_personal()))
    }

    /// There is an answer to something; `is_done`: it was not refused. Who had typed a PIN for it, or was here.
    pub(crate) fn answered(&mut self, ask: &Ask, is_done: bool) -> Option<String> {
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
