//! A device's end: it shows a code when a person asks for one, listens for the gateway's call, and hands its program a [`Push`] that
//! is checked. The program keeps that beside its old configuration, logs in with it, and says how that went. Whatever the program
//! did before goes on until then.

mod answer;
mod window;

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use crypto::identity::SigningKey;
use host::{Clock, command_line::parse_duration, entropy::system_rng, nearby};
use protocol::{
    id::{ClientId, DoctorId},
    pairing::initiator::Granted,
    time::UnixMillis,
};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::{
    net::TcpListener,
    sync::{mpsc, watch},
    task::JoinSet,
};

use self::window::Window;
pub use self::window::{QR_GRACE, QR_INTERVAL};
use crate::{
    certificate::Status,
    configuration::Configuration,
    failure::Failure,
    message::Identity,
    rfc3339,
    state::{Input, Machine, NotNow, State},
    view::View,
};

/// For how long a code is good, unless somebody says otherwise.
pub const CODE_LIFETIME: Duration = Duration::from_secs(600);

/// How a device is provisioned, as its command line says it.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub struct Flags {
    /// Show a QR code and a pairing code for a technician to scan or type at the gateway
    #[arg(long)]
    pub provision: bool,

    /// Where the gateway calls while the code is shown [default: a free port in all networks]
    #[arg(long, value_name = "IP:PORT", env = "VITALWARD_PROVISION_LISTEN")]
    pub provision_listen: Option<SocketAddr>,

    /// For how long that code works [default: 10m]
    #[arg(long, value_name = "TIME", value_parser = parse_lifetime)]
    pub code_lifetime: Option<Duration>,
}

/// For how long a code works, as people type it.
///
/// # Errors
/// How it is written.
pub fn parse_lifetime(text: &str) -> Result<Duration, String> {
    let lifetime = parse_duration(text)?;
    let is_sensible = (1..=86_400).contains(&lifetime.as_secs());
    if is_sensible { Ok(lifetime) } else { Err("a device's code works for 1s to 24h".into()) }
}

/// What a person at the device can ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// How provisioning stands, with the code if there is one
    Show,
    /// Show a code; a configuration that works goes on until the next one does
    Start,
    /// Show another code; the last one is void
    Regenerate,
    /// Show no code any more, and keep what there was
    Cancel,
}

impl Action {
    const fn input(self) -> Option<Input> {
        match self {
            Self::Show => None,
            Self::Start => Some(Input::Start),
            Self::Regenerate => Some(Input::Regenerate),
            Self::Cancel => Some(Input::Cancel),
        }
    }
}

/// Why an [`Action`] was not carried out.
#[derive(Debug, Error)]
pub enum ActionError {
    /// The state does not allow it.
    #[error(transparent)]
    NotNow(#[from] NotNow),
    /// There is no port.
    #[error("cannot listen on {0}: {1}; choose another address with --provision-listen")]
    Listen(SocketAddr, io::Error),
}

/// What a device works with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standing {
    /// Where it logs in.
    pub server_url: String,
    /// When its certificate ends; `None`: it was paired without one.
    pub expires: Option<UnixMillis>,
    /// The time of its configuration; 0 if it has none.
    pub timestamp: UnixMillis,
}

impl From<&Configuration> for Standing {
    fn from(configuration: &Configuration) -> Self {
        Self {
            server_url: configuration.server_url.clone(),
            expires: configuration.certificate().ok().map(|certificate| certificate.expires),
            timestamp: configuration.timestamp,
        }
    }
}

/// A checked configuration. Keep all of it in one write beside the old one, log in with it at most [`crate::ATTEMPTS`] times, then
/// say [`Provisioner::passed`] or [`Provisioner::failed`].
#[derive(Debug)]
pub struct Push {
    /// Who the device is, and its gateway.
    pub granted: Granted,
    /// Where that is, and the certificates.
    pub configuration: Configuration,
    /// The certificate's private key; a wearable's login key.
    pub key: SigningKey,
}

/// A device's provisioning. Copies are the same one; with the last of them the window closes.
#[derive(Debug, Clone)]
pub struct Provisioner {
    shared: Arc<Shared>,
    flags: Flags,
    listening: Arc<Mutex<JoinSet<()>>>,
}

#[derive(Debug)]
struct Shared {
    /// Whose gateway it takes, if not anybody's who has its code.
    doctor: Option<DoctorId>,
    clock: Clock,
    pushes: mpsc::Sender<Push>,
    progress: watch::Sender<Progress>,
}

#[derive(Debug)]
struct Progress {
    identity: Identity,
    machine: Machine,
    window: Option<Window>,
    failure: Option<Failure>,
    standing: Option<Standing>,
}

impl Progress {
    fn fail(&mut self, failure: Failure) {
        if self.machine.take(Input::Fail).is_ok() {
            self.failure = Some(failure);
        }
    }
}

impl Shared {
    /// Changes it and wakes whoever waits, unless `change` fails: then it must have changed nothing.
    fn change<E>(&self, change: impl FnOnce(&mut Progress) -> Result<(), E>) -> Result<(), E> {
        let mut outcome = Ok(());
        self.progress.send_if_modified(|progress| {
            outcome = change(progress);
            outcome.is_ok()
        });
        outcome
    }

    /// Closes a window whose time is over; a call that began in time goes on.
    fn expire(&self) {
        let now = self.clock.now().mono;
        self.progress.send_if_modified(|progress| {
            let is_idle = !progress.machine.state().is_under_way();
            let closed = progress.window.take_if(|window| is_idle && window.remaining(now).is_zero());
            closed.inspect(|_| progress.fail(Failure::CodeExpired)).is_some()
        });
    }
}

impl Provisioner {
    /// At rest: it shows nothing and listens nowhere before [`Action::Start`]. A device without a wearable's id is a patient's computer.
    #[must_use]
    pub fn new(
        identity: Identity,
        doctor: Option<DoctorId>,
        standing: Option<Standing>,
        flags: Flags,
        clock: Clock,
    ) -> (Self, mpsc::Receiver<Push>) {
        let (pushes, pushed) = mpsc::channel(1);
        let machine = Machine::at_rest(standing.is_some());
        let progress =
            watch::Sender::new(Progress { identity, machine, window: None, failure: None, standing });
        let shared = Arc::new(Shared { doctor, clock, pushes, progress });
        (Self { shared, flags, listening: Arc::default() }, pushed)
    }

    /// Does what a person asks for.
    ///
    /// # Errors
    /// [`ActionError`].
    pub async fn act(&self, action: Action) -> Result<View, ActionError> {
        let Some(input) = action.input() else { return Ok(self.view()) };
        self.shared.change(|progress| {
            // At rest until the port is there.
            { progress.machine }.take(input)?;
            progress.machine = Machine::at_rest(progress.machine.is_provisioned());
            progress.window = None;
            Ok::<_, NotNow>(())
        })?;
        // The next port may be the same one.
        self.listen_by(JoinSet::new()).shutdown().await;
        if action != Action::Cancel {
            self.open().await?;
        }
        Ok(self.view())
    }

    async fn open(&self) -> Result<(), ActionError> {
        let wanted = self.flags.provision_listen.unwrap_or_else(|| (Ipv4Addr::UNSPECIFIED, 0).into());
        let refused = |error| ActionError::Listen(wanted, error);
        let listener = TcpListener::bind(wanted).await.map_err(refused)?;
        let listen = listener.local_addr().map_err(refused)?;
        let alone =
            if listen.ip().is_unspecified() { (Ipv4Addr::LOCALHOST, listen.port()).into() } else { listen };
        let (address, lifetime) =
            (nearby::reached_at(listen).unwrap_or(alone), self.flags.code_lifetime.unwrap_or(CODE_LIFETIME));
        let window = Window::open(address, lifetime, self.shared.clock.now(), &mut system_rng());
        let code = window.code;
        self.shared.change(|progress| {
            progress.machine.take(Input::Start).map(|()| progress.window = Some(window))
        })?;
        let mut listening = JoinSet::new();
        listening.spawn(answer::listen(Arc::clone(&self.shared), listener, listen, code));
        self.listen_by(listening);
        Ok(())
    }

    fn listen_by(&self, task: JoinSet<()>) -> JoinSet<()> {
        std::mem::replace(&mut self.listening.lock().unwrap_or_else(PoisonError::into_inner), task)
    }

    /// Back to rest from any state, without a word to the gateway: power went, or the device is paired in another way now.
    pub fn close(&self) {
        self.shared.progress.send_modify(|progress| {
            progress.machine = Machine::at_rest(progress.machine.is_provisioned());
            progress.window = None;
        });
    }

    /// Whether a gateway may call; also in [`State::Error`], while the code has time and attempts left.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.shared.progress.borrow().window.is_some()
    }

    /// The program tests a configuration that it kept earlier: before a power cut, or before a test that failed.
    pub fn resume(&self) {
        self.shared.progress.send_modify(|progress| {
            progress.machine = Machine::validating(progress.machine.is_provisioned());
            progress.window = None;
        });
    }

    /// The new configuration has logged in, and the old one is dropped. The code is used up.
    pub fn passed(&self, configuration: &Configuration) {
        self.shared.progress.send_modify(|progress| {
            progress.machine = Machine::at_rest(true);
            progress.identity.id = Some(configuration.device_id.clone());
            (progress.window, progress.standing) = (None, Some(configuration.into()));
        });
    }

    /// It could not be kept, or did not log in. While the code has time and attempts left, the gateway may retry.
    pub fn failed(&self, failure: Failure) {
        self.shared.progress.send_modify(|progress| progress.fail(failure));
    }

    /// What the device works with has changed in another way: paired by invitation, a new certificate, or with `None` revoked or
    /// erased. A provisioning that is under way goes on.
    pub fn stand(&self, standing: Option<Standing>) {
        self.shared.progress.send_modify(|progress| {
            progress.machine = progress.machine.with(standing.is_some());
            progress.standing = standing;
        });
    }

    /// A computer has learnt whose it is: its QR code says so, and it takes nobody else's configuration.
    pub fn belongs_to(&self, id: ClientId) {
        self.shared.progress.send_modify(|progress| progress.identity.id = Some(id));
    }

    /// How it stands now.
    #[must_use]
    pub fn view(&self) -> View {
        self.shared.expire();
        let (now, progress) = (self.shared.clock.now(), self.shared.progress.borrow());
        let state = progress.machine.state();
        let window = progress.window.as_ref().filter(|_| state.is_ready());
        let expires = progress.standing.as_ref().and_then(|standing| standing.expires);
        let seconds = |left: Duration| left.as_secs() + u64::from(left.subsec_nanos() > 0);
        View {
            provisioning_state: state,
            pairing_code: window.map(|window| window.code.to_string()),
            qr_code_data: window.map(|window| window.qr(&progress.identity, now.mono)),
            expiration_time: window.map_or(0, |window| seconds(window.remaining(now.mono))),
            error_message: progress
                .failure
                .filter(|_| state == State::Error)
                .map(|failure| failure.to_string()),
            is_provisioned: progress.machine.is_provisioned(),
            server_url: progress.standing.as_ref().map(|standing| standing.server_url.clone()),
            certificate_status: expires.map_or(Status::None, |expires| Status::at(expires, now.wall)),
            certificate_expires_at: expires.map(rfc3339),
        }
    }

    /// Waits until more than the countdown differs from a view. May be cancelled.
    pub async fn changed(&self, since: &View) -> View {
        let mut changes = self.shared.progress.subscribe();
        loop {
            let view = self.view();
            if (View { expiration_time: since.expiration_time, ..view.clone() }) != *since {
                return view;
            }
            // QR codes and certificates age without anything happening.
            let look_again = Duration::from_secs(if view.qr_code_data.is_some() { 1 } else { 3_600 });
            tokio::time::timeout(look_again, changes.changed()).await.ok();
        }
    }
}
