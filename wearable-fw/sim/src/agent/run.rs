//! The device's event loop. It feeds inputs to the firmware core, performs the core's I/O, advances time and executes
//! simulator commands. Protocol decisions stay in the core.

mod provisioning;

use std::time::Duration;

use protocol::{status::Battery, time::Monotonic, waveform::Signal};
use provision::device::Flags;
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::sleep,
};
use wearable_core::{
    device::{BootReport, Event, HOLD, LinkWish, RecordError},
    mode::{Link, Mode, Switch},
    sensing::quantities,
};

use self::provisioning::Provisioning;
use super::{
    CommandRequest, DeviceError, DeviceEvent, Pairing, Speed, StopReason,
    board::{Board, Wearable},
    clock::BoardClock,
    publisher::EventPublisher,
    wake::{Sampling, Wake},
};
use crate::{
    act::{Board as Trouble, NetworkFault, SimCommand, UserInput},
    radio::Radio,
    sampling::{Step, Wearer},
    scenario::Scenario,
    transport::{GatewayTransport, TransportEvent},
};

/// At unlimited speed, sampling pauses when this many samples are unacknowledged.
const UNLIMITED_WAITING: u64 = 256;
/// Delay after a storage failure at unlimited speed.
const STORAGE_WAIT: Duration = Duration::from_secs(2);
/// Simulated seconds in which the battery drains by one percent.
const SECONDS_PER_PERCENT: u64 = 600;
/// The slide switch's initial position.
pub(super) const SWITCH: Switch = Switch::Working;
/// Simulated time per step.
const STEP_MS: u32 = 1_000;

pub(super) struct Settings {
    pub(super) gateway: String,
    pub(super) radio: Radio,
    pub(super) is_gateway_chosen: bool,
    pub(super) provision: Flags,
    pub(super) speed: Speed,
    pub(super) samples: Option<u64>,
    pub(super) pairing: Option<Pairing>,
    pub(super) attended: bool,
}

type ReplySender = Option<oneshot::Sender<Result<(), String>>>;

/// A button press in progress.
struct Pressed {
    until: Monotonic,
    done: ReplySender,
}

pub(super) struct Runner {
    settings: Settings,
    board: Board,
    device: Wearable,
    cable: GatewayTransport,
    provisioning: Provisioning,
    /// The error to exit with once pending messages have been sent.
    over: Option<DeviceError>,
    farewells: JoinSet<()>,
    wearer: Wearer,
    wires: EventPublisher,
    clock: BoardClock,
    switch: Switch,
    pressed: Option<Pressed>,
    lost_because: Option<String>,
    /// Simulated time since the last sample.
    unsampled_ms: u32,
    /// Simulated time since start-up.
    seconds: u64,
    taken: u64,
    not_stored: u64,
    battery: u8,
}

impl Runner {
    pub(super) fn new(
        settings: Settings,
        board: Board,
        device: Wearable,
        wearer: Wearer,
        wires: EventPublisher,
        clock: BoardClock,
    ) -> Self {
        let name = wires.state.borrow().name.clone();
        Self {
            provisioning: Provisioning::new(device.id(), name, settings.provision),
            over: None,
            cable: GatewayTransport::new(settings.gateway.clone()),
            settings,
            board,
            device,
            farewells: JoinSet::new(),
            wearer,
            wires,
            clock,
            switch: SWITCH,
            pressed: None,
            lost_because: None,
            unsampled_ms: 0,
            seconds: 0,
            taken: 0,
            not_stored: 0,
            battery: 100,
        }
    }

    pub(super) async fn run(
        mut self,
        report: BootReport,
        mut orders: mpsc::Receiver<CommandRequest>,
    ) -> Result<StopReason, DeviceError> {
        self.wires.emit(DeviceEvent::Found(report));
        self.set_battery(100);
        self.begin_provisioning();
        self.press_to_pair();
        let mut sampling = Sampling::at(self.settings.speed);
        loop {
            self.drain_core()?;
            self.provision().await?;
            self.publish();
            if let Some(error) = self.over.take().or_else(|| self.fatal_provisioning_error()) {
                self.settings.radio.hotspot.stop().await;
                self.farewells.join_all().await;
                return Err(error);
            }
            if std::mem::take(&mut self.provisioning.owes_sample) {
                sampling = Sampling::at(self.settings.speed);
            }
            if self.is_delivered() {
                return self.end(StopReason::Delivered).await;
            }
            let due = self.due().map(|due| self.clock.until(due));
            let sample = self.may_sample().then_some(&mut sampling);
            // Handle the wake-up outside `select!`, so that handlers are never cancelled.
            let wake = Wake::next(&mut orders, &mut self.cable, due, sample, self.provisioning.next()).await;
            match wake {
                Wake::Order(None | Some(CommandRequest { act: SimCommand::Stop, .. })) => {
                    return self.end(StopReason::Stopped).await;
                }
                Wake::Order(Some(CommandRequest { act, done })) => self.execute(act, done)?,
                Wake::Network(arrival) => self.handle_network_event(arrival),
                Wake::Provisioning(Some(push)) => self.adopt(*push),
                Wake::Provisioning(None) => {}
                Wake::TimeOut => self.time_out()?,
                Wake::SampleDue => {
                    if !self.sample()? && matches!(sampling, Sampling::Unlimited) {
                        // At unlimited speed there is no sample timer, so sleep to avoid a busy loop.
                        sleep(STORAGE_WAIT).await;
                    }
                }
            }
        }
    }

    /// Starts the pairing requested at start-up by simulating a button hold.
    fn press_to_pair(&mut self) {
        let Some(pairing) = self.settings.pairing else { return };
        self.device.slide(Switch::Configuration, self.clock.now());
        self.device.button(true, self.clock.now());
        self.clock.jump(HOLD);
        self.device.button(false, self.clock.now());
        self.device.slide(self.switch, self.clock.now());
        if let Pairing::Enter(code) = pairing {
            self.device.enter_code(code, self.clock.now());
        }
    }

    fn is_delivered(&self) -> bool {
        self.settings.samples.is_some_and(|samples| self.taken >= samples)
            && self.device.uplink().waiting() == 0
    }

    fn may_sample(&self) -> bool {
        let wanted = self.settings.samples.is_none_or(|samples| self.taken < samples);
        // At unlimited speed, sample only while the device is paired and the gateway keeps up.
        let is_timed = self.settings.speed.interval().is_some();
        wanted
            && (is_timed
                || self.device.gateway().is_some() && self.device.uplink().waiting() < UNLIMITED_WAITING)
    }

    fn due(&self) -> Option<Monotonic> {
        let released = self.pressed.as_ref().map(|pressed| pressed.until);
        self.device.poll_timeout().into_iter().chain(released).chain(self.provisioning_due()).min()
    }

    async fn end(mut self, ended: StopReason) -> Result<StopReason, DeviceError> {
        self.device.shut_down(self.clock.now());
        self.drain_core()?;
        self.publish();
        self.settings.radio.hotspot.stop().await;
        self.farewells.join_all().await;
        Ok(ended)
    }

    // Handling of the firmware core's output.

    /// Processes the firmware core's events, commands and I/O requests until none remain.
    fn drain_core(&mut self) -> Result<(), DeviceError> {
        loop {
            if self.board.fault_injector().is_off() {
                self.reboot("power cut")?;
            }
            if let Some(event) = self.device.poll_event() {
                self.handle_event(event)?;
                continue;
            }
            if let Some(order) = self.device.poll_order() {
                self.handle_gateway_command(&order);
                continue;
            }
            match self.device.poll_link(self.clock.now()) {
                LinkWish::Dial => self.dial(),
                LinkWish::HangUp => {
                    self.send();
                    self.farewells.spawn(self.cable.hang_up());
                }
                LinkWish::Nothing => break,
            }
        }
        self.send();
        while self.farewells.try_join_next().is_some() {}
        Ok(())
    }

    fn send(&mut self) {
        while let Some(bytes) = self.device.poll_transmit() {
            self.cable.send(bytes);
        }
    }

    fn handle_event(&mut self, event: Event) -> Result<(), DeviceError> {
        self.settings.radio.handle_event(&event, self.device.network());
        self.update_provisioning(&event);
        self.over = self.over.take().or_else(|| self.fatal_error_for(&event));
        match &event {
            Event::Session { .. } => {
                self.lost_because = None;
                self.board.save_gateway(self.cable.confirm_peer());
            }
            Event::Disconnected(why) => self.lost_because = Some(why.clone()),
            Event::ResetDone if self.over.is_some() => self.over = Some(DeviceError::Erased),
            Event::Restart => {
                self.wires.emit(DeviceEvent::Device(event));
                self.device.shut_down(self.clock.now());
                self.send();
                return self.reboot("update");
            }
            _ => {}
        }
        if matches!(event, Event::Bound { .. }) {
            self.settings.pairing = None;
        }
        self.wires.emit(DeviceEvent::Device(event));
        Ok(())
    }

    /// Returns an error if this event leaves an unattended device unable to continue.
    fn fatal_error_for(&self, event: &Event) -> Option<DeviceError> {
        if self.settings.attended || self.provisioning.is_open() {
            return None;
        }
        match (event, self.settings.pairing) {
            (Event::Mode { from: Mode::Working(Link::Online), to: Mode::Unprovisioned }, _) => {
                Some(DeviceError::Revoked)
            }
            (Event::Refused(why), Some(Pairing::Enter(_))) if self.device.code().is_some() => {
                Some(DeviceError::PairingRefused(why.clone()))
            }
            (Event::Mode { from: Mode::PairingOpen | Mode::Validating, to }, Some(_))
                if !matches!(to, Mode::Validating | Mode::Working(Link::Online) | Mode::PairingOpen) =>
            {
                Some(DeviceError::PairingOver)
            }
            _ => None,
        }
    }

    fn handle_network_event(&mut self, arrival: TransportEvent) {
        let now = self.clock.now();
        match arrival {
            TransportEvent::Connected => self.device.handle_connected(now),
            TransportEvent::Bytes(bytes) => self.device.handle_bytes(&bytes, now),
            TransportEvent::Closed(why) => {
                self.device.handle_closed(now);
                self.lost_because = Some(why);
            }
        }
    }

    fn time_out(&mut self) -> Result<(), DeviceError> {
        let now = self.clock.now();
        if let Some(Pressed { done, .. }) = self.pressed.take_if(|pressed| now >= pressed.until) {
            self.device.button(false, now);
            self.drain_core()?;
            self.publish();
            send_reply(done, Ok(()));
        }
        self.device.handle_timeout(now);
        Ok(())
    }

    /// Power-cycles the device, which clears RAM and preserves flash.
    fn reboot(&mut self, why: &'static str) -> Result<(), DeviceError> {
        self.cable.cut();
        if let Some(Pressed { done, .. }) = self.pressed.take() {
            send_reply(done, Err(format!("the device restarted ({why}) while its button was held")));
        }
        self.lost_because = None;
        let (device, report) = self.board.boot(self.switch, self.clock.now())?;
        self.device = device;
        self.settings.radio.hotspot.close();
        self.settings.radio.set_granted(self.device.network());
        self.reset_provisioning();
        self.wearer.restart()?;
        self.set_battery(self.battery);
        self.wires.emit(DeviceEvent::Booted { why, report });
        Ok(())
    }

    // Sampling.

    /// Simulates one second, and records a sample if one is due. Returns false if the sample could not be stored.
    fn sample(&mut self) -> Result<bool, DeviceError> {
        let (acts, step) = self.wearer.next_second();
        for act in acts {
            self.execute(act, None)?;
        }
        self.device.push_ecg(&step.sensed.ecg, self.clock.now());
        self.unsampled_ms += STEP_MS;
        let is_due = self.unsampled_ms >= self.device.settings().cadence().sample_ms
            || self.device.is_urgent(&quantities(&step.sensed.second), self.clock.now());
        if is_due {
            self.unsampled_ms = 0;
        }
        let stored = !is_due || self.record(&step);
        let now = self.clock.now();
        let sensed = &step.sensed;
        let signals = [
            (Signal::ECG, &sensed.ecg),
            (Signal::PPG_INFRARED, &sensed.infrared),
            (Signal::PPG_RED, &sensed.red),
        ];
        for (signal, samples) in signals {
            if self.device.is_wanted(signal) {
                // Flush first. A waveform chunk is sent only when the send queue is empty, so the second signal would
                // otherwise be delayed or lost.
                self.drain_core()?;
            }
            self.device.waveform(signal, samples, true, now);
        }
        self.wires.state.send_modify(|state| state.push_step(step));
        self.seconds += 1;
        // The simulated battery drains over 16 hours and stops at 5 %.
        if self.seconds.is_multiple_of(SECONDS_PER_PERCENT) && self.battery > 5 {
            self.set_battery(self.battery - 1);
        }
        Ok(stored)
    }

    fn record(&mut self, step: &Step) -> bool {
        let measured = quantities(&step.sensed.second);
        match self.device.record(measured.clone(), true, self.clock.now()) {
            Ok(_) => {
                self.taken += 1;
                self.wires.emit(DeviceEvent::Taken(self.device.uplink().taken(), measured));
            }
            // Samples taken before pairing have no patient and are discarded. A power cut is reported by the next
            // boot.
            Err(RecordError::NotBound) => {}
            Err(_) if self.board.fault_injector().is_off() => {}
            Err(error) => {
                tracing::error!(%error, "a sample was not stored");
                self.not_stored += 1;
                self.wires.emit(DeviceEvent::NotStored(error_chain(&error)));
                return false;
            }
        }
        true
    }

    fn set_battery(&mut self, percent: u8) {
        self.battery = percent;
        self.device.set_battery(Some(Battery { percent, charging: Some(false) }), self.clock.now());
    }

    // Execution of simulator commands.

    fn execute(&mut self, act: SimCommand, done: ReplySender) -> Result<(), DeviceError> {
        if let SimCommand::Provision(action) = act {
            self.provisioning.asked.push_back((action, done));
            return Ok(());
        }
        if let SimCommand::Person(UserInput::Press(millis)) = act {
            let now = self.clock.now();
            if let Some(pressed) = &self.pressed {
                let left = self.clock.until(pressed.until).as_secs_f32();
                send_reply(
                    done,
                    Err(format!("the button is already held; it will be released in {left:.1} s")),
                );
                return Ok(());
            }
            self.device.button(true, now);
            self.pressed = Some(Pressed { until: now + Duration::from_millis(millis.into()), done });
            self.wires.emit(DeviceEvent::Did(act));
            return Ok(());
        }
        let outcome = self.act(&act)?;
        self.drain_core()?;
        self.publish();
        if outcome.is_ok() {
            self.wires.emit(DeviceEvent::Did(act));
        }
        send_reply(done, outcome);
        Ok(())
    }

    /// Applies a command. The outer error stops the device, and the inner one is reported to the user.
    fn act(&mut self, act: &SimCommand) -> Result<Result<(), String>, DeviceError> {
        let now = self.clock.now();
        match act {
            SimCommand::Body(body) => self.wearer.act(*body),
            SimCommand::Nack { sensor, on } => self.wearer.faults().nack(*sensor, *on),
            SimCommand::Bus { stuck } => self.wearer.faults().stuck = *stuck,
            SimCommand::Reads { late } => self.wearer.faults().late = *late,
            SimCommand::Scenario(name) => match Scenario::named(name) {
                Ok(scenario) => self.wearer.set_scenario(scenario)?,
                Err(error) => return Ok(Err(error.to_string())),
            },
            SimCommand::Person(UserInput::Press(_)) | SimCommand::Provision(_) | SimCommand::Stop => {}
            SimCommand::Person(UserInput::Twice) => {
                [true, false, true, false].into_iter().for_each(|down| self.device.button(down, now));
            }
            SimCommand::Person(UserInput::Slide { configuration }) => {
                self.switch = if *configuration { Switch::Configuration } else { Switch::Working };
                self.device.slide(self.switch, now);
            }
            SimCommand::Person(UserInput::Code(code)) => self.device.enter_code(*code, now),
            SimCommand::Person(UserInput::Confirm) => self.device.confirm(now),
            SimCommand::Wire(wire) => {
                self.cable.act(*wire);
                if *wire == NetworkFault::Network(true) && self.device.gateway().is_some() {
                    self.device.retry(now);
                }
            }
            SimCommand::Board(Trouble::Flip(bit)) => {
                if let Err(error) = self.board.flip(*bit) {
                    return Ok(Err(format!("no bit was flipped: {error}")));
                }
            }
            SimCommand::Board(Trouble::PowerCut(write)) => self.board.fault_injector().cut_at(*write),
            SimCommand::Board(Trouble::ClockSkew(seconds)) => {
                self.clock.jump(Duration::from_secs((*seconds).into()));
                self.device.handle_timeout(self.clock.now());
            }
            SimCommand::Board(Trouble::Reboot) => self.reboot("reboot")?,
            SimCommand::Board(Trouble::Battery(percent)) => self.set_battery(*percent),
            SimCommand::Hotspot => return Ok(self.settings.radio.press()),
            SimCommand::Retry => self.device.retry(now),
            SimCommand::Finish => self.settings.samples = Some(self.taken),
        }
        Ok(Ok(()))
    }

    /// Publishes the device's current state.
    fn publish(&mut self) {
        let provisioning = self.publish_provisioning();
        let faults = *self.wearer.faults();
        let (device, uplink) = (&self.device, self.device.uplink());
        self.wires.state.send_modify(|state| {
            state.mode = device.mode();
            state.doctor = device.gateway().map(|gateway| gateway.doctor.clone());
            state.provisioning = Some(provisioning);
            state.code = device.code();
            state.refusal = device.refusal().map(ToOwned::to_owned);
            state.lost_because.clone_from(&self.lost_because);
            state.switch = self.switch;
            state.pressed = self.pressed.is_some();
            state.settings = device.settings();
            state.condition = self.cable.condition();
            state.contact = self.wearer.patient().contact();
            state.faults = faults;
            state.scenario.clone_from(&self.wearer.patient().scenario().name);
            state.taken = uplink.taken();
            state.waiting = uplink.waiting();
            state.acknowledged = uplink.acknowledged();
            state.lost = uplink.lost() + self.not_stored;
            state.battery = self.battery;
        });
    }
}

fn send_reply(done: ReplySender, outcome: Result<(), String>) {
    if let Some(done) = done {
        // The requester may no longer be waiting for the reply.
        done.send(outcome).ok();
    }
}

/// Formats an error followed by its causes.
fn error_chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |error| error.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}
