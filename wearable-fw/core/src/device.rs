//! The wearable as a state machine. It takes button presses, samples, received bytes and the time, and produces bytes
//! to send, link requests and events. It uses no socket, clock or sensor itself.
//!
//! After each input, the host (a UART loop, a TCP task or C code) drains [`Device::poll_event`], acts on
//! [`Device::poll_link`] and drains [`Device::poll_transmit`]. It then waits for the next input or the deadline from
//! [`Device::poll_timeout`], when it calls [`Device::handle_timeout`].
//!
//! The peer is untrusted until login completes. A refusal or a failed gateway authentication is only reported: the
//! device sends no samples, keeps its pairing and clock, continues sampling and retries later. Samples are stored in
//! flash before they are sent, and a binding (the keys from a pairing) before it is used.

mod binding;
mod connection;
mod controls;
mod event;
mod expedited;
mod measuring;
mod pairing;
#[cfg(feature = "provisioning")]
mod provisioning;
mod refusal;
mod reset;
mod status;
mod strips;
mod traffic;
mod updates;
mod urgency;
mod waveforms;
mod window;

use alloc::{collections::VecDeque, string::ToString, vec::Vec};
use core::{fmt, time::Duration};

use crypto::{Secret, purpose::StorageKey};
use protocol::{
    cadence::Settings,
    credential::{PinnedGateway, Suite},
    firmware::Firmware,
    handshake::resume::Ticket,
    id::{BootId, DeviceId, Seq, WearableName},
    pacing::Pacer,
    pairing::{code::PairingCode, network::NetworkCredentials},
    time::{Monotonic, UnixMillis},
};
use rand_core::CryptoRng;
use thiserror::Error;

use self::{
    binding::Configuration,
    connection::Connection,
    controls::{Controls, Gesture},
    event::Events,
    expedited::Expedited,
    status::Status,
    strips::Strips,
    updates::Updates,
    urgency::RhythmTracker,
    waveforms::Waveforms,
    window::Window,
};
pub use self::{
    connection::LinkWish,
    controls::{DOUBLE_PRESS_WINDOW, HOLD, RESET_CONFIRM_TIMEOUT, RESET_HOLD},
    event::Event,
    measuring::RecordError,
    pairing::VALIDATION_LIMIT,
    strips::StripSetup,
    updates::{MIN_UPDATE_CHARGE, TRIAL_LIMIT, UpdateSetup},
    urgency::is_abnormal,
    waveforms::Track,
    window::{CODE_INTERVAL, TRIES, WINDOW},
};
use crate::{
    clock::{BUILD_FLOOR, DeviceClock},
    config::{ConfigError, ConfigStore, LoadedConfig},
    flash::{Flash, Layout},
    mode::{Input, Link, Mode, Switch},
    proximity::Proximity,
    update::LayoutError,
    uplink::{Limits, Recovery, StoreError, Uplink},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{
    DOUBLE_PRESS_WINDOW as TWICE, MIN_UPDATE_CHARGE as LEAST_CHARGE, RESET_CONFIRM_TIMEOUT as RESET_QUESTION,
};

/// The board's properties and the identity that its manufacturer assigned.
#[derive(Debug)]
pub struct Setup {
    /// The device's permanent identifier.
    pub id: DeviceId,
    /// The device's display name.
    pub name: WearableName,
    /// The name, version and target hardware of the running firmware.
    pub firmware: Firmware,
    /// The cipher suites offered at login, in order of preference.
    pub suites: Vec<Suite>,
    /// The key that encrypts the configuration. It must come from the board's key store and be unique to the device.
    pub storage_key: Secret<StorageKey>,
    /// The flash regions for the configuration and samples.
    pub layout: Layout,
    /// Limits on the RAM used for uploading samples.
    pub limits: Limits,
    /// The position of the slide switch at boot.
    pub switch: Switch,
    /// The waveforms that the device can stream.
    pub tracks: Vec<Track>,
    /// Firmware update settings, or `None` if the board does not support updates.
    pub update: Option<UpdateSetup>,
    /// Delay before retrying after a refused login.
    pub refused_wait: Duration,
}

/// The state that the device recovered from flash at boot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootReport {
    /// The random identifier of this boot.
    pub boot: BootId,
    /// The device's initial mode.
    pub mode: Mode,
    /// Whether the stored configuration was unreadable, which leaves the device unprovisioned.
    pub configuration_damaged: bool,
    /// The result of recovering the stored samples.
    pub samples: Recovery,
}

/// An error that prevents the device from booting.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum BootError {
    /// The board's flash layout is invalid.
    #[error(
        "the configuration, sample and image regions overlap or exceed the flash: correct the board's layout"
    )]
    Layout,
    /// The configuration store failed.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The sample store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The firmware image storage could not be opened.
    #[error(transparent)]
    Update(#[from] LayoutError),
}

/// The complete state of a wearable, driven by its host's event loop.
#[repr(C)] // Small fields come first to reduce code size.
pub struct Device<F, P, R> {
    mode: Mode,
    /// Whether the wearer has made a call for help that is not yet recorded in a sample.
    calls: bool,
    flash: F,
    proximity: P,
    events: Events,
    outbox: VecDeque<Vec<u8>>,
    /// The time of the next scheduled upload, or `None` if samples are sent immediately.
    upload: Option<Monotonic>,
    sampled: Option<Monotonic>,
    /// Until this time, an abnormal finding overrides the sample and upload intervals.
    urgent_until: Monotonic,
    pacer: Pacer,
    #[cfg(feature = "delta")]
    delta: protocol::delta::DeltaCodec,
    /// The latest call for help, and the latest onset of a lethal rhythm.
    expedited: [Option<Expedited>; 2],
    boot: BootId,
    clock: DeviceClock,
    controls: Controls,
    status: Status,
    rhythms: RhythmTracker,
    store: ConfigStore<Configuration>,
    strips: Strips,
    waveforms: Waveforms,
    window: Option<Window>,
    updates: Updates,
    uplink: Uplink,
    setup: Setup,
    rng: R,
    /// The session resumption ticket. It is held only in RAM, so a reboot requires a full login.
    ticket: Option<Ticket>,
    configuration: Configuration,
    line: Connection,
    #[cfg(feature = "provisioning")]
    provisioning: provisioning::Provisioning,
}

impl<F, P, R> fmt::Debug for Device<F, P, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Device").field("id", &self.setup.id).field("mode", &self.mode).finish_non_exhaustive()
    }
}

impl<F: Flash, P: Proximity, R: CryptoRng> Device<F, P, R> {
    /// Boots the device: loads the configuration and stored samples, and completes any interrupted factory reset.
    ///
    /// # Errors
    /// [`BootError`] if the flash fails or the layout does not fit. Damaged data is reported in [`BootReport`] instead.
    // Inlined to build the device in place, because a board's stack cannot hold a second copy.
    #[inline(always)]
    pub fn boot(
        mut flash: F,
        proximity: P,
        mut rng: R,
        setup: Setup,
        now: Monotonic,
    ) -> Result<(Self, BootReport), BootError> {
        let images =
            setup.update.iter().flat_map(|update| update.layout.slots.iter().chain(&update.layout.record));
        if !setup.layout.fits(flash.capacity(), images) {
            return Err(BootError::Layout);
        }
        let (mut store, found) =
            ConfigStore::open(&mut flash, &setup.layout.config, &setup.storage_key, setup.id)?;
        let configuration_damaged = matches!(found, LoadedConfig::Unreadable);
        let mut configuration: Configuration = found.record().unwrap_or_default();
        let reserved = configuration.reserved.unwrap_or(Seq(0));
        let (mut uplink, samples) = Uplink::open(&mut flash, &setup.layout, setup.limits, reserved)?;
        if configuration.erasing {
            uplink.erase(&mut flash)?;
            store.erase(&mut flash)?;
            configuration = Configuration::default();
        }
        let updates = Updates::open(&mut flash, setup.update.as_ref(), now)?;
        let boot = BootId(rng.next_u64());
        let mode = Mode::at_boot(configuration.bound.is_some(), configuration.pending.is_some());
        let clock = DeviceClock::start(configuration.floor.unwrap_or(BUILD_FLOOR), now);
        let device = Self {
            flash,
            proximity,
            rng,
            clock,
            boot,
            mode,
            store,
            configuration,
            uplink,
            controls: Controls::new(setup.switch),
            window: None,
            line: Connection::new(now),
            ticket: None,
            outbox: VecDeque::new(),
            status: Status::default(),
            waveforms: Waveforms::new(&setup.tracks),
            strips: Strips::none(),
            rhythms: RhythmTracker::START,
            updates,
            upload: None,
            sampled: None,
            urgent_until: now,
            pacer: Pacer::default(),
            #[cfg(feature = "delta")]
            delta: protocol::delta::DeltaCodec::default(),
            expedited: [None; 2],
            calls: false,
            events: Events::default(),
            #[cfg(feature = "provisioning")]
            provisioning: provisioning::Provisioning::default(),
            setup,
        };
        Ok((device, BootReport { boot, mode, configuration_damaged, samples }))
    }

    // User input.

    /// Handles a button press or release.
    pub fn button(&mut self, pressed: bool, now: Monotonic) {
        if pressed {
            return self.controls.press(now);
        }
        match self.controls.release(now) {
            // This makes a sample due immediately, and that sample carries the call for help.
            Some(Gesture::Twice) if matches!(self.mode, Mode::Working(_)) => self.calls = true,
            #[cfg(feature = "provisioning")]
            Some(Gesture::Twice) if self.gateway().is_some() && self.tested_note().is_some() => {
                self.calls = true;
            }
            Some(Gesture::Short | Gesture::Twice) => self.handle_short_press(now),
            Some(Gesture::Held) => self.open_window(now),
            Some(Gesture::ResetConfirmed) => self.reset(now),
            None => {}
        }
    }

    /// Handles a change of the slide switch.
    pub fn slide(&mut self, switch: Switch, now: Monotonic) {
        self.controls.slide(switch, now);
    }

    /// Enters a gateway's pairing code. It is refused unless the pairing window is open.
    pub fn enter_code(&mut self, code: PairingCode, now: Monotonic) {
        match &mut self.window {
            Some(window) => {
                window.enter(code);
                self.line.try_at(now);
            }
            None => self.refuse(refusal::NO_WINDOW),
        }
    }

    /// Confirms a pending factory reset request.
    pub fn confirm(&mut self, now: Monotonic) {
        if self.controls.confirm(now) { self.reset(now) } else { self.refuse(refusal::NOTHING_TO_CONFIRM) }
    }

    /// Retries the connection immediately.
    pub fn retry(&mut self, now: Monotonic) {
        match (self.mode, &self.configuration.pending) {
            (Mode::Error, Some(_)) => self.validate_again(now),
            (Mode::Error | Mode::Unprovisioned, _) => self.refuse(refusal::NOTHING_TO_RETRY),
            _ => self.line.try_at(now),
        }
    }

    fn handle_short_press(&mut self, now: Monotonic) {
        if self.window.is_some() { self.abandon_pairing(refusal::WINDOW_OVER, now) } else { self.retry(now) }
    }

    fn open_window(&mut self, now: Monotonic) {
        let input = Input::Held(self.controls.switch);
        if self.mode.next(input).is_err() {
            let already_open = self.window.is_some();
            return if already_open { self.show_code() } else { self.refuse(refusal::WORKING_SWITCH) };
        }
        if !self.proximity.is_near() {
            return self.refuse(refusal::NO_PROXIMITY);
        }
        if self.configuration.erasing && !self.erase() {
            return;
        }
        self.close_session(now);
        self.window = Some(Window::open(now, &mut self.rng));
        self.transition(input);
        self.line.try_at(now);
        self.show_code();
    }

    fn show_code(&mut self) {
        if let Some(window) = &self.window {
            self.events.emit(Event::Code(window.own()));
        }
    }

    // Accessors.

    /// Returns the current mode.
    #[must_use]
    pub const fn mode(&self) -> Mode {
        self.mode
    }

    /// Returns the device's identifier.
    #[must_use]
    pub const fn id(&self) -> DeviceId {
        self.setup.id
    }

    /// Returns the pairing code to display while the pairing window is open.
    #[must_use]
    pub fn code(&self) -> Option<PairingCode> {
        self.window.as_ref().map(Window::own)
    }

    /// Returns the paired gateway, if any.
    #[must_use]
    pub fn gateway(&self) -> Option<&PinnedGateway> {
        self.configuration.bound.as_ref().map(|bound| &bound.gateway)
    }

    /// Returns the network credentials for the board's radio: those of the binding being validated, or else those of
    /// the active binding.
    #[must_use]
    pub fn network(&self) -> Option<&NetworkCredentials> {
        let pending = self.configuration.pending.as_ref().filter(|_| self.mode == Mode::Validating);
        pending.or(self.configuration.bound.as_ref())?.network.as_ref()
    }

    /// Returns the current sample and upload intervals.
    #[must_use]
    pub fn settings(&self) -> Settings {
        self.configuration.settings.unwrap_or(Settings::LIVE)
    }

    /// Returns the upload queue of stored samples.
    #[must_use]
    pub const fn uplink(&self) -> &Uplink {
        &self.uplink
    }

    /// Returns the reason why the last connection attempt was refused, if it was. The reason may come from an
    /// unauthenticated peer.
    #[must_use]
    pub fn refusal(&self) -> Option<&str> {
        self.line.refusal()
    }

    /// Returns the wall-clock time, if the clock has been synchronised.
    #[must_use]
    pub fn wall(&self, now: Monotonic) -> Option<UnixMillis> {
        self.clock.wall(now)
    }

    /// Returns the next queued device event.
    pub fn poll_event(&mut self) -> Option<Event> {
        self.events.poll()
    }

    // Helpers shared by the submodules.

    /// Applies the mode transition for `input`, if there is one, and emits an event.
    fn transition(&mut self, input: Input) {
        if let Ok(to) = self.mode.next(input)
            && to != self.mode
        {
            let from = core::mem::replace(&mut self.mode, to);
            self.events.emit(Event::Mode { from, to });
        }
    }

    fn refuse(&mut self, why: &str) {
        self.events.emit(Event::Refused(why.into()));
    }

    fn commit(&mut self) -> Result<(), ConfigError> {
        let reserved = self.configuration.reserved.replace(self.uplink.reserve());
        let committed = self.store.commit(&mut self.flash, &self.configuration, &mut self.rng);
        if committed.is_err() {
            self.configuration.reserved = reserved;
        }
        committed
    }

    /// Reports flash corruption and reopens the sample store, retaining all readable samples.
    fn reopen_uplink(&mut self, error: StoreError) -> Result<(), StoreError> {
        self.events.emit(Event::Storage(error.to_string()));
        let reserved = self.configuration.reserved.unwrap_or(Seq(0));
        (self.uplink, _) = Uplink::open(&mut self.flash, &self.setup.layout, self.setup.limits, reserved)?;
        Ok(())
    }

    /// Commits the configuration. On failure, emits a storage event and returns false; the stored configuration is
    /// unchanged.
    fn try_commit(&mut self) -> bool {
        let committed = self.commit();
        if let Err(error) = &committed {
            self.events.emit(Event::Storage(error.to_string()));
        }
        committed.is_ok()
    }
}

const fn is_connecting(mode: Mode) -> bool {
    matches!(mode, Mode::PairingOpen | Mode::Validating | Mode::Working(Link::Connecting | Link::Offline))
}
