//! The device side of provisioning. On request it shows a pairing code, waits for the gateway to connect, and passes a
//! verified [`Push`] to the device's program. The program stores the new configuration alongside the old one, tests it
//! by logging in, and reports the result. Normal operation continues until then.

mod incoming;
mod window;

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use crypto::identity::SigningKey;
use host::{Clock, command_line::parse_duration, discovery, entropy::system_rng};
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
    state::{Input, InvalidTransition, State, StateMachine},
    view::View,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::ActiveConfiguration as Standing;

/// Default validity period of a pairing code.
pub const CODE_LIFETIME: Duration = Duration::from_secs(600);

/// Command-line options for provisioning a device.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub struct Flags {
    /// Show a QR code and a pairing code for a technician to scan or type at the gateway
    #[arg(long)]
    pub provision: bool,

    /// Address to listen on for the gateway during provisioning [default: a free port on all interfaces]
    #[arg(long, value_name = "IP:PORT", env = "VITALWARD_PROVISION_LISTEN")]
    pub provision_listen: Option<SocketAddr>,

    /// How long the pairing code is valid [default: 10m]
    #[arg(long, value_name = "TIME", value_parser = parse_lifetime)]
    pub code_lifetime: Option<Duration>,
}

/// Parses a pairing code's validity period, such as `10m`.
///
/// # Errors
/// Fails unless the text is a duration from one second to 24 hours.
pub fn parse_lifetime(text: &str) -> Result<Duration, String> {
    let lifetime = parse_duration(text)?;
    let is_sensible = (1..=86_400).contains(&lifetime.as_secs());
    if is_sensible { Ok(lifetime) } else { Err("the pairing code lifetime must be 1s to 24h".into()) }
}

/// A provisioning action that the device's user can request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Show the provisioning status and the current pairing code, if any
    Show,
    /// Show a pairing code; the current configuration stays in use until the new one works
    Start,
    /// Show a new pairing code and invalidate the previous one
    Regenerate,
    /// Cancel provisioning and keep the current configuration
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

/// Why an [`Action`] failed.
#[derive(Debug, Error)]
pub enum ActionError {
    /// The action is not allowed in the current state.
    #[error(transparent)]
    NotNow(#[from] InvalidTransition),
    /// The listening socket could not be opened.
    #[error("cannot listen on {0}: {1}; choose another address with --provision-listen")]
    Listen(SocketAddr, io::Error),
}

/// A summary of the device's active configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActiveConfiguration {
    /// The gateway URL that the device connects to.
    pub server_url: String,
    /// When the device's certificate expires, or `None` if it was paired without one.
    pub expires: Option<UnixMillis>,
    /// The configuration's timestamp, or 0 if the device was paired without a configuration.
    pub timestamp: UnixMillis,
}

impl From<&Configuration> for ActiveConfiguration {
    fn from(configuration: &Configuration) -> Self {
        Self {
            server_url: configuration.server_url.clone(),
            expires: configuration.certificate().ok().map(|certificate| certificate.expires),
            timestamp: configuration.timestamp,
        }
    }
}

/// A verified configuration from the gateway. Store it atomically alongside the old one, try to log in with it up to
/// [`crate::ATTEMPTS`] times, then call [`Provisioner::passed`] or [`Provisioner::failed`].
#[derive(Debug)]
pub struct Push {
    /// The identities of the device and its gateway, established by pairing.
    pub granted: Granted,
    /// The gateway's address and the certificates.
    pub configuration: Configuration,
    /// The certificate's private key, which a wearable also uses as its login key.
    pub key: SigningKey,
}

/// Handle to a device's provisioning. Clones share state, and dropping the last one closes the pairing window.
#[derive(Debug, Clone)]
pub struct Provisioner {
    shared: Arc<Shared>,
    flags: Flags,
    listening: Arc<Mutex<JoinSet<()>>>,
}

#[derive(Debug)]
struct Shared {
    /// If set, only this doctor's gateway may provision the device.
    doctor: Option<DoctorId>,
    clock: Clock,
    pushes: mpsc::Sender<Push>,
    progress: watch::Sender<Progress>,
}

#[derive(Debug)]
struct Progress {
    identity: Identity,
    machine: StateMachine,
    window: Option<Window>,
    failure: Option<Failure>,
    standing: Option<ActiveConfiguration>,
}

impl Progress {
    fn fail(&mut self, failure: Failure) {
        if self.machine.take(Input::Fail).is_ok() {
            self.failure = Some(failure);
        }
    }
}

impl Shared {
    /// Applies `change` to the provisioning state and notifies watchers on success. On error, `change` must leave the
    /// state unmodified.
    fn change<E>(&self, change: impl FnOnce(&mut Progress) -> Result<(), E>) -> Result<(), E> {
        let mut outcome = Ok(());
        self.progress.send_if_modified(|progress| {
            outcome = change(progress);
            outcome.is_ok()
        });
        outcome
    }

    /// Closes an expired pairing window, unless an exchange with a gateway is in progress.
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
    /// Creates an idle provisioner, which shows no code and opens no port until [`Action::Start`]. An identity without
    /// a wearable ID denotes a patient's computer.
    #[must_use]
    pub fn new(
        identity: Identity,
        doctor: Option<DoctorId>,
        standing: Option<ActiveConfiguration>,
        flags: Flags,
        clock: Clock,
    ) -> (Self, mpsc::Receiver<Push>) {
        let (pushes, pushed) = mpsc::channel(1);
        let machine = StateMachine::at_rest(standing.is_some());
        let progress =
            watch::Sender::new(Progress { identity, machine, window: None, failure: None, standing });
        let shared = Arc::new(Shared { doctor, clock, pushes, progress });
        (Self { shared, flags, listening: Arc::default() }, pushed)
    }

    /// Performs a user's provisioning action and returns the new status.
    ///
    /// # Errors
    /// [`ActionError`].
    pub async fn act(&self, action: Action) -> Result<View, ActionError> {
        let Some(input) = action.input() else { return Ok(self.view()) };
        self.shared.change(|progress| {
            // Validate the transition on a copy. The real state stays idle until the port is open.
            { progress.machine }.take(input)?;
            progress.machine = StateMachine::at_rest(progress.machine.is_provisioned());
            progress.window = None;
            Ok::<_, InvalidTransition>(())
        })?;
        // Stop the old listener first, because the new one may bind the same port.
        self.replace_listener(JoinSet::new()).shutdown().await;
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
        let (address, lifetime) = (
            discovery::reached_at(listen).unwrap_or(alone),
            self.flags.code_lifetime.unwrap_or(CODE_LIFETIME),
        );
        let window = Window::open(address, lifetime, self.shared.clock.now(), &mut system_rng());
        let code = window.code;
        self.shared.change(|progress| {
            progress.machine.take(Input::Start).map(|()| progress.window = Some(window))
        })?;
        let mut listening = JoinSet::new();
        listening.spawn(incoming::listen(Arc::clone(&self.shared), listener, listen, code));
        self.replace_listener(listening);
        Ok(())
    }

    fn replace_listener(&self, task: JoinSet<()>) -> JoinSet<()> {
        std::mem::replace(&mut self.listening.lock().unwrap_or_else(PoisonError::into_inner), task)
    }

    /// Aborts provisioning from any state without notifying the gateway. Used after a power loss or when the device is
    /// paired by another method.
    pub fn close(&self) {
        self.shared.progress.send_modify(|progress| {
            progress.machine = StateMachine::at_rest(progress.machine.is_provisioned());
            progress.window = None;
        });
    }

    /// Whether the pairing window is open. It stays open in [`State::Error`] until the code expires or runs out of
    /// attempts.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.shared.progress.borrow().window.is_some()
    }

    /// Resumes validation of a stored configuration after a power cut or a failed connection test.
    pub fn resume(&self) {
        self.shared.progress.send_modify(|progress| {
            progress.machine = StateMachine::validating(progress.machine.is_provisioned());
            progress.window = None;
        });
    }

    /// Records a successful login with the new configuration, which replaces the old one. Invalidates the pairing code.
    pub fn passed(&self, configuration: &Configuration) {
        self.shared.progress.send_modify(|progress| {
            progress.machine = StateMachine::at_rest(true);
            progress.identity.id = Some(configuration.device_id.clone());
            (progress.window, progress.standing) = (None, Some(configuration.into()));
        });
    }

    /// Records that the new configuration could not be stored or failed to log in. The gateway may retry while the
    /// pairing code is valid.
    pub fn failed(&self, failure: Failure) {
        self.shared.progress.send_modify(|progress| progress.fail(failure));
    }

    /// Updates the active configuration after a change outside provisioning, such as pairing by invitation or
    /// certificate renewal. `None` means revoked or erased. Provisioning in progress continues.
    pub fn stand(&self, standing: Option<ActiveConfiguration>) {
        self.shared.progress.send_modify(|progress| {
            progress.machine = progress.machine.with(standing.is_some());
            progress.standing = standing;
        });
    }

    /// Sets the patient ID of a patient's computer. The QR code then includes it, and configurations for other patients
    /// are rejected.
    pub fn belongs_to(&self, id: ClientId) {
        self.shared.progress.send_modify(|progress| progress.identity.id = Some(id));
    }

    /// Returns the current provisioning status.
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

    /// Waits until the status differs from `since`, ignoring the countdown. Cancel-safe.
    pub async fn changed(&self, since: &View) -> View {
        let mut changes = self.shared.progress.subscribe();
        loop {
            let view = self.view();
            if (View { expiration_time: since.expiration_time, ..view.clone() }) != *since {
                return view;
            }
            // Poll as well, because QR codes rotate and certificates expire without a change notification.
            let look_again = Duration::from_secs(if view.qr_code_data.is_some() { 1 } else { 3_600 });
            tokio::time::timeout(look_again, changes.changed()).await.ok();
        }
    }
}
