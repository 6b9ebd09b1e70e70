//! A simulated device's events, state and commands.

use protocol::{
    cadence::Settings,
    id::{DeviceId, DoctorId, Seq, WearableName},
    pairing::code::PairingCode,
    vitals::Quantity,
};
use provision::view::View;
use tokio::sync::oneshot;
use wearable_core::{
    device::{BootReport, Event},
    mode::{Mode, Switch},
};

use super::Speed;
use crate::{
    act::{Name, SimCommand},
    chips::Faults,
    recording::Contact,
    sampling::Step,
    transport::NetworkCondition,
};

/// An event from a simulated device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeviceEvent {
    /// An event from the firmware core.
    Device(Event),
    /// The device rebooted. Includes the reason and the boot report.
    Booted { why: &'static str, report: BootReport },
    /// The report from the initial boot.
    Found(BootReport),
    /// The Wi-Fi status changed.
    Hotspot(provision::hotspot::View),
    /// A sample was stored, with this sequence number and these values.
    Taken(Seq, Vec<Quantity>),
    /// A sample was lost because it could not be stored.
    NotStored(String),
    /// The provisioning status, sent at start-up and whenever anything but the countdown changes.
    Provisioning(Box<View>),
    /// A simulator command was executed.
    Did(SimCommand),
    /// This many events were dropped because the queue was full.
    Missed(u64),
}

/// Number of ECG samples to display, a little more than one heartbeat.
pub(crate) const TRACE: usize = 400;

/// A snapshot of a simulated device's state.
#[derive(Debug, Clone, PartialEq)]
pub struct DeviceState {
    /// The device's display name.
    pub name: WearableName,
    pub id: DeviceId,
    pub mode: Mode,
    /// The doctor ID of the paired gateway.
    pub doctor: Option<DoctorId>,
    /// The code to enter at the gateway while the pairing window is open.
    pub code: Option<PairingCode>,
    /// The provisioning status, or `None` until the device has started.
    pub provisioning: Option<View>,
    /// Why the latest connection attempt was refused, if it was. The reason is unauthenticated.
    pub refusal: Option<String>,
    /// Why the last session or connection attempt ended, while the device is disconnected.
    pub lost_because: Option<String>,
    /// The slide switch's position.
    pub switch: Switch,
    /// Whether the button is down.
    pub pressed: bool,
    /// The sampling and upload intervals.
    pub settings: Settings,
    /// The simulated network conditions.
    pub condition: NetworkCondition,
    /// The simulated patient's heartbeat, movement and sensor contact.
    pub contact: Contact,
    /// The injected sensor faults.
    pub faults: Faults,
    /// The name of the running scenario.
    pub scenario: Name,
    /// The simulation speed.
    pub speed: Speed,
    /// The measurements of the latest simulated second.
    pub step: Option<Step>,
    /// The latest ECG samples in microvolts, at most 400.
    pub trace: Vec<i32>,
    /// Sequence number of the latest sample.
    pub taken: Seq,
    /// Number of samples that the gateway has not acknowledged.
    pub waiting: u64,
    /// The gateway has acknowledged all samples up to this sequence number.
    pub acknowledged: Seq,
    /// Total number of samples that were dropped or could not be stored.
    pub lost: u64,
    /// Simulated battery charge in percent.
    pub battery: u8,
}

impl DeviceState {
    pub(crate) fn new(name: WearableName, id: DeviceId, mode: Mode, scenario: Name, speed: Speed) -> Self {
        Self {
            name,
            id,
            mode,
            doctor: None,
            code: None,
            provisioning: None,
            refusal: None,
            lost_because: None,
            switch: Switch::Working,
            pressed: false,
            settings: Settings::LIVE,
            condition: NetworkCondition::GOOD,
            contact: Contact::GOOD,
            faults: Faults::default(),
            scenario,
            speed,
            step: None,
            trace: Vec::new(),
            taken: Seq(0),
            waiting: 0,
            acknowledged: Seq(0),
            lost: 0,
            battery: 100,
        }
    }

    /// Records one second of measurements and extends the ECG trace.
    pub(crate) fn push_step(&mut self, step: Step) {
        self.trace.extend(&step.sensed.ecg);
        self.trace.drain(..self.trace.len().saturating_sub(TRACE));
        self.step = Some(step);
    }
}

/// A command for a device, with an optional reply channel.
#[derive(Debug)]
pub struct CommandRequest {
    pub act: SimCommand,
    /// Receives the result when the command completes.
    pub done: Option<oneshot::Sender<Result<(), String>>>,
}

impl From<SimCommand> for CommandRequest {
    fn from(act: SimCommand) -> Self {
        Self { act, done: None }
    }
}
