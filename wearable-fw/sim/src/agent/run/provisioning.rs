//! Connects the [`Provisioner`], which shows a code and receives a configuration, to the firmware core, which stores
//! and tests it. The configuration is stored as the opaque note attached to the core's pairing. Pairing by button is
//! reported with the same states, and only one of the two methods is active at a time.

use std::{collections::VecDeque, time::Duration};

use host::Clock;
use protocol::{
    credential::ClientKind,
    id::{ClientId, DeviceId, WearableName},
    time::{Monotonic, UnixMillis},
};
use provision::{
    configuration::{Configuration, server_url},
    device::{Action, ActiveConfiguration, Flags, Provisioner, Push},
    failure::Failure,
    message::{Identity, ProvisionCommand, ProvisionResponse, decode, encode},
    seal::MachineKey,
    state::{InvalidTransition, State},
    view::View,
};
use tokio::sync::mpsc;
use wearable_core::{device::Event, mode::Mode};

use super::{DeviceError, DeviceEvent, ReplySender, Runner, Wake, send_reply};

/// How often the pairing countdown is refreshed.
const TICK: Duration = Duration::from_secs(1);

pub(super) struct Provisioning {
    provisioner: Provisioner,
    pushes: mpsc::Receiver<Push>,
    /// Actions deferred to the next loop iteration, because opening a port is asynchronous.
    pub(super) asked: VecDeque<(Action, ReplySender)>,
    /// Whether `--provision` was given and provisioning has not yet finished or been cancelled.
    is_wanted: bool,
    /// Whether the code for `--provision` has yet to be shown since the last boot.
    owes_code: bool,
    /// Whether to sample immediately, because the device was just provisioned for the first time and the gateway awaits
    /// a sample.
    pub(super) owes_sample: bool,
    /// The configuration stored with the current pairing.
    configuration: Option<Configuration>,
    /// The provisioner's status when it was last read.
    seen: View,
    /// The last published status, with its countdown set to zero.
    published: Option<View>,
}

impl Provisioning {
    pub(super) fn new(id: DeviceId, serial: WearableName, flags: Flags) -> Self {
        let identity =
            Identity { id: Some(ClientId::Wearable(id)), serial, firmware: env!("CARGO_PKG_VERSION").into() };
        let (provisioner, pushes) = Provisioner::new(identity, None, None, flags, Clock::start());
        Self {
            seen: provisioner.view(),
            provisioner,
            pushes,
            asked: VecDeque::new(),
            is_wanted: flags.provision,
            owes_code: false,
            owes_sample: false,
            configuration: None,
            published: None,
        }
    }

    /// Waits for a pushed configuration or a status change. Cancel-safe.
    pub(super) async fn next(&mut self) -> Wake {
        if !self.asked.is_empty() {
            return Wake::Provisioning(None);
        }
        tokio::select! {
            Some(push) = self.pushes.recv() => Wake::Provisioning(Some(Box::new(push))),
            _ = self.provisioner.changed(&self.seen) => Wake::Provisioning(None),
        }
    }

    /// Whether a gateway can still connect to provision the device.
    pub(super) fn is_open(&self) -> bool {
        self.provisioner.is_open()
    }

    fn state(&self) -> State {
        self.provisioner.view().provisioning_state
    }
}

impl Runner {
    /// Loads the stored configuration and initialises provisioning at program start.
    pub(super) fn begin_provisioning(&mut self) {
        self.provisioning.configuration = self.device.note().and_then(decode);
        if let Some(configuration) = &self.provisioning.configuration
            && !self.settings.is_gateway_chosen
        {
            self.cable.move_to(configuration.address());
        }
        self.reset_provisioning();
    }

    /// Resets provisioning after a boot: closes the pairing window and resumes any interrupted connection test.
    pub(super) fn reset_provisioning(&mut self) {
        self.device.take_orders();
        self.provisioning.provisioner.close();
        self.provisioning.owes_code = true;
        self.sync_configuration();
        if self.device.tested_note().is_some() {
            self.provisioning.provisioner.resume();
        }
    }

    /// Updates the provisioner to match the pairing and configuration stored by the firmware core.
    fn sync_configuration(&mut self) {
        let provisioning = &mut self.provisioning;
        let before = std::mem::replace(&mut provisioning.configuration, self.device.note().and_then(decode));
        let Some(configuration) = &provisioning.configuration else {
            return provisioning.provisioner.stand(self.device.gateway().map(|_| ActiveConfiguration {
                server_url: server_url(ClientKind::Wearable, self.cable.address()),
                expires: None,
                timestamp: UnixMillis(0),
            }));
        };
        if let Err(error) = self.board.seal() {
            tracing::error!(%error, "cannot seal the keys to this machine; will retry at the next start");
        }
        if before.is_some_and(|before| before.timestamp == configuration.timestamp) {
            return provisioning.provisioner.stand(Some(configuration.into()));
        }
        self.cable.move_to(configuration.address());
        provisioning.provisioner.passed(configuration);
        provisioning.is_wanted = false;
        provisioning.owes_sample = !provisioning.seen.is_provisioned;
    }

    /// Connects to the gateway. A configuration under test uses only its own Wi-Fi network and address, with no
    /// fallback.
    pub(super) fn dial(&mut self) {
        match self.device.tested_note().and_then(decode::<Configuration>) {
            Some(tested) => self.cable.dial_at(
                tested.address(),
                self.settings.radio.hotspot.joined(self.device.network().cloned()),
            ),
            None => self.cable.dial(self.device.gateway().map(|pinned| pinned.gateway)),
        }
    }

    pub(super) fn adopt(&mut self, Push { granted, configuration, .. }: Push) {
        // Ignore the configuration if provisioning was aborted while it was queued.
        if self.provisioning.state() == State::Validating
            && !self.device.adopt(granted, encode(&configuration), self.clock.now())
        {
            self.provisioning.provisioner.failed(Failure::Configuration);
        }
    }

    /// Updates provisioning in response to a firmware event.
    pub(super) fn update_provisioning(&mut self, event: &Event) {
        match event {
            Event::Mode { to: Mode::PairingOpen, .. } | Event::ResetDone => {
                self.provisioning.is_wanted = false;
                self.provisioning.provisioner.close();
                self.sync_configuration();
            }
            Event::Mode { to: Mode::Unprovisioned, .. } => {
                if self.provisioning.state() == State::Error {
                    self.provisioning.provisioner.close();
                }
                self.sync_configuration();
            }
            Event::Mode { from: Mode::Validating, .. } => {
                self.sync_configuration();
                // The core has ended its connection test. If the provisioner is still validating, the test failed.
                if self.provisioning.state() == State::Validating && self.provisioning.pushes.is_empty() {
                    self.provisioning.provisioner.failed(Failure::ConnectionTest);
                }
            }
            Event::Session { .. } => {
                // If the session uses a different, user-supplied address, save it in the configuration.
                let server_url = server_url(ClientKind::Wearable, self.cable.address());
                if let Some(kept) = self.provisioning.configuration.clone()
                    && kept.server_url != server_url
                {
                    self.save_configuration(&Configuration { server_url, ..kept });
                }
            }
            _ => {}
        }
    }

    fn save_configuration(&mut self, configuration: &Configuration) -> bool {
        let is_kept = self.device.keep_note(encode(configuration));
        self.sync_configuration();
        is_kept
    }

    /// Executes a provisioning command received from the connected gateway.
    pub(super) fn handle_gateway_command(&mut self, order: &[u8]) {
        let now = self.clock.now();
        match decode(order) {
            Some(ProvisionCommand::Show) if self.provisioning.state().is_ready() => {}
            Some(ProvisionCommand::Show) => self.provisioning.asked.push_back((Action::Start, None)),
            Some(ProvisionCommand::Erase) => {
                self.provisioning.provisioner.close();
                if self.device.factory_reset(&encode(&ProvisionResponse::Erasing), now) {
                    self.board.forget_gateway();
                }
            }
            Some(order @ (ProvisionCommand::Certificate(_) | ProvisionCommand::Authority(..))) => match self
                .install(order)
            {
                Ok(serial) => self.device.answer_order(&encode(&ProvisionResponse::Installed(serial)), now),
                Err(failure) => self.wires.emit(DeviceEvent::Device(Event::Refused(failure.to_string()))),
            },
            Some(ProvisionCommand::Cancel) if self.provisioning.is_open() => {
                self.provisioning.asked.push_back((Action::Cancel, None));
            }
            Some(ProvisionCommand::Renew | ProvisionCommand::Cancel) | None => {}
        }
    }

    fn install(&mut self, order: ProvisionCommand) -> Result<[u8; 16], Failure> {
        let kept = self.provisioning.configuration.as_ref().ok_or(Failure::Certificate)?;
        let (next, certificate) = kept.renewed(order, &kept.certificate()?.key)?;
        if self.save_configuration(&next) { Ok(certificate.serial) } else { Err(Failure::Configuration) }
    }

    /// Executes pending provisioning actions from the command line, the user and the gateway.
    pub(super) async fn provision(&mut self) -> Result<(), DeviceError> {
        if self.provisioning.is_wanted && self.provisioning.owes_code && self.device.tested_note().is_none() {
            self.provisioning.owes_code = false;
            self.provisioning.provisioner.act(Action::Start).await?;
        }
        while let Some((action, done)) = self.provisioning.asked.pop_front() {
            let outcome = self.apply_provisioning_action(action).await.map_err(|error| error.to_string());
            self.drain_core()?;
            self.publish();
            match (outcome, done) {
                (Err(why), None) => self.wires.emit(DeviceEvent::Device(Event::Refused(why))),
                (outcome, done) => send_reply(done, outcome),
            }
        }
        Ok(())
    }

    async fn apply_provisioning_action(&mut self, action: Action) -> anyhow::Result<()> {
        let view = self.view();
        let state = view.provisioning_state;
        match action {
            Action::Show => return Ok(()),
            Action::Start if state == State::Error => {}
            _ if view.buttons().iter().any(|(_, _, offered)| *offered == action) => {}
            _ => return Err(InvalidTransition(state).into()),
        }
        if action == Action::Cancel {
            // If the provisioner is idle, the button opened the pairing window, so only the core needs cancelling.
            if !is_idle(&self.provisioning.seen) {
                self.provisioning.provisioner.act(action).await?;
            }
            self.provisioning.is_wanted = false;
        } else {
            MachineKey::own()?;
            let action = if is_idle(&self.provisioning.seen) { Action::Start } else { action };
            self.provisioning.provisioner.act(action).await?;
        }
        self.settings.pairing = None;
        self.device.cancel(self.clock.now());
        Ok(())
    }

    /// Returns the provisioning status, covering both QR code and button pairing.
    fn view(&mut self) -> View {
        let mut view = self.provisioning.provisioner.view();
        self.provisioning.seen.clone_from(&view);
        if !is_idle(&view) {
            return view;
        }
        if let Some(until) = self.device.window_until() {
            view.provisioning_state =
                if view.is_provisioned { State::Reprovisioning } else { State::ReadyToPair };
            view.pairing_code = self.device.code().map(|code| code.to_string());
            view.expiration_time = self.clock.until(until).as_secs();
        } else if self.device.mode() == Mode::Validating {
            view.provisioning_state = State::Validating;
        } else if self.device.mode() == Mode::Error {
            view.provisioning_state = State::Error;
            view.error_message = self.device.refusal().map(ToOwned::to_owned);
        }
        view
    }

    /// Returns the provisioning status, and emits an event if anything but the countdown changed.
    pub(super) fn publish_provisioning(&mut self) -> View {
        let view = self.view();
        let lasting = Some(View { expiration_time: 0, ..view.clone() });
        if self.provisioning.published != lasting {
            self.provisioning.published = lasting;
            self.wires.emit(DeviceEvent::Provisioning(Box::new(view.clone())));
        }
        view
    }

    /// Returns when to refresh the provisioning status next, or `None` while idle.
    pub(super) fn provisioning_due(&self) -> Option<Monotonic> {
        (!is_idle(&self.provisioning.seen) || self.device.code().is_some()).then(|| self.clock.now() + TICK)
    }

    /// Returns an error if provisioning failed beyond recovery: no retry is possible, there is no previous gateway, and
    /// no user is present.
    pub(super) fn fatal_provisioning_error(&self) -> Option<DeviceError> {
        let why = self.provisioning.seen.error_message.as_ref()?;
        let has_hope = self.settings.attended
            || self.device.gateway().is_some()
            || self.provisioning.is_open()
            || self.device.awaits_gateway()
            || self.device.tested_note().is_some();
        (!has_hope).then(|| DeviceError::NotProvisioned(why.clone()))
    }
}

const fn is_idle(view: &View) -> bool {
    matches!(view.provisioning_state, State::NotProvisioned | State::Provisioned)
}
