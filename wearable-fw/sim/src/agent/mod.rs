//! Runs the firmware's [`Device`](wearable_core::device::Device) on a host computer, with file-backed flash, a TCP
//! connection, recorded sensor signals and the commands in [`act`](crate::act).
//!
//! [`start`] returns a [`Device`] handle with a bounded event queue (see [`DeviceEvent::Missed`]), the latest
//! [`DeviceState`], a command channel and the task. The firmware core makes all connection, pairing and trust
//! decisions. Front ends only observe and send commands.

mod board;
mod clock;
mod publisher;
mod run;
mod state;
mod wake;

use std::{io, path::PathBuf, str::FromStr, time::Duration};

use host::{
    control::ControlSocket,
    datadir::{DataDir, DataDirError},
    exit::{Exit, ExitError},
};
use protocol::{
    credential::{ClientKind, Suite},
    id::{DeviceId, InvalidId, WearableName},
    pairing::code::PairingCode,
};
use provision::{
    device::{ActionError, Flags},
    seal::MachineKey,
};
use thiserror::Error;
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
};
use wearable_core::{device::BootError, mode::Mode};

pub use self::{
    board::{FlashSize, HARDWARE, install_first},
    state::{CommandRequest, DeviceEvent, DeviceState},
};
use crate::{
    act::SimCommand,
    identity::IdentityError,
    patient::Patient,
    radio::Radio,
    recording::{Recording, ReplayError},
    sampling::Wearer,
    scenario::Scenario,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{CommandRequest as Order, StopReason as Ended};
#[doc(hidden)]
pub use crate::transport::NetworkCondition as Condition;

/// The default gateway address: the wearable port on this machine.
pub const DEFAULT_GATEWAY: &str = "127.0.0.1:7301";
/// Delay before reconnecting after the gateway refuses the device.
pub const REFUSED_WAIT: Duration = Duration::from_secs(60);

const EVENT_QUEUE_CAPACITY: usize = 1_024;
const COMMAND_QUEUE_CAPACITY: usize = 16;

/// Simulation speed, as a multiple of real time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Speed(f64);

impl Speed {
    /// Real-time speed: one simulated second per second.
    pub const REAL: Self = Self(1.0);
    /// As fast as the gateway acknowledges, for tests. Sampling pauses after a few unacknowledged batches.
    pub const UNLIMITED: Self = Self(0.0);

    /// Creates a speed of 0.1 to 1000 times real time, or [`Self::UNLIMITED`] for 0.
    #[must_use]
    pub fn new(factor: f64) -> Option<Self> {
        (factor == 0.0 || (0.1..=1_000.0).contains(&factor)).then_some(Self(factor))
    }

    /// Returns the real time per simulated second, or `None` at unlimited speed.
    #[must_use]
    pub fn interval(self) -> Option<Duration> {
        (self.0 > 0.0).then(|| Duration::from_secs_f64(1.0 / self.0))
    }
}

impl FromStr for Speed {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.parse()
            .ok()
            .and_then(Self::new)
            .ok_or_else(|| format!("the speed {text:?} must be 0, or between 0.1 and 1000"))
    }
}

/// How a device pairs with its gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pairing {
    /// Use this code, issued by the gateway.
    Enter(PairingCode),
    /// The device generates and shows a code, which the user enters at the gateway.
    Show,
}

/// Start-up configuration of a simulated wearable.
#[derive(Debug, Clone)]
pub struct DeviceConfig {
    /// The device's display name.
    pub name: WearableName,
    /// `HOST:PORT` of the gateway's port for wearables.
    pub gateway: String,
    /// Whether the user specified `gateway`. If so, it overrides the provisioned address.
    pub is_gateway_chosen: bool,
    pub data_dir: PathBuf,
    /// Pair at start-up by simulating the button press, even if already paired.
    pub pairing: Option<Pairing>,
    /// Provisioning options: whether to show a QR code at start-up, the listen address and the code's lifetime.
    pub provision: Flags,
    /// Whether a user is present. If so, the device keeps running while unpaired and after a failed pairing.
    pub attended: bool,
    /// Whether to serve a control socket in the data directory.
    pub control: bool,
    /// A recording that replaces the bundled ECG or PPG recording.
    pub recording: Option<Recording>,
    /// The scenario to simulate.
    pub scenario: Scenario,
    /// The simulated patient's random seed, overriding the scenario's.
    pub seed: Option<u64>,
    /// Warm-up seconds to simulate at the start of a scenario, so that signal processing has settled. Their samples are
    /// not sent.
    pub worn: u32,
    pub speed: Speed,
    /// Stop once this many samples have been taken and acknowledged.
    pub samples: Option<u64>,
    /// The cipher suites to offer, in order of preference.
    pub suites: Vec<Suite>,
    /// The Wi-Fi radio control program, or `None` for a simulated radio.
    pub radio: Option<PathBuf>,
    /// The size of the simulated flash.
    pub flash: FlashSize,
    /// Delay before reconnecting after the gateway refuses the device.
    pub refused_wait: Duration,
}

impl DeviceConfig {
    /// Returns the default configuration, which does not start pairing.
    #[must_use]
    pub fn new(name: WearableName, gateway: String, data_dir: PathBuf) -> Self {
        Self {
            name,
            gateway,
            data_dir,
            is_gateway_chosen: true,
            pairing: None,
            provision: Flags::default(),
            attended: false,
            control: false,
            recording: None,
            scenario: Scenario::default(),
            seed: None,
            worn: 0,
            speed: Speed::REAL,
            samples: None,
            suites: ClientKind::Wearable.suites().to_vec(),
            radio: None,
            flash: FlashSize::default(),
            refused_wait: REFUSED_WAIT,
        }
    }
}

/// Why a device stopped normally.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopReason {
    /// The user stopped the device.
    Stopped,
    /// All requested samples have been acknowledged.
    Delivered,
}

/// An error that stops the device. Stored samples are preserved, except after a factory reset.
#[derive(Debug, Error)]
pub enum DeviceError {
    /// The data directory cannot be used.
    #[error(transparent)]
    Folder(#[from] DataDirError),
    /// The device's identity cannot be read or stored.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The flash file cannot be accessed.
    #[error("cannot use the flash file")]
    Flash(#[source] io::Error),
    /// The built-in hardware ID is invalid, which is a bug.
    #[error("invalid hardware id: {0}")]
    Hardware(InvalidId),
    /// The firmware cannot start from the flash contents.
    #[error(transparent)]
    Boot(#[from] BootError),
    /// Neither firmware slot holds a valid signed image.
    #[error(
        "this wearable's flash has no firmware image signed by its manufacturer; create a new device with wearable factory"
    )]
    NoImage,
    /// The control socket cannot be opened.
    #[error(transparent)]
    Control(ExitError),
    /// The recording cannot be replayed.
    #[error(transparent)]
    Replay(#[from] ReplayError),
    /// The device is unpaired, and no user is present to start pairing.
    #[error(
        "this wearable is not paired yet; ask the clinic for a code and start with --pair CODE, or start with --show-code and enter the code at the gateway, or with --provision for a QR code"
    )]
    Unpaired,
    /// The gateway revoked this device in an authenticated session.
    #[error(
        "the gateway has revoked this wearable; ask the clinic for a code and start with --pair CODE, --show-code or --provision. The samples taken so far are kept."
    )]
    Revoked,
    /// Pairing was refused.
    #[error("pairing failed: {0}")]
    PairingRefused(String),
    /// Pairing timed out after ten minutes, or a wrong code was tried three times.
    #[error(
        "pairing did not complete: a code is valid for ten minutes and three tries; start again with a new code"
    )]
    PairingOver,
    /// Provisioning could not be started.
    #[error(transparent)]
    Provision(#[from] ActionError),
    /// Provisioning failed and cannot be retried with the same code.
    #[error("{0} For a new code, start again with --provision.")]
    NotProvisioned(String),
    /// The device was factory-reset, and no user is present to set it up again.
    #[error(
        "this wearable was reset: keys, configuration and samples are erased; to use it again, start with --provision"
    )]
    Erased,
}

impl DeviceError {
    /// Returns the exit status for this error.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            Self::Folder(error) => error.exit(),
            Self::Control(stop) => ExitError::exit_of(stop),
            Self::Identity(_)
            | Self::Boot(_)
            | Self::NoImage
            | Self::Unpaired
            | Self::Revoked
            | Self::Erased => Exit::Configuration,
            Self::Replay(_) => Exit::Usage,
            Self::Provision(_) => Exit::Unavailable,
            Self::Flash(_)
            | Self::Hardware(_)
            | Self::PairingRefused(_)
            | Self::PairingOver
            | Self::NotProvisioned(_) => Exit::Failed,
        }
    }
}

#[derive(Debug)]
pub struct Device {
    pub id: DeviceId,
    /// Whether the device was created during this start-up.
    pub is_new: bool,
    /// The device's events, in order. If the queue is full, new events are dropped and counted.
    pub events: mpsc::Receiver<DeviceEvent>,
    /// The device's latest state.
    pub state: watch::Receiver<DeviceState>,
    /// Sends commands to the device, which stops when all senders are dropped.
    pub orders: mpsc::Sender<CommandRequest>,
    /// The task that runs the device.
    pub task: JoinHandle<Result<StopReason, DeviceError>>,
}

impl Device {
    /// Sends a command without waiting for its result. Does nothing if the device has stopped.
    pub async fn order(&self, act: SimCommand) {
        self.orders.send(act.into()).await.ok();
    }
}

/// Opens the device's data directory and spawns the device on the current runtime.
///
/// # Errors
/// [`DeviceError`] if the directory or recording is unusable, or an unattended device is unpaired.
pub fn start(config: DeviceConfig) -> Result<Device, DeviceError> {
    if config.provision.provision {
        MachineKey::own().map_err(IdentityError::from)?;
    }
    let patient = Patient::new(config.recording, config.scenario, config.seed)?.worn_for(config.worn);
    let wearer = Wearer::new(patient)?;
    let dir = DataDir::open(&config.data_dir)?;
    let is_new = dir.is_new();
    let (clock, name, speed) = (clock::BoardClock::start(), config.name.clone(), config.speed);
    let made = board::BoardSettings {
        name: config.name,
        size: config.flash,
        suites: config.suites,
        refused_wait: config.refused_wait,
    };
    let board = board::Board::open(dir, made)?;
    let (device, report) = board.boot(run::SWITCH, clock.now())?;
    let pairs = config.pairing.is_some() || config.provision.provision;
    if report.mode == Mode::Unprovisioned && !pairs && !config.attended {
        return Err(DeviceError::Unpaired);
    }
    let socket = config.control.then(|| ControlSocket::bind(&config.data_dir)).transpose();
    let socket = socket.map_err(DeviceError::Control)?;
    let (events, receiver) = mpsc::channel(EVENT_QUEUE_CAPACITY);
    let (orders, taken) = mpsc::channel(COMMAND_QUEUE_CAPACITY);
    let id = device.id();
    let scenario = wearer.patient().scenario().name.clone();
    let (publisher, state) = watch::channel(DeviceState::new(name, id, report.mode, scenario, speed));
    let wires = publisher::EventPublisher::new(events, publisher);
    let counter = wires.control_handler(orders.downgrade(), state.clone());
    let settings = run::Settings {
        gateway: config.gateway,
        radio: Radio::start(&config.data_dir, config.radio, device.network(), wires.radio_callback()),
        is_gateway_chosen: config.is_gateway_chosen,
        provision: config.provision,
        speed,
        samples: config.samples,
        pairing: config.pairing,
        attended: config.attended,
    };
    let runner = run::Runner::new(settings, board, device, wearer, wires, clock);
    let task = tokio::spawn(Box::pin(async move {
        let serving = async {
            match socket {
                Some(socket) => socket.serve(counter).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            ended = runner.run(report, taken) => ended,
            () = serving => Ok(StopReason::Stopped),
        }
    }));
    Ok(Device { id, is_new, events: receiver, state, orders, task })
}
